//! Lets pods trust the API server while the ConfigMap `kube-root-ca.crt` is out of date. Pure.
//!
//! A cluster from an imported snapshot or a backup has a new CA. Its pods may start before the controllers have updated the
//! ConfigMap, and most clients read `ca.crt` only once.

use k8s_openapi::api::core::v1::ConfigMap;

/// Adds `own`, the PEM text of the CA that the agent itself trusts, if `map` is that ConfigMap and lacks it.
pub fn complete(map: &mut ConfigMap, own: &str) {
    if map.metadata.name.as_deref() == Some("kube-root-ca.crt")
        && let Some(bundle) = map.data.as_mut().and_then(|data| data.get_mut("ca.crt"))
        && !bundle.contains(own.trim())
    {
        *bundle = format!("{}\n{bundle}", own.trim());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_a_root_bundle_without_the_agents_ca_changes() {
        for (name, own, expected) in [
            ("kube-root-ca.crt", "NEW\n", "NEW\nOLD\n"),
            ("kube-root-ca.crt", "OLD\n", "OLD\n"),
            ("kube-root-ca.crt", "", "OLD\n"),
            ("other", "NEW\n", "OLD\n"),
        ] {
            let mut map = from_value(json!({"metadata": {"name": name}, "data": {"ca.crt": "OLD\n"}})).unwrap();
            complete(&mut map, own);
            assert_eq!(map.data.unwrap()["ca.crt"], expected, "{name} {own}");
        }
    }
}
