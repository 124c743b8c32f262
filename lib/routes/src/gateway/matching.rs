//! Which listener, rule and backend of a Gateway get a request. Pure.
//!
//! Only the listener with the most specific hostname is asked. Among its matches the order is: the route's hostname, the path, a
//! method, the number of headers, the number of query parameters, the older route, the earlier rule.

use std::cmp::Reverse;
use std::collections::HashMap;

use http::request::Parts;
use regex::{Regex, RegexBuilder};

use super::table::{Backend, Comparison, Gateways, Listener, Match, Operator, Port, Rule};
use crate::route::has_prefix;

/// The sizes that compiled regular expressions are rounded up to, bytes. The last is the limit.
const PATTERN_SIZES: [usize; 3] = [16 << 10, 128 << 10, 1 << 20];
/// The limit of those of all routes together.
pub const MAX_PATTERNS: usize = 32 << 20;
/// The memory that one may fill while it matches.
const PATTERN_CACHE: usize = 32 << 10;

/// Whether a hostname stands for a host, or for all of a narrower wildcard. Unlike in an Ingress, `*` covers several labels.
pub fn covers(hostname: &str, host: &str) -> bool {
    hostname.is_empty() || hostname == host || hostname.strip_prefix('*').is_some_and(|suffix| host.ends_with(suffix))
}

/// Greater for the more specific of two hostnames that cover a host.
pub fn specificity(hostname: &str) -> usize {
    hostname.trim_start_matches('*').len()
}

/// Compiles a regular expression that has to match a whole value. Returns it with its size, which the library tells only by refusing.
pub fn pattern(text: &str) -> Result<(Regex, usize), regex::Error> {
    let mut builder = RegexBuilder::new(&format!("^(?:{text})$"));
    builder.dfa_size_limit(PATTERN_CACHE);
    let mut compile = |size| builder.size_limit(size).build().map(|regex| (regex, size));
    let [small, medium, large] = PATTERN_SIZES;
    compile(small).or_else(|_| compile(medium)).or_else(|_| compile(large))
}

impl Match {
    /// Its regular expressions.
    pub fn patterns(&self) -> impl Iterator<Item = &str> {
        let all = self.headers.iter().chain(&self.query_params).chain([&self.path]);
        all.filter(|one| one.operator == Operator::RegularExpression).map(|one| one.value.as_str())
    }

    fn rank(&self) -> (u8, usize, bool, usize, usize) {
        let length = self.path.value.trim_end_matches('/').len();
        let class = match self.path.operator {
            Operator::Exact => 3,
            Operator::RegularExpression => 2,
            Operator::PathPrefix if length > 0 => 1,
            Operator::PathPrefix | Operator::Suffix => 0,
        };
        (class, length, self.method.is_some(), self.headers.len(), self.query_params.len())
    }
}

impl Port {
    /// The listener for a host in lower case.
    pub fn listener(&self, host: &str) -> Option<&Listener> {
        self.listeners.iter().filter(|own| covers(&own.hostname, host)).max_by_key(|own| specificity(&own.hostname))
    }
}

impl Rule {
    /// The backend for a random number, in proportion to the weights.
    pub fn backend(&self, random: u64) -> Option<&Backend> {
        let point = random.checked_rem(self.backends.iter().map(|backend| u64::from(backend.weight)).sum())?;
        let mut sum = 0;
        self.backends.iter().find(|backend| {
            sum += u64::from(backend.weight);
            point < sum
        })
    }
}

/// A table with its regular expressions compiled.
#[derive(Debug, Default)]
pub struct Router {
    pub table: Gateways,
    patterns: HashMap<String, Regex>,
}

impl Router {
    pub fn new(table: Gateways) -> Self {
        let texts = table.routes.iter().flatten().flat_map(|rule| &rule.matches).flat_map(Match::patterns);
        let patterns = texts.filter_map(|text| Some((text.to_owned(), pattern(text).ok()?.0))).collect();
        Self { table, patterns }
    }

    fn holds(&self, wanted: &Comparison, value: &str) -> bool {
        match wanted.operator {
            Operator::Exact => value == wanted.value,
            Operator::PathPrefix => has_prefix(value, &wanted.value),
            Operator::Suffix => value.ends_with(&wanted.value),
            Operator::RegularExpression => self.patterns.get(&wanted.value).is_some_and(|pattern| pattern.is_match(value)),
        }
    }

    fn fits(&self, wanted: &Match, request: &Parts) -> bool {
        let has_header = |wanted: &Comparison| {
            let mut values = request.headers.get_all(&wanted.name).iter();
            values.any(|value| self.holds(wanted, &String::from_utf8_lossy(value.as_bytes())))
        };
        let has_parameter = |wanted: &Comparison| {
            let mut all = form_urlencoded::parse(request.uri.query().unwrap_or_default().as_bytes());
            all.find(|(name, _)| *name == wanted.name).is_some_and(|(_, value)| self.holds(wanted, &value))
        };
        self.holds(&wanted.path, request.uri.path())
            && wanted.method.as_ref().is_none_or(|method| method == request.method.as_str())
            && wanted.headers.iter().all(has_header)
            && wanted.query_params.iter().all(has_parameter)
    }

    /// The proxy's port of a Gateway that has a rule for a request; of several, that with the lowest listener port.
    pub fn port_for(&self, is_secure: bool, host: &str, request: &Parts) -> Option<u16> {
        let has_rule = |port: &Port| port.listener(host).and_then(|listener| self.find(listener, host, request)).is_some();
        let ports = self.table.ports.iter().filter(|(_, port)| port.is_secure == is_secure && has_rule(port));
        ports.min_by_key(|(_, port)| (port.number, &port.gateway)).map(|(number, _)| *number)
    }

    /// The rule of a request, and its match that fits.
    pub fn find(&self, listener: &Listener, host: &str, request: &Parts) -> Option<(&Rule, &Match)> {
        let mut fitting = Vec::new();
        for (index, hostnames) in &listener.routes {
            let Some(by_host) = hostnames.iter().filter(|own| covers(own, host)).map(|own| specificity(own)).max() else {
                continue;
            };
            for rule in self.table.routes.get(*index)? {
                fitting.extend(rule.matches.iter().filter(|one| self.fits(one, request)).map(|one| (by_host, rule, one)));
            }
        }
        // Of equal ones, `min_by_key` takes the first.
        fitting.into_iter().min_by_key(|(by_host, _, one)| Reverse((*by_host, one.rank()))).map(|(_, rule, one)| (rule, one))
    }
}
