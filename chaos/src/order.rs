//! What the tool and the injector of one fault tell each other.
//!
//! The injector gets an [`Order`] as its argument, and prints [`Reply`] lines. The tool keeps its input open. The injector heals at
//! the deadline, at SIGTERM, or when its input is closed, which happens when the tool dies.

use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::cluster::Process;
use crate::fault::Kind;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    Fault(Kind),
    /// Switch on the planted bug with the number `amount`.
    Plant,
    /// Only be listed as active until the end.
    Wait,
    /// Undo what an injector that was killed has left.
    Heal,
    /// List the pods' cgroups and folders on the engine's machine.
    List,
}

/// What an injector is to do.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Order {
    /// Names what the injector makes.
    pub id: String,
    /// The cluster's folder on the engine's machine.
    pub folder: PathBuf,
    pub label: String,
    pub action: Action,
    pub targets: Vec<Process>,
    pub peers: Vec<Process>,
    pub amount: i64,
    pub issued: Timestamp,
    pub duration: Duration,
}

impl Order {
    /// An order without peers, amount and duration.
    pub fn new(label: String, action: Action, targets: Vec<Process>) -> Self {
        let (id, folder) = (format!("{:08x}", rand::random::<u32>()), PathBuf::new());
        Self {
            id,
            folder,
            label,
            action,
            targets,
            peers: Vec::new(),
            amount: 0,
            issued: Timestamp::now(),
            duration: Duration::ZERO,
        }
    }
}

/// Whether a fault worked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Effect {
    Measured(String),
    /// This machine or cluster cannot do it.
    Skipped(String),
    Failed(String),
}

impl std::fmt::Display for Effect {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Measured(text) => write!(f, "measured: {text}"),
            Self::Skipped(text) => write!(f, "not run: {text}"),
            Self::Failed(text) => write!(f, "failed: {text}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Started,
    Effect(Effect),
    /// The answer to [`Action::List`].
    Folders(Vec<PathBuf>),
    Healed,
}
