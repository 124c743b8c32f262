//! Decides what becomes of an autoscaler and its target: conditions, events, the new scale. Pure; reasons and words as in
//! Kubernetes' `pkg/controller/podautoscaler/horizontal.go`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use balsa_api::quantity::{Format, Quantity};
use k8s_openapi::api::autoscaling::v2::{
    ContainerResourceMetricStatus, HorizontalPodAutoscaler, HorizontalPodAutoscalerCondition, HorizontalPodAutoscalerSpec,
    HorizontalPodAutoscalerStatus, MetricSpec, MetricStatus, MetricTarget, MetricValueStatus, ResourceMetricStatus,
};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as ApiQuantity;
use k8s_openapi::jiff::Timestamp;

use super::Settings;
use super::behavior::{Bounds, Memory, Word};
use super::custom::{Reading, Values};
use super::replicas::{Question, Sample, Samples, Target, Tolerance, replicas};
use crate::common::{Key, Note, time};

/// What the metrics API says of one pod.
#[derive(Debug, Clone, PartialEq)]
pub struct Usage {
    /// The pod.
    pub pod: String,
    /// When it was measured.
    pub at: Timestamp,
    /// Over which time.
    pub window: Duration,
    /// By container and resource, thousandths.
    pub containers: Vec<(String, BTreeMap<String, i64>)>,
}

/// The target, as its scale shows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Scale {
    /// What it is asked for.
    pub replicas: i32,
    /// How many pods it has.
    pub present: i32,
    /// `app=web`
    pub selector: String,
}

/// What there is.
#[derive(Debug, Clone)]
pub struct Observed {
    /// The target.
    pub scale: Scale,
    /// Why the scale's selector cannot be read, where it cannot.
    pub selector_problem: Option<String>,
    /// The pods that it selects.
    pub pods: Vec<Arc<Pod>>,
    /// All autoscalers whose targets select some of these pods, this one included.
    pub claimants: Vec<Key>,
    /// What these pods use; the error in words.
    pub usage: Result<Vec<Usage>, String>,
    /// The adapters' answers, one for each metric of the autoscaler.
    pub values: Vec<Result<Values, String>>,
}

/// A change of the target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rescale {
    /// Replicas before.
    pub from: i32,
    /// Replicas after.
    pub to: i32,
    /// Why.
    pub reason: String,
}

/// The outcome.
#[derive(Debug, Clone, PartialEq)]
pub struct Decision {
    /// The whole status, as it is to be written where it differs.
    pub status: HorizontalPodAutoscalerStatus,
    /// Events about the autoscaler.
    pub notes: Vec<Note>,
    /// What to make of the target.
    pub rescale: Option<Rescale>,
    /// What went wrong, for the log.
    pub problem: Option<String>,
}

pub(super) struct MetricAnswer {
    pub replicas: i32,
    pub name: String,
    pub status: MetricStatus,
}

pub(super) struct MetricProblem {
    reason: &'static str,
    /// As the event says it.
    inner: String,
    /// As the summary says it.
    outer: String,
}

/// Sets a condition; its transition time follows its status.
fn set(status: &mut HorizontalPodAutoscalerStatus, kind: &str, holds: bool, reason: &str, message: &str, now: Timestamp) {
    let conditions = status.conditions.get_or_insert_default();
    let text = if holds { "True" } else { "False" };
    let since = match conditions.iter().find(|present| present.type_ == kind) {
        Some(present) if present.status == text => present.last_transition_time.clone(),
        _ => time::api(now),
    };
    let condition = HorizontalPodAutoscalerCondition {
        type_: kind.to_owned(),
        status: text.to_owned(),
        reason: Some(reason.to_owned()),
        message: Some(message.to_owned()),
        last_transition_time: since,
        observed_generation: status.observed_generation,
    };
    match conditions.iter_mut().find(|present| present.type_ == kind) {
        Some(present) => *present = condition,
        None => conditions.push(condition),
    }
}

fn tolerance(spec: &HorizontalPodAutoscalerSpec, settings: &Settings) -> Tolerance {
    let given = settings.horizontal_pod_autoscaler_tolerance;
    let own = |rules: Option<&k8s_openapi::api::autoscaling::v2::HPAScalingRules>| {
        let text = rules.and_then(|rules| rules.tolerance.as_ref())?;
        Some(text.0.parse::<Quantity>().ok()?.as_f64())
    };
    let behavior = spec.behavior.as_ref();
    Tolerance {
        down: own(behavior.and_then(|behavior| behavior.scale_down.as_ref())).unwrap_or(given),
        up: own(behavior.and_then(|behavior| behavior.scale_up.as_ref())).unwrap_or(given),
    }
}

/// Samples of whole pods, or of one container.
fn samples(usage: &[Usage], resource: &str, container: &str) -> Samples {
    let mut samples = Samples::new();
    for one in usage {
        let mut parts = one.containers.iter().filter(|(name, _)| container.is_empty() || name == container).peekable();
        if parts.peek().is_none() {
            continue;
        }
        let sum = parts.try_fold(0i64, |sum, (_, use_of)| use_of.get(resource).map(|millis| sum.saturating_add(*millis)));
        if let Some(millis) = sum {
            samples.insert(one.pod.clone(), Sample { at: one.at, window: one.window, millis });
        }
    }
    samples
}

fn quantity(resource: &str, millis: i64) -> ApiQuantity {
    let quantity = Quantity::from_millis(millis);
    let whole = resource == "memory" && millis % 1000 == 0;
    ApiQuantity(if whole { Quantity::from_units(millis / 1000, Format::BinarySi).to_string() } else { quantity.to_string() })
}

/// What a resource metric asks for. `container`: empty for whole pods.
fn resource_metric(
    hpa: &HorizontalPodAutoscaler,
    observed: &Observed,
    settings: &Settings,
    (resource, container, target): (&str, &str, &MetricTarget),
    now: Timestamp,
) -> Result<(i32, String, MetricValueStatus), String> {
    let wanted = match (&target.average_value, target.average_utilization) {
        (Some(value), _) => Target::Average(value.0.parse::<Quantity>().map_err(|error| error.to_string())?.millis()),
        (None, Some(percent)) => Target::Utilization(percent),
        (None, None) => {
            return Err("invalid resource metric source: neither an average utilization target nor an average value (usage) \
                        target was set"
                .to_owned());
        }
    };
    let what = if matches!(wanted, Target::Average(_)) { "usage" } else { "utilization" };
    let failed = |problem: String| format!("failed to get {resource} {what}: {problem}");
    let unread = |problem: &str| failed(format!("unable to get metrics for resource {resource}: {problem}"));
    let usage = observed.usage.as_ref().map_err(|problem| unread(problem))?;
    if usage.is_empty() {
        return Err(unread("no metrics returned from resource metrics API"));
    }
    let question = Question {
        current: observed.scale.replicas,
        target: wanted,
        resource,
        container,
        tolerance: tolerance(&hpa.spec, settings),
        youth: settings.youth(),
    };
    let answer = replicas(&question, &observed.pods, &samples(usage, resource, container), now).map_err(failed)?;
    let utilization = matches!(wanted, Target::Utilization(_)).then_some(answer.utilization);
    let name = match (wanted, container.is_empty()) {
        (Target::Average(_), _) => format!("{resource} resource"),
        (Target::Utilization(_), true) => format!("{resource} resource utilization (percentage of request)"),
        (Target::Utilization(_), false) => format!("{resource} container resource utilization (percentage of request)"),
    };
    let current =
        MetricValueStatus { average_utilization: utilization, average_value: Some(quantity(resource, answer.average)), value: None };
    Ok((answer.replicas, name, current))
}

pub(super) fn problem(reason: &'static str, before: &str, inner: String) -> MetricProblem {
    MetricProblem { reason, outer: format!("{before}: {inner}"), inner }
}

/// What one metric asks for.
fn metric(
    hpa: &HorizontalPodAutoscaler,
    observed: &Observed,
    settings: &Settings,
    spec: &MetricSpec,
    values: &Result<Values, String>,
    now: Timestamp,
) -> Result<MetricAnswer, MetricProblem> {
    let namespace = hpa.metadata.namespace.as_deref().unwrap_or_default();
    let reading = Reading { namespace, observed, values, tolerance: tolerance(&hpa.spec, settings) };
    if let Some(source) = &spec.pods {
        return reading.pods(source, settings.youth(), now);
    } else if let Some(source) = &spec.object {
        return reading.object(source);
    } else if let Some(source) = &spec.external {
        return reading.external(source);
    }
    let plain = MetricStatus { type_: spec.type_.clone(), ..MetricStatus::default() };
    match (&spec.resource, &spec.container_resource) {
        (Some(source), _) if spec.type_ == "Resource" => {
            let asked = (source.name.as_str(), "", &source.target);
            let (replicas, name, current) = resource_metric(hpa, observed, settings, asked, now)
                .map_err(|inner| problem("FailedGetResourceMetric", &format!("failed to get {} resource metric value", source.name), inner))?;
            let resource = Some(ResourceMetricStatus { name: source.name.clone(), current });
            Ok(MetricAnswer { replicas, name, status: MetricStatus { resource, ..plain } })
        }
        (_, Some(source)) if spec.type_ == "ContainerResource" => {
            let asked = (source.name.as_str(), source.container.as_str(), &source.target);
            let before = format!("failed to get {} container metric value", source.container);
            let (replicas, name, current) = resource_metric(hpa, observed, settings, asked, now)
                .map_err(|inner| problem("FailedGetContainerResourceMetric", &before, inner))?;
            let status = ContainerResourceMetricStatus { container: source.container.clone(), name: source.name.clone(), current };
            Ok(MetricAnswer { replicas, name, status: MetricStatus { container_resource: Some(status), ..plain } })
        }
        _ => {
            let inner = format!("unknown metric source type {:?}", spec.type_);
            Err(MetricProblem { reason: "InvalidMetricSourceType", outer: inner.clone(), inner })
        }
    }
}

/// A target without replicas is left alone, unless the autoscaler itself has scaled it to zero.
pub fn is_disabled(hpa: &HorizontalPodAutoscaler, scale: &Scale) -> bool {
    let mut conditions = hpa.status.iter().flat_map(|status| status.conditions.iter().flatten());
    scale.replicas == 0 && !conditions.any(|condition| condition.type_ == "ScaledToZero" && condition.status == "True")
}

/// A decision in the making.
struct Draft<'a> {
    hpa: &'a HorizontalPodAutoscaler,
    now: Timestamp,
    decision: Decision,
}

impl Draft<'_> {
    fn set(&mut self, kind: &str, holds: bool, reason: &str, message: &str) {
        set(&mut self.decision.status, kind, holds, reason, message, self.now);
    }

    fn say(&mut self, kind: &str, word: &Word) {
        self.set(kind, word.status, word.reason, word.message);
    }

    fn warn(&mut self, reason: &str, message: &str) {
        self.decision.notes.push(Note::warning(reason, message));
    }

    /// Ends here: replicas and metrics as they are.
    fn end(mut self, current: Option<i32>, metrics: Vec<MetricStatus>, problem: String) -> Decision {
        if let Some(current) = current {
            self.count(current, self.decision.status.desired_replicas, metrics);
        }
        self.decision.problem = Some(problem);
        self.decision
    }

    fn count(&mut self, current: i32, desired: i32, metrics: Vec<MetricStatus>) {
        let before = std::mem::take(&mut self.decision.status);
        self.decision.status = HorizontalPodAutoscalerStatus {
            current_replicas: Some(current),
            desired_replicas: desired,
            last_scale_time: before.last_scale_time,
            conditions: before.conditions,
            current_metrics: (!metrics.is_empty()).then_some(metrics),
            observed_generation: before.observed_generation,
        };
    }

    /// Whether the target's pods are chosen well: by a selector, and by one autoscaler alone.
    fn selector(&mut self, observed: &Observed) -> Result<(), String> {
        let selector = &observed.scale.selector;
        if selector.is_empty() {
            self.warn("SelectorRequired", "selector is required");
            self.set("ScalingActive", false, "InvalidSelector", "the HPA target's scale is missing a selector");
            return Err("selector is required".to_owned());
        }
        if let Some(problem) = &observed.selector_problem {
            let text = format!("couldn't convert selector into a corresponding internal selector object: {problem}");
            self.warn("InvalidSelector", &text);
            self.set("ScalingActive", false, "InvalidSelector", &text);
            return Err(text);
        }
        if observed.claimants.len() > 1 {
            let all: Vec<String> = observed.claimants.iter().map(|key| format!("{{{} {}}}", key.name, key.namespace)).collect();
            let text = format!("pods by selector {selector} are controlled by multiple HPAs: [{}]", all.join(" "));
            self.warn("AmbiguousSelector", &text);
            self.set("ScalingActive", false, "AmbiguousSelector", &text);
            return Err(text);
        }
        Ok(())
    }

    /// (replicas, the metric that asks for them, statuses, what was wrong with some); the error where nothing can be said.
    #[expect(clippy::type_complexity, reason = "the four outcomes of one loop")]
    fn metrics(
        &mut self,
        observed: &Observed,
        settings: &Settings,
    ) -> Result<(i32, String, Vec<MetricStatus>, Option<String>), (Vec<MetricStatus>, String)> {
        self.selector(observed).map_err(|problem| (Vec::new(), problem))?;
        let specs = self.hpa.spec.metrics.clone().unwrap_or_default();
        let (mut best, mut name, mut statuses, mut first, mut invalid) = (0, String::new(), Vec::new(), None, 0usize);
        for (spec, values) in specs.iter().zip(&observed.values) {
            match metric(self.hpa, observed, settings, spec, values, self.now) {
                Ok(answer) => {
                    statuses.push(answer.status);
                    if best == 0 || answer.replicas > best {
                        (best, name) = (answer.replicas, answer.name);
                    }
                }
                Err(problem) => {
                    statuses.push(MetricStatus::default());
                    self.warn(problem.reason, &problem.inner);
                    invalid += 1;
                    first.get_or_insert(problem);
                }
            }
        }
        let summary = first.as_ref().map(|problem| {
            format!("invalid metrics ({invalid} invalid out of {}), first error is: {}", specs.len(), problem.outer)
        });
        match (first, summary) {
            (Some(problem), Some(summary)) if invalid >= specs.len() || best < observed.scale.replicas => {
                let text = format!("the HPA was unable to compute the replica count: {}", problem.inner);
                self.set("ScalingActive", false, problem.reason, &text);
                Err((statuses, summary))
            }
            (_, summary) => {
                let text = format!("the HPA was able to successfully calculate a replica count from {name}");
                self.set("ScalingActive", true, "ValidMetricFound", &text);
                Ok((best, name, statuses, summary))
            }
        }
    }
}

/// Looks and decides. `observed`: the error in words where the target's scale cannot be read.
pub fn plan(
    hpa: &HorizontalPodAutoscaler,
    observed: &Result<Observed, String>,
    memory: &mut Memory,
    settings: &Settings,
    now: Timestamp,
) -> Decision {
    let status = HorizontalPodAutoscalerStatus { observed_generation: hpa.metadata.generation, ..hpa.status.clone().unwrap_or_default() };
    let decision = Decision { status, notes: Vec::new(), rescale: None, problem: None };
    let mut draft = Draft { hpa, now, decision };
    let observed = match observed {
        Ok(observed) => observed,
        Err(problem) => {
            draft.warn("FailedGetScale", problem);
            let text = format!("the HPA controller was unable to get the target's current scale: {problem}");
            draft.set("AbleToScale", false, "FailedGetScale", &text);
            return draft.end(None, Vec::new(), text);
        }
    };
    draft.set("AbleToScale", true, "SucceededGetScale", "the HPA controller was able to get the target's current scale");
    let spec = &hpa.spec;
    let current = observed.scale.replicas;
    let bounds = Bounds { least: spec.min_replicas.unwrap_or(1), most: spec.max_replicas, current };
    memory.begin(current, now);
    let (mut statuses, mut reason) = (Vec::new(), String::new());
    let desired = if is_disabled(hpa, &observed.scale) {
        draft.set("ScalingActive", false, "ScalingDisabled", "scaling is disabled since the replica count of the target is zero");
        0
    } else if current > bounds.most {
        reason.push_str("Current number of replicas above Spec.MaxReplicas");
        bounds.most
    } else if current < bounds.least {
        reason.push_str("Current number of replicas below Spec.MinReplicas");
        bounds.least
    } else {
        let (wanted, name) = match draft.metrics(observed, settings) {
            Ok((wanted, name, found, problem)) => {
                statuses = found;
                draft.decision.problem = problem;
                (wanted, name)
            }
            Err((found, problem)) => {
                draft.warn("FailedComputeMetricsReplicas", &problem);
                return draft.end(Some(current), found, problem);
            }
        };
        if wanted > current {
            reason = format!("{name} above target");
        } else if wanted < current {
            reason.push_str("All metrics below target");
        }
        let window = settings.window();
        let normal = match &spec.behavior {
            None => memory.normalize(bounds, wanted, window, now),
            Some(behavior) => memory.normalize_by_rules(behavior, bounds, wanted, window, now),
        };
        draft.say("AbleToScale", &normal.able);
        draft.say("ScalingLimited", &normal.limited);
        normal.replicas
    };
    draft.count(current, desired, statuses);
    if desired != current {
        draft.decision.rescale = Some(Rescale { from: current, to: desired, reason });
    }
    draft.decision
}

/// The decision after its rescale was tried: `outcome` is the error in words.
pub fn rescaled(
    hpa: &HorizontalPodAutoscaler,
    mut decision: Decision,
    outcome: Result<(), String>,
    memory: &mut Memory,
    now: Timestamp,
) -> Decision {
    let Some(Rescale { from, to, reason }) = decision.rescale.clone() else { return decision };
    match outcome {
        Ok(()) => {
            let text = format!("the HPA controller was able to update the target scale to {to}");
            set(&mut decision.status, "AbleToScale", true, "SucceededRescale", &text, now);
            let (zero, text) = match to {
                0 => ("ScaledToZero", "the HPA controller scaled the workload to zero"),
                _ => ("NotScaledToZero", "the HPA controller did not scale the workload to zero"),
            };
            set(&mut decision.status, "ScaledToZero", to == 0, zero, text, now);
            decision.notes.push(Note::normal("SuccessfulRescale", format!("New size: {to}; reason: {reason}")));
            decision.status.last_scale_time = time::api(now);
            memory.scaled(hpa.spec.behavior.as_ref(), from, to, now);
        }
        Err(error) => {
            let text = format!("the HPA controller was unable to update the target scale: {error}");
            set(&mut decision.status, "AbleToScale", false, "FailedUpdateScale", &text, now);
            decision.notes.push(Note::warning("FailedRescale", format!("New size: {to}; reason: {reason}; error: {error}")));
            decision.status.desired_replicas = hpa.status.as_ref().map_or(0, |status| status.desired_replicas);
            decision.problem = Some(text);
        }
    }
    decision
}
