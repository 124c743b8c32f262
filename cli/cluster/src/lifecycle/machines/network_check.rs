//! The last step of `join`: the API server reaches the node, and full-size packets pass between its pods and other nodes'.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use balsa_api::machines::{AGENT_PORT, NAMESPACE, VXLAN_PORT};
use balsa_api::pod::is_node_ready;
use balsa_rest::Request;
use bollard::models::{ContainerCreateBody, HostConfig};
use k8s_openapi::api::core::v1::Pod;

use super::rest::{Rest, wait};
use crate::definition::layout::Layout;
use crate::docker::engine::Engine;
use crate::docker::images;

/// Nodes that are tried at most.
const PEERS: usize = 20;

/// Prints `ADDRESS SIZE` with the size of the largest packet that came back: the MTU, `small` or `none`. Peers need a moment for their routes.
const SCRIPT: &str = r#"
mtu=$(cat /sys/class/net/eth0/mtu)
pings() { for attempt in $(seq "$1"); do ping -c 1 -W 1 -s "$2" "$peer" >/dev/null 2>&1 && return; sleep 0.2; done; false; }
for peer; do
  { if ! pings 8 56; then size=none; elif pings 4 $((mtu - 28)); then size=$mtu; else size=small; fi; echo "$peer $size"; } &
done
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
    let mut note = "no other node is Ready, so no packet was sent".to_owned();
    for (address, node) in peers {
        match output.lines().find_map(|line| line.strip_prefix(&format!("{address} "))) {
            None | Some("none") => bail!(
                "pods here do not reach those of {node}: open UDP port {VXLAN_PORT} between the machines; within one subnet, let the pods' addresses through"
            ),
            Some("small") => bail!(
                "small packets reach the pods of {node}, but full-size ones are lost: give both machines' interfaces the MTU of the path between them"
            ),
            Some(size) => {
                note = format!("{size} bytes to {}", Vec::from_iter(peers.iter().map(|(_, node)| node.as_str())).join(", "))
            }
        }
    }
    Ok(note)
}

/// Returns what was checked.
pub fn run(engine: &Engine, rest: &Rest<'_>, layout: &Layout, limit: Duration) -> Result<String> {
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
        let peers = ready.filter(|node| *node != machine.node).take(PEERS).map(|node| Ok((on(&node)?.address, node)));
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
