//! Steps on disk, by the object that they are about.
//!
//! They are written once, read by their beginning, and go by age and size: RocksDB's FIFO compaction does that by itself.

use std::path::Path;

use anyhow::{Context as _, Result};
use balsa_proto::observer::{ReportRequest, Step};
use prost::Message as _;
use rocksdb::{
    BlockBasedOptions, Cache, DB, DBCompactionStyle, Direction, FifoCompactOptions, IteratorMode, Options, WriteBatch,
};

/// Bytes in memory before they go into a file.
const BUFFER: usize = 4 << 20;
/// Bytes of files that are kept in memory.
const CACHE: usize = 4 << 20;
/// Clocks that differ by less are taken for the same, microseconds: so long may a report take.
const SAME_CLOCK: i64 = 100_000;
/// A story has no more steps than this; the newest ones.
const MOST: usize = 50_000;

/// All steps that were reported.
pub struct Steps {
    db: DB,
}

/// How far a process's clock is behind the observer's, from when reports were sent and came. Pure.
#[derive(Debug, Default, Clone, Copy)]
pub struct Clock {
    behind: Option<i64>,
    origin_us: i64,
}

impl Clock {
    /// Starts the estimate again when the wall clock of the process has jumped against its monotonic clock.
    pub fn rebase(&mut self, origin_us: i64) {
        if origin_us.abs_diff(self.origin_us) > SAME_CLOCK.unsigned_abs() {
            *self = Self { behind: None, origin_us };
        }
    }

    /// A report was sent at a time of the process, and came at one of ours. The fastest one says most about the clock.
    pub fn heard(&mut self, sent_us: i64, now_us: i64) {
        let behind = now_us - sent_us;
        self.behind = Some(self.behind.map_or(behind, |known| known.min(behind)));
    }

    /// What is to be added to times of the process.
    pub fn correction(&self) -> i64 {
        self.behind.filter(|behind| behind.abs() > SAME_CLOCK).unwrap_or(0)
    }
}

fn of_object(object: &str) -> Vec<u8> {
    [b"o", object.as_bytes(), &[0]].concat()
}

fn of_revision(revision: i64) -> Vec<u8> {
    [&b"r"[..], &revision.to_be_bytes()].concat()
}

/// Where a step is. A report that comes twice is written to the same place.
fn key(step: &Step, process_started_us: i64, number: u64) -> Vec<u8> {
    let begins = if step.object.is_empty() { of_revision(step.wrote) } else { of_object(&step.object) };
    [&begins, &step.began_us.to_be_bytes()[..], &process_started_us.to_be_bytes(), &number.to_be_bytes()].concat()
}

impl Steps {
    /// Opens the steps in a folder, or begins them; what is older or more than said goes.
    ///
    /// # Errors
    /// The folder cannot be used, or what is in it is damaged.
    pub fn open(folder: &Path, hours: u32, megabytes: u32) -> Result<Self> {
        let mut fifo = FifoCompactOptions::default();
        fifo.set_max_table_files_size(u64::from(megabytes.max(1)) << 20);
        let mut table = BlockBasedOptions::default();
        table.set_block_cache(&Cache::new_lru_cache(CACHE));
        let mut options = Options::default();
        options.create_if_missing(true);
        options.set_compaction_style(DBCompactionStyle::Fifo);
        options.set_fifo_compaction_options(&fifo);
        options.set_ttl(u64::from(hours.max(1)) * 3600);
        options.set_write_buffer_size(BUFFER);
        options.set_max_write_buffer_number(2);
        options.set_block_based_table_factory(&table);
        options.set_compression_type(rocksdb::DBCompressionType::Lz4);
        options.set_keep_log_file_num(1);
        let db = DB::open(&options, folder).with_context(|| format!("{}", folder.display()))?;
        Ok(Self { db })
    }

    /// Takes in a report and returns its steps with the times of the process corrected.
    ///
    /// # Errors
    /// The disk's.
    pub fn record(&self, mut report: ReportRequest, correction: i64) -> Result<Vec<Step>> {
        let mut batch = WriteBatch::default();
        for (number, step) in (report.first..).zip(&mut report.steps) {
            let key = key(step, report.started_us, number);
            step.process.clone_from(&report.process);
            step.process_started_us = report.started_us + correction;
            step.began_us += correction;
            step.upgrade();
            batch.put(key, step.encode_to_vec());
        }
        self.db.write(batch).context("steps")?;
        Ok(report.steps)
    }

    fn with(&self, prefix: &[u8]) -> Result<Vec<Step>> {
        let mut found = std::collections::VecDeque::new();
        for entry in self.db.iterator(IteratorMode::From(prefix, Direction::Forward)) {
            let (key, value) = entry.context("steps")?;
            if !key.starts_with(prefix) {
                break;
            }
            if found.len() >= MOST {
                found.pop_front();
            }
            found.extend(Step::decode(&*value));
        }
        Ok(found.into())
    }

    /// What was done about an object, and to commit its revisions, in the order in which it began.
    ///
    /// # Errors
    /// The disk's.
    pub fn history(&self, object: &str, revisions: impl Iterator<Item = i64>) -> Result<Vec<Step>> {
        let mut steps = self.with(&of_object(object))?;
        for revision in revisions {
            steps.extend(self.with(&of_revision(revision))?);
        }
        steps.iter_mut().for_each(Step::upgrade);
        steps.sort_by_key(|step| step.began_us);
        Ok(steps)
    }

    /// Forgets everything: the store is another one now.
    ///
    /// # Errors
    /// The disk's.
    pub fn begin_again(&self) -> Result<()> {
        let mut batch = WriteBatch::default();
        for entry in self.db.iterator(IteratorMode::Start) {
            batch.delete(entry.context("steps")?.0);
        }
        self.db.write(batch).context("steps")
    }

    /// Makes durable what was recorded.
    ///
    /// # Errors
    /// The disk's.
    pub fn flush(&self) -> Result<()> {
        self.db.flush_wal(true).context("steps")
    }

    /// Moves all steps into table files. Unlike the log they are compressed, and a missing end is noticed.
    pub fn close(self) -> Result<()> {
        self.db.flush().context("steps")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(object: &str, began_us: i64, wrote: i64) -> Step {
        Step { object: object.to_owned(), began_us, wrote, ..Step::default() }
    }

    #[test]
    fn steps_are_found_by_their_object_in_order() {
        let folder = tempfile::tempdir().expect("a folder");
        let steps = Steps::open(folder.path(), 1, 1).expect("steps");
        let report =
            |process: &str, first, steps| ReportRequest { process: process.to_owned(), first, steps, ..Default::default() };
        let scheduler = report("scheduler1", 0, vec![step("pods/d/a", 20, 0), step("pods/d/ab", 10, 0)]);
        steps.record(scheduler.clone(), 0).expect("recorded");
        steps.record(scheduler, 0).expect("recorded twice, as after a reconnect");
        // Its clock is five seconds behind.
        steps.record(report("node1", 7, vec![step("pods/d/a", 30 - 5_000_000, 0)]), 5_000_000).expect("recorded");
        steps.record(report("store1", 0, vec![step("", 25, 9), step("", 5, 8)]), 0).expect("recorded");
        drop(steps);
        let steps = Steps::open(folder.path(), 1, 1).expect("the same steps");
        let found = steps.history("pods/d/a", [9].into_iter()).expect("a history");
        let shown: Vec<(&str, i64)> = found.iter().map(|step| (step.process.as_str(), step.began_us)).collect();
        assert_eq!(shown, [("scheduler1", 20), ("store1", 25), ("node1", 30)]);
        steps.begin_again().expect("emptied");
        assert!(steps.history("pods/d/a", [9].into_iter()).expect("a history").is_empty());
    }

    #[test]
    fn clocks_are_compared_by_the_fastest_report() {
        let mut clock = Clock::default();
        clock.heard(1_000_000, 1_400_000);
        clock.heard(2_000_000, 2_003_000);
        assert_eq!(clock.correction(), 0, "that was the network");
        let mut clock = Clock::default();
        clock.heard(1_000_000, 6_300_000);
        clock.heard(2_000_000, 7_002_000);
        assert_eq!(clock.correction(), 5_002_000);
    }

    #[test]
    fn a_clock_that_is_set_right_is_no_longer_corrected() {
        let mut clock = Clock::default();
        clock.rebase(5_000_000);
        clock.heard(6_000_000, 1_001_000);
        assert_eq!(clock.correction(), -4_999_000);
        clock.rebase(0);
        clock.heard(2_000_000, 2_001_000);
        assert_eq!(clock.correction(), 0);
    }
}
