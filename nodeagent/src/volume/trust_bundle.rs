//! The `clusterTrustBundle` source of a projected volume: the certificates of one bundle, or of a signer's bundles.

use std::collections::BTreeSet;

use balsa_api::pod::selector_matches;
use balsa_client::{Client, ListParams};
use k8s_openapi::api::certificates::v1::ClusterTrustBundle;
use k8s_openapi::api::core::v1::ClusterTrustBundleProjection;
use pem::{EncodeConfig, LineEnding, Pem};

/// Reads the bundles that a source selects, and returns the content of its file.
pub(super) async fn read(client: &Client, source: &ClusterTrustBundleProjection) -> Result<String, String> {
    let field_selector = match (&source.name, &source.signer_name) {
        (Some(name), _) => format!("metadata.name={name}"),
        (None, signer) => format!("spec.signerName={}", signer.as_deref().unwrap_or_default()),
    };
    let bundles = client.list("", &ListParams { field_selector, ..ListParams::default() }).await;
    content(source, &bundles.map_err(|error| format!("cannot read ClusterTrustBundles: {error}"))?.items)
}

/// Each certificate once, without the text between them. `bundles` have the source's name or signer.
fn content(source: &ClusterTrustBundleProjection, bundles: &[ClusterTrustBundle]) -> Result<String, String> {
    let is_selected = |bundle: &&ClusterTrustBundle| {
        source.name.is_some() || selector_matches(source.label_selector.as_ref(), bundle.metadata.labels.as_ref())
    };
    let mut anchors = BTreeSet::new();
    for bundle in bundles.iter().filter(is_selected) {
        let blocks =
            pem::parse_many(&bundle.spec.trust_bundle).map_err(|error| format!("invalid ClusterTrustBundle: {error}"))?;
        anchors.extend(blocks.into_iter().map(Pem::into_contents));
    }
    if anchors.is_empty() && source.optional != Some(true) {
        return Err(match &source.name {
            Some(name) => format!("clustertrustbundle {name:?} not found"),
            None => "combination of signerName and labelSelector matched zero ClusterTrustBundles".to_owned(),
        });
    }
    let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
    Ok(anchors.into_iter().map(|der| pem::encode_config(&Pem::new("CERTIFICATE", der), config)).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn block(base64: &str) -> String {
        format!("-----BEGIN CERTIFICATE-----\n{base64}\n-----END CERTIFICATE-----\n")
    }

    fn file(mut source: Value) -> Result<String, String> {
        let bundle = |state: &str, text: String| json!({"metadata": {"labels": {"state": state}}, "spec": {"trustBundle": text}});
        let live = format!("a comment\r\n{}{}", block("Qg==").replace('\n', "\r\n"), block("QQ=="));
        let bundles: Vec<ClusterTrustBundle> =
            from_value(json!([bundle("live", live), bundle("old", block("QQ==") + &block("Qw=="))])).unwrap();
        source["path"] = json!("roots.pem");
        content(&from_value(source).unwrap(), &bundles)
    }

    #[test]
    fn selected_bundles_are_merged_and_normalised() {
        assert_eq!(file(json!({"labelSelector": {}})).unwrap(), ["QQ==", "Qg==", "Qw=="].map(block).concat());
        assert_eq!(
            file(json!({"labelSelector": {"matchLabels": {"state": "live"}}})).unwrap(),
            ["QQ==", "Qg=="].map(block).concat()
        );
    }

    #[test]
    fn no_selector_matches_nothing() {
        assert!(file(json!({})).unwrap_err().contains("matched zero"));
        assert_eq!(file(json!({"optional": true})).unwrap(), "");
    }
}
