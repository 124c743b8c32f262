//! Did reads and writes work again after the last fault? What was tried and always failed is a violation; what was not tried
//! leaves the verdict open.

use std::collections::{BTreeMap, BTreeSet};

use super::{Access, Ending, Function, History, Rules, undecided, worst};
use crate::record::{Micros, SECOND};
use crate::{Checked, Operation, Problem, counted, seconds};

/// Writes have stopped again if the last so many have failed, over at least this time.
const RELAPSE_ATTEMPTS: usize = 5;
const RELAPSE: Micros = 15 * SECOND;

/// A kind of operation that has to succeed.
#[derive(Clone, Copy)]
struct Need<'a> {
    function: Function,
    /// `None` for any.
    replica: Option<&'a str>,
}

impl Need<'_> {
    fn covers(&self, history: &History, access: &Access) -> bool {
        let is_kind = match self.function {
            Function::Read => access.is_read(),
            Function::Cas => access.function == Function::Cas,
            _ => access.is_write(),
        };
        is_kind && self.replica.is_none_or(|replica| history.replica(access) == replica)
    }

    fn first_success<'h>(&self, history: &'h History, after: Micros) -> Option<&'h Access> {
        let later = &history.accesses[history.accesses.partition_point(|access| access.called <= after)..];
        later.iter().find(|access| access.is_ok() && self.covers(history, access))
    }

    /// Its first success after a time, if that took longer than `within` although it was tried.
    fn late_success<'h>(&self, history: &'h History, after: Micros, within: Micros) -> Option<&'h Access> {
        let deadline = after + within;
        let success = self.first_success(history, after).filter(|first| first.returned > deadline)?;
        // A read may also be late because reads are rare.
        let is_overdue = |access: &Access| {
            let is_late = access.returned > deadline && (!access.is_ok() || access.called <= deadline);
            is_late && access.called <= success.called && self.covers(history, access)
        };
        (self.function == Function::Write || history.accesses.iter().any(is_overdue)).then_some(success)
    }

    /// Whether it has succeeded after a time, and has not stopped again while other checks prolonged the run.
    fn is_met(&self, history: &History, since: Micros) -> bool {
        let latest = history.accesses.iter().rev().filter(|access| self.covers(history, access));
        let failures: Vec<&Access> = latest.take_while(|access| !access.is_ok()).collect();
        let has_relapsed = self.function == Function::Write
            && failures.len() >= RELAPSE_ATTEMPTS
            && failures[0].returned >= failures[failures.len() - 1].called + RELAPSE;
        !has_relapsed && self.first_success(history, since).is_some()
    }

    /// `write on db-0`
    fn name(&self) -> String {
        format!("{}{}", self.function.name(), self.replica.map(|replica| format!(" on {replica}")).unwrap_or_default())
    }

    fn check(&self, history: &History, ending: &Ending) -> Checked {
        let is_read = self.function == Function::Read;
        let since = if is_read { ending.cutoff } else { ending.since };
        if self.is_met(history, since) {
            return Ok(());
        }
        let name = self.name();
        let own: Vec<&Access> = history.accesses.iter().filter(|access| self.covers(history, access)).collect();
        let success = own.iter().copied().rfind(|access| access.is_ok());
        let worked_until = success.map_or(0, |success| success.called);
        let failures: Vec<&Access> = own.into_iter().filter(|access| access.called > worked_until).collect();
        let Some(last) = failures.last().filter(|last| last.returned > since || last.is_open()) else {
            // A client that logs its own operations may have finished its writes.
            if !is_read && worked_until > ending.after_faults() {
                return Ok(());
            }
            return undecided(format!("no {name} succeeded after the last fault, and none was tried at the end"));
        };
        let last = failures.iter().rfind(|failure| !failure.is_open()).unwrap_or(last);
        let error = last.error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
        if success.is_none() && self.replica.is_none() {
            return undecided(format!("no {name} ever succeeded{error}"));
        }
        let when = match worked_until.checked_sub(ending.healed) {
            Some(time) => format!("later than {} after the last fault", seconds(time)),
            None => "after the last fault".to_owned(),
        };
        let span = seconds(last.returned - failures[0].called);
        let reason = match last.is_open() {
            true => format!("no {name} succeeded {when}: the client still waits for an answer"),
            false => format!("no {name} succeeded {when}; {} in {span} failed{error}", counted(failures.len(), "attempt")),
        };
        let mut shown: Vec<&Access> = success.into_iter().chain([failures[0], last]).collect();
        shown.dedup();
        let problem = Problem::violated(reason, shown.into_iter().map(|access| history.operation(access)));
        Err(problem.since(history.in_run(failures[0].returned)))
    }
}

/// Reads come first: a client may stop writing while it cannot read.
fn needs(ending: &Ending, rules: Rules) -> Vec<Need<'_>> {
    let mut needs = Vec::new();
    for (function, replicas) in [(Function::Read, &ending.readers), (Function::Write, &ending.writers)] {
        needs.push(Need { function, replica: None });
        needs.extend(replicas.iter().map(|replica| Need { function, replica: Some(replica) }));
    }
    if rules == (Rules::Register { cas: true }) {
        needs.push(Need { function: Function::Cas, replica: None });
    }
    needs
}

pub fn check(history: &History, rules: Rules) -> Checked {
    let recovered = history.ending.iter().flat_map(|end| needs(end, rules).into_iter().map(|need| need.check(history, end)));
    // Concurrent transactions depend on each other too, which their checker requires.
    let is_later = |read: &Access, written| read.called > written || read.function == Function::Txn;
    let evidence = match history.successes().filter(|access| access.is_write()).map(|write| write.returned).min() {
        None => undecided("no write was acknowledged"),
        Some(written) if history.reads().any(|read| is_later(read, written)) => Ok(()),
        Some(_) => undecided("no read succeeded after an acknowledged write"),
    };
    worst(recovered.chain([evidence]))
}

/// Whether every needed kind of operation has succeeded since [`Ending::since`].
pub fn works(history: &History, rules: Rules) -> bool {
    let is_met = |ending: &Ending| needs(ending, rules).iter().all(|need| need.is_met(history, ending.since));
    history.ending.as_ref().is_some_and(is_met)
}

/// Whether a needed kind of operation was tried since [`Ending::since`], and did not succeed.
pub fn has_failed(history: &History, rules: Rules) -> bool {
    matches!(check(history, rules), Err(Problem::Violated(_)))
}

/// Whether every replica has answered a read since [`Ending::cutoff`].
pub fn has_last_reads(history: &History) -> bool {
    let Some(ending) = &history.ending else { return false };
    let mut replicas = ending.readers.iter().map(|replica| Some(replica.as_str())).chain([None]);
    replicas.all(|replica| Need { function: Function::Read, replica }.first_success(history, ending.cutoff).is_some())
}

/// How long after the last fault a write succeeded.
pub fn first_write(history: &History, healed: Micros) -> Option<Micros> {
    Need { function: Function::Write, replica: None }.first_success(history, healed).map(|write| write.returned - healed)
}

/// A violation if a needed kind of operation was tried in time, but did not succeed within this time after the last fault.
/// While a deleted pod terminates, that time runs again from each success: any of its containers may be the one that serves.
pub fn check_deadline(history: &History, rules: Rules, within: Micros) -> Checked {
    let Some(ending) = &history.ending else { return Ok(()) };
    let limit = seconds(within);
    for need in needs(ending, rules) {
        let name = need.name();
        if let Some(success) = need.late_success(history, ending.healed, within) {
            let took = seconds(success.returned - ending.healed);
            let reason = format!("the first {name} succeeded {took} after the last fault, and the limit is {limit}");
            let healed = Operation::at(history.in_run(ending.healed), "chaos", "the last fault ends");
            return Err(Problem::violated(reason, [healed, history.operation(success)]));
        }
        let is_before_exit = |access: &&Access| (ending.healed..ending.last_exit).contains(&access.called);
        for last in history.successes().filter(is_before_exit).filter(|access| need.covers(history, access)) {
            if let Some(success) = need.late_success(history, last.called, within) {
                let took = seconds(success.returned - last.called);
                let reason = format!("no {name} succeeded for {took} while a deleted pod was replaced, and the limit is {limit}");
                return Err(Problem::violated(reason, [history.operation(last), history.operation(success)]));
            }
        }
    }
    Ok(())
}

/// Whether every replica accepted a write before the run. If not, some are read-only, and a failover may change which.
pub fn all_wrote(history: &History) -> bool {
    let before = || history.successes().take_while(|access| access.called <= history.origin);
    let writers: BTreeSet<&str> = before().filter(|access| access.is_write()).map(|write| history.replica(write)).collect();
    before().all(|access| writers.contains(history.replica(access)))
}

/// Of a log: the replicas that had been read from when the last fault ended. A process without a `node` may have been
/// replaced by another, so it counts only if it was active after `active_since`, or still waits for an answer.
pub fn readers_of_log(history: &History, healed: Micros, active_since: Micros) -> BTreeSet<String> {
    let last: BTreeMap<usize, &Access> = history.accesses.iter().map(|access| (access.client, access)).collect();
    let counts = |read: &&Access| {
        let last = last[&read.client];
        match history.replicas.contains_key(&read.client) {
            true => last.returned > history.origin || last.is_open(),
            false => read.called <= healed && (last.returned > active_since || last.is_open()),
        }
    };
    history.reads().filter(counts).map(|read| history.replica(read).to_owned()).collect()
}
