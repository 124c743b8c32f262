//! A cluster's folder: what it holds, and the files in it that say which cluster it is.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use balsa_disk::Disk;
use balsa_process::files::read;
use balsa_process::pki::is_issued_by_balsa;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::definition::adopt::{self, Services};
use crate::definition::layout::{Layout, number_of};
use crate::definition::settings::{MAX_STORES, Settings};
use crate::disk::snapshot_paths;
use crate::support::files::{self, names};

/// The record.
pub const RECORD: &str = "cluster.yaml";
/// Holds the cluster's name from the first step of `down --wipe` to its last.
pub const DELETING: &str = ".deleting";
/// The least number of voters that the stores' Raft group can have. Once it is there, no store bootstraps.
pub const VOTERS: &str = "data/voters";
/// Is there if the stores' data is of a dual-stack cluster.
pub const DUAL_STACK: &str = "data/dual-stack";
/// Is there if `shared` was made by Balsa, so that all of it is the cluster's.
pub const SHARED_MARK: &str = "shared/.balsa";
/// Is there if the cluster's state is in a volume, and the folder has only a copy of its record and keys.
pub const COPY_MARK: &str = ".in-volume";
/// In a volume: what `docker compose run balsa` writes where the engine does not see the clone.
pub const FILES: &str = "balsa-files";
/// The reports of `balsa chaos`.
pub const CHAOS_RUNS: &str = "chaos-runs";
/// The extension of a store's folder that is complete, and has yet to replace the data of all stores.
pub const RECOVERED: &str = "recovered";
/// How every Compose file of ours begins.
pub const COMPOSE_HEAD: &str = "# A Balsa cluster on one machine";

/// What a folder holds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// Nothing, or the folder does not exist.
    #[default]
    Empty,
    /// No cluster, but this file or folder among others.
    Foreign(String),
    /// The state of `balsa dev`.
    Dev,
    /// The rest of a cluster with this name after an interrupted `down --wipe`.
    Deleting(String),
    Cluster(Box<Saved>),
}

/// A cluster as its folder has it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// The record or, without one, what the folder and the containers tell.
    pub settings: Settings,
    pub has_record: bool,
    /// Flags that a cluster without a record was started with, and that it needs once more because their values are not known.
    pub needs: Vec<String>,
    /// The stores that have data, by number.
    pub stores: BTreeMap<u8, Store>,
    /// What is wrong with each store that has damaged data. [`inspect`] looks only at the file MEMBER; `up` adds the rest.
    pub damaged: BTreeMap<u8, String>,
    /// The newest revision of each store that can be read, once `up` has examined them.
    pub revisions: BTreeMap<u8, i64>,
    /// Whether the cluster was started before, and even the folders of its stores are gone.
    pub has_lost_stores: bool,
    /// Whether the data of a store is on a chaos disk.
    pub has_chaos_disks: bool,
    /// See [`RECOVERED`].
    pub is_recovering: bool,
    /// Whether the restore of a snapshot has replaced only a part of the state. Then only `settings` is read.
    pub is_interrupted: bool,
    /// See [`VOTERS`].
    pub voters: Option<u8>,
    /// One folder with a volume's data for each node that has any, by the node's number.
    pub volumes: BTreeMap<u8, PathBuf>,
}

/// What a store's folder tells of its Raft group; etcd's tells nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    pub cluster_id: u64,
    /// How many members founded the group, if this store is one of them.
    pub founders: u8,
}

impl Saved {
    /// Whether any store has data, sound or not.
    pub fn has_data(&self) -> bool {
        !self.stores.is_empty() || !self.damaged.is_empty() || self.is_recovering
    }

    /// Whether the stores' Raft group is known to have had a leader.
    pub fn is_founded(&self) -> bool {
        self.voters.is_some() || self.revisions.values().any(|revision| *revision > 1)
    }

    /// Whether this flag is among [`Self::needs`].
    pub fn needs(&self, flag: &str) -> bool {
        self.needs.iter().any(|needed| needed == flag)
    }
}

impl Content {
    /// The name of the cluster, where the folder tells it.
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Deleting(name) => Some(name),
            Self::Cluster(saved) => saved.settings.cluster.as_deref(),
            _ => None,
        }
    }

    /// Whether there is a cluster, or the rest of one.
    pub fn is_cluster(&self) -> bool {
        matches!(self, Self::Cluster(_) | Self::Deleting(_))
    }
}

/// What may be in a folder before its record is written.
fn is_preliminary(name: &str) -> bool {
    ["lost+found", "dockerd.log", "dockerd.pid", "cluster.yaml.partial", ".deleting.partial", COPY_MARK, FILES].contains(&name)
        || name == snapshot_paths::FOLDER
        || name.starts_with(".probe-")
}

fn yaml(path: &Path) -> Value {
    read(path).ok().and_then(|bytes| balsa_api::decode::yaml(&bytes).ok()).map(|decoded| decoded.value).unwrap_or_default()
}

/// Looks at a folder. `running` describes the cluster's containers, and is asked only if there is no record.
pub fn inspect(folder: &Path, running: impl FnOnce() -> Result<Services>) -> Result<Content> {
    ensure!(folder.is_dir() || !folder.exists(), "{} is not a folder: choose another with --state", folder.display());
    let entries = names(folder).with_context(|| format!("cannot read {}", folder.display()))?;
    if let Ok(name) = fs::read_to_string(folder.join(DELETING)) {
        return Ok(Content::Deleting(name.trim().to_owned()));
    }
    if snapshot_paths::is_interrupted(folder) {
        let record = read_record(folder).ok();
        let has_record = record.is_some();
        let settings = Settings { state: Some(folder.to_owned()), ..record.unwrap_or_default() };
        return Ok(Content::Cluster(Box::new(Saved { settings, has_record, is_interrupted: true, ..Saved::default() })));
    }
    let has_authority = read(&folder.join("pki/ca.crt")).is_ok_and(|pem| is_issued_by_balsa(&pem));
    let has_members = (1..=MAX_STORES).any(|number| store(folder, number, false).is_ok_and(|store| store.is_some()));
    // A file for --config may have the record's name, in a folder of the user's.
    let is_record = read(&folder.join(RECORD)).is_ok_and(|text| text.windows(HEAD.len()).any(|part| part == HEAD.as_bytes()));
    // `dev` has one scheduler.
    let has_data = has_members || (has_authority && folder.join("pki/scheduler2").exists());
    let mut saved = if is_record || (has_data && folder.join(RECORD).exists()) {
        Saved { settings: read_record(folder)?, has_record: true, ..Saved::default() }
    } else if has_data {
        without_record(folder, running()?)?
    } else if has_authority {
        return Ok(Content::Dev);
    } else {
        return Ok(entries.into_iter().find(|name| !is_preliminary(name)).map_or(Content::Empty, Content::Foreign));
    };
    saved.settings.state = Some(folder.to_owned());
    if saved.has_record {
        let of_etcd = saved.settings.etcd.is_some();
        saved.stores = stores(folder, of_etcd)?;
        let is_other_kind = saved.stores.is_empty() && !stores(folder, !of_etcd)?.is_empty();
        ensure!(!is_other_kind, "{}: the line `etcd` does not fit the stores' data: restore it", folder.join(RECORD).display());
    }
    if saved.settings.etcd.is_none() && !saved.needs("--etcd") {
        let has_files =
            |number: &u8| ["MEMBER", "STATE", "log"].iter().any(|name| store_folder(folder, *number).join(name).exists());
        // Read again, because a store may have started meanwhile. It writes MEMBER first.
        let unnamed = (1..=MAX_STORES).filter(has_files).filter(|number| matches!(store(folder, *number, false), Ok(None)));
        saved.damaged = unnamed.map(|number| (number, "its file MEMBER is missing or malformed".to_owned())).collect();
    }
    saved.has_chaos_disks = (1..=MAX_STORES).any(|number| Disk::of_store(&store_folder(folder, number)).exists());
    if saved.has_chaos_disks {
        saved.settings.chaos_disks = Some(true);
    }
    saved.is_recovering = recovered(folder).is_some();
    saved.has_lost_stores = has_authority && !(1..=MAX_STORES).any(|number| store_folder(folder, number).exists());
    if saved.has_data() {
        saved.settings.dual_stack = Some(folder.join(DUAL_STACK).exists());
    }
    saved.voters = fs::read_to_string(folder.join(VOTERS)).ok().map(|text| text.trim().parse().unwrap_or(1));
    saved.volumes = volumes(folder)?;
    Ok(Content::Cluster(Box::new(saved)))
}

/// How the record begins.
const HEAD: &str = "# The record of a Balsa cluster.";

fn read_record(folder: &Path) -> Result<Settings> {
    let path = folder.join(RECORD);
    let checked = Settings::read(&path).and_then(|settings| {
        let required = ["cluster", "nodes", "stores", "apiservers", "api-port", "store-port"];
        let fields = settings.fields();
        let missing = required.into_iter().find(|name| fields.get(*name).is_none_or(Value::is_null));
        ensure!(missing.is_none(), "{}: the field {} is missing", path.display(), missing.unwrap_or_default());
        Layout::new(settings.clone()).check().with_context(|| path.display().to_string())?;
        Ok(settings)
    });
    checked.map_err(|error| {
        anyhow::anyhow!(
            "{error:#}. Correct this record, use the Balsa that wrote it, or delete it: `up` then rebuilds it from the data"
        )
    })
}

fn without_record(folder: &Path, running: Services) -> Result<Saved> {
    let (own, etcd) = (stores(folder, false)?, stores(folder, true)?);
    let authority = crate::disk::kubeconfig::authority(folder).unwrap_or_default();
    let reached = adopt::of_kubeconfig(&yaml(&folder.join("kubeconfig")), &authority);
    let nodes = names(&folder.join("nodes"))?.iter().filter_map(|name| number_of(name, "node")).max();
    let is_ours = fs::read_to_string(folder.join("compose.yaml")).is_ok_and(|text| text.starts_with(COMPOSE_HEAD));
    let mut services = running;
    if services.is_empty() && is_ours {
        let file = adopt::of_compose_file(&yaml(&folder.join("compose.yaml")));
        // In a checkout the file is of the last start that did not have the default shape.
        let described = adopt::settings(&file);
        let has_other_ports = (reached.api_port, reached.apiservers) != (described.api_port, described.apiservers);
        let is_stale = folder.ends_with(".balsa") && ((reached.api_port.is_some() && has_other_ports) || described.nodes < nodes);
        services = if is_stale { Services::new() } else { file };
    }
    let runs_etcd = !etcd.is_empty() && (own.is_empty() || adopt::runs_etcd(&services) == Some(true));
    let stores = if runs_etcd { etcd } else { own };
    let members = stores.iter().map(|(number, store)| store.founders.max(*number)).max();
    let on_disk = Settings { stores: members.map(|count| count | 1), nodes, ..Settings::default() };
    let needs = [
        ("--etcd", runs_etcd),
        ("--cni-conf", adopt::has_custom_network(&services)),
        (adopt::NEEDS_MOUNTS, adopt::has_mounts(&services)),
        (adopt::NEEDS_ENCRYPTION, adopt::has_encryption(&services)),
    ];
    Ok(Saved {
        settings: adopt::settings(&services).or(reached).or(on_disk),
        needs: needs.into_iter().filter(|(_, needed)| *needed).map(|(flag, _)| flag.to_owned()).collect(),
        stores,
        ..Saved::default()
    })
}

/// The folder that is mounted into a store.
pub fn store_folder(folder: &Path, number: u8) -> PathBuf {
    folder.join(format!("data/store{number}"))
}

/// The number of the store that has a folder with the extension [`RECOVERED`].
pub fn recovered(folder: &Path) -> Option<u8> {
    (1..=MAX_STORES).find(|number| store_folder(folder, *number).with_extension(RECOVERED).exists())
}

/// `None` also if its file MEMBER is malformed.
fn store(folder: &Path, number: u8, of_etcd: bool) -> Result<Option<Store>> {
    let own = store_folder(folder, number);
    if of_etcd {
        return Ok(own.join("etcd").exists().then(Store::default));
    }
    let path = own.join("MEMBER");
    if !path.try_exists().with_context(|| format!("cannot read {}", path.display()))? {
        return Ok(None);
    }
    let text = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let member: Value = serde_json::from_slice(&text).unwrap_or_default();
    let founders = member["members"].as_object().filter(|_| member["begins"] == true).map_or(0, |members| members.len());
    Ok(member["cluster_id"]
        .as_u64()
        .map(|cluster_id| Store { cluster_id, founders: founders.min(usize::from(MAX_STORES)) as u8 }))
}

fn stores(folder: &Path, of_etcd: bool) -> Result<BTreeMap<u8, Store>> {
    (1..=MAX_STORES).filter_map(|number| store(folder, number, of_etcd).map(|store| Some((number, store?))).transpose()).collect()
}

/// The numbers of the cluster's stores that have data.
pub fn stores_with_data(layout: &Layout) -> Result<BTreeSet<u8>> {
    Ok(stores(&layout.state, layout.etcd.is_some())?.into_keys().collect())
}

/// See [`Saved::volumes`].
pub fn volumes(folder: &Path) -> Result<BTreeMap<u8, PathBuf>> {
    let mut found = BTreeMap::new();
    for number in names(&folder.join("nodes"))?.iter().filter_map(|name| number_of(name, "node")) {
        let volumes = folder.join(format!("nodes/node{number}/local-volumes"));
        let first = names(&volumes).with_context(|| format!("cannot read {}", volumes.display()))?.into_iter().next();
        found.extend(first.map(|name| (number, volumes.join(name))));
    }
    Ok(found)
}

/// The control-plane machines that a machine's node agent saw last; none if it has not run.
pub fn control_planes(folder: &Path) -> balsa_api::machines::ControlPlanes {
    serde_json::from_slice(&fs::read(folder.join("nodes/node1/control-planes.json")).unwrap_or_default()).unwrap_or_default()
}

/// Writes a file for its owner alone, whole or not at all, unless it has this text already.
pub fn write(path: &Path, text: &str) -> Result<()> {
    if fs::read_to_string(path).is_ok_and(|there| there == text) {
        return Ok(());
    }
    files::replace(path, text, 0o600)
}

/// Writes the record and nothing else.
pub fn write_record_alone(layout: &Layout) -> Result<()> {
    let settings = Settings { state: None, ..layout.settings() }.to_yaml()?;
    write(
        &layout.state.join(RECORD),
        &format!("{HEAD} Change it with the flags of `up`; a copy serves as a file for --config.\n{settings}"),
    )
}

/// Writes the record, and then makes the folders that are mounted into containers.
pub fn write_record(layout: &Layout) -> Result<()> {
    write_record_alone(layout)?;
    let state = &layout.state;
    if !state.join("shared").exists() {
        write(&state.join(SHARED_MARK), "")?;
    }
    let nodes = layout.node_names().into_iter().map(|name| state.join("nodes").join(name));
    let stores = (1..=layout.stores).map(|number| store_folder(state, number));
    for folder in nodes.chain(stores).chain([state.join("data/observer")]) {
        files::create_folder(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    }
    let marker = state.join(DUAL_STACK);
    match (layout.dual_stack, marker.exists()) {
        (true, false) => write(&marker, ""),
        (false, true) => fs::remove_file(&marker).with_context(|| marker.display().to_string()),
        _ => Ok(()),
    }
}

/// See [`VOTERS`].
pub fn write_voters(folder: &Path, voters: u8) -> Result<()> {
    write(&folder.join(VOTERS), &format!("{voters}\n"))
}

/// Renames a process's data folder to `NAME.removed-N`, where it stays until `down --wipe`. Returns the new path, if it had files.
pub fn set_aside(data: &Path) -> Result<Option<PathBuf>> {
    if names(data)?.is_empty() {
        return Ok(None);
    }
    let aside = (1..).map(|number| data.with_extension(format!("removed-{number}"))).find(|path| !path.exists());
    let aside = aside.context("no free name")?;
    fs::rename(data, &aside)
        .and_then(|()| files::create_folder(data))
        .with_context(|| format!("cannot rename {}", data.display()))?;
    Ok(Some(aside))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(files: &[(&str, &str)]) -> Result<Content> {
        let folder = tempfile::tempdir().unwrap();
        files.iter().for_each(|(path, text)| write(&folder.path().join(path), text).unwrap());
        inspect(folder.path(), || Ok(Services::new()))
    }

    #[test]
    fn everyday_names_do_not_make_a_cluster() {
        assert_eq!(look(&[("dockerd.log", "")]).unwrap(), Content::Empty);
        for path in ["data/store1/notes", "shared/lib.py", "compose.yaml", ".env", "kubeconfig", "pki/ca.crt", "cluster.yaml"] {
            let top = path.split('/').next().unwrap().to_owned();
            assert_eq!(look(&[(path, "version: 1\n")]).unwrap(), Content::Foreign(top));
        }
    }

    #[test]
    fn a_cluster_without_a_record_has_the_stores_that_founded_it() {
        let member = r#"{"cluster_id": 7, "members": {"1": {}, "2": {}, "3": {}}, "begins": true}"#;
        let Content::Cluster(saved) = look(&[("data/store1/MEMBER", member), ("nodes/node2/local-volumes/v/f", "")]).unwrap()
        else {
            panic!("no cluster")
        };
        assert_eq!((saved.settings.stores, saved.settings.nodes, saved.settings.api_port), (Some(3), Some(2), None));
        assert!(saved.volumes[&2].ends_with("local-volumes/v"));
    }

    #[test]
    fn a_damaged_record_is_not_replaced_by_defaults() {
        let member = ("data/store1/MEMBER", r#"{"cluster_id": 7}"#);
        for record in ["", "version: 1\ncluster: balsa\n", "\0\0\0"] {
            let error = look(&[member, (RECORD, record)]).unwrap_err().to_string();
            assert!(error.contains("cluster.yaml: ") && error.contains("rebuilds it"), "{error}");
        }
    }

    #[test]
    fn the_record_is_read_back() {
        let folder = tempfile::tempdir().unwrap();
        let layout =
            Layout { cluster: "no".into(), state: folder.path().into(), dual_stack: true, stores: 1, ..Layout::default() };
        write_record(&layout).unwrap();
        let Content::Cluster(saved) = inspect(folder.path(), || unreachable!()).unwrap() else { panic!("no cluster") };
        assert_eq!(Layout::new(saved.settings), layout);
    }
}
