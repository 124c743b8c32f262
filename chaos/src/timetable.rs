//! Keeps the faults of a run in their order when one is late, so that a system never gets two at once that were to come apart. Pure.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use balsa_checks::record::Micros;

/// Lateness up to this does not move the later faults: each takes a moment to start and to heal.
const SLACK: Micros = 2_000_000;
/// How long a fault waits for its target. It covers the back-off before a container's fifth restart.
const PATIENCE: Duration = Duration::from_secs(90);
/// The same after one wait was in vain: the run can no longer pass.
const SHORT_PATIENCE: Duration = Duration::from_secs(5);

/// A fault's start or end.
struct Event {
    /// Faults that are planned from this time on come after it.
    planned: Micros,
    actual: Option<Micros>,
    is_start: bool,
}

impl Event {
    /// Whether it happened long enough ago for something that is planned for `at`.
    fn allows(&self, at: Micros, now: Micros) -> bool {
        self.planned > at || self.actual.is_some_and(|actual| now + SLACK >= actual + (at - self.planned))
    }
}

/// The events of one injection.
#[derive(Clone, Copy)]
pub struct Entry {
    pub start: usize,
    pub end: usize,
}

#[derive(Default)]
pub struct Timetable {
    events: RefCell<Vec<Event>>,
    has_waited_in_vain: Cell<bool>,
    keeps_overlaps: bool,
}

impl Timetable {
    pub fn new(keeps_overlaps: bool) -> Self {
        Self { keeps_overlaps, ..Self::default() }
    }

    pub fn enter(&self, at: Micros, duration: Micros) -> Entry {
        let mut events = self.events.borrow_mut();
        let start = events.len();
        // Faults with the same time do not wait for each other.
        events.push(Event { planned: at + 1, actual: None, is_start: true });
        if duration > 0 {
            events.push(Event { planned: at + duration, actual: None, is_start: false });
        }
        Entry { start, end: events.len() - 1 }
    }

    /// Notes the first time at which an event has happened.
    pub fn reach(&self, event: usize, now: Micros) {
        self.events.borrow_mut()[event].actual.get_or_insert(now);
    }

    /// Whether the first fault is on all its targets, or is over.
    pub fn has_begun(&self) -> bool {
        self.events.borrow().first().is_some_and(|start| start.actual.is_some())
    }

    /// Whether a fault that is planned for `at` may start.
    pub fn allows(&self, at: Micros, now: Micros) -> bool {
        self.events.borrow().iter().all(|event| event.allows(at, now))
    }

    /// Whether a fault has to stay, even past its time, so that it overlaps with a late one as planned.
    pub fn prolongs(&self, entry: Entry, now: Micros) -> bool {
        let events = self.events.borrow();
        let end = events[entry.end].planned;
        self.keeps_overlaps && events.iter().any(|event| event.is_start && !event.allows(end, now))
    }

    pub fn patience(&self) -> Duration {
        if self.has_waited_in_vain.get() { SHORT_PATIENCE } else { PATIENCE }
    }

    pub fn note_wait_in_vain(&self) {
        self.has_waited_in_vain.set(true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Micros = 1_000_000;

    #[test]
    fn a_late_fault_moves_those_after_it() {
        let timetable = Timetable::default();
        let allows = |at, now| timetable.allows(at * SECOND, now * SECOND);
        let pause = timetable.enter(SECOND, 10 * SECOND);
        assert!(allows(1, 1) && !allows(5, 20));
        timetable.reach(pause.start, 21 * SECOND);
        assert!(!allows(5, 22) && allows(5, 23) && !allows(11, 99));
        timetable.reach(pause.end, 31 * SECOND);
        assert!(allows(11, 31) && !allows(20, 37) && allows(20, 38));
    }

    #[test]
    fn a_fault_waits_for_its_overlap_with_a_late_one_only_on_request() {
        for keeps_overlaps in [true, false] {
            let timetable = Timetable::new(keeps_overlaps);
            let pause = timetable.enter(2 * SECOND, 40 * SECOND);
            timetable.reach(pause.start, 3 * SECOND);
            let partition = timetable.enter(34 * SECOND, 24 * SECOND);
            timetable.enter(42 * SECOND, 8 * SECOND);
            assert_eq!(timetable.prolongs(pause, 43 * SECOND), keeps_overlaps);
            timetable.reach(partition.start, 44 * SECOND);
            assert_eq!(timetable.prolongs(pause, 49 * SECOND), keeps_overlaps);
            assert!(!timetable.prolongs(pause, 50 * SECOND));
        }
    }
}
