//! The settings of a cluster that has no record, as version 0.1 left it. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::definition::components::ENCRYPTION;
use crate::definition::layout::{BALANCER, number_of};
use crate::definition::settings::Settings;

/// The flag of `up` that gave the nodes their mounts and names.
pub const NEEDS_MOUNTS: &str = "--config";
/// The one that turned encryption on.
pub const NEEDS_ENCRYPTION: &str = "--set apiserver.encryption-provider-config";

/// A process as a container or a Compose file describes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    pub arguments: Vec<String>,
    /// Its port on the host.
    pub port: Option<u16>,
}

/// Services by name.
pub type Services = BTreeMap<String, Service>;

/// The services of a Compose file that `up` wrote.
pub fn of_compose_file(file: &Value) -> Services {
    let service = |(name, service): (&String, &Value)| {
        let arguments =
            service["command"].as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect();
        let port = service["ports"][0].as_str().and_then(|ports| ports.split(':').nth(1)?.parse().ok());
        (name.clone(), Service { arguments, port })
    };
    file["services"].as_object().into_iter().flatten().map(service).collect()
}

/// The highest number among the services of a role.
pub fn count(services: &Services, role: &str) -> Option<u8> {
    services.keys().filter_map(|name| number_of(name, role)).max()
}

fn value<'a>(services: &'a Services, service: &str, flag: &str) -> Option<&'a str> {
    services.get(service)?.arguments.iter().find_map(|word| word.strip_prefix(flag)?.strip_prefix('='))
}

/// What the services tell, but for the number of stores, which only their data can.
pub fn settings(services: &Services) -> Settings {
    if services.is_empty() {
        return Settings::default();
    }
    let memory = |name: &String| Some(format!("{name}={}", value(services, name, "--memory")?));
    let mut node_memory: Vec<String> = services.keys().filter_map(memory).collect();
    let nodes = count(services, "node");
    if let Some(first) = value(services, "node1", "--memory")
        && node_memory.iter().filter(|word| word.ends_with(&format!("={first}"))).count() == usize::from(nodes.unwrap_or(0))
    {
        node_memory = vec![first.to_owned()];
    }
    let first_range = |service, flag| Some(value(services, service, flag)?.split(',').next()?.to_owned());
    let has_switch = |flag: &str| services.values().flat_map(|service| &service.arguments).any(|word| word == flag);
    let lists = ["--port", "--node-port"].into_iter().filter_map(|flag| value(services, "door", flag));
    let ports: Vec<String> = lists.flat_map(|list| list.split(',')).map(str::to_owned).collect();
    Settings {
        nodes,
        apiservers: count(services, "apiserver"),
        schedulers: count(services, "scheduler"),
        controllers: count(services, "controllers"),
        api_port: services.get("apiserver1").and_then(|service| service.port),
        api_balancer_port: services.get(BALANCER).and_then(|service| service.port),
        store_port: services.get("store1").and_then(|service| service.port),
        http_port: value(services, "door", "--http-port").and_then(|port| port.parse().ok()),
        https_port: value(services, "door", "--https-port").and_then(|port| port.parse().ok()),
        page_port: services.get("page").and_then(|service| service.port),
        port: Some(ports).filter(|ports| !ports.is_empty()),
        private_files: has_switch("--private-files").then_some(true),
        no_pod_network: has_switch("--no-pod-network").then_some(true),
        pod_cidr: first_range("controllers1", "--cluster-cidr"),
        service_cidr: first_range("apiserver1", "--service-cidr"),
        node_memory: Some(node_memory),
        no_load_balancer: Some(value(services, "controllers1", "--load-balancer") == Some("false")),
        no_ingress: Some(value(services, "controllers1", "--ingress") == Some("false")),
        no_observer: Some(!services.contains_key("observer")),
        otlp_endpoint: value(services, "observer", "--otlp-endpoint").map(str::to_owned),
        ..Settings::default()
    }
}

/// Whether the stores are etcd; `None` where the services do not tell.
pub fn runs_etcd(services: &Services) -> Option<bool> {
    value(services, "store1", "--data-dir").map(|folder| folder.ends_with("/etcd"))
}

/// Whether the nodes have a custom pod network.
pub fn has_custom_network(services: &Services) -> bool {
    value(services, "node1", "--cni-conf").is_some()
}

/// Whether any node has a mount, or a name of its own.
pub fn has_mounts(services: &Services) -> bool {
    let is_named = |node: &str| value(services, node, "--node-name").is_some_and(|name| name != node);
    services
        .keys()
        .any(|name| number_of(name, "node").is_some() && (value(services, name, "--mount").is_some() || is_named(name)))
}

/// Whether the API servers have an EncryptionConfiguration.
pub fn has_encryption(services: &Services) -> bool {
    value(services, "apiserver1", &format!("--{ENCRYPTION}")).is_some()
}

/// The name, the number of apiservers and the first one's port, from the cluster's own kubeconfig. That may hold other clusters
/// too; this one's entries have its `authority`.
pub fn of_kubeconfig(config: &Value, authority: &str) -> Settings {
    let entries = config["clusters"].as_array().into_iter().flatten();
    let own: Vec<&Value> = entries.filter(|entry| entry["cluster"]["certificate-authority-data"] == authority).collect();
    let port = |entry: &Value| entry["cluster"]["server"].as_str()?.rsplit(':').next()?.parse::<u16>().ok();
    let is_first_of =
        |entry: &Value, other: &Value| entry["name"].as_str().is_some_and(|name| other["name"] == format!("{name}-1"));
    if let Some(balancer) = own.iter().find(|entry| own.iter().any(|other| is_first_of(entry, other))) {
        return Settings {
            cluster: balancer["name"].as_str().map(str::to_owned),
            apiservers: (own.len() - 1).try_into().ok(),
            api_port: own.iter().find(|other| is_first_of(balancer, other)).and_then(|first| port(first)),
            api_balancer_port: port(balancer),
            ..Settings::default()
        };
    }
    let Some(first) = own.iter().min_by_key(|entry| port(entry)) else { return Settings::default() };
    Settings {
        // The entries' names were not quoted, and may have become numbers.
        cluster: first["name"].as_str().or_else(|| config["current-context"].as_str()).map(str::to_owned),
        apiservers: own.len().try_into().ok(),
        api_port: port(first),
        ..Settings::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn another_clusters_context_in_the_kubeconfig_does_not_count() {
        let entry = |name, port: u16, ca| json!({"name": name, "cluster": {"server": format!("https://127.0.0.1:{port}"), "certificate-authority-data": ca}});
        let clusters = [entry("b", 6443, "other"), entry("me-2", 17443, "own"), entry("me", 7443, "own")];
        let found = of_kubeconfig(&json!({"current-context": "b", "clusters": clusters}), "own");
        assert_eq!((found.cluster.as_deref(), found.apiservers, found.api_port), (Some("me"), Some(2), Some(7443)));
        let balanced = [entry("me", 7442, "own"), entry("me-1", 7443, "own"), entry("me-2", 17443, "own")];
        let with_balancer = of_kubeconfig(&json!({"clusters": balanced}), "own");
        assert_eq!(with_balancer, Settings { api_balancer_port: Some(7442), ..found });
    }

    #[test]
    fn a_compose_file_gives_the_flags_that_made_it() {
        let services = of_compose_file(&json!({"services": {
            "store1": {"command": ["--data-dir=/data"], "ports": ["127.0.0.1:5379:2379"]},
            "apiserver1": {"ports": ["127.0.0.1:5443:6443"]},
            "controllers1": {"command": ["--ingress=false"]},
            "node1": {}, "node1-net": {}, "node2": {"command": ["--memory=512Mi"]}, "node2-net": {},
        }}));
        let expected = "api-port: 5443\napiservers: 1\ncontrollers: 1\nno-ingress: true\nno-load-balancer: false\nno-observer: true\n\
                        node-memory:\n- node2=512Mi\nnodes: 2\nstore-port: 5379\nversion: 1\n";
        assert_eq!(settings(&services).to_yaml().unwrap(), expected);
        assert_eq!((runs_etcd(&services), has_custom_network(&services)), (Some(false), false));
        assert!(!has_mounts(&services) && !has_encryption(&services));
    }

    #[test]
    fn private_files_node_ports_mounts_and_encryption_are_found() {
        let services = of_compose_file(&json!({"services": {
            "apiserver1": {"command": ["--encryption-provider-config=/a"]},
            "door": {"command": ["--port=81:web:80", "--node-port=82:30082,83:30083"]},
            "node2": {"command": ["--private-files", "--no-pod-network", "--mount=/a:/b"]},
        }}));
        let found = settings(&services);
        assert_eq!([found.private_files, found.no_pod_network], [Some(true); 2]);
        assert_eq!(found.port.unwrap(), ["81:web:80", "82:30082", "83:30083"]);
        assert!(has_mounts(&services) && has_encryption(&services));
    }
}
