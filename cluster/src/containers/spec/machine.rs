//! The containers of one machine of several, all in the machine's own network. Pure.
//!
//! As with kubeadm, an API server uses only its own machine's store, and scheduler and controllers only that API server.

use balsa_api::machines::{AGENT_PORT, API_PORT, GRPC_PORT, OBSERVER_PORT, PEER_PORT, SCHEDULER_PORT, STORE_PORT};

use super::{Container, LAPTOP, Network, TLS, allowed_clients, balancer, controllers_flags, door, observer_flags, page};
use crate::definition::layout::{Layout, MOUNT, STATE};
use crate::definition::machine::{AGENT, Machine, STORE_CLIENT, peer_url};
use crate::docker::session::NODE_CAPABILITIES;
use crate::plan::Stores;

fn with_data(mut container: Container) -> Container {
    container.volumes.push(format!("{STATE}/data/{}:/data", container.service));
    container
}

fn store_flags(Machine { address, store_endpoints, .. }: &Machine) -> String {
    if store_endpoints.is_empty() {
        return format!("--store-endpoints=https://{address}:{STORE_PORT}");
    }
    let (all, files) = (store_endpoints.join(","), format!("{MOUNT}/pki/{STORE_CLIENT}"));
    format!("--store-endpoints={all} --store-ca={files}/ca.crt --store-cert={files}/tls.crt --store-key={files}/tls.key")
}

fn store(layout: &Layout, machine: &Machine, number: u8, started: &Stores) -> Container {
    let members =
        machine.membership.control_planes.iter().map(|(number, address)| format!("store{number}={}", peer_url(*address)));
    let (address, initial) = (machine.address, Vec::from_iter(members).join(","));
    let state = if *started == Stores::Bootstrap { "new" } else { "existing" };
    let arguments = format!(
        "--data-dir=/data --listen-client={address}:{STORE_PORT} --listen-peer={address}:{PEER_PORT} --advertise-peer={} \
         --advertise-client=https://{address}:{STORE_PORT} --initial-cluster={initial} --initial-cluster-state={state} {}",
        peer_url(address),
        allowed_clients()
    );
    with_data(Container::control(layout, &format!("store{number}"), "store", &arguments))
}

fn control_plane(layout: &Layout, machine: &Machine, number: u8) -> [Container; 3] {
    let (address, api) = (machine.address, own_apiserver(machine));
    let apiserver = format!(
        "{} --listen={address}:{API_PORT} --listen-grpc={address}:{GRPC_PORT} --service-account-key=/pki/sa.key --service-cidr={} \
         --enable-bootstrap-token-auth --pod-network --pod-network-node={}",
        store_flags(machine),
        layout.service_cidr,
        machine.node
    );
    let scheduler = format!("--apiservers={api} --listen=127.0.0.1:10259 --listen-grpc={address}:{SCHEDULER_PORT}");
    let controllers = format!("--apiservers={api} --listen=127.0.0.1:10257 {}", controllers_flags(layout));
    [("apiserver", apiserver), ("scheduler", scheduler), ("controllers", controllers)]
        .map(|(role, arguments)| Container::control(layout, &format!("{role}{number}"), role, &arguments))
}

fn own_apiserver(machine: &Machine) -> String {
    format!("https://{}:{GRPC_PORT}", machine.address)
}

fn agent(layout: &Layout, machine: &Machine) -> Container {
    let (Layout { cluster, pod_cidr, service_cidr, .. }, Machine { address, node, .. }) = (layout, machine);
    let apiservers = machine.nearest_first().into_iter().map(|(_, address)| format!("https://{address}:{GRPC_PORT}"));
    let memory = layout.memory_of("node1").map(|amount| format!("--memory={amount}")).unwrap_or_default();
    let arguments = format!(
        "--machine --node-name={node} --node-ip={address} --node-labels={}={address} --apiservers={} --listen=0.0.0.0:{AGENT_PORT} \
         --state-mount={MOUNT} --state-dir={STATE}/nodes/node1 --cluster={cluster} --docker-socket=auto \
         --cluster-cidr={pod_cidr} --service-cidr={service_cidr} {LAPTOP} {memory} {}{TLS}",
        balsa_api::machines::LABEL,
        Vec::from_iter(apiservers).join(","),
        super::observed(layout)
    );
    with_data(Container::new(AGENT, "nodeagent", &arguments).with_machine(&NODE_CAPABILITIES))
}

pub fn containers(layout: &Layout, machine: &Machine, stores: &Stores) -> Vec<Container> {
    let (address, mut all) = (machine.address, vec![agent(layout, machine)]);
    if let Some(number) = machine.number() {
        all.extend(machine.has_store().then(|| store(layout, machine, number, stores)));
        all.extend(control_plane(layout, machine, number));
    }
    if let Some(port) = layout.balancer_port() {
        let servers = Vec::from_iter(machine.nearest_first().into_iter().map(|(_, address)| format!("{address}:{API_PORT}")));
        all.push(balancer(&format!("--listen={address}:{port} --servers={} --machines", servers.join(","))));
    }
    if machine.is_founder() {
        let observer = format!(
            "{} --data-dir=/data --listen-grpc={address}:{OBSERVER_PORT} {}",
            store_flags(machine),
            observer_flags(layout)
        );
        all.extend((!layout.no_observer).then(|| with_data(Container::new("observer", "observer", &observer))));
        all.extend(door(layout, &format!("--apiservers={} --machine", own_apiserver(machine))));
        all.extend(page(layout, "127.0.0.1", &format!("--machine={address}")));
    }
    for container in all.iter_mut().filter(|container| container.uses_users_etcd()) {
        container.volumes.push(format!("{STATE}/pki/{STORE_CLIENT}:{MOUNT}/pki/{STORE_CLIENT}:ro"));
    }
    all.into_iter().map(|container| Container { network: Network::Host, ports: Vec::new(), ..container }).collect()
}
