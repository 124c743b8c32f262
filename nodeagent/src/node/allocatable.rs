//! What the node has, what of it pods may have, and to which limits its groups are held. Pure.
//!
//! Allocatable is what there is, less what is reserved, less what must stay free (hard eviction thresholds). Pods
//! together are held to what there is less what is reserved: between that and allocatable lies the room for eviction.

use std::collections::BTreeMap;
use std::sync::Arc;

use balsa_api::quantity::{Format, Quantity};
use k8s_openapi::api::core::v1::Pod;

use super::facts::Machine;
use crate::env::resources;
use crate::eviction::signal::Signal;
use crate::runtime::NodeGroup;
use crate::settings::Settings;
use crate::view;

/// `status.capacity`
pub fn capacity(machine: &Machine, max_pods: u32) -> BTreeMap<String, String> {
    let kibi = |bytes: u64| format!("{}Ki", bytes / 1024);
    let mut all: BTreeMap<String, String> = [
        ("cpu".to_owned(), Quantity::from_millis(millicores(machine)).to_string()),
        ("memory".to_owned(), kibi(machine.memory)),
        ("ephemeral-storage".to_owned(), Quantity::from_units(whole(machine.storage), Format::DecimalSi).to_string()),
        ("hugepages-2Mi".to_owned(), "0".to_owned()),
        ("pods".to_owned(), max_pods.to_string()),
    ]
    .into();
    let pages = machine.huge_pages.iter().map(|(size, bytes)| (format!("hugepages-{}", binary(*size)), binary(*bytes)));
    all.extend(pages);
    all
}

fn millicores(machine: &Machine) -> i64 {
    whole(machine.cpu_limit_milli.unwrap_or(machine.cpus.saturating_mul(1000)))
}

fn binary(bytes: u64) -> String {
    Quantity::from_units(whole(bytes), Format::BinarySi).to_string()
}

fn whole(amount: u64) -> i64 {
    i64::try_from(amount).unwrap_or(i64::MAX)
}

/// What is reserved of a resource, in whole units.
fn reserved(settings: &Settings, resource: &str) -> u64 {
    let milli = settings.reserved.get(resource).copied().unwrap_or(0);
    u64::try_from(milli).unwrap_or(0).div_ceil(1000)
}

/// What has to stay free for a hard threshold on this signal not to be met.
fn kept_free(settings: &Settings, signal: Signal, capacity: u64) -> u64 {
    let hard = settings.eviction.thresholds.iter().find(|threshold| threshold.signal == signal && threshold.grace.is_zero());
    hard.map_or(0, |hard| u64::try_from(hard.value.of(whole(capacity)).units()).unwrap_or(0))
}

/// `status.allocatable`
pub fn allocatable(machine: &Machine, settings: &Settings) -> BTreeMap<String, String> {
    let mut all = capacity(machine, settings.max_pods);
    let cpu = millicores(machine) - settings.reserved.get("cpu").copied().unwrap_or(0);
    all.insert("cpu".to_owned(), Quantity::from_millis(cpu.max(0)).to_string());
    let huge: u64 = machine.huge_pages.values().sum();
    let memory = machine
        .memory
        .saturating_sub(reserved(settings, "memory"))
        .saturating_sub(kept_free(settings, Signal::MemoryAvailable, machine.memory))
        .saturating_sub(huge);
    all.insert("memory".to_owned(), format!("{}Ki", memory / 1024));
    let storage = machine
        .storage
        .saturating_sub(reserved(settings, "ephemeral-storage"))
        .saturating_sub(kept_free(settings, Signal::NodeFsAvailable, machine.storage));
    all.insert("ephemeral-storage".to_owned(), storage.to_string());
    for (size, bytes) in &machine.huge_pages {
        let name = format!("hugepages-{}", binary(*size));
        let left = bytes.saturating_sub(reserved(settings, &name));
        all.insert(name, binary(left));
    }
    all
}

/// To how much memory pods together are held, bytes; `None` where they are not.
pub fn pods_memory(machine: &Machine, settings: &Settings) -> Option<u64> {
    settings.enforce_pods.then(|| machine.memory.saturating_sub(reserved(settings, "memory")))
}

/// Limits of the node's groups, given the pods that it has taken.
pub fn group(machine: &Machine, settings: &Settings, pods: &[Arc<Pod>]) -> NodeGroup {
    let reserved_cpu = if settings.enforce_pods { settings.reserved.get("cpu").copied().unwrap_or(0) } else { 0 };
    let burstable = pods.iter().filter(|pod| view::qos(pod) == view::Qos::Burstable);
    let asked = burstable.filter_map(|pod| resources::requests(pod).get("cpu").copied()).fold(0, i64::saturating_add);
    let pids = settings.reserved.get("pid").filter(|_| settings.enforce_pods);
    NodeGroup {
        memory_limit: pods_memory(machine, settings).filter(|limit| *limit > 0),
        cpu_limit_milli: machine.cpu_limit_milli,
        cpu_shares: resources::shares(millicores(machine).saturating_sub(reserved_cpu)),
        burstable_shares: resources::shares(asked),
        pids_limit: pids.and_then(|_| super::facts::pids()).map(|(most, _)| most.saturating_sub(reserved(settings, "pid"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::file;

    #[test]
    fn reservations_and_thresholds_are_taken_off() {
        let machine = Machine {
            cpus: 2,
            memory: 4 << 30,
            storage: 100 << 30,
            huge_pages: [(2 << 20, 8 << 20), (1 << 30, 0)].into(),
            ..Machine::default()
        };
        let all = capacity(&machine, 110);
        assert_eq!((all["cpu"].as_str(), all["memory"].as_str(), all["hugepages-2Mi"].as_str()), ("2", "4194304Ki", "8Mi"));
        assert_eq!((all["hugepages-1Gi"].as_str(), all["pods"].as_str()), ("0", "110"));
        assert_eq!(all["ephemeral-storage"], "107374182400");
        let text = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n\
            kubeReserved: {cpu: 100m, memory: 1Gi, ephemeral-storage: 1Gi}\nsystemReserved: {cpu: 200m}\n";
        let settings = Settings::new(file::read(text.as_bytes()).unwrap()).unwrap();
        let rest = allocatable(&machine, &settings);
        assert_eq!(rest["cpu"], "1700m");
        assert_eq!(rest["memory"], format!("{}Ki", (3 << 20) - 100 * 1024 - 8 * 1024));
        assert_eq!(rest["ephemeral-storage"], ((89_i64 << 30)).to_string());
        assert_eq!(pods_memory(&machine, &settings), Some(3 << 30));
        let pod: Pod = serde_json::from_value(serde_json::json!({ "metadata": {}, "spec": { "containers": [
            { "name": "c", "resources": { "requests": { "cpu": "500m" } } }] } }))
        .unwrap();
        let group = group(&machine, &settings, &[Arc::new(pod)]);
        assert_eq!((group.cpu_shares, group.burstable_shares, group.memory_limit), (1740, 512, Some(3 << 30)));
        assert_eq!(allocatable(&machine, &Settings::default())["cpu"], "2");
    }
}
