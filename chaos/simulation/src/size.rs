//! The two sizes of a run. Pure.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "camelCase")]
pub enum Size {
    /// One store, one or two workloads, and faults close together.
    Small,
    /// Three stores, several workloads, and all clients of `chaos`.
    Large,
}

impl Size {
    /// Most bugs need one workload and many attempts, and the store has a simulation of its own.
    pub fn of_seed(seed: u64) -> Self {
        if seed % 10 == 7 { Self::Large } else { Self::Small }
    }
}
