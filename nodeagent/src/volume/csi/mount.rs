//! Stages and publishes volumes, and takes them back.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use balsa_process::lock::Mutex;
use balsa_proto::csi::node_service_capability::rpc::Type;
use balsa_api::quantity::Quantity;
use balsa_proto::csi::{
    CapacityRange, NodeExpandVolumeRequest, NodePublishVolumeRequest, NodeStageVolumeRequest, VolumeCapability,
};
use k8s_openapi::api::core::v1::{
    CSIPersistentVolumeSource, CSIVolumeSource, PersistentVolume, PersistentVolumeClaim, Pod, SecretReference,
};
use k8s_openapi::api::storage::v1::{CSIDriver, CSIDriverSpec};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Size;
use serde::{Deserialize, Serialize};

use super::client::Driver;
use super::objects::CsiApi;
use super::registry::Registry;
use super::{Paths, attachment_name, ephemeral_handle, told, unique_name};
use crate::api::PodApi;
use crate::view;

/// A volume to mount.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Source {
    /// Name of the PersistentVolume, or of the pod's own volume.
    pub name: String,
    /// Driver.
    pub driver: String,
    /// The driver's name for it.
    pub handle: String,
    /// For the driver.
    pub attributes: BTreeMap<String, String>,
    /// File system; empty for the driver's choice.
    pub fs_type: String,
    /// Nobody may write.
    pub read_only: bool,
    /// Of the PersistentVolume.
    pub modes: Vec<String>,
    /// Of the PersistentVolume.
    pub options: Vec<String>,
    /// (namespace, name)
    pub stage_secret: Option<(String, String)>,
    /// (namespace, name)
    pub publish_secret: Option<(String, String)>,
    /// (namespace, name)
    pub expand_secret: Option<(String, String)>,
    /// It exists for this pod only.
    pub ephemeral: bool,
    /// Group of the pod.
    pub group: Option<u32>,
}

impl Source {
    /// A volume of a claim.
    pub fn of_volume(volume: &PersistentVolume, csi: &CSIPersistentVolumeSource, read_only: bool, group: Option<u32>) -> Self {
        let secret = |reference: &Option<SecretReference>| {
            let reference = reference.as_ref()?;
            Some((reference.namespace.clone().unwrap_or_default(), reference.name.clone()?))
        };
        let spec = volume.spec.as_ref();
        Self {
            name: volume.metadata.name.clone().unwrap_or_default(),
            driver: csi.driver.clone(),
            handle: csi.volume_handle.clone(),
            attributes: csi.volume_attributes.clone().unwrap_or_default(),
            fs_type: csi.fs_type.clone().unwrap_or_default(),
            // The kubelet does not read a PersistentVolume's `csi.readOnly`, which is for the attacher.
            read_only,
            modes: spec.and_then(|spec| spec.access_modes.clone()).unwrap_or_default(),
            options: spec.and_then(|spec| spec.mount_options.clone()).unwrap_or_default(),
            stage_secret: secret(&csi.node_stage_secret_ref),
            publish_secret: secret(&csi.node_publish_secret_ref),
            expand_secret: secret(&csi.node_expand_secret_ref),
            ephemeral: false,
            group,
        }
    }

    /// A volume that a pod has in its own spec.
    pub fn of_pod(pod: &Pod, name: &str, csi: &CSIVolumeSource, group: Option<u32>) -> Self {
        let secret = csi.node_publish_secret_ref.as_ref();
        Self {
            name: name.to_owned(),
            driver: csi.driver.clone(),
            handle: ephemeral_handle(view::uid(pod), name),
            attributes: csi.volume_attributes.clone().unwrap_or_default(),
            fs_type: csi.fs_type.clone().unwrap_or_default(),
            read_only: csi.read_only == Some(true),
            publish_secret: secret.map(|secret| (view::namespace(pod).to_owned(), secret.name.clone())),
            modes: vec!["ReadWriteOnce".to_owned()],
            ephemeral: true,
            group,
            ..Self::default()
        }
    }
}

/// What lies beside a published volume, so that whoever comes after a crash can take it back. The kubelet's names.
#[derive(Debug, Clone, Serialize, Deserialize, PartialEq, Eq)]
struct Record {
    #[serde(rename = "driverName")]
    driver: String,
    #[serde(rename = "volumeHandle")]
    handle: String,
    #[serde(rename = "specVolID")]
    name: String,
    #[serde(rename = "volumeLifecycleMode")]
    life: String,
    /// `true`: it was attached, and counts as in use.
    #[serde(default)]
    attached: bool,
}

const RECORD: &str = "vol_data.json";

/// The node's CSI volumes.
pub struct Csi {
    /// Where everything is.
    pub paths: Paths,
    /// The drivers.
    pub registry: Arc<Registry>,
    api: Arc<dyn CsiApi>,
    node: String,
    /// One at a time for each volume.
    turns: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
    /// (pod UID, volume) that this process has published, and whether the pod's group has still to be applied.
    published: Mutex<BTreeMap<(String, String), bool>>,
    /// Where this process has staged a volume. A driver may refuse to stage it again with another pod's group.
    staged: Mutex<BTreeSet<PathBuf>>,
    /// UIDs of pods with a volume whose driver wants to be asked again.
    again: Mutex<BTreeSet<String>>,
    /// What the node's status says is in use.
    told: tokio::sync::Mutex<Option<BTreeSet<String>>>,
}

impl Csi {
    /// Nothing is published by this process yet.
    pub fn new(paths: Paths, registry: Arc<Registry>, api: Arc<dyn CsiApi>, node: &str) -> Self {
        Self {
            paths,
            registry,
            api,
            node: node.to_owned(),
            turns: Mutex::default(),
            published: Mutex::default(),
            staged: Mutex::default(),
            again: Mutex::default(),
            told: tokio::sync::Mutex::default(),
        }
    }

    /// Whether a pod has a volume that is published again now and then.
    pub fn wants_again(&self, uid: &str) -> bool {
        self.again.lock().contains(uid)
    }

    fn turn(&self, source: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = self.turns.lock();
        // Only those that somebody waits for.
        turns.retain(|_, turn| Arc::strong_count(turn) > 1);
        turns.entry(source.to_owned()).or_default().clone()
    }

    /// Mounts a volume for a pod. Gives its path on the host, and whether the pod's group has still to be given what is
    /// in it.
    pub async fn mount(&self, pods: &dyn PodApi, pod: &Pod, source: &Source) -> Result<(PathBuf, bool), String> {
        let driver = self.registry.driver(&source.driver)?;
        let object = self.api.driver(&source.driver).await.map_err(|error| error.to_string())?;
        let spec = object.map(|CSIDriver { spec, .. }| spec).unwrap_or_default();
        let lives = spec.volume_lifecycle_modes.clone().unwrap_or_else(|| vec!["Persistent".to_owned()]);
        let life = if source.ephemeral { "Ephemeral" } else { "Persistent" };
        if !lives.iter().any(|mode| mode == life) {
            return Err(format!("volume mode {life:?} not supported by driver {} (only supports {lives:?})", source.driver));
        }
        let turn = self.turn(&unique_name(&source.driver, &source.handle));
        let _turn = turn.lock().await;
        let target = self.paths.target(view::uid(pod), &source.name);
        let group = source.group.filter(|_| !source.read_only);
        let by_driver = source.group.filter(|_| driver.can(Type::VolumeMountGroup));
        let policy = spec.fs_group_policy.as_deref().unwrap_or("ReadWriteOnceWithFSType");
        let ours = group.is_some() && by_driver.is_none() && told::group_applies(policy, &source.fs_type, &source.modes);
        let done = (view::uid(pod).to_owned(), source.name.clone());
        if let Some(&group_due) = self.published.lock().get(&done).filter(|_| spec.requires_republish != Some(true)) {
            return Ok((target, group_due));
        }
        let attached = !source.ephemeral && spec.attach_required != Some(false);
        let record = Record {
            driver: source.driver.clone(),
            handle: source.handle.clone(),
            name: source.name.clone(),
            life: life.to_owned(),
            attached,
        };
        save(&target, &record)?;
        let context = if attached { self.attachment(source).await? } else { BTreeMap::new() };
        let capability = capability(&driver, source, by_driver);
        let staging = if driver.can(Type::StageUnstageVolume) && !source.ephemeral {
            let staging = self.paths.staging(&source.driver, &source.handle);
            std::fs::create_dir_all(&staging).map_err(|error| format!("{}: {error}", staging.display()))?;
            let request = NodeStageVolumeRequest {
                volume_id: source.handle.clone(),
                publish_context: context.clone().into_iter().collect(),
                staging_target_path: self.paths.for_driver(&staging),
                volume_capability: Some(capability.clone()),
                secrets: secret(pods, source.stage_secret.as_ref()).await?.into_iter().collect(),
                volume_context: source.attributes.clone().into_iter().collect(),
            };
            if !self.staged.lock().contains(&staging) {
                driver.stage(request).await?;
                self.staged.lock().insert(staging.clone());
            }
            self.paths.for_driver(&staging)
        } else {
            String::new()
        };
        let mut attributes = source.attributes.clone();
        let mut secrets = secret(pods, source.publish_secret.as_ref()).await?;
        attributes.extend(self.about(pods, pod, &spec, source.ephemeral, &mut secrets).await?);
        let request = NodePublishVolumeRequest {
            volume_id: source.handle.clone(),
            publish_context: context.into_iter().collect(),
            staging_target_path: staging,
            target_path: self.paths.for_driver(&target),
            volume_capability: Some(capability),
            readonly: source.read_only,
            secrets: secrets.into_iter().collect(),
            volume_context: attributes.into_iter().collect(),
        };
        driver.publish(request).await?;
        // A volume may grow while it is mounted.
        let grows = driver.can(Type::ExpandVolume) && !source.ephemeral;
        if spec.requires_republish == Some(true) || grows {
            self.again.lock().insert(view::uid(pod).to_owned());
        }
        let group_due = *self.published.lock().entry(done).or_insert(ours);
        Ok((target, group_due))
    }

    /// Notes that the volume's files belong to the pod's group now.
    pub fn group_applied(&self, pod: &Pod, source: &Source) {
        self.published.lock().entry((view::uid(pod).to_owned(), source.name.clone())).and_modify(|due| *due = false);
    }

    /// Lets the driver grow a file system to the size of its volume, where the claim does not have that yet. Whether it
    /// did.
    pub async fn expand(&self, pods: &dyn PodApi, pod: &Pod, source: &Source, claim: &PersistentVolumeClaim, size: &Size) -> Result<bool, String> {
        let driver = self.registry.driver(&source.driver)?;
        let Some(more) = growth(claim, size).filter(|_| driver.can(Type::ExpandVolume) && !source.read_only) else { return Ok(false) };
        let staging = self.paths.staging(&source.driver, &source.handle);
        let staged = driver.can(Type::StageUnstageVolume);
        let request = NodeExpandVolumeRequest {
            volume_id: source.handle.clone(),
            volume_path: self.paths.for_driver(&self.paths.target(view::uid(pod), &source.name)),
            capacity_range: Some(CapacityRange { required_bytes: more, limit_bytes: 0 }),
            staging_target_path: if staged { self.paths.for_driver(&staging) } else { String::new() },
            volume_capability: Some(capability(&driver, source, None)),
            secrets: secret(pods, source.expand_secret.as_ref()).await?.into_iter().collect(),
        };
        if let Err(status) = driver.expand(request).await {
            let message = format!("NodeExpandVolume failed: {}", super::client::text(&status));
            if let Some(patch) = super::objects::resize_failed(claim, status.code(), &message, crate::clock::now()) {
                self.api.patch_claim(claim, patch).await.map_err(|error| format!("{message}; cannot update the claim: {error}"))?;
            }
            // This driver cannot expand a volume that is in use: the pod runs with the old size.
            if status.code() == tonic::Code::FailedPrecondition {
                return Ok(false);
            }
            return Err(message);
        }
        self.api.patch_claim(claim, super::objects::grown(claim, size)).await.map_err(|error| error.to_string())?;
        Ok(true)
    }

    /// What the driver wants to know of the pod.
    async fn about(
        &self,
        pods: &dyn PodApi,
        pod: &Pod,
        spec: &CSIDriverSpec,
        ephemeral: bool,
        secrets: &mut BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, String> {
        let mut about = if spec.pod_info_on_mount == Some(true) { told::pod_info(pod, ephemeral) } else { BTreeMap::new() };
        let mut tokens = BTreeMap::new();
        for wanted in spec.token_requests.iter().flatten() {
            let audience = Some(wanted.audience.as_str()).filter(|audience| !audience.is_empty());
            let seconds = wanted.expiration_seconds.unwrap_or(3600);
            let token = pods.token(pod, audience, seconds).await.map_err(|error| format!("failed to fetch token: {error}"))?;
            tokens.insert(wanted.audience.clone(), token);
        }
        if !tokens.is_empty() {
            let place = if spec.service_account_token_in_secrets == Some(true) { secrets } else { &mut about };
            place.insert(told::TOKENS.to_owned(), told::tokens(&tokens));
        }
        Ok(about)
    }

    /// Waits (by failing) until the volume is attached; what its attacher says of it.
    async fn attachment(&self, source: &Source) -> Result<BTreeMap<String, String>, String> {
        self.tell_in_use().await?;
        let name = attachment_name(&source.handle, &source.driver, &self.node);
        let found = self.api.attachment(&name).await.map_err(|error| format!("volume is not attached yet: {error}"))?;
        let status = found.status.unwrap_or_default();
        if !status.attached {
            let why = status.attach_error.and_then(|error| error.message).unwrap_or_else(|| format!("waiting for {}", source.driver));
            return Err(format!("volume is not attached yet: {why}"));
        }
        Ok(status.attachment_metadata.unwrap_or_default())
    }

    /// Takes back everything that a pod has, this process's or an earlier one's.
    pub async fn unmount_all(&self, uid: &str) -> Result<(), String> {
        let folder = self.paths.of_pod(uid);
        // All at once: a driver that fails or hangs must not keep the other volumes on this node.
        let entries = std::fs::read_dir(&folder).into_iter().flatten().flatten();
        let targets: Vec<PathBuf> = entries.map(|entry| entry.path().join("mount")).collect();
        let outcomes = futures::future::join_all(targets.into_iter().map(|target| self.unmount(uid, target))).await;
        let problems: Vec<String> = outcomes.into_iter().filter_map(Result::err).collect();
        if !problems.is_empty() {
            return Err(problems.join("; "));
        }
        self.again.lock().remove(uid);
        for empty in folder.ancestors().take(3) {
            let _ = std::fs::remove_dir(empty);
        }
        self.tell_in_use().await
    }

    /// The record goes last: while it is there the volume counts as in use, and a retry or the next agent finds it.
    async fn unmount(&self, uid: &str, target: PathBuf) -> Result<(), String> {
        let Some(record) = load(&target)? else {
            // Made and never written about: nothing was published there.
            return remove(&target);
        };
        let turn = self.turn(&unique_name(&record.driver, &record.handle));
        let _turn = turn.lock().await;
        let driver = self.registry.driver(&record.driver)?;
        let failed = |call: &str, error: String| format!("{call} failed for volume {:?}: {error}", record.name);
        self.published.lock().remove(&(uid.to_owned(), record.name.clone()));
        let unpublished = driver.unpublish(record.handle.clone(), self.paths.for_driver(&target)).await;
        unpublished.map_err(|error| failed("NodeUnpublishVolume", error))?;
        // Fails if something is still mounted there.
        gone(&target, std::fs::remove_dir(&target))?;
        self.unstage(&driver, &record).await.map_err(|error| failed("NodeUnstageVolume", error))?;
        remove(&target)?;
        self.tell_in_use().await
    }

    /// Unstages a volume if staging was ever tried and this is its last record.
    async fn unstage(&self, driver: &Driver, record: &Record) -> Result<(), String> {
        let same = |other: &&Record| other.driver == record.driver && other.handle == record.handle;
        let staging = self.paths.staging(&record.driver, &record.handle);
        let tried = driver.can(Type::StageUnstageVolume) && staging.parent().is_some_and(Path::exists);
        if !tried || self.records()?.iter().filter(same).count() > 1 {
            return Ok(());
        }
        self.staged.lock().remove(&staging);
        driver.unstage(record.handle.clone(), self.paths.for_driver(&staging)).await?;
        for path in [Some(staging.as_path()), staging.parent()].into_iter().flatten() {
            let _ = std::fs::remove_dir(path);
        }
        Ok(())
    }

    /// Everything that is published on this node.
    fn records(&self) -> Result<Vec<Record>, String> {
        let mut all = Vec::new();
        for uid in self.paths.pods() {
            for entry in std::fs::read_dir(self.paths.of_pod(&uid)).into_iter().flatten().flatten() {
                all.extend(load(&entry.path().join("mount"))?);
            }
        }
        Ok(all)
    }

    /// Says once, at the start, what is in use: what an earlier agent said may be long over.
    pub async fn start(&self) -> Result<(), String> {
        self.tell(true).await
    }

    async fn tell_in_use(&self) -> Result<(), String> {
        self.tell(false).await
    }

    /// Says in the node's status which attached volumes are in use, if that is news or `anyhow`.
    async fn tell(&self, anyhow: bool) -> Result<(), String> {
        let mut told = self.told.lock().await;
        let all = self.records()?;
        let now: BTreeSet<String> = all.iter().filter(|one| one.attached).map(|one| unique_name(&one.driver, &one.handle)).collect();
        if !anyhow && (told.as_ref() == Some(&now) || (told.is_none() && now.is_empty())) {
            return Ok(());
        }
        let list: Vec<String> = now.iter().cloned().collect();
        self.api.in_use(&list).await.map_err(|error| format!("volumes in use not told: {error}"))?;
        *told = Some(now);
        Ok(())
    }
}

fn capability(driver: &Driver, source: &Source, group: Option<u32>) -> VolumeCapability {
    let mode = told::mode(source.modes.first().map(String::as_str), driver.can(Type::SingleNodeMultiWriter));
    told::capability(mode, &source.fs_type, &source.options, group)
}

/// Bytes of the volume, where its claim's status says that its file system has less. Pure.
fn growth(claim: &PersistentVolumeClaim, size: &Size) -> Option<i64> {
    let status = claim.status.as_ref()?;
    let state = status.allocated_resource_statuses.as_ref().and_then(|states| states.get("storage"));
    // In the other states the next step is the external resizer's. Older resizers write no state.
    if state.is_some_and(|state| state != "NodeResizePending" && state != "NodeResizeInProgress") {
        return None;
    }
    let told = status.capacity.as_ref()?.get("storage")?;
    let (told, size) = (Quantity::lenient(&told.0), Quantity::lenient(&size.0));
    (size > told).then(|| size.units())
}

async fn secret(pods: &dyn PodApi, reference: Option<&(String, String)>) -> Result<BTreeMap<String, String>, String> {
    let Some((namespace, name)) = reference else { return Ok(BTreeMap::new()) };
    let secret = pods.secret(namespace, name).await.map_err(|error| error.to_string())?;
    let data = secret.data.unwrap_or_default().into_iter();
    Ok(data.map(|(key, value)| (key, String::from_utf8_lossy(&value.0).into_owned())).collect())
}

/// Makes the folder of `target` and writes the record into it. The target itself the driver makes.
fn save(target: &Path, record: &Record) -> Result<(), String> {
    let folder = target.parent().unwrap_or(target);
    let problem = |error: std::io::Error| format!("{}: {error}", folder.display());
    std::fs::create_dir_all(folder).map_err(problem)?;
    let text = serde_json::to_string(record).map_err(|error| error.to_string())?;
    let fresh = folder.join(".vol_data");
    std::fs::write(&fresh, text).map_err(problem)?;
    std::fs::rename(&fresh, folder.join(RECORD)).map_err(problem)
}

/// Whether a mount point is in a volume that a driver has published, and so has to unpublish.
pub fn is_published(point: &Path) -> bool {
    point.ancestors().any(|target| target.ends_with("mount") && target.with_file_name(RECORD).exists())
}

fn load(target: &Path) -> Result<Option<Record>, String> {
    let path = target.parent().unwrap_or(target).join(RECORD);
    match std::fs::read_to_string(&path) {
        Ok(text) => serde_json::from_str(&text).map(Some).map_err(|error| format!("{}: {error}", path.display())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("{}: {error}", path.display())),
    }
}

/// Removes what is left of a volume. Only empty directories: what is mounted stays.
fn remove(target: &Path) -> Result<(), String> {
    let folder = target.parent().unwrap_or(target);
    gone(folder, std::fs::remove_dir(target))?;
    gone(folder, std::fs::remove_file(folder.join(RECORD)))?;
    gone(folder, std::fs::remove_file(folder.join(".vol_data")))?;
    gone(folder, std::fs::remove_dir(folder))
}

/// A removal has also succeeded if there was nothing to remove.
fn gone(path: &Path, outcome: std::io::Result<()>) -> Result<(), String> {
    match outcome {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(format!("{}: {error}", path.display())),
        _ => Ok(()),
    }
}
