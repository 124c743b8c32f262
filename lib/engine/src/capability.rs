//! What an engine may lack and still run a cluster, and what the user is told about it. Pure.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Something that the probe of `up` measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Capability {
    /// Each container has a cgroup, and agents can make those of pods.
    Cgroups,
    MemoryLimits,
    CpuLimits,
    ProcessLimits,
    LoopDevices,
    TunDevices,
    /// The engine has an address for `host-gateway`.
    HostAddress,
    /// Root in a container is root of the engine's machine.
    Root,
}

impl Capability {
    fn name(self) -> &'static str {
        match self {
            Self::Cgroups => "cgroups for containers",
            Self::MemoryLimits => "memory controller",
            Self::CpuLimits => "CPU controller",
            Self::ProcessLimits => "pids controller",
            Self::LoopDevices => "loop devices",
            Self::TunDevices => "TUN devices",
            Self::HostAddress => "address for your computer",
            Self::Root => "root on its machine",
        }
    }

    fn consequence(self) -> &'static str {
        match self {
            Self::Cgroups => {
                "no limit is enforced, and pods cannot share processes, or be resized, stressed or given another clock"
            }
            Self::MemoryLimits => "memory limits are not enforced",
            Self::CpuLimits => "CPU limits are not enforced",
            Self::ProcessLimits => "limits of processes are not enforced",
            Self::LoopDevices => "no storage class `chaos`, no power loss and no other faults on volumes",
            Self::TunDevices => "no fault `delay`",
            Self::HostAddress => "pods cannot use host.balsa.internal",
            Self::Root => "no cluster of several machines, and privileged pods have only your rights",
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            Self::Cgroups => "use cgroup v2 and a login session of systemd, or an engine that runs as root",
            Self::MemoryLimits | Self::CpuLimits | Self::ProcessLimits => {
                "enable it in the kernel; without root, user@.service also needs `Delegate=cpu memory pids`"
            }
            Self::LoopDevices => "use an engine that runs as root, on Linux 5.8 or later with the module `loop`",
            Self::TunDevices => "load the module `tun`",
            Self::HostAddress => "connect the engine's machine to a network",
            Self::Root => "use an engine that runs as root",
        }
    }

    /// The error for something that needs it.
    pub fn refusal(self, what: impl fmt::Display) -> String {
        format!("{what} is not possible, because this engine has no {}: {}", self.name(), self.remedy())
    }
}

/// The capabilities that an engine lacks. As text, they are separated by commas.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lacks(BTreeSet<Capability>);

impl Lacks {
    /// Words of a later version are passed over.
    pub fn parse(text: &str) -> Self {
        Self(text.split(',').filter_map(|word| serde_json::from_value(Value::from(word)).ok()).collect())
    }

    /// Takes the result of one measurement.
    pub fn note(&mut self, capability: Capability, is_there: bool) {
        if !is_there {
            self.0.insert(capability);
        }
    }

    /// The capability itself if it is lacking, or the one that it depends on.
    fn cause(&self, capability: Capability) -> Option<Capability> {
        let is_limit = matches!(capability, Capability::MemoryLimits | Capability::CpuLimits | Capability::ProcessLimits);
        if is_limit && self.0.contains(&Capability::Cgroups) {
            return Some(Capability::Cgroups);
        }
        self.0.get(&capability).copied()
    }

    pub fn contains(&self, capability: Capability) -> bool {
        self.cause(capability).is_some()
    }

    /// Refuses `what` if the capability is lacking.
    pub fn require(&self, capability: Capability, what: impl fmt::Display) -> Result<(), String> {
        self.cause(capability).map_or(Ok(()), |cause| Err(cause.refusal(what)))
    }

    /// One sentence for each, with what follows from it.
    pub fn sentences(&self) -> Vec<String> {
        self.0.iter().map(|lack| format!("this engine has no {}: {}", lack.name(), lack.consequence())).collect()
    }
}

impl fmt::Display for Lacks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, capability) in self.0.iter().enumerate() {
            if index > 0 {
                f.write_str(",")?;
            }
            capability.serialize(&mut *f)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_is_read_back_without_unknown_words() {
        assert_eq!(Lacks::parse("root,quantum,loop-devices").to_string(), "loop-devices,root");
        assert_eq!(Lacks::parse(""), Lacks::default());
    }

    #[test]
    fn a_limit_is_refused_with_its_root_cause() {
        let refusal = |lacks| Lacks::parse(lacks).require(Capability::CpuLimits, "a limit").err().unwrap_or_default();
        assert!(refusal("cgroups").starts_with("a limit is not possible, because this engine has no cgroups for containers: "));
        assert!(refusal("cpu-limits").contains("has no CPU controller"));
        assert_eq!(refusal("memory-limits,root"), "");
    }
}
