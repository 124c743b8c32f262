//! A container of the cluster as a request to the Docker Engine. Pure.

use std::collections::HashMap;

use bollard::models::{
    ContainerCreateBody, EndpointSettings, HostConfig, HostConfigCgroupnsModeEnum, HostConfigLogConfig, Mount, MountType,
    MountVolumeOptions, NetworkingConfig, PortBinding, RestartPolicy, RestartPolicyNameEnum,
};
use sha2::{Digest as _, Sha256};

use super::plan::Wanted;
use super::spec::{Container, Network};
use crate::definition::layout::{Layout, STATE, VOLUME};
use crate::definition::owner::{self, CONFIG, PROJECT, SERVICE};

/// Log files of a container: bytes of one, and how many.
pub const LOG_LIMITS: [(&str, &str); 2] = [("max-file", "3"), ("max-size", "10m")];

/// Labels by which compose knows the network, and ours.
pub fn network_labels(layout: &Layout) -> HashMap<String, String> {
    let labels =
        [(PROJECT, layout.cluster.as_str()), ("com.docker.compose.network", "cluster"), (owner::CLUSTER, &layout.cluster)];
    labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

fn some_if_any<T>(list: Vec<T>) -> Option<Vec<T>> {
    if list.is_empty() { None } else { Some(list) }
}

/// The request that makes a container, with a label that changes when the request does, or its `inputs`: image and certificate.
pub fn wanted(container: &Container, layout: &Layout, inputs: &str) -> Wanted {
    let state = if layout.in_volume { VOLUME.to_owned() } else { layout.state.display().to_string() };
    let source = if layout.in_volume { layout.volume() } else { state.clone() };
    let mut body = body(container, layout, |text| text.replace(STATE, &source));
    // A store with data ignores how it was to find its cluster, so that is no reason to restart it. But one that would found a
    // cluster alone if it lost its data must not stay when it gets peers.
    let mut compared = body.clone();
    compared.cmd.iter_mut().for_each(|words| words.retain(|word| !word.starts_with("--initial-cluster")));
    let alone = if container.service.starts_with("store") && layout.stores == 1 { " alone" } else { "" };
    let lacks = container.lacks.to_string();
    let text = format!("{inputs} {}{alone}{lacks}", serde_json::to_value(&compared).unwrap_or_default());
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
    let labels = labels.into_iter().chain(container.root.map(|source| (owner::ROOT, source)));
    let labels = labels.chain((!lacks.is_empty()).then_some((owner::LACKS, lacks.as_str())));
    body.labels = Some(labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect());
    Wanted { name: layout.container(&container.service), config, body, second_network: container.second_network.clone() }
}

/// `STATE/PART:TARGET` or `STATE/PART:TARGET:ro` of a cluster in a volume.
fn part_of_volume(volume: &str, layout: &Layout) -> Option<Mount> {
    let mut words = volume.strip_prefix(STATE).filter(|_| layout.in_volume)?.strip_prefix('/')?.split(':').map(str::to_owned);
    let options = MountVolumeOptions { subpath: words.next(), no_copy: Some(true), ..MountVolumeOptions::default() };
    Some(Mount {
        typ: Some(MountType::VOLUME),
        source: Some(layout.volume()),
        target: words.next(),
        read_only: Some(words.next().is_some()),
        volume_options: Some(options),
        ..Mount::default()
    })
}

fn body(container: &Container, layout: &Layout, placed: impl Fn(&String) -> String) -> ContainerCreateBody {
    let endpoint = |aliases: &[String]| {
        let aliases = std::iter::once(&container.service).chain(aliases).cloned().collect();
        HashMap::from([(layout.network(), EndpointSettings { aliases: Some(aliases), ..EndpointSettings::default() })])
    };
    let (network_mode, endpoints) = match &container.network {
        Network::Cluster(aliases) => (layout.network(), Some(endpoint(aliases))),
        Network::None => ("none".to_owned(), None),
        Network::Host => ("host".to_owned(), None),
    };
    let mut bindings: HashMap<String, Option<Vec<PortBinding>>> = HashMap::new();
    let mut exposed = Vec::new();
    for port in container.bindings() {
        if !exposed.contains(&port.inside()) {
            exposed.push(port.inside());
        }
        let binding = PortBinding { host_ip: Some(port.host_address().to_string()), host_port: Some(port.host_port.to_string()) };
        bindings.entry(port.inside()).or_default().get_or_insert_default().push(binding);
    }
    let sysctls: HashMap<String, String> =
        container.sysctls.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let mut binds = Vec::new();
    let mut mounts = Vec::new();
    for volume in &container.volumes {
        match part_of_volume(volume, layout) {
            Some(mount) => mounts.push(mount),
            None => binds.push(placed(volume)),
        }
    }
    let host = HostConfig {
        network_mode: Some(network_mode),
        restart_policy: Some(RestartPolicy { name: Some(RestartPolicyNameEnum::ALWAYS), maximum_retry_count: None }),
        port_bindings: Some(bindings).filter(|bindings| !bindings.is_empty()),
        extra_hosts: some_if_any(container.hosts.iter().map(|&line| line.to_owned()).collect()),
        binds: some_if_any(binds),
        mounts: some_if_any(mounts),
        cap_drop: container.is_confined.then(|| vec!["ALL".to_owned()]),
        cap_add: some_if_any(container.capabilities.iter().map(|&name| name.to_owned()).collect()),
        device_cgroup_rules: some_if_any(container.devices.iter().map(|&rule| rule.to_owned()).collect()),
        security_opt: some_if_any(container.security.iter().map(|&option| option.to_owned()).collect()),
        sysctls: Some(sysctls).filter(|sysctls| !sysctls.is_empty()),
        pid_mode: container.host_processes.then(|| "host".to_owned()),
        // For the paths of other processes' cgroups.
        cgroupns_mode: container.host_processes.then_some(HostConfigCgroupnsModeEnum::HOST),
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
        exposed_ports: some_if_any(exposed),
        networking_config: endpoints.map(|endpoints| NetworkingConfig { endpoints_config: Some(endpoints) }),
        host_config: Some(host),
        ..ContainerCreateBody::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::containers::spec::{containers, containers_with, data_folders};
    use crate::definition::layout::testing::layout;

    fn made(in_volume: bool, image: &str) -> Vec<Wanted> {
        let layout =
            Layout { in_volume, ..layout(&["--state", "/s", "--http-port=80", "--https-port=443", "--port=81:a:80,82:b:80"]) };
        let all = containers(&layout, &crate::plan::Stores::Bootstrap, "1");
        all.iter().map(|one| wanted(one, &layout, image)).collect()
    }

    #[test]
    fn requests_name_the_clusters_folder_and_ports() {
        let all = made(false, "i");
        let store = all.iter().find(|wanted| wanted.name == "balsa-store2").expect("a second store");
        let host = store.body.host_config.as_ref().expect("a host configuration");
        assert_eq!(host.binds.as_ref().expect("volumes"), &["/s/pki/store2:/pki:ro", "/s/data/store2:/data"]);
        let port = &host.port_bindings.as_ref().expect("ports")["2379/tcp"];
        assert_eq!(port.as_ref().expect("one")[0].host_port.as_deref(), Some("22379"));
        assert!(all.iter().all(|wanted| !serde_json::to_string(&wanted.body).expect("JSON").contains("BALSA_STATE")));
    }

    #[test]
    fn with_a_volume_no_request_names_a_path_of_this_machine() {
        for Wanted { name, body, .. } in made(true, "i") {
            let text = serde_json::to_string(&body).expect("JSON");
            assert!(["/s/", "\"/s\"", "=/pki", "=/data", "BALSA_STATE"].iter().all(|path| !text.contains(path)), "{text}");
            assert_eq!(text.contains("balsa_state:/state"), !name.ends_with("-net"), "{text}");
        }
    }

    #[test]
    fn with_subpaths_a_service_mounts_only_its_own_keys_and_data() {
        let doors = ["--http-port=80", "--https-port=443", "--page-port=81"];
        for flags in [&doors[..], &["--advertise=10.0.0.1"]] {
            let layout = Layout { in_volume: true, ..layout(flags) };
            let folders = data_folders(&layout, &crate::plan::Stores::Bootstrap);
            for container in containers_with(&layout, &crate::plan::Stores::Bootstrap, "1", true) {
                let service = &container.service;
                let body = wanted(&container, &layout, "i").body;
                assert!(!serde_json::to_string(&body).expect("JSON").contains("BALSA_STATE"), "{service}");
                let host = body.host_config.expect("a configuration");
                assert_eq!(host.binds.is_some(), container.image == "balsa/nodeagent:1", "{service}");
                for part in host.mounts.into_iter().flatten().filter_map(|mount| mount.volume_options?.subpath) {
                    let is_own_data = part == format!("data/{service}") && folders.contains(&part);
                    assert!(part == format!("pki/{service}") || is_own_data, "{service}: {part}");
                }
            }
        }
    }

    #[test]
    fn the_machines_paths_are_mounted_only_on_request() {
        for flags in [&["--http-port=80", "--https-port=443", "--page-port=81"][..], &["--advertise=10.0.0.1"]] {
            let layout = Layout { in_volume: true, ..layout(flags) };
            for container in containers(&layout, &crate::plan::Stores::Bootstrap, "1") {
                let paths = |root| {
                    let host =
                        wanted(&container.clone().with_root(root), &layout, "i").body.host_config.expect("a configuration");
                    Vec::from_iter(host.binds.into_iter().flatten().filter(|bind| bind.starts_with('/')))
                };
                assert_eq!(paths(None), [""; 0], "{}", container.service);
                let root = if container.is_confined { "/:/host/root:ro" } else { "/:/host/root" };
                assert_eq!(paths(Some("/")), Vec::from_iter(container.host_processes.then_some(root)));
            }
        }
    }

    #[test]
    fn the_api_stays_on_loopback_beside_another_address_and_then_needs_credentials() {
        for (address, expected) in [("0.0.0.0", &["0.0.0.0"][..]), ("192.0.2.1", &["127.0.0.1", "192.0.2.1"])] {
            let layout = layout(&["--api-address", address]);
            let all = containers(&layout, &crate::plan::Stores::Bootstrap, "1");
            let server = all.iter().find(|one| one.service == "apiserver2").expect("a second API server");
            assert!(!server.command.concat().contains("anonymous"));
            let bindings = wanted(server, &layout, "i").body.host_config.and_then(|host| host.port_bindings).expect("ports");
            assert_eq!(Vec::from_iter(bindings["6443/tcp"].iter().flatten().filter_map(|one| one.host_ip.as_deref())), expected);
        }
    }

    #[test]
    fn only_another_image_makes_another_container() {
        let (first, other) = (made(true, "i"), made(true, "j"));
        assert!(first.iter().zip(&other).all(|(first, other)| first.config != other.config));
        assert_eq!(first, made(true, "i"));
    }
}
