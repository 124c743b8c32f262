//! Which workloads a seed has, and what its user does when. Pure, and independent of the faults and of the run's length, so that
//! shrinking keeps it.

use std::time::Duration;

use balsa_chaos::experiment::Workload;
use balsa_chaos::workload::pods::{DB, WEB};
use balsa_checks::record::CRON;
use balsa_checks::simulated::kinds::Kind;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};

use crate::size::Size;

/// A source of choices. Each action has its own, so what one finds in the cluster does not change the later ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dice(Xoshiro256PlusPlus);

impl Dice {
    pub fn below(&mut self, limit: usize) -> usize {
        self.0.random_range(0..limit.max(1))
    }

    pub fn one_in(&mut self, cases: usize) -> bool {
        self.below(cases) == 0
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    pub fn of_theme(&self, theme: Theme) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(self.0.clone().random::<u64>() ^ theme as u64))
    }

    pub fn split(&mut self) -> Self {
        Self(Xoshiro256PlusPlus::from_rng(&mut self.0))
    }
}

/// A workload, or a way to treat nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Theme {
    Web,
    Database,
    Claims,
    Daemons,
    Jobs,
    Cron,
    BarePods,
    Budget,
    Priorities,
    Taints,
    Cascades,
    Tenant,
    /// Only in an extended workload, which it brings to thirty pods.
    Crowd,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    RollOut,
    /// To at most so many replicas.
    Scale(usize),
    /// Sets a field of the `spec` to true for a while.
    Hold(&'static str),
    /// Deletes the workload by some policy, and creates it again.
    Replace,
    ReplaceService,
    DeletePod,
    DeleteClaim,
    /// Takes a pod's labels away for a while.
    Release,
    CrashContainer,
    EvictAll,
    StartJobs,
    /// Deletes a bare pod, and creates another with its name.
    ReplacePod,
    Preempt,
    Taint,
    UnlabelNode,
}

impl Theme {
    const DRAWN: [Self; 12] = [
        Self::Web,
        Self::Database,
        Self::Claims,
        Self::Daemons,
        Self::Jobs,
        Self::Cron,
        Self::BarePods,
        Self::Budget,
        Self::Priorities,
        Self::Taints,
        Self::Cascades,
        Self::Tenant,
    ];

    /// The kind of its main object.
    pub fn kind(self) -> Kind {
        match self {
            Self::Web | Self::Budget | Self::Priorities | Self::Cascades | Self::Crowd => Kind::Deployment,
            Self::Database | Self::Claims => Kind::StatefulSet,
            Self::Daemons => Kind::DaemonSet,
            Self::Jobs => Kind::Job,
            Self::Cron => Kind::CronJob,
            Self::BarePods => Kind::Pod,
            Self::Taints => Kind::Node,
            Self::Tenant => Kind::Namespace,
        }
    }

    /// The label `app` of its objects, and the name of the main one.
    pub fn app(self) -> &'static str {
        match self {
            Self::Web => WEB,
            Self::Database => DB,
            Self::Claims => "disk",
            Self::Daemons => "daemon",
            Self::Jobs => "job",
            Self::Cron => CRON,
            Self::BarePods => "bare",
            Self::Budget => "guarded",
            Self::Priorities => "large",
            Self::Taints => "",
            Self::Cascades => "preview",
            Self::Tenant => "tenant",
            Self::Crowd => "crowd",
        }
    }

    /// One that is listed twice is twice as likely.
    fn actions(self) -> &'static [Action] {
        use Action::*;
        match self {
            Self::Web => &[RollOut, RollOut, Scale(5), DeletePod, CrashContainer, Hold("paused"), Release, ReplaceService],
            Self::Database => &[DeletePod, DeletePod, DeletePod, RollOut, Scale(3), CrashContainer],
            Self::Claims => &[DeletePod, RollOut, Scale(3), DeleteClaim, Replace],
            Self::Daemons => &[RollOut, DeletePod, UnlabelNode],
            Self::Jobs => &[StartJobs, StartJobs, StartJobs, StartJobs, StartJobs, DeletePod, CrashContainer, Hold("suspend")],
            Self::Cron => &[DeletePod, Hold("suspend")],
            Self::BarePods => &[ReplacePod],
            Self::Budget => &[EvictAll, EvictAll, RollOut],
            Self::Priorities => &[Preempt, Preempt, Preempt, Scale(4), DeletePod],
            Self::Taints => &[Taint],
            Self::Cascades => &[Replace, Replace, RollOut, ReplaceService],
            Self::Tenant => &[Replace, DeletePod],
            Self::Crowd => &[DeletePod],
        }
    }
}

pub struct Plan {
    pub themes: Vec<Theme>,
    /// The user spends half of its actions on this one: a race needs many attempts.
    favourite: Theme,
    /// For how long the settled cluster is watched.
    pub seconds_watched: usize,
    /// How many nodes have to take a pod of all their free CPU at the end.
    pub nodes_filled: usize,
    /// For the first objects.
    pub dice: Dice,
    turns: Dice,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Turn {
    /// From the start of the faults.
    pub at: Duration,
    pub theme: Theme,
    pub action: Action,
    pub dice: Dice,
}

impl Plan {
    /// `extended` has all themes.
    pub fn draw(seed: u64, size: Size, settings: &Workload) -> Self {
        // The schedule of faults starts from the seed itself.
        let mut dice = Dice(Xoshiro256PlusPlus::seed_from_u64(!seed));
        let favourite = dice.pick(&Theme::DRAWN);
        let rarity = dice.pick(&[3, 5, 10]);
        // The controllers count a pod's end in several writes, and only Jobs make pods end by themselves. Only taints make
        // them race the user for a pod.
        let favourite = if dice.one_in(4) { dice.pick(&[Theme::Jobs, Theme::Taints]) } else { favourite };
        let any = dice.pick(&Theme::DRAWN);
        let second =
            if favourite == Theme::Taints { Theme::BarePods } else { dice.pick(&[favourite, favourite, Theme::Database, any]) };
        let is_enabled = |theme: &Theme| match size {
            _ if settings.is_extended() || *theme == favourite => true,
            Size::Small => *theme == second,
            // Experiments can count on these two as targets.
            Size::Large => [Theme::Web, Theme::Database].contains(theme) || dice.one_in(rarity),
        };
        let themes = Theme::DRAWN.into_iter().filter(is_enabled).chain(settings.is_extended().then_some(Theme::Crowd));
        let themes = Vec::from_iter(themes.filter(|_| settings.pods));
        let nodes_filled = match size {
            _ if themes.is_empty() => 0,
            Size::Small if favourite != Theme::Priorities => 1,
            _ => usize::MAX,
        };
        // Some runs outlast the timers of five minutes.
        let seconds_watched = if dice.one_in(30) { 330 } else { 10 };
        Self { themes, favourite, seconds_watched, nodes_filled, turns: dice.split(), dice }
    }

    /// Without an end. They come every 3 s at first, and every minute after some minutes.
    pub fn turns(&self) -> impl Iterator<Item = Turn> {
        let mut dice = self.turns.clone();
        let mut millis = 0;
        std::iter::from_fn(move || {
            millis += dice.below(2 * (millis / 7).clamp(3_000, 60_000));
            let any = *self.themes.get(dice.below(self.themes.len()))?;
            let theme = dice.pick(&[any, self.favourite]);
            Some(Turn { at: Duration::from_millis(millis as u64), theme, action: dice.pick(theme.actions()), dice: dice.split() })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turns(seed: u64, settings: &Workload) -> Vec<Turn> {
        Plan::draw(seed, Size::Large, settings).turns().take(50).collect()
    }

    #[test]
    fn a_hundred_seeds_have_every_action_and_each_repeats_its_own() {
        let settings = Workload::default();
        assert_eq!(turns(7, &settings), turns(7, &settings));
        let all = Vec::from_iter((0..100).flat_map(|seed| turns(seed, &settings)));
        for theme in Theme::DRAWN {
            for action in theme.actions() {
                assert!(all.iter().any(|turn| turn.theme == theme && turn.action == *action), "{theme:?} {action:?}");
            }
        }
    }

    #[test]
    fn an_experiment_can_ask_for_all_workloads_or_none() {
        assert_eq!(
            Plan::draw(1, Size::Small, &Workload { extended: Some(true), ..Workload::default() }).themes,
            [&Theme::DRAWN[..], &[Theme::Crowd]].concat()
        );
        assert_eq!(turns(1, &Workload { pods: false, ..Workload::default() }), []);
    }
}
