//! Turns the rules of an HTTPRoute or GRPCRoute into those of the proxy.

use anyhow::{Context as _, Result, bail, ensure};
use balsa_api::cursor::{list, text};
use balsa_routes::gateway::matching::{MAX_PATTERNS, pattern};
use balsa_routes::gateway::table::{Backend, Comparison, Filter, HeaderChanges, Match, Operator, Rule};
use balsa_routes::table;
use k8s_openapi::api::networking::v1::ServiceBackendPort;
use serde::Deserialize;
use serde_json::Value;

use super::api::{Object, Observed, Policy, Problem, Reference, Route, problem};
use crate::ingress::plan::route_to_service;

/// The fields of a rule that take effect. The experimental channel has more.
const FIELDS: [&str; 5] = ["name", "matches", "filters", "backendRefs", "timeouts"];

/// The rules, or why the route is refused; and the first reference that cannot be resolved.
///
/// Regular expressions take from `room` even if the route is refused, which bounds the time to compile them.
pub fn of(observed: &Observed, route: &Object<Route>, room: &mut usize) -> (Result<Vec<Rule>, Problem>, Option<Problem>) {
    let mut reader = Reader { observed, route, room, is_grpc: route.kind == "GRPCRoute", unresolved: None };
    let read =
        |(index, rule)| reader.rule(rule).map_err(|error| problem("UnsupportedValue", format!("spec.rules[{index}]: {error:#}")));
    let rules = route.spec.rules.iter().enumerate().map(read).collect();
    (rules, reader.unresolved)
}

/// Drops the rules that rewrite or redirect to an invalid path, and says which. A route without another rule is refused.
pub fn without_invalid_paths(rules: Vec<Rule>) -> Result<(Vec<Rule>, Option<Problem>), Problem> {
    let mut valid = Vec::new();
    let mut causes = Vec::new();
    for (index, rule) in rules.into_iter().enumerate() {
        // Cut, since a condition's message has a limit.
        match invalid_path(&rule).map(|path| format!("{path:.100}")) {
            Some(path) => {
                causes.push(format!("spec.rules[{index}]: the path {path:?} has a character that needs percent-encoding"))
            }
            None => valid.push(rule),
        }
    }
    if causes.is_empty() {
        Ok((valid, None))
    } else if valid.is_empty() {
        Err(problem("UnsupportedValue", causes.join("; ")))
    } else {
        // The API prescribes the first two words.
        Ok((valid, Some(problem("UnsupportedValue", format!("Dropped Rule {}", causes.join("; "))))))
    }
}

fn invalid_path(rule: &Rule) -> Option<&str> {
    let mut filters = rule.filters.iter().chain(rule.backends.iter().flat_map(|backend| &backend.filters));
    filters.find_map(|filter| match filter {
        Filter::Redirect(changes) | Filter::Rewrite(changes) => changes.invalid_path(),
        _ => None,
    })
}

/// A call's path is `/SERVICE/METHOD`.
fn grpc_match(wanted: &Value) -> Result<Match> {
    let or_any =
        |part: &str| if part.is_empty() { "[^/]+" } else { part.trim_start_matches('^').trim_end_matches('$') }.to_owned();
    let (operator, value) = match (text(wanted, "method.service"), text(wanted, "method.method")) {
        (service, method) if text(wanted, "method.type") == "RegularExpression" => {
            (Operator::RegularExpression, format!("/(?:{})/(?:{})", or_any(service), or_any(method)))
        }
        (service, "") => (Operator::PathPrefix, format!("/{service}")),
        ("", method) => (Operator::Suffix, format!("/{method}")),
        (service, method) => (Operator::Exact, format!("/{service}/{method}")),
    };
    let headers = list(wanted, "headers").iter().map(Comparison::deserialize).collect::<Result<_, _>>()?;
    Ok(Match { path: Comparison { operator, value, name: String::new() }, headers, ..Match::default() })
}

fn header_changes(value: &Value) -> Result<HeaderChanges> {
    let changes = HeaderChanges::deserialize(value)?;
    for header in changes.set.iter().chain(&changes.add) {
        ensure!(header.parsed().is_some(), "the header {} has a character that HTTP does not allow", header.name);
    }
    Ok(changes)
}

fn number(value: &Value) -> Option<u32> {
    value.as_u64()?.try_into().ok()
}

struct Reader<'a> {
    observed: &'a Observed,
    route: &'a Object<Route>,
    room: &'a mut usize,
    is_grpc: bool,
    unresolved: Option<Problem>,
}

impl Reader<'_> {
    fn rule(&mut self, spec: &Value) -> Result<Rule> {
        if let Some((field, _)) = spec.as_object().into_iter().flatten().find(|(field, _)| !FIELDS.contains(&field.as_str())) {
            bail!("{field} is not supported");
        }
        let mut rule = Rule { filters: self.filters(spec)?, is_grpc: self.is_grpc, ..Rule::default() };
        for wanted in list(spec, "matches") {
            rule.matches.push(if self.is_grpc { grpc_match(wanted)? } else { Match::deserialize(wanted)? });
        }
        if rule.matches.is_empty() {
            rule.matches.push(Match::default());
        }
        for text in rule.matches.iter().flat_map(Match::patterns) {
            ensure!(*self.room > 0, "the regular expressions of all routes are limited to {} MiB", MAX_PATTERNS >> 20);
            let (_, size) = pattern(text).with_context(|| format!("the regular expression {text:?} is invalid"))?;
            *self.room = self.room.saturating_sub(size);
        }
        for backend in list(spec, "backendRefs") {
            let weight = number(&backend["weight"]).unwrap_or(1);
            rule.backends.push(Backend { weight, route: self.backend(backend)?, filters: self.filters(backend)? });
        }
        // A request that has timed out is not sent again, so the shorter limit decides.
        let limits = ["timeouts.request", "timeouts.backendRequest"].map(|field| balsa_api::duration::parse(text(spec, field)));
        rule.timeout = limits.into_iter().flatten().filter(|limit| !limit.is_zero()).min();
        Ok(rule)
    }

    /// Those of a rule or a backend.
    fn filters(&mut self, owner: &Value) -> Result<Vec<Filter>> {
        let mut filters = Vec::new();
        for filter in list(owner, "filters") {
            filters.push(match text(filter, "type") {
                "RequestHeaderModifier" => Filter::RequestHeaders(header_changes(&filter["requestHeaderModifier"])?),
                "ResponseHeaderModifier" => Filter::ResponseHeaders(header_changes(&filter["responseHeaderModifier"])?),
                "RequestRedirect" => Filter::Redirect(Deserialize::deserialize(&filter["requestRedirect"])?),
                "URLRewrite" => Filter::Rewrite(Deserialize::deserialize(&filter["urlRewrite"])?),
                "CORS" => Filter::Cors(Deserialize::deserialize(&filter["cors"])?),
                "RequestMirror" => {
                    let mirror = &filter["requestMirror"];
                    let route = self.backend(&mirror["backendRef"])?;
                    if route.problem.is_some() {
                        continue;
                    }
                    let numerator =
                        number(&mirror["percent"]).or_else(|| number(&mirror["fraction"]["numerator"])).unwrap_or(100);
                    Filter::Mirror { route, numerator, denominator: number(&mirror["fraction"]["denominator"]).unwrap_or(100) }
                }
                other => Filter::Fail(self.note(problem("InvalidKind", format!("the filter {other} is not supported")))),
            });
        }
        Ok(filters)
    }

    /// Keeps a problem for the route's status, and returns its text for responses.
    fn note(&mut self, problem: Problem) -> String {
        let message = problem.message.clone();
        self.unresolved.get_or_insert(problem);
        message
    }

    fn backend(&mut self, reference: &Value) -> Result<table::Route> {
        let resolved = self.resolve(&Reference::deserialize(reference)?);
        Ok(resolved.unwrap_or_else(|problem| table::Route { problem: Some(self.note(problem)), ..table::Route::default() }))
    }

    fn resolve(&self, to: &Reference) -> Result<table::Route, Problem> {
        if !to.is("", "Service") {
            return Err(problem("InvalidKind", format!("the backend {} is not a Service of the core group", to.name)));
        }
        let key = self.observed.permitted(self.route, to)?;
        let port = ServiceBackendPort { number: to.port.map(i32::from), name: None };
        let route = route_to_service(&key, &port, &self.observed.services).map_err(|text| problem("BackendNotFound", text))?;
        let is_port = |name: &String| route.service.as_ref().is_none_or(|service| service.port == *name);
        let applies = |policy: &&Object<Policy>| {
            let mut targets = policy.spec.target_refs.iter();
            targets
                .any(|own| own.is("", "Service") && own.key(&policy.key) == key && own.section_name.as_ref().is_none_or(is_port))
        };
        if let Some(policy) = self.observed.tls_policies.iter().find(applies) {
            let text =
                format!("the Service {key} has the BackendTLSPolicy {}: TLS to backends is not supported", policy.key.name);
            return Err(problem("UnsupportedProtocol", text));
        }
        Ok(table::Route { h2c: route.h2c || self.is_grpc, ..route })
    }
}
