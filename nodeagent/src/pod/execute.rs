//! Carries single actions out against the engine and the API. No policy: what to do is in the action.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use balsa_api::pod::expand;
use balsa_process::steps::{Begun, Stage, Step};
use k8s_openapi::api::core::v1::{Container, Pod};

use super::observed::{Outcome, StartFailure, Why};
use super::plan::Action;
use super::{image, report, restart};
use super::shared::Shared;
use crate::api;
use crate::clock;
use crate::env::fields::Surroundings;
use crate::env::vars::Sources;
use crate::env::{files, resources, security, services, vars};
use crate::runtime::{
    ContainerSpec, ContainerState, ContainerStatus, HostPort, ImageInfo, PodResources, RuntimeError, SandboxSpec, Tier,
};
use crate::verdict::Admission;
use crate::view::{self, Role, Unit};
use crate::volume::mount::{PodVolumes, fs_group};

/// How long a postStart hook may take at most. Kubernetes knows no limit; a day stands for that.
const HOOK_LIMIT: Duration = Duration::from_secs(24 * 3600);

/// The kernel takes no longer name of a machine.
const LONGEST_HOSTNAME: usize = 64;

/// One pod's means to act.
#[derive(Clone)]
pub struct Executor {
    /// The node's.
    pub shared: Arc<Shared>,
    /// As it was when the action was planned.
    pub pod: Arc<Pod>,
    /// Its volumes.
    pub volumes: Arc<PodVolumes>,
    /// The sandbox that is good for containers: identifier and addresses.
    pub sandbox: Option<(String, Vec<String>)>,
    /// Whether an instance's preStop hook has run (and told of the stop already).
    pub hooked: bool,
    /// Gets one line for a person now and then while an image is fetched.
    pub progress: Arc<dyn Fn(String) + Send + Sync>,
}

impl Executor {
    /// Does it, and reports how it ended.
    pub async fn run(self, action: Action) -> Outcome {
        let (begun, pod) = (Begun::now(), self.pod.clone());
        let _timer = self.shared.timings.action(&action);
        let outcome = self.carry_out(action.clone()).await;
        report::ended(begun, &pod, &action, &outcome);
        outcome
    }

    async fn carry_out(self, action: Action) -> Outcome {
        match action {
            Action::Admit => self.admit().await,
            Action::MountVolumes => self.mount_volumes().await,
            Action::CreateSandbox { attempt } => self.create_sandbox(attempt).await,
            Action::Start { container, attempt, .. } => match self.start(&container, attempt).await {
                Ok(outcome) => outcome,
                Err(failure) => Outcome::NotStarted(failure),
            },
            Action::PostStart { container, id } => self.post_start(&container, id).await,
            Action::PreStop { container, id, within, why } => self.pre_stop(&container, id, within, why).await,
            Action::Stop { container, id, grace, why } => self.stop(&container, id, grace, why).await,
            Action::Remove { id, .. } => match self.shared.runtime.remove_container(&id).await {
                Ok(()) | Err(RuntimeError::NotFound(_)) => Outcome::Instance(id, None),
                Err(error) => Outcome::Failed(error.to_string()),
            },
            Action::StopSandbox { id } => match self.shared.runtime.stop_sandbox(&id).await {
                Ok(()) | Err(RuntimeError::NotFound(_)) => Outcome::SandboxStopped(id),
                Err(error) => Outcome::Failed(error.to_string()),
            },
            Action::Allocate => self.allocate(),
            Action::Resize { steps } => self.resize(steps).await,
            Action::Teardown => self.teardown().await,
            Action::Delete => match self.shared.api.delete_pod(&self.pod, "its containers and volumes are removed").await {
                Ok(()) | Err(api::ApiFailure::NotFound(_) | api::ApiFailure::Conflict(_)) => Outcome::Done,
                Err(error) => Outcome::Failed(error.to_string()),
            },
        }
    }

    pub(super) fn event(&self, unit: Option<&Unit<'_>>, warning: bool, reason: &str, message: &str) {
        let path = unit.map(Unit::field_path).unwrap_or_default();
        self.shared.api.event(&self.pod, &path, warning, reason, message);
    }

    fn unit(&self, name: &str) -> Option<Unit<'_>> {
        view::units(&self.pod).into_iter().find(|unit| unit.name() == name)
    }

    async fn admit(&self) -> Outcome {
        let facts = self.shared.facts();
        if facts.object.metadata.name.is_none() || facts.provisional && !view::is_static(&self.pod) {
            return Outcome::Failed("the node is not registered yet".to_owned());
        }
        let mut admission = self.shared.admit(&self.pod);
        // The scheduler may have seen a new label before our watch has.
        if matches!(&admission, Admission::Rejected { reason, .. } if reason == "NodeAffinity")
            && let Some(node) = self.shared.api.node(&facts.node.name).await
        {
            admission = self.shared.admit_to(&self.pod, &node);
        }
        if admission == Admission::Pending {
            return Outcome::Failed("waiting for preempted or deleted pods to terminate".to_owned());
        }
        if let Admission::Rejected { reason, message } = &admission {
            self.event(None, true, reason, message.trim_start_matches("Pod was rejected: "));
        }
        Outcome::Admitted(admission)
    }

    fn around(&self) -> Surroundings {
        let ips = self.sandbox.as_ref().map(|(_, ips)| ips.clone()).unwrap_or_default();
        self.shared.surroundings(&self.pod, ips)
    }

    async fn mount_volumes(&self) -> Outcome {
        match self.volumes.mount_all(&self.pod, &self.around()).await {
            Ok(()) => Outcome::Done,
            Err(failures) => {
                for failure in &failures {
                    let text = format!("MountVolume.SetUp failed for volume \"{}\" : {}", failure.volume, failure.message);
                    self.event(None, true, "FailedMount", &text);
                }
                let texts: Vec<_> = failures.into_iter().map(|f| format!("{}: {}", f.volume, f.message)).collect();
                Outcome::Failed(texts.join("; "))
            }
        }
    }

    async fn create_sandbox(&self, attempt: u32) -> Outcome {
        if let Err(problem) = self.obstacle().await {
            self.event(None, true, "FailedCreatePodSandBox", &format!("Failed to create pod sandbox: {problem}"));
            return Outcome::Failed(problem);
        }
        if let Err(problem) = self.write_resolv_conf().await {
            return Outcome::Failed(problem);
        }
        let _turns = (self.shared.sandboxes.acquire().await, self.shared.starts.acquire().await);
        match self.shared.runtime.create_sandbox(&self.sandbox_spec(attempt)).await {
            Ok(sandbox) => Outcome::Sandbox(sandbox),
            Err(error) => {
                self.event(None, true, "FailedCreatePodSandBox", &format!("Failed to create pod sandbox: {error}"));
                Outcome::Failed(error.to_string())
            }
        }
    }

    /// Why there can be no sandbox for the pod. One that asks for more isolation than there is does not run with less.
    async fn obstacle(&self) -> Result<(), String> {
        let spec = view::spec(&self.pod);
        let facts = self.shared.facts();
        let (hostname, _) = files::hostname(&self.pod, &facts.node.name, &facts.dns.domain);
        if spec.set_hostname_as_fqdn == Some(true) && hostname.len() > LONGEST_HOSTNAME {
            return Err(format!(
                "failed to construct FQDN from pod hostname and cluster domain, FQDN {hostname} is too long ({LONGEST_HOSTNAME} characters is the max, {} characters requested)",
                hostname.len()
            ));
        }
        if spec.host_users == Some(false) {
            if !facts.policy.ignores_host_users {
                let problem = "can't set spec.hostUsers to false: the container engine of this node has no user namespaces for pods; \
                               `balsa up --set nodeagent.ignore-host-users=true` runs such pods without that isolation";
                return Err(problem.to_owned());
            }
            let warning = "spec.hostUsers is false, but the pod runs without a user namespace: its root is the node's root";
            self.event(None, true, "HostUsersIgnored", warning);
        }
        let Some(class) = spec.runtime_class_name.as_deref().filter(|class| !class.is_empty()) else { return Ok(()) };
        match self.shared.api.runtime_handler(class).await.map_err(|error| error.to_string())?.as_str() {
            "" | "runc" => Ok(()),
            handler => Err(format!("failed to get sandbox runtime: no runtime for \"{handler}\" is configured")),
        }
    }

    fn sandbox_spec(&self, attempt: u32) -> SandboxSpec {
        let spec = view::spec(&self.pod);
        let facts = self.shared.facts();
        let (hostname, _) = files::hostname(&self.pod, &facts.node.name, &facts.dns.domain);
        let sysctls = spec.security_context.iter().flat_map(|context| context.sysctls.iter().flatten());
        let pod_resources = resources::of_pod(&self.pod);
        let memory = |volume: &k8s_openapi::api::core::v1::Volume| {
            let empty = volume.empty_dir.as_ref().filter(|empty| empty.medium.as_deref() == Some("Memory"))?;
            let limit = empty.size_limit.as_ref().and_then(|limit| crate::quantity::whole(&limit.0));
            let limit = limit.and_then(|limit| u64::try_from(limit).ok()).filter(|limit| *limit > 0);
            let limit = match (limit, pod_resources.memory_limit) {
                (Some(own), Some(pod)) => Some(own.min(pod)),
                (own, pod) => own.or(pod),
            };
            Some((volume.name.clone(), limit))
        };
        SandboxSpec {
            pod: view::pod_ref(&self.pod),
            attempt,
            hostname,
            host_network: view::host_network(&self.pod),
            share_processes: spec.share_process_namespace.unwrap_or(false),
            host_pid: spec.host_pid.unwrap_or(false),
            host_ipc: spec.host_ipc.unwrap_or(false),
            sysctls: sysctls.map(|sysctl| (sysctl.name.replace('/', "."), sysctl.value.clone())).collect(),
            memory_volumes: spec.volumes.iter().flatten().filter_map(memory).collect(),
            fs_group: fs_group(&self.pod),
            resources: PodResources { ..pod_resources.clone() },
            tier: match view::qos(&self.pod) {
                view::Qos::Guaranteed => Tier::Guaranteed,
                view::Qos::Burstable => Tier::Burstable,
                view::Qos::BestEffort => Tier::BestEffort,
            },
            huge_pages: resources::huge_pages(&self.pod),
            host_ports: host_ports(&self.pod),
            annotations: self.pod.metadata.annotations.clone().unwrap_or_default(),
        }
    }

    async fn start(&self, name: &str, attempt: u32) -> Result<Outcome, StartFailure> {
        let Some(unit) = self.unit(name) else { return Ok(Outcome::Failed("container no longer exists".to_owned())) };
        let Some((sandbox, _)) = self.sandbox.clone() else { return Ok(Outcome::Failed("no sandbox".to_owned())) };
        let fail = |reason: &str, message: String, id: Option<String>| StartFailure {
            reason: reason.to_owned(),
            message,
            at: clock::now(),
            id,
            spec_hash: view::spec_hash(&unit.container),
            instance: None,
        };
        let silent = || Ok(Outcome::Failed("container engine unavailable".to_owned()));
        balsa_process::hold::wait_for_pod(view::namespace(&self.pod), self.pod.metadata.name.as_deref().unwrap_or_default()).await;
        let asked = unit.container.image.clone().unwrap_or_default();
        let begun = Begun::now();
        let image = self.image(&unit, &asked, unit.container.image_pull_policy.as_deref()).await;
        self.report_image(begun, name, &image);
        let Some(image) = image? else { return silent() };
        if !self.image_volumes(&unit).await? {
            return silent();
        }
        let begun = Begun::now();
        let reported = |stage: Stage, begun: Begun, result: Result<(), &dyn std::fmt::Display>| {
            begun.end(|| Step {
                failed: result.is_err(),
                message: result.err().map(ToString::to_string).unwrap_or_default(),
                ..report::step(&self.pod, stage, name)
            });
        };
        let _turn = self.shared.starts.acquire().await;
        (self.progress)(super::worker::CREATING.to_owned());
        let spec = self.container_spec(&unit, attempt, &image).await.map_err(|message| {
            self.event(Some(&unit), true, "Failed", &format!("Error: {message}"));
            reported(Stage::Create, begun, Err(&message));
            fail("CreateContainerConfigError", message, None)
        })?;
        let runtime = &self.shared.runtime;
        let id = match runtime.create_container(&sandbox, &spec).await {
            Ok(id) => id,
            Err(RuntimeError::Unavailable(message)) => return Ok(Outcome::Failed(message)),
            Err(error) => {
                self.event(Some(&unit), true, "Failed", &format!("Error: {error}"));
                reported(Stage::Create, begun, Err(&error));
                return Err(fail("CreateContainerError", error.to_string(), None));
            }
        };
        self.event(Some(&unit), false, "Created", "Container created");
        for cause in runtime.unenforced_limits(&spec).await.unwrap_or_default() {
            self.event(Some(&unit), true, "LimitNotEnforced", &cause);
        }
        reported(Stage::Create, begun, Ok(()));
        let begun = Begun::now();
        match runtime.start_container(&id).await {
            Ok(()) => {}
            Err(RuntimeError::Unavailable(message)) => return Ok(Outcome::Failed(message)),
            Err(error) => {
                self.event(Some(&unit), true, "Failed", &format!("Error: {error}"));
                reported(Stage::Start, begun, Err(&error));
                let instance = self.unstarted(&sandbox, &spec, &id, &image).await;
                let failure = fail("RunContainerError", error.to_string(), Some(id));
                return Err(StartFailure { instance: Some(Box::new(instance)), ..failure });
            }
        }
        self.event(Some(&unit), false, "Started", "Container started");
        let inspected = runtime.inspect_container(&id).await;
        reported(Stage::Start, begun, Ok(()));
        match inspected {
            Ok(status) => {
                let user = status.pid.and_then(super::user::look);
                Ok(Outcome::Started(status, user))
            }
            Err(error) => Ok(Outcome::Failed(error.to_string())),
        }
    }

    /// An instance that was made and did not start: it counts, and its number is used up.
    async fn unstarted(&self, sandbox: &str, spec: &ContainerSpec, id: &str, image: &ImageInfo) -> ContainerStatus {
        match self.shared.runtime.inspect_container(id).await {
            Ok(status) => status,
            Err(_) => ContainerStatus {
                id: id.to_owned(),
                pod: spec.pod.clone(),
                name: spec.name.clone(),
                attempt: spec.attempt,
                spec_hash: spec.spec_hash.clone(),
                image: spec.image.clone(),
                image_id: image.digest.clone(),
                state: ContainerState::Created,
                pid: None,
                log: None,
                sandbox: sandbox.to_owned(),
                created_at: clock::now(),
            },
        }
    }

    async fn sources(&self, container: &Container) -> Result<Sources, String> {
        let (config_maps, secrets) = vars::references(container);
        let namespace = view::namespace(&self.pod);
        let mut sources = Sources::default();
        for name in config_maps {
            let found = match self.shared.api.config_map(namespace, &name).await {
                Ok(found) => Some(found),
                Err(api::ApiFailure::NotFound(_)) => None,
                Err(error) => return Err(error.to_string()),
            };
            sources.config_maps.insert(name, found);
        }
        for name in secrets {
            let found = match self.shared.api.secret(namespace, &name).await {
                Ok(found) => Some(found),
                Err(api::ApiFailure::NotFound(_)) => None,
                Err(error) => return Err(error.to_string()),
            };
            sources.secrets.insert(name, found);
        }
        for (volume, path) in vars::files(container) {
            let text = self.volumes.read(&volume, &path).await;
            sources.files.insert((volume, path), text);
        }
        Ok(sources)
    }

    async fn container_spec(&self, unit: &Unit<'_>, attempt: u32, image: &ImageInfo) -> Result<ContainerSpec, String> {
        let container = unit.container.as_ref();
        let facts = self.shared.facts();
        let around = self.around();
        self.volumes.mount_missing(&self.pod, container, &around).await?;
        self.locate_memory_volumes(container).await?;
        let env = self.variables(unit, &around).await?;
        let lookup = |name: &str| env.iter().rev().find(|(own, _)| own == name).map(|(_, value)| value.clone());
        let words = |list: &Option<Vec<String>>| list.iter().flatten().map(|word| expand::expand(word, lookup)).collect();
        let mut mounts = self.volumes.resolve_all(&self.pod, container, |text| expand::expand_all(text, lookup))?;
        let given = self.given(container, image).await;
        let security = security::of_container(&self.pod, container, &given)?;
        mounts.extend(self.own_files(container, attempt, &security, &around).await?);
        self.volumes.make_mount_points(&self.pod, container, &mounts).await?;
        let limits = resources::of_container(&self.pod, container);
        Ok(ContainerSpec {
            pod: view::pod_ref(&self.pod),
            name: container.name.clone(),
            attempt,
            spec_hash: view::spec_hash(container),
            image: image::with_tag(container.image.as_deref().unwrap_or_default()),
            command: words(&container.command),
            args: words(&container.args),
            working_dir: container.working_dir.clone().unwrap_or_default(),
            mounts,
            security,
            cpu_shares: limits.cpu_shares,
            cpu_limit_milli: limits.cpu_limit_milli,
            memory_limit: limits.memory_limit,
            oom_score_adj: resources::oom_score_adj(&self.pod, container, unit.role, facts.memory_bytes),
            stdin: container.stdin.unwrap_or(false),
            stdin_once: container.stdin_once.unwrap_or(false),
            tty: container.tty.unwrap_or(false),
            stop_signal: container.lifecycle.as_ref().and_then(|lifecycle| lifecycle.stop_signal.clone()),
            stop_grace_seconds: view::spec_grace_seconds(&self.pod),
            is_sidecar: unit.role == Role::Sidecar,
            is_task: view::is_task(&self.pod, unit.role),
            process_target: self.process_target(unit).await?,
            env,
        })
    }

    /// Memory volumes are the engine's. It is asked for their folders only if a container needs a path inside one.
    async fn locate_memory_volumes(&self, container: &Container) -> Result<(), String> {
        let parts = container.volume_mounts.iter().flatten().filter(|mount| mount.sub_path.is_some() || mount.sub_path_expr.is_some());
        let names = parts.map(|mount| mount.name.clone()).chain(vars::files(container).into_iter().map(|(volume, _)| volume));
        for name in names.collect::<Vec<_>>() {
            if !self.shared.hollow && self.volumes.is_in_memory(&name) {
                let folder = self.shared.runtime.memory_volume(&view::pod_ref(&self.pod), &name).await;
                self.volumes.put_memory(&name, folder.map_err(|error| format!("cannot find the memory volume \"{name}\": {error}"))?);
            }
        }
        Ok(())
    }

    /// What the node adds to what the pod says of its security.
    async fn given(&self, container: &Container, image: &ImageInfo) -> security::Given {
        let seccomp = match security::localhost_profile(&self.pod, container) {
            // A fake node has no files, and its engine reads no profile.
            Some(_) if self.shared.hollow => Some(Ok("{}".to_owned())),
            Some(name) => {
                let private = self.shared.storage.kubelet_file(&format!("seccomp/{name}"));
                let read = tokio::fs::read_to_string(private.unwrap_or_else(|| self.shared.layout.seccomp(&name))).await;
                Some(read.map_err(|error| format!("open {name}: {error}")))
            }
            None => None,
        };
        let apparmor = self.shared.facts().policy.apparmor;
        security::Given { image_user: image.user.clone(), seccomp, apparmor, volume_groups: self.volumes.groups() }
    }

    /// The running instance of the container whose processes an ephemeral container wants to see.
    async fn process_target(&self, unit: &Unit<'_>) -> Result<Option<String>, String> {
        let spec = view::spec(&self.pod);
        let mut own = spec.ephemeral_containers.iter().flatten().filter(|own| own.name == unit.name());
        let Some(target) = own.find_map(|own| own.target_container_name.clone()).filter(|name| !name.is_empty()) else {
            return Ok(None);
        };
        let uid = view::uid(&self.pod);
        let all = self.shared.runtime.list_pod_containers(uid).await.map_err(|error| error.to_string())?;
        let newest = all
            .into_iter()
            .filter(|one| one.name == target)
            .filter(|one| matches!(one.state, ContainerState::Running { .. }))
            .max_by_key(|one| one.attempt);
        newest.map(|one| Some(one.id)).ok_or_else(|| format!("unable to find target container {target}"))
    }

    async fn variables(&self, unit: &Unit<'_>, around: &Surroundings) -> Result<Vec<(String, String)>, String> {
        let sources = self.sources(&unit.container).await?;
        let links = view::spec(&self.pod).enable_service_links.unwrap_or(true);
        let own = self.shared.api.services(view::namespace(&self.pod));
        let default = self.shared.api.services("default");
        let services: BTreeMap<_, _> = services::variables(&own, &default, links);
        let variables = vars::build(&self.pod, &unit.container, &sources, &services, around)?;
        for warning in &variables.warnings {
            self.event(Some(unit), true, "InvalidEnvironmentVariableNames", warning);
        }
        Ok(variables.list)
    }

    async fn post_start(&self, name: &str, id: String) -> Outcome {
        let unit = self.unit(name);
        let hook = unit.as_ref().and_then(|unit| unit.container.lifecycle.as_ref()?.post_start.clone());
        let Some((unit, hook)) = unit.zip(hook) else { return Outcome::PostStart(id, Ok(())) };
        let result = self.hook(&unit, &hook, &id, HOOK_LIMIT).await;
        if let Err(problem) = &result {
            tracing::info!(container = name, problem, "postStart hook failed");
            self.event(Some(&unit), true, "FailedPostStartHook", "PostStartHook failed");
        }
        Outcome::PostStart(id, result)
    }

    async fn pre_stop(&self, name: &str, id: String, within: Duration, why: Why) -> Outcome {
        let unit = self.unit(name);
        let hook = unit.as_ref().and_then(|unit| unit.container.lifecycle.as_ref()?.pre_stop.clone());
        let Some((unit, hook)) = unit.zip(hook) else { return Outcome::PreStop(id) };
        self.event(Some(&unit), false, "Killing", &killing(&self.pod, &unit, why));
        if let Err(problem) = self.hook(&unit, &hook, &id, within).await {
            tracing::info!(container = name, problem, "preStop hook failed");
            self.event(Some(&unit), true, "FailedPreStopHook", "PreStopHook failed");
        }
        Outcome::PreStop(id)
    }

    async fn stop(&self, name: &str, id: String, grace: Duration, why: Why) -> Outcome {
        if let Some(unit) = self.unit(name).filter(|_| !self.hooked) {
            self.event(Some(&unit), false, "Killing", &killing(&self.pod, &unit, why));
        }
        let runtime = &self.shared.runtime;
        match runtime.stop_container(&id, grace).await {
            Ok(()) => match runtime.inspect_container(&id).await {
                Ok(status) => Outcome::Instance(id, Some(status)),
                Err(RuntimeError::NotFound(_)) => Outcome::Instance(id, None),
                Err(error) => Outcome::Failed(error.to_string()),
            },
            Err(RuntimeError::NotFound(_)) => Outcome::Instance(id, None),
            Err(error) => {
                self.event(self.unit(name).as_ref(), true, "FailedKillPod", &format!("error killing pod: {error}"));
                Outcome::Failed(error.to_string())
            }
        }
    }

    async fn teardown(&self) -> Outcome {
        match super::teardown::run(&self.shared, &self.volumes, view::uid(&self.pod)).await {
            Ok(()) => Outcome::Done,
            Err(problem) => Outcome::Failed(problem),
        }
    }
}

/// What is said of a container that is about to be stopped.
fn killing(pod: &Pod, unit: &Unit<'_>, why: Why) -> String {
    let name = unit.name();
    let (what, comes_back) = match unit.role {
        // Of a sidecar it goes without saying.
        Role::Init | Role::Sidecar => ("Init container", false),
        Role::App | Role::Ephemeral => ("Container", restart::after_failure(pod, &unit.container)),
    };
    let then = if comes_back { ", will be restarted" } else { "" };
    match why {
        Why::PodStops | Why::Sandbox => format!("Stopping container {name}"),
        Why::Liveness => format!("{what} {name} failed liveness probe{then}"),
        Why::Startup => format!("{what} {name} failed startup probe{then}"),
        // Whatever the policy is.
        Why::Changed if unit.role == Role::App => format!("Container {name} definition changed, will be restarted"),
        Why::Changed => format!("{what} {name} definition changed"),
        Why::PostStart => "FailedPostStartHook".to_owned(),
        Why::Resize => format!("Container {name} resize requires restart"),
        Why::StartOver => format!("Container {name} is stopped because all containers of the pod start over"),
    }
}

fn host_ports(pod: &Pod) -> Vec<HostPort> {
    if view::host_network(pod) {
        return Vec::new();
    }
    let spec = view::spec(pod);
    // The kubelet reserves a sidecar's host ports, but does not forward them.
    let ports = spec.containers.iter().flat_map(|container| container.ports.clone().unwrap_or_default());
    ports
        .filter_map(|port| {
            let host_port = u16::try_from(port.host_port?).ok().filter(|port| *port > 0)?;
            let host_ip = port.host_ip.as_deref().and_then(|ip| ip.parse::<std::net::IpAddr>().ok());
            Some(HostPort {
                host_ip: host_ip.filter(|ip| !ip.is_unspecified()),
                host_port,
                container_port: u16::try_from(port.container_port).ok()?,
                protocol: port.protocol.unwrap_or_else(|| "TCP".to_owned()),
            })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_comes_back_is_said_to() {
        let pod = |policy: &str| -> Pod {
            let own = serde_json::json!({ "name": "n", "restartPolicy": "Never" });
            let sidecar = serde_json::json!({ "name": "s", "restartPolicy": "Always" });
            let spec = serde_json::json!({ "restartPolicy": policy, "initContainers": [sidecar], "containers": [{ "name": "c" }, own] });
            serde_json::from_value(serde_json::json!({ "spec": spec })).unwrap()
        };
        let said = |policy: &str, name: &str, why| {
            let pod = pod(policy);
            let units = view::units(&pod);
            killing(&pod, units.iter().find(|unit| unit.name() == name).unwrap(), why)
        };
        assert_eq!(said("Always", "c", Why::Liveness), "Container c failed liveness probe, will be restarted");
        assert_eq!(said("Never", "c", Why::Startup), "Container c failed startup probe");
        assert_eq!(said("Always", "n", Why::Liveness), "Container n failed liveness probe");
        assert_eq!(said("Never", "n", Why::Changed), "Container n definition changed, will be restarted");
        assert_eq!(said("Always", "s", Why::Liveness), "Init container s failed liveness probe");
        assert_eq!(said("Always", "s", Why::PodStops), "Stopping container s");
    }

    #[test]
    fn a_sidecars_host_port_is_not_forwarded() {
        let pod = serde_json::json!({ "spec": {
            "initContainers": [{ "name": "s", "restartPolicy": "Always", "ports": [{ "containerPort": 81, "hostPort": 8081 }] }],
            "containers": [{ "name": "c", "ports": [{ "containerPort": 80, "hostPort": 8080 }] }] } });
        let forwarded = host_ports(&serde_json::from_value(pod).unwrap());
        assert_eq!(forwarded.iter().map(|port| port.host_port).collect::<Vec<_>>(), [8080]);
    }
}
