//! The kinds of process that a fault can hit.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Store,
    Apiserver,
    Scheduler,
    Controllers,
    Node,
    Observer,
}

impl Role {
    /// The role of a process: its name without the number.
    pub fn of(name: &str) -> Option<Self> {
        ValueEnum::from_str(name.trim_end_matches(|c: char| c.is_ascii_digit()), false).ok()
    }

    /// The Lease in kube-system that elects its leader.
    pub fn lease(self) -> Option<&'static str> {
        match self {
            Self::Scheduler => Some("kube-scheduler"),
            Self::Controllers => Some("kube-controller-manager"),
            _ => None,
        }
    }
}
