//! `token`: creates a bootstrap token, and the command with which a machine joins.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use balsa_terminal::say;
use clap::Args;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::rest::Rest;
use super::{discover, keys};
use crate::disk::pki;
use crate::state::select::Flags;
use crate::support::runtime;

/// Of the tokens' Secrets.
pub(super) const NAMESPACE: &str = "kube-system";
/// On the tokens that this command has made.
const LABEL: &str = "balsa.dev/token";

/// Flags of `token`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// For machines that also run the control plane. That command gives full control of the cluster.
    #[arg(long)]
    control_plane: bool,
    /// How long the token is valid, for any number of machines.
    #[arg(long, default_value = "2h", value_parser = balsa_api::duration::parse_or_seconds)]
    ttl: Duration,
    #[command(flatten)]
    cluster: Flags,
}

/// The name of a token's Secret.
pub(super) fn secret_name(token: &str) -> String {
    format!("bootstrap-token-{}", token.split('.').next().unwrap_or_default())
}

fn delete_expired(rest: &Rest<'_>) -> Result<()> {
    for Secret { metadata, data, .. } in rest.run(rest.api.list_where(NAMESPACE, &format!("labelSelector={LABEL}")))? {
        let end = data.and_then(|data| std::str::from_utf8(&data.get("expiration")?.0).ok()?.parse::<Timestamp>().ok());
        if end.is_some_and(|end| end < Timestamp::now()) {
            rest.delete::<Secret>(NAMESPACE, &metadata.name.unwrap_or_default())?;
        }
    }
    Ok(())
}

/// Lets a token read its own Secret. The role is deleted with that.
fn grant_keys(rest: &Rest<'_>, id: &str, secret: &Value) -> Result<()> {
    let (name, group) = (&secret["metadata"]["name"], "rbac.authorization.k8s.io");
    let owner = json!({"apiVersion": "v1", "kind": "Secret", "name": name, "uid": secret["metadata"]["uid"]});
    let (version, metadata) = (format!("{group}/v1"), json!({"name": name, "namespace": NAMESPACE, "ownerReferences": [owner]}));
    let rule = json!({"apiGroups": [""], "resources": ["secrets"], "resourceNames": [name], "verbs": ["get"]});
    let role = json!({"apiVersion": version, "kind": "Role", "metadata": metadata, "rules": [rule]});
    let binding = json!({
        "apiVersion": version, "kind": "RoleBinding", "metadata": metadata, "roleRef": {"apiGroup": group, "kind": "Role", "name": name},
        "subjects": [{"kind": "User", "name": format!("system:bootstrap:{id}")}],
    });
    [role, binding].iter().try_for_each(|object| rest.run(rest.api.create_or_patch(object)))
}

/// Returns the command.
pub fn token(options: &Options) -> Result<String> {
    let _activity = balsa_terminal::progress::begin("creating a token");
    let (layout, runtime) = (&options.cluster.find()?, runtime::new()?);
    let (address, (_, admin)) = (layout.joined()?.address, pki::admin(layout)?);
    ensure!(!options.ttl.is_zero(), "--ttl must not be 0: every token expires");
    let end = format!("{:.0}", Timestamp::now().checked_add(options.ttl).ok().context("--ttl is too long")?);
    let rest = Rest::at(&runtime, layout, address)?;
    delete_expired(&rest).with_context(|| format!("is the cluster up? See `{}`", layout.hint("status")))?;
    let [id, secret] = [6, 16].map(|length| balsa_api::names::suffix(&mut rand::rng(), length));
    let mut object = json!({
        "apiVersion": "v1", "kind": "Secret", "type": "bootstrap.kubernetes.io/token",
        "metadata": {"name": format!("bootstrap-token-{id}"), "namespace": NAMESPACE, "labels": {LABEL: "true"}},
        "stringData": {"token-id": id, "token-secret": secret, "expiration": end, "usage-bootstrap-authentication": "true"},
    });
    let hash = discover::hash(pem::parse(admin.ca_pem())?.contents());
    let mut command = format!("balsa join {address} --token {id}.{secret} --ca-hash {hash}");
    if options.control_plane {
        let (key, encrypted) = keys::encrypt(&keys::shared(layout)?)?;
        object["data"] = json!({keys::FIELD: ByteString(encrypted)});
        command += &format!(" --control-plane --key {key}");
    }
    let created = rest.create(NAMESPACE, &object)?.context("another token has the same id: try again")?;
    if options.control_plane {
        grant_keys(&rest, &id, &created)?;
    }
    say!("Run this on the other machine before {end}:");
    Ok(command)
}
