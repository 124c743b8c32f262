//! Volumes: which nodes they reach, what is reserved, what is written, when the pod may be bound.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::framework::{Profile, Progress, Request};
use crate::model::Snapshot;
use crate::model::storage::SELECTED_NODE;
use crate::testing::{both, node, pod, profile, result, snapshot, zone};

fn object<K: serde::de::DeserializeOwned>(value: Value) -> Arc<K> {
    Arc::new(serde_json::from_value(value).expect("an object"))
}

fn class(cluster: &mut Snapshot, mode: &str, provisioner: &str) {
    let class = json!({"metadata": {"name": "local"}, "provisioner": provisioner, "volumeBindingMode": mode});
    cluster.storage.set_class("local", Some(object(class)));
}

fn volume(name: &str, size: &str, on: &str, change: Value) -> Value {
    let all = json!({
        "metadata": {"name": name, "resourceVersion": "5"},
        "spec": {"storageClassName": "local", "capacity": {"storage": size}, "accessModes": ["ReadWriteOnce"],
            "nodeAffinity": {"required": {"nodeSelectorTerms": [
                {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [on]}]}]}}},
        "status": {"phase": "Available"},
    });
    both(all, change)
}

fn claim(name: &str, change: Value) -> Value {
    let all = json!({
        "metadata": {"name": name, "namespace": "default", "uid": format!("uid-{name}"), "resourceVersion": "7"},
        "spec": {"storageClassName": "local", "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}}},
        "status": {"phase": "Pending"},
    });
    both(all, change)
}

fn mounts(claims: &[&str]) -> Value {
    let volumes: Vec<Value> = claims
        .iter()
        .map(|claim| json!({"name": claim, "persistentVolumeClaim": {"claimName": claim}}))
        .collect();
    json!({"spec": {"volumes": volumes}})
}

fn bound(name: &str, to: &str) -> Value {
    let complete = json!({"metadata": {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
        "spec": {"volumeName": to}, "status": {"phase": "Bound"}});
    claim(name, complete)
}

fn cluster() -> Snapshot {
    snapshot(&[node("a", json!({})), node("b", json!({}))], &[])
}

#[test]
fn claims_that_cannot_be_had_are_named() {
    let one = |text: &str| format!("0/2 nodes are available: {text}.");
    let cases = [
        ("not there", None, one("persistentvolumeclaim \"data\" not found")),
        ("immediate", Some(claim("data", json!({"spec": {"storageClassName": "fast"}}))), one("pod has unbound immediate PersistentVolumeClaims")),
        (
            "going",
            Some(claim("data", json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}))),
            one("persistentvolumeclaim \"data\" is being deleted"),
        ),
        (
            "lost",
            Some(claim("data", json!({"spec": {"volumeName": "v"}, "status": {"phase": "Lost"}}))),
            one("persistentvolumeclaim \"data\" bound to non-existent persistentvolume \"v\""),
        ),
        ("bound to nothing", Some(bound("data", "v")), one("persistentvolume \"v\" not found")),
        ("nothing to bind", Some(claim("data", json!({}))), one("2 node(s) didn't find available persistent volumes to bind")),
    ];
    for (name, claim, expected) in cases {
        let mut cluster = cluster();
        class(&mut cluster, "WaitForFirstConsumer", "kubernetes.io/no-provisioner");
        if let Some(claim) = claim {
            cluster.storage.set_claim(object(claim));
        }
        assert_eq!(result(&pod("p", mounts(&["data"])), &mut cluster), expected, "{name}");
    }
}

#[test]
fn a_pod_goes_where_its_volume_is() {
    let mut cluster = cluster();
    cluster.storage.set_volume(object(volume("v", "1Gi", "b", json!({}))));
    cluster.storage.set_claim(object(bound("data", "v")));
    assert_eq!(result(&pod("p", mounts(&["data"])), &mut cluster), "b");
    let elsewhere = both(mounts(&["data"]), json!({"spec": {"nodeSelector": {"kubernetes.io/hostname": "a"}}}));
    assert_eq!(
        result(&pod("p", elsewhere), &mut cluster),
        "0/2 nodes are available: 1 node(s) didn't match PersistentVolume's node affinity, 1 node(s) didn't match Pod's node affinity/selector."
    );
}

// Found by comparing with kube-scheduler: beside a volume the devices were forgotten.
#[test]
fn a_pod_with_volumes_is_not_started_without_its_devices() {
    let mut cluster = cluster();
    cluster.storage.set_volume(object(volume("v", "1Gi", "b", json!({}))));
    cluster.storage.set_claim(object(bound("data", "v")));
    let devices = both(mounts(&["data"]), json!({"spec": {"resourceClaims": [{"name": "gpu"}]}}));
    assert!(result(&pod("p", devices), &mut cluster).contains("resource claim \"gpu\" is not supported"));
}

fn reserve(cluster: &mut Snapshot, name: &str, claims: &[&str], node: &str) -> Vec<Request> {
    let pod = pod(name, mounts(claims));
    let profile = profile("");
    for plugin in &profile.reserve {
        plugin.reserve(&pod, node, cluster).expect("room");
    }
    profile.pre_bind.iter().flat_map(|plugin| plugin.pre_bind(&pod, node, cluster)).collect()
}

fn progress(profile: &Profile, cluster: &Snapshot, name: &str, claims: &[&str], node: &str) -> Progress {
    let pod = pod(name, mounts(claims));
    profile.pre_bind[0].progress(&pod, node, cluster)
}

#[test]
fn the_smallest_volume_that_is_large_enough_is_taken_and_nobody_else_gets_it() {
    let mut cluster = cluster();
    class(&mut cluster, "WaitForFirstConsumer", "kubernetes.io/no-provisioner");
    for (name, size) in [("large", "10Gi"), ("right", "2Gi"), ("small", "512Mi")] {
        cluster.storage.set_volume(object(volume(name, size, "a", json!({}))));
    }
    cluster.storage.set_claim(object(claim("data", json!({}))));
    cluster.storage.set_claim(object(claim("other", json!({}))));
    assert_eq!(result(&pod("p", mounts(&["data"])), &mut cluster), "a");
    let requests = reserve(&mut cluster, "p", &["data"], "a");
    let [Request::Volume(taken)] = requests.as_slice() else { panic!("{requests:?}") };
    assert_eq!(taken.metadata.name.as_deref(), Some("right"));
    let reference = taken.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref()).expect("a claim");
    assert_eq!((reference.name.as_deref(), reference.uid.as_deref()), (Some("data"), Some("uid-data")));
    assert_eq!(taken.metadata.annotations.as_ref().and_then(|all| all.get("pv.kubernetes.io/bound-by-controller")).map(String::as_str), Some("yes"));
    let second = reserve(&mut cluster, "q", &["other"], "a");
    assert!(matches!(second.as_slice(), [Request::Volume(other)] if other.metadata.name.as_deref() == Some("large")));
    cluster.storage.set_claim(object(claim("third", json!({}))));
    assert!(result(&pod("r", mounts(&["third"])), &mut cluster).contains("didn't find available persistent volumes"));
    cluster.storage.release("uid-p");
    assert_eq!(result(&pod("r", mounts(&["third"])), &mut cluster), "a", "what was given back is free");
}

#[test]
fn a_volume_that_is_meant_for_a_claim_is_taken_whatever_its_size() {
    let mut cluster = cluster();
    class(&mut cluster, "WaitForFirstConsumer", "kubernetes.io/no-provisioner");
    let meant = json!({"spec": {"claimRef": {"namespace": "default", "name": "data"}}});
    cluster.storage.set_volume(object(volume("meant", "10Gi", "b", meant)));
    cluster.storage.set_volume(object(volume("near", "1Gi", "b", json!({}))));
    cluster.storage.set_claim(object(claim("data", json!({}))));
    let requests = reserve(&mut cluster, "p", &["data"], "b");
    let [Request::Volume(taken)] = requests.as_slice() else { panic!("{requests:?}") };
    assert_eq!(taken.metadata.name.as_deref(), Some("meant"));
    assert_eq!(taken.metadata.annotations, None, "a person bound it");
}

#[test]
fn what_is_not_there_is_asked_for_on_the_chosen_node() {
    let mut cluster = cluster();
    class(&mut cluster, "WaitForFirstConsumer", "example.com/maker");
    cluster.storage.set_claim(object(claim("data", json!({}))));
    let requests = reserve(&mut cluster, "p", &["data"], "b");
    let [Request::Claim(asked)] = requests.as_slice() else { panic!("{requests:?}") };
    assert_eq!(asked.metadata.annotations.as_ref().and_then(|all| all.get(SELECTED_NODE)).map(String::as_str), Some("b"));
    assert_eq!(result(&pod("q", mounts(&["data"])), &mut cluster), "b", "another pod of the claim follows");
    let profile = profile("");
    assert_eq!(progress(&profile, &cluster, "p", &["data"], "b"), Progress::Waiting, "not written yet");
    let mut written = (**asked).clone();
    written.metadata.resource_version = Some("8".to_owned());
    cluster.storage.written("uid-p", [], [written.clone()]);
    assert_eq!(progress(&profile, &cluster, "p", &["data"], "b"), Progress::Waiting, "not provisioned yet");
    let mut refused = written.clone();
    refused.metadata.resource_version = Some("9".to_owned());
    refused.metadata.annotations = None;
    cluster.storage.set_claim(Arc::new(refused));
    let failed = Progress::Failed("binding volumes: provisioning failed for PVC \"data\"".to_owned());
    assert_eq!(progress(&profile, &cluster, "p", &["data"], "b"), failed);
    cluster.storage.set_volume(object(volume("made", "1Gi", "b", json!({}))));
    let done = both(bound("data", "made"), json!({"metadata": {"resourceVersion": "10"}}));
    cluster.storage.set_claim(object(done));
    assert_eq!(progress(&profile, &cluster, "p", &["data"], "b"), Progress::Done);
}

#[test]
fn provisioning_has_to_be_possible_on_the_node() {
    let mut cluster = snapshot(&[zone("a1", "a"), zone("b1", "b")], &[]);
    let class = json!({"metadata": {"name": "local"}, "provisioner": "example.com/maker", "volumeBindingMode": "WaitForFirstConsumer",
        "allowedTopologies": [{"matchLabelExpressions": [{"key": "zone", "values": ["b"]}]}]});
    cluster.storage.set_class("local", Some(object(class)));
    cluster.storage.set_claim(object(claim("data", json!({}))));
    assert_eq!(result(&pod("p", mounts(&["data"])), &mut cluster), "b1");
    let driver = json!({"metadata": {"name": "example.com/maker"}, "spec": {"storageCapacity": true}});
    cluster.storage.set_driver("example.com/maker", Some(object(driver)));
    assert_eq!(
        result(&pod("p", mounts(&["data"])), &mut cluster),
        "0/2 nodes are available: 1 node(s) did not have enough free storage, 1 node(s) didn't find available persistent volumes to bind."
    );
    let left = |size: &str| json!({"metadata": {"name": "c", "namespace": "d"}, "storageClassName": "local", "capacity": size,
        "nodeTopology": {"matchLabels": {"zone": "b"}}});
    cluster.storage.set_capacity(("d".into(), "c".into()), Some(object(left("512Mi"))));
    assert!(result(&pod("p", mounts(&["data"])), &mut cluster).contains("enough free storage"));
    cluster.storage.set_capacity(("d".into(), "c".into()), Some(object(left("2Gi"))));
    assert_eq!(result(&pod("p", mounts(&["data"])), &mut cluster), "b1");
}

#[test]
fn a_claim_for_one_pod_and_disks_for_one_node() {
    let mut cluster = cluster();
    let alone = json!({"spec": {"accessModes": ["ReadWriteOncePod"]}});
    cluster.storage.set_volume(object(volume("v", "1Gi", "a", json!({}))));
    cluster.storage.set_claim(object(both(bound("data", "v"), alone)));
    cluster.assign("a", pod("first", mounts(&["data"])));
    let text = result(&pod("p", mounts(&["data"])), &mut cluster);
    assert!(text.contains("ReadWriteOncePod access mode already in-use by another pod"), "{text}");
    cluster.unassign("uid-first");
    assert_eq!(result(&pod("p", mounts(&["data"])), &mut cluster), "a");
    let disk = |read_only: bool| json!({"spec": {"volumes": [{"name": "d", "gcePersistentDisk": {"pdName": "disk", "readOnly": read_only}}]}});
    cluster.assign("a", pod("reader", disk(true)));
    cluster.assign("b", pod("writer", disk(false)));
    assert_eq!(result(&pod("p", disk(true)), &mut cluster), "a", "readers share");
    assert_eq!(result(&pod("p", disk(false)), &mut cluster), "0/2 nodes are available: 2 node(s) had no available disk.");
}

#[test]
fn zones_of_volumes_and_how_many_a_node_takes() {
    let zoned = |name: &str, zone: &str| node(name, json!({"metadata": {"labels": {"topology.kubernetes.io/zone": zone}}}));
    let mut cluster = snapshot(&[zoned("a1", "a"), zoned("b1", "b")], &[]);
    let in_zone = json!({"metadata": {"name": "v", "labels": {"failure-domain.beta.kubernetes.io/zone": "b__c"}},
        "spec": {"csi": {"driver": "d", "volumeHandle": "1"}}});
    cluster.storage.set_volume(object(in_zone));
    cluster.storage.set_claim(object(bound("data", "v")));
    assert_eq!(result(&pod("p", mounts(&["data"])), &mut cluster), "b1");
    let limit = |count: i32| json!({"metadata": {"name": "b1"}, "spec": {"drivers": [{"name": "d", "nodeID": "n", "allocatable": {"count": count}}]}});
    cluster.storage.set_csi_node("b1", Some(object(limit(1))));
    assert_eq!(result(&pod("p", mounts(&["data"])), &mut cluster), "b1");
    let other = json!({"metadata": {"name": "w"}, "spec": {"csi": {"driver": "d", "volumeHandle": "2"}}});
    cluster.storage.set_volume(object(other));
    cluster.storage.set_claim(object(bound("more", "w")));
    cluster.assign("b1", pod("first", mounts(&["more"])));
    assert_eq!(
        result(&pod("p", mounts(&["data"])), &mut cluster),
        "0/2 nodes are available: 1 node(s) exceed max volume count, 1 node(s) had no available volume zone."
    );
    let there = json!({"spec": {"nodeSelector": {"topology.kubernetes.io/zone": "b"}}});
    let again = pod("p", both(mounts(&["more"]), there));
    assert_eq!(result(&again, &mut cluster), "b1", "the same volume is attached once");
    // No pod uses it any more, but it is still attached.
    cluster.unassign("uid-first");
    let attachment = json!({"metadata": {"name": "a"}, "spec": {"attacher": "d", "nodeName": "b1", "source": {"persistentVolumeName": "w"}}});
    cluster.storage.set_attachment("a", Some(object(attachment)));
    assert!(result(&pod("p", mounts(&["data"])), &mut cluster).contains("1 node(s) exceed max volume count"));
    cluster.storage.set_attachment("a", None);
    assert_eq!(result(&pod("p", mounts(&["data"])), &mut cluster), "b1");
}

#[test]
fn a_driver_can_keep_pods_off_nodes_that_lack_it() {
    let mut cluster = cluster();
    cluster.storage.set_volume(object(json!({"metadata": {"name": "v"}, "spec": {"csi": {"driver": "d", "volumeHandle": "1"}}})));
    cluster.storage.set_claim(object(bound("data", "v")));
    let driver = json!({"metadata": {"name": "d"}, "spec": {"preventPodSchedulingIfMissing": true}});
    cluster.storage.set_driver("d", Some(object(driver)));
    let user = pod("p", mounts(&["data"]));
    assert_eq!(result(&user, &mut cluster), "0/2 nodes are available: 2 d CSI driver is not installed on the node.");
    let installed = json!({"metadata": {"name": "b"}, "spec": {"drivers": [{"name": "d", "nodeID": "n"}]}});
    cluster.storage.set_csi_node("b", Some(object(installed)));
    assert_eq!(result(&user, &mut cluster), "b");
}

#[test]
fn a_claim_made_for_a_pod_is_waited_for() {
    let mut cluster = cluster();
    class(&mut cluster, "WaitForFirstConsumer", "example.com/maker");
    let ephemeral = json!({"spec": {"volumes": [{"name": "v", "ephemeral": {}}]}});
    assert_eq!(
        result(&pod("p", ephemeral.clone()), &mut cluster),
        "0/2 nodes are available: waiting for ephemeral volume controller to create the persistentvolumeclaim \"p-v\"."
    );
    cluster.storage.set_claim(object(claim("p-v", json!({}))));
    assert!(result(&pod("p", ephemeral.clone()), &mut cluster).contains("was not created for pod default/p"));
    let owned = json!({"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "uid-p", "controller": true}]}});
    cluster.storage.set_claim(object(claim("p-v", owned)));
    assert!(!result(&pod("p", ephemeral), &mut cluster).starts_with("0/"));
}

// Found by comparing with kube-scheduler, whose VolumeZone asks only claims that the pod names.
#[test]
fn labels_of_zones_hold_for_claims_that_the_pod_names() {
    let mut cluster = snapshot(&[node("n", json!({"metadata": {"labels": {"topology.kubernetes.io/zone": "b"}}}))], &[]);
    let elsewhere = json!({"metadata": {"labels": {"topology.kubernetes.io/zone": "a"}}, "spec": {"nodeAffinity": null}});
    for (volume_name, name) in [("v", "data"), ("w", "p-scratch")] {
        cluster.storage.set_volume(object(volume(volume_name, "1Gi", "n", elsewhere.clone())));
        let owner = json!({"metadata": {"ownerReferences": [
            {"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "uid-p", "controller": true}]}});
        cluster.storage.set_claim(object(both(bound(name, volume_name), owner)));
    }
    assert!(result(&pod("p", mounts(&["data"])), &mut cluster).contains("1 node(s) had no available volume zone"));
    let scratch = json!({"spec": {"volumes": [{"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": {}}}}]}});
    assert_eq!(result(&pod("p", scratch), &mut cluster), "n");
}
