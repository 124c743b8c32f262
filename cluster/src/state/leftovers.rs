//! What a cluster leaves on the engine's machine besides containers: control groups, mounts, packet rules, and its folder or volume. Removing them
//! needs root on that machine, so a container does it unless this process is that.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use balsa_engine::cgroups::MOUNTED;
use balsa_engine::names::on_machine;
use balsa_engine::systemd::Manager;
use balsa_engine::{bridge, processes};
use balsa_host::machine::machine_process;
use balsa_host::needs::is_root;
use balsa_host::run;
use clap::Args;

use crate::definition::layout::Layout;
use crate::docker::engine::{Engine, force_remove};
use crate::docker::session::{helper, like_an_agent};
use crate::docker::{images, probe};
use crate::state::{self, volume};
use crate::support::system::{self, unmount_below};

/// Flags of `clean-up`.
#[derive(Args, Debug, Clone, Default)]
pub struct Options {
    /// Name of the cluster.
    #[arg(long)]
    cluster: String,
    /// The cluster's name in cgroups, mounts and packet rules, where that is another.
    #[arg(long)]
    name_on_machine: Option<String>,
    /// Also delete the cluster's data in this state directory.
    #[arg(long)]
    wipe: Option<PathBuf>,
    /// Also undo the mounts in this state directory, which is a volume's.
    #[arg(long)]
    unmount: Option<PathBuf>,
    /// Also undo the mounts among the nodes' private files in this state directory.
    #[arg(long)]
    unmount_private: Option<PathBuf>,
    /// Leave the control groups, which another cluster of this name uses.
    #[arg(long)]
    data_only: bool,
    /// Enter the host's file system first; for a container in the host's PID namespace.
    #[arg(long)]
    in_container: bool,
}

/// Removes the control groups of a cluster that has been `stopped`, and with `wipe` its data.
pub fn remove_leftovers(engine: Option<&Engine>, layout: &Layout, stopped: bool, wipe: bool) -> Result<()> {
    let name_on_machine = engine.map(|engine| on_machine(&layout.cluster, &engine.info));
    let mut options = Options { cluster: layout.cluster.clone(), name_on_machine, data_only: !stopped, ..Options::default() };
    let has_mounts = stopped && layout.private_files;
    if let Some(engine) = engine.filter(|_| wipe && (stopped || layout.in_volume)) {
        // An `up` that was killed may have left it.
        let name = state::container(layout);
        engine.call("removing a container", async |api| match api.inspect_container(&name, None).await {
            Ok(found) if found.path.as_deref() == Some("/balsa") => force_remove(api, &name).await,
            _ => Ok(()),
        })?;
    }
    let Some(engine) = engine.filter(|_| layout.in_volume) else {
        options.wipe = wipe.then(|| layout.state.clone());
        options.unmount_private = has_mounts.then(|| layout.state.clone());
        let needs_container = !system::RUNS_CONTAINERS || !is_root();
        return engine.filter(|_| needs_container).map_or_else(|| clean_up(&options), |engine| in_container(engine, &options));
    };
    let found = volume::find(engine, layout)?.filter(|found| volume::cluster_of(found) == Some(&layout.cluster));
    let state = found.map(|found| PathBuf::from(found.mountpoint));
    options.unmount_private = state.clone().filter(|_| has_mounts);
    options.unmount = state.filter(|_| wipe);
    in_container(engine, &options)?;
    if options.unmount.is_some() {
        crate::containers::retrying(|| volume::remove(engine, layout))?;
    }
    if wipe { crate::disk::wipe::wipe(&layout.state, &layout.cluster) } else { Ok(()) }
}

fn in_container(engine: &Engine, options: &Options) -> Result<()> {
    // The images may have been removed since `up`.
    images::ensure_helper(engine)?;
    let mut words = vec!["clean-up".to_owned(), format!("--cluster={}", options.cluster), "--in-container".to_owned()];
    words.extend(options.name_on_machine.iter().map(|name| format!("--name-on-machine={name}")));
    words.extend(options.wipe.iter().map(|state| format!("--wipe={}", state.display())));
    words.extend(options.unmount.iter().map(|state| format!("--unmount={}", state.display())));
    words.extend(options.unmount_private.iter().map(|state| format!("--unmount-private={}", state.display())));
    words.extend(options.data_only.then(|| "--data-only".to_owned()));
    // For an engine whose containers may not enter the host's file system.
    let cgroups = probe::needs_root_mount(engine, &[])?.then_some(Path::new(MOUNTED));
    let folders = options.wipe.iter().map(PathBuf::as_path).filter(|state| state.exists()).chain(cgroups);
    let mut host = like_an_agent(false);
    host.binds = Some(folders.map(|folder| format!("{0}:{0}", folder.display())).collect());
    engine.run_to_end(helper(&images::helper_image(), &Vec::from_iter(words.iter().map(String::as_str)), &[], host))?;
    // The container cannot remove a folder that is mounted into it.
    options.wipe.iter().for_each(|state| drop(fs::remove_dir(state)));
    Ok(())
}

/// From a container with a node agent's rights: removes the cgroups, and the mounts in `state`, a path of the engine's machine.
pub fn clean_up_machine(engine: &Engine, cluster: &str, state: Option<&Path>) -> Result<()> {
    // It enters the machine's file system, which a process with threads cannot.
    let mut clean_up = Command::new(std::env::current_exe()?);
    clean_up.args(["clean-up", "--in-container", "--cluster", cluster, "--name-on-machine", &on_machine(cluster, &engine.info)]);
    clean_up.args(state.map(|state| format!("--unmount={}", state.display())));
    Ok(run::inherit(&mut clean_up)?)
}

/// The verb `clean-up`.
pub fn clean_up(options: &Options) -> Result<()> {
    let name = options.name_on_machine.as_ref().unwrap_or(&options.cluster);
    let process = if options.in_container { processes::of_machine() } else { std::process::id().try_into().ok() };
    // It needs the image's programs.
    if let Some(pid) = process.filter(|_| !options.data_only) {
        bridge::remove_rules(name, pid);
    }
    if options.in_container {
        match File::open(machine_process().join("ns/mnt")) {
            Ok(machine) => system::enter_namespace(&machine).context("cannot enter the host's file system")?,
            // The mounted folders have to do.
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {}
            Err(error) => return Err(error).context("cannot open the host's mount namespace"),
        }
    }
    if !options.data_only {
        remove_slices(name);
        remove_cgroups(name);
        system::unmount_disks(name)?;
    }
    for node in options.unmount_private.iter().flat_map(|state| fs::read_dir(state.join("nodes"))).flatten().flatten() {
        ["kubelet", "host"].iter().try_for_each(|folder| unmount_below(&node.path().join(folder)))?;
    }
    options.wipe.iter().chain(&options.unmount).try_for_each(|state| unmount_below(&state.join("nodes")))?;
    options.wipe.iter().try_for_each(|state| crate::disk::wipe::wipe(state, &options.cluster))
}

/// Stops the pods' systemd slices and removes their unit files.
fn remove_slices(cluster: &str) {
    // systemd reads a dash as a step down.
    let slice = format!("balsa-{}", cluster.replace('-', "_"));
    let manager = Manager::find(Path::new(MOUNTED));
    if !manager.units().is_dir() {
        return;
    }
    // One that is not there any more is stopped.
    let stop = |unit: &str| run::output(manager.select(&mut Command::new("systemctl")).args(["stop", unit])).ok();
    stop(&format!("{slice}.slice"));
    let others = fs::read_dir(Path::new(MOUNTED).join(manager.cgroup()).join("balsa.slice")).into_iter().flatten().flatten();
    if !others.into_iter().any(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
        stop("balsa.slice");
    }
    manager.remove_units(&format!("{slice}-"));
}

/// The engine leaves the pods' cgroup folders behind.
fn remove_cgroups(cluster: &str) {
    let Ok(hierarchies) = fs::read_dir(MOUNTED) else { return };
    let roots = hierarchies.flatten().map(|entry| entry.path()).chain([PathBuf::from(MOUNTED)]);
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
