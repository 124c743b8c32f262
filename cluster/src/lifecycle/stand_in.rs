//! Creating, finding and deleting the clusters of `balsa kind`. They are ordinary clusters in a volume, which has a label more.

use std::path::PathBuf;

use anyhow::{Context as _, Result, bail};
use balsa_terminal::{say, warning};

use super::down::{self, BeforeWipe};
use super::up::{self, CheckCni};
use super::{components, engine_checks};
use crate::containers::present;
use crate::definition::layout::Layout;
use crate::definition::settings::Settings;
use crate::definition::stand_in::{self, StandIn};
use crate::disk::{kubeconfig, pki};
use crate::docker::engine::Engine;
use crate::plan::Facts;
use crate::plan::stand_in::{Owner, owner};
use crate::state::{select, volume};
use crate::support::lock;
use crate::support::progress::Progress;

pub struct Create {
    /// From the translation of kind's file.
    pub settings: Settings,
    /// The files that kubectl would read.
    pub kubeconfigs: Vec<PathBuf>,
    /// Seconds.
    pub wait: u64,
    /// Whether a cluster that does not come up stays.
    pub retain: bool,
    pub check_cni: CheckCni,
    pub before_wipe: BeforeWipe,
}

fn selection(name: &str) -> Settings {
    Settings { cluster: Some(stand_in::cluster(name)), ..Settings::default() }
}

/// What has this name of kind's.
fn look(engine: &Engine, name: &str) -> Result<(Owner, Facts)> {
    let (cluster, folder) = select::select(&selection(name), &present::containers(engine)?, true)?;
    let facts = select::facts(Some(engine), cluster, folder, false)?;
    Ok((owner(name, &facts, &volume::stand_ins(engine)?), facts))
}

/// kind's names of the clusters, sorted.
pub fn names(engine: &Engine) -> Result<Vec<String>> {
    let mut names = volume::stand_ins(engine)?;
    names.sort();
    Ok(names)
}

/// The cluster with this name, if the stand-in has made it and it has a record.
pub fn find(engine: &Engine, name: &str) -> Result<Option<Layout>> {
    if !names(engine)?.iter().any(|own| own == name) {
        return Ok(None);
    }
    let (owner, facts) = look(engine, name)?;
    Ok(Some(facts.layout()).filter(|layout| owner == Owner::StandIn && layout.stand_in.is_some()))
}

pub fn create(request: &Create) -> Result<()> {
    let settings = components::resolve(request.settings.clone())?;
    let StandIn { name, .. } = settings.stand_in.clone().context("the settings are not the stand-in's")?;
    let progress = Progress::start();
    let (cluster, folder) = select::select(&selection(&name), &[], false)?;
    let engine = engine_checks::connect(&folder, &progress)?;
    let _lock = lock::cluster(&cluster)?;
    let claims = lock::claims()?;
    match look(&engine, &name)?.0 {
        Owner::None => {}
        // Scripts look for kind's words.
        Owner::StandIn => bail!("node(s) already exist for a cluster with the name {name:?}"),
        Owner::Other(holder) => bail!("the name {name:?} is taken by {holder}: choose another with --name"),
    }
    let context = stand_in::context(&name);
    kubeconfig::check_name_is_free(&request.kubeconfigs, &context).with_context(|| {
        format!(
            "the context {context:?} is taken; choose another --name or --kubeconfig, or delete its context, cluster and user"
        )
    })?;
    let options = up::Options::new(settings.into(), true, request.wait);
    let started = up::up_locked(&options, request.check_cni, &engine, Some(claims), &progress)
        .and_then(|layout| kubeconfig::merge_into(&request.kubeconfigs, &layout, &pki::admin(&layout)?.0));
    let Err(error) = started else { return Ok(()) };
    if !request.retain {
        match delete_locked(&engine, &name, &request.kubeconfigs, request.before_wipe) {
            Ok(true) => say!("With --retain, the cluster and its logs would have stayed."),
            Ok(false) => {}
            Err(error) => warning!("the cluster could not be deleted: {error:#}"),
        }
    }
    Err(error)
}

/// Starts the page of a running cluster that the stand-in has made without one. Any other cluster stays as it is.
pub fn with_page(engine: &Engine, layout: Layout, check_cni: CheckCni) -> Result<Layout> {
    let lacks_page = layout.stand_in.is_some() && layout.no_page && !layout.no_observer;
    if !lacks_page || !present::processes(engine, &layout)?.iter().any(|container| container.runs) {
        return Ok(layout);
    }
    let settings = Settings { cluster: Some(layout.cluster), no_page: Some(false), ..Settings::default() };
    Ok(up::up(&up::Options::new(settings.into(), true, up::WAIT), check_cni)?.0)
}

/// Deletes a cluster at once. As in kind, it is no error if there is none. Returns whether there was one.
pub fn delete(engine: &Engine, name: &str, kubeconfigs: &[PathBuf], before_wipe: BeforeWipe) -> Result<bool> {
    if stand_in::check_name(name).is_err() {
        return Ok(false);
    }
    let _lock = lock::cluster(&stand_in::cluster(name))?;
    delete_locked(engine, name, kubeconfigs, before_wipe)
}

fn delete_locked(engine: &Engine, name: &str, kubeconfigs: &[PathBuf], before_wipe: BeforeWipe) -> Result<bool> {
    let (owner, facts) = look(engine, name)?;
    match owner {
        Owner::None => return Ok(false),
        Owner::Other(holder) => {
            warning!("nothing is deleted: the name {name:?} is that of {holder}");
            return Ok(false);
        }
        Owner::StandIn => {}
    }
    let layout = facts.layout();
    // Before the keys go, which tell the cluster's entries from others.
    let removed = kubeconfig::remove_from(kubeconfigs, &layout);
    let options = down::Options { cluster: selection(name).into(), wipe: true, force: false, grace: Some(0) };
    down::down_locked(&options, Some(engine), &facts, before_wipe)?;
    if layout.stand_in.is_some() {
        say!("Deleted nodes: {}", go_list(&layout.node_objects(layout.nodes)));
    }
    removed.map(|()| true).context("failed to update kubeconfig")
}

/// `["a" "b"]`, as kind prints names.
pub fn go_list(names: &[String]) -> String {
    format!("[{}]", Vec::from_iter(names.iter().map(|name| format!("{name:?}"))).join(" "))
}
