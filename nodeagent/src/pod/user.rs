//! As whom a container's first process runs: `status.containerStatuses[].user`.
//!
//! Read once, right after the start: what the process makes of itself later is its own matter.

use k8s_openapi::api::core::v1::{ContainerUser, LinuxContainerUser, Pod};

use crate::view;

/// User, group, and all groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunsAs {
    uid: i64,
    gid: i64,
    groups: Vec<i64>,
}

impl RunsAs {
    /// As the API has it.
    pub fn to_api(&self) -> ContainerUser {
        let supplemental_groups = (!self.groups.is_empty()).then(|| self.groups.clone());
        ContainerUser { linux: Some(LinuxContainerUser { uid: self.uid, gid: self.gid, supplemental_groups }) }
    }
}

/// Looks at a process of the machine; `None` where it cannot be seen, or has ended.
pub fn look(pid: i32) -> Option<RunsAs> {
    parse(&std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?)
}

/// What the API has of an instance already.
pub fn reported(pod: &Pod, name: &str, id: &str) -> Option<ContainerUser> {
    let record = view::record(pod, name)?;
    let same = record.container_id.as_deref().and_then(|own| own.rsplit("://").next()) == Some(id);
    record.user.clone().filter(|_| same)
}

fn parse(status: &str) -> Option<RunsAs> {
    let numbers = |name: &str| -> Option<Vec<i64>> {
        let line = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
        Some(line.split_whitespace().filter_map(|word| word.parse().ok()).collect())
    };
    Some(RunsAs { uid: *numbers("Uid")?.first()?, gid: *numbers("Gid")?.first()?, groups: numbers("Groups").unwrap_or_default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernels_word_is_read() {
        let text = "Name:\tsleep\nUid:\t1000\t1000\t1000\t1000\nGid:\t1001\t1001\t1001\t1001\nFDSize:\t64\nGroups:\t1001 50000 60000 \n";
        let seen = parse(text).unwrap();
        assert_eq!(seen, RunsAs { uid: 1000, gid: 1001, groups: vec![1001, 50000, 60000] });
        assert_eq!(seen.to_api().linux.and_then(|linux| linux.supplemental_groups).map(|groups| groups.len()), Some(3));
        let root = parse("Uid:\t0\t0\t0\t0\nGid:\t0\t0\t0\t0\nGroups:\t\n").unwrap();
        assert_eq!(root.to_api().linux.and_then(|linux| linux.supplemental_groups), None);
        assert!(parse("").is_none());
        assert!(look(i32::try_from(std::process::id()).unwrap()).is_some());
    }
}
