//! The labels by which a namespace says how safe its pods must be. What they mean is in [`super::pod_security`].

use balsa_api::field::FieldError;
use balsa_api::status::{ApiError, ApiResult};
use serde_json::Value;

use crate::request::Review;
use crate::value;

const LEVELS: [&str; 3] = ["privileged", "baseline", "restricted"];

/// Refuses labels that say nothing, unless they were there before.
pub fn admit(review: &Review<'_>, namespace: &Value) -> ApiResult<()> {
    if !review.is("namespaces") {
        return Ok(());
    }
    let findings = problems(namespace);
    if findings.is_empty() || review.old.is_some_and(|old| problems(old) == findings) {
        return Ok(());
    }
    Err(ApiError::invalid(&review.target.kind.gvk(), review.target.name, &findings))
}

/// `latest`, or `v1.` and a number without leading zeros.
fn is_version(text: &str) -> bool {
    let is_number = |minor: &str| minor.parse::<i64>().is_ok_and(|number| number >= 0 && number.to_string() == minor);
    text == "latest" || text.strip_prefix("v1.").is_some_and(is_number)
}

/// Pure.
fn problems(namespace: &Value) -> Vec<FieldError> {
    let mut findings = Vec::new();
    for mode in ["enforce", "audit", "warn"] {
        let (level, version) = (format!("pod-security.kubernetes.io/{mode}"), format!("pod-security.kubernetes.io/{mode}-version"));
        let mut look = |key: &str, is_right: fn(&str) -> bool, detail: &str| {
            if let Some(text) = value::label(namespace, key).filter(|text| !is_right(text)) {
                findings.push(FieldError::invalid(format!("metadata.labels[{key}]"), text, detail));
            }
        };
        look(&level, |text| LEVELS.contains(&text), "must be one of privileged, baseline, restricted");
        look(&version, is_version, "must be \"latest\" or \"v1.x\"");
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn labels_in_kubernetes_words() {
        for (mode, text, expected) in [
            ("enforce", "baseline", ""),
            ("warn-version", "latest", ""),
            ("audit-version", "v1.36", ""),
            ("enforce", "bogus", "metadata.labels[pod-security.kubernetes.io/enforce]: Invalid value: \"bogus\": must be one of privileged, baseline, restricted"),
            ("enforce-version", "v1.x", "metadata.labels[pod-security.kubernetes.io/enforce-version]: Invalid value: \"v1.x\": must be \"latest\" or \"v1.x\""),
            ("audit-version", "v1.-1", "metadata.labels[pod-security.kubernetes.io/audit-version]: Invalid value: \"v1.-1\": must be \"latest\" or \"v1.x\""),
            ("warn-version", "v1.01", "metadata.labels[pod-security.kubernetes.io/warn-version]: Invalid value: \"v1.01\": must be \"latest\" or \"v1.x\""),
        ] {
            let namespace = json!({"metadata": {"labels": {format!("pod-security.kubernetes.io/{mode}"): text}}});
            let said: Vec<String> = problems(&namespace).iter().map(ToString::to_string).collect();
            assert_eq!(said.join(" "), expected);
        }
    }
}
