//! Balsa's own processes and the injected faults at one moment, and the outage that follows from them.
//!
//! A timeout alone never proves an outage. That takes the engine, a fault, or an answer of a process.

use std::collections::BTreeMap;

use balsa_proto::observer::Step;

use crate::object::Reference;
use crate::timeline::end;

/// How long a fault is still named after its end. Many, such as a kill, have no duration.
const RECENT_US: i64 = 60_000_000;
/// How long after the start of a fault the observer may still receive an earlier write.
const IN_FLIGHT_US: i64 = 5_000_000;

/// An injected fault that is in effect, or has just ended.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fault {
    /// As `balsa fault` names it.
    pub kind: String,
    /// `pause store1`
    pub label: String,
    /// Processes and nodes by name, pods as `pod:NAMESPACE/NAME`.
    pub targets: Vec<String>,
    pub cut_from: Vec<String>,
    pub from_us: i64,
    /// `None` if it lasts until it is healed.
    pub until_us: Option<i64>,
    pub is_active: bool,
}

impl Fault {
    /// The active and recent ones at a time, from the steps about [`balsa_proto::steps::FAULTS`].
    pub fn recorded(steps: &[Step], at_us: i64) -> Vec<Self> {
        // Times are asked for in milliseconds.
        let relevant = steps.iter().filter(|step| step.began_us / 1000 <= at_us / 1000 && at_us < end(step) + RECENT_US);
        let fault = |step: &Step| Self {
            kind: step.reason.clone(),
            label: step.message.clone(),
            targets: step.targets.clone(),
            cut_from: step.cut_from.clone(),
            from_us: step.began_us,
            until_us: Some(end(step)),
            is_active: step.took_us > 0 && at_us < end(step),
        };
        relevant.map(fault).collect()
    }

    /// The engine knows which faults are active. The record adds those that are over, and the pods that a fault hit later.
    pub fn merged(mut running: Vec<Self>, recorded: Vec<Self>) -> Vec<Self> {
        let mut all = Vec::new();
        for fault in recorded {
            match running.iter_mut().find(|other| other.label == fault.label && other.from_us <= fault.from_us) {
                Some(same) => same.targets = fault.targets,
                None => all.push(Self { is_active: false, ..fault }),
            }
        }
        all.append(&mut running);
        all
    }

    /// Whether it ends its targets, which then start again.
    pub fn kills(&self) -> bool {
        matches!(&*self.kind, "kill" | "kill-all" | "power-loss" | "hunt-leader")
    }

    /// Whether it keeps this process from running now.
    pub fn stops(&self, process: &str) -> bool {
        let is_stopping = self.kills() || matches!(&*self.kind, "pause" | "node-lost");
        self.is_active && is_stopping && self.targets.iter().any(|target| target == process)
    }

    /// Whether it stops this process, or cuts it off from others.
    pub fn disables(&self, process: &str) -> bool {
        self.stops(process) || self.cut_from.iter().any(|peer| !peer.starts_with("pod:") && self.cuts(process, peer))
    }

    fn cuts(&self, target: &str, peer: &str) -> bool {
        self.is_active && self.targets.iter().any(|one| one == target) && self.cut_from.iter().any(|one| one == peer)
    }

    /// The namespaces and names of its pods.
    pub fn pods(&self) -> impl Iterator<Item = (&str, &str)> {
        self.targets.iter().filter_map(|target| target.strip_prefix("pod:")?.split_once('/'))
    }

    /// Whether this pod or node is a target.
    pub fn hits(&self, object: &Reference) -> bool {
        match &*object.kind {
            "pod" => self.pods().any(|(namespace, name)| namespace == object.namespace && name == object.name),
            "node" => self.targets.contains(&object.name),
            _ => false,
        }
    }
}

/// What is known of a process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum State {
    /// It has not been asked yet.
    #[default]
    Unknown,
    Serving,
    /// Its answer is late, which a busy machine can explain.
    Slow,
    /// It has given no answer for longer than that.
    Silent,
    /// It refuses connections, or answers with this error.
    Refusing(String),
    /// A store that says so itself.
    Leaderless,
    /// According to the engine.
    Down {
        summary: String,
        last_error: String,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Process {
    pub state: State,
    /// The node of an agent.
    pub node: Option<String>,
    /// What to do if it does not work.
    pub remedy: String,
}

/// What stops every write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    NoQuorum,
    NoLeader,
    NoApiServer,
}

impl Outage {
    pub fn text(self) -> &'static str {
        match self {
            Self::NoQuorum => "the stores have no quorum, so nothing can be written",
            Self::NoLeader => "the stores have no leader, so nothing can be written",
            Self::NoApiServer => "no API server is ready",
        }
    }
}

/// The default has nothing to check, as under `balsa dev`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Health {
    pub at_us: i64,
    pub stores: Vec<String>,
    pub apiservers: Vec<String>,
    /// By name.
    pub processes: BTreeMap<String, Process>,
    /// The oldest first.
    pub faults: Vec<Fault>,
    /// `balsa fault heal` for this cluster.
    pub heal: String,
    /// For a past moment: the time of the last write before it.
    pub last_write_us: Option<i64>,
    /// The moment is one of a simulated run.
    pub is_simulated: bool,
    pub not_checked: Vec<String>,
    /// Something in `not_checked` should have answered.
    pub is_incomplete: bool,
}

/// What a store had last reported at a time, among the steps about [`balsa_proto::steps::LEADERS`].
pub fn last_report<'s>(steps: &'s [Step], store: &str, at_us: i64) -> Option<&'s Step> {
    steps.iter().rfind(|step| step.process == store && step.began_us / 1000 <= at_us / 1000)
}

impl Health {
    /// Notes something that should have answered.
    pub fn fail(&mut self, gap: String) {
        self.not_checked.push(gap);
        self.is_incomplete = true;
    }

    /// The processes with a late answer that no fault explains.
    pub fn slow(&self) -> impl Iterator<Item = &String> {
        self.processes.keys().filter(|name| *self.state(name) == State::Slow && !self.is_disabled(name))
    }

    pub fn state(&self, process: &str) -> &State {
        self.processes.get(process).map_or(&State::Unknown, |process| &process.state)
    }

    pub fn is_disabled(&self, process: &str) -> bool {
        self.faults.iter().any(|fault| fault.disables(process))
    }

    /// Whether the engine or a fault proves that it does not run.
    pub fn is_stopped(&self, process: &str) -> bool {
        matches!(self.state(process), State::Down { .. }) || self.faults.iter().any(|fault| fault.stops(process))
    }

    /// Whether a store runs and has links to a majority. Stores in an `is_lost` state do not count.
    pub fn reaches_majority(&self, store: &str, is_lost: fn(&State) -> bool) -> bool {
        let counts = |name: &str| !self.is_stopped(name) && !is_lost(self.state(name));
        let is_cut = |peer: &str| self.faults.iter().any(|fault| fault.cuts(store, peer) || fault.cuts(peer, store));
        let linked = self.stores.iter().filter(|peer| counts(peer) && (*peer == store || !is_cut(peer)));
        counts(store) && linked.count() > self.stores.len() / 2
    }

    fn lacks_majority(&self, is_lost: fn(&State) -> bool) -> bool {
        !self.stores.is_empty() && !self.stores.iter().any(|store| self.reaches_majority(store, is_lost))
    }

    /// A recorded write after the start of all faults proves that they left the cluster working.
    fn has_written_under_faults(&self) -> bool {
        let newest = self.faults.iter().filter(|fault| fault.is_active).map(|fault| fault.from_us).max();
        newest.zip(self.last_write_us).is_some_and(|(began, written)| written > began + IN_FLIGHT_US)
    }

    pub fn outage(&self) -> Option<Outage> {
        if self.has_written_under_faults() {
            return None;
        }
        let is_unready = |name: &String| self.is_stopped(name) || matches!(self.state(name), State::Refusing(_));
        let lacks_api = !self.apiservers.is_empty() && self.apiservers.iter().all(is_unready);
        let is_silence_confirmed = lacks_api || self.stores.iter().any(|store| *self.state(store) == State::Leaderless);
        let is_majority_silent = self.lacks_majority(|state| matches!(state, State::Silent | State::Refusing(_)));
        if self.lacks_majority(|_| false) || is_majority_silent && is_silence_confirmed {
            Some(Outage::NoQuorum)
        } else if self.lacks_majority(|state| *state == State::Leaderless) {
            Some(Outage::NoLeader)
        } else if lacks_api {
            Some(Outage::NoApiServer)
        } else {
            None
        }
    }
}
