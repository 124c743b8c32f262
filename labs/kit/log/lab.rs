//! Lab 4: Raft log and crashes. The task is in README.md.
//!
//! Keep no state between calls. Debug with `eprintln!`: standard output belongs to the grader.

record! {
    pub struct Entry {
        /// The term of the leader that created the entry.
        pub term: usize,
        pub value: String,
    }
}

record! {
    pub struct Append {
        /// The follower's log. Indexes start at 1: entry i is `log[i - 1]`.
        pub log: Vec<Entry>,
        /// The index of the leader's entry just before `entries`; 0 if there is none.
        pub prev_index: usize,
        /// The term of that entry; 0 if there is none.
        pub prev_term: usize,
        /// May be empty.
        pub entries: Vec<Entry>,
    }
}

record! {
    pub struct Appended {
        /// If false, the leader retries from one entry earlier.
        pub ok: bool,
        /// The follower's new log.
        pub log: Vec<Entry>,
        /// Write the log to disk before replying.
        pub sync: bool,
    }
}

record! {
    pub struct Leader {
        pub term: usize,
        /// Already on the leader's disk.
        pub log: Vec<Entry>,
        /// The commit index so far.
        pub commit: usize,
        /// For each of the two followers: the highest index that it has confirmed.
        pub matched: Vec<usize>,
    }
}

record! {
    pub struct Ballot {
        /// The length of the voter's log.
        pub my_last_index: usize,
        /// The term of its last entry; 0 if there is none.
        pub my_last_term: usize,
        /// The same two numbers for the candidate.
        pub last_index: usize,
        pub last_term: usize,
    }
}

/// A follower gets entries from the leader of its term. The message may be a late duplicate.
pub fn on_append(message: Append) -> Appended {
    // solution:
    let (mut log, prev) = (message.log, message.prev_index);
    if prev > log.len() || (prev > 0 && log[prev - 1].term != message.prev_term) {
        return Appended { ok: false, log, sync: false };
    }
    for (at, entry) in (prev..).zip(message.entries) {
        if at >= log.len() || log[at].term != entry.term {
            log.truncate(at);
            log.push(entry);
        }
    }
    Appended { ok: true, log, sync: true }
    // skeleton:
    // Appended { ok: true, log: [message.log, message.entries].concat(), sync: false }
    // end
}

/// Return the leader's new commit index. The writes up to it are acknowledged to the clients.
pub fn commit_index(leader: Leader) -> usize {
    // solution:
    // The leader and one follower are a majority of three.
    let index = leader.matched[0].max(leader.matched[1]);
    if index > leader.commit && leader.log[index - 1].term == leader.term { index } else { leader.commit }
    // skeleton:
    // leader.log.len()
    // end
}

/// The voter has not voted in this term. Is the candidate's log good enough to get the vote?
pub fn grant_vote(ballot: Ballot) -> bool {
    // solution:
    (ballot.last_term, ballot.last_index) >= (ballot.my_last_term, ballot.my_last_index)
    // skeleton:
    // true
    // end
}

functions!(on_append, commit_index, grant_vote);
