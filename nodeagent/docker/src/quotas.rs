//! CPU quotas on cgroup v1, where the kernel refuses a group's quota that exceeds that of a group above it.
//!
//! A pod's limit may exceed its node's CPUs. Version 2 takes any value, and has none of these files.

use std::fs;
use std::io;
use std::path::Path;

use super::body::CPU_PERIOD;

pub(super) const FILE: &str = "cpu.cfs_quota_us";

/// In thousandths of a CPU; `None` without a limit, which the file has as -1.
fn limit_of(group: &Path) -> Option<u64> {
    let number = |file: &str| fs::read_to_string(group.join(file)).ok()?.trim().parse::<u64>().ok();
    number(FILE)?.saturating_mul(1000).checked_div(number("cpu.cfs_period_us").unwrap_or(CPU_PERIOD.unsigned_abs()))
}

/// As much of a limit as a group below `parent` can have.
pub(super) fn capped(parent: &Path, milli: Option<u64>) -> Option<u64> {
    milli.map(|milli| parent.ancestors().filter_map(limit_of).fold(milli, u64::min))
}

/// Lowers the limits of a group and of all below it to at most `milli`, the deepest first.
pub(super) fn lower(group: &Path, milli: u64) -> io::Result<()> {
    for entry in fs::read_dir(group).into_iter().flatten().flatten() {
        if entry.file_type()?.is_dir() {
            lower(&entry.path(), milli)?;
        }
    }
    if limit_of(group).is_some_and(|limit| limit > milli) {
        fs::write(group.join(FILE), super::body::cpu_quota(milli).to_string())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use balsa_nodeagent_runtime::{NodeGroup, PodResources};

    use super::*;
    use crate::cgroup::Layout;

    fn node(cpu_limit_milli: Option<u64>) -> NodeGroup {
        NodeGroup { cpu_limit_milli, ..NodeGroup::default() }
    }

    #[test]
    fn version_1_keeps_pods_within_their_nodes_quota() -> io::Result<()> {
        let root = tempfile::tempdir()?;
        let layout = Layout::detect(root.path(), "cgroupfs");
        let make = |pod: &str, milli| {
            let resources = PodResources { cpu_limit_milli: Some(milli), ..PodResources::default() };
            layout.make(&format!("/balsa/c/n/burstable/{pod}"), &resources, None)
        };
        let limit = |path: &str| limit_of(&root.path().join("cpu/balsa/c/n").join(path));
        make("earlier", 2000)?;
        make("small", 100)?;
        layout.shape("c", "n", &node(Some(500)))?;
        make("later", 2000)?;
        assert_eq!(["", "burstable/earlier", "burstable/small", "burstable/later"].map(limit), [500, 500, 100, 500].map(Some));
        layout.shape("c", "n", &node(None))?;
        make("later", 2000)?;
        assert_eq!(["", "burstable/later"].map(limit), [None, Some(2000)]);
        Ok(())
    }

    #[test]
    fn version_2_sets_and_lifts_a_nodes_quota() -> io::Result<()> {
        let root = tempfile::tempdir()?;
        fs::write(root.path().join("cgroup.controllers"), "cpu")?;
        for (limit, expected) in [(Some(1500), "150000 100000"), (None, "max")] {
            Layout::detect(root.path(), "cgroupfs").shape("c", "n", &node(limit))?;
            assert_eq!(fs::read_to_string(root.path().join("balsa/c/n/cpu.max"))?, expected);
        }
        Ok(())
    }
}
