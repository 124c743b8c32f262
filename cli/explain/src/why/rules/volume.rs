//! PersistentVolumeClaims and PersistentVolumes.

use balsa_api::builtin_storage::is_builtin;
use balsa_api::quantity::Quantity;

use crate::object::{Fields as _, Object};
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::state::last_write;
use crate::why::{change, pods, references};
use crate::words::{labels, listed, message, selector};

const CLAIM: &[&str] = &["PersistentVolumeClaim"];

pub const RULES: &[Rule] = &[
    rule("claim-lost", CLAIM, "binding", One(lost)),
    rule("named-volume", CLAIM, "", One(named_volume)),
    rule("no-volume-fits", CLAIM, "", One(no_volume_fits)),
    rule("storage-class", CLAIM, "", One(storage_class)),
    rule("provisioning", CLAIM, "", One(provisioning)),
    rule("first-consumer", CLAIM, "", Many(first_consumer)),
    rule("expansion", CLAIM, "size", One(expansion)),
    rule("volume-released", &["PersistentVolume"], "phase", One(released)),
];

/// The provisioner of classes for volumes that are created by hand.
const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";
/// Seconds within which a provisioner answers.
const USUAL: i64 = 15;

fn is_pending(claim: &Object) -> bool {
    claim.text("status.phase") == "Pending"
}

fn class<'c>(cx: &'c Context, claim: &Object) -> Option<&'c Object> {
    cx.get("StorageClass", "", claim.text("spec.storageClassName"))
}

fn lost(cx: &Context, claim: &Object) -> Option<Finding> {
    (claim.text("status.phase") == "Lost").then_some(())?;
    let (bound, name) = (format!("{} is bound to", cx.it(claim)), claim.text("spec.volumeName"));
    let missing = references::missing(cx, &bound, "PersistentVolume", "", name);
    let finding = missing.unwrap_or_else(|| problem!("{bound} volume {name}, which now belongs to another claim"));
    Some(Finding { remedies: vec!["restore the volume, or recreate the claim without its data".to_owned()], ..finding })
}

/// Why a claim cannot bind to a volume; `None` if it can.
fn mismatch(claim: &Object, volume: &Object) -> Option<String> {
    let (wanted, size) = (claim.text("spec.resources.requests.storage"), volume.text("spec.capacity.storage"));
    let (modes, offered) = (claim.texts("spec.accessModes"), volume.texts("spec.accessModes"));
    let class = |one: &Object| format!("\"{}\"", one.text("spec.storageClassName"));
    let owner = volume.at("spec.claimRef");
    let is_own = owner["name"] == claim.name()
        && owner["namespace"] == claim.namespace()
        && ["", claim.uid()].contains(&owner.text("uid"));
    Some(if volume.text("status.phase") == "Released" {
        format!("is Released, and its claimRef still names the deleted claim {}", owner.text("name"))
    } else if owner.is_object() && !is_own {
        format!("is already bound to the claim {}/{}", owner.text("namespace"), owner.text("name"))
    } else if class(claim) != class(volume) {
        format!("has the storageClassName {}, and the claim has {}", class(volume), class(claim))
    } else if Quantity::lenient(size).nanos() < Quantity::lenient(wanted).nanos() {
        format!("is too small: its capacity is {size}, and the claim requests {wanted}")
    } else if modes.iter().any(|mode| !offered.contains(mode)) {
        format!("has the access mode {}, and the claim requests {}", listed(offered), listed(modes))
    } else if claim.at("spec.volumeMode") != volume.at("spec.volumeMode") {
        format!("has the volumeMode {}, and the claim requests {}", volume.text("spec.volumeMode"), claim.text("spec.volumeMode"))
    } else if claim.at("spec.selector").is_object() && !pods::matches(claim.at("spec.selector"), volume.at("metadata.labels")) {
        format!(
            "has the labels \"{}\", which do not match the claim's selector {}",
            labels(volume.at("metadata.labels")),
            selector(claim.at("spec.selector"))
        )
    } else {
        return None;
    })
}

fn remedy(volume: &Object) -> String {
    match volume.text("status.phase") {
        "Released" => format!("`kubectl patch {volume} --type=json -p '[{{\"op\":\"remove\",\"path\":\"/spec/claimRef\"}}]'`"),
        _ => "recreate the claim so that it fits the volume, or create a volume that fits it".to_owned(),
    }
}

fn named_volume(cx: &Context, claim: &Object) -> Option<Finding> {
    let name = claim.at("spec.volumeName").as_str().filter(|_| is_pending(claim))?;
    let asks = format!("{} asks for", cx.it(claim));
    let Some(volume) = cx.get("PersistentVolume", "", name) else {
        return references::missing(cx, &asks, "PersistentVolume", "", name);
    };
    Some(problem!("{asks} {volume}, which {}", mismatch(claim, volume)?).remedy(remedy(volume)))
}

/// For claims that no provisioner will serve.
fn no_volume_fits(cx: &Context, claim: &Object) -> Option<Finding> {
    is_pending(claim).then_some(())?;
    let (name, class) = (claim.text("spec.storageClassName"), class(cx, claim));
    class.is_none_or(|class| class.text("provisioner") == NO_PROVISIONER).then_some(())?;
    let mut volumes: Vec<&Object> =
        cx.list("PersistentVolume", "").iter().filter(|volume| volume.text("spec.storageClassName") == name).collect();
    if volumes.iter().any(|volume| mismatch(claim, volume).is_none()) || class.is_none() && !name.is_empty() && volumes.is_empty()
    {
        return None;
    }
    // The volume that was most likely meant.
    volumes.sort_by_key(|volume| {
        (
            volume.text("spec.claimRef.name") != claim.name(),
            volume.text("status.phase") == "Bound",
            (volume.created_us() - claim.created_us()).abs(),
        )
    });
    let it = cx.it(claim);
    let finding = match (volumes.first(), class) {
        (Some(volume), _) => {
            problem!("no PersistentVolume fits {it}: {volume} {}", mismatch(claim, volume)?).remedy(remedy(volume))
        }
        (None, Some(class)) => {
            problem!("{it} uses {class}, which has no provisioner, and no PersistentVolume of that class exists")
                .remedy("create a PersistentVolume")
        }
        (None, None) if claim.at("spec.storageClassName").is_null() => {
            problem!("{it} has no storageClassName, there is no default StorageClass, and no PersistentVolume fits")
                .remedy("name a class; `kubectl get storageclass` lists them")
        }
        (None, None) => problem!(
            "{it} has an empty storageClassName, which turns provisioning off, and no PersistentVolume without a class exists"
        )
        .remedy("remove the field to get the default class"),
    };
    Some(finding.lowered(cx.seconds_since(claim.created_us()) < 2, Severity::InProgress))
}

fn storage_class(cx: &Context, claim: &Object) -> Option<Finding> {
    let name = claim.at("spec.storageClassName").as_str().filter(|name| is_pending(claim) && !name.is_empty())?;
    cx.list("PersistentVolume", "").iter().all(|volume| mismatch(claim, volume).is_some()).then_some(())?;
    let finding = references::missing(cx, &format!("{} asks for", cx.it(claim)), "StorageClass", "", name)?;
    let classes = listed(cx.list("StorageClass", "").iter().map(Object::name));
    Some(if classes.is_empty() {
        finding
    } else {
        finding.remedy(format!("recreate the claim with an existing class ({classes})"))
    })
}

fn provisioning(cx: &Context, claim: &Object) -> Option<Finding> {
    let class = class(cx, claim).filter(|_| is_pending(claim))?;
    let (provisioner, it) = (class.text("provisioner"), cx.it(claim));
    if let Some(event) = cx.event(claim, "ProvisioningFailed") {
        return Some(
            problem!("{class} cannot provision a volume for {it}: {}", message(event.text("message")))
                .remedy("recreate the claim accordingly"),
        );
    }
    let asked = cx.event(claim, "ExternalProvisioning").filter(|_| !is_builtin(provisioner))?;
    let finding = problem!(
        "the provisioner {provisioner} of {class} has not created a volume for {it}; the provisioner may not be installed or running"
    );
    let is_new = cx.seconds_since(asked.created_us()) < USUAL;
    Some(finding.likely().remedy("install the provisioner, or use a built-in class").lowered(is_new, Severity::InProgress))
}

fn first_consumer(cx: &Context, claim: &Object) -> Vec<Finding> {
    if !is_pending(claim) {
        return Vec::new();
    }
    let Some(class) = class(cx, claim).filter(|class| class["volumeBindingMode"] == "WaitForFirstConsumer") else {
        return Vec::from_iter(
            (cx.seconds_since(claim.created_us()) < USUAL).then(|| in_progress!("{} is being bound", cx.it(claim))),
        );
    };
    let waits = format!("{class} binds {} only when a pod that uses it is scheduled (WaitForFirstConsumer)", cx.it(claim));
    let Some(pod) = pods::using(cx, claim).find(|pod| pods::is_active(pod)) else {
        return vec![note!("{waits}, and no pod uses it yet").explaining().remedy("create a pod that mounts it")];
    };
    let mut found = cx.obstacles(pod);
    found.extend(found.is_empty().then(|| in_progress!("{waits}, and {pod} is not scheduled yet")));
    found
}

fn expansion(cx: &Context, claim: &Object) -> Option<Finding> {
    let (wanted, size) = (claim.text("spec.resources.requests.storage"), claim.at("status.capacity.storage").as_str()?);
    (Quantity::lenient(size).nanos() < Quantity::lenient(wanted).nanos()).then_some(())?;
    let conditions = claim.list("status.conditions").iter().filter(|condition| condition["status"] == "True");
    let condition = conditions.max_by_key(|condition| condition.text("type").ends_with("Error"));
    let state = condition.map(|one| format!(" ({}: {})", one.text("type"), message(one.text("message")))).unwrap_or_default();
    let severity = match condition {
        Some(condition) if condition.text("type").ends_with("Error") => Severity::Problem,
        _ if cx.seconds_since(last_write(claim)) < 20 * USUAL => Severity::InProgress,
        _ => Severity::Note,
    };
    let finding = problem!("{} has {size} and has not been expanded to {wanted}{state}", cx.it(claim)).severity(severity);
    Some(
        finding
            .since(change::of_field(cx, claim, "spec.resources", |_| true))
            .remedy("start a pod that mounts it, and check that its driver can expand volumes"),
    )
}

fn released(cx: &Context, volume: &Object) -> Option<Finding> {
    let (it, claim) = (cx.it(volume), volume.text("spec.claimRef.name"));
    match volume.text("status.phase") {
        "Failed" => Some(
            problem!("{it} could not be reclaimed: {}", message(volume.text("status.message")))
                .remedy("delete the volume and its data by hand"),
        ),
        "Released" if volume.text("spec.persistentVolumeReclaimPolicy") == "Retain" => Some(
            note!(
                "{it} is retained after the deletion of its claim {claim}, and no new claim can bind while its claimRef remains"
            )
            .explaining()
            .remedy(remedy(volume)),
        ),
        _ => None,
    }
}
