//! A machine of the cluster with its devices. Its process is started again whenever it ends, as Docker would do.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use balsa_chance::random_range;
use balsa_chaos::cluster::Role;
use balsa_checks::record::Micros;
use balsa_nodeagent::node::facts;
use balsa_nodeagent::runtime::Runtime as _;
use balsa_nodeagent::runtime::fake::{FakeConfig, FakeRuntime};
use balsa_simulator::{Exit, Machine};
use balsa_store::simulated;
use parking_lot::Mutex;
use tokio::sync::{OwnedRwLockReadGuard, RwLock};

use super::pki::Pki;
use super::program::{self, Program};
use super::shape::{Member, Shape};
use crate::journal::{self, Journal};

/// What Docker reports for the containers that ran when its machine went down.
const EXIT_AT_POWER_LOSS: i32 = 255;
/// As measured on Docker (docs/reference/BENCHMARKS.md).
const SANDBOX_TAKES: Duration = Duration::from_millis(190);
const START_TAKES: Duration = Duration::from_millis(110);
/// For the first API server. Requests during its bootstrap are expensive; on a slow network they still come.
const HEAD_START: Duration = Duration::from_secs(1);

pub struct Host {
    pub member: Member,
    pub machine: Arc<Machine>,
    /// When and why its process has ended without being killed.
    pub crashes: Mutex<Vec<(Micros, String)>>,
    /// Each fault that keeps the process down has a read lock.
    down: Arc<RwLock<()>>,
}

/// A killed process stays down until this is dropped.
pub type Hold = OwnedRwLockReadGuard<()>;

impl Host {
    pub(super) fn start(member: &Member, shape: &Shape, pki: &Pki, journal: &Journal) -> Result<Arc<Self>> {
        let machine = Machine::new(&member.name, devices(member, journal));
        let program = program::of(member, machine.address, shape, pki)?;
        let host = Arc::new(Self { member: member.clone(), machine, crashes: Mutex::default(), down: Arc::default() });
        let is_early = member.role == Role::Store || (member.role == Role::Apiserver && shape.is_first(member));
        tokio::spawn(host.clone().supervise(program, if is_early { Duration::ZERO } else { HEAD_START }));
        Ok(host)
    }

    async fn supervise(self: Arc<Self>, program: Program, delay: Duration) {
        tokio::time::sleep(delay).await;
        loop {
            tokio::time::sleep(Duration::from_millis(random_range(100..600))).await;
            if self.down.try_write().is_err() {
                continue;
            }
            let process = self.machine.start();
            let cause = match process.run(program()).await {
                Err(Exit::Killed | Exit::PowerLost) => continue,
                Err(Exit::Panicked) => "it panicked".to_owned(),
                Err(Exit::BusyLoop) => "it was in a busy loop".to_owned(),
                Ok(Ok(())) => "it exited without an error".to_owned(),
                Ok(Err(error)) => format!("{error:#}"),
            };
            process.enter(|| tracing::error!(cause, "process ended"));
            self.crashes.lock().push((journal::now(), cause));
            self.kill();
        }
    }

    pub fn name(&self) -> &str {
        &self.member.name
    }

    /// Of a node.
    pub fn engine(&self) -> Option<&FakeRuntime> {
        self.machine.devices.get()
    }

    /// Of a store.
    pub fn store(&self) -> Option<&simulated::Device> {
        self.machine.devices.get()
    }

    pub async fn hold_down(&self) -> Hold {
        self.down.clone().read_owned().await
    }

    /// SIGKILL. A node's containers keep running.
    pub fn kill(&self) {
        if let Some(process) = self.machine.process() {
            process.end(Exit::Killed);
        }
        if let Some(store) = self.store() {
            store.kill();
        }
    }

    /// A store loses what it has not synced, and a node's containers stop.
    pub async fn lose_power(&self) -> Result<()> {
        self.machine.process().unwrap_or_else(|| self.machine.start()).end(Exit::PowerLost);
        if let Some(store) = self.store() {
            store.lose_power();
        }
        let Some(engine) = self.engine() else { return Ok(()) };
        for container in engine.list_containers().await? {
            engine.crash(&container.id, EXIT_AT_POWER_LOSS);
        }
        for sandbox in engine.list_sandboxes().await? {
            engine.stop_sandbox(&sandbox.id).await?;
        }
        Ok(())
    }
}

fn devices(member: &Member, journal: &Journal) -> http::Extensions {
    let mut devices = http::Extensions::new();
    if member.role == Role::Store {
        let journal = journal.clone();
        devices.insert(simulated::Device::new(move |changes| journal.add(changes)));
    }
    if member.role == Role::Node {
        let engine =
            FakeConfig { has_every_image: true, sandbox_takes: SANDBOX_TAKES, start_takes: START_TAKES, ..FakeConfig::default() };
        devices.insert(FakeRuntime::new(engine));
        devices.insert(facts::Machine {
            cpus: 4,
            memory: 8 << 30,
            storage: 100 << 30,
            architecture: "amd64".to_owned(),
            os_image: "Balsa simulation".to_owned(),
            ..facts::Machine::default()
        });
    }
    devices
}
