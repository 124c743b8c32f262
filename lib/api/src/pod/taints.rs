//! Taints and tolerations.

use k8s_openapi::api::core::v1::{Taint, Toleration};

use crate::validate::text::{label_value_problems, qualified_name_problems};

/// Reads `KEY[=VALUE]:EFFECT`, the form of `kubectl taint`.
pub fn parse_taint(text: &str) -> Result<Taint, String> {
    let (pair, effect) = text.rsplit_once(':').ok_or("use KEY=VALUE:EFFECT or KEY:EFFECT")?;
    let effects = ["NoSchedule", "PreferNoSchedule", "NoExecute"];
    if !effects.contains(&effect) {
        return Err(format!("the effect has to be one of {}", effects.join(", ")));
    }
    let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
    if let Some(problem) = qualified_name_problems(key).into_iter().chain(label_value_problems(value)).next() {
        return Err(problem);
    }
    let value = if value.is_empty() { None } else { Some(value.to_owned()) };
    Ok(Taint { key: key.to_owned(), value, effect: effect.to_owned(), time_added: None })
}

/// Whether a toleration covers a taint. An empty key or effect matches any.
///
/// `Lt` and `Gt` cover nothing, as in Kubernetes with its default feature gates.
#[inline]
pub fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    let covers = |wanted: Option<&str>, actual: &str| wanted.is_none_or(|wanted| wanted.is_empty() || wanted == actual);
    if !covers(toleration.effect.as_deref(), &taint.effect) || !covers(toleration.key.as_deref(), &taint.key) {
        return false;
    }
    match toleration.operator.as_deref().unwrap_or_default() {
        "Exists" => true,
        "" | "Equal" => toleration.value.as_deref().unwrap_or_default() == taint.value.as_deref().unwrap_or_default(),
        _ => false,
    }
}

/// The first taint with one of these effects that no toleration covers.
pub fn untolerated<'a>(taints: &'a [Taint], tolerations: &[Toleration], effects: &[&str]) -> Option<&'a Taint> {
    taints
        .iter()
        .filter(|taint| effects.contains(&taint.effect.as_str()))
        .find(|taint| !tolerations.iter().any(|toleration| tolerates(toleration, taint)))
}
