//! Requests that reach a ready pod and get the wrong response, and the changes that they follow.

use super::{POD, errors};
use crate::content::Content;
use crate::log;
use crate::object::Object;
use crate::why::container::Container;
use crate::why::engine::{Check, Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::repair::undo;
use crate::why::trouble::{STARTING, Trouble};
use crate::why::{addresses, change, command, dependency, ports, state, traffic};

const ROUTING: &[&str] = &["Service", "Ingress", "HTTPRoute.gateway.networking.k8s.io", "GRPCRoute.gateway.networking.k8s.io"];

pub const REJECTED: Rule = rule("requests-rejected", POD, "", Check::Container(requests_rejected));
pub const REROUTED: Rule = rule("rerouted", ROUTING, "", Check::One(rerouted));

/// Since when a ready container has answered only with 4xx, and that in words.
fn rejections(container: &Container) -> Option<(i64, String)> {
    errors::ready_since(container)?;
    let log = container.log(None);
    let (first_us, line) = log.rejections()?;
    let age = container.cx.age(first_us);
    Some((first_us, format!("{container} has logged only responses of 4xx for {age}, the last one {}", log::quote(line))))
}

fn requests_rejected(container: &Container) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    let (first_us, symptom) = rejections(container)?;
    let follows_change = change::culprit(cx, pod).is_some_and(|one| change::is_followed(cx, one.at_us, first_us));
    let finding = problem!("{symptom}").remedy("compare what the clients ask for with what it serves");
    // If clients in the cluster never get another response, these are no stray requests.
    let never_serves = container.log(None).responses().all(|(_, status)| (400..500).contains(&status))
        && cx.is_thorough()
        && !traffic::proxies(cx).iter().any(|proxy| traffic::calls::reaches(cx, proxy, pod))
        && traffic::calls::others_reach(cx, pod, pod);
    let called = never_serves.then(|| pod.reference());
    Some(Finding { called, ..finding.lowered(!follows_change && !never_serves, Severity::Note) })
}

/// Ready pods to which a version of a Service, an Ingress or a route would send requests now.
fn backends<'c>(cx: &'c Context, object: &Object, version: &Content) -> Vec<&'c Object> {
    if let Some(selector) = get!(version, Service.spec.selector) {
        return cx.labelled("Pod", object.namespace(), selector).into_iter().filter(|pod| pod.is_ready()).collect();
    }
    let service = |namespace: Option<&str>, name: &str, number: Option<i32>| {
        let service = cx.get("Service", namespace.unwrap_or_else(|| object.namespace()), name)?;
        number.is_none_or(|number| list!(service, Service.spec.ports).iter().any(|one| one.port == number)).then_some(service)
    };
    let paths = list!(version, Ingress.spec.rules).iter().flat_map(|rule| list!(rule.http.paths));
    let of_ingress =
        paths.filter_map(|path| get!(path.backend.service)).chain(get!(version, Ingress.spec.default_backend.service));
    let of_ingress = of_ingress.filter_map(|one| service(None, &one.name, get!(one.port.number).copied()));
    let of_route = list!(version, Other.gateway.rules).iter().flat_map(|rule| &rule.backend_refs);
    let of_route = of_route.filter_map(|one| service(one.namespace.as_deref(), &one.name, one.port));
    of_ingress.chain(of_route).flat_map(|one| ports::sample(cx, one)).collect()
}

fn rerouted(cx: &Context, object: &Object) -> Option<Finding> {
    if number!(object, metadata.generation) < 2 && state::last_write(object) <= object.created_us() {
        return None;
    }
    let is_service = object.kind() == "Service";
    let pods = if is_service { ports::sample(cx, object) } else { backends(cx, object, object) };
    let rejecting = Vec::from_iter(pods.iter().flat_map(|pod| Container::all(cx, pod)).filter_map(|one| rejections(&one)));
    // A list reads the history only if there is a symptom.
    if rejecting.is_empty() && !cx.is_subject(object) {
        return None;
    }
    let (culprit, old) = change::of_routing(cx, object)?;
    // If the earlier version has no backend, the change was a repair or a finished move.
    backends(cx, object, old).first()?;
    let finding = match rejecting.iter().find(|(first_us, _)| change::is_followed(cx, culprit.at_us, *first_us)) {
        Some((_, symptom)) => {
            problem!("{} probably sends requests to the wrong place: {symptom}", cx.it(object)).since(Some(culprit.text))
        }
        None if is_service && get!(old, Service.spec.selector) == get!(object, Service.spec.selector) => return None,
        None => note!("{} have not been checked since {}", cx.its(object, "responses"), culprit.text),
    };
    Some(finding.likely().remedy("if requests fail, undo the change").command(command::restore(object, old, "spec")))
}

/// The Ingresses of its namespace that a container's settings name, by a host or an address.
fn called_ingresses<'a>(client: &Container<'a>) -> Vec<&'a Object> {
    let Container { cx, pod, spec, .. } = *client;
    let named = addresses::in_spec(cx, pod, spec);
    let is_named = |ingress: &&Object| {
        let hosts = list!(ingress, Ingress.spec.rules).iter().map(|rule| text!(rule.host));
        let ips = list!(ingress, Ingress.status.load_balancer.ingress).iter().map(|one| text!(one.ip));
        hosts.chain(ips).any(|host| named.iter().any(|one| one.host == host))
    };
    cx.list("Ingress", pod.namespace()).iter().filter(is_named).collect()
}

/// The change of a called Ingress, Service or server, right after which a client's errors began.
pub fn changed_server(client: &Container, trouble: &Trouble) -> Option<Finding> {
    let Container { cx, pod, .. } = *client;
    let error = trouble.lines.first()?;
    let onset_us = trouble.log.onset_us(error);
    let mut changes = Vec::new();
    for ingress in called_ingresses(client) {
        changes.extend(
            change::of_routing(cx, ingress).map(|(culprit, old)| (culprit, ingress, command::restore(ingress, old, "spec"))),
        );
    }
    for service in dependency::services(client, &trouble.lines) {
        if let Some((culprit, old)) = change::of_routing(cx, service) {
            let is_usable = get!(old, Service.spec.selector).is_none() || !backends(cx, service, old).is_empty();
            changes.push((culprit, service, command::restore(service, old, "spec").filter(|_| is_usable)));
        }
        for server in ports::sample(cx, service) {
            if let Some(culprit) = change::culprit_before(cx, server, onset_us.or_else(|| Some(server.created_us()))) {
                let command = undo::culprit(cx, server, &culprit);
                changes.push((culprit, cx.workload(server), command));
            }
        }
    }
    // The client must have run unchanged before.
    let unchanged_us = client.running_since().max(change::culprit(cx, pod).map(|own| own.at_us))?;
    changes.retain(|(one, ..)| one.at_us > unchanged_us && change::is_followed(cx, one.at_us, onset_us.unwrap_or(one.at_us)));
    // Calls may fail for a moment while a change takes effect.
    let last_us = trouble.log.errors()?.last_us;
    changes.retain(|(one, ..)| last_us - one.at_us > STARTING * 1_000_000);
    let (culprit, server, command) = changes.into_iter().max_by_key(|(one, ..)| one.at_us)?;
    let finding = problem!("{server} no longer answers as {} expects", cx.workload(pod))
        .about(culprit.object.reference())
        .blaming(Some(server))
        .remedy(format!("undo the change of {}", culprit.object))
        .remedy("adapt the client")
        .since(Some(culprit.text))
        .command(command);
    let finding = cx.completed(finding.external(), "server-changed", pod);
    Some(dependency::caused(finding, &trouble.symptom, &trouble.log, Some(error)))
}
