//! What a namespace may hold: LimitRange for single objects, ResourceQuota for all together.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::definition::{Definition, NAME, PLAIN, column, names, status_of};
use super::pod::resources;
use super::show;
use crate::cursor::{At, find, items_mut, make_object, set_default, text};
use crate::field::FieldError;
use crate::kind::Part;
use crate::quantity::Quantity;
use crate::validate::text::qualified_name_problems;
use crate::validate::{IMMUTABLE, each};

type Findings = Vec<FieldError>;

/// LimitRange.
pub static LIMIT_RANGE: Definition = Definition {
    names: names!("", "v1", "LimitRange", "limitranges", "limitrange", ["limits"], []),
    create_on_update: true,
    default: |object| {
        let spec = make_object(object, "spec");
        for item in items_mut(spec, "limits") {
            if text(item, "type") != "Container" {
                continue;
            }
            for (from, to) in [("max", "default"), ("default", "defaultRequest"), ("min", "defaultRequest")] {
                if let Some(Value::Object(values)) = item.get(from).cloned() {
                    let target = make_object(item, to);
                    for (name, value) in values {
                        set_default(target, &name, value);
                    }
                }
            }
        }
    },
    validate: |object| {
        let (mut findings, mut seen) = (Vec::new(), BTreeSet::new());
        for item in At::root(object).at("spec.limits").items() {
            limit_type(&mut findings, &item.get("type"));
            if !seen.insert(item.get("type").str()) {
                findings.push(item.get("type").duplicate());
            }
            limit(&mut findings, &item);
        }
        findings
    },
    ..PLAIN
};

/// ResourceQuota.
pub static RESOURCE_QUOTA: Definition = Definition {
    names: names!("", "v1", "ResourceQuota", "resourcequotas", "resourcequota", ["quota"], []),
    subresources: &[status_of("", "v1", "ResourceQuota")],
    status: true,
    delete_returns_object: true,
    validate: |object| {
        let (mut findings, spec) = (Vec::new(), At::root(object).get("spec"));
        quota_amounts(&mut findings, &spec.get("hard"));
        quota_scopes(&mut findings, &spec);
        scope_selector(&mut findings, &spec);
        findings
    },
    validate_update: |new, old, part| {
        let (mut findings, new) = (Vec::new(), At::root(new));
        if part == Part::Main {
            let scopes = |object: &At<'_>| object.at("spec.scopes").items().map(|scope| scope.str().to_owned()).collect::<BTreeSet<_>>();
            if scopes(&new) != scopes(&At::root(old)) {
                findings.push(FieldError::invalid("spec.scopes", find(new.value, "spec.scopes").clone(), IMMUTABLE));
            }
        } else {
            quota_amounts(&mut findings, &new.at("status.hard"));
            quota_amounts(&mut findings, &new.at("status.used"));
        }
        findings
    },
    columns: &[NAME, column("Request"), column("Limit"), column("Age")],
    cells: |object, now| {
        let (mut requests, mut limits) = (Vec::new(), Vec::new());
        for (name, hard) in find(object, "status.hard").as_object().into_iter().flatten() {
            let used = find(object, "status.used").get(name).and_then(Value::as_str).unwrap_or("0");
            let shown = format!("{name}: {used}/{}", hard.as_str().unwrap_or_default());
            if name.starts_with("limits.") { limits.push(shown) } else { requests.push(shown) }
        }
        vec![show::name(object), requests.join(", ").into(), limits.join(", ").into(), show::age(object, now)]
    },
    ..PLAIN
};

// ---- LimitRange ---------------------------------------------------------------------------------------------------------

fn limit_type(findings: &mut Findings, at: &At<'_>) {
    let problems = qualified_name_problems(at.str());
    each(findings, at, &problems);
    if problems.is_empty() && !at.str().contains('/') && !matches!(at.str(), "Container" | "PersistentVolumeClaim" | "Pod") {
        findings.push(at.invalid("must be a standard limit type or fully qualified"));
    }
}

/// Two sides of which the first may not be above the second: whose path the finding has, whose value it shows, and what the
/// two are called in it.
const ORDER: [(&str, &str, &str, &str, &str, &str); 6] = [
    ("min", "max", "min", "min", "min", "max"),
    ("min", "defaultRequest", "defaultRequest", "defaultRequest", "min", "default request"),
    ("defaultRequest", "max", "defaultRequest", "defaultRequest", "default request", "max"),
    ("defaultRequest", "default", "defaultRequest", "defaultRequest", "default request", "default limit"),
    ("min", "default", "default", "min", "min", "default"),
    ("default", "max", "default", "max", "default", "max"),
];

const SIDES: [&str; 5] = ["max", "min", "default", "defaultRequest", "maxLimitRequestRatio"];

fn limit(findings: &mut Findings, item: &At<'_>) {
    let kind = item.get("type").str();
    let is_default = |side: &str| side.starts_with("default");
    let mut names = BTreeSet::new();
    for side in SIDES {
        let at = item.get(side);
        if kind == "Pod" && is_default(side) {
            if at.len() > 0 {
                findings.push(at.forbidden("may not be specified when `type` is 'Pod'"));
            }
            continue;
        }
        for (name, amount) in at.entries() {
            if matches!(kind, "Pod" | "Container") {
                resources::container_name(findings, &amount, name);
            } else {
                resources::any_name(findings, &amount, name);
            }
            names.insert(name);
        }
    }
    let given = |side: &str, name: &str| item.value.get(side)?.get(name)?.as_str();
    if kind == "PersistentVolumeClaim" && given("min", "storage").is_none() && given("max", "storage").is_none() {
        let detail = "either minimum or maximum storage value is required, but neither was provided";
        findings.push(FieldError::required(item.sub("limits"), detail));
    }
    for name in names {
        amounts(findings, item, name, |side| if kind == "Pod" && is_default(side) { None } else { given(side, name) });
    }
}

/// How many times the least amount the most is. Whole numbers are divided, so that 300m is exactly three times 100m.
fn widest(min: &Quantity, max: &Quantity) -> f64 {
    let exact = |amount: &Quantity| amount.units() < i64::MAX / 1000;
    let count = if exact(min) && exact(max) { Quantity::millis } else { Quantity::units };
    count(max) as f64 / count(min) as f64
}

/// How the amounts that a limit names for one resource go together.
fn amounts<'a>(findings: &mut Findings, item: &At<'_>, name: &str, given: impl Fn(&str) -> Option<&'a str>) {
    let mut say = |side: &str, shown: &str, detail: &str| findings.push(FieldError::invalid(item.get(side).key(name), shown, detail));
    for (low, high, place, shown, low_name, high_name) in ORDER {
        let (Some(lower), Some(higher)) = (given(low), given(high)) else { continue };
        if Quantity::lenient(lower) > Quantity::lenient(higher) {
            let shown = if shown == low { lower } else { higher };
            say(place, shown, &format!("{low_name} value {lower} is greater than {high_name} value {higher}"));
        }
    }
    if let Some(text) = given("maxLimitRequestRatio") {
        let ratio = Quantity::lenient(text);
        if ratio < Quantity::from_millis(1000) {
            say("maxLimitRequestRatio", text, &format!("ratio {text} is less than 1"));
        }
        if let (Some(min), Some(max)) = (given("min"), given("max")) {
            let widest = widest(&Quantity::lenient(min), &Quantity::lenient(max));
            if ratio.as_f64() > widest {
                say("maxLimitRequestRatio", text, &format!("ratio {text} is greater than max/min = {widest:.6}"));
            }
        }
    }
    if let (Some(limit), Some(request)) = (given("default"), given("defaultRequest"))
        && !resources::overcommit_allowed(name)
        && Quantity::lenient(limit) != Quantity::lenient(request)
    {
        let detail = format!("default value {limit} must equal to defaultRequest value {request} in {name}");
        say("defaultRequest", request, &detail);
    }
}

// ---- ResourceQuota ------------------------------------------------------------------------------------------------------

fn quota_amounts(findings: &mut Findings, at: &At<'_>) {
    for (name, amount) in at.entries() {
        resources::any_name(findings, &amount, name);
        if !name.contains('/') && !resources::is_quota_name(name) {
            findings.push(FieldError::invalid(amount.path.clone(), name, "must be a standard resource for quota"));
        }
        resources::quantity(findings, &amount, name);
    }
}

const SCOPES: [&str; 7] = [
    "BestEffort", "CrossNamespacePodAffinity", "NotBestEffort", "NotTerminating", "PriorityClass", "Terminating",
    "VolumeAttributesClass",
];

/// Whether a scope says anything about a resource. Resources with a prefix are not asked about.
fn fits(scope: &str, resource: &str) -> bool {
    let computed = matches!(resource, "cpu" | "memory" | "limits.cpu" | "limits.memory" | "requests.cpu" | "requests.memory");
    match scope {
        "BestEffort" => resource == "pods",
        "VolumeAttributesClass" => matches!(resource, "persistentvolumeclaims" | "requests.storage"),
        known if SCOPES.contains(&known) => resource == "pods" || computed,
        _ => true,
    }
}

/// The quota's resources that a scope says nothing about.
fn unfit(spec: &At<'_>, scope: &str) -> usize {
    let names = spec.value.get("hard").and_then(Value::as_object).into_iter().flatten().map(|(name, _)| name);
    names.filter(|name| resources::is_quota_name(name) && !fits(scope, name)).count()
}

fn conflicting(findings: &mut Findings, named: &[&str], at: &At<'_>) {
    for (one, other) in [("BestEffort", "NotBestEffort"), ("Terminating", "NotTerminating")] {
        if named.contains(&one) && named.contains(&other) {
            findings.push(FieldError::invalid(at.path.clone(), at.value.clone(), "conflicting scopes"));
        }
    }
}

fn quota_scopes(findings: &mut Findings, spec: &At<'_>) {
    let scopes = spec.get("scopes");
    let named: Vec<&str> = scopes.items().map(|scope| scope.str()).collect();
    for scope in &named {
        if !SCOPES.contains(scope) {
            findings.push(scopes.invalid("unsupported scope"));
        }
        findings.extend((0..unfit(spec, scope)).map(|_| scopes.invalid("unsupported scope applied to resource")));
    }
    conflicting(findings, &named, &scopes);
}

fn scope_selector(findings: &mut Findings, spec: &At<'_>) {
    const EXISTS: &str = "must be 'Exists' when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating, \
                          ResourceQuotaScopeBestEffort, ResourceQuotaScopeNotBestEffort or \
                          ResourceQuotaScopeCrossNamespacePodAffinity";
    // The findings do not say which expression they are about.
    let all = spec.at("scopeSelector.matchExpressions");
    let mut named = Vec::new();
    for one in all.items() {
        let part = |name: &str| At::new(all.sub(name), one.get(name).value);
        let (scope, operator, values) = (part("scopeName"), part("operator"), part("values"));
        if !SCOPES.contains(&scope.str()) {
            findings.push(scope.invalid("unsupported scope"));
        }
        for _ in 0..unfit(spec, scope.str()) {
            findings.push(FieldError::invalid(all.path.clone(), shown_selector(&all), "unsupported scope applied to resource"));
        }
        let takes_values = matches!(scope.str(), "PriorityClass" | "VolumeAttributesClass") || !SCOPES.contains(&scope.str());
        if !takes_values && operator.str() != "Exists" {
            findings.push(operator.invalid(EXISTS));
        }
        match operator.str() {
            "In" | "NotIn" if values.len() == 0 => {
                findings.push(values.required("must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"));
            }
            "Exists" | "DoesNotExist" if values.len() > 0 => {
                findings.push(values.invalid("must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"));
            }
            "In" | "NotIn" | "Exists" | "DoesNotExist" => {}
            _ => findings.push(operator.invalid("not a valid selector operator")),
        }
        named.push(scope.str());
    }
    conflicting(findings, &named, &At::new(all.path.clone(), spec.get("scopes").value));
}

/// A selector as Kubernetes prints it: with the names of its own types.
fn shown_selector(expressions: &At<'_>) -> Value {
    let shown = expressions.items().map(|one| {
        let part = |name: &str| one.get(name).value.clone();
        json!({"ScopeName": part("scopeName"), "Operator": part("operator"), "Values": part("values")})
    });
    json!({ "MatchExpressions": shown.collect::<Vec<_>>() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kind::Kind as _;

    fn said(kind: &Definition, spec: Value) -> Vec<String> {
        let mut object = json!({"metadata": {"name": "x", "namespace": "n"}, "spec": spec});
        kind.default(&mut object);
        kind.validate_create(&object).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn limits_in_kubernetes_words() {
        const STORAGE: &str = "spec.limits[0].limits: Required value: either minimum or maximum storage value is required, but neither was provided";
        for (limit, expected) in [
            (json!({"type": "Container", "min": {"cpu": "1"}, "max": {"cpu": "2"}, "maxLimitRequestRatio": {"cpu": "2"}}), &[][..]),
            (json!({"type": "Container", "min": {"cpu": "100m"}, "max": {"cpu": "300m"}, "maxLimitRequestRatio": {"cpu": "3"}}), &[]),
            (json!({"type": "PersistentVolumeClaim", "min": {"storage": "1Gi"}}), &[]),
            (json!({"type": "example.com/thing", "max": {"storage": "1Gi"}}), &[]),
            (json!({"type": "Thing"}), &["spec.limits[0].type: Invalid value: \"Thing\": must be a standard limit type or fully qualified"]),
            (json!({"type": "PersistentVolumeClaim", "max": {}}), &[STORAGE]),
            (json!({"type": "Pod", "default": {"cpu": "1"}}), &["spec.limits[0].default: Forbidden: may not be specified when `type` is 'Pod'"]),
            (json!({"type": "Pod", "max": {"storage": "1"}}), &["spec.limits[0].max[storage]: Invalid value: \"storage\": must be a standard resource for containers"]),
            (json!({"type": "Pod", "min": {"cpu": "2"}, "max": {"cpu": "1"}}), &["spec.limits[0].min[cpu]: Invalid value: \"2\": min value 2 is greater than max value 1"]),
            (json!({"type": "Pod", "min": {"cpu": "1"}, "max": {"cpu": "2"}, "maxLimitRequestRatio": {"cpu": "3"}}),
                &["spec.limits[0].maxLimitRequestRatio[cpu]: Invalid value: \"3\": ratio 3 is greater than max/min = 2.000000"]),
            (json!({"type": "Pod", "maxLimitRequestRatio": {"cpu": "500m"}}), &["spec.limits[0].maxLimitRequestRatio[cpu]: Invalid value: \"500m\": ratio 500m is less than 1"]),
        ] {
            assert_eq!(said(&LIMIT_RANGE, json!({"limits": [limit]})), expected, "{limit}");
        }
    }

    #[test]
    fn quotas_in_kubernetes_words() {
        let selecting = |one: Value| json!({"hard": {"pods": "1"}, "scopeSelector": {"matchExpressions": [one]}});
        for (spec, expected) in [
            (json!({"hard": {"pods": "1", "count/jobs.batch": "2", "requests.example.com/gpu": "1", "requests.hugepages-2Mi": "2Mi"}}), &[][..]),
            (json!({"hard": {"pods": "1"}, "scopes": ["BestEffort"]}), &[]),
            (selecting(json!({"scopeName": "PriorityClass", "operator": "In", "values": ["a"]})), &[]),
            (selecting(json!({"scopeName": "BestEffort", "operator": "Exists"})), &[]),
            (json!({"hard": {"secrets": "500m"}}), &["spec.hard[secrets]: Invalid value: \"500m\": must be an integer"]),
            (json!({"hard": {"storage": "1"}}), &["spec.hard[storage]: Invalid value: \"storage\": must be a standard resource for quota"]),
            (json!({"hard": {"cpu": "1"}, "scopes": ["BestEffort"]}), &["spec.scopes: Invalid value: [\"BestEffort\"]: unsupported scope applied to resource"]),
            (json!({"hard": {"pods": "1"}, "scopes": ["Terminating", "NotTerminating"]}),
                &["spec.scopes: Invalid value: [\"Terminating\",\"NotTerminating\"]: conflicting scopes"]),
            (selecting(json!({"scopeName": "PriorityClass", "operator": "In"})),
                &["spec.scopeSelector.matchExpressions.values: Required value: must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"]),
            (selecting(json!({"scopeName": "Odd", "operator": "Is"})), &[
                "spec.scopeSelector.matchExpressions.scopeName: Invalid value: \"Odd\": unsupported scope",
                "spec.scopeSelector.matchExpressions.operator: Invalid value: \"Is\": not a valid selector operator",
            ]),
        ] {
            assert_eq!(said(&RESOURCE_QUOTA, spec.clone()), expected, "{spec}");
        }
    }

    #[test]
    fn scopes_of_a_quota_stay() {
        let quota = |scopes: Value| json!({"metadata": {"name": "x", "namespace": "n"}, "spec": {"hard": {"pods": "1"}, "scopes": scopes}});
        let changed = |new: Value| RESOURCE_QUOTA.validate_update(&quota(new), &quota(json!(["BestEffort"])), Part::Main).len();
        assert_eq!((changed(json!(["BestEffort", "BestEffort"])), changed(json!([]))), (0, 1));
    }
}
