//! PersistentVolumeClaims and PersistentVolumes.

use balsa_api::builtin_storage::{NODE_LOCAL, is_builtin};
use balsa_api::pod::selector_matches;
use balsa_api::quantity::Quantity;
use balsa_api::volume_matching::{capacity, has_access_modes, is_bound_to, modes_differ, requested};

use crate::object::Object;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::state::last_write;
use crate::why::{change, pods, references, repair};
use crate::words::{amount, labels, listed, message, selector};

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
    claim.phase() == "Pending"
}

fn class_name(claim_or_volume: &Object) -> &str {
    text!(claim_or_volume, [PersistentVolumeClaim, PersistentVolume].spec.storage_class_name)
}

fn class<'c>(cx: &'c Context, claim: &Object) -> Option<&'c Object> {
    cx.get("StorageClass", "", class_name(claim))
}

fn lost(cx: &Context, claim: &Object) -> Option<Finding> {
    (claim.phase() == "Lost").then_some(())?;
    let (bound, name) = (format!("{} is bound to", cx.it(claim)), text!(claim, PersistentVolumeClaim.spec.volume_name));
    let missing = references::missing(cx, &bound, "PersistentVolume", "", name);
    let finding = missing.unwrap_or_else(|| problem!("{bound} volume {name}, which now belongs to another claim"));
    Some(Finding { remedies: vec!["restore the volume, or recreate the claim without its data".to_owned()], ..finding })
}

/// Why a claim cannot bind to a volume; `None` if it can.
fn mismatch(claim: &Object, volume: &Object) -> Option<String> {
    let typed_claim = get!(claim, PersistentVolumeClaim)?;
    let typed_volume = get!(volume, PersistentVolume)?;
    let asked = typed_claim.spec.as_ref();
    let given = typed_volume.spec.as_ref();
    let wanted = amount(get!(asked.resources.requests), "storage");
    let size = amount(get!(given.capacity), "storage");
    let (modes, offered) = (list!(asked.access_modes), list!(given.access_modes));
    let owner = get!(given.claim_ref);
    Some(if volume.phase() == "Released" {
        format!("is Released, and its claimRef still names the deleted claim {}", text!(owner.name))
    } else if owner.is_some() && !is_bound_to(typed_volume, typed_claim) {
        format!("is already bound to the claim {}/{}", text!(owner.namespace), text!(owner.name))
    } else if class_name(claim) != class_name(volume) {
        format!("has the storageClassName \"{}\", and the claim has \"{}\"", class_name(volume), class_name(claim))
    } else if capacity(typed_volume) < requested(typed_claim) {
        format!("is too small: its capacity is {size}, and the claim requests {wanted}")
    } else if !has_access_modes(typed_claim, typed_volume) {
        format!("has the access mode {}, and the claim requests {}", listed(offered), listed(modes))
    } else if modes_differ(typed_claim, typed_volume) {
        format!("has the volumeMode {}, and the claim requests {}", text!(given.volume_mode), text!(asked.volume_mode))
    } else if get!(asked.selector).is_some() && !selector_matches(get!(asked.selector), Some(volume.labels())) {
        let own = labels(volume.labels());
        format!("has the labels \"{own}\", which do not match the claim's selector {}", selector(get!(asked.selector)))
    } else {
        return None;
    })
}

fn remedy(volume: &Object) -> String {
    match volume.phase() {
        "Released" => format!("`kubectl patch {volume} --type=json -p '[{{\"op\":\"remove\",\"path\":\"/spec/claimRef\"}}]'`"),
        _ => "recreate the claim so that it fits the volume, or create a volume that fits it".to_owned(),
    }
}

fn named_volume(cx: &Context, claim: &Object) -> Option<Finding> {
    let name = get!(claim, PersistentVolumeClaim.spec.volume_name).filter(|_| is_pending(claim))?;
    let asks = format!("{} asks for", cx.it(claim));
    let Some(volume) = cx.get("PersistentVolume", "", name) else {
        return references::missing(cx, &asks, "PersistentVolume", "", name);
    };
    Some(
        problem!("{asks} {volume}, which {}", mismatch(claim, volume)?)
            .remedy(remedy(volume))
            .command(repair::release(claim, volume)),
    )
}

/// For claims that no provisioner will serve.
fn no_volume_fits(cx: &Context, claim: &Object) -> Option<Finding> {
    is_pending(claim).then_some(())?;
    let (name, class) = (class_name(claim), class(cx, claim));
    class.is_none_or(|class| text!(class, StorageClass.provisioner) == NO_PROVISIONER).then_some(())?;
    let mut volumes: Vec<&Object> = cx.list("PersistentVolume", "").iter().filter(|volume| class_name(volume) == name).collect();
    // Without a free volume, the missing class is the cause.
    let lacks_class = class.is_none() && !name.is_empty() && volumes.iter().all(|volume| volume.phase() == "Bound");
    if lacks_class || volumes.iter().any(|volume| mismatch(claim, volume).is_none()) {
        return None;
    }
    // The volume that was most likely meant.
    volumes.sort_by_key(|volume| {
        (
            text!(volume, PersistentVolume.spec.claim_ref.name) != claim.name(),
            volume.phase() == "Bound",
            (volume.created_us() - claim.created_us()).abs(),
        )
    });
    let it = cx.it(claim);
    let finding = match (volumes.first(), class) {
        (Some(volume), _) => problem!("no PersistentVolume fits {it}: {volume} {}", mismatch(claim, volume)?)
            .remedy(remedy(volume))
            .command(repair::release(claim, volume)),
        (None, Some(class)) => {
            problem!("{it} uses {class}, which has no provisioner, and no PersistentVolume of that class exists")
                .remedy("create a PersistentVolume")
        }
        (None, None) if get!(claim, PersistentVolumeClaim.spec.storage_class_name).is_none() => {
            problem!("{it} has no storageClassName, there is no default StorageClass, and no PersistentVolume fits")
                .remedy("name a class; `kubectl get storageclass` lists them")
        }
        (None, None) => problem!(
            "{it} has an empty storageClassName, which turns provisioning off, and no PersistentVolume without a class exists"
        )
        .remedy("remove the field to get the default class"),
    };
    let unknown_class =
        (class.is_none() && !name.is_empty()).then(|| format!("there is no storageclass {name} to provision one"));
    Some(finding.evidence(unknown_class).lowered(cx.seconds_since(claim.created_us()) < 2, Severity::InProgress))
}

fn storage_class(cx: &Context, claim: &Object) -> Option<Finding> {
    let name = Some(class_name(claim)).filter(|name| is_pending(claim) && !name.is_empty())?;
    cx.list("PersistentVolume", "").iter().all(|volume| mismatch(claim, volume).is_some()).then_some(())?;
    let mut finding = references::missing(cx, &format!("{} asks for", cx.it(claim)), "StorageClass", "", name)?;
    if let Some(taken) = cx.list("PersistentVolume", "").iter().find(|volume| class_name(volume) == name) {
        let evidence = mismatch(claim, taken).map(|reason| format!("{taken} has that class name, but {reason}"));
        finding = finding.evidence(evidence).remedy("create another PersistentVolume with that class name");
    }
    if name == "standard" {
        finding = finding.remedy("a new cluster has this class if it is made from kind's config file, or with --private-files");
    }
    let classes = listed(cx.list("StorageClass", "").iter().map(Object::name));
    Some(if classes.is_empty() {
        finding
    } else {
        finding.remedy(format!("recreate the claim with an existing class ({classes})"))
    })
}

fn provisioning(cx: &Context, claim: &Object) -> Option<Finding> {
    let class = class(cx, claim).filter(|_| is_pending(claim))?;
    let (provisioner, it) = (text!(class, StorageClass.provisioner), cx.it(claim));
    // The provisioner says so only once a pod has a node, and its Event expires.
    let shared = texts!(claim, PersistentVolumeClaim.spec.access_modes).into_iter().find(|mode| mode.ends_with("Many"));
    if let Some(mode) = shared.filter(|_| provisioner == NODE_LOCAL)
        && cx.list("PersistentVolume", "").iter().all(|volume| mismatch(claim, volume).is_some())
    {
        let finding =
            problem!("{it} requests the access mode {mode}, which {class} does not support: its volumes are on one node");
        return Some(finding.remedy("recreate the claim with the class shared, or with ReadWriteOnce"));
    }
    if let Some(event) = cx.event(claim, "ProvisioningFailed") {
        return Some(
            problem!("{class} cannot provision a volume for {it}: {}", message(text!(event.message)))
                .remedy("recreate the claim accordingly"),
        );
    }
    let asked = cx.event(claim, "ExternalProvisioning").filter(|_| !is_builtin(provisioner))?;
    let finding = problem!(
        "the provisioner {provisioner} of {class} has not created a volume for {it}; the provisioner may not be installed or running"
    );
    let is_new = cx.seconds_since(time!(asked.metadata.creation_timestamp).unwrap_or(0)) < USUAL;
    Some(finding.likely().remedy("install the provisioner, or use a built-in class").lowered(is_new, Severity::InProgress))
}

fn first_consumer(cx: &Context, claim: &Object) -> Vec<Finding> {
    if !is_pending(claim) {
        return Vec::new();
    }
    let Some(class) = class(cx, claim).filter(|class| text!(class, StorageClass.volume_binding_mode) == "WaitForFirstConsumer")
    else {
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
    let wanted = amount(get!(claim, PersistentVolumeClaim.spec.resources.requests), "storage");
    let size = &get!(claim, PersistentVolumeClaim.status.capacity)?.get("storage")?.0;
    (Quantity::lenient(size).nanos() < Quantity::lenient(wanted).nanos()).then_some(())?;
    let conditions = claim.conditions().iter().filter(|condition| condition.status == "True");
    let condition = conditions.max_by_key(|condition| condition.type_.ends_with("Error"));
    let state = condition.map(|one| format!(" ({}: {})", one.type_, message(&one.message))).unwrap_or_default();
    let severity = match condition {
        Some(condition) if condition.type_.ends_with("Error") => Severity::Problem,
        _ if cx.seconds_since(last_write(claim)) < 20 * USUAL => Severity::InProgress,
        _ => Severity::Note,
    };
    let finding = problem!("{} has {size} and has not been expanded to {wanted}{state}", cx.it(claim)).severity(severity);
    let change = change::of_field(cx, claim, path!(PersistentVolumeClaim.spec.resources), |_| true);
    Some(finding.since(change).remedy("start a pod that mounts it, and check that its driver can expand volumes"))
}

fn released(cx: &Context, volume: &Object) -> Option<Finding> {
    let (it, claim) = (cx.it(volume), text!(volume, PersistentVolume.spec.claim_ref.name));
    match volume.phase() {
        "Failed" => Some(
            problem!("{it} could not be reclaimed: {}", message(text!(volume, PersistentVolume.status.message)))
                .remedy("delete the volume and its data by hand"),
        ),
        "Released" if text!(volume, PersistentVolume.spec.persistent_volume_reclaim_policy) == "Retain" => Some(
            note!(
                "{it} is retained after the deletion of its claim {claim}, and no new claim can bind while its claimRef remains"
            )
            .explaining()
            .remedy(remedy(volume)),
        ),
        _ => None,
    }
}
