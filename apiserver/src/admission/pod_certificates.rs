//! The part of `NodeRestriction` for `PodCertificateRequest`s: a node asks only for what one of its pods mounts.

use balsa_api::cursor::{list, text};
use balsa_api::status::{ApiError, ApiResult};
use serde_json::Value;

use super::context::Context;
use crate::authz::node::references;
use crate::authz::rbac::Attributes;
use crate::request::{Review, Target};
use crate::value;

/// 403 unless the request describes a pod of `node` truly.
pub async fn admit(cx: &Context<'_>, review: &Review<'_>, node: &str, request: &Value) -> ApiResult<()> {
    let namespace = review.target.namespace;
    let read = async |plural: &str, namespace: &str, field: &str| -> ApiResult<Value> {
        let kind = balsa_api::kinds::find("", "v1", plural).ok_or_else(ApiError::no_such_path)?;
        let target = Target { kind, namespace, name: text(&request["spec"], field) };
        Ok(cx.reader.lookup(target).await?.ok_or_else(|| target.not_found())?.value)
    };
    let pod = read("pods", namespace, "podName").await?;
    let account = read("serviceaccounts", namespace, "serviceAccountName").await?;
    let own = read("nodes", "", "nodeName").await?;
    let signer = text(request, "spec.signerName");
    let any_signer = Attributes {
        verb: "request-serviceaccounts-podcertificate-signer".to_owned(),
        version: "v1".to_owned(),
        resource: signer.replace('/', ":"),
        namespace: namespace.to_owned(),
        name: value::name(&account).to_owned(),
        ..Attributes::default()
    };
    let refusal = mismatch(node, &request["spec"], &pod, &account, &own).or_else(|| {
        let allowed = mounts(&pod, signer) || cx.authorizer.policy().allows(&review.call.caller, &any_signer).is_some();
        let name = value::name(&pod);
        (!allowed)
            .then(|| format!("pod \"{namespace}/{name}\" does not mount a podCertificate projected volume for signer {signer:?}"))
    });
    refusal.map_or(Ok(()), |why| Err(ApiError::forbidden(&review.target.kind.gvr(), review.target.name, &why)))
}

/// The first claim of the request that the objects do not bear out.
fn mismatch(node: &str, spec: &Value, pod: &Value, account: &Value, own: &Value) -> Option<String> {
    let name = format!("{}/{}", value::namespace(pod), value::name(pod));
    if text(spec, "nodeName") != node {
        return Some(format!(
            "PodCertificateRequest.Spec.NodeName={}, which is not the requesting node {node:?}",
            spec["nodeName"]
        ));
    }
    if text(pod, "spec.nodeName") != node {
        return Some(format!("pod {name:?} is not running on node {node:?} named in the PodCertificateRequest"));
    }
    if references::is_mirror(pod) {
        return Some(format!("pod {name:?} is a mirror pod"));
    }
    let facts = [
        ("nodeUID", value::uid(own)),
        ("podUID", value::uid(pod)),
        ("serviceAccountName", text(pod, "spec.serviceAccountName")),
        ("serviceAccountUID", value::uid(account)),
    ];
    let (field, fact) = facts.into_iter().find(|(field, fact)| text(spec, field) != *fact)?;
    Some(format!("PodCertificateRequest for pod {name:?} contains {field} {}, but it is {fact:?}", spec[field]))
}

fn mounts(pod: &Value, signer: &str) -> bool {
    let mut sources = list(pod, "spec.volumes").iter().flat_map(|volume| list(volume, "projected.sources"));
    sources.any(|source| text(source, "podCertificate.signerName") == signer)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_name_and_uid_must_be_true() {
        let with_uid = |uid: &str| json!({"metadata": {"uid": uid}});
        let pod = json!({"metadata": {"name": "p", "uid": "1"}, "spec": {"nodeName": "n", "serviceAccountName": "s",
            "volumes": [{"projected": {"sources": [{"podCertificate": {"signerName": "example.com/a"}}]}}]}});
        let spec = json!({"nodeName": "n", "nodeUID": "3", "podUID": "1", "serviceAccountName": "s", "serviceAccountUID": "2"});
        let refusal = |node: &str, spec: &Value| mismatch(node, spec, &pod, &with_uid("2"), &with_uid("3"));
        assert_eq!(refusal("n", &spec), None);
        for field in spec.as_object().unwrap().keys() {
            let mut wrong = spec.clone();
            wrong[field] = json!("other");
            assert!(refusal("n", &wrong).is_some() && refusal("other", &wrong).is_some(), "{field}");
        }
        assert!(mounts(&pod, "example.com/a") && !mounts(&pod, "example.com/b"));
    }
}
