//! Who may approve and who may sign requests for certificates, and which requests nobody may make: Kubernetes'
//! CertificateApproval, CertificateSigning, CertificateSubjectRestriction and ClusterTrustBundleAttest.

use balsa_api::cursor::{find, text};
use balsa_api::field::FieldError;
use balsa_api::kinds::certificates;
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::identity::names::{APISERVER, MASTERS, OBSERVER, PAGE, STORES};
use serde_json::Value;

use super::context::Context;
use crate::authz::rbac::Attributes;
use crate::request::{Operation, Review};

const CLIENT: &str = "kubernetes.io/kube-apiserver-client";

/// Refuses what the caller may not do with a request for a certificate.
pub fn admit(cx: &Context<'_>, review: &Review<'_>, object: &Value) -> ApiResult<()> {
    let names = review.target.kind.names();
    match (names.group, names.plural) {
        ("certificates.k8s.io", "certificatesigningrequests") => signing_request(cx, review, object),
        ("certificates.k8s.io", "clustertrustbundles") => trust_bundle(cx, review, object),
        ("certificates.k8s.io", "podcertificaterequests") => pod_request(cx, review, object),
        _ => Ok(()),
    }
}

/// A signer's bundle is written by those that may attest for it, and by the garbage collector.
fn trust_bundle(cx: &Context<'_>, review: &Review<'_>, object: &Value) -> ApiResult<()> {
    let signer = text(object, "spec.signerName");
    let same = |old: &Value| ["spec", "metadata.labels", "metadata.annotations"].iter().all(|path| find(old, path) == find(object, path));
    if signer.is_empty() || review.old.is_some_and(same) || may(cx, review, "attest", signer) {
        return Ok(());
    }
    let why = format!("user not permitted to attest for signerName {signer:?}");
    Err(ApiError::forbidden(&review.target.kind.gvr(), review.target.name, &why))
}

fn pod_request(cx: &Context<'_>, review: &Review<'_>, object: &Value) -> ApiResult<()> {
    let Some(old) = review.old.filter(|old| old["status"] != object["status"]) else { return Ok(()) };
    let signer = text(old, "spec.signerName");
    let finding = certificates::pod_request::start_problem(object, old, review.call.now).or_else(|| {
        let why = format!("User {:?} is not permitted to \"sign\" for signer {signer:?}", review.call.caller.user);
        (!may(cx, review, "sign", signer)).then(|| FieldError::forbidden("spec.signerName", &why))
    });
    finding.map_or(Ok(()), |finding| Err(ApiError::invalid(&review.target.kind.gvk(), review.target.name, &[finding])))
}

fn signing_request(cx: &Context<'_>, review: &Review<'_>, object: &Value) -> ApiResult<()> {
    let refuse = |why: &str| Err(ApiError::forbidden(&review.target.kind.gvr(), review.target.name, why));
    let Some(old) = review.old else {
        return match (review.operation, restricted(object)) {
            (Operation::Create, Some(why)) => refuse(&why),
            _ => Ok(()),
        };
    };
    let (verb, deed) = match review.subresource {
        "approval" => ("approve", "approve"),
        "status" if changes(object, old) => ("sign", "sign"),
        _ => return Ok(()),
    };
    let signer = text(old, "spec.signerName");
    if may(cx, review, verb, signer) { Ok(()) } else { refuse(&format!("user not permitted to {deed} requests with signerName {signer:?}")) }
}

fn changes(new: &Value, old: &Value) -> bool {
    ["status.certificate", "status.conditions"].iter().any(|path| find(new, path) != find(old, path))
}

/// Nobody becomes administrator by a certificate for the API. Pure.
fn restricted(object: &Value) -> Option<String> {
    if text(object, "spec.signerName") != CLIENT {
        return None;
    }
    let (users, groups) = match certificates::users_and_groups(text(object, "spec.request")) {
        Ok(subject) => subject,
        Err(problem) => return Some(format!("failed to parse CSR: {problem}")),
    };
    if let Some(group) = groups.iter().find(|group| [MASTERS, STORES].contains(&group.as_str())) {
        return Some(format!("use of {CLIENT} signer with {group} group is not allowed"));
    }
    // The store or the node agents serve these without asking RBAC.
    let user = users.iter().find(|user| [APISERVER, OBSERVER, PAGE].contains(&user.as_str()))?;
    Some(format!("use of {CLIENT} signer with {user} user is not allowed"))
}

/// The signer itself, or all signers of its domain.
fn may(cx: &Context<'_>, review: &Review<'_>, verb: &str, signer: &str) -> bool {
    let domain = signer.split('/').next().unwrap_or_default();
    [signer.to_owned(), format!("{domain}/*")].into_iter().any(|name| {
        let attributes = Attributes {
            verb: verb.to_owned(),
            group: "certificates.k8s.io".to_owned(),
            version: "*".to_owned(),
            resource: "signers".to_owned(),
            name,
            ..Attributes::default()
        };
        cx.authorizer.allows(&review.call.caller, &attributes).is_some()
    })
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use rcgen::{CertificateParams, DnType, KeyPair};
    use serde_json::json;

    use super::*;

    fn is_refused(user: &str, group: &str) -> bool {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, user);
        params.distinguished_name.push(DnType::OrganizationName, group);
        let pem = params.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap();
        restricted(&json!({"spec": {"signerName": CLIENT, "request": STANDARD.encode(pem)}})).is_some()
    }

    #[test]
    fn no_request_gets_a_name_that_is_served_without_rbac() {
        assert!(!is_refused("ann", "developers"));
        assert!(is_refused(APISERVER, "developers"));
        for name in balsa_process::identity::names::STORE_CLIENTS {
            assert!(is_refused(name, "developers") || is_refused("ann", name), "{name}");
        }
    }
}
