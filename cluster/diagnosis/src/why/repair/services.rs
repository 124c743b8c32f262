//! Commands for Services and Ingresses, and for clients that call the wrong name or port.

use balsa_api::classes;
use k8s_openapi::api::core::v1;
use serde_json::{Value, json};

use super::{names, network, only, supply, undo};
use crate::content::Content;
use crate::facts::{Facts, has_labels, template_labels};
use crate::object::Object;
use crate::why::container::Container;
use crate::why::engine::Context;
use crate::why::finding::Finding;
use crate::why::ports::Closed;
use crate::why::{addresses, command, pods, ports, references, settings};
use crate::words::scalar;

pub fn selects(service: &Content, pod: &Object) -> bool {
    let selector = map!(service, Service.spec.selector);
    !selector.is_empty() && has_labels(pod.labels(), selector)
}

pub fn of_service(cx: &Context, service: &Object, finding: &mut Finding) -> Option<String> {
    let selector = map!(service, Service.spec.selector);
    let port = list!(service, Service.spec.ports).iter().find(|port| ports::part(port) == finding.part);
    match finding.rule {
        "selector" | "manual-endpoints" => select_pods(cx, service),
        "workload-without-pods" => {
            let workloads = cx.with_template(service.namespace(), selector);
            workloads.into_iter().find_map(|one| undo::scale_up(cx, cx.workload(one)))
        }
        "target-port" | "path-port" if finding.certain => target_port(cx, service, port?, finding),
        "port-denied" => network::admit_clients(cx, service, port?),
        "path-endpoints" if text!(service, Service.spec.internal_traffic_policy) == "Local" => {
            command::set(service, &json!({"internalTrafficPolicy": "Cluster"}))
        }
        "external-name" => {
            let (namespace, name) = addresses::service(cx, text!(service, Service.spec.external_name), service.namespace())?;
            let name = names::meant(name, &names::existing(cx, "Service", namespace))?;
            let is_other = name != service.name() || namespace != service.namespace();
            command::set(service, &json!({"externalName": format!("{name}.{namespace}{}", cx.service_suffix())}))
                .filter(|_| is_other)
        }
        _ => None,
    }
}

fn select(cx: &Context, service: &Object, pod: &Object) -> Option<String> {
    let labels = Some(pods::lasting_labels(cx, pod)).filter(|labels| !labels.is_empty())?;
    command::edit(service, |json| json["spec"]["selector"] = json!(labels))
}

fn select_pods(cx: &Context, service: &Object) -> Option<String> {
    let namespace = service.namespace();
    let selector = map!(service, Service.spec.selector);
    let had_pods = |old: &Content| !pods::behind_selector(cx, namespace, map!(old, Service.spec.selector)).is_empty();
    if let Some(command) = undo::field(cx, service, "spec", had_pods) {
        return Some(command);
    }
    if selector.is_empty() {
        return None;
    }
    // The history is searched by name, and a workload is usually named like its Service or its label.
    let guesses = selector.values().map(String::as_str).chain([service.name()]);
    let mut deleted =
        guesses.flat_map(|name| ["Deployment", "StatefulSet"].map(|kind| undo::deleted(cx, kind, namespace, name))).flatten();
    if let Some(workload) = deleted.find(|one| has_labels(template_labels(one), selector)) {
        return undo::deletion(cx, &workload.reference());
    }
    // Pods that have a Service for this port already play another role, as a primary does beside a Service for its replicas.
    let is_served = |pod: &Object| {
        let others = cx
            .list("Service", namespace)
            .iter()
            .filter(|other| selects(other, pod) && other.is_headless() == service.is_headless());
        let own = list!(service, Service.spec.ports);
        others
            .flat_map(|other| list!(other, Service.spec.ports))
            .any(|port| own.iter().any(|one| one.target_port == port.target_port))
    };
    let named = pods::of_name(cx, namespace, service.name());
    let declares =
        |pod: &Object, port| ports::declared(pod).any(|own| Some(i64::from(own.container_port)) == ports::target(port, pod));
    // The name and the ports leave no doubt, which saves asking the pod's node.
    if let Some(pod) =
        named.filter(|pod| !is_served(pod) && list!(service, Service.spec.ports).iter().all(|port| declares(pod, port)))
    {
        return select(cx, service, pod);
    }
    let listens = |pod: &&Object| list!(service, Service.spec.ports).iter().any(|port| ports::is_open(cx, service, port, pod));
    let candidates = named.into_iter().chain(pods::nearest(cx, namespace, selector)).filter(|pod| !is_served(pod));
    let pod = candidates.min_by_key(|pod| !listens(pod))?;
    // The port may be wrong as well, or the pod is a client with similar labels.
    let port = match only(list!(service, Service.spec.ports)) {
        Some(port) if !listens(&pod) && pod.is_ready() && cx.sockets(pod).is_some() => Some(retarget(cx, service, port, pod)?),
        _ => None,
    };
    Some(command::chain(select(cx, service, pod)?, port))
}

fn target_port(cx: &Context, service: &Object, port: &v1::ServicePort, finding: &mut Finding) -> Option<String> {
    let sample = ports::sample(cx, service);
    let pod = sample.iter().find(|pod| !ports::is_open(cx, service, port, pod))?;
    let worked = |old: &Content| {
        let old_port = list!(old, Service.spec.ports).iter().find(|one| one.name == port.name);
        let behind = cx.labelled("Pod", service.namespace(), map!(old, Service.spec.selector));
        let groups = pods::groups(cx, &Vec::from_iter(behind.into_iter().filter(|pod| pod.is_ready())));
        !groups.is_empty() && old_port.is_some_and(|port| groups.iter().all(|group| ports::is_open(cx, service, port, group[0])))
    };
    undo::field(cx, service, "spec", worked).or_else(|| {
        match sample.iter().find(|other| ports::is_open(cx, service, port, other)) {
            Some(working) => {
                select(cx, service, working).filter(|_| !has_labels(pod.labels(), &pods::lasting_labels(cx, working)))
            }
            None => finding
                .offer(format!("undo the change of {}", cx.workload(pod)), move_back(cx, port, pod))
                .or_else(|| retarget(cx, service, port, pod)),
        }
    })
}

/// Undoes a template that has brought in the port on which a pod listens, while it still declares the Service's target.
fn move_back(cx: &Context, port: &v1::ServicePort, pod: &Object) -> Option<String> {
    let workload = cx.workload(pod);
    ports::declared(pod).find(|own| Some(i64::from(own.container_port)) == ports::target(port, pod))?;
    let open = only(cx.sockets(pod)?.iter().map(|socket| socket.port))?.to_string();
    let names_it = |version: &Content| !settings::positions(&version.json()["spec"].to_string(), &open).is_empty();
    if !names_it(workload) || names_it(undo::working_template(cx, workload)?) {
        return None;
    }
    undo::template(cx, workload)
}

/// Makes a port of a Service lead to the socket of a pod.
fn retarget(cx: &Context, service: &Object, port: &v1::ServicePort, pod: &Object) -> Option<String> {
    let all = list!(service, Service.spec.ports);
    let sockets = cx.sockets(pod)?;
    let protocol = ports::protocol(&port.protocol);
    let fields = match ports::closed(sockets, protocol, ports::target(port, pod).unwrap_or(0))? {
        Closed::Protocol(protocol) => json!({"protocol": protocol}),
        Closed::Others(mut open) => {
            // A socket behind another port of the Service speaks another protocol.
            open.retain(|number| all.iter().all(|other| ports::target(other, pod) != Some(*number)));
            // Of several sockets any may be meant, also one on the loopback address.
            let right = only(open).filter(|number| ports::closed(sockets, protocol, *number).is_none())?;
            json!({"targetPort": right})
        }
        Closed::Loopback(_) => {
            let listen_on_all = |host| rewrite(cx, pod, host, "0.0.0.0");
            return undo::failed_rollout(cx, cx.workload(pod))
                .or_else(|| ["127.0.0.1", "localhost"].into_iter().find_map(listen_on_all));
        }
        Closed::Family => return None,
    };
    let index = all.iter().position(|one| one == port)?;
    command::edit(service, |json| json_patch::merge(&mut json["spec"]["ports"][index], &fields))
}

pub fn of_ingress(cx: &Context, ingress: &Object, finding: &Finding) -> Option<String> {
    match finding.rule {
        "ingress-class" if finding.certain => {
            let class = only(names::existing(cx, "IngressClass", ""))?;
            command::edit(ingress, |json| {
                json["spec"]["ingressClassName"] = json!(class);
                command::remove(json, "/metadata/annotations", classes::OLD_INGRESS);
            })
        }
        "ingress-backend" => {
            let corrected = |old: &Content| {
                let mut spec = old.json()["spec"].clone();
                let mut is_complete = true;
                names::walk(&mut spec, "", &mut |key, backend| {
                    is_complete &= key != "service" || correct_backend(cx, ingress.namespace(), backend).is_some();
                });
                is_complete.then_some(spec)
            };
            undo::field(cx, ingress, "spec", |old| corrected(old).as_ref() == old.json().get("spec"))
                .or_else(|| command::set(ingress, &corrected(ingress)?))
        }
        _ => None,
    }
}

fn correct_backend(facts: &Facts, namespace: &str, backend: &mut Value) -> Option<()> {
    let existing = names::existing(facts, "Service", namespace);
    let name =
        names::meant(backend["name"].as_str()?, &existing).or_else(|| only(existing).filter(|name| *name != "kubernetes"))?;
    backend["name"] = json!(name);
    let all = list!(facts.get("Service", namespace, name)?, Service.spec.ports);
    let asked = &backend["port"];
    if !all.iter().any(|port| asked["number"] == port.port || asked["name"] == text!(port.name)) {
        backend["port"] = json!({"number": meant_port(all, &asked["number"].to_string())?});
    }
    Some(())
}

/// The port with this targetPort, or else the only one.
fn meant_port(all: &[v1::ServicePort], asked: &str) -> Option<i32> {
    all.iter().find(|port| scalar(port.target_port.as_ref()) == asked).or_else(|| only(all)).map(|port| port.port)
}

/// Replaces a host, if exactly one setting of a pod has it.
pub fn rewrite(cx: &Context, pod: &Object, wrong: &str, right: &str) -> Option<String> {
    let mut commands = Vec::new();
    for container in Container::all(cx, pod) {
        for setting in settings::all(cx, pod, container.spec) {
            let places = settings::positions(setting.text(), wrong);
            commands.extend(places.iter().take(2).map(|_| supply::correction(&container, &setting, wrong, right)));
        }
    }
    commands.pop().filter(|_| commands.is_empty())?
}

fn config_maps<'f>(facts: &'f Facts, pod: &'f Object) -> impl Iterator<Item = &'f Object> {
    let used = references::of_pod(pod).into_iter().filter(|one| one.kind == "ConfigMap");
    used.filter_map(|one| facts.get(one.kind, pod.namespace(), one.name))
}

/// Undoes the change that brought a host or a port into a client's template or ConfigMap. Its pods may have stayed ready.
pub fn undo_mention(facts: &Facts, client: &Object, wrong: &str) -> Option<String> {
    let mentions = |version: &Content, pointer: &str| {
        let text = version.json().pointer(pointer).map(Value::to_string).unwrap_or_default();
        text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').any(|word| word == wrong)
    };
    let workload = facts.workload(client);
    let pointer = command::pod_spec_pointer(workload);
    if mentions(workload, pointer) && undo::working_template(facts, workload).is_some_and(|old| !mentions(old, pointer)) {
        return undo::template(facts, workload);
    }
    let mut configs = config_maps(facts, client).filter(|config| mentions(config, "/data"));
    let restore = configs.find_map(|config| undo::field(facts, config, "data", |old| !mentions(old, "/data")))?;
    Some(command::chain(restore, [command::restart(facts, client)?]))
}

/// For a client that calls a port which the Service lacks. A further port leaves the Service's other clients as they are.
pub fn called_port(cx: &Context, client: &Object, service: &Object, asked: &str, finding: &mut Finding) -> Option<String> {
    let number = asked.parse::<u16>().ok().map(i32::from)?;
    let all = list!(service, Service.spec.ports);
    let had_port = |old: &Content| list!(old, Service.spec.ports).iter().any(|port| port.port == number);
    let undone =
        finding.offer(format!("undo the change of {service}"), undo::field(cx, service, "spec", had_port)).or_else(|| {
            finding.offer(format!("undo the change that made the client call port {asked}"), undo_mention(cx, client, asked))
        });
    undone.or_else(|| {
        let right = all.iter().find(|port| Some(port.port) == meant_port(all, asked))?;
        let mentions = client.containers().flat_map(|container| addresses::in_spec(cx, client, container));
        let corrected = mentions
            .filter(|one| addresses::service(cx, &one.host, client.namespace()) == Some((service.namespace(), service.name())))
            .find_map(|one| rewrite(cx, client, &format!("{}:{asked}", one.host), &format!("{}:{}", one.host, right.port)));
        if corrected.is_some() {
            return corrected;
        }
        // Outside the cluster, a further port would be a further way in. Manual endpoints are matched by the port's name.
        if text!(service, Service.spec.type_) != "ClusterIP" || map!(service, Service.spec.selector).is_empty() {
            return None;
        }
        finding.remedies.push(format!("add port {asked} to {service}"));
        command::edit(service, |json| {
            let list = &mut json["spec"]["ports"];
            command::push(
                list,
                json!({"port": number, "targetPort": right.target_port, "protocol": ports::protocol(&right.protocol)}),
            );
            for port in command::items(list, "").iter_mut().filter(|port| port["name"].is_null()) {
                port["name"] = json!(format!("port-{}", port["port"]));
            }
        })
    })
}
