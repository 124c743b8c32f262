//! A database in memory: a sorted map for each column family, and the means to undo the writes that are not durable yet.

use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;

use balsa_chance::random_range;
use parking_lot::Mutex;

use super::wal::{self, Bytes, Op};

/// The most column families, with the default one.
const FAMILIES: usize = 8;
/// After so many bytes a database flushes by itself, as RocksDB does with a full memtable.
pub const BUFFER: usize = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    Kill,
    PowerLoss,
}

/// Clones are the same database. Either all of its writes are logged, or none.
#[derive(Clone, Default)]
pub struct Database(Arc<Mutex<Content>>);

#[derive(Default)]
struct Content {
    families: [BTreeMap<Bytes, Bytes>; FAMILIES],
    /// The bytes of each family's values.
    sizes: [usize; FAMILIES],
    /// For each write that is not durable, what it has replaced.
    undo: Vec<Vec<Replaced>>,
    buffered: usize,
    /// The records of these writes, if they are logged.
    unsynced: Vec<u8>,
}

struct Replaced {
    family: usize,
    key: Bytes,
    value: Option<Bytes>,
}

impl Content {
    fn set(&mut self, family: usize, key: Bytes, value: Option<Bytes>) -> Replaced {
        let size = |value: &Option<Bytes>| value.as_ref().map_or(0, |value| value.len());
        self.sizes[family] += size(&value);
        self.buffered += key.len() + size(&value);
        let value = match value {
            Some(value) => self.families[family].insert(key.clone(), value),
            None => self.families[family].remove(&key),
        };
        self.sizes[family] -= size(&value);
        Replaced { family, key, value }
    }

    fn apply(&mut self, ops: Vec<Op>) {
        let mut replaced = Vec::with_capacity(ops.len());
        for op in ops {
            match op {
                Op::Put(family, key, value) => replaced.push(self.set(family, key, Some(value))),
                Op::Delete(family, key) => replaced.push(self.set(family, key, None)),
                Op::DeleteRange(family, from, to) => {
                    while let Some((key, _)) = self.first(family, Included(&from)).filter(|(key, _)| *key < to) {
                        replaced.push(self.set(family, key, None));
                    }
                }
            }
        }
        self.undo.push(replaced);
    }

    fn first(&self, family: usize, from: Bound<&[u8]>) -> Option<(Bytes, Bytes)> {
        self.families[family].range::<[u8], _>((from, Unbounded)).next().map(|(key, value)| (key.clone(), value.clone()))
    }

    /// Undoes the writes that are not durable, except the first `kept`.
    fn roll_back(&mut self, kept: usize) {
        for Replaced { family, key, value } in self.undo.split_off(kept).into_iter().flatten().rev() {
            self.set(family, key, value);
        }
    }

    fn make_durable(&mut self) {
        self.undo.clear();
        self.unsynced.clear();
        self.buffered = 0;
    }
}

impl Database {
    pub fn get(&self, family: usize, key: &[u8]) -> Option<Bytes> {
        self.0.lock().families[family].get(key).cloned()
    }

    /// Over the keys below `upper`. Unlike RocksDB's iterator, it sees later writes.
    pub fn cursor(&self, family: usize, upper: Option<Vec<u8>>) -> Cursor<'_> {
        Cursor { database: self, family, upper, entry: None }
    }

    /// The number of keys, and the bytes of their values.
    pub fn size(&self, family: usize) -> (usize, usize) {
        let content = self.0.lock();
        (content.families[family].len(), content.sizes[family])
    }

    /// One atomic write.
    pub fn write(&self, ops: Vec<Op>, is_logged: bool) {
        let mut content = self.0.lock();
        if content.buffered >= BUFFER {
            content.make_durable();
        }
        if is_logged {
            content.unsynced.extend(wal::record(&ops));
        }
        content.apply(ops);
    }

    /// A flush, or the end of a sync.
    pub fn make_durable(&self) {
        self.0.lock().make_durable();
    }

    /// What a crash leaves. Later writes to `self` do not reach it.
    pub fn after(&self, crash: Crash) -> Self {
        let mut content = std::mem::take(&mut *self.0.lock());
        if content.unsynced.is_empty() {
            // RocksDB may flush at any time.
            content.roll_back(random_range(0..=content.undo.len()));
            content.make_durable();
        } else if crash == Crash::PowerLoss {
            content.roll_back(0);
            let left = wal::torn(std::mem::take(&mut content.unsynced), |limit| random_range(0..limit));
            content.apply(wal::replay(&left));
            content.make_durable();
        }
        Self(Arc::new(Mutex::new(content)))
    }

    /// All content as one write.
    pub fn content(&self) -> Vec<Op> {
        let mut ops = Vec::new();
        for (family, entries) in self.0.lock().families.iter().enumerate() {
            ops.extend(entries.iter().map(|(key, value)| Op::Put(family, key.clone(), value.clone())));
        }
        ops
    }

    pub fn of(content: Vec<Op>) -> Self {
        let database = Self::default();
        database.write(content, false);
        database
    }
}

pub struct Cursor<'a> {
    database: &'a Database,
    family: usize,
    upper: Option<Vec<u8>>,
    pub entry: Option<(Bytes, Bytes)>,
}

impl Cursor<'_> {
    pub fn seek(&mut self, from: Bound<&[u8]>) {
        let found = self.database.0.lock().first(self.family, from);
        self.entry = found.filter(|(key, _)| self.upper.as_ref().is_none_or(|upper| **key < **upper));
    }

    pub fn seek_to_last(&mut self) {
        let end = self.upper.as_deref().map_or(Unbounded, Excluded);
        let content = self.database.0.lock();
        let last = content.families[self.family].range::<[u8], _>((Unbounded, end)).next_back();
        self.entry = last.map(|(key, value)| (key.clone(), value.clone()));
    }

    pub fn advance(&mut self) {
        if let Some((key, _)) = self.entry.take() {
            self.seek(Excluded(&key));
        }
    }
}
