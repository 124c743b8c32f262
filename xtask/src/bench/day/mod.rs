//! `bench day`: rounds of ordinary use, and what each process holds afterwards. First on a running cluster, then on a
//! Kubernetes control plane with simulated kubelets.
//!
//! Every round deletes what it made, so whatever grows from round to round is waste.

mod kills;
mod objects;
mod round;
mod usage;

use std::time::Duration;

use anyhow::Result;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::disk::pki;
use balsa_cluster::support::runtime;
use serde_json::{Value, json};

use self::round::Target;
use self::usage::Meter;
use super::cluster::kubelet::Kubelets;
use super::cluster::load::Load;
use super::cluster::{self, Cluster, Side};
use super::figures::{joined, print_line};
use super::memory::processes;

/// The idle phase is reported in steps of this length.
const IDLE_STEP: Duration = Duration::from_secs(60);

/// What a day consists of.
pub struct Amounts {
    /// Rounds of use.
    pub rounds: u32,
    /// A service is killed in one round of so many; 0 for never.
    pub kill_every: u32,
    /// How long to go on measuring after the last round.
    pub idle: Duration,
}

/// Prints, for each system, one line at the start, one after each round, and one for each idle minute.
pub fn measure(layout: &Layout, amounts: &Amounts, alone: bool) -> Result<()> {
    let runtime = runtime::new()?;
    runtime.block_on(balsa(layout, amounts))?;
    // Kubernetes keeps its files in a clone's `target`.
    if !alone
        && balsa_cluster::state::select::repository().is_ok()
        && let Some(side) = cluster::kubernetes()?
    {
        let measured = runtime.block_on(kubernetes(&side, layout, amounts));
        cluster::finish(measured.is_err());
        measured?;
    }
    Ok(())
}

async fn balsa(layout: &Layout, amounts: &Amounts) -> Result<()> {
    let (_, admin) = pki::admin(layout)?;
    let ports = (0..usize::from(layout.apiservers)).map(|index| layout.api_port_of(index));
    let services = processes(layout)?;
    let names: Vec<String> = services.iter().map(|(name, _)| name.clone()).collect();
    let mut meter = Meter::new("balsa", services, layout.state.join("data")).with_engine()?;
    baseline(&mut meter).await?;
    for (number, port) in (1..=amounts.rounds).zip(ports.cycle()) {
        let victim = kills::victim(&names, number, amounts.kill_every);
        round::run(&Target { admin: &admin, port, has_logs: true }, number, victim.map(|name| layout.container(name))).await?;
        if let Some((name, pid)) = processes(layout)?.into_iter().find(|(name, _)| Some(name) == victim) {
            meter.restarted(&name, pid);
        }
        report(&mut meter, json!({"round": number, "killed": victim}))?;
    }
    idle(&mut meter, amounts.idle).await
}

/// As many etcd members and nodes as `layout` has, and one of each other service. Nothing is killed.
async fn kubernetes(side: &Side, layout: &Layout, amounts: &Amounts) -> Result<()> {
    let mut cluster = Cluster::start(side, u16::try_from(layout.store_names().len().min(5))?).await?;
    cluster.start_scheduler()?;
    cluster.start_controllers()?;
    let system = &cluster.system;
    let target = Target { admin: system.admin(), port: system.port, has_logs: false };
    target.connect_when_ready().await?;
    let _kubelets = Kubelets::of(system, &Load::connect(system).await?, layout.node_names().len()).await?;
    let mut meter = Meter::new("kubernetes", cluster.processes(), system.folder().to_owned());
    baseline(&mut meter).await?;
    for number in 1..=amounts.rounds {
        round::run(&target, number, None).await?;
        report(&mut meter, json!({"round": number}))?;
    }
    idle(&mut meter, amounts.idle).await?;
    cluster.check()
}

/// The reading before the first round. CPU time advances in ticks of 10 ms, so a share needs a longer interval.
async fn baseline(meter: &mut Meter) -> Result<()> {
    tokio::time::sleep(Duration::from_secs(2)).await;
    report(meter, json!({"round": 0}))
}

async fn idle(meter: &mut Meter, duration: Duration) -> Result<()> {
    let mut waited = Duration::ZERO;
    while waited < duration {
        let step = IDLE_STEP.min(duration - waited);
        tokio::time::sleep(step).await;
        waited += step;
        report(meter, json!({"idle_seconds": waited.as_secs()}))?;
    }
    Ok(())
}

fn report(meter: &mut Meter, moment: Value) -> Result<()> {
    print_line(&joined(&joined(&json!({"bench": "day"}), moment), meter.read()?));
    Ok(())
}
