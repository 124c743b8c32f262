//! `restore`, `undo` and `up --from`: stage a state, stop the cluster, switch, and start it.
//!
//! Everything that can refuse or run out of space comes before the cluster is stopped.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_cluster::compose::default_layout;
use balsa_cluster::connect::access::Access;
use balsa_cluster::connect::health;
use balsa_cluster::containers::{self, pods, present};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::disk::folder::Content;
use balsa_cluster::disk::index::Index;
use balsa_cluster::disk::{kubeconfig, preflight};
use balsa_cluster::docker::engine::{self, Engine};
use balsa_cluster::lifecycle::up::{self, CheckCni};
use balsa_cluster::plan::{Facts, restore as plan, warnings};
use balsa_cluster::state::{select, volume};
use balsa_cluster::support::lock::{self, Lock};
use balsa_cluster::support::progress::Progress;
use balsa_explain::words::counted;
use balsa_terminal::{say, warning};
use k8s_openapi::api::apps::v1::{ReplicaSet, StatefulSet};
use k8s_openapi::api::core::v1::Pod;

use super::client::{Worker, is_in_toolbox};
use super::{compose, notes};
use crate::comeback::Comeback;
use crate::manifest::{Manifest, check_name};
use crate::objects::{Survey, some_of};
use crate::protocol::{Request, Source, Staged};

const POLL: Duration = Duration::from_millis(100);
/// How long the pods have to stay Ready. Without a probe, a container that fails at its start is Ready for a moment.
const STEADY: Duration = Duration::from_secs(2);

/// What is asked for, with the snapshot's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action<'a> {
    Restore(&'a str),
    /// Also with the claims that get chaos disks, as `namespace/name`.
    Clone(&'a str, &'a [String]),
    Undo,
}

impl Action<'_> {
    fn source_state(self) -> Source {
        match self {
            Self::Restore(name) | Self::Clone(name, _) => Source::Snapshot(name.to_owned()),
            Self::Undo => Source::Previous,
        }
    }
}

/// What came of it.
pub struct Restored {
    pub layout: Layout,
    pub took: Duration,
    /// A cluster of Compose that was down stays so.
    pub is_running: bool,
}

/// A state that is in place, and has not been started.
struct Switched {
    record: Layout,
    survey: Option<Survey>,
    is_of_compose: bool,
    /// For a new cluster: held until `up` has its ports.
    claims: Option<Lock>,
}

struct Job<'a> {
    engine: &'a Engine,
    action: Action<'a>,
    /// The user's flags.
    flags: Settings,
    check_cni: CheckCni,
    progress: &'a Progress,
    facts: Facts,
}

pub fn restore(action: Action<'_>, options: &up::Options, check_cni: CheckCni) -> Result<Restored> {
    if let Action::Restore(name) | Action::Clone(name, _) = action {
        check_name(name)?;
    }
    let progress = &Progress::start();
    let flags = options.cluster.settings()?;
    let engine = &match Engine::connect() {
        Ok(engine) => engine,
        Err(_) => engine::ensure(&select::select(&flags, &[], false)?.1, &|_| {})?.0,
    };
    let (name, folder) = select::select(&flags, &present::containers(engine)?, false)?;
    let _lock = lock::cluster(&name)?;
    let facts = select::facts(Some(engine), name, folder, flags.state.is_some())?;
    // `up` has left a running cluster out of the user's kubeconfig only if it was told to.
    let is_left_out = facts.own().any(|container| container.runs) && !kubeconfig::has_context(&facts.name);
    let options = &up::Options { is_part_of_restore: true, no_merge: options.no_merge || is_left_out, ..options.clone() };
    let mut job = Job { engine, action, flags, check_cni, progress, facts };
    let Switched { record, survey, is_of_compose, claims } = job.replace_state()?;
    let has_replaced = job.facts.content.is_cluster();
    let is_running = !is_of_compose || compose::is_running(job.facts.own());

    let limit = Duration::from_secs(options.wait);
    let start = || {
        if !is_running {
            return Ok(record.clone());
        }
        let layout = if is_of_compose {
            progress.run("containers", |_| Ok((compose::start(engine, &record)?, String::new())))?;
            options.cluster.find()?
        } else {
            up::up_locked(options, check_cni, engine, claims, progress)?
        };
        progress.run("pods", |say| Ok(((), await_pods(engine, &layout, survey.as_ref(), limit, say)?)))?;
        anyhow::Ok(layout)
    };
    let started = start();
    notes::print_omissions(survey.as_ref());
    // An undo may bring back a state that cannot start, and the next one has to leave it again.
    if action == Action::Undo || started.is_ok() {
        Worker::for_restore(engine, &record)?.ask::<()>(&Request::Accept)?;
    }
    if has_replaced {
        say!("`{}` brings back the state from before this command.", select::hint(&record, "snapshot undo"));
    }
    let layout = started.context("the state is restored, but the cluster is not ready")?;
    Ok(Restored { layout, took: progress.total(), is_running })
}

impl Job<'_> {
    /// If it fails for a cluster that did not exist, nothing of that cluster is left.
    fn replace_state(&mut self) -> Result<Switched> {
        let place = self.facts.layout();
        self.facts.check_folder()?;
        plan::check_one_engine(&place)?;
        plan::check_one_engine(&Layout::new(self.flags.clone()))?;
        // The toolbox knows a folder by another path than the other containers do.
        if !is_in_toolbox() {
            balsa_cluster::plan::check_names(&self.facts, &place)?;
        }
        if !place.in_volume && !self.facts.content.is_cluster() {
            place.check()?;
            preflight::check(&place.state)?;
        }
        let mut worker = Worker::for_restore(self.engine, &place)?;
        // The volume decides, not the user's copy of its record. But a state that cannot be read is a reason to restore.
        if let Ok(content) = worker.ask::<Content>(&Request::Inspect)
            && (place.in_volume || content.is_cluster())
        {
            self.facts.content = content;
        }
        let is_repeated: bool = worker.ask(&Request::IsUnfinished(self.action.source_state()))?;
        if is_repeated && self.action == Action::Undo {
            say!("The last undo was interrupted after it had brought the state back: starting that state.");
            return Ok(Switched { record: self.facts.layout(), survey: None, is_of_compose: self.is_of_compose(), claims: None });
        }
        if is_repeated && matches!(self.action, Action::Restore(_)) {
            say!("The last restore of this snapshot did not finish: `undo` still leads to the state from before it.");
        }
        let switched = match self.prepare(&mut worker) {
            Ok(switched) => switched,
            Err(error) => {
                drop(worker);
                if place.in_volume && self.facts.content == Content::Empty && !is_in_toolbox() {
                    containers::retrying(|| volume::remove(self.engine, &place)).ok();
                }
                return Err(error);
            }
        };
        self.progress.run("switching", |_| {
            if switched.is_of_compose {
                containers::faults::heal(self.engine, &place)?;
                compose::stop(self.engine, &place)?;
            } else if switched.record == place {
                containers::stop_processes(self.engine, &place)?;
            } else {
                containers::stop(self.engine, &place, pods::NONE)?;
            }
            // These lead the next command to the new state, also if this one is killed.
            if !place.in_volume {
                Index::of_user().inspect(|index| drop(index.add(&place.cluster, &place.state)));
            } else if volume::is_copy(&place.state) {
                volume::note_current(self.engine, &place, &[])?;
            }
            Ok((worker.ask::<()>(&Request::Switch(place.cluster.clone(), self.action.source_state()))?, String::new()))
        })?;
        Ok(switched)
    }

    /// Makes the new state whole, beside the old one.
    fn prepare(&self, worker: &mut Worker<'_>) -> Result<Switched> {
        let source = self.action.source_state();
        let manifest: Manifest = worker.ask(&Request::Describe(source.clone()))?;
        self.check_target(&manifest)?;
        let of_compose = self.record_for_compose(&manifest)?;
        let is_of_compose = of_compose.is_some();
        let mut record = of_compose.map_or_else(|| self.record(&manifest), Ok)?;
        notes::print_images(self.engine, &manifest);
        self.print_warnings(&manifest, &record)?;
        self.progress.run("copying", |say| {
            let chaos_claims = if let Action::Clone(_, claims) = self.action { claims.to_vec() } else { Vec::new() };
            let Staged { survey, unread_because } = worker.call(&Request::Stage { source, chaos_claims }, say)?;
            if let Some(cause) = unread_because {
                warning!("the stores' folders come back as they were: {}.", balsa_terminal::line(&cause));
            }
            let mut claims = None;
            if !is_of_compose && !self.facts.content.is_cluster() {
                // The ports are chosen again: other clusters were not kept waiting during the copy.
                claims = Some(lock::claims()?);
                record = self.record(&manifest)?;
            }
            worker.ask::<()>(&Request::Complete(Box::new(record.settings())))?;
            Ok((Switched { record, survey, is_of_compose, claims }, String::new()))
        })
    }

    fn print_warnings(&self, manifest: &Manifest, record: &Layout) -> Result<()> {
        let source = Layout::new(manifest.settings()?);
        let restored = Layout::new(self.flags.clone().or(record.settings()));
        let dropped = warnings::of_restore(&self.facts.layout(), &restored);
        let shared = if source.cluster == self.facts.name { None } else { warnings::of_clone(&source, &restored) };
        for warning in dropped.into_iter().chain(shared) {
            warning!("{warning}.");
        }
        Ok(())
    }

    fn is_of_compose(&self) -> bool {
        is_in_toolbox() || compose::is_running(self.facts.own())
    }

    fn check_target(&self, manifest: &Manifest) -> Result<()> {
        let target = &self.facts.name;
        let origin = &manifest.summary.cluster;
        let is_named = self.flags.cluster.is_some() || self.flags.state.is_some();
        match self.action {
            Action::Clone(name, _) if self.facts.content.is_cluster() => bail!(
                "the cluster {target:?} exists already: choose another --cluster, start it with `{}`, or replace its state with \
                 `{} snapshot restore {name} --cluster {target}`",
                self.facts.layout().hint("up"),
                balsa_cluster::command()
            ),
            Action::Restore(name) if !is_named && origin != target => {
                bail!(
                    "the snapshot {name:?} is of the cluster {origin:?}, not of {target:?}: name the one to restore with --cluster"
                )
            }
            _ => Ok(()),
        }
    }

    /// The record of the restored cluster, with ports that are free now.
    fn record(&self, manifest: &Manifest) -> Result<Layout> {
        let Facts { name, folder, content, .. } = self.facts.clone();
        let now = Facts { content, ..select::facts(Some(self.engine), name, folder, self.flags.state.is_some())? };
        let saved = manifest.settings()?;
        let after = plan::facts_after(&now, &saved, &manifest.needs)?;
        Ok(plan::record(&saved, &up::layout_for(self.engine, &after, &self.flags, self.check_cni)?))
    }

    /// The same if the cluster is Compose's, and can stay so.
    fn record_for_compose(&self, manifest: &Manifest) -> Result<Option<Layout>> {
        if !self.is_of_compose() {
            return Ok(None);
        }
        let file =
            self.facts.with(self.facts.saved().map_or_else(|| default_layout().settings(), |saved| saved.settings.clone()));
        let saved = manifest.settings()?;
        if plan::record(&saved, &file) == file && saved.cni_conf.is_none() && manifest.needs.is_empty() {
            return Ok(Some(file));
        }
        ensure!(
            !is_in_toolbox(),
            "the snapshot's cluster has other settings than this Compose file, such as the number of nodes: restore it with the \
             program `balsa`"
        );
        Ok(None)
    }
}

/// How many pods each ReplicaSet and StatefulSet wants, by its UID.
async fn replicas(api: &balsa_rest::Client) -> Result<BTreeMap<String, i32>> {
    let sets = api.list::<ReplicaSet>("").await?.into_iter().map(|set| (set.metadata, set.spec.replicas));
    let stateful = api.list::<StatefulSet>("").await?.into_iter().map(|set| (set.metadata, set.spec.replicas));
    let kept = sets.chain(stateful).filter(|(metadata, _)| metadata.deletion_timestamp.is_none());
    Ok(kept.filter_map(|(metadata, replicas)| metadata.uid.zip(replicas)).collect())
}

/// Waits until the cluster, and the pods that were Ready in the snapshot, are ready again. Returns a note for the user.
fn await_pods(engine: &Engine, layout: &Layout, survey: Option<&Survey>, limit: Duration, say: &dyn Fn(&str)) -> Result<String> {
    let access = Access::open(layout)?;
    let started = Instant::now();
    let pause = |missing: &str, is_hopeless: bool| {
        ensure!(
            started.elapsed() < limit && !is_hopeless,
            "not ready: {missing}. `{}` names the cause",
            select::hint(layout, "why")
        );
        say(&format!("waiting for {missing}"));
        std::thread::sleep(POLL);
        Ok(())
    };
    let nodes = layout.node_objects(layout.nodes);
    while let Some(missing) = engine.block_on(async |_| health::what_is_missing(layout, &nodes, &access).await) {
        pause(&missing, false)?;
    }
    let Some(survey) = survey else { return Ok("not checked".to_owned()) };
    let api = access.client(layout);
    let mut first_seen = BTreeMap::new();
    loop {
        let pods = match engine.block_on(async |_| api.list::<Pod>("").await) {
            Ok(pods) => pods,
            Err(error) => {
                pause(&format!("the list of pods ({error:#})"), false)?;
                continue;
            }
        };
        let mut comeback = Comeback::of(&survey.ready, &pods, &BTreeMap::new());
        if !comeback.ended.is_empty() {
            match engine.block_on(async |_| replicas(&api).await) {
                Ok(replicas) => comeback = Comeback::of(&survey.ready, &pods, &replicas),
                Err(error) => drop(comeback.awaited.insert(format!("the list of controllers ({error:#})"))),
            }
        }
        let Comeback { ready, mut awaited, failed, ended } = comeback;
        // A deleted pod gets the same time for its replacement to appear.
        for state in ready.iter().cloned().chain(ended.iter().map(|name| (name.clone(), Vec::new()))) {
            if first_seen.entry(state.clone()).or_insert_with(Instant::now).elapsed() < STEADY {
                awaited.insert(state.0);
            }
        }
        if awaited.is_empty() {
            // On a busy machine a pod stays Ready for seconds after its container has exited.
            let mut exited = present::containers(engine)?;
            exited.retain(|container| !container.runs);
            let has_exited = |id: &String| exited.iter().any(|container| id.ends_with(&container.id));
            awaited.extend(ready.iter().filter(|(_, ids)| ids.iter().any(has_exited)).map(|(name, _)| name.clone()));
        }
        if awaited.is_empty() && failed.is_empty() {
            let note = format!("{} of {} Ready again", ready.len(), counted(survey.ready.len(), "pod"));
            return Ok(if ended.is_empty() { note } else { format!("{note}; completed or deleted since: {}", some_of(&ended)) });
        }
        pause(&some_of(&(&awaited | &failed)), awaited.is_empty())?;
    }
}
