//! Faults for the web page: the few that it offers for each kind of target, and what is active now.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use balsa_cluster::connect::access::Access;
pub use balsa_cluster::connect::faults::Active;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::owner::CLUSTER;
use balsa_cluster::docker::endpoint::Endpoint;
use bollard::query_parameters::EventsOptionsBuilder;
use futures::future::LocalBoxFuture;
use futures::{Stream, StreamExt as _};
use serde::Serialize;

use crate::clock::Clock;
pub use crate::cluster::Role;
use crate::cluster::{Cluster, SERVICE, Site, is_running, label, process_name};
use crate::fault::{Fault, Kind};
use crate::injectors;
use crate::nemesis::Nemesis;
use crate::order::{Action, Order};
use crate::pods::By;
use crate::target::{NAMED_NODE, Target};
use crate::values::{Span, word};
use crate::victims::Victims;

const REPLICATED: &[&str] = &["apiserver", "scheduler", "controllers"];

/// The roles of the targets, the kind, its seconds, a title and a description.
const MENU: [(&[&str], Kind, u64, &str, &str); 14] = [
    (&["store"], Kind::Kill, 0, "Kill", "SIGKILL. Docker restarts it, and it recovers from its Raft log."),
    (&["store"], Kind::Pause, 20, "Pause", "It stops answering, but keeps its connections."),
    (&["store"], Kind::Partition, 30, "Partition", "No packets pass between it and the other stores."),
    (&["apiserver", "scheduler", "controllers", "observer"], Kind::Kill, 0, "Kill", "SIGKILL. Docker restarts it."),
    (REPLICATED, Kind::Pause, 30, "Pause", "It stops answering, but keeps its connections."),
    (REPLICATED, Kind::Partition, 30, "Partition", "No packets pass between it and the other processes."),
    (&["observer"], Kind::Pause, 20, "Pause", "Pods and nodes on this page are not updated meanwhile."),
    (&["node"], Kind::Kill, 0, "Kill the agent", "SIGKILL. Its pods keep running, and the restarted agent adopts them."),
    (
        &["node"],
        Kind::NodeLost,
        90,
        "Lose the node",
        "Its agent stops and its network is cut. It becomes NotReady within a minute.",
    ),
    (&["node"], Kind::Drain, 30, "Drain", "It is cordoned, and its pods are evicted."),
    (&["pod"], Kind::Kill, 0, "Kill", "SIGKILL to its containers. Its restart policy decides what follows."),
    (&["pod"], Kind::Pause, 30, "Pause", "Its processes are frozen."),
    (&["pod"], Kind::Partition, 30, "Partition", "All its packets are dropped."),
    (&["pod"], Kind::Delete, 0, "Delete", "As kubectl delete. Only a pod with a controller is replaced."),
];

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Offer {
    kind: String,
    title: String,
    description: &'static str,
    /// For `balsa fault`.
    options: String,
    /// Whether it can also be asked for with `untilHealed`, which is `--until-healed` in place of the options.
    until_healed: bool,
}

/// By the role of the target.
pub fn offers() -> BTreeMap<&'static str, Vec<Offer>> {
    let mut offers: BTreeMap<_, Vec<Offer>> = BTreeMap::new();
    for (roles, kind, seconds, title, description) in MENU {
        let (title, options) = match seconds {
            0 => (title.to_owned(), String::new()),
            _ => (format!("{title} for {seconds} s"), format!(" --for {seconds}s")),
        };
        let until_healed = !Fault { kind, until_healed: true, ..Fault::default() }.is_instant();
        let offer = Offer { kind: word(&kind), title, description, options, until_healed };
        roles.iter().for_each(|role| offers.entry(*role).or_default().push(offer.clone()));
    }
    offers
}

/// Refuses all that is not on the menu.
fn offered(kind: &str, text: &str, until_healed: bool) -> Result<Fault> {
    // The page knows a node only by its name.
    let target = text.parse().or_else(|problem| format!("{NAMED_NODE}{text}").parse::<Target>().or(Err(problem)));
    let target = target.map_err(|problem: String| anyhow!(problem))?;
    let role = match (&target, target.role()) {
        (Target::Named(_), Some(role)) => word(&role),
        (Target::Pods(pods), _) if matches!(pods.by, By::Name(_)) => "pod".to_owned(),
        _ => bail!("{text:?} is not one process, node or pod"),
    };
    let entry = MENU.iter().find(|(roles, offered, ..)| roles.contains(&&*role) && word(offered) == kind);
    let (_, kind, seconds, ..) = entry.with_context(|| format!("the page does not offer {kind:?} for {text}"))?;
    let duration = (*seconds > 0 && !until_healed).then(|| Span(Duration::from_secs(*seconds)));
    let fault = Fault { kind: *kind, target: Some(target), duration, until_healed, ..Fault::default() };
    fault.validate().map_err(|invalid| anyhow!(invalid.message))?;
    Ok(fault)
}

/// A fault from the menu, with an existing target.
pub struct Accepted(Cluster, Fault);

impl Accepted {
    pub async fn new(site: Site, kind: &str, target: &str, until_healed: bool) -> Result<Self> {
        let fault = offered(kind, target, until_healed)?;
        let cluster = Cluster::discover(site).await?;
        Victims::check(&cluster, "default", &fault).await.map_err(|invalid| anyhow!(invalid.message))?;
        Ok(Self(cluster, fault))
    }

    /// Returns when it is healed, and fails if it did not take effect.
    pub async fn inject(self) -> Result<()> {
        let (Self(cluster, fault), disturbed) = (&self, &Default::default());
        let nemesis = Nemesis {
            cluster,
            clock: Clock::start(),
            namespace: "default",
            shared_engine: false,
            disturbed,
            timetable: Default::default(),
        };
        match nemesis.inject(fault, 0, 0).await.into_iter().find(|injection| !injection.is_measured()) {
            Some(injection) => bail!("{}: {}", injection.label, injection.effect),
            None => Ok(()),
        }
    }
}

/// Ends all faults. Returns a sentence.
pub async fn heal(site: Site) -> Result<String> {
    Ok(injectors::heal(&Cluster::discover(site).await?).await?.sentence)
}

fn active(order: Order) -> Option<Active> {
    let (kind, [targets, mut cut_from]) = match order.action {
        Action::Fault(kind) => (word(&kind), order.sides.names(kind)),
        // Between the repetitions of a fault.
        Action::Wait => ("series".to_owned(), Default::default()),
        _ => return None,
    };
    // A fault on some ports need not cut anything off.
    if order.details.traffic().ports.is_some() {
        cut_from.clear();
    }
    let from = order.issued.as_millisecond();
    let until = (order.issued + order.duration).as_millisecond();
    let until_healed = order.is_until_healed();
    Some(Active { kind, label: order.label, targets, cut_from, from, until, until_healed })
}

/// A [`balsa_cluster::connect::faults::ListActive`].
pub fn list_active(layout: &Layout, access: Access, endpoint: Endpoint) -> LocalBoxFuture<'static, Result<Vec<Active>>> {
    let site = Site::at(layout, access, endpoint);
    Box::pin(async { EngineView::connect(site).await?.faults().await })
}

/// What the engine knows of a cluster.
pub struct EngineView(Cluster);

impl EngineView {
    pub async fn connect(site: Site) -> Result<Self> {
        Cluster::connect(site).await.map(Self)
    }

    /// An item whenever a container starts, exits, or is paused or resumed.
    pub fn changes(&self) -> impl Stream<Item = ()> {
        let filters = HashMap::from([("type", vec!["container"]), ("event", vec!["start", "die", "pause", "unpause"])]);
        let events = self.0.docker.events(Some(EventsOptionsBuilder::default().filters(&filters).build()));
        events.take_while(|event| std::future::ready(event.is_ok())).map(drop)
    }

    /// The processes that faults can hit, and whether each runs.
    pub async fn processes(&self) -> Result<BTreeMap<String, bool>> {
        let containers = self.0.containers(&[(CLUSTER, &self.0.site.name)]).await?;
        let all = containers.iter().filter(|container| Role::of(label(container, SERVICE)).is_some());
        Ok(all.map(|container| (process_name(container), is_running(container))).collect())
    }

    /// Also those of commands.
    pub async fn faults(&self) -> Result<Vec<Active>> {
        Ok(injectors::active(&self.0).await?.into_iter().filter_map(active).collect())
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        fault: Fault,
    }

    #[test]
    fn each_offer_is_what_its_command_does() {
        for (role, offers) in offers() {
            let target = match role {
                "pod" => "pod:shop/web".to_owned(),
                "observer" => role.to_owned(),
                _ => format!("{role}1"),
            };
            for Offer { kind, options, until_healed, .. } in offers {
                let fault = offered(&kind, &target, false).expect("on the menu");
                assert_eq!(fault, Line::parse_from(format!("fault {kind} {target}{options}").split(' ')).fault);
                let typed = Line::parse_from(["fault", &kind, &target, "--until-healed"]).fault;
                assert_eq!(offered(&kind, &target, true).ok(), until_healed.then_some(typed));
                assert_eq!(until_healed, kind != "delete");
            }
        }
    }

    #[test]
    fn nothing_else_is_accepted() {
        for (kind, target) in [
            ("kill", "all"),
            ("kill", "store:all"),
            ("kill", "deployment/web"),
            ("engine-restart", "node1"),
            ("drain", "store1"),
            ("kill", "page"),
            ("kill", "pod:../x"),
        ] {
            assert!(offered(kind, target, false).is_err(), "{kind} {target}");
        }
    }
}
