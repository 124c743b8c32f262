//! Why a connection is refused or gets no answer.

use std::net::{IpAddr, SocketAddr};

use balsa_api::cidr::Cidr;

use super::calls::{self, Call};
use super::{Cause, Weight, is_optional, tolerates_failures};
use crate::facts::Facts;
use crate::object::Object;
use crate::why::container::Container;
use crate::why::finding::{Finding, Severity};
use crate::why::settings::{self, Form};
use crate::why::{addresses, command, control_plane, dependency, pods, policies, ports, state};
use crate::words::{listed, named};

const RULE: &str = "connection-fails";
/// Histories that are searched for an address.
const SEARCHED: usize = 30;
/// Seconds that a server takes to listen, and nodes to route to it.
const SETTLING: i64 = 20;
/// Seconds without an accepted connection after which an endpoint is suspected.
const SILENT: i64 = 45;

fn is_in<'t>(mut ranges: impl Iterator<Item = &'t String>, ip: IpAddr) -> bool {
    ranges.any(|range| range.parse::<Cidr>().is_ok_and(|range| range.contains(ip)))
}

fn is_of_pods(facts: &Facts, ip: IpAddr) -> bool {
    let nodes = facts.list("Node", "").iter();
    is_in(nodes.flat_map(|node| list!(node, Node.spec.pod_cidrs).iter().chain(get!(node, Node.spec.pod_cidr))), ip)
}

/// The range of Services is not known here, so an address near one that a Service has is taken to be in it.
fn is_of_services(facts: &Facts, ip: IpAddr) -> bool {
    let near = |own: IpAddr| Cidr::new(own, if own.is_ipv4() { 16 } else { 112 }).is_some_and(|range| range.contains(ip));
    let services = facts.list("Service", "").iter();
    services.filter_map(|service| text!(service, Service.spec.cluster_ip).parse().ok()).any(near)
}

/// The name of the deleted pod that had an address, and the Service that led to it.
fn former_pod<'f>(facts: &'f Facts, namespace: &str, ip: IpAddr) -> Option<(&'f str, Option<&'f Object>)> {
    let address = ip.to_string();
    let in_slice = facts.list("EndpointSlice", namespace).iter().take(SEARCHED).find_map(|slice| {
        let versions = facts.history_of(slice)?.versions.iter().rev();
        let mut endpoints = versions.flat_map(|version| list!(version.object, EndpointSlice.endpoints));
        let endpoint = endpoints.find(|one| one.addresses.contains(&address))?;
        let service = slice.labels().get("kubernetes.io/service-name").and_then(|name| facts.get("Service", namespace, name));
        Some((get!(endpoint.target_ref.name)?.as_str(), service))
    });
    in_slice.or_else(|| {
        let events = facts.list("Event", namespace).iter().filter_map(|event| get!(event, Event));
        let stopped = events.filter(|event| text!(event.reason) == "Killing").map(|event| text!(event.involved_object.name));
        let had_address = |name: &&str| {
            let mut versions = facts.history("Pod", namespace, name).into_iter().flat_map(|timeline| &timeline.versions);
            versions.any(|version| text!(version.object, Pod.status.pod_ip) == address)
        };
        Some((stopped.take(SEARCHED).find(had_address)?, None))
    })
}

/// For an address of the cluster that no pod and no Service has.
fn stale(container: &Container, to: SocketAddr) -> Option<Finding> {
    let Container { cx, pod, spec, .. } = *container;
    let ip = to.ip();
    let with_port = |service: &&Object| list!(service, Service.spec.ports).iter().any(|one| one.port == i32::from(to.port()));
    let (what, service) = if is_of_pods(cx, ip) {
        match former_pod(cx, pod.namespace(), ip) {
            Some((name, service)) => (format!("{ip} was the address of an earlier pod {name}, which is gone"), service),
            None => (format!("no pod has the address {ip}"), None),
        }
    } else if is_of_services(cx, ip) {
        let is_newer = |service: &&Object| Some(service.created_us()) > container.running_since();
        let recreated = cx.list("Service", pod.namespace()).iter().filter(with_port).find(is_newer);
        let since = recreated.map(|one| format!(", and {one} was created with another one after the container started"));
        (format!("no Service has the address {ip}{}", since.unwrap_or_default()), recreated)
    } else {
        return None;
    };
    let all = settings::all(cx, pod, spec);
    let written = all.iter().find(|setting| !settings::positions(setting.text(), &ip.to_string()).is_empty());
    let finding = match (written, service) {
        (Some(setting), _) => {
            let meant = service.or_else(|| cx.list("Service", pod.namespace()).iter().find(with_port));
            let name = meant.map_or_else(|| "a Service".to_owned(), ToString::to_string);
            problem!("{what}; the address is written in {setting}").remedy(format!("call {name} by its name"))
        }
        (None, Some(service)) => {
            let lasting = if service.is_headless() { format!(", or give {service} a cluster IP") } else { String::new() };
            problem!("{what}; the program has kept the old address of {service}, and does not look the name up again")
                .remedy(format!("restart {}", cx.workload(pod)))
                .remedy(format!("make the program resolve the name for each connection{lasting}"))
                .command(command::restart(cx, pod))
        }
        (None, None) => problem!("{what}").remedy("call a Service by its name, and resolve that again after a failure"),
    };
    let finding = Finding { called: service.map(Object::reference), ..finding.external().part(to) };
    Some(cx.completed(finding, "stale-address", pod))
}

/// The ready pods of a Service that have accepted no connection of late, if others have. No packet names a pod that does not reply.
fn silent_servers<'f>(facts: &'f Facts, call: &Call, service: &Object) -> Vec<&'f Object> {
    let recent = Vec::from_iter(call.accepted_by.iter().filter(|(_, last_us)| facts.seconds_since(**last_us) < SILENT));
    let is_silent = |pod: &&Object| {
        recent.iter().all(|(server, _)| calls::pod_at(facts, server.ip()).is_none_or(|one| one.uid() != pod.uid()))
    };
    let ready = pods::behind(facts, service).into_iter().filter(|pod| service.kind() == "Service" && pod.is_ready());
    ready.filter(|_| !recent.is_empty()).filter(is_silent).collect()
}

/// For a destination that the objects show no obstacle to. `None` if it has only just come up.
fn unexplained(container: &Container, call: &Call, target: &Object, to: SocketAddr, is_udp: bool) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    let servers = if target.kind() == "Pod" { vec![target] } else { ports::sample(cx, target) };
    let nodes = servers.iter().chain([&pod]).filter_map(|one| cx.get("Node", "", one.node_name()));
    let mut hit = servers.iter().copied().chain(nodes);
    if let Some((object, fault)) = hit.find_map(|one| Some((one, control_plane::active_fault(cx, one, &one.to_string())?))) {
        return Some(cx.completed(fault, if object.kind() == "Pod" { "pod-fault" } else { "node-fault" }, object));
    }
    if let Some(finding) = servers.iter().flat_map(|server| cx.obstacles(server)).find(|one| one.called.is_none()) {
        return Some(finding);
    }
    let protocol = if is_udp { "UDP" } else { "TCP" };
    let numbered = Vec::from_iter(list!(target, Service.spec.ports).iter().filter(|one| one.port == i32::from(to.port())));
    let refusing = Vec::from_iter(call.refused_by.iter().filter(|server| !call.accepted_by.contains_key(server)));
    let ready_us = servers.iter().filter_map(|server| server.condition("Ready").changed_us).max().unwrap_or_default();
    let changed_us = if target.kind() == "Service" { ready_us.max(state::last_write(target)) } else { ready_us };
    let silent = silent_servers(cx, call, target);
    let finding = if !numbered.is_empty() && numbered.iter().all(|one| ports::protocol(&one.protocol) != protocol) {
        let others = listed(numbered.iter().map(|one| ports::protocol(&one.protocol)));
        problem!("{target} has port {} only for {others}, and the call uses {protocol}", to.port())
            .remedy(format!("set the port's protocol to {protocol}"))
    } else if call.series.failed.last_us() < changed_us + SETTLING * 1_000_000 || !call.keeps_failing(cx) {
        return None;
    } else if let Some(first) = refusing.first() {
        let pods = refusing.iter().filter_map(|server| calls::pod_at(cx, server.ip())).map(Object::name);
        let who = Some(Vec::from_iter(pods)).filter(|pods| !pods.is_empty()).map(|pods| named("pod", pods));
        let who = who.unwrap_or_else(|| format!("the endpoint {}", first.ip()));
        problem!("nothing listens on port {} at {who}", first.port()).remedy("correct the selector, the endpoints or the port")
    } else if let Some(first) = silent.first() {
        let names = named("pod", silent.iter().map(|pod| pod.name()));
        let finding = problem!("{target} has ready endpoints that accept connections, and {names} that accepts none").likely();
        let finding = finding.remedy(format!("check whether {first} hangs; a readiness probe would take it out of the Service"));
        Finding { called: Some(first.reference()), ..finding }
    } else if cx.seconds_since(call.series.failed.last_us()) > SETTLING {
        return None;
    } else if let Some(gone) = manual_endpoint(cx, target) {
        problem!("{target} has the manual endpoint {gone}, which does not accept them").remedy("correct the endpoint's address")
    } else {
        problem!("of something that the objects do not show: {target} is ready, and no policy blocks the call")
            .likely()
            .remedy("check whether the server is overloaded, or has a firewall of its own")
    };
    let finding = finding.external().about(target.reference()).part(to.port());
    Some(cx.completed(finding, RULE, pod))
}

fn headless_with_port<'f>(facts: &'f Facts, pod: &Object, port: u16) -> Option<&'f Object> {
    facts.list("Service", pod.namespace()).iter().filter(|service| service.is_headless()).find(|service| {
        let has_port = list!(service, Service.spec.ports).iter().any(|one| one.port == i32::from(port));
        has_port && pods::behind(facts, service).iter().any(|one| one.uid() == pod.uid())
    })
}

fn manual_endpoint<'f>(facts: &'f Facts, service: &Object) -> Option<&'f String> {
    let is_manual = service.kind() == "Service" && map!(service, Service.spec.selector).is_empty();
    state::ready(facts, service).filter(|_| is_manual).find_map(|endpoint| endpoint.addresses.first())
}

/// A policy that lets others through was written with this server in mind. It is taken for a mistake if it locks out a workload
/// of the server's own namespace that is configured to call it. A client that does its work without a word can do without a server
/// in another namespace.
fn is_intended_denial(container: &Container, target: &Object, is_configured: bool) -> bool {
    let Container { cx, pod, .. } = *container;
    let is_expected = tolerates_failures(container);
    let belongs = is_configured && pod.namespace() == target.namespace();
    let has_other_work = pod.namespace() != target.namespace() && !calls::servers(cx, pod).is_empty();
    let is_quiet = || container.log(None).errors().is_none_or(|errors| !errors.is_severe);
    container.is_ready() && (is_expected || has_other_work && is_quiet() || !belongs && calls::others_reach(cx, pod, target))
}

/// `/etc/hosts` is read before the cluster DNS is asked.
fn aliased(container: &Container, to: SocketAddr) -> Option<Cause> {
    let Container { cx, pod, .. } = *container;
    let ip = to.ip();
    let alias = list!(pod, Pod.spec.host_aliases).iter().find(|alias| alias.ip.parse() == Ok(ip))?;
    let (host, service) = list!(alias.hostnames).iter().find_map(|host| {
        let (namespace, name) = addresses::service(cx, host, pod.namespace())?;
        Some((host, cx.get("Service", namespace, name).filter(|one| text!(one, Service.spec.cluster_ip) != alias.ip)?))
    })?;
    let finding =
        problem!("hostAliases maps {host} to {ip}, which hides {service}").remedy(format!("remove {host} from hostAliases"));
    let finding = Finding { called: Some(service.reference()), ..finding.part(container.name()) };
    Some(Cause { finding: cx.completed(finding, "host-alias", pod), weight: Weight::Own })
}

fn unused_node_port(facts: &Facts, namespace: &str, to: SocketAddr) -> Option<Finding> {
    const NODE_PORTS: std::ops::RangeInclusive<u16> = 30_000..=32_767;
    let has_address = |node: &&Object| list!(node, Node.status.addresses).iter().any(|own| own.address.parse() == Ok(to.ip()));
    let node = facts.list("Node", "").iter().find(has_address).filter(|_| NODE_PORTS.contains(&to.port()))?;
    let node_ports =
        |service: &Object| Vec::from_iter(list!(service, Service.spec.ports).iter().filter_map(|port| port.node_port));
    if facts.list("Service", "").iter().any(|service| node_ports(service).contains(&to.port().into())) {
        return None;
    }
    let near = facts.list("Service", namespace).iter().filter(|service| !node_ports(service).is_empty());
    let others = String::from_iter(near.take(3).map(|service| format!("; {service} has {}", listed(node_ports(service)))));
    Some(
        problem!("{} is the address of {node}, and no Service has the nodePort {}{others}", to.ip(), to.port())
            .remedy("correct the port"),
    )
}

fn outside(container: &Container, to: SocketAddr, is_udp: bool) -> Cause {
    let Container { cx, pod, .. } = *container;
    if let Some(finding) = unused_node_port(cx, pod.namespace(), to) {
        return Cause { finding: cx.completed(finding.part(to), RULE, pod), weight: Weight::Own };
    }
    let finding = match policies::to_address(cx, pod, to, if is_udp { "UDP" } else { "TCP" }) {
        Some(denial) => cx.completed(denial.external(), "path-policy", pod),
        None => {
            let finding = problem!("{to}, which is no pod and no Service, does not accept them");
            cx.completed(finding.remedy("check the address, and that the server runs").part(to), RULE, pod)
        }
    };
    Cause { finding, weight: if is_optional(&to.to_string()) { Weight::Intended } else { Weight::Unclear } }
}

/// A client may try one port after the other.
fn has_fallback(container: &Container, to: SocketAddr) -> bool {
    let is_other_port =
        |call: &Call| call.address().is_some_and(|other| other.ip() == to.ip() && other != to) && call.series.works();
    let has_other = calls::of(container.cx, container.pod).iter().any(is_other_port);
    has_other && container.is_ready() && container.log(None).failed_calls().is_none()
}

pub fn cause(container: &Container, call: &Call, to: SocketAddr, is_udp: bool) -> Option<Cause> {
    let Container { cx, pod, .. } = *container;
    if call.is_dns() {
        let blocked = cx.completed(crate::why::path::dns(cx, pod)?.external(), "path-dns", pod);
        // The finding for a host of its settings has a command that lets the request through as well.
        let hosts = addresses::in_spec(cx, pod, container.spec).into_iter().filter(|address| address.is_host);
        let mut of_hosts = hosts.filter_map(|address| dependency::of_call(container, &address.host, address.port).obstacle);
        return Some(Cause { finding: of_hosts.find(|one| one.rule == blocked.rule).unwrap_or(blocked), weight: Weight::Own });
    }
    if let Some(cause) = aliased(container, to) {
        return Some(cause);
    }
    let Some(target) = calls::service_at(cx, to.ip()).or_else(|| calls::pod_at(cx, to.ip())) else {
        let stale = stale(container, to).map(|finding| Cause { finding, weight: Weight::Own });
        return stale.or_else(|| Some(outside(container, to, is_udp)));
    };
    let traced = dependency::of_call(container, &to.ip().to_string(), Some(to.port().into()));
    let mut finding = traced.obstacle.or_else(|| unexplained(container, call, target, to, is_udp))?;
    if let Some(service) = headless_with_port(cx, target, to.port()).filter(|_| finding.rule == "path-port") {
        finding.cause += &format!("; {service} is headless, so its ports are not mapped to targetPorts");
    }
    let is_configured = traced.setting.is_some_and(|setting| setting.form != Form::CommandLine);
    let is_intended = match finding.rule {
        "path-policy" | "port-denied" => is_intended_denial(container, target, is_configured),
        "workload-without-pods" => tolerates_failures(container),
        _ => has_fallback(container, to),
    };
    let is_extra = is_udp && is_optional(target.name());
    let weight = if is_intended || is_extra || finding.severity == Severity::Note { Weight::Intended } else { Weight::Own };
    let suspect = finding.called.clone().filter(|_| finding.rule == RULE);
    Some(Cause { finding: Finding { called: suspect.or_else(|| Some(target.reference())), ..finding }, weight })
}
