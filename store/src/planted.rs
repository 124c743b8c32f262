//! Bugs that can be switched on to test the checkers: in a simulated process, or by `balsa chaos --plant` in a store that was built
//! with the feature `planted-bugs`.

/// Whether the bug of this name is on. `store/sim/src/mutations.rs` describes each.
macro_rules! planted {
    ($bug:ident) => {
        balsa_process::simulation::is_planted(stringify!($bug))
            || (cfg!(feature = "planted-bugs") && $crate::planted::is_switched_on(stringify!($bug)))
    };
}
pub(crate) use planted;

/// Whether the failpoint names this bug.
pub fn is_switched_on(bug: &str) -> bool {
    use balsa_process::failpoint::{PLANTED_BUG, PLANTED_BUGS};

    let chosen = PLANTED_BUG.value().and_then(|place| PLANTED_BUGS.get(usize::try_from(place - 1).ok()?));
    chosen.inspect(|chosen| PLANTED_BUG.prove(&format!("the store runs with the bug {chosen}"))) == Some(&bug)
}

/// True in this many of a thousand calls.
pub fn chance(thousandths: u64) -> bool {
    balsa_chance::random_range(0..1000) < thousandths
}

/// The response of a follower that has stored all of an append.
pub fn all_of(request: &balsa_proto::raft::AppendRequest) -> balsa_proto::raft::AppendResponse {
    let last = request.entries.last().map(|entry| balsa_proto::raft::LogId { term: entry.term, index: entry.index });
    balsa_proto::raft::AppendResponse { matched: last.or(request.previous), ..Default::default() }
}
