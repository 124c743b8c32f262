//! Which processes a simulated cluster has. Pure.

use balsa_chaos::cluster::Role;
use balsa_cluster::definition::shape::ZONE;
use serde::{Deserialize, Serialize};

use crate::size::Size;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shape {
    pub members: Vec<Member>,
}

/// A process, on a machine of its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// As on a real cluster, such as `store1`. For a node it is the Node's name.
    pub name: String,
    pub role: Role,
    /// Of a node. Its label is among the flags.
    pub zone: Option<String>,
    /// Those beyond its name, addresses, folders and identity. Without any, a node has 4 CPUs and 8 GiB.
    pub flags: Vec<String>,
}

impl Shape {
    /// The control plane of `balsa up`, and nodes that are spread over the zones a, b and c.
    pub fn with_nodes(nodes: usize) -> Self {
        let counts = [(Role::Store, 3), (Role::Apiserver, 2), (Role::Scheduler, 2), (Role::Controllers, 2), (Role::Node, nodes)];
        let mut members = Vec::new();
        for (role, count) in counts {
            for index in 0..count {
                let name = format!("{}{}", balsa_chaos::values::word(&role), index + 1);
                let zone = (role == Role::Node).then(|| ["a", "b", "c"][index % 3].to_owned());
                let flags = zone.iter().map(|zone| format!("--node-labels={ZONE}={zone}")).collect();
                members.push(Member { name, role, zone, flags });
            }
        }
        Self { members }
    }

    pub fn at_size(&self, size: Size) -> Self {
        let is_kept = |member: &&Member| size == Size::Large || member.role != Role::Store || self.is_first(member);
        Self { members: self.members.iter().filter(is_kept).cloned().collect() }
    }

    /// Of its role.
    pub fn is_first(&self, member: &Member) -> bool {
        self.names(member.role).next() == Some(&member.name)
    }

    pub fn names(&self, role: Role) -> impl Iterator<Item = &str> {
        self.members.iter().filter(move |member| member.role == role).map(|member| member.name.as_str())
    }
}
