//! The faults of a seed. Pure.
//!
//! Each seed has only some kinds of fault, on some roles: a restart would hide the harm that another fault has left in a process.
//! Faults come in episodes, which start at random times and so overlap. All times here are milliseconds.

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::Result;
use balsa_chaos::cluster::Role::{self, Apiserver, Controllers, Node, Scheduler, Store};
use balsa_chaos::experiment::{Experiment, Thresholds, Workload};
use balsa_chaos::fault::Fault;
use balsa_chaos::fault::Kind::{self, *};
use balsa_chaos::pods::{By, Labels, Pick, Pods};
use balsa_chaos::search::round::Rng;
use balsa_chaos::target::{Choice, Target};
use balsa_chaos::values::{Offset, Percent, Span};
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::cluster::shape::Shape;
use crate::nemesis::support::KINDS;
use crate::size::Size;
use crate::workload::{Plan, UNTOUCHED};

const ROLES: [Role; 5] = [Store, Apiserver, Scheduler, Controllers, Node];
/// Without a heartbeat for this long, a node is unreachable.
const GRACE_PERIOD: u64 = 50_000;
/// After this long, a lost node's pods are evicted by default.
pub const UNTIL_EVICTION: u64 = GRACE_PERIOD + 300_000;
const LONGEST_FAULT: u64 = 900_000;
/// Five faults have to take effect, and even a likely one can miss.
const LEAST_LIKELY_FAULTS: usize = 6;

/// The text of a seed's experiment. Without a duration, the seed chooses one.
pub fn source(seed: u64, shape: &Shape, size: Size, duration: Option<Duration>) -> Result<String> {
    let workload = is_extended(size, duration).then(|| Workload { extended: Some(true), ..Workload::default() }.into());
    let (duration, faults) = draw(seed, shape, size, duration);
    let experiment = Experiment {
        description: format!("The faults of seed {seed}."),
        duration: Span(duration),
        workload,
        faults,
        // After long faults, back-offs add up to more than the usual minute.
        thresholds: Thresholds { converge: Some(span(120_000)), write_outage: None },
        ..Experiment::default()
    };
    experiment.to_yaml()
}

fn is_extended(size: Size, duration: Option<Duration>) -> bool {
    size == Size::Large && duration.is_some_and(|duration| duration >= span(LONGEST_FAULT).0)
}

fn draw(seed: u64, shape: &Shape, size: Size, duration: Option<Duration>) -> (Duration, Vec<Fault>) {
    let mut planner = Planner::new(seed, shape);
    let count = match duration {
        Some(duration) => {
            planner.end = duration.as_millis() as u64;
            planner.end / 60_000
        }
        None => {
            planner.choose_length(size);
            if size == Size::Large { planner.between(7..=14) } else { 0 }
        }
    };
    let plan = Plan::draw(seed, size, &Workload { extended: Some(is_extended(size, duration)), ..Workload::default() });
    planner.turns = plan.turns().map(|turn| turn.at.as_millis() as u64).take_while(|at| at + 5_000 < planner.end).collect();
    if size == Size::Small && duration.is_none() && planner.one_in(2) {
        planner.single_episode();
    }
    while planner.faults.len() < count as usize || likely_faults(&planner.faults) < LEAST_LIKELY_FAULTS {
        planner.episode();
    }
    planner.faults.sort_by_key(|fault| fault.at.0);
    (span(planner.end).0, planner.faults)
}

/// Counts the faults that do not depend on pods or on a packet at the right moment, and that will find their target running.
fn likely_faults(faults: &[Fault]) -> usize {
    let keeps_down = |earlier: &Fault, fault: &Fault| {
        let lasts = earlier.at.0 <= fault.at.0 && earlier.at.0 + earlier.duration() > fault.at.0 + Duration::from_secs(30);
        earlier.kind.can_hold_down() && may_share_target(earlier, fault) && lasts
    };
    // A process that runs sends a packet within 10 s.
    let meets_packet = |fault: &Fault| {
        let stops = faults.iter().filter(|other| other.kind.can_hold_down() || other.kind == Pause);
        let stopped: Duration = stops.filter(|stop| may_share_target(stop, fault)).map(|stop| overlap(stop, fault)).sum();
        fault.duration() >= stopped + Duration::from_secs(10)
    };
    let is_likely = |fault: &&Fault| match fault.kind {
        _ if faults.iter().any(|earlier| earlier != *fault && keeps_down(earlier, fault)) => false,
        Kill | KillAll | PowerLoss | Pause | NodeLost => fault.target().pods().is_none(),
        Partition | Delay => fault.from.is_none() && meets_packet(fault),
        _ => false,
    };
    faults.iter().filter(is_likely).count()
}

fn may_share_target(one: &Fault, other: &Fault) -> bool {
    match (one.target(), other.target()) {
        (Target::Named(one), Target::Named(other)) => one == other,
        (one, other) => one.role().is_none() || one.role() == other.role(),
    }
}

fn overlap(one: &Fault, other: &Fault) -> Duration {
    let end = |fault: &Fault| fault.at.0 + fault.duration();
    end(one).min(end(other)).saturating_sub(one.at.0.max(other.at.0))
}

fn span(millis: u64) -> Span {
    Span(Duration::from_millis(millis))
}

fn all(role: Role) -> Target {
    Target::Chosen(Some(role), Choice::All)
}

/// The roles with which a role has connections.
fn neighbours(role: Role) -> &'static [Role] {
    match role {
        Store => &[Store, Apiserver],
        Apiserver => &[Store, Store, Scheduler, Controllers, Node],
        _ => &[Apiserver],
    }
}

struct Planner<'a> {
    rng: Rng,
    shape: &'a Shape,
    kinds: Vec<Kind>,
    roles: Vec<Role>,
    /// The length of the run.
    end: u64,
    /// When the user acts.
    turns: Vec<u64>,
    faults: Vec<Fault>,
}

impl<'a> Planner<'a> {
    fn new(seed: u64, shape: &'a Shape) -> Self {
        let mut rng = Rng::seed_from_u64(seed);
        // A series of kills is drawn as single ones, which can be shrunk.
        let mut kinds = Vec::from_iter(KINDS.into_iter().filter(|kind| *kind != HuntLeader && rng.random_ratio(2, 5)));
        // These two fit every role.
        kinds.extend([Kill, Pause].choose(&mut rng));
        let mut roles = Vec::from_iter(ROLES.into_iter().filter(|_| rng.random_ratio(2, 5)));
        roles.extend(ROLES.choose(&mut rng));
        Self { rng, shape, kinds, roles, end: 0, turns: Vec::new(), faults: Vec::new() }
    }

    fn between(&mut self, range: RangeInclusive<u64>) -> u64 {
        self.rng.random_range(range)
    }

    /// From 1 to `most`, with each order of magnitude about as likely.
    fn up_to(&mut self, most: u64) -> u64 {
        let limit = most >> self.rng.random_range(0..=most.ilog2());
        self.between(limit.div_ceil(2)..=limit)
    }

    fn one_in(&mut self, cases: u32) -> bool {
        self.rng.random_ratio(1, cases)
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.random_range(0..choices.len())]
    }

    /// Sets the run's length. A long run begins with the fault that needs it.
    fn choose_length(&mut self, size: Size) {
        let at = self.between(1_000..=20_000);
        match self.between(1..=100) {
            1..=14 => {
                // A new leader of the controllers starts the timers again.
                let length = UNTIL_EVICTION + self.between(40_000..=70_000);
                self.end = at + length + 10_000;
                let kind = self.pick(&[NodeLost, NodeLost, PowerLoss]);
                // In a small run, the other nodes may have no pod.
                let node = if size == Size::Small { Target::NodeOf(UNTOUCHED.to_owned()) } else { self.node_or_zone() };
                self.add(at, kind, node, length);
                self.hit_controllers_as_they_notice(at);
            }
            15 => {
                let length = self.between(180_000..=LONGEST_FAULT);
                self.end = at + length + 10_000;
                let role = self.pick(&ROLES);
                let kind = self.pick(&[Kill, Pause, Partition, PartitionOneWay]);
                let target = self.target(role);
                self.add(at, kind, target, length);
            }
            16..=30 => self.end = 1000 * self.between(80..=130),
            _ if size == Size::Small => self.end = 1000 * self.between(25..=45),
            _ => self.end = 1000 * self.between(60..=100),
        }
    }

    /// A moment, about a request's deadline, about a leader's Lease, past a node's grace period, or minutes.
    fn length(&mut self) -> u64 {
        match self.between(1..=20) {
            1..=4 => self.up_to(1_000),
            5..=11 => self.between(1_000..=10_000),
            12..=17 => self.between(10_000..=30_000),
            20 if self.end > 2 * LONGEST_FAULT => self.between(90_000..=LONGEST_FAULT),
            _ => self.between(30_000..=90_000),
        }
    }

    fn named(&mut self, role: Role) -> Target {
        let names = Vec::from_iter(self.shape.names(role));
        Target::Named(self.pick(&names).to_owned())
    }

    fn node_or_zone(&mut self) -> Target {
        let zones = Vec::from_iter(self.shape.members.iter().filter_map(|member| member.zone.as_ref()));
        if !zones.is_empty() && self.one_in(4) { Target::Zone(Some(self.pick(&zones).clone())) } else { self.named(Node) }
    }

    fn target(&mut self, role: Role) -> Target {
        match role {
            _ if self.one_in(7) => all(role),
            Store | Scheduler | Controllers if !self.one_in(3) => Target::Chosen(Some(role), Choice::Leader),
            Node => self.node_or_zone(),
            _ => self.named(role),
        }
    }

    /// Adds a fault, moved and cut so that it ends with the run. A kill with a length of 0 does not hold its target down.
    fn add(&mut self, at: u64, kind: Kind, target: Target, length: u64) -> &mut Fault {
        let at = at.min(self.end - 1);
        let lasts = !kind.is_instant() || (kind.can_hold_down() && target.pods().is_none() && length > 0);
        let by = match kind {
            Delay | SlowDisk => Some(Offset(20 * self.up_to(250) as i64)),
            ClockSkew => Some(Offset(self.pick(&[-500, 500]) * self.up_to(1200) as i64)),
            _ => None,
        };
        let percent = (kind == Loss).then(|| Percent(self.pick(&[5, 20, 50])));
        let duration = lasts.then(|| span(length.clamp(1, self.end - at)));
        let index = self.faults.len();
        self.faults.push(Fault { at: span(at), kind, target: Some(target), duration, by, percent, ..Fault::default() });
        &mut self.faults[index]
    }

    /// Adds a fault of one of the seed's kinds.
    fn add_any(&mut self, at: u64, role: Role, target: Target, length: u64) -> Fault {
        let fits = |kind: &Kind| kind.accepts(&target) || (*kind == Delete && role == Node);
        let kind = self.pick(&Vec::from_iter(self.kinds.iter().copied().filter(fits)));
        let length = if kind.can_hold_down() && self.one_in(2) { 0 } else { length };
        let hits_pods = kind == Delete || (kind == Kill && role == Node && self.one_in(4));
        let target = match kind {
            _ if hits_pods => {
                let pick = Some(Pick::Number(self.pick(&[1, 1, 3])));
                Target::Pods(Pods { pick, ..Pods::all(By::Labels(Labels("app".to_owned()))) })
            }
            KillAll | PowerLoss if self.one_in(5) => Target::Chosen(None, Choice::All),
            _ => target,
        };
        let peer = self.pick(neighbours(role));
        let from = ((kind.is_network() || kind == Silence) && self.one_in(2)).then(|| self.target(peer));
        let fault = self.add(at, kind, target, length);
        fault.from = from.filter(|from| *from != fault.target() && fault.target() != all(peer));
        fault.clone()
    }

    /// At most one episode, and short faults of node agents. Many faults of the control plane would keep it down, spoil each other's
    /// timing, and excuse any decision on an old state.
    fn single_episode(&mut self) {
        let turn = self.turns.get(self.rng.random_range(0..3)).copied().unwrap_or(0);
        let at = turn + self.up_to(20);
        self.end = self.end.max(at + 35_000);
        let leader = self.pick(&[Scheduler, Scheduler, Controllers]);
        let client = self.pick(&[Controllers, Controllers, Node]);
        match self.between(1..=12) {
            1..=3 => self.slow_client(at, client),
            4 | 5 => self.late_requests(at, leader),
            6 | 7 => self.failed_failover(at, leader),
            8 => self.stale_server(at),
            9 => self.missed_events(at),
            10 => self.episode(),
            _ => {}
        }
        let kind = self.pick(&[Kill, Pause]);
        while likely_faults(&self.faults) < LEAST_LIKELY_FAULTS {
            // A long fault may keep the nodes down until shortly before the end.
            let at = self.between(0..=self.end);
            let node = self.named(Node);
            let length = self.up_to(8_000);
            self.add(at, kind, node, length);
        }
    }

    fn episode(&mut self) {
        // Requests are under way for only a moment after the user has acted.
        let at = match self.turns.choose(&mut self.rng).copied() {
            Some(turn) if self.one_in(2) => turn + self.up_to(500),
            _ => self.between(0..=self.end - 5_000),
        };
        let role = self.pick(&self.roles.clone());
        let target = self.target(role);
        match (self.between(1..=14), role) {
            (1, _) => self.flapping(at, role, target),
            (2..=4, Node) if self.end > GRACE_PERIOD => self.unreachable_node(at),
            (2 | 4, Apiserver) => self.stale_server(at),
            (3, Apiserver | Scheduler | Controllers) => self.missed_events(at),
            (5 | 6, Scheduler | Controllers | Node) => self.slow_client(at, role),
            (7, Scheduler | Controllers) => self.late_requests(at, role),
            (8, Scheduler | Controllers | Node) => self.failed_failover(at, role),
            _ => self.chain(at, role, target),
        }
    }

    /// A fault, and perhaps others on the same or a connected process: just after its start, during it, or just after its end.
    fn chain(&mut self, mut at: u64, mut role: Role, mut target: Target) {
        for _ in 0..self.pick(&[1, 1, 2, 2, 3]) {
            let length = self.length();
            let length = self.add_any(at, role, target.clone(), length).duration().as_millis() as u64;
            let during = self.between(0..=length);
            at += self.pick(&[0, during, length]) + self.up_to(4_000);
            if !self.one_in(3) {
                role = self.pick(neighbours(role));
                target = self.target(role);
            }
        }
    }

    /// The same short fault several times: a race needs many attempts.
    fn flapping(&mut self, mut at: u64, role: Role, target: Target) {
        let length = 100 * self.up_to(80);
        let first = self.add_any(at, role, target, length);
        for _ in 0..self.between(2..=5) {
            at += length + self.between(500..=6_000);
            if at + length < self.end {
                self.faults.push(Fault { at: span(at), ..first.clone() });
            }
        }
    }

    /// A node is away past its grace period.
    fn unreachable_node(&mut self, at: u64) {
        let length = GRACE_PERIOD + self.between(8_000..=70_000);
        let at = at.min(self.end.saturating_sub(length));
        let kind = self.pick(&[NodeLost, Partition, Pause, PowerLoss, Silence]);
        let node = self.node_or_zone();
        self.add(at, kind, node, length);
        self.hit_controllers_as_they_notice(at);
    }

    /// In half of the cases, the controllers are slow when they notice a lost node, and suffer another fault.
    fn hit_controllers_as_they_notice(&mut self, lost_at: u64) {
        if self.one_in(2) {
            return;
        }
        let leader = Target::Chosen(Some(Controllers), Choice::Leader);
        // The last heartbeat was up to 10 s earlier.
        let earliest = lost_at + GRACE_PERIOD - 10_000;
        self.add(earliest, Delay, leader.clone(), 25_000).by = Some(Offset(self.between(300..=2_000) as i64));
        let at = earliest + self.between(5_000..=20_000);
        let length = self.length();
        if self.one_in(2) {
            self.add(at, Kill, leader, length);
        } else {
            self.add_any(at, Controllers, leader, length);
        }
    }

    /// An API server loses its clients and then the stores. Restarted clients may come back to its old cache.
    fn stale_server(&mut self, at: u64) {
        let at = at.min(self.end.saturating_sub(40_000));
        let server = self.named(Apiserver);
        let down = self.between(1_000..=5_000);
        self.add(at, Kill, server.clone(), down);
        let cut = at + down + self.between(2_000..=5_000);
        let length = self.between(15_000..=30_000);
        self.add(cut, Partition, server, length).from = Some(all(Store));
        let clients = all(self.pick(&[Node, Node, Scheduler, Controllers]));
        let at = cut + self.between(length / 3..=length);
        self.add(at, Kill, clients, 0);
    }

    /// A role's requests take long, so that others overtake them.
    fn slow_client(&mut self, at: u64, role: Role) {
        let length = self.between(10_000..=40_000);
        self.add(at, Delay, all(role), length).by = Some(Offset(self.between(200..=2_000) as i64));
    }

    /// A role's requests to the first API server are lost, and the last one is down when they are repeated there.
    fn failed_failover(&mut self, at: u64, role: Role) {
        let servers = Vec::from_iter(self.shape.names(Apiserver).map(|name| Target::Named(name.to_owned())));
        self.add(at, PartitionOneWay, servers[0].clone(), 20_000).from = Some(all(role));
        let at = at + self.between(4_500..=5_000);
        let down = self.between(4_500..=6_000);
        self.add(at, Kill, servers[servers.len() - 1].clone(), down);
    }

    /// A leader's requests are held up until it has a successor. It is paused, so it cannot cancel them.
    fn late_requests(&mut self, at: u64, role: Role) {
        let at = at.min(self.end.saturating_sub(32_000));
        let leader = Target::Chosen(Some(role), Choice::Leader);
        let length = self.between(17_000..=24_000);
        self.add(at, PartitionOneWay, all(Apiserver), length).from = Some(leader.clone());
        let at = at + self.between(2_000..=4_500);
        self.add(at, Pause, leader, 30_000);
    }

    /// The API servers restart while a client is away, so that it cannot resume its watches.
    fn missed_events(&mut self, at: u64) {
        let role = self.pick(&[Scheduler, Controllers, Node]);
        let client = self.target(role);
        let length = 1000 * (4 + self.up_to(30));
        let kind = self.pick(&[Partition, PartitionOneWay, Pause]);
        self.add(at, kind, client, length);
        let at = at + self.between(length / 2..=length);
        self.add(at, Kill, all(Apiserver), 0);
    }
}

#[cfg(test)]
mod tests {
    use balsa_chaos::experiment::Experiment;
    use balsa_chaos::values::Time;

    use super::*;
    use crate::nemesis::support;

    #[test]
    fn a_seed_gives_a_valid_file_with_its_faults_for_any_shape_and_length() {
        let mut smallest = Shape::with_nodes(1);
        smallest.members.retain(|member| member.name.ends_with('1'));
        smallest.members.iter_mut().for_each(|member| member.zone = None);
        let shapes = [Shape::with_nodes(3), smallest];
        for seed in 0..300 {
            let shape = &shapes[seed as usize % 2];
            let duration = match seed {
                0..6 => Some(Time::Virtual.longest_run()),
                6..50 => Some(Duration::from_secs(10)),
                _ => None,
            };
            let size = if seed % 4 < 2 { Size::Large } else { Size::Small };
            let experiment =
                Experiment::parse_in(Time::Virtual, "", source(seed, shape, size, duration).unwrap().as_bytes()).unwrap();
            assert_eq!(support::check(&experiment, shape), Ok(()), "{seed}");
            assert_eq!((experiment.duration.0, experiment.faults), draw(seed, shape, size, duration));
        }
    }

    #[test]
    fn most_runs_are_short_and_a_tenth_outlast_an_eviction() {
        let runs = Vec::from_iter((0..1000).map(|seed| draw(seed, &Shape::with_nodes(3), Size::of_seed(seed), None)));
        let count = |test: &dyn Fn(&Fault) -> bool| runs.iter().filter(|(_, faults)| faults.iter().any(test)).count();
        assert!(runs.iter().filter(|(duration, _)| duration.as_secs() <= 180).count() > 750);
        assert!(count(&|fault| matches!(fault.kind, NodeLost | PowerLoss) && fault.duration() > span(UNTIL_EVICTION).0) > 100);
        assert!(count(&|fault| fault.duration().as_secs() > 800) > 0);
        assert!(count(&|fault| (1..10).contains(&fault.duration().as_millis())) > 0);
        for kind in KINDS.into_iter().filter(|kind| *kind != HuntLeader) {
            assert!((20..900).contains(&count(&|fault| fault.kind == kind)), "{kind:?}");
        }
    }

    #[test]
    fn a_delay_of_a_paused_process_is_not_counted_on() {
        let shape = Shape::with_nodes(3);
        for (paused, expected) in [(Node, 1), (Scheduler, 2)] {
            let mut planner = Planner { end: 60_000, ..Planner::new(1, &shape) };
            planner.add(0, Pause, all(paused), 25_000);
            planner.add(10_000, Delay, all(Node), 20_000);
            assert_eq!(likely_faults(&planner.faults), expected);
        }
    }

    #[test]
    fn an_hour_has_a_fault_for_each_minute() {
        let (_, faults) = draw(1, &Shape::with_nodes(3), Size::Large, Some(Duration::from_secs(3600)));
        assert!((60..70).contains(&faults.len()));
    }
}
