//! How many bytes the Raft log holds, and where to cut it to get below a limit. Pure.

use std::collections::VecDeque;

/// Consecutive entries are counted together until they have this many bytes or entries.
const RUN_BYTES: u64 = 64 << 10;
const RUN_ENTRIES: u64 = 32;

#[derive(Debug)]
struct Run {
    first: u64,
    last: u64,
    bytes: u64,
}

/// The log's size, accurate to a run of entries at each end.
#[derive(Debug, Default)]
pub struct LogSize {
    runs: VecDeque<Run>,
}

impl LogSize {
    /// For a log found on disk. Its bytes are assumed to be spread evenly, which spares reading it at start.
    pub fn estimated(first: u64, last: u64, bytes: u64) -> Self {
        let mut size = Self::default();
        (first..=last).for_each(|index| size.append(index, bytes / (last - first + 1)));
        size
    }

    /// Counts a new entry.
    pub fn append(&mut self, index: u64, bytes: u64) {
        match self.runs.back_mut().filter(|run| run.bytes < RUN_BYTES && index < run.first + RUN_ENTRIES) {
            Some(run) => (run.last, run.bytes) = (index, run.bytes + bytes),
            None => self.runs.push_back(Run { first: index, last: index, bytes }),
        }
    }

    /// Forgets the entries from `index` on.
    pub fn truncate_from(&mut self, index: u64) {
        self.runs.retain(|run| run.last < index);
    }

    /// Forgets the entries up to `index`, inclusive.
    pub fn purge(&mut self, index: u64) {
        self.runs.retain(|run| run.last > index);
    }

    /// If the log is larger than `limit`: the last index to purge so that at most half of `limit` remains.
    pub fn cut_point(&self, limit: u64) -> Option<u64> {
        let mut remaining: u64 = self.runs.iter().map(|run| run.bytes).sum();
        if remaining <= limit {
            return None;
        }
        self.runs.iter().find_map(|run| {
            remaining -= run.bytes;
            (remaining <= limit / 2).then_some(run.last)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn a_log_over_its_limit_is_cut_to_half() {
        let mut size = LogSize::estimated(1, 10, 10 * MIB);
        assert_eq!(size.cut_point(10 * MIB), None);
        size.append(11, MIB);
        assert_eq!(size.cut_point(10 * MIB), Some(6));
        size.purge(6);
        assert_eq!(size.cut_point(5 * MIB), None);
        size.append(12, 20 * MIB);
        assert_eq!(size.cut_point(10 * MIB), Some(12));
        size.truncate_from(12);
        assert_eq!(size.cut_point(5 * MIB), None);
    }

    #[test]
    fn small_entries_share_a_run() {
        let size = LogSize::estimated(1, 3200, 320_000);
        assert_eq!((size.runs.len(), size.cut_point(64_000)), (100, Some(2880)));
    }
}
