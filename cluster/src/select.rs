//! Which cluster a command means: from its flags to the cluster's folder and record.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use clap::Args;

use crate::adopt::Services;
use crate::containers::present;
use crate::engine::Engine;
use crate::files;
use crate::folder::{self, Content};
use crate::index::Index;
use crate::layout::{DEFAULT_NAME, Layout, check_name};
use crate::locate::{Known, locate};
use crate::owner::Container;
use crate::plan::Facts;
use crate::settings::Settings;
use crate::shell::command;

/// The flags that all verbs about a cluster take. Only `up` changes a cluster; the others read its record.
#[derive(Args, Clone, Debug)]
pub struct Flags {
    #[command(flatten)]
    settings: Settings,
    /// Read these flags from a YAML file, such as a copy of a cluster's cluster.yaml. The command line overrides it.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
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

/// The clusters of this user and this checkout, and all that have containers.
pub fn known(containers: &[Container]) -> Vec<Known> {
    let started = containers.iter().filter_map(|container| {
        Some(Known { name: container.cluster()?.to_owned(), folder: container.folder()?, has_containers: true })
    });
    let mut all: Vec<Known> = started.collect();
    let filed = Index::of_user().map(|index| index.entries()).unwrap_or_default();
    for (filed_as, folder) in filed.into_iter().chain(checkout_folder().map(|folder| (DEFAULT_NAME.to_owned(), folder))) {
        let name = match content(&folder) {
            Ok(content) if !content.is_cluster() => continue,
            Ok(content) => content.name().map_or(filed_as, str::to_owned),
            // A damaged record is reported to the command that means this cluster.
            Err(_) => filed_as,
        };
        if !all.iter().any(|other| other.folder == folder) {
            all.push(Known { name, folder, has_containers: false });
        }
    }
    all.sort();
    all.dedup();
    all
}

/// The name and the folder that the settings mean. For a cluster that does not exist, the folder that it would get.
pub fn select(settings: &Settings, containers: &[Container], deletes: bool) -> Result<(String, PathBuf)> {
    settings.cluster.as_deref().map(check_name).transpose()?;
    let known = known(containers);
    if let Some(folder) = &settings.state {
        let found = known.iter().find(|cluster| cluster.folder == *folder).map(|cluster| cluster.name.clone());
        let name = settings.cluster.clone().or(found).or_else(|| content(folder).ok()?.name().map(str::to_owned));
        return Ok((name.unwrap_or_else(|| DEFAULT_NAME.to_owned()), folder.clone()));
    }
    let name = settings.cluster.as_deref().unwrap_or(DEFAULT_NAME);
    let usual: Vec<PathBuf> = checkout_folder().into_iter().chain(Index::of_user().map(|index| index.folder(name))).collect();
    let unused = usual.iter().find(|folder| known.iter().all(|cluster| cluster.folder != **folder)).or_else(|| usual.last());
    let folder = locate(name, &known, &usual, deletes)?.or_else(|| unused.cloned());
    Ok((name.to_owned(), folder.context("no home directory: set --state")?))
}

/// What exists of the cluster with this name in this folder.
pub fn facts(engine: Option<&Engine>, name: String, folder: PathBuf) -> Result<Facts> {
    let containers = engine.map(present::containers).transpose()?.unwrap_or_default();
    let mut facts = Facts { name, folder, containers, ..Facts::default() };
    let is_here = facts.has_containers();
    let running =
        || engine.filter(|_| is_here).map_or_else(|| Ok(Services::new()), |engine| present::services(engine, facts.own()));
    facts.content = match folder::inspect(&facts.folder, running)? {
        Content::Foreign(_) if is_own_place(&facts.folder) && !facts.folder.join(folder::RECORD).exists() => Content::Empty,
        Content::Cluster(mut saved) if !saved.has_record => {
            let filed = known(&facts.containers).into_iter().find(|cluster| cluster.folder == facts.folder);
            saved.settings.cluster = filed.map(|cluster| cluster.name).or(saved.settings.cluster);
            Content::Cluster(saved)
        }
        other => other,
    };
    if let Some(engine) = engine {
        let has_containers = facts.own().next().is_some();
        facts.network = present::network(engine, &facts.layout(), has_containers)?;
    }
    for other in known(&facts.containers).into_iter().filter(|other| other.name != facts.name) {
        if let Ok(Content::Cluster(saved)) = content(&other.folder) {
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
        let file = self.config.as_deref().map(Settings::read).transpose().context("--config")?;
        // In a folder that was deleted, absolute paths still work.
        Ok(self.settings.clone().relative_to(&std::env::current_dir().unwrap_or_default()).or(file.unwrap_or_default()))
    }

    /// The cluster that exists, as its record has it. Without a record, as under `dev`, the flags describe it.
    pub fn find(&self) -> Result<Layout> {
        let settings = self.settings()?;
        let has_record = settings.state.as_ref().is_some_and(|state| state.join(folder::RECORD).exists());
        let engine = if has_record { None } else { Engine::connect().ok() };
        let containers = engine.as_ref().map(present::containers).transpose()?.unwrap_or_default();
        let (name, folder) = select(&settings, &containers, false)?;
        let facts = facts(engine.as_ref(), name, folder)?;
        let settings = match &facts.content {
            Content::Empty | Content::Foreign(_) => {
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
        Ok(facts.with(settings))
    }
}
