//! What a cluster leaves on the machine besides containers: control groups, mounts and folders of root's. Removing them needs root;
//! for other users a container does it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use balsa_host::needs::is_root;
use balsa_host::run;
use bollard::models::{ContainerCreateBody, HostConfig};
use clap::Args;
use nix::sched::{CloneFlags, setns};

use crate::engine::Engine;
use crate::images;
use crate::layout::Layout;

/// systemd's runtime units; it exists only where systemd runs.
const UNITS: &str = "/run/systemd/system";

/// Flags of `clean-up`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Name of the cluster.
    #[arg(long)]
    cluster: String,
    /// Also delete the cluster's data in this state directory.
    #[arg(long)]
    wipe: Option<PathBuf>,
    /// Leave the control groups, which another cluster of this name uses.
    #[arg(long)]
    data_only: bool,
    /// Enter the host's file system first; for a container in the host's PID namespace.
    #[arg(long)]
    in_container: bool,
}

/// Removes the control groups of a cluster that has been `stopped`, and with `wipe` its data.
pub fn remove_leftovers(engine: Option<&Engine>, layout: &Layout, stopped: bool, wipe: bool) -> Result<()> {
    let wipe = wipe.then(|| layout.state.clone());
    let options = Options { cluster: layout.cluster.clone(), wipe, data_only: !stopped, in_container: false };
    match engine {
        Some(engine) if !is_root() => in_container(engine, &options),
        _ => clean_up(&options),
    }
}

fn in_container(engine: &Engine, options: &Options) -> Result<()> {
    // The images may have been removed since `up`.
    images::make(engine, None, &|_| {})?;
    let mut words = vec!["--cluster".to_owned(), options.cluster.clone(), "--in-container".to_owned()];
    words.extend(options.wipe.iter().flat_map(|state| ["--wipe".to_owned(), state.display().to_string()]));
    words.extend(options.data_only.then(|| "--data-only".to_owned()));
    // For an engine whose containers may not enter the host's file system.
    let folders = options.wipe.iter().map(PathBuf::as_path).filter(|state| state.exists()).chain([Path::new("/sys/fs/cgroup")]);
    let binds = folders.map(|folder| format!("{0}:{0}", folder.display())).collect();
    engine.run_to_end(ContainerCreateBody {
        image: Some(format!("balsa/nodeagent:{}", images::own_tag())),
        entrypoint: Some(["/balsa", "clean-up"].map(str::to_owned).to_vec()),
        cmd: Some(words),
        host_config: Some(HostConfig {
            // A node agent's rights: an engine that runs nodes may still refuse privileged containers.
            cap_add: Some(["SYS_ADMIN", "SYS_PTRACE"].map(str::to_owned).to_vec()),
            security_opt: Some(["label=disable", "apparmor=unconfined"].map(str::to_owned).to_vec()),
            binds: Some(binds),
            pid_mode: Some("host".to_owned()),
            network_mode: Some("none".to_owned()),
            ..HostConfig::default()
        }),
        ..ContainerCreateBody::default()
    })?;
    // The container cannot remove a folder that is mounted into it.
    options.wipe.iter().for_each(|state| drop(fs::remove_dir(state)));
    Ok(())
}

/// The verb `clean-up`.
pub fn clean_up(options: &Options) -> Result<()> {
    if options.in_container {
        match File::open("/proc/1/ns/mnt") {
            Ok(machine) => setns(machine, CloneFlags::CLONE_NEWNS).context("cannot enter the host's file system")?,
            // The mounted folders have to do.
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {}
            Err(error) => return Err(error).context("/proc/1/ns/mnt"),
        }
    }
    if !options.data_only {
        remove_slices(&options.cluster);
        remove_cgroups(&options.cluster);
    }
    let Some(state) = &options.wipe else { return Ok(()) };
    unmount_below(&state.join("nodes"))?;
    crate::wipe::wipe(state, &options.cluster)
}

/// Stops the pods' systemd slices and removes their unit files.
fn remove_slices(cluster: &str) {
    // systemd reads a dash as a step down.
    let slice = format!("balsa-{}", cluster.replace('-', "_"));
    if !Path::new(UNITS).is_dir() {
        return;
    }
    // One that is not there any more is stopped.
    run::output(Command::new("systemctl").args(["stop", &format!("{slice}.slice")])).ok();
    let others = fs::read_dir("/sys/fs/cgroup/balsa.slice").into_iter().flatten().flatten();
    if !others.into_iter().any(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
        run::output(Command::new("systemctl").args(["stop", "balsa.slice"])).ok();
    }
    let units = fs::read_dir(UNITS).into_iter().flatten().flatten();
    let own = units.filter(|unit| unit.file_name().to_string_lossy().starts_with(&format!("{slice}-")));
    own.for_each(|unit| drop(fs::remove_file(unit.path())));
}

/// The engine leaves the pods' cgroup folders behind.
fn remove_cgroups(cluster: &str) {
    let Ok(hierarchies) = fs::read_dir("/sys/fs/cgroup") else { return };
    let roots = hierarchies.flatten().map(|entry| entry.path()).chain([PathBuf::from("/sys/fs/cgroup")]);
    for root in roots {
        remove_empty_tree(&root.join("balsa").join(cluster));
        // Other clusters' folders keep it.
        fs::remove_dir(root.join("balsa")).ok();
    }
}

/// Depth first; a folder that still has processes in it stays, which is no error here.
fn remove_empty_tree(folder: &Path) {
    if let Ok(entries) = fs::read_dir(folder) {
        for entry in entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
            remove_empty_tree(&entry.path());
        }
    }
    fs::remove_dir(folder).ok();
}

/// Takes away what node agents and storage drivers have mounted there: nothing of it is to be removed with the folder.
fn unmount_below(folder: &Path) -> Result<()> {
    let table = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    for point in mounts_below(&table, folder) {
        run::output(Command::new("umount").args(["-l", &point])).context("cannot wipe a mounted directory")?;
    }
    Ok(())
}

/// Mount points below a folder, the innermost first.
fn mounts_below(mountinfo: &str, folder: &Path) -> Vec<String> {
    let points = mountinfo.lines().filter_map(|line| line.split(' ').nth(4)).map(|point| point.replace("\\040", " "));
    let mut below: Vec<String> = points.filter(|point| Path::new(point).starts_with(folder)).collect();
    below.reverse();
    below
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_mounted_innermost_goes_first() {
        let table = "1 0 8:1 / / rw - ext4 a rw\n2 1 8:1 / /s/nodes/n1/kubelet rw shared:1 - ext4 a rw\n\
                     3 2 0:9 / /s/nodes/n1/kubelet/pods/u\\040v rw - tmpfs t rw\n4 1 0:8 / /s/nodes2 rw - tmpfs t rw";
        let points = mounts_below(table, Path::new("/s/nodes"));
        assert_eq!(points, ["/s/nodes/n1/kubelet/pods/u v", "/s/nodes/n1/kubelet"]);
    }
}
