//! Follows the operator's requests during one run, and decides where the fault hits. Pure.

use std::collections::BTreeSet;

use balsa_checks::record::{Micros, SECOND};
use balsa_process::api_fault::{LOST, Request, Stage};

use super::ignore::Ignored;
use super::names::Names;
use super::plan::{Counter, Trial};
use super::record::{Change, Hit, Record};
use crate::fault::Kind;

/// The status for a write that names no resourceVersion. A 409 would tell a create that its object exists.
const REFUSED: u16 = 500;
/// A run ends at this many writes, so that a loop cannot fill the machine.
pub const MAX_WRITES: usize = 2000;
/// Stands among the kinds of request for the write that takes a Lease.
const LEADS: &str = "write leases";
/// A starting operator has opened its watches if it opens no further one for this long.
const OPENING: Micros = 3 * SECOND;
/// The same while it waits for a Lease, which usually lasts 15 s.
const OPENING_WITHOUT_LEASE: Micros = 20 * SECOND;
/// Between an operator's last watch and its workers' start.
const CACHE_SYNC: Micros = 300_000;

/// What becomes of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    Pass,
    Refuse(u16),
    HoldUntil(Micros),
    /// The operator is killed before it gets the answer.
    Kill,
}

/// The fault of a run.
#[derive(Clone, Copy)]
pub struct Aim<'a> {
    pub trial: &'a Trial,
    pub names: &'a Names,
    pub lag: Micros,
}

/// What clean runs show about an operator's timing.
#[derive(Debug, Clone, Default)]
pub struct Habits {
    /// The lists and watches with which it starts, such as `watch pods`.
    pub opening: BTreeSet<String>,
    /// The longest time before a request while no step ran: the period of a poller, or the delay of a requeue.
    pub pause: Micros,
    /// The Leases that it has written, as `namespace/name`.
    pub leases: BTreeSet<String>,
}

pub struct Trace<'a> {
    ignored: &'a Ignored,
    aim: Option<Aim<'a>>,
    counter: Counter,
    /// Without what only the end of the run shows.
    pub record: Record,
    pub habits: Habits,
    has_steps_begun: bool,
    /// The kinds of request since the operator's last start, and when the last new one came.
    opened: BTreeSet<String>,
    last_opened: Option<Micros>,
    awaits_lease: bool,
    /// Without watches and Leases.
    pub last_request: Micros,
    /// Set while no step runs.
    idle_since: Option<Micros>,
}

impl<'a> Trace<'a> {
    pub fn new(ignored: &'a Ignored, aim: Option<Aim<'a>>) -> Self {
        Self {
            ignored,
            aim,
            counter: Counter::default(),
            record: Record::default(),
            habits: Habits::default(),
            has_steps_begun: false,
            opened: BTreeSet::new(),
            last_opened: None,
            awaits_lease: false,
            last_request: 0,
            idle_since: None,
        }
    }

    pub fn step_begins(&mut self, now: Micros) {
        if !self.has_steps_begun {
            self.has_steps_begun = true;
            self.record.steps_began = now;
            self.habits.opening = self.opened.clone();
        }
        self.idle_since = None;
    }

    pub fn step_ends(&mut self, now: Micros) {
        self.record.steps_ended = now;
        self.idle_since = Some(now);
    }

    /// The operator has been killed, and has to open its watches again.
    pub fn restarts(&mut self) {
        self.opened.clear();
        self.last_opened = None;
        self.awaits_lease = false;
    }

    /// Whether the operator works since its last start. `known` are the habits of earlier runs.
    pub fn has_started(&self, known: &Habits, now: Micros) -> bool {
        let Some(last_opened) = self.last_opened else { return false };
        let needed = if self.awaits_lease && !self.opened.contains(LEADS) {
            OPENING_WITHOUT_LEASE
        } else if !known.opening.is_empty() && known.opening.is_subset(&self.opened) {
            CACHE_SYNC
        } else {
            OPENING
        };
        now - last_opened >= needed
    }

    pub fn is_flooded(&self) -> bool {
        self.record.start_writes.len() + self.record.writes.len() >= MAX_WRITES
    }

    pub fn decide(&mut self, request: &Request, stage: Stage, now: Micros) -> Decision {
        match stage {
            Stage::Received => self.note_request(request, now),
            Stage::Events => return self.hold_events(request, now),
            Stage::Writing | Stage::Succeeded => return self.decide_writes(request, stage, now),
            Stage::Idle => {}
        }
        Decision::Pass
    }

    fn open(&mut self, kind: String, now: Micros) {
        if self.opened.insert(kind) {
            self.last_opened = Some(now);
        }
    }

    fn note_request(&mut self, Request { verb, resource, .. }: &Request, now: Micros) {
        if resource.is_empty() {
            // Discovery.
            return;
        }
        self.last_opened.get_or_insert(now);
        if resource == "leases" {
            self.awaits_lease |= verb == "get";
            return;
        }
        if verb == "list" || verb == "watch" {
            self.open(format!("{verb} {resource}"), now);
        }
        if verb == "watch" {
            self.record.watched.insert(resource.clone());
            return;
        }
        if let Some(since) = self.idle_since {
            self.habits.pause = self.habits.pause.max(now - since.max(self.last_request));
        }
        self.last_request = now;
    }

    fn hold_events(&mut self, request: &Request, now: Micros) -> Decision {
        let lag = self.aim.filter(|aim| aim.trial.fault == Kind::StaleWatch).zip(self.record.hit.as_mut());
        match lag {
            Some((aim, hit)) if hit.change.object.resource.plural == request.resource && now < hit.change.at + aim.lag => {
                hit.has_effect = true;
                Decision::HoldUntil(hit.change.at + aim.lag)
            }
            _ => Decision::Pass,
        }
    }

    fn decide_writes(&mut self, request: &Request, stage: Stage, now: Micros) -> Decision {
        let mut decision = Decision::Pass;
        for write in &request.writes {
            let change = Change::new(now, &request.subresource, write);
            if write.resource == "leases" && stage == Stage::Succeeded {
                self.habits.leases.insert(balsa_keys::place(&write.namespace, &write.name));
                self.open(LEADS.to_owned(), now);
            }
            if self.ignored.has_write(&change) {
                continue;
            }
            if self.has_steps_begun && self.record.hit.is_none() {
                decision = self.inject(&change, stage, write.is_conditional).unwrap_or(decision);
            }
            if stage == Stage::Succeeded {
                self.add(change);
            }
        }
        decision
    }

    fn add(&mut self, change: Change) {
        if !self.has_steps_begun {
            return self.record.start_writes.push(change);
        }
        if let Some(aim) = self.aim {
            self.counter.add(&change, aim.names);
        }
        self.record.writes.push(change);
    }

    /// Starts the fault if this is its write and its stage.
    fn inject(&mut self, change: &Change, stage: Stage, is_conditional: bool) -> Option<Decision> {
        let aim = self.aim.filter(|aim| self.counter.peek(change, aim.names) == aim.trial.write)?;
        let mut hit = Hit { change: change.clone(), code: None, ended: Some(change.at), has_effect: true };
        let decision = match (aim.trial.fault, stage) {
            (Kind::ApiError, Stage::Writing) => {
                let code = if is_conditional { 409 } else { REFUSED };
                hit.code = Some(code);
                Decision::Refuse(code)
            }
            // The write's event may be sent before its answer.
            (Kind::StaleWatch, Stage::Writing) => {
                hit.ended = Some(change.at + aim.lag);
                hit.has_effect = false;
                Decision::Pass
            }
            (Kind::LostAnswer, Stage::Succeeded) => Decision::Refuse(LOST),
            (Kind::KillAfterWrite, Stage::Succeeded) => {
                hit.ended = None;
                Decision::Kill
            }
            _ => return None,
        };
        self.record.hit = Some(hit);
        Some(decision)
    }
}
