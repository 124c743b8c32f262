//! Chooses the operations that clients are sent. Pure: each client brings its own seeded random numbers.

use std::collections::HashMap;

use balsa_checks::application::{Access, Function, Rules};
use balsa_checks::record::Micros;
use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use serde_json::{Value, json};

/// How many keys transactions use at a time. Few keys make many conflicts.
const ACTIVE_KEYS: usize = 4;
/// The same for registers. A stale read shows only where a key changes often.
const ACTIVE_REGISTERS: usize = 2;
/// After so many writes a key is replaced, so that answers stay short, and so that no later write can hide the loss of its value.
const WRITES_PER_KEY: usize = 32;
/// The share of the writes to several registers that delete theirs. It is then left alone, so that a value which returns is seen.
const SHARE_OF_DELETIONS: f64 = 0.05;
/// More than a history of the greatest length uses.
pub const KEYS_PER_RUN: i64 = 20_000;
const MAX_STEPS: usize = 4;
const KEYS_PER_LAST_READ: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    pub function: Function,
    /// Of one of several registers.
    pub key: Option<i64>,
    pub value: Value,
}

pub struct Generator {
    rules: Rules,
    /// The highest value so far. New ones differ from those of earlier runs too.
    highest: i64,
    /// The length of the longest answer.
    size: usize,
    /// Whether there are several registers.
    has_keys: bool,
    /// By key: a register's value as it was last seen, and the one before that.
    seen: HashMap<Option<i64>, [Value; 2]>,
    keys: std::ops::Range<i64>,
    /// Each with the number of its writes.
    active: Vec<(i64, usize)>,
}

impl Request {
    fn new(function: Function, value: Value) -> Self {
        Self { function, key: None, value }
    }

    pub fn read(key: Option<i64>) -> Self {
        Self { function: Function::Read, key, value: Value::Null }
    }

    pub fn line(&self) -> String {
        let mut fields = json!({"f": self.function.name()});
        if let Some(key) = self.key {
            fields["key"] = key.into();
        }
        if self.function != Function::Read {
            fields["value"] = self.value.clone();
        }
        fields.to_string()
    }

    /// As it is called now.
    pub fn access(&self, client: usize, now: Micros) -> Access {
        Access { key: self.key.into(), ..Access::new(client, self.function, self.value.clone(), now) }
    }
}

impl Generator {
    pub fn new(rules: Rules, has_keys: bool, first_key: i64) -> Self {
        let keys = first_key..first_key + if has_keys { ACTIVE_REGISTERS } else { ACTIVE_KEYS } as i64;
        let active = keys.clone().map(|key| (key, 0)).collect();
        Self { rules, has_keys, highest: 0, size: 0, seen: HashMap::new(), keys, active }
    }

    /// Takes note of an operation that succeeded.
    pub fn learn(&mut self, access: &Access) {
        if access.function == Function::Read {
            let numbers = access.elements().iter().chain([&access.value]).filter_map(Value::as_i64);
            self.highest = self.highest.max(numbers.max().unwrap_or(0).min(i64::MAX / 2));
            self.size = self.size.max(access.elements().len());
        }
        if access.result().is_number() && matches!(self.rules, Rules::Register { .. }) {
            let [current, previous] = self.seen.entry(access.key.as_i64()).or_default();
            if access.result() != current {
                *previous = std::mem::replace(current, access.result().clone());
            }
        }
    }

    fn new_value(&mut self) -> Value {
        self.highest += 1;
        self.highest.into()
    }

    fn replace_key(&mut self, place: usize) {
        self.active[place] = (self.keys.end, 0);
        self.keys.end += 1;
    }

    /// The key for one more write.
    fn key_to_write(&mut self, place: usize) -> i64 {
        let (key, writes) = self.active[place];
        self.active[place] = (key, writes + 1);
        if writes + 1 == WRITES_PER_KEY {
            self.replace_key(place);
        }
        key
    }

    fn register_to_write(&mut self, place: usize) -> Option<i64> {
        self.has_keys.then(|| self.key_to_write(place))
    }

    /// Leaves the register of the first writes as it is, so that there is old data from the start.
    pub fn keep_first_register(&mut self) {
        if self.has_keys {
            self.replace_key(0);
        }
    }

    /// A write of `null` to one of several registers.
    fn delete_at(&mut self, place: usize) -> Request {
        let (key, _) = self.active[place];
        self.replace_key(place);
        Request { function: Function::Write, key: Some(key), value: Value::Null }
    }

    /// Writes a register and deletes it, so that there is a deletion from the start. Empty without several registers.
    pub fn first_deletion(&mut self) -> Vec<Request> {
        if !self.has_keys {
            return Vec::new();
        }
        vec![self.write_at(0), self.delete_at(0)]
    }

    fn append(&mut self, place: usize) -> Value {
        json!(["append", self.key_to_write(place), self.new_value()])
    }

    /// Of several registers, it reads the first.
    fn read_keys(&self, mut keys: impl Iterator<Item = i64>) -> Request {
        match self.rules {
            Rules::ListAppend(_) => Request::new(Function::Txn, keys.map(|key| json!(["r", key, null])).collect()),
            _ => Request::read(keys.next().filter(|_| self.has_keys)),
        }
    }

    pub fn read(&self) -> Request {
        self.read_keys(self.active.iter().map(|(key, _)| *key))
    }

    /// Of several registers, it reads an earlier one now and then.
    pub fn any_read(&self, rng: &mut Xoshiro256PlusPlus) -> Request {
        if !self.has_keys {
            return self.read();
        }
        if rng.random_bool(0.2) {
            return Request::read(Some(rng.random_range(self.keys.clone())));
        }
        Request::read(Some(self.active[rng.random_range(0..ACTIVE_REGISTERS)].0))
    }

    /// How many times as long as the others a client pauses that only reads. The answers of a set or a list grow.
    pub fn reader_pauses(&self) -> u32 {
        u32::try_from(self.size / 10).unwrap_or(u32::MAX).max(4)
    }

    /// Together they read everything that was written.
    pub fn last_reads(&self) -> Vec<Request> {
        let count = if self.has_keys { 1 } else { KEYS_PER_LAST_READ };
        self.keys.clone().step_by(count).map(|start| self.read_keys((start..self.keys.end).take(count))).collect()
    }

    pub fn write(&mut self) -> Request {
        self.write_at(0)
    }

    fn write_at(&mut self, place: usize) -> Request {
        match self.rules {
            Rules::Register { .. } => {
                Request { function: Function::Write, key: self.register_to_write(place), value: self.new_value() }
            }
            Rules::Set => Request::new(Function::Add, self.new_value()),
            Rules::List => Request::new(Function::Append, self.new_value()),
            Rules::ListAppend(_) => Request::new(Function::Txn, json!([self.append(place)])),
        }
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
        Request::new(Function::Txn, steps.into_iter().filter_map(|read| read.or_else(|| appends.next())).collect())
    }

    pub fn choose(&mut self, rng: &mut Xoshiro256PlusPlus) -> Request {
        // The answers of a set or a list grow, so it is read ever more rarely.
        let share_of_reads = match self.rules {
            Rules::ListAppend(_) => return self.transaction(rng),
            Rules::Register { cas: false } if !self.has_keys => 0.7,
            Rules::Register { .. } => 0.5,
            Rules::Set => 20.0 / self.size.max(200) as f64,
            Rules::List => 100.0 / self.size.max(200) as f64,
        };
        if rng.random_bool(share_of_reads) {
            return self.any_read(rng);
        }
        let place = if self.has_keys { rng.random_range(0..ACTIVE_REGISTERS) } else { 0 };
        if self.has_keys && rng.random_bool(SHARE_OF_DELETIONS) {
            return self.delete_at(place);
        }
        if self.rules != (Rules::Register { cas: true }) || rng.random_bool(0.3) {
            return self.write_at(place);
        }
        let key = self.register_to_write(place);
        let [current, previous] = self.seen.get(&key).cloned().unwrap_or_default();
        if current.is_null() {
            return Request { function: Function::Write, key, value: self.new_value() };
        }
        // A swap of an outdated value has to fail.
        let old = if rng.random_bool(0.2) && !previous.is_null() { previous } else { current };
        Request { function: Function::Cas, key, value: json!([old, self.new_value()]) }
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
            let run = |seed| requests(&mut Generator::new(rules, false, 0), seed);
            assert_eq!(run(1), run(1));
            assert_ne!(run(1), run(2));
        }
    }

    #[test]
    fn the_last_reads_cover_every_key() {
        let keys = |requests: Vec<Request>| -> BTreeSet<i64> {
            requests.iter().flat_map(|request| request.value.as_array().unwrap()).map(|step| step[1].as_i64().unwrap()).collect()
        };
        let mut generator = Generator::new(Rules::ListAppend(Isolation::Serializable), false, 100);
        let used = keys(requests(&mut generator, 1));
        assert!(used.len() > KEYS_PER_LAST_READ && used.is_subset(&keys(generator.last_reads())));
    }

    #[test]
    fn registers_are_replaced_and_read_at_the_end() {
        let mut generator = Generator::new(Rules::Register { cas: false }, true, 100);
        let first = generator.write();
        assert_eq!(first.line(), r#"{"f":"write","key":100,"value":1}"#);
        generator.keep_first_register();
        let writes = requests(&mut generator, 1).into_iter().filter(|request| request.function == Function::Write);
        let mut written = BTreeSet::from_iter(writes.map(|request| request.key));
        assert!(written.len() > 20 && written.insert(first.key));
        assert!(written.is_subset(&generator.last_reads().iter().map(|request| request.key).collect()));
    }

    #[test]
    fn only_one_of_several_registers_is_deleted_and_never_written_again() {
        let mut single = Generator::new(Rules::Register { cas: false }, false, 0);
        assert!(single.first_deletion().is_empty());
        assert!(requests(&mut single, 1).iter().all(|request| request.function == Function::Read || !request.value.is_null()));

        let mut generator = Generator::new(Rules::Register { cas: true }, true, 100);
        let mut all = generator.first_deletion();
        assert_eq!(all[1].line(), r#"{"f":"write","key":100,"value":null}"#);
        all.extend(requests(&mut generator, 1));
        let mut deleted = BTreeSet::new();
        for write in all.iter().filter(|request| request.function != Function::Read) {
            assert!(!deleted.contains(&write.key), "{write:?}");
            if write.value.is_null() {
                deleted.insert(write.key);
            }
        }
        assert!(deleted.len() > 20);
    }
}
