//! What `up --advertise` and `join` make of their flags, and what they refuse. Pure.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_api::machines::{self, ControlPlanes, Roster, check_node_name};
use balsa_api::version::KUBELET as VERSION;
use k8s_openapi::api::core::v1::Node;
use serde_json::Value;

use crate::definition::layout::Layout;
use crate::definition::machine::{FOUNDER, Machine};
use crate::definition::settings::{MAX_STORES, Settings};
use crate::plan::ports::choose_local_ports;
use crate::plan::{Facts, check_names};

/// The flags that a joining machine takes from the cluster.
const SHARED: [&str; 7] =
    ["cluster", "pod-cidr", "service-cidr", "no-load-balancer", "no-ingress", "no-observer", "store-endpoints"];
/// The flags that are for a cluster on one engine.
const LOCAL: [&str; 15] = [
    "nodes",
    "stores",
    "apiservers",
    "schedulers",
    "controllers",
    "api-port",
    "store-port",
    "node-cidr",
    "cni-conf",
    "dual-stack",
    "etcd",
    "api-address",
    "api-names",
    "private-files",
    "no-pod-network",
];
/// A third of the time after which an API server's Lease counts as expired.
const MAX_SKEW_SECONDS: i64 = 10;

/// Whether `up` is about a cluster of machines.
pub fn applies(facts: &Facts, wanted: &Settings) -> bool {
    wanted.advertise.is_some()
        || wanted.node_name.is_some()
        || wanted.store_endpoints.is_some()
        || facts.layout().machine.is_some()
}

/// The name that a node gets by default.
pub fn node_name(host_name: &str) -> String {
    host_name.split('.').next().unwrap_or_default().to_ascii_lowercase().replace('_', "-")
}

/// A machine has one of each.
pub fn sizes() -> Settings {
    Settings { nodes: Some(1), stores: Some(1), apiservers: Some(1), ..Settings::default() }
}

/// The machine as `up` is to leave it.
pub fn up(facts: &Facts, wanted: &Settings, host_name: &str, is_free: &dyn Fn(u16) -> bool) -> Result<Layout> {
    let (current, given, usual) = (facts.layout(), wanted.fields(), Layout::new(sizes()).settings().fields());
    if let Some(flag) = LOCAL.into_iter().find(|flag| !given[*flag].is_null() && given[*flag] != usual[*flag]) {
        bail!("--{flag} is for a cluster on one engine: with --advertise each machine is one node, and `join` adds more");
    }
    ensure!(
        wanted.node_shapes.as_ref().is_none_or(|shapes| shapes.is_empty()),
        "node-shapes is for a cluster on one engine: with --advertise a node is its machine, and kubectl sets labels and taints"
    );
    let saved = facts.saved().filter(|saved| saved.has_record || !saved.stores.is_empty()).map(|_| current.settings());
    let defaults = Settings { node_name: Some(node_name(host_name)), ..sizes() };
    let settings = Settings { membership: None, ..wanted.clone() }.or(saved.clone().unwrap_or(defaults));
    let mut layout = facts.with(settings);
    let machine =
        layout.machine.clone().context("--node-name and --store-endpoints need --advertise with this machine's address")?;
    if let Some(saved) = saved {
        let (was, is) = (saved.fields(), layout.settings().fields());
        // The machine's address and the members of the user's etcd may change.
        let differs = |flag: &&str| match *flag {
            "advertise" | "store-endpoints" => was[*flag].is_null() != is[*flag].is_null(),
            _ => was[*flag] != is[*flag],
        };
        if let Some(flag) = ["advertise", "node-name"].into_iter().chain(SHARED).find(differs) {
            let remedy = match &current.machine {
                None => "create another cluster with --cluster".to_owned(),
                Some(own) if own.is_founder() => format!("delete the cluster with `{}`", current.hint("down --wipe")),
                Some(_) => format!("run `{}` and join again", current.hint("leave")),
            };
            bail!("--{flag} cannot change on an existing cluster: leave the flag out, or {remedy}");
        }
    }
    if let (Some(was), Some(is)) = (&current.machine, &mut layout.machine)
        && was.address != is.address
    {
        is.membership.former_addresses.push(was.address);
    }
    if layout.needs_balancer() {
        layout.api_balancer_port.get_or_insert(machines::BALANCER_PORT);
    }
    if machine.is_founder() {
        choose_local_ports(&mut layout, is_free)?;
    }
    check(facts, &layout, &machine).map(|()| layout)
}

/// Refuses values that cannot work, and names that the engine has given to others.
pub fn check(facts: &Facts, layout: &Layout, Machine { address, node, store_endpoints, .. }: &Machine) -> Result<()> {
    facts.check_folder()?;
    ensure!(layout.in_volume, "a cluster of machines keeps its state in a volume: leave out --state");
    let is_special = address.is_loopback() || address.is_unspecified() || address.is_multicast() || address.is_broadcast();
    ensure!(!is_special, "other machines cannot reach {address}: give --advertise this machine's address in their network");
    check_node_name(node).or_else(|problem| bail!("{problem}: choose another with --node-name"))?;
    let is_url =
        |url: &&String| url.parse::<http::Uri>().is_ok_and(|url| url.scheme_str() == Some("https") && url.port().is_some());
    if let Some(url) = store_endpoints.iter().find(|url| !is_url(url)) {
        bail!("--store-endpoints {url:?} is not a URL such as https://HOST:2379");
    }
    layout.check()?;
    check_names(facts, layout)
}

/// A list of the control-plane machines, by its source.
pub enum Known {
    /// No API server answers.
    Remembered(ControlPlanes),
    Current(ControlPlanes),
    /// From the machine that `--server` names.
    Named(ControlPlanes),
}

impl Known {
    pub fn into_list(self) -> ControlPlanes {
        let (Self::Remembered(list) | Self::Current(list) | Self::Named(list)) = self;
        list
    }
}

/// The layout with this list of control-plane machines.
pub fn with_list(layout: &Layout, list: ControlPlanes) -> Layout {
    let mut layout = layout.clone();
    if let Some(machine) = &mut layout.machine {
        machine.membership.control_planes = list;
    }
    layout
}

/// The same, with this machine at its address. A control-plane machine that is missing from the list gets a place again only with `--server`.
pub fn place(layout: &Layout, known: Known) -> Result<Layout> {
    let mut machine = layout.joined()?.clone();
    if let Some(own) = machine.number() {
        let is_listed = |list: &ControlPlanes| list.get(&own).is_some_and(|address| machine.has_had(*address));
        match &known {
            Known::Current(list) if !is_listed(list) => bail!(left_out(layout, list.values().next())),
            Known::Named(list) if !is_listed(list) && list.contains_key(&own) => {
                machine.membership.number = Some(number(list, machine.address)?);
            }
            _ => {}
        }
    }
    let mut list = known.into_list();
    if let Some(own) = machine.number() {
        list.remove(&own);
        enter(&mut list, &machine)?;
    }
    machine.membership.control_planes = list;
    Ok(Layout { machine: Some(machine), ..layout.clone() })
}

/// Lists a control-plane machine at its address.
pub fn enter(list: &mut ControlPlanes, machine: &Machine) -> Result<()> {
    let Some(own) = machine.number() else { return Ok(()) };
    for (number, address) in list.iter() {
        if *number == own {
            ensure!(machine.has_had(*address), "the machine at {address} has taken the number {own}: run `up` with --server");
        } else {
            ensure!(
                *address != machine.address,
                "the control-plane machine {number} is listed at {address}: run `up --advertise` there first, or remove it with `leave --node`"
            );
        }
    }
    list.insert(own, machine.address);
    Ok(())
}

/// The refusal for a machine that was removed, or that was down while the store was restored.
pub fn left_out(layout: &Layout, server: Option<&Ipv4Addr>) -> String {
    let server = server.map_or_else(|| "ADDRESS".to_owned(), Ipv4Addr::to_string);
    format!(
        "the control plane has gone on without this machine: `{}` adds it again, keeps its volumes, and sets its store's data aside",
        layout.hint(&format!("up --server {server}"))
    )
}

pub fn roster(layout: &Layout, control_planes: ControlPlanes) -> Roster {
    let mut settings = layout.settings().fields();
    settings.retain(|flag, _| SHARED.contains(&flag.as_str()));
    Roster { version: VERSION.to_owned(), settings: Value::Object(settings), control_planes }
}

/// The flags of a machine that joins. `ahead` is how many seconds its clock is ahead of the cluster's.
pub fn admit(roster: &Roster, ahead: i64) -> Result<Settings> {
    ensure!(
        roster.version == VERSION,
        "the cluster runs {}, and this program is {VERSION}: install the cluster's version",
        roster.version
    );
    ensure!(
        ahead.abs() <= MAX_SKEW_SECONDS,
        "this machine's clock is {} s {} the cluster's: synchronize both, such as with `timedatectl set-ntp true`",
        ahead.abs(),
        if ahead > 0 { "ahead of" } else { "behind" }
    );
    let mut shared = roster.settings.as_object().cloned().unwrap_or_default();
    shared.retain(|flag, _| SHARED.contains(&flag.as_str()));
    Ok(sizes().or(serde_json::from_value(shared.into())?))
}

/// The number of a control-plane machine: the one that it has, or the lowest that is free.
pub fn number(control_planes: &ControlPlanes, address: Ipv4Addr) -> Result<u8> {
    let numbers = || FOUNDER + 1..=MAX_STORES;
    let own = numbers().find(|number| control_planes.get(number) == Some(&address));
    let number = own.or_else(|| numbers().find(|number| !control_planes.contains_key(number)));
    number.context("the cluster has no room for another control-plane machine: join without --control-plane")
}

/// The remedy for a name that is taken.
pub fn other_name(node: &str) -> String {
    let leave = format!("{} leave --node {node}", crate::support::shell::command());
    format!("choose another with --node-name, or if that node is lost run `{leave}` on a control-plane machine")
}

/// Refuses a name or an address that another node has. Only a machine that `resumes` may find its own node.
pub fn check_nodes(nodes: &[Node], machine: &Machine, resumes: bool) -> Result<()> {
    for node in nodes {
        let name = node.metadata.name.as_deref().unwrap_or_default();
        match (name == machine.node, machines::address(node) == Some(machine.address)) {
            (true, true) if resumes => {}
            (true, _) => bail!("the node name {name} is taken: {}", other_name(name)),
            (false, true) => bail!(
                "the node {name} has the address {}: run `{} leave --node {name}` on a control-plane machine",
                machine.address,
                crate::support::shell::command()
            ),
            (false, false) => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::layout::testing::settings;
    use crate::disk::folder::{Content, Saved};

    fn planned(existing: Option<&Layout>, flags: &str) -> Result<Layout> {
        let saved = |layout: &Layout| {
            let settings = Settings::parse(Settings { state: None, ..layout.settings() }.to_yaml().unwrap().as_bytes()).unwrap();
            Content::Cluster(Box::new(Saved { settings, has_record: true, ..Saved::default() }))
        };
        let facts =
            Facts { name: "balsa".into(), in_volume: true, content: existing.map(saved).unwrap_or_default(), ..Facts::default() };
        up(&facts, &settings(&Vec::from_iter(flags.split_whitespace())), "Lab_1.example.org", &|_| true)
    }

    #[test]
    fn a_machine_keeps_its_record_and_refuses_what_cannot_work() {
        let founded = planned(None, "--advertise=192.0.2.1").unwrap();
        assert_eq!(founded.machine.as_ref().map(|own| (&*own.node, own.is_founder())), Some(("lab-1", true)));
        assert_eq!(planned(Some(&founded), "").unwrap(), founded);
        for (existing, flags, cause) in [
            (None, "--advertise=127.0.0.1", "cannot reach 127.0.0.1"),
            (None, "--advertise=192.0.2.1 --nodes=3", "--nodes is for a cluster on one engine"),
            (None, "--advertise=192.0.2.1 --node-name=localhost", "is reserved"),
            (None, "--advertise=192.0.2.1 --store-endpoints=http://a:2379", "not a URL such as https"),
            (None, "--store-endpoints=https://a:2379", "need --advertise"),
            (Some(&Layout::default()), "--advertise=192.0.2.1", "--advertise cannot change"),
            (Some(&founded), "--node-name=other", "--node-name cannot change"),
            (Some(&founded), "--store-endpoints=https://a:2379", "--store-endpoints cannot change"),
        ] {
            let error = planned(existing, flags).unwrap_err().to_string();
            assert!(error.contains(cause), "{flags}: {error}");
        }
    }

    #[test]
    fn a_machine_joins_with_the_clusters_version_clock_and_ranges() {
        let roster = roster(&planned(None, "--advertise=192.0.2.1 --pod-cidr=10.7.0.0/16").unwrap(), ControlPlanes::new());
        let settings = admit(&roster, -10).unwrap();
        assert_eq!((settings.pod_cidr.as_deref(), settings.advertise, settings.page_port), (Some("10.7.0.0/16"), None, None));
        assert!(admit(&roster, -11).unwrap_err().to_string().contains("11 s behind"));
        assert!(admit(&Roster { version: "v0".into(), ..roster }, 0).unwrap_err().to_string().contains("the cluster runs v0"));
    }

    #[test]
    fn an_interrupted_change_of_address_goes_on() {
        let founded = planned(None, "--advertise=192.0.2.1").unwrap();
        let interrupted = planned(Some(&founded), "--advertise=192.0.2.2").unwrap();
        let moved = planned(Some(&interrupted), "--advertise=192.0.2.3").unwrap();
        for host in 1..=3 {
            let listed = Ipv4Addr::new(192, 0, 2, host);
            let machine = place(&moved, Known::Current([(1, listed)].into())).unwrap().machine.unwrap();
            assert_eq!(machine.founder(), Some(machine.address));
            assert_eq!(machine.number_at(listed), Some(1));
        }
        let taken = [(1, [192, 0, 2, 1].into()), (2, [192, 0, 2, 3].into())];
        assert!(
            place(&moved, Known::Current(taken.into())).unwrap_err().to_string().contains("machine 2 is listed at 192.0.2.3")
        );
    }

    #[test]
    fn a_machine_that_was_left_out_comes_back_only_on_request() {
        let mut layout = planned(None, "--advertise=192.0.2.1").unwrap();
        layout.machine.as_mut().unwrap().membership.number = Some(3);
        let list = |taken: &[u8]| taken.iter().map(|one| (*one, [*one; 4].into())).collect();
        assert!(place(&layout, Known::Current(list(&[1]))).unwrap_err().to_string().contains("up --server 1.1.1.1"));
        let number = |taken| place(&layout, Known::Named(list(taken))).unwrap().machine.unwrap().number();
        assert_eq!(number(&[1]), Some(3));
        assert_eq!(number(&[1, 3]), Some(2));
    }

    #[test]
    fn numbers_are_used_again_but_for_the_founders() {
        let of = |taken: &[u8], own| number(&taken.iter().map(|one| (*one, [*one; 4].into())).collect(), [own; 4].into()).ok();
        assert_eq!([of(&[1, 3], 9), of(&[1, 3], 3), of(&[2], 9), of(&[1, 2, 3, 4, 5], 9)], [Some(2), Some(3), Some(3), None]);
    }
}
