//! Routes to the pods for an API server in another container, which has no capability to add them itself.
//!
//! They are in the API server's network namespace, so they outlast a paused or killed agent, and vanish with that container.

use std::collections::BTreeSet;
use std::net::IpAddr;

use balsa_api::cidr::{Cidr, Family};
use balsa_nodeagent_runtime::{RuntimeError, RuntimeResult};

use crate::routes::{self, Route};
use crate::{Network, netns};

/// The routes that one node gives to an API server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Routes {
    /// They replace any that are there.
    own: Vec<Route>,
    /// They are added only if no other node has. A node forwards to all others, so these serve pods while their agent is down.
    shared: Vec<Route>,
}

impl Routes {
    /// Applies them in the network namespace of `pid`, and returns the addresses in it.
    pub async fn apply(self, pid: i32) -> RuntimeResult<Vec<IpAddr>> {
        netns::run_in(pid, move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.map_err(|error| RuntimeError::Network(error.to_string()))?;
            runtime.block_on(self.apply_here()).map_err(RuntimeError::Network)
        })
        .await
    }

    async fn apply_here(&self) -> Result<Vec<IpAddr>, String> {
        let handle = routes::connect()?;
        let present = Vec::from_iter(routes::ours(&handle).await?.into_iter().map(|(route, _)| route));
        let missing = self.shared.iter().filter(|route| present.iter().all(|there| there.destination != route.destination));
        for route in self.own.iter().filter(|route| !present.contains(route)).chain(missing) {
            let Some(message) = routes::message(*route) else { continue };
            let added = handle.route().replace(message).execute().await;
            added.map_err(|error| format!("route {}: {error}", route.destination))?;
        }
        routes::own_addresses(&handle).await
    }
}

impl Network {
    /// The routes through this node, which has these addresses. An API server that counts as this node sends everything through it.
    pub fn routes_for_api_server(&self, addresses: &[IpAddr], is_own: bool) -> Routes {
        let Ok(pod_cidr) = self.pod_cidr() else { return Routes::default() };
        let through_here = |destination: Cidr| {
            let via = addresses.iter().copied().find(|address| Family::of(*address) == destination.family())?;
            Some(Route { destination, via: Some(via) })
        };
        let all_pods = self.config.cluster_cidr.iter().filter_map(through_here).collect();
        if is_own {
            return Routes { own: all_pods, shared: Vec::new() };
        }
        Routes { own: pod_cidr.iter().filter_map(through_here).collect(), shared: all_pods }
    }

    /// Replaces the addresses of the API servers that count as this node: pods see the node's address, and no policy here applies.
    pub async fn set_own_api_servers(&self, addresses: BTreeSet<IpAddr>) -> RuntimeResult<()> {
        self.state.lock().own_api_servers = Some(addresses);
        let mut tables = self.applying.lock().await;
        self.apply_own_api_servers(&mut tables, false).await.map_err(RuntimeError::Network)
    }

    pub(crate) async fn apply_own_api_servers(&self, tables: &mut crate::Tables, look: bool) -> Result<(), String> {
        let Some(addresses) = self.state.lock().own_api_servers.clone() else { return Ok(()) };
        let name = format!("{}-apiservers", self.config.table);
        for pods in self.config.cluster_cidr.iter() {
            let own = Vec::from_iter(addresses.iter().filter(|own| Family::of(**own) == pods.family()).map(ToString::to_string));
            let text = (!own.is_empty()).then(|| table(&name, pods, &own.join(", ")));
            tables.replace(pods.family(), &name, "postrouting", text, look).await?;
        }
        Ok(())
    }
}

/// The bit in a packet's mark that lets it pass this node's policies.
pub const FROM_OWN_SERVER: u32 = 0x1000;

fn table(name: &str, pods: Cidr, servers: &str) -> String {
    let ip = crate::nft::syntax(pods.family()).ip;
    format!(
        "table {ip} {name} {{}}
delete table {ip} {name}
table {ip} {name} {{
  chain forward {{
    type filter hook forward priority 0; policy accept;
    ct state new {ip} saddr {{ {servers} }} {ip} daddr {pods} meta mark set meta mark or {FROM_OWN_SERVER:#x}
  }}
  chain postrouting {{
    type nat hook postrouting priority srcnat; policy accept;
    {ip} saddr {{ {servers} }} {ip} daddr {pods} masquerade
  }}
}}
"
    )
}
