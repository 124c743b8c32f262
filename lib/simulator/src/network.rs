//! What happens to a packet between two machines: the usual latency, and the rules of faults.

use std::cell::{Cell, RefCell};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use balsa_chance::random_range;

use crate::machine::Machine;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// So many of a hundred packets are lost.
    Loss(u8),
    Delay(Duration),
    /// New connections are refused, as by a firewall.
    Refusal,
}

/// Holds in one direction, until it is dropped.
#[derive(Debug)]
pub struct Rule {
    from: Vec<String>,
    to: Vec<String>,
    effect: Effect,
    hits: AtomicU64,
}

thread_local! {
    static RULES: RefCell<Vec<Weak<Rule>>> = const { RefCell::new(Vec::new()) };
    static LATENCY_MILLIS: Cell<u64> = const { Cell::new(1) };
}

impl Rule {
    /// Between machines, by their names.
    #[must_use]
    pub fn add(from: &[String], to: &[String], effect: Effect) -> Arc<Self> {
        let rule = Arc::new(Self { from: from.to_vec(), to: to.to_vec(), effect, hits: AtomicU64::new(0) });
        RULES.with_borrow_mut(|rules| {
            rules.retain(|old| old.strong_count() > 0);
            rules.push(Arc::downgrade(&rule));
        });
        rule
    }

    fn covers(&self, from: &Machine, to: &Machine) -> bool {
        self.from.contains(&from.name) && self.to.contains(&to.name)
    }

    /// The packets that it has dropped or delayed.
    pub fn hits(&self) -> u64 {
        self.hits.load(Ordering::Relaxed)
    }
}

/// Sets the most that a packet takes without a fault. At first it is 1 ms.
pub fn set_latency(millis: u64) {
    LATENCY_MILLIS.set(millis);
}

/// How long a packet takes that is sent now; `None` if it is lost.
pub fn travel(from: &Machine, to: &Machine) -> Option<Duration> {
    if !from.has_power() || !to.has_power() {
        return None;
    }
    let mut time = Duration::from_millis(random_range(0..=LATENCY_MILLIS.get()));
    let mut is_lost = false;
    RULES.with_borrow(|rules| {
        let rules = rules.iter().filter_map(Weak::upgrade);
        for rule in rules.filter(|rule| rule.covers(from, to)) {
            match rule.effect {
                Effect::Delay(delay) => time += delay,
                Effect::Loss(percent) if random_range(0..100) < percent => is_lost = true,
                Effect::Loss(_) | Effect::Refusal => continue,
            }
            rule.hits.fetch_add(1, Ordering::Relaxed);
        }
    });
    (!is_lost).then_some(time)
}

pub(crate) fn is_refused(from: &Machine, to: &Machine) -> bool {
    let refuses = |rule: Arc<Rule>| rule.effect == Effect::Refusal && rule.covers(from, to);
    RULES.with_borrow(|rules| rules.iter().filter_map(Weak::upgrade).any(refuses))
}
