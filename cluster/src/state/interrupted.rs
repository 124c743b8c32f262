//! Finishing what a killed `snapshot save` or `snapshot restore` has left: frozen containers, or a switch that is half done.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;

use anyhow::{Context as _, Result};
use bollard::models::{ContainerCreateBody, HostConfigCgroupnsModeEnum};

use crate::definition::layout::{Layout, MOUNT};
use crate::definition::owner::PROJECT;
use crate::disk::{snapshot_paths, switch, wipe};
use crate::docker::engine::Engine;
use crate::docker::freezer::Freezer;
use crate::docker::session::{helper, like_an_agent, with_loop_devices};
use crate::docker::{images, probe};

/// The hidden verb that runs [`serve`].
pub const VERB: &str = "finish-snapshot";

/// A container that runs `balsa VERB` with a node agent's rights. `source` is the volume or the folder with the cluster's state.
pub fn container(image: &str, verb: &str, source: &str, mounts_root: bool) -> ContainerCreateBody {
    let mut host = with_loop_devices(like_an_agent(mounts_root));
    host.binds.get_or_insert_default().push(format!("{source}:{MOUNT}"));
    // Under cgroup v2 the default is a private namespace, in which the paths of other containers' cgroups are relative.
    host.cgroupns_mode = Some(HostConfigCgroupnsModeEnum::HOST);
    // An image that Compose has built carries the project's label.
    helper(image, &[verb], &[(PROJECT, "")], host)
}

/// The volume or the folder with a cluster's state.
pub fn source(layout: &Layout) -> String {
    if layout.in_volume { layout.volume() } else { layout.state.display().to_string() }
}

/// Runs [`finish_in`] in a container. It needs this program's images.
pub fn finish(engine: &Engine, layout: &Layout) -> Result<()> {
    let body = container(&images::helper_image(), VERB, &source(layout), probe::needs_root_mount(engine, &[])?);
    engine.run_to_end(body).map(drop).context("cannot finish the interrupted `snapshot` command")
}

/// Waits for the end of its input first, so that it can stand by during a save.
pub fn serve() -> Result<()> {
    std::io::stdin().read_to_end(&mut Vec::new()).ok();
    finish_in(Path::new(MOUNT))
}

/// Waits for a snapshot command that is at work, and finishes what it has left.
pub fn finish_in(state: &Path) -> Result<()> {
    if state.join(snapshot_paths::FOLDER).exists() { take_over(state).map(drop) } else { Ok(()) }
}

/// The same for a snapshot command, which keeps the lock for as long as the returned file is open.
pub fn take_over(state: &Path) -> Result<File> {
    let lock = File::open(state).and_then(|folder| folder.lock().map(|()| folder)).context("cannot lock the cluster's state")?;
    thaw(state)?;
    switch::finish(state)?;
    Ok(lock)
}

/// Lets the containers that a save has frozen continue.
pub fn thaw(state: &Path) -> Result<()> {
    let path = snapshot_paths::frozen(state);
    let Ok(list) = fs::read_to_string(&path) else { return Ok(()) };
    // In reverse, so that pods answer when their agent continues its probes.
    let containers = Vec::from_iter(list.lines().rev());
    for (_, freezer) in Freezer::of_containers(&containers) {
        // This fails for a container that has just been removed.
        freezer.set(false).ok();
    }
    wipe::remove(&path)
}
