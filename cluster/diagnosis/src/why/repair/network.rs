//! Commands for a connection that NetworkPolicies drop. A new policy allows one port between the pods of two workloads.

use balsa_api::network_policy::DNS_PORT;
use serde_json::{Value, json};

use super::undo;
use crate::content::Content;
use crate::object::Object;
use crate::why::engine::Context;
use crate::why::path::Request;
use crate::why::{addresses, command, pods, policies, ports};

/// The labels that all pods of this pod's workload have. Without any, a selector would match the whole namespace.
fn selector(cx: &Context, pod: &Object) -> Option<Value> {
    let labels = pods::lasting_labels(cx, pod);
    (!labels.is_empty()).then(|| json!({"matchLabels": labels}))
}

fn peer(namespace: &str, pods: &Value) -> Value {
    json!([{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}, "podSelector": pods}])
}

/// Only for a pod that is isolated in this direction already: the new policy would otherwise cut off its other peers.
fn policy(cx: &Context, pod: &Object, name: &str, direction: &str, rule: &Value) -> Option<String> {
    let metadata = json!({"name": format!("allow-{}-{name}", cx.workload(pod).name()), "namespace": pod.namespace()});
    let mut spec = json!({"podSelector": selector(cx, pod)?, "policyTypes": [direction]});
    spec[direction.to_lowercase()] = json!([rule]);
    Some(command::create(
        &json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec}),
    ))
}

/// Restores a policy of the pod to a version that passes a test.
fn restored(cx: &Context, pod: &Object, allowed: impl Fn(&Content) -> bool) -> Option<String> {
    cx.list("NetworkPolicy", pod.namespace()).iter().find_map(|policy| undo::field(cx, policy, "spec", &allowed))
}

pub fn allow_dns(cx: &Context, client: &Object) -> Option<String> {
    let to = peer("kube-system", &json!({"matchLabels": {"k8s-app": "kube-dns"}}));
    let ports = ["UDP", "TCP"].map(|protocol| json!({"protocol": protocol, "port": DNS_PORT}));
    policy(cx, client, "to-dns", "Egress", &json!({"to": to, "ports": ports}))
}

/// Opens each side that drops the connection.
pub fn allow(cx: &Context, client: &Object, server: &Object, protocol: &str, port: i64) -> Option<String> {
    let mut commands = Vec::new();
    for (direction, word, own, other) in [("Egress", "to", client, server), ("Ingress", "from", server, client)] {
        let drops = |extra: Option<&Content>| policies::drops(cx, direction, [client, server], (protocol, port), extra);
        if !drops(None) {
            continue;
        }
        // A version that was open to all peers is not brought back.
        let names_peers = |old: &Content| policies::rules(old, direction).iter().all(|(peers, _)| !peers.is_empty());
        let command = restored(cx, own, |old| names_peers(old) && !drops(Some(old))).or_else(|| {
            let rule =
                json!({word: peer(other.namespace(), &selector(cx, other)?), "ports": [{"protocol": protocol, "port": port}]});
            policy(cx, own, &format!("{word}-{}-{port}", cx.workload(other).name()), direction, &rule)
        });
        commands.push(command?);
    }
    commands.dedup();
    command::all(commands)
}

/// Opens the way for a request to a Service.
pub fn allow_request(cx: &Context, request: &Request) -> Option<String> {
    let service = cx.get("Service", request.namespace, request.service)?;
    let server = *ports::sample(cx, service).first()?;
    let mut all = list!(service, Service.spec.ports).iter();
    let port =
        all.find(|port| request.port.as_ref().is_none_or(|asked| *asked == port.port.to_string() || asked == text!(port.name)))?;
    allow(cx, request.client, server, ports::protocol(&port.protocol), ports::target(port, server)?)
}

/// For a port that admits no client: corrects a policy that has the Service's port, or admits the workloads that name the Service.
pub fn admit_clients(cx: &Context, service: &Object, port: &k8s_openapi::api::core::v1::ServicePort) -> Option<String> {
    let server = *ports::sample(cx, service).first()?;
    let target = ports::target(port, server)?;
    let corrected = policies::isolating(cx, server, "Ingress").into_iter().find_map(|policy| {
        // Other pods that the policy selects may listen on that port.
        let selected = pods::selected(cx, policy.namespace(), get!(policy, NetworkPolicy.spec.pod_selector));
        super::only(selected.into_iter().map(|pod| cx.workload(pod).uid()))?;
        command::edit(policy, |json| {
            let all = command::items(json, "/spec/ingress").iter_mut().flat_map(|rule| command::items(rule, "/ports"));
            all.filter(|one| one["port"] == port.port).for_each(|one| one["port"] = json!(target));
        })
    });
    corrected.or_else(|| {
        let calls = |pod: &&Object| {
            let mut mentions = pod.containers().flat_map(|container| addresses::in_spec(cx, pod, container));
            mentions.any(|one| addresses::service(cx, &one.host, pod.namespace()) == Some((service.namespace(), service.name())))
        };
        let others = cx
            .list("Pod", service.namespace())
            .iter()
            .filter(|pod| pods::is_active(pod) && !super::services::selects(service, pod));
        let of_client = |client: &Object| {
            let dns = policies::of_dns(cx, client).and_then(|finding| finding.command);
            dns.into_iter().chain(allow(cx, client, server, ports::protocol(&port.protocol), target))
        };
        command::all(std::collections::BTreeSet::from_iter(others.filter(calls).flat_map(of_client)))
    })
}
