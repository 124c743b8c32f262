//! A cluster whose state is in a named volume, and the copy of its record and keys that the user's folder holds for commands.
//!
//! The volume is laid out as a cluster's folder is. The copy may be deleted at any time: it is read again from a container.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use balsa_process::pki::is_in_last_third;
use bollard::errors::Error as EngineError;
use bollard::models::{HostConfig, Volume, VolumeCreateRequest};
use bollard::query_parameters::{DownloadFromContainerOptionsBuilder, ListVolumesOptionsBuilder, RemoveVolumeOptions};
use futures::TryStreamExt as _;
use k8s_openapi::jiff::Timestamp;
use sha2::{Digest as _, Sha256};

use crate::containers::summary::POD_CLUSTER;
use crate::definition::layout::{Layout, MOUNT, VOLUME};
use crate::definition::machine::AGENT;
use crate::definition::owner::{self, Container};
use crate::disk::folder::{self, COPY_MARK, RECORD};
use crate::disk::{kubeconfig, pki};
use crate::docker::engine::{Engine, force_remove, ignore_missing};
use crate::docker::session::{NO_LABELS, Session, helper};
use crate::support::files;

/// What the user's copy has of the volume.
const COPIED: [&str; 2] = [RECORD, "pki"];

/// Texts by their paths in the volume.
pub type Files = BTreeMap<PathBuf, String>;

/// The volume with this cluster's volume name, with or without our labels.
pub fn find(engine: &Engine, layout: &Layout) -> Result<Option<Volume>> {
    engine.call("inspecting the cluster's volume", async |api| match api.inspect_volume(&layout.volume()).await {
        Err(EngineError::DockerResponseServerError { status_code: 404, .. }) => Ok(None),
        found => found.map(Some),
    })
}

/// The cluster that owns this volume.
pub fn cluster_of(volume: &Volume) -> Option<&str> {
    volume.labels.get(owner::CLUSTER).map(String::as_str)
}

/// The names of the clusters that have a volume.
pub fn clusters(engine: &Engine) -> Result<Vec<String>> {
    values_of_label(engine, owner::CLUSTER)
}

/// kind's names of those that the stand-in has made.
pub fn stand_ins(engine: &Engine) -> Result<Vec<String>> {
    values_of_label(engine, owner::STAND_IN)
}

fn values_of_label(engine: &Engine, label: &str) -> Result<Vec<String>> {
    let options = ListVolumesOptionsBuilder::default().filters(&HashMap::from([("label", vec![label])])).build();
    let listed = engine.call("listing volumes", async |api| api.list_volumes(Some(options)).await)?;
    Ok(listed.volumes.into_iter().flatten().filter_map(|mut volume| volume.labels.remove(label)).collect())
}

/// Creates it, with the labels by which Compose takes it for its own. One that exists stays.
pub fn create(engine: &Engine, layout: &Layout) -> Result<()> {
    let labels =
        [(owner::CLUSTER, layout.cluster.as_str()), (owner::PROJECT, &layout.cluster), ("com.docker.compose.volume", VOLUME)];
    let labels = labels.into_iter().chain(layout.stand_in.as_ref().map(|own| (owner::STAND_IN, own.name.as_str())));
    let labels = Some(labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect());
    let request = VolumeCreateRequest { name: Some(layout.volume()), labels, ..VolumeCreateRequest::default() };
    engine.call("creating the cluster's volume", async |api| api.create_volume(request).await).map(drop)
}

/// Deletes it.
pub fn remove(engine: &Engine, layout: &Layout) -> Result<()> {
    engine.call("deleting the cluster's volume", async |api| {
        ignore_missing(api.remove_volume(&layout.volume(), None::<RemoveVolumeOptions>).await)
    })
}

/// Whether a folder holds such a copy.
pub fn is_copy(folder: &Path) -> bool {
    folder.join(COPY_MARK).exists()
}

/// The mark's text: the engine, and the containers that there were. Record and keys change only together with those.
fn mark<'c>(engine: &Engine, containers: impl Iterator<Item = &'c Container>) -> String {
    let mut ids: Vec<&str> = containers.map(|container| container.id.as_str()).collect();
    ids.sort_unstable();
    format!("{}\n{}\n", engine.info.id.as_deref().unwrap_or_default(), hex::encode(Sha256::digest(ids.concat())))
}

/// Whether the copy in a folder was read from this engine.
pub fn is_copy_from(engine: &Engine, folder: &Path) -> bool {
    fs::read_to_string(folder.join(COPY_MARK)).is_ok_and(|text| text.lines().next() == engine.info.id.as_deref())
}

/// Notes that the copy is current for these containers.
pub fn note_current(engine: &Engine, layout: &Layout, containers: &[&Container]) -> Result<()> {
    folder::write(&layout.state.join(COPY_MARK), &mark(engine, containers.iter().copied()))
}

/// Brings the copy up to date from the cluster's containers, if it has any.
pub fn refresh(engine: &Engine, layout: &Layout, containers: &[&Container]) -> Result<()> {
    let is_marked =
        fs::read_to_string(layout.state.join(COPY_MARK)).is_ok_and(|text| text == mark(engine, containers.iter().copied()));
    // An agent renews its own certificate, while its container stays.
    let agent = fs::read(layout.state.join("pki").join(AGENT).join("tls.crt"));
    if is_marked && !agent.is_ok_and(|pem| is_in_last_third(&pem, Timestamp::now())) {
        return Ok(());
    }
    let with_volume = containers.iter().filter(|container| container.state.is_some());
    let is_whole = match with_volume.max_by_key(|container| (!container.has_binds, container.runs)) {
        Some(source) if source.has_binds => copy_with_helper(engine, layout, source)?,
        Some(source) => copy(engine, layout, &source.id)?,
        None => false,
    };
    // Compose creates the containers before the volume has a record.
    if is_whole { note_current(engine, layout, containers) } else { Ok(()) }
}

/// [`copy`] from a short-lived container of the same image that mounts the volume alone.
fn copy_with_helper(engine: &Engine, layout: &Layout, source: &Container) -> Result<bool> {
    let binds = Some(vec![format!("{}:{MOUNT}", layout.volume())]);
    let host = HostConfig { binds, security_opt: Some(vec![NO_LABELS.to_owned()]), ..HostConfig::default() };
    let session = engine.call("opening the cluster's volume", async |api| {
        let image = api.inspect_container(&source.id, None).await?.image.unwrap_or_default();
        Session::start(api, None, helper(&image, &["state"], &[(POD_CLUSTER, &layout.cluster)], host)).await
    })?;
    let copied = copy(engine, layout, &session.id);
    engine.call("removing a container", async |api| force_remove(api, &session.id).await)?;
    copied
}

/// Copies the record and the keys from a container that has the volume. Returns whether it had both.
///
/// The container must not mount `/`: on Docker 20.10 each download from it doubles the machine's mounts.
fn copy(engine: &Engine, layout: &Layout, container: &str) -> Result<bool> {
    let mut found = Files::new();
    for name in COPIED {
        let options = DownloadFromContainerOptionsBuilder::default().path(&format!("{MOUNT}/{name}")).build();
        let parts = engine.call("reading the cluster's volume", async |api| {
            match api.download_from_container(container, Some(options)).try_collect::<Vec<_>>().await {
                Err(EngineError::DockerResponseServerError { status_code: 404, .. }) => Ok(Vec::new()),
                other => other,
            }
        })?;
        found.extend(unpack(&parts.concat()).with_context(|| format!("cannot read {name} in the cluster's volume"))?);
    }
    write_copy(engine, layout, &found)
}

/// What `copy` takes, read by a process that has the volume mounted. That saves the engine's two slow downloads.
pub fn read_copied(state: &Path) -> Result<Files> {
    let mut found = Files::new();
    let mut pending = Vec::from(COPIED.map(PathBuf::from));
    while let Some(name) = pending.pop() {
        let path = state.join(&name);
        match fs::symlink_metadata(&path) {
            Ok(kind) if kind.is_dir() => pending.extend(files::names(&path)?.iter().map(|child| name.join(child))),
            Ok(kind) if kind.is_file() => {
                found.insert(name, pki::read(&path)?);
            }
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error).context(path.display().to_string()),
            _ => {}
        }
    }
    Ok(found)
}

/// Writes the files that differ, for this user alone. Returns whether they include the record and this machine's identity.
pub fn write_copy(engine: &Engine, layout: &Layout, found: &Files) -> Result<bool> {
    let local = &layout.state;
    files::create_folder(local).with_context(|| format!("cannot create {}", local.display()))?;
    note_current(engine, layout, &[])?;
    for (name, text) in found {
        ensure!(
            name.components().all(|part| matches!(part, Component::Normal(_))),
            "the engine sent the path {}",
            name.display()
        );
        let path = local.join(name);
        if fs::read_to_string(&path).ok().as_ref() != Some(text) {
            files::replace(&path, text, 0o600)?;
        }
    }
    if !COPIED.iter().all(|part| found.keys().any(|name| name.starts_with(part))) {
        return Ok(false);
    }
    let recorded =
        Layout { state: local.clone(), ..Layout::new(crate::definition::settings::Settings::read(&local.join(RECORD))?) };
    if recorded.is_worker() {
        return Ok(pki::own(&recorded).is_ok());
    }
    let Ok((admin, _)) = pki::admin(&recorded) else { return Ok(false) };
    kubeconfig::write_own(&recorded, &admin).map(|()| true)
}

fn unpack(archive: &[u8]) -> Result<Files> {
    let mut found = Files::new();
    for entry in tar::Archive::new(archive).entries()? {
        let mut entry = entry?;
        if entry.header().entry_type().is_file() {
            found.insert(entry.path()?.into_owned(), std::io::read_to_string(&mut entry)?);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mounted_volume_gives_the_same_copy_as_a_download() -> Result<()> {
        let state = tempfile::tempdir()?;
        assert!(read_copied(state.path())?.is_empty() && unpack(&[])?.is_empty());
        for name in [RECORD, "pki/ca.crt", "pki/store1/tls.key", "data/voters"] {
            folder::write(&state.path().join(name), name)?;
        }
        std::os::unix::fs::symlink("../data", state.path().join("pki/link"))?;
        let mut archive = tar::Builder::new(Vec::new());
        archive.follow_symlinks(false);
        archive.append_path_with_name(state.path().join(RECORD), RECORD)?;
        archive.append_dir_all("pki", state.path().join("pki"))?;

        let found = read_copied(state.path())?;
        assert_eq!(Vec::from_iter(found.values()), [RECORD, "pki/ca.crt", "pki/store1/tls.key"]);
        assert_eq!(found, unpack(&archive.into_inner()?)?);
        Ok(())
    }
}
