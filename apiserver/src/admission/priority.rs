//! A pod's priority comes from its PriorityClass, never from the pod.

use std::borrow::Borrow;
use std::sync::Arc;

use balsa_api::status::{ApiError, ApiResult};
use serde_json::{Value, json};

use super::context::Context;
use crate::request::Review;
use crate::value;

/// A class: (value, preemption policy, name).
#[derive(Debug, Clone, PartialEq, Eq)]
struct Class {
    name: String,
    value: i64,
    policy: String,
}

/// Looks the class up and fills in what it says.
pub fn admit(cx: &Context<'_>, review: &Review<'_>, pod: &mut Value) -> ApiResult<()> {
    resolve(pod, &classes(cx)?).map_err(|detail| {
        ApiError::forbidden(&review.target.kind.gvr(), review.target.name, &detail)
    })
}

fn classes(cx: &Context<'_>) -> ApiResult<Vec<Arc<Value>>> {
    let Some(kind) = balsa_api::kinds::find("scheduling.k8s.io", "v1", "priorityclasses") else { return Ok(Vec::new()) };
    Ok(cx.reader.cache(kind)?.list("").iter().map(|object| object.shared_value()).collect())
}

/// Refuses a second default class. One that is a default already can be changed, because earlier releases allowed several.
pub async fn check_default(cx: &Context<'_>, review: &Review<'_>, class: &Value) -> ApiResult<()> {
    let names = review.target.kind.names();
    let is_class = (names.group, names.plural) == ("scheduling.k8s.io", "priorityclasses");
    if !is_class || !is_default(class) || review.old.is_some_and(is_default) {
        return Ok(());
    }
    // The other class may be from the same `kubectl apply`.
    cx.reader.catch_up().await?;
    let classes = classes(cx)?;
    let Some(other) = default_class(classes.iter().map(Arc::as_ref)) else { return Ok(()) };
    let detail = format!("PriorityClass {} is already marked as default. Only one default can exist", value::name(other));
    Err(ApiError::forbidden(&review.target.kind.gvr(), review.target.name, &detail))
}

fn is_default(class: &Value) -> bool {
    class["globalDefault"] == true
}

/// Of several, the one with the lowest value.
fn default_class<'a>(classes: impl Iterator<Item = &'a Value>) -> Option<&'a Value> {
    classes.filter(|class| is_default(class)).min_by_key(|class| class["value"].as_i64())
}

/// An update that leaves out what was filled in keeps it.
pub fn keep(pod: &mut Value, old: &Value) {
    for field in ["priority", "preemptionPolicy"] {
        if let Some(before) = old["spec"].get(field) {
            balsa_api::cursor::set_default(&mut pod["spec"], field, before.clone());
        }
    }
}

fn class_of(pod: &Value, classes: &[impl Borrow<Value>]) -> Result<Class, String> {
    let mut classes = classes.iter().map(Borrow::<Value>::borrow);
    let read = |class: &Value| Class {
        name: value::name(class).to_owned(),
        value: class.get("value").and_then(Value::as_i64).unwrap_or_default(),
        policy: match value::text(class, "/preemptionPolicy") {
            "" => "PreemptLowerPriority".to_owned(),
            policy => policy.to_owned(),
        },
    };
    let wanted = value::text(pod, "/spec/priorityClassName");
    if !wanted.is_empty() {
        let built_in = match wanted {
            "system-cluster-critical" => Some(2_000_000_000),
            "system-node-critical" => Some(2_000_001_000),
            _ => None,
        };
        if let Some(class) = classes.find(|class| value::name(class) == wanted) {
            return Ok(read(class));
        }
        return built_in
            .map(|value| Class { name: wanted.to_owned(), value, policy: "PreemptLowerPriority".to_owned() })
            .ok_or_else(|| format!("no PriorityClass with name {wanted} was found"));
    }
    let none = Class { name: String::new(), value: 0, policy: "PreemptLowerPriority".to_owned() };
    Ok(default_class(classes).map_or(none, read))
}

/// Sets priority and preemption policy. Pure.
fn resolve(pod: &mut Value, classes: &[impl Borrow<Value>]) -> Result<(), String> {
    let class = class_of(pod, classes)?;
    let spec = value::member(pod, "spec");
    let given = spec.get("priority").and_then(Value::as_i64);
    if given.is_some_and(|given| given != class.value) {
        let given = given.unwrap_or_default();
        return Err(format!(
            "the integer value of priority ({given}) must not be provided in pod spec; priority admission controller computed {} from the given PriorityClass name",
            class.value
        ));
    }
    let policy = spec.get("preemptionPolicy").and_then(Value::as_str);
    if policy.is_some_and(|policy| policy != class.policy) {
        return Err(format!(
            "the string value of PreemptionPolicy ({}) must not be provided in pod spec; priority admission controller computed {} from the given PriorityClass name",
            policy.unwrap_or_default(),
            class.policy
        ));
    }
    if !class.name.is_empty() {
        spec.insert("priorityClassName".to_owned(), json!(class.name));
    }
    spec.insert("priority".to_owned(), json!(class.value));
    spec.insert("preemptionPolicy".to_owned(), json!(class.policy));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_decide() {
        let classes = [
            json!({"metadata": {"name": "high"}, "value": 1000, "preemptionPolicy": "Never"}),
            json!({"metadata": {"name": "usual"}, "value": 5, "globalDefault": true}),
        ];
        let resolved = |name: &str, classes: &[Value]| {
            let mut pod = json!({"spec": {"priorityClassName": name}});
            resolve(&mut pod, classes).map(|()| (pod["spec"]["priority"].as_i64(), pod["spec"]["preemptionPolicy"].clone()))
        };
        assert_eq!(resolved("high", &classes), Ok((Some(1000), json!("Never"))));
        assert_eq!(resolved("", &classes), Ok((Some(5), json!("PreemptLowerPriority"))));
        assert_eq!(resolved("", &[]), Ok((Some(0), json!("PreemptLowerPriority"))));
        assert_eq!(resolved("system-node-critical", &[]).unwrap().0, Some(2_000_001_000));
        assert_eq!(resolved("nope", &classes), Err("no PriorityClass with name nope was found".to_owned()));
    }
}
