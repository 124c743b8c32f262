//! The status codes with which the built-in proxy has answered the requests of an Ingress or a route.

use std::collections::BTreeMap;

use balsa_api::ingress::hosts;
use balsa_outcomes::Request;
use k8s_openapi::api::core::v1::ServicePort;

use super::route;
use crate::facts::Facts;
use crate::log;
use crate::object::Object;
use crate::why::container::Container;
use crate::why::engine::{Check, Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::ports;
use crate::why::traffic::series::Series;
use crate::why::traffic::serving::{count, proxied};
use crate::words::{counted, listed, scalar, similar};

const KINDS: &[&str] = &["Ingress", "HTTPRoute.gateway.networking.k8s.io"];

pub const RULES: &[Rule] = &[
    rule("requests-fail", KINDS, "the proxy's status codes", Check::Many(requests_fail)),
    rule("requests-unrouted", KINDS, "", Check::One(unrouted)),
];

/// The requests of one rule to one backend.
pub struct Route<'c> {
    pub path: &'c str,
    pub service: &'c Object,
    pub all: Series,
    /// With only the errors of the server as failures.
    served: Series,
    /// The counts of the failures. A loop of redirects has the status of its redirect.
    statuses: BTreeMap<u16, u64>,
}

impl Route<'_> {
    /// A client's error now and then is usual, a server's is not. A login that is asked for each time may be intended.
    pub fn keeps_failing(&self, facts: &Facts) -> bool {
        self.all.always_fails(facts.now_us()) && self.status() != 401 && (self.all.succeeded.is_empty() || self.status() != 404)
            || self.served.keeps_failing(facts.now_us())
    }

    /// The most frequent failure.
    fn status(&self) -> u16 {
        self.statuses.iter().max_by_key(|(_, count)| **count).map_or(0, |(status, _)| *status)
    }

    /// `3 of 40 requests to OWNER for /api got 404`
    pub fn summary(&self, owner: &str) -> String {
        let failed = self.all.failed.count();
        let requests = counted(failed + self.all.succeeded.count(), "request");
        let place = format!("{requests} to {owner} for {}", if self.path.is_empty() { "/" } else { self.path });
        match failed {
            0 => format!("{place} succeeded"),
            _ if self.all.succeeded.is_empty() => format!("all {place} got {}", listed(self.statuses.keys())),
            _ => format!("{failed} of {place} got {}", listed(self.statuses.keys())),
        }
    }
}

/// The Ingresses and routes of a namespace; with an empty one, of the cluster.
pub fn objects<'f>(facts: &'f Facts, namespace: &str) -> Vec<&'f Object> {
    KINDS.iter().filter(|kind| facts.catalog.by_id(kind).is_some()).flat_map(|kind| facts.list(kind, namespace)).collect()
}

fn own_hosts(object: &Object) -> Vec<&str> {
    let of_route = list!(object, Other.gateway.hostnames).iter().map(String::as_str);
    get!(object, Ingress).into_iter().flat_map(hosts).chain(of_route).collect()
}

fn covers(pattern: &str, host: &str) -> bool {
    pattern.strip_prefix('*').map_or(pattern == host, |suffix| host.ends_with(suffix))
}

/// The path and the type of each rule of an Ingress for a host.
fn paths_of<'o>(object: &'o Object, host: &str) -> impl Iterator<Item = (&'o str, &'o str)> {
    let rules = list!(object, Ingress.spec.rules).iter().filter(|rule| rule.host.as_ref().is_none_or(|own| covers(own, host)));
    let paths = rules.flat_map(|rule| list!(rule.http.paths));
    paths.map(|path| (text!(path.path), path.path_type.as_str()))
}

pub fn backends<'c>(cx: &'c Context, object: &Object) -> Vec<&'c Object> {
    let paths = list!(object, Ingress.spec.rules).iter().flat_map(|rule| list!(rule.http.paths));
    let of_ingress =
        paths.filter_map(|path| get!(path.backend.service)).chain(get!(object, Ingress.spec.default_backend.service));
    let of_ingress = of_ingress.filter_map(|backend| cx.get("Service", object.namespace(), &backend.name));
    let of_route = list!(object, Other.gateway.rules).iter().flat_map(|rule| &rule.backend_refs);
    of_ingress.chain(of_route.filter_map(|target| cx.get("Service", route::namespace(object, target), &target.name))).collect()
}

/// The rules of an Ingress or a route that have had requests.
pub fn routes<'c>(cx: &'c Context, object: &Object) -> Vec<Route<'c>> {
    let hosts = own_hosts(object);
    let has_any_host = hosts.is_empty() || list!(object, Ingress.spec.rules).iter().any(|rule| rule.host.is_none());
    let backends = backends(cx, object);
    let mut routes = BTreeMap::new();
    for (request, counter) in proxied(cx) {
        let name = request.service.as_deref().and_then(|name| name.split_once('/'));
        let Some(service) = backends.iter().find(|one| name == Some((one.namespace(), one.name()))) else { continue };
        let is_own_path = object.kind() != "Ingress" || paths_of(object, &request.host).any(|(path, _)| path == request.path);
        if !(is_own_path || request.path.len() <= 1) || !(has_any_host || hosts.iter().any(|host| covers(host, &request.host))) {
            continue;
        }
        let new =
            || Route { path: &request.path, service, all: Series::default(), served: Series::default(), statuses: [].into() };
        let route = routes.entry((&request.path, service.uid())).or_insert_with(new);
        if request.status >= 400 || request.is_loop {
            route.all.failed.add(counter);
            *route.statuses.entry(request.status).or_default() += count(counter);
        } else {
            route.all.succeeded.add(counter);
        }
        if request.status >= 500 { route.served.failed.add(counter) } else { route.served.succeeded.add(counter) }
    }
    routes.into_values().collect()
}

/// What a status most often means, and what to do about it.
fn meaning(object: &Object, route: &Route, speaks_tls: bool) -> (String, String) {
    let Route { path, service, .. } = route;
    let rewrite = map!(object, metadata.annotations).keys().find(|key| key.contains("rewrite") || key.contains("strip"));
    let ignored = rewrite.map(|key| format!(", and the proxy ignores the annotation {key}")).unwrap_or_default();
    let (meaning, remedy) = match route.status() {
        404 if path.len() > 1 => (
            format!("the path is passed on with its prefix {path}{ignored}, and {service} serves nothing there"),
            format!("serve below {path}, route the paths that it serves, or strip the prefix with an HTTPRoute's URLRewrite"),
        ),
        404 => {
            (format!("{service} has none of the pages that are asked for"), "check the backend, and its files or routes".into())
        }
        400 | 502 if speaks_tls => (
            format!("{service} expects TLS at its port, and the proxy sends plain HTTP"),
            "route to a port with plain HTTP, and end TLS at the Ingress".to_owned(),
        ),
        300..400 => (
            format!("{service} redirects each request to the same URL, as a server does that insists on HTTPS behind a proxy"),
            "make it trust X-Forwarded-Proto, or turn its redirect off".to_owned(),
        ),
        400 | 421 => (
            format!("{service} rejects the request itself: it does not allow the host, or expects TLS at that port"),
            "add the host to the program's allowed hosts, or route to a port with plain HTTP".to_owned(),
        ),
        502 => (
            format!("{service} gives no usable response: it speaks TLS or HTTP/2 at that port, or passes on a failure"),
            "route to a port with plain HTTP/1, or set appProtocol: kubernetes.io/h2c".to_owned(),
        ),
        _ => (format!("{service} itself answers so"), format!("read the log of the pods behind {service}")),
    };
    (meaning, remedy)
}

fn of_route(cx: &Context, object: &Object, route: &Route) -> Finding {
    let summary = route.summary(&cx.it(object));
    if !route.keeps_failing(cx) {
        return note!("{summary}").part(format!("responses {}", route.path));
    }
    let servers = ports::sample(cx, route.service);
    let is_cause = |finding: &Finding| !matches!(finding.rule, "requests-rejected" | "logs-errors");
    if let Some(finding) = servers.iter().flat_map(|server| cx.obstacles(server)).find(is_cause) {
        let between = finding.effect.clone();
        return Finding { effect: Some(summary), ..finding.likely().evidence(between) };
    }
    let is_tls = |port: &ServicePort| scalar(get!(port.target_port)).ends_with("443") || text!(port.name).contains("https");
    let (meaning, remedy) = meaning(object, route, list!(route.service, Service.spec.ports).iter().all(is_tls));
    let logs = Vec::from_iter(servers.iter().flat_map(|server| Container::all(cx, server)).map(|one| one.log(None)));
    let error = logs.iter().find_map(|log| log.errors()?.lines.first().copied());
    let said = error.map(|line| format!("; its log says {}", log::quote(line))).unwrap_or_default();
    let output = logs.first().map(|log| log.excerpt(error)).unwrap_or_default();
    let finding = problem!("{summary}, probably because {meaning}{said}").likely().remedy(remedy);
    Finding { output, called: Some(route.service.reference()), ..finding.part(route.service.name()) }
}

fn requests_fail(cx: &Context, object: &Object) -> Vec<Finding> {
    let all = routes(cx, object);
    all.iter().filter(|route| !route.all.failed.is_empty()).map(|route| of_route(cx, object, route)).collect()
}

/// Requests that no rule has matched, for one of the object's hosts or for one that is nearly so.
fn unrouted(cx: &Context, object: &Object) -> Option<Finding> {
    pattern!(USUAL = r"^/(favicon|robots|\.well-known|apple-touch|sitemap)");
    let hosts = own_hosts(object);
    let routed: u64 = routes(cx, object).iter().map(|route| route.all.failed.count() + route.all.succeeded.count()).sum();
    let others = Vec::from_iter(objects(cx, "").into_iter().flat_map(own_hosts));
    let is_own = |host: &str| hosts.iter().any(|own| covers(own, host));
    let is_near = |host: &str| {
        let first = |host: &'_ str| host.split('.').next().unwrap_or_default().to_owned();
        let is_alike = similar(host, others.iter().copied()).is_some_and(|nearest| hosts.contains(&nearest));
        let is_unknown = others.iter().all(|other| !covers(other, host));
        routed == 0 && is_unknown && (is_alike || hosts.iter().any(|own| first(own) == first(host)))
    };
    let mut series = Series::default();
    let mut asked = BTreeMap::new();
    for (request, counter) in proxied(cx).filter(|(request, _)| request.service.is_none() && !USUAL.is_match(&request.path)) {
        if is_own(&request.host) || is_near(&request.host) {
            series.failed.add(counter);
            asked.insert((std::cmp::Reverse(count(counter)), &request.host, &request.path), request);
        }
    }
    let Request { host, path, .. } = asked.into_values().next()?;
    let exact = paths_of(object, host).find(|(own, kind)| *kind == "Exact" && (own.starts_with(path.as_str()) || *own == "/"));
    let (reason, remedy) = match exact {
        _ if !is_own(host) => {
            (format!("{} has only the host {}", cx.it(object), listed(&hosts)), "correct the host, here or in the client")
        }
        Some((own, _)) => {
            (format!("the rule for {own} has pathType Exact, which matches nothing below it"), "set pathType: Prefix")
        }
        None if object.kind() == "Ingress" => {
            let paths = listed(paths_of(object, host).map(|(own, _)| own));
            (
                format!("{} has rules only for {paths}, which match whole elements of a path, not patterns", cx.it(object)),
                "add a rule",
            )
        }
        None => ("no match of the route fits them".to_owned(), "add a match"),
    };
    let missed = series.failed.count();
    let finding = problem!("{} for {host}{path}… matched no rule and got 404, because {reason}", counted(missed, "request"));
    let is_problem = series.always_fails(cx.now_us()) && 2 * missed >= routed;
    Some(finding.remedy(remedy).part("unrouted").lowered(!is_problem, Severity::Note))
}
