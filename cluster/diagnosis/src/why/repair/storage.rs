//! Commands for claims that are not bound. Such a claim has no data, so it can be created again.

use balsa_api::builtin_storage::{NODE_LOCAL, SHARED};
use balsa_api::classes;
use serde_json::{Value, json};

use super::{names, only};
use crate::facts::Facts;
use crate::object::Object;
use crate::why::command;
use crate::why::finding::Finding;
use crate::words::amount;

/// A class of a built-in driver for these access modes: the one that a name means, or else the default one.
fn class_for<'f>(facts: &'f Facts, name: &str, modes: &[&str]) -> Option<&'f str> {
    let driver = if modes.iter().any(|mode| mode.ends_with("Many")) { SHARED } else { NODE_LOCAL };
    let all = facts.list("StorageClass", "").iter().filter(|class| text!(class, StorageClass.provisioner) == driver);
    let is_default = |class: &&Object| {
        classes::is_default(&classes::DEFAULT_STORAGE, |key| map!(class, metadata.annotations).get(key).map(String::as_str))
    };
    let usable = Vec::from_iter(all.clone().map(Object::name).filter(|other| *other != name));
    let plain = all.filter(|class| class.name() != name && map!(class, StorageClass.parameters).is_empty());
    names::meant(name, &usable).or_else(|| plain.max_by_key(is_default).map(Object::name))
}

pub fn new_claim(facts: &Facts, pod: &Object, name: &str) -> Option<String> {
    // Controllers create the claims that are named after a pod.
    if name.ends_with(&format!("-{}", pod.name())) || list!(pod, Pod.spec.volumes).iter().any(|one| one.ephemeral.is_some()) {
        return None;
    }
    let class = class_for(facts, "", &[])?;
    Some(command::create(&json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": name, "namespace": pod.namespace()},
        "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": class, "resources": {"requests": {"storage": "1Gi"}}}})))
}

/// Reserves a released volume for a claim, if that names the volume or succeeds its claim. Other claims must not get its data.
pub fn release(claim: &Object, volume: &Object) -> Option<String> {
    let old = get!(volume, PersistentVolume.spec.claim_ref).filter(|_| volume.phase() == "Released")?;
    let is_meant = text!(old.name) == claim.name() || text!(claim, PersistentVolumeClaim.spec.volume_name) == volume.name();
    let reference = json!({"claimRef": {"name": claim.name(), "uid": null, "resourceVersion": null}});
    command::set(volume, &reference).filter(|_| is_meant && text!(old.namespace) == claim.namespace())
}

/// The fields of a claim that binds to this volume.
fn fitted(volume: &Object) -> Option<Value> {
    let spec = get!(volume, PersistentVolume.spec).filter(|spec| spec.claim_ref.is_none())?;
    Some(
        json!({"volumeName": volume.name(), "storageClassName": text!(spec.storage_class_name), "accessModes": spec.access_modes,
        "selector": null, "resources": {"requests": {"storage": amount(spec.capacity.as_ref(), "storage")}}}),
    )
}

pub fn of_claim(facts: &Facts, claim: &Object, finding: &Finding) -> Option<String> {
    let spec = get!(claim, PersistentVolumeClaim.spec)
        .filter(|spec| text!(spec.volume_mode) != "Block" && spec.data_source.is_none())?;
    let class = text!(spec.storage_class_name);
    let volumes = facts.list("PersistentVolume", "").iter().filter(|volume| volume.phase() != "Bound");
    let of_class = |volume: &&Object| names::meant(class, &[text!(volume, PersistentVolume.spec.storage_class_name)]).is_some();
    let volumes = Vec::from_iter(volumes.filter(of_class).map(Object::name));
    let fields = match finding.rule {
        "named-volume" => fitted(facts.get("PersistentVolume", "", text!(spec.volume_name))?)?,
        "no-volume-fits" | "storage-class" if !volumes.is_empty() => {
            fitted(facts.get("PersistentVolume", "", only(volumes)?)?)?
        }
        "no-volume-fits" | "storage-class" | "provisioning" if spec.selector.is_none() => {
            json!({"storageClassName": class_for(facts, class, &texts!(spec.access_modes))?})
        }
        _ => return None,
    };
    // A StatefulSet's claim templates are immutable, and it makes a claim for each pod. So the missing class is created instead.
    let templates =
        facts.list("StatefulSet", claim.namespace()).iter().flat_map(|set| list!(set, StatefulSet.spec.volume_claim_templates));
    if templates.map(|one| format!("{}-", text!(one.metadata.name))).any(|prefix| claim.name().starts_with(&prefix)) {
        let model =
            facts.get("StorageClass", "", fields["storageClassName"].as_str()?).filter(|_| finding.rule == "storage-class")?;
        return Some(command::create(
            &json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": class},
            "provisioner": text!(model, StorageClass.provisioner), "volumeBindingMode": get!(model, StorageClass.volume_binding_mode)}),
        ));
    }
    command::replace(facts, claim, |json| json_patch::merge(&mut json["spec"], &fields))
}
