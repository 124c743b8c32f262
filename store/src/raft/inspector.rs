//! How the tests in `store/sim` look into a replica. A real replica has no inspector.

use std::sync::Arc;

use crate::disk::state::State;
use crate::mvcc::Position;
use crate::mvcc::writer::Changes;

/// A device of a simulated machine, as `Arc<dyn Inspector>`.
pub trait Inspector: Send + Sync {
    /// These changes are in the state, and not yet known to any client.
    fn applied(&self, state: &State, changes: &Changes, position: Position, index: u64);

    /// The state was opened, or replaced by a snapshot.
    fn replaced(&self, state: &State, position: Position, index: u64);

    /// A peer is about to get this answer.
    fn served(&self, call: super::network::Rare, request: &[u8], answer: &[u8]);

    /// Whether new streams of log entries fail. Heartbeats and votes pass.
    fn blocks_replication(&self) -> bool;
}

pub(crate) fn current() -> Option<Arc<dyn Inspector>> {
    balsa_process::simulation::device()
}
