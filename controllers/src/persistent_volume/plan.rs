//! Decides what is next for a claim, and for a volume. A plan holds at most one write; events come with the write that
//! they are about, or when nothing is to be written.
//!
//! After pkg/controller/volume/persistentvolume of Kubernetes: phases, annotations, reasons and messages are its.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use balsa_api::builtin_storage::is_builtin;
pub use balsa_api::volume_matching::volume_of_claim as volume_name;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimStatus};
use k8s_openapi::api::storage::v1::StorageClass;

use super::initialized::{self, Reports};
use super::{
    BIND_COMPLETED, BOUND_BY_CONTROLLER, DATA_FINALIZER, PROVISIONED_BY, PROVISIONER, SELECTED_NODE, SIZE_BEFORE, annotation,
    matching, provision,
};
use crate::common::{Key, Note, Plan};

/// What waits is looked at again this often, as Kubernetes does.
pub const RESYNC: Duration = Duration::from_secs(15);

/// What one claim needs to be decided.
#[derive(Debug, Clone)]
pub struct ClaimView {
    /// The claim.
    pub claim: Arc<PersistentVolumeClaim>,
    /// The volume that it names.
    pub named: Option<Arc<PersistentVolume>>,
    /// All volumes; needed only while the claim names none.
    pub volumes: Vec<Arc<PersistentVolume>>,
    /// Its class, if there is such a class.
    pub class: Option<Arc<StorageClass>>,
    /// The class of claims that name none.
    pub default_class: Option<String>,
    /// Pods without a node that use the claim.
    pub waiting_pods: Vec<String>,
    /// The node that the scheduler named, if it exists.
    pub node: Option<Arc<Node>>,
    /// Whether the nodes are machines of their own.
    pub has_machines: bool,
}

/// What one volume needs to be decided.
#[derive(Debug, Clone)]
pub struct VolumeView {
    /// The volume.
    pub volume: Arc<PersistentVolume>,
    /// The claim that it names, by name and UID; `None`: there is no such claim any more, looked up live.
    pub claim: Option<Arc<PersistentVolumeClaim>>,
    /// Nodes that hold data of a built-in volume. Looked up live where it matters and the cache shows none.
    pub holders: Vec<String>,
    /// Pods that use the claim of that name: `namespace/name`.
    pub used_by: Vec<String>,
    /// What the nodes report of a built-in volume that is not marked as initialized.
    pub reports: Reports,
}

/// One step.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// A provisioned volume.
    CreateVolume(Box<PersistentVolume>),
    /// All but its status.
    UpdateVolume(Box<PersistentVolume>),
    /// Its status.
    UpdateVolumeStatus(Box<PersistentVolume>),
    /// The object goes: its data is gone.
    DeleteVolume {
        /// Its name.
        name: String,
        /// The precondition.
        uid: String,
    },
    /// All but its status.
    UpdateClaim(Box<PersistentVolumeClaim>),
    /// Its status.
    UpdateClaimStatus(Box<PersistentVolumeClaim>),
    /// The agents of these nodes are told to remove the data.
    AskRemoval {
        /// Name of the directory.
        handle: String,
        /// Who holds it.
        nodes: Vec<String>,
    },
    /// The claim is looked at next.
    LookAtClaim(Key),
    /// Tell a person, about the claim or, in a volume's plan, about the volume.
    Note(Note),
    /// Tell a person, in a volume's plan, about its claim.
    NoteClaim(Note),
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |name: &Option<String>| name.clone().unwrap_or_default();
        match self {
            Self::CreateVolume(volume) => write!(f, "create {}", name(&volume.metadata.name)),
            Self::UpdateVolume(volume) => {
                let reference = volume.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
                let uid = reference.and_then(|reference| reference.uid.as_deref()).filter(|uid| !uid.is_empty());
                match (reference, uid) {
                    (Some(claim), Some(uid)) => write!(f, "volume {} for {} ({uid})", name(&volume.metadata.name), name(&claim.name)),
                    (Some(claim), None) => write!(f, "volume {} reserved for {}", name(&volume.metadata.name), name(&claim.name)),
                    (None, _) => write!(f, "volume {} free", name(&volume.metadata.name)),
                }?;
                let own = volume.metadata.finalizers.iter().flatten().any(|one| one == DATA_FINALIZER);
                if own { write!(f, ", finalizer") } else { Ok(()) }
            }
            Self::UpdateVolumeStatus(volume) => write!(f, "volume {} {}", name(&volume.metadata.name), phase(volume)),
            Self::DeleteVolume { name, .. } => write!(f, "delete {name}"),
            Self::UpdateClaim(claim) => {
                let spec = claim.spec.clone().unwrap_or_default();
                write!(f, "claim {} volume={}", name(&claim.metadata.name), name(&spec.volume_name))?;
                write!(f, " class={}", matching::class_of_claim(claim))?;
                let keys = claim.metadata.annotations.iter().flatten();
                keys.map(|(key, _)| key.rsplit('/').next().unwrap_or(key)).try_for_each(|key| write!(f, " {key}"))
            }
            Self::UpdateClaimStatus(claim) => {
                let status = claim.status.clone().unwrap_or_default();
                write!(f, "claim {} {}", name(&claim.metadata.name), name(&status.phase))?;
                let size = status.capacity.and_then(|capacity| capacity.get("storage").cloned());
                size.map_or(Ok(()), |size| write!(f, " {}", size.0))
            }
            Self::AskRemoval { handle, nodes } => write!(f, "data of {handle} to be removed by {}", nodes.join(", ")),
            Self::LookAtClaim(key) => write!(f, "look at claim {key}"),
            Self::Note(note) => note.fmt(f),
            Self::NoteClaim(note) => write!(f, "claim: {note}"),
        }
    }
}

/// The phase of a volume.
pub fn phase(volume: &PersistentVolume) -> &str {
    volume.status.as_ref().and_then(|status| status.phase.as_deref()).unwrap_or("Pending")
}

/// The phase of a claim.
pub fn claim_phase(claim: &PersistentVolumeClaim) -> &str {
    claim.status.as_ref().and_then(|status| status.phase.as_deref()).unwrap_or("Pending")
}

fn one(action: Action, why: String) -> Plan<Action> {
    Plan { actions: vec![action], reasons: vec![why], ..Plan::default() }
}

/// What is next for a claim.
pub fn plan_claim(seen: &ClaimView) -> Plan<Action> {
    let claim = &*seen.claim;
    let bound = annotation(&claim.metadata, BIND_COMPLETED).is_some();
    match (bound, volume_name(claim)) {
        (true, _) => bound_claim(seen),
        (false, "") => free_claim(seen),
        (false, _) => choosy_claim(seen),
    }
}

/// A claim that takes any volume that suits it.
fn free_claim(seen: &ClaimView) -> Plan<Action> {
    let claim = &*seen.claim;
    let mode = seen.class.as_ref().and_then(|class| class.volume_binding_mode.as_deref());
    let delayed = mode == Some("WaitForFirstConsumer");
    if let Some(volume) = matching::best(claim, &seen.volumes, delayed) {
        return bind(volume, claim);
    }
    if claim.metadata.deletion_timestamp.is_some() {
        return Plan::default();
    }
    if let Some(class) = seen.default_class.as_ref().filter(|_| !matching::names_class(claim)) {
        let mut wanted = claim.clone();
        wanted.spec.get_or_insert_default().storage_class_name = Some(class.clone());
        return one(Action::UpdateClaim(Box::new(wanted)), format!("{class} is the default StorageClass"));
    }
    if let Some(step) = pending(claim) {
        return step;
    }
    let mut plan = if delayed && annotation(&claim.metadata, SELECTED_NODE).is_none() {
        wait_for_consumer(&seen.waiting_pods)
    } else if !matching::class_of_claim(claim).is_empty() {
        provision_claim(seen)
    } else {
        let text = "no persistent volumes available for this claim and no storage class is set";
        one(Action::Note(Note::normal("FailedBinding", text)), text.to_owned())
    };
    plan.requeue_within(RESYNC);
    plan
}

fn wait_for_consumer(pods: &[String]) -> Plan<Action> {
    let note = match pods {
        [] => Note::normal("WaitForFirstConsumer", "waiting for first consumer to be created before binding"),
        [one] => Note::normal("WaitForPodScheduled", format!("waiting for pod {one} to be scheduled")),
        many => Note::normal("WaitForPodScheduled", format!("waiting for pods {} to be scheduled", many.join(","))),
    };
    one(Action::Note(note), "the claim waits for its first consumer".to_owned())
}

fn provision_claim(seen: &ClaimView) -> Plan<Action> {
    let claim = &*seen.claim;
    let failed = |text: String| one(Action::Note(Note::warning("ProvisioningFailed", text.clone())), text);
    let Some(class) = seen.class.as_deref() else {
        return failed(format!("storageclass.storage.k8s.io {:?} not found", matching::class_of_claim(claim)));
    };
    if class.provisioner.starts_with("kubernetes.io/") {
        return failed(in_tree_refusal(&class.provisioner));
    }
    if !is_builtin(&class.provisioner) {
        return ask_provisioner(claim, &class.provisioner);
    }
    if seen.has_machines && class.provisioner == balsa_api::builtin_storage::SHARED {
        return failed("shared volumes are folders of one machine, and this cluster spans machines: use node-local or a CSI driver".to_owned());
    }
    let name = provision::name(claim);
    if seen.volumes.iter().any(|volume| volume.metadata.name.as_deref() == Some(&name)) {
        // It is there already and does not suit: what changed about it, or the claim, a person did.
        return Plan::default();
    }
    match provision::volume(claim, class, seen.node.as_deref()) {
        Ok(volume) => {
            let text = format!("Successfully provisioned volume {name} using {}", class.provisioner);
            let mut plan = one(Action::CreateVolume(Box::new(volume)), "provisioned".to_owned());
            plan.actions.push(Action::Note(Note::normal("ProvisioningSucceeded", text)));
            plan
        }
        Err(problem) => {
            let class = class.metadata.name.as_deref().unwrap_or_default();
            let text = format!("Failed to provision volume with StorageClass {class:?}: {problem}");
            let mut plan = failed(text);
            if annotation(&claim.metadata, SELECTED_NODE).is_some() {
                // The scheduler chooses anew.
                let mut wanted = claim.clone();
                wanted.metadata.annotations.get_or_insert_default().remove(SELECTED_NODE);
                plan.actions.insert(0, Action::UpdateClaim(Box::new(wanted)));
            }
            plan
        }
    }
}

/// Names the CSI driver that replaces an in-tree provisioner. The claim is not handed to that driver: for such a class
/// external-provisioner writes the volume in its in-tree form, which no node can mount.
fn in_tree_refusal(provisioner: &str) -> String {
    let driver = match provisioner {
        "kubernetes.io/aws-ebs" => "ebs.csi.aws.com",
        "kubernetes.io/azure-disk" => "disk.csi.azure.com",
        "kubernetes.io/azure-file" => "file.csi.azure.com",
        "kubernetes.io/cinder" => "cinder.csi.openstack.org",
        "kubernetes.io/gce-pd" => "pd.csi.storage.gke.io",
        "kubernetes.io/portworx-volume" => "pxd.portworx.com",
        "kubernetes.io/vsphere-volume" => "csi.vsphere.vmware.com",
        _ => return format!("no volume plugin matched name: {provisioner}"),
    };
    format!("the in-tree provisioner {provisioner} is not supported: use a StorageClass with the provisioner {driver}")
}

fn ask_provisioner(claim: &PersistentVolumeClaim, provisioner: &str) -> Plan<Action> {
    if PROVISIONER.iter().any(|key| annotation(&claim.metadata, key) != Some(provisioner)) {
        let mut wanted = claim.clone();
        for key in PROVISIONER {
            wanted.metadata.annotations.get_or_insert_default().insert(key.to_owned(), provisioner.to_owned());
        }
        return one(Action::UpdateClaim(Box::new(wanted)), format!("requesting a volume from provisioner {provisioner}"));
    }
    let text = format!(
        "Waiting for a volume to be created either by the external provisioner '{provisioner}' or manually by the system \
         administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered."
    );
    one(Action::Note(Note::normal("ExternalProvisioning", text)), format!("waits for {provisioner}"))
}

/// A claim that names its volume.
fn choosy_claim(seen: &ClaimView) -> Plan<Action> {
    let claim = &*seen.claim;
    let mut plan = match seen.named.as_deref() {
        None => pending(claim).unwrap_or_default(),
        Some(volume) if matching::is_bound_to(volume, claim) => return bind(volume, claim),
        Some(volume) => {
            let name = volume.metadata.name.as_deref().unwrap_or_default();
            let free = volume.spec.as_ref().is_none_or(|spec| spec.claim_ref.is_none());
            let problem = if free { matching::mismatch(volume, claim) } else { None };
            let note = match problem {
                Some(problem) => {
                    Note::warning("VolumeMismatch", format!("Cannot bind to requested volume {name:?}: {problem}"))
                }
                None if free => return bind(volume, claim),
                None => Note::warning("FailedBinding", format!("volume {name:?} already bound to a different claim.")),
            };
            let text = note.message.clone();
            pending(claim).unwrap_or_else(|| one(Action::Note(note), text))
        }
    };
    plan.requeue_within(RESYNC);
    plan
}

/// A claim that was bound.
fn bound_claim(seen: &ClaimView) -> Plan<Action> {
    let claim = &*seen.claim;
    let lost = |reason: &str, text: &str| {
        if claim_phase(claim) == "Lost" {
            return Plan::default();
        }
        let mut plan = claim_status(claim, "Lost", None).unwrap_or_default();
        plan.actions.push(Action::Note(Note::warning(reason, text)));
        plan
    };
    if volume_name(claim).is_empty() {
        return lost("ClaimLost", "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!");
    }
    let Some(volume) = seen.named.as_deref() else {
        return lost("ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!");
    };
    let reference = volume.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
    match reference {
        Some(reference) if reference.uid != claim.metadata.uid => {
            lost("ClaimMisbound", "Two claims are bound to the same volume, this one is bound incorrectly")
        }
        _ => bind(volume, claim),
    }
}

/// The next of the four writes that bind a claim to a volume; nothing when all are done.
fn bind(volume: &PersistentVolume, claim: &PersistentVolumeClaim) -> Plan<Action> {
    let why = || {
        let name = |name: &Option<String>| name.clone().unwrap_or_default();
        format!("binding volume {} to claim {}", name(&volume.metadata.name), name(&claim.metadata.name))
    };
    let reserved = matching::is_bound_to(volume, claim);
    let reference = volume.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
    if !reserved || reference.and_then(|reference| reference.uid.as_ref()) != claim.metadata.uid.as_ref() {
        let mut wanted = volume.clone();
        wanted.spec.get_or_insert_default().claim_ref = Some(super::matching::reference(claim));
        if !reserved {
            let annotations = wanted.metadata.annotations.get_or_insert_default();
            annotations.entry(BOUND_BY_CONTROLLER.to_owned()).or_insert_with(|| "yes".to_owned());
        }
        return one(Action::UpdateVolume(Box::new(wanted)), why());
    }
    if let Some(step) = volume_phase(volume, "Bound", "") {
        return step;
    }
    let named = volume_name(claim) == volume.metadata.name.as_deref().unwrap_or_default();
    if !named || annotation(&claim.metadata, BIND_COMPLETED).is_none() {
        let mut wanted = claim.clone();
        let annotations = wanted.metadata.annotations.get_or_insert_default();
        annotations.insert(BIND_COMPLETED.to_owned(), "yes".to_owned());
        if !named {
            annotations.entry(BOUND_BY_CONTROLLER.to_owned()).or_insert_with(|| "yes".to_owned());
            wanted.spec.get_or_insert_default().volume_name.clone_from(&volume.metadata.name);
        }
        return one(Action::UpdateClaim(Box::new(wanted)), why());
    }
    claim_status(claim, "Bound", Some(volume)).unwrap_or_default()
}

/// A volume's phase, if it is another one now.
fn volume_phase(volume: &PersistentVolume, wanted: &str, message: &str) -> Option<Plan<Action>> {
    if phase(volume) == wanted {
        return None;
    }
    let mut next = volume.clone();
    let status = next.status.get_or_insert_default();
    status.phase = Some(wanted.to_owned());
    status.message = Some(message.to_owned()).filter(|message| !message.is_empty());
    Some(one(Action::UpdateVolumeStatus(Box::new(next)), format!("volume phase is {wanted}")))
}

fn pending(claim: &PersistentVolumeClaim) -> Option<Plan<Action>> {
    claim_status(claim, "Pending", None)
}

/// A claim's status, if it has to change. Its size follows the volume's only when it is being bound: later the file
/// system may be smaller than the device for a while.
fn claim_status(claim: &PersistentVolumeClaim, phase: &str, volume: Option<&PersistentVolume>) -> Option<Plan<Action>> {
    let before = claim.status.clone().unwrap_or_default();
    let mut status = before.clone();
    status.phase = Some(phase.to_owned());
    match volume {
        None => {
            status.access_modes = None;
            status.capacity = None;
            status.current_volume_attributes_class_name = None;
        }
        Some(volume) => {
            let spec = volume.spec.clone().unwrap_or_default();
            status.access_modes = spec.access_modes;
            if before.phase.as_deref() != Some(phase) {
                status.capacity = spec.capacity;
                if let Some(size) = annotation(&volume.metadata, SIZE_BEFORE) {
                    let size = k8s_openapi::apimachinery::pkg::api::resource::Quantity(size.to_owned());
                    status.capacity = Some(BTreeMap::from([("storage".to_owned(), size)]));
                }
                if claim_phase(claim) == "Pending" {
                    status.current_volume_attributes_class_name = spec.volume_attributes_class_name;
                }
            }
        }
    }
    let same = |a: &PersistentVolumeClaimStatus, b: &PersistentVolumeClaimStatus| {
        let phase = |status: &PersistentVolumeClaimStatus| status.phase.clone().unwrap_or_else(|| "Pending".to_owned());
        phase(a) == phase(b) && PersistentVolumeClaimStatus { phase: None, ..a.clone() } == PersistentVolumeClaimStatus { phase: None, ..b.clone() }
    };
    if same(&before, &status) {
        return None;
    }
    let mut next = claim.clone();
    next.status = Some(status);
    Some(one(Action::UpdateClaimStatus(Box::new(next)), format!("claim phase is {phase}")))
}

/// What is next for a volume.
pub fn plan_volume(seen: &VolumeView) -> Plan<Action> {
    let volume = &*seen.volume;
    if let Some(step) = finalizer(volume) {
        return step;
    }
    if let Some(next) = initialized::marked(volume, seen.reports) {
        return one(Action::UpdateVolume(Box::new(next)), "recording whether the volume has had a directory".to_owned());
    }
    let reference = volume.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
    let Some(reference) = reference.filter(|reference| reference.uid.as_ref().is_some_and(|uid| !uid.is_empty())) else {
        if volume.metadata.deletion_timestamp.is_some() && goes_with_data(volume) {
            return delete(seen);
        }
        return volume_phase(volume, "Available", "").unwrap_or_default();
    };
    let Some(claim) = seen.claim.as_deref() else { return release(seen) };
    let name = volume.metadata.name.as_deref().unwrap_or_default();
    match volume_name(claim) {
        "" if matching::modes_differ(claim, volume) => incompatible_modes(name, claim),
        "" => {
            let key = Key::new(reference.namespace.as_deref().unwrap_or_default(), reference.name.as_deref().unwrap_or_default());
            one(Action::LookAtClaim(key), "its claim does not name it yet".to_owned())
        }
        named if named == name => volume_phase(volume, "Bound", "").unwrap_or_default(),
        // The claim was given another volume.
        _ if annotation(&volume.metadata, PROVISIONED_BY).is_some() && policy(volume) == "Delete" => release(seen),
        _ => unbind(volume),
    }
}

fn policy(volume: &PersistentVolume) -> &str {
    volume.spec.as_ref().and_then(|spec| spec.persistent_volume_reclaim_policy.as_deref()).unwrap_or("Retain")
}

fn is_ours(volume: &PersistentVolume) -> bool {
    annotation(&volume.metadata, PROVISIONED_BY).is_some_and(is_builtin)
}

fn has_finalizer(volume: &PersistentVolume) -> bool {
    volume.metadata.finalizers.iter().flatten().any(|one| one == DATA_FINALIZER)
}

/// Whether the data of a volume that we made is to go with it.
fn goes_with_data(volume: &PersistentVolume) -> bool {
    is_ours(volume) && policy(volume) == "Delete"
}

/// The finalizer of volumes that we made is there while their data is to go with them.
fn finalizer(volume: &PersistentVolume) -> Option<Plan<Action>> {
    let wanted = goes_with_data(volume);
    let mut next = volume.clone();
    let finalizers = next.metadata.finalizers.get_or_insert_default();
    match (wanted, has_finalizer(volume)) {
        // Once it is going the data may be gone too.
        (true, false) if volume.metadata.deletion_timestamp.is_none() && !matches!(phase(volume), "Released" | "Failed") => {
            finalizers.push(DATA_FINALIZER.to_owned());
        }
        (false, true) => finalizers.retain(|one| one != DATA_FINALIZER),
        _ => return None,
    }
    Some(one(Action::UpdateVolume(Box::new(next)), format!("its reclaim policy is {}", policy(volume))))
}

fn incompatible_modes(volume: &str, claim: &PersistentVolumeClaim) -> Plan<Action> {
    let name = claim.metadata.name.as_deref().unwrap_or_default();
    let about = |text: String| Note::warning("VolumeMismatch", text);
    let one_way = format!("Cannot bind PersistentVolume to requested PersistentVolumeClaim {name:?} due to incompatible volumeMode.");
    let other = format!("Cannot bind PersistentVolume {volume:?} to requested PersistentVolumeClaim due to incompatible volumeMode.");
    let mut plan = one(Action::Note(about(one_way)), "incompatible volumeMode".to_owned());
    plan.actions.push(Action::NoteClaim(about(other)));
    plan.requeue_within(RESYNC);
    plan
}

/// Takes back a binding whose claim went elsewhere. What a user reserved stays reserved.
fn unbind(volume: &PersistentVolume) -> Plan<Action> {
    let mut next = volume.clone();
    let spec = next.spec.get_or_insert_default();
    let annotations = next.metadata.annotations.get_or_insert_default();
    if annotations.remove(BOUND_BY_CONTROLLER).is_some() {
        spec.claim_ref = None;
    } else if let Some(reference) = &mut spec.claim_ref {
        reference.uid = None;
    }
    one(Action::UpdateVolume(Box::new(next)), "its claim is bound to another volume".to_owned())
}

/// The claim is gone: what the volume's policy says.
fn release(seen: &VolumeView) -> Plan<Action> {
    let volume = &*seen.volume;
    if !matches!(phase(volume), "Released" | "Failed")
        && let Some(step) = volume_phase(volume, "Released", "")
    {
        return step;
    }
    match policy(volume) {
        "Retain" => Plan::default(),
        "Recycle" if !seen.used_by.is_empty() => {
            let text = format!("Volume is used by pods: {}", seen.used_by.join(","));
            let mut plan = one(Action::Note(Note::normal("VolumeFailedRecycle", text.clone())), text);
            plan.requeue_within(RESYNC);
            plan
        }
        "Recycle" => failed(volume, "VolumeFailedRecycle", "No recycler plugin found for the volume!"),
        "Delete" => delete(seen),
        _ => failed(volume, "VolumeUnknownReclaimPolicy", "Volume has unrecognized PersistentVolumeReclaimPolicy"),
    }
}

fn failed(volume: &PersistentVolume, reason: &str, text: &str) -> Plan<Action> {
    let Some(mut plan) = volume_phase(volume, "Failed", text) else { return Plan::default() };
    plan.actions.push(Action::Note(Note::warning(reason, text)));
    plan
}

/// First the data, then the finalizer, then the object.
fn delete(seen: &VolumeView) -> Plan<Action> {
    let volume = &*seen.volume;
    let name = volume.metadata.name.clone().unwrap_or_default();
    let csi = volume.spec.as_ref().and_then(|spec| spec.csi.as_ref());
    match annotation(&volume.metadata, PROVISIONED_BY).filter(|by| !by.is_empty()) {
        Some(by) if is_builtin(by) => {}
        Some(by) if by.starts_with("kubernetes.io/") => {
            return failed(volume, "VolumeFailedDelete", &format!("no deletable volume plugin matched name: {by}"));
        }
        // Somebody else's.
        Some(_) => return Plan::default(),
        None if csi.is_some() => return Plan::default(),
        None => {
            let text = format!("error getting deleter volume plugin for volume {name:?}: no deletable volume plugin matched");
            return failed(volume, "VolumeFailedDelete", &text);
        }
    }
    if !seen.holders.is_empty() {
        let handle = csi.map(|csi| csi.volume_handle.clone()).unwrap_or_default();
        let mut plan =
            one(Action::AskRemoval { handle, nodes: seen.holders.clone() }, format!("deleting the volume's data on {}", seen.holders.join(", ")));
        plan.requeue_within(RESYNC);
        return plan;
    }
    if has_finalizer(volume) {
        let mut next = volume.clone();
        next.metadata.finalizers.get_or_insert_default().retain(|one| one != DATA_FINALIZER);
        return one(Action::UpdateVolume(Box::new(next)), "the volume's data was deleted".to_owned());
    }
    if volume.metadata.deletion_timestamp.is_some() {
        return Plan::default();
    }
    let uid = volume.metadata.uid.clone().unwrap_or_default();
    one(Action::DeleteVolume { name, uid }, "the volume's data was deleted".to_owned())
}
