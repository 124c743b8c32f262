//! A control plane as processes, Balsa's or Kubernetes', and what a benchmark does with it: nodes, pods, watches.
//!
//! Clients of the benchmarks speak REST and JSON, the same code to both. What the two sides speak inside is their own.

pub mod bound;
pub mod kubelet;
pub mod load;
pub mod nodes;
pub mod parts;
pub mod watch;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use balsa_cluster::state::select;
use balsa_host::run;
use serde_json::{Value, json};

use self::parts::Part;
pub use self::parts::Side;
use super::api::system::{self, Programs, System};
use super::figures::cpu_micros;
use super::members::Store;
use crate::build::{self, Profile};

/// Both sides, the peer first; ours alone where the peer is not at hand or not wanted. `given`: a folder that holds our
/// programs, which are built otherwise.
pub fn sides(profile: Profile, given: Option<&Path>, alone: bool) -> Result<Vec<Side>> {
    let ours = match given {
        Some(folder) => build::SERVICES.map(|name| folder.join(name)).to_vec(),
        None => build::binaries(&build::SERVICES, profile)?,
    };
    let [store, apiserver, scheduler, controllers, agent] =
        <[PathBuf; 5]>::try_from(ours).ok().context("not every service was built")?;
    let mut sides = Vec::new();
    for programs in system::programs(&Store { profile, program: Some(store) }, Some(apiserver))? {
        if programs.name == "balsa" {
            let (scheduler, controllers, agent) = (scheduler.clone(), controllers.clone(), Some(agent.clone()));
            sides.push(Side { programs, scheduler, controllers, agent });
        } else if !alone {
            sides.extend(kubernetes_with(programs)?);
        }
    }
    Ok(sides)
}

/// The peer's side, if its programs are available. Builds none of ours.
pub fn kubernetes() -> Result<Option<Side>> {
    system::kubernetes()?.map_or(Ok(None), kubernetes_with)
}

fn kubernetes_with(programs: Programs) -> Result<Option<Side>> {
    let (Some(scheduler), Some(controllers)) = (peer("kube-scheduler")?, peer("kube-controller-manager")?) else {
        eprintln!("measured alone: no kube-scheduler or no kube-controller-manager in target/peers or on PATH");
        return Ok(None);
    };
    Ok(Some(Side { programs, scheduler, controllers, agent: None }))
}

/// A program of Kubernetes, in `target/peers` or on the search path.
pub fn peer(name: &str) -> Result<Option<PathBuf>> {
    let built = select::repository()?.join("target/peers").join(name);
    Ok(if built.exists() { Some(built) } else { run::find(name) })
}

/// A running control plane; it ends with this value.
pub struct Cluster<'a> {
    /// Which.
    pub side: &'a Side,
    parts: Vec<Part>,
    /// API server and stores. After the parts, so that those end first.
    pub system: System,
}

/// CPU time and memory of every process at one moment.
pub struct Usage {
    /// Name, CPU microseconds so far, resident MiB.
    processes: Vec<(&'static str, u64, u64)>,
}

impl Usage {
    /// CPU microseconds per operation of each process since `before`; a process that was not there then counts whole.
    pub fn cpu_per(&self, before: &Self, operations: usize) -> Value {
        let used = |name: &str, now: u64| {
            let then = before.processes.iter().find(|known| known.0 == name).map_or(0, |known| known.1);
            now.saturating_sub(then) / operations.max(1) as u64
        };
        self.processes
            .iter()
            .map(|(name, cpu, _)| ((*name).to_owned(), json!(used(name, *cpu))))
            .collect::<serde_json::Map<_, _>>()
            .into()
    }

    /// Resident MiB of each process.
    pub fn resident(&self) -> Value {
        let servers = self.processes.iter().filter(|process| process.0 != "client");
        servers.map(|(name, _, resident)| ((*name).to_owned(), json!(resident))).collect::<serde_json::Map<_, _>>().into()
    }
}

impl<'a> Cluster<'a> {
    /// Starts API server and stores in a fresh folder of their own.
    pub async fn start(side: &'a Side, members: u16) -> Result<Self> {
        remove();
        let folder = folder()?;
        let system = System::start(&side.programs, &folder, members).await?;
        Ok(Self { side, parts: Vec::new(), system })
    }

    /// Starts the scheduler.
    pub fn start_scheduler(&mut self) -> Result<()> {
        let part = parts::scheduler(self.side, &self.system)?;
        self.parts.push(part);
        Ok(())
    }

    /// Starts the controllers.
    pub fn start_controllers(&mut self) -> Result<()> {
        let part = parts::controllers(self.side, &self.system)?;
        self.parts.push(part);
        Ok(())
    }

    /// Starts an agent that plays `count` nodes; Balsa only.
    pub fn start_hollow(&mut self, count: usize) -> Result<()> {
        let part = parts::hollow(self.side, &self.system, count)?;
        self.parts.push(part);
        Ok(())
    }

    /// Fails where a process has ended.
    pub fn check(&mut self) -> Result<()> {
        self.parts.iter_mut().try_for_each(Part::check)
    }

    /// How many requests the process `name` has sent to the API server; `None` where it does not say.
    pub async fn calls_of(&self, name: &str) -> Option<u64> {
        let part = self.parts.iter().find(|part| part.name == name)?;
        let answer = self.system.connect_to(part.port).await.ok()?.done("GET", "/metrics", None).await.ok()?;
        parts::sum_of(&String::from_utf8_lossy(&answer), "rest_client_requests_total")
    }

    /// Names and ids of all its processes.
    pub fn processes(&self) -> Vec<(String, u32)> {
        self.system.processes().chain(self.parts.iter().map(|part| (part.name.to_owned(), part.id()))).collect()
    }

    /// CPU time and memory now.
    pub fn usage(&self) -> Usage {
        let (apiserver, stores) = self.system.cpu_micros();
        let mut processes = vec![
            ("client", cpu_micros(std::process::id()), 0),
            ("apiserver", apiserver, self.system.resident_mib()),
            ("stores", stores, self.system.stores_resident_mib()),
        ];
        for part in &self.parts {
            let id = part.id();
            processes.push((part.name, cpu_micros(id), super::memory::resident(id) >> 20));
        }
        Usage { processes }
    }
}

fn folder() -> Result<PathBuf> {
    Ok(select::repository()?.join("target/bench-cluster"))
}

fn remove() {
    if let Ok(folder) = folder() {
        // What is not there is as good as removed.
        std::fs::remove_dir_all(folder).ok();
    }
}

/// Removes what the last cluster left, unless something failed: then its logs are worth a look.
pub fn finish(failed: bool) {
    if !failed {
        remove();
    }
}
