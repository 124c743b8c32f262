//! What a command and its worker say to each other, as lines of JSON. Both are the same program.

use balsa_cluster::definition::settings::Settings;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::manifest::Summary;
use crate::objects::Survey;

/// The engine's volume with all snapshots.
pub const VOLUME: &str = "balsa-snapshots";
/// Where the worker has it.
pub const SNAPSHOTS: &str = "/snapshots";
/// The most bytes of a file in one message.
pub const PIECE: usize = 2 << 20;

/// What a cluster is restored from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    Snapshot(String),
    /// The state before the last restore.
    Previous,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Answered with each snapshot's summary, or why it cannot be read.
    List,
    Delete(String),
    Export(String),
    Import {
        name: Option<String>,
        allow_host_access: bool,
    },
    /// Answered with the `Content` of the cluster's state.
    Inspect,
    Save(String),
    /// Answered with the source's manifest.
    Describe(Source),
    /// Copies the source beside the cluster's state. Answered with [`Staged`].
    Stage {
        source: Source,
        /// These get chaos disks.
        chaos_claims: Vec<String>,
    },
    /// Gives the staged state its record and certificates.
    Complete(Box<Settings>),
    /// Replaces the state of the stopped cluster with this name.
    Switch(String, Source),
    /// Whether the last switch was to this source, by a command that did not finish.
    IsUnfinished(Source),
    /// Notes that the command has finished.
    Accept,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Staged {
    /// If its objects can be read.
    pub survey: Option<Survey>,
    /// Why those of Balsa's own stores cannot.
    pub unread_because: Option<String>,
}

/// The answer to `Save` and `Import`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Created {
    pub summary: Summary,
    pub survey: Option<Survey>,
}

/// From the worker.
#[derive(Debug, Serialize, Deserialize)]
pub enum Message {
    /// Bytes so far.
    Progress(u64),
    /// This many bytes of an export follow.
    Piece(usize),
    /// The command is to send a line with a length, and that many bytes of the import; 0 at its end.
    WantsPiece,
    Done(Result<Value, String>),
}
