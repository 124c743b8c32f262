//! Whether a write was applied although its transaction says "conflict". Pure.
//!
//! A conflict may be with an earlier copy of the same write: an attempt whose answer was lost, or a request that the network
//! repeated. A put is recognised by its value, which no other write has; a delete by the id that it leaves in the key's deletion
//! marker. The search goes back through the store's history, to the newest revision that was known before the write was sent.

use bytes::Bytes;

use super::Entry;

/// The two keys that a search reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Key {
    /// The key that is written.
    Written,
    /// Its deletion marker, which every deletion of it writes, and those of some other keys.
    Marker,
}

/// How a search goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The write was applied at this revision.
    Applied(u64),
    /// It was not.
    NotApplied,
    /// Read this key at this revision.
    Read(Key, u64),
}

/// What is searched for.
#[derive(Debug, Clone)]
pub struct Search {
    /// Where the write leaves its trace: a put in the written key, a delete in the marker.
    pub key: Key,
    /// The trace.
    pub value: Bytes,
    /// The write is newer than this revision.
    pub after: u64,
}

impl Search {
    /// The step after `key` was read at `revision`.
    pub fn step(&self, key: Key, revision: u64, found: Option<&Entry>) -> Step {
        let read = |key, revision| if revision > self.after { Step::Read(key, revision) } else { Step::NotApplied };
        match (key, found) {
            (_, Some(own)) if key == self.key && own.value == self.value && own.revision > self.after => {
                Step::Applied(own.revision)
            }
            (Key::Written, Some(other)) if self.key == Key::Written => read(Key::Written, other.revision - 1),
            // A deleted key does not say when it was deleted. It was not later than its marker's last write.
            (Key::Written, _) => read(Key::Marker, revision),
            (Key::Marker, Some(deletion)) => read(self.key, deletion.revision - 1),
            (Key::Marker, None) => Step::NotApplied,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searches a history in which revision 1 is the first word: `a` puts a, `-a` deletes with the id a, `~a` deletes another key
    /// of the same marker. Returns the result and the number of reads.
    fn search(history: &str, key: Key, value: &'static str, after: u64) -> (Step, u32) {
        let writes: Vec<(u64, &str)> = (1..).zip(history.split(' ')).collect();
        let read = |key: Key, at: u64| {
            let skipped = |word: &str| if key == Key::Written { word.starts_with('~') } else { !word.starts_with(['-', '~']) };
            let (revision, word) = writes.iter().rfind(|(revision, word)| *revision <= at && !skipped(word))?;
            let value = Bytes::from(word.trim_start_matches(['-', '~']).to_owned());
            (key == Key::Marker || !word.starts_with('-')).then(|| Entry { key: String::new(), value, revision: *revision })
        };
        let (search, now) = (Search { key, value: value.into(), after }, writes.len() as u64);
        let (mut step, mut reads) = (search.step(Key::Written, now, read(Key::Written, now).as_ref()), 0);
        while let Step::Read(key, revision) = step {
            (step, reads) = (search.step(key, revision, read(key, revision).as_ref()), reads + 1);
        }
        (step, reads)
    }

    #[test]
    fn a_write_is_found_behind_later_writes_and_deletions() {
        for (history, key, expected) in [
            ("a own", Key::Written, Step::Applied(2)),
            ("a own b c", Key::Written, Step::Applied(2)),
            ("~a own b -c ~d e -f ~g", Key::Written, Step::Applied(2)),
            ("a b -c ~d e", Key::Written, Step::NotApplied),
            ("own b", Key::Written, Step::NotApplied),
            ("a -own", Key::Marker, Step::Applied(2)),
            ("a ~b -own c -d e", Key::Marker, Step::Applied(3)),
            ("a -b", Key::Marker, Step::NotApplied),
            ("a b", Key::Marker, Step::NotApplied),
        ] {
            assert_eq!(search(history, key, "own", 1).0, expected, "{history}");
        }
    }

    #[test]
    fn a_conflict_with_a_known_revision_or_the_next_one_costs_no_read() {
        assert_eq!(search("a b ~c", Key::Written, "own", 2), (Step::NotApplied, 0));
        assert_eq!(search("a b c", Key::Written, "own", 2), (Step::NotApplied, 0));
    }
}
