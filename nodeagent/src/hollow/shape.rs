//! What a hollow node is: its name, its addresses, its zone, its size.
//!
//! Pure: the same number always gives the same node, so a process that is started again plays the same nodes.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use crate::node::facts::Machine;

/// CPUs where no flag says otherwise: as the nodes of kube-scheduler's own performance suite.
const CPUS: u64 = 4;
/// Bytes of memory, likewise; a little more, as the agent keeps some back for what is not a pod.
const MEMORY: u64 = (32 << 30) + (100 << 20);
/// Bytes of disk.
const STORAGE: u64 = 100 << 30;
/// Pods have their addresses out of 10.0.0.0/8.
const POD_RANGE: (u32, u32) = (0x0a00_0000, 1 << 24);
/// Nodes out of 172.16.0.0/12.
const NODE_RANGE: u32 = 0xac10_0000;

/// One of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shape {
    /// Name of the Node object.
    pub name: String,
    /// Its address; nothing listens there.
    pub address: IpAddr,
    /// First address of its pods.
    pub first_pod_ip: Ipv4Addr,
    /// How many addresses its pods have between them.
    pub pod_ips: u32,
    /// Labels on top of those that every node has.
    pub labels: BTreeMap<String, String>,
}

/// Node `number` of `count`, in one of `zones` zones.
pub fn shape(prefix: &str, number: u32, count: u32, zones: u32) -> Shape {
    let pod_ips = (POD_RANGE.1 / count.max(1)).min(0xffff);
    let zone = format!("zone-{}", number % zones.max(1));
    let labels = [("topology.kubernetes.io/region", "hollow".to_owned()), ("topology.kubernetes.io/zone", zone)];
    Shape {
        name: format!("{prefix}-{number}"),
        address: Ipv4Addr::from(NODE_RANGE.wrapping_add(number).wrapping_add(1)).into(),
        first_pod_ip: Ipv4Addr::from(POD_RANGE.0.wrapping_add(number.wrapping_mul(pod_ips))),
        pod_ips,
        labels: labels.map(|(key, value)| (key.to_owned(), value)).into(),
    }
}

/// The machine that every hollow node pretends to be, with what flags say of it.
pub fn machine(cpus: Option<u64>, memory: Option<u64>) -> Machine {
    Machine {
        cpus: cpus.unwrap_or(CPUS),
        cpu_limit_milli: None,
        memory: memory.unwrap_or(MEMORY),
        storage: STORAGE,
        architecture: "amd64".to_owned(),
        kernel: "hollow".to_owned(),
        os_image: "Balsa (hollow)".to_owned(),
        boot_id: "hollow".to_owned(),
        machine_id: "hollow".to_owned(),
        huge_pages: BTreeMap::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_pods_and_nodes_never_meet() {
        for count in [1, 3, 5000, 65_536] {
            let (last, before) = (shape("h", count - 1, count, 3), shape("h", count.saturating_sub(2), count, 3));
            let end = u64::from(u32::from(last.first_pod_ip)) + u64::from(last.pod_ips);
            assert!(end <= 0x0b00_0000, "{count}: {last:?}");
            assert!(last.pod_ips >= 256);
            let apart = u32::from(last.first_pod_ip) - u32::from(before.first_pod_ip);
            assert!(count == 1 || apart == last.pod_ips, "{count}");
        }
        assert_eq!(shape("h", 65_535, 65_536, 1).address.to_string(), "172.17.0.0");
        let four = shape("big", 4, 10, 3);
        assert_eq!((four.name.as_str(), four.labels["topology.kubernetes.io/zone"].as_str()), ("big-4", "zone-1"));
    }
}
