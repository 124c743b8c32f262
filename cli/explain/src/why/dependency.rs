//! Links a container that fails or waits to a Service that it calls and cannot reach.

use super::addresses::{self, Address};
use super::container::Container;
use super::finding::{Finding, Severity};
use super::path::{self, Request};
use crate::facts::has_labels;
use crate::object::Object;
use crate::upstream;

/// Hosts of one container that are followed.
const FOLLOWED: usize = 5;

/// Members of a StatefulSet often wait for each other's names before they become ready.
fn unpublished(container: &Container, service: &Object) -> Option<Finding> {
    let is_hidden = service.is_headless() && !is_true!(service, Service.spec.publish_not_ready_addresses);
    (is_hidden && !container.is_ready()).then(|| {
        let finding =
            problem!("the headless {service} has DNS records only for ready pods, and publishNotReadyAddresses is not set");
        let finding =
            finding.remedy("set publishNotReadyAddresses: true, so that the pods find each other before they are ready");
        container.cx.completed(finding.external().about(service.reference()), "peers-not-published", container.pod)
    })
}

/// What is in the way of the first Service that the container's spec or output mentions. `effect` is the container's symptom.
pub fn obstacle(container: &Container, effect: &str, output: Vec<String>) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    let errors = output.iter().filter(|line| upstream::is_network_error(line));
    let in_errors: Vec<Address> = errors.flat_map(|line| addresses::in_text(line)).collect();
    let is_blamed = |one: &Address| in_errors.iter().any(|other| other.host.split('.').next() == one.host.split('.').next());
    let mut mentions = addresses::in_spec(cx, pod, container.spec);
    // A plain word counts only if an error repeats it, and it is a variable's value or the name of a Service.
    let is_value = |host: &str| list!(container.spec.env).iter().any(|variable| text!(variable.value) == host);
    mentions.retain(|one| {
        one.is_host || is_blamed(one) && (is_value(&one.host) || cx.get("Service", pod.namespace(), &one.host).is_some())
    });
    mentions.extend(in_errors.iter().filter(|one| one.is_host).cloned());
    mentions.sort_by_key(|one| (!is_blamed(one), one.port.is_none()));
    mentions.dedup();
    let of_host = |one: &Address| {
        let Some((namespace, service)) = addresses::service(cx, &one.host, pod.namespace()) else {
            let is_lookup = output.iter().any(|line| upstream::is_failed_lookup(line));
            return super::policies::of_dns(cx, pod)
                .filter(|_| is_lookup)
                .map(|finding| cx.completed(finding.external(), "path-dns", pod));
        };
        let selector = cx.get("Service", namespace, service).and_then(|service| get!(service, Service.spec.selector));
        if namespace == pod.namespace() && selector.is_some_and(|one| has_labels(pod.labels(), one)) {
            return unpublished(container, cx.get("Service", namespace, service)?).filter(|_| is_blamed(one));
        }
        let request = Request { client: pod, namespace, service, port: one.port.map(|port| port.to_string()) };
        let finding = path::obstacles(cx, &request).into_iter().next()?;
        // The name as it is written shows what to correct.
        let is_missing = cx.get("Service", namespace, service).is_none() && one.host != service && finding.rule == "path-service";
        Some(if is_missing {
            Finding { cause: format!("the name {} does not resolve: {}", one.host, finding.cause), ..finding }
        } else {
            finding
        })
    };
    let finding = mentions.iter().take(FOLLOWED).find_map(of_host)?;
    let output = if finding.output.is_empty() { output } else { finding.output.clone() };
    // A Service that is only starting does not explain a container that has been failing for long.
    let is_old = container.status.restart_count > 3 && finding.severity == Severity::InProgress;
    (!is_old).then(|| Finding { effect: Some(effect.to_owned()), output, ..finding.likely() })
}
