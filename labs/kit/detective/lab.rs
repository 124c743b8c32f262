//! Lab 8: find the planted bug. The task is in README.md.
//!
//! Keep no state between calls. Debug with `eprintln!`: standard output belongs to the grader.

choice! {
    pub enum Outcome {
        Ok = "ok",
        Failed = "failed",
        Timeout = "timeout",
    }
}

choice! {
    pub enum Bug {
        None = "none",
        AckBeforeSync = "ack_before_sync",
        ApplyTwice = "apply_twice",
        KeepTruncated = "keep_truncated",
        SkipReadIndex = "skip_read_index",
        DropWatchEvent = "drop_watch_event",
    }
}

record! {
    pub struct Write {
        /// Appended to the store's list. No two writes have the same value.
        pub value: usize,
        pub outcome: Outcome,
        /// The time at which the client got this outcome.
        pub end: usize,
    }
}

record! {
    pub struct Read {
        /// The time at which the client sent the read.
        pub start: usize,
        /// The time at which it got the reply.
        pub end: usize,
        /// The list in the reply.
        pub seen: Vec<usize>,
    }
}

record! {
    pub struct History {
        pub writes: Vec<Write>,
        pub reads: Vec<Read>,
        /// The values that a watcher has received so far, in order.
        pub watched: Vec<usize>,
        /// The store's true list at the end, after all faults.
        pub stored: Vec<usize>,
    }
}

/// Return the bug that this history proves, or none if a correct store could have produced it.
pub fn diagnose(history: History) -> Bug {
    // solution:
    let History { writes, reads, watched, stored } = history;
    let with = |outcome| writes.iter().filter(move |write| write.outcome == outcome);
    let stale = |read: &Read| with(Outcome::Ok).any(|write| write.end < read.start && !read.seen.contains(&write.value));
    if with(Outcome::Ok).any(|write| !stored.contains(&write.value)) {
        Bug::AckBeforeSync
    } else if (0..stored.len()).any(|i| stored[..i].contains(&stored[i])) {
        Bug::ApplyTwice
    } else if with(Outcome::Failed).any(|write| stored.contains(&write.value)) {
        Bug::KeepTruncated
    } else if reads.iter().any(stale) {
        Bug::SkipReadIndex
    } else if !stored.starts_with(&watched) {
        Bug::DropWatchEvent
    } else {
        Bug::None
    }
    // skeleton:
    // if history.writes.iter().any(|write| !history.stored.contains(&write.value)) {
    //     return Bug::AckBeforeSync;
    // }
    // Bug::None
    // end
}

functions!(diagnose);
