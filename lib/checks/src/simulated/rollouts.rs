//! The steps of a Deployment against its strategy. The workloads give their bounds as numbers.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::faults::{oldest_report, skew};
use super::kinds::Kind;
use super::object::number;
use super::replay::{Moment, Step, replay};
use super::state::{State, count};
use crate::Checked;
use crate::record::{Change, Micros, Part, Record, SECOND};

/// The Deployment's `replicas` for which a ReplicaSet got its size.
fn sized_for(set: &Change) -> Option<usize> {
    set.annotation("deployment.kubernetes.io/desired-replicas")?.parse().ok()
}

/// Then all its ReplicaSets are resized in proportion, whatever the strategy: `isScalingEvent` and `scale` in Kubernetes'
/// pkg/controller/deployment/sync.go.
fn is_scaling(sets: &[&Change], replicas: usize) -> bool {
    sets.iter().any(|set| set.replicas() > 0 && sized_for(set) != Some(replicas))
}

/// Whether the controller may not know the size of a ReplicaSet: its cache may lack the write, and it had no answer. Kubernetes
/// takes all sizes from its cache (`getAllReplicaSetsAndSyncRevision` in the same file).
fn is_unsure(moment: &Moment<'_, '_>, deployment: &Change) -> bool {
    moment.recent_writes().any(|(write, replaced)| {
        let is_resize = write.owner() == Some(deployment.uid()) && write.replicas() != replaced.map_or(0, Change::replicas);
        is_resize && !moment.is_answered(write)
    })
}

fn min_ready(set: &Change) -> Micros {
    number(set.replica_set().and_then(|set| set.spec.min_ready_seconds)) as u64 * SECOND
}

pub fn excuses(moment: &Moment<'_, '_>) -> bool {
    moment.state.all(Kind::Deployment).into_iter().any(|deployment| {
        let sets = moment.state.children(deployment, Kind::ReplicaSet);
        let depends_on_clocks = skew(moment.record) > 0 && sets.len() > 1 && sets.iter().any(|set| min_ready(set) > 0);
        is_scaling(&sets, deployment.replicas()) || is_unsure(moment, deployment) || depends_on_clocks
    })
}

/// `maxSurge` and `maxUnavailable`
fn bounds(deployment: &Change) -> [usize; 2] {
    let update = deployment.deployment().and_then(|own| own.spec.strategy.as_ref()?.rolling_update.clone()).unwrap_or_default();
    [update.max_surge, update.max_unavailable]
        .map(|bound| if let Some(IntOrString::Int(pods)) = bound { number(pods) } else { 0 })
}

pub fn bounded(record: &Record, cases: &mut usize) -> Checked {
    replay(record, &mut |step| {
        let set = step.after;
        let old_size = step.before.map_or(0, Change::replicas);
        let size = set.replicas();
        let Some(deployment) = step.state.owner_of(set).filter(|_| set.is(Kind::ReplicaSet) && size != old_size) else {
            return Ok(());
        };
        let versions = step.recent_versions(deployment);
        let Some(wanted) = sized_for(set).filter(|wanted| versions.iter().any(|version| version.replicas() == *wanted)) else {
            return step.violation(&format!("is sized for replicas that {} does not have", deployment.title()), &[deployment]);
        };
        let mut others = step.state.children(deployment, Kind::ReplicaSet);
        if is_scaling(&others, wanted) || !step.is_answered(set) || is_unsure(step, deployment) {
            return Ok(());
        }
        others.retain(|other| other.key != set.key);
        let total = size + others.iter().map(|other| other.replicas()).sum::<usize>();
        // `scale` also runs for a paused Deployment, and gives all replicas to its only ReplicaSet with any.
        let is_paused = versions.iter().any(|version| version.is_held());
        if others.is_empty() || (is_paused && total == size && size == wanted) {
            return Ok(());
        }
        *cases += 1;
        let [surge, unavailable] = bounds(deployment);
        let is_kept = if deployment.recreates() {
            let pods_have_ended = &mut |state: &State<'_>| {
                others.iter().flat_map(|other| state.children(other, Kind::Pod)).all(Change::is_finished)
            };
            size < old_size || step.recently(pods_have_ended)
        } else if size > old_size {
            total <= wanted + surge
        } else {
            leaves_enough(step, &others, wanted.saturating_sub(unavailable))
        };
        if is_kept {
            return Ok(());
        }
        others.push(deployment);
        step.violation(&format!("is scaled from {old_size} to {size}, against the strategy of {}", deployment.title()), &others)
    })
}

/// Whether a ReplicaSet may shrink as it does. The controller goes by the ReplicaSets' statuses.
fn leaves_enough(step: &Step<'_, '_>, others: &[&Change], least: usize) -> bool {
    let set = step.after;
    let size = set.replicas();
    let oldest = oldest_report(step.record, Part::Controllers, step.at);
    // Pods that are not yet available may always go.
    let mut ready_for = min_ready(set);
    // That wait starts by the node's clock and ends by the controller's: `IsPodAvailable` in Kubernetes' pkg/api/v1/pod/util.go.
    if ready_for > 0 {
        ready_for += skew(step.record);
    }
    let mut available = step.state.children(set, Kind::Pod);
    available.retain(|pod| {
        !step.since(oldest.saturating_sub(ready_for), &mut |state| !state.with_uid(pod.uid()).is_some_and(Change::is_serving))
    });
    available.len() <= size
        || step.since(oldest, &mut |state| {
            let serving = |set| count(&state.children(set, Kind::Pod), Change::is_serving);
            serving(set) <= size || size + others.iter().map(|other| serving(other)).sum::<usize>() >= least
        })
}
