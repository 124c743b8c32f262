//! Releases the volumes of a pod that has ended. Its object may stay for long, as a Job's pod does, while the next pod
//! needs the same claim.

use std::sync::Arc;
use std::time::Duration;

use super::life::Stage;
use super::observed::{Observed, Op};
use crate::volume::mount::PodVolumes;

const RETRY: Duration = Duration::from_secs(10);

/// Whether nothing uses the volumes any more. Sidecars still run for a while in the stage `Completed`.
pub(super) fn is_due(stage: Stage, seen: &Observed) -> bool {
    let is_mounting = seen.memory.busy.contains_key(&Op::Volumes);
    stage == Stage::Completed && !seen.anything_alive() && !seen.memory.starting() && !is_mounting
}

/// Retries until it succeeds: a CSI driver may be restarting.
pub(super) async fn run(volumes: Arc<PodVolumes>, uid: String) {
    while let Err(problem) = volumes.release(&uid).await {
        tracing::warn!(uid, problem, "cannot release the volumes of a terminated pod, retrying");
        tokio::time::sleep(RETRY).await;
    }
}
