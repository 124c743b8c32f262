//! Revokes, through the log, what has expired while this replica leads, and notes how much time is left to the others.
//! Which leases those are is [`super::table`]'s
//! business.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{StreamExt as _, iter};

use crate::replica::Replica;

/// Leases that are due within this time share a round.
const MIN_PAUSE: Duration = Duration::from_millis(200);
/// The shortest time to live: a lease granted during a pause cannot expire before it ends.
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// Leases revoked in one round, and of those at the same time.
const PER_ROUND: usize = 500;
const AT_ONCE: usize = 16;

/// Runs until the replica stops.
pub async fn run(replica: Arc<Replica>) {
    let mut led = replica.leadership();
    loop {
        let pause = replica.next_lease_due().unwrap_or(MAX_PAUSE).clamp(MIN_PAUSE, MAX_PAUSE);
        tokio::select! {
            biased;
            () = replica.stop().cancelled() => return,
            changed = led.changed() => {
                if changed.is_err() {
                    return;
                }
                replica.lead_leases();
            }
            // Leases expire only at the leader.
            () = tokio::time::sleep(pause), if replica.leads() => {}
        }
        if let Err(status) = replica.checkpoint_due(PER_ROUND).await {
            tracing::debug!(%status, "lease checkpoint failed, retrying");
        }
        let expired = replica.expired_leases(PER_ROUND);
        iter(expired)
            .for_each_concurrent(AT_ONCE, |id| {
                let replica = &replica;
                async move {
                    tracing::debug!(id, "lease expired");
                    // Not the leader any more, or too slow: the next round, or the next leader, tries again.
                    if let Err(status) = replica.revoke_expired(id).await {
                        tracing::debug!(id, %status, "cannot revoke expired lease, retrying");
                    }
                }
            })
            .await;
    }
}
