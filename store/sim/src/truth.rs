//! What really happened: the changes of every revision as the first replica applied them, and whether all others agree.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::ControlFlow;

use balsa_checks::history::Seen;
use balsa_checks::history::etcd::text;
use balsa_store::disk::state::{LEDGER, MEMBERSHIP, State};
use balsa_store::error::Fault;
use balsa_store::mvcc::writer::Changes;
use balsa_store::mvcc::{Change, End, KeyRange, View as _};
use bytes::Bytes;

/// A key and what it became; nothing when it was deleted.
pub type Became = (String, Option<Seen>);

/// See the module.
#[derive(Default)]
pub struct Truth {
    /// Every revision's changes, in order.
    pub revisions: BTreeMap<i64, Vec<Became>>,
    /// Applied index → hash of the state there, and who was there first.
    pub hashes: BTreeMap<u64, (u64, usize)>,
    /// When each lease was first seen to be gone, milliseconds.
    pub revoked: BTreeMap<i64, u64>,
    /// Who led each term.
    pub leaders: BTreeMap<u64, u64>,
}

impl Truth {
    /// The last revision.
    pub fn revision(&self) -> i64 {
        self.revisions.last_key_value().map_or(1, |(revision, _)| *revision)
    }

    pub fn learn(&mut self, number: usize, changes: &Changes, now: u64) -> Result<(), String> {
        let mut by_revision: BTreeMap<i64, Vec<Became>> = BTreeMap::new();
        for change in &changes.changes {
            by_revision.entry(change.version.main).or_default().push(became(change));
        }
        for (revision, changes) in by_revision {
            match self.revisions.get(&revision) {
                Some(known) if *known != changes => {
                    return Err(format!("store{} applied at revision {revision} {changes:?}, another {known:?}", number + 1));
                }
                Some(_) => {}
                None if revision != self.revision() + 1 => {
                    return Err(format!("store{} applied revision {revision} after {}", number + 1, self.revision()));
                }
                None => {
                    self.revisions.insert(revision, changes);
                }
            }
        }
        for (lease, _) in changes.leases.iter().filter(|(_, record)| record.is_none()) {
            self.revoked.entry(*lease).or_insert(now);
        }
        Ok(())
    }
}

fn became(change: &Change) -> Became {
    let version = &change.version;
    let seen = (!version.is_tombstone()).then(|| Seen {
        value: text(&version.value),
        create: version.create,
        modified: version.main,
        version: version.version,
        lease: version.lease,
    });
    (text(&change.key), seen)
}

/// Everything that a replica can show of its newest revision, and who the members are.
pub fn hash(state: &State) -> Result<u64, Fault> {
    let (members, ledger) = (state.meta(MEMBERSHIP)?, state.meta(LEDGER)?);
    state.read(|view| {
        balsa_store::disk::counts::check(view)?;
        let position = view.position()?;
        let mut hasher = DefaultHasher::new();
        (members, ledger).hash(&mut hasher);
        (position.revision, position.compacted).hash(&mut hasher);
        let all = KeyRange { start: Bytes::new(), end: End::Unbounded };
        view.scan(&all, position.revision, false, &mut |key, version| {
            (key, version.main, version.sub, version.create, version.version, version.lease, version.value).hash(&mut hasher);
            ControlFlow::Continue(())
        })?;
        for (id, lease) in view.leases()? {
            (id, lease.ttl, lease.remaining, view.lease_keys(id)?).hash(&mut hasher);
        }
        Ok(hasher.finish())
    })
}
