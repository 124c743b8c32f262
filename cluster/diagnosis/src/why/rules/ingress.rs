//! Ingresses.

use balsa_api::classes;
use balsa_api::ingress::{Claim, DOOR_ALIAS, allows_external_port, hosts, shared_hosts};
use k8s_openapi::api::core::v1;
use k8s_openapi::api::networking::v1::{HTTPIngressPath, IngressServiceBackend};

use crate::facts::event_time;
use crate::object::Object;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::traffic::PROXY;
use crate::why::{addresses, policies, ports, references, state};
use crate::words::{listed, message};

const INGRESS: &[&str] = &["Ingress"];

pub const RULES: &[Rule] = &[
    rule("ingress-class", INGRESS, "class", One(class)),
    rule("ingress-certificate", INGRESS, "TLS Secrets", Many(certificate)),
    rule("ingress-conflict", INGRESS, "rules of other Ingresses", One(conflict)),
    rule("ingress-shared-host", INGRESS, "", One(shared_host)),
    rule("ingress-backend", INGRESS, "backend Services with their pods", Many(backend)),
    rule("ingress-ignored", INGRESS, "", One(ignored)),
    rule("ingress-address", INGRESS, "", Many(address)),
];

/// Seconds within which a controller gives an Ingress its address.
const USUAL: i64 = 60;

fn class_name(ingress: &Object) -> Option<&str> {
    classes::named_by(get!(ingress, Ingress)?)
}

fn class_of<'c>(cx: &'c Context, ingress: &Object) -> Option<&'c Object> {
    let applies = |class| classes::applies(class, class_name(ingress));
    cx.list("IngressClass", "").iter().find(|class| get!(class, IngressClass).is_some_and(applies))
}

fn is_built_in(cx: &Context, ingress: &Object) -> bool {
    class_of(cx, ingress).is_some_and(|class| text!(class, IngressClass.spec.controller) == classes::INGRESS_CONTROLLER)
}

fn class(cx: &Context, ingress: &Object) -> Option<Finding> {
    (list!(ingress, Ingress.status.load_balancer.ingress).is_empty() && !is_built_in(cx, ingress)).then_some(())?;
    let it = cx.it(ingress);
    let finding = match (class_of(cx, ingress), class_name(ingress)) {
        // Some controllers serve an Ingress without writing its status.
        (Some(class), _) => problem!(
            "the controller {} of {class} has not assigned an address to {it}",
            text!(class, IngressClass.spec.controller)
        )
        .likely()
        .remedy("check that this controller is installed and running")
        .lowered(cx.seconds_since(ingress.created_us()) < USUAL, Severity::InProgress),
        (None, Some(name)) => {
            references::missing(cx, &format!("no controller serves {it}, because it names"), "IngressClass", "", name)?
        }
        (None, None) => {
            problem!("no controller serves {it}, because it has no ingressClassName and there is no default IngressClass")
        }
    };
    let others = listed(cx.list("IngressClass", "").iter().map(Object::name).filter(|name| Some(*name) != class_name(ingress)));
    Some(
        if others.is_empty() { finding } else { finding.remedy(format!("set ingressClassName to an existing class ({others})")) }
            .part("class"),
    )
}

fn certificate(cx: &Context, ingress: &Object) -> Vec<Finding> {
    let user = format!("{} is in", cx.its(ingress, "TLS certificate"));
    let of_secret = |name: &str| {
        let config = references::Config { kind: "Secret", name, keys: vec!["tls.crt", "tls.key"], is_optional: false };
        let missing = references::missing(cx, &user, "Secret", ingress.namespace(), name);
        let finding =
            missing.or_else(|| references::unresolved(cx, &cx.its(ingress, "TLS section"), ingress.namespace(), &config));
        let finding = finding.or_else(|| {
            let written = state::last_write(cx.get("Secret", ingress.namespace(), name)?).max(state::last_write(ingress));
            let event = cx
                .event(ingress, "InvalidCertificate")
                .filter(|event| event_time(event) > written && text!(event.message).contains(name))?;
            Some(
                problem!("{} is not used: {}", cx.its(ingress, "TLS certificate"), message(text!(event.message)))
                    .remedy("recreate the Secret with `kubectl create secret tls`"),
            )
        })?;
        // A controller such as cert-manager may be issuing it.
        let is_issued = map!(ingress, metadata.annotations).keys().any(|key| key.starts_with("cert-manager.io/"));
        Some(finding.part("tls").lowered(is_issued && cx.seconds_since(ingress.created_us()) < USUAL, Severity::InProgress))
    };
    list!(ingress, Ingress.spec.tls).iter().filter_map(|tls| of_secret(get!(tls.secret_name)?)).collect()
}

/// Host and path of each rule, with its backend.
fn routes(ingress: &Object) -> impl Iterator<Item = (String, &HTTPIngressPath)> {
    let paths =
        list!(ingress, Ingress.spec.rules).iter().flat_map(|rule| list!(rule.http.paths).iter().map(move |path| (rule, path)));
    paths.map(|(rule, path)| (format!("{}{}", text!(rule.host), text!(path.path)), path))
}

/// The order in which conflicts are decided.
pub fn is_older(one: &Object, other: &Object) -> bool {
    (one.created_us(), one.reference()) < (other.created_us(), other.reference())
}

/// The controller's Event says that there is a conflict; the objects say whether it still exists.
fn conflict(cx: &Context, ingress: &Object) -> Option<Finding> {
    cx.event(ingress, "DuplicateRule")?;
    let older =
        cx.list("Ingress", "").iter().filter(|other| is_older(other, ingress) && class_name(other) == class_name(ingress));
    older.flat_map(|other| routes(other).map(move |route| (other, route))).find_map(|(other, (place, path))| {
        routes(ingress).find(|(own, own_path)| {
            own.trim_end_matches('/') == place.trim_end_matches('/')
                && (own_path.path_type == "Exact") == (path.path_type == "Exact")
        })?;
        let finding = problem!(
            "{} is ignored, because the older {} has the same host and path",
            cx.its(ingress, &format!("rule for {place}")),
            other.reference()
        );
        Some(finding.part("conflict").remedy("change the host or the path, or delete one of the two"))
    })
}

/// For an Ingress or a route. The Event says that a host was shared; the objects say whether it still is.
pub fn shared_host(cx: &Context, object: &Object) -> Option<Finding> {
    cx.event(object, "SharedHost")?;
    let mut claims = Vec::new();
    for owner in cx.list("Ingress", "").iter().filter(|ingress| is_built_in(cx, ingress)) {
        let own = get!(owner, Ingress).into_iter().flat_map(hosts);
        claims.extend(own.map(|host| Claim { owner, namespace: owner.namespace(), host, is_route: false }));
    }
    for owner in super::route::SERVED.iter().flat_map(|kind| cx.list(kind, "")) {
        let own = list!(owner, Other.gateway.hostnames).iter();
        claims.extend(own.map(|host| Claim { owner, namespace: owner.namespace(), host, is_route: true }));
    }
    let (own, other) = shared_hosts(&claims).into_iter().find(|(own, _)| own.owner.reference() == object.reference())?;
    let finding = note!(
        "{} is shared with {}, which gets the requests for which its rule is more specific",
        cx.its(object, &format!("host {}", own.host)),
        other.owner.reference()
    );
    Some(finding.part("host").remedy("if that is not intended, give each namespace hosts of its own"))
}

fn backend(cx: &Context, ingress: &Object) -> Vec<Finding> {
    let rules = routes(ingress).map(|(place, path)| (format!("rule for {place}"), get!(path.backend.service)));
    let all = rules.chain([("default backend".to_owned(), get!(ingress, Ingress.spec.default_backend.service))]);
    let is_built_in = is_built_in(cx, ingress);
    let mut found = Vec::new();
    for (rule, backend) in all {
        let Some(backend) = backend else { continue };
        let rule = cx.its(ingress, &rule);
        let service = cx.get("Service", ingress.namespace(), &backend.name);
        match service.filter(|_| is_built_in).and_then(|service| leads_back(cx, &rule, service)) {
            Some(finding) => found.push(finding.part(&backend.name)),
            None => found.extend(of_backend(cx, &rule, ingress.namespace(), backend, is_built_in)),
        }
    }
    found
}

/// A request keeps its host, so it meets the same rule again. Not for routes: their filters can change the host.
fn leads_back(cx: &Context, rule: &str, service: &Object) -> Option<Finding> {
    (text!(service, Service.spec.type_) == "ExternalName").then_some(())?;
    let target = text!(service, Service.spec.external_name).trim_end_matches('.');
    let mut all_hosts = cx.list("Ingress", "").iter().filter_map(|ingress| get!(ingress, Ingress)).flat_map(hosts);
    // Whether another host of an Ingress resolves to the door depends on the outside's DNS.
    let is_door = target == DOOR_ALIAS || target.ends_with(".localhost") && all_hosts.any(|host| host == target);
    let is_proxy = addresses::service(cx, target, service.namespace()) == Some(("kube-system", PROXY));
    if !is_door && !is_proxy {
        return None;
    }
    let finding = problem!("{rule} sends requests to {service}, whose externalName {target} leads back to the proxy");
    Some(finding.remedy("name the Service of the application: the proxy ends a loop with 508"))
}

/// What the built-in proxy meets at a port of an ExternalName. `None` if the Service's own findings apply.
fn of_external_name(cx: &Context, sends: &str, service: &Object, port: i32) -> Option<Vec<Finding>> {
    let host = text!(service, Service.spec.external_name);
    if !allows_external_port(port) {
        let finding = problem!("{sends} port {port} of {service}, a port that the proxy refuses for an ExternalName");
        return Some(vec![finding.remedy("the control plane or nodes use it: name the Service behind it, or another port")]);
    }
    let is_address = host.parse::<std::net::IpAddr>().is_ok();
    let target =
        addresses::service(cx, host, service.namespace()).and_then(|(namespace, name)| cx.get("Service", namespace, name));
    // Only a cluster IP is limited to the ports of its Service.
    let limits = |target: &&Object| !target.is_headless() && text!(target, Service.spec.type_) != "ExternalName";
    if let Some(target) = target.filter(|_| is_address || host.contains(".svc")).filter(limits) {
        let all = list!(target, Service.spec.ports);
        if all.iter().all(|own| own.port != port) {
            let numbers = listed(all.iter().map(|own| own.port.to_string()));
            let finding =
                problem!("{sends} port {port} of {service}, an alias for {}, which has only port {numbers}", target.reference());
            return Some(vec![finding.remedy("an alias does not change the port: use one of these")]);
        }
    }
    // Unlike a pod, the proxy connects to an address without asking DNS.
    is_address.then(|| target.map(|target| cx.findings(target)).unwrap_or_default())
}

/// Why the requests of a rule of an Ingress or a route do not reach a backend. Policies are checked only for the built-in proxy.
pub fn of_backend(cx: &Context, rule: &str, namespace: &str, backend: &IngressServiceBackend, is_built_in: bool) -> Vec<Finding> {
    let name = backend.name.as_str();
    let sends = format!("{rule} sends requests to");
    let Some(service) = cx.get("Service", namespace, name) else {
        return Vec::from_iter(references::missing(cx, &sends, "Service", namespace, name).map(|finding| finding.part(name)));
    };
    let all = list!(service, Service.spec.ports);
    let port_name = get!(backend.port.name);
    let number = number!(backend.port.number);
    let port = all
        .iter()
        .find(|port| if port_name.is_some() { port.name.as_ref() == port_name } else { i64::from(port.port) == number });
    let reached = port.map_or_else(|| get!(backend.port.number).copied(), |port| Some(port.port));
    if let Some(reached) = reached
        && is_built_in
        && text!(service, Service.spec.type_) == "ExternalName"
        && let Some(found) = of_external_name(cx, &sends, service, reached)
    {
        return found.into_iter().map(|finding| finding.part(name)).collect();
    }
    let Some(port) = port else {
        let named =
            |one: &v1::ServicePort| get!(one.name).map_or_else(|| one.port.to_string(), |name| format!("{} ({name})", one.port));
        let wanted = port_name.cloned().unwrap_or_else(|| number.to_string());
        let finding = problem!("{sends} port {wanted} of {service}, which has only port {}", listed(all.iter().map(named)));
        let finding = finding.part(name).remedy("name the Service's port, not the container's");
        return if text!(service, Service.spec.type_) == "ExternalName" { cx.findings(service) } else { vec![finding] };
    };
    let proxies = if is_built_in { crate::why::traffic::proxies(cx) } else { Vec::new() };
    let blocked = proxies
        .first()
        .zip(ports::sample(cx, service).first())
        .and_then(|(proxy, pod)| policies::between(cx, proxy, pod, ports::protocol(&port.protocol), ports::target(port, pod)?));
    let mut found = ports::findings_for(cx, service, Some(port));
    found.extend(blocked.filter(|_| found.iter().all(|finding| finding.severity != Severity::Problem)));
    found.into_iter().map(|finding| Finding { explains_state: false, ..finding }).collect()
}

/// What the controller said that it ignores, since the last change.
fn ignored(cx: &Context, ingress: &Object) -> Option<Finding> {
    let changed = state::last_write(ingress);
    let is_checked = |event: &v1::Event| {
        matches!(
            text!(event.reason),
            "IngressClassNotFound" | "DuplicateRule" | "BackendNotFound" | "InvalidCertificate" | "SharedHost"
        )
    };
    let event = cx
        .events(ingress)
        .into_iter()
        .find(|event| text!(event.type_) == "Warning" && event_time(event) >= changed && !is_checked(event))?;
    Some(note!("{} warned {} ago: {}", cx.its(ingress, "controller"), cx.age(event_time(event)), message(text!(event.message))))
}

fn address(cx: &Context, ingress: &Object) -> Vec<Finding> {
    if !list!(ingress, Ingress.status.load_balancer.ingress).is_empty() || !is_built_in(cx, ingress) {
        return Vec::new();
    }
    let mut found = cx.get("Service", "kube-system", PROXY).map(|proxy| cx.obstacles(proxy)).unwrap_or_default();
    let is_new = cx.seconds_since(ingress.created_us()) < USUAL;
    found.extend((found.is_empty() && is_new).then(|| in_progress!("{} is starting", cx.its(ingress, "proxy"))));
    found
}
