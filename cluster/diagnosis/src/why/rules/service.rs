//! Services.

use k8s_openapi::api::core::v1;

use crate::content::Content;
use crate::facts::{has_labels, template_labels};
use crate::object::{Labels, Object};
use crate::why::container::Container;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::state;
use crate::why::traffic::tolerates_failures;
use crate::why::{addresses, callers, change, pods, policies, ports, references};
use crate::words::{labels, listed, message, similar};

const SERVICE: &[&str] = &["Service"];

pub const RULES: &[Rule] = &[
    rule("external-name", SERVICE, "", Many(external_name)),
    rule("manual-endpoints", SERVICE, "", One(manual_endpoints)),
    rule("workload-without-pods", SERVICE, "", Many(workload_without_pods)),
    rule("selector", SERVICE, "selector", One(selector)),
    rule("target-port", SERVICE, "target ports against listening sockets", Many(target_port)),
    rule("port-denied", SERVICE, "whether policies admit any client", Many(port_denied)),
    rule("load-balancer", SERVICE, "", One(load_balancer)),
    rule("service-pods", SERVICE, "its pods", Many(service_pods)),
    rule("mixed-workloads", SERVICE, "", One(mixed_workloads)),
    rule("local-traffic", SERVICE, "", One(local_traffic)),
    rule("endpoints-lag", SERVICE, "", One(endpoints_lag)),
];

/// Seconds within which the objects of one `kubectl apply` are created and reconciled.
const NEW: i64 = 10;

fn is_new(cx: &Context, service: &Object) -> bool {
    cx.seconds_since(service.created_us()) < NEW
}

fn selector_of(service: &Object) -> Option<&Labels> {
    get!(service, Service.spec.selector).filter(|own| !own.is_empty() && text!(service, Service.spec.type_) != "ExternalName")
}

fn external_name(cx: &Context, service: &Object) -> Vec<Finding> {
    let host = text!(service, Service.spec.external_name);
    let its = cx.its(service, &format!("externalName {host}"));
    if host.parse::<std::net::IpAddr>().is_ok() {
        let finding = problem!("{its} is an IP address, and DNS treats it as a host name, which does not resolve");
        // The proxy connects to the address without asking DNS.
        let is_proxied = crate::why::callers::first(cx, service, None).is_some_and(|caller| caller.kind() == "Ingress");
        let finding = if is_proxied {
            note!("{its} is an IP address: its Ingress reaches that, but for pods it does not resolve")
        } else {
            finding
        };
        return vec![finding.remedy("use a Service without a selector, and an EndpointSlice with that address")];
    }
    let Some((namespace, name)) = addresses::service(cx, host, service.namespace()).filter(|_| !host.is_empty()) else {
        return Vec::new();
    };
    let suffix = cx.service_suffix();
    match cx.get("Service", namespace, name) {
        Some(_) if !host.trim_end_matches('.').ends_with(&suffix) => {
            let finding = if host.trim_end_matches('.').contains(".svc.") {
                problem!("{its} does not end in {suffix}, as the names of this cluster's Services do")
            } else {
                problem!("{its} is not fully qualified, and the search domains do not apply to an alias")
            };
            vec![finding.remedy(format!("use {name}.{namespace}{suffix}"))]
        }
        Some(target) => cx.findings(target),
        None if host.contains(".svc") => {
            Vec::from_iter(references::missing(cx, &format!("{its} means"), "Service", namespace, name))
        }
        None => Vec::new(),
    }
}

fn manual_endpoints(cx: &Context, service: &Object) -> Option<Finding> {
    let is_manual = selector_of(service).is_none()
        && text!(service, Service.spec.type_) != "ExternalName"
        && !state::is_built_in_dns(service);
    let (slices, it) = (is_manual.then(|| state::slices(cx, service))?, cx.it(service));
    if slices.iter().all(|slice| list!(slice, EndpointSlice.endpoints).is_empty()) {
        if (service.namespace(), service.name()) == ("default", "kubernetes") {
            return Some(note!("no API server advertises an address for {it}, as in `balsa dev`").explaining());
        }
        let is_orphan = |one: &&Object| cx.get("Service", one.namespace(), one.name()).is_none();
        let meant = similar(service.name(), cx.list("Endpoints", service.namespace()).iter().filter(is_orphan).map(Object::name));
        let hint = meant.map(|name| format!("; the Endpoints object {name} has a different name")).unwrap_or_default();
        let finding = problem!("{it} has no selector, and no EndpointSlice or Endpoints object gives it addresses{hint}")
            .remedy("add spec.selector")
            .remedy(format!("create an EndpointSlice with the label kubernetes.io/service-name={}", service.name()));
        return Some(finding.lowered(is_new(cx, service), Severity::InProgress));
    }
    let names: Vec<&str> =
        slices.iter().flat_map(|slice| list!(slice, EndpointSlice.ports)).map(|port| text!(port.name)).collect();
    let port = list!(service, Service.spec.ports).iter().find(|port| !names.contains(&text!(port.name)))?;
    let shown = |name: &str| if name.is_empty() { "unnamed".to_owned() } else { format!("named {name}") };
    let (own, theirs) = (shown(text!(port.name)), listed(names.iter().map(|name| shown(name))));
    let finding = problem!(
        "{} is {own}, while the port of its EndpointSlice is {theirs}; ports are matched by name",
        cx.its(service, &format!("port {}", port.port))
    );
    Some(finding.remedy("give both ports the same name"))
}

/// The selector is right, and its workload has no pods.
fn workload_without_pods(cx: &Context, service: &Object) -> Vec<Finding> {
    let Some(selector) = selector_of(service).filter(|_| pods::behind(cx, service).is_empty()) else { return Vec::new() };
    let workloads = cx.with_template(service.namespace(), selector).into_iter().filter(|one| cx.workload(one).uid() == one.uid());
    let of_workload = |workload: &Object| {
        let mut found = cx.obstacles(workload);
        if found.is_empty() {
            let change = change::of_field(cx, workload, path!(Deployment.spec.replicas), |_| true)
                .filter(|_| workload.replicas() == Some(0));
            let idle = note!("{} selects the pods of {workload}, which {}", cx.it(service), state::of(cx, workload).text);
            let mut idle = idle.since(change).explaining();
            if workload.replicas() == Some(0)
                && let Some(caller) = callers::first(cx, service, None)
                && !pods::of(cx, caller)
                    .iter()
                    .take(1)
                    .flat_map(|pod| Container::all(cx, pod))
                    .any(|one| tolerates_failures(&one))
            {
                idle.cause += &format!(", although {caller} is configured to call it");
                idle.severity = Severity::Problem;
            }
            found.push(idle);
        }
        found
    };
    let found: Vec<Finding> = workloads.flat_map(of_workload).collect();
    let ended = cx.labelled("Pod", service.namespace(), selector);
    if found.is_empty() { pods::findings(cx, &ended) } else { found }
}

fn selector(cx: &Context, service: &Object) -> Option<Finding> {
    let selector = selector_of(service).filter(|_| pods::behind(cx, service).is_empty())?;
    let namespace = service.namespace();
    // A workload that has the labels in its template has been dealt with.
    cx.with_template(namespace, selector).is_empty().then_some(())?;
    let workload =
        ["Deployment", "StatefulSet", "DaemonSet"].iter().flat_map(|kind| cx.labelled(kind, namespace, selector)).next();
    let nearest = pods::nearest(cx, namespace, selector);
    let elsewhere = || cx.labelled("Pod", "", selector).into_iter().find(|pod| pods::is_active(pod));
    let (hint, remedy) = match (workload, nearest) {
        (Some(workload), _) => {
            let own = labels(template_labels(workload));
            (
                format!("; {workload} has these labels itself, and its pod template has {own}"),
                "select the labels of the pod template".to_owned(),
            )
        }
        (None, Some(pod)) => (
            format!("; {pod} has {}", pods::own_labels(pod)),
            format!("change the selector to match {pod}, or change the pod's labels"),
        ),
        (None, None) => match elsewhere() {
            Some(other) => (
                format!(
                    " in namespace {namespace}; there are such pods in namespace {}, and a Service selects only in its own",
                    other.namespace()
                ),
                format!("create the Service in namespace {}", other.namespace()),
            ),
            None => (String::new(), "create the pods, or correct the selector".to_owned()),
        },
    };
    let matched =
        |old: &Content| get!(old, Service.spec.selector).is_some_and(|old| !cx.labelled("Pod", namespace, old).is_empty());
    let had_labels = |old: &Content| has_labels(map!(old, metadata.labels), selector);
    let relabelled = || change::of_field(cx, nearest?, path!(Pod.metadata.labels), had_labels);
    let change = change::of_field(cx, service, path!(Service.spec.selector), matched).or_else(relabelled);
    if change.is_none() && workload.is_none() && nearest.is_some_and(|pod| is_for_other_role(cx, service, pod)) {
        let its = cx.its(service, &format!("selector {}", labels(selector)));
        return Some(unless_called(cx, service, None, problem!("no pod matches {its}{hint}").explaining()));
    }
    let finding = problem!("no pod matches {}{hint}", cx.its(service, &format!("selector {}", labels(selector)))).remedy(remedy);
    Some(finding.since(change).lowered(is_new(cx, service) && nearest.is_none(), Severity::InProgress))
}

/// Whether another Service selects this pod by the same keys, as with `role=primary` beside `role=replica`. A typo is no role.
fn is_for_other_role(cx: &Context, service: &Object, pod: &Object) -> bool {
    let selector = map!(service, Service.spec.selector);
    let differing = Vec::from_iter(selector.iter().filter(|(key, value)| pod.labels().get(*key) != Some(*value)));
    let [(key, value)] = differing[..] else { return false };
    // These tell applications apart, and a missing application is a problem.
    let is_name = ["app", "name", "component", "service", "tier", "instance", "run"].iter().any(|word| key.ends_with(word));
    let is_typo = similar(value, pod.labels().get(key).map(String::as_str)).is_some();
    let mut others = cx.list("Service", service.namespace()).iter().filter_map(selector_of);
    selector.len() > 1 && !is_name && !is_typo && others.any(|other| other.contains_key(key) && has_labels(pod.labels(), other))
}

fn unless_called(cx: &Context, service: &Object, port: Option<&v1::ServicePort>, finding: Finding) -> Finding {
    match callers::first(cx, service, port) {
        Some(caller) => finding.evidence([format!("{caller} is configured to call it")]),
        None => Finding { is_unused: true, command: None, ..finding.severity(Severity::Note) },
    }
}

/// Whether a closed port looks like a feature that is switched off, and not like a mistake.
fn is_spare(cx: &Context, service: &Object, port: &v1::ServicePort, pod: &Object) -> bool {
    let Some(sockets) = cx.sockets(pod) else { return false };
    let all = list!(service, Service.spec.ports);
    let target = ports::target(port, pod);
    if sockets.iter().any(|socket| Some(socket.port) == target) {
        return false;
    }
    // A StatefulSet's Service often has a port only because the API used to require one.
    if service.is_headless() && sockets.is_empty() {
        return true;
    }
    let is_declared = ports::declared(pod).any(|one| Some(i64::from(one.container_port)) == target);
    // A socket to which no port leads is probably the one that was meant.
    let mut public = sockets.iter().filter(|one| !one.address.is_loopback() && one.protocol == ports::protocol(&port.protocol));
    let is_all_exposed = public.all(|socket| all.iter().any(|other| ports::target(other, pod) == Some(socket.port)));
    (is_declared || is_all_exposed) && all.iter().any(|other| ports::is_open(cx, service, other, pod))
}

fn target_port(cx: &Context, service: &Object) -> Vec<Finding> {
    let of_port = |port: &v1::ServicePort| {
        let finding = ports::of_service(cx, service, port)?;
        let may_be_unused = ports::sample(cx, service).iter().all(|pod| is_spare(cx, service, port, pod));
        Some(if may_be_unused { unless_called(cx, service, Some(port), finding) } else { finding })
    };
    list!(service, Service.spec.ports).iter().filter_map(of_port).collect()
}

fn port_denied(cx: &Context, service: &Object) -> Vec<Finding> {
    let Some(pod) = ports::sample(cx, service).into_iter().next() else { return Vec::new() };
    let isolating = policies::isolating(cx, pod, "Ingress");
    let targets = list!(service, Service.spec.ports).iter().filter_map(|port| Some((port, ports::target(port, pod)?)));
    let (open, denied): (Vec<_>, Vec<_>) =
        targets.partition(|(port, target)| policies::admits_anyone(&isolating, pod, ports::protocol(&port.protocol), *target));
    let summary = policies::summary(&isolating, "Ingress");
    let finding = |(port, target): (&v1::ServicePort, i64)| {
        problem!("no client may connect to {} on {pod}: {summary}", cx.its(service, &format!("targetPort {target}")))
            .remedy(format!("add an ingress rule for port {target}; policies see the pod's port, not the Service's"))
            .since(change::of_policies(cx, &isolating))
            .part(ports::part(port))
            .lowered(!open.is_empty() && callers::first(cx, service, Some(port)).is_none(), Severity::Note)
    };
    denied.into_iter().map(finding).collect()
}

fn load_balancer(cx: &Context, service: &Object) -> Option<Finding> {
    (text!(service, Service.spec.type_) == "LoadBalancer" && list!(service, Service.status.load_balancer.ingress).is_empty())
        .then_some(())?;
    let pending = format!("{} is pending", cx.its(service, "external IP"));
    let finding = match (get!(service, Service.spec.load_balancer_class), cx.event(service, "SyncLoadBalancerFailed")) {
        (Some(class), _) => problem!("{pending}: no controller has handled its loadBalancerClass {class}")
            .remedy("remove the class to use the built-in load balancer"),
        (None, Some(event)) => problem!("{pending}: {}", message(text!(event.message))).remedy("fix the error above"),
        (None, None) => {
            problem!("{pending}: no load balancer has given it an address").remedy("check the controllers with `balsa status`")
        }
    };
    Some(finding.part("address").lowered(is_new(cx, service), Severity::InProgress))
}

fn service_pods(cx: &Context, service: &Object) -> Vec<Finding> {
    pods::findings(cx, &pods::behind(cx, service))
}

fn mixed_workloads(cx: &Context, service: &Object) -> Option<Finding> {
    let workloads: std::collections::BTreeSet<String> = ports::sample(cx, service)
        .into_iter()
        .map(|pod| cx.workload(pod))
        .filter(|one| one.kind() != "Pod")
        .map(ToString::to_string)
        .collect();
    (workloads.len() > 1 && cx.is_thorough()).then(|| {
        note!(
            "{} matches the pods of {}, so requests go to all of them",
            cx.its(service, &format!("selector {}", labels(map!(service, Service.spec.selector)))),
            listed(workloads)
        )
        .remedy("add a label to the selector that only one of them has")
    })
}

fn local_traffic(cx: &Context, service: &Object) -> Option<Finding> {
    let spec = get!(service, Service.spec)?;
    let field = match (text!(spec.internal_traffic_policy), text!(spec.external_traffic_policy)) {
        ("Local", _) => "internalTrafficPolicy",
        (_, "Local") if text!(spec.type_) == "NodePort" => "externalTrafficPolicy",
        _ => return None,
    };
    let ready: Vec<&Object> = pods::behind(cx, service).into_iter().filter(|pod| pod.is_ready()).collect();
    let without: Vec<&str> =
        cx.list("Node", "").iter().map(Object::name).filter(|node| ready.iter().all(|pod| pod.node_name() != *node)).collect();
    (!ready.is_empty() && !without.is_empty()).then(|| {
        note!("{} is Local, so traffic is dropped on {}, where it has no ready pod", cx.its(service, field), listed(without))
            .remedy(format!("set {field}: Cluster, or run a pod on every node"))
    })
}

fn endpoints_lag(cx: &Context, service: &Object) -> Option<Finding> {
    let ready = pods::behind(cx, service).into_iter().filter(|pod| pod.is_ready());
    let since = ready.filter_map(|pod| pod.condition("Ready").changed_us).min()?.max(service.created_us());
    (state::ready_endpoints(cx, service) == 0).then_some(())?;
    let lagging = (cx.seconds_since(since) < NEW).then(|| in_progress!("{} are being updated", cx.its(service, "endpoints")));
    lagging.or_else(|| crate::why::control_plane::leaderless(cx, "kube-controller-manager", "controller manager"))
}
