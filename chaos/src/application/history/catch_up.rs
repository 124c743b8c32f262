//! How long the last reads are repeated. Pure.
//!
//! A sound replica may need time to catch up, so a round of reads that misses something is not final. Nor is one good round: a
//! client may reach another replica each time, and repeating until it finds a good one would pass anything.

use balsa_checks::application::{History, Rules};
use balsa_checks::record::Micros;

/// How many times as many good rounds are needed after a bad one.
const DISTRUST: usize = 4;

pub struct CatchUp {
    rules: Rules,
    pub deadline: Micros,
    /// See [`History::has_hole`].
    deadline_for_holes: Micros,
    rounds: usize,
    /// How many good rounds in a row are still needed.
    rounds_left: usize,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    Stop,
    /// The round was good.
    Confirm,
    /// The round was bad.
    Wait,
}

impl CatchUp {
    /// `rounds` good rounds end it, unless there is a bad one.
    pub fn new(rules: Rules, rounds: usize, deadline: Micros, deadline_for_holes: Micros) -> Self {
        Self { rules, deadline, deadline_for_holes, rounds, rounds_left: rounds }
    }

    pub fn after_round(&mut self, history: &History, now: Micros) -> Next {
        if history.check_ending(self.rules).is_ok() {
            self.rounds_left -= 1;
            return if self.rounds_left == 0 { Next::Stop } else { Next::Confirm };
        }
        self.rounds_left = DISTRUST * self.rounds;
        let is_hopeless = now >= self.deadline_for_holes && history.has_hole(self.rules);
        if now >= self.deadline || is_hopeless { Next::Stop } else { Next::Wait }
    }
}

#[cfg(test)]
mod tests {
    use balsa_checks::application::{Access, Completion, Ending, Function};
    use balsa_checks::record::SECOND;
    use serde_json::json;

    use super::*;

    /// 1 and 2 are added. Returns the second of the last round, with a round each second.
    fn last_round(answer: impl Fn(u64) -> &'static [u8]) -> u64 {
        let history = |second| {
            let operations = [(Function::Add, json!(1)), (Function::Add, json!(2)), (Function::Read, json!(answer(second)))];
            let access = |(at, (function, value))| Access { completion: Completion::Ok, ..Access::new(0, function, value, at) };
            let ending = Some(Ending { cutoff: 2, ..Ending::default() });
            History { accesses: (1..).zip(operations).map(access).collect(), ending, ..History::default() }
        };
        let mut catch_up = CatchUp::new(Rules::Set, 5, 60 * SECOND, 10 * SECOND);
        (1..).find(|second| catch_up.after_round(&history(*second), second * SECOND) == Next::Stop).unwrap()
    }

    #[test]
    fn a_lagging_replica_gets_time_and_a_lucky_round_decides_nothing() {
        assert_eq!(last_round(|_| &[1, 2]), 5);
        assert_eq!(last_round(|second| if second <= 50 { &[1] } else { &[1, 2] }), 70);
        assert_eq!(last_round(|second| if second % 3 == 1 { &[] } else { &[1, 2] }), 61);
        assert_eq!(last_round(|_| &[2]), 10);
    }
}
