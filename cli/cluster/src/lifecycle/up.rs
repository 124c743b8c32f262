//! `up`: from this program to a cluster that is ready, by the steps of [`plan::up`].
//!
//! Every step can be repeated: what is there already is left alone.

use std::cell::OnceCell;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use balsa_api::cidr::Cidr;
use clap::Args;

use crate::compose;
use crate::connect::access::{self, Access};
use crate::connect::health;
use crate::containers::{self, pods, present};
use crate::definition::layout::{Layout, number_of};
use crate::definition::settings::Settings;
use crate::disk::folder::Content;
use crate::disk::kubeconfig;
use crate::docker::engine::{self, Engine};
use crate::docker::images::{self, Made};
use crate::docker::probe;
use crate::lifecycle::context::Run;
use crate::lifecycle::{drain, machines, resize_store};
use crate::plan::{self, Facts, Step, Stores, Up};
use crate::state::select::{self, Flags};
use crate::state::{Request, State, volume};
use crate::support::progress::Progress;
use crate::support::{lock, runtime};

/// Flags of `up`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    #[command(flatten)]
    pub cluster: Flags,
    /// Do not add a context to the user's kubeconfig.
    #[arg(long)]
    pub no_merge: bool,
    /// Timeout in seconds for the cluster to become ready, and for each change of its stores or nodes.
    #[arg(long, default_value_t = 180)]
    pub wait: u64,
    /// Repair a split cluster: keep the Raft group of this store, and set the other stores' data aside.
    #[arg(long, value_name = "STORE", value_parser = |name: &str| number_of(name, "store").ok_or("use a name such as store1"))]
    pub keep_side: Option<u8>,
    /// For --store-endpoints. The files are copied into the cluster's volume.
    #[command(flatten)]
    pub store_tls: balsa_process::tls::StoreFiles,
}

/// Checks the network configurations in a folder, as a node agent will read them.
pub type CheckCni = fn(&Path) -> Result<(), String>;

/// Brings the cluster up, and returns it with the time that took.
pub fn up(options: &Options, check_cni: CheckCni) -> Result<(Layout, Duration)> {
    let settings = options.cluster.settings()?;
    let progress = Progress::start();
    let running = Engine::connect().ok();
    let containers = running.as_ref().map(present::containers).transpose()?.unwrap_or_default();
    let (name, state) = select::select(&settings, &containers, false)?;
    if running.is_none() && !volume::is_copy(&state) && settings.advertise.is_none() {
        // An engine that has to be started writes its log to the cluster's folder.
        plan::up(&select::facts(None, name.clone(), state.clone(), true)?, &settings, options.keep_side, &|_| true)?;
    }
    let engine = progress.run("Docker Engine", |say| {
        let (engine, _) = engine::ensure(&state, say)?;
        probe::check_platform(&engine)?;
        let note = [engine.name()].into_iter().chain(engine.missing_limits()).collect::<Vec<_>>().join("; ");
        Ok((engine, note))
    })?;
    let _lock = lock::cluster(&name)?;
    let mut claims = Some(lock::claims()?);
    let settings = Settings { cluster: Some(name), ..settings };
    let (name, folder) = select::select(&settings, &present::containers(&engine)?, false)?;
    let mut facts = select::facts(Some(&engine), name, folder, settings.state.is_some())?;
    let state = State::new(&engine, facts.layout());
    let make_images = |etcd: Option<&Path>| {
        progress.run("images", |say| images::make(&engine, etcd, say).map(|Made { replaced, note }| (replaced, note)))
    };
    let mut replaced = None;
    if facts.in_volume && facts.content.is_cluster() && facts.check_name().is_ok() {
        // Only a container can read the volume.
        replaced = Some(make_images(facts.layout().etcd.as_deref().filter(|etcd| etcd.exists()))?);
        read_volume(&engine, &state, &mut facts)?;
    }
    let limit = Duration::from_secs(options.wait);
    if machines::plan::applies(&facts, &settings) {
        let layout = machines::plan::up(&facts, &settings, engine.info.name.as_deref().unwrap_or_default(), &access::is_free)?;
        drop(claims);
        let replaced = replaced.map_or_else(|| make_images(None), Ok)?;
        let run =
            Run { engine: &engine, layout: &layout, state: &state, access: OnceCell::new(), runtime: runtime::new()?, limit };
        machines::start::up(&run, &facts, options.store_tls.files(), &progress)?;
        engine.remove_images(&replaced);
        if !layout.is_worker() {
            progress.run("kubeconfig", |_| Ok(((), kubeconfig::write_all(&layout, options.no_merge)?)))?;
        }
        return Ok((layout.clone(), progress.total()));
    }
    if options.store_tls.files().is_some() {
        eprintln!("--store-ca, --store-cert and --store-key are ignored without --advertise and --store-endpoints");
    }
    let Up { layout, steps: planned } = decide(&engine, &mut facts, &settings, options.keep_side, check_cni)?;
    eprintln!(
        "Balsa {:?}: {} stores, {} apiservers, 2 schedulers, 2 controllers, {} nodes, in {}",
        layout.cluster,
        layout.stores,
        layout.apiservers,
        layout.nodes,
        layout.place()
    );
    if replaced.is_none() || layout.etcd.is_some() {
        replaced.get_or_insert_default().extend(make_images(layout.etcd.as_deref())?);
    }
    if !facts.own().any(|container| container.runs && container.service() == "node1") {
        progress.run("probe", |_| Ok((probe::probe(&engine, &layout)?, String::new())))?;
    }
    let run = Run { engine: &engine, layout: &layout, state: &state, access: OnceCell::new(), runtime: runtime::new()?, limit };
    for step in &planned {
        if let Step::Containers(first, stores) = step
            && let Some(claims) = claims.take()
        {
            // The record is written, and the first containers are due.
            prepare(&state, first, stores, facts.subnets.own, &progress)?;
            drop(claims);
        }
        carry_out(&run, step, &progress)?;
    }
    engine.remove_images(&replaced.unwrap_or_default());
    containers::revive(&engine, &layout)?;
    if layout.in_volume {
        volume::note_current(&engine, &layout, &Vec::from_iter(&present::processes(&engine, &layout)?))?;
    }
    compose::place(&layout, probe::needs_root_mount(&engine, &[])?)?;
    progress.run("kubeconfig", |_| Ok(((), kubeconfig::write_all(&layout, options.no_merge)?)))?;
    drop(run);
    drop(state);
    Ok((layout, progress.total()))
}

/// Replaces what the user's copy tells by what the volume has.
fn read_volume(engine: &Engine, state: &State<'_>, facts: &mut Facts) -> Result<()> {
    facts.content = state.call(Request::Inspect(present::services(engine, facts.own().filter(|own| facts.is_here(own)))?))?;
    if let Content::Cluster(saved) = &mut facts.content {
        (saved.settings.state, saved.settings.cluster) = (Some(facts.folder.clone()), Some(facts.name.clone()));
    }
    Ok(())
}

/// The plan for what exists now. All refusals that need no running cluster come from here, before anything is changed.
fn decide(engine: &Engine, facts: &mut Facts, settings: &Settings, keep_side: Option<u8>, check_cni: CheckCni) -> Result<Up> {
    read_groups_of_etcd(facts)?;
    let up = plan::up(facts, settings, keep_side, &|port| is_available(engine, facts, port))?;
    containers::cni::check(&up.layout, check_cni)?;
    up.layout.etcd.as_deref().map(images::check_etcd).transpose()?;
    if !up.layout.in_volume {
        crate::disk::preflight::check(&up.layout.state)?;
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
fn is_available(engine: &Engine, facts: &Facts, port: u16) -> bool {
    let is_free = || access::is_free(port) && !facts.containers.iter().any(|container| container.ports.contains(&port));
    let layout = facts.layout();
    let is_own =
        || present::processes(engine, &layout).is_ok_and(|own| own.iter().any(|container| container.ports.contains(&port)));
    let attempts = if facts.own().next().is_some() && layout.ports().contains(&port) { 25 } else { 0 };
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
        state.call::<()>(Request::MakeCertificates(all.settings()))?;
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
            let made = containers::start(engine, layout, stores)?;
            Ok(((), if made == 0 { "unchanged".to_owned() } else { format!("{made} created") }))
        }),
        Step::AwaitFounding => progress.run("stores", |say| Ok(((), resize_store::await_founding(run, say)?))),
        Step::Members(wanted) => progress.run("stores", |say| Ok(((), resize_store::change(run, *wanted, say)?))),
        Step::AwaitReady(nodes) => progress.run("ready", |say| {
            let access = run.access()?;
            run.wait(say, || Ok(run.runtime.block_on(health::what_is_missing(layout, *nodes, access))))?;
            Ok(((), format!("{nodes} nodes Ready")))
        }),
        Step::Drain(nodes) => progress.run("draining", |say| Ok(((), drain::drain(run, nodes, say)?))),
        Step::FinishDrain => drain::finish(run),
        Step::Stop => progress.run("stopping", |_| Ok((containers::stop(engine, layout, pods::GRACE)?, String::new()))),
        Step::SetAside(stores) => progress.run("setting data aside", |_| {
            // The observer first: while the stores are split, a repeated `up` comes here again.
            let names = std::iter::once("observer".to_owned()).chain(stores.iter().map(|number| format!("store{number}")));
            let moved: Vec<Option<PathBuf>> = names.map(|name| state.call(Request::SetAside(name))).collect::<Result<_>>()?;
            Ok(((), moved.iter().flatten().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ")))
        }),
        Step::RemoveLeftovers | Step::Wipe => unreachable!("these are steps of `down`"),
    }
}
