//! Linearizability of a register with repeated values. The problem is NP-complete, so the search has a limit.
//!
//! It goes through the answers in their order, and keeps every state that the register can be in. An operation takes effect as
//! late as possible: when it returns, or just before another that returns.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};

use serde_json::Value;

use super::{Anomaly, observed};
use crate::application::{Access, Completion};

/// A few seconds' worth.
pub const MAX_STEPS: usize = 30_000_000;
/// What keeping a state costs, in steps. This limits the memory too.
const STEPS_PER_STATE: usize = 10;
/// How many operations are shown before the impossible one.
const SHOWN: usize = 5;

/// What an operation does, with values as numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Effect {
    needs: Option<usize>,
    leaves: usize,
}

#[derive(Clone)]
struct State {
    value: usize,
    /// The operations that have taken effect and have not returned yet. Sorted.
    early: Vec<usize>,
    /// What operations of unknown outcome have done. Sorted.
    used: Vec<Effect>,
}

#[derive(Default)]
struct Search {
    /// The operations that have been called, and will succeed.
    open: BTreeMap<usize, Effect>,
    /// How many operations of unknown outcome have been called. Equal ones can stand in for each other.
    unknown: BTreeMap<Effect, usize>,
}

fn with<T: Ord + Copy>(sorted: &[T], new: T) -> Vec<T> {
    let (lower, higher) = sorted.split_at(sorted.partition_point(|item| *item < new));
    [lower, &[new], higher].concat()
}

fn is_subset(part: &[Effect], whole: &[Effect]) -> bool {
    let mut whole = whole.iter();
    part.iter().all(|effect| whole.any(|other| other == effect))
}

impl Search {
    /// The states after one more operation.
    fn successors(&self, state: &State) -> Vec<State> {
        let fits = |effect: &Effect| effect.needs.is_none_or(|value| value == state.value);
        let mut next = Vec::new();
        for (index, effect) in self.open.iter().filter(|(index, effect)| fits(effect) && !state.early.contains(index)) {
            let after = State { value: effect.leaves, early: with(&state.early, *index), used: state.used.clone() };
            // A read that fits cannot be in the way of anything, so there is no choice to make.
            if effect.needs == Some(effect.leaves) {
                return vec![after];
            }
            next.push(after);
        }
        for (effect, count) in self.unknown.iter().filter(|(effect, _)| fits(effect) && effect.leaves != state.value) {
            if state.used.iter().filter(|used| *used == effect).count() < *count {
                next.push(State { value: effect.leaves, early: state.early.clone(), used: with(&state.used, *effect) });
            }
        }
        next
    }

    /// The states in which an operation has taken effect. `None` if the steps run out.
    fn answer(&mut self, index: usize, mut states: Vec<State>, steps_left: &mut usize) -> Option<Vec<State>> {
        states.sort_by_key(|state| state.used.len());
        let mut queue = VecDeque::from(states);
        let mut seen: HashMap<(usize, Vec<usize>), Vec<Vec<Effect>>> = HashMap::new();
        let mut done = Vec::new();
        while let Some(mut state) = queue.pop_front() {
            let similar = seen.entry((state.value, state.early.clone())).or_default();
            let mut steps = 1 + similar.len();
            // A state that has used fewer operations of unknown outcome can do all that this one can.
            if !similar.iter().any(|used| is_subset(used, &state.used)) {
                similar.push(state.used.clone());
                if state.early.contains(&index) {
                    state.early.retain(|other| *other != index);
                    done.push(state);
                } else {
                    let next = self.successors(&state);
                    let size = STEPS_PER_STATE + state.early.len() + state.used.len();
                    steps += self.open.len() + self.unknown.len() + next.len() * size;
                    queue.extend(next);
                }
            }
            *steps_left = steps_left.saturating_sub(steps);
            if *steps_left == 0 {
                return None;
            }
        }
        self.open.remove(&index);
        Some(done)
    }
}

/// `accesses` are in the order of their calls. If no steps are left afterwards, `None` proves nothing.
pub fn anomaly<'a>(accesses: &[&'a Access], steps_left: &mut usize) -> Option<Anomaly<'a>> {
    let mut numbers = HashMap::new();
    let mut number = |value: &'a Value| {
        let next = numbers.len();
        *numbers.entry(value).or_insert(next)
    };
    // At first the register is empty, or has a value that no client wrote, or one that was read before the first write.
    let written: HashSet<&Value> = accesses.iter().filter(|access| access.is_write()).map(|write| write.result()).collect();
    let first_reads = accesses.iter().take_while(|access| !access.is_write()).map(|read| &read.value);
    let foreign = accesses.iter().filter_map(|access| observed(access)).filter(|value| !written.contains(value));
    let old = first_reads.chain(foreign).chain([&Value::Null]);
    let mut states: Vec<State> = old.map(|value| State { value: number(value), early: Vec::new(), used: Vec::new() }).collect();

    let mut answers: Vec<(usize, &Access)> = accesses.iter().copied().enumerate().filter(|(_, access)| access.is_ok()).collect();
    answers.sort_by_key(|(_, access)| access.returned);
    let mut calls = accesses.iter().enumerate().filter(|(_, access)| access.completion != Completion::Fail).peekable();
    let mut search = Search::default();
    for (answered, last) in answers {
        while let Some((index, access)) = calls.next_if(|(_, access)| access.called <= last.returned) {
            let effect = Effect { needs: observed(access).map(&mut number), leaves: number(access.result()) };
            if access.is_ok() {
                search.open.insert(index, effect);
            } else {
                *search.unknown.entry(effect).or_default() += 1;
            }
        }
        states = search.answer(answered, states, steps_left)?;
        if states.is_empty() {
            let is_shown = |access: &&Access| access.is_ok() && access.called <= last.returned && *access != last;
            let mut shown: Vec<&Access> = accesses.iter().copied().rev().filter(is_shown).take(SHOWN).collect();
            shown.reverse();
            shown.push(last);
            return Some((format!("not linearizable: no order of the earlier operations explains `{}`", last.text()), shown));
        }
    }
    None
}
