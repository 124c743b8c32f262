//! A kill that lasts: [`Holds`] keeps processes and pods from starting again (`balsa_process::hold`), and [`Down`] also kills them.
//!
//! The peers are the node agents, which hold the pods. The container of a held process runs, but waits before it opens anything.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_process::hold::{FOLDER, LEASE, SELF};
use nix::unistd::Pid;
use parking_lot::Mutex;

use super::failpoint::root_of;
use super::process::{self, Pids};
use super::{Held, Proof, TICK};
use crate::cluster::Process;
use crate::order::{Order, Sides};
use crate::unsupported::Unsupported;

const RENEWAL: Duration = Duration::from_millis(500);

#[derive(Default)]
struct Files {
    id: String,
    pids: Pids,
    /// By container: the names that are held there.
    names: BTreeMap<String, BTreeSet<String>>,
    /// The containers that have got their file.
    written: BTreeSet<String>,
    has_expired: bool,
}

fn write(pid: Pid, id: &str, names: &BTreeSet<String>) -> io::Result<()> {
    let folder = root_of(pid).join(FOLDER);
    fs::create_dir_all(&folder)?;
    // A reader never sees a part of the file.
    let draft = folder.join(format!("{id}.new"));
    fs::write(&draft, names.iter().map(String::as_str).collect::<Vec<_>>().join("\n"))?;
    fs::rename(draft, folder.join(id))
}

impl Files {
    fn renew(&mut self) -> Result<()> {
        for (container, names) in &self.names {
            let Some(pid) = self.pids.of(container) else { continue };
            let is_missing = !root_of(pid).join(FOLDER).join(&self.id).exists();
            // Twice, since the end of another fault may remove the folder.
            match write(pid, &self.id, names).or_else(|_| write(pid, &self.id, names)) {
                Ok(()) => self.has_expired |= !self.written.insert(container.clone()) && is_missing,
                Err(error) if root_of(pid).exists() => return Err(error).context("cannot hold it down"),
                // The process has exited.
                Err(_) => {}
            }
        }
        Ok(())
    }
}

/// While it exists, the targets do not start again. It kills nothing.
pub struct Holds(Arc<Mutex<Files>>);

impl Holds {
    /// When it returns, the order's targets are held. A thread renews the holds, so the caller may block.
    pub fn new(order: &Order) -> Result<Self> {
        for target in order.sides.targets.iter().filter(|target| !target.is_pod()) {
            let is_etcd = process::main_pid(&target.container).is_some_and(|pid| root_of(pid).join("etcd").exists());
            ensure!(!is_etcd, Unsupported(format!("{} is a real etcd, which cannot be held down", target.name)));
        }
        let holds = Self(Arc::new(Mutex::new(Files { id: order.id.clone(), ..Files::default() })));
        holds.add(&order.sides)?;
        let files = Arc::downgrade(&holds.0);
        std::thread::spawn(move || {
            while let Some(files) = files.upgrade() {
                // A hold that cannot be renewed expires, which `add` reports.
                files.lock().renew().ok();
                std::thread::sleep(RENEWAL);
            }
        });
        Ok(holds)
    }

    /// Holds these targets too. Fails if a hold has expired.
    pub fn add(&self, sides: &Sides) -> Result<()> {
        let mut files = self.0.lock();
        ensure!(!files.has_expired, "it started again, since the injector did not run for {LEASE:?}");
        let mut is_new = false;
        for target in &sides.targets {
            if target.is_pod() {
                // A replacement with the same name may be on any node.
                for agent in &sides.peers {
                    is_new |= files.names.entry(agent.container.clone()).or_default().insert(target.name.clone());
                }
            } else {
                is_new |= files.names.entry(target.container.clone()).or_default().insert(SELF.to_owned());
            }
        }
        if is_new { files.renew() } else { Ok(()) }
    }
}

impl Drop for Holds {
    fn drop(&mut self) {
        let mut guard = self.0.lock();
        let Files { id, pids, names, written, .. } = &mut *guard;
        names.clear();
        // A file can only be reached once the engine has started its container again.
        let deadline = Instant::now() + LEASE;
        loop {
            written.retain(|container| {
                let Some(root) = pids.of(container).map(root_of) else { return true };
                let is_removed = fs::remove_file(root.join(FOLDER).join(&*id)).is_ok();
                // It stays if another fault has a hold in it.
                fs::remove_dir(root.join(FOLDER)).ok();
                !is_removed && !root.exists()
            });
            if written.is_empty() || Instant::now() > deadline {
                return;
            }
            std::thread::sleep(TICK);
        }
    }
}

/// Removes the holds of all faults from a process; returns whether it had any.
pub fn release(process: &Process) -> bool {
    let Some(pid) = process::main_pid(&process.container) else { return false };
    let files = fs::read_dir(root_of(pid).join(FOLDER)).into_iter().flatten().flatten();
    let had_any = files.count() > 0;
    fs::remove_dir_all(root_of(pid).join(FOLDER)).is_ok() && had_any
}

/// `kill` with `for`.
pub struct Down {
    holds: Holds,
    /// The containers that were killed.
    killed: BTreeSet<String>,
    proof: String,
}

impl Down {
    /// When it returns, the order's targets have exited.
    pub fn new(order: &Order) -> Result<Self> {
        let holds = Holds::new(order)?;
        let proof = process::kill(&order.sides.targets)?;
        Ok(Self { holds, proof, killed: order.sides.targets.iter().map(|target| target.container.clone()).collect() })
    }
}

impl Held for Down {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        self.holds.add(sides)?;
        // A new pod, or a container that was being started when its hold came.
        for target in &sides.targets {
            if !self.killed.contains(&target.container) && process::kill(std::slice::from_ref(target)).is_ok() {
                self.killed.insert(target.container.clone());
            }
        }
        Ok(())
    }

    fn proof(&self) -> Result<Proof> {
        Ok(Proof::Measured(format!("{}; restarts are held back", self.proof)))
    }
}
