//! The last step of `join` and `up --advertise`: the API server reaches the node, and its pods reach DNS, a Service and other nodes' pods.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use balsa_api::machines::{AGENT_PORT, API_PORT, NAMESPACE, VXLAN_PORT};
use balsa_api::pod::is_node_ready;
use balsa_rest::Request;
use bollard::models::{ContainerCreateBody, HostConfig};
use k8s_openapi::api::core::v1::Pod;

use super::rest::{Rest, wait};
use crate::definition::layout::Layout;
use crate::docker::engine::Engine;
use crate::docker::images;

/// Runs in a pod's network, with its resolv.conf. Routes and rules need a moment, so each check is repeated.
///
/// Prints `service ok`, `service no-dns` or `service no-tcp`. For each peer it prints `ADDRESS SIZE` with the size of the largest
/// packet that came back: the MTU, `small` or `none`.
const SCRIPT: &str = r#"
mtu=$(cat /sys/class/net/eth0/mtu)
name=kubernetes.default.svc.cluster.local.
repeat() { count=$1; shift; for attempt in $(seq "$count"); do "$@" </dev/null >/dev/null 2>&1 && return; sleep 0.5; done; false; }
pings() { repeat "$1" ping -c 1 -W 1 -s "$2" "$peer"; }
for peer; do
  { if ! pings 8 56; then size=none; elif pings 4 $((mtu - 28)); then size=$mtu; else size=small; fi; echo "$peer $size"; } &
done
if ! repeat 8 timeout 3 nslookup $name; then result=no-dns; elif repeat 20 nc -w 1 $name 443; then result=ok; else result=no-tcp; fi
echo "service $result"
wait"#;

/// A running pod of the DaemonSet.
struct Target {
    pod: String,
    node: String,
    address: Ipv4Addr,
    container: String,
}

fn target(pod: Pod) -> Option<Target> {
    let status = pod.status.filter(|_| pod.metadata.deletion_timestamp.is_none())?;
    let container = status.container_statuses?.pop().filter(|container| container.ready)?.container_id?;
    let (address, container) = (status.pod_ip?.parse().ok()?, container.rsplit('/').next()?.to_owned());
    Some(Target { pod: pod.metadata.name?, node: pod.spec?.node_name?, address, container })
}

/// What the script's output means for these nodes, by their pods' addresses.
fn verdict(output: &str, peers: &[(Ipv4Addr, String)]) -> Result<String> {
    let mut note = "DNS and a Service; no other node was tried".to_owned();
    for (address, node) in peers {
        match output.lines().find_map(|line| line.strip_prefix(&format!("{address} "))) {
            None | Some("none") => bail!(
                "pods here do not reach those of {node}: open UDP port {VXLAN_PORT} between the machines; within one subnet, let the pods' addresses through"
            ),
            Some("small") => bail!(
                "small packets reach the pods of {node}, but full-size ones are lost: give both machines' interfaces the MTU of the path between them"
            ),
            Some(size) => {
                note = format!(
                    "DNS, a Service, and {size} bytes to {}",
                    Vec::from_iter(peers.iter().map(|(_, node)| node.as_str())).join(", ")
                )
            }
        }
    }
    match output.lines().find_map(|line| line.strip_prefix("service ")) {
        Some("ok") => Ok(note),
        Some("no-tcp") => bail!(
            "pods here cannot connect to the Service kubernetes: open TCP port {API_PORT} of the control-plane machines, also for the pods' addresses"
        ),
        _ => bail!(
            "pods here cannot look up names: let this machine's firewall accept UDP and TCP port 53 from the pods' addresses"
        ),
    }
}

/// Tries up to `most_peers` other nodes. Returns what was checked.
pub fn run(engine: &Engine, rest: &Rest<'_>, layout: &Layout, most_peers: usize, limit: Duration) -> Result<String> {
    let machine = layout.joined()?;
    let (own, peers) = wait(limit, || {
        let ready = rest.nodes()?.into_iter().filter(is_node_ready).filter_map(|node| node.metadata.name);
        let pods = rest.run(rest.api.list_where(NAMESPACE, "labelSelector=app=network-check"))?;
        let mut all = Vec::from_iter(pods.into_iter().filter_map(target));
        // A pod of this node's last life may still be listed.
        let runs_here = |one: &Target| engine.block_on(async |api| api.inspect_container(&one.container, None).await).is_ok();
        all.retain(|one| one.node != machine.node || runs_here(one));
        let mut on = |node: &str| {
            let found = all.iter().position(|one| one.node == node).map(|index| all.swap_remove(index));
            found.with_context(|| format!("no pod of the DaemonSet {NAMESPACE}/network-check runs on {node}"))
        };
        let peers = ready.filter(|node| *node != machine.node).take(most_peers).map(|node| Ok((on(&node)?.address, node)));
        let peers = peers.collect::<Result<Vec<_>>>()?;
        Ok((on(&machine.node)?, peers))
    })?;
    let log = format!("/api/v1/namespaces/{NAMESPACE}/pods/{}/log", own.pod);
    wait(Duration::from_secs(3), || Ok(rest.run(rest.api.send(Request::get(&log)))?.success()?)).map_err(|error| {
        anyhow!("the API server does not reach this machine: open TCP port {AGENT_PORT} of {} ({error:#})", machine.address)
    })?;
    let words =
        ["sh", "-c", SCRIPT, "sh"].map(str::to_owned).into_iter().chain(peers.iter().map(|(address, _)| address.to_string()));
    let output = engine.run_to_end(ContainerCreateBody {
        image: Some(format!("balsa/busybox:{}", images::own_tag())),
        cmd: Some(words.collect()),
        host_config: Some(HostConfig { network_mode: Some(format!("container:{}", own.container)), ..HostConfig::default() }),
        ..ContainerCreateBody::default()
    })?;
    verdict(&output, &peers)
}
