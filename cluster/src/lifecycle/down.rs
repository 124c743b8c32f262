//! `down`: the pods and the processes stop, and their containers go; data stays unless it is to be wiped.

use anyhow::Result;
use balsa_api::duration::seconds_within;
use balsa_host::needs::is_root;
use balsa_terminal::{done, progress, say, warning};
use clap::Args;

use crate::compose;
use crate::containers::pods::Grace;
use crate::containers::{self, kind_network, pods, present};
use crate::definition::layout::Layout;
use crate::definition::machine::AGENT;
use crate::disk::index::Index;
use crate::disk::{kubeconfig, wipe};
use crate::docker::engine::Engine;
use crate::docker::{host_network, probe};
use crate::plan::{self, Facts, Step};
use crate::state::select::{self, Flags};
use crate::state::{leftovers, volume};
use crate::support::lock;
use crate::support::shell::command;

/// Flags of `down`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    #[command(flatten)]
    pub cluster: Flags,
    /// Also delete the cluster's data, certificates and kubeconfig.
    #[arg(long)]
    pub wipe: bool,
    /// With --wipe on a control-plane machine: do not leave the store's Raft group first, even if the others lose their quorum.
    #[arg(long, requires = "wipe")]
    pub force: bool,
    /// The seconds or duration that a pod gets after its stop signal, unless its own grace period is shorter; 0 kills pods at once
    /// [default: 30; with --wipe 2, unless the pod mounts your files].
    #[arg(long, value_name = "DURATION", value_parser = |text: &str| seconds_within::<u16>(text, 0..=240))]
    pub grace: Option<u16>,
}

/// Runs while nothing has been changed, and may refuse.
pub type BeforeWipe = fn(&Engine, &Facts) -> Result<()>;

/// Takes the cluster down.
pub fn down(options: &Options, before_wipe: BeforeWipe) -> Result<()> {
    let settings = options.cluster.settings()?;
    let _activity = progress::begin("stopping the cluster");
    let (engine, unreachable) = match Engine::connect() {
        Ok(engine) => (Some(engine), None),
        // Containers and the files that belong to root can only be removed by way of the engine.
        Err(error) if !is_root() => return Err(error),
        Err(error) => {
            say!("no containers are removed: {error:#}");
            (None, Some(error))
        }
    };
    let containers = engine.as_ref().map(present::containers).transpose()?.unwrap_or_default();
    let (name, folder) = select::select(&settings, &containers, options.wipe)?;
    let _lock = lock::cluster(&name)?;
    let facts = select::facts(engine.as_ref(), name, folder, settings.state.is_some())?;
    if let Some(error) = unreachable.filter(|_| facts.in_volume && facts.content.is_cluster()) {
        return Err(error);
    }
    down_locked(options, engine.as_ref(), &facts, before_wipe)
}

/// [`down`] for a caller that holds [`lock::cluster`].
pub fn down_locked(options: &Options, engine: Option<&Engine>, facts: &Facts, before_wipe: BeforeWipe) -> Result<()> {
    let settings = options.cluster.settings()?;
    let steps = plan::down(facts, options.wipe)?;
    let layout = &facts.layout();
    if !facts.has_containers() && !facts.content.is_cluster() {
        return remove_remains(engine, facts, &select::absent(facts, &settings), options, steps.contains(&Step::Stop));
    }
    let (stops, wipes) = (steps.contains(&Step::Stop), steps.contains(&Step::Wipe));
    if let Some(engine) = engine.filter(|_| wipes && !options.force) {
        before_wipe(engine, facts)?;
    }
    if let Some(engine) = engine.filter(|_| stops) {
        // The agents show this, which saves a probe when they are gone.
        probe::note_root_mount(engine, &facts.containers);
        if wipes && options.grace == Some(0) && layout.stand_in.is_some() {
            containers::kill(engine, layout)?;
        }
        stop(engine, layout, options.grace, wipes)?;
        // Another cluster of machines may have the network by now.
        let is_alone = facts
            .containers
            .iter()
            .all(|other| other.service() != AGENT || other.cluster().is_none_or(|name| name == facts.name));
        if layout.machine.is_some() && is_alone {
            host_network::clean(engine, layout)?;
        }
    }
    if let Some(engine) = engine.filter(|_| steps.contains(&Step::RemoveLeftovers)) {
        containers::remove(engine, facts.own().filter(|container| facts.is_here(container)))?;
    }
    if wipes {
        forget(layout);
    }
    // Both mostly wait for the kernel.
    std::thread::scope(|scope| {
        scope.spawn(|| engine.filter(|_| stops).inspect(|engine| remove_kind_network(engine, layout)));
        leftovers::remove_leftovers(engine, layout, stops, wipes)
    })?;
    let index = Index::of_user();
    let here = if layout.machine.is_some() { " on this machine" } else { "" };
    if wipes {
        index.inspect(|index| index.remove(&layout.cluster, &layout.state));
        let rest = if layout.state.exists() && !layout.in_volume { "; the folder stays, with other files" } else { "" };
        done!("Balsa {:?} is down{here} and its data is deleted from {}{rest}", layout.cluster, layout.place());
    } else if facts.content.is_cluster() {
        // Without containers, only the index leads to a cluster that has no record yet.
        index.inspect(|index| drop(index.add(&layout.cluster, &layout.state)));
        done!("Balsa {:?} is down{here}; `{}` restarts it with its data", layout.cluster, select::hint(layout, "up"));
    } else {
        done!("Balsa {:?} is down; {} holds no data of it", layout.cluster, layout.state.display());
    }
    Ok(())
}

fn stop(engine: &Engine, layout: &Layout, grace: Option<u16>, wipes: bool) -> Result<()> {
    if grace.is_some() || !wipes {
        return containers::stop(engine, layout, grace.map_or(pods::USUAL, Grace::Seconds));
    }
    let mut deleted = Vec::from(wipe::SUBFOLDERS.map(|folder| layout.state.join(folder)));
    deleted.push(balsa_disk::MOUNTS.into());
    deleted.extend(volume::find(engine, layout)?.map(|found| found.mountpoint.into()));
    containers::stop(engine, layout, Grace::Wipe(&deleted))
}

/// A network that stays does no harm, so a failure is only a warning.
fn remove_kind_network(engine: &Engine, layout: &Layout) {
    let Some(stand_in) = &layout.stand_in else { return };
    // A new cluster holds this lock from making the network until its nodes are connected.
    if let Err(error) = lock::claims().and_then(|_claims| kind_network::remove_if_unused(engine, &stand_in.network)) {
        warning!("{error:#}");
    }
}

/// Removes what `docker compose down --volumes` can leave of a cluster: pods, and the user's copy of its keys.
fn remove_remains(engine: Option<&Engine>, facts: &Facts, absent: &str, options: &Options, has_pods: bool) -> Result<()> {
    let layout = &facts.layout();
    let mut done = Vec::new();
    if let Some(engine) = engine.filter(|_| has_pods) {
        stop(engine, layout, options.grace, options.wipe)?;
        leftovers::remove_leftovers(Some(engine), layout, true, false)?;
        done.push("the pods that it left are removed".to_owned());
    }
    if options.wipe && engine.is_some_and(|engine| volume::is_copy_from(engine, &layout.state)) {
        forget(layout);
        wipe::wipe(&layout.state, &layout.cluster)?;
        Index::of_user().inspect(|index| index.remove(&layout.cluster, &layout.state));
        done.push(format!("the copy of its keys in {} is deleted", layout.state.display()));
    }
    if done.is_empty() {
        done.push(format!("nothing was changed. `{} list` shows the clusters", command()));
    }
    say!("{absent}: {}", done.join(", and "));
    Ok(())
}

/// Removes what leads to the cluster from the user's kubeconfig and the checkout.
fn forget(layout: &Layout) {
    if let Err(error) = kubeconfig::remove_from(&[kubeconfig::users_files(), vec![layout.kubeconfig()]].concat(), layout) {
        say!("the context {:?} stays in your kubeconfig: {error:#}", layout.context());
    }
    compose::forget(layout);
}
