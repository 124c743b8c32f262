//! What the tool and the injector of one fault tell each other.
//!
//! The injector gets an [`Order`] as its argument, and prints [`Reply`] lines. The tool keeps its input open, and writes new
//! [`Sides`] to it when pods are replaced. The injector heals at the deadline, at SIGTERM, or when its input is closed, which happens
//! when the tool dies.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use balsa_process::api_fault;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::cluster::Process;
use crate::fault::Kind;
use crate::request::{Question, Requests, Sent, Surveyed};
use crate::traffic::Traffic;
use crate::unsupported::{Missing, Unsupported};
use crate::values::UNTIL_HEALED;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    Fault(Kind),
    /// Switch on the planted bug with the number `amount`.
    Plant,
    /// Only be listed as active until the input is closed.
    Wait,
    /// Undo what an injector that was killed has left.
    Heal,
    /// List the pods' cgroups and folders on the engine's machine.
    List,
    /// Send requests from the network of the first target, or measure the load.
    Probe,
    /// Be the process that `stress` starts in the first target.
    Burn,
    /// Kill commands that checks have started.
    Stop,
}

/// The processes that a fault is about.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sides {
    pub targets: Vec<Process>,
    /// The other side of a network fault; the API servers for a drain and for faults in the API; the node agents for
    /// pods that are held down.
    pub peers: Vec<Process>,
}

impl Sides {
    /// The names of the targets, and of the peers that a fault of this kind cuts them off from.
    pub fn names(&self, kind: Kind) -> [Vec<String>; 2] {
        let names = |side: &[Process]| BTreeSet::from_iter(side.iter().map(Process::target)).into_iter().collect();
        [names(&self.targets), if kind.cuts() { names(&self.peers) } else { Vec::new() }]
    }
}

/// What only some actions need.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub enum Details {
    #[default]
    None,
    /// A network fault between pods and every address. The peers only send and receive its probes.
    Everything,
    /// A network fault on some ports, or with an address as its peer.
    Traffic(Traffic),
    /// A kill that lasts.
    Down,
    /// The cluster's DNS server.
    Dns(IpAddr),
    Stress(Stress),
    /// `clock-skew` for pods, or for one container of each.
    PodClocks {
        whole_pods: bool,
    },
    Api(ApiFault),
    /// Pass the API servers' questions about this user's requests on to the tool.
    Relay(String),
    File(FileFault),
    /// All containers of pods that lose power.
    PowerLoss(Vec<PodContainer>),
    Requests(Requests),
    Survey(Vec<Question>),
    /// Stay, so that built-in clients can be started in this container.
    Clients,
    /// Be a built-in client of this port in the first target. The first line of the input has the login.
    Client(u16, balsa_databases::Settings),
    /// Measure how busy the machine is.
    Demand,
    /// Containers, each with a process in it.
    Commands(Vec<(String, i64)>),
}

impl Details {
    /// Of a network fault.
    pub fn traffic(&self) -> Traffic {
        match self {
            Self::Traffic(traffic) => traffic.clone(),
            other => Traffic { is_with_everything: matches!(other, Self::Everything), ..Traffic::default() },
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PodContainer {
    /// `NAMESPACE/NAME`
    pub pod: String,
    pub id: String,
}

/// For `damage-file` and `truncate-file`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FileFault {
    /// A glob within the volume.
    pub path: String,
    pub bytes: Option<u64>,
}

/// Per container.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Stress {
    pub millicores: u64,
    pub bytes: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ApiFault {
    pub user: String,
    pub resource: Option<String>,
    pub code: u16,
    pub percent: u8,
    pub writes: u32,
}

/// What an injector is to do.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Order {
    /// Names what the injector makes.
    pub id: String,
    /// The cluster's folder on the engine's machine.
    pub folder: PathBuf,
    /// That of the cluster's network. It tells which interface is on it, where a node has several.
    #[serde(default)]
    pub subnet: Option<String>,
    pub label: String,
    pub action: Action,
    #[serde(flatten)]
    pub sides: Sides,
    #[serde(default)]
    pub details: Details,
    pub amount: i64,
    pub issued: Timestamp,
    pub duration: Duration,
}

impl Order {
    pub fn is_until_healed(&self) -> bool {
        self.duration == UNTIL_HEALED
    }

    /// `None` if it lasts until healed.
    pub fn seconds_left(&self, now: Timestamp) -> Option<u64> {
        let left = (self.issued + self.duration).duration_since(now);
        if self.is_until_healed() { None } else { Some(left.as_secs_f64().ceil() as u64) }
    }

    /// Its line in a list of active faults.
    pub fn countdown(&self, now: Timestamp) -> String {
        match self.seconds_left(now) {
            Some(seconds) => format!("{}: {seconds} s left", self.label),
            None => format!("{}: until healed", self.label),
        }
    }

    /// An order without peers, amount and duration.
    pub fn new(label: String, action: Action, targets: Vec<Process>) -> Self {
        let (id, folder) = (format!("{:08x}", rand::random::<u32>()), PathBuf::new());
        Self {
            id,
            folder,
            subnet: None,
            label,
            action,
            sides: Sides { targets, peers: Vec::new() },
            details: Details::None,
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
    /// This machine or cluster cannot do it, or its target did not run.
    Skipped(String),
    Failed(String),
}

impl From<anyhow::Error> for Effect {
    fn from(error: anyhow::Error) -> Self {
        if error.is::<Unsupported>() || error.is::<Missing>() {
            Self::Skipped(format!("{error:#}"))
        } else {
            Self::Failed(format!("{error:#}"))
        }
    }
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

/// A line from the tool to a running injector.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub enum Update {
    Sides(Sides),
    Prolonged(bool),
    Answer(Answer),
}

/// What an API server asks about a request, which waits for the [`Answer`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ApiQuestion {
    pub id: u64,
    pub request: api_fault::Request,
    pub stage: api_fault::Stage,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Answer {
    /// The question's.
    pub id: u64,
    /// The error for the request; `None` lets it go on.
    pub code: Option<u16>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Reply {
    Started,
    /// A fault that lasts is on all its targets; its time counts from here.
    InPlace,
    /// A target has exited since it was chosen. The fault can be tried again.
    Missed(String),
    /// How the fault fell short of its order.
    Shortfall(String),
    /// The same, because the user has healed it.
    HealedEarly(String),
    /// Pods that it has hit besides its targets.
    Victims(Vec<String>),
    Effect(Effect),
    /// What was measured over the fault's whole time.
    Summary(String),
    /// The load average of the engine's machine.
    Load(f64),
    /// A request of [`Action::Probe`].
    Sample(Sent),
    /// The answer to [`Details::Survey`].
    Surveyed(Vec<Surveyed>),
    /// The threads per CPU that wanted to run in the last second.
    Demand(f64),
    /// The answer to [`Action::List`].
    Folders(Vec<PathBuf>),
    /// Of [`Details::Relay`].
    Question(ApiQuestion),
    Healed,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_of_the_last_release_counts_down_and_one_without_a_deadline_does_not() {
        let released = r#"{"id": "1", "folder": "", "label": "pause store1", "action": {"Fault": "pause"}, "targets": [],
            "peers": [], "amount": 0, "issued": "2026-12-01T10:00:00Z", "duration": {"secs": 20, "nanos": 0}}"#;
        let mut order: Order = serde_json::from_str(released).expect("an order");
        let later = order.issued + Duration::from_secs(3600);
        assert_eq!(order.countdown(order.issued), "pause store1: 20 s left");
        assert_eq!(order.countdown(later), "pause store1: 0 s left");
        order.duration = UNTIL_HEALED;
        assert_eq!(order.countdown(later), "pause store1: until healed");
    }
}
