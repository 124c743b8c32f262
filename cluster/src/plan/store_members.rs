//! The next change that brings the stores' membership closer to the record's. Pure.
//!
//! Each change follows from what is observed, so an interrupted `up` is continued by the next one. A store joins as a learner
//! and votes only when it has caught up; a store that lost its data is removed and joins anew, because it has forgotten its votes.

use std::collections::BTreeSet;

/// A member of the Raft group, by the number in its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Member {
    pub number: u8,
    pub is_learner: bool,
    /// It has run and published its name.
    pub has_started: bool,
    pub is_leader: bool,
}

/// What is seen of the stores. The members are read first: one that has started has written to its folder before.
#[derive(Debug, Clone, Default)]
pub struct Observed {
    pub members: Vec<Member>,
    pub with_data: BTreeSet<u8>,
    pub with_container: BTreeSet<u8>,
}

/// One change, to the store with this number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Remove the container of a store that is no member, and set its data aside.
    Discard(u8),
    /// Start a member's container.
    Start(u8),
    AddLearner(u8),
    Promote(u8),
    MoveLeaderTo(u8),
    Remove(u8),
}

/// The next change toward stores 1 to `wanted` as voters; `None` when they are.
pub fn next(wanted: u8, seen: &Observed) -> Option<Change> {
    let Observed { members, with_data, with_container } = seen;
    let is_member = |number: &u8| members.iter().any(|member| member.number == *number);
    let find = |test: &dyn Fn(&Member) -> bool| members.iter().find(|member| test(member)).map(|member| member.number);
    let has_data = |member: &Member| with_data.contains(&member.number);
    let is_useless = |member: &Member| match member.is_learner {
        true => member.number > wanted || (member.has_started && !has_data(member)),
        false => !has_data(member),
    };
    (with_data.union(with_container).find(|number| !is_member(number)).copied().map(Change::Discard))
        .or_else(|| find(&is_useless).map(Change::Remove))
        .or_else(|| find(&|member| !with_container.contains(&member.number)).map(Change::Start))
        .or_else(|| find(&|member| member.is_learner).map(Change::Promote))
        .or_else(|| (1..=wanted).find(|number| !is_member(number)).map(Change::AddLearner))
        .or_else(|| find(&|member| member.number > wanted && member.is_leader).map(|_| Change::MoveLeaderTo(1)))
        .or_else(|| find(&|member| member.number > wanted).map(Change::Remove))
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Discard(number) => write!(f, "stopping store{number}"),
            Self::Start(number) => write!(f, "starting store{number}"),
            Self::AddLearner(number) => write!(f, "adding store{number} as a learner"),
            Self::Promote(number) => write!(f, "promoting store{number}"),
            Self::MoveLeaderTo(number) => write!(f, "moving the leadership to store{number}"),
            Self::Remove(number) => write!(f, "removing store{number} from the membership"),
        }
    }
}
