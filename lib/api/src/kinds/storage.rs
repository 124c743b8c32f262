//! PersistentVolumes and PersistentVolumeClaims.

mod claim_update;

use serde_json::{Value, json};

use super::definition::{Definition, NAME, PLAIN, column, names, status_of, wide};
use super::volume_source::{self, Holder};
use super::{pod, show};
use crate::cursor::{At, find, list, make_object, set_default, set_default_text, text};
use crate::field::FieldError;
use crate::kind::Part;
use crate::quantity::Quantity;
use crate::validate::text::{label_problems, subdomain_problems};
use crate::validate::{each, label_selector, needed, one_of, unchanged};

type Findings = Vec<FieldError>;

/// PersistentVolume.
pub static PERSISTENT_VOLUME: Definition = Definition {
    names: names!("", "v1", "PersistentVolume", "persistentvolumes", "persistentvolume", ["pv"], []),
    namespaced: false,
    subresources: &[status_of("", "v1", "PersistentVolume")],
    status: true,
    delete_returns_object: true,
    default: |object| {
        set_default_text(make_object(object, "status"), "phase", "Pending");
        let spec = make_object(object, "spec");
        set_default_text(spec, "persistentVolumeReclaimPolicy", "Retain");
        set_default(spec, "volumeMode", "Filesystem");
        volume_source::default(spec);
    },
    prepare_create: |object| object["status"] = json!({ "phase": "Pending" }),
    validate: volume,
    validate_update: volume_update,
    warnings: |object, _| volume_warnings(&At::root(object)),
    columns: &[
        NAME,
        column("Capacity"),
        column("Access Modes"),
        column("Reclaim Policy"),
        column("Status"),
        column("Claim"),
        column("StorageClass"),
        column("VolumeAttributesClass"),
        column("Reason"),
        column("Age"),
        wide("VolumeMode"),
    ],
    cells: |object, now| {
        let claim = match text(object, "spec.claimRef.name") {
            "" => String::new(),
            name => format!("{}/{name}", text(object, "spec.claimRef.namespace")),
        };
        vec![
            show::name(object),
            text(object, "spec.capacity.storage").into(),
            modes(list(object, "spec.accessModes")).into(),
            text(object, "spec.persistentVolumeReclaimPolicy").into(),
            phase(object),
            claim.into(),
            text(object, "spec.storageClassName").into(),
            unset(text(object, "spec.volumeAttributesClassName")),
            text(object, "status.reason").into(),
            show::age(object, now),
            unset(text(object, "spec.volumeMode")),
        ]
    },
    ..PLAIN
};

/// PersistentVolumeClaim.
pub static PERSISTENT_VOLUME_CLAIM: Definition = Definition {
    names: names!("", "v1", "PersistentVolumeClaim", "persistentvolumeclaims", "persistentvolumeclaim", ["pvc"], []),
    subresources: &[status_of("", "v1", "PersistentVolumeClaim")],
    status: true,
    delete_returns_object: true,
    default: claim_defaults,
    prepare_create: |object| {
        object["status"] = json!({ "phase": "Pending" });
        claim_sources(make_object(object, "spec"), &Value::Null);
    },
    prepare_update: |new, old, part| {
        if part == Part::Main {
            claim_sources(make_object(new, "spec"), find(old, "spec"));
        }
    },
    warnings: |object, _| {
        let mut out = Vec::new();
        old_annotations(&mut out, &At::root(object), &OLD_ANNOTATIONS[..1]);
        out.extend(pod::warnings::claim_spec(&At::root(object).get("spec")));
        out
    },
    validate: |object| {
        let mut findings = Vec::new();
        claim_spec(&mut findings, &At::root(object).get("spec"));
        findings
    },
    validate_update: claim_update::validate,
    columns: &[
        NAME,
        column("Status"),
        column("Volume"),
        column("Capacity"),
        column("Access Modes"),
        column("StorageClass"),
        column("VolumeAttributesClass"),
        column("Age"),
        wide("VolumeMode"),
    ],
    cells: |object, now| {
        let bound = !text(object, "spec.volumeName").is_empty();
        let shown = |text: String| if bound { text } else { String::new() };
        vec![
            show::name(object),
            phase(object),
            text(object, "spec.volumeName").into(),
            shown(text(object, "status.capacity.storage").to_owned()).into(),
            shown(modes(list(object, "status.accessModes"))).into(),
            text(object, "spec.storageClassName").into(),
            unset(text(object, "spec.volumeAttributesClassName")),
            show::age(object, now),
            unset(text(object, "spec.volumeMode")),
        ]
    },
    ..PLAIN
};

fn unset(text: &str) -> Value {
    if text.is_empty() { "<unset>".into() } else { text.into() }
}

fn phase(object: &Value) -> Value {
    let deleting = !text(object, "metadata.deletionTimestamp").is_empty();
    if deleting { "Terminating".into() } else { text(object, "status.phase").into() }
}

/// `RWO,ROX`
fn modes(modes: &[Value]) -> String {
    let has = |mode: &str| modes.iter().any(|known| known == mode);
    let short = [
        ("ReadWriteOnce", "RWO"),
        ("ReadOnlyMany", "ROX"),
        ("ReadWriteMany", "RWX"),
        ("ReadWriteOncePod", "RWOP"),
    ];
    short.iter().filter(|(mode, _)| has(mode)).map(|(_, short)| *short).collect::<Vec<_>>().join(",")
}

/// Fills in a claim, of its own or as a template.
pub fn claim_defaults(object: &mut Value) {
    set_default_text(make_object(object, "status"), "phase", "Pending");
    set_default(make_object(object, "spec"), "volumeMode", "Filesystem");
}

/// Annotations that have become fields.
const OLD_ANNOTATIONS: [(&str, &str); 2] = [
    ("volume.beta.kubernetes.io/storage-class", "deprecated since v1.8; use \"storageClassName\" attribute instead"),
    ("volume.beta.kubernetes.io/mount-options", "deprecated since v1.31; use \"mountOptions\" attribute instead"),
];

fn old_annotations(out: &mut Vec<String>, object: &At<'_>, known: &[(&str, &str)]) {
    let annotations = object.at("metadata.annotations");
    let given = known.iter().filter(|(key, _)| annotations.get(key).is_set());
    out.extend(given.map(|(key, message)| format!("{}: {message}", annotations.key(key))));
}

fn volume_warnings(object: &At<'_>) -> Vec<String> {
    let (spec, mut out) = (object.get("spec"), Vec::new());
    old_annotations(&mut out, object, &OLD_ANNOTATIONS);
    let policy = spec.get("persistentVolumeReclaimPolicy");
    if policy.str() == "Recycle" {
        let text = "The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use dynamic provisioning.";
        out.push(format!("{}: {text}", policy.path));
    }
    pod::warnings::required_terms(&mut out, &spec.at("nodeAffinity.required"));
    for (name, shown, message) in pod::warnings::OLD_SOURCES {
        // These two have never been said to be old here.
        if spec.get(name).is_set() && !matches!(name, "flocker" | "quobyte") {
            out.push(format!("{}: {message}", spec.sub(shown)));
        }
    }
    out
}

/// `dataSource` and `dataSourceRef` say the same, unless the latter names another namespace. In the older of the two only
/// claims and snapshots count, unless there was a source already.
fn claim_sources(spec: &mut Value, old: &Value) {
    let given = |spec: &Value, name: &str| spec.get(name).is_some_and(Value::is_object);
    // References to other namespaces are disabled: the whole reference goes, not its namespace alone.
    if !text(spec, "dataSourceRef.namespace").is_empty() && !given(old, "dataSourceRef") {
        crate::cursor::drop_new(spec, &Value::Null, "dataSourceRef");
    }
    let in_use = given(old, "dataSource") || given(old, "dataSourceRef");
    if !in_use && !given(spec, "dataSourceRef") {
        let kind = (text(spec, "dataSource.apiGroup"), text(spec, "dataSource.kind"));
        let known = matches!(kind, ("", "PersistentVolumeClaim") | ("snapshot.storage.k8s.io", "VolumeSnapshot"));
        if let (false, Value::Object(spec)) = (known, &mut *spec) {
            spec.remove("dataSource");
        }
    }
    let elsewhere = !text(spec, "dataSourceRef.namespace").is_empty();
    match (given(spec, "dataSource"), given(spec, "dataSourceRef")) {
        (true, false) => spec["dataSourceRef"] = spec["dataSource"].clone(),
        (false, true) if !elsewhere => {
            spec["dataSource"] = spec["dataSourceRef"].clone();
            if let Some(Value::Object(source)) = spec.get_mut("dataSource") {
                source.remove("namespace");
            }
        }
        _ => {}
    }
}

fn data_source(findings: &mut Findings, at: &At<'_>) {
    if !at.is_set() {
        return;
    }
    let (group, kind) = (at.get("apiGroup"), at.get("kind"));
    needed(findings, &at.get("name"));
    needed(findings, &kind);
    if group.is_empty() && kind.str() != "PersistentVolumeClaim" {
        let detail = "must be 'PersistentVolumeClaim' when referencing the default apiGroup";
        findings.push(FieldError::invalid(at.path.clone(), kind.str(), detail));
    }
    class(findings, &group);
    let namespace = at.get("namespace");
    if !namespace.is_empty() {
        each(findings, &namespace, &label_problems(namespace.str()));
    }
}

const MODES: [&str; 4] = ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"];

fn access_modes(findings: &mut Findings, at: &At<'_>) {
    let (mut single, mut shared) = (false, false);
    for mode in at.items() {
        match mode.str() {
            "ReadWriteOncePod" => single = true,
            known => shared |= MODES.contains(&known),
        }
        if !MODES.contains(&mode.str()) {
            findings.push(FieldError::not_supported(at.path.clone(), mode.str(), &MODES));
        }
    }
    if single && shared {
        findings.push(at.forbidden("may not use ReadWriteOncePod with other access modes"));
    }
}

/// A claim's spec.
pub fn claim_spec(findings: &mut Findings, spec: &At<'_>) {
    let modes = spec.get("accessModes");
    if modes.len() == 0 {
        findings.push(modes.required("at least 1 access mode is required"));
    }
    label_selector(findings, &spec.get("selector"));
    access_modes(findings, &modes);
    let storage = spec.at("resources.requests.storage");
    let path = format!("{}.resources[storage]", spec.path);
    if !storage.is_set() {
        findings.push(FieldError::required(path, ""));
    } else {
        let size = Quantity::lenient(storage.str());
        if size.is_negative() || size.is_zero() {
            findings.push(FieldError::invalid(path, storage.str(), "must be greater than zero"));
        }
    }
    class(findings, &spec.get("storageClassName"));
    let mode = spec.get("volumeMode");
    if mode.is_set() {
        one_of(findings, &mode, &["Block", "Filesystem"]);
    }
    let (source, reference) = (spec.get("dataSource"), spec.get("dataSourceRef"));
    data_source(findings, &source);
    data_source(findings, &reference);
    let same = ["apiGroup", "kind", "name"].iter().all(|name| source.get(name).value == reference.get(name).value);
    let detail = match (source.is_set() && reference.is_set(), reference.get("namespace").is_empty()) {
        (true, false) => Some("may not be specified when dataSourceRef.namespace is specified"),
        (true, true) if !same => Some("must match dataSourceRef"),
        _ => None,
    };
    findings.extend(detail.map(|detail| FieldError::invalid(spec.path.clone(), json!({}), detail)));
    class(findings, &spec.get("volumeAttributesClassName"));
}

/// An amount is none below zero. Findings show whole units.
fn whole(findings: &mut Findings, amount: &At<'_>) {
    let size = Quantity::lenient(amount.str());
    if size.is_negative() {
        findings.push(FieldError::invalid(amount.path.clone(), size.units(), "must be a valid resource quantity"));
    }
}

/// The one member of a volume's spec that says where its data are.
fn source_of(spec: &Value) -> Value {
    let given = SOURCES.iter().filter_map(|name| Some(((*name).to_owned(), spec.get(name).filter(|source| !source.is_null())?.clone())));
    Value::Object(given.collect())
}

/// A source that drivers may learn a secret for, later: without it.
fn without_expand_secret(mut source: Value) -> Value {
    if let Some(Value::Object(csi)) = source.get_mut("csi") {
        csi.remove("controllerExpandSecretRef");
    }
    source
}

/// Whether a volume is where it was. A label may have got the name that replaced its old one.
fn same_place(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => {
            let renamed = |new: &Value, old: &Value| {
                new.as_str().zip(old.as_str()).is_some_and(|(new, old)| pod::warnings::is_new_name(new, old))
            };
            let same = |name: &String, value: &Value| {
                old.get(name).is_some_and(|was| same_place(value, was) || name == "key" && renamed(value, was))
            };
            new.len() == old.len() && new.iter().all(|(name, value)| same(name, value))
        }
        (Value::Array(new), Value::Array(old)) => new.len() == old.len() && new.iter().zip(old).all(|(new, old)| same_place(new, old)),
        _ => new == old,
    }
}

fn volume_update(new: &Value, old: &Value, part: Part<'_>) -> Findings {
    if part != Part::Main {
        return Vec::new();
    }
    let mut findings = Vec::new();
    let (mut source, before) = (source_of(find(new, "spec")), source_of(find(old, "spec")));
    if find(&before, "csi").is_object() && find(&before, "csi.controllerExpandSecretRef").is_null() {
        source = without_expand_secret(source);
    }
    if source != before {
        let changes = pod::update::differences(&before, &source, "");
        let detail = format!("spec.persistentvolumesource is immutable after creation\n{changes}");
        findings.push(FieldError::forbidden("spec.persistentvolumesource", &detail));
    }
    let (spec, was) = (At::root(new).get("spec"), At::root(old).get("spec"));
    unchanged(&mut findings, &At::new("volumeMode", spec.get("volumeMode").value), &was.get("volumeMode"));
    if was.get("nodeAffinity").is_set() && !same_place(spec.get("nodeAffinity").value, was.get("nodeAffinity").value) {
        let affinity = At::new("nodeAffinity", spec.get("nodeAffinity").value);
        findings.push(affinity.invalid("field is immutable, except for updating from beta label to GA"));
    }
    if was.get("volumeAttributesClassName").is_set() && !spec.get("volumeAttributesClassName").is_set() {
        findings.push(spec.get("volumeAttributesClassName").forbidden("update from non-nil value to nil is forbidden"));
    }
    findings
}

/// In the order in which Kubernetes looks for them.
const SOURCES: [&str; 22] = [
    "hostPath", "gcePersistentDisk", "awsElasticBlockStore", "glusterfs", "flocker", "nfs", "rbd", "quobyte", "cephfs",
    "iscsi", "cinder", "fc", "flexVolume", "azureFile", "vsphereVolume", "photonPersistentDisk", "portworxVolume",
    "azureDisk", "scaleIO", "local", "storageos", "csi",
];

/// Sources that an old annotation may give mount options for.
const MOUNTED_WITH_OPTIONS: [&str; 13] = [
    "gcePersistentDisk", "awsElasticBlockStore", "glusterfs", "nfs", "rbd", "quobyte", "iscsi", "cinder", "cephfs", "azureFile",
    "vsphereVolume", "azureDisk", "photonPersistentDisk",
];

fn volume(object: &Value) -> Vec<FieldError> {
    let spec = At::root(object).get("spec");
    let mut findings = Vec::new();
    let modes = spec.get("accessModes");
    if modes.len() == 0 {
        findings.push(modes.required(""));
    }
    access_modes(&mut findings, &modes);
    let capacity = spec.get("capacity");
    if capacity.len() == 0 {
        findings.push(capacity.required(""));
    }
    if capacity.get("storage").value.is_null() || capacity.len() > 1 {
        findings.push(FieldError::not_supported(capacity.path.clone(), capacity.value.clone(), &["storage"]));
    }
    for (key, value) in capacity.entries() {
        let size = Quantity::lenient(value.str());
        whole(&mut findings, &value);
        if size.is_negative() || size.is_zero() {
            findings.push(FieldError::invalid(capacity.key(key), value.str(), "must be greater than zero"));
        }
    }
    one_of(&mut findings, &spec.get("persistentVolumeReclaimPolicy"), &["Delete", "Recycle", "Retain"]);
    let affinity = spec.get("nodeAffinity");
    if affinity.get("required").is_set() {
        pod::placement::node_selector(&mut findings, &affinity.get("required"));
    } else if affinity.is_set() {
        findings.push(affinity.get("required").required("must specify required node constraints"));
    }
    let holder = Holder::Volume(text(object, "metadata.name"));
    volume_source::only_one(&mut findings, &spec, &SOURCES, Some("flexVolume"), |findings, name, at| {
        volume_source::check(findings, name, at, holder);
        if name == "local" && !affinity.is_set() {
            findings.push(affinity.required("Local volume requires node affinity"));
        }
    });
    let recycled = spec.get("persistentVolumeReclaimPolicy");
    let root = spec.at("hostPath.path").str();
    if recycled.str() == "Recycle" && root.starts_with('/') && root.trim_matches('/').is_empty() {
        findings.push(recycled.forbidden("may not be 'recycle' for a hostPath mount of '/'"));
    }
    class(&mut findings, &spec.get("storageClassName"));
    one_of(&mut findings, &spec.get("volumeMode"), &["Block", "Filesystem"]);
    let attributes = spec.get("volumeAttributesClassName");
    if attributes.is_set() {
        if attributes.is_empty() {
            findings.push(attributes.required("an empty string is disallowed"));
        }
        class(&mut findings, &attributes);
        if !spec.get("csi").is_set() {
            findings.push(spec.get("csi").required("has to be specified when using volumeAttributesClassName"));
        }
    }
    let (options, annotations) = (OLD_ANNOTATIONS[1].0, At::root(object).at("metadata.annotations"));
    if annotations.get(options).is_set() && !MOUNTED_WITH_OPTIONS.iter().any(|name| spec.get(name).is_set()) {
        findings.push(annotations.get(options).forbidden("may not specify mount options for this volume type"));
    }
    findings
}

fn class(findings: &mut Findings, at: &At<'_>) {
    if !at.is_empty() {
        each(findings, at, &subdomain_problems(at.str()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::field::texts;
    use crate::kind::Kind as _;

    fn of(source: Value, affinity: Value) -> Value {
        let mut spec = json!({"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "persistentVolumeReclaimPolicy": "Retain",
            "volumeMode": "Filesystem"});
        spec.as_object_mut().unwrap().extend(source.as_object().unwrap().clone());
        if !affinity.is_null() {
            let term = json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [affinity]}]});
            spec["nodeAffinity"] = json!({"required": {"nodeSelectorTerms": [term]}});
        }
        json!({"metadata": {"name": "v"}, "spec": spec})
    }

    #[test]
    fn a_driver_and_its_handle_are_named() {
        let good = of(json!({"csi": {"driver": "d.example.com", "volumeHandle": "h"}}), Value::Null);
        assert!(PERSISTENT_VOLUME.validate_create(&good).is_empty());
        let bad = of(json!({"csi": {"driver": "d.example.com"}}), Value::Null);
        assert_eq!(texts(&PERSISTENT_VOLUME.validate_create(&bad)), ["spec.csi.volumeHandle: Required value"]);
        assert_eq!(PERSISTENT_VOLUME.validate_create(&of(json!({"csi": {"driver": "a/b", "volumeHandle": "h"}}), Value::Null)).len(), 1);
    }

    #[test]
    fn where_a_volume_is_does_not_change() {
        let path = || json!({"hostPath": {"path": "/x"}});
        let update = |new: Value, old: Value| PERSISTENT_VOLUME.validate_update(&of(path(), new), &of(path(), old), Part::Main).len();
        assert_eq!(update(json!("n1"), Value::Null), 0, "it may be said later");
        assert_eq!(update(json!("n1"), json!("n1")), 0);
        assert_eq!(update(json!("n2"), json!("n1")), 1);
        let on = |label: &str| {
            let mut volume = of(path(), json!("a"));
            volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"][0]["matchExpressions"][0]["key"] = label.into();
            volume
        };
        let (older, newer) = (on("failure-domain.beta.kubernetes.io/zone"), on("topology.kubernetes.io/zone"));
        assert!(PERSISTENT_VOLUME.validate_update(&newer, &older, Part::Main).is_empty(), "the label has another name now");
        assert_eq!(PERSISTENT_VOLUME.validate_update(&older, &newer, Part::Main).len(), 1);
    }

    #[test]
    fn modes_of_a_claim() {
        let wrong = |modes: Value| {
            let spec = json!({"accessModes": modes, "resources": {"requests": {"storage": "1Gi"}}});
            PERSISTENT_VOLUME_CLAIM.validate_create(&json!({"metadata": {"name": "c", "namespace": "n"}, "spec": spec})).len()
        };
        assert_eq!(wrong(json!(["ReadWriteOncePod", "ReadWriteOncePod"])), 0);
        assert_eq!(wrong(json!(["ReadWriteOncePod", "ReadWriteOnce"])), 1);
        assert_eq!(wrong(json!(["ReadWriteOncePod", "Odd"])), 1);
    }
}
