//! The archive against a naive store: gaps, restarts, restores and retention.

use std::process::Command;
use std::time::{Duration, Instant};

use balsa_store::mvcc::memory::Memory;
use balsa_store::mvcc::writer::Writer;
use proptest::prelude::*;

use super::*;

/// Reads everything at a revision.
fn everything(revision: i64) -> RangeRequest {
    RangeRequest { key: vec![0].into(), range_end: vec![0].into(), revision, ..RangeRequest::default() }
}

/// What a store told, and its naive truth.
#[derive(Default)]
struct Truth {
    memory: Memory,
    position: Position,
}

impl Truth {
    /// One transaction: keys to put, and to delete where there is no value.
    fn write(&mut self, writes: &[(u8, Option<u8>)]) -> Vec<Event> {
        let mut writer = Writer::new(&self.memory, self.position);
        for (key, value) in writes {
            let key = Bytes::copy_from_slice(&[*key]);
            match value {
                Some(value) => drop(writer.put(key, vec![*value].into(), 0).expect("put")),
                None => drop(writer.delete(&KeyRange::new(&key, &Bytes::new())).expect("deleted")),
            }
        }
        writer.finish_command();
        let (changes, position) = writer.into_changes();
        let events = changes.changes.iter().map(|change| change.event(false)).collect();
        self.memory.write(changes);
        self.position = position;
        events
    }

    fn at(&self, revision: i64) -> RangeResponse {
        range::range(&self.memory, &everything(revision), self.position).expect("a read")
    }
}

fn writes() -> impl Strategy<Value = Vec<Vec<(u8, Option<u8>)>>> {
    let one = (1u8..6, proptest::option::weighted(0.7, any::<u8>()));
    // etcd refuses a transaction that writes one key twice.
    let transaction = proptest::collection::btree_map(1u8..6, proptest::option::weighted(0.7, any::<u8>()), 1..4);
    let transaction = transaction.prop_map(|writes| writes.into_iter().collect::<Vec<_>>());
    let single = one.prop_map(|write| vec![write]);
    proptest::collection::vec(prop_oneof![single, transaction], 2..40)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]
    #[test]
    fn the_past_is_what_it_was(writes in writes(), begins in 0usize..10, gap in 0usize..40, restarts in 0usize..40) {
        let folder = tempfile::tempdir().expect("a folder");
        let mut archive = Archive::open(folder.path()).expect("an archive");
        let mut truth = Truth::default();
        let (mut first, mut missing) = (0, 0..0);
        for (number, writes) in writes.iter().enumerate() {
            let events = truth.write(writes);
            let now = Moment { revision: truth.position.revision, at: number as i64 * 1000 };
            if number == begins.min(writes.len()) || (first > 0 && number == gap + 1) {
                let known = archive.recorded().expect("a position").map(|known| known.revision);
                missing = known.map_or(0..0, |known| known + 1..now.revision);
                archive.load(truth.at(0).kvs, now, 7).expect("loaded");
                first = if first == 0 { now.revision } else { first };
            } else if number != gap {
                // Told twice, as after a reconnect.
                archive.record(events.clone(), now.at, 7).expect("recorded");
                archive.record(events, now.at, 7).expect("recorded");
            }
            if number == restarts {
                archive.flush().expect("flushed");
                drop(archive);
                archive = Archive::open(folder.path()).expect("the same archive");
            }
        }
        let last = archive.recorded().expect("a position").map_or(0, |known| known.revision);
        // Revision 0 is the newest one, and that of an archive that was never begun.
        for revision in first.max(1)..=last {
            let changes = archive.changes(&ChangesRequest { from: revision, to: last, prefixes: vec![String::new()] });
            prop_assert_eq!(changes.is_ok(), revision > first && (missing.is_empty() || revision >= missing.end));
            if let Ok(page) = changes {
                let mut revisions: Vec<i64> = page.changes.into_iter().filter_map(|change| Some(change.version?.revision)).collect();
                revisions.dedup();
                // What changed and changed back during a gap leaves nothing at its end.
                revisions.retain(|changed| *changed != missing.end);
                prop_assert_eq!(revisions, (revision..=last).filter(|changed| *changed != missing.end).collect::<Vec<_>>());
            }
            match archive.range(&everything(revision)) {
                Ok(past) => {
                    prop_assert!(!missing.contains(&revision));
                    prop_assert_eq!(past.kvs, truth.at(revision).kvs, "at {}", revision);
                }
                Err(status) => prop_assert!(missing.contains(&revision), "{} at {}", status, revision),
            }
        }
        prop_assert!(first <= 1 || archive.range(&everything(first - 1)).is_err());
    }
}

#[test]
fn what_is_old_goes_and_another_store_begins_anew() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut truth = Truth::default();
    let archive = eleven_revisions(folder.path(), &mut truth);
    archive.trim(5500, u64::MAX).expect("trimmed");
    assert_eq!(archive.ends().expect("ends").map(|ends| ends.map(|end| (end.revision, end.at))), Some([(7, 5000), (12, 10_000)]));
    assert!(archive.range(&everything(6)).is_err());
    assert_eq!(archive.range(&everything(7)).expect("the past").kvs, truth.at(7).kvs);
    assert_eq!((archive.of(6).expect("read"), archive.at(6999).map(|moment| moment.revision)), (None, Some(8)));
    archive.trim(0, 0).expect("trimmed");
    assert_eq!(archive.recorded().expect("a position").map(|known| known.compacted), Some(9), "half of what is too much");
    archive.begin_again().expect("emptied");
    assert_eq!((archive.recorded().expect("a position"), archive.at(i64::MAX)), (None, None));
    archive.load(truth.at(0).kvs, Moment { revision: 12, at: 20_000 }, 8).expect("loaded");
    assert_eq!(
        (archive.cluster().expect("read"), archive.range(&everything(12)).expect("the past").kvs),
        (Some(8), truth.at(12).kvs)
    );
}

#[test]
fn secrets_in_an_older_record_are_redacted_on_disk() {
    use crate::redact::tests::{KEY, UNKEYED_HASH, secret};
    const CLEAR: &str = "Zq8!xW3#vK7@";
    let folder = tempfile::tempdir().expect("a folder");
    let is_on_disk = || {
        let files = fs::read_dir(folder.path().join("state-0")).expect("the state").flatten();
        files.filter_map(|file| fs::read(file.path()).ok()).any(|bytes| String::from_utf8_lossy(&bytes).contains(CLEAR))
    };
    let archive = Archive::open(folder.path()).expect("an archive");
    let kv = |key: &'static [u8], value| KeyValue {
        key: key.into(),
        value,
        mod_revision: 2,
        create_revision: 2,
        version: 1,
        lease: 0,
    };
    let other = kv(b"/registry/services/ns/s", "kept".into());
    archive.load(vec![kv(KEY, secret(UNKEYED_HASH, CLEAR)), other.clone()], Moment { revision: 2, at: 0 }, 7).expect("loaded");
    let deleted = KeyValue { key: KEY.into(), mod_revision: 3, ..KeyValue::default() };
    archive.record(vec![Event { r#type: EventType::Delete.into(), kv: Some(deleted), prev_kv: None }], 1, 7).expect("recorded");
    archive.flush().expect("flushed");
    assert!(is_on_disk());
    let redactor = crate::redact::Redactor::new(b"key");
    for _ in 0..2 {
        archive.replace_values(crate::redact::SECRETS, |key, value| redactor.recorded(key, value)).expect("replaced");
        let redacted = kv(KEY, redactor.stored(KEY, &secret("hunter2", CLEAR)));
        assert_eq!(archive.range(&everything(2)).expect("the past").kvs, [redacted, other.clone()]);
        assert_eq!(archive.range(&everything(3)).expect("the past").kvs, std::slice::from_ref(&other));
    }
    assert!(!is_on_disk());
}

const RESTORED: i64 = 5_000_000_000;

/// An archive with the revisions 2 to 12 of one key, a second apart.
fn eleven_revisions(folder: &Path, truth: &mut Truth) -> Archive {
    let archive = Archive::open(folder).expect("an archive");
    truth.write(&[(1, Some(0))]);
    archive.load(truth.at(0).kvs, Moment { revision: 2, at: 0 }, 7).expect("loaded");
    for second in 1..=10 {
        archive.record(truth.write(&[(1, Some(second))]), i64::from(second) * 1000, 7).expect("recorded");
    }
    archive
}

/// A snapshot freezes the observer. Here RocksDB may still compact, so this retries until the copy equals the original.
fn copy_at_one_moment(original: &Path, copy: &Path) {
    let succeeds = |program, flag| Command::new(program).arg(flag).args([original, copy]).status().expect(program).success();
    let deadline = Instant::now() + Duration::from_secs(30);
    while !(succeeds("cp", "-a") && succeeds("diff", "-qr")) {
        assert!(Instant::now() < deadline, "{} keeps changing", original.display());
        fs::remove_dir_all(copy).expect("the incomplete copy");
    }
}

#[test]
fn a_copy_of_an_open_archive_keeps_its_history_across_a_restore() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut truth = Truth::default();
    let _open = eleven_revisions(&folder.path().join("open"), &mut truth);
    copy_at_one_moment(&folder.path().join("open"), &folder.path().join("copy"));
    let mut recent = OpenOptions::new().append(true).open(folder.path().join("copy/recent")).expect("recent events");
    recent.write_all(&[0xff; 50]).expect("a cut entry");

    let archive = Archive::open(&folder.path().join("copy")).expect("the copy");
    archive.load(truth.at(0).kvs, Moment { revision: RESTORED, at: 20_000 }, 7).expect("loaded");
    for revision in 2..=12 {
        assert_eq!(archive.range(&everything(revision)).expect("the past").kvs, truth.at(revision).kvs);
    }
    assert_eq!(archive.history(&[1], 0, 0).expect("versions").len(), 11);
    assert!(archive.changes(&ChangesRequest { from: 3, to: RESTORED, prefixes: Vec::new() }).is_err());
    archive.trim(0, 0).expect("trimmed");
    assert_eq!(archive.recorded().expect("a position").map(|known| known.compacted), Some(7), "the gap does not count");
}

#[test]
fn a_restore_to_an_earlier_version_is_recorded_as_a_change() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut truth = Truth::default();
    let archive = eleven_revisions(folder.path(), &mut truth);
    archive.load(truth.at(5).kvs, Moment { revision: RESTORED, at: 20_000 }, 7).expect("loaded");
    assert_eq!(archive.range(&everything(RESTORED)).expect("the present").kvs[0].value, truth.at(5).kvs[0].value);
    assert_eq!(archive.range(&everything(12)).expect("the past").kvs, truth.at(12).kvs);
}
