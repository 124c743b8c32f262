//! Keeps the node's CSINode: which drivers work here, and which built-in volumes have data here; removes the data that
//! the controllers ask to be removed.
//!
//! What is held is written before the directory is made, and struck out after it is gone, so that whoever reads the
//! object and finds a volume missing knows that no data of it is here, whenever this process was killed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use balsa_api::builtin_storage::{self, HELD, PRESENT, REMOVE};
use balsa_client::{Cause, Client, Patch};
use balsa_process::lock::Mutex;
use balsa_process::task;
use k8s_openapi::api::storage::v1::{CSINode, CSINodeDriver, CSINodeSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::directories::Directories;
use crate::api::{ApiFailure, ApiResult};

/// Between two looks while something is held.
const PERIOD: Duration = Duration::from_secs(5);
/// Between two looks while nothing is.
const QUIET: Duration = Duration::from_secs(60);
/// After a failure.
const RETRY: Duration = Duration::from_secs(2);

/// This node's CSINode at the API server.
#[async_trait]
pub trait CsiNodes: Send + Sync + 'static {
    /// Reads it.
    async fn get(&self) -> ApiResult<CSINode>;
    /// Makes it.
    async fn create(&self, object: CSINode) -> ApiResult<CSINode>;
    /// Writes a merge patch.
    async fn patch(&self, patch: Value) -> ApiResult<CSINode>;
}

/// The real one.
pub struct RealCsiNodes {
    /// The API server.
    pub client: Client,
    /// Name of the node.
    pub node: String,
}

#[async_trait]
impl CsiNodes for RealCsiNodes {
    async fn get(&self) -> ApiResult<CSINode> {
        self.client.get("", &self.node).await.map_err(ApiFailure::from)
    }

    async fn create(&self, object: CSINode) -> ApiResult<CSINode> {
        self.client.create("", &object, &Cause::new("creating the node's CSINode")).await.map_err(ApiFailure::from)
    }

    async fn patch(&self, patch: Value) -> ApiResult<CSINode> {
        self.client.patch("", &self.node, "", Patch::Merge(patch), &Cause::new("updating the node's CSINode")).await.map_err(ApiFailure::from)
    }
}

/// What is next for the node's data. Pure.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Plan {
    /// Data to remove.
    pub remove: BTreeSet<String>,
    /// What is held once that is done.
    pub held: BTreeSet<String>,
}

/// `told`: what the object says is held; `asked`: what is to go; `found`: what lies on the disk; `used`: what pods have
/// mounted. Nothing goes that was not held, nor what a pod has.
pub fn plan(told: &BTreeSet<String>, asked: &BTreeSet<String>, found: &BTreeSet<String>, used: &BTreeSet<String>) -> Plan {
    let all: BTreeSet<String> = told.union(found).cloned().collect();
    let remove: BTreeSet<String> = asked.intersection(&all).filter(|handle| !used.contains(*handle)).cloned().collect();
    Plan { held: all.difference(&remove).cloned().collect(), remove }
}

fn handles(object: &CSINode, key: &str) -> BTreeSet<String> {
    let value = object.metadata.annotations.as_ref().and_then(|annotations| annotations.get(key));
    builtin_storage::handles(value.map(String::as_str).unwrap_or_default())
}

/// Whether a volume can be mounted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Directory {
    /// It was there, or the volume is new.
    Present,
    /// The volume has had a directory, which is gone.
    Missing,
}

/// The keeper of one node's volumes.
pub struct Keeper {
    objects: Arc<dyn CsiNodes>,
    directories: Directories,
    node: String,
    /// UID of the Node object, once it is known: the owner.
    owner: Mutex<Option<String>>,
    drivers: Mutex<BTreeMap<String, CSINodeDriver>>,
    /// What the object says is held, once it was read.
    told: tokio::sync::Mutex<Option<BTreeSet<String>>>,
    /// UIDs of pods by handle of a volume that they have mounted.
    users: Mutex<BTreeMap<String, BTreeSet<String>>>,
    changed: Notify,
}

impl Keeper {
    /// Knows nothing yet.
    pub fn new(objects: Arc<dyn CsiNodes>, directories: Directories, node: &str) -> Self {
        let driver = |name: &str| CSINodeDriver {
            name: name.to_owned(),
            node_id: node.to_owned(),
            topology_keys: Some(vec!["kubernetes.io/hostname".to_owned()]),
            allocatable: None,
        };
        let drivers = directories.drivers().into_iter().map(|name| (name.to_owned(), driver(name))).collect();
        Self {
            objects,
            directories,
            node: node.to_owned(),
            owner: Mutex::default(),
            drivers: Mutex::new(drivers),
            told: tokio::sync::Mutex::default(),
            users: Mutex::default(),
            changed: Notify::new(),
        }
    }

    /// The Node object has this UID.
    pub fn own(&self, uid: &str) {
        *self.owner.lock() = Some(uid.to_owned());
    }

    /// A driver came, or (`None`) went.
    pub fn driver(&self, name: &str, driver: Option<CSINodeDriver>) {
        let mut drivers = self.drivers.lock();
        match driver {
            Some(driver) => drop(drivers.insert(name.to_owned(), driver)),
            None => drop(drivers.remove(name)),
        }
        drop(drivers);
        self.changed.notify_one();
    }

    /// A pod has mounted a volume, or no longer has any.
    pub fn used(&self, pod: &str, handle: Option<&str>) {
        let mut users = self.users.lock();
        match handle {
            Some(handle) => drop(users.entry(handle.to_owned()).or_default().insert(pod.to_owned())),
            None => users.retain(|_, pods| {
                pods.remove(pod);
                !pods.is_empty()
            }),
        }
    }

    /// Writes that data of the volume is here, then makes its directory, unless the volume has had one before.
    ///
    /// `initialized` is what the PersistentVolume says of that. Where it says nothing, as in version 0.1, a volume that this node
    /// holds has had one.
    pub async fn provide(&self, handle: &str, path: &Path, initialized: Option<bool>) -> Result<Directory, String> {
        // Locked to the end, so that a second pod does not find a new volume held and still without its directory.
        let mut told = self.told.lock().await;
        let mut held = match told.as_ref().filter(|told| told.contains(handle)) {
            Some(told) => told.clone(),
            None => handles(&self.object().await.map_err(|error| error.to_string())?, HELD),
        };
        // The next step reports what is on disk after this.
        self.changed.notify_one();
        let may_create = !initialized.unwrap_or_else(|| held.contains(handle));
        if !may_create && !tokio::fs::metadata(path).await.is_ok_and(|found| found.is_dir()) {
            return Ok(Directory::Missing);
        }
        if held.insert(handle.to_owned()) {
            let written = self.tell(json!({HELD: builtin_storage::text(&held)})).await;
            written.map_err(|error| format!("this node's CSINode cannot be written: {error}"))?;
        }
        *told = Some(held);
        if may_create {
            let path = path.to_owned();
            task::spawn_blocking(move || Directories::make(&path)).await.map_err(|error| error.to_string())??;
        }
        Ok(Directory::Present)
    }

    async fn tell(&self, annotations: Value) -> ApiResult<()> {
        self.objects.patch(json!({"metadata": {"annotations": annotations}})).await.map(drop)
    }

    /// The object as the API has it, made where there is none, its drivers put right.
    async fn object(&self) -> ApiResult<CSINode> {
        let drivers: Vec<CSINodeDriver> = self.drivers.lock().values().cloned().collect();
        let object = match self.objects.get().await {
            Err(ApiFailure::NotFound(_)) => {
                let owner = self.owner.lock().clone().map(|uid| OwnerReference {
                    api_version: "v1".to_owned(),
                    kind: "Node".to_owned(),
                    name: self.node.clone(),
                    uid,
                    ..OwnerReference::default()
                });
                let metadata = ObjectMeta {
                    name: Some(self.node.clone()),
                    owner_references: owner.map(|owner| vec![owner]),
                    ..ObjectMeta::default()
                };
                self.objects.create(CSINode { metadata, spec: CSINodeSpec { drivers: drivers.clone() }, status: None }).await?
            }
            found => found?,
        };
        if object.spec.drivers == drivers {
            return Ok(object);
        }
        self.objects.patch(json!({"spec": {"drivers": drivers}})).await
    }

    /// One look: the object, the disk, what is to go.
    pub async fn step(&self) -> Result<bool, String> {
        let mut told = self.told.lock().await;
        let object = self.object().await.map_err(|error| error.to_string())?;
        let before = handles(&object, HELD);
        let used = self.users.lock().keys().cloned().collect();
        let directories = self.directories.clone();
        let asked = handles(&object, REMOVE);
        let known = before.clone();
        let (plan, present, problems) = task::spawn_blocking(move || {
            let mut problems = directories.sweep().err().map(|problem| vec![problem]).unwrap_or_default();
            let mut plan = plan(&known, &asked, &directories.local_handles(), &used);
            for handle in plan.remove.clone() {
                if let Err(problem) = directories.remove(&handle) {
                    problems.push(problem);
                    plan.held.insert(handle);
                }
            }
            (plan, builtin_storage::text(&directories.present()), problems)
        })
        .await
        .map_err(|error| error.to_string())?;
        if !plan.remove.is_empty() {
            tracing::info!(volumes = builtin_storage::text(&plan.remove), "volume data removed");
        }
        let reported = object.metadata.annotations.as_ref().and_then(|annotations| annotations.get(PRESENT));
        if plan.held != before || reported != Some(&present) {
            self.tell(json!({HELD: builtin_storage::text(&plan.held), PRESENT: present})).await.map_err(|error| error.to_string())?;
        }
        let busy = !plan.held.is_empty() || !present.is_empty();
        *told = Some(plan.held);
        if problems.is_empty() { Ok(busy) } else { Err(problems.join("; ")) }
    }

    /// Looks again and again, until `stop`.
    pub async fn run(&self, stop: CancellationToken) {
        loop {
            let wait = match self.step().await {
                Ok(true) => PERIOD,
                Ok(false) => QUIET,
                Err(problem) => {
                    tracing::warn!(problem, "cannot sync this node's volumes, retrying");
                    RETRY
                }
            };
            tokio::select! {
                () = stop.cancelled() => return,
                () = self.changed.notified() => {}
                () = tokio::time::sleep(wait) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Fake(Mutex<Option<CSINode>>, Mutex<bool>);

    #[async_trait]
    impl CsiNodes for Fake {
        async fn get(&self) -> ApiResult<CSINode> {
            self.0.lock().clone().ok_or_else(|| ApiFailure::NotFound("no".to_owned()))
        }

        async fn create(&self, object: CSINode) -> ApiResult<CSINode> {
            *self.0.lock() = Some(object.clone());
            Ok(object)
        }

        async fn patch(&self, patch: Value) -> ApiResult<CSINode> {
            if *self.1.lock() {
                return Err(ApiFailure::Other("down".to_owned()));
            }
            let mut all = self.0.lock();
            let object = all.as_mut().unwrap();
            for (key, value) in patch["metadata"]["annotations"].as_object().into_iter().flatten() {
                object.metadata.annotations.get_or_insert_default().insert(key.clone(), value.as_str().unwrap().to_owned());
            }
            if let Some(drivers) = patch["spec"].get("drivers") {
                object.spec.drivers = serde_json::from_value(drivers.clone()).unwrap();
            }
            Ok(object.clone())
        }
    }

    #[test]
    fn nothing_goes_that_was_not_held_or_is_used() {
        let set = |text: &str| builtin_storage::handles(text);
        let table = [
            ("a,b", "b,x", "c", "", "b", "a,c"),
            ("a", "a", "a", "a", "", "a"),
            ("", "a", "a", "", "a", ""),
            ("a", "", "", "", "", "a"),
        ];
        for (told, asked, found, used, remove, held) in table {
            let planned = plan(&set(told), &set(asked), &set(found), &set(used));
            assert_eq!(planned, Plan { remove: set(remove), held: set(held) }, "{told} {asked} {found} {used}");
        }
    }

    #[tokio::test]
    async fn what_is_held_is_told_before_it_is() {
        let base = tempfile::tempdir().unwrap();
        let directories = Directories::new(base.path(), None);
        let fake = Arc::new(Fake::default());
        let keeper = Keeper::new(fake.clone(), directories.clone(), "n1");
        keeper.own("uid-n1");
        let path = |handle| directories.path("node-local.balsa.io", handle).unwrap();
        keeper.provide("pvc-1", &path("pvc-1"), None).await.unwrap();
        let held = |fake: &Fake| handles(fake.0.lock().as_ref().unwrap(), HELD).into_iter().collect::<Vec<_>>();
        assert_eq!(held(&fake), ["pvc-1"]);
        assert_eq!(fake.0.lock().as_ref().unwrap().spec.drivers[0].name, "node-local.balsa.io");
        *fake.1.lock() = true;
        assert!(keeper.provide("pvc-2", &path("pvc-2"), None).await.is_err() && !path("pvc-2").exists(), "no data without a record");
        *fake.1.lock() = false;
        for handle in ["pvc-1", "pvc-9"] {
            Directories::make(&directories.path("node-local.balsa.io", handle).unwrap()).unwrap();
        }
        keeper.step().await.unwrap();
        assert_eq!(held(&fake), ["pvc-1", "pvc-9"], "what an older agent left counts too");
        keeper.objects.patch(json!({"metadata": {"annotations": {REMOVE: "pvc-1"}}})).await.unwrap();
        keeper.used("pod", Some("pvc-1"));
        keeper.step().await.unwrap();
        assert_eq!(held(&fake).len(), 2, "a pod has it");
        keeper.used("pod", None);
        keeper.step().await.unwrap();
        assert_eq!(held(&fake), ["pvc-9"]);
        assert_eq!(directories.local_handles().into_iter().collect::<Vec<_>>(), ["pvc-9"]);
    }

    #[tokio::test]
    async fn a_directory_that_has_existed_is_not_made_again() {
        let base = tempfile::tempdir().unwrap();
        let fake = Arc::new(Fake::default());
        let keeper = Keeper::new(fake.clone(), Directories::new(base.path(), Some(&base.path().join("shared"))), "n1");
        let path = base.path().join("shared/v");
        let provide = async |initialized| keeper.provide("v", &path, initialized).await.unwrap();
        let is_reported = async || {
            keeper.step().await.unwrap();
            handles(fake.0.lock().as_ref().unwrap(), PRESENT).contains("v")
        };
        assert_eq!(provide(Some(true)).await, Directory::Missing, "another node has made it");
        assert_eq!(tokio::join!(provide(None), provide(None)), (Directory::Present, Directory::Present));
        assert_eq!(provide(Some(true)).await, Directory::Present);
        assert!(is_reported().await);
        std::fs::remove_dir(&path).unwrap();
        assert_eq!(provide(None).await, Directory::Missing, "a volume of version 0.1");
        assert!(!is_reported().await);
        assert_eq!(provide(Some(false)).await, Directory::Present);
        assert!(path.is_dir());
    }
}
