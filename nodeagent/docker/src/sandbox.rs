//! Creates, adopts, stops and removes sandboxes.

use std::collections::BTreeSet;
use std::time::Duration;

use balsa_engine::Capability;
use balsa_nodeagent_network::Attachment;
use balsa_nodeagent_runtime::own_images;
use balsa_nodeagent_runtime::{RuntimeError, RuntimeResult, SandboxSpec, SandboxStatus};
use bollard::models::ContainerInspectResponse;
use bollard::query_parameters::{KillContainerOptionsBuilder, ListContainersOptionsBuilder};

use super::error::{self, Op};
use super::{Docker, SHORT, START, body, names, state, stray};

impl Docker {
    pub(super) async fn make_sandbox(&self, spec: &SandboxSpec) -> RuntimeResult<SandboxStatus> {
        if spec.share_processes || spec.host_pid {
            // Only a cgroup then tells which container a daemon belongs to. It would outlive its container, and escape faults.
            let allowed = self.inner.config.lacks.require(Capability::Cgroups, "a pod with shareProcessNamespace or hostPID");
            allowed.map_err(RuntimeError::Create)?;
        }
        self.recover().await?;
        let engine = self.engine().await?;
        let (cluster, node) = (&self.inner.config.cgroup, &self.inner.config.node);
        let parent = engine.cgroups.parent(cluster, node, spec.tier, &spec.pod.uid);
        let timer = self.inner.config.cgroup_durations.start("create");
        let pids_limit = self.inner.config.pod_pids_limit;
        let made = if self.has_cgroups() { engine.cgroups.make(&parent, &spec.resources, pids_limit) } else { Ok(()) };
        drop(timer);
        if let Err(error) = made {
            // The engine makes the group itself; what is lost are the pod's limits as a whole.
            tracing::warn!(pod = %spec.pod.name, %parent, %error, "cannot set pod cgroup limits");
        }
        let naming = self.naming(&spec.pod.uid).await?;
        self.make_volumes(spec, naming).await?;
        let body = body::sandbox(
            spec,
            self.owner(naming),
            self.machine(),
            &self.inner.config.pause_image,
            &parent,
            &self.node_network(),
        );
        let name = naming.container(&spec.pod, names::PAUSE, spec.attempt);
        let joins_holder = spec.host_network && self.inner.config.holder.is_some();
        let id = self.create_or_adopt_pause(&name, body, joins_holder.then_some(node)).await?;
        self.start_pause(&id).await?;
        engine.cgroups.move_monitors_out(&parent);
        if let Err(error) = engine.cgroups.limit_huge_pages(&parent, &spec.huge_pages) {
            tracing::warn!(pod = %spec.pod.name, %parent, %error, "cannot set pod huge page limits");
        }
        let found = self.inspect(&id).await?;
        let pid = state::pid(&found).ok_or_else(|| RuntimeError::Create(format!("pause container {name} exited immediately")))?;
        if spec.host_network {
            return Ok(state::pause(&found)?.with_addresses(None));
        }
        let ips = self.inner.network.attach(&attachment(&id, pid, spec)).await?;
        Ok(state::pause(&found)?.with_addresses(Some(ips)))
    }

    /// How a pod's containers and memory volumes are named, which depends on those that any cluster has with its UID.
    pub(super) async fn naming(&self, uid: &str) -> RuntimeResult<names::Naming<'_>> {
        let api = &self.engine().await?.api;
        let filter = names::label_filter([(names::POD_UID, uid)]);
        let options = ListContainersOptionsBuilder::new().all(true).filters(&filter).build();
        let listed = self.call(Op::Other, SHORT, api.list_containers(Some(options))).await?;
        let existing = listed.iter().filter_map(|found| {
            let cluster = found.labels.as_ref()?.get(names::CLUSTER)?;
            Some((cluster.as_str(), found.names.as_ref()?.first()?.as_str()))
        });
        Ok(names::Naming::choose(&self.inner.config.cluster, &Vec::from_iter(existing)))
    }

    /// What a pod in the node's network joins.
    fn node_network(&self) -> String {
        self.inner.config.holder.as_ref().map_or_else(|| "host".to_owned(), |holder| format!("container:{holder}"))
    }

    async fn create_or_adopt_pause(
        &self,
        name: &str,
        body: bollard::models::ContainerCreateBody,
        joined_hostname: Option<&str>,
    ) -> RuntimeResult<String> {
        for _ in 0..2 {
            match self.create(name, body.clone(), joined_hostname).await {
                Ok(Some(id)) => return Ok(id),
                Ok(None) => {}
                Err(RuntimeError::NotFound(message)) => {
                    return Err(RuntimeError::Create(own_images::missing(&self.inner.config.pause_image).unwrap_or(message)));
                }
                Err(error) => return Err(error),
            }
            let Some(found) = self.inspect_if_there(name).await? else { continue };
            self.check_owner(&found, name)?;
            let id = found.id.clone().unwrap_or_default();
            if state::has_started(&found) == state::is_running(&found) {
                return Ok(id);
            }
            // The sandbox is dead or cannot be joined, so release its network.
            self.end_sandbox(&id).await?;
            self.remove(&id).await?;
        }
        Err(RuntimeError::Create(format!("{name} is being created and removed concurrently")))
    }

    async fn start_pause(&self, id: &str) -> RuntimeResult<()> {
        let result = self.start_limited(id).await;
        if let Err(RuntimeError::Start { message, .. }) = &result {
            return Err(RuntimeError::Create(message.clone()));
        }
        result
    }

    /// Starts a container within the concurrency limit. Idempotent.
    pub(super) async fn start_limited(&self, id: &str) -> RuntimeResult<()> {
        let api = &self.engine().await?.api;
        let turn = self.inner.starts.acquire().await;
        let _turn = turn.map_err(|_| RuntimeError::Unavailable("the agent is stopping".to_owned()))?;
        self.end_half_started().await?;
        match self.call(Op::Start, START, api.start_container(id, None)).await {
            Ok(_) => Ok(()),
            Err(error) => {
                self.learn_from(&error);
                Err(self.unless_stray(id, error).await)
            }
        }
    }

    pub(super) async fn inspect_if_there(&self, id: &str) -> RuntimeResult<Option<ContainerInspectResponse>> {
        match self.inspect(id).await {
            Ok(found) => Ok(Some(found)),
            Err(RuntimeError::NotFound(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Refuses what another cluster or node, or no agent at all, has made under our name.
    pub(super) fn check_owner(&self, found: &ContainerInspectResponse, name: &str) -> RuntimeResult<()> {
        let ours = state::label_of(found, names::CLUSTER) == Some(&self.inner.config.cluster)
            && state::label_of(found, names::NODE) == Some(&self.inner.config.node);
        if ours {
            Ok(())
        } else {
            Err(RuntimeError::Create(format!("the name {name} is in use by a container that this node does not own")))
        }
    }

    pub(super) async fn end_sandbox(&self, id: &str) -> RuntimeResult<()> {
        let Some(found) = self.inspect_if_there(id).await? else {
            return self.inner.network.detach(id, None).await;
        };
        let id = found.id.clone().unwrap_or_default();
        self.inner.network.detach(&id, state::pid(&found)).await?;
        if !state::is_running(&found) {
            return Ok(());
        }
        self.kill_and_wait(&id).await
    }

    /// Kills the pause container; it needs no graceful stop.
    async fn kill_and_wait(&self, id: &str) -> RuntimeResult<()> {
        let api = &self.engine().await?.api;
        let options = KillContainerOptionsBuilder::new().signal("SIGKILL").build();
        // Docker itself retries for 12 s.
        match self.call(Op::Other, SHORT * 3, api.kill_container(id, Some(options))).await {
            Err(RuntimeError::Other(message)) if error::is_not_running(&message) => return Ok(()),
            Err(RuntimeError::NotFound(_)) => return Ok(()),
            Err(RuntimeError::Other(message)) => {
                tracing::warn!(sandbox = id, message, "Docker cannot kill the sandbox");
                stray::end(&[id.to_owned()]);
            }
            other => other?,
        }
        let until = tokio::time::Instant::now() + SHORT;
        while tokio::time::Instant::now() < until {
            match self.inspect_if_there(id).await? {
                Some(found) if state::is_running(&found) => tokio::time::sleep(Duration::from_millis(10)).await,
                _ => return Ok(()),
            }
        }
        // If Docker missed the process's exit, killing the shim delivers the event again.
        stray::end(&[id.to_owned()]);
        Err(RuntimeError::Timeout(SHORT))
    }

    pub(super) async fn forget_sandbox(&self, id: &str) -> RuntimeResult<()> {
        let Some(found) = self.inspect_if_there(id).await? else {
            return self.inner.network.detach(id, None).await;
        };
        let id = found.id.clone().unwrap_or_default();
        let uid = state::identity(&found)?.pod.uid;
        self.inner.network.detach(&id, state::pid(&found)).await?;
        let mut apps = self.list_labelled(Some((names::SANDBOX, id.as_str()))).await?;
        // Podman keeps a container while a later one is in its process namespace.
        apps.sort_by_key(|app| std::cmp::Reverse(app.created));
        for app in apps {
            self.remove(&app.id.unwrap_or_default()).await?;
        }
        self.remove(&id).await?;
        if self.list_labelled(Some((names::POD_UID, uid.as_str()))).await?.is_empty() {
            self.forget_pod(&uid, found.host_config.and_then(|host| host.cgroup_parent)).await?;
        }
        Ok(())
    }

    /// Removes the pod's volumes and cgroup with its last sandbox.
    async fn forget_pod(&self, uid: &str, cgroup_parent: Option<String>) -> RuntimeResult<()> {
        let engine = self.engine().await?;
        self.remove_volumes(uid).await?;
        self.inner.oom_kills.lock().remove(uid);
        if let Some(parent) = cgroup_parent.filter(|_| self.has_cgroups()) {
            self.end_strays(&parent).await?;
            let _timer = self.inner.config.cgroup_durations.start("destroy");
            engine.cgroups.remove_with_children(&parent).await;
        }
        Ok(())
    }

    /// Containers of this node with these labels, running or not.
    pub(super) async fn list_labelled(
        &self,
        label: Option<(&str, &str)>,
    ) -> RuntimeResult<Vec<bollard::models::ContainerSummary>> {
        let api = &self.engine().await?.api;
        let ours = [(names::CLUSTER, self.inner.config.cluster.as_str()), (names::NODE, self.inner.config.node.as_str())];
        let filter = names::label_filter(ours.into_iter().chain(label));
        let options = ListContainersOptionsBuilder::new().all(true).filters(&filter).build();
        self.call(Op::Other, SHORT, api.list_containers(Some(options))).await
    }

    pub(super) async fn find_sandboxes(&self) -> RuntimeResult<Vec<SandboxStatus>> {
        self.recover().await?;
        self.sweep().await;
        let mut sandboxes = Vec::new();
        let mut there = BTreeSet::new();
        for listed in self.list_labelled(Some((names::CONTAINER, names::PAUSE))).await? {
            let id = listed.id.as_deref().unwrap_or_default();
            there.insert(id.to_owned());
            let pause = match self.inner.pauses.get(&listed) {
                Some(pause) => pause,
                None => {
                    let Some(found) = self.inspect_if_there(id).await? else { continue };
                    let pause = state::pause(&found)?;
                    self.inner.pauses.note(&listed, &found, &pause);
                    pause
                }
            };
            sandboxes.push(pause.with_addresses(self.inner.network.addresses(id)));
        }
        self.inner.pauses.forget_all_but(&there);
        Ok(sandboxes)
    }

    async fn inspect_pauses(&self) -> RuntimeResult<Vec<ContainerInspectResponse>> {
        let mut pauses = Vec::new();
        for summary in self.list_labelled(Some((names::CONTAINER, names::PAUSE))).await? {
            if let Some(found) = self.inspect_if_there(&summary.id.unwrap_or_default()).await? {
                pauses.push(found);
            }
        }
        Ok(pauses)
    }

    /// Repairs pod networks once, when the node network is ready. Sandbox creation waits for this: an unlisted sandbox would
    /// count as removed and lose its address.
    async fn recover(&self) -> RuntimeResult<()> {
        if self.inner.network.is_started() {
            self.inner.recovered.get_or_try_init(|| self.repair_networks()).await?;
        }
        Ok(())
    }

    /// Recreates lost interfaces with the same addresses, and releases the addresses of removed sandboxes.
    async fn repair_networks(&self) -> RuntimeResult<()> {
        let pauses = self.inspect_pauses().await?;
        let mut alive = BTreeSet::new();
        for found in &pauses {
            let id = found.id.clone().unwrap_or_default();
            self.note_oom_kills(found).await?;
            alive.insert(id.clone());
            let Some(pid) = state::pid(found).filter(|_| !state::is_labelled(found, names::HOST_NETWORK)) else {
                continue;
            };
            if let Err(error) = self.inner.network.repair(&id, pid).await {
                // Only this pod is affected; it reports not ready and is recreated.
                tracing::warn!(sandbox = id, %error, "cannot repair pod network");
            }
        }
        self.inner.network.forget_all_but(&alive).await;
        Ok(())
    }
}

fn attachment(id: &str, pid: i32, spec: &SandboxSpec) -> Attachment {
    let (host_ports, annotations) = (spec.host_ports.clone(), spec.annotations.clone());
    Attachment { id: id.to_owned(), pod: spec.pod.clone(), pid, host_ports, annotations }
}
