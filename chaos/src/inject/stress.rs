//! `stress`: a process in the container's cgroups and process namespace. So the container's limits and metrics count it, and it
//! exits with the container.

use std::collections::HashMap;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_checks::counted;
use balsa_cluster::docker::cgroup;
use balsa_engine::cgroups;
use nix::sched::{CloneFlags, setns};
use nix::unistd::Pid;

use super::host::on_own_thread;
use super::process::{self, Pids};
use super::{Held, Injector, PLACING_TIMEOUT, PROOF_TIMEOUT, Proof};
use crate::cluster::Process;
use crate::order::{Action, Order, Sides, Stress};

/// A thread works for its share of this time, and sleeps for the rest.
const PERIOD: Duration = Duration::from_millis(20);
/// The least time over which CPU use is measured, and between two starts in one container.
const SETTLE: Duration = Duration::from_secs(1);

/// The work of that process.
pub(super) fn burn(injector: &Injector, stress: Stress) -> Result<()> {
    let target = injector.order.sides.targets.first().and_then(|target| process::main_pid(&target.container));
    let target = target.context("the container has exited")?;
    // Memory counts for the cgroup in which it is first used.
    let cgroup_of = |process: &str| cgroups::folder(&Path::new("/proc").join(process), "memory");
    while cgroup_of("self") != cgroup_of(&target.to_string()) {
        if !injector.tick() {
            return Ok(());
        }
    }
    let threads = stress.millicores.div_ceil(1000);
    for _ in 0..threads {
        let busy = PERIOD.mul_f64(stress.millicores as f64 / 1000.0 / threads as f64);
        std::thread::spawn(move || {
            loop {
                let start = Instant::now();
                while start.elapsed() < busy {}
                std::thread::sleep(PERIOD.saturating_sub(busy));
            }
        });
    }
    let memory = std::hint::black_box(vec![1u8; usize::try_from(stress.bytes)?]);
    while injector.tick() {}
    drop(memory);
    Ok(())
}

/// An amount from one of the kernel's tables.
fn kib(file: &str, name: &str) -> Option<u64> {
    fs::read_to_string(file).ok()?.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok())
}

struct Burner {
    child: Child,
    started: Instant,
    ticks: u64,
}

impl Drop for Burner {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}

pub struct Stressed {
    order: Order,
    stress: Stress,
    started: Instant,
    pids: Pids,
    /// By container.
    burners: HashMap<String, Burner>,
    ticks: u64,
    peak_bytes: u64,
    killed: usize,
}

impl Stressed {
    pub fn new(order: &Order, stress: Stress) -> Result<Self> {
        let free = kib("/proc/meminfo", "MemAvailable:");
        let (wanted, free) = ((stress.bytes * order.sides.targets.len() as u64) >> 20, free.unwrap_or(u64::MAX) >> 10);
        ensure!(wanted <= free * 3 / 4, "it would take {wanted} MiB, and the machine has only {free} MiB free");
        let order = Order { action: Action::Burn, duration: order.duration + PLACING_TIMEOUT + PROOF_TIMEOUT, ..order.clone() };
        let (pids, burners) = Default::default();
        Ok(Self { order, stress, started: Instant::now(), pids, burners, ticks: 0, peak_bytes: 0, killed: 0 })
    }

    fn spawn(&self, target: &Process, pid: Pid) -> Result<Burner> {
        let order = Order { sides: Sides { targets: vec![target.clone()], peers: Vec::new() }, ..self.order.clone() };
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("inject").arg(serde_json::to_string(&order)?).stdin(Stdio::piped()).stdout(Stdio::null());
        let child = on_own_thread(|| {
            setns(File::open(format!("/proc/{pid}/ns/pid"))?, CloneFlags::CLONE_NEWPID)?;
            Ok(command.spawn()?)
        })?;
        let burner = Burner { child, started: Instant::now(), ticks: 0 };
        // It cannot join by itself: systemd may have to move it, and knows it by its id outside the container.
        cgroup::join(burner.child.id(), pid)?;
        Ok(burner)
    }
}

impl Held for Stressed {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        let mut bytes = 0;
        for burner in self.burners.values_mut().filter(|burner| burner.child.stdin.is_some()) {
            if let Some(status) = burner.child.try_wait()? {
                burner.child.stdin = None;
                self.killed += usize::from(status.code().is_none());
            } else if let Some(stat) = process::stat(Pid::from_raw(burner.child.id().cast_signed())) {
                self.ticks += stat.ticks.saturating_sub(std::mem::replace(&mut burner.ticks, stat.ticks));
                bytes += kib(&format!("/proc/{}/status", burner.child.id()), "RssAnon:").unwrap_or(0) << 10;
            }
        }
        self.peak_bytes = self.peak_bytes.max(bytes);
        self.burners.retain(|_, burner| burner.child.stdin.is_some() || burner.started.elapsed() < SETTLE);
        for target in &sides.targets {
            let Some(pid) = self.pids.of(&target.container).filter(|_| !self.burners.contains_key(&target.container)) else {
                continue;
            };
            match self.spawn(target, pid) {
                Ok(burner) => drop(self.burners.insert(target.container.clone(), burner)),
                Err(error) if process::is_alive(pid) => bail!("cannot start a process in {}: {error:#}", target.name),
                Err(_) => {}
            }
        }
        Ok(())
    }

    fn is_in_place(&self) -> bool {
        let containers = self.order.sides.targets.len() as u64;
        let uses_cpu = self.stress.millicores == 0 || self.ticks > 2 * containers;
        (uses_cpu && self.peak_bytes >= self.stress.bytes * containers) || self.killed > 0
    }

    fn proof(&self) -> Result<Proof> {
        let (Stress { millicores, bytes }, elapsed) = (self.stress, self.started.elapsed());
        let parts = [
            (millicores > 0).then(|| format!("{:.2} CPUs used", self.ticks as f64 / 100.0 / elapsed.as_secs_f64())),
            (bytes > 0).then(|| format!("up to {} MiB taken", self.peak_bytes >> 20)),
            (self.killed > 0)
                .then(|| format!("killed {}, by the memory limit or with its container", counted(self.killed, "time"))),
        ];
        let text = parts.into_iter().flatten().collect::<Vec<_>>().join(", ");
        Ok(if elapsed >= SETTLE && self.is_in_place() { Proof::Measured(text) } else { Proof::Pending(format!("only {text}")) })
    }
}
