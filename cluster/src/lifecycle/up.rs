//! `up`: from this program to a cluster that is ready, by the steps of [`plan::up`].
//!
//! Every step can be repeated: what is there already is left alone.

use std::cell::{OnceCell, RefCell};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use balsa_api::cidr::Cidr;
use balsa_api::duration::seconds_within;
use balsa_terminal::{say, warning};
use clap::Args;

use crate::compose;
use crate::connect::access::{self, Access};
use crate::connect::{failures, health};
use crate::containers::{self, Taken, pods, present};
use crate::definition::layout::{Layout, number_of};
use crate::definition::settings::Settings;
use crate::disk::folder::{Content, Saved};
use crate::disk::stores::{Source, peer_url};
use crate::disk::{kubeconfig, pki, preflight};
use crate::docker::engine::{Engine, Made};
use crate::docker::images;
use crate::docker::probe;
use crate::lifecycle::attempts::Attempts;
use crate::lifecycle::context::{Failing, Run};
use crate::lifecycle::{components, drain, engine_checks, machines, mounts, recover, resize_store, shapes, soundness};
use crate::plan::repair::Repair;
use crate::plan::{self, Facts, Step, Stores, Up};
use crate::state::select::{self, Flags};
use crate::state::{Request, State, interrupted, vanished, volume};
use crate::support::lock::{self, Lock};
use crate::support::progress::Progress;
use crate::support::runtime;

/// The default of `--wait`, seconds.
pub const WAIT: u64 = 180;

/// Flags of `up`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    #[command(flatten)]
    pub cluster: Flags,
    /// Do not add a context to the user's kubeconfig.
    #[arg(long)]
    pub no_merge: bool,
    /// How long to wait until it is ready: seconds, or a duration like 3m.
    ///
    /// Also the limit for each change of its stores or nodes.
    #[arg(long, value_name = "DURATION", default_value_t = WAIT, value_parser = |text: &str| seconds_within::<u64>(text, 0..=u64::MAX))]
    pub wait: u64,
    /// Repair a split cluster: keep the Raft group of this store, and set the other stores' data aside.
    #[arg(long, value_name = "STORE", value_parser = store_number)]
    pub keep_side: Option<u8>,
    /// When most stores are lost: continue from this store's data. Writes that it had not received are lost.
    #[arg(long, value_name = "STORE", value_parser = store_number, conflicts_with = "keep_side")]
    pub recover_from: Option<u8>,
    /// Replace the stores' data with this file from `store backup`, and set the old data aside.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["keep_side", "recover_from"])]
    pub restore_store: Option<PathBuf>,
    /// On a machine that has joined: follow the control-plane machine at this address, after it has moved or restored the store.
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["keep_side", "recover_from", "restore_store"])]
    pub server: Option<std::net::Ipv4Addr>,
    /// A restore is not finished when `up` is: it still waits for the pods.
    #[arg(skip)]
    pub is_part_of_restore: bool,
    /// For --store-endpoints. The files are copied into the cluster's volume.
    #[command(flatten)]
    pub store_tls: balsa_process::tls::StoreFiles,
}

impl Options {
    /// Without repairs.
    pub fn new(cluster: Flags, no_merge: bool, wait: u64) -> Self {
        Self {
            cluster,
            no_merge,
            wait,
            keep_side: None,
            recover_from: None,
            restore_store: None,
            server: None,
            is_part_of_restore: false,
            store_tls: Default::default(),
        }
    }

    /// The `up` that starts a restored state.
    pub fn of_restore(cluster: Flags, no_merge: bool, wait: u64) -> Self {
        Self { is_part_of_restore: true, ..Self::new(cluster, no_merge, wait) }
    }

    fn recovery_source(&self) -> Option<Source> {
        self.recover_from.map(Source::Store).or_else(|| self.restore_store.clone().map(Source::Backup))
    }

    fn repair(&self) -> Option<Repair> {
        self.recovery_source().map(Repair::Recover).or_else(|| self.keep_side.map(Repair::KeepSide))
    }
}

fn counted(count: u8, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn store_number(name: &str) -> Result<u8, &'static str> {
    number_of(name, "store").ok_or("use a name such as store1")
}

/// Checks the network configurations in a folder, as a node agent will read them.
pub type CheckCni = fn(&Path) -> Result<(), String>;

/// Brings the cluster up, and returns it with the time that took.
pub fn up(options: &Options, check_cni: CheckCni) -> Result<(Layout, Duration)> {
    let settings = components::resolve(options.cluster.settings()?)?;
    let progress = Progress::start();
    options.restore_store.as_deref().map(recover::check_backup).transpose()?;
    let running = Engine::connect().ok();
    let containers = running.as_ref().map(present::containers).transpose()?.unwrap_or_default();
    let (name, state) = select::select(&settings, &containers, false)?;
    if running.is_none() && !volume::is_copy(&state) && settings.advertise.is_none() {
        // An engine that has to be started writes its log to the cluster's folder.
        let facts = select::facts(None, name.clone(), state.clone(), true)?;
        if facts.saved().is_none() {
            plan::up(&facts, &settings, options.repair().as_ref(), &|_| true)?;
        }
    }
    let engine = engine_checks::connect(&state, &progress)?;
    let _lock = lock::cluster(&name)?;
    // A cluster with a record has its folder and ports, and need not wait for the start of others.
    let facts = select::facts(Some(&engine), name.clone(), state, settings.state.is_some())?;
    let claims = if facts.saved().is_some_and(|saved| saved.has_record) { None } else { Some(lock::claims()?) };
    let options = Options { cluster: Settings { cluster: Some(name), ..settings }.into(), ..options.clone() };
    let layout = up_locked(&options, check_cni, &engine, claims, &progress)?;
    Ok((layout, progress.total()))
}

/// The refusals and warnings of `up` that depend neither on the engine nor on an existing cluster.
pub fn check_for_new_cluster(settings: &Settings) -> Result<()> {
    let facts = Facts { name: Layout::new(settings.clone()).cluster, ..Facts::default() };
    let up = plan::up(&facts, &components::resolve(settings.clone())?, None, &|_| true)?;
    warn(None, &up.layout);
    components::check(None, &up.layout)
}

fn warn(current: Option<&Layout>, layout: &Layout) {
    for warning in plan::warnings::of_up(current, layout) {
        warning!("{warning}");
    }
}

/// The layout that `up` would give a cluster, with its ports and subnet, or the reason why `up` would refuse.
pub fn layout_for(engine: &Engine, facts: &Facts, settings: &Settings, check_cni: CheckCni) -> Result<Layout> {
    Ok(decide(engine, &mut facts.clone(), &components::resolve(settings.clone())?, None, check_cni)?.layout)
}

/// [`up`] for a caller that holds [`lock::cluster`], and [`lock::claims`] if the cluster has never had ports.
pub fn up_locked(
    options: &Options,
    check_cni: CheckCni,
    engine: &Engine,
    claims: Option<Lock>,
    progress: &Progress,
) -> Result<Layout> {
    let settings = components::resolve(options.cluster.settings()?)?;
    let (name, folder) = select::select(&settings, &present::containers(engine)?, false)?;
    let images = Images { engine, progress, replaced: RefCell::default() };
    let look = || select::facts(Some(engine), name.clone(), folder.clone(), settings.state.is_some());
    let mut facts = look()?;
    // The label of a new volume says what has made the cluster.
    let mut state = State::new(engine, Layout { stand_in: settings.stand_in.clone(), ..facts.layout() });
    read_volume(&images, &state, &mut facts)?;
    if facts.saved().is_some_and(|saved| saved.is_interrupted) {
        facts.check_name()?;
        images.make(None)?;
        // The restore needs the name of the state's container.
        state = State::new(engine, facts.layout());
        progress.run("finishing an interrupted snapshot command", |_| {
            Ok((interrupted::finish(engine, &facts.layout())?, String::new()))
        })?;
        facts = look()?;
        read_volume(&images, &state, &mut facts)?;
    }
    containers::faults::warn(engine, &facts.layout(), "the cluster may not become ready")?;
    let limit = Duration::from_secs(options.wait);
    let has_joined = facts.layout().machine.is_some();
    anyhow::ensure!(
        has_joined || options.server.is_none(),
        "--server is for a machine that has joined a cluster: use `join` first"
    );
    if machines::plan::applies(&facts, &settings) {
        let layout = machines::plan::up(&facts, &settings, engine.info.name.as_deref().unwrap_or_default(), &access::is_free)?;
        components::check(None, &layout)?;
        drop(claims);
        images.make(None)?;
        vanished::warn(&facts)?;
        let run = Run { engine, layout: &layout, state: &state, access: OnceCell::new(), runtime: runtime::new()?, limit };
        let flags = machines::start::Flags {
            advertises: settings.advertise.is_some(),
            server: options.server,
            source: options.recovery_source(),
            store_files: options.store_tls.files(),
        };
        let layout = machines::start::up(run, &mut facts, &flags, progress)?;
        images.remove_replaced();
        if !layout.is_worker() {
            progress.run("kubeconfig", |_| Ok(((), kubeconfig::write_all(&layout, options.no_merge)?)))?;
        }
        return Ok(layout);
    }
    if options.store_tls.files().is_some() {
        say!("--store-ca, --store-cert and --store-key are ignored without --advertise and --store-endpoints");
    }
    // A clone has its record already, with ports that were chosen under the same lock.
    let is_clone = claims.is_some() && options.is_part_of_restore;
    let is_new = facts.content == Content::Empty || is_clone;
    let mut command = OnOneEngine {
        options,
        settings: &settings,
        check_cni,
        images: &images,
        state: &state,
        claims,
        attempts: Attempts::default(),
        repair: options.repair(),
    };
    let layout = loop {
        match command.attempt(&mut facts) {
            Ok(layout) => break layout,
            Err(error) => command.prepare_retry(error, &facts.layout(), is_new)?,
        }
        facts = look()?;
        read_volume(&images, &state, &mut facts)?;
    };
    if !options.is_part_of_restore {
        state.call::<()>(Request::AcceptSwitch)?;
    }
    images.remove_replaced();
    containers::revive(engine, &layout)?;
    if layout.in_volume {
        volume::note_current(engine, &layout, &Vec::from_iter(&present::processes(engine, &layout)?))?;
    }
    compose::place(&layout, probe::needs_root_mount(engine, &[])?)?;
    progress.run("kubeconfig", |_| Ok(((), kubeconfig::write_all(&layout, options.no_merge)?)))?;
    Ok(layout)
}

/// This program's images, which are made when they are first needed.
struct Images<'a> {
    engine: &'a Engine,
    progress: &'a Progress,
    /// Once they are made: the images that have lost their names to them.
    replaced: RefCell<Option<Vec<String>>>,
}

impl Images<'_> {
    fn make(&self, etcd: Option<&Path>) -> Result<()> {
        if self.replaced.borrow().is_some() && etcd.is_none() {
            return Ok(());
        }
        self.progress.run("images", |say| {
            let Made { replaced, note } = images::make(self.engine, etcd, say)?;
            self.replaced.borrow_mut().get_or_insert_default().extend(replaced);
            Ok(((), note))
        })
    }

    fn remove_replaced(&self) {
        self.engine.remove_images(&self.replaced.take().unwrap_or_default());
    }
}

/// `up` of a cluster on one engine. It plans again when a start has shown damaged data, or a port or subnet that is taken.
struct OnOneEngine<'a> {
    options: &'a Options,
    settings: &'a Settings,
    check_cni: CheckCni,
    images: &'a Images<'a>,
    state: &'a State<'a>,
    claims: Option<Lock>,
    attempts: Attempts,
    /// Until it is carried out.
    repair: Option<Repair>,
}

impl OnOneEngine<'_> {
    /// Adds what is known about damage to the facts. Returns the processes that fail now.
    fn examine(&self, facts: &mut Facts) -> Result<Vec<failures::Failure>> {
        facts.check_folder()?;
        let current = facts.layout();
        let mut failing = if facts.has_containers() { failures::of(self.images.engine, &current)? } else { Vec::new() };
        // A restore has just removed the processes itself. The containers that it has kept may still need a repair.
        failing.retain(|failure| !(self.options.is_part_of_restore && failure.state == failures::State::Missing));
        if facts.saved().is_some_and(Saved::has_data) && current.etcd.is_none() {
            if !facts.in_volume {
                current.check()?;
                preflight::check(&facts.folder)?;
            }
            self.images.make(None)?;
            soundness::examine(self.state, facts)?;
        }
        soundness::note_damage(facts, &self.attempts.damage);
        // A plain `up` starts these processes first, because their data may have been put back.
        if let Some(Repair::Recover(Source::Store(_))) = self.repair {
            soundness::note_damage(facts, &failing);
            facts.is_leaderless = soundness::is_leaderless(&current, &failing)?;
        }
        Ok(failing)
    }

    fn attempt(&mut self, facts: &mut Facts) -> Result<Layout> {
        let Images { engine, progress, .. } = *self.images;
        let failing = self.examine(facts)?;
        self.attempts.choose_again(facts);
        let Up { layout, steps } = decide(engine, facts, self.settings, self.repair.as_ref(), self.check_cni)?;
        let current = facts.saved().filter(|saved| saved.has_record && saved.has_data()).map(|_| facts.layout());
        components::check(current.as_ref(), &layout)?;
        say!(
            "Balsa {:?}: {}, {}, {}, {}, {}, in {}",
            layout.cluster,
            counted(layout.stores, "store"),
            counted(layout.apiservers, "apiserver"),
            counted(layout.schedulers, "scheduler"),
            counted(layout.controllers, "controller"),
            counted(layout.nodes, "node"),
            layout.place()
        );
        warn(current.as_ref(), &layout);
        for (number, damage) in facts.saved().iter().flat_map(|saved| &saved.damaged) {
            say!("The data of store{number} is damaged: {damage}");
        }
        vanished::warn(facts)?;
        // Made while the engine starts the containers of the probe and of the volume.
        let mut rsa_keys = (facts.content == Content::Empty).then(|| std::thread::spawn(pki::prepare_rsa_keys));
        self.images.make(layout.etcd.as_deref())?;
        if facts.own().any(|container| container.runs && container.service() == "node1") {
            // They are kept, because a later step may remove the containers that have them.
            let lacks = engine.lacks.get_or_init(|| probe::recorded(facts.own()));
            plan::capabilities::check(&layout, lacks).map_err(anyhow::Error::msg)?;
        } else {
            engine_checks::measure(engine, &layout, progress)?;
        }
        mounts::check(engine, current.as_ref(), &layout)?;
        soundness::reset(engine, &layout, &failing);
        let limit = Duration::from_secs(self.options.wait);
        let run = Run { engine, layout: &layout, state: self.state, access: OnceCell::new(), runtime: runtime::new()?, limit };
        let mut is_prepared = false;
        for step in &steps {
            if let Step::Containers(first, stores) = step
                && !is_prepared
            {
                // The record is written, and the first containers are due.
                if let Some(keys) = rsa_keys.take().and_then(|thread| thread.join().ok()?) {
                    self.state.call::<()>(Request::WriteKeys(keys))?;
                }
                prepare(self.state, first, stores, facts.subnets.own, progress)?;
                is_prepared = true;
            }
            carry_out(&run, step, progress)?;
            match step {
                Step::Containers(..) => self.claims = None,
                Step::SwitchStores => self.repair = None,
                Step::SetDamagedAside(_) => self.attempts.damage.clear(),
                Step::SetHistoryAside => self.attempts.damage.retain(|failure| failure.service != "observer"),
                _ => {}
            }
        }
        progress.run("processes", |say| Ok((soundness::await_sound(&run, !failing.is_empty(), say)?, String::new())))?;
        Ok(layout)
    }

    /// Returns the error unless another attempt can get past it.
    fn prepare_retry(&mut self, error: anyhow::Error, place: &Layout, is_new: bool) -> Result<()> {
        if error.downcast_ref().is_some_and(|failing: &Failing| self.attempts.add_failures(&failing.failures)) {
            return Ok(());
        }
        if !is_new || !error.downcast_ref().is_some_and(|taken: &Taken| self.attempts.add_taken(taken, self.settings)) {
            return Err(error);
        }
        say!("A port or the subnet is taken on the engine's machine: choosing again.");
        containers::stop(self.images.engine, place, pods::NONE)?;
        // Another command may be choosing again too.
        std::thread::sleep(Duration::from_millis(rand::random_range(0..3000)));
        Ok(())
    }
}

/// Replaces what the user's copy tells by what the volume has.
fn read_volume(images: &Images<'_>, state: &State<'_>, facts: &mut Facts) -> Result<()> {
    if !facts.in_volume || !facts.content.is_cluster() || facts.check_name().is_err() {
        return Ok(());
    }
    // Only a container can read the volume.
    images.make(facts.layout().etcd.as_deref().filter(|etcd| etcd.exists()))?;
    let engine = images.engine;
    facts.content = state.call(Request::Inspect(present::services(engine, facts.own().filter(|own| facts.is_here(own)))?))?;
    if let Content::Cluster(saved) = &mut facts.content {
        (saved.settings.state, saved.settings.cluster) = (Some(facts.folder.clone()), Some(facts.name.clone()));
        if saved.settings.set.is_some() {
            // The files of these settings are checked on this computer.
            state.update_copy()?;
        }
    }
    Ok(())
}

/// The plan for what exists now. All refusals that need no running cluster come from here, before anything is changed.
fn decide(engine: &Engine, facts: &mut Facts, settings: &Settings, repair: Option<&Repair>, check_cni: CheckCni) -> Result<Up> {
    read_groups_of_etcd(facts)?;
    let up = plan::up(facts, settings, repair, &|port| is_available(engine, facts, port))?;
    containers::cni::check(&up.layout, check_cni)?;
    up.layout.etcd.as_deref().map(images::check_etcd).transpose()?;
    if !up.layout.in_volume {
        preflight::check(&up.layout.state)?;
    }
    Ok(up)
}

/// etcd's folders do not tell which Raft group they are of; its running members do.
fn read_groups_of_etcd(facts: &mut Facts) -> Result<()> {
    let layout = facts.layout();
    let Content::Cluster(saved) = &mut facts.content else { return Ok(()) };
    let is_etcd = layout.etcd.is_some() || saved.needs("--etcd");
    let Some(Ok(access)) = is_etcd.then(|| Access::open(&layout)) else { return Ok(()) };
    let replies = runtime::new()?.block_on(health::stores(&layout, &access, saved.stores.keys().copied()));
    let ids: Option<Vec<u64>> =
        replies.iter().map(|reply| Some(reply.status.as_ref().ok()?.header.as_ref()?.cluster_id)).collect();
    saved.stores.values_mut().zip(ids.unwrap_or_default()).for_each(|(store, id)| store.cluster_id = id);
    Ok(())
}

/// Whether a port is free, or is about to be the cluster's own: the engine lists a container's ports only once it has started.
/// A virtual machine's forwarder, such as Lima's, keeps a port for some seconds after its container is gone.
fn is_available(engine: &Engine, facts: &Facts, port: u16) -> bool {
    let is_free = || access::is_free(port) && !facts.containers.iter().any(|container| container.ports.contains(&port));
    let layout = facts.layout();
    let is_own =
        || present::processes(engine, &layout).is_ok_and(|own| own.iter().any(|container| container.ports.contains(&port)));
    let attempts = if facts.has_had_ports() && layout.ports().contains(&port) { 25 } else { 0 };
    is_free()
        || (0..attempts).any(|_| {
            std::thread::sleep(Duration::from_millis(200));
            is_free() || is_own()
        })
}

/// Makes the files that the containers need. `subnet` is that of a network that exists, which the record may lack.
fn prepare(state: &State<'_>, layout: &Layout, stores: &Stores, subnet: Option<Cidr>, progress: &Progress) -> Result<()> {
    // Stores that are about to leave run too.
    let leaving = if let Stores::Existing(numbers) = stores { numbers.last().copied() } else { None };
    let node_cidr = subnet.map(|subnet| subnet.to_string()).or_else(|| layout.node_cidr.clone());
    let all = Layout { stores: layout.stores.max(leaving.unwrap_or(0)), node_cidr, ..layout.clone() };
    progress.run("certificates", |_| {
        state.call::<()>(Request::WriteKeys(components::files(layout)?))?;
        state.call::<()>(Request::MakeCertificates(all.settings()))?;
        state.close()?;
        Ok((state.update_copy()?, layout.state.join("pki").display().to_string()))
    })?;
    state.install_cni(layout)
}

fn carry_out(run: &Run<'_>, step: &Step, progress: &Progress) -> Result<()> {
    let Run { engine, layout, state, .. } = *run;
    match step {
        Step::Record(record) => state.write_record(record).and_then(|()| compose::select(record)),
        Step::Voters(voters) => state.call(Request::WriteVoters(*voters)),
        Step::Containers(layout, stores) => progress.run("containers", |_| {
            state.create_folders(layout, stores)?;
            let made = containers::start(engine, layout, stores)?;
            Ok(((), if made == 0 { "unchanged".to_owned() } else { format!("{made} created") }))
        }),
        Step::AwaitFounding => progress.run("stores", |say| Ok(((), resize_store::await_founding(run, say)?))),
        Step::Members(wanted) => progress.run("stores", |say| Ok(((), resize_store::change(run, *wanted, say)?))),
        Step::AwaitReady(nodes) => progress.run("ready", |say| {
            let access = run.access()?;
            run.wait(say, || Ok(run.runtime.block_on(health::what_is_missing(layout, nodes, access))))?;
            let api = access.client(layout);
            run.wait(say, || Ok(run.runtime.block_on(shapes::apply(layout, &api)).err().map(|error| format!("{error:#}"))))?;
            let state = if layout.no_pod_network { "registered; Ready once there is a pod network" } else { "Ready" };
            Ok(((), format!("{} {state}", counted(u8::try_from(nodes.len())?, "node"))))
        }),
        Step::Drain(numbers, names) => progress.run("draining", |say| Ok(((), drain::drain(run, numbers, names, say)?))),
        Step::FinishDrain => drain::finish(run),
        Step::Stop => progress.run("stopping", |_| Ok((containers::stop(engine, layout, pods::USUAL)?, String::new()))),
        Step::SetAside(stores) => progress.run("setting data aside", |_| {
            // The observer first: while the stores are split, a repeated `up` comes here again.
            let names = std::iter::once("observer".to_owned()).chain(stores.iter().map(|number| format!("store{number}")));
            Ok(((), run.set_aside(names)?))
        }),
        Step::SetDamagedAside(stores) => {
            progress.run("setting damaged data aside", |say| Ok(((), resize_store::set_damaged_aside(run, stores, say)?)))
        }
        Step::SetHistoryAside => progress.run("setting the damaged history aside", |_| {
            containers::set_service(engine, layout, None, "observer")?;
            Ok(((), run.set_aside(["observer".to_owned()])?))
        }),
        Step::Found(source) => progress.run("new Raft group", |_| Ok(((), recover::found(state, source, 1, &peer_url(1))?))),
        Step::SwitchStores => progress.run("setting data aside", |_| Ok(((), recover::switch(state)?))),
        Step::RemoveLeftovers | Step::Wipe => unreachable!("these are steps of `down`"),
    }
}
