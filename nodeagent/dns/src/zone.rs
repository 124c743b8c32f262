//! Resolves cluster names from a snapshot. Pure.
//!
//! Follows Kubernetes' DNS-Based Service Discovery 1.1, and CoreDNS where that is unspecified.
//!
//! | name under `cluster.local` | answer |
//! |---|---|
//! | `SVC.NS.svc` | the cluster IP; without one, every ready endpoint; of an ExternalName an alias |
//! | `HOST.SVC.NS.svc` | the endpoint of that host name, or of its dashed address, of a Service without cluster IP |
//! | `_PORT._PROTO.SVC.NS.svc` | SRV: port and host |
//! | `a-b-c-d.NS.pod` | the address that it spells |
//! | `dns-version` | the specification's version |

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use balsa_api::cidr::Cidr;
use balsa_nodeagent_network::service::plan::SERVICE_NAME;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::rdata::{CNAME, NS, PTR, SOA, SRV, TXT};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;

use super::wire::{Reply, parse_name};

/// TTL of answers, seconds.
pub const TTL: u32 = 30;
/// TTL of negative answers, seconds.
pub const NEGATIVE_TTL: u32 = 5;

/// Name, protocol (`tcp`) and number.
type Port = (String, String, u16);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Host {
    name: String,
    ip: IpAddr,
    ports: Vec<Port>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Entry {
    Address { ips: Vec<IpAddr>, ports: Vec<Port> },
    Headless(Vec<Host>),
    Alias(String),
}

/// Zone configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// `cluster.local`
    pub domain: String,
    /// Where this server answers.
    pub server: Vec<Ipv4Addr>,
    /// Pod and Service ranges, for which this server is authoritative in reverse lookups.
    pub own: Vec<Cidr>,
    /// Names outside the domain that this server answers itself, in lower case.
    pub hosts: Vec<(String, IpAddr)>,
}

/// A snapshot of the cluster's names.
#[derive(Debug, Clone)]
pub struct Zone {
    settings: Settings,
    domain: Name,
    /// Whether the informers have synced; until then a missing name may exist.
    complete: bool,
    namespaces: BTreeMap<String, BTreeMap<String, Entry>>,
    reverse: BTreeMap<IpAddr, BTreeSet<Name>>,
    serial: u32,
}

/// The result of a lookup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// Not a name of the cluster.
    Outside,
    /// The answer.
    Known(Reply),
    /// A CNAME: the records so far, and the target to resolve next.
    Alias(Reply, Name),
}

impl Zone {
    /// A zone that knows nothing yet.
    pub fn empty(settings: Settings) -> Self {
        let domain = parse_name(&settings.domain).unwrap_or_default();
        Self { settings, domain, complete: false, namespaces: BTreeMap::new(), reverse: BTreeMap::new(), serial: 0 }
    }

    /// The zone of these objects. `serial` grows with each.
    pub fn of<'a>(
        settings: Settings,
        namespaces: impl IntoIterator<Item = String>,
        services: impl IntoIterator<Item = &'a Service>,
        slices: impl IntoIterator<Item = &'a EndpointSlice>,
        serial: u32,
    ) -> Self {
        let mut zone = Self { complete: true, serial, ..Self::empty(settings) };
        zone.namespaces = namespaces.into_iter().map(|name| (name, BTreeMap::new())).collect();
        let mut hosts: BTreeMap<(String, String), BTreeSet<Host>> = BTreeMap::new();
        for slice in slices {
            let service = slice.metadata.labels.as_ref().and_then(|labels| labels.get(SERVICE_NAME));
            if let (Some(namespace), Some(service)) = (slice.metadata.namespace.clone(), service) {
                hosts.entry((namespace, service.clone())).or_default().extend(hosts_of(slice));
            }
        }
        for service in services {
            let (Some(namespace), Some(name)) = (&service.metadata.namespace, &service.metadata.name) else { continue };
            let hosts = hosts.remove(&(namespace.clone(), name.clone())).unwrap_or_default();
            if let Some(entry) = entry(service, hosts) {
                zone.add_reverse(namespace, name, &entry);
                zone.namespaces.entry(namespace.clone()).or_default().insert(name.clone(), entry);
            }
        }
        zone
    }

    fn add_reverse(&mut self, namespace: &str, service: &str, entry: &Entry) {
        let named: Vec<(IpAddr, Option<Name>)> = match entry {
            Entry::Address { ips, .. } => ips.iter().map(|ip| (*ip, self.name(&[service, namespace, "svc"]))).collect(),
            Entry::Headless(hosts) => {
                hosts.iter().map(|host| (host.ip, self.name(&[&host.name, service, namespace, "svc"]))).collect()
            }
            Entry::Alias(_) => Vec::new(),
        };
        for (ip, name) in named {
            self.reverse.entry(ip).or_default().extend(name);
        }
    }

    fn name(&self, labels: &[&str]) -> Option<Name> {
        parse_name(&format!("{}.{}", labels.join("."), self.settings.domain))
    }

    /// Answers a question. `turn` says which of several addresses comes first.
    pub fn answer(&self, name: &Name, kind: RecordType, turn: usize) -> Answer {
        let lowercase = name.to_lowercase();
        let Some(labels) = ascii_labels(&lowercase) else { return Answer::Outside };
        let Some(domain) = ascii_labels(&self.domain) else { return Answer::Outside };
        if let Some(relative) = labels.strip_suffix(domain.as_slice()) {
            if !self.complete {
                return Answer::Known(Reply { code: ResponseCode::ServFail, ..Reply::default() });
            }
            let mut answer = self.inside(name, relative, kind);
            if let Answer::Known(reply) = &mut answer {
                let count = reply.answers.len().max(1);
                reply.answers.rotate_left(turn % count);
            }
            return answer;
        }
        let is_asked = |host: &&(String, IpAddr)| host.0.split('.').eq(labels.iter().copied());
        let known: Vec<IpAddr> = self.settings.hosts.iter().filter(is_asked).map(|(_, address)| *address).collect();
        if !known.is_empty() {
            // The cluster's SOA record says nothing about this name.
            return Answer::Known(Reply { authority: Vec::new(), ..self.addresses(name, &known, kind) });
        }
        reversed(&labels).map_or(Answer::Outside, |ip| self.name_of(name, ip, kind))
    }

    fn name_of(&self, name: &Name, ip: IpAddr, asked: RecordType) -> Answer {
        match self.reverse.get(&ip) {
            Some(names) if matches!(asked, RecordType::PTR | RecordType::ANY) => {
                Answer::Known(found(names.iter().map(|target| record(name, RData::PTR(PTR(target.clone()))))))
            }
            Some(_) => Answer::Known(self.nothing(ResponseCode::NoError)),
            None if self.settings.own.iter().any(|range| range.contains(ip)) => {
                Answer::Known(self.nothing(ResponseCode::NXDomain))
            }
            None => Answer::Outside,
        }
    }

    /// Under the cluster's domain.
    fn inside(&self, name: &Name, labels: &[&str], asked: RecordType) -> Answer {
        let reply = match labels {
            [] => self.apex(name, asked),
            ["dns-version"] => {
                let version = TXT::try_from("1.1.0".to_owned()).map(|text| record(name, RData::TXT(text)));
                self.of_kind(asked, version.into_iter().collect(), RecordType::TXT)
            }
            ["dns" | "svc" | "pod"] => self.nothing(ResponseCode::NoError),
            ["ns", "dns"] => {
                let ips: Vec<IpAddr> = self.settings.server.iter().map(|ip| IpAddr::V4(*ip)).collect();
                self.addresses(name, &ips, asked)
            }
            [namespace, "svc" | "pod"] => self.nothing(self.exists(namespace)),
            [dashed, namespace, "pod"] => match (self.exists(namespace), spelt(dashed)) {
                (ResponseCode::NoError, Some(ip)) => self.addresses(name, &[ip], asked),
                _ => self.nothing(ResponseCode::NXDomain),
            },
            [rest @ .., service, namespace, "svc"] => {
                let entry = self.namespaces.get(*namespace).and_then(|services| services.get(*service));
                return match entry {
                    Some(entry) => self.service(name, rest, (service, namespace), entry, asked),
                    None => Answer::Known(self.nothing(ResponseCode::NXDomain)),
                };
            }
            _ => self.nothing(ResponseCode::NXDomain),
        };
        Answer::Known(reply)
    }

    fn exists(&self, namespace: &str) -> ResponseCode {
        if self.namespaces.contains_key(namespace) { ResponseCode::NoError } else { ResponseCode::NXDomain }
    }

    fn service(&self, name: &Name, rest: &[&str], place: (&str, &str), entry: &Entry, asked: RecordType) -> Answer {
        let reply = match (entry, rest) {
            (Entry::Alias(target), []) => match parse_name(target) {
                Some(target) => {
                    let reply = found([record(name, RData::CNAME(CNAME(target.clone())))]);
                    if !matches!(asked, RecordType::CNAME | RecordType::ANY) {
                        return Answer::Alias(reply, target);
                    }
                    reply
                }
                None => self.nothing(ResponseCode::ServFail),
            },
            (Entry::Alias(_), _) => self.nothing(ResponseCode::NXDomain),
            // Without a ready endpoint such a Service has no name (section 2.4.1).
            (Entry::Headless(hosts), _) if hosts.is_empty() => self.nothing(ResponseCode::NXDomain),
            (_, []) if asked == RecordType::SRV => self.srv(name, place, entry, None, None),
            (Entry::Address { ips, .. }, []) => self.addresses(name, ips, asked),
            (Entry::Headless(hosts), []) => {
                let ips: BTreeSet<IpAddr> = hosts.iter().map(|host| host.ip).collect();
                self.addresses(name, &ips.into_iter().collect::<Vec<_>>(), asked)
            }
            (_, [protocol]) if protocol.starts_with('_') => self.under(name, place, entry, None, protocol, asked),
            (_, [port, protocol]) if port.starts_with('_') && protocol.starts_with('_') => {
                self.under(name, place, entry, Some(port), protocol, asked)
            }
            (Entry::Headless(hosts), [host]) => {
                let ips: BTreeSet<IpAddr> = hosts.iter().filter(|own| own.name == *host).map(|own| own.ip).collect();
                match ips.is_empty() {
                    true => self.nothing(ResponseCode::NXDomain),
                    false => self.addresses(name, &ips.into_iter().collect::<Vec<_>>(), asked),
                }
            }
            _ => self.nothing(ResponseCode::NXDomain),
        };
        Answer::Known(reply)
    }

    /// `_port._proto` and `_proto` before a Service's name.
    fn under(
        &self,
        name: &Name,
        place: (&str, &str),
        entry: &Entry,
        port: Option<&str>,
        protocol: &str,
        asked: RecordType,
    ) -> Reply {
        let port = port.map(|port| port.trim_start_matches('_'));
        let protocol = protocol.trim_start_matches('_');
        let reply = self.srv(name, place, entry, port, Some(protocol));
        match (reply.answers.is_empty(), port) {
            (true, _) => self.nothing(ResponseCode::NXDomain),
            (false, Some(_)) if matches!(asked, RecordType::SRV | RecordType::ANY) => reply,
            (false, _) => self.nothing(ResponseCode::NoError),
        }
    }

    /// SRV records; ports without a name have none of their own.
    fn srv(
        &self,
        name: &Name,
        (service, namespace): (&str, &str),
        entry: &Entry,
        port: Option<&str>,
        protocol: Option<&str>,
    ) -> Reply {
        let fits =
            |own: &&Port| port.is_none_or(|port| own.0 == port && !port.is_empty()) && protocol.is_none_or(|word| own.1 == word);
        let mut reply = found([]);
        let mut add = |host: Option<Name>, ips: &[IpAddr], ports: &[Port]| {
            let Some(host) = host else { return };
            let numbers: BTreeSet<u16> = ports.iter().filter(fits).map(|own| own.2).collect();
            if numbers.is_empty() {
                return;
            }
            reply
                .answers
                .extend(numbers.into_iter().map(|number| record(name, RData::SRV(SRV::new(0, 100, number, host.clone())))));
            reply.additional.extend(ips.iter().map(|ip| record(&host, RData::from(*ip))));
        };
        match entry {
            Entry::Address { ips, ports } => add(self.name(&[service, namespace, "svc"]), ips, ports),
            Entry::Headless(hosts) => {
                for host in hosts {
                    add(self.name(&[&host.name, service, namespace, "svc"]), &[host.ip], &host.ports);
                }
            }
            Entry::Alias(_) => {}
        }
        reply.additional.sort_by(|a, b| a.name.iter().cmp(b.name.iter()).then_with(|| a.data.ip_addr().cmp(&b.data.ip_addr())));
        reply.additional.dedup();
        if reply.answers.is_empty() { self.nothing(ResponseCode::NoError) } else { reply }
    }

    fn addresses(&self, name: &Name, ips: &[IpAddr], asked: RecordType) -> Reply {
        let fits = |ip: &&IpAddr| match ip {
            IpAddr::V4(_) => matches!(asked, RecordType::A | RecordType::ANY),
            IpAddr::V6(_) => matches!(asked, RecordType::AAAA | RecordType::ANY),
        };
        let records: Vec<Record> = ips.iter().filter(fits).map(|ip| record(name, RData::from(*ip))).collect();
        if records.is_empty() { self.nothing(ResponseCode::NoError) } else { found(records) }
    }

    fn of_kind(&self, asked: RecordType, records: Vec<Record>, own: RecordType) -> Reply {
        if asked == own || asked == RecordType::ANY { found(records) } else { self.nothing(ResponseCode::NoError) }
    }

    fn apex(&self, name: &Name, asked: RecordType) -> Reply {
        let server = self.name(&["ns", "dns"]).map(|server| record(name, RData::NS(NS(server))));
        let mut records = Vec::new();
        if matches!(asked, RecordType::NS | RecordType::ANY) {
            records.extend(server);
        }
        if matches!(asked, RecordType::SOA | RecordType::ANY) {
            records.extend(self.start());
        }
        if records.is_empty() { self.nothing(ResponseCode::NoError) } else { found(records) }
    }

    fn start(&self) -> Option<Record> {
        let (server, person) = (self.name(&["ns", "dns"])?, self.name(&["hostmaster"])?);
        let soa = SOA::new(server, person, self.serial, 7200, 1800, 86400, NEGATIVE_TTL);
        Some(Record::from_rdata(self.domain.clone(), NEGATIVE_TTL, RData::SOA(soa)))
    }

    /// NXDOMAIN or NODATA, with the SOA for negative caching.
    fn nothing(&self, code: ResponseCode) -> Reply {
        Reply { code, authoritative: true, authority: self.start().into_iter().collect(), ..Reply::default() }
    }
}

fn record(name: &Name, data: RData) -> Record {
    Record::from_rdata(name.clone(), TTL, data)
}

/// A name's labels from the left; `None` if one is not ASCII.
fn ascii_labels(name: &Name) -> Option<Vec<&str>> {
    name.iter().map(|label| std::str::from_utf8(label).ok().filter(|label| label.is_ascii())).collect()
}

pub(crate) fn found(records: impl IntoIterator<Item = Record>) -> Reply {
    Reply { authoritative: true, answers: records.into_iter().collect(), ..Reply::default() }
}

/// The address that a reverse lookup asks about.
fn reversed(labels: &[&str]) -> Option<IpAddr> {
    match labels {
        [d, c, b, a, "in-addr", "arpa"] => {
            Some([a.parse::<u8>().ok()?, b.parse().ok()?, c.parse().ok()?, d.parse().ok()?].into())
        }
        [nibbles @ .., "ip6", "arpa"] if nibbles.len() == 32 && nibbles.iter().all(|nibble| nibble.len() == 1) => {
            let add = |bits: u128, nibble: &&str| Some(bits << 4 | u128::from_str_radix(nibble, 16).ok()?);
            Some(IpAddr::V6(nibbles.iter().rev().try_fold(0, add)?.into()))
        }
        _ => None,
    }
}

/// The address that a dashed name spells: `10-244-0-5`, `fd00--1`.
fn spelt(dashed: &str) -> Option<IpAddr> {
    let v4 = || dashed.replace('-', ".").parse::<Ipv4Addr>().ok().map(IpAddr::V4);
    let v6 = || dashed.replace('-', ":").parse::<Ipv6Addr>().ok().map(IpAddr::V6);
    v4().or_else(v6)
}

fn dashed(ip: IpAddr) -> String {
    ip.to_string().replace(['.', ':'], "-")
}

fn hosts_of(slice: &EndpointSlice) -> Vec<Host> {
    let ports: Vec<Port> = slice
        .ports
        .iter()
        .flatten()
        .filter_map(|port| {
            let protocol = port.protocol.as_deref().unwrap_or("TCP").to_ascii_lowercase();
            Some((port.name.clone().unwrap_or_default(), protocol, u16::try_from(port.port?).ok()?))
        })
        .collect();
    let ready = slice
        .endpoints
        .iter()
        .flatten()
        .filter(|endpoint| endpoint.conditions.as_ref().and_then(|conditions| conditions.ready) != Some(false));
    ready
        .flat_map(|endpoint| {
            let ips = endpoint.addresses.iter().filter_map(|address| address.parse::<IpAddr>().ok());
            let named = endpoint.hostname.clone().filter(|name| !name.is_empty());
            ips.map(move |ip| (named.clone().unwrap_or_else(|| dashed(ip)), ip))
        })
        .map(|(name, ip)| Host { name, ip, ports: ports.clone() })
        .collect()
}

/// A Service whose address is not given out yet has no name yet.
fn entry(service: &Service, hosts: BTreeSet<Host>) -> Option<Entry> {
    let spec = service.spec.as_ref()?;
    if spec.type_.as_deref() == Some("ExternalName") {
        return spec.external_name.clone().map(Entry::Alias);
    }
    let first = spec.cluster_ip.as_deref().unwrap_or_default();
    if first == "None" {
        return Some(Entry::Headless(hosts.into_iter().collect()));
    }
    let all = spec.cluster_ips.iter().flatten().map(String::as_str);
    let ips: BTreeSet<IpAddr> = all.chain([first]).filter_map(|ip| ip.parse().ok()).collect();
    let ports = spec.ports.iter().flatten().filter_map(|port| {
        let protocol = port.protocol.as_deref().unwrap_or("TCP").to_ascii_lowercase();
        Some((port.name.clone().unwrap_or_default(), protocol, u16::try_from(port.port).ok()?))
    });
    (!ips.is_empty()).then(|| Entry::Address { ips: ips.into_iter().collect(), ports: ports.collect() })
}
