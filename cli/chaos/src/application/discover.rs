//! The experiment for `balsa chaos deployment/web`: checks for the workload's Services, and the faults that are safe for its data.

use std::fmt::Write as _;
use std::str::FromStr;

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::{Service, ServicePort};

use super::advice::{number, serving, target_port};
use super::workloads::{self, Workload};
use crate::cluster::Cluster;
use crate::experiment::{Advice, Experiment, MAX_CHECKS, NotTried};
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
            _ => text.parse().ok().filter(|owner: &Owner| owner.kind != "replicaset").map(Self::Workload).ok_or_else(|| {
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

/// The experiment with this name. Without `allows_two_writers`, it has no fault that can put two writers on one volume. Pure.
fn generate(
    name: &str,
    namespace: &str,
    workloads: &[Workload],
    services: &[Service],
    allows_two_writers: bool,
) -> Result<Experiment> {
    let mut not_tried = Vec::new();
    let mut risks = Vec::new();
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
        let mut planned = vec![("kill", ("", 12)), ("pause", (", for: 8s", 14))];
        let left_out = workload.unsafe_deletion().filter(|_| !allows_two_writers);
        risks.extend(workload.risks(namespace, left_out.is_none()));
        match left_out {
            Some(deletion) => not_tried.push(deletion),
            None => planned.insert(0, ("delete", deletion)),
        }
        for (kind, (options, time)) in planned {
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
    let deletes = not_tried.len() < workloads.len();
    let description = if deletes { "A pod is deleted, one crashes, and one hangs." } else { "A pod crashes, and one hangs." };
    let comments = comments(&risks, &not_tried);
    let text =
        format!("{comments}description: {description}\nnamespace: {namespace}\nfor: {at}s\nchecks:\n{checks}faults:\n{faults}");
    Ok(Experiment { risks, not_tried, ..Experiment::parse(name, text.as_bytes())? })
}

/// These stand above the experiment, so that they are read before the first fault.
fn comments(risks: &[Advice], not_tried: &[NotTried]) -> String {
    let risks = risks.iter().map(|risk| format!("# Warning: {}: {}.\n", risk.workload, risk.finding));
    let not_tried = not_tried.iter().map(|fault| format!("# Not tried: {}: {}.\n", fault.label(), fault.reason));
    risks.chain(not_tried).collect()
}

/// Only reads.
pub async fn experiment(
    cluster: &Cluster,
    subject: &Subject,
    namespace: Option<&Name>,
    allows_two_writers: bool,
) -> Result<Experiment> {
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
    generate(&name.0, namespace, &workloads, &cluster.list(namespace).await?, allows_two_writers)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::super::workloads::samples::{claim, with_volume};
    use super::*;
    use crate::fault::Kind;

    #[test]
    fn each_service_gets_the_check_that_its_port_and_probes_suggest() {
        let container = json!({"name": "a", "ports": [{"name": "web", "containerPort": 9000}],
            "readinessProbe": {"httpGet": {"path": "/ok?a={b}", "port": 9000}}});
        let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [container]}});
        let object = json!({"metadata": {"name": "web"}, "spec": {"replicas": 1, "template": template}});
        let workloads = [Workload::new("statefulset", &object, &[], &[], &[]).unwrap()];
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
        let text = generate("x", "shop", &workloads, &services.map(service), false).unwrap().source;
        for line in [
            "http: {service: probed, port: 1, path: \"/ok?a={b}\"}",
            "path: /, status: 200-499}",
            "tcp: {service: db, port: 5432}",
        ] {
            assert!(text.contains(line), "{text}");
        }
        assert_eq!(Experiment::parse("x", text.as_bytes()).unwrap().checks.len(), 4);
    }

    #[test]
    fn only_the_unsafe_deletion_is_left_out_and_only_without_consent() {
        let workloads = ["deployment", "statefulset"].map(|kind| with_volume(kind, claim("ReadWriteOnce"), json!({})));
        let kinds = |experiment: &Experiment| experiment.faults.iter().map(|fault| fault.kind).collect::<Vec<_>>();
        let careful = generate("x", "a", &workloads, &[], false).unwrap();
        assert_eq!(kinds(&careful), [Kind::Kill, Kind::Pause, Kind::Delete, Kind::Kill, Kind::Pause]);
        assert_eq!(careful.not_tried.iter().map(NotTried::label).collect::<Vec<_>>(), ["delete deployment/db"]);
        let allowed = generate("x", "a", &workloads, &[], true).unwrap();
        assert_eq!(kinds(&allowed), [Kind::Delete, Kind::Kill, Kind::Pause].repeat(2));
        assert!(allowed.not_tried.is_empty());
        assert!(!allowed.risks.is_empty() && allowed.risks == careful.risks);
    }

    #[test]
    fn a_path_cannot_leave_its_comment() {
        let volume = json!({"hostPath": {"path": "/a\nworkload: {}\u{2028}workload: {}\u{85}x"}});
        let experiment = generate("x", "a", &[with_volume("deployment", volume, json!({}))], &[], false).unwrap();
        assert!(experiment.workload.is_none() && experiment.source.contains("# Not tried: delete"), "{}", experiment.source);
    }
}
