//! Chooses the operations that clients are sent. Pure: each client brings its own seeded random numbers.

use balsa_checks::application::{Access, Function, Rules};
use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use serde_json::{Value, json};

/// How many keys transactions use at a time. Few keys make many conflicts.
const ACTIVE_KEYS: usize = 4;
/// After so many appends a key is replaced, so that answers stay short.
const APPENDS_PER_KEY: usize = 32;
/// More than a history of the greatest length uses.
pub const KEYS_PER_RUN: i64 = 20_000;
const MAX_STEPS: usize = 4;
const KEYS_PER_LAST_READ: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    pub function: Function,
    pub value: Value,
}

pub struct Generator {
    rules: Rules,
    /// The highest value so far. New ones differ from those of earlier runs too.
    highest: i64,
    /// The length of the longest answer.
    size: usize,
    /// The register's value as it was last seen, and the one before that.
    current: Value,
    previous: Value,
    keys: std::ops::Range<i64>,
    /// Each with the number of its appends.
    active: Vec<(i64, usize)>,
}

impl Request {
    pub fn line(&self) -> String {
        match self.function {
            Function::Read => json!({"f": "read"}).to_string(),
            function => json!({"f": function.name(), "value": self.value}).to_string(),
        }
    }
}

impl Generator {
    pub fn new(rules: Rules, first_key: i64) -> Self {
        let keys = first_key..first_key + ACTIVE_KEYS as i64;
        let active = keys.clone().map(|key| (key, 0)).collect();
        Self { rules, highest: 0, size: 0, current: Value::Null, previous: Value::Null, keys, active }
    }

    /// Takes note of an operation that succeeded.
    pub fn learn(&mut self, access: &Access) {
        if access.function == Function::Read {
            let numbers = access.elements().iter().chain([&access.value]).filter_map(Value::as_i64);
            self.highest = self.highest.max(numbers.max().unwrap_or(0).min(i64::MAX / 2));
            self.size = self.size.max(access.elements().len());
        }
        if access.result().is_number() && *access.result() != self.current {
            self.previous = std::mem::replace(&mut self.current, access.result().clone());
        }
    }

    fn new_value(&mut self) -> Value {
        self.highest += 1;
        self.highest.into()
    }

    fn append(&mut self, place: usize) -> Value {
        let (key, appends) = self.active[place];
        self.active[place] = (key, appends + 1);
        if appends + 1 == APPENDS_PER_KEY {
            self.active[place] = (self.keys.end, 0);
            self.keys.end += 1;
        }
        json!(["append", key, self.new_value()])
    }

    fn read_keys(&self, keys: impl Iterator<Item = i64>) -> Request {
        match self.rules {
            Rules::ListAppend(_) => Request { function: Function::Txn, value: keys.map(|key| json!(["r", key, null])).collect() },
            _ => Request { function: Function::Read, value: Value::Null },
        }
    }

    pub fn read(&self) -> Request {
        self.read_keys(self.active.iter().map(|(key, _)| *key))
    }

    /// Together they read everything that was written.
    pub fn last_reads(&self) -> Vec<Request> {
        let starts = self.keys.clone().step_by(KEYS_PER_LAST_READ);
        starts.map(|start| self.read_keys((start..self.keys.end).take(KEYS_PER_LAST_READ))).collect()
    }

    pub fn write(&mut self) -> Request {
        let function = match self.rules {
            Rules::Register { .. } => Function::Write,
            Rules::Set => Function::Add,
            Rules::List => Function::Append,
            Rules::ListAppend(_) => return Request { function: Function::Txn, value: json!([self.append(0)]) },
        };
        Request { function, value: self.new_value() }
    }

    /// Its appends are in the order of their keys. Otherwise a database with locks would spend the run detecting deadlocks.
    fn transaction(&mut self, rng: &mut Xoshiro256PlusPlus) -> Request {
        let mut steps = Vec::new();
        let mut appends = Vec::new();
        for _ in 0..rng.random_range(1..=MAX_STEPS) {
            let place = rng.random_range(0..ACTIVE_KEYS);
            if rng.random_bool(0.5) {
                steps.push(Some(json!(["r", self.active[place].0, null])));
            } else {
                steps.push(None);
                appends.push(self.append(place));
            }
        }
        appends.sort_by_key(|append| append[1].as_i64());
        let mut appends = appends.into_iter();
        Request { function: Function::Txn, value: steps.into_iter().filter_map(|read| read.or_else(|| appends.next())).collect() }
    }

    pub fn choose(&mut self, rng: &mut Xoshiro256PlusPlus) -> Request {
        // The answers of a set or a list grow, so it is read ever more rarely.
        let share_of_reads = match self.rules {
            Rules::ListAppend(_) => return self.transaction(rng),
            Rules::Register { .. } => 0.5,
            Rules::Set => 20.0 / self.size.max(200) as f64,
            Rules::List => 100.0 / self.size.max(200) as f64,
        };
        if rng.random_bool(share_of_reads) {
            return self.read();
        }
        if self.rules != (Rules::Register { cas: true }) || rng.random_bool(0.3) {
            return self.write();
        }
        // A swap of an outdated value has to fail.
        let old = if rng.random_bool(0.2) && !self.previous.is_null() { self.previous.clone() } else { self.current.clone() };
        Request { function: Function::Cas, value: json!([old, self.new_value()]) }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use balsa_checks::application::Isolation;
    use rand::SeedableRng as _;

    use super::*;

    fn requests(generator: &mut Generator, seed: u64) -> Vec<Request> {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        (0..2000).map(|_| generator.choose(&mut rng)).collect()
    }

    #[test]
    fn the_seed_decides_the_operations() {
        for rules in [Rules::Set, Rules::List, Rules::Register { cas: true }, Rules::ListAppend(Isolation::Serializable)] {
            let run = |seed| requests(&mut Generator::new(rules, 0), seed);
            assert_eq!(run(1), run(1));
            assert_ne!(run(1), run(2));
        }
    }

    #[test]
    fn the_last_reads_cover_every_key() {
        let keys = |requests: Vec<Request>| -> BTreeSet<i64> {
            requests.iter().flat_map(|request| request.value.as_array().unwrap()).map(|step| step[1].as_i64().unwrap()).collect()
        };
        let mut generator = Generator::new(Rules::ListAppend(Isolation::Serializable), 100);
        let used = keys(requests(&mut generator, 1));
        assert!(used.len() > KEYS_PER_LAST_READ && used.is_subset(&keys(generator.last_reads())));
    }
}
