//! `up`: from this program to a cluster that is ready, by the steps of [`plan::up`].
//!
//! Every step can be repeated: what is there already is left alone.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use balsa_process::https::Api;
use balsa_process::tls::TlsIdentity;
use clap::Args;

use crate::containers::{self, pods, present};
use crate::context::Run;
use crate::engine::{self, Engine};
use crate::folder::{self, Content};
use crate::index::Index;
use crate::layout::{Layout, number_of};
use crate::plan::{self, Facts, Step, Stores, Up};
use crate::progress::Progress;
use crate::select::{self, Flags};
use crate::settings::Settings;
use crate::{compose, drain, health, images, kubeconfig, lock, membership, pki, runtime};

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
    if running.is_none() {
        // An engine that has to be started writes its log to the cluster's folder.
        plan::up(&select::facts(None, name.clone(), state.clone())?, &settings, options.keep_side, &|_| true)?;
    }
    let engine = progress.run("Docker Engine", |say| {
        let (engine, _) = engine::ensure(&state, say)?;
        let note = [engine.name()].into_iter().chain(engine.missing_limits()).collect::<Vec<_>>().join("; ");
        Ok((engine, note))
    })?;
    let _lock = lock::cluster(&name)?;
    let mut claims = Some(lock::claims()?);
    let Up { layout, steps: planned } =
        decide(&engine, &Settings { cluster: Some(name), ..settings }, options.keep_side, check_cni)?;
    eprintln!(
        "Balsa {:?}: {} stores, {} apiservers, 2 schedulers, 2 controllers, {} nodes",
        layout.cluster, layout.stores, layout.apiservers, layout.nodes
    );
    let run = Run { engine: &engine, layout: &layout, runtime: runtime::new()?, limit: Duration::from_secs(options.wait) };
    for step in &planned {
        if let Step::Containers(first, stores) = step
            && let Some(claims) = claims.take()
        {
            // The record is written, and the first containers are due.
            drop(claims);
            let replaced = prepare(&engine, first, stores, &progress)?;
            carry_out(&run, step, &progress)?;
            engine.remove_images(&replaced);
        } else {
            carry_out(&run, step, &progress)?;
        }
    }
    containers::revive(&engine, &layout)?;
    compose::place(&layout)?;
    progress.run("kubeconfig", |_| Ok(((), write_kubeconfigs(&layout, options.no_merge)?)))?;
    Ok((layout, progress.total()))
}

/// The plan for what exists now. All refusals that need no running cluster come from here, before anything is changed.
fn decide(engine: &Engine, settings: &Settings, keep_side: Option<u8>, check_cni: CheckCni) -> Result<Up> {
    let (name, state) = select::select(settings, &present::containers(engine)?, false)?;
    let mut facts = select::facts(Some(engine), name, state)?;
    read_groups_of_etcd(&mut facts)?;
    let up = plan::up(&facts, settings, keep_side, &|port| is_available(engine, &facts, port))?;
    containers::cni::check(&up.layout, check_cni)?;
    up.layout.etcd.as_deref().map(images::check_etcd).transpose()?;
    crate::preflight::check(&up.layout.state)?;
    Ok(up)
}

/// etcd's folders do not tell which Raft group they are of; its running members do.
fn read_groups_of_etcd(facts: &mut Facts) -> Result<()> {
    let layout = facts.layout();
    let Content::Cluster(saved) = &mut facts.content else { return Ok(()) };
    let is_etcd = layout.etcd.is_some() || saved.needs.contains(&"--etcd");
    let Some((_, identity)) = pki::admin(&layout).ok().filter(|_| is_etcd) else { return Ok(()) };
    let replies = runtime::new()?.block_on(health::stores(&layout, &identity, saved.stores.keys().copied()));
    let ids: Option<Vec<u64>> =
        replies.iter().map(|reply| Some(reply.status.as_ref().ok()?.header.as_ref()?.cluster_id)).collect();
    saved.stores.values_mut().zip(ids.unwrap_or_default()).for_each(|(store, id)| store.cluster_id = id);
    Ok(())
}

/// Whether a port is free, or is about to be the cluster's own: the engine lists a container's ports only once it has started.
fn is_available(engine: &Engine, facts: &Facts, port: u16) -> bool {
    let is_free = || !TcpListener::bind(("127.0.0.1", port)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse);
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

/// Makes what the containers need. Returns the images that they no longer do.
fn prepare(engine: &Engine, layout: &Layout, stores: &Stores, progress: &Progress) -> Result<Vec<String>> {
    let replaced = progress.run("images", |say| {
        let made = images::make(engine, layout.etcd.as_deref(), say)?;
        Ok((made.replaced, made.note))
    })?;
    // Stores that are about to leave run too.
    let leaving = if let Stores::Existing(numbers) = stores { numbers.last().copied() } else { None };
    let all = Layout { stores: layout.stores.max(leaving.unwrap_or(0)), ..layout.clone() };
    progress.run("certificates", |_| Ok((pki::make(&all)?, format!("{}", layout.state.join("pki").display()))))?;
    containers::cni::install(layout)?;
    Ok(replaced)
}

fn carry_out(run: &Run<'_>, step: &Step, progress: &Progress) -> Result<()> {
    let Run { engine, layout, .. } = *run;
    match step {
        Step::Record(record) => {
            folder::write_record(record)?;
            // Without the index the cluster is found while it runs, and by --state.
            Index::of_user().inspect(|index| drop(index.add(&record.cluster, &record.state)));
            compose::select(record)
        }
        Step::Voters(voters) => folder::write_voters(&layout.state, *voters),
        Step::Containers(layout, stores) => progress.run("containers", |_| {
            let made = containers::start(engine, layout, stores)?;
            Ok(((), if made == 0 { "unchanged".to_owned() } else { format!("{made} created") }))
        }),
        Step::AwaitFounding => progress.run("stores", |say| Ok(((), membership::await_founding(run, say)?))),
        Step::Members(wanted) => progress.run("stores", |say| Ok(((), membership::change(run, *wanted, say)?))),
        Step::AwaitReady(nodes) => progress.run("ready", |say| {
            let identity = run.identity()?;
            run.wait(say, || Ok(run.runtime.block_on(what_is_missing(layout, *nodes, &identity))))?;
            Ok(((), format!("{nodes} nodes Ready")))
        }),
        Step::Drain(nodes) => progress.run("draining", |say| Ok(((), drain::drain(run, nodes, say)?))),
        Step::FinishDrain => drain::finish(run),
        Step::Stop => progress.run("stopping", |_| Ok((containers::stop(engine, layout, pods::GRACE)?, String::new()))),
        Step::SetAside(stores) => progress.run("setting data aside", |_| {
            let stores = stores.iter().map(|number| folder::store_folder(&layout.state, *number));
            // The observer first: while the stores are split, a repeated `up` comes here again.
            let moved = std::iter::once(layout.state.join("data/observer")).chain(stores).map(|data| folder::set_aside(&data));
            let moved: Vec<_> = moved.collect::<Result<_>>()?;
            Ok(((), moved.iter().flatten().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ")))
        }),
        Step::RemoveLeftovers | Step::Wipe => unreachable!("these are steps of `down`"),
    }
}

/// The cluster is up whatever becomes of the user's kubeconfig, so a failure there is only noted.
fn write_kubeconfigs(layout: &Layout, no_merge: bool) -> Result<String> {
    let (admin, _) = pki::admin(layout)?;
    kubeconfig::write_own(layout, &admin)?;
    if no_merge {
        return Ok(layout.kubeconfig().display().to_string());
    }
    Ok(match kubeconfig::merge_into(&kubeconfig::users_files(), layout, &admin) {
        Ok(path) => format!("context {:?} in {}", layout.cluster, path.display()),
        Err(error) => format!("no context added, and kubectl does not reach this cluster without the export below: {error:#}"),
    })
}

/// One thing that the cluster still lacks.
async fn what_is_missing(layout: &Layout, nodes: u8, identity: &TlsIdentity) -> Option<String> {
    for (index, name) in layout.apiserver_names().iter().enumerate() {
        if let Err(cause) = health::apiserver(&Api::new(identity.clone(), layout.api_port_of(index))).await {
            return Some(format!("{name} ({cause})"));
        }
    }
    let api = Api::new(identity.clone(), layout.api_port);
    // Admission refuses pods until the controllers have created it.
    if api.get("/api/v1/namespaces/default/serviceaccounts/default").await.is_err() {
        return Some("the ServiceAccount default".to_owned());
    }
    match api.get("/api/v1/nodes").await {
        Err(error) => Some(format!("the node list ({error:#})")),
        Ok(list) => {
            let missing: BTreeSet<String> = health::unready_nodes(&list, nodes);
            (!missing.is_empty()).then(|| format!("nodes that are not Ready: {}", Vec::from_iter(missing).join(", ")))
        }
    }
}
