//! What the parts of a run share: its replicas, its event log and its violations. A run has one thread.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::{Display, Write as _};
use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::time::Duration;

use balsa_simulator::{Machine, Process};
use balsa_store::Config;
use balsa_store::replica::Replica;
use balsa_store::simulated::{Device, Timing};
use serde::{Deserialize, Serialize};
use tonic::transport::Channel;

use crate::truth::Truth;

/// The most replicas that a run ever has.
pub const MOST_REPLICAS: usize = 12;

/// A replica that is up.
#[derive(Clone)]
pub struct Running {
    pub process: Arc<Process>,
    pub replica: Arc<Replica>,
}

/// What there is of a replica, also while it is down.
pub struct Place {
    /// Its member id; 0 if it never starts.
    pub id: u64,
    pub config: Config,
    pub machine: Arc<Machine>,
    pub disk: Device,
    pub running: Option<Running>,
    /// The clients' connection to it.
    pub channel: Option<Channel>,
    /// Its removal was asked for.
    pub leaving: bool,
    /// It was removed, or its disk is lost. Only a mistake starts it again.
    pub gone: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// A client got a wrong answer, or replicas disagree.
    Promise,
    /// The store panics, does not start, or does not come to rest.
    Halt,
    /// Nothing is known to be wrong: the search for an order of all calls took too long.
    Undecided,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Violation {
    pub kind: Kind,
    pub text: String,
}

#[derive(Default)]
pub struct World {
    pub log: String,
    pub violations: Vec<Violation>,
    pub places: Vec<Place>,
    /// Syncs that hang, thousandths.
    pub hanging_syncs: u64,
    /// No stream of log entries can be opened; heartbeats and votes pass.
    pub replication_blocked: bool,
    /// The replicas that granted a vote lately.
    pub granted: BTreeSet<usize>,
    pub truth: Truth,
}

thread_local! {
    /// Never dropped: after the run, a replica's destructors would look at the real disk.
    static WORLD: RefCell<ManuallyDrop<World>> = RefCell::default();
}

pub fn with<R>(work: impl FnOnce(&mut World) -> R) -> R {
    WORLD.with_borrow_mut(|world| work(world))
}

/// The name of a replica and of its machine.
pub fn name(number: usize) -> String {
    format!("store{}", number + 1)
}

/// Milliseconds since the run began.
pub fn now() -> u64 {
    balsa_simulator::elapsed().as_millis() as u64
}

/// A number below `limit`, 0 when there is none.
pub fn below(limit: u64) -> u64 {
    balsa_chance::random_range(0..limit.max(1))
}

/// True in so many of a thousand calls.
pub fn chance(thousandths: u64) -> bool {
    below(1_000) < thousandths
}

/// A time between two.
pub fn millis(least: u64, most: u64) -> Duration {
    Duration::from_millis(balsa_chance::random_range(least..=most))
}

/// Notes an event.
pub fn note(text: impl Display) {
    with(|world| writeln!(world.log, "{:6} {text}", now())).unwrap();
}

/// Notes that a promise was broken.
pub fn violation(text: String) {
    wrong(Kind::Promise, text);
}

/// Notes that the store cannot go on.
pub fn halt(text: String) {
    wrong(Kind::Halt, text);
}

pub fn wrong(kind: Kind, text: String) {
    note(format_args!("VIOLATION ({kind:?}) {text}"));
    with(|world| world.violations.push(Violation { kind, text }));
}

/// Whether a replica granted a vote since the last time this was asked.
pub fn take_granted(number: usize) -> bool {
    with(|world| world.granted.remove(&number))
}

/// Makes a disk slow, or as usual again with 0.
pub fn set_slow_disk(number: usize, millis: u64) {
    let longest_millis = millis.max(Timing::default().longest_millis);
    with(|world| world.places[number].disk.set_timing(Timing { longest_millis, hanging_syncs: world.hanging_syncs }));
}

/// A replica, if it is up.
pub fn running(number: usize) -> Option<Running> {
    with(|world| world.places.get(number)?.running.clone())
}
