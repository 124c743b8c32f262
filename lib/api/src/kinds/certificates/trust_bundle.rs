//! `ClusterTrustBundle`: root certificates that pods can mount, by name or by signer.

use std::collections::BTreeMap;

use serde_json::Value;
use x509_parser::pem::Pem;

use crate::cursor::{At, find, text};
use crate::field::FieldError;
use crate::kinds::definition::{Definition, NAME, PLAIN, column, names};
use crate::kinds::{show, signer};
use crate::validate::meta::NameRule;
use crate::validate::{each, unchanged};

const MAX_BUNDLE: usize = 1 << 20;

/// The kind.
pub static CLUSTER_TRUST_BUNDLE: Definition = Definition {
    names: names!("certificates.k8s.io", "v1", "ClusterTrustBundle", "clustertrustbundles", "clustertrustbundle"),
    namespaced: false,
    name_rule: NameRule::Any,
    unconditional_update: false,
    validate: name_and_signer,
    validate_create_only: anchors,
    validate_update: |new, old, _| {
        let mut findings = if find(new, "spec.trustBundle") == find(old, "spec.trustBundle") { Vec::new() } else { anchors(new) };
        unchanged(&mut findings, &At::root(new).at("spec.signerName"), &At::root(old).at("spec.signerName"));
        findings
    },
    columns: &[NAME, column("SignerName")],
    cells: |object, _| vec![show::name(object), show::or_none(text(object, "spec.signerName"))],
    fields: &["spec.signerName"],
    ..PLAIN
};

/// How the names of a signer's bundles begin: `example.com:path:`.
#[must_use]
pub fn name_prefix(signer: &str) -> String {
    format!("{}:", signer.replace('/', ":"))
}

fn name_problems(name: &str, signer: &str, is_prefix: bool) -> Vec<String> {
    if signer.is_empty() {
        if name.contains(':') {
            return vec!["ClusterTrustBundle without signer name must not have \":\" in its name".to_owned()];
        }
        return NameRule::Subdomain.problems(name, is_prefix);
    }
    let prefix = name_prefix(signer);
    match name.strip_prefix(&prefix) {
        Some(rest) => NameRule::Subdomain.problems(rest, is_prefix),
        None => vec![format!("ClusterTrustBundle for signerName {signer} must be named with prefix {prefix}")],
    }
}

fn name_and_signer(object: &Value) -> Vec<FieldError> {
    let (metadata, signer) = (At::root(object).get("metadata"), At::root(object).at("spec.signerName"));
    let mut findings = Vec::new();
    for (name, is_prefix) in [(metadata.get("generateName"), true), (metadata.get("name"), false)] {
        if !name.is_empty() {
            each(&mut findings, &name, &name_problems(name.str(), signer.str(), is_prefix));
        }
    }
    if !signer.is_empty() {
        findings.extend(signer::problems(&signer));
    }
    findings
}

fn anchors(object: &Value) -> Vec<FieldError> {
    let bundle = text(object, "spec.trustBundle");
    if bundle.len() > MAX_BUNDLE {
        return vec![FieldError::too_long("spec.trustBundle", MAX_BUNDLE)];
    }
    anchor_problems(bundle).iter().map(|problem| FieldError::invalid("spec.trustBundle", "<value omitted>", problem)).collect()
}

fn anchor_problems(bundle: &str) -> Vec<String> {
    let mut problems = Vec::new();
    let mut places: BTreeMap<Vec<u8>, Vec<String>> = BTreeMap::new();
    for (index, block) in Pem::iter_from_buffer(bundle.as_bytes()).enumerate() {
        let Ok(block) = block else {
            // An incomplete block is the last one.
            problems.push(format!("entry {index} is not valid PEM, or has PEM block headers"));
            break;
        };
        match block.parse_x509().map(|certificate| certificate.is_ca()) {
            _ if block.label != "CERTIFICATE" => problems.push(format!("entry {index} has bad block type: {}", block.label)),
            Err(_) => problems.push(format!("entry {index} does not parse as X.509")),
            Ok(false) => problems.push(format!("entry {index} does not have the CA bit set")),
            Ok(true) => places.entry(block.contents.clone()).or_default().push(index.to_string()),
        }
    }
    if !problems.is_empty() {
        return problems;
    }
    if places.is_empty() {
        return vec!["at least one trust anchor must be provided".to_owned()];
    }
    let repeated = places.values().filter(|places| places.len() > 1);
    repeated.map(|places| format!("duplicate trust anchor (indices [{}])", places.join(" "))).collect()
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
    use serde_json::json;

    use super::*;
    use crate::kind::{Kind as _, Part};

    fn certificate(is_ca: IsCa) -> String {
        let mut params = CertificateParams::default();
        params.is_ca = is_ca;
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().pem()
    }

    fn root() -> String {
        certificate(IsCa::Ca(BasicConstraints::Unconstrained))
    }

    fn bundle(name: &str, signer: &str, anchors: &str) -> Value {
        json!({"metadata": {"name": name}, "spec": {"signerName": signer, "trustBundle": anchors}})
    }

    #[test]
    fn a_signers_bundle_is_named_after_it() {
        let count = |name: &str, signer: &str| CLUSTER_TRUST_BUNDLE.validate_create(&bundle(name, signer, &root())).len();
        assert_eq!([count("roots", ""), count("example.com:a:roots", "example.com/a")], [0, 0]);
        assert_eq!([count("a:roots", ""), count("roots", "example.com/a"), count("example.com:a:R", "example.com/a")], [1, 1, 1]);
        let (old, new) = (bundle("roots", "", &root()), bundle("roots", "example.com/a", &root()));
        let findings = CLUSTER_TRUST_BUNDLE.validate_update(&new, &old, Part::Main);
        assert!(findings.iter().any(|finding| finding.field == "spec.signerName"), "{findings:?}");
    }

    #[test]
    fn a_bundle_holds_distinct_ca_certificates() {
        let (one, other) = (root(), root());
        assert!(anchor_problems(&format!("# a comment\n{one}\n{}", other.replace('\n', "\r\n"))).is_empty());
        assert_eq!(anchor_problems(&format!("{one}{other}{one}")), ["duplicate trust anchor (indices [0 2])"]);
        assert_eq!(anchor_problems(&format!("{one}{}", certificate(IsCa::NoCa))), ["entry 1 does not have the CA bit set"]);
        assert_eq!(anchor_problems(&KeyPair::generate().unwrap().serialize_pem()), ["entry 0 has bad block type: PRIVATE KEY"]);
        assert_eq!(anchor_problems("text"), ["at least one trust anchor must be provided"]);
        assert_eq!(anchor_problems(&one[..100]).len(), 1);
    }
}
