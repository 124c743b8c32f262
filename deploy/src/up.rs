//! `up`: from this program to a cluster that is ready, by the steps of [`plan::up`].
//!
//! Every step can be repeated: what is there already is left alone.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use balsa_cluster::folder::{self, Content};
use balsa_cluster::index::Index;
use balsa_cluster::layout::number_of;
use balsa_cluster::plan::{self, Facts, Step, Stores, Up};
use balsa_cluster::settings::Settings;
use balsa_cluster::{kubeconfig, lock, shell_word};
use balsa_process::tls::TlsIdentity;
use clap::Args;

use crate::build::Profile;
use crate::cluster::{pods, present};
use crate::engine::Engine;
use crate::http::{self, Api};
use crate::layout::{self, Flags, Layout};
use crate::steps::{Steps, duration};
use crate::{cluster, compose, drain, engine, health, images, membership, pki, run};

/// Flags of `up`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    #[command(flatten)]
    pub cluster: Flags,
    /// Build profile (in a checkout).
    #[arg(long, value_enum, default_value_t = Profile::Dev)]
    pub profile: Profile,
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

impl Options {
    /// For a cluster of the tests or benchmarks.
    pub fn unattended(settings: Settings) -> Self {
        Self { cluster: settings.into(), profile: Profile::Dev, no_merge: true, wait: 300, keep_side: None }
    }
}

/// What the steps of a plan work with.
pub struct Run<'a> {
    pub engine: &'a Engine,
    /// The cluster as it is to be.
    pub layout: &'a Layout,
    pub runtime: tokio::runtime::Runtime,
    limit: Duration,
}

impl Run<'_> {
    /// The administrator's identity.
    pub fn identity(&self) -> Result<TlsIdentity> {
        Ok(pki::admin(self.layout)?.1)
    }

    /// Repeats `attempt` until it names nothing more to wait for, for up to `--wait` seconds.
    pub fn wait(&self, say: &dyn Fn(&str), mut attempt: impl FnMut() -> Result<Option<String>>) -> Result<()> {
        let (started, mut revived) = (Instant::now(), Instant::now());
        while let Some(missing) = attempt()? {
            if started.elapsed() > self.limit {
                return Err(anyhow!(
                    "not ready after {}: {missing}. See `{}` and the containers' logs; `{}` is safe to retry",
                    duration(self.limit),
                    layout::hint(self.layout, "status"),
                    layout::hint(self.layout, "up"),
                ));
            }
            say(&format!("waiting for {missing}"));
            if revived.elapsed() > Duration::from_secs(3) {
                cluster::revive(self.engine, self.layout)?;
                revived = Instant::now();
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(())
    }
}

/// Brings the cluster up.
pub fn up(options: &Options) -> Result<()> {
    let settings = options.cluster.settings()?;
    let steps = Steps::new();
    let running = Engine::connect().ok();
    let containers = running.as_ref().map(present::containers).transpose()?.unwrap_or_default();
    let (name, state) = layout::select(&settings, &containers, false)?;
    if running.is_none() {
        // An engine that has to be started writes its log to the cluster's folder.
        plan::up(&layout::facts(None, name.clone(), state.clone())?, &settings, options.keep_side, &|_| true)?;
    }
    let engine = steps.run("Docker Engine", |say| {
        let (engine, _) = engine::ensure(&state, say)?;
        let note = [engine.name()].into_iter().chain(engine.missing_limits()).collect::<Vec<_>>().join("; ");
        Ok((engine, note))
    })?;
    let _lock = lock::cluster(&name)?;
    let mut claims = Some(lock::claims()?);
    let Up { layout, steps: planned } = decide(&engine, &Settings { cluster: Some(name), ..settings }, options.keep_side)?;
    eprintln!(
        "Balsa {:?}: {} stores, {} apiservers, 2 schedulers, 2 controllers, {} nodes",
        layout.cluster, layout.stores, layout.apiservers, layout.nodes
    );
    let run = Run { engine: &engine, layout: &layout, runtime: http::runtime()?, limit: Duration::from_secs(options.wait) };
    for step in &planned {
        if let Step::Containers(first, stores) = step
            && let Some(claims) = claims.take()
        {
            // The record is written, and the first containers are due.
            drop(claims);
            let replaced = prepare(&engine, first, stores, &steps)?;
            carry_out(&run, step, &steps)?;
            engine.remove_images(&replaced);
        } else {
            carry_out(&run, step, &steps)?;
        }
    }
    cluster::revive(&engine, &layout)?;
    compose::place(&layout)?;
    steps.run("kubeconfig", |_| Ok(((), write_kubeconfigs(&layout, options.no_merge)?)))?;
    eprintln!("\nUp in {}. Try:\n", duration(steps.total()));
    eprintln!("  export KUBECONFIG={}", shell_word(&layout.kubeconfig().to_string_lossy()));
    eprintln!("  kubectl get nodes -o wide");
    eprintln!("  kubectl run hello --image=balsa/busybox:1 -- sh -c 'while true; do date; sleep 1; done'");
    eprintln!("  kubectl logs -f hello");
    eprintln!("  {}\n", layout::hint(&layout, "status"));
    if !run::exists("kubectl") {
        eprintln!("kubectl is not installed: https://kubernetes.io/docs/tasks/tools\n");
    }
    Ok(())
}

/// The plan for what exists now. All refusals that need no running cluster come from here, before anything is changed.
fn decide(engine: &Engine, settings: &Settings, keep_side: Option<u8>) -> Result<Up> {
    let (name, state) = layout::select(settings, &present::containers(engine)?, false)?;
    let mut facts = layout::facts(Some(engine), name, state)?;
    read_groups_of_etcd(&mut facts)?;
    let up = plan::up(&facts, settings, keep_side, &|port| is_available(engine, &facts, port))?;
    cluster::cni::check(&up.layout)?;
    up.layout.etcd.as_deref().map(images::check_etcd).transpose()?;
    crate::folder::check(&up.layout.state)?;
    Ok(up)
}

/// etcd's folders do not tell which Raft group they are of; its running members do.
fn read_groups_of_etcd(facts: &mut Facts) -> Result<()> {
    let layout = facts.layout();
    let Content::Cluster(saved) = &mut facts.content else { return Ok(()) };
    let is_etcd = layout.etcd.is_some() || saved.needs.contains(&"--etcd");
    let Some((_, identity)) = pki::admin(&layout).ok().filter(|_| is_etcd) else { return Ok(()) };
    let replies = http::runtime()?.block_on(health::stores(&layout, &identity, saved.stores.keys().copied()));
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
fn prepare(engine: &Engine, layout: &Layout, stores: &Stores, steps: &Steps) -> Result<Vec<String>> {
    let replaced = steps.run("images", |say| {
        let made = images::make(engine, layout.etcd.as_deref(), say)?;
        Ok((made.replaced, made.note))
    })?;
    // Stores that are about to leave run too.
    let leaving = if let Stores::Existing(numbers) = stores { numbers.last().copied() } else { None };
    let all = Layout { stores: layout.stores.max(leaving.unwrap_or(0)), ..layout.clone() };
    steps.run("certificates", |_| Ok((pki::make(&all)?, format!("{}", layout.state.join("pki").display()))))?;
    cluster::cni::install(layout)?;
    Ok(replaced)
}

fn carry_out(run: &Run<'_>, step: &Step, steps: &Steps) -> Result<()> {
    let Run { engine, layout, .. } = *run;
    match step {
        Step::Record(record) => {
            folder::write_record(record)?;
            // Without the index the cluster is found while it runs, and by --state.
            Index::of_user().inspect(|index| drop(index.add(&record.cluster, &record.state)));
            compose::select(record)
        }
        Step::Voters(voters) => folder::write_voters(&layout.state, *voters),
        Step::Containers(layout, stores) => steps.run("containers", |_| {
            let made = cluster::start(engine, layout, stores)?;
            Ok(((), if made == 0 { "unchanged".to_owned() } else { format!("{made} created") }))
        }),
        Step::AwaitFounding => steps.run("stores", |say| Ok(((), membership::await_founding(run, say)?))),
        Step::Members(wanted) => steps.run("stores", |say| Ok(((), membership::change(run, *wanted, say)?))),
        Step::AwaitReady(nodes) => steps.run("ready", |say| {
            let identity = run.identity()?;
            run.wait(say, || Ok(run.runtime.block_on(what_is_missing(layout, *nodes, &identity))))?;
            Ok(((), format!("{nodes} nodes Ready")))
        }),
        Step::Drain(nodes) => steps.run("draining", |say| Ok(((), drain::drain(run, nodes, say)?))),
        Step::FinishDrain => drain::finish(run),
        Step::Stop => steps.run("stopping", |_| Ok((cluster::stop(engine, layout, pods::GRACE)?, String::new()))),
        Step::SetAside(stores) => steps.run("setting data aside", |_| {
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
    match Api::new(identity.clone(), layout.api_port).get("/api/v1/nodes").await {
        Err(error) => Some(format!("the node list ({error:#})")),
        Ok(list) => {
            let missing: BTreeSet<String> = health::unready_nodes(&list, nodes);
            (!missing.is_empty()).then(|| format!("nodes that are not Ready: {}", Vec::from_iter(missing).join(", ")))
        }
    }
}
