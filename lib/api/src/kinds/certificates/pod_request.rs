//! `PodCertificateRequest`: a node asks a signer for a pod's certificate. The signer issues, denies or fails it, once.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;
use x509_parser::certificate::X509Certificate;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::extensions::GeneralName;
use x509_parser::oid_registry::{OID_EC_P256, OID_NIST_EC_P384, OID_NIST_EC_P521, OID_SIG_ED25519};
use x509_parser::pem::Pem;
use x509_parser::prelude::FromDer as _;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::SubjectPublicKeyInfo;

use crate::cursor::{At, find, list, make_object, set_default, text};
use crate::field::FieldError;
use crate::kind::Part;
use crate::kinds::definition::{Definition, NAME, PLAIN, column, names, status_of, wide};
use crate::kinds::{show, signer};
use crate::validate::text::subdomain_problems;
use crate::validate::{conditions, each, fixed, needed};

type Findings = Vec<FieldError>;

const OUTCOMES: [&str; 3] = ["Issued", "Denied", "Failed"];
const MAX_UID: usize = 128;
const MAX_STUB: usize = 10 << 10;
const MAX_CHAIN: usize = 100 << 10;
/// The refresh begins at least so many seconds after the certificate's start, and before its end.
const REFRESH_MARGIN: i64 = 600;

/// The kind.
pub static POD_CERTIFICATE_REQUEST: Definition = Definition {
    names: names!("certificates.k8s.io", "v1", "PodCertificateRequest", "podcertificaterequests", "podcertificaterequest"),
    subresources: &[status_of("certificates.k8s.io", "v1", "PodCertificateRequest")],
    status: true,
    unconditional_update: false,
    default: |object| set_default(make_object(object, "spec"), "maxExpirationSeconds", 24 * 3600),
    status_keeps_metadata: true,
    validate_create_only: spec,
    validate_update: |new, old, part| {
        if part == Part::Status {
            return status(new, old);
        }
        fixed(new, old, &["spec"])
    },
    columns: &[
        NAME,
        column("PodName"),
        column("ServiceAccountName"),
        column("NodeName"),
        column("SignerName"),
        column("State"),
        wide("UnverifiedUserAnnotations"),
    ],
    cells: |object, _| {
        let spec = find(object, "spec");
        let mut cells = vec![show::name(object)];
        cells.extend(["podName", "serviceAccountName", "nodeName", "signerName"].map(|field| text(spec, field).into()));
        cells.extend([outcome(object).unwrap_or("Pending").into(), show::labels(&spec["unverifiedUserAnnotations"]).into()]);
        cells
    },
    fields: &["spec.signerName", "spec.podName", "spec.nodeName"],
    ..PLAIN
};

fn outcome(object: &Value) -> Option<&str> {
    list(object, "status.conditions").iter().map(|condition| text(condition, "type")).find(|kind| OUTCOMES.contains(kind))
}

/// The finding about a new certificate that does not start within five minutes of the API server's time.
#[must_use]
pub fn start_problem(new: &Value, old: &Value, now: Timestamp) -> Option<FieldError> {
    let start = At::root(new).at("status.notBefore");
    let is_far = outcome(old).is_none() && (seconds(&start)? - now.as_second()).abs() >= 300;
    is_far.then(|| start.invalid("must be set to within 5 minutes of kube-apiserver's current time"))
}

fn seconds(at: &At<'_>) -> Option<i64> {
    at.str().parse().ok().map(Timestamp::as_second)
}

fn spec(object: &Value) -> Findings {
    let spec = At::root(object).get("spec");
    let (mut findings, signer) = (Vec::new(), spec.get("signerName"));
    if needed(&mut findings, &signer) {
        findings.extend(signer::problems(&signer));
    }
    signer::user_annotations(&mut findings, &spec.get("unverifiedUserAnnotations"));
    for (name, uid) in [("podName", "podUID"), ("serviceAccountName", "serviceAccountUID"), ("nodeName", "nodeUID")] {
        let (name, uid) = (spec.get(name), spec.get(uid));
        each(&mut findings, &name, &subdomain_problems(name.str()));
        if uid.is_empty() {
            findings.push(uid.invalid("must not be empty"));
        } else if uid.str().len() > MAX_UID {
            findings.push(FieldError::too_long(uid.path, MAX_UID));
        }
    }
    let (lifetime, allowed) = (spec.get("maxExpirationSeconds"), signer::pod_certificate_seconds(signer.str()));
    if lifetime.int().is_some_and(|given| !allowed.contains(&given)) {
        findings.push(lifetime.invalid(&format!("must be in the range [{}, {}]", allowed.start(), allowed.end())));
    }
    findings.extend(stub(&spec).err());
    findings
}

/// Checks the signing request that carries the pod's public key, and returns that key.
fn stub(spec: &At<'_>) -> Result<Vec<u8>, FieldError> {
    let at = spec.get("stubPKCS10Request");
    let invalid = |detail: &str| FieldError::invalid_unshown(at.path.clone(), detail);
    if at.is_empty() {
        let detail = "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set";
        return Err(FieldError::invalid_unshown(spec.path.clone(), detail));
    }
    let der = STANDARD.decode(at.str()).unwrap_or_default();
    if der.len() > MAX_STUB {
        return Err(FieldError::too_long(at.path.clone(), MAX_STUB));
    }
    let (_, request) = X509CertificationRequest::from_der(&der).map_err(|_| invalid("must be a valid PKCS#10 CSR"))?;
    let key = &request.certification_request_info.subject_pki;
    key_problem(key).map_or(Ok(()), |problem| Err(invalid(problem)))?;
    if !super::signature::is_self_signed(&request) {
        return Err(invalid("invalid signature"));
    }
    Ok(key.subject_public_key.data.to_vec())
}

fn key_problem(key: &SubjectPublicKeyInfo<'_>) -> Option<&'static str> {
    match key.parsed() {
        _ if key.algorithm.algorithm == OID_SIG_ED25519 => None,
        Ok(PublicKey::RSA(rsa)) if matches!(rsa.key_size(), 3072 | 4096) => None,
        Ok(PublicKey::RSA(_)) => Some("RSA keys must have modulus size 3072 or 4096"),
        Ok(PublicKey::EC(_)) => match key.algorithm.parameters.as_ref().and_then(|curve| curve.as_oid().ok()) {
            Some(curve) if [OID_EC_P256, OID_NIST_EC_P384, OID_NIST_EC_P521].contains(&curve) => None,
            _ => Some("elliptic public keys must use curve P256, P384, or P521"),
        },
        _ => Some("unknown public key type; supported types are Ed25519, ECDSA, and RSA"),
    }
}

fn status(new: &Value, old: &Value) -> Findings {
    let status = At::root(new).get("status");
    let mut findings = Vec::new();
    for (index, condition) in status.get("conditions").items().enumerate() {
        let (kind, holds) = (condition.get("type"), condition.get("status"));
        if !OUTCOMES.contains(&kind.str()) {
            findings.push(kind.not_supported(&OUTCOMES));
        } else if index > 0 {
            findings.push(kind.invalid("There may be at most one condition with type \"Issued\", \"Denied\", or \"Failed\""));
        } else if holds.str() != "True" {
            findings.push(holds.not_supported(&["True"]));
        }
    }
    conditions(&mut findings, &status.get("conditions"));
    if !findings.is_empty() || status.value == find(old, "status") {
        return findings;
    }
    let detail = match (outcome(old), outcome(new)) {
        (Some(_), _) => "immutable after PodCertificateRequest is issued, denied, or failed",
        (None, None) => "status is immutable unless transitioning to \"Issued\", \"Denied\", or \"Failed\"",
        (None, Some("Issued")) => return issued(new).err().into_iter().collect(),
        (None, Some(_)) if status.len() == 1 => return findings,
        (None, Some(_)) => "non-condition status fields must be empty when denying or failing the PodCertificateRequest",
    };
    vec![FieldError::invalid_unshown("status", detail)]
}

/// The chain is for the requested key, and the status repeats its times.
fn issued(object: &Value) -> Result<(), FieldError> {
    let (spec, status) = (At::root(object).get("spec"), At::root(object).get("status"));
    let chain = status.get("certificateChain");
    if chain.str().len() > MAX_CHAIN {
        return Err(FieldError::too_long(chain.path, MAX_CHAIN));
    }
    let blocks: Vec<Pem> = Pem::iter_from_buffer(chain.str().as_bytes()).map_while(Result::ok).collect();
    let (leaf, rest) =
        blocks.split_first().ok_or_else(|| chain.invalid("issued certificate chain must contain at least one certificate"))?;
    if blocks.iter().any(|block| block.label != "CERTIFICATE") {
        return Err(chain.invalid("issued certificate chain must consist entirely of CERTIFICATE PEM blocks"));
    }
    let leaf = leaf.parse_x509().map_err(|_| chain.invalid("leaf certificate does not parse as valid X.509"))?;
    if rest.iter().any(|block| block.parse_x509().is_err()) {
        return Err(chain.invalid("intermediate certificate does not parse as valid X.509"));
    }
    dns_names(&leaf, &chain)?;
    if *leaf.public_key().subject_public_key.data != *stub(&spec)? {
        return Err(chain.invalid("leaf certificate was not issued to the requested public key"));
    }
    times(&leaf, &status, spec.get("maxExpirationSeconds").int().unwrap_or_default())
}

fn dns_names(leaf: &X509Certificate<'_>, chain: &At<'_>) -> Result<(), FieldError> {
    let names = leaf.subject_alternative_name().ok().flatten();
    for name in names.iter().flat_map(|names| &names.value.general_names) {
        let GeneralName::DNSName(name) = name else { continue };
        let detail = match *name {
            "" => "leaf certificate should not contain empty DNSName",
            _ if name.contains("..") => "leaf certificate's DNSName should not contain '..'",
            _ if name.starts_with('.') || name.ends_with('.') => "leaf certificate's DNSName should not start or end with '.'",
            _ => continue,
        };
        return Err(FieldError::invalid(chain.path.clone(), *name, detail));
    }
    Ok(())
}

fn times(leaf: &X509Certificate<'_>, status: &At<'_>, longest: i64) -> Result<(), FieldError> {
    let (start, end) = (leaf.validity().not_before.timestamp(), leaf.validity().not_after.timestamp());
    for (field, name, encoded) in [("notBefore", "NotBefore", start), ("notAfter", "NotAfter", end)] {
        let at = status.get(field);
        let given = seconds(&at).ok_or_else(|| at.required("must be present and consistent with the issued certificate"))?;
        if given != encoded {
            return Err(at.invalid(&format!("must be set to the {name} time encoded in the leaf certificate")));
        }
    }
    let at = status.get("beginRefreshAt");
    let refresh =
        seconds(&at).ok_or_else(|| at.required("must be present and in the range [notbefore+10min, notafter-10min]"))?;
    let lifetime =
        |detail: &str| FieldError::invalid(status.sub("certificateChain"), (end - start).saturating_mul(1_000_000_000), detail);
    if end - start < 3600 {
        Err(lifetime("leaf certificate lifetime must be >= 1 hour"))
    } else if end - start > longest {
        Err(lifetime(&format!("leaf certificate lifetime must be <= spec.maxExpirationSeconds ({longest})")))
    } else if refresh < start + REFRESH_MARGIN {
        Err(at.invalid("must be at least 10 minutes after status.notBefore"))
    } else if refresh > end - REFRESH_MARGIN {
        Err(at.invalid("must be at least 10 minutes before status.notAfter"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ED25519, date_time_ymd};
    use serde_json::json;

    use super::*;
    use crate::kind::Kind as _;

    fn request(key: &KeyPair) -> Value {
        let stub = CertificateParams::default().serialize_request(key).unwrap();
        json!({"metadata": {"name": "r", "namespace": "n"}, "status": {}, "spec": {"signerName": "example.com/a", "podName": "p",
            "podUID": "1", "serviceAccountName": "s", "serviceAccountUID": "2", "nodeName": "n", "nodeUID": "3",
            "maxExpirationSeconds": 86400, "stubPKCS10Request": STANDARD.encode(stub.der())}})
    }

    fn condition(kind: &str) -> Value {
        json!([{"type": kind, "status": "True", "reason": "R", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}])
    }

    fn issue(request: &Value, key: &KeyPair) -> Value {
        let mut params = CertificateParams::default();
        (params.not_before, params.not_after) = (date_time_ymd(2026, 1, 1), date_time_ymd(2026, 1, 2));
        let mut new = request.clone();
        new["status"] = json!({"conditions": condition("Issued"), "certificateChain": params.self_signed(key).unwrap().pem(),
            "notBefore": "2026-01-01T00:00:00Z", "beginRefreshAt": "2026-01-01T12:00:00Z", "notAfter": "2026-01-02T00:00:00Z"});
        new
    }

    fn fields(findings: Findings) -> Vec<String> {
        findings.into_iter().map(|finding| finding.field).collect()
    }

    #[test]
    fn a_request_proves_its_key() {
        for algorithm in [&PKCS_ECDSA_P256_SHA256, &PKCS_ECDSA_P384_SHA384, &PKCS_ED25519] {
            let mut request = request(&KeyPair::generate_for(algorithm).unwrap());
            assert_eq!(POD_CERTIFICATE_REQUEST.validate_create(&request), []);
            let mut der = STANDARD.decode(text(&request, "spec.stubPKCS10Request")).unwrap();
            *der.last_mut().unwrap() ^= 1;
            request["spec"]["stubPKCS10Request"] = json!(STANDARD.encode(der));
            request["spec"]["maxExpirationSeconds"] = json!(60);
            assert_eq!(fields(spec(&request)), ["spec.maxExpirationSeconds", "spec.stubPKCS10Request"]);
        }
    }

    #[test]
    fn a_certificate_is_for_the_requested_key_and_time() {
        let key = KeyPair::generate().unwrap();
        let old = request(&key);
        let good = issue(&old, &key);
        assert_eq!(status(&good, &old), []);
        assert_eq!(fields(status(&issue(&old, &KeyPair::generate().unwrap()), &old)), ["status.certificateChain"]);
        for (field, time) in [("notAfter", "2026-01-03T00:00:00Z"), ("beginRefreshAt", "2026-01-01T23:55:00Z")] {
            let mut wrong = good.clone();
            wrong["status"][field] = json!(time);
            assert_eq!(fields(status(&wrong, &old)), [format!("status.{field}")]);
        }
        assert!(start_problem(&good, &old, "2026-01-01T00:04:00Z".parse().unwrap()).is_none());
        assert!(start_problem(&good, &old, "2026-01-01T00:06:00Z".parse().unwrap()).is_some());
    }

    #[test]
    fn an_outcome_is_final() {
        let key = KeyPair::generate().unwrap();
        let old = request(&key);
        let mut denied = old.clone();
        denied["status"]["conditions"] = condition("Denied");
        assert_eq!(status(&denied, &old), []);
        assert_eq!(fields(status(&issue(&old, &key), &denied)), ["status"]);
        denied["status"]["certificateChain"] = json!("x");
        assert_eq!(fields(status(&denied, &old)), ["status"]);
    }
}
