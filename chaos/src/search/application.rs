//! The rounds of a search in a user's application: a pure function of the seed and the pods.
//!
//! The first rounds isolate every pod in turn. A primary usually keeps its role while others are hit, so one of them finds it.

use anyhow::{Result, ensure};
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use super::groups::Group;
use super::round::{self, MAX_ROUNDS, Rng, Round, fault};
use crate::fault::{Fault, Kind};
use crate::pods::{By, Name, Pick, Pods};
use crate::target::Target;
use crate::values::word;

/// The second of a round's first fault.
const START: u64 = 3;
/// For this long a pod is cut from its peers but not from its clients. What it acknowledges then, no other replica has.
const LEAD: u64 = 5;
/// Of a Deployment or DaemonSet, no more pods are isolated in turn.
const MAX_INTERCHANGEABLE: usize = 3;
/// The most faults that cut one pod from its peers.
const MAX_PEERS: usize = 6;

#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// The system's longest timeout in seconds.
    pub outlast: u64,
    /// A check looks at data, and not only at availability.
    pub checks_data: bool,
    /// No pod is replaced before the first of these rounds.
    pub are_names_current: bool,
}

#[derive(Clone, Copy)]
enum Pattern {
    One(Kind),
    CrashAll,
    Overlap,
}

struct Planner<'a> {
    rng: Rng,
    groups: &'a [Group],
    settings: Settings,
}

pub fn named(pod: &str) -> Target {
    Target::Pods(Pods::all(By::Name(Name(pod.to_owned()))))
}

/// Targets that together are all pods of a group.
fn all_of(group: &Group) -> Vec<Target> {
    match &group.owner {
        Some(owner) => vec![Target::Pods(Pods::all(By::Owner(owner.clone())))],
        None => group.pods.iter().map(|pod| named(pod)).collect(),
    }
}

/// Targets of one pod each, which stay valid when pods are replaced.
fn each_of(group: &Group) -> Vec<Target> {
    match group.owner.as_ref().filter(|_| group.has_generated_names()) {
        Some(owner) => vec![Target::Pods(Pods { pick: Some(Pick::Number(1)), ..Pods::all(By::Owner(owner.clone())) })],
        None => group.pods.iter().map(|pod| named(pod)).collect(),
    }
}

/// The worst way in which its pods can stop.
fn crash(group: &Group) -> Kind {
    if group.kinds.contains(&Kind::PowerLoss) { Kind::PowerLoss } else { Kind::Kill }
}

impl Planner<'_> {
    /// Time for a timeout, and for the failover after it.
    fn long(&mut self) -> u64 {
        let outlast = self.settings.outlast;
        outlast + outlast / 2 + self.rng.random_range(2..=2 + outlast / 6)
    }

    /// The other replicas of a pod; for a single one, the other workloads.
    fn peers(&self, group: &Group, pod: &Target) -> Vec<Target> {
        let is_replicated = group.pods.len() > 1;
        let groups = self.groups.iter().filter(|other| (*other == group) == is_replicated);
        let with_network = groups.filter(|other| other.kinds.iter().any(|kind| kind.is_network()));
        with_network.flat_map(all_of).filter(|peer| peer != pod).take(MAX_PEERS).collect()
    }

    /// Takes one pod out for longer than any timeout.
    fn one(&mut self, group: &Group, kind: Kind, pod: &Target) -> Round {
        let length = if kind == Kind::Delete { 0 } else { self.long() };
        let mut faults = Vec::new();
        // Two faults with `pick` would hit different pods.
        if self.settings.checks_data && pod.is_exact() && length > 0 && group.kinds.contains(&Kind::Partition) {
            let cut = |peer| Fault { from: Some(peer), ..fault(START, Kind::Partition, pod.clone(), LEAD + length) };
            faults.extend(self.peers(group, pod).into_iter().map(cut));
        }
        let victim = if pod.is_exact() { pod.to_string() } else { format!("a pod of {pod}") };
        let first = if faults.is_empty() { "" } else { " is cut from its peers, and then" };
        let what = match kind {
            Kind::Partition => "is isolated",
            Kind::Pause => "hangs",
            Kind::Delete => "is deleted",
            Kind::PowerLoss => "loses power and stays down",
            _ => "crashes and stays down",
        };
        faults.push(fault(if faults.is_empty() { START } else { START + LEAD }, kind, pod.clone(), length));
        Round { is_mild: group.can_spare_one, ..Round::new(format!("{victim}{first} {what}."), faults) }
    }

    fn crash_all(&mut self, group: &Group) -> Round {
        let at = START + self.rng.random_range(2..=8);
        let faults = all_of(group).into_iter().map(|pods| fault(at, crash(group), pods, 0)).collect();
        Round::new(format!("A {} of all of {} at once.", word(&crash(group)), group.name()), faults)
    }

    /// Up to four faults, the first in `group`. Each pod gets at most one on its processes, and only one is on the network unless
    /// all are partitions: otherwise one fault would hide the effect of another.
    fn overlap(&mut self, group: &Group) -> Round {
        let mut faults: Vec<Fault> = Vec::new();
        let count = self.rng.random_range(2..=4);
        for _ in 0..10 * count {
            let group = self.groups.choose(&mut self.rng).filter(|_| !faults.is_empty()).unwrap_or(group);
            let pod = each_of(group).choose(&mut self.rng).cloned();
            let Some((pod, &kind)) = pod.zip(group.kinds.choose(&mut self.rng)) else { continue };
            let hides = |other: &Fault| {
                let is_same_pod = other.target() == pod;
                let is_mixed = kind.is_network() && [kind, other.kind] != [Kind::Partition; 2];
                other.kind.is_network() == kind.is_network() && (is_same_pod || is_mixed)
            };
            if faults.len() == count || kind == Kind::Delete || faults.iter().any(hides) {
                continue;
            }
            let at = START + self.rng.random_range(0..=self.settings.outlast);
            let from = self.peers(group, &pod).choose(&mut self.rng).filter(|_| kind.is_network() && self.rng.random()).cloned();
            faults.push(Fault { from, ..fault(at, kind, pod, self.long()) });
        }
        let kinds = Vec::from_iter(faults.iter().map(|fault| word(&fault.kind)));
        Round::new(format!("Random faults at the same time: {}.", kinds.join(", ")), faults)
    }

    fn sweep(&mut self, group: &Group) -> Vec<Round> {
        let Some(kind) = [Kind::Partition, Kind::Pause, crash(group)].into_iter().find(|kind| group.kinds.contains(kind)) else {
            return Vec::new();
        };
        let mut pods = each_of(group);
        if group.has_generated_names() && self.settings.checks_data && self.settings.are_names_current {
            pods = group.pods.iter().take(MAX_INTERCHANGEABLE).map(|pod| named(pod)).collect();
        }
        pods.shuffle(&mut self.rng);
        pods.iter().map(|pod| self.one(group, kind, pod)).collect()
    }

    fn round(&mut self, group: &Group, pattern: Pattern) -> Option<Round> {
        match pattern {
            Pattern::One(kind) if group.kinds.contains(&kind) => {
                let pod = each_of(group).choose(&mut self.rng)?.clone();
                Some(self.one(group, kind, &pod))
            }
            Pattern::CrashAll if group.kinds.contains(&crash(group)) => Some(self.crash_all(group)),
            Pattern::Overlap => Some(self.overlap(group)).filter(|round| !round.faults.is_empty()),
            _ => None,
        }
    }
}

pub fn draw(seed: u64, groups: &[Group], settings: Settings, only: &[Kind]) -> Result<Vec<Round>> {
    let kinds = round::allowed(groups.iter().flat_map(|group| group.kinds.clone()), only)?;
    let mut rng = Rng::seed_from_u64(seed);
    let mut groups = groups.to_vec();
    groups.iter_mut().for_each(|group| group.kinds.retain(|kind| kinds.contains(kind)));
    // Replicas with data come first, since the time may not suffice for all.
    groups.shuffle(&mut rng);
    groups.sort_by_key(|group| (!group.has_claims, group.has_generated_names(), group.pods.len() == 1));

    let mut planner = Planner { rng, groups: &groups, settings };
    let mut rounds = Vec::from_iter(groups.iter().flat_map(|group| planner.sweep(group)));
    while rounds.len() < MAX_ROUNDS {
        let mut deck = Vec::new();
        for group in &groups {
            let single = [Kind::Partition, Kind::Pause, crash(group), Kind::Delete].map(Pattern::One);
            deck.extend(single.into_iter().chain([Pattern::Overlap; 3]).map(|pattern| (group, pattern)));
        }
        deck.shuffle(&mut planner.rng);
        // These rounds are short, and the only ones that show what is kept in memory alone.
        let crashes = groups.iter().map(|group| (group, Pattern::CrashAll));
        let drawn = Vec::from_iter(crashes.chain(deck).filter_map(|(group, pattern)| planner.round(group, pattern)));
        ensure!(!drawn.is_empty(), "no fault can be drawn for these pods");
        rounds.extend(drawn);
    }
    Ok(rounds)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const SETTINGS: Settings = Settings { outlast: 30, checks_data: true, are_names_current: true };

    fn groups() -> [Group; 2] {
        let kinds = vec![Kind::Partition, Kind::Pause, Kind::Kill, Kind::Loss];
        let group = |owner: &str, pods: &[&str]| Group {
            owner: owner.parse().ok(),
            pods: pods.iter().map(|pod| (*pod).to_owned()).collect(),
            kinds: kinds.clone(),
            can_spare_one: pods.len() > 1,
            ..Group::default()
        };
        [group("deploy/web", &["web-x"]), group("sts/db", &["db-0", "db-1", "db-2"])]
    }

    #[test]
    fn each_replica_first_loses_its_peers_and_is_then_isolated_past_the_timeout() {
        for seed in 0..20 {
            let rounds = draw(seed, &groups(), SETTINGS, &[]).unwrap();
            assert_eq!(rounds, draw(seed, &groups(), SETTINGS, &[]).unwrap());
            let mut isolated = BTreeSet::new();
            for round in &rounds[..3] {
                let [cut, isolation] = &round.faults[..] else { panic!("{round:?}") };
                assert_eq!(cut.from, "sts/db".parse().ok());
                assert!(cut.target == isolation.target && cut.at.0 < isolation.at.0);
                assert!(isolation.from.is_none() && isolation.span().as_secs() > 45);
                isolated.insert(isolation.target().to_string());
            }
            assert_eq!(Vec::from_iter(isolated), ["pod:db-0", "pod:db-1", "pod:db-2"]);
        }
    }

    #[test]
    fn faults_are_valid_and_allowed_and_a_mild_round_hits_one_replica() {
        for round in (0..10).flat_map(|seed| draw(seed, &groups(), SETTINGS, &[]).unwrap()) {
            round.faults.iter().try_for_each(Fault::validate).unwrap();
            assert!(round.faults.iter().all(|fault| groups()[0].kinds.contains(&fault.kind)), "{round:?}");
            let targets = BTreeSet::from_iter(round.faults.iter().map(|fault| fault.target().to_string()));
            assert!(!round.is_mild || (targets.len() == 1 && targets.iter().all(|target| target.starts_with("pod:db-"))));
        }
        let paused = draw(1, &groups(), SETTINGS, &[Kind::Pause]).unwrap();
        assert!(paused.iter().flat_map(|round| &round.faults).all(|fault| fault.kind == Kind::Pause));
        assert!(draw(1, &groups(), SETTINGS, &[Kind::Delete]).is_err());
    }
}
