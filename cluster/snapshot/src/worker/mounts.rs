//! Keeps the worker from copying or deleting what is mounted inside a cluster's state, such as the volumes of CSI drivers.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::disk::{switch, wipe};
use balsa_host::machine::mounts_below;
use nix::mount::{MntFlags, MsFlags, mount, umount2};

/// Whether agents and drivers mount there for pods.
fn is_for_pods(relative: &Path) -> bool {
    relative.starts_with("nodes") && relative.iter().nth(2).is_some_and(|folder| folder != "local-volumes")
}

fn elsewhere(relative: &Path) -> String {
    format!(
        "{} in the cluster's state is a mount or a link, which snapshots do not follow: put its data there",
        relative.display()
    )
}

/// Unmounts everything below the state, for this container alone. Refuses where that would hide the cluster's own data.
pub fn hide(state: &Path) -> Result<()> {
    mount(None::<&str>, state, None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)
        .context("cannot make the worker's mounts private")?;
    let table = fs::read("/proc/self/mountinfo")?;
    for folder in wipe::SUBFOLDERS {
        for point in &mounts_below(&table, &state.join(folder)) {
            let relative = point.strip_prefix(state)?;
            // A driver's mount is not asked, because it may hang.
            let identity =
                || if is_for_pods(relative) { None } else { fs::metadata(point).ok().map(|own| (own.dev(), own.ino())) };
            let mounted = identity();
            umount2(point, MntFlags::MNT_DETACH).with_context(|| format!("cannot unmount {}", point.display()))?;
            ensure!(identity() == mounted, elsewhere(relative));
        }
    }
    for part in switch::parts(state)? {
        let volumes = if part.starts_with("nodes") { part.join("local-volumes") } else { part };
        for relative in volumes.ancestors() {
            ensure!(!state.join(relative).is_symlink(), elsewhere(relative));
        }
    }
    Ok(())
}
