//! What a pod's spec says, in the form that the life cycle asks for: its containers with their roles, its policies,
//! its class of service.
//!
//! Pure. It decides nothing about what happens next.

use std::borrow::Cow;
use std::time::Duration;

pub use balsa_api::pod::{Qos, is_mirror, is_terminal};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, ContainerStatus, EphemeralContainer, Pod, PodSpec, PodStatus};
use sha2::{Digest as _, Sha256};

use crate::runtime::PodRef;

/// What a container is in its pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Runs once, before the app containers, to exit code 0.
    Init,
    /// An init container that stays: `restartPolicy: Always`.
    Sidecar,
    /// `spec.containers`
    App,
    /// Added later for debugging; started once.
    Ephemeral,
}

/// A container of a pod, with its role.
#[derive(Debug, Clone)]
pub struct Unit<'a> {
    /// What it is.
    pub role: Role,
    /// Its spec; an ephemeral container's is converted.
    pub container: Cow<'a, Container>,
}

impl Unit<'_> {
    /// Its name.
    pub fn name(&self) -> &str {
        &self.container.name
    }

    /// `spec.containers{name}`, as events name it.
    pub fn field_path(&self) -> String {
        let list = match self.role {
            Role::Init | Role::Sidecar => "initContainers",
            Role::App => "containers",
            Role::Ephemeral => "ephemeralContainers",
        };
        format!("spec.{list}{{{}}}", self.name())
    }
}

/// When a container that ended is started again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestartPolicy {
    /// Whatever the exit code.
    Always,
    /// After an exit code that is not 0.
    OnFailure,
    /// Not at all.
    Never,
}

impl RestartPolicy {
    /// Unknown words mean the default.
    pub fn parse(word: Option<&str>) -> Self {
        match word {
            Some("OnFailure") => Self::OnFailure,
            Some("Never") => Self::Never,
            _ => Self::Always,
        }
    }
}

/// The pod's spec; an object without one reads as a pod without containers.
pub fn spec(pod: &Pod) -> Cow<'_, PodSpec> {
    pod.spec.as_ref().map_or_else(|| Cow::Owned(PodSpec::default()), Cow::Borrowed)
}

/// The pod's status; empty where there is none.
pub fn status(pod: &Pod) -> Cow<'_, PodStatus> {
    pod.status.as_ref().map_or_else(|| Cow::Owned(PodStatus::default()), Cow::Borrowed)
}

/// What the API says of a container.
pub fn record<'a>(pod: &'a Pod, name: &str) -> Option<&'a ContainerStatus> {
    let status = pod.status.as_ref()?;
    [&status.container_statuses, &status.init_container_statuses, &status.ephemeral_container_statuses]
        .into_iter()
        .flat_map(|list| list.iter().flatten())
        .find(|record| record.name == name)
}

/// `metadata.namespace`
pub fn namespace(pod: &Pod) -> &str {
    pod.metadata.namespace.as_deref().unwrap_or("default")
}

/// `metadata.name`
pub fn name(pod: &Pod) -> &str {
    pod.metadata.name.as_deref().unwrap_or_default()
}

/// `metadata.uid`
pub fn uid(pod: &Pod) -> &str {
    pod.metadata.uid.as_deref().unwrap_or_default()
}

/// Whose containers, for the runtime.
pub fn pod_ref(pod: &Pod) -> PodRef {
    PodRef { namespace: namespace(pod).to_owned(), name: name(pod).to_owned(), uid: uid(pod).to_owned() }
}

/// `name_namespace(uid)`, as back-off messages name a pod.
pub fn full_name(pod: &Pod) -> String {
    format!("{}_{}({})", name(pod), namespace(pod), uid(pod))
}

/// All containers: init containers and sidecars in order, then app containers, then ephemeral ones.
pub fn units(pod: &Pod) -> Vec<Unit<'_>> {
    let Some(spec) = &pod.spec else { return Vec::new() };
    let init = spec.init_containers.iter().flatten().map(|container| Unit {
        role: if balsa_api::pod::is_sidecar(container) { Role::Sidecar } else { Role::Init },
        container: Cow::Borrowed(container),
    });
    let app = spec.containers.iter().map(|container| Unit { role: Role::App, container: Cow::Borrowed(container) });
    let ephemeral = spec
        .ephemeral_containers
        .iter()
        .flatten()
        .map(|container| Unit { role: Role::Ephemeral, container: Cow::Owned(from_ephemeral(container)) });
    init.chain(app).chain(ephemeral).collect()
}

fn from_ephemeral(from: &EphemeralContainer) -> Container {
    Container {
        args: from.args.clone(),
        command: from.command.clone(),
        env: from.env.clone(),
        env_from: from.env_from.clone(),
        image: from.image.clone(),
        image_pull_policy: from.image_pull_policy.clone(),
        name: from.name.clone(),
        security_context: from.security_context.clone(),
        stdin: from.stdin,
        stdin_once: from.stdin_once,
        termination_message_path: from.termination_message_path.clone(),
        termination_message_policy: from.termination_message_policy.clone(),
        tty: from.tty,
        volume_mounts: from.volume_mounts.clone(),
        working_dir: from.working_dir.clone(),
        ..Container::default()
    }
}

/// `spec.restartPolicy`
pub fn restart_policy(pod: &Pod) -> RestartPolicy {
    RestartPolicy::parse(pod.spec.as_ref().and_then(|spec| spec.restart_policy.as_deref()))
}

/// Whether a container with this role is expected to end.
pub fn is_task(pod: &Pod, role: Role) -> bool {
    let is_of_job = balsa_api::pod::controller_of(&pod.metadata).is_some_and(|owner| owner.kind == "Job");
    role == Role::Init || (role == Role::App && is_of_job)
}

/// The grace period that the pod's own spec asks for, seconds.
pub fn spec_grace_seconds(pod: &Pod) -> i64 {
    pod.spec.as_ref().and_then(|spec| spec.termination_grace_period_seconds).unwrap_or(30)
}

/// Whether its deletion was asked for.
pub fn is_deleted(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

/// Whether its object outlasts the node's own deletion of it.
pub fn has_finalizers(pod: &Pod) -> bool {
    !is_static(pod) && pod.metadata.finalizers.as_ref().is_some_and(|finalizers| !finalizers.is_empty())
}

/// Whether it was deleted after its end, and only finalizers hold it. Their owners may still want its logs.
pub fn is_held(pod: &Pod) -> bool {
    is_terminal(pod) && pod.metadata.deletion_grace_period_seconds == Some(0) && has_finalizers(pod)
}

/// Whether it uses the node's network.
pub fn host_network(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(|spec| spec.host_network).unwrap_or(false)
}

/// Whether it comes from a file on this node.
pub fn is_static(pod: &Pod) -> bool {
    let source = pod.metadata.annotations.as_ref().and_then(|notes| notes.get("kubernetes.io/config.source"));
    source.is_some_and(|source| source != "api")
}

/// Whether the cluster cannot do without it: from a file, or of system priority. Such pods are never evicted.
pub fn is_critical(pod: &Pod) -> bool {
    is_static(pod) || is_mirror(pod) || spec(pod).priority.is_some_and(|priority| priority >= 2_000_000_000)
}

/// Fingerprint of what may not change under a running container: its name and its image.
pub fn spec_hash(container: &Container) -> String {
    let mut hash = Sha256::new();
    hash.update(container.name.as_bytes());
    hash.update([0]);
    hash.update(container.image.as_deref().unwrap_or_default().as_bytes());
    hash.finalize().iter().take(6).map(|byte| format!("{byte:02x}")).collect()
}

/// The time since `then`; zero where `then` is in the future.
pub fn since(then: Timestamp, now: Timestamp) -> Duration {
    Duration::try_from(now.duration_since(then)).unwrap_or(Duration::ZERO)
}

/// `at + wait`, saturating at the end of time.
pub fn after(at: Timestamp, wait: Duration) -> Timestamp {
    at.checked_add(wait).unwrap_or(Timestamp::MAX)
}

/// The pod's class.
pub fn qos(pod: &Pod) -> Qos {
    balsa_api::pod::qos_class(&*spec(pod))
}
