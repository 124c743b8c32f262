//! Why PodDisruptionBudgets refuse an eviction.

use super::engine::Context;
use super::finding::Finding;
use super::pods;
use crate::object::{Fields as _, Object};
use crate::words::listed;

pub fn covering<'c>(cx: &'c Context, pod: &Object) -> Vec<&'c Object> {
    let budgets = cx.list("PodDisruptionBudget", pod.namespace()).iter();
    budgets.filter(|budget| pods::matches(budget.at("spec.selector"), pod.at("metadata.labels"))).collect()
}

pub fn overlap(cx: &Context, pod: &Object) -> Option<Finding> {
    let budgets = covering(cx, pod);
    (budgets.len() > 1).then(|| {
        problem!(
            "{pod} cannot be evicted, because more than one PodDisruptionBudget covers it: {}",
            listed(budgets.iter().map(|one| one.name()))
        )
        .remedy("delete one of the budgets, or narrow their selectors")
        .about(budgets[0].reference())
    })
}

pub fn exhausted(cx: &Context, budget: &Object) -> Option<Finding> {
    let [expected, healthy, allowed] =
        ["expectedPods", "currentHealthy", "disruptionsAllowed"].map(|field| budget["status"].number(field));
    (expected > 0 && allowed == 0).then(|| {
        let field = if budget.at("spec.minAvailable").is_null() { "maxUnavailable" } else { "minAvailable" };
        let limit = budget["spec"].scalar(field);
        problem!("{} allows no disruptions, so evictions and drains are refused: its {field} is {limit}, with {healthy} of {expected} pods healthy", cx.it(budget))
            .remedy(if healthy < expected { "make its pods ready" } else { "run more replicas" })
            .remedy(format!("loosen {field}"))
            .about(budget.reference())
    })
}
