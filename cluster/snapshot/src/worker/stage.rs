//! Making a whole state beside a cluster's own, while that still runs, and switching to it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::compose::pod_stopper::own_endpoint;
use balsa_cluster::containers::present;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::disk::folder::{self, RECORD, SHARED_MARK};
use balsa_cluster::disk::{pki, snapshot_paths, stores, switch};
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::state::leftovers;
use balsa_cluster::support::{files, runtime};
use balsa_disk::Disk;
use balsa_host::machine::own_container;
use balsa_process::pki::Authority;
use balsa_store::tools::offline::{self, NewGroup, NewMember};

use super::library::Library;
use super::{link, save};
use crate::manifest::{BACKUP, Manifest, STATE};
use crate::objects::{self, Survey};
use crate::protocol::{Source, Staged};
use crate::worker::copy;
use crate::worker::disks::Disks;

pub fn describe(state: &Path, library: &Library, source: &Source) -> Result<Manifest> {
    if let Source::Snapshot(name) = source {
        return Ok(library.get(name)?.manifest);
    }
    let record = snapshot_paths::previous(state).join(RECORD);
    ensure!(record.exists(), "there is nothing to undo: no restore has replaced a state of this cluster");
    Ok(Manifest { record: fs::read_to_string(record)?, ..Manifest::default() })
}

/// Copies all that is in the folders of a saved state.
fn copy_state(from: &Path, to: &Path) -> Result<()> {
    let mut parts = Vec::from_iter(files::names(from)?.into_iter().map(PathBuf::from));
    parts.retain(|part| part != Path::new(RECORD));
    let mut disks = Disks::default();
    copy::once_with(disks.detours(from, true)?, from, &parts, to, &mut link::progress(Some(to)))
}

pub fn stage(state: &Path, library: &Library, source: &Source, chaos_claims: &[String]) -> Result<Staged> {
    let staged = &snapshot_paths::staged(state);
    link::check_room(state, 0)?;
    files::create_folder(staged)?;
    let mut manifest = describe(state, library, source)?;
    let is_etcd = manifest.settings()?.etcd.is_some();
    ensure!(!is_etcd || chaos_claims.is_empty(), "--chaos-claim does not work with a cluster on etcd");
    let survey = match source {
        Source::Snapshot(name) => {
            let snapshot = library.get(name)?;
            copy_state(&snapshot.folder.join(STATE), staged)?;
            if is_etcd {
                return Ok(Staged::default());
            }
            found_stores(state, library, &snapshot.folder.join(BACKUP), &manifest, chaos_claims)?
        }
        Source::Previous => {
            copy_state(&snapshot_paths::previous(state), staged)?;
            if is_etcd {
                return Ok(Staged::default());
            }
            let backup = staged.join(BACKUP);
            // An undo has to bring back stores without a quorum too.
            manifest.store_id = match save::back_up_stopped(staged, &backup) {
                Ok(id) => id,
                Err(error) => return Ok(Staged { survey: None, unread_because: Some(format!("{error:#}")) }),
            };
            save::remove_stores(staged)?;
            let survey = found_stores(state, library, &backup, &manifest, &[])?;
            fs::remove_file(backup)?;
            survey
        }
    };
    Ok(Staged { survey: Some(survey), unread_because: None })
}

/// Gives an imported state keys: those of the cluster that it replaces, or new ones. Returns their CA; `None` if it had its own.
fn provide_keys(state: &Path, staged: &Path) -> Result<Option<String>> {
    if staged.join("pki").exists() {
        return Ok(None);
    }
    let mut keys = switch::parts(state)?;
    keys.retain(|part| part.starts_with("pki"));
    copy::once(state, &keys, staged, &mut |_| Ok(()))?;
    Ok(Some(Authority::open_or_create(&staged.join("pki"))?.certificate_pem().to_owned()))
}

/// Makes the stores' folders from a backup, at a revision that no client has seen.
fn found_stores(state: &Path, library: &Library, backup: &Path, manifest: &Manifest, chaos_claims: &[String]) -> Result<Survey> {
    let staged = &snapshot_paths::staged(state);
    let layout = Layout::new(manifest.settings()?);
    let new_ca = provide_keys(state, staged)?;
    let mut survey = save::begin_survey(staged, &layout);
    let mut edits = Vec::new();
    let mut unmoved = chaos_claims.iter().cloned().collect();
    let saved = offline::read_backup(backup, &mut |key, value| {
        survey.add(key, value);
        edits.extend(objects::edit(key, value, new_ca.as_deref()));
        edits.extend(objects::move_to_chaos_disk(key, value, &mut unmoved));
    });
    let saved = saved.context("the snapshot's objects cannot be read: use another snapshot")?;
    ensure!(BTreeSet::is_empty(&unmoved), "the snapshot has no node-local claim {}", objects::some_of(&unmoved));
    save::note_missing_data(staged, &mut survey)?;
    let present =
        save::stores(state)?.iter().find_map(|member| Disk::of_store(member).with_files(offline::revision_of).ok()?).unwrap_or(0);
    let member = |number: u8| {
        let name = format!("store{number}");
        NewMember { peer_url: stores::peer_url(number), data_dir: staged.join("data").join(&name), name }
    };
    let group = NewGroup {
        cluster_id: manifest.store_id,
        members: layout.store_numbers().into_iter().map(member).collect(),
        revision: library.next_revision(saved.max(present))?,
        edits,
    };
    link::check_room(staged, fs::metadata(backup)?.len() * u64::from(layout.stores))?;
    folder::write_voters(staged, layout.stores)?;
    runtime::new()?.block_on(offline::found(backup, &group))?;
    Ok(survey)
}

/// Gives a path, and `depth` levels below it, to the owner of the state.
fn give(path: &Path, depth: usize, owner: &fs::Metadata) -> Result<()> {
    let Ok(metadata) = fs::symlink_metadata(path) else { return Ok(()) };
    lchown(path, Some(owner.uid()), Some(owner.gid()))?;
    if depth > 0 && metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            give(&entry?.path(), depth - 1, owner)?;
        }
    }
    Ok(())
}

pub fn complete(state: &Path, record: Settings) -> Result<()> {
    let staged = &snapshot_paths::staged(state);
    let layout = Layout { state: staged.clone(), ..Layout::new(record) };
    folder::write_record(&layout)?;
    pki::make(&layout)?;
    // The mark lets `down --wipe` delete all of `shared`, where a cluster of version 0.1 may have files of the user's.
    if state.join(SHARED_MARK).exists() || files::names(&state.join("shared"))?.is_empty() {
        folder::write(&staged.join(SHARED_MARK), "")?;
    } else {
        balsa_cluster::disk::wipe::remove(&staged.join(SHARED_MARK))?;
    }
    // In a folder, `up` writes these itself, as a user who need not be root.
    let owner = fs::metadata(state)?;
    for (name, depth) in [(RECORD, 0), ("pki", 2), ("data", 1), ("nodes", 1)] {
        give(&staged.join(name), depth, &owner)?;
    }
    for node in layout.node_names() {
        give(&staged.join("nodes").join(node).join("host"), usize::MAX, &owner)?;
    }
    rustix::fs::syncfs(File::open(staged)?).context("cannot write the new state to the disk")
}

pub fn switch(state: &Path, cluster: &str, command: &str) -> Result<()> {
    let engine = Engine::at(own_endpoint()?)?;
    let containers = present::containers(&engine)?;
    let id = own_container();
    let own = containers
        .iter()
        .find(|container| Some(&container.id) == id.as_ref())
        .context("the worker finds no container of its own")?;
    leftovers::clean_up_machine(&engine, cluster, own.state.as_deref())?;
    switch::commit(state, command)?;
    switch::finish(state)
}
