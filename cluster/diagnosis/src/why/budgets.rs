//! Why PodDisruptionBudgets refuse an eviction.

use balsa_api::pod::budget_selects;

use super::engine::Context;
use super::finding::Finding;
use crate::object::Object;
use crate::words::{listed, scalar};

pub fn covering<'c>(cx: &'c Context, pod: &Object) -> Vec<&'c Object> {
    let budgets = cx.list("PodDisruptionBudget", pod.namespace()).iter();
    budgets.filter(|one| get!(one, PodDisruptionBudget).is_some_and(|one| budget_selects(one, Some(pod.labels())))).collect()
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
    let own = get!(budget, PodDisruptionBudget)?;
    let expected = number!(own.status.expected_pods);
    let healthy = number!(own.status.current_healthy);
    (expected > 0 && number!(own.status.disruptions_allowed) == 0).then(|| {
        let field = if get!(own.spec.min_available).is_none() { "maxUnavailable" } else { "minAvailable" };
        let limit = scalar(get!(own.spec.min_available).or_else(|| get!(own.spec.max_unavailable)));
        problem!("{} allows no disruptions, so evictions and drains are refused: its {field} is {limit}, with {healthy} of {expected} pods healthy", cx.it(budget))
            .remedy(if healthy < expected { "make its pods ready" } else { "run more replicas" })
            .remedy(format!("loosen {field}"))
            .about(budget.reference())
    })
}
