//! The faults that need more than every engine has. Pure.

use balsa_engine::{Capability, Lacks};

use crate::fault::Kind;
use crate::values::word;

/// Whether a fault acts on a chaos disk. A store simulates `disk-full` and `slow-disk` itself.
pub fn needs_disk(kind: Kind, is_on_pods: bool) -> bool {
    match kind {
        Kind::DiskFull | Kind::SlowDisk => is_on_pods,
        _ => kind.is_file() || matches!(kind, Kind::PowerLoss | Kind::IoError),
    }
}

/// Refuses a fault that this engine cannot inject.
pub fn check(kind: Kind, is_on_pods: bool, lacks: &Lacks) -> Result<(), String> {
    let capability = match kind {
        Kind::Delay => Capability::TunDevices,
        Kind::Stress | Kind::ClockSkew if is_on_pods => Capability::Cgroups,
        _ if needs_disk(kind, is_on_pods) => Capability::LoopDevices,
        _ => return Ok(()),
    };
    let victims = if is_on_pods { " of pods" } else { "" };
    lacks.require(capability, format_args!("{}{victims}", word(&kind)))
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    #[test]
    fn each_lack_refuses_its_own_faults() {
        let refused = |lacks, is_on_pods| {
            let kinds = Kind::value_variants().iter().filter(|kind| check(**kind, is_on_pods, &Lacks::parse(lacks)).is_err());
            Vec::from_iter(kinds.map(word)).join(" ")
        };
        assert_eq!(refused("root,cpu-limits", true), "");
        assert_eq!(refused("cgroups", false), "");
        assert_eq!(refused("cgroups", true), "clock-skew stress");
        assert_eq!(refused("tun-devices", false), "delay");
        assert_eq!(refused("loop-devices", false), "power-loss io-error damage-file truncate-file");
        assert_eq!(refused("loop-devices", true), "disk-full slow-disk power-loss io-error damage-file truncate-file");
    }
}
