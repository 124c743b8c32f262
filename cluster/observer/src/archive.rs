//! Every revision on disk: the store's own key space as a library, and a journal of times beside it.
//!
//! The key space is written without RocksDB's log. After a crash it is some earlier moment and says which; the rest comes from
//! the file of recent events, and then from the store.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use balsa_proto::etcd::etcdserverpb::{RangeRequest, RangeResponse};
use balsa_proto::etcd::mvccpb::event::EventType;
use balsa_proto::etcd::mvccpb::{Event, KeyValue};
use balsa_proto::observer::{self as wire, ChangesRequest, ChangesResponse};
use balsa_store::disk::state::{APPLIED, Batch, KEYS, State, unlogged};
use balsa_store::disk::view::{DiskView, family};
use balsa_store::disk::{checkpoint, keys};
use balsa_store::error::Refusal;
use balsa_store::mvcc::writer::Changes;
use balsa_store::mvcc::{Change, KeyRange, Position, Version, View as _, live, range};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::Status;

use crate::recent::Recent;
use crate::times::{Gap, Line, Moment, Times};

/// Lines of the journal that are worth writing it anew without them.
const STALE_LINES: usize = 10_000;
/// Revisions in one page of changes.
const PAGE_REVISIONS: i64 = 1000;

const RECENT: &str = "the file of recent events";

/// Everything that was recorded. Calls may wait for the disk.
pub struct Archive {
    root: PathBuf,
    state: State,
    recent: Recent,
    /// Also the write lock.
    journal: Mutex<Journal>,
    /// Changes when revisions are recorded.
    written: watch::Sender<()>,
}

struct Journal {
    times: Times,
    file: File,
    stale: usize,
    /// Bytes below which squeezing again would free nothing: what lives has them.
    living: u64,
}

impl Journal {
    fn write(&mut self, lines: Vec<Line>) -> Result<()> {
        let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
        self.file.write_all(text.as_bytes()).context("the journal of times")
    }
}

fn journal(root: &Path) -> PathBuf {
    root.join("times")
}

/// A version as a watch or a read tells it.
fn version(kv: &KeyValue, sub: i64) -> Version {
    Version {
        main: kv.mod_revision,
        sub,
        create: kv.create_revision,
        version: kv.version,
        lease: kv.lease,
        value: kv.value.clone(),
    }
}

fn tombstone(main: i64, sub: i64) -> Version {
    Version { main, sub, create: 0, version: 0, lease: 0, value: Bytes::new() }
}

/// Puts changes in order and numbers those of one revision.
fn numbered(mut versions: Vec<(Bytes, Version)>) -> Vec<(Bytes, Version)> {
    versions.sort_by_key(|(_, version)| version.main);
    let (mut main, mut sub) = (0, 0);
    for (_, version) in &mut versions {
        sub = if version.main == main { sub + 1 } else { 0 };
        (main, version.sub) = (version.main, sub);
    }
    versions
}

impl Archive {
    /// Opens the archive in a folder, or begins one.
    ///
    /// # Errors
    /// The folder cannot be used, or what is in it is damaged.
    pub fn open(root: &Path) -> Result<Self> {
        let state = State::open(root).map_err(|fault| anyhow::anyhow!("{fault}"))?;
        let path = journal(root);
        let text = match fs::read(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
            // A damaged line is skipped, like a torn one.
            read => String::from_utf8_lossy(&read.with_context(|| format!("{}", path.display()))?).into_owned(),
        };
        let mut times = Times::default();
        text.lines().filter_map(Line::parse).for_each(|line| times.add(line));
        let mut file = OpenOptions::new().create(true).append(true).open(&path).with_context(|| format!("{}", path.display()))?;
        if !text.is_empty() && !text.ends_with('\n') {
            file.write_all(b"\n").with_context(|| format!("{}", path.display()))?;
        }
        let journal = Mutex::new(Journal { times, file, stale: 0, living: 0 });
        let recent = Recent::open(root).context(RECENT)?;
        let archive = Self { root: root.to_owned(), state, recent, journal, written: watch::Sender::new(()) };
        archive.replay()?;
        Ok(archive)
    }

    /// Takes in the events that an earlier process had not flushed.
    fn replay(&self) -> Result<()> {
        let mut journal = self.journal.lock();
        let at = self.recent.written_at().context(RECENT)?;
        let cluster = self.cluster()?.unwrap_or_default();
        for events in self.recent.entries() {
            self.apply(&mut journal, events, at, cluster)?;
        }
        self.make_durable(&mut journal)
    }

    /// Tells when more is recorded.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.written.subscribe()
    }

    /// What is recorded: from the revision `compacted` to `revision`. `None` before anything is.
    pub fn recorded(&self) -> Result<Option<Position>, Refusal> {
        let position = self.state.read(|view| view.position())?;
        Ok((position.compacted > 0).then_some(position))
    }

    /// Whether a write would have to wait for another call.
    pub fn is_busy(&self) -> bool {
        self.journal.is_locked()
    }

    /// The cluster that it is of.
    pub fn cluster(&self) -> Result<Option<u64>, Refusal> {
        let stored = self.state.meta(APPLIED)?;
        Ok(stored.and_then(|bytes| bytes.try_into().ok()).map(u64::from_be_bytes))
    }

    /// Forgets everything: the store is another one now.
    ///
    /// # Errors
    /// The disk's.
    pub fn begin_again(&self) -> Result<()> {
        let mut journal = self.journal.lock();
        self.recent.clear().context(RECENT)?;
        let fresh = self.root.join("incoming-fresh");
        drop(State::open(&fresh).map_err(|fault| anyhow::anyhow!("{fault}"))?);
        self.state.replace(&fresh.join("state-0")).map_err(|fault| anyhow::anyhow!("{fault}"))?;
        fs::remove_dir_all(&fresh).with_context(|| format!("{}", fresh.display()))?;
        self.rewrite(&mut journal, Times::default())
    }

    fn rewrite(&self, open: &mut Journal, times: Times) -> Result<()> {
        let path = journal(&self.root);
        let text: String = times.lines().map(|line| format!("{line}\n")).collect();
        balsa_store::disk::replace_file(&path, text.as_bytes()).with_context(|| format!("{}", path.display()))?;
        let file = OpenOptions::new().append(true).open(&path).with_context(|| format!("{}", path.display()))?;
        *open = Journal { times, file, stale: 0, living: open.living };
        Ok(())
    }

    fn write(&self, versions: Vec<(Bytes, Version)>, position: Position, cluster: u64) -> Result<(), Refusal> {
        let versions = numbered(versions);
        let changes = self.state.read(|view: &DiskView<'_>| {
            let mut before: BTreeMap<Bytes, Option<Version>> = BTreeMap::new();
            let mut changes = Vec::with_capacity(versions.len());
            for (key, version) in versions {
                let previous = match before.remove(&key) {
                    Some(known) => known,
                    None => live(view, &key, i64::MAX)?,
                };
                before.insert(key.clone(), Some(version.clone()).filter(|version| !version.is_tombstone()));
                changes.push(Change { key, version, previous });
            }
            Ok::<_, Refusal>(changes)
        })?;
        let changes = Changes { changes, ..Changes::default() };
        let batch = Batch { changes: &changes, position, applied: cluster.to_be_bytes().to_vec(), membership: None };
        self.state.write(batch)?;
        self.written.send_replace(());
        Ok(())
    }

    /// Takes over all keys as they are at a revision: at first, and after a gap.
    ///
    /// # Errors
    /// The disk's.
    pub fn load(&self, keys: Vec<KeyValue>, now: Moment, cluster: u64) -> Result<()> {
        let mut journal = self.journal.lock();
        let known = self.recorded()?;
        let newest = known.map_or(0, |position| position.revision);
        let mut gone: BTreeMap<Bytes, i64> = BTreeMap::new();
        self.state.read(|view: &DiskView<'_>| {
            let everything = KeyRange::new(&Bytes::from_static(&[0]), &Bytes::from_static(&[0]));
            view.scan(&everything, i64::MAX, true, &mut |key, recorded| {
                gone.insert(key, recorded.main);
                std::ops::ControlFlow::Continue(())
            })
        })?;
        let mut versions = Vec::new();
        for kv in keys {
            if gone.remove(&kv.key) != Some(kv.mod_revision) {
                // A restore can bring back a version that is older than the record's. That counts as a change of this moment.
                let main = if kv.mod_revision > newest { kv.mod_revision } else { now.revision };
                versions.push((kv.key.clone(), Version { main, ..version(&kv, 0) }));
            }
        }
        versions.extend(gone.into_keys().map(|key| (key, tombstone(now.revision, 0))));
        let compacted = known.map_or(now.revision, |position| position.compacted);
        self.write(versions, Position { revision: now.revision, compacted }, cluster)?;
        let mut lines = Vec::new();
        if known.is_some() && newest + 1 < now.revision {
            let gap = Line::Gap(Gap { from: newest + 1, to: now.revision - 1 });
            journal.times.add(gap);
            lines.push(gap);
        }
        lines.extend(journal.times.note(now));
        journal.write(lines)?;
        // Later events can be replayed only on top of these keys.
        self.make_durable(&mut journal)
    }

    /// Fills a new archive with changes in order, and keeps the exact time of each. A deletion has only a key and a revision.
    pub fn import(&self, changes: &[(Moment, KeyValue)]) -> Result<()> {
        let ((first, _), (last, _)) = changes.first().zip(changes.last()).context("the store has no writes")?;
        let versions = changes.iter().map(|(_, kv)| (kv.key.clone(), version(kv, 0))).collect();
        self.write(versions, Position { revision: last.revision, compacted: first.revision }, 0)?;
        let mut times = Times::default();
        changes.iter().for_each(|(moment, _)| times.add(Line::Moment(*moment)));
        self.rewrite(&mut self.journal.lock(), times)?;
        self.flush()
    }

    /// Takes in what a watch told. What is known already is skipped.
    ///
    /// # Errors
    /// The disk's.
    pub fn record(&self, events: Vec<Event>, at: i64, cluster: u64) -> Result<()> {
        let mut journal = self.journal.lock();
        self.recent.append(&events).context(RECENT)?;
        self.apply(&mut journal, events, at, cluster)
    }

    fn apply(&self, journal: &mut Journal, events: Vec<Event>, at: i64, cluster: u64) -> Result<()> {
        let Some(known) = self.recorded()? else { return Ok(()) };
        let told = |event: Event| {
            let deleted = event.r#type() == EventType::Delete;
            let kv = event.kv.filter(|kv| kv.mod_revision > known.revision)?;
            let version = if deleted { tombstone(kv.mod_revision, 0) } else { version(&kv, 0) };
            Some((kv.key, version))
        };
        let versions: Vec<(Bytes, Version)> = events.into_iter().filter_map(told).collect();
        let Some(revision) = versions.iter().map(|(_, version)| version.main).max() else { return Ok(()) };
        self.write(versions, Position { revision, ..known }, cluster)?;
        let lines = journal.times.note(Moment { revision, at });
        journal.write(lines)
    }

    /// Replaces the value of every version of the keys with a prefix (which has no zero byte), and removes the old values from
    /// the disk.
    ///
    /// # Errors
    /// The disk's.
    pub fn replace_values(&self, prefix: &[u8], replace: impl Fn(&[u8], &Bytes) -> Bytes) -> Result<()> {
        let _journal = self.journal.lock();
        let opened = self.state.current();
        let (db, mut is_changed) = (opened.db(), false);
        let versions = family(db, KEYS)?;
        for entry in db.iterator_cf(versions, rocksdb::IteratorMode::From(prefix, rocksdb::Direction::Forward)) {
            let (place, stored) = entry?;
            if !place.starts_with(prefix) {
                break;
            }
            let (key, main, sub) = keys::split(&place)?;
            let version = keys::decode_version(main, sub, &stored, false)?;
            if version.is_tombstone() {
                continue;
            }
            let value = replace(&keys::user_key(key)?, &version.value);
            if value != version.value {
                db.put_cf_opt(versions, &place, keys::encode_version(&Version { value, ..version }), &unlogged())?;
                is_changed = true;
            }
        }
        if is_changed {
            self.state.flush(0)?;
            // Otherwise RocksDB may only move a file with an old value to the last level.
            let mut options = rocksdb::CompactOptions::default();
            options.set_bottommost_level_compaction(rocksdb::BottommostLevelCompaction::Force);
            db.compact_range_cf_opt(versions, None::<&[u8]>, None::<&[u8]>, &options);
        }
        Ok(())
    }

    /// Answers etcd's read of the past.
    ///
    /// # Errors
    /// The revision is not recorded, or the request makes no sense.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Status> {
        if let Some(Gap { from, to }) = self.journal.lock().times.gap(request.revision) {
            let text = format!("revision {} was not recorded: {from} to {to} are missing", request.revision);
            return Err(Status::out_of_range(text));
        }
        self.state.read(|view: &DiskView<'_>| range::range(view, request, view.position()?)).map_err(Status::from)
    }

    /// The recorded versions of a key up to a revision (0: all), at most so many (0: all) of the newest, the oldest first; tombstones
    /// are empty.
    ///
    /// # Errors
    /// The disk's.
    pub fn history(&self, key: &[u8], upto: i64, most: i64) -> Result<Vec<(Moment, Bytes)>, Refusal> {
        let journal = self.journal.lock();
        let mut found = self.state.read(|view: &DiskView<'_>| {
            let (mut found, mut at) = (Vec::new(), if upto > 0 { upto } else { i64::MAX });
            while most == 0 || i64::try_from(found.len()).is_ok_and(|count| count < most) {
                let Some(version) = view.newest(key, at)? else { break };
                at = version.main - 1;
                let heard = journal.times.of(version.main).map_or(0, |moment| moment.at);
                found.push((Moment { revision: version.main, at: heard }, version.value));
            }
            Ok::<_, Refusal>(found)
        })?;
        found.reverse();
        Ok(found)
    }

    /// One page of the changes between two revisions.
    ///
    /// # Errors
    /// One of the revisions is not recorded.
    pub fn changes(&self, request: &ChangesRequest) -> Result<ChangesResponse, Status> {
        let journal = self.journal.lock();
        let (from, to) = (request.from, request.to.min(request.from.saturating_add(PAGE_REVISIONS - 1)));
        let is_kept = self.recorded()?.is_some_and(|known| known.compacted < from && request.to <= known.revision);
        if !is_kept || (from..=to).any(|revision| journal.times.gap(revision).is_some()) {
            return Err(Status::out_of_range(format!("revisions {from} to {} are not all recorded", request.to)));
        }
        let mut changes = Vec::new();
        let wanted = |key: &[u8]| request.prefixes.iter().any(|prefix| key.starts_with(prefix.as_bytes()));
        self.state.read(|view: &DiskView<'_>| {
            view.changes(from, to, false, wanted, |Change { key, version, .. }| {
                let at_ms = journal.times.of(version.main).map_or(0, |moment| moment.at);
                let version = Some(wire::Version { revision: version.main, at_ms, value: version.value });
                changes.push(wire::Change { key, version });
                std::ops::ControlFlow::Continue(())
            })?;
            Ok::<_, Refusal>(())
        })?;
        Ok(ChangesResponse { changes, next: if to < request.to { to + 1 } else { 0 } })
    }

    /// What holds at a time.
    pub fn at(&self, at: i64) -> Option<Moment> {
        self.journal.lock().times.at(at)
    }

    /// The time of a revision; `None` where it is not recorded.
    ///
    /// # Errors
    /// The disk's.
    pub fn of(&self, revision: i64) -> Result<Option<Moment>, Refusal> {
        let journal = self.journal.lock();
        let recorded = self.recorded()?.is_some_and(|known| (known.compacted..=known.revision).contains(&revision));
        Ok(if recorded && journal.times.gap(revision).is_none() { journal.times.of(revision) } else { None })
    }

    /// The first and the last moment that are recorded.
    ///
    /// # Errors
    /// The disk's.
    pub fn ends(&self) -> Result<Option<[Moment; 2]>, Refusal> {
        let journal = self.journal.lock();
        let known = self.recorded()?;
        let end = |revision| journal.times.of(revision);
        Ok(known.and_then(|known| Some([end(known.compacted)?, end(known.revision)?])))
    }

    /// Bytes on disk.
    pub fn size(&self) -> u64 {
        self.state.size().0
    }

    /// Makes durable what was recorded.
    ///
    /// # Errors
    /// The disk's.
    pub fn flush(&self) -> Result<()> {
        self.make_durable(&mut self.journal.lock())
    }

    fn make_durable(&self, journal: &mut Journal) -> Result<()> {
        let lines = journal.times.settle();
        journal.write(lines)?;
        self.state.flush(0).map_err(|fault| anyhow::anyhow!("{fault}"))?;
        self.recent.clear().context(RECENT)
    }

    /// Forgets what was over before a time; and where the rest has more bytes than it may, its older half.
    ///
    /// # Errors
    /// The disk's.
    pub fn trim(&self, before: i64, most: u64) -> Result<()> {
        let mut journal = self.journal.lock();
        let Some(known) = self.recorded()? else { return Ok(()) };
        let mut from = journal.times.at(before).map_or(known.compacted, |moment| moment.revision);
        let is_large = self.size() > most.max(journal.living);
        if is_large {
            from = from.max(journal.times.middle(known.compacted, known.revision));
        }
        if from <= known.compacted {
            return Ok(());
        }
        let cluster = self.cluster()?.unwrap_or_default();
        self.write(Vec::new(), Position { compacted: from, ..known }, cluster)?;
        checkpoint::clean(&self.state, from, || false).map_err(Refusal::from)?;
        if is_large {
            self.state.squeeze().map_err(Refusal::from)?;
            journal.living = self.size() / 4 * 5;
        }
        journal.stale += journal.times.forget(from);
        if journal.stale > STALE_LINES {
            let times = journal.times.clone();
            self.rewrite(&mut journal, times)?;
        }
        Ok(())
    }
}

#[cfg(test)]
#[path = "archive_tests.rs"]
mod tests;
