//! References of webhooks, APIServices and RBAC bindings; and any other kind by its owned objects, conditions and events.

use k8s_openapi::api::admissionregistration::v1::ServiceReference;

use crate::content::Condition;
use crate::facts::event_time;
use crate::object::Object;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::state::{bad_conditions, last_write};
use crate::why::{cluster_dns, policies, ports, references};
use crate::words::{listed, message};

/// Runs before all others, which would take the object's fields for absent.
pub const UNDECODABLE: Rule = rule("undecodable", &[], "", One(undecodable));

pub const RULES: &[Rule] = &[
    rule(
        "api-backend",
        &["ValidatingWebhookConfiguration", "MutatingWebhookConfiguration", "APIService"],
        "its Service",
        Many(api_backend),
    ),
    rule("conversion-denied", &["CustomResourceDefinition"], "", One(conversion_denied)),
    rule("binding-role", &["RoleBinding", "ClusterRoleBinding"], "role and service accounts", One(binding)),
    rule("dns-config", &["ConfigMap"], "", One(cluster_dns::ignored_lines)),
    rule("dns-hides-services", &["ConfigMap"], "", One(cluster_dns::hidden_by)),
    rule("owned-objects", &[], "", Many(owned_objects)),
    rule("conditions", &[], "", One(conditions)),
    rule("not-reconciled", &[], "", One(not_reconciled)),
    rule("warning", &[], "", One(warning)),
];

/// Seconds that an operator may take to reconcile.
const USUAL: i64 = 30;
/// Seconds for which a Warning event is news.
const RECENT: i64 = 600;
/// The kinds that operators commonly create.
const CHILDREN: [&str; 8] =
    ["Deployment", "StatefulSet", "DaemonSet", "Job", "Pod", "PersistentVolumeClaim", "Service", "Ingress"];
/// Built-in kinds with conditions that other rules read.
const WITH_RULES: [&str; 9] = [
    "Pod",
    "Node",
    "Deployment",
    "ReplicaSet",
    "ReplicationController",
    "Job",
    "Namespace",
    "PersistentVolumeClaim",
    "HorizontalPodAutoscaler",
];

fn undecodable(cx: &Context, object: &Object) -> Option<Finding> {
    let error = message(object.error()?);
    let finding = problem!("{} cannot be decoded, so it was not examined: {error}", cx.it(object)).external();
    Some(finding.remedy(format!("correct that value; `kubectl get {} -o yaml` shows the object", object.arguments())))
}

fn api_backend(cx: &Context, object: &Object) -> Vec<Finding> {
    let of_backend = |user: String, namespace: &str, name: &str, port: Option<i32>, is_optional: bool| {
        let Some(backend) = cx.get("Service", namespace, name) else {
            let missing = references::missing(cx, &format!("{user} is served by"), "Service", namespace, name);
            return Vec::from_iter(missing.map(|finding| finding.lowered(is_optional, Severity::Note)));
        };
        if let Some(finding) = port.and_then(|port| missing_port(&user, backend, port)) {
            return vec![finding.lowered(is_optional, Severity::Note)];
        }
        let port = list!(backend, Service.spec.ports).iter().find(|one| Some(one.port) == port);
        let mut found = ports::findings_for(cx, backend, port);
        // Every request fails while there is no backend, whatever the reason.
        for finding in found.iter_mut().filter(|finding| finding.explains_state) {
            *finding = std::mem::take(finding)
                .severity(Severity::Problem)
                .remedy(format!("start the pods behind {backend}, or delete {object}"));
        }
        if found.iter().all(|finding| finding.severity != Severity::Problem) {
            found.extend(port.and_then(|port| policies::from_api_server(cx, backend, port, &user)));
        }
        found.into_iter().map(|finding| finding.lowered(is_optional, Severity::Note)).collect()
    };
    if let Some(api) = get!(object, APIService.spec)
        && let Some(service) = &api.service
    {
        let user = format!("the API {}/{}", text!(api.group), text!(api.version));
        return of_backend(user, text!(service.namespace), text!(service.name), service.port, false);
    }
    let found = webhooks(object).filter_map(|(name, service, policy)| {
        service.map(|one| of_backend(format!("webhook {name}"), &one.namespace, &one.name, one.port, policy == "Ignore"))
    });
    found.flatten().collect()
}

/// The API server does not look up the port of an ExternalName.
fn missing_port(user: &str, service: &Object, port: i32) -> Option<Finding> {
    let all = list!(service, Service.spec.ports);
    if text!(service, Service.spec.type_) == "ExternalName" || all.iter().any(|one| one.port == port) {
        return None;
    }
    let others = if all.is_empty() { String::new() } else { format!(", only {}", listed(all.iter().map(|one| one.port))) };
    let finding = problem!("{user} is called at port {port} of {service}, which has no such port{others}");
    Some(finding.remedy("name a `port` of the Service, not its targetPort, or add the port to the Service"))
}

/// What only a call could tell of a webhook.
pub fn not_checked(object: &Object) -> Option<String> {
    let has_webhook = webhooks(object).next().is_some() || get!(object, Other.conversion).is_some();
    has_webhook.then(|| "whether caBundle fits the webhook's certificate, and what it answers (no request is sent)".to_owned())
}

fn conversion_denied(cx: &Context, definition: &Object) -> Option<Finding> {
    let named = get!(definition, Other.conversion)?;
    let service = cx.get("Service", &named.namespace, &named.name)?;
    let user = "the conversion webhook";
    match list!(service, Service.spec.ports).iter().find(|one| Some(one.port) == named.port) {
        Some(port) => policies::from_api_server(cx, service, port, user),
        None => missing_port(user, service, named.port?),
    }
}

/// The name, the Service and the failurePolicy of each webhook of a configuration.
pub fn webhooks(object: &Object) -> impl Iterator<Item = (&String, Option<&ServiceReference>, &str)> {
    let mutating = list!(object, MutatingWebhookConfiguration.webhooks).iter();
    let validating = list!(object, ValidatingWebhookConfiguration.webhooks).iter();
    let mutating = mutating.map(|one| (&one.name, get!(one.client_config.service), text!(one.failure_policy)));
    mutating.chain(validating.map(|one| (&one.name, get!(one.client_config.service), text!(one.failure_policy))))
}

fn binding(cx: &Context, binding: &Object) -> Option<Finding> {
    // Kubernetes' own bindings name accounts that exist only where each controller has its own.
    if binding.labels().contains_key("kubernetes.io/bootstrapping") {
        return None;
    }
    let it = cx.it(binding);
    let role = get!(binding, [RoleBinding, ClusterRoleBinding].role_ref)?;
    let user = format!("{it} grants nothing, because it refers to");
    references::missing(cx, &user, &role.kind, binding.namespace(), &role.name).or_else(|| {
        let mut accounts =
            list!(binding, [RoleBinding, ClusterRoleBinding].subjects).iter().filter(|one| one.kind == "ServiceAccount");
        accounts.find_map(|one| {
            let namespace = one.namespace.as_deref().unwrap_or_else(|| binding.namespace());
            Some(references::missing(cx, &format!("{it} binds"), &one.kind, namespace, &one.name)?.severity(Severity::Note))
        })
    })
}

fn owned_objects(cx: &Context, owner: &Object) -> Vec<Finding> {
    if !owner.resource.is_custom {
        return Vec::new();
    }
    let related = cx
        .catalog
        .all()
        .iter()
        .filter(|kind| kind.is_custom && kind.group.ends_with(&owner.resource.group))
        .map(|kind| kind.id.as_str());
    let children = CHILDREN.into_iter().chain(related).flat_map(|kind| cx.owned(owner, kind));
    let own = bad_conditions(owner).next().map(|bad| format!("{owner} reports {}", described(bad)));
    children.flat_map(|child| cx.obstacles(child)).map(|finding| finding.evidence(own.clone())).collect()
}

fn described(condition: &Condition) -> String {
    let parts = [condition.reason.to_owned(), message(&condition.message)];
    let detail: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    let detail = if detail.is_empty() { String::new() } else { format!(" ({})", detail.join(": ")) };
    format!("{}={}{detail}", condition.type_, condition.status)
}

fn conditions(cx: &Context, object: &Object) -> Option<Finding> {
    (!WITH_RULES.contains(&object.kind())).then_some(())?;
    let remedy = "fix the error above, or read the log of its controller";
    // A summary such as Ready says least.
    let Some(bad) = bad_conditions(object).max_by_key(|one| (one.type_ != "Ready", !one.message.is_empty())) else {
        let custom = get!(object, Other).filter(|_| object.resource.is_custom)?;
        let phase = custom.phases.iter().find(|phase| matches!(phase.as_str(), "Failed" | "Error"))?;
        return Some(problem!("{} is in the phase {phase} ({})", cx.it(object), message(&custom.message)).remedy(remedy));
    };
    let others = bad_conditions(object).filter(|other| *other != bad).map(|other| format!("it also has {}", described(other)));
    let remedy = super::route::remedy(object, &bad.reason).unwrap_or(remedy);
    let finding = problem!("{} reports {}", cx.it(object), described(bad)).evidence(others).remedy(remedy);
    Some(finding.lowered(cx.seconds_since(object.created_us()) < USUAL, Severity::InProgress))
}

fn not_reconciled(cx: &Context, object: &Object) -> Option<Finding> {
    let custom = get!(object, Other).filter(|_| object.resource.is_custom)?;
    let changed = last_write(object);
    let generation = number!(object, metadata.generation);
    let finding = match custom.observed_generation {
        Some(observed) if observed < generation => problem!(
            "no controller has seen {} (generation {generation}, observedGeneration {observed})",
            cx.its(object, "last change")
        )
        .lowered(cx.seconds_since(changed) < USUAL, Severity::InProgress),
        // Some kinds are only configuration.
        None if object.resource.has_status && !custom.has_status => {
            note!("no controller has written {}; its operator may not be running", cx.its(object, "status"))
        }
        _ => return None,
    };
    Some(finding.likely().remedy("check that its operator is running and watches this namespace"))
}

fn warning(cx: &Context, object: &Object) -> Option<Finding> {
    let is_unexplained = !crate::why::state::of(cx, object).is_good && cx.is_subject(object);
    (object.resource.is_custom || is_unexplained).then_some(())?;
    let event = cx
        .events(object)
        .into_iter()
        .next()
        .filter(|event| text!(event.type_) == "Warning" && cx.seconds_since(event_time(event)) < RECENT)?;
    let (reason, said) = (text!(event.reason), message(text!(event.message)));
    Some(note!("{} is a warning from {} ago ({reason}: {said})", cx.its(object, "last event"), cx.age(event_time(event))))
}
