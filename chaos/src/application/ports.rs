//! The check for one port of a Service, from the workload's specification and from the answers before any fault. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Pod, Probe, Service, ServicePort};

use super::advice::{number, serving, target_port};
use super::requests::{address, selected};
use super::workloads::Workload;
use crate::experiment::check::{Check, Requests, Statuses};
use crate::pods::{Name, is_headless};
use crate::request::{Answer, Protocol, Question, Request, Surveyed};
use crate::values::Span;

/// Ports on which a server without other signs is taken to speak HTTP.
const HTTP_PORTS: [i32; 7] = [80, 3000, 5000, 8000, 8080, 8081, 8888];
const HTTPS_PORTS: [i32; 2] = [443, 8443];
/// Those of well-known databases and brokers, which get no request in another protocol.
const OTHER_PORTS: [i32; 12] = [1883, 2181, 3306, 4222, 5432, 5672, 6379, 9042, 9092, 11211, 26379, 27017];
/// How many pods are asked.
const MAX_ASKED: usize = 10;

/// Which checks stay if there are too many.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    FirstPort,
    OtherPort,
    /// `/` beside the path of a probe, which seldom uses a backend.
    FrontPage,
}

/// A check that is being planned.
#[derive(Debug, Clone)]
pub struct Planned {
    /// `service/web`, `service/web port 80`, `service/web at /`
    pub label: String,
    pub rank: Rank,
    pub question: Question,
    /// Whether the first candidate is used even if it gets no answer.
    is_declared: bool,
    is_headless: bool,
    service: String,
    port: i32,
    /// That of its probe, in seconds.
    timeout: u64,
}

fn front_page() -> Protocol {
    Protocol::Http { path: "/".to_owned(), headers: BTreeMap::new() }
}

/// The request of a probe on this port, with that probe.
fn probed<'a>(workload: &'a Workload, port: &ServicePort, host: &str) -> Option<(Request, &'a Probe)> {
    let target = target_port(port);
    let inner = number(serving(workload, &target)?, &target)?;
    let request = |protocol, tls| Request { protocol, tls, host: host.to_owned() };
    workload.containers().iter().find_map(|own| {
        [&own.readiness_probe, &own.liveness_probe, &own.startup_probe].into_iter().flatten().find_map(|probe| {
            if let Some(grpc) = probe.grpc.as_ref().filter(|grpc| grpc.port == inner) {
                return Some((request(Protocol::Grpc { health: Some(grpc.service.clone().unwrap_or_default()) }, false), probe));
            }
            let get = probe.http_get.as_ref().filter(|get| number(own, &get.port) == Some(inner))?;
            let path = format!("/{}", get.path.as_deref().unwrap_or_default().trim_start_matches('/'));
            let headers = get.http_headers.iter().flatten().map(|header| (header.name.clone(), header.value.clone())).collect();
            Some((request(Protocol::Http { path, headers }, get.scheme.as_deref() == Some("HTTPS")), probe))
        })
    })
}

/// The requests to try on a port without a probe, and whether its name declares the first of them.
fn guesses(workload: &Workload, port: &ServicePort, host: &str) -> (Vec<Request>, bool) {
    let target = target_port(port);
    let numbers = [Some(port.port), serving(workload, &target).and_then(|container| number(container, &target))];
    let is_among = |known: &[i32]| numbers.iter().flatten().any(|number| known.contains(number));
    let name = port.app_protocol.as_ref().or(port.name.as_ref()).map(|name| name.to_ascii_lowercase()).unwrap_or_default();
    let request = |protocol, tls| Request { protocol, tls, host: host.to_owned() };
    let http = |tls| request(front_page(), tls);
    let grpc = |tls| request(Protocol::Grpc { health: None }, tls);
    let all = vec![http(false), http(true), grpc(false), grpc(true)];
    match name.split('-').next().unwrap_or_default() {
        "http" => (all, true),
        "grpc" | "grpcs" | "h2c" | "http2" | "kubernetes.io/h2c" => (vec![grpc(false), grpc(true), http(false)], false),
        "https" => (vec![http(true), grpc(true)], false),
        "tls" => (vec![request(Protocol::Tcp, true)], false),
        "web" | "metrics" | "kubernetes.io/ws" | "kubernetes.io/wss" => (all, false),
        _ if port.app_protocol.is_some() || is_among(&OTHER_PORTS) => (Vec::new(), false),
        _ if is_among(&HTTP_PORTS) || is_among(&HTTPS_PORTS) => (all, false),
        // A server with an unknown protocol might store the request as data.
        _ if workload.kept_data().is_some() => (Vec::new(), false),
        _ => (all, false),
    }
}

/// The checks of a Service. What gets none is added to `unchecked`.
pub fn plan(workload: &Workload, service: &Service, pods: &[Pod], unchecked: &mut Vec<String>) -> Vec<Planned> {
    let name = service.metadata.name.clone().unwrap_or_default();
    let ports: Vec<&ServicePort> = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten()).collect();
    let pods = selected(service, pods);
    let mut all = Vec::new();
    for port in &ports {
        let label = if ports.len() == 1 { format!("service/{name}") } else { format!("service/{name} port {}", port.port) };
        if let Some(protocol) = port.protocol.as_ref().filter(|protocol| *protocol != "TCP") {
            unchecked.push(format!("{label} ({protocol})"));
            continue;
        }
        let probed = probed(workload, port, &name);
        let (candidates, is_declared) =
            probed.as_ref().map_or_else(|| guesses(workload, port, &name), |(request, _)| (vec![request.clone()], true));
        let addresses = pods.iter().filter_map(|pod| address(pod, &target_port(port))).take(MAX_ASKED).collect();
        let mut planned = Planned {
            label,
            rank: if all.is_empty() { Rank::FirstPort } else { Rank::OtherPort },
            question: Question { addresses, candidates },
            is_declared,
            is_headless: is_headless(service),
            service: name.clone(),
            port: port.port,
            timeout: probed.as_ref().and_then(|(_, probe)| probe.timeout_seconds).unwrap_or(1).unsigned_abs().into(),
        };
        all.push(planned.clone());
        if let Some(Request { protocol: Protocol::Http { path, .. }, .. }) = planned.question.candidates.first_mut()
            && path != "/"
        {
            *path = "/".to_owned();
            all.push(Planned { label: format!("{} at /", planned.label), rank: Rank::FrontPage, ..planned });
        }
    }
    all
}

/// The start that all bodies share, up to the first word that may be a number, a time, an identifier or a pod's name.
fn constant_start(answers: &[Answer]) -> &str {
    let Some(first) = answers.first() else { return "" };
    let is_separator = |c: char| !c.is_alphanumeric() && c != '-';
    let mut end = 0;
    for word in first.body.split_inclusive(is_separator) {
        let is_plain = word.chars().all(|c| (c.is_ascii_graphic() || c.is_ascii_whitespace()) && !c.is_ascii_digit() && c != '-');
        if !is_plain || !answers.iter().all(|answer| answer.body.starts_with(&first.body[..end + word.len()])) {
            break;
        }
        end += word.len();
    }
    first.body[..end].trim_end()
}

/// The statuses and the pattern of the body that expect these HTTP answers again.
fn expected(answers: &[Answer]) -> (Option<Statuses>, Option<String>) {
    let statuses = || answers.iter().filter_map(|answer| answer.status);
    // With a server error, or an error of some pods, the check does not hold before the first fault, and says so.
    let Some(lowest) = statuses().min().filter(|status| *status < 500) else { return (None, None) };
    let highest = statuses().filter(|status| *status < 400).max().unwrap_or(lowest);
    let start = constant_start(answers);
    (Some(Statuses([lowest, highest])), (highest < 300 && !start.is_empty()).then(|| format!("^{}", regex::escape(start))))
}

impl Planned {
    /// Its check without limits, or why it has none.
    pub fn check(&self, found: &Surveyed) -> Result<Check, &'static str> {
        let is_served = !found.answers.is_empty() && found.answers.iter().all(|answer| answer.status < Some(400));
        if self.rank == Rank::FrontPage && !is_served {
            return Err("it has no page there");
        }
        // Such as the port on which only a leader listens.
        if self.is_headless && self.rank == Rank::OtherPort && (1..self.question.addresses.len()).contains(&found.open) {
            return Err("only some pods listen there");
        }
        // A server may use a kind of key that the TLS library lacks, such as P-521.
        let declared = self.question.candidates.first().filter(|request| self.is_declared && !(request.tls && found.open > 0));
        let request = found.answered.as_ref().or(declared);
        let tls = request.is_some_and(|request| request.tls);
        let mut requests = Requests { port: self.port.try_into().ok(), tls, ..Requests::to(Name(self.service.clone())) };
        let quickest = found.answers.iter().map(|answer| answer.took).min().unwrap_or_default();
        // A slow page gets more time, and fewer requests, which could overload it.
        if quickest.as_millis() > 100 {
            requests.every = Some(Span(Duration::from_millis((2 * quickest.as_millis()).next_multiple_of(100).min(1000) as u64)));
            requests.timeout = Some(Span(Duration::from_secs(((3 * quickest).as_secs() + 1).max(self.timeout).min(10))));
        }
        let check = Check { name: Some(format!("{} answers", self.label)), ..Check::default() };
        Ok(match request.map(|request| request.protocol.clone()) {
            None | Some(Protocol::Tcp) => Check { tcp: Some(requests), ..check },
            Some(Protocol::Grpc { health }) => Check { grpc: Some(Requests { health, ..requests }), ..check },
            Some(Protocol::Http { path, headers }) => {
                let (status, body_matches) = expected(&found.answers);
                let headers = Some(headers).filter(|headers| !headers.is_empty());
                Check { http: Some(Requests { path: Some(path), headers, status, body_matches, ..requests }), ..check }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::workloads::samples::{claim, pod, with_volume};
    use super::*;

    fn answers(all: &[(u16, &str)]) -> Vec<Answer> {
        all.iter().map(|(status, body)| Answer { status: Some(*status), body: (*body).into(), ..Answer::default() }).collect()
    }

    fn planned(workload: &Workload, ports: Value) -> Vec<Planned> {
        let service = serde_json::from_value(json!({"metadata": {"name": "s"}, "spec": {"ports": ports}})).unwrap();
        plan(workload, &service, &[], &mut Vec::new())
    }

    /// The lines if each first candidate is answered.
    fn lines(probe: Value, ports: Value) -> Vec<String> {
        let container = json!({"name": "a", "ports": [{"name": "web", "containerPort": 9000}], "readinessProbe": probe});
        let workload = with_volume("deployment", json!({"emptyDir": {}}), pod(json!({"containers": [container]})));
        let check = |planned: &Planned| {
            planned.check(&Surveyed {
                open: 1,
                answered: planned.question.candidates.first().cloned(),
                answers: answers(&[(200, "")]),
            })
        };
        let checks = planned(&workload, ports).iter().flat_map(check).collect();
        let text = crate::experiment::Experiment { checks, ..Default::default() }.to_yaml().unwrap();
        text.lines().filter_map(|line| line.strip_prefix("    ")).map(str::to_owned).collect()
    }

    #[test]
    fn each_port_gets_the_check_that_its_name_and_probes_suggest() {
        let ports = json!([{"port": 5432}, {"port": 53, "protocol": "UDP"}, {"port": 8080, "appProtocol": "grpc"},
            {"port": 80}, {"port": 1, "targetPort": "web"}]);
        let expected = [
            "tcp: {service: s, port: 5432}",
            "grpc: {service: s, port: 8080}",
            "http: {service: s, port: 80, path: /, status: 200}",
            r#"http: {service: s, port: 1, tls: true, path: "/ok?a={b}", status: 200}"#,
            "http: {service: s, port: 1, tls: true, path: /, status: 200}",
        ];
        assert_eq!(lines(json!({"httpGet": {"path": "/ok?a={b}", "port": 9000, "scheme": "HTTPS"}}), ports), expected);
        assert_eq!(lines(json!({"grpc": {"port": 80}}), json!([{"port": 80}])), [r#"grpc: {service: s, port: 80, health: ""}"#]);
    }

    #[test]
    fn an_unknown_port_of_a_workload_with_data_gets_no_request() {
        let workload = with_volume("statefulset", claim("ReadWriteOnce"), json!({}));
        assert!(planned(&workload, json!([{"port": 7000}]))[0].question.candidates.is_empty());
    }

    #[test]
    fn only_the_constant_part_of_the_answers_is_expected_again() {
        let fields = |all: &[(u16, &str)]| {
            let (status, body) = expected(&answers(all));
            Vec::from_iter(status.map(|status| status.to_string()).into_iter().chain(body)).join(" ")
        };
        assert_eq!(fields(&[(200, "ok\n")]), "200 ^ok");
        assert_eq!(fields(&[(200, "I am web-abc")]), "200 ^I am");
        assert_eq!(fields(&[(200, "id ab12")]), "200 ^id");
        assert_eq!(fields(&[(200, "primary"), (200, "proxy")]), "200");
        assert_eq!(fields(&[(200, ""), (302, ""), (404, "")]), "200-302");
        assert_eq!(fields(&[(404, "nothing")]), "404");
        assert_eq!(fields(&[(500, "error")]), "");
    }
}
