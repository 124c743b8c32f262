//! A short-lived container from the agent's own image, for work that needs devices which the agent may not open.

use std::path::Path;

use anyhow::{Context as _, Result};
use balsa_nodeagent_runtime::host::own_container;
use bollard::models::{ContainerCreateBody, HostConfig};
use bollard::query_parameters::{AttachContainerOptionsBuilder, CreateContainerOptions, RemoveContainerOptionsBuilder};
use futures::TryStreamExt as _;

use crate::{holder, names};

const PROGRAM: &str = "/balsa";
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(120);

/// Runs `balsa WORDS` with the agent's rights and these device rules. Returns what it has printed.
pub async fn run(socket: &Path, cluster: &str, words: Vec<String>, device_rules: &[&str]) -> Result<String> {
    let own = own_container().filter(|_| Path::new(PROGRAM).is_file());
    let own = own.context("this node's agent does not run from Balsa's image: use a cluster of `balsa up`")?;
    let engine = holder::engine(socket).await.map_err(anyhow::Error::msg)?.with_timeout(TIMEOUT);
    let own = engine.inspect_container(&own, None).await?;
    let HostConfig { cap_add, security_opt, pid_mode, .. } = own.host_config.unwrap_or_default();
    // `down` finds it by the first label. An image that Compose has built carries the second.
    let labels = [(names::CLUSTER, cluster), ("com.docker.compose.project", "")];
    let body = ContainerCreateBody {
        image: own.image,
        entrypoint: Some([vec![PROGRAM.to_owned()], words].concat()),
        labels: Some(labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into()),
        host_config: Some(HostConfig {
            cap_add,
            security_opt,
            pid_mode,
            device_cgroup_rules: Some(device_rules.iter().map(|rule| (*rule).to_owned()).collect()),
            network_mode: Some("none".to_owned()),
            auto_remove: Some(true),
            ..HostConfig::default()
        }),
        ..ContainerCreateBody::default()
    };
    let refused = || format!("the engine does not run a container with the device rules {}", device_rules.join(", "));
    let id = engine.create_container(None::<CreateContainerOptions>, body).await.with_context(refused)?.id;
    let output = async {
        let options = AttachContainerOptionsBuilder::default().stream(true).stdout(true).stderr(true).build();
        let streams = engine.attach_container(&id, Some(options)).await?;
        engine.start_container(&id, None).await?;
        streams.output.map_ok(|part| part.to_string()).try_collect::<String>().await
    };
    let output = output.await;
    if output.is_err() {
        engine.remove_container(&id, Some(RemoveContainerOptionsBuilder::default().force(true).build())).await.ok();
    }
    output.with_context(refused)
}
