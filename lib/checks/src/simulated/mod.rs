//! The checks that only a simulated run gets, since they need every write, the exact times of faults and all requests of the user.
//!
//! They state Kubernetes' documented behaviour without the controllers' code. What must happen is in `wanted/`. What must not happen
//! is judged at each write. A component decides on its cache, so a write is right if some recent state justifies it; `faults.rs`
//! says how old that state may be.

mod deletions;
pub(crate) mod faults;
pub mod late_bindings;
pub(crate) mod leaders;
mod objects;
mod progress;
mod replay;
mod replicas;
pub mod state;
#[cfg(test)]
mod tests;
pub mod wanted;

use crate::Checker;
use crate::record::Record;

const CHECKS: [(u8, &str, Checker); 4] = [
    (4, "a node that can reach the API is not declared lost", progress::nodes_kept),
    (10, "no process panics or exits by itself", progress::no_crash),
    (10, "the cluster makes progress between faults", progress::no_standstill),
    (10, "the wanted state stays", progress::stays),
];

const POD_CHECKS: [(u8, &str, Checker); 13] = [
    (3, "a pod is bound to a node that suits it", objects::bound_suitably),
    (3, "a controller creates no surplus pod", replicas::no_surplus),
    (3, "a finished pod stays finished", objects::stays_finished),
    (4, "nothing is deleted without a cause", deletions::have_causes),
    (4, "a healthy pod stays ready", objects::stays_ready),
    (5, "a deletion waits for what depends on the object", deletions::wait_for_dependents),
    (6, "no pod stays ready on a lost node", progress::lost_pods_marked),
    (6, "a Job counts each pod once", replicas::jobs_count),
    (6, "a rollout keeps to its strategy", replicas::rollouts_bounded),
    (6, "a StatefulSet starts its pods in order", replicas::started_in_order),
    (6, "a CronJob keeps its concurrency policy", replicas::no_concurrent_jobs),
    (6, "pods stay within their quota", objects::within_quota),
    (6, "an address or a volume has one owner", objects::given_once),
];

pub(crate) fn checks(record: &Record) -> impl Iterator<Item = (u8, &'static str, Checker)> {
    CHECKS.into_iter().chain(POD_CHECKS.into_iter().filter(|_| record.has_pods)).filter(|_| record.simulated.is_some())
}
