//! What may be wrong with the sources of a projected volume.

use std::collections::BTreeSet;

use super::volume::{downward, keys, non_reserved};
use crate::cursor::At;
use crate::field::FieldError;
use crate::kinds::signer;
use crate::validate::text::subdomain_problems;
use crate::validate::{label_selector, needed, one_of};

type Findings = Vec<FieldError>;

const KEY_TYPES: [&str; 6] = ["RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519"];

/// The paths that are taken, and whose volume it is.
struct Paths<'a> {
    volume: &'a At<'a>,
    taken: BTreeSet<String>,
}

impl Paths<'_> {
    fn take(&mut self, findings: &mut Findings, path: &str, shown: &str) {
        if !self.taken.insert(path.to_owned()) {
            findings.push(FieldError::invalid(self.volume.path.clone(), shown, "conflicting duplicate paths"));
        }
    }
}

/// `projected.sources`
pub fn sources(findings: &mut Findings, volume: &At<'_>) {
    let mut paths = Paths { volume, taken: BTreeSet::new() };
    for source in volume.get("sources").items() {
        let mut count = 0;
        for name in ["secret", "configMap", "downwardAPI", "serviceAccountToken", "clusterTrustBundle", "podCertificate"] {
            let one = source.get(name);
            if one.is_set() {
                count += 1;
                one_source(findings, name, &one, &mut paths);
            }
        }
        if count > 1 {
            findings.push(source.forbidden("may not specify more than 1 volume type per source"));
        }
    }
}

fn one_source(findings: &mut Findings, name: &str, one: &At<'_>, paths: &mut Paths<'_>) {
    match name {
        "secret" | "configMap" => {
            needed(findings, &one.get("name"));
            keys(findings, &one.get("items"));
            for item in one.get("items").items().filter(|item| !item.get("path").is_empty()) {
                paths.take(findings, item.get("path").str(), one.get("name").str());
            }
        }
        "downwardAPI" => {
            downward(findings, one);
            for path in one.get("items").items().map(|item| item.get("path")).filter(|path| !path.is_empty()) {
                paths.take(findings, path.str(), path.str());
            }
        }
        "serviceAccountToken" => token(findings, one, paths.volume),
        "clusterTrustBundle" => {
            trust_bundle(findings, one);
            let path = one.get("path");
            needed(findings, &path);
            non_reserved(findings, &path);
            paths.take(findings, path.str(), path.str());
        }
        _ => {
            certificate(findings, one);
            let files = ["credentialBundlePath", "keyPath", "certificateChainPath"].map(|name| one.get(name));
            for path in files.iter().filter(|path| !path.is_empty()) {
                non_reserved(findings, path);
                paths.take(findings, path.str(), path.str());
            }
            if files.iter().all(At::is_empty) {
                findings.push(one.required("specify at least one of credentialBundlePath, keyPath, and certificateChainPath"));
            }
        }
    }
}

fn token(findings: &mut Findings, at: &At<'_>, volume: &At<'_>) {
    let seconds = at.get("expirationSeconds");
    if seconds.int().is_some_and(|seconds| seconds < 600) {
        findings.push(seconds.invalid("may not specify a duration less than 10 minutes"));
    }
    if seconds.int().is_some_and(|seconds| seconds > 1 << 32) {
        findings.push(seconds.invalid("may not specify a duration larger than 2^32 seconds"));
    }
    // Findings name the path as if it were the volume's.
    let path = At::new(volume.sub("path"), at.get("path").value);
    if needed(findings, &path) {
        non_reserved(findings, &path);
    }
}

fn trust_bundle(findings: &mut Findings, at: &At<'_>) {
    let (name, signer, selector) = (at.get("name"), at.get("signerName"), at.get("labelSelector"));
    match (name.is_set(), signer.is_set()) {
        (true, true) => findings.push(at.invalid("only one of name and signerName may be used")),
        (true, false) => {
            if name.is_empty() {
                findings.push(name.required("must be a valid object name"));
            }
            // A signer's bundles carry its name in front.
            let own = name.str().rsplit(':').next().unwrap_or_default();
            for problem in subdomain_problems(own) {
                findings.push(name.invalid(&format!("not a valid clustertrustbundlename: {problem}")));
            }
            if selector.is_set() {
                findings.push(selector.invalid("labelSelector must be unset if name is specified"));
            }
        }
        (false, true) => {
            if signer.is_empty() {
                findings.push(signer.required("must be a valid signer name"));
            }
            signer_name(findings, &signer);
            label_selector(findings, &selector);
        }
        (false, false) => findings.push(at.required("either name or signerName must be specified")),
    }
}

fn signer_name(findings: &mut Findings, at: &At<'_>) {
    if needed(findings, at) {
        findings.extend(signer::problems(at));
    }
}

fn certificate(findings: &mut Findings, at: &At<'_>) {
    signer_name(findings, &at.get("signerName"));
    signer::user_annotations(findings, &at.get("userAnnotations"));
    one_of(findings, &at.get("keyType"), &KEY_TYPES);
    let seconds = at.get("maxExpirationSeconds");
    let (least, most) = signer::pod_certificate_seconds(at.get("signerName").str()).into_inner();
    if seconds.int().is_some_and(|given| given < least) {
        findings.push(seconds.invalid(&format!("if provided, maxExpirationSeconds must be >= {least}")));
    }
    if seconds.int().is_some_and(|given| given > most) {
        findings.push(seconds.invalid(&format!("if provided, maxExpirationSeconds must be <= {most}")));
    }
}
