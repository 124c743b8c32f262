//! A pod's counters as calls: one for each name that it has looked up, and each address that it has dialled.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use balsa_api::network_policy::DNS_PORT;
use balsa_outcomes::{Connection, Outcome, Reply, Report};

use super::names;
use super::series::Series;
use crate::facts::Facts;
use crate::object::Object;
use crate::why::addresses::{self, Address};
use crate::why::callers;
use crate::words::counted;

/// Seconds for which a kernel repeats an unanswered SYN, so that one failure may be all that a client has had time for.
const CONNECT_TIMEOUT: i64 = 150;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    Name { name: String, is_absolute: bool },
    Address { to: SocketAddr, is_udp: bool },
}

#[derive(Debug, Clone)]
pub struct Call {
    pub destination: Destination,
    pub series: Series,
    /// Of the last connection that failed.
    pub reply: Option<Reply>,
    /// The endpoints that have accepted connections, each with the time of the last one.
    pub accepted_by: BTreeMap<SocketAddr, i64>,
    /// Those that have reset them.
    pub refused_by: BTreeSet<SocketAddr>,
}

pub fn service_at(facts: &Facts, ip: IpAddr) -> Option<&Object> {
    let host = ip.to_string();
    let (namespace, name) = addresses::service(facts, &host, "")?;
    facts.get("Service", namespace, name)
}

pub fn pod_at(facts: &Facts, ip: IpAddr) -> Option<&Object> {
    addresses::pod(facts, &Address { host: ip.to_string(), port: None, is_host: true })
}

impl Call {
    fn new(destination: Destination, series: Series) -> Self {
        Self { destination, series, reply: None, accepted_by: BTreeMap::new(), refused_by: BTreeSet::new() }
    }

    pub fn address(&self) -> Option<SocketAddr> {
        match self.destination {
            Destination::Address { to, .. } => Some(to),
            Destination::Name { .. } => None,
        }
    }

    pub fn is_dns(&self) -> bool {
        matches!(self.destination, Destination::Address { to, is_udp: true } if to.port() == DNS_PORT)
    }

    pub fn keeps_failing(&self, facts: &Facts) -> bool {
        let Series { succeeded, failed } = &self.series;
        let is_waiting = self.reply == Some(Reply::Unanswered) && succeeded.is_empty() && !self.is_dns();
        is_waiting && facts.seconds_since(failed.last_us()) < CONNECT_TIMEOUT || self.series.keeps_failing(facts.now_us())
    }

    /// Whether it goes to a Service, or straight to one of its pods.
    pub fn goes_to(&self, facts: &Facts, target: &Object) -> bool {
        let Some(to) = self.address() else { return false };
        let is_target = |ip: IpAddr| {
            pod_at(facts, ip).is_some_and(|pod| {
                let selector = get!(target, Service.spec.selector).filter(|_| pod.namespace() == target.namespace());
                pod.uid() == target.uid() || selector.is_some_and(|selector| crate::facts::has_labels(pod.labels(), selector))
            })
        };
        match service_at(facts, to.ip()) {
            Some(service) if target.kind() == "Service" => service.uid() == target.uid(),
            Some(_) => self.accepted_by.keys().any(|server| is_target(server.ip())),
            None => is_target(to.ip()),
        }
    }

    /// How settings and logs name the destination, in lower case.
    pub fn word(&self, facts: &Facts) -> String {
        match &self.destination {
            Destination::Name { name, .. } => name.split('.').next().unwrap_or_default().to_owned(),
            Destination::Address { to, .. } => {
                service_at(facts, to.ip()).map_or_else(|| to.ip().to_string(), |one| one.name().into())
            }
        }
    }

    /// `db`, `port 80 of service web`, `10.1.2.3:80`
    pub fn target(&self, facts: &Facts) -> String {
        match &self.destination {
            Destination::Name { name, .. } => name.clone(),
            Destination::Address { .. } if self.is_dns() => "the DNS server".to_owned(),
            Destination::Address { to, is_udp } => match service_at(facts, to.ip()).or_else(|| pod_at(facts, to.ip())) {
                Some(known) => format!("{}port {} of {known}", if *is_udp { "UDP " } else { "" }, to.port()),
                None => to.to_string(),
            },
        }
    }

    /// `3 of 5 connections from CALLER to port 80 of service web were refused`
    pub fn failures(&self, facts: &Facts, caller: &str) -> String {
        let Series { succeeded, failed } = &self.series;
        let total = failed.count() + succeeded.count();
        let share = if succeeded.is_empty() { String::new() } else { format!("{} of ", failed.count()) };
        let target = self.target(facts);
        let was = if failed.count() == 1 { "was" } else { "were" };
        let result = match self.reply {
            None => return format!("{share}{} of {target} by {caller} failed", counted(total, "lookup")),
            Some(Reply::Unanswered) => "got no answer".to_owned(),
            Some(Reply::Unreachable) => "found no host".to_owned(),
            Some(Reply::Refused | Reply::Accepted) => format!("{was} refused"),
        };
        let noun = if self.is_dns() { "request" } else { "connection" };
        format!("{share}{} from {caller} to {target} {result}", counted(total, noun))
    }

    pub fn period(&self, facts: &Facts) -> String {
        let failed = &self.series.failed;
        format!(
            "the failures span the last {}; the last one was {} ago",
            facts.age(failed.first_us()),
            facts.age(failed.last_us())
        )
    }
}

fn lookups(facts: &Facts, pod: &Object, report: &Report) -> Vec<Call> {
    let mut queries: BTreeMap<&str, Series> = BTreeMap::new();
    for (outcome, counter) in &report.counters {
        let Outcome::Lookup { name, is_found } = outcome else { continue };
        let series = queries.entry(name).or_default();
        if *is_found { series.succeeded.add(counter) } else { series.failed.add(counter) }
    }
    let suffix = facts.service_suffix();
    let mut searches = vec![format!(".{}{suffix}", pod.namespace()), suffix.clone(), suffix.replacen(".svc", "", 1)];
    let own = texts!(pod, Pod.spec.dns_config.searches);
    if text!(pod, Pod.spec.dns_policy) == "None" && !own.is_empty() {
        searches.clear();
    }
    searches.extend(own.iter().map(|search| format!(".{}", search.trim_end_matches('.'))));
    let folded = names::fold(&queries, &searches).into_iter();
    folded.map(|one| Call::new(Destination::Name { name: one.name, is_absolute: one.is_absolute }, one.series)).collect()
}

fn connections(report: &Report) -> Vec<Call> {
    let mut calls = BTreeMap::new();
    for (outcome, counter) in &report.counters {
        let Outcome::Connection(Connection { to, is_udp, reply, server }) = *outcome else { continue };
        // Many protocols over UDP never answer.
        if is_udp && reply == Reply::Unanswered && to.port() != DNS_PORT {
            continue;
        }
        let new = || Call::new(Destination::Address { to, is_udp }, Series::default());
        let call = calls.entry((to, is_udp)).or_insert_with(new);
        if reply == Reply::Accepted {
            call.series.succeeded.add(counter);
            call.accepted_by.extend(server.map(|server| (server, counter.last_ms.saturating_mul(1000))));
            continue;
        }
        if counter.last_ms.saturating_mul(1000) >= call.series.failed.last_us() {
            call.reply = Some(reply);
        }
        call.series.failed.add(counter);
        call.refused_by.extend(server);
    }
    calls.into_values().collect()
}

/// Those that have failed most often first.
pub fn of(facts: &Facts, pod: &Object) -> Vec<Call> {
    let Some(report) = facts.outcomes(pod) else { return Vec::new() };
    let mut all = connections(report);
    // With some queries missing, a name that another search domain has would look unresolved. One that is repeated keeps them all.
    let is_whole = |call: &Call| !report.is_partial || call.series.always_fails(facts.now_us());
    all.extend(lookups(facts, pod, report).into_iter().filter(is_whole));
    // The DNS server is slow to answer if the resolvers behind it are, and then the lookup has failed too.
    all.retain(|call| !call.is_dns() || call.series.succeeded.is_empty() || call.series.always_fails(facts.now_us()));
    all.sort_by_key(|call| std::cmp::Reverse(call.series.failed.count()));
    all
}

/// Whether a Service or a pod has accepted a connection of this pod.
pub fn reaches(facts: &Facts, pod: &Object, target: &Object) -> bool {
    let calls = facts.outcomes(pod).map(connections).unwrap_or_default();
    calls.iter().any(|call| call.series.works() && call.goes_to(facts, target))
}

/// The same for any pod but this one.
pub fn others_reach(facts: &Facts, but: &Object, target: &Object) -> bool {
    let mut others = callers::candidates(facts, target.namespace()).into_iter();
    others.any(|pod| facts.workload(pod).uid() != facts.workload(but).uid() && reaches(facts, pod, target))
}

/// One pod of each workload that has accepted connections of this pod, other than its own and the proxy.
pub fn servers<'f>(facts: &'f Facts, pod: &Object) -> Vec<&'f Object> {
    let calls = facts.outcomes(pod).map(connections).unwrap_or_default();
    let endpoints = calls.iter().filter(|call| !call.is_dns()).flat_map(|call| call.accepted_by.keys());
    let others =
        endpoints.filter_map(|endpoint| pod_at(facts, endpoint.ip())).filter(|server| server.namespace() != "kube-system");
    let mut by_workload = BTreeMap::from_iter(others.map(|server| (facts.workload(server).uid(), server)));
    by_workload.remove(facts.workload(pod).uid());
    by_workload.into_values().collect()
}
