//! The cgroups and folders that pods have on the engine's machine.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use balsa_engine::cgroups::{MOUNTED, are_shared};
use balsa_engine::systemd::Manager;
use balsa_host::machine::{machine_root, on_host};

/// Where pods' cgroups are: v1, v2, and v2 under systemd.
const CGROUP_ROOTS: [&str; 3] = ["memory/balsa", "balsa", "balsa.slice"];

/// The folders down to a depth. Those that are removed meanwhile are left out.
fn below(root: &Path, depth: usize) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(root).into_iter().flatten().flatten();
    let children = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path());
    children.flat_map(|child| [if depth > 1 { below(&child, depth - 1) } else { Vec::new() }, vec![child]].concat()).collect()
}

/// Their paths on that machine, while the cluster in `state` runs pods. Where they cannot be seen, that is an error.
pub(super) fn of_pods(state: &Path) -> Result<Vec<PathBuf>> {
    let mounted = on_host(Path::new(MOUNTED));
    let base = mounted.join(Manager::find(&mounted).cgroup());
    let cgroups: Vec<PathBuf> = CGROUP_ROOTS.iter().flat_map(|root| below(&base.join(root), 4)).collect();
    ensure!(!cgroups.is_empty() || are_shared(), "no cgroups of pods are in {} of {MOUNTED}", CGROUP_ROOTS.join(" or "));
    let nodes = on_host(&state.join("nodes"));
    nodes.read_dir().with_context(|| format!("cannot read {}", state.join("nodes").display()))?;
    let all = cgroups.into_iter().chain(below(&nodes, 1).into_iter().flat_map(|node| below(&node.join("pods"), 1)));
    Ok(all.map(|path| Path::new("/").join(path.strip_prefix(machine_root()).unwrap_or(&path))).collect())
}
