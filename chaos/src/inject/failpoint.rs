//! Faults inside a process: renews the switch of one of its failpoints and waits for its proof.

use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use balsa_process::failpoint::{Failpoint, LEASE};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{Held, Injector, PROOF_TIMEOUT, Proof, process};
use crate::cluster::Process;
use crate::order::Sides;
use crate::unsupported::Unsupported;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

pub fn root_of(pid: Pid) -> PathBuf {
    PathBuf::from(format!("/proc/{pid}/root"))
}

/// A failpoint that is on in one process, across its restarts.
struct Switch {
    failpoint: &'static Failpoint,
    target: Process,
    pid: Pid,
    /// The last report of its effect, and when it was read.
    proof: Option<(String, Instant)>,
    reports: usize,
}

impl Switch {
    /// The root of the process; `None` while it waits for its restart.
    fn root(&mut self) -> Option<PathBuf> {
        if !process::is_alive(self.pid) {
            self.pid = process::main_pid(&self.target.container)?;
        }
        Some(root_of(self.pid))
    }

    /// Fails only when the process exits meanwhile; the next call finds its successor.
    fn renew(&mut self, value: i64) -> Option<()> {
        let root = self.root()?;
        // Without truncation and with a fixed width, so that a reader never sees a part.
        let mut file =
            fs::File::options().write(true).create(true).truncate(false).open(self.failpoint.switch_file(&root)).ok()?;
        file.write_all(format!("{value:020}").as_bytes()).ok()?;
        let file = self.failpoint.proof_file(&root);
        if self.proof.as_ref().is_none_or(|(_, read)| read.elapsed() >= REPORT_INTERVAL)
            && let Some(proof) = fs::read_to_string(&file).ok().filter(|proof| !proof.is_empty())
        {
            // Without the file, the process reports again.
            fs::remove_file(file).ok();
            (self.proof, self.reports) = (Some((proof, Instant::now())), self.reports + 1);
        }
        kill(self.pid, Signal::SIGURG).ok()
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        // A process that is down removes the expired files when it starts.
        if let Some(root) = self.root() {
            self.failpoint.remove_files(&root);
        }
    }
}

/// The same failpoint in all targets.
pub struct Switches {
    switches: Vec<Switch>,
    value: i64,
    renewed: Instant,
    /// For how long the switches were off, since they were renewed too late.
    lapsed: Duration,
}

impl Switches {
    pub(super) fn new(injector: &Injector, failpoint: &'static Failpoint) -> Result<Self> {
        let mut switches = Vec::new();
        for target in &injector.order.sides.targets {
            let pid = process::await_pid(injector, target)?;
            if root_of(pid).join("etcd").exists() {
                bail!(Unsupported(format!("{} is a real etcd, which has no failpoints", target.name)));
            }
            // The proof of an earlier fault says nothing about this one.
            failpoint.remove_files(&root_of(pid));
            switches.push(Switch { failpoint, target: target.clone(), pid, proof: None, reports: 0 });
        }
        Ok(Self { switches, value: injector.order.amount, renewed: Instant::now(), lapsed: Duration::ZERO })
    }
}

impl Held for Switches {
    fn apply(&mut self, _: &Sides) -> Result<()> {
        for switch in &mut self.switches {
            switch.renew(self.value);
        }
        self.lapsed += self.renewed.elapsed().saturating_sub(LEASE);
        self.renewed = Instant::now();
        Ok(())
    }

    fn shortfall(&self) -> Option<String> {
        if !self.lapsed.is_zero() {
            return Some(format!("it was off for {:.1} s, since the injector got no CPU time", self.lapsed.as_secs_f64()));
        }
        let silent = self.switches.iter().find(|switch| switch.proof.is_none())?;
        Some(format!("{} reported no effect", silent.target.name))
    }

    fn proof(&self) -> Result<Proof> {
        let proof = self.switches.iter().find_map(|switch| match (&switch.proof, switch.reports) {
            (None, _) => None,
            (Some((proof, _)), 1) => Some(proof.clone()),
            (Some((proof, _)), reports) => Some(format!("{proof} (the last of {reports} reports)")),
        });
        Ok(proof
            .map_or_else(|| Proof::Pending(format!("the process reported no effect within {PROOF_TIMEOUT:?}")), Proof::Measured))
    }
}
