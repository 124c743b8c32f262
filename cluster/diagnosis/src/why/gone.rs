//! Objects that no longer exist, or never did: who deleted them or what refused them, and how a pod's containers had ended.

use balsa_proto::steps::Stage;

use super::engine::Context;
use super::finding::{Finding, Severity};
use super::state::State;
use super::{Diagnosis, Verdict, pods, rules};
use crate::facts::Facts;
use crate::name::Named;
use crate::object::Reference;
use crate::time::clock;
use crate::timeline::Timeline;
use crate::upstream;
use crate::words::message;

/// `was …`: the cause of a deletion.
fn deletion(facts: &Facts, timeline: &Timeline, when: &str) -> String {
    let by = timeline.deletion().map(|request| format!(" by {}", request.requester())).unwrap_or_default();
    let disruption = timeline.object().condition("DisruptionTarget");
    if let Some(fault) = timeline.steps_of(Stage::Fault).rfind(|fault| fault.reason == "delete") {
        return format!("was deleted {when} by the injected fault \"{}\"", fault.message);
    }
    let detail = message(&disruption.message);
    match disruption.reason.as_str() {
        _ if disruption.status != "True" => format!("was deleted {when}{by}"),
        "PreemptionByScheduler" => {
            let uid = timeline.steps_of(Stage::Event).rev().find_map(|step| upstream::preemptor(&step.message));
            let preemptor = uid.and_then(|uid| facts.list("Pod", "").iter().find(|pod| pod.uid() == uid));
            let name = preemptor.map_or_else(|| "a pod with".to_owned(), |pod| format!("{}, which has", pod.reference()));
            format!("was preempted {when} by {name} a higher priority")
        }
        "EvictionByEvictionAPI" => format!("was evicted {when}{by} through the Eviction API, as `kubectl drain` does"),
        "DeletionByTaintManager" => format!("was evicted {when} because its node was lost or tainted ({detail})"),
        "TerminationByKubelet" => format!("was terminated {when} by its node ({detail})"),
        reason => format!("was deleted {when}{by} ({reason}: {detail})"),
    }
}

pub fn diagnose(facts: &Facts, named: &Named) -> Option<Diagnosis> {
    let Named { resource, namespace, name } = named;
    let timeline = facts.history(&resource.id, namespace, name)?;
    let object = Reference { kind: resource.singular.clone(), namespace: namespace.clone(), name: name.clone() };
    let at = |us| format!("at {} ({} ago)", clock(us, facts.now.time_zone()), facts.age(us));
    let own = |rule, finding: Finding| Finding { rule, ..finding.about(object.clone()) };
    let Some(last) = pods::last_state(resource, timeline) else {
        let refusal = timeline.steps.iter().rfind(|step| step.failed)?;
        let cause = problem!(
            "{}'s request to create it was refused {}: {}",
            refusal.requester(),
            at(refusal.began_us),
            message(&refusal.message)
        );
        let state = State::new(false, "does not exist");
        let diagnosis =
            Diagnosis::new(&Context::new(facts, rules::RULES, None), object.clone(), &state, vec![own("refused", cause)]);
        return Some(Diagnosis { verdict: Verdict::NotFound, ..diagnosis });
    };
    let (cx, when) = (Context::new(facts, rules::RULES, Some(&last)), timeline.deleted_us.map(at)?);
    let mut findings = cx.findings(&last);
    let mut cause = note!("it {}", deletion(facts, timeline, &when));
    if let Some(exit) = findings.first() {
        cause.cause = format!("{}; before that, {}", cause.cause, exit.statement());
    }
    findings.insert(0, own("deleted", cause));
    findings.iter_mut().for_each(|finding| *finding = std::mem::take(finding).severity(Severity::Note));
    findings[0].explains_state = true;
    let state = State::new(false, "no longer exists");
    Some(Diagnosis { verdict: Verdict::NotFound, ..Diagnosis::new(&cx, object, &state, findings) })
}
