//! Whether the node is under pressure, and which pod has to go.
//!
//! Pure: amounts, pods and the time in; conditions and at most one victim out. What is remembered between two looks is
//! [`Memory`]; only [`Memory::assess`] and [`Memory::begun`] change it.
//!
//! One round, as the kubelet has it (`pkg/kubelet/eviction/eviction_manager.go`):
//!
//! ```text
//! assess ─→ pressures (kept for the transition period) ─→ Node conditions, admission
//!    └─→ starved? ─→ over their own limits? those go, the round ends
//!           └─→ reclaim: dead containers, unused images ─→ relieved? the round ends
//!                  └─→ choose: the first of the ranking that may go ─→ one pod per round
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use balsa_api::quantity::{Format, Quantity};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Taint};

use super::signal::{Pressure, Resource, Signal};
use super::threshold::Threshold;
use super::usage::Candidate;
use super::{limits, message, rank};
use crate::verdict::Kill;
use crate::view::{self, since};

/// The grace of a pod that has to go at once, seconds.
const AT_ONCE: i64 = 1;
/// How long the next round waits for a victim to be gone.
pub const CLEANUP: Duration = Duration::from_secs(30);
/// How long after that its sandbox, its volumes in memory and the kernel take to give everything back.
const SETTLE: Duration = Duration::from_secs(2);

/// What there is of something, and what of it is free.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Observation {
    /// Free.
    pub available: i64,
    /// All.
    pub capacity: i64,
}

/// One look at the node. What could not be observed is not there.
pub type Observations = BTreeMap<Signal, Observation>;

/// What a person decided.
#[derive(Debug, Clone, PartialEq)]
pub struct Rules {
    /// All thresholds.
    pub thresholds: Vec<Threshold>,
    /// How long a condition stays after its last threshold was met.
    pub transition: Duration,
    /// The most grace that a soft threshold gives a pod, seconds.
    pub max_grace_seconds: i64,
    /// Whether pods are held to their own limits of local storage.
    pub local_storage: bool,
}

/// A threshold that calls for action.
#[derive(Debug, Clone, PartialEq)]
pub struct Starved {
    /// Which.
    pub threshold: Threshold,
}

/// What follows from a look.
#[derive(Debug, Clone, PartialEq)]
pub struct Assessment {
    /// What the node says of itself.
    pub pressures: BTreeSet<Pressure>,
    /// What has to be won back first.
    pub starved: Option<Starved>,
}

/// A pod that has to go.
#[derive(Debug, Clone, PartialEq)]
pub struct Eviction {
    /// Which.
    pub pod: Arc<Pod>,
    /// How.
    pub kill: Kill,
    /// Of the event.
    pub annotations: BTreeMap<String, String>,
}

/// What is remembered between two looks.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Memory {
    /// Since when a threshold (by its place in the rules) has been met.
    first_met: BTreeMap<usize, Timestamp>,
    /// Those that were acted upon: they count as met until their minimum has been won back.
    acted_upon: BTreeSet<usize>,
    /// When a pressure was last felt.
    felt: BTreeMap<Pressure, Timestamp>,
    /// Who was told to go: when, and when it was last seen to be still there.
    victims: BTreeMap<String, (Timestamp, Timestamp)>,
}

impl Starved {
    /// What runs low.
    pub fn resource(&self) -> Resource {
        self.threshold.signal.resource()
    }
}

fn is_met(threshold: &Threshold, seen: &Observations, with_reclaim: bool) -> bool {
    let Some(observed) = seen.get(&threshold.signal) else { return false };
    let mut wanted = threshold.value.of(observed.capacity);
    if let Some(more) = threshold.min_reclaim.filter(|_| with_reclaim) {
        wanted = wanted.plus(&more.of(observed.capacity));
    }
    wanted.nanos() > Quantity::from_units(observed.available, Format::DecimalSi).nanos()
}

/// Memory before all others; of equals the hard threshold, then as they were written.
fn urgency(signal: Signal) -> u8 {
    u8::from(!matches!(signal, Signal::MemoryAvailable | Signal::AllocatableMemory))
}

impl Memory {
    /// Takes a look in.
    pub fn assess(&mut self, rules: &Rules, seen: &Observations, now: Timestamp) -> Assessment {
        let met: BTreeSet<usize> = (0..rules.thresholds.len())
            .filter(|index| {
                let threshold = &rules.thresholds[*index];
                is_met(threshold, seen, false) || self.acted_upon.contains(index) && is_met(threshold, seen, true)
            })
            .collect();
        self.first_met.retain(|index, _| met.contains(index));
        for index in &met {
            self.first_met.entry(*index).or_insert(now);
            self.felt.insert(rules.thresholds[*index].signal.pressure(), now);
        }
        self.felt.retain(|_, at| since(*at, now) < rules.transition.max(Duration::from_nanos(1)));
        self.acted_upon = self
            .first_met
            .iter()
            .filter(|(index, at)| since(**at, now) >= rules.thresholds[**index].grace)
            .map(|(index, _)| *index)
            .collect();
        let mut due: Vec<&Threshold> = self.acted_upon.iter().map(|index| &rules.thresholds[*index]).collect();
        due.sort_by_key(|threshold| (urgency(threshold.signal), !threshold.grace.is_zero()));
        Assessment {
            pressures: self.felt.keys().copied().collect(),
            starved: due.first().map(|threshold| Starved { threshold: Threshold::clone(threshold) }),
        }
    }

    /// Whether a victim is still on its way out. `active` are the pods that count against the node.
    pub fn waits(&mut self, active: &BTreeSet<String>, now: Timestamp) -> bool {
        self.victims.retain(|uid, (told, last)| {
            if active.contains(uid) {
                *last = now;
            }
            since(*told, now) < CLEANUP && since(*last, now) < SETTLE
        });
        !self.victims.is_empty()
    }

    /// A pod was told to go.
    pub fn begun(&mut self, uid: &str, now: Timestamp) {
        self.victims.insert(uid.to_owned(), (now, now));
    }
}

/// Whether nothing is low any more, minimum reclaims included: asked after something was reclaimed.
pub fn relieved(rules: &Rules, seen: &Observations) -> bool {
    !rules.thresholds.iter().any(|threshold| is_met(threshold, seen, true))
}

/// Pods that went past their own limits of local storage: all of them go, whatever else there is.
pub fn over_limits(rules: &Rules, candidates: &[Candidate], image_disk: bool) -> Vec<Eviction> {
    if !rules.local_storage {
        return Vec::new();
    }
    let over = candidates.iter().filter(|candidate| !view::is_critical(&candidate.pod)).filter_map(|candidate| {
        let message = limits::exceeded(&candidate.pod, candidate.usage.as_ref()?, image_disk)?;
        let kill = Kill { reason: message::REASON.to_owned(), message, grace_seconds: Some(AT_ONCE), disruption: false };
        Some(Eviction { pod: candidate.pod.clone(), kill, annotations: BTreeMap::new() })
    });
    over.collect()
}

/// The one pod that goes; `None` where none may.
pub fn choose(
    rules: &Rules,
    starved: &Starved,
    seen: &Observations,
    mut candidates: Vec<Candidate>,
    image_disk: bool,
) -> Option<Eviction> {
    rank::rank(&mut candidates, starved.threshold.signal, image_disk);
    let victim = candidates.into_iter().find(|candidate| !view::is_critical(&candidate.pod))?;
    let grace = match starved.threshold.grace.is_zero() {
        true => AT_ONCE,
        false => view::spec_grace_seconds(&victim.pod).min(rules.max_grace_seconds),
    };
    let (message, annotations) = message::starved(&victim.pod, victim.usage.as_ref(), starved, seen);
    let kill = Kill { reason: message::REASON.to_owned(), message, grace_seconds: Some(grace), disruption: true };
    Some(Eviction { pod: victim.pod, kill, annotations })
}

/// Why a pod may not come to a node under pressure: reason and message. Critical pods always may; under pressure of
/// memory alone so may those that asked for something or tolerate it. Pressure of ours (CPU) keeps nobody away here:
/// that is the taint's business.
pub fn refusal(pod: &Pod, pressures: &BTreeSet<Pressure>) -> Option<(String, String)> {
    let felt: Vec<&str> = pressures.iter().filter(|pressure| **pressure != Pressure::Cpu).map(|p| p.as_str()).collect();
    if felt.is_empty() || view::is_critical(pod) {
        return None;
    }
    let tolerates = || {
        let key = "node.kubernetes.io/memory-pressure".to_owned();
        let taint = Taint { key, effect: "NoSchedule".to_owned(), ..Taint::default() };
        view::spec(pod).tolerations.iter().flatten().any(|toleration| balsa_api::pod::tolerates(toleration, &taint))
    };
    if felt == ["MemoryPressure"] && (view::qos(pod) != view::Qos::BestEffort || tolerates()) {
        return None;
    }
    Some((message::REASON.to_owned(), format!("The node had condition: [{}]. ", felt.join(" "))))
}
