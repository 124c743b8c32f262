//! What `up`, `down` and `docker compose up` do to a cluster, or why they refuse. Pure.
//!
//! A plan is a list of steps. The command may be killed after any of them, and any command may follow.

pub mod capabilities;
pub mod folder_choice;
pub(crate) mod ports;
pub mod repair;
pub mod restore;
pub mod shapes;
pub mod stand_in;
pub mod store_members;
pub mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};

use crate::definition::adopt::{NEEDS_ENCRYPTION, NEEDS_MOUNTS};
use crate::definition::components::ENCRYPTION;
use crate::definition::layout::{Layout, MOUNT, number_of};
use crate::definition::owner::{Container, Network, POD_CLUSTER};
use crate::definition::settings::Settings;
use crate::definition::shape::{Shape, Shapes};
use crate::definition::subnet::{self, Subnets};
use crate::disk::folder::{Content, Saved};
use crate::disk::stores::Source;
use repair::{Repair, Start};

/// What exists.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    pub name: String,
    pub folder: PathBuf,
    /// Whether the state is in a volume, or will be.
    pub in_volume: bool,
    /// Whether a volume that is not Balsa's has that name.
    pub is_volume_foreign: bool,
    pub content: Content,
    /// All of the engine's containers.
    pub containers: Vec<Container>,
    /// The network with the name of this cluster's.
    pub network: Option<Network>,
    /// The ports of other clusters, stopped ones too.
    pub reserved: BTreeSet<u16>,
    pub subnets: Subnets,
    /// Whether stores are damaged or missing, and the others run but elect no leader.
    pub is_leaderless: bool,
    /// Whether the observer has failed on damaged data.
    pub is_history_damaged: bool,
}

/// How the stores are started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stores {
    /// All of the layout's found a new Raft group.
    Bootstrap,
    /// The group exists, and only these, which have data, start.
    Existing(BTreeSet<u8>),
}

/// One step of a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Write the record.
    Record(Layout),
    /// Write the least number of voters.
    Voters(u8),
    /// Create, replace and remove containers until they are this layout's.
    Containers(Layout, Stores),
    /// Wait until the new Raft group has all its founders and a leader.
    AwaitFounding,
    /// Change the membership until it has this many voters ([`store_members`]).
    Members(u8),
    /// Wait until the API servers and these nodes are ready, and give the Node objects their shapes.
    AwaitReady(Vec<String>),
    /// Evict the pods of the nodes with these numbers and names, or refuse where that would lose something.
    Drain(RangeInclusive<u8>, Vec<String>),
    /// Of the nodes that were drained, delete those that the record no longer has, and uncordon the others.
    FinishDrain,
    /// Stop the pods and remove all containers.
    Stop,
    /// Remove the containers of this folder alone: Compose has started a namesake, which now owns the pods and the network.
    RemoveLeftovers,
    /// Set the data of these stores aside, and the observer's.
    SetAside(Vec<u8>),
    /// Set the data of these stopped stores aside, once the others have a quorum.
    SetDamagedAside(Vec<u8>),
    /// Remove the observer's container, and set its data aside.
    SetHistoryAside,
    /// Make the data of store1 as the only member of a new Raft group, beside that of the stopped stores.
    Found(Source),
    /// Set the data of all stores aside, and put that in its place.
    SwitchStores,
    /// Delete the cluster's files and its entries in the user's kubeconfig.
    Wipe,
}

/// What `up` does, and the cluster that it leaves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Up {
    pub layout: Layout,
    pub steps: Vec<Step>,
}

fn majority(voters: u8) -> usize {
    usize::from(voters / 2 + 1)
}

fn store_list(numbers: impl IntoIterator<Item = u8>) -> String {
    numbers.into_iter().map(|number| format!("store{number}")).collect::<Vec<_>>().join(", ")
}

impl Facts {
    /// The cluster with the settings that it has.
    pub fn layout(&self) -> Layout {
        self.with(self.saved().map(|saved| saved.settings.clone()).unwrap_or_default())
    }

    /// The cluster with these settings.
    pub fn with(&self, settings: Settings) -> Layout {
        Layout { cluster: self.name.clone(), state: self.folder.clone(), in_volume: self.in_volume, ..Layout::new(settings) }
    }

    /// What its folder has, if that holds a cluster.
    pub fn saved(&self) -> Option<&Saved> {
        if let Content::Cluster(saved) = &self.content { Some(saved) } else { None }
    }

    /// The containers that carry the cluster's name.
    pub fn own(&self) -> impl Iterator<Item = &Container> {
        self.containers.iter().filter(|container| container.cluster() == Some(&self.name))
    }

    /// Whether a container runs from this folder or volume.
    pub fn is_here(&self, container: &Container) -> bool {
        if self.in_volume { container.is_in_volume() } else { container.folder().as_ref() == Some(&self.folder) }
    }

    /// Whether any of the cluster's does.
    pub fn has_containers(&self) -> bool {
        self.own().any(|container| self.is_here(container))
    }

    /// Whether the ports of its layout were ever its own. A new clone has a record without ports, so its layout has the defaults.
    pub fn has_had_ports(&self) -> bool {
        self.own().next().is_some() || self.saved().is_some_and(|saved| saved.has_record && saved.settings.api_port.is_some())
    }

    /// A container of another cluster that has this name on the engine.
    fn namesake(&self) -> Option<&Container> {
        self.own().find(|container| !self.is_here(container) && (container.is_in_volume() || container.folder().is_some()))
    }

    /// Refuses a folder that is another cluster's.
    pub fn check_name(&self) -> Result<()> {
        match self.content.name().filter(|name| *name != self.name) {
            Some(other) => bail!(
                "{} holds the cluster {other:?}, not {:?}: leave out --cluster, or choose another folder with --state",
                self.folder.display(),
                self.name
            ),
            None => Ok(()),
        }
    }

    /// Refuses a state that is a mixture of two.
    fn check_not_interrupted(&self) -> Result<()> {
        let is_interrupted = self.saved().is_some_and(|saved| saved.is_interrupted);
        ensure!(!is_interrupted, "the restore of a snapshot was interrupted: `{}` completes it", self.layout().hint("up"));
        Ok(())
    }

    /// Refuses a folder that a cluster cannot start from.
    pub fn check_folder(&self) -> Result<()> {
        self.check_name()?;
        let folder = self.folder.display();
        match &self.content {
            Content::Empty | Content::Cluster(_) => Ok(()),
            Content::Foreign(entry) => {
                bail!("{folder} is not empty (it has {entry:?}) and holds no cluster: choose an empty or new folder with --state")
            }
            Content::Dev => bail!("{folder} holds the state of `dev`: choose another folder with --state"),
            Content::Deleting(_) => {
                bail!(
                    "the deletion of this cluster was interrupted: finish it with `{}`",
                    self.layout().exact_hint("down --wipe")
                )
            }
        }
    }
}

impl Saved {
    /// The stores by the Raft group that they are in. More than one is a split cluster.
    pub fn sides(&self) -> Vec<Vec<u8>> {
        let mut groups: BTreeMap<u64, Vec<u8>> = BTreeMap::new();
        self.stores.iter().for_each(|(number, store)| groups.entry(store.cluster_id).or_default().push(*number));
        let mut sides: Vec<_> = groups.into_values().collect();
        sides.sort();
        sides
    }

    /// The least number of voters of the Raft group; `None` if it was never founded.
    fn least_voters(&self) -> Option<u8> {
        let founders = self.settings.stores?;
        let may_have_writes = self.is_founded() || !self.damaged.is_empty() || self.stores.len() >= majority(founders);
        self.voters.or_else(|| may_have_writes.then_some(founders))
    }
}

/// What the user is told about a split cluster.
pub fn split_message(layout: &Layout, sides: &[Vec<u8>]) -> String {
    let groups: Vec<String> = sides.iter().map(|side| format!("({})", store_list(side.iter().copied()))).collect();
    let data = if layout.in_volume { Path::new(MOUNT) } else { &layout.state }.join("data/STORE");
    let program = match layout.in_volume {
        true => format!("docker run --rm -v {}:{MOUNT} balsa/store:1", layout.volume()),
        false => format!("{} store", crate::support::shell::command()),
    };
    format!(
        "the cluster is split: its stores form the separate Raft groups {}, each with its own objects. Choose one with `{}`, \
         which sets the other stores' data aside. After `down`, `{program} dump {}` lists the objects of a store",
        groups.join(" and "),
        layout.hint("up --keep-side STORE"),
        crate::support::shell::shell_word(&data.to_string_lossy()),
    )
}

/// Plans `up` with the flags `wanted`. `is_free` tells whether a port can be listened on.
pub fn up(facts: &Facts, wanted: &Settings, repair: Option<&Repair>, is_free: &dyn Fn(u16) -> bool) -> Result<Up> {
    facts.check_folder()?;
    facts.check_not_interrupted()?;
    let saved = facts.saved().cloned().unwrap_or_default();
    let current = facts.layout();
    ensure!(
        facts.content != Content::Empty || !facts.has_containers() || facts.in_volume,
        "{} is gone, but its cluster is still running: put the folder back, or run `{}` first",
        facts.folder.display(),
        current.exact_hint("down")
    );
    // A store that is starting may write its data at any moment.
    let has_begun = saved.has_data() || (saved.has_record && facts.has_containers());
    let settings = wanted.clone().or(saved.settings.clone());
    let mut layout = facts.with(settings.clone());
    let node_memory = layout.node_memory.clone();
    if wanted.node_memory.is_none() {
        let is_of_removed_node =
            |word: &str| word.split_once('=').and_then(|(node, _)| number_of(node, "node")) > Some(layout.nodes);
        layout.node_memory = layout.node_memory.iter().filter(|word| !is_of_removed_node(word)).cloned().collect();
    }
    if wanted.node_shapes.is_none() {
        let names = layout.node_names();
        layout.node_shapes.retain(|node, _| names.contains(node) || !current.node_names().contains(node));
    }
    stand_in::name_nodes(&current, &mut layout, wanted.kind_file.is_some());
    // A node that is removed takes its remembered settings along.
    let is_given = |setting: &_| wanted.set.as_ref().is_some_and(|given| given.contains(setting));
    layout.set.retain(|setting| is_given(setting) || number_of(&setting.component, "node") <= Some(layout.nodes));
    if wanted.moved_ports.is_none() {
        // A flag moves all the ports that follow from it.
        let flag_of = |service: &str| if number_of(service, "store").is_some() { wanted.store_port } else { wanted.api_port };
        layout.moved_ports.retain(|service, _| flag_of(service).is_none());
    }
    ports::choose(facts, wanted, &settings, &mut layout, is_free)?;
    layout.check()?;
    if has_begun {
        check_private_files(wanted, &current, &layout)?;
        check_is_meant(&current, &layout)?;
    }
    check_changes(&saved, has_begun, &current, &layout)?;
    layout.node_cidr = subnet::choose(&layout, wanted.node_cidr.is_some(), &facts.subnets)?;

    // Until they are drained, the nodes that go stay in the record.
    let started = facts.own().filter_map(|container| number_of(container.service(), "node")).max();
    let nodes = if saved.has_data() || saved.is_founded() { saved.settings.nodes.max(started) } else { None };
    let interim = match nodes.filter(|nodes| *nodes > layout.nodes) {
        Some(nodes) => Layout { nodes, node_memory, node_shapes: with_leaving(&layout, &current), ..layout.clone() },
        None => layout.clone(),
    };
    let leaving = layout.nodes + 1..=interim.nodes;
    check_volumes(&saved.volumes, &leaving)?;
    check_engine(facts, &interim, is_free)?;

    let Start { mut steps, sound, damaged, voters } = repair::choose(facts, &saved, &interim, repair)?;
    steps.extend(facts.is_history_damaged.then_some(Step::SetHistoryAside));
    if let Some(voters) = voters {
        steps.extend([Step::Voters(voters.min(layout.stores)), Step::Record(interim.clone())]);
        steps.push(Step::Containers(interim.clone(), Stores::Existing(sound)));
        if !damaged.is_empty() {
            steps.push(Step::SetDamagedAside(damaged));
        }
        steps.push(Step::Members(layout.stores));
    } else {
        ensure!(
            !has_begun || layout.stores == current.stores,
            "the first start of this cluster's {} stores is not complete: run `{}` without --stores first",
            current.stores,
            current.hint("up")
        );
        steps.extend([Step::Record(interim.clone()), Step::Containers(interim.clone(), Stores::Bootstrap), Step::AwaitFounding]);
    }
    steps.extend([Step::Voters(layout.stores), Step::AwaitReady(interim.node_objects(interim.nodes))]);
    if !leaving.is_empty() {
        let all = Stores::Existing((1..=layout.stores).collect());
        let names = interim.node_objects(interim.nodes).split_off(layout.nodes.into());
        steps.extend([Step::Drain(leaving, names), Step::Record(layout.clone()), Step::Containers(layout.clone(), all)]);
    }
    steps.push(Step::FinishDrain);
    Ok(Up { layout, steps })
}

/// The shapes of `layout`, and those of the nodes that only `current` has, without ports that are now used otherwise.
fn with_leaving(layout: &Layout, current: &Layout) -> Shapes {
    let mut shapes = current.node_shapes.clone();
    shapes.retain(|node, _| !layout.node_names().contains(node));
    for shape in shapes.values_mut() {
        shape.ports.retain(|port| !layout.ports().contains(&port.host_port));
        shape.ports.retain(|port| !layout.node_ports().any(|(_, other)| other.collides_with(port)));
    }
    shapes.extend(layout.node_shapes.clone());
    shapes
}

/// Refuses to remove nodes that hold volumes.
pub fn check_volumes(volumes: &BTreeMap<u8, PathBuf>, leaving: &RangeInclusive<u8>) -> Result<()> {
    match volumes.iter().rfind(|(node, _)| leaving.contains(node)) {
        Some((node, volume)) => bail!(
            "node{node} has the only copy of a volume ({}): delete its claim first, or keep the node with --nodes {node}",
            volume.display()
        ),
        None => Ok(()),
    }
}

/// Refuses to change what the host paths of an existing cluster mean, except by asking for private files.
fn check_private_files(wanted: &Settings, current: &Layout, layout: &Layout) -> Result<()> {
    if current.private_files == layout.private_files {
        return Ok(());
    }
    ensure!(
        layout.private_files,
        "private files cannot be turned off, because pods would then write to the engine's machine: start another cluster \
         beside this one with --cluster NAME"
    );
    // kind's file always sets `private_files`.
    let is_from_kind = wanted.kind_file.is_some();
    let cause = if is_from_kind { "kind's file needs" } else { "mounts and --no-pod-network need" };
    ensure!(
        wanted.private_files.is_some() && !is_from_kind,
        "the cluster {:?} exists without private files, which {cause}: start another beside it with --cluster NAME. To change \
         this one, run `{}` first; its hostPath and local volumes then start empty",
        current.cluster,
        current.hint("up --private-files")
    );
    Ok(())
}

/// A kind file without a name must not rebuild the default cluster, unless a kind file has made that.
fn check_is_meant(current: &Layout, layout: &Layout) -> Result<()> {
    let is_from_kind = !current.control_plane_nodes().is_empty() && current.node_shapes.values().all(Shape::could_be_of_kind);
    ensure!(
        is_from_kind || !layout.kind_file.lacks_name,
        "kind's file has no `name`, and the cluster {0:?} exists and is not from such a file: start another beside it with \
         --cluster NAME, or change this one with --cluster {0}",
        current.cluster
    );
    Ok(())
}

/// Refuses changes that the cluster's data would not survive.
fn check_changes(saved: &Saved, has_begun: bool, current: &Layout, layout: &Layout) -> Result<()> {
    for (flag, is_given) in [
        ("--etcd", layout.etcd.is_some()),
        ("--cni-conf", layout.cni_conf.is_some()),
        (NEEDS_MOUNTS, !layout.node_shapes.is_empty()),
        (NEEDS_ENCRYPTION, layout.set.iter().any(|setting| setting.flag == ENCRYPTION)),
    ] {
        let is_missing = saved.needs(flag) && !is_given;
        ensure!(!is_missing, "this cluster was started with {flag}: give that flag once more, and it is remembered");
    }
    ensure!(
        layout.chaos_disks || !saved.has_chaos_disks,
        "the stores' data is on chaos disks, and stays there: start another cluster beside it with --cluster NAME"
    );
    if has_begun {
        for (earlier, node) in current.node_names().iter().take(layout.nodes.into()).enumerate() {
            // Only the record tells which nodes are fake.
            ensure!(
                !saved.has_record || current.shape_of(node).fake == layout.shape_of(node).fake,
                "{node} cannot change between real and fake: remove it first with `{}`",
                current.hint(&format!("up --nodes {earlier}"))
            );
            // Its pods and volumes are bound to the name.
            ensure!(
                !saved.has_record || current.name_of(node) == layout.name_of(node),
                "the node {} cannot be renamed to {}: keep its `name` in node-shapes, or start another cluster with --cluster NAME",
                current.name_of(node),
                layout.name_of(node)
            );
        }
        let fixed = [
            ("--dual-stack", current.dual_stack, layout.dual_stack),
            ("--etcd", current.etcd.is_some() || saved.needs("--etcd"), layout.etcd.is_some()),
        ];
        let switched = fixed.into_iter().filter(|(_, was, is)| was != is);
        let spelled = |flag| layout.kind_file.spelling(flag);
        let switched = switched.map(|(flag, was, _)| format!("{} {}", if was { "with" } else { "without" }, spelled(flag)));
        let ranges = [
            ("--pod-cidr", &current.pod_cidr, &layout.pod_cidr),
            ("--service-cidr", &current.service_cidr, &layout.service_cidr),
        ];
        let moved =
            ranges.into_iter().filter(|(_, was, is)| was != is).map(|(flag, was, _)| format!("with {} {was}", spelled(flag)));
        if let Some(how) = switched.chain(moved).next() {
            bail!("this cluster was created {how}, which cannot change: start another beside it with --cluster NAME");
        }
    }
    Ok(())
}

/// Refuses where the names that the cluster needs are taken.
pub fn check_names(facts: &Facts, layout: &Layout) -> Result<()> {
    if let Some(other) = facts.namesake() {
        let hint =
            other.folder().map_or_else(|| layout.hint("down"), |state| Layout { state, ..layout.clone() }.exact_hint("down"));
        bail!("another cluster called {:?} is running: stop it with `{hint}`, or use another --cluster", facts.name);
    }
    ensure!(
        !facts.is_volume_foreign,
        "the volume {} is not Balsa's: use another --cluster, or a folder with --state",
        layout.volume()
    );
    let names: BTreeSet<String> = layout.services().iter().map(|service| layout.container(service)).collect();
    if let Some(other) = facts.containers.iter().find(|other| names.contains(&other.name) && other.cluster() != Some(&facts.name))
    {
        bail!(name_is_taken(&other.name));
    }
    ensure!(
        facts.network != Some(Network::Foreign),
        "the network {}_cluster belongs to a Compose project: use another --cluster",
        facts.name
    );
    Ok(())
}

/// The same, and for its ports.
fn check_engine(facts: &Facts, layout: &Layout, is_free: &dyn Fn(u16) -> bool) -> Result<()> {
    check_names(facts, layout)?;
    let own: BTreeSet<u16> = facts.own().flat_map(|container| container.ports.iter().copied()).collect();
    if let Some((flag, port)) = layout.flagged_ports().into_iter().find(|(_, port)| !own.contains(port) && !is_free(*port)) {
        let holder = facts.containers.iter().find(|other| other.ports.contains(&port));
        let holder = holder.map_or_else(|| "another program".to_owned(), |other| format!("the container {}", other.name));
        bail!("port {port} is already in use by {holder}: stop that, or choose another {}", layout.kind_file.spelling(flag));
    }
    Ok(())
}

/// Plans `down`. No steps: there is no such cluster.
pub fn down(facts: &Facts, wipe: bool) -> Result<Vec<Step>> {
    facts.check_name()?;
    let has_containers = facts.has_containers();
    if let (Content::Foreign(_) | Content::Dev, false) = (&facts.content, has_containers) {
        bail!(
            "{} holds no cluster of `up`: nothing was changed. `{} list` shows the clusters",
            facts.folder.display(),
            crate::support::shell::command()
        );
    }
    let is_alone = facts.namesake().is_none();
    // Pods can outlive their cluster's containers and data.
    let has_pods = facts.containers.iter().any(|container| container.label(POD_CLUSTER) == facts.name);
    let stops = is_alone && (has_containers || has_pods || facts.content.is_cluster());
    let wipes = wipe && (facts.content.is_cluster() || (has_containers && facts.content == Content::Empty));
    let steps = [(stops, Step::Stop), (has_containers && !is_alone, Step::RemoveLeftovers), (wipes, Step::Wipe)];
    Ok(steps.into_iter().filter_map(|(due, step)| due.then_some(step)).collect())
}

/// Plans what comes before `docker compose up` starts the containers of `file`. Compose cannot change a cluster's shape.
pub fn compose(facts: &Facts, file: &Layout) -> Result<Vec<Step>> {
    facts.check_folder()?;
    facts.check_not_interrupted()?;
    let Some(saved) = facts.saved() else { return Ok(vec![Step::Record(file.clone())]) };
    // These change nothing in the cluster's data.
    let Layout { api_port, api_balancer_port, store_port, moved_ports, http_port, https_port, page_port, node_cidr, .. } =
        file.clone();
    let free = Settings { api_balancer_port, http_port, https_port, page_port, node_cidr, ..Settings::default() };
    let recorded = facts.with(free.or(saved.settings.clone()).or(Settings { etcd: None, ..file.settings() }));
    let current = Layout { api_port, store_port, moved_ports, ..recorded };
    let sides = saved.sides();
    ensure!(sides.len() < 2, "{}", split_message(&current, &sides));
    let (has, starts) = (current.settings().fields(), file.settings().fields());
    let differing =
        has.iter().filter(|(name, value)| starts.get(*name) != Some(value)).map(|(name, value)| format!("--{name}={value}"));
    let differing: Vec<String> = differing.chain(saved.needs.iter().cloned()).collect();
    ensure!(
        differing.is_empty(),
        "the cluster in {} was started with {}, unlike this Compose file: start it with `{}`, or set BALSA_STATE to another folder",
        current.place(),
        differing.join(" "),
        current.hint("up")
    );
    let is_whole = saved.voters.is_none_or(|voters| voters == file.stores && saved.stores.keys().copied().eq(1..=voters));
    ensure!(
        is_whole && saved.damaged.is_empty() && !saved.is_recovering,
        "a store's data is lost or damaged, or a recovery or a change of --stores was interrupted: `{}` repairs that",
        current.hint("up")
    );
    Ok(vec![Step::Record(file.clone())])
}

/// The refusal for a container of the user's.
pub(crate) fn name_is_taken(container: &str) -> String {
    format!("the container {container} is not this cluster's, but has a name that it needs: rename it, or use another --cluster")
}
