//! Every write of a run, as the first store to apply it has seen it, and the run's hash.

use std::sync::Arc;

use balsa_checks::record::Micros;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use sha2::{Digest as _, Sha256};

/// The virtual time since the cluster was started.
pub fn now() -> Micros {
    balsa_simulator::elapsed().as_micros() as Micros
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    pub at: Micros,
    pub revision: i64,
    pub key: String,
    /// `None` for a deletion.
    pub value: Option<Bytes>,
}

/// Clones are the same journal. Reading it does not disturb the cluster, and works while the cluster is down.
#[derive(Clone, Default)]
pub struct Journal(Arc<Mutex<Vec<Write>>>);

impl Journal {
    /// Takes the changes of whole revisions, in order. Those that another store has reported are skipped.
    pub fn add(&self, changes: &[balsa_store::mvcc::Change]) {
        let mut writes = self.0.lock();
        let known = writes.last().map_or(0, |last| last.revision);
        writes.extend(changes.iter().filter(|change| change.version.main > known).map(|change| Write {
            at: now(),
            revision: change.version.main,
            key: String::from_utf8_lossy(&change.key).into_owned(),
            // A copy, since the value is a slice of a network buffer.
            value: (!change.version.is_tombstone()).then(|| Bytes::copy_from_slice(&change.version.value)),
        }));
    }

    /// In the order of their revisions.
    pub fn writes(&self) -> MutexGuard<'_, Vec<Write>> {
        self.0.lock()
    }

    /// The present value of a key.
    pub fn value(&self, key: &str) -> Option<Bytes> {
        self.0.lock().iter().rfind(|write| write.key == key)?.value.clone()
    }

    pub fn hash(&self) -> String {
        hash(&self.0.lock())
    }
}

/// SHA-256 over each write's time, revision, key and value.
fn hash(writes: &[Write]) -> String {
    let mut hasher = Sha256::new();
    for Write { at, revision, key, value } in writes {
        hasher.update(format!("{at} {revision} {key:?} {:?}\n", value.as_ref().map(Bytes::len)));
        hasher.update(value.as_deref().unwrap_or_default());
    }
    short_digest(hasher)
}

/// The first 128 bits, in hexadecimal.
pub fn short_digest(hasher: Sha256) -> String {
    hasher.finalize()[..16].iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_part_of_a_write_changes_the_hash() {
        let write = Write { at: 1, revision: 2, key: "a".to_owned(), value: Some("b".into()) };
        let variants = [
            Write { at: 2, ..write.clone() },
            Write { revision: 3, ..write.clone() },
            Write { key: "c".to_owned(), ..write.clone() },
            Write { value: Some("c".into()), ..write.clone() },
            Write { value: Some("".into()), ..write.clone() },
            Write { value: None, ..write.clone() },
            write.clone(),
        ];
        let hashes = BTreeSet::from_iter(variants.iter().map(|first| hash(&[first.clone(), write.clone()])));
        assert_eq!(hashes.len(), variants.len());
    }
}
