//! Every pod runs as a ServiceAccount that exists, and finds its token where programs look for it.

use std::sync::Arc;
use std::time::Duration;

use balsa_api::cursor::{list, text};
use balsa_api::kinds::pod::update::is_mirror;
use balsa_api::names;
use balsa_api::status::{ApiError, ApiResult};
use serde_json::{Value, json};

use super::context::Context;
use crate::request::{Review, Target};
use crate::value;

/// The account that every namespace gets.
const DEFAULT: &str = "default";
/// How often it is looked for,
const ATTEMPTS: usize = 10;
/// and how long after the time before.
const PAUSE: Duration = Duration::from_millis(150);
/// Where the token is mounted.
const MOUNT_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// With this annotation, an account's pods may use only the secrets that it lists.
const ENFORCE_SECRETS: &str = "kubernetes.io/enforce-mountable-secrets";

/// Fills in account, token volume and pull secrets.
pub async fn admit(cx: &Context<'_>, review: &Review<'_>, pod: &mut Value) -> ApiResult<()> {
    // Mirror pods of static pods have no account.
    if is_mirror(pod) {
        return Ok(());
    }
    if value::text(pod, "/spec/serviceAccountName").is_empty() {
        value::member(pod, "spec").insert("serviceAccountName".to_owned(), json!(DEFAULT));
    }
    let name = value::text(pod, "/spec/serviceAccountName").to_owned();
    value::member(pod, "spec").insert("serviceAccount".to_owned(), json!(name));
    let namespace = review.target.namespace;
    let Some(kind) = balsa_api::kinds::find("", "v1", "serviceaccounts") else { return Ok(()) };
    let Some(account) = find(cx, Target { kind, namespace, name: &name }).await? else {
        let detail =
            format!("error looking up service account {namespace}/{name}: serviceaccount \"{name}\" not found");
        return Err(ApiError::forbidden(&review.target.kind.gvr(), review.target.name, &detail));
    };
    equip(pod, &account, &names::generate_name("kube-api-access-"));
    Ok(())
}

/// Refuses a new pod or ephemeral container that uses a secret which its account does not allow.
pub async fn check_secrets(cx: &Context<'_>, review: &Review<'_>, pod: &Value) -> ApiResult<()> {
    let name = value::text(pod, "/spec/serviceAccountName");
    let is_new = review.creates("pods");
    if name.is_empty() || !(is_new || review.subresource == "ephemeralcontainers") {
        return Ok(());
    }
    let Some(kind) = balsa_api::kinds::find("", "v1", "serviceaccounts") else { return Ok(()) };
    let account = cx.reader.lookup_shared(Target { kind, namespace: review.target.namespace, name }).await?;
    let Some(account) = account.filter(|account| enforces_secrets(account)) else { return Ok(()) };
    let found = if is_new {
        unlisted_secret(pod, &account)
    } else {
        unlisted_in_environment(list(pod, "spec.ephemeralContainers"), "ephemeral container", &account)
    };
    found.map_or(Ok(()), |detail| Err(ApiError::forbidden(&review.target.kind.gvr(), review.target.name, &detail)))
}

fn enforces_secrets(account: &Value) -> bool {
    matches!(account["metadata"]["annotations"][ENFORCE_SECRETS].as_str(), Some("1" | "t" | "T" | "true" | "True" | "TRUE"))
}

/// The refusal of the first secret of a pod that the account does not list. Pure.
fn unlisted_secret(pod: &Value, account: &Value) -> Option<String> {
    let of_volume = |volume: &Value| unlisted(volume.get("secret")?["secretName"].as_str()?, "volume with", account);
    let in_volumes = list(pod, "spec.volumes").iter().find_map(of_volume);
    in_volumes
        .or_else(|| unlisted_in_environment(list(pod, "spec.initContainers"), "init container", account))
        .or_else(|| unlisted_in_environment(list(pod, "spec.containers"), "container", account))
        .or_else(|| unlisted_pull_secret(pod, account))
}

fn unlisted_in_environment(containers: &[Value], what: &str, account: &Value) -> Option<String> {
    containers.iter().find_map(|container| {
        let name = text(container, "name");
        let of_variable = |variable: &Value| {
            let usage = format!("{what} {name} with envVar {} referencing", text(variable, "name"));
            unlisted(variable["valueFrom"]["secretKeyRef"]["name"].as_str()?, &usage, account)
        };
        let of_source = |source: &Value| {
            unlisted(source["secretRef"]["name"].as_str()?, &format!("{what} {name} with envFrom referencing"), account)
        };
        list(container, "env").iter().find_map(of_variable).or_else(|| list(container, "envFrom").iter().find_map(of_source))
    })
}

fn unlisted(secret: &str, usage: &str, account: &Value) -> Option<String> {
    let name = value::name(account);
    let is_listed = list(account, "secrets").iter().any(|listed| text(listed, "name") == secret);
    (!is_listed).then(|| {
        format!("{usage} secret.secretName=\"{secret}\" is not allowed because service account {name} does not reference that secret")
    })
}

fn unlisted_pull_secret(pod: &Value, account: &Value) -> Option<String> {
    let secrets = list(pod, "spec.imagePullSecrets");
    let index = secrets.iter().position(|secret| !list(account, "imagePullSecrets").contains(secret))?;
    Some(format!(
        "imagePullSecrets[{index}].name=\"{}\" is not allowed because service account {} does not reference that imagePullSecret",
        text(&secrets[index], "name"),
        value::name(account)
    ))
}

/// The account. The one called `default` is made a moment after its namespace: it is waited for, as in Kubernetes.
async fn find(cx: &Context<'_>, target: Target<'_>) -> ApiResult<Option<Arc<Value>>> {
    let attempts = if target.name == DEFAULT { ATTEMPTS } else { 1 };
    for _ in 1..attempts {
        let found = cx.reader.lookup_shared(target).await?;
        if found.is_some() {
            return Ok(found);
        }
        tokio::time::sleep(PAUSE).await;
    }
    cx.reader.lookup_shared(target).await
}

/// Gives the pod the account's token volume and pull secrets. Pure.
fn equip(pod: &mut Value, account: &Value, volume: &str) {
    let own = value::at(pod, "/spec/automountServiceAccountToken").and_then(Value::as_bool);
    let of_account = account.get("automountServiceAccountToken").and_then(Value::as_bool);
    if own.or(of_account).unwrap_or(true) {
        mount_token(pod, volume);
    }
    let has_secrets = value::at(pod, "/spec/imagePullSecrets").and_then(Value::as_array).is_some_and(|list| !list.is_empty());
    if let Some(secrets) = account.get("imagePullSecrets").filter(|_| !has_secrets) {
        value::member(pod, "spec").insert("imagePullSecrets".to_owned(), secrets.clone());
    }
}

fn mount_token(pod: &mut Value, volume: &str) {
    // A pod that brings its own projection keeps it: made from a copy of another pod, say.
    let volumes = value::at(pod, "/spec/volumes").and_then(Value::as_array);
    let existing = volumes.into_iter().flatten().map(|volume| value::text(volume, "/name"));
    let existing = existing.filter(|name| name.starts_with("kube-api-access-")).map(str::to_owned).next();
    let name = existing.clone().unwrap_or_else(|| volume.to_owned());
    let mut used = false;
    for list in ["initContainers", "containers"] {
        let containers = pod.get_mut("spec").and_then(|spec| spec.get_mut(list)?.as_array_mut());
        for container in containers.into_iter().flatten() {
            let Some(container) = container.as_object_mut() else { continue };
            let Some(mounts) = value::list(container, "volumeMounts") else { continue };
            if mounts.iter().any(|mount| mount["mountPath"] == MOUNT_PATH) {
                continue;
            }
            mounts.push(json!({"name": name, "readOnly": true, "mountPath": MOUNT_PATH}));
            used = true;
        }
    }
    if used
        && existing.is_none()
        && let Some(volumes) = value::list(value::member(pod, "spec"), "volumes")
    {
        volumes.push(token_volume(&name));
    }
    drop_empty_mounts(pod);
}

fn drop_empty_mounts(pod: &mut Value) {
    for list in ["initContainers", "containers"] {
        let containers = pod.get_mut("spec").and_then(|spec| spec.get_mut(list)?.as_array_mut());
        for container in containers.into_iter().flatten().filter_map(Value::as_object_mut) {
            if container.get("volumeMounts").and_then(Value::as_array).is_some_and(Vec::is_empty) {
                container.remove("volumeMounts");
            }
        }
    }
}

fn token_volume(name: &str) -> Value {
    json!({"name": name, "projected": {"defaultMode": 420, "sources": [
        {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
        {"downwardAPI": {"items": [
            {"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}}]}},
    ]}})
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod() -> Value {
        json!({"spec": {"containers": [{"name": "a"},
            {"name": "b", "volumeMounts": [{"name": "own", "mountPath": MOUNT_PATH}]}]}})
    }

    #[test]
    fn the_token_is_mounted_where_nothing_else_is() {
        let mut pod = pod();
        equip(&mut pod, &json!({"imagePullSecrets": [{"name": "s"}]}), "kube-api-access-abcde");
        assert_eq!(pod["spec"]["containers"][0]["volumeMounts"][0]["name"], "kube-api-access-abcde");
        assert_eq!(pod["spec"]["containers"][1]["volumeMounts"].as_array().unwrap().len(), 1);
        assert_eq!(pod["spec"]["volumes"][0]["projected"]["sources"].as_array().unwrap().len(), 3);
        assert_eq!(pod["spec"]["imagePullSecrets"][0]["name"], "s");
    }

    #[test]
    fn the_pod_beats_the_account_in_refusing() {
        let mut refused = pod();
        refused["spec"]["automountServiceAccountToken"] = json!(false);
        equip(&mut refused, &json!({"automountServiceAccountToken": true}), "v");
        assert!(refused["spec"].get("volumes").is_none());
        let mut account_refuses = pod();
        equip(&mut account_refuses, &json!({"automountServiceAccountToken": false}), "v");
        assert!(account_refuses["spec"].get("volumes").is_none());
    }
}
