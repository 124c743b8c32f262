//! Routes of the Gateway API: what their conditions do not say.

use balsa_api::classes::GATEWAY_CONTROLLER;
use k8s_openapi::api::networking::v1::{IngressServiceBackend, ServiceBackendPort};

use super::ingress;
use crate::gateway::{RouteRule, Target};
use crate::object::Object;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::references;

const GROUP: &str = "gateway.networking.k8s.io";
pub const SERVED: &[&str] = &["HTTPRoute.gateway.networking.k8s.io", "GRPCRoute.gateway.networking.k8s.io"];
const NOT_SERVED: &[&str] =
    &["TCPRoute.gateway.networking.k8s.io", "UDPRoute.gateway.networking.k8s.io", "TLSRoute.gateway.networking.k8s.io"];

const ALL: &[&str] = &[SERVED[0], SERVED[1], NOT_SERVED[0], NOT_SERVED[1], NOT_SERVED[2]];

/// Runs before the generic rules, which would blame an operator for the missing status.
pub const UNSUPPORTED: Rule = rule("route-unsupported", NOT_SERVED, "", One(unsupported));

/// No controller writes the status of a route without a Gateway.
pub const PARENT: Rule = rule("route-parent", ALL, "Gateways", One(missing_parent));

/// These run after the generic rules: a route that is not accepted sends no requests.
pub const RULES: &[Rule] = &[
    rule("route-weights", SERVED, "weights", Many(weights)),
    rule("route-conflict", SERVED, "rules of older routes", One(conflict)),
    rule("route-shared-host", SERVED, "", One(ingress::shared_host)),
    rule("route-backend", SERVED, "backend Services with their pods", Many(backend)),
];

/// What can break a route and shows in no object.
pub fn not_checked(object: &Object) -> Option<String> {
    let gap = "whether the backends speak the proxy's protocol, HTTP/1 or h2c (no request is sent)";
    SERVED.contains(&object.kind()).then(|| gap.to_owned())
}

pub fn namespace<'a>(from: &'a Object, target: &'a Target) -> &'a str {
    target.namespace.as_deref().unwrap_or_else(|| from.namespace())
}

/// A Gateway or a ListenerSet.
fn parent<'c>(cx: &'c Context, from: &Object, target: &Target) -> Option<&'c Object> {
    let kind = cx.catalog.by_id(&format!("{}.{GROUP}", target.kind.as_deref().unwrap_or("Gateway")))?;
    cx.get(&kind.id, namespace(from, target), &target.name)
}

/// The first of a route's Gateways that Balsa serves.
fn built_in_gateway<'c>(cx: &'c Context, route: &Object) -> Option<&'c Object> {
    list!(route, Other.gateway.parent_refs).iter().find_map(|target| {
        let mut gateway = parent(cx, route, target)?;
        if let Some(of_listener_set) = get!(gateway, Other.gateway.parent_ref) {
            gateway = parent(cx, gateway, of_listener_set)?;
        }
        let class = cx.get(&format!("GatewayClass.{GROUP}"), "", text!(gateway, Other.gateway.gateway_class_name))?;
        (text!(class, Other.gateway.controller_name) == GATEWAY_CONTROLLER).then_some(gateway)
    })
}

/// Each rule with its name: `rule 1`.
fn rules(route: &Object) -> impl Iterator<Item = (String, &RouteRule)> {
    list!(route, Other.gateway.rules).iter().enumerate().map(|(index, rule)| (format!("rule {}", index + 1), rule))
}

fn used_backends(rule: &RouteRule) -> impl Iterator<Item = &Target> {
    rule.backend_refs.iter().filter(|one| one.weight != Some(0))
}

fn missing_parent(cx: &Context, route: &Object) -> Option<Finding> {
    let parents = list!(route, Other.gateway.parent_refs);
    let is_new = cx.seconds_since(route.created_us()) < 10;
    if parents.is_empty() && route.conditions().is_empty() {
        let finding =
            problem!("{} has no parentRefs, so no Gateway serves it", cx.it(route)).remedy("name a Gateway in parentRefs");
        return Some(finding.lowered(is_new, Severity::InProgress));
    }
    let is_served = parents.iter().any(|target| parent(cx, route, target).is_some());
    parents.iter().find_map(|target| {
        let kind = format!("{}.{GROUP}", target.kind.as_deref().unwrap_or("Gateway"));
        let user = format!("{} names in parentRefs", cx.it(route));
        let mut finding = references::missing(cx, &user, &kind, namespace(route, target), &target.name)?;
        if let Some(other) = cx.list(&kind, "").iter().find(|other| other.name() == target.name) {
            let remedy = format!(
                "add namespace: {} to the reference; the listener's allowedRoutes must admit this one",
                other.namespace()
            );
            finding.remedies.insert(0, remedy);
        }
        Some(finding.lowered(is_new, Severity::InProgress).lowered(is_served, Severity::Note))
    })
}

/// What mends a condition of the Gateway API, by its reason.
pub fn remedy(object: &Object, reason: &str) -> Option<&'static str> {
    (object.resource.group == GROUP).then_some(())?;
    Some(match reason {
        "BackendNotFound" => "create the Service, or correct its name and port in backendRefs",
        "RefNotPermitted" => "create a ReferenceGrant in the namespace of the object that is referred to",
        "InvalidKind" | "InvalidRouteKinds" => "correct the group and the kind of the reference",
        "NotAllowedByListeners" => "let the listener's allowedRoutes admit this namespace and kind, such as with from: All",
        "NoMatchingListenerHostname" => "give the route a hostname that the listener's hostname covers",
        "NoMatchingParent" => "correct sectionName or port in parentRefs: the Gateway has no such listener",
        "InvalidCertificateRef" => "create the listener's Secret with `kubectl create secret tls`",
        "UnsupportedValue" | "UnsupportedProtocol" | "IncompatibleFilters" => "remove or replace what the message names",
        _ => return None,
    })
}

fn unsupported(cx: &Context, route: &Object) -> Option<Finding> {
    let gateway = built_in_gateway(cx, route)?;
    let finding = problem!("{} names {gateway}, and Balsa's Gateways do not support {}s", cx.it(route), route.resource.kind);
    Some(finding.remedy("use a Service of type LoadBalancer, or a Gateway of another controller"))
}

fn weights(cx: &Context, route: &Object) -> Vec<Finding> {
    let unserved = rules(route).filter(|(_, rule)| !rule.backend_refs.is_empty() && used_backends(rule).next().is_none());
    let findings = unserved.map(|(name, _)| {
        problem!("all backends of {} have weight 0, so its requests fail", cx.its(route, &name))
            .part(name)
            .remedy("give a backend a weight above 0")
    });
    findings.collect()
}

fn shares_host(route: &Object, other: &Object) -> bool {
    let own = list!(route, Other.gateway.hostnames);
    let others = list!(other, Other.gateway.hostnames);
    own == others || own.iter().any(|host| others.contains(host))
}

fn shares_parent(route: &Object, other: &Object) -> bool {
    list!(route, Other.gateway.parent_refs).iter().any(|own| {
        list!(other, Other.gateway.parent_refs).iter().any(|one| {
            // Without a section and a port, a reference means all listeners.
            (&own.kind, namespace(route, own), &own.name) == (&one.kind, namespace(other, one), &one.name)
                && own.section_name.as_ref().zip(one.section_name.as_ref()).is_none_or(|(a, b)| a == b)
                && own.port.zip(one.port).is_none_or(|(a, b)| a == b)
        })
    })
}

fn conflict(cx: &Context, route: &Object) -> Option<Finding> {
    let rivals = cx.list(route.kind(), "").iter().filter(|other| shares_host(route, other) && shares_parent(route, other));
    rivals.filter(|other| ingress::is_older(other, route) && other.has_condition("Accepted")).find_map(|other| {
        let (name, _) = rules(route).find(|(_, own)| rules(other).any(|(_, rule)| own.shares_match(rule)))?;
        let finding = note!(
            "the older {} has the same parent, host and match as {}, and gets those requests",
            other.reference(),
            cx.its(route, &name)
        );
        Some(finding.part("conflict").remedy("change the host or the match, or delete one of the two"))
    })
}

fn backend(cx: &Context, route: &Object) -> Vec<Finding> {
    let is_built_in = built_in_gateway(cx, route).is_some();
    let mut found = Vec::new();
    for (name, rule) in rules(route) {
        for target in used_backends(rule).filter(|one| one.group.is_empty() && matches!(text!(one.kind), "" | "Service")) {
            let port = Some(ServiceBackendPort { name: None, number: target.port });
            let backend = IngressServiceBackend { name: target.name.clone(), port };
            found.extend(ingress::of_backend(cx, &cx.its(route, &name), namespace(route, target), &backend, is_built_in));
        }
    }
    found
}
