//! A container of the cluster as a request to the Docker Engine. Pure.

use std::collections::HashMap;
use std::path::Path;

use bollard::models::{
    ContainerCreateBody, EndpointSettings, HostConfig, HostConfigLogConfig, NetworkingConfig, PortBinding, RestartPolicy,
    RestartPolicyNameEnum,
};
use sha2::{Digest as _, Sha256};

use super::plan::Wanted;
use super::spec::{Container, Network};
use crate::layout::{Layout, STATE};
use crate::owner::{self, CONFIG, PROJECT, SERVICE};

/// Log files of a container: bytes of one, and how many.
pub const LOG_LIMITS: [(&str, &str); 2] = [("max-file", "3"), ("max-size", "10m")];

/// The cluster's network, as compose names it.
pub fn network(layout: &Layout) -> String {
    format!("{}_cluster", layout.cluster)
}

/// Labels by which compose knows it, and ours.
pub fn network_labels(layout: &Layout) -> HashMap<String, String> {
    let labels =
        [(PROJECT, layout.cluster.as_str()), ("com.docker.compose.network", "cluster"), (owner::CLUSTER, &layout.cluster)];
    labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

fn some_if_any<T>(list: Vec<T>) -> Option<Vec<T>> {
    if list.is_empty() { None } else { Some(list) }
}

/// The request that makes a container, with a label that changes when the request does, or its `inputs`: image and certificate.
pub fn wanted(container: &Container, layout: &Layout, socket: &Path, inputs: &str) -> Wanted {
    let state = layout.state.display().to_string();
    let placed = |text: &String| text.replace(STATE, &state);
    let mut body = body(container, layout, placed);
    if let Some(command) = &mut body.cmd {
        // The usual socket is a link on some machines: agents look it up below the machine's root.
        let usual = "--docker-socket=/host/root/run/docker.sock";
        let own = socket.strip_prefix("/var/run").map_or_else(|_| socket.to_owned(), |rest| Path::new("/run").join(rest));
        command
            .iter_mut()
            .filter(|word| *word == usual)
            .for_each(|word| *word = format!("--docker-socket=/host/root{}", own.display()));
    }
    // A store with data ignores how it was to find its cluster, so that is no reason to restart it. But one that would found a
    // cluster alone if it lost its data must not stay when it gets peers.
    let mut compared = body.clone();
    compared.cmd.iter_mut().for_each(|words| words.retain(|word| !word.starts_with("--initial-cluster")));
    let alone = if container.service.starts_with("store") && layout.stores == 1 { " alone" } else { "" };
    let text = format!("{inputs} {}{alone}", serde_json::to_value(&compared).unwrap_or_default());
    let config: String = Sha256::digest(text).iter().take(12).map(|byte| format!("{byte:02x}")).collect();
    let labels = [
        (PROJECT, layout.cluster.as_str()),
        (SERVICE, &container.service),
        ("com.docker.compose.container-number", "1"),
        ("com.docker.compose.oneoff", "False"),
        ("com.docker.compose.config-hash", &config),
        (CONFIG, &config),
        (owner::CLUSTER, &layout.cluster),
        (owner::STATE, &state),
    ];
    body.labels = Some(labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
    Wanted { name: layout.container(&container.service), config, body }
}

fn body(container: &Container, layout: &Layout, placed: impl Fn(&String) -> String) -> ContainerCreateBody {
    let endpoint = |aliases: &[String]| {
        let aliases = std::iter::once(&container.service).chain(aliases).cloned().collect();
        HashMap::from([(network(layout), EndpointSettings { aliases: Some(aliases), ..EndpointSettings::default() })])
    };
    let (network_mode, endpoints) = match &container.network {
        Network::Cluster(aliases) => (network(layout), Some(endpoint(aliases))),
        Network::None => ("none".to_owned(), None),
    };
    let inside = container.port.map(|(_, inside)| format!("{inside}/tcp"));
    let bindings = container.port.zip(inside.clone()).map(|((outside, _), inside)| {
        let binding = PortBinding { host_ip: Some("127.0.0.1".to_owned()), host_port: Some(outside.to_string()) };
        HashMap::from([(inside, Some(vec![binding]))])
    });
    let sysctls: HashMap<String, String> =
        container.sysctls.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let host = HostConfig {
        network_mode: Some(network_mode),
        restart_policy: Some(RestartPolicy { name: Some(RestartPolicyNameEnum::ALWAYS), maximum_retry_count: None }),
        port_bindings: bindings,
        binds: some_if_any(container.volumes.iter().map(&placed).collect()),
        cap_add: some_if_any(container.capabilities.iter().map(|&name| name.to_owned()).collect()),
        security_opt: some_if_any(container.security.iter().map(|&option| option.to_owned()).collect()),
        sysctls: Some(sysctls).filter(|sysctls| !sysctls.is_empty()),
        pid_mode: container.host_processes.then(|| "host".to_owned()),
        log_config: Some(HostConfigLogConfig {
            typ: Some("json-file".to_owned()),
            config: Some(LOG_LIMITS.map(|(name, value)| (name.to_owned(), value.to_owned())).into()),
        }),
        ..HostConfig::default()
    };
    ContainerCreateBody {
        image: Some(container.image.clone()),
        hostname: Some(container.hostname.clone()),
        cmd: some_if_any(container.command.iter().map(&placed).collect()),
        exposed_ports: inside.map(|port| vec![port]),
        networking_config: endpoints.map(|endpoints| NetworkingConfig { endpoints_config: Some(endpoints) }),
        host_config: Some(host),
        ..ContainerCreateBody::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::containers::spec::containers;
    use crate::layout::testing::layout;

    fn made(socket: &str, image: &str) -> Vec<Wanted> {
        let layout = layout(&["--state", "/s"]);
        let all = containers(&layout, &crate::plan::Stores::Bootstrap, "1");
        all.iter().map(|one| wanted(one, &layout, Path::new(socket), image)).collect()
    }

    #[test]
    fn requests_name_the_clusters_folder_and_ports() {
        let all = made("/var/run/docker.sock", "i");
        let store = all.iter().find(|wanted| wanted.name == "balsa-store2").expect("a second store");
        let host = store.body.host_config.as_ref().expect("a host configuration");
        assert_eq!(host.binds.as_ref().expect("volumes"), &["/s/pki/store2:/pki:ro", "/s/data/store2:/data"]);
        let port = &host.port_bindings.as_ref().expect("ports")["2379/tcp"];
        assert_eq!(port.as_ref().expect("one")[0].host_port.as_deref(), Some("22379"));
        let node = all.iter().find(|wanted| wanted.name == "balsa-node1").expect("a node");
        assert!(node.body.cmd.as_ref().expect("arguments").contains(&"--docker-socket=/host/root/run/docker.sock".to_owned()));
        assert!(!serde_json::to_string(&node.body).expect("JSON").contains("BALSA_STATE"));
    }

    #[test]
    fn another_image_or_socket_makes_another_container() {
        let (first, other) = (made("/var/run/docker.sock", "i"), made("/var/run/docker.sock", "j"));
        assert!(first.iter().zip(&other).all(|(first, other)| first.config != other.config));
        assert_eq!(first, made("/var/run/docker.sock", "i"));
        let elsewhere = made("/opt/docker.sock", "i");
        let node = elsewhere.iter().find(|wanted| wanted.name == "balsa-node1").expect("a node");
        assert!(node.body.cmd.as_ref().expect("arguments").contains(&"--docker-socket=/host/root/opt/docker.sock".to_owned()));
    }
}
