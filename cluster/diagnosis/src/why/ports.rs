//! Whether a pod accepts connections on a port, by the sockets that it really listens on.

use k8s_openapi::api::core::v1;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::engine::Context;
use super::finding::{Finding, Severity};
use super::{change, pods};
use crate::content::Content;
use crate::facts::Socket;
use crate::object::Object;
use crate::words::{labels, listed, named, scalar};

/// Seconds that a program may take to open its port, if no probe says when it is ready.
const OPENING: i64 = 10;

/// Why a port does not accept connections.
pub enum Closed {
    /// It listens there, but only on this loopback address.
    Loopback(String),
    /// It listens on that port with this protocol only.
    Protocol(String),
    /// It listens there for IPv4 only, behind a Service that has only IPv6.
    Family,
    /// It listens on these other ports.
    Others(Vec<i64>),
}

impl Closed {
    /// What follows the pod's name.
    pub fn text(&self, port: i64) -> String {
        match self {
            Self::Loopback(address) => format!("listens on port {port} only on the loopback address {address}"),
            Self::Protocol(protocol) => format!("listens on port {port} for {protocol} only"),
            Self::Family => format!("listens on port {port} for IPv4 only, while the Service has only IPv6"),
            Self::Others(ports) if ports.is_empty() => "is not listening on any port".to_owned(),
            Self::Others(ports) => format!("listens only on {}", named("port", ports)),
        }
    }

    /// `field` holds the port.
    pub fn remedy(&self, port: i64, field: &str) -> String {
        match self {
            Self::Loopback(_) => "make the program listen on 0.0.0.0".to_owned(),
            Self::Protocol(protocol) => format!("set the port's protocol to {protocol}"),
            Self::Family => "make the program listen on [::], or recreate the Service with IPv4".to_owned(),
            Self::Others(ports) if ports.len() == 1 => format!("set {field} to {}", ports[0]),
            Self::Others(_) => format!("make the program listen on port {port}, or correct {field}"),
        }
    }
}

/// `None` if the port is open to other pods.
pub fn closed(sockets: &[Socket], protocol: &str, port: i64) -> Option<Closed> {
    let (own, others): (Vec<&Socket>, Vec<&Socket>) =
        sockets.iter().partition(|one| one.port == port && one.protocol == protocol);
    if protocol == "SCTP" || own.iter().any(|one| !one.address.is_loopback()) {
        return None;
    }
    if let Some(local) = own.first() {
        return Some(Closed::Loopback(local.address.to_string()));
    }
    if let Some(other) = others.iter().find(|one| one.port == port) {
        return Some(Closed::Protocol(other.protocol.clone()));
    }
    let mut ports: Vec<i64> = others.iter().filter(|one| one.protocol == protocol).map(|one| one.port).collect();
    ports.dedup();
    Some(Closed::Others(ports))
}

/// [`closed`], for the IP family of a Service. The reverse case is not known: a socket on `::` may accept IPv4 too.
pub fn closed_through(service: Option<&Object>, sockets: &[Socket], protocol: &str, port: i64) -> Option<Closed> {
    closed(sockets, protocol, port).or_else(|| {
        let service = service?;
        if !matches!(list!(service, Service.spec.ip_families), [only] if only == "IPv6") {
            return None;
        }
        let ipv6 = Vec::from_iter(sockets.iter().filter(|one| one.address.to_canonical().is_ipv6()).cloned());
        closed(&ipv6, protocol, port).map(|_| Closed::Family)
    })
}

pub fn protocol(field: &Option<String>) -> &str {
    field.as_deref().unwrap_or("TCP")
}

pub fn declared(pod: &Object) -> impl Iterator<Item = &v1::ContainerPort> {
    pod.containers().flat_map(|container| list!(container.ports))
}

/// A port's number; `None` for a name that is not among these.
pub fn resolve<'p>(port: &IntOrString, mut declared: impl Iterator<Item = &'p v1::ContainerPort>) -> Option<i64> {
    match port {
        IntOrString::Int(number) => Some((*number).into()),
        IntOrString::String(name) => declared.find(|one| one.name.as_ref() == Some(name)).map(|one| one.container_port.into()),
    }
}

/// The pod's port for a port of a Service.
pub fn target(port: &v1::ServicePort, pod: &Object) -> Option<i64> {
    let Some(target) = &port.target_port else { return Some(port.port.into()) };
    resolve(target, declared(pod).filter(|one| protocol(&one.protocol) == protocol(&port.protocol)))
}

/// One ready pod of each kind behind a Service.
pub fn sample<'c>(cx: &'c Context, service: &Object) -> Vec<&'c Object> {
    /// Pods that are examined at most.
    const SAMPLE: usize = 6;
    let ready: Vec<&Object> = pods::behind(cx, service).into_iter().filter(|pod| pod.is_ready()).collect();
    pods::groups(cx, &ready).into_iter().map(|group| group[0]).take(SAMPLE).collect()
}

pub fn is_open(cx: &Context, service: &Object, port: &v1::ServicePort, pod: &Object) -> bool {
    target(port, pod)
        .zip(cx.sockets(pod))
        .is_some_and(|(number, sockets)| closed_through(Some(service), sockets, protocol(&port.protocol), number).is_none())
}

/// Where the sockets are not known. A program may listen on a port that its pod does not declare.
fn undeclared(forwards: &str, pod: &Object, target: i64) -> Option<Finding> {
    let ports: Vec<i64> = declared(pod).map(|port| i64::from(port.container_port)).collect();
    (!ports.is_empty() && !ports.contains(&target)).then(|| {
        let finding = note!("{forwards} to targetPort {target}, and {pod} declares only {}", named("port", ports));
        finding.likely().remedy("correct targetPort, unless the program listens there too")
    })
}

/// What findings about a port of a Service have as their part.
pub fn part(port: &v1::ServicePort) -> String {
    format!("{} port {}", protocol(&port.protocol), port.port)
}

/// The findings of a Service that matter to a client inside the cluster which uses one of its ports.
pub fn findings_for(cx: &Context, service: &Object, port: Option<&v1::ServicePort>) -> Vec<Finding> {
    let own = port.map(part).unwrap_or_default();
    let matters = |finding: &Finding| finding.origin != service.reference() || finding.part.is_empty() || finding.part == own;
    let used = |finding: Finding| if finding.is_unused { finding.severity(Severity::Problem) } else { finding };
    cx.findings(service).into_iter().filter(matters).map(used).collect()
}

/// Why a port of a Service does not lead to a listening socket.
pub fn of_service(cx: &Context, service: &Object, port: &v1::ServicePort) -> Option<Finding> {
    let (sample, number) = (sample(cx, service), i64::from(port.port));
    let forwards = format!("{} forwards port {number}", cx.it(service));
    let old_port =
        |old: &Content| list!(old, Service.spec.ports).iter().find(|one| one.name == port.name).cloned().unwrap_or_default();
    sample
        .iter()
        .find_map(|pod| {
            let working = sample.iter().find(|other| is_open(cx, service, port, other));
            let finding = match target(port, pod) {
                // Kubernetes leaves such a pod out, which is how ports are added to some pods of a Service.
                None if sample.iter().any(|other| target(port, other).is_some()) => return None,
                None => {
                    let names: Vec<&str> = declared(pod).filter_map(|one| one.name.as_deref()).collect();
                    let only = if names.is_empty() { String::new() } else { format!(", only {}", listed(&names)) };
                    let name = scalar(port.target_port.as_ref());
                    problem!("{forwards} to the targetPort named {name}, and {pod} has no port of that name{only}")
                        .remedy("use the name or the number of one of the container's ports")
                }
                Some(target) => {
                    let Some(sockets) = cx.sockets(pod) else { return undeclared(&forwards, pod, target) };
                    let closed = closed_through(Some(service), sockets, protocol(&port.protocol), target)?;
                    let started = pod.container_statuses().filter_map(|status| time!(status.state.running.started_at)).max();
                    let over = if matches!(closed, Closed::Protocol(_)) {
                        format!(" over {}", protocol(&port.protocol))
                    } else {
                        String::new()
                    };
                    let has_other = list!(service, Service.spec.ports).iter().any(|other| is_open(cx, service, other, pod));
                    problem!("{forwards} to targetPort {target}{over}, and {pod} {}", closed.text(target))
                        .remedy(if has_other {
                            format!("make the program listen on port {target}, correct targetPort, or remove the port")
                        } else {
                            closed.remedy(target, "targetPort")
                        })
                        .lowered(
                            sockets.is_empty() && started.is_some_and(|at| cx.seconds_since(at) < OPENING),
                            Severity::InProgress,
                        )
                }
            };
            if let Some(working) = working.map(|pod| cx.workload(pod)).filter(|one| one.uid() != cx.workload(pod).uid()) {
                let (selector, other) = (labels(map!(service, Service.spec.selector)), cx.workload(pod));
                let cause = format!(
                    "{} matches {other} as well as {working}: {}",
                    cx.its(service, &format!("selector {selector}")),
                    finding.cause
                );
                return Some(Finding {
                    cause,
                    remedies: vec![format!("add a label to the selector that only the pods of {working} have")],
                    ..finding
                });
            }
            let change =
                change::of_field(cx, service, path!(Service.spec.ports), |old| is_open(cx, service, &old_port(old), pod));
            // The port is taken to have been closed since the pod began, if the Service is older.
            let onset_us = Some(pod.created_us()).filter(|at_us| *at_us > super::state::last_write(service));
            Some(
                finding.since(change).since(change::of_template_before(cx, cx.workload(pod), onset_us).map(|(_, change)| change)),
            )
        })
        .map(|finding| finding.part(part(port)))
}
