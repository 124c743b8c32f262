//! The settings of a cluster that need more than every engine has. Pure.

use balsa_engine::{Capability, Lacks};

use crate::definition::layout::Layout;

/// Refuses a cluster that would not be as it is described.
pub fn check(layout: &Layout, lacks: &Lacks) -> Result<(), String> {
    if layout.machine.is_some() {
        lacks.require(Capability::Root, "a cluster of several machines")?;
    }
    if layout.chaos_disks {
        lacks.require(Capability::LoopDevices, "--chaos-disks")?;
    }
    for node in layout.node_names() {
        let shape = layout.shape_of(&node);
        if shape.fake {
            continue;
        }
        if layout.memory_of(&node).is_some() {
            lacks.require(Capability::MemoryLimits, format_args!("limiting the memory of {node}"))?;
        }
        if shape.cpus.is_some() {
            lacks.require(Capability::CpuLimits, format_args!("limiting the CPUs of {node}"))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_needs_a_lacking_capability_is_refused() {
        let refusal = |file: &str, lacks| {
            let layout = Layout::new(serde_yaml_ng::from_str(file).unwrap());
            check(&layout, &Lacks::parse(lacks)).err().unwrap_or_default()
        };
        assert_eq!(refusal("nodes: 2", "cgroups,loop-devices,root"), "");
        assert!(refusal("chaos-disks: true", "loop-devices").starts_with("--chaos-disks is not possible"));
        assert!(refusal("node-shapes: {node2: {memory: 1Gi}}", "cgroups").starts_with("limiting the memory of node2"));
        assert_eq!(refusal("node-shapes: {node2: {memory: 1Gi}}", "cpu-limits"), "");
        assert!(refusal("node-shapes: {node2: {cpus: 1}}", "cpu-limits").starts_with("limiting the CPUs of node2"));
        assert_eq!(refusal("node-shapes: {node2: {cpus: 1, fake: true}}", "cgroups"), "");
    }
}
