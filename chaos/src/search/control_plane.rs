//! The rounds of a search in the control plane: a pure function of the seed and the cluster's shape.
//!
//! Faults on one role follow each other, and those on different roles overlap.

use std::ops::{Range, RangeInclusive};

use anyhow::Result;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use super::round::{self, MAX_ROUNDS, Rng, Round, fault};
use crate::cluster::Role;
use crate::fault::{Fault, Kind};
use crate::target::{Choice, Target};
use crate::values::{Offset, word};

/// By this second, all faults of a round have ended.
pub const ROUND_SECONDS: u64 = 100;
/// Faults start and end on a grid of this many seconds. A shorter overlap would be missed whenever a fault is a little late, and
/// the round could then not pass.
const STEP: u64 = 8;
/// The first second of that grid.
const START: u64 = 2;
/// A leader's Lease lasts 15 s, and a lease of the workload 8 s.
const PAST_A_LEASE: RangeInclusive<u64> = 24..=40;
/// A node is unreachable after 50 s, and the workload's pods leave it 5 s later.
const PAST_A_GRACE_PERIOD: RangeInclusive<u64> = 72..=88;
const SHORT: RangeInclusive<u64> = 8..=16;
const OUTAGE: RangeInclusive<u64> = 24..=56;

/// The roles that a round hits, and whether the whole API is down for a part of it. A new leader of the controllers gives each
/// node a new grace period, so one round leaves them alone.
const THEMES: [(&[Role], bool); 4] = [
    (&[Role::Node, Role::Store, Role::Apiserver], false),
    (&[Role::Controllers, Role::Scheduler, Role::Store], false),
    (&[Role::Node, Role::Controllers, Role::Apiserver], false),
    (&[Role::Node, Role::Scheduler, Role::Controllers], true),
];

#[derive(Debug, Clone, Copy)]
pub struct Shape {
    pub stores: usize,
    pub apiservers: usize,
    /// A real etcd has no failpoints.
    pub is_etcd: bool,
    pub has_chaos_disks: bool,
}

/// A kind of fault, its target, and the range of its length.
type Entry = (Kind, Target, RangeInclusive<u64>);

fn entries(role: Role, choice: Choice, kinds: &[Kind], length: RangeInclusive<u64>) -> Vec<Entry> {
    kinds.iter().map(|kind| (*kind, Target::Chosen(Some(role), choice), length.clone())).collect()
}

impl Shape {
    /// The faults on one process of a role that outlast its timeouts, and the others. The API stays up under each.
    fn menus(self, role: Role) -> [Vec<Entry>; 2] {
        let mut long = vec![Kind::Pause, Kind::Partition, Kind::PartitionOneWay, Kind::Kill];
        let mut short = vec![Kind::Delay, Kind::Loss, Kind::Kill, Kind::Pause, Kind::ClockSkew];
        match role {
            Role::Store if self.stores < 3 => return Default::default(),
            Role::Apiserver if self.apiservers < 2 => return Default::default(),
            Role::Store if self.is_etcd => short.retain(|kind| *kind != Kind::ClockSkew),
            Role::Store => {
                short.push(Kind::SlowDisk);
                long.extend(self.has_chaos_disks.then_some(Kind::PowerLoss));
            }
            Role::Node => long.extend([Kind::NodeLost; 3]),
            _ => {}
        }
        let choice = if matches!(role, Role::Node | Role::Apiserver) { Choice::Random } else { Choice::Leader };
        let length = if role == Role::Node { PAST_A_GRACE_PERIOD } else { PAST_A_LEASE };
        [entries(role, choice, &long, length), entries(role, Choice::Random, &short, SHORT)]
    }

    /// The faults that take the whole API down.
    fn outages(self) -> Vec<Entry> {
        let majority = if self.stores < 3 { Choice::All } else { Choice::Followers };
        let crash = if self.has_chaos_disks { Kind::PowerLoss } else { Kind::Kill };
        let stores = entries(Role::Store, majority, &[Kind::Pause, Kind::Kill], OUTAGE);
        let apiservers = entries(Role::Apiserver, Choice::All, &[Kind::Pause, Kind::Kill], OUTAGE);
        [stores, apiservers, entries(Role::Store, Choice::All, &[crash], OUTAGE)].concat()
    }
}

struct Planner {
    rng: Rng,
    shape: Shape,
    kinds: Vec<Kind>,
}

impl Planner {
    /// A multiple of [`STEP`] in a range that starts with one.
    fn seconds(&mut self, range: RangeInclusive<u64>) -> u64 {
        STEP * self.rng.random_range(range.start() / STEP..=range.end() / STEP)
    }

    /// `None` if no entry is allowed and ends within the round.
    fn choose(&mut self, menu: &[Entry], at: u64) -> Option<Fault> {
        let left = ROUND_SECONDS.saturating_sub(at) / STEP * STEP;
        let fitting =
            Vec::from_iter(menu.iter().filter(|(kind, _, length)| self.kinds.contains(kind) && *length.start() <= left));
        let (kind, target, length) = (*fitting.choose(&mut self.rng)?).clone();
        let by = (kind == Kind::ClockSkew).then(|| Offset(if self.rng.random() { 30_000 } else { -30_000 }));
        Some(Fault { by, ..fault(at, kind, target, self.seconds(length).min(left)) })
    }

    /// The faults on one role, of which the first is a long one. None starts within `outage`, when leaders cannot be looked up.
    fn lane(&mut self, role: Role, outage: &Range<u64>) -> Vec<Fault> {
        let [long, short] = self.shape.menus(role);
        let mut faults = Vec::new();
        let mut at = START + self.seconds(0..=8);
        loop {
            if outage.contains(&at) {
                at = outage.end;
            }
            let menus = if faults.is_empty() || self.rng.random() { [&long, &short] } else { [&short, &long] };
            let Some(next) = menus.into_iter().find_map(|menu| self.choose(menu, at)) else { return faults };
            at += next.span().as_secs() + self.seconds(8..=16);
            faults.push(next);
        }
    }

    fn round(&mut self, roles: &[Role], has_outage: bool) -> Round {
        let mut faults = Vec::new();
        let mut outage = 0..0;
        let at = START + self.seconds(24..=40);
        if has_outage && let Some(fault) = self.choose(&self.shape.outages(), at) {
            // Faults may start late, and the elections afterwards take a while.
            outage = at - STEP..at + fault.span().as_secs() + 3 * STEP;
            faults.push(fault);
        }
        for role in roles {
            faults.extend(self.lane(*role, &outage));
        }
        let mut hit = Vec::from_iter(faults.iter().filter_map(|fault| fault.target().role()).map(|role| word(&role)));
        hit.dedup();
        let rest = if outage.is_empty() { "" } else { "; for a while the whole API is down" };
        Round::new(format!("Faults on these roles: {}{rest}.", hit.join(", ")), faults)
    }
}

pub fn draw(seed: u64, shape: Shape, only: &[Kind]) -> Result<Vec<Round>> {
    let menus = THEMES.iter().flat_map(|(roles, _)| *roles).flat_map(|role| shape.menus(*role)).flatten();
    let kinds = round::allowed(menus.chain(shape.outages()).map(|(kind, ..)| kind), only)?;
    let mut planner = Planner { rng: Rng::seed_from_u64(seed), shape, kinds };
    let mut rounds = Vec::new();
    for _ in 0..MAX_ROUNDS / THEMES.len() {
        let mut themes = THEMES;
        themes.shuffle(&mut planner.rng);
        rounds.extend(themes.map(|(roles, has_outage)| planner.round(roles, has_outage)));
    }
    rounds.retain(|round| !round.faults.is_empty());
    Ok(rounds)
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: Shape = Shape { stores: 3, apiservers: 2, is_etcd: false, has_chaos_disks: false };

    #[test]
    fn four_rounds_outlast_every_lease_and_a_grace_period_with_faults_that_overlap() {
        for seed in 0..20 {
            let rounds = draw(seed, USUAL, &[]).unwrap();
            assert_eq!(rounds, draw(seed, USUAL, &[]).unwrap());
            for (target, seconds) in
                [("store:leader", 15), ("scheduler:leader", 15), ("controllers:leader", 15), ("node:random", 70)]
            {
                let mut faults = rounds[..4].iter().flat_map(|round| &round.faults);
                assert!(faults.any(|fault| fault.target().to_string() == target && fault.span().as_secs() > seconds), "{target}");
            }
            for Round { faults, .. } in rounds {
                assert!(faults[1].at.0 < round::end(&faults[..1]) && round::end(&faults).as_secs() <= ROUND_SECONDS);
                assert!(faults.iter().all(|fault| fault.at.0.as_secs() % STEP == START && fault.span().as_secs() % STEP == 0));
                faults.iter().try_for_each(Fault::validate).unwrap();
            }
        }
    }

    #[test]
    fn only_names_the_kinds_and_is_refused_for_one_that_cannot_be_drawn() {
        let rounds = draw(1, USUAL, &[Kind::NodeLost]).unwrap();
        assert!(!rounds.is_empty() && rounds.iter().flat_map(|round| &round.faults).all(|fault| fault.kind == Kind::NodeLost));
        assert!(draw(1, USUAL, &[Kind::PowerLoss]).unwrap_err().to_string().contains("cannot draw power-loss"));
    }
}
