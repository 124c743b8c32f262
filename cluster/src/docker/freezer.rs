//! Stops and continues all processes of a container.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};

use balsa_engine::{cgroups, processes};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::docker::cgroup::folder;

pub enum Freezer {
    /// By the cgroup in this folder, which the processes cannot notice.
    Cgroup(PathBuf),
    /// Where containers have no cgroups: by SIGSTOP and SIGCONT to each process of the container with this id.
    Signals(String),
}

impl Freezer {
    /// `pid` is one of the container's processes.
    pub fn of(container: &str, pid: Pid) -> Option<Self> {
        if cgroups::are_shared() {
            return Some(Self::Signals(container.to_owned()));
        }
        // A container may have made cgroups below its own.
        let folder = folder(pid, "freezer")?;
        let own = folder.ancestors().filter(|above| above.to_string_lossy().contains(container)).last()?;
        Some(Self::Cgroup(own.to_owned()))
    }

    /// Those of the containers with these ids that have processes, in the same order.
    pub fn of_containers<'c>(containers: &[&'c str]) -> Vec<(&'c str, Self)> {
        let mut found = BTreeMap::new();
        for pid in processes::all() {
            let Some(index) = processes::container_among(containers, pid) else { continue };
            found.extend(Self::of(containers[index], Pid::from_raw(pid)).map(|freezer| (index, freezer)));
        }
        found.into_iter().map(|(index, freezer)| (containers[index], freezer)).collect()
    }

    /// Processes that fork meanwhile may be missed: repeat it until [`Self::is_frozen`].
    pub fn set(&self, frozen: bool) -> io::Result<()> {
        match self {
            Self::Cgroup(folder) if folder.join("cgroup.freeze").exists() => {
                fs::write(folder.join("cgroup.freeze"), if frozen { "1" } else { "0" })
            }
            Self::Cgroup(folder) => fs::write(folder.join("freezer.state"), if frozen { "FROZEN" } else { "THAWED" }),
            Self::Signals(container) => {
                let mut pids = processes::of(container);
                // A parent stops first and continues last, so that a shell does not see its job stopped.
                if !frozen {
                    pids.reverse();
                }
                for pid in pids {
                    match kill(Pid::from_raw(pid), if frozen { Signal::SIGSTOP } else { Signal::SIGCONT }) {
                        Ok(()) | Err(Errno::ESRCH) => {}
                        Err(error) => return Err(error.into()),
                    }
                }
                Ok(())
            }
        }
    }

    /// Whether the kernel has stopped every process.
    pub fn is_frozen(&self) -> bool {
        match self {
            Self::Cgroup(folder) => {
                let has = |file: &str, line: &str| {
                    fs::read_to_string(folder.join(file)).is_ok_and(|text| text.lines().any(|found| found == line))
                };
                has("cgroup.events", "frozen 1") || has("freezer.state", "FROZEN")
            }
            Self::Signals(container) => {
                let pids = processes::of(container);
                !pids.is_empty() && pids.into_iter().all(are_threads_stopped)
            }
        }
    }

    pub fn exists(&self) -> bool {
        match self {
            Self::Cgroup(folder) => folder.exists(),
            Self::Signals(container) => !processes::of(container).is_empty(),
        }
    }
}

fn are_threads_stopped(pid: i32) -> bool {
    let Ok(threads) = fs::read_dir(format!("/proc/{pid}/task")) else { return false };
    threads.flatten().all(|thread| {
        let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        stat.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with(['T', 't', 'Z']))
    })
}
