//! Creates, starts, stops and lists app containers.

use std::collections::BTreeSet;
use std::time::Duration;

use balsa_nodeagent_runtime::{ContainerSpec, ContainerStatus, RuntimeError, RuntimeResult};
use bollard::models::{ContainerInspectResponse, ContainerSummary};
use bollard::query_parameters::StopContainerOptionsBuilder;
use jiff::Timestamp;

use super::error::Op;
use super::{Docker, SHORT, body, names, quotas, state};

/// How much longer than its grace a stop may take: the kill and the engine's own work.
const STOP_MARGIN: Duration = Duration::from_secs(30);
/// Poll interval while the cause of a kill is unknown.
const KILL_CAUSE_POLL: Duration = Duration::from_millis(10);

impl Docker {
    pub(super) async fn make_container(&self, sandbox: &str, spec: &ContainerSpec) -> RuntimeResult<String> {
        let pause = self.inspect(sandbox).await?;
        let parent = pause.host_config.as_ref().and_then(|host| host.cgroup_parent.clone()).unwrap_or_default();
        let group = self.engine().await?.cgroups.dir("cpu", &parent);
        let spec = &ContainerSpec { cpu_limit_milli: quotas::capped(&group, spec.cpu_limit_milli), ..spec.clone() };
        let joined = body::Joined {
            share_processes: state::is_labelled(&pause, names::SHARE_PROCESSES),
            host_pid: state::is_labelled(&pause, names::HOST_PID),
            host_ipc: state::is_labelled(&pause, names::HOST_IPC),
        };
        let sandbox = pause.id.as_deref().unwrap_or(sandbox);
        let naming = names::Naming::of_container(&self.inner.config.cluster, pause.name.as_deref().unwrap_or_default());
        let mut body =
            body::container(spec, self.owner(naming), self.machine(), sandbox, joined, &parent, &self.inner.config.logs);
        body.image = Some(self.stored_name(&spec.image).await?);
        let name = naming.container(&spec.pod, &spec.name, spec.attempt);
        let hostname = pause.config.as_ref().and_then(|config| config.hostname.as_deref());
        for _ in 0..2 {
            if let Some(id) = self.create(&name, body.clone(), hostname).await? {
                return Ok(id);
            }
            let Some(found) = self.inspect_if_there(&name).await? else { continue };
            self.check_owner(&found, &name)?;
            let id = found.id.clone().unwrap_or_default();
            if is_same_container(&found, sandbox, spec) {
                return Ok(id);
            }
            self.remove(&id).await?;
        }
        Err(RuntimeError::Create(format!("{name} is being created and removed concurrently")))
    }

    /// Starts it unless it has run before: one restart count is one start.
    pub(super) async fn start_app(&self, id: &str) -> RuntimeResult<()> {
        let found = self.inspect(id).await?;
        if state::has_started(&found) {
            return Ok(());
        }
        self.start_limited(id).await?;
        let parent = found.host_config.as_ref().and_then(|host| host.cgroup_parent.as_deref());
        self.engine().await?.cgroups.move_monitors_out(parent.unwrap_or_default());
        self.set_oom_group(&found).await;
        Ok(())
    }

    /// Docker has no option for it, and the cgroup exists only while the container runs.
    pub(super) async fn set_oom_group(&self, found: &ContainerInspectResponse) {
        let Ok(engine) = self.engine().await else { return };
        let parent = found.host_config.as_ref().and_then(|host| host.cgroup_parent.as_deref()).unwrap_or_default();
        let id = found.id.as_deref().unwrap_or_default();
        if let Err(error) = engine.cgroups.set_oom_group(parent, id) {
            tracing::debug!(id, %error, "cannot set memory.oom.group");
        }
    }

    pub(super) async fn resize_app(
        &self,
        id: &str,
        shares: u64,
        cpu_milli: Option<u64>,
        memory: Option<u64>,
    ) -> RuntimeResult<()> {
        let engine = self.engine().await?;
        let (parent, ..) = self.place(id).await?;
        let body = body::update(shares, quotas::capped(&engine.cgroups.dir("cpu", &parent), cpu_milli), memory);
        self.call(Op::Other, SHORT, engine.api.update_container(id, body)).await?;
        // systemd resets it when it applies new limits.
        self.set_oom_group(&self.inspect(id).await?).await;
        Ok(())
    }

    pub(super) async fn stop_app(&self, id: &str, grace: Duration) -> RuntimeResult<()> {
        let api = &self.engine().await?.api;
        let seconds = i32::try_from(grace.as_secs().saturating_add(u64::from(grace.subsec_nanos() > 0)));
        let options = StopContainerOptionsBuilder::new().t(seconds.unwrap_or(i32::MAX)).build();
        let deadline = grace.saturating_add(STOP_MARGIN);
        match self.call(Op::Other, deadline, api.stop_container(id, Some(options))).await {
            Err(RuntimeError::NotFound(_)) => Ok(()),
            other => other.map(drop),
        }
    }

    pub(super) async fn container_status(&self, id: &str) -> RuntimeResult<ContainerStatus> {
        let found = self.inspect(id).await?;
        self.status_of(&found).await
    }

    async fn status_of(&self, found: &ContainerInspectResponse) -> RuntimeResult<ContainerStatus> {
        let digest = self.digest_of(found.image.as_deref().unwrap_or_default()).await;
        let id = found.id.as_deref().unwrap_or_default();
        // The metrics and the history record an exit once, so its reason must be right the first time.
        loop {
            let oom = self.inner.verdicts.lock().get(id).copied();
            let cause = self.inner.kill_causes.lock().get(id).copied();
            let status = state::container(found, digest.clone(), oom)?;
            if let Some(state) = state::with_kill_cause(status.state, cause, Timestamp::now()) {
                return Ok(ContainerStatus { state, ..status });
            }
            tokio::time::sleep(KILL_CAUSE_POLL).await;
        }
    }

    /// The digest reference of an image; asked once per image.
    async fn digest_of(&self, image: &str) -> Option<String> {
        if let Some(known) = self.inner.digests.lock().get(image) {
            return Some(known.clone());
        }
        let api = &self.engine().await.ok()?.api;
        let found = self.call(Op::Other, SHORT, api.inspect_image(image)).await.ok()?;
        let digest = state::image(&found).digest;
        self.inner.digests.lock().insert(image.to_owned(), digest.clone());
        Some(digest)
    }

    pub(super) async fn find_containers(&self, pod_uid: Option<&str>) -> RuntimeResult<Vec<ContainerStatus>> {
        let mut statuses = Vec::new();
        let mut there = BTreeSet::new();
        for listed in self.list_labelled(pod_uid.map(|uid| (names::POD_UID, uid))).await? {
            let identity = listed.labels.as_ref().and_then(names::identify);
            if identity.is_none_or(|identity| identity.is_sandbox()) {
                continue;
            }
            there.extend(listed.id.clone());
            match self.inner.containers.get(&listed) {
                Some(status) => statuses.push(status),
                None => statuses.extend(self.look_at(&listed).await?),
            }
        }
        if pod_uid.is_none() {
            self.inner.containers.forget_all_but(&there);
            self.inner.verdicts.lock().retain(|id, _| there.contains(id));
            self.inner.kill_causes.lock().retain(|id, _| there.contains(id));
        }
        Ok(statuses)
    }

    /// Inspects and caches; `None` if the container was removed after the list.
    async fn look_at(&self, listed: &ContainerSummary) -> RuntimeResult<Option<ContainerStatus>> {
        let Some(found) = self.inspect_if_there(listed.id.as_deref().unwrap_or_default()).await? else { return Ok(None) };
        let status = self.status_of(&found).await?;
        self.inner.containers.note(listed, &found, &status);
        Ok(Some(status))
    }
}

/// Whether the existing container of that name matches the spec. It may have run already.
fn is_same_container(found: &ContainerInspectResponse, sandbox: &str, spec: &ContainerSpec) -> bool {
    state::label_of(found, names::SPEC_HASH) == Some(&spec.spec_hash)
        && state::label_of(found, names::SANDBOX) == Some(sandbox)
        && state::identity(found).is_ok_and(|identity| identity.attempt == spec.attempt && identity.pod == spec.pod)
}
