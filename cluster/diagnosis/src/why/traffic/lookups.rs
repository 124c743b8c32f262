//! Why a name does not resolve, and the Service that would have worked.

use super::calls::{self, Destination};
use super::{Cause, Weight, is_optional, serving};
use crate::facts::{WORKLOADS, has_labels};
use crate::object::Object;
use crate::upstream;
use crate::why::container::Container;
use crate::why::dependency::{self, Traced};
use crate::why::finding::Finding;
use crate::why::{addresses, callers, state};
use crate::words::quoted;

const RULE: &str = "name-unresolved";

/// The only Service of the pod's namespace that is ready, has the port, and gets no calls: it was probably meant.
pub fn uncalled<'a>(container: &Container<'a>, port: Option<i64>) -> Option<&'a Object> {
    let Container { cx, pod, .. } = *container;
    let fits = |service: &&Object| {
        let is_own = get!(service, Service.spec.selector).is_some_and(|selector| has_labels(pod.labels(), selector));
        let has_port = list!(service, Service.spec.ports).iter().any(|one| port.is_none_or(|port| port == i64::from(one.port)));
        let is_inner = text!(service, Service.spec.type_) == "ClusterIP" && service.name() != "kubernetes";
        let is_reached = || calls::reaches(cx, pod, service) || calls::others_reach(cx, pod, service);
        // A pool's connections may be older than the counters, so a Service that a workload names counts as called.
        let is_called = || callers::first(cx, service, None).is_some() || is_reached();
        !is_own && has_port && is_inner && state::ready_endpoints(cx, service) > 0 && !is_called()
    };
    let [only] = Vec::from_iter(cx.list("Service", pod.namespace()).iter().filter(fits))[..] else { return None };
    Some(only)
}

/// What the container's log says about the failure: `Some(true)` if it does without the name, `None` if nothing.
fn does_without(container: &Container, name: &str) -> Option<bool> {
    let log = container.log(None);
    let word = name.split('.').next().unwrap_or_default();
    let line = log.find(|line| line.contains(word) || upstream::is_failed_lookup(line))?;
    Some(upstream::is_tolerated(line) || log.errors().is_none_or(|errors| !errors.is_severe) || serving::of(container).is_well())
}

/// For a name that nothing in the cluster comes close to.
fn weight_without_match(container: &Container, name: &str, traced: &Traced) -> Weight {
    let Container { cx, pod, .. } = *container;
    if is_optional(name) || traced.setting.as_ref().is_some_and(|setting| is_optional(&setting.name)) {
        return Weight::Intended;
    }
    let has_working_call = calls::of(cx, pod).iter().any(|call| call.address().is_some() && !call.series.succeeded.is_empty());
    let has_other_work = has_working_call || cx.sockets(pod).is_none_or(|sockets| !sockets.is_empty());
    match does_without(container, name) {
        Some(true) if has_other_work => Weight::Intended,
        None if !has_other_work && addresses::service(cx, name, pod.namespace()).is_some() => Weight::Own,
        _ => Weight::Unclear,
    }
}

/// The Service that a name means, if that exists, and why the name fails nevertheless.
fn of_existing<'a>(container: &Container<'a>, name: &str, is_absolute: bool) -> Option<(&'a Object, Option<Finding>)> {
    let Container { cx, pod, .. } = *container;
    let (namespace, short) = addresses::service(cx, name, pod.namespace())?;
    let service = cx.get("Service", namespace, short)?;
    let full = format!("{short}.{namespace}{}", cx.service_suffix());
    let is_valid = [short, &format!("{short}.{namespace}"), &format!("{short}.{namespace}.svc"), &full].contains(&name);
    let finding = if is_absolute && name != full {
        problem!(
            "it asks for {name} without the pod's search domains, as nginx's resolver does or a low ndots, so only {full} resolves"
        )
    } else if text!(service, Service.spec.type_) == "ExternalName" {
        let alias = text!(service, Service.spec.external_name);
        let finding = problem!("{service} is an alias for {alias}, which does not resolve").about(service.reference());
        return Some((service, Some(finding.remedy("correct externalName"))));
    } else if is_valid {
        return Some((service, None));
    } else if service.is_headless() && !name.starts_with(&format!("{short}.")) {
        let member = name.split('.').next().unwrap_or_default();
        let finding = problem!("the headless {service} has no ready pod with the host name {member}");
        return Some((service, Some(finding.remedy("name one of its pods, or give the pod that hostname and subdomain"))));
    } else {
        problem!("{name} is not a name of {service}, unlike {full}")
    };
    Some((service, Some(finding.remedy(format!("use the name {full}")))))
}

/// For `db-3.db`: whether a name such as `db-0.db` resolves.
fn resolves_sibling(container: &Container, name: &str) -> bool {
    let stem = |name: &str| Some(name.split_once('.')?.0.trim_end_matches(|c: char| c.is_ascii_digit()).to_owned());
    calls::of(container.cx, container.pod).iter().any(|call| match &call.destination {
        Destination::Name { name: other, .. } => {
            other != name
                && !call.series.has_failed_last()
                && stem(other).is_some_and(|own| own.ends_with('-') && name.starts_with(&own))
        }
        Destination::Address { .. } => false,
    })
}

/// The Service that was probably meant by a name which none has.
fn nearest<'a>(container: &Container<'a>, name: &str, traced: &Traced<'a>) -> Option<&'a Object> {
    let Container { cx, pod, .. } = *container;
    // A name beside one that works is another service, however similar: `cache-replica` beside `cache`.
    let similar = traced.meant.filter(|service| !calls::reaches(cx, pod, service));
    let similar = similar.filter(|service| service.namespace() == pod.namespace() || !is_optional(name));
    let is_configured = traced.setting.is_some() && addresses::service(cx, name, pod.namespace()).is_some();
    if similar.is_some() || !is_configured || weight_without_match(container, name, traced) == Weight::Intended {
        return similar;
    }
    uncalled(container, traced.port)
}

/// Another workload that has the name itself, as the service of a Compose file would.
fn namesake<'a>(container: &Container<'a>, name: &'a str) -> Option<&'a Object> {
    let Container { cx, pod, .. } = *container;
    let (namespace, short) = addresses::service(cx, name, pod.namespace())?;
    let workload = WORKLOADS.iter().chain(&["Pod"]).find_map(|kind| cx.get(kind, namespace, short))?;
    (workload.uid() != cx.workload(pod).uid()).then_some(workload)
}

pub fn cause(container: &Container, name: &str, is_absolute: bool) -> Option<Cause> {
    let Container { cx, pod, .. } = *container;
    let traced = dependency::of_call(container, name, None);
    let existing = of_existing(container, name, is_absolute);
    let meant = existing.as_ref().map(|(service, _)| *service).or_else(|| nearest(container, name, &traced));
    let workload = namesake(container, name).filter(|_| meant.is_none());
    let was_deleted = traced.obstacle.as_ref().is_some_and(|finding| finding.change.is_some());
    let is_blocked = traced.obstacle.as_ref().is_some_and(|finding| !matches!(finding.rule, "path-service" | "path-name"));

    // Members of a set look for further ones.
    let is_further = container.is_ready() && existing.is_some() && resolves_sibling(container, name);
    let weight = if is_further && does_without(container, name) != Some(false) {
        Weight::Intended
    } else if meant.is_some() || workload.is_some() || was_deleted || is_blocked {
        Weight::Own
    } else {
        weight_without_match(container, name, &traced)
    };

    let source = traced.setting.as_ref().map(|setting| format!("; {name} comes from {setting}")).unwrap_or_default();
    let own = |mut finding: Finding| {
        finding.cause += &source;
        cx.completed(finding.part(name), RULE, pod)
    };
    let mut finding = match (traced.obstacle, existing) {
        (Some(obstacle), _) if is_blocked => obstacle,
        (_, Some((_, finding))) => own(finding?),
        (Some(obstacle), None) => obstacle,
        (None, None) => {
            own(problem!("no Service has the name {}, and the node's resolvers give no address for it", quoted(name)))
        }
    };
    let lacks_hint = finding.remedies.is_empty() || traced.meant.is_none() && finding.rule == "path-service";
    if let Some(service) = meant.filter(|_| lacks_hint) {
        finding.cause += &format!("; {service} may be meant, which it does not call");
        finding.remedies.insert(0, format!("use the name {}", dependency::name_from(pod, service)));
    } else if let Some(workload) = workload {
        finding.cause += &format!("; {workload} has that name, but only a Service gives pods a name in DNS");
    } else if finding.remedies.is_empty() {
        finding.remedies.push("correct the name".to_owned());
    }
    finding.called = meant.or(workload).map(Object::reference);
    Some(Cause { finding, weight })
}
