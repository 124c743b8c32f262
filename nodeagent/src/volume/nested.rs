//! Mounts below ConfigMap, Secret, downward API and projected volumes. These are mounted read-only, so the engine cannot create
//! mount points in them.

use std::path::{Component, Path, PathBuf};

use crate::runtime::Mount;

/// The engine may mount this file into a container that has no mount there.
const HOSTNAME: &str = "/etc/hostname";

/// A mount point that must exist in another mount.
#[derive(Debug, PartialEq, Eq)]
pub struct MountPoint {
    /// The index of the innermost mount that contains it.
    pub outer: usize,
    /// Its path in that mount.
    pub below: PathBuf,
    /// The index of the mount that goes there; `None` for the engine's own file.
    pub inner: Option<usize>,
}

/// A target as the engine reads it: without `.` and `..`.
fn cleaned(target: &str) -> PathBuf {
    let mut path = PathBuf::new();
    for part in Path::new(target).components() {
        match part {
            Component::Normal(name) => path.push(name),
            Component::ParentDir => drop(path.pop()),
            Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
        }
    }
    path
}

/// The mount points of a container that lie in another of its mounts. Pure.
pub fn mount_points(mounts: &[Mount]) -> Vec<MountPoint> {
    let targets: Vec<PathBuf> = mounts.iter().map(|mount| cleaned(&mount.target)).collect();
    let hostname = Some(cleaned(HOSTNAME)).filter(|path| !targets.contains(path));
    let all = targets.iter().enumerate().map(|(index, target)| (Some(index), target));
    let point = |(inner, target): (Option<usize>, &PathBuf)| {
        let around = targets.iter().enumerate().filter(|(_, outer)| *outer != target && target.starts_with(outer));
        let (outer, path) = around.max_by_key(|(_, outer)| outer.components().count())?;
        Some(MountPoint { outer, below: target.strip_prefix(path).ok()?.to_owned(), inner })
    };
    all.chain(hostname.iter().map(|path| (None, path))).filter_map(point).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::MountSource;

    #[test]
    fn a_mount_point_lies_in_the_innermost_mount_around_it() {
        let targets = ["/conf/a/b/c", "/conf/", "/conf/./a", "/config", "/conf/../etc", "/etc/hosts"];
        let mounts =
            targets.map(|target| Mount { source: MountSource::Memory(String::new()), target: target.into(), read_only: true });
        let expected = [(2, "b/c", Some(0)), (1, "a", Some(2)), (4, "hosts", Some(5)), (4, "hostname", None)];
        assert_eq!(mount_points(&mounts), expected.map(|(outer, below, inner)| MountPoint { outer, below: below.into(), inner }));
    }
}
