//! Objects that are terminating.

use k8s_openapi::api::core::v1;

use crate::object::Object;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::state::deletion_us;
use crate::why::{pods, state};
use crate::words::{message, named};

pub const RULES: &[Rule] = &[
    rule("namespace-content", &["Namespace"], "", Many(namespace_content)),
    rule("claim-in-use", &["PersistentVolumeClaim"], "", One(claim_in_use)),
    rule("volume-in-use", &["PersistentVolume"], "", One(volume_in_use)),
    rule("definition-in-use", &["CustomResourceDefinition"], "", Many(definition_in_use)),
    rule("dependents", &[], "", Many(dependents)),
    rule("terminating-pod", &["Pod"], "", Many(terminating_pod)),
    rule("finalizer", &[], "", One(finalizer)),
];

/// Seconds that a controller may take to finish a deletion.
const USUAL: i64 = 10;
/// Objects of one kind that are examined for what holds them.
const EXAMINED: usize = 20;

fn is_recent(cx: &Context, object: &Object) -> bool {
    deletion_us(object).is_some_and(|since| cx.seconds_since(since) < USUAL)
}

fn requested(cx: &Context, object: &Object) -> Option<String> {
    let request = cx.history_of(object)?.deletion()?;
    Some(format!("the deletion was requested by {}", request.requester()))
}

/// What holds the objects that a deletion waits for.
fn holders<'o>(cx: &Context, objects: impl IntoIterator<Item = &'o Object>) -> Vec<Finding> {
    objects.into_iter().filter(|one| one.is_terminating()).take(EXAMINED).flat_map(|one| cx.obstacles(one)).collect()
}

fn namespace_content(cx: &Context, namespace: &Object) -> Vec<Finding> {
    if !namespace.is_terminating() {
        return Vec::new();
    }
    let discovery = namespace.condition("NamespaceDeletionDiscoveryFailure");
    let apis = cx.list("APIService", "").iter().filter(|api| discovery.status == "True" && !api.has_condition("Available"));
    let mut found: Vec<Finding> = apis.flat_map(|api| cx.obstacles(api)).collect();
    for kind in cx.catalog.all().iter().filter(|kind| kind.is_namespaced && kind.id != "Event") {
        found.extend(holders(cx, cx.list(&kind.id, namespace.name())));
    }
    let foreign: Vec<&str> =
        texts!(namespace, Namespace.spec.finalizers).into_iter().filter(|name| *name != "kubernetes").collect();
    if !foreign.is_empty() {
        let finding = problem!(
            "{} has the {} in spec.finalizers, which no controller has removed",
            cx.it(namespace),
            named("finalizer", foreign)
        );
        found.push(finding.remedy("start its controller, or remove it through the namespace's `finalize` subresource"));
    }
    if found.is_empty() && list!(namespace, metadata.finalizers).is_empty() {
        let open = namespace.conditions().iter().find(|condition| condition.status == "True");
        let detail = open.map(|condition| format!(" ({})", message(&condition.message))).unwrap_or_default();
        let is_usual = deletion_us(namespace).is_some_and(|since| cx.seconds_since(since) < 6 * USUAL);
        found.push(
            problem!("{} are still being deleted{detail}", cx.its(namespace, "contents")).lowered(is_usual, Severity::InProgress),
        );
    }
    found
}

fn claim_in_use(cx: &Context, claim: &Object) -> Option<Finding> {
    claim.is_terminating().then_some(())?;
    let users: Vec<&Object> = pods::using(cx, claim).filter(|pod| !pod.node_name().is_empty()).collect();
    let user = users.first()?;
    let (adjective, workload) = (if user.is_finished() { "the finished " } else { "" }, cx.workload(user));
    let remedy = match workload.kind() {
        _ if user.is_finished() => format!("if the claim's data is no longer needed: `kubectl delete {}`", user.arguments()),
        "Job" | "CronJob" => format!("wait until {user} has finished, then delete it"),
        "Pod" => format!("if the pod and the claim's data are no longer needed: `kubectl delete {}`", user.arguments()),
        _ => format!("remove the volume from {workload}, or scale it to zero"),
    };
    let finding =
        problem!("the finalizer kubernetes.io/pvc-protection holds {}, because {adjective}{user} still uses it", cx.it(claim));
    Some(
        finding
            .evidence(requested(cx, claim))
            .remedy(remedy)
            .lowered(users.iter().all(|pod| pod.is_terminating()), Severity::InProgress),
    )
}

fn volume_in_use(cx: &Context, volume: &Object) -> Option<Finding> {
    (volume.is_terminating() && volume.phase() == "Bound").then_some(())?;
    let bound = get!(volume, PersistentVolume.spec.claim_ref)?;
    let claim = cx.get("PersistentVolumeClaim", text!(bound.namespace), text!(bound.name))?;
    let finding = problem!("{} is still bound to {claim}, so the finalizer kubernetes.io/pv-protection keeps it", cx.it(volume));
    Some(
        finding
            .remedy(format!("if its data is no longer needed: `kubectl delete {}`", claim.arguments()))
            .lowered(claim.is_terminating(), Severity::InProgress),
    )
}

fn definition_in_use(cx: &Context, definition: &Object) -> Vec<Finding> {
    let kinds = cx.catalog.all().iter().filter(|kind| definition.is_terminating() && kind.qualified() == definition.name());
    holders(cx, kinds.flat_map(|kind| cx.list(&kind.id, "")))
}

fn dependents(cx: &Context, owner: &Object) -> Vec<Finding> {
    if !owner.is_terminating() || !texts!(owner, metadata.finalizers).contains(&"foregroundDeletion") {
        return Vec::new();
    }
    holders(cx, cx.catalog.all().iter().filter(|kind| kind.id != "Event").flat_map(|kind| cx.owned(owner, &kind.id)))
}

fn terminating_pod(cx: &Context, pod: &Object) -> Vec<Finding> {
    let is_running = |status: &&v1::ContainerStatus| get!(status.state.running).is_some();
    let running: Vec<&str> = pod.container_statuses().filter(is_running).map(|status| status.name.as_str()).collect();
    if !pod.is_terminating() || pod.node_name().is_empty() || running.is_empty() && !list!(pod, metadata.finalizers).is_empty() {
        return Vec::new();
    }
    let force = format!("if the node is gone for good: `kubectl delete {} --force --grace-period=0`", pod.arguments());
    if let Some(node) = cx.get("Node", "", pod.node_name()).filter(|node| !node.is_ready()) {
        return cx.obstacles(node).into_iter().map(|finding| finding.remedy(&force)).collect();
    }
    let (grace, deadline) =
        (number!(pod, metadata.deletion_grace_period_seconds), time!(pod, metadata.deletion_timestamp).unwrap_or(0));
    let hooked = pod.containers().find(|spec| get!(spec.lifecycle.pre_stop).is_some() && running.contains(&spec.name.as_str()));
    let has_ended = |name: &str| {
        cx.history_of(pod).is_some_and(|all| all.steps_of(balsa_proto::steps::Stage::PreStop).any(|step| step.part == name))
    };
    let of_pod = if cx.is_subject(pod) { String::new() } else { format!(" of {pod}") };
    let until = format!("the container will be killed when the grace period of {grace} s ends");
    let finding = match (hooked.map(|spec| spec.name.as_str()).filter(|name| !has_ended(name)), running.first()) {
        _ if cx.seconds_since(deadline) > 3 * USUAL => {
            problem!("{} has not removed {}, although the grace period of {grace} s is over", pod.node_name(), cx.it(pod))
                .remedy("read the log of the node's agent")
                .remedy(&force)
        }
        (Some(name), _) => in_progress!("the preStop hook of container {name}{of_pod} is still running; {until}")
            .remedy("shorten the hook, or lower terminationGracePeriodSeconds"),
        (None, Some(name)) => in_progress!("container {name}{of_pod} has not exited after SIGTERM; {until}")
            .remedy("handle SIGTERM in the program; a shell as process 1 ignores it unless it uses `exec` or `trap`"),
        (None, None) => in_progress!("its node is removing {}", cx.it(pod)),
    };
    vec![finding.evidence(requested(cx, pod))]
}

fn finalizer(cx: &Context, object: &Object) -> Option<Finding> {
    let finalizers = texts!(object, metadata.finalizers);
    let first = finalizers.first().filter(|_| state::deletion_us(object).is_some())?;
    let key = format!("v:\"{first}\"");
    let entries = object.field_sets();
    let added =
        entries.iter().find(|entry| entry.fields_v1.iter().any(|set| set.0["f:metadata"]["f:finalizers"].get(&key).is_some()));
    let patch = r#"--type=merge -p '{"metadata":{"finalizers":null}}'"#;
    let finding =
        problem!("{} is held by the {}, which no controller has removed", cx.it(object), named("finalizer", &finalizers))
            .evidence(requested(cx, object))
            .evidence(added.map(|entry| format!("{first} was added by {}", text!(entry.manager))))
            .remedy("start the controller that is responsible, or read its log")
            .remedy(format!("remove the finalizers, which skips their cleanup: `kubectl patch {} {patch}`", object.arguments()));
    Some(finding.lowered(is_recent(cx, object), Severity::InProgress))
}
