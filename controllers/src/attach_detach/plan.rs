//! Decides what is attached to one node, and what no longer.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{AttachedVolume, PersistentVolume, Pod};
use k8s_openapi::api::storage::v1::{VolumeAttachment, VolumeAttachmentSource, VolumeAttachmentSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::common::{Note, Plan, pods};

/// How long a node that is not ready may keep a volume that no pod needs.
pub const PATIENCE: Duration = Duration::from_secs(360);

/// How soon a node is looked at again while it waits for something that causes no change of its own objects.
pub const RECHECK: Duration = Duration::from_secs(5);

/// A volume that a pod of the node needs.
#[derive(Debug, Clone)]
pub struct Wanted {
    /// The volume, with a CSI source.
    pub volume: Arc<PersistentVolume>,
    /// Who needs it.
    pub pods: Vec<Arc<Pod>>,
    /// Name that its attachment to this node has.
    pub attachment: String,
    /// Other nodes that have it or are about to, and names of pods there: (namespace, name).
    pub elsewhere: Vec<(String, Vec<(String, String)>)>,
}

/// One of our attachments to the node.
#[derive(Debug, Clone)]
pub struct Present {
    /// The object.
    pub object: Arc<VolumeAttachment>,
    /// The name of its volume on the node, where the volume still exists.
    pub unique_name: Option<String>,
    /// For how long no pod has needed it.
    pub unneeded_for: Duration,
}

/// What there is of one node.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// Its name.
    pub node: String,
    /// There is such a node.
    pub exists: bool,
    /// It is ready.
    pub ready: bool,
    /// It is marked as out of service.
    pub out_of_service: bool,
    /// `status.volumesInUse`
    pub in_use: BTreeSet<String>,
    /// `status.volumesAttached`
    pub told: Vec<AttachedVolume>,
    /// By name of the volume.
    pub wanted: BTreeMap<String, Wanted>,
    /// Our attachments to it.
    pub present: Vec<Present>,
}

/// One step.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Ask for an attachment.
    Attach(Box<VolumeAttachment>),
    /// What the node's status says is attached. Comes before what is detached.
    Tell(Vec<AttachedVolume>),
    /// Take an attachment back.
    Detach {
        /// Its name.
        name: String,
        /// The precondition.
        uid: String,
        /// The volume's name on the node: not as long as the node, asked live, uses it or is told that it may. `None`: the
        /// node is not asked.
        mounted_as: Option<String>,
    },
    /// Tell a person, about a pod: namespace and name.
    Note {
        /// Namespace and name of the pod.
        pod: (String, String),
        /// What.
        note: Note,
    },
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Attach(object) => {
                let volume = object.spec.source.persistent_volume_name.as_deref().unwrap_or_default();
                write!(f, "attach {volume} to {} by {}", object.spec.node_name, object.spec.attacher)
            }
            Self::Tell(list) => write!(f, "attached: [{}]", list.iter().map(|one| one.name.as_str()).collect::<Vec<_>>().join(", ")),
            Self::Detach { name, .. } => write!(f, "detach {name}"),
            Self::Note { pod, note } => write!(f, "pod {}: {note}", pod.1),
        }
    }
}

/// The name of a volume on a node, as `status.volumesInUse` and `status.volumesAttached` have it.
pub fn unique_name(driver: &str, handle: &str) -> String {
    format!("kubernetes.io/csi/{driver}^{handle}")
}

/// Whether several nodes may have the volume.
pub fn is_shared(volume: &PersistentVolume) -> bool {
    let modes = volume.spec.as_ref().and_then(|spec| spec.access_modes.as_ref());
    modes.is_none_or(Vec::is_empty) || modes.into_iter().flatten().any(|mode| mode == "ReadOnlyMany" || mode == "ReadWriteMany")
}

fn of_pod(pod: &Pod) -> (String, String) {
    (pod.metadata.namespace.clone().unwrap_or_default(), pods::name(pod).to_owned())
}

fn is_attached(present: &Present) -> bool {
    present.object.status.as_ref().is_some_and(|status| status.attached)
}

/// What is to be done for the node.
pub fn plan(seen: &Observed) -> Plan<Action> {
    let mut plan = Plan::default();
    let mut detach = Vec::new();
    let mut told: Vec<AttachedVolume> = Vec::new();
    let mut news: Vec<Action> = Vec::new();
    for present in &seen.present {
        let name = present.object.metadata.name.clone().unwrap_or_default();
        let wanted = seen.wanted.values().find(|wanted| wanted.attachment == name);
        let going = present.object.metadata.deletion_timestamp.is_some();
        if wanted.is_none() && !going && may_detach(seen, present, &mut plan) {
            let uid = present.object.metadata.uid.clone().unwrap_or_default();
            let mounted_as = present.unique_name.clone().filter(|_| !is_forced(seen, present));
            detach.push(Action::Detach { name, uid, mounted_as });
            continue;
        }
        if is_attached(present) && !going && let Some(unique) = &present.unique_name {
            if let Some(wanted) = wanted && !seen.told.iter().any(|one| one.name == *unique) {
                let text = format!("AttachVolume.Attach succeeded for volume {:?} ", volume_name(wanted));
                let note = |pod: &Arc<Pod>| Action::Note { pod: of_pod(pod), note: Note::normal("SuccessfulAttachVolume", &*text) };
                news.extend(wanted.pods.iter().map(note));
            }
            told.push(AttachedVolume { device_path: String::new(), name: unique.clone() });
        }
        let error = present.object.status.as_ref().and_then(|status| status.attach_error.as_ref());
        if let (Some(wanted), Some(error), false) = (wanted, error, is_attached(present)) {
            let problem = error.message.as_deref().unwrap_or("unknown error");
            let text = format!("AttachVolume.Attach failed for volume {:?} : {problem}", volume_name(wanted));
            let note = |pod: &Arc<Pod>| Action::Note { pod: of_pod(pod), note: Note::warning("FailedAttachVolume", &*text) };
            news.extend(wanted.pods.iter().map(note));
        }
    }
    told.sort_by(|a, b| a.name.cmp(&b.name));
    let same = |a: &[AttachedVolume], b: &[AttachedVolume]| {
        a.iter().map(|one| &one.name).collect::<BTreeSet<_>>() == b.iter().map(|one| &one.name).collect::<BTreeSet<_>>()
    };
    if seen.exists && !same(&told, &seen.told) {
        plan.actions.push(Action::Tell(told));
    }
    plan.actions.append(&mut detach);
    for wanted in seen.wanted.values() {
        let there = |present: &Present| present.object.metadata.name.as_deref() == Some(&wanted.attachment);
        if seen.exists && !seen.present.iter().any(there) {
            attach(seen, wanted, &mut plan);
        }
    }
    plan.actions.append(&mut news);
    plan
}

fn volume_name(wanted: &Wanted) -> &str {
    wanted.volume.metadata.name.as_deref().unwrap_or_default()
}

/// Whether the node is not waited for.
fn is_forced(seen: &Observed, present: &Present) -> bool {
    !seen.exists || seen.out_of_service || (!seen.ready && present.unneeded_for >= PATIENCE)
}

/// Nobody needs it; whether the node has let it go too.
fn may_detach(seen: &Observed, present: &Present, plan: &mut Plan<Action>) -> bool {
    let unmounted = present.unique_name.as_ref().is_none_or(|name| !seen.in_use.contains(name));
    if unmounted || is_forced(seen, present) {
        return true;
    }
    if !seen.ready {
        plan.requeue_within(PATIENCE.saturating_sub(present.unneeded_for));
    }
    false
}

fn attach(seen: &Observed, wanted: &Wanted, plan: &mut Plan<Action>) {
    if !is_shared(&wanted.volume) && !wanted.elsewhere.is_empty() {
        for pod in &wanted.pods {
            plan.actions.push(Action::Note { pod: of_pod(pod), note: Note::warning("FailedAttachVolume", multi_attach(wanted, pod)) });
        }
        plan.reasons.push(format!("{} is attached to another node", volume_name(wanted)));
        // Nothing about this node changes when the other one lets the volume go.
        plan.requeue_within(RECHECK);
        return;
    }
    let Some(csi) = wanted.volume.spec.as_ref().and_then(|spec| spec.csi.as_ref()) else { return };
    plan.reasons.push(format!("a pod on {} needs {}", seen.node, volume_name(wanted)));
    plan.actions.push(Action::Attach(Box::new(VolumeAttachment {
        metadata: ObjectMeta { name: Some(wanted.attachment.clone()), ..ObjectMeta::default() },
        spec: VolumeAttachmentSpec {
            attacher: csi.driver.clone(),
            node_name: seen.node.clone(),
            source: VolumeAttachmentSource {
                persistent_volume_name: wanted.volume.metadata.name.clone(),
                ..VolumeAttachmentSource::default()
            },
        },
        status: None,
    })));
}

/// Who has it. Names of pods in other namespaces are nobody's business.
fn multi_attach(wanted: &Wanted, pod: &Pod) -> String {
    let all = wanted.elsewhere.iter().flat_map(|(_, pods)| pods);
    let (own, others): (Vec<_>, Vec<_>) = all.partition(|(namespace, _)| Some(namespace) == pod.metadata.namespace.as_ref());
    let names = own.iter().map(|(_, name)| name.as_str()).collect::<Vec<_>>().join(", ");
    let who = match (own.len(), others.len()) {
        (0, 0) => "Volume is already exclusively attached to one node and can't be attached to another".to_owned(),
        (0, others) => format!("Volume is already used by {others} pod(s) in different namespaces"),
        (_, 0) => format!("Volume is already used by pod(s) {names}"),
        (_, others) => format!("Volume is already used by pod(s) {names} and {others} pod(s) in different namespaces"),
    };
    format!("Multi-Attach error for volume {:?} {who}", volume_name(wanted))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cluster_tests::typed;
    use crate::testing::pod;

    fn volume(modes: &[&str]) -> Arc<PersistentVolume> {
        Arc::new(typed(json!({"metadata": {"name": "v"}, "spec": {"accessModes": modes, "csi": {"driver": "d", "volumeHandle": "h"}}})))
    }

    fn wanted(modes: &[&str]) -> Wanted {
        Wanted { volume: volume(modes), pods: vec![pod("p").on("n").arc()], attachment: "csi-1".to_owned(), elsewhere: Vec::new() }
    }

    fn present(attached: bool) -> Present {
        let object = json!({"metadata": {"name": "csi-1", "uid": "u"}, "status": {"attached": attached},
            "spec": {"attacher": "d", "nodeName": "n", "source": {"persistentVolumeName": "v"}}});
        Present { object: Arc::new(typed(object)), unique_name: Some(unique_name("d", "h")), unneeded_for: Duration::ZERO }
    }

    fn shown(seen: &Observed) -> Vec<String> {
        plan(seen).actions.iter().map(ToString::to_string).collect()
    }

    fn node() -> Observed {
        Observed { node: "n".to_owned(), exists: true, ready: true, ..Observed::default() }
    }

    #[test]
    fn a_volume_comes_and_goes() {
        let mut seen = node();
        seen.wanted.insert("v".to_owned(), wanted(&["ReadWriteOnce"]));
        assert_eq!(shown(&seen), ["attach v to n by d"]);
        seen.present = vec![present(false)];
        assert!(shown(&seen).is_empty());
        seen.present = vec![present(true)];
        let succeeded = "pod p: event Normal SuccessfulAttachVolume: AttachVolume.Attach succeeded for volume \"v\" ";
        assert_eq!(shown(&seen), ["attached: [kubernetes.io/csi/d^h]", succeeded]);
        seen.told = vec![AttachedVolume { device_path: String::new(), name: unique_name("d", "h") }];
        seen.in_use.insert(unique_name("d", "h"));
        assert!(shown(&seen).is_empty());
        seen.wanted.clear();
        assert!(shown(&seen).is_empty(), "still mounted");
        seen.in_use.clear();
        assert_eq!(shown(&seen), ["attached: []", "detach csi-1"]);
    }

    #[test]
    fn a_lost_node_is_waited_for() {
        let mut seen = Observed { ready: false, ..node() };
        seen.in_use.insert(unique_name("d", "h"));
        seen.present = vec![present(true)];
        seen.told = vec![AttachedVolume { device_path: String::new(), name: unique_name("d", "h") }];
        assert_eq!(plan(&seen).requeue_after, Some(PATIENCE));
        seen.present[0].unneeded_for = PATIENCE;
        assert_eq!(shown(&seen), ["attached: []", "detach csi-1"]);
        seen.present[0].unneeded_for = Duration::ZERO;
        seen.out_of_service = true;
        assert_eq!(shown(&seen), ["attached: []", "detach csi-1"]);
        seen.exists = false;
        assert_eq!(shown(&seen), ["detach csi-1"]);
    }

    #[test]
    fn one_node_at_a_time() {
        let mut seen = node();
        let mut first = wanted(&["ReadWriteOnce"]);
        let pods = vec![("default".to_owned(), "q".to_owned()), ("other".to_owned(), "r".to_owned())];
        first.elsewhere = vec![("m".to_owned(), pods)];
        seen.wanted.insert("v".to_owned(), first);
        let text = "Volume is already used by pod(s) q and 1 pod(s) in different namespaces";
        assert_eq!(shown(&seen), [format!("pod p: event Warning FailedAttachVolume: Multi-Attach error for volume \"v\" {text}")]);
        assert_eq!(plan(&seen).requeue_after, Some(RECHECK));
        let mut shared = wanted(&["ReadWriteOnce", "ReadOnlyMany"]);
        shared.elsewhere = vec![("m".to_owned(), Vec::new())];
        seen.wanted.insert("v".to_owned(), shared);
        assert_eq!(plan(&seen).requeue_after, None);
        assert_eq!(shown(&seen), ["attach v to n by d"]);
    }
}
