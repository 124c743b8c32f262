//! Compares the answers that clients got with the store's history. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::client::{Answer, Request, Verb};
use super::history::Event;
use super::workload::{ARGUMENTS, Effect};
use crate::value::{is_deleting, text, uid};

/// A request with its answer.
#[derive(Debug)]
pub struct Exchange {
    pub request: Request,
    pub effect: Effect,
    pub answer: Answer,
}

/// What contradicts "applied once and answered truly, or answered as unknown".
pub fn findings(exchanges: &[Exchange], events: &[Event]) -> Vec<String> {
    let mut findings = Vec::new();
    let mut groups: Vec<Vec<&Exchange>> = Vec::new();
    for exchange in exchanges {
        findings.extend(wrong_answer(exchange));
        let is_alike = |other: &Exchange| other.effect == exchange.effect && other.request.path == exchange.request.path;
        match groups.iter_mut().find(|group| is_alike(group[0])) {
            Some(group) => group.push(exchange),
            None => groups.push(vec![exchange]),
        }
    }
    findings.extend(groups.iter().filter_map(|group| miscounted(group, events)));
    findings.extend(overcharged(exchanges, events));
    findings.extend(misallocated(events));
    findings
}

/// An answer that the workload gives no reason for.
fn wrong_answer(Exchange { request, answer, .. }: &Exchange) -> Option<String> {
    let is_possible = match answer.code {
        409 if answer.body["reason"] == "AlreadyExists" => {
            request.verb == Verb::Create && request.body["metadata"]["name"].is_string()
        }
        422 => request.verb == Verb::JsonPatch,
        code => matches!(code, 200 | 201 | 404 | 409 | 503 | 504),
    };
    (!is_possible).then(|| format!("{:?} {} was answered {} {}", request.verb, request.path, answer.code, answer.body["message"]))
}

/// Whether an event is the effect of such a request.
fn is_effect(Exchange { request, effect, .. }: &Exchange, event: &Event) -> bool {
    let (Event { before, after, .. }, [resource, name, _]) = (event, request.parts());
    let length = |object: &Value, list: &str| object.pointer(list).and_then(Value::as_array).map_or(0, Vec::len);
    let is_target = event.resource() == resource && (name.is_empty() || event.name() == name);
    is_target
        && match effect {
            Effect::Sets(field, value) => after.pointer(field) == Some(value) && before.pointer(field) != Some(value),
            Effect::Appends => !before.is_null() && length(after, ARGUMENTS) > length(before, ARGUMENTS),
            Effect::Deletes | Effect::Evicts => after.is_null(),
            Effect::DeletesOrMarks => !is_deleting(before) && (after.is_null() || is_deleting(after)),
            Effect::Finalizes => length(after, "/metadata/finalizers") < length(before, "/metadata/finalizers"),
            Effect::DeletesCollection => after.is_null() && before["metadata"]["labels"]["generated"].is_string(),
        }
}

/// Requests with the same effect on the same object: each success is in the history, and nothing but successes and unknowns.
fn miscounted(group: &[&Exchange], events: &[Event]) -> Option<String> {
    let Exchange { request, effect, .. } = group[0];
    let applied: Vec<&Event> = events.iter().filter(|event| is_effect(group[0], event)).collect();
    let successes: Vec<&Answer> = group.iter().map(|exchange| &exchange.answer).filter(|answer| answer.is_ok()).collect();
    let unknown = group.iter().filter(|exchange| exchange.answer.is_unknown()).count();
    let is_right = match effect {
        Effect::DeletesCollection => {
            let listed = successes.iter().filter_map(|answer| answer.body["items"].as_array()).flatten();
            let listed: BTreeSet<&str> = listed.map(uid).collect();
            let deleted: BTreeSet<&str> = applied.iter().map(|event| uid(&event.before)).collect();
            listed == deleted || unknown > 0 && listed.is_subset(&deleted)
        }
        Effect::DeletesOrMarks => applied.len() <= successes.len() + unknown,
        _ => {
            let mut unclaimed: BTreeSet<i64> = applied.iter().map(|event| event.revision).collect();
            let are_revisions_true =
                successes.iter().filter_map(|answer| answer.revision()).all(|revision| unclaimed.remove(&revision));
            are_revisions_true && (successes.len()..=successes.len() + unknown).contains(&applied.len())
        }
    };
    (!is_right).then(|| {
        let answers: Vec<_> = group.iter().map(|exchange| (exchange.answer.code, exchange.answer.revision())).collect();
        let revisions: Vec<i64> = applied.iter().map(|event| event.revision).collect();
        format!("{:?} {} ({effect:?}) was answered {answers:?} and applied at {revisions:?}", request.verb, request.path)
    })
}

/// The quota is charged once for a Secret and the budget once for a pod, before the write. A failed write may have been charged.
fn overcharged(exchanges: &[Exchange], events: &[Event]) -> Vec<String> {
    let last =
        |resource: &str| events.iter().rfind(|event| event.resource() == resource).map_or(&Value::Null, |event| &event.after);
    let used = text(last("resourcequotas"), "/status/used/secrets").parse().unwrap_or(usize::MAX);
    let created = events.iter().filter(|event| event.resource() == "secrets").count();
    let creations = exchanges.iter().filter(|exchange| exchange.request.path == "secrets").count();
    let allowed = last("poddisruptionbudgets.policy")["status"]["disruptionsAllowed"].as_u64().unwrap_or_default();
    let disrupted = usize::try_from(1000 - allowed).unwrap_or(usize::MAX);
    let evicted = events.iter().filter(|event| event.resource() == "pods" && event.after.is_null()).count();
    let evictions = exchanges.iter().filter(|exchange| exchange.effect == Effect::Evicts);
    let targets = evictions.map(|exchange| &exchange.request.path).collect::<BTreeSet<_>>().len();
    [("quota", used, created, creations), ("disruption budget", disrupted, evicted, targets)]
        .into_iter()
        .filter(|(_, charged, done, asked)| !(done..=asked).contains(&charged))
        .map(|(what, charged, done, asked)| {
            format!("the {what} was charged {charged} times for {done} objects of {asked} requested")
        })
        .collect()
}

/// At every revision a Service has the claims of its address and its node port, and no Service ever claims a second one.
fn misallocated(events: &[Event]) -> BTreeSet<String> {
    let mut findings = BTreeSet::new();
    let mut services: BTreeMap<&str, &Value> = BTreeMap::new();
    let mut owners: BTreeMap<&str, &str> = BTreeMap::new();
    let mut claimed: BTreeMap<(&str, &str), &str> = BTreeMap::new();
    for event in events {
        match event.resource() {
            "services" => drop(services.insert(event.name(), &event.after)),
            resource @ ("ipaddresses.networking.k8s.io" | "balsa-nodeports") => {
                let owner = [&event.after["uid"], &event.after["metadata"]["annotations"]["balsa/service-uid"]];
                let owner = owner.into_iter().find_map(Value::as_str).unwrap_or_default();
                owners.insert(event.name(), owner);
                if !owner.is_empty() && *claimed.entry((resource, owner)).or_insert_with(|| event.name()) != event.name() {
                    findings.insert(format!("the Service {owner} claimed a second one of {resource}"));
                }
            }
            _ => continue,
        }
        for service in services.values().filter(|service| !service.is_null()) {
            for claim in [text(service, "/spec/clusterIP"), &service["spec"]["ports"][0]["nodePort"].to_string()] {
                if owners.get(claim) != Some(&uid(service)) {
                    findings.insert(format!("the Service {} has {claim} without its claim", uid(service)));
                }
            }
        }
    }
    findings
}
