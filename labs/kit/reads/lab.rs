//! Lab 1: who may answer? The task is in README.md.
//!
//! Keep no state between calls. Debug with `eprintln!`: standard output belongs to the grader.

choice! {
    pub enum Answer {
        Yes = "yes",
        No = "no",
        Ask = "ask",
    }
}

record! {
    pub struct Reply {
        /// The replica that replied.
        pub name: String,
        /// The newest term that it knows.
        pub term: usize,
    }
}

record! {
    pub struct Replica {
        /// This replica believes that it is the leader.
        pub leader: bool,
        /// The newest term that it knows.
        pub term: usize,
        /// The number of replicas, including this one.
        pub members: usize,
        /// By its own clock, a majority answered it a moment ago.
        pub heard_recently: bool,
        /// It has asked the others since this read arrived.
        pub asked: bool,
        /// The replies to that question. It does not reply to itself.
        pub replies: Vec<Reply>,
    }
}

/// A client wants to read. Answer from the local copy (yes), refuse (no), or ask the other replicas first (ask)?
pub fn may_answer(replica: Replica) -> Answer {
    // solution:
    if !replica.leader {
        return Answer::No;
    }
    if !replica.asked {
        return Answer::Ask;
    }
    let agree = 1 + replica.replies.iter().filter(|reply| reply.term == replica.term).count();
    if agree > replica.members / 2 { Answer::Yes } else { Answer::No }
    // skeleton:
    // if replica.leader { Answer::Yes } else { Answer::No }
    // end
}

functions!(may_answer);
