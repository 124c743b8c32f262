//! The range from which a node with the fake runtime takes its pods' addresses.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use balsa_api::cidr::Cidr;
use balsa_client::informer::Informer;
use k8s_openapi::api::core::v1::Node;
use sha2::{Digest as _, Sha256};

use super::addresses::pod_ranges;
use crate::runtime::fake::Pool;

/// How long a node waits for its `podCIDR`. A control plane need not assign one.
const PATIENCE: Duration = Duration::from_secs(10);
/// Without a `podCIDR`, a node takes one of the /24 ranges of 100.64.0.0/10.
const SPARE: Ipv4Addr = Ipv4Addr::new(100, 64, 0, 0);
const SPARE_RANGES: u32 = 1 << 14;

/// The node's IPv4 `podCIDR`, or a range that follows from its name.
pub async fn pool(nodes: &Informer<Node>, name: &str) -> Pool {
    let mut changes = nodes.subscribe();
    // An unreachable API server says nothing about the range.
    nodes.synced().await;
    let assigned = async {
        loop {
            if let Some(pool) = nodes.cache().get("", name).and_then(|node| assigned(&node)) {
                return Some(pool);
            }
            changes.recv().await?;
        }
    };
    tokio::time::timeout(PATIENCE, assigned).await.ok().flatten().unwrap_or_else(|| spare(name))
}

/// As on a real node, pods do not get the network's address, the gateway's or the broadcast address.
fn assigned(node: &Node) -> Option<Pool> {
    pod_ranges(node).iter().find_map(|range| {
        let range: Cidr = range.parse().ok()?;
        let IpAddr::V4(first) = range.at(2)? else { return None };
        Some(Pool { first, size: u32::try_from(range.last_offset().checked_sub(2)?).ok()? })
    })
}

fn spare(name: &str) -> Pool {
    let hash = Sha256::digest(name);
    let range = u32::from_be_bytes([0, 0, hash[0], hash[1]]) % SPARE_RANGES;
    Pool { first: Ipv4Addr::from(u32::from(SPARE) + (range << 8) + 2), size: 253 }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn pods_get_addresses_of_the_ipv4_range() {
        let pool = |ranges| assigned(&from_value(json!({"spec": {"podCIDRs": ranges}})).unwrap());
        assert_eq!(pool(json!(["fd00::/64", "10.244.3.0/24"])), Some(Pool { first: Ipv4Addr::new(10, 244, 3, 2), size: 253 }));
        assert_eq!(pool(json!([])), None);
        assert_eq!(pool(json!(["10.0.0.1/32"])), None);
        assert_ne!(spare("node1"), spare("node2"));
    }
}
