//! The faults of `balsa chaos` without an experiment: a pure function of the seed.

use std::time::Duration;

use anyhow::{Result, ensure};
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use crate::cluster::Role;
use crate::fault::{Fault, Kind, ONLY_SIMULATED};
use crate::target::{Choice, Target};
use crate::values::{Offset, Span, word};

/// One fault starts per slot. On a busy machine it waits until the one before it has healed.
const SLOT: Duration = Duration::from_secs(7);

/// The stores are listed three times: most promises depend on them.
const TARGETS: [(Role, Choice); 7] = [
    (Role::Store, Choice::Leader),
    (Role::Store, Choice::Leader),
    (Role::Store, Choice::Random),
    (Role::Apiserver, Choice::Random),
    (Role::Scheduler, Choice::Leader),
    (Role::Controllers, Choice::Leader),
    (Role::Node, Choice::Random),
];

/// Draws faults for this long. No kind comes twice before each has come once. An engine restart affects other containers, so it
/// is drawn only if `only` names it. An unrestricted run of three slots or more begins with [`late_answers`].
pub fn draw(seed: u64, duration: Duration, only: &[Kind], targets: &[Target]) -> Result<Vec<Fault>> {
    ensure!(duration.as_secs() >= 5, "--for must be at least 5s");
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
    let fits = |kind: &Kind| targets.is_empty() || targets.iter().any(|target| kind.is_drawn_for(target));
    for kind in only {
        ensure!(*kind != Kind::Silence, ONLY_SIMULATED);
        ensure!(!kind.needs_target() || !targets.is_empty(), "{} needs --target", word(kind));
        ensure!(*kind != Kind::Stress, "stress needs its amounts: use `fault stress` or an experiment");
        ensure!(*kind != Kind::Exec && !kind.is_file(), "{0} needs its options: use `fault {0}` or an experiment", word(kind));
        ensure!(fits(kind) || *kind == Kind::EngineRestart, "{} cannot target any of --target", word(kind));
    }
    let mut kinds = only.to_vec();
    if only.is_empty() {
        // Never extend this list: every seed would get another schedule.
        use Kind::{
            ClockSkew, Delay, DiskFull, HuntLeader, Kill, KillAll, Loss, NodeLost, Partition, PartitionOneWay, Pause, SlowDisk,
        };
        let usual =
            [Kill, KillAll, Pause, Partition, PartitionOneWay, Delay, Loss, DiskFull, SlowDisk, ClockSkew, NodeLost, HuntLeader];
        kinds.extend(usual.iter().filter(|kind| fits(kind)));
    }
    kinds.shuffle(&mut rng);
    let is_unrestricted = only.is_empty() && targets.is_empty();
    let usual = TARGETS.map(|(role, choice)| Target::Chosen(Some(role), choice));
    let targets = if targets.is_empty() { &usual } else { targets };
    let slots = (duration.as_secs() / SLOT.as_secs()).max(1) as u32;
    let fault = |(slot, &kind): (u32, &Kind)| {
        let candidates: Vec<&Target> = targets.iter().filter(|target| kind.is_drawn_for(target)).collect();
        Fault {
            at: Span(Duration::from_secs(1) + SLOT * slot),
            target: candidates.choose(&mut rng).map(|target| (*target).clone()),
            // It is drawn also for the kinds that get none, so that a seed keeps its schedule.
            duration: (!kind.is_instant() || kind == Kind::HuntLeader)
                .then_some(Span(Duration::from_secs(rng.random_range(3..=5).min(duration.as_secs() - 1)))),
            by: (kind == Kind::ClockSkew).then(|| Offset(if rng.random() { 30_000 } else { -30_000 })),
            every: (kind == Kind::HuntLeader).then_some(Span(Duration::from_secs(2))),
            kind,
            is_optional: only.is_empty(),
            ..Fault::default()
        }
    };
    let mut faults: Vec<Fault> = (0..slots).zip(kinds.iter().cycle()).map(fault).collect();
    if is_unrestricted && slots >= 3 {
        faults[0] = Fault { at: faults[0].at, ..late_answers() };
    }
    Ok(faults)
}

/// An apiserver's requests reach the stores, but the answers come only after it has retried them, which it does after 4 s.
fn late_answers() -> Fault {
    Fault {
        target: Some(Target::Chosen(Some(Role::Apiserver), Choice::Random)),
        from: Some(Target::Chosen(Some(Role::Store), Choice::All)),
        duration: Some(Span(Duration::from_secs(5))),
        kind: Kind::PartitionOneWay,
        ..Fault::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_gives_the_same_valid_faults_within_the_duration() {
        for seed in 0..500 {
            let duration = Duration::from_secs(5 + seed % 100);
            let faults = draw(seed, duration, &[], &[]).unwrap();
            assert_eq!(faults, draw(seed, duration, &[], &[]).unwrap());
            for fault in faults {
                fault.validate().unwrap();
                assert!(fault.at.0 + fault.span() <= duration && fault.kind != Kind::EngineRestart, "{fault:?}");
            }
        }
    }

    #[test]
    fn the_default_run_has_late_answers_with_every_seed() {
        for seed in 0..20 {
            let first = draw(seed, Duration::from_secs(60), &[], &[]).unwrap().remove(0);
            assert_eq!(Fault { at: Span::default(), ..first }, late_answers());
        }
    }

    /// The faults, with their lengths in seconds, that the released version draws.
    #[test]
    fn seeds_keep_their_schedules() {
        let released = [
            (
                1,
                "",
                "partition-one-way apiserver:random 5, clock-skew controllers:leader 3, slow-disk store:random 4, kill-all 0, \
                 loss store:leader 5, kill store:random 0, partition store:random 3, disk-full store:leader 4",
            ),
            (
                7,
                "",
                "partition-one-way apiserver:random 5, delay store:random 5, partition apiserver:random 5, clock-skew \
                 store:random 5, kill store:leader 0, disk-full store:random 3, pause apiserver:random 3, node-lost \
                 node:random 3",
            ),
            (
                3,
                "pod:a",
                "kill pod:a 0, pause pod:a 3, delay pod:a 4, loss pod:a 3, partition pod:a 3, partition-one-way pod:a 4, kill \
                 pod:a 0, pause pod:a 5",
            ),
            (
                4,
                "pod:a store:leader",
                "clock-skew store:leader 3, partition-one-way pod:a 5, slow-disk store:leader 5, pause pod:a 3, disk-full \
                 store:leader 5, delay store:leader 5, kill pod:a 0, hunt-leader store:leader 5",
            ),
        ];
        for (seed, targets, expected) in released {
            let targets = Vec::from_iter(targets.split_whitespace().map(|target| target.parse().unwrap()));
            let faults = draw(seed, Duration::from_secs(60), &[], &targets).unwrap();
            assert_eq!(
                Vec::from_iter(faults.iter().map(|fault| format!("{fault} {}", fault.span().as_secs()))).join(", "),
                expected
            );
        }
    }

    #[test]
    fn only_named_targets_are_hit() {
        let (minute, node) = (Duration::from_secs(60), [Target::Named("node2".into())]);
        assert!(draw(1, minute, &[], &node).unwrap().iter().all(|fault| fault.target() == node[0]));
        assert!(draw(1, minute, &[Kind::DiskFull], &node).unwrap_err().to_string().contains("disk-full cannot target"));
    }
}
