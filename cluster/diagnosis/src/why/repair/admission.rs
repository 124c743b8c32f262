//! Commands for pods that a quota, a LimitRange or Pod Security refuses, and the amounts that those allow.

use balsa_api::pod::{effective_limits, effective_requests};
use balsa_api::quantity::{Format, Quantity};
use k8s_openapi::api::core::v1;
use serde_json::{Value, json};

use super::{containers, placement, undo};
use crate::content::Content;
use crate::facts::Facts;
use crate::object::Object;
use crate::upstream;
use crate::why::state::Replicas;
use crate::why::{command, pods};
use crate::words::amount;

/// The side, the resource, and an amount that suits a small program.
const USUAL: [(&str, &str, &str); 4] =
    [("limits", "cpu", "500m"), ("limits", "memory", "512Mi"), ("requests", "cpu", "100m"), ("requests", "memory", "128Mi")];

pub fn usual_request(resource: &str) -> Option<Quantity> {
    USUAL.iter().rfind(|(_, own, _)| *own == resource).map(|(.., usual)| Quantity::lenient(usual))
}

/// What each container of a workload may have of an amount, with room for one more pod in a rollout.
pub fn share(workload: &Object, resource: &str, free: Quantity) -> Quantity {
    let template = workload.template();
    let containers = list!(template.spec.containers).len().max(list!(workload, Pod.spec.containers).len()).max(1);
    let parts = (Replicas::of(workload).wanted.max(1) + 1) * containers as i64;
    match resource {
        "cpu" => Quantity::from_millis(free.millis().max(0) / parts),
        _ => Quantity::from_units(((free.units().max(0) / parts) >> 20) << 20, Format::BinarySi),
    }
}

/// The side and the resource that a key of a quota counts.
fn counted(key: &str) -> (&str, &str) {
    key.split_once('.').unwrap_or(("requests", key))
}

fn used(quota: &Object, key: &str) -> Quantity {
    Quantity::lenient(amount(get!(quota, ResourceQuota.status.used), key))
}

fn ranges<'f>(facts: &'f Facts, namespace: &str) -> impl Iterator<Item = &'f v1::LimitRangeItem> {
    facts.list("LimitRange", namespace).iter().flat_map(|range| list!(range, LimitRange.spec.limits))
}

fn within_ranges(facts: &Facts, namespace: &str, resource: &str, mut wanted: Quantity) -> Quantity {
    for range in ranges(facts, namespace) {
        wanted = map!(range.max).get(resource).map_or(wanted, |most| wanted.min(Quantity::lenient(&most.0)));
        wanted = map!(range.min).get(resource).map_or(wanted, |least| wanted.max(Quantity::lenient(&least.0)));
    }
    wanted
}

/// The amount closest to `wanted` that the quotas and LimitRanges allow a container.
pub fn allowed(facts: &Facts, workload: &Object, side: &str, resource: &str, mut wanted: Quantity) -> Quantity {
    for quota in facts.list("ResourceQuota", workload.namespace()) {
        for (key, hard) in map!(quota, ResourceQuota.spec.hard).iter().filter(|(key, _)| counted(key) == (side, resource)) {
            wanted = wanted.min(share(workload, resource, Quantity::lenient(&hard.0).minus(&used(quota, key))));
        }
    }
    within_ranges(facts, workload.namespace(), resource, wanted)
}

pub fn written(container: &Value, side: &str, resource: &str) -> Option<Quantity> {
    container["resources"][side][resource].as_str().map(Quantity::lenient)
}

pub fn write(container: &mut Value, side: &str, resource: &str, amount: Quantity) {
    container["resources"][side][resource] = json!(amount.to_string());
}

/// Gives a request to the containers that have none.
pub fn set_requests(facts: &Facts, workload: &Object, resource: &str) -> Option<String> {
    let request = allowed(facts, workload, "requests", resource, usual_request(resource)?);
    let has_none = |one: &&mut Value| ["requests", "limits"].iter().all(|side| written(one, side, resource).is_none());
    command::edit_pods(facts, workload, |spec| {
        command::containers(spec).filter(has_none).for_each(|one| write(one, "requests", resource, request));
    })
}

/// Sets the amounts that quotas demand, and moves the others into the LimitRanges.
fn fit(facts: &Facts, workload: &Object, container: &mut Value) {
    let namespace = workload.namespace();
    let keys = facts.list("ResourceQuota", namespace).iter().flat_map(|quota| map!(quota, ResourceQuota.spec.hard).keys());
    let demanded = Vec::from_iter(keys.map(|key| counted(key)));
    for (side, resource, usual) in USUAL {
        let request = written(container, "requests", resource);
        let default = ranges(facts, namespace).find_map(|range| map!(range.default).get(resource));
        let is_above_default = side == "limits" && default.is_some_and(|limit| Some(Quantity::lenient(&limit.0)) < request);
        let wanted = match written(container, side, resource) {
            Some(own) => own,
            None if is_above_default || default.is_none() && demanded.iter().any(|(_, own)| *own == resource) => {
                allowed(facts, workload, side, resource, Quantity::lenient(usual)).max(request.unwrap_or(Quantity::ZERO))
            }
            None => continue,
        };
        let wanted = within_ranges(facts, namespace, resource, wanted);
        let limit = written(container, "limits", resource).filter(|_| side == "requests");
        write(container, side, resource, limit.map_or(wanted, |limit| wanted.min(limit)));
    }
}

/// For each key of a quota, what it has to be for the missing pods of a workload, if it is less.
fn shortfalls<'q>(facts: &Facts, workload: &Object, quota: &'q Object) -> Option<Vec<(&'q str, Quantity)>> {
    let active = Vec::from_iter(pods::of(facts, workload).into_iter().filter(|pod| pods::is_active(pod)));
    let missing = (Replicas::of(workload).wanted - active.len() as i64).max(1);
    let spec = workload.template()?.spec.as_ref()?;
    let default = |side: &str, resource: &str| {
        let of_range = |range: &v1::LimitRangeItem| {
            let defaults = if side == "limits" { map!(range.default) } else { map!(range.default_request) };
            Some(Quantity::lenient(&defaults.get(resource)?.0).times(spec.containers.len() as i64))
        };
        ranges(facts, workload.namespace()).find_map(of_range)
    };
    let shortfall = |key: &'q String| {
        let (side, resource) = counted(key);
        let request = effective_requests(spec).remove(resource).filter(|_| side == "requests");
        let each = match resource {
            "pods" | "count/pods" => Quantity::lenient("1"),
            _ => request.or_else(|| effective_limits(spec).remove(resource)).or_else(|| default(side, resource))?,
        };
        let needed = each.times(missing).plus(&used(quota, key));
        (needed > Quantity::lenient(amount(get!(quota, ResourceQuota.spec.hard), key))).then_some((key.as_str(), needed))
    };
    Some(map!(quota, ResourceQuota.spec.hard).keys().filter_map(shortfall).collect())
}

fn exceeded(facts: &Facts, workload: &Object, quota: &Object) -> Option<String> {
    let needed = shortfalls(facts, workload, quota).filter(|needed| !needed.is_empty())?;
    let had_room = |old: &Content| {
        needed.iter().all(|(key, needed)| {
            map!(old, ResourceQuota.spec.hard).get(*key).is_none_or(|hard| Quantity::lenient(&hard.0) >= *needed)
        })
    };
    let lower_requests = || {
        let smaller = |(key, _): &(&str, Quantity)| {
            let (side, resource) = counted(key);
            let request = allowed(facts, workload, side, resource, usual_request(resource)?);
            (side == "requests" && !request.is_zero()).then(|| (resource.to_owned(), request))
        };
        let requests: Vec<(String, Quantity)> = needed.iter().map(smaller).collect::<Option<_>>()?;
        command::edit_pods(facts, workload, |spec| placement::lower_requests(spec, &requests))
    };
    undo::field(facts, quota, "spec", had_room)
        .or_else(|| placement::without_surge(facts, workload))
        .or_else(|| undo::failed_rollout(facts, workload))
        .or_else(|| lower_requests().filter(|_| pods::of(facts, workload).is_empty()))
        .or_else(|| {
            let hard = Value::from_iter(needed.iter().map(|(key, needed)| (*key, needed.to_string())));
            command::set(quota, &json!({"hard": hard}))
        })
}

/// `said` is the API server's refusal of a pod.
pub fn of_refusal(facts: &Facts, workload: &Object, said: &str) -> Option<String> {
    let quota = upstream::refusing_quota(said);
    if let Some((name, _)) = quota.filter(|(_, detail)| upstream::unspecified(detail).is_empty()) {
        return exceeded(facts, workload, facts.get("ResourceQuota", workload.namespace(), name)?);
    }
    let edit =
        |change: &dyn Fn(&mut Value)| command::edit_pods(facts, workload, |spec| command::containers(spec).for_each(change));
    if quota.is_some() || upstream::is_about_limits(said) {
        return edit(&|container| fit(facts, workload, container));
    }
    if !upstream::lacks_only_hardening(said) {
        return undo::failed_rollout(facts, workload);
    }
    let template = workload.template();
    let has_user = number!(template.spec.security_context.run_as_user) > 0;
    let hardened = json!({"allowPrivilegeEscalation": false, "runAsNonRoot": true, "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"}});
    edit(&|container| {
        let context = &mut container["securityContext"];
        json_patch::merge(context, &hardened);
        if !has_user && context["runAsUser"].is_null() {
            context["runAsUser"] = json!(containers::UNPRIVILEGED);
        }
    })
}
