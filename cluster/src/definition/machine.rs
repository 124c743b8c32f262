//! This machine's place in a cluster of several (docs/guides/MACHINES.md). Pure.

use std::net::Ipv4Addr;

use balsa_api::machines::{AGENT_PORT, API_PORT, ControlPlanes, GRPC_PORT, OBSERVER_PORT, PEER_PORT, SCHEDULER_PORT, STORE_PORT};
use serde::{Deserialize, Serialize};

/// The service of a machine's node agent, whatever its node is called.
pub const AGENT: &str = "agent";
/// The folder in `pki` with the identity towards the user's etcd.
pub const STORE_CLIENT: &str = "store-client";
/// The number of the machine that has created the cluster. It alone runs the observer, the door and the page.
pub const FOUNDER: u8 = 1;

/// What `join` adds to a record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Membership {
    /// In the names of this machine's control-plane processes; `None` on a worker.
    pub number: Option<u8>,
    /// As this machine saw them last.
    pub control_planes: ControlPlanes,
    /// During a change of address: the earlier ones, which the roster and the stores may still have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_addresses: Vec<Ipv4Addr>,
}

impl Membership {
    pub fn new(number: Option<u8>, control_planes: ControlPlanes) -> Self {
        Self { number, control_planes, former_addresses: Vec::new() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    pub address: Ipv4Addr,
    pub node: String,
    /// Those of the user's etcd; none with Balsa's store.
    pub store_endpoints: Vec<String>,
    pub membership: Membership,
}

pub fn peer_url(address: Ipv4Addr) -> String {
    format!("https://{address}:{PEER_PORT}")
}

impl Machine {
    pub fn number(&self) -> Option<u8> {
        self.membership.number
    }

    /// That of the control-plane machine with this address.
    pub fn number_at(&self, address: Ipv4Addr) -> Option<u8> {
        let listed = self.membership.control_planes.iter().find(|(_, own)| **own == address).map(|(number, _)| *number);
        let is_moving = !self.membership.former_addresses.is_empty();
        listed.or_else(|| self.number().filter(|_| is_moving && self.has_had(address)))
    }

    /// Whether this is its address, or one that it is moving from.
    pub fn has_had(&self, address: Ipv4Addr) -> bool {
        address == self.address || self.membership.former_addresses.contains(&address)
    }

    /// Its number, if it runs a member of Balsa's store.
    pub fn store_number(&self) -> Option<u8> {
        self.number().filter(|_| self.has_store())
    }

    pub fn is_founder(&self) -> bool {
        self.number() == Some(FOUNDER)
    }

    pub fn has_store(&self) -> bool {
        self.number().is_some() && self.store_endpoints.is_empty()
    }

    pub fn founder(&self) -> Option<Ipv4Addr> {
        self.membership.control_planes.get(&FOUNDER).copied()
    }

    /// The control-plane machines, this one first.
    pub fn nearest_first(&self) -> Vec<(u8, Ipv4Addr)> {
        let mut all = Vec::from_iter(self.membership.control_planes.clone());
        all.sort_by_key(|(_, address)| *address != self.address);
        all
    }

    /// Its control-plane processes.
    pub fn control_plane(&self) -> Vec<String> {
        let roles = self.has_store().then_some("store").into_iter().chain(["apiserver", "scheduler", "controllers"]);
        roles.filter_map(|role| Some(format!("{role}{}", self.number()?))).collect()
    }

    /// The fixed TCP ports of its processes, those of their metrics on loopback included.
    pub fn ports(&self) -> Vec<u16> {
        let groups: [(bool, &[u16]); 4] = [
            (true, &[AGENT_PORT]),
            (self.number().is_some(), &[API_PORT, GRPC_PORT, SCHEDULER_PORT, 10257, 10259]),
            (self.has_store(), &[STORE_PORT, PEER_PORT, 2381]),
            (self.is_founder(), &[OBSERVER_PORT, 10262]),
        ];
        groups.into_iter().filter(|(runs, _)| *runs).flat_map(|(_, ports)| ports).copied().collect()
    }
}
