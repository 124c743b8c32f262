//! Claims and volumes against an apiserver in memory; the test plays scheduler, node agents and a CSI driver.

use balsa_api::builtin_storage::{HELD, REMOVE};
use balsa_client::{ApiError, Cause, DeleteOptions, Patch};
use balsa_client_fake::FakeApi;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::{CSINode, StorageClass, VolumeAttachment};
use serde_json::{Value, json};

use crate::cluster_tests::{Leading, api_with_namespace, node, reasons, typed};
use crate::persistent_volume::SELECTED_NODE;
use crate::persistent_volume::plan::{claim_phase, phase, volume_name};

pub fn class(name: &str, by: &str, mode: &str) -> StorageClass {
    typed(json!({"metadata": {"name": name}, "provisioner": by, "reclaimPolicy": "Delete", "volumeBindingMode": mode, "allowVolumeExpansion": true}))
}

pub fn claim(name: &str, class: &str) -> PersistentVolumeClaim {
    typed(json!({"metadata": {"name": name, "namespace": "default", "finalizers": ["kubernetes.io/pvc-protection"]},
        "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": class, "resources": {"requests": {"storage": "1Gi"}}},
        "status": {"phase": "Pending"}}))
}

fn pod(name: &str, node: &str, volume: Value) -> Pod {
    typed(json!({"metadata": {"name": name, "namespace": "default"}, "status": {"phase": "Pending"},
        "spec": {"nodeName": node, "containers": [{"name": "main"}], "volumes": [volume]}}))
}

pub fn mounts(claim: &str) -> Value {
    json!({"name": "data", "persistentVolumeClaim": {"claimName": claim}})
}

fn bound(api: &FakeApi, name: &str) -> Option<PersistentVolume> {
    let claim = api.get::<PersistentVolumeClaim>("default", name).filter(|claim| claim_phase(claim) == "Bound")?;
    api.get("", volume_name(&claim)).filter(|volume| phase(volume) == "Bound")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_local_volume_lives_as_long_as_its_claim() {
    let api = api_with_namespace().await;
    let mut n1 = node("n1");
    n1.metadata.labels = Some([("kubernetes.io/hostname".to_owned(), "n1".to_owned())].into());
    api.put(&n1);
    api.put(&class("local", "node-local.balsa.io", "WaitForFirstConsumer"));
    api.put::<CSINode>(&typed(json!({"metadata": {"name": "n1"}, "spec": {"drivers": []}})));
    let first = Leading::start(&api, "1h");
    api.put(&claim("data", "local"));
    api.until("it waits for its consumer", |api| reasons(api).contains("WaitForFirstConsumer").then_some(())).await;
    api.fail("CREATE persistentvolumes", 1, ApiError::unavailable("busy"));
    api.fail("UPDATE persistentvolumeclaims", 1, ApiError::unavailable("busy"));
    let client = api.client("kube-scheduler");
    let selected = json!({"metadata": {"annotations": {SELECTED_NODE: "n1"}}});
    client.patch::<PersistentVolumeClaim>("default", "data", "", Patch::Merge(selected), &Cause::new("test")).await.unwrap();
    let volume = api.until("it is provisioned and bound", |api| bound(api, "data")).await;
    let name = volume.metadata.name.clone().unwrap();
    assert!(name.starts_with("pvc-"));
    assert_eq!(volume.spec.as_ref().unwrap().csi.as_ref().unwrap().volume_handle, name);
    first.end().await;
    // A pod mounts it, and its node says what it holds.
    let second = Leading::start(&api, "1h");
    api.put(&pod("web", "n1", mounts("data")));
    let held = json!({"metadata": {"annotations": {HELD: name}}});
    client.patch::<CSINode>("", "n1", "", Patch::Merge(held), &Cause::new("test")).await.unwrap();
    client.delete::<PersistentVolumeClaim>("default", "data", DeleteOptions::default(), &Cause::new("test")).await.unwrap();
    api.until("the claim is kept for the pod", |api| {
        api.get::<PersistentVolumeClaim>("default", "data").filter(|claim| claim.metadata.deletion_timestamp.is_some())
    })
    .await;
    assert!(bound(&api, "data").is_some());
    api.remove::<Pod>("default", "web");
    api.until("the node is asked to remove the data", |api| {
        let node: CSINode = api.get("", "n1")?;
        (node.metadata.annotations?.get(REMOVE)? == &name).then_some(())
    })
    .await;
    assert!(api.get::<PersistentVolumeClaim>("default", "data").is_none());
    assert_eq!(phase(&api.get::<PersistentVolume>("", &name).unwrap()), "Released", "the object stays as long as its data");
    let clean = json!({"metadata": {"annotations": {HELD: ""}}});
    client.patch::<CSINode>("", "n1", "", Patch::Merge(clean), &Cause::new("test")).await.unwrap();
    api.until("the volume is gone", |api| api.list::<PersistentVolume>().is_empty().then_some(())).await;
    assert!(reasons(&api).contains("ProvisioningSucceeded"));
    second.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_static_volume_and_a_claim_that_grows() {
    let api = api_with_namespace().await;
    api.put(&class("shared", "shared.balsa.io", "Immediate"));
    let leading = Leading::start(&api, "1h");
    api.put(&claim("plain", ""));
    api.until("nothing suits it", |api| reasons(api).contains("FailedBinding").then_some(())).await;
    api.put::<PersistentVolume>(&typed(json!({"metadata": {"name": "disk"}, "spec": {"accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "2Gi"}, "hostPath": {"path": "/x"}, "persistentVolumeReclaimPolicy": "Retain"}})));
    let volume = api.until("the new volume suits it", |api| bound(api, "plain")).await;
    assert_eq!(volume.metadata.finalizers.unwrap(), ["kubernetes.io/pv-protection"]);
    api.put(&claim("grows", "shared"));
    api.until("it is provisioned at once", |api| bound(api, "grows")).await;
    let client = api.client("kubectl");
    let more = json!({"spec": {"resources": {"requests": {"storage": "5Gi"}}}});
    client.patch::<PersistentVolumeClaim>("default", "grows", "", Patch::Merge(more), &Cause::new("test")).await.unwrap();
    api.until("it holds more", |api| {
        let claim: PersistentVolumeClaim = api.get("default", "grows")?;
        (claim.status?.capacity?.get("storage")?.0 == "5Gi").then_some(())
    })
    .await;
    // Nobody ever mounted it: there is no data to wait for.
    client.delete::<PersistentVolumeClaim>("default", "grows", DeleteOptions::default(), &Cause::new("test")).await.unwrap();
    client.delete::<PersistentVolumeClaim>("default", "plain", DeleteOptions::default(), &Cause::new("test")).await.unwrap();
    api.until("the provisioned one is gone, the other kept", |api| {
        let left: Vec<PersistentVolume> = api.list();
        let kept = left.len() == 1 && left[0].metadata.name.as_deref() == Some("disk") && phase(&left[0]) == "Released";
        (kept && api.list::<PersistentVolumeClaim>().is_empty()).then_some(())
    })
    .await;
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ephemeral_volume_goes_with_its_pod() {
    let api = api_with_namespace().await;
    api.put(&class("shared", "shared.balsa.io", "Immediate"));
    let leading = Leading::start(&api, "1h");
    let template = json!({"spec": claim("", "shared").spec});
    let mut made = api.put(&pod("web", "", json!({"name": "scratch", "ephemeral": {"volumeClaimTemplate": template}})));
    api.until("its claim is made and bound", |api| bound(api, "web-scratch")).await;
    made.spec.get_or_insert_default().node_name = Some("n1".to_owned());
    api.put(&made);
    api.remove::<Pod>("default", "web");
    api.until("all of it is gone", |api| {
        (api.list::<PersistentVolumeClaim>().is_empty() && api.list::<PersistentVolume>().is_empty()).then_some(())
    })
    .await;
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_volume_is_attached_while_a_pod_needs_it() {
    let api = api_with_namespace().await;
    api.put(&node("n1"));
    api.put(&node("n2"));
    let leading = Leading::start(&api, "1h");
    api.put::<PersistentVolume>(&typed(json!({"metadata": {"name": "disk"}, "spec": {"accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "2Gi"}, "csi": {"driver": "d.example.com", "volumeHandle": "h"}, "persistentVolumeReclaimPolicy": "Retain"}})));
    api.put(&claim("data", ""));
    api.until("it is bound", |api| bound(api, "data")).await;
    api.put(&pod("one", "n1", mounts("data")));
    let mut attachment = api.until("n1 is to have it", |api| api.list::<VolumeAttachment>().pop()).await;
    assert_eq!((attachment.spec.node_name.as_str(), attachment.spec.attacher.as_str()), ("n1", "d.example.com"));
    attachment.status = typed(json!({"attached": true}));
    api.put(&attachment);
    api.until("its node says so, and the pod", |api| {
        let attached = api.get::<Node>("", "n1")?.status?.volumes_attached?;
        (attached.first()?.name == "kubernetes.io/csi/d.example.com^h" && reasons(api).contains("SuccessfulAttachVolume")).then_some(())
    })
    .await;
    api.put(&pod("two", "n2", mounts("data")));
    api.until("the other node has to wait", |api| reasons(api).contains("FailedAttachVolume").then_some(())).await;
    api.remove::<Pod>("default", "one");
    api.until("n2 gets it once n1 has let it go", |api| {
        let all: Vec<VolumeAttachment> = api.list();
        (all.len() == 1 && all[0].spec.node_name == "n2").then_some(())
    })
    .await;
    leading.end().await;
}

/// A volume that a driver has attached to `n1` for pod `one`, which nobody knows yet.
async fn asked(api: &FakeApi) -> VolumeAttachment {
    api.put::<PersistentVolume>(&typed(json!({"metadata": {"name": "disk"}, "spec": {"accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "2Gi"}, "csi": {"driver": "d.example.com", "volumeHandle": "h"}, "persistentVolumeReclaimPolicy": "Retain"}})));
    api.put(&claim("data", ""));
    api.until("it is bound", |api| bound(api, "data")).await;
    api.put(&pod("one", "n1", mounts("data")));
    // With its range, no other controller changes it. A write that names its version would fail while the nodes are held.
    api.put(&Node { spec: typed(json!({"podCIDR": "10.244.0.0/24", "podCIDRs": ["10.244.0.0/24"]})), ..node("n1") });
    let mut attachment = api.until("a node that comes late gets it too", |api| api.list::<VolumeAttachment>().pop()).await;
    attachment.status = typed(json!({"attached": true}));
    attachment
}

fn told(api: &FakeApi) -> Option<String> {
    Some(api.get::<Node>("", "n1")?.status?.volumes_attached?.first()?.name.clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_forgets_is_told_again() {
    let api = api_with_namespace().await;
    let leading = Leading::start(&api, "1h");
    let attachment = asked(&api).await;
    api.hold("nodes");
    api.put(&attachment);
    api.until("it is told", told).await;
    // Nobody sees that it knew.
    api.change::<Node>("", "n1", |node| node.status.get_or_insert_default().volumes_attached = None);
    api.compact();
    api.drop_watches();
    api.release("nodes");
    api.until("it is told again", told).await;
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_attachment_that_came_and_went_unseen_is_created_again() {
    let api = api_with_namespace().await;
    api.hold("volumeattachments");
    let leading = Leading::start(&api, "1h");
    let attachment = asked(&api).await;
    api.remove::<VolumeAttachment>("", attachment.metadata.name.as_deref().unwrap());
    api.compact();
    api.drop_watches();
    api.release("volumeattachments");
    api.until("it is created again", |api| api.list::<VolumeAttachment>().pop()).await;
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_asked_before_a_volume_is_taken_from_it() {
    let api = api_with_namespace().await;
    let leading = Leading::start(&api, "1h");
    let attachment = asked(&api).await;
    // Held before the node is told: a controller that had seen that would first take it back, and stop at the conflict.
    api.hold("nodes");
    api.put(&attachment);
    let name = api.until("its node is told", told).await;
    // It uses the volume, which only it knows.
    api.change::<Node>("", "n1", |node| {
        let status = node.status.get_or_insert_default();
        status.volumes_in_use = Some(vec![name]);
        status.volumes_attached = None;
    });
    let known = api.requests().len();
    api.remove::<Pod>("default", "one");
    api.until("it is asked", |api| api.requests().iter().skip(known).any(|request| request == "GET nodes /n1").then_some(())).await;
    api.release("nodes");
    api.until("it is told of the volume again", told).await;
    assert_eq!(api.list::<VolumeAttachment>().len(), 1);
    api.change::<Node>("", "n1", |node| node.status.get_or_insert_default().volumes_in_use = None);
    api.until("the volume is taken once nobody uses it", |api| api.list::<VolumeAttachment>().is_empty().then_some(())).await;
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_gets_a_volume_that_two_ask_for() {
    let api = api_with_namespace().await;
    let leading = Leading::start(&api, "1h");
    let mut attachment = asked(&api).await;
    api.put(&attachment);
    api.until("its node is told", told).await;
    api.put(&node("n2"));
    api.remove::<Pod>("default", "one");
    api.until("it is taken back", |api| api.list::<VolumeAttachment>().is_empty().then_some(())).await;
    // Nobody sees what is attached from now on, not even whoever attaches it; an answer is lost too.
    api.hold("volumeattachments");
    api.lose_answers("CREATE volumeattachments", 1, ApiError::unavailable("lost"));
    api.put(&pod("two", "n1", mounts("data")));
    api.put(&pod("three", "n2", mounts("data")));
    api.until("the other is told to wait", |api| reasons(api).contains("FailedAttachVolume").then_some(())).await;
    attachment = api.list::<VolumeAttachment>().pop().unwrap_or(attachment);
    assert_eq!(api.list::<VolumeAttachment>().len(), 1);
    let (has, waits) = if attachment.spec.node_name == "n1" { ("two", "n2") } else { ("three", "n1") };
    api.remove::<Pod>("default", has);
    api.release("volumeattachments");
    let moved = |api: &FakeApi| api.list::<VolumeAttachment>().pop().filter(|one| one.spec.node_name == waits);
    api.until("then it is its turn", moved).await;
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ephemeral_volume_takes_its_name_once_it_is_free() {
    let api = api_with_namespace().await;
    api.put(&class("shared", "shared.balsa.io", "Immediate"));
    let leading = Leading::start(&api, "1h");
    api.put(&claim("web-scratch", "shared"));
    let template = json!({"spec": claim("", "shared").spec});
    api.put(&pod("web", "", json!({"name": "scratch", "ephemeral": {"volumeClaimTemplate": template}})));
    api.until("it is somebody else's", |api| reasons(api).contains("FailedBinding").then_some(())).await;
    let client = api.client("kubectl");
    client.delete::<PersistentVolumeClaim>("default", "web-scratch", DeleteOptions::default(), &Cause::new("test")).await.unwrap();
    let owned = |api: &FakeApi| api.get::<PersistentVolumeClaim>("default", "web-scratch")?.metadata.owner_references;
    api.until("its own claim is made", owned).await;
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_volume_attributes_class_stays_while_a_claim_names_it() {
    use k8s_openapi::api::storage::v1::VolumeAttributesClass as Class;
    let api = api_with_namespace().await;
    let mut user = claim("data", "");
    user.spec.as_mut().unwrap().volume_attributes_class_name = Some("used".to_owned());
    api.put(&user);
    let leading = Leading::start(&api, "1h");
    for name in ["used", "unused"] {
        api.put::<Class>(&typed(json!({"metadata": {"name": name}, "driverName": "d"})));
        api.until("the class gets its finalizer", |api| api.get::<Class>("", name)?.metadata.finalizers).await;
        api.client("kubectl").delete::<Class>("", name, DeleteOptions::default(), &Cause::new("test")).await.unwrap();
    }
    api.until("the unused class is gone", |api| api.get::<Class>("", "unused").is_none().then_some(())).await;
    assert!(api.get::<Class>("", "used").is_some());
    api.remove::<PersistentVolumeClaim>("default", "data");
    api.until("the class goes with its last claim", |api| api.list::<Class>().is_empty().then_some(())).await;
    leading.end().await;
}
