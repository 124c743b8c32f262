//! Requests that the API server refuses a pod, known from its `Forbidden` Events or from the pod's output.

use std::collections::BTreeSet;

use balsa_api::kinds::rbac::{self, has};
use k8s_openapi::api::rbac::v1::{PolicyRule, Subject};

use super::POD;
use crate::facts::{Facts, event_time};
use crate::object::{Object, Reference};
use crate::upstream::{self, Forbidden};
use crate::why::container::Container;
use crate::why::engine::{Check, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::repair::supply;
use crate::why::trouble::Trouble;
use crate::words::{counted, listed, similar};

pub const REFUSED: Rule = rule("permission-refused", POD, "refused API requests", Check::Container(refused));

/// Seconds after which repeated refusals have ended, at the earliest and at the latest.
const QUIET: i64 = 90;
const RECENT: i64 = 900;

fn has_resource(rule: &PolicyRule, asked: &Forbidden) -> bool {
    let (resource, subresource) = asked.resource.split_once('/').unwrap_or((&asked.resource, ""));
    rbac::has_resource(list!(rule.resources), resource, subresource)
}

/// A binding with the role that it refers to.
struct Grant<'f> {
    binding: &'f Object,
    role: Option<&'f Object>,
}

impl<'f> Grant<'f> {
    /// Those that may concern a request: of the cluster, and of the namespaces of the request and of the account.
    fn all(facts: &'f Facts, asked: &Forbidden) -> Vec<Self> {
        let namespaces = BTreeSet::from([&asked.namespace, &asked.account_namespace]).into_iter().filter(|one| !one.is_empty());
        let bindings = namespaces.flat_map(|one| facts.list("RoleBinding", one)).chain(facts.list("ClusterRoleBinding", ""));
        let grant = |binding: &'f Object| {
            let role = get!(binding, [RoleBinding, ClusterRoleBinding].role_ref);
            Self { binding, role: role.and_then(|role| facts.get(&role.kind, binding.namespace(), &role.name)) }
        };
        bindings.map(grant).collect()
    }

    fn subjects(&self) -> &'f [Subject] {
        list!(self.binding, [RoleBinding, ClusterRoleBinding].subjects)
    }

    fn namespace_of(&self, subject: &'f Subject) -> &'f str {
        subject.namespace.as_deref().filter(|own| !own.is_empty()).unwrap_or_else(|| self.binding.namespace())
    }

    fn rules(&self) -> &'f [PolicyRule] {
        self.role.map(|role| list!(role, [Role, ClusterRole].rules)).unwrap_or_default()
    }

    fn binds(&self, asked: &Forbidden) -> bool {
        let Forbidden { account, account_namespace, .. } = asked;
        self.subjects().iter().any(|subject| match (subject.kind.as_str(), subject.name.as_str()) {
            ("ServiceAccount", name) => name == account && self.namespace_of(subject) == account_namespace,
            ("User", name) => name == format!("system:serviceaccount:{account_namespace}:{account}"),
            (_, "system:authenticated" | "system:serviceaccounts") => true,
            (_, group) => group == format!("system:serviceaccounts:{account_namespace}"),
        })
    }

    fn reaches(&self, asked: &Forbidden) -> bool {
        self.binding.namespace().is_empty() || self.binding.namespace() == asked.namespace
    }

    fn allows(&self, asked: &Forbidden) -> bool {
        self.rules().iter().any(|rule| {
            let has_name = list!(rule.resource_names).is_empty() || list!(rule.resource_names).contains(&asked.name);
            has(&rule.verbs, &asked.verb) && has(list!(rule.api_groups), &asked.group) && has_resource(rule, asked) && has_name
        })
    }

    /// How it narrowly fails to allow a request.
    fn mistake(&self, asked: &Forbidden) -> Option<String> {
        let binding = self.binding;
        let role = self.role?;
        if !self.binds(asked) {
            let is_near =
                |subject: &&Subject| subject.name == "default" || similar(&asked.account, [subject.name.as_str()]).is_some();
            let subject = self.subjects().iter().find(is_near).filter(|_| self.reaches(asked) && self.allows(asked))?;
            let other = format!("{} {}/{}", subject.kind.to_lowercase(), self.namespace_of(subject), subject.name);
            return Some(format!("{binding} gives {role} to {other} instead"));
        }
        if !self.reaches(asked) {
            return self.allows(asked).then(|| format!("{binding} gives it {role} only in namespace {}", binding.namespace()));
        }
        let rules = Vec::from_iter(self.rules().iter().filter(|rule| has_resource(rule, asked)));
        let first = *rules.first()?;
        let in_group = Vec::from_iter(rules.into_iter().filter(|rule| has(list!(rule.api_groups), &asked.group)));
        Some(match in_group.iter().copied().find(|rule| has(&rule.verbs, &asked.verb)) {
            Some(rule) => format!("{role} allows that only for the resourceNames {}", listed(list!(rule.resource_names))),
            None if in_group.is_empty() => {
                format!(
                    "{role} has {} under the apiGroups {:?} instead of {:?}",
                    asked.resource,
                    list!(first.api_groups),
                    asked.group
                )
            }
            None => format!("{role} allows only {} on {}", listed(in_group.iter().flat_map(|rule| &rule.verbs)), asked.resource),
        })
    }
}

pub fn is_granted(facts: &Facts, asked: &Forbidden) -> bool {
    Grant::all(facts, asked).iter().any(|grant| grant.binds(asked) && grant.reaches(asked) && grant.allows(asked))
}

/// A pod runs as `default`, while an account that no pod uses has the permission.
fn unused_account(container: &Container, asked: &Forbidden) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    if asked.account != "default" {
        return None;
    }
    let is_used =
        |name: &str| cx.list("Pod", pod.namespace()).iter().any(|one| text!(one, Pod.spec.service_account_name) == name);
    let is_meant = |name: &&str| !is_used(name) && is_granted(cx, &Forbidden { account: (*name).to_owned(), ..asked.clone() });
    let name = cx.list("ServiceAccount", pod.namespace()).iter().map(Object::name).find(is_meant)?;
    let finding = problem!("the permission belongs to serviceaccount {name}, which the pod's serviceAccountName does not name");
    Some(finding.remedy(format!("set serviceAccountName: {name}")).command(supply::account(container, name)))
}

/// What is wrong with the roles and bindings.
fn cause(container: &Container, asked: &Forbidden) -> Finding {
    let mut grants = Grant::all(container.cx, asked);
    grants.retain(|grant| !grant.binding.labels().contains_key("kubernetes.io/bootstrapping"));
    let (own, others): (Vec<Grant>, Vec<Grant>) = grants.into_iter().partition(|grant| grant.binds(asked));
    let mut dangling = own.iter().filter(|grant| grant.role.is_none()).flat_map(|grant| container.cx.obstacles(grant.binding));
    if let Some(finding) = dangling.next().or_else(|| unused_account(container, asked)) {
        return finding;
    }
    let roles = listed(own.iter().filter_map(|grant| grant.role));
    let finding = match own.iter().chain(&others).find_map(|grant| grant.mistake(asked)) {
        Some(mistake) => problem!("{mistake}"),
        None if roles.is_empty() => problem!("no RoleBinding or ClusterRoleBinding gives it a role there"),
        None => problem!("no rule of {roles} allows that"),
    };
    let account =
        Reference { kind: "serviceaccount".to_owned(), namespace: asked.account_namespace.clone(), name: asked.account.clone() };
    finding
        .about(account)
        .remedy("correct the role, its binding or the pod's serviceAccountName, if the program should have this permission")
}

struct Refusal {
    asked: Forbidden,
    /// Otherwise the program went on without the permission.
    is_current: bool,
    /// By the API server; a log may only repeat what a client sent.
    is_recorded: bool,
    evidence: String,
}

impl Refusal {
    /// Whether a command may grant it. It never grants what lets an account take other permissions.
    fn may_be_granted(&self) -> bool {
        let Forbidden { verb, resource, group, namespace, account_namespace, .. } = &self.asked;
        let is_read = matches!(verb.as_str(), "get" | "list" | "watch");
        let is_local = namespace == account_namespace;
        match resource.as_str() {
            "pods/exec" | "pods/attach" | "serviceaccounts/token" | "nodes/proxy" => false,
            _ if verb == "impersonate" || group == "rbac.authorization.k8s.io" && !is_read => false,
            "secrets" => self.is_recorded && is_local,
            _ => self.is_recorded || is_read && is_local,
        }
    }
}

fn recorded(container: &Container) -> Vec<Refusal> {
    let cx = container.cx;
    let exit = container.exit().filter(|exit| !container.has_recovered(exit));
    let is_stuck = || {
        let log = container.log(None);
        log.ends_with_error() && log.error().is_some_and(upstream::may_be_forbidden)
    };
    let events = cx.events(container.pod).into_iter().filter(|event| text!(event.reason) == "Forbidden");
    let refusals = events.filter_map(|event| {
        let last = event_time(event);
        let count = number!(event.count).max(1);
        let seconds = (last - time!(event.first_timestamp).unwrap_or(last)) / 1_000_000;
        let is_repeated = count > 1 && cx.seconds_since(last) < (4 * seconds / count).clamp(QUIET, RECENT);
        let is_current = match &exit {
            // An Event is written up to 10 s after the request.
            Some(exit) => last >= exit.started_us - 15_000_000,
            None => container.running_since().is_some() && (is_repeated || is_stuck()),
        };
        let evidence = format!("the API server refused {}, the last {} ago", counted(count, "such request"), cx.age(last));
        Some(Refusal { asked: upstream::forbidden(text!(event.message))?, is_current, is_recorded: true, evidence })
    });
    refusals.collect()
}

fn logged(container: &Container, trouble: Option<&Trouble>) -> Vec<Refusal> {
    let refusal = |line: &str, is_current| {
        Some(Refusal {
            asked: upstream::forbidden(line)?,
            is_recorded: false,
            is_current,
            evidence: format!("its output says {}", crate::log::quote(line)),
        })
    };
    if let Some(Trouble { exit: Some(exit), lines, .. }) = trouble {
        return lines.iter().filter_map(|line| refusal(line, !container.has_recovered(exit))).collect();
    }
    let log = container.log(None);
    let Some(errors) = log.refusals() else { return Vec::new() };
    errors.lines.iter().filter_map(|line| refusal(line, errors.is_ongoing || errors.is_last)).collect()
}

fn refused(container: &Container) -> Option<Finding> {
    let trouble = Trouble::of(container);
    if trouble.is_none() && container.running_since().is_none() {
        return None;
    }
    // A container that fails with an error of another kind may not need the permission.
    let has_other_error = trouble.as_ref().is_some_and(|trouble| {
        trouble.exit.is_some()
            && trouble.log.ends_with_error()
            && !trouble.lines.iter().any(|line| upstream::may_be_forbidden(line))
    });
    let mut all = if has_other_error { Vec::new() } else { recorded(container) };
    all.extend(logged(container, trouble.as_ref()));
    // A log is not trusted to choose the account that a command gives permissions to.
    let own = get!(container.pod, Pod.spec.service_account_name).map_or("default", String::as_str);
    all.retain(|one| one.asked.account == own && one.asked.account_namespace == container.pod.namespace());
    all.retain(|one| !is_granted(container.cx, &one.asked));
    all.sort_by_key(|one| !one.is_current);
    let Refusal { asked, is_current, evidence, .. } = all.first()?;
    let is_alike =
        |one: &&Forbidden| (&one.resource, &one.group, &one.namespace) == (&asked.resource, &asked.group, &asked.namespace);
    let verbs = BTreeSet::from_iter(all.iter().map(|one| &one.asked).filter(is_alike).map(|one| one.verb.as_str()));
    let scope = if asked.namespace.is_empty() { "cluster-wide".to_owned() } else { format!("in namespace {}", asked.namespace) };
    let subject = match trouble.filter(|_| !container.is_ready()) {
        Some(trouble) => format!("{}; it", trouble.symptom),
        None => container.cx.it(container.pod),
    };
    let effect =
        format!("{subject} runs as serviceaccount {own}, which is forbidden to {} {} {scope}", listed(verbs), asked.resource);
    let mut finding = cause(container, asked).evidence([evidence.clone()]);
    if finding.rule.is_empty() {
        finding.cause = format!("{effect}: {}", finding.cause);
    } else {
        finding.effect = Some(effect);
    }
    let current = Vec::from_iter(all.iter().filter(|one| one.is_current && one.may_be_granted()).map(|one| &one.asked));
    finding.command = finding.command.filter(|_| !current.is_empty());
    let finding = finding.command(supply::permissions(container.cx, &current)).lowered(!is_current, Severity::Note);
    // The account is that of the whole pod, so all containers give the same finding.
    Some(if finding.rule.is_empty() { container.cx.completed(finding, "permission-refused", container.pod) } else { finding })
}
