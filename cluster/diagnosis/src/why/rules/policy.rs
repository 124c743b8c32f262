//! NetworkPolicies, PodDisruptionBudgets and ResourceQuotas. What they forbid is mostly intended, so most findings are notes; the
//! object that suffers from it has the problem.

use balsa_api::pod::selector_matches;
use balsa_api::quantity::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use crate::facts::{WORKLOADS, template_labels};
use crate::object::Object;
use crate::why::engine::Check::{Many, One};
use crate::why::engine::{Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::{budgets, pods, policies};
use crate::words::{amount, counted, listed, message, selector};

pub const RULES: &[Rule] = &[
    rule("selects-nothing", &["NetworkPolicy", "PodDisruptionBudget"], "selector", One(selects_nothing)),
    rule("policy-types", &["NetworkPolicy"], "policyTypes", One(unused_rules)),
    rule("policy-overridden", &["NetworkPolicy"], "other policies", One(overridden)),
    rule("policy-blocks-dns", &["NetworkPolicy"], "DNS", One(blocks_dns)),
    rule("policy-peer", &["NetworkPolicy"], "peers", One(peer)),
    rule("policy-denies-all", &["NetworkPolicy"], "", One(denies_all)),
    rule("budget-overlap", &["PodDisruptionBudget"], "other budgets", One(budget_overlap)),
    rule("budget-exhausted", &["PodDisruptionBudget"], "allowed disruptions", Many(budget_exhausted)),
    rule("quota-exhausted", &["ResourceQuota"], "usage, and workloads that it refuses", Many(quota_exhausted)),
];

fn selector_of(object: &Object) -> Option<&LabelSelector> {
    get!(object, NetworkPolicy.spec.pod_selector).or_else(|| get!(object, PodDisruptionBudget.spec.selector))
}

fn selected<'c>(cx: &'c Context, object: &Object) -> Vec<&'c Object> {
    pods::selected(cx, object.namespace(), selector_of(object))
}

/// Whether a selector matches a pod, or would once a workload has pods.
fn has_match(cx: &Context, namespace: &str, selector: Option<&LabelSelector>) -> bool {
    let mut workloads = WORKLOADS.iter().flat_map(|kind| cx.list(kind, namespace));
    !pods::selected(cx, namespace, selector).is_empty()
        || workloads.any(|one| selector_matches(selector, Some(template_labels(one))))
}

fn hint(cx: &Context, namespace: &str, selector: Option<&LabelSelector>) -> String {
    pods::nearest(cx, namespace, map!(selector.match_labels))
        .map(|pod| format!("; {pod} has {}", pods::own_labels(pod)))
        .unwrap_or_default()
}

fn selects_nothing(cx: &Context, object: &Object) -> Option<Finding> {
    let (own, namespace) = (selector_of(object), object.namespace());
    (!selector(own).is_empty() && !has_match(cx, namespace, own)).then(|| {
        let its = cx.its(
            object,
            &format!("{} {}", if object.kind() == "NetworkPolicy" { "podSelector" } else { "selector" }, selector(own)),
        );
        note!("no pod matches {its}, so it has no effect{}", hint(cx, namespace, own)).remedy("correct the selector")
    })
}

fn unused_rules(cx: &Context, policy: &Object) -> Option<Finding> {
    let is_unused = |direction: &&str| {
        !policies::rules(policy, direction).is_empty() && !texts!(policy, NetworkPolicy.spec.policy_types).contains(direction)
    };
    let direction = ["Ingress", "Egress"].into_iter().find(is_unused)?;
    let its = cx.its(policy, &format!("{} rules", direction.to_lowercase()));
    Some(
        problem!("{its} have no effect, because policyTypes does not list {direction}")
            .remedy(format!("add {direction} to policyTypes")),
    )
}

/// Policies add up, so one that allows everything defeats the others.
fn overridden(cx: &Context, policy: &Object) -> Option<Finding> {
    let pod = cx.is_subject(policy).then(|| selected(cx, policy).into_iter().next())??;
    texts!(policy, NetworkPolicy.spec.policy_types).into_iter().find_map(|direction| {
        let allows_all = |other: &&Object| policies::rules(other, direction).contains(&(&[], &[]));
        let other = policies::isolating(cx, pod, direction).into_iter().find(allows_all)?;
        let (who, direction) = (cx.it(other), direction.to_lowercase());
        Some(
            note!("{who} has an empty rule that allows all {direction} for {pod}, and policies only add to each other")
                .remedy("remove the empty rule"),
        )
    })
}

fn blocks_dns(cx: &Context, policy: &Object) -> Option<Finding> {
    texts!(policy, NetworkPolicy.spec.policy_types).contains(&"Egress").then_some(())?;
    let groups = pods::groups(cx, &selected(cx, policy));
    Some(groups.iter().take(20).find_map(|group| policies::of_dns(cx, group[0]))?.severity(Severity::Note))
}

fn peer(cx: &Context, policy: &Object) -> Option<Finding> {
    let rules = ["Ingress", "Egress"].into_iter().flat_map(|direction| policies::rules(policy, direction));
    rules.flat_map(|(peers, _)| peers).find_map(|peer| {
        let pods = peer.pod_selector.as_ref();
        let namespaces = peer.namespace_selector.as_ref();
        let one = format!("one of {}", cx.its(policy, "rules"));
        if namespaces.is_some() {
            let is_matched = cx.list("Namespace", "").iter().any(|one| selector_matches(namespaces, Some(one.labels())));
            let finding = note!("no namespace matches the namespaceSelector {} in {one}", selector(namespaces));
            return (!is_matched).then(|| finding.remedy("label the namespace, or select it by kubernetes.io/metadata.name"));
        }
        (!selector(pods).is_empty() && !has_match(cx, policy.namespace(), pods)).then(|| {
            note!(
                "no pod in namespace {} matches the podSelector {} in {one}{}",
                policy.namespace(),
                selector(pods),
                hint(cx, policy.namespace(), pods)
            )
            .remedy("correct the selector; for pods of another namespace, add a namespaceSelector")
        })
    })
}

fn denies_all(cx: &Context, policy: &Object) -> Option<Finding> {
    let is_closed = |direction: &&str| policies::rules(policy, direction).is_empty();
    let closed: Vec<String> =
        texts!(policy, NetworkPolicy.spec.policy_types).into_iter().filter(is_closed).map(str::to_lowercase).collect();
    (!closed.is_empty() && cx.is_subject(policy)).then(|| {
        note!(
            "it denies all {} for {}, except what other policies allow",
            listed(closed),
            counted(selected(cx, policy).len(), "pod")
        )
        .evidence(["`balsa why service/NAME --from pod/NAME` checks one connection".to_owned()])
        .explaining()
    })
}

fn budget_overlap(cx: &Context, budget: &Object) -> Option<Finding> {
    let pod = selected(cx, budget).into_iter().next()?;
    budgets::overlap(cx, pod)
}

fn budget_exhausted(cx: &Context, budget: &Object) -> Vec<Finding> {
    let failed = budget.condition("DisruptionAllowed");
    if failed.reason == "SyncFailed" {
        return vec![
            problem!("{} cannot be computed, so it allows no evictions: {}", cx.its(budget, "status"), message(&failed.message))
                .remedy("use an integer minAvailable, which needs no owner"),
        ];
    }
    let mut found = Vec::from_iter(budgets::exhausted(cx, budget).map(|finding| finding.severity(Severity::Note)));
    if !found.is_empty() {
        found.extend(
            pods::findings(cx, &selected(cx, budget)).into_iter().filter(|finding| finding.severity == Severity::Problem),
        );
    }
    found
}

fn quota_exhausted(cx: &Context, quota: &Object) -> Vec<Finding> {
    let status = get!(quota, ResourceQuota.status);
    let amounts = map!(status.hard).iter().map(|(name, hard)| (name, hard.0.as_str(), amount(get!(status.used), name)));
    let is_full = |(_, hard, used): &(&String, &str, &str)| {
        !Quantity::lenient(hard).is_zero() && Quantity::lenient(used).nanos() >= Quantity::lenient(hard).nanos()
    };
    let full: Vec<String> = amounts.filter(is_full).map(|(name, hard, used)| format!("{name} ({used} of {hard})")).collect();
    let workloads =
        WORKLOADS.iter().flat_map(|kind| cx.list(kind, quota.namespace())).filter(|one| cx.workload(one).uid() == one.uid());
    let mut found: Vec<Finding> = workloads
        // A list would name the quota among the objects that the refusal affects.
        .filter(|_| cx.is_subject(quota))
        .flat_map(|one| cx.obstacles(one))
        .filter(|finding| finding.rule == "creation-refused" && finding.part == quota.name())
        .collect();
    found.extend((!full.is_empty()).then(|| {
        note!("{} is exhausted: {}", cx.it(quota), listed(full)).remedy("delete what is not needed, or raise the quota")
    }));
    found
}
