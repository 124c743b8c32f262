//! How many replicas one resource metric asks for. Pure; formulas as in Kubernetes' replica calculator
//! (`pkg/controller/podautoscaler/replica_calculator.go`).
//!
//! Example: target 50 % of the request, three ready pods at 90 %: ratio 1.8, 5.4, so 6 replicas. Pods that are not ready
//! count as idle when that makes the step up smaller, pods without a sample as fully busy when that makes the step down
//! smaller; where the step would change its direction by that there is none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use balsa_api::quantity::Quantity;
use k8s_openapi::api::core::v1::{Pod, ResourceRequirements};
use k8s_openapi::jiff::Timestamp;

use crate::common::{pods, time};

pub(super) const NO_PODS: &str = "no pods returned by selector while calculating replica count";

/// What a pod used of a resource, thousandths.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sample {
    /// End of the time over which it was measured.
    pub at: Timestamp,
    /// Over which time.
    pub window: Duration,
    /// Thousandths of a core, or of a byte.
    pub millis: i64,
}

/// By name of the pod.
pub type Samples = BTreeMap<String, Sample>;

/// Ratios within these bounds change nothing.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Tolerance {
    /// Below one.
    pub down: f64,
    /// Above one.
    pub up: f64,
}

impl Tolerance {
    pub(super) fn covers(&self, ratio: f64) -> bool {
        (1.0 - self.down) <= ratio && ratio <= (1.0 + self.up)
    }
}

/// When a young pod's CPU counts.
#[derive(Debug, Clone, Copy)]
pub struct Youth {
    /// So long after its start what it uses while it gets going is not taken for its load.
    pub initialization: Duration,
    /// A pod that became unready within this time was never ready.
    pub readiness_delay: Duration,
}

/// What the target is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// Percent of the requests.
    Utilization(i32),
    /// Thousandths per pod.
    Average(i64),
}

/// The question.
#[derive(Debug, Clone, Copy)]
pub struct Question<'a> {
    /// Replicas now.
    pub current: i32,
    /// What is wanted.
    pub target: Target,
    /// `cpu`, `memory`
    pub resource: &'a str,
    /// Of one container alone; empty for the whole pod.
    pub container: &'a str,
    /// What is let be.
    pub tolerance: Tolerance,
    /// When a young pod counts.
    pub youth: Youth,
}

/// The answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Answer {
    /// So many replicas.
    pub replicas: i32,
    /// Percent of the requests now; 0 for a target that is no share.
    pub utilization: i32,
    /// Thousandths per pod now.
    pub average: i64,
}

#[derive(Debug, Default)]
struct Groups {
    ready: usize,
    unready: BTreeSet<String>,
    missing: BTreeSet<String>,
    ignored: BTreeSet<String>,
}

/// Whether a running pod's CPU sample says nothing of its load.
fn is_unready(pod: &Pod, sample: &Sample, youth: Youth, now: Timestamp) -> bool {
    let started = pod.status.as_ref().and_then(|status| status.start_time.as_ref()).map(|time| time.0);
    let (Some(ready), Some(started)) = (pods::condition(pod, "Ready"), started) else { return true };
    let changed = ready.last_transition_time.as_ref().map_or(Timestamp::UNIX_EPOCH, |time| time.0);
    if time::after(started, youth.initialization) > now {
        ready.status == "False" || sample.at < time::after(changed, sample.window)
    } else {
        ready.status == "False" && time::after(started, youth.readiness_delay) > changed
    }
}

fn group(all: &[Arc<Pod>], samples: &Samples, question: &Question<'_>, now: Timestamp) -> Groups {
    let mut groups = Groups::default();
    for pod in all {
        let name = pods::name(pod).to_owned();
        let phase = pods::phase(pod);
        if pods::is_terminating(pod) || phase == "Failed" {
            groups.ignored.insert(name);
        } else if phase == "Pending" {
            groups.unready.insert(name);
        } else if let Some(sample) = samples.get(&name) {
            if question.resource == "cpu" && is_unready(pod, sample, question.youth, now) {
                groups.unready.insert(name);
            } else {
                groups.ready += 1;
            }
        } else {
            groups.missing.insert(name);
        }
    }
    groups
}

fn asked(resources: Option<&ResourceRequirements>, resource: &str) -> Option<i64> {
    let text = resources?.requests.as_ref()?.get(resource)?;
    Some(text.0.parse::<Quantity>().ok()?.millis())
}

/// What a pod requests of the resource, thousandths.
fn request(pod: &Pod, resource: &str, container: &str) -> Result<i64, String> {
    let name = pods::name(pod);
    let Some(spec) = &pod.spec else { return Ok(0) };
    if container.is_empty() && spec.resources.as_ref().is_some_and(|own| own.requests.is_some()) {
        return asked(spec.resources.as_ref(), resource)
            .ok_or_else(|| format!("missing pod-level request for {resource} in Pod {name}"));
    }
    let mut sum: i64 = 0;
    for one in balsa_api::pod::running_containers(spec).filter(|one| container.is_empty() || one.name == container) {
        let found = asked(one.resources.as_ref(), resource)
            .ok_or_else(|| format!("missing request for {resource} in container {} of Pod {name}", one.name))?;
        sum = sum.saturating_add(found);
        if one.name == container {
            return Ok(sum);
        }
    }
    if container.is_empty() { Ok(sum) } else { Err(format!("container {container} not found in Pod {name}")) }
}

/// (ratio of use to target, percent of the requests, thousandths per pod)
fn ratio(values: &BTreeMap<String, i64>, requests: &BTreeMap<String, i64>, target: Target) -> Result<(f64, i32, i64), String> {
    match target {
        Target::Average(wanted) => {
            let sum = values.values().fold(0i64, |sum, value| sum.saturating_add(*value));
            let average = sum / i64::try_from(values.len().max(1)).unwrap_or(i64::MAX);
            Ok((average as f64 / wanted as f64, 0, average))
        }
        Target::Utilization(wanted) => {
            let known: Vec<(i64, i64)> =
                values.iter().filter_map(|(name, value)| Some((*value, *requests.get(name)?))).collect();
            let (used, asked) = known.iter().fold((0i128, 0i128), |(used, asked), (value, request)| {
                (used + i128::from(*value), asked + i128::from(*request))
            });
            if asked == 0 {
                return Err("no metrics returned matched known pods".to_owned());
            }
            let percent = i32::try_from(used * 100 / asked).unwrap_or(i32::MAX);
            let average = i64::try_from(used / i128::try_from(known.len().max(1)).unwrap_or(1)).unwrap_or(i64::MAX);
            Ok((f64::from(percent) / f64::from(wanted), percent, average))
        }
    }
}

#[expect(clippy::cast_possible_truncation, reason = "the cast saturates, which is what is wanted")]
pub(super) fn ceil(replicas: f64) -> i32 {
    replicas.ceil() as i32
}

/// Counts. `all`: the pods of the target's selector; `samples`: what the metrics API says of them.
pub fn replicas(question: &Question<'_>, all: &[Arc<Pod>], samples: &Samples, now: Timestamp) -> Result<Answer, String> {
    if all.is_empty() {
        return Err(NO_PODS.to_owned());
    }
    let groups = group(all, samples, question, now);
    let counted = |name: &String| !groups.ignored.contains(name) && !groups.unready.contains(name);
    let mut values: BTreeMap<String, i64> =
        samples.iter().filter(|(name, _)| counted(name)).map(|(name, sample)| (name.clone(), sample.millis)).collect();
    if values.is_empty() {
        return Err("did not receive metrics for targeted pods (pods might be unready)".to_owned());
    }
    let mut requests = BTreeMap::new();
    if matches!(question.target, Target::Utilization(_)) {
        for pod in all {
            requests.insert(pods::name(pod).to_owned(), request(pod, question.resource, question.container)?);
        }
    }
    let (first, utilization, average) = ratio(&values, &requests, question.target)?;
    let answer = |replicas: i32| Answer { replicas, utilization, average };
    let up_with_unready = !groups.unready.is_empty() && first > 1.0;
    if !up_with_unready && groups.missing.is_empty() {
        let kept = question.tolerance.covers(first);
        return Ok(answer(if kept { question.current } else { ceil(first * groups.ready as f64) }));
    }
    for name in &groups.missing {
        let assumed = match question.target {
            _ if first > 1.0 => Some(0),
            _ if first >= 1.0 => None,
            Target::Average(wanted) => Some(wanted),
            Target::Utilization(wanted) => {
                let own = requests.get(name).copied().unwrap_or(0);
                Some(own.saturating_mul(i64::from(wanted.max(100))) / 100)
            }
        };
        values.extend(assumed.map(|millis| (name.clone(), millis)));
    }
    if up_with_unready {
        values.extend(groups.unready.iter().map(|name| (name.clone(), 0)));
    }
    let (second, ..) = ratio(&values, &requests, question.target)?;
    let turned = (first < 1.0 && second > 1.0) || (first > 1.0 && second < 1.0);
    if question.tolerance.covers(second) || turned {
        return Ok(answer(question.current));
    }
    let wanted = ceil(second * values.len() as f64);
    let backwards = (second < 1.0 && wanted > question.current) || (second > 1.0 && wanted < question.current);
    Ok(answer(if backwards { question.current } else { wanted }))
}
