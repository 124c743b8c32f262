//! The node's packet rules, as text for `nft -f`. Building the text is pure; applying it replaces the table as a whole.
//!
//! No rule uses `fib` or `numgen`, which the kernels of small virtual machines lack: the node's addresses are in a set, and
//! chance comes from `meta random`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::net::IpAddr;
use std::time::Duration;

use balsa_api::cidr::{Cidr, Family};
use tokio::process::Command;

use super::records::Record;

/// `nft` that takes longer is killed.
const DEADLINE: Duration = Duration::from_secs(10);

/// A port of the node that leads to a pod.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Forward {
    /// On which address of the node; `None` for all.
    pub host_ip: Option<IpAddr>,
    /// `tcp`, `udp` or `sctp`.
    pub protocol: &'static str,
    /// The node's port.
    pub host_port: u16,
    /// The pod.
    pub pod_ip: IpAddr,
    /// The pod's port.
    pub pod_port: u16,
}

/// Everything that the rules depend on.
#[derive(Debug, Clone)]
pub struct Rules<'a> {
    /// Name of the table.
    pub table: &'a str,
    /// Addresses of all pods. Its family is the table's.
    pub cluster_cidr: Cidr,
    /// Addresses of all services.
    pub service_cidr: Option<Cidr>,
    /// hostPorts.
    pub forwards: Vec<Forward>,
    /// From the cluster's DNS addresses to the agent's port. No hostPort applies to these addresses.
    pub dns: Vec<Forward>,
    /// The node's own addresses in this family.
    pub local: BTreeSet<IpAddr>,
}

/// How nft spells what differs between the IP families. Each family has tables of its own, with the same names.
#[derive(Debug, Clone, Copy)]
pub struct Syntax {
    /// The table family, and the keyword of header expressions.
    pub ip: &'static str,
    /// The type of an address.
    pub addr: &'static str,
    /// The loopback range.
    pub loopback: &'static str,
}

/// The spelling for a family.
pub fn syntax(family: Family) -> Syntax {
    match family {
        Family::V4 => Syntax { ip: "ip", addr: "ipv4_addr", loopback: "127.0.0.0/8" },
        Family::V6 => Syntax { ip: "ip6", addr: "ipv6_addr", loopback: "::1" },
    }
}

/// The forwards of some sandboxes. Of two for the same port the first sandbox's counts: the scheduler does not let
/// that happen, but a leftover may.
pub fn forwards<'a>(records: impl Iterator<Item = &'a Record>, family: Family) -> Vec<Forward> {
    let mut by_port = BTreeMap::new();
    for record in records {
        let Some(pod_ip) = record.ips.iter().copied().find(|ip| Family::of(*ip) == family) else { continue };
        for port in record.ports().into_iter().filter(|port| port.host_ip.is_none_or(|ip| Family::of(ip) == family)) {
            let host_ip = port.host_ip.filter(|ip| !ip.is_unspecified());
            let protocol = match port.protocol.to_ascii_uppercase().as_str() {
                "UDP" => "udp",
                "SCTP" => "sctp",
                _ => "tcp",
            };
            let (host_port, pod_port) = (port.host_port, port.container_port);
            by_port.entry((host_ip, protocol, host_port)).or_insert(Forward { host_ip, protocol, host_port, pod_ip, pod_port });
        }
    }
    by_port.into_values().collect()
}

/// The whole table, replacing what is there in one transaction.
pub fn table(rules: &Rules<'_>) -> String {
    let Rules { table, cluster_cidr, .. } = rules;
    let Syntax { ip, addr, loopback } = syntax(cluster_cidr.family());
    let any = elements(&rules.forwards, None);
    let one = elements(&rules.forwards, Some(()));
    let refuse = rules.service_cidr.map_or_else(String::new, |services| {
        // What no service rule has translated or refused before would leave by the default route.
        format!("{ip} daddr {services} {ip} daddr != @local reject")
    });
    let hairpins: BTreeSet<IpAddr> = rules.forwards.iter().map(|forward| forward.pod_ip).collect();
    let hairpins = members(hairpins.into_iter().map(|ip| format!("{ip} . {ip}")));
    let local = members(rules.local.iter().map(ToString::to_string));
    // IPv6 has no `route_localnet`: a translated packet from ::1 would be dropped.
    let unroutable = if cluster_cidr.family() == Family::V6 { "ip6 daddr ::1 return" } else { "" };
    // Docker's resolver and systemd's have such addresses. The node's own lookups go there.
    let resolvers = if cluster_cidr.family() == Family::V4 {
        "ip daddr 127.0.0.2-127.255.255.255 meta l4proto { tcp, udp } th dport 53 return"
    } else {
        ""
    };
    let dns = dns_rules(&rules.dns);
    format!(
        "table {ip} {table} {{}}
delete table {ip} {table}
table {ip} {table} {{
  map hostports {{
    type inet_proto . inet_service : {addr} . inet_service
    {any}
  }}
  map hostports_of_address {{
    type {addr} . inet_proto . inet_service : {addr} . inet_service
    {one}
  }}
  set hairpins {{
    type {addr} . {addr}
    {hairpins}
  }}
  set local {{
    type {addr}
    {local}
  }}
  chain hostports {{
    {unroutable}{dns}
    dnat {ip} to {ip} daddr . meta l4proto . th dport map @hostports_of_address
    {resolvers}
    dnat {ip} to meta l4proto . th dport map @hostports
  }}
  chain prerouting {{
    type nat hook prerouting priority dstnat; policy accept;
    {ip} daddr @local jump hostports
  }}
  chain output {{
    type nat hook output priority -100; policy accept;
    {ip} daddr {loopback} goto hostports
    {ip} daddr @local goto hostports
  }}
  chain postrouting {{
    type nat hook postrouting priority srcnat; policy accept;
    {ip} saddr {cluster_cidr} {ip} daddr != {cluster_cidr} masquerade
    {ip} saddr {loopback} {ip} daddr {cluster_cidr} masquerade
    ct status dnat {ip} saddr . {ip} daddr @hairpins masquerade
  }}
  chain forward {{
    type filter hook forward priority 20; policy accept;
    {refuse}
  }}
  chain local_out {{
    type filter hook output priority 20; policy accept;
    {refuse}
  }}
}}
"
    )
}

fn dns_rules(forwards: &[Forward]) -> String {
    let mut text = String::new();
    for Forward { protocol, host_port, pod_ip, pod_port, .. } in forwards.iter().filter(|dns| dns.host_port != dns.pod_port) {
        let _ = write!(text, "ip daddr {pod_ip} {protocol} dport {host_port} dnat to {pod_ip}:{pod_port}\n    ");
    }
    for address in BTreeSet::from_iter(forwards.iter().map(|dns| dns.pod_ip)) {
        let _ = write!(text, "ip daddr {address} return\n    ");
    }
    text
}

/// `elements = {…}` of a set; nothing for an empty one.
fn members(all: impl Iterator<Item = String>) -> String {
    all.reduce(|all, next| format!("{all}, {next}")).map_or_else(String::new, |all| format!("elements = {{ {all} }}"))
}

/// The elements of a map from `meta random` to each of `values` with the same chance.
pub fn at_random(values: &[String]) -> String {
    let start = |index: usize| (1_u64 << 32) * index as u64 / values.len() as u64;
    let element = |(index, value)| format!("{}-{} : {value}", start(index), start(index + 1) - 1);
    values.iter().enumerate().map(element).collect::<Vec<_>>().join(", ")
}

/// `elements = {…}` of the forwards for all addresses, or for one.
fn elements(forwards: &[Forward], of_address: Option<()>) -> String {
    let mut text = String::new();
    for forward in forwards.iter().filter(|forward| forward.host_ip.is_some() == of_address.is_some()) {
        text.push_str(if text.is_empty() { "elements = { " } else { ", " });
        if let Some(ip) = forward.host_ip {
            let _ = write!(text, "{ip} . ");
        }
        let Forward { protocol, host_port, pod_ip, pod_port, .. } = forward;
        let _ = write!(text, "{protocol} . {host_port} : {pod_ip} . {pod_port}");
    }
    if !text.is_empty() {
        text.push_str(" }");
    }
    text
}

/// Applies the rules atomically.
pub async fn apply(text: &str) -> Result<(), String> {
    run(&["-f", "-"], text).await.map(drop)
}

/// Whether our table is there, by one of its chains.
pub async fn is_there(family: Family, table: &str, chain: &str) -> bool {
    run(&["list", "chain", syntax(family).ip, table, chain], "").await.is_ok()
}

/// What a table has, without the elements of its sets, as JSON.
pub async fn list(family: Family, table: &str) -> Result<String, String> {
    run(&["-j", "-t", "list", "table", syntax(family).ip, table], "").await
}

/// Removes our table. Idempotent.
pub async fn delete(family: Family, table: &str) -> Result<(), String> {
    let ip = syntax(family).ip;
    apply(&format!("table {ip} {table} {{}}\ndelete table {ip} {table}\n")).await
}

async fn run(arguments: &[&str], input: &str) -> Result<String, String> {
    let mut command = Command::new("nft");
    let run = super::cni::run_with_input(command.args(arguments), input);
    let output = tokio::time::timeout(DEADLINE, run)
        .await
        .map_err(|_| format!("nft did not end in {DEADLINE:?}"))?
        .map_err(|error| format!("nft could not be run: {error}"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let problem: String = String::from_utf8_lossy(&output.stderr).trim().chars().take(2000).collect();
    Err(format!("nft failed: {problem}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::PodName;

    fn record(id: &str, ip: &str, ports: &str) -> Record {
        Record {
            id: id.into(),
            pod: PodName { namespace: "ns".into(), name: id.into(), uid: id.into() },
            ips: ip.parse().into_iter().collect(),
            host_ports: ports.into(),
            list: None,
            capabilities: Default::default(),
        }
    }

    fn text(forwards: Vec<Forward>, service_cidr: Option<&str>) -> String {
        let service_cidr = service_cidr.map(|text| text.parse().unwrap());
        let rules = Rules {
            table: "t",
            cluster_cidr: "10.244.0.0/16".parse().unwrap(),
            service_cidr,
            forwards,
            dns: vec![],
            local: BTreeSet::new(),
        };
        table(&rules)
    }

    #[test]
    fn each_port_has_one_pod() {
        let records = [
            record("a", "10.244.1.2", "*/8080/80/TCP,127.0.0.1/53/5353/UDP,0.0.0.0/81/81/TCP"),
            record("b", "10.244.1.3", "*/8080/80/TCP,::1/9/9/TCP"),
            record("c", "", "*/7/7/TCP"),
        ];
        let all = forwards(records.iter(), Family::V4);
        let text = text(all, None);
        assert!(text.contains("elements = { tcp . 81 : 10.244.1.2 . 81, tcp . 8080 : 10.244.1.2 . 80 }"), "{text}");
        assert!(text.contains("elements = { 127.0.0.1 . udp . 53 : 10.244.1.2 . 5353 }"), "{text}");
        assert!(text.contains("elements = { 10.244.1.2 . 10.244.1.2 }"), "only what a pod sends to itself: {text}");
    }

    #[test]
    fn the_table_is_replaced_as_a_whole_and_nothing_else_is_touched() {
        let text = text(vec![], Some("10.96.0.0/16"));
        assert!(text.starts_with("table ip t {}\ndelete table ip t\ntable ip t {"), "{text}");
        assert!(!text.contains("flush") && !text.contains("elements"), "{text}");
        assert_eq!(text.matches("ip daddr 10.96.0.0/16 ip daddr != @local reject").count(), 2);
        assert!(text.contains("ip saddr 10.244.0.0/16 ip daddr != 10.244.0.0/16 masquerade"));
    }
}
