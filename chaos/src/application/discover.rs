//! The experiment for `balsa chaos deployment/web`: checks for the workload's Services, and the faults that every pod meets.

use std::fmt::Write as _;
use std::str::FromStr;

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::{Service, ServicePort};

use super::advice::{number, serving, target_port};
use super::workloads::{self, Workload};
use crate::cluster::Cluster;
use crate::experiment::{Experiment, MAX_CHECKS};
use crate::pods::{Name, Owner, is_headless, service_selects};

/// Ports on which a server without other signs is taken to speak HTTP.
const HTTP_PORTS: [i32; 7] = [80, 3000, 5000, 8000, 8080, 8081, 8888];

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    Workload(Owner),
    Namespace(Name),
}

impl FromStr for Subject {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('/') {
            Some(("namespace" | "namespaces" | "ns", name)) => name.parse().map(Self::Namespace),
            _ => text.parse().map(Self::Workload).map_err(|_| {
                "use deployment/NAME, statefulset/NAME, daemonset/NAME or namespace/NAME; for a file, `chaos run FILE`".to_owned()
            }),
        }
    }
}

/// The line of a check for one port: HTTP at the path of the container's own probe, HTTP by the port's name or number, or TCP.
fn request(workload: &Workload, service: &str, port: &ServicePort) -> String {
    let target = target_port(port);
    let container = serving(workload, &target);
    let inner = container.and_then(|container| number(container, &target));
    let probes = container.into_iter().flat_map(|container| [&container.readiness_probe, &container.liveness_probe]).flatten();
    let mut gets = probes.filter_map(|probe| probe.http_get.as_ref());
    let get = gets.find(|get| container.and_then(|container| number(container, &get.port)) == inner);
    let is_named = [&port.name, &port.app_protocol].into_iter().flatten().any(|name| name == "http" || name.starts_with("http-"));
    let place = format!("service: {service}, port: {}", port.port);
    match get {
        Some(get) if get.scheme.as_deref() != Some("HTTPS") && get.http_headers.is_none() => {
            let path = format!("/{}", get.path.as_deref().unwrap_or_default().trim_start_matches('/'));
            format!("http: {{{place}, path: {}}}", serde_json::Value::from(path))
        }
        None if is_named || HTTP_PORTS.iter().any(|known| [Some(port.port), inner].contains(&Some(*known))) => {
            format!("http: {{{place}, path: /, status: 200-499}}")
        }
        _ => format!("tcp: {{{place}}}"),
    }
}

/// Pure.
fn text(namespace: &str, workloads: &[Workload], services: &[Service]) -> Result<String> {
    let (mut checks, mut faults, mut seen, mut at) = (String::new(), String::new(), Vec::new(), 2);
    for workload in workloads {
        let owner = &workload.owner;
        let mut own: Vec<&Service> = services.iter().filter(|service| service_selects(service, workload.labels())).collect();
        // Beside another Service, a headless one is there for the pods' own names.
        if !own.iter().copied().all(is_headless) {
            own.retain(|service| !is_headless(service));
        }
        for service in own {
            let name = service.metadata.name.as_deref().unwrap_or_default();
            let mut ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
            if let Some(port) = ports.find(|port| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP"))
                && !seen.contains(&name)
            {
                seen.push(name);
                writeln!(checks, "  - name: service/{name} answers\n    {}", request(workload, name, port))?;
                writeln!(checks, "    expect: {{success: 95%, longestOutage: 2s}}")?;
            }
        }
        writeln!(checks, "  - ready: {owner}\n    expect: {{within: 45s}}")?;
        let deletion = if workloads.len() == 1 { (", every: 10s, times: 2", 22) } else { ("", 10) };
        for (kind, (options, time)) in [("delete", deletion), ("kill", ("", 12)), ("pause", (", for: 8s", 14))] {
            writeln!(faults, "  - {{at: {at}s, fault: {kind}, target: {{owner: {owner}, pick: 1}}{options}}}")?;
            at += time;
        }
    }
    let count = workloads.len() + seen.len();
    ensure!(
        count <= MAX_CHECKS,
        "that would need {count} checks, and the limit is {MAX_CHECKS}: name one workload, like {}",
        workloads[0].owner
    );
    let description = "A pod is replaced as in a rollout, one crashes, and one hangs.";
    Ok(format!("description: {description}\nnamespace: {namespace}\nfor: {at}s\nchecks:\n{checks}faults:\n{faults}"))
}

pub async fn experiment(cluster: &Cluster, subject: &Subject, namespace: Option<&Name>) -> Result<Experiment> {
    let (name, namespace) = match subject {
        Subject::Namespace(name) => (name, name.0.as_str()),
        Subject::Workload(owner) => (&owner.name, namespace.map_or("default", |name| &name.0)),
    };
    let mut workloads = workloads::list(cluster, namespace).await?;
    let others: Vec<String> = workloads.iter().map(|workload| workload.owner.to_string()).collect();
    if let Subject::Workload(owner) = subject {
        workloads.retain(|workload| workload.owner == *owner);
        let hint =
            if others.is_empty() { "; choose another with -n".to_owned() } else { format!(", only {}", others.join(", ")) };
        ensure!(!workloads.is_empty(), "namespace {namespace} has no {owner}{hint}");
    }
    workloads.retain(|workload| workload.replicas != Some(0));
    ensure!(!workloads.is_empty(), "namespace {namespace} has no such Deployment, StatefulSet or DaemonSet with pods");
    Experiment::parse(&name.0, text(namespace, &workloads, &cluster.list(namespace).await?)?.as_bytes())
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn each_service_gets_the_check_that_its_port_and_probes_suggest() {
        let container = json!({"name": "a", "ports": [{"name": "web", "containerPort": 9000}],
            "readinessProbe": {"httpGet": {"path": "/ok?a={b}", "port": 9000}}});
        let template = from_value(json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [container]}})).unwrap();
        let workloads = [Workload { owner: "sts/web".parse().unwrap(), replicas: Some(1), template }];
        let service = |(name, label, port, target)| {
            let spec = json!({"selector": {"a": label}, "ports": [{"port": port, "targetPort": target}]});
            from_value(json!({"metadata": {"name": name}, "spec": spec})).unwrap()
        };
        let services = [
            ("probed", "b", 1, json!("web")),
            ("guessed", "b", 80, json!(81)),
            ("db", "b", 5432, json!(5432)),
            ("other", "c", 80, json!(80)),
        ];
        let text = text("shop", &workloads, &services.map(service)).unwrap();
        for line in [
            "http: {service: probed, port: 1, path: \"/ok?a={b}\"}",
            "path: /, status: 200-499}",
            "tcp: {service: db, port: 5432}",
        ] {
            assert!(text.contains(line), "{text}");
        }
        assert_eq!(Experiment::parse("x", text.as_bytes()).unwrap().checks.len(), 4);
    }
}
