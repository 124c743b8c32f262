//! Which cluster a command means: from its flags to the cluster's folder and record.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use balsa_api::route_table;
use clap::Args;

use crate::connect::machine_roster;
use crate::containers::present;
use crate::definition::adopt::Services;
use crate::definition::layout::{DEFAULT_NAME, Layout, check_name};
use crate::definition::owner::Container;
use crate::definition::settings::Settings;
use crate::definition::stand_in;
use crate::disk::folder::{self, Content};
use crate::disk::index::Index;
use crate::disk::pki;
use crate::docker::engine::Engine;
use crate::kind::Translation;
use crate::plan::Facts;
use crate::plan::folder_choice::{Known, locate};
use crate::state::config_file::ConfigFile;
use crate::state::volume;
use crate::support::shell::command;
use crate::support::{files, runtime};

/// The flags that all verbs about a cluster take. Only `up` changes a cluster; the others read its record.
#[derive(Args, Clone, Debug)]
pub struct Flags {
    #[command(flatten)]
    settings: Settings,
    /// Read flags from a YAML file of Balsa or kind.
    ///
    /// A copy of a cluster's cluster.yaml is such a file, and `-` is standard input. The command line overrides it.
    #[arg(long, value_name = "FILE")]
    config: Option<ConfigFile>,
}

impl From<Settings> for Flags {
    fn from(settings: Settings) -> Self {
        Self { settings, config: None }
    }
}

/// The checkout that the current folder is in.
pub fn repository() -> Result<PathBuf> {
    balsa_host::repository().context("the current folder is not inside a checkout of Balsa")
}

fn checkout_folder() -> Option<PathBuf> {
    balsa_host::repository().map(|checkout| files::resolve(&checkout.join(".balsa")))
}

/// A folder's content, without asking the engine.
pub fn content(folder: &Path) -> Result<Content> {
    folder::inspect(folder, || Ok(Services::new()))
}

/// Whether a folder that has files but no cluster may take one: those that Balsa chose itself may.
fn is_own_place(folder: &Path) -> bool {
    folder.iter().any(|part| part == ".balsa")
        || checkout_folder().is_some_and(|own| folder.starts_with(own))
        || Index::of_user().is_some_and(|index| index.contains(folder))
}

/// The folders that a cluster with this name gets by default, the first choice first.
fn usual_folders(name: &str) -> Vec<PathBuf> {
    checkout_folder().into_iter().chain(Index::of_user().map(|index| index.folder(name))).collect()
}

/// The folder for a cluster that has none yet. That of a checkout is for the default cluster, unless `up` names another.
pub fn unused_folder(name: &str, known: &[Known]) -> Option<PathBuf> {
    let own = Index::of_user().into_iter().flat_map(|index| [index.folder(name), index.folder(&format!("{name}.volume"))]);
    let mut all = checkout_folder().filter(|_| name == DEFAULT_NAME).into_iter().chain(own);
    all.find(|folder| known.iter().all(|cluster| cluster.folder != *folder))
}

/// The clusters of this user and this checkout, and all that have containers.
pub fn known(containers: &[Container]) -> Vec<Known> {
    let started = containers.iter().filter_map(|container| {
        Some(Known { name: container.cluster()?.to_owned(), folder: container.folder()?, has_containers: true })
    });
    let mut all: Vec<Known> = started.collect();
    let has_volume_containers =
        |name: &str| containers.iter().any(|container| container.is_in_volume() && container.cluster() == Some(name));
    let filed = Index::of_user().map(|index| index.entries()).unwrap_or_default();
    for (filed_as, folder) in checkout_folder().map(|folder| (DEFAULT_NAME.to_owned(), folder)).into_iter().chain(filed) {
        let name = match content(&folder) {
            Ok(content) if !content.is_cluster() => continue,
            Ok(content) => content.name().map_or(filed_as, str::to_owned),
            // A damaged record is reported to the command that means this cluster.
            Err(_) => filed_as,
        };
        // Several copies of one volume are one cluster.
        let is_copy = volume::is_copy(&folder);
        if !all.iter().any(|other| other.folder == folder || (is_copy && other.name == name && volume::is_copy(&other.folder))) {
            all.push(Known { has_containers: is_copy && has_volume_containers(&name), name, folder });
        }
    }
    for name in containers.iter().filter(|container| container.is_in_volume()).filter_map(Container::cluster) {
        if !all.iter().any(|other| other.name == name && other.has_containers) {
            all.extend(unused_folder(name, &all).map(|folder| Known { name: name.to_owned(), folder, has_containers: true }));
        }
    }
    all.sort();
    all.dedup();
    all
}

/// The name and the folder that the settings mean. For a cluster that does not exist, the folder that it would get.
pub fn select(settings: &Settings, containers: &[Container], deletes: bool) -> Result<(String, PathBuf)> {
    // The stand-in's clusters go by the names of their contexts too, which may have dots or be longer.
    let of_kind = |name: &str| name.strip_prefix("kind-").filter(|own| stand_in::check_name(own).is_ok()).map(stand_in::cluster);
    let cluster = settings.cluster.as_deref().map(|name| of_kind(name).unwrap_or_else(|| name.to_owned()));
    cluster.as_deref().map(check_name).transpose()?;
    let known = known(containers);
    if let Some(folder) = &settings.state {
        let found = known.iter().find(|cluster| cluster.folder == *folder).map(|cluster| cluster.name.clone());
        let name = cluster.or(found).or_else(|| content(folder).ok()?.name().map(str::to_owned));
        return Ok((name.unwrap_or_else(|| DEFAULT_NAME.to_owned()), folder.clone()));
    }
    let name = cluster.as_deref().unwrap_or(DEFAULT_NAME);
    let usual = usual_folders(name);
    let unused = usual.iter().find(|folder| known.iter().all(|cluster| cluster.folder != **folder)).or_else(|| usual.last());
    let folder = locate(name, &known, &usual, deletes)?.or_else(|| unused.cloned());
    Ok((name.to_owned(), folder.context("no home directory: set --state")?))
}

/// What the user's copy tells of a cluster in a volume, once that copy is current.
fn read_volume(engine: &Engine, facts: &mut Facts) -> Result<()> {
    let layout = facts.layout();
    let found = volume::find(engine, &layout)?;
    facts.is_volume_foreign = found.as_ref().is_some_and(|found| volume::cluster_of(found) != Some(&facts.name));
    facts.content = Content::Empty;
    if found.is_some() && !facts.is_volume_foreign {
        volume::refresh(engine, &layout, &Vec::from_iter(facts.own().filter(|container| container.is_in_volume())))?;
        // The volume's own record decides; a copy that cannot be read is replaced by the next `up`.
        facts.content =
            content(&facts.folder).ok().filter(Content::is_cluster).unwrap_or_else(|| Content::Cluster(Box::default()));
    }
    Ok(())
}

/// What exists of the cluster with this name in this folder. Unless the user has `chosen` that folder, an empty one means a volume.
pub fn facts(engine: Option<&Engine>, name: String, folder: PathBuf, chosen: bool) -> Result<Facts> {
    let containers = engine.map(present::containers).transpose()?.unwrap_or_default();
    let mut facts = Facts { name, folder, containers, ..Facts::default() };
    let is_here = facts.has_containers();
    let running =
        || engine.filter(|_| is_here).map_or_else(|| Ok(Services::new()), |engine| present::services(engine, facts.own()));
    let is_copy = volume::is_copy(&facts.folder);
    let found = folder::inspect(&facts.folder, running).or_else(|error| if is_copy { Ok(Content::Empty) } else { Err(error) });
    facts.content = match found? {
        Content::Foreign(_) if is_own_place(&facts.folder) && !facts.folder.join(folder::RECORD).exists() => Content::Empty,
        Content::Cluster(mut saved) if !saved.has_record => {
            let filed = known(&facts.containers).into_iter().find(|cluster| cluster.folder == facts.folder);
            saved.settings.cluster = filed.map(|cluster| cluster.name).or(saved.settings.cluster);
            Content::Cluster(saved)
        }
        other => other,
    };
    facts.in_volume = is_copy || (!chosen && !is_here && facts.content == Content::Empty);
    if let Some(engine) = engine {
        if facts.in_volume && facts.check_name().is_ok() {
            read_volume(engine, &mut facts)?;
        }
        let (layout, has_containers) = (facts.layout(), facts.own().next().is_some());
        facts.network = present::network(engine, &layout, has_containers)?;
        let (own, others): (Vec<_>, _) = present::subnets(engine)?.into_iter().partition(|(name, _)| *name == layout.network());
        facts.subnets.own = own.iter().map(|(_, range)| *range).find(|range| range.address().is_ipv4());
        facts.subnets.own_has_ipv6 = own.iter().any(|(_, range)| range.address().is_ipv6());
        facts.subnets.networks = others;
        facts.subnets.avoided = route_table::routes(&std::fs::read_to_string("/proc/net/route").unwrap_or_default());
    }
    for other in known(&facts.containers).into_iter().filter(|other| other.name != facts.name) {
        if let Ok(Content::Cluster(saved)) = content(&other.folder) {
            facts
                .subnets
                .avoided
                .extend(saved.settings.node_cidr.as_ref().and_then(|range| range.parse::<balsa_api::cidr::Cidr>().ok()));
            facts.reserved.extend(Layout::new(saved.settings).ports());
        }
    }
    Ok(facts)
}

/// `balsa VERB` with the flags that lead to this cluster, from any folder.
pub fn hint(layout: &Layout, verb: &str) -> String {
    let mut named = known(&[]).into_iter().filter(|cluster| cluster.name == layout.cluster).map(|cluster| cluster.folder);
    if named.next().as_ref() == Some(&layout.state) && named.next().is_none() {
        layout.hint(verb)
    } else {
        layout.exact_hint(verb)
    }
}

/// The message for a cluster that does not exist.
pub fn absent(facts: &Facts, settings: &Settings) -> String {
    let place = settings.state.as_ref().map(|folder| format!(" in {}", folder.display())).unwrap_or_default();
    format!("there is no cluster {:?}{place}", facts.name)
}

impl Flags {
    /// The command line over the file, with absolute paths.
    pub fn settings(&self) -> Result<Settings> {
        Ok(self.translation()?.settings)
    }

    /// The same with the remarks on kind's file.
    pub fn translation(&self) -> Result<Translation> {
        // In a folder that was deleted, absolute paths still work.
        let folder = std::env::current_dir().unwrap_or_default();
        let flags = self.settings.clone().relative_to(&folder);
        let file = self.config.as_ref().map(|file| file.read(&flags, &folder)).transpose()?.unwrap_or_default();
        Ok(Translation { settings: flags.or(file.settings), ..file })
    }

    /// The cluster that exists, as its record has it. Without a record, as under `dev`, the flags describe it.
    pub fn find(&self) -> Result<Layout> {
        let settings = self.settings()?;
        let has_record =
            settings.state.as_ref().is_some_and(|state| state.join(folder::RECORD).exists() && !volume::is_copy(state));
        let engine = if has_record { None } else { Engine::connect().ok() };
        let containers = engine.as_ref().map(present::containers).transpose()?.unwrap_or_default();
        let (name, folder) = select(&settings, &containers, false)?;
        let facts = facts(engine.as_ref(), name, folder, settings.state.is_some())?;
        let settings = match &facts.content {
            Content::Empty | Content::Foreign(_) => {
                // It may be in a volume of the engine that does not answer.
                if engine.is_none() && facts.in_volume {
                    Engine::connect()?;
                }
                let hint = facts.layout().hint("up");
                bail!("{}: `{} list` shows the clusters, and `{hint}` creates it", absent(&facts, &settings), command())
            }
            Content::Dev => settings,
            Content::Deleting(_) | Content::Cluster(_) => {
                facts.check_folder()?;
                let saved = facts.saved().cloned().unwrap_or_default();
                if saved.has_record { saved.settings } else { saved.settings.or(settings) }
            }
        };
        let layout = facts.with(settings);
        match layout.machine.as_ref().and_then(|_| pki::own(&layout).ok()) {
            Some(identity) => Ok(runtime::new()?.block_on(machine_roster::refreshed(layout, &identity))),
            None => Ok(layout),
        }
    }
}
