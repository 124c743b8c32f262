//! Follows a request from a pod: name, DNS, Service, endpoints, policies, port. It sends nothing; each hop is worked out from
//! objects and listening sockets.

use k8s_openapi::api::core::v1;
use serde::Serialize;

use super::engine::Context;
use super::finding::{Finding, Severity};
use super::{addresses, cluster_dns, pods, policies, ports, references, state};
use crate::name::Named;
use crate::object::Object;
use crate::words::{counted, listed, scalar};

#[derive(Debug, Clone, Serialize)]
pub struct Hop {
    /// `client`, `name`, `dns`, `service`, `endpoints`, `policies`, `port` or `calls`.
    pub step: &'static str,
    /// `None` if it could not be checked.
    pub passed: Option<bool>,
    pub text: String,
}

/// The hops up to the one at which the request ends, and why it ends there.
#[derive(Default)]
pub struct Path {
    pub hops: Vec<Hop>,
    pub findings: Vec<Finding>,
}

/// What a client asks for.
pub struct Request<'a> {
    pub client: &'a Object,
    pub namespace: &'a str,
    pub service: &'a str,
    /// A number or a name; `None` for every port.
    pub port: Option<String>,
}

struct Walk<'a> {
    cx: &'a Context<'a>,
    client: &'a Object,
    path: Path,
}

impl Walk<'_> {
    /// Records a hop. `None` if the request ends there. New findings get the name `rule`, and are about `object`.
    fn hop(
        &mut self,
        step: &'static str,
        rule: &'static str,
        object: &Object,
        findings: impl IntoIterator<Item = Finding>,
        passed: String,
    ) -> Option<()> {
        let name = |finding: Finding| {
            if finding.rule.is_empty() { self.cx.completed(finding.external(), rule, object) } else { finding }
        };
        // A client notices what is only a note about the Service.
        let serious = |finding: Finding| match finding.severity {
            Severity::Note => Finding { explains_state: false, ..finding.severity(Severity::Problem) },
            _ => finding,
        };
        self.path.findings = findings.into_iter().map(name).map(serious).collect();
        let hop = match self.path.findings.first() {
            Some(_) => Hop { step, passed: Some(false), text: "the request ends here".to_owned() },
            None => Hop { step, passed: Some(true), text: passed },
        };
        self.path.hops.push(hop);
        self.path.findings.is_empty().then_some(())
    }

    fn service(&mut self, request: &Request) -> Option<()> {
        let (cx, client) = (self.cx, self.client);
        let Request { namespace, service: name, .. } = *request;
        // A policy that drops the query usually drops the request as well.
        let with_request = |command| super::command::chain(command, super::repair::network::allow_request(cx, request));
        let no_dns = dns(cx, client).map(|finding| Finding { command: finding.command.map(with_request), ..finding });
        self.hop("dns", "path-dns", client, no_dns, format!("{client} may query the cluster DNS"))?;
        let Some(service) = cx.get("Service", namespace, name) else {
            let missing = references::missing(cx, &format!("{client} calls"), "Service", namespace, name);
            return self.hop("service", "path-service", client, missing, String::new());
        };
        if text!(service, Service.spec.type_) == "ExternalName" {
            let alias =
                format!("{service} is an alias for {}, which is not followed", text!(service, Service.spec.external_name));
            self.hop("service", "path-service", service, cx.obstacles(service), alias)?;
            self.path.hops.last_mut()?.passed = None;
            return Some(());
        }
        let (all, is_headless) = (list!(service, Service.spec.ports), service.is_headless());
        let is_asked = |port: &&v1::ServicePort| {
            request.port.as_ref().is_none_or(|asked| *asked == port.port.to_string() || asked == text!(port.name))
        };
        let asked = Vec::from_iter(all.iter().filter(is_asked));
        let numbers = listed(all.iter().map(|port| port.port));
        let no_port = request.port.as_ref().filter(|_| asked.is_empty() && !is_headless).map(|port| {
            let is_target = all.iter().any(|one| scalar(get!(one.target_port)) == *port);
            let target = if is_target { format!("; {port} is its targetPort") } else { String::new() };
            let place = if client.namespace() == namespace { String::new() } else { format!(" in namespace {namespace}") };
            let mut finding = problem!("{client} calls port {port}, and {service}{place} has only port {numbers}{target}")
                .remedy(format!("call port {numbers}"))
                .since(super::change::of_field(cx, service, path!(Service.spec.ports), |old| {
                    list!(old, Service.spec.ports).iter().any(|one| one.port.to_string() == *port)
                }));
            finding.command = super::repair::called_port(cx, client, service, port, &mut finding);
            finding
        });
        let address = if is_headless {
            "is headless".to_owned()
        } else {
            format!("has the address {}", text!(service, Service.spec.cluster_ip))
        };
        self.hop("service", "path-service", service, no_port, format!("{service} {address}"))?;
        let (ready, sample) = (state::ready_endpoints(cx, service), ports::sample(cx, service));
        let mut empty = if ready == 0 { cx.findings(service) } else { Vec::from_iter(none_on_node(cx, client, service)) };
        empty.extend(
            (ready == 0 && empty.is_empty() && !state::is_built_in_dns(service))
                .then(|| problem!("{service} has no ready endpoints")),
        );
        self.hop("endpoints", "path-endpoints", service, empty, format!("it has {}", counted(ready, "ready endpoint")))?;
        if sample.is_empty() {
            if ready > 0 {
                let blocked = asked.iter().find_map(|port| policies::to_endpoints(cx, client, service, port));
                self.hop("policies", "path-policy", service, blocked, "no NetworkPolicy blocks it".to_owned())?;
            }
            self.path.hops.push(Hop {
                step: "port",
                passed: None,
                text: "its endpoints are not pods that it selects".to_owned(),
            });
            return Some(());
        }
        // The name of a headless Service leads straight to the pods, so the port is not translated.
        if let Some(port) = request.port.as_ref().and_then(|port| port.parse().ok()).filter(|_| is_headless) {
            let protocol = asked.first().map_or("TCP", |port| ports::protocol(&port.protocol));
            let result = sample.iter().try_for_each(|pod| self.pod(Some(service), pod, &[(protocol, port)]));
            if let Some(finding) = self.path.findings.first_mut().filter(|finding| finding.rule == "path-port") {
                finding.cause = format!("{service} is headless, so its ports are not mapped to targetPorts: {}", finding.cause);
            }
            return result;
        }
        let targets = |pod: &'_ Object| {
            asked.iter().filter_map(|port| Some((ports::protocol(&port.protocol), ports::target(port, pod)?))).collect::<Vec<_>>()
        };
        let blocked = sample.iter().find_map(|pod| {
            targets(pod).into_iter().find_map(|(protocol, port)| policies::between(cx, client, pod, protocol, port))
        });
        self.hop("policies", "path-policy", service, blocked, "no NetworkPolicy blocks it".to_owned())?;
        let listening = listed(sample.iter().map(|pod| format!("{pod} listens on port {}", listed(numbers_of(&targets(pod))))));
        let mut closed: Vec<Finding> =
            asked.iter().filter_map(|port| ports::of_service(cx, service, port)).filter(|one| one.certain).collect();
        // If no port was named, one that works is enough.
        if closed.len() < asked.len() && !closed.is_empty() {
            self.path.hops.push(Hop {
                step: "port",
                passed: Some(true),
                text: "only some of its ports lead to a listening socket".to_owned(),
            });
            self.path.findings =
                closed.drain(..).map(|one| cx.completed(one.severity(Severity::Note), "path-port", service)).collect();
            return Some(());
        }
        self.hop("port", "path-port", service, closed, listening)?;
        self.unchecked_unless(sample.iter().all(|pod| cx.sockets(pod).is_some()));
        Some(())
    }

    fn unchecked_unless(&mut self, is_known: bool) {
        if let Some(hop) = self.path.hops.last_mut().filter(|_| !is_known) {
            (hop.passed, hop.text) = (None, "the ports that the pod listens on are not known".to_owned());
        }
    }

    fn pod(&mut self, service: Option<&Object>, pod: &Object, targets: &[(&str, i64)]) -> Option<()> {
        let (cx, client) = (self.cx, self.client);
        let blocked = targets.iter().find_map(|(protocol, port)| policies::between(cx, client, pod, protocol, *port));
        self.hop("policies", "path-policy", pod, blocked, "no NetworkPolicy blocks it".to_owned())?;
        let closed = targets.iter().find_map(|(protocol, port)| {
            let closed = ports::closed_through(service, cx.sockets(pod)?, protocol, *port)?;
            Some(
                problem!("{client} calls port {port}, and {pod} {}", closed.text(*port))
                    .remedy(closed.remedy(*port, "the client's port")),
            )
        });
        self.hop("port", "path-port", pod, closed, format!("{pod} listens on port {}", listed(numbers_of(targets))))?;
        self.unchecked_unless(cx.sockets(pod).is_some());
        Some(())
    }

    /// A pod that is asked for by its address: on the given port, else on those that it declares or listens on.
    fn direct(&mut self, target: &Named, port: Option<&str>) -> Option<()> {
        let (cx, client) = (self.cx, self.client);
        let Some(pod) = cx.get("Pod", &target.namespace, &target.name) else {
            let missing = references::missing(cx, &format!("{client} calls"), "Pod", &target.namespace, &target.name);
            return self.hop("endpoints", "path-endpoints", client, missing, String::new());
        };
        self.hop(
            "endpoints",
            "path-endpoints",
            pod,
            not_running(cx, pod),
            format!("{pod} has the address {}", text!(pod, Pod.status.pod_ip)),
        )?;
        let number = port.and_then(|port| port.parse::<i64>().ok());
        let is_asked =
            |one: &&v1::ContainerPort| port.is_none() || one.name.as_deref() == port || Some(one.container_port.into()) == number;
        let mut targets: Vec<(&str, i64)> = ports::declared(pod)
            .filter(is_asked)
            .map(|one| (ports::protocol(&one.protocol), i64::from(one.container_port)))
            .collect();
        let open = cx.sockets(pod).unwrap_or_default().iter().filter(|socket| !socket.address.is_loopback());
        match (number, port) {
            _ if !targets.is_empty() => {}
            (Some(number), _) => targets.push(("TCP", number)),
            (None, Some(name)) => {
                return self.hop("port", "path-port", pod, [problem!("{pod} has no port named {name}")], String::new());
            }
            (None, None) => targets.extend(open.map(|socket| (socket.protocol.as_str(), socket.port))),
        }
        if targets.is_empty() {
            self.path.hops.push(Hop { step: "port", passed: None, text: "no port is known; name one with --port".to_owned() });
            return Some(());
        }
        self.pod(None, pod, &targets)
    }
}

/// TCP and UDP may share a number.
fn numbers_of(targets: &[(&str, i64)]) -> std::collections::BTreeSet<i64> {
    targets.iter().map(|(_, port)| *port).collect()
}

fn not_running(cx: &Context, pod: &Object) -> Vec<Finding> {
    if pods::is_active(pod) && !text!(pod, Pod.status.pod_ip).is_empty() {
        return Vec::new();
    }
    let mut findings = cx.obstacles(pod);
    findings.extend(findings.is_empty().then(|| problem!("{pod} {}", state::of(cx, pod).text)));
    findings
}

/// Why a pod cannot resolve the names of Services.
pub fn dns(cx: &Context, client: &Object) -> Option<Finding> {
    let server = cx.get("Service", "kube-system", "kube-dns").map_or("", |service| text!(service, Service.spec.cluster_ip));
    let cannot = format!("{client} cannot resolve the names of Services");
    match text!(client, Pod.spec.dns_policy) {
        "Default" => Some(
            problem!("{cannot}: dnsPolicy Default uses the node's resolvers, not the cluster DNS")
                .remedy("set dnsPolicy: ClusterFirst"),
        ),
        "None" if !texts!(client, Pod.spec.dns_config.nameservers).contains(&server) => {
            let servers = listed(texts!(client, Pod.spec.dns_config.nameservers));
            Some(
                problem!("{cannot}: dnsPolicy None makes it ask the nameserver {servers}, not the cluster DNS")
                    .remedy("set dnsPolicy: ClusterFirst"),
            )
        }
        "ClusterFirst" if is_true!(client, Pod.spec.host_network) => Some(
            problem!("{cannot}: with hostNetwork, dnsPolicy ClusterFirst uses the node's resolvers, not the cluster DNS")
                .remedy("set dnsPolicy: ClusterFirstWithHostNet"),
        ),
        _ => policies::of_dns(cx, client).or_else(|| cluster_dns::hidden(cx)),
    }
}

fn none_on_node(cx: &Context, client: &Object, service: &Object) -> Option<Finding> {
    let node = client.node_name();
    let nodes: Vec<&str> = state::ready(cx, service).map(|one| text!(one.node_name)).collect();
    (text!(service, Service.spec.internal_traffic_policy) == "Local" && !nodes.contains(&node)).then(|| {
        problem!("{service} has internalTrafficPolicy Local and no ready endpoint on {node}, the node of {client}")
            .evidence([format!("its endpoints are on {}", listed(&nodes))])
            .remedy("set internalTrafficPolicy: Cluster")
            .remedy("run one of its pods on every node")
    })
}

/// Why a request to a Service does not arrive; empty if nothing is in its way.
pub fn obstacles(cx: &Context, request: &Request) -> Vec<Finding> {
    let mut walk = Walk { cx, client: request.client, path: Path::default() };
    walk.service(request);
    walk.path.findings
}

/// The same for a request to the address of a pod.
pub fn obstacles_to_pod(cx: &Context, client: &Object, server: &Object, port: i64) -> Vec<Finding> {
    let mut walk = Walk { cx, client, path: Path::default() };
    walk.pod(None, server, &[("TCP", port)]);
    walk.path.findings
}

/// The name and the port under which the client's spec mentions a Service, and a finding if that name means something else.
fn called(cx: &Context, client: &Object, target: &Named) -> (Option<addresses::Address>, Option<Finding>) {
    let mentions = client.containers().flat_map(|container| addresses::in_spec(cx, client, container));
    let mentions: Vec<_> = mentions.filter(|one| one.is_host && one.host.split('.').any(|label| label == target.name)).collect();
    let is_right = |one: &&addresses::Address| {
        let suffix = one.host.find(".svc").map_or("", |start| &one.host[start..]);
        addresses::service(cx, &one.host, client.namespace()) == Some((&target.namespace, &target.name))
            && cx.service_suffix().starts_with(suffix)
    };
    if let Some(right) = mentions.iter().filter(is_right).max_by_key(|one| one.port.is_some()) {
        return (Some(right.clone()), None);
    }
    let wrong = mentions.iter().find(|one| one.host.split('.').next() == Some(&target.name)).map(|one| {
        let (host, full) = (&one.host, format!("{}.{}", target.name, target.namespace));
        let means = match addresses::service(cx, host, client.namespace()) {
            Some((namespace, _)) if namespace != target.namespace => format!("which is looked up in namespace {namespace}"),
            _ => "which is not a name of the cluster DNS".to_owned(),
        };
        let cause = problem!(
            "{client} uses the name {host}, {means}; service {} is in namespace {}, so its name is {full}",
            target.name,
            target.namespace
        );
        let right = format!("{full}{}", cx.service_suffix());
        cause
            .command(super::repair::rewrite(cx, client, host, &right))
            .likely()
            .remedy(format!("use {full} or {full}{}", cx.service_suffix()))
    });
    (None, wrong)
}

/// The whole path from a pod, or from a pod of a workload, to a Service or a pod.
pub fn follow(cx: &Context, from: &Object, target: &Named, port: Option<&str>) -> Path {
    let candidates = pods::of(cx, from);
    let client = candidates.into_iter().max_by_key(|pod| (pods::is_active(pod), !text!(pod, Pod.status.pod_ip).is_empty()));
    let mut walk = Walk { cx, client: client.unwrap_or(from), path: Path::default() };
    let mut steps = || {
        let Some(client) = client else {
            return walk.hop("client", "path-client", from, [problem!("{from} has no pods")], String::new());
        };
        let place = format!("{client} has the address {} on {}", text!(client, Pod.status.pod_ip), client.node_name());
        walk.hop("client", "path-client", client, not_running(cx, client), place)?;
        if target.resource.id == "Pod" {
            return walk.direct(target, port);
        }
        let (mention, wrong) = called(cx, client, target);
        let short = if client.namespace() == target.namespace {
            target.name.clone()
        } else {
            format!("{}.{}", target.name, target.namespace)
        };
        let name = mention
            .as_ref()
            .map_or_else(|| format!("assuming that it uses the name {short}"), |one| format!("its spec mentions {}", one.host));
        walk.hop("name", "path-name", client, wrong, name)?;
        let port = port.map(str::to_owned).or_else(|| Some(mention?.port?.to_string()));
        walk.service(&Request { client, namespace: &target.namespace, service: &target.name, port })
    };
    steps();
    walk.path
}
