//! Whether a cluster is sound: the status of its stores, API servers and nodes, and what is wrong with that. For `up` and `status`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_api::machines::LABEL;
use balsa_proto::etcd::etcdserverpb::cluster_client::ClusterClient;
use balsa_proto::etcd::etcdserverpb::maintenance_client::MaintenanceClient;
use balsa_proto::etcd::etcdserverpb::{Member, MemberListRequest, StatusRequest, StatusResponse};
use balsa_rest::{Client, Request, Server};
use futures::future::{join_all, select_ok};
use k8s_openapi::api::core::v1::ServiceAccount;
use serde_json::Value;
use tonic::transport::Channel;

use crate::connect::access::Access;
use crate::definition::layout::{BALANCER, Layout, number_of};
use crate::definition::machine::AGENT;
use crate::plan::split_message;

/// How long a process has to answer.
pub const PATIENCE: Duration = Duration::from_secs(4);
/// In a diagnosis: how long a process may give no answer at all.
pub const SILENCE: Duration = Duration::from_secs(15);
/// A request that fails sooner has not timed out.
pub const REFUSAL: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_millis(300);
/// When it is asked, milliseconds. Attempts overlap: an earlier one may hang at the address that a node had before it restarted.
const ATTEMPTS: [u64; 8] = [0, 200, 400, 700, 1000, 1500, 2000, 3000];

/// One store's answer to a status request.
pub struct Reply {
    pub number: u8,
    pub status: Result<StatusResponse>,
}

impl Reply {
    /// Whether it takes itself for the leader.
    pub fn leads(&self) -> bool {
        self.status.as_ref().is_ok_and(|status| status.header.as_ref().is_some_and(|header| header.member_id == status.leader))
    }
}

/// A connection to the store with this number.
pub async fn connect(layout: &Layout, access: &Access, number: u8) -> Result<Channel> {
    access.channel(layout.store_port_of(usize::from(number - 1))).await.context("unreachable")
}

/// Asks these stores, all at once.
pub async fn stores(layout: &Layout, access: &Access, numbers: impl Iterator<Item = u8>) -> Vec<Reply> {
    let ask = async |number| {
        let status = async { Ok(MaintenanceClient::new(connect(layout, access, number).await?).status(StatusRequest {}).await?) };
        let status: Result<_> =
            tokio::time::timeout(Duration::from_secs(3), status).await.context("no answer within 3 s").flatten();
        Reply { number, status: status.map(tonic::Response::into_inner) }
    };
    join_all(numbers.map(ask)).await
}

/// The committed membership, by the numbers in the peer URLs. Members that the user has added under other names are left out.
pub async fn members(layout: &Layout, leader: &Channel) -> Result<BTreeMap<u8, Member>> {
    let listed = ClusterClient::new(leader.clone()).member_list(MemberListRequest { linearizable: true }).await?;
    let number = |member: &Member| {
        let host = member.peer_ur_ls.first()?.strip_prefix("https://")?.strip_suffix(":2380")?;
        number_of(host, "store").or_else(|| layout.machine.as_ref()?.number_at(host.parse().ok()?))
    };
    Ok(listed.into_inner().members.into_iter().filter_map(|member| Some((number(&member)?, member))).collect())
}

/// The error message if the stores that answer are of several Raft groups.
pub fn split(layout: &Layout, replies: &[Reply]) -> Option<String> {
    let mut groups: BTreeMap<u64, Vec<u8>> = BTreeMap::new();
    for reply in replies {
        if let Some(header) = reply.status.as_ref().ok().and_then(|status| status.header.as_ref()) {
            groups.entry(header.cluster_id).or_default().push(reply.number);
        }
    }
    (groups.len() > 1)
        .then(|| split_message(layout, &groups.into_values().collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>()))
}

/// The number of the one store that leads, or why there is none.
pub fn leader(replies: &[Reply]) -> Result<u8, String> {
    match replies.iter().filter(|reply| reply.leads()).collect::<Vec<_>>()[..] {
        [only] => Ok(only.number),
        [] => Err("the stores have no leader".to_owned()),
        _ => Err("several stores claim to lead".to_owned()),
    }
}

/// Whether an API server is ready, or why not.
pub async fn apiserver(api: &Server) -> Result<(), String> {
    match api.send(&Request::get("/readyz"), Duration::from_secs(3)).await {
        Ok(answer) if answer.code == 200 => Ok(()),
        Ok(answer) => Err(failing_checks(&answer.text())),
        Err(error) => Err(format!("{error:#}")),
    }
}

/// The lines of `/readyz` that fail.
fn failing_checks(body: &str) -> String {
    let failing: Vec<&str> = body.lines().filter(|line| line.starts_with("[-]")).collect();
    if failing.is_empty() { body.lines().next().unwrap_or("no answer").to_owned() } else { failing.join(", ") }
}

/// Which of these nodes are not Ready in a node list.
pub fn unready_nodes(list: &Value, names: &[String]) -> BTreeSet<String> {
    let items = list["items"].as_array().map_or(&[][..], Vec::as_slice);
    let is_ready = |name: &String| items.iter().any(|node| node["metadata"]["name"] == *name && balsa_api::pod::is_ready(node));
    names.iter().filter(|name| !is_ready(name)).cloned().collect()
}

/// Which of the nodes that are machines are not Ready.
pub fn unready_machines(list: &Value) -> BTreeSet<String> {
    let all = list["items"].as_array().into_iter().flatten();
    let unready = all.filter(|node| node["metadata"]["labels"][LABEL].is_string() && !balsa_api::pod::is_ready(node));
    unready.filter_map(|node| node["metadata"]["name"].as_str().map(str::to_owned)).collect()
}

/// Why a process does not serve.
#[derive(Debug)]
pub enum Unserved {
    /// No answer within [`SILENCE`].
    Silent,
    Leaderless,
    Error(String),
}

/// The error of a store that knows no leader.
#[derive(Debug)]
struct NoLeader;

impl std::fmt::Display for NoLeader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("it has no leader")
    }
}

/// A process that can be asked whether it works now.
pub enum Process {
    Store(u8),
    /// With its published port.
    Apiserver(String, u16),
    /// With its published port.
    Balancer(u16),
    /// A scheduler or the observer, with its published port.
    Listener(String, u16),
    /// Of the node with this name.
    Agent(String),
}

impl Process {
    /// Those of all machines. The controllers have no port that a command can reach.
    pub fn control_plane(layout: &Layout) -> Vec<Self> {
        let mut all: Vec<Self> = layout.store_numbers().into_iter().map(Self::Store).collect();
        all.extend(layout.apiserver_ports().into_iter().map(|(name, port)| Self::Apiserver(name, port)));
        all.extend(layout.balancer_port().map(Self::Balancer));
        all.extend(Self::schedulers(layout));
        if !layout.no_observer && layout.machine.as_ref().is_none_or(|own| own.founder().is_some()) {
            all.push(Self::Listener("observer".to_owned(), layout.observer_port()));
        }
        all
    }

    /// Those of all machines.
    pub fn schedulers(layout: &Layout) -> Vec<Self> {
        layout.scheduler_ports().into_iter().map(|(name, port)| Self::Listener(name, port)).collect()
    }

    /// Its name in [`Layout::services`], if it runs on this engine. A node with a name of its own has that.
    pub fn service(&self, layout: &Layout) -> String {
        match self {
            Self::Store(number) => format!("store{number}"),
            Self::Balancer(_) => BALANCER.to_owned(),
            Self::Agent(node) if layout.machine.as_ref().is_some_and(|own| own.node == *node) => AGENT.to_owned(),
            Self::Apiserver(name, _) | Self::Listener(name, _) | Self::Agent(name) => name.clone(),
        }
    }

    /// Returns at its first good answer, or after up to 4 s with the reason why there was none.
    pub async fn answers(&self, layout: &Layout, access: &Access) -> Result<(), String> {
        let attempts = ATTEMPTS.map(|delay| {
            Box::pin(async move {
                tokio::time::sleep(Duration::from_millis(delay)).await;
                self.ask(layout, access).await
            })
        });
        match tokio::time::timeout(PATIENCE, select_ok(attempts)).await {
            Ok(answer) => answer.map(drop).map_err(|error| error.root_cause().to_string()),
            Err(_) => Err(format!("no answer within {} s", PATIENCE.as_secs())),
        }
    }

    /// [`Self::answers`] for a diagnosis, which must not blame a process for a busy machine. It sends one request at a time, and
    /// repeats those that time out for longer than those that are refused.
    pub async fn serves(&self, layout: &Layout, access: &Access) -> Result<(), Unserved> {
        let started = Instant::now();
        let attempts = async {
            loop {
                let asked = Instant::now();
                let Err(error) = self.ask(layout, access).await else { return Ok(()) };
                if asked.elapsed() < REFUSAL && started.elapsed() > PATIENCE {
                    let cause = error.root_cause().to_string();
                    return Err(if error.is::<NoLeader>() { Unserved::Leaderless } else { Unserved::Error(cause) });
                }
                tokio::time::sleep(RETRY).await;
            }
        };
        tokio::time::timeout(SILENCE, attempts).await.unwrap_or(Err(Unserved::Silent))
    }

    async fn ask(&self, layout: &Layout, access: &Access) -> Result<()> {
        match self {
            Self::Store(number) => {
                let status = MaintenanceClient::new(connect(layout, access, *number).await?).status(StatusRequest {}).await?;
                ensure!(status.get_ref().leader != 0, NoLeader);
                ensure!(status.get_ref().errors.is_empty(), "it reports {}", status.get_ref().errors.join(", "));
            }
            Self::Apiserver(_, port) => apiserver(&access.api(*port)).await.map_err(anyhow::Error::msg)?,
            // Any answer shows that it forwards. One request gets all the time, since a busy API server delays it too.
            Self::Balancer(port) => drop(access.api(*port).send(&Request::get("/version"), SILENCE).await?),
            // A frozen process does not complete the TLS handshake.
            Self::Listener(_, port) => drop(access.channel(*port).await?),
            Self::Agent(node) => {
                access.client(layout).send(Request::get(format!("/api/v1/nodes/{node}/proxy/healthz"))).await?.success()?;
            }
        }
        Ok(())
    }
}

/// The agents of the cluster's own nodes that are Ready according to the API; none if that does not answer.
pub async fn ready_agents(layout: &Layout, access: &Access) -> Vec<Process> {
    let list: Value = access.client(layout).read("/api/v1/nodes").await.unwrap_or_default();
    let mut agents = Vec::new();
    for node in list["items"].as_array().into_iter().flatten() {
        let name = node["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        let is_own = if layout.machine.is_some() {
            node["metadata"]["labels"][LABEL].is_string()
        } else {
            layout.node_objects(layout.nodes).contains(&name)
        };
        if is_own && balsa_api::pod::is_ready(node) {
            agents.push(Process::Agent(name));
        }
    }
    agents
}

/// One thing that the cluster still lacks.
pub async fn what_is_missing(layout: &Layout, nodes: &[String], access: &Access) -> Option<String> {
    for (index, name) in layout.apiserver_names().iter().enumerate() {
        if let Err(cause) = apiserver(&access.api(layout.api_port_of(index))).await {
            return Some(format!("{name} ({cause})"));
        }
    }
    if let Some(port) = layout.balancer_port()
        && let Err(cause) = apiserver(&access.api(port)).await
    {
        return Some(format!("the balancer ({cause})"));
    }
    let api = Client::new([access.api(layout.api_port)]);
    // Admission refuses pods until the controllers have created it.
    if api.get::<ServiceAccount>("default", "default").await.is_err() {
        return Some("the ServiceAccount default".to_owned());
    }
    let unready = match api.read("/api/v1/nodes").await {
        Ok(list) => unready_nodes(&list, nodes),
        Err(error) => return Some(format!("the node list ({error:#})")),
    };
    if !unready.is_empty() && !layout.no_pod_network {
        return Some(format!("nodes that are not Ready: {}", Vec::from_iter(unready).join(", ")));
    }
    // A Ready condition may be left from before a `down` or a restore, and the API is ready without a minority of the stores.
    let agents = nodes.iter().cloned().map(Process::Agent);
    let is_here = |number: &u8| layout.machine.as_ref().is_none_or(|own| own.number() == Some(*number));
    let stores = layout.store_numbers().into_iter().filter(is_here).map(Process::Store);
    let ask = async |process: Process| {
        let cause = process.answers(layout, access).await.err()?;
        Some(format!("{} ({cause})", process.service(layout)))
    };
    join_all(stores.chain(agents).map(ask)).await.into_iter().flatten().next()
}

#[cfg(test)]
mod tests {
    use balsa_proto::etcd::etcdserverpb::ResponseHeader;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_our_nodes_with_a_true_condition_count() {
        let node =
            |name, status| json!({"metadata": {"name": name}, "status": {"conditions": [{"type": "Ready", "status": status}]}});
        let list = json!({"items": [node("node1", "True"), node("node2", "Unknown"), node("hollow", "True"), {}]});
        assert_eq!(Vec::from_iter(unready_nodes(&list, &Layout::default().node_objects(3))), ["node2", "node3"]);
    }

    #[test]
    fn the_failing_check_is_quoted() {
        assert_eq!(failing_checks("[+]ping ok\n[-]etcd failed: no leader\nreadyz check failed"), "[-]etcd failed: no leader");
    }

    #[test]
    fn two_raft_groups_are_a_split() {
        let reply = |number: u8, cluster_id, leader| {
            let header = Some(ResponseHeader { cluster_id, member_id: number.into(), ..ResponseHeader::default() });
            Reply { number, status: Ok(StatusResponse { header, leader, ..StatusResponse::default() }) }
        };
        let sound = [reply(1, 7, 2), reply(2, 7, 2)];
        assert_eq!((split(&Layout::default(), &sound), leader(&sound)), (None, Ok(2)));
        let two = [reply(1, 9, 1), reply(2, 7, 2), reply(3, 7, 2)];
        assert!(split(&Layout::default(), &two).unwrap().contains("(store1) and (store2, store3)") && leader(&two).is_err());
    }
}
