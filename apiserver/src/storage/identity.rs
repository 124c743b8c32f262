//! Whether an endpoint leads to the store that this API server has been using. Pure.
//!
//! The cluster id alone does not tell: a restored backup may have the same one. So the store must also have reached the newest
//! revision that was seen, and hold the newest write that was seen.

use std::hash::{DefaultHasher, Hasher as _};

use balsa_proto::etcd::mvccpb::KeyValue;
use bytes::Bytes;
use thiserror::Error;

/// A store cluster at a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The cluster id.
    pub cluster: u64,
    /// The revision.
    pub revision: u64,
}

/// One write, without its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fingerprint {
    /// The key.
    pub key: Bytes,
    /// The write's revision.
    pub revision: i64,
    hash: u64,
}

impl Fingerprint {
    /// Of the write that made this version of a key.
    pub fn of(written: &KeyValue) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(&written.value);
        // A copy: the key shares the buffer of a whole response.
        Self { key: Bytes::copy_from_slice(&written.key), revision: written.mod_revision, hash: hasher.finish() }
    }
}

/// Why an endpoint is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum Mismatch {
    /// Another cluster id.
    #[error("belongs to store cluster {found:x}, but this API server uses cluster {pinned:x}")]
    Cluster {
        /// The endpoint's.
        found: u64,
        /// This API server's.
        pinned: u64,
    },
    /// The revision went back.
    #[error("is at revision {found}, but this API server has seen revision {seen}")]
    Revision {
        /// The endpoint's.
        found: u64,
        /// This API server's.
        seen: u64,
    },
    /// The revision went back, and other writes have taken it forward again.
    #[error("has another history at revision {0} than this API server has seen")]
    History(i64),
}

/// Compares an answer with what was `known` before the request was sent. Only a linearizable answer says something about the
/// cluster's revision: any other may come from a member that lags.
pub fn compare(known: Position, answer: Position, is_linearizable: bool) -> Result<(), Mismatch> {
    if answer.cluster != known.cluster {
        return Err(Mismatch::Cluster { found: answer.cluster, pinned: known.cluster });
    }
    if is_linearizable && answer.revision < known.revision {
        return Err(Mismatch::Revision { found: answer.revision, seen: known.revision });
    }
    Ok(())
}

/// The store to use, from the endpoints that answer at start-up. `None`: none answers. The error says that they disagree.
pub fn choose(answers: &[(&str, Position)]) -> Result<Option<Position>, String> {
    let Some((_, newest)) = answers.iter().max_by_key(|(_, position)| position.revision) else { return Ok(None) };
    if answers.iter().all(|(_, position)| position.cluster == newest.cluster) {
        return Ok(Some(*newest));
    }
    let each: Vec<String> = answers.iter().map(|(url, position)| format!("{url} to {:x}", position.cluster)).collect();
    Err(format!(
        "the store endpoints belong to different store clusters ({}): stop the members of the wrong one, or remove them from \
         --store-endpoints",
        each.join(", ")
    ))
}

/// Why an endpoint cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Unusable {
    /// It is down, has no quorum or is a learner.
    #[error("does not answer: {0}")]
    Silent(String),
    /// It leads to another store.
    #[error(transparent)]
    Refused(#[from] Mismatch),
}

/// What follows from a check of all endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// An endpoint is usable, or none contradicts the caches.
    Continue,
    /// None is usable and some lead to another store. The right one may come back; until then the caches may be stale.
    Suspend,
    /// The store was replaced.
    Exit,
}

/// Endpoints of another cluster replace the store only if all are: one that is down may hold the only copy of the data. Within the
/// same cluster a majority decides, as it does in Raft.
pub fn judge(endpoints: &[Result<(), Unusable>]) -> Verdict {
    let refused =
        || endpoints.iter().filter_map(|checked| if let Err(Unusable::Refused(why)) = checked { Some(why) } else { None });
    let went_back = refused().filter(|why| !matches!(why, Mismatch::Cluster { .. })).count();
    if endpoints.iter().any(Result::is_ok) || refused().count() == 0 {
        Verdict::Continue
    } else if refused().count() == endpoints.len() || went_back > endpoints.len() / 2 {
        Verdict::Exit
    } else {
        Verdict::Suspend
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(cluster: u64, revision: u64) -> Position {
        Position { cluster, revision }
    }

    #[test]
    fn a_member_that_lags_has_not_gone_back() {
        assert_eq!(compare(at(1, 9), at(1, 5), false), Ok(()));
        assert_eq!(compare(at(1, 9), at(1, 9), true), Ok(()));
        assert_eq!(compare(at(1, 9), at(1, 5), true), Err(Mismatch::Revision { found: 5, seen: 9 }));
        assert_eq!(compare(at(1, 9), at(2, 9), false), Err(Mismatch::Cluster { found: 2, pinned: 1 }));
    }

    #[test]
    fn a_majority_does_not_choose_the_cluster_at_the_start() {
        assert_eq!(choose(&[]), Ok(None));
        assert_eq!(choose(&[("a", at(1, 3)), ("b", at(1, 7))]), Ok(Some(at(1, 7))));
        let error = choose(&[("a", at(1, 337)), ("b", at(2, 3)), ("c", at(2, 3))]).expect_err("two clusters");
        assert!(error.contains("(a to 1, b to 2, c to 2)"), "{error}");
    }

    #[test]
    fn the_store_counts_as_replaced_only_when_it_cannot_come_back() {
        let endpoint = |word| match word {
            "usable" => Ok(()),
            "down" => Err(Unusable::Silent(String::new())),
            "foreign" => Err(Mismatch::Cluster { found: 2, pinned: 1 }.into()),
            _ => Err(Mismatch::Revision { found: 5, seen: 9 }.into()),
        };
        for (endpoints, expected) in [
            ("down down down", Verdict::Continue),
            ("usable foreign foreign", Verdict::Continue),
            ("older usable down", Verdict::Continue),
            ("down foreign foreign", Verdict::Suspend),
            ("older down down", Verdict::Suspend),
            ("older older down", Verdict::Exit),
            ("foreign foreign foreign", Verdict::Exit),
            ("older", Verdict::Exit),
        ] {
            assert_eq!(judge(&endpoints.split(' ').map(endpoint).collect::<Vec<_>>()), expected, "{endpoints}");
        }
    }
}
