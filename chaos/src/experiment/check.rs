//! A check of the user's application as an experiment writes it: its fields, defaults and limits. Pure.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use balsa_checks::application::availability::Limits;
use serde::{Deserialize, Serialize};

use super::history::Client;
use crate::pods::{Fields, Labels, Name, Owner, Pods};
use crate::request::{Protocol, Request};
use crate::target::Target;
use crate::values::{Share, Span, micros};
use crate::yaml::{Invalid, as_text, from_text, is_default, require};

/// The most requests of one check that may be unanswered at a time.
const MAX_IN_FLIGHT: u32 = 200;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Check {
    pub name: Option<String>,
    pub http: Option<Requests>,
    pub tcp: Option<Requests>,
    pub grpc: Option<Requests>,
    pub ready: Option<Owner>,
    pub exec: Option<Program>,
    pub history: Option<Client>,
    /// Of `exec`.
    pub when: Option<When>,
    #[serde(skip_serializing_if = "is_default")]
    pub expect: Expect,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum When {
    During,
    End,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Expect {
    pub success: Option<Share>,
    pub longest_outage: Option<Span>,
    pub latency: Option<Span>,
    /// Of `ready`: how many have to be ready, if the others are standbys.
    pub pods: Option<u16>,
    pub within: Option<Span>,
    pub stable_for: Option<Span>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Requests {
    pub service: Name,
    /// Default: the Service's first.
    pub port: Option<u16>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub tls: bool,
    pub path: Option<String>,
    pub host: Option<Name>,
    pub status: Option<Statuses>,
    pub headers: Option<BTreeMap<String, String>>,
    /// A text that the body must contain.
    pub body: Option<String>,
    /// A regular expression that it must match.
    pub body_matches: Option<String>,
    /// The service that a gRPC health check asks about.
    pub health: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub keep_alive: bool,
    /// The pod that sends them. Default: a node that no fault is about.
    pub from: Option<Target>,
    pub every: Option<Span>,
    pub timeout: Option<Span>,
}

/// A command in one of the user's pods.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Program {
    pod: Option<Name>,
    pods: Option<Labels>,
    owner: Option<Owner>,
    container: Option<Name>,
    pub command: Vec<String>,
    pub every: Option<Span>,
    pub timeout: Option<Span>,
}

/// `200` or `200-399`
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Statuses(pub [u16; 2]);

from_text!(Statuses);
as_text!(Statuses);

impl FromStr for Statuses {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (lowest, highest) = text.split_once('-').unwrap_or((text, text));
        match [lowest, highest].map(str::parse) {
            [Ok(lowest @ 100..600), Ok(highest @ 100..600)] if lowest <= highest => Ok(Self([lowest, highest])),
            _ => Err(format!("{text:?} is not a status like 200 or a range like 200-399")),
        }
    }
}

impl fmt::Display for Statuses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [lowest, highest] = self.0;
        if lowest == highest { lowest.fmt(f) } else { write!(f, "{lowest}-{highest}") }
    }
}

impl Expect {
    /// Whether it limits the failures during a run.
    pub fn has_limits(&self) -> bool {
        self.given_limits() != Limits::default()
    }

    pub fn given_limits(&self) -> Limits {
        let [outage, latency] = [self.longest_outage, self.latency].map(|span| span.map(|span| micros(span.0)));
        Limits { success: self.success.map(|share| share.0), outage, latency }
    }

    /// Without any limit, everything must succeed.
    pub fn limits(&self) -> Limits {
        let limits = self.given_limits();
        if limits == Limits::default() { Limits { success: Some(1_000_000), ..limits } } else { limits }
    }
}

impl Requests {
    /// With all defaults.
    pub fn to(service: Name) -> Self {
        Self {
            service,
            port: None,
            path: None,
            host: None,
            status: None,
            headers: None,
            body: None,
            body_matches: None,
            health: None,
            tls: false,
            keep_alive: false,
            from: None,
            every: None,
            timeout: None,
        }
    }

    pub fn every(&self) -> Duration {
        self.every.map_or(Duration::from_millis(100), |span| span.0)
    }

    pub fn timeout(&self) -> Duration {
        self.timeout.map_or(Duration::from_secs(1), |span| span.0)
    }

    /// `check` is the one that it belongs to.
    pub fn request(&self, check: &Check) -> Request {
        let protocol = if check.http.is_some() {
            let path = self.path.clone().unwrap_or_else(|| "/".to_owned());
            Protocol::Http { path, headers: self.headers.clone().unwrap_or_default() }
        } else if check.grpc.is_some() {
            Protocol::Grpc { health: self.health.clone() }
        } else {
            Protocol::Tcp
        };
        Request { protocol, tls: self.tls, host: self.host.as_ref().unwrap_or(&self.service).to_string() }
    }

    /// `body` and `bodyMatches` as regular expressions.
    pub fn body_patterns(&self) -> Vec<String> {
        self.body.as_deref().map(regex::escape).into_iter().chain(self.body_matches.clone()).collect()
    }

    fn validate(&self, kind: &str) -> Result<(), Invalid> {
        let is_http = kind == "http";
        let options = [
            ("path", self.path.is_some(), is_http),
            ("status", self.status.is_some(), is_http),
            ("headers", self.headers.is_some(), is_http),
            ("body", self.body.is_some(), is_http),
            ("bodyMatches", self.body_matches.is_some(), is_http),
            ("health", self.health.is_some(), kind == "grpc"),
            ("host", self.host.is_some(), kind != "tcp" || self.tls),
            ("keepAlive", self.keep_alive, kind != "tcp"),
        ];
        for (field, is_given, applies) in options {
            require(applies || !is_given, field, format_args!("it does not apply to `{kind}`"))?;
        }
        for (field, text) in [("body", &self.body), ("bodyMatches", &self.body_matches)] {
            require(text.as_ref().is_none_or(|text| (1..=4096).contains(&text.len())), field, "must have from 1 to 4096 bytes")?;
        }
        if let Some(Err(error)) = self.body_matches.as_deref().map(regex::Regex::new) {
            return Err(Invalid::new("bodyMatches", error.to_string()));
        }
        for (name, value) in self.headers.iter().flatten() {
            let is_valid = name.parse::<http::HeaderName>().is_ok() && value.parse::<http::HeaderValue>().is_ok();
            require(is_valid, "headers", format_args!("{name:?}: {value:?} is not an HTTP header"))?;
        }
        let is_path = |path: &String| path.starts_with('/') && path.parse::<http::uri::PathAndQuery>().is_ok();
        require(self.path.as_ref().is_none_or(is_path), "path", "must be like /index.html?a=b, with %20 for a space")?;
        require(self.from.as_ref().is_none_or(|from| from.pods().is_some()), "from", "must be pods, like deployment/client")?;
        require((10..=5000).contains(&self.every().as_millis()), "every", "must be from 10ms to 5s")?;
        let longest = (self.every() * MAX_IN_FLIGHT).min(Duration::from_secs(10));
        require(
            !self.timeout().is_zero() && self.timeout() <= longest,
            "timeout",
            format_args!("must be from 1ms to {longest:?}"),
        )
    }
}

impl Program {
    pub fn pods(&self) -> Result<Pods, Invalid> {
        let Self { pod, pods, owner, container, .. } = self.clone();
        Fields { pod, pods, owner, container, ..Fields::default() }.try_into().map_err(|message| Invalid::new("", message))
    }

    fn validate(&self) -> Result<(), Invalid> {
        self.pods()?;
        for (field, span) in [("every", self.every), ("timeout", self.timeout)] {
            require(span.is_none_or(|span| span.0.as_millis() >= 10), field, "must be at least 10ms")?;
        }
        require(!self.command.is_empty(), "", "it needs a `command`")
    }
}

impl Check {
    /// Those of `http`, `tcp` or `grpc`.
    pub fn requests(&self) -> Option<&Requests> {
        [&self.http, &self.tcp, &self.grpc].into_iter().flatten().next()
    }

    /// Its own, else one that says what it does.
    pub fn name(&self) -> String {
        let pods = |client: &Client| client.pods().map(|pods| pods.to_string()).unwrap_or_default();
        let names = [
            self.name.clone(),
            self.http.as_ref().map(|http| format!("{}{} answers", http.service, http.path.as_deref().unwrap_or_default())),
            self.tcp.as_ref().map(|tcp| format!("{} accepts connections", tcp.service)),
            self.grpc.as_ref().map(|grpc| format!("{} is serving", grpc.service)),
            self.ready.as_ref().map(|owner| format!("{owner} is ready again")),
            self.exec.as_ref().map(|exec| format!("{:.60} succeeds", exec.command.join(" "))),
            self.history.as_ref().map(|history| format!("the history of {} is correct", pods(history))),
        ];
        names.into_iter().flatten().next().unwrap_or_default()
    }

    pub fn validate(&self) -> Result<(), Invalid> {
        let results = [
            ("http", self.http.as_ref().map(|http| http.validate("http"))),
            ("tcp", self.tcp.as_ref().map(|tcp| tcp.validate("tcp"))),
            ("grpc", self.grpc.as_ref().map(|grpc| grpc.validate("grpc"))),
            ("ready", self.ready.as_ref().map(|_| Ok(()))),
            ("exec", self.exec.as_ref().map(|exec| exec.validate())),
            ("history", self.history.as_ref().map(|history| history.validate())),
        ];
        let mut given = results.into_iter().filter_map(|(field, result)| Some((field, result?)));
        let (Some((kind, result)), None) = (given.next(), given.next()) else {
            return Err(Invalid::new("", "a check needs one of `http`, `tcp`, `grpc`, `ready`, `exec` and `history`"));
        };
        result.map_err(|invalid| invalid.within(kind))?;
        let (is_during, Expect { success, longest_outage, latency, pods, .. }) = (self.when == Some(When::During), &self.expect);
        require(*pods != Some(0), "expect.pods", "must be at least 1")?;
        let is_repeated = matches!(kind, "http" | "tcp" | "grpc" | "history") || is_during;
        let options = [
            ("when", self.when.is_some(), kind == "exec"),
            ("exec.every", self.exec.as_ref().is_some_and(|exec| exec.every.is_some()), is_during),
            ("expect.success", success.is_some(), is_repeated),
            ("expect.longestOutage", longest_outage.is_some(), is_repeated),
            ("expect.pods", pods.is_some(), kind == "ready"),
            ("expect.latency", latency.is_some(), is_repeated),
        ];
        let when = if kind == "exec" && is_during {
            " with `when: during`"
        } else if kind == "exec" {
            " at the end"
        } else {
            ""
        };
        options.into_iter().try_for_each(|(field, is_given, applies)| {
            require(applies || !is_given, field, format_args!("it does not apply to `{kind}`{when}"))
        })
    }
}
