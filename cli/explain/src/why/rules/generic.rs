//! References of webhooks, APIServices and RBAC bindings; and any other kind by its owned objects, conditions and events.

use serde_json::Value;

use crate::facts::event_time;
use crate::object::{Fields as _, Object};
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::state::{bad_conditions, last_write};
use crate::why::{ports, references};
use crate::words::message;

pub const RULES: &[Rule] = &[
    rule(
        "api-backend",
        &["ValidatingWebhookConfiguration", "MutatingWebhookConfiguration", "APIService"],
        "its Service",
        Many(api_backend),
    ),
    rule("binding-role", &["RoleBinding", "ClusterRoleBinding"], "role and service accounts", One(binding)),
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

fn api_backend(cx: &Context, object: &Object) -> Vec<Finding> {
    let webhooks = object
        .list("webhooks")
        .iter()
        .map(|one| (format!("webhook {}", one.text("name")), one.at("clientConfig.service"), one["failurePolicy"] == "Ignore"));
    let api =
        (format!("the API {}/{}", object.text("spec.group"), object.text("spec.version")), object.at("spec.service"), false);
    let of_backend = |(user, service, is_optional): (String, &Value, bool)| {
        let (namespace, name) = (service.text("namespace"), service.text("name"));
        let Some(backend) = cx.get("Service", namespace, name) else {
            let missing = references::missing(cx, &format!("{user} is served by"), "Service", namespace, name);
            return Vec::from_iter(missing.map(|finding| finding.lowered(is_optional, Severity::Note)));
        };
        let port = backend.list("spec.ports").iter().find(|port| port["port"] == service["port"]).unwrap_or(&Value::Null);
        let mut found = ports::findings_for(cx, backend, port);
        // Every request fails while there is no backend, whatever the reason.
        for finding in found.iter_mut().filter(|finding| finding.explains_state) {
            *finding = std::mem::take(finding)
                .severity(Severity::Problem)
                .remedy(format!("start the pods behind {backend}, or delete {object}"));
        }
        found.into_iter().map(|finding| finding.lowered(is_optional, Severity::Note)).collect()
    };
    webhooks.chain([api]).filter(|(_, service, _)| service.is_object()).flat_map(of_backend).collect()
}

fn binding(cx: &Context, binding: &Object) -> Option<Finding> {
    // Kubernetes' own bindings name accounts that exist only where each controller has its own.
    (binding["metadata"]["labels"]["kubernetes.io/bootstrapping"].is_null()).then_some(())?;
    let (it, role) = (cx.it(binding), binding.at("roleRef"));
    let missing_role = references::missing(
        cx,
        &format!("{it} grants nothing, because it refers to"),
        role.text("kind"),
        binding.namespace(),
        role.text("name"),
    );
    missing_role.or_else(|| {
        let mut accounts = binding.list("subjects").iter().filter(|subject| subject["kind"] == "ServiceAccount");
        let namespace = |subject: &'_ Value| subject["namespace"].as_str().unwrap_or_else(|| binding.namespace()).to_owned();
        let missing = accounts
            .find_map(|one| references::missing(cx, &format!("{it} binds"), "ServiceAccount", &namespace(one), one.text("name")));
        missing.map(|finding| finding.severity(Severity::Note))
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

fn described(condition: &Value) -> String {
    let parts = [condition.text("reason").to_owned(), message(condition.text("message"))];
    let detail: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    let detail = if detail.is_empty() { String::new() } else { format!(" ({})", detail.join(": ")) };
    format!("{}={}{detail}", condition.text("type"), condition.text("status"))
}

fn conditions(cx: &Context, object: &Object) -> Option<Finding> {
    (!WITH_RULES.contains(&object.kind())).then_some(())?;
    let remedy = "fix the error above, or read the log of its controller";
    // A summary such as Ready says least.
    let Some(bad) = bad_conditions(object).max_by_key(|one| (one["type"] != "Ready", one["message"].is_string())) else {
        let phase = ["status.phase", "status.state"]
            .map(|path| object.text(path))
            .into_iter()
            .find(|phase| matches!(*phase, "Failed" | "Error"));
        let said = message(object.text("status.message"));
        return phase
            .filter(|_| object.resource.is_custom)
            .map(|phase| problem!("{} is in the phase {phase} ({said})", cx.it(object)).remedy(remedy));
    };
    let others = bad_conditions(object).filter(|other| *other != bad).map(|other| format!("it also has {}", described(other)));
    let finding = problem!("{} reports {}", cx.it(object), described(bad)).evidence(others).remedy(remedy);
    Some(finding.lowered(cx.seconds_since(object.created_us()) < USUAL, Severity::InProgress))
}

fn not_reconciled(cx: &Context, object: &Object) -> Option<Finding> {
    let changed = last_write(object);
    object.resource.is_custom.then_some(())?;
    let definition = cx.get("CustomResourceDefinition", "", &object.resource.qualified())?;
    let has_status = definition.list("spec.versions").iter().any(|version| version.at("subresources.status").is_object());
    let generation = object.number("metadata.generation");
    let observed = object
        .list("status.conditions")
        .iter()
        .chain([object.at("status")])
        .filter_map(|one| one["observedGeneration"].as_i64())
        .max();
    let finding = match observed {
        Some(observed) if observed < generation => problem!(
            "no controller has seen {} (generation {generation}, observedGeneration {observed})",
            cx.its(object, "last change")
        )
        .lowered(cx.seconds_since(changed) < USUAL, Severity::InProgress),
        // Some kinds are only configuration.
        None if has_status && object.at("status").is_null() => {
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
        .filter(|event| event["type"] == "Warning" && cx.seconds_since(event_time(event)) < RECENT)?;
    let (reason, said) = (event.text("reason"), message(event.text("message")));
    Some(note!("{} is a warning from {} ago ({reason}: {said})", cx.its(object, "last event"), cx.age(event_time(event))))
}
