//! Everything that was recorded of a run: the input of the checkers.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;

use crate::history::Event;
use crate::simulated::kinds::Other;
use crate::{Operation, Problem};

/// Microseconds since the start of the run.
pub type Micros = u64;
pub const SECOND: Micros = 1_000_000;

#[derive(Debug, Default)]
pub struct Record {
    /// The workload's namespace.
    pub namespace: String,
    /// Whether the workload ran pods.
    pub has_pods: bool,
    /// Names of the clients in `history`, by number.
    pub clients: Vec<String>,
    /// Reads, writes and compare-and-swaps of single keys. Every value is written by one call, and keys are never deleted.
    pub history: Vec<Event>,
    /// The observer's revisions: the state at the start, then every change.
    pub changes: Vec<Change>,
    /// Why `changes` could not be read.
    pub changes_missing: Option<String>,
    pub watches: Vec<Watch>,
    pub leases: Vec<LeaseLife>,
    pub samples: Vec<Sample>,
    /// The largest difference that faults made between two clocks, milliseconds.
    pub skew_millis: i64,
    /// An engine without live restore was restarted, which restarts every container.
    pub containers_stopped: bool,
    pub end: End,
    /// This and the following are `None` unless the experiment collects them.
    pub claims: Option<Vec<Claim>>,
    pub digests: Option<Vec<Digest>>,
    pub restarts: Option<Restarts>,
    pub member: Option<AbsentMember>,
    pub api_writes: Option<Vec<ApiWrite>>,
    pub extended: Option<Extended>,
    pub simulated: Option<Simulated>,
}

impl Record {
    pub(crate) fn archive(&self) -> Result<&[Change], Problem> {
        self.changes_missing.clone().map_or(Ok(&self.changes), |reason| Err(Problem::Undecided(reason)))
    }
}

/// One version of one key of the store.
#[derive(Debug, Clone)]
pub struct Change {
    pub revision: i64,
    pub at: Micros,
    pub key: String,
    pub object: Object,
}

impl Change {
    pub(crate) fn operation(&self, text: impl std::fmt::Display) -> Operation {
        Operation::at(self.at, "store", format!("revision {}: {text}", self.revision))
    }

    /// `namespace/name` if the key is a pod's.
    pub fn pod_name(&self) -> Option<&str> {
        self.key.strip_prefix(PODS)
    }
}

/// The prefix of the pods' keys.
pub const PODS: &str = "/registry/pods/";

/// The last part of a key.
pub(crate) fn short(key: &str) -> &str {
    key.rsplit('/').next().unwrap_or(key)
}

#[derive(Debug, Clone)]
pub enum Object {
    Deleted,
    /// The value of a key in the history.
    Value(String),
    /// The tokens of the [`ApiWrite`]s in an object.
    Tokens(Vec<String>),
    Pod(Box<Pod>),
    Node(Box<Node>),
    /// A Lease used for leader election.
    Lease(Box<Lease>),
    Budget(Box<PodDisruptionBudget>),
    /// Only a simulation records other kinds.
    Other(Other),
}

/// One watch with all its reconnects. After 410 Gone or a compaction a new one begins.
#[derive(Debug, Clone, Default)]
pub struct Watch {
    pub watcher: String,
    pub prefix: String,
    /// It asked for the changes after this revision.
    pub after: i64,
    pub events: Vec<WatchEvent>,
}

#[derive(Debug, Clone)]
pub struct WatchEvent {
    pub at: Micros,
    pub revision: i64,
    pub key: String,
    /// UID and node of a bound pod.
    pub placement: Option<(String, String)>,
}

/// A lease of the store, from its last acknowledged grant or renewal on.
#[derive(Debug, Clone, Copy)]
pub struct LeaseLife {
    pub ttl: Micros,
    /// Call and return of that grant or renewal.
    pub renewed: [Micros; 2],
    /// Call and return of the first read that did not find its key.
    pub gone: Option<[Micros; 2]>,
}

/// The workload's containers as the engine listed them at one moment after `at`.
#[derive(Debug, Clone)]
pub struct Sample {
    pub at: Micros,
    pub containers: Vec<Container>,
}

/// A container that was started, not a sandbox.
#[derive(Debug, Clone, Default)]
pub struct Container {
    pub id: String,
    /// `namespace/name`
    pub pod: String,
    pub uid: String,
    pub node: String,
    pub name: String,
    pub restart_count: u32,
    pub is_running: bool,
}

/// The final reads.
#[derive(Debug, Clone, Default)]
pub struct End {
    /// When the last fault and the experiment's `for` had ended.
    pub healed: Micros,
    /// The time that the cluster has to settle.
    pub limit: Micros,
    /// It settled between these two moments, if it did.
    pub settled: [Micros; 2],
    /// When the final reads were done.
    pub at: Micros,
    /// What was not as specified then.
    pub unsettled: Vec<String>,
    /// The names of the workload's pods among that.
    pub unsettled_pods: Vec<String>,
    /// Containers, volumes, directories and cgroups of deleted pods.
    pub leftovers: Vec<String>,
    /// Logs of pods that count from 1, by `namespace/name`.
    pub logs: BTreeMap<String, String>,
    /// The ready pods behind the Service.
    pub ready_backends: Vec<String>,
    /// The pod that answered each call of the Service after the cluster had settled, or the error.
    pub service_answers: Vec<String>,
}

/// The name of the workload's CronJob.
pub const CRON: &str = "cron";

/// What was seen of the workload's claims and its DaemonSet.
#[derive(Debug, Clone, Default)]
pub struct Extended {
    /// In the order of time.
    pub readings: Vec<VolumeReading>,
    /// For each node without a taint: the DaemonSet's containers that ran once the cluster had settled.
    pub daemons: BTreeMap<String, usize>,
}

/// What a pod of a StatefulSet found in its claim.
#[derive(Debug, Clone)]
pub struct VolumeReading {
    pub at: Micros,
    pub pod: String,
    /// `POD:TOKEN` for each container that has started on the claim.
    pub marks: Vec<String>,
}

/// A store reported itself as the leader of a Raft term.
#[derive(Debug, Clone)]
pub struct Claim {
    pub at: Micros,
    pub store: String,
    pub term: u64,
}

/// A store's hash of its data from `compacted` to `revision`.
#[derive(Debug, Clone)]
pub struct Digest {
    pub at: Micros,
    pub store: String,
    pub compacted: i64,
    pub revision: i64,
    pub hash: u32,
}

#[derive(Debug, Clone)]
pub struct Restarts {
    /// How often the engine restarted each store during the run.
    pub counts: Vec<(String, usize)>,
    /// The faults that killed processes.
    pub kills: Vec<Operation>,
}

/// A member that never starts. It is added with address 0, and one client updates it to 1, 2, … in sequence.
#[derive(Debug, Clone, Default)]
pub struct AbsentMember {
    pub acknowledged: BTreeSet<u16>,
    pub listings: Vec<Listing>,
}

/// The absent member's address in a store's member list.
#[derive(Debug, Clone)]
pub struct Listing {
    pub store: String,
    pub called: Micros,
    pub returned: Micros,
    pub is_linearizable: bool,
    pub address: u16,
}

/// A request to an apiserver that changes one object.
#[derive(Debug, Clone)]
pub struct ApiWrite {
    pub client: String,
    pub verb: Verb,
    /// The object's name, or the prefix of a generated one.
    pub object: String,
    /// What it adds to the object; for a delete the object's name. No other write has the same.
    pub token: String,
    pub called: Micros,
    /// Equal to `called` without a response.
    pub returned: Micros,
    pub answer: ApiAnswer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    Create,
    Patch,
    Apply,
    Delete,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ApiAnswer {
    Done,
    /// A client error, with the reason in its Status.
    Refused {
        code: u16,
        reason: String,
    },
    /// A server error, a timeout or no response.
    Unknown,
}

/// What only a simulation knows. Its `changes` begin with the cluster's first write.
#[derive(Debug, Clone, Default)]
pub struct Simulated {
    /// When the clients and the faults began.
    pub began: Micros,
    pub disturbances: Vec<Disturbance>,
    /// Of the scheduler and the controllers, in their order.
    pub terms: Vec<Term>,
    /// The revisions of the controllers' writes that were answered.
    pub answered: BTreeSet<i64>,
    /// When each Lease was written, by name.
    pub heartbeats: BTreeMap<String, Vec<Micros>>,
    pub apiservers: Vec<String>,
    pub stores: usize,
    pub schedulers: usize,
    pub controllers: usize,
    pub processes: usize,
    /// Panics, and exits that no fault has caused.
    pub crashes: Vec<Operation>,
    /// When the user or a fault asked to delete an object, with its UID.
    pub deleted: Vec<(Micros, String)>,
    /// The pods among them that were given no grace period.
    pub forced: BTreeSet<String>,
    /// The UIDs of the pods with a container that failed, or that a fault has stopped.
    pub interrupted: BTreeSet<String>,
    pub lapses: Vec<Lapse>,
    /// For how many seconds the cluster was watched after it had settled.
    pub seconds_watched: usize,
    /// What went wrong in that time.
    pub relapses: Vec<Operation>,
    /// The revision of each of the clients' keys, as read at the end. `None` if no store answered.
    pub kept: Option<BTreeMap<String, i64>>,
}

/// A leadership. It lasts until the next one of its part.
#[derive(Debug, Clone)]
pub struct Term {
    pub part: Part,
    /// Empty after a release.
    pub process: String,
    pub from: Micros,
}

/// A fault at one process.
#[derive(Debug, Clone)]
pub struct Disturbance {
    pub process: String,
    pub part: Part,
    pub from: Micros,
    pub to: Micros,
    /// The process is down or paused, so its clients can tell that they need another replica.
    pub is_total: bool,
    /// It cannot reach some or all of its peers. Other faults of the network only slow it down.
    pub is_cut: bool,
    /// It had no effect, or it slows the process down by far less than any timeout.
    pub is_mild: bool,
    /// It is an API server, and its caches cannot fall behind: it is dead and lists anew, or is cut off from clients alone.
    pub spares_caches: bool,
    /// Only its wall clock is wrong.
    pub is_skew: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Store,
    Apiserver,
    Scheduler,
    Controllers,
    Node,
}

/// One way in which the cluster is not in its wanted state.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Difference {
    pub text: String,
    /// Of the object concerned. A write to that object makes it another difference.
    pub revision: i64,
    /// `namespace/name`, if that object is a pod.
    pub pod: Option<String>,
    /// The node that has to act.
    pub node: Option<String>,
    /// It is a pod without a node.
    pub needs_scheduler: bool,
    /// It is a Ready node with an expired Lease. A new leader of the controllers restarts its grace period.
    pub restarts_with_leader: bool,
    /// How long Kubernetes waits here on purpose, as in a grace period or a back-off.
    pub wait: Micros,
}

impl Difference {
    /// A wait counts from a timestamp, which another clock may have written.
    pub fn longest_wait(&self, skew: Micros) -> Micros {
        if self.wait == 0 { 0 } else { self.wait + skew }
    }
}

/// A difference that was found at every look from `from` to `to`.
#[derive(Debug, Clone)]
pub struct Lapse {
    pub difference: Difference,
    pub from: Micros,
    pub to: Micros,
}
