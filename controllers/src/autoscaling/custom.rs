//! How many replicas a Pods, Object or External metric asks for. Pure; formulas and messages as in Kubernetes.
//!
//! Example: a queue has 30 messages, and 2 pods are ready. An `averageValue` of 10 asks for 30 / 10 = 3 replicas, and a
//! `value` of 10 for 2 × 30 / 10 = 6.

use std::time::Duration;

use balsa_api::quantity::Quantity;
use k8s_openapi::api::autoscaling::v2::{
    ExternalMetricSource, ExternalMetricStatus, MetricStatus, MetricValueStatus, ObjectMetricSource, ObjectMetricStatus,
    PodsMetricSource, PodsMetricStatus,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as ApiQuantity;
use k8s_openapi::jiff::Timestamp;

use super::plan::{MetricAnswer, MetricProblem, Observed, problem};
use super::replicas::{NO_PODS, Question, Sample, Target, Tolerance, Youth, ceil, replicas};
use crate::common::pods;
use crate::common::selector::as_go;

/// An adapter's answer: the name of the object, if there is one, and the value in thousandths.
pub type Values = Vec<(String, i64)>;

/// One metric's values, and the target that they are applied to.
pub(super) struct Reading<'a> {
    pub namespace: &'a str,
    pub observed: &'a Observed,
    pub values: &'a Result<Values, String>,
    pub tolerance: Tolerance,
}

fn millis(target: Option<&ApiQuantity>) -> Result<i64, String> {
    let target = target.ok_or("the target has no value of its type")?;
    Ok(target.0.parse::<Quantity>().map_err(|error| error.to_string())?.millis())
}

fn quantity(millis: i64) -> Option<ApiQuantity> {
    Some(ApiQuantity(Quantity::from_millis(millis).to_string()))
}

impl Reading<'_> {
    pub fn pods(&self, source: &PodsMetricSource, youth: Youth, now: Timestamp) -> Result<MetricAnswer, MetricProblem> {
        let name = &source.metric.name;
        let failed = |cause| problem("FailedGetPodsMetric", "failed to get pods metric value", cause);
        let values = self.values.as_ref().map_err(|cause| failed(format!("unable to get metric {name}: {cause}")))?;
        // A sample's time matters only for CPU.
        let samples =
            values.iter().map(|(pod, millis)| (pod.clone(), Sample { at: now, window: Duration::ZERO, millis: *millis }));
        let question = Question {
            current: self.observed.scale.replicas,
            target: Target::Average(millis(source.target.average_value.as_ref()).map_err(failed)?),
            resource: "",
            container: "",
            tolerance: self.tolerance,
            youth,
        };
        let answer = replicas(&question, &self.observed.pods, &samples.collect(), now).map_err(failed)?;
        let current = MetricValueStatus { average_value: quantity(answer.average), ..MetricValueStatus::default() };
        let pods = Some(PodsMetricStatus { metric: source.metric.clone(), current });
        let status = MetricStatus { type_: "Pods".to_owned(), pods, ..MetricStatus::default() };
        Ok(MetricAnswer { replicas: answer.replicas, name: format!("pods metric {name}"), status })
    }

    pub fn object(&self, source: &ObjectMetricSource) -> Result<MetricAnswer, MetricProblem> {
        let ObjectMetricSource { described_object, metric, target } = source.clone();
        let failed = |cause| problem("FailedGetObjectMetric", "failed to get object metric value", cause);
        let subject = format!("metric {} on {} {}/{}", metric.name, described_object.kind, self.namespace, described_object.name);
        let total = self.total(&subject).map_err(failed)?;
        let counted = match target.type_.as_str() {
            "AverageValue" => self.by_average(total, target.average_value.as_ref()),
            _ => self.by_value(total, target.value.as_ref()),
        };
        let (replicas, current) = counted.map_err(failed)?;
        let name = format!("{} metric {}", described_object.kind, metric.name);
        let object = Some(ObjectMetricStatus { described_object, metric, current });
        Ok(MetricAnswer {
            replicas,
            name,
            status: MetricStatus { type_: "Object".to_owned(), object, ..MetricStatus::default() },
        })
    }

    pub fn external(&self, source: &ExternalMetricSource) -> Result<MetricAnswer, MetricProblem> {
        let name = &source.metric.name;
        let selector = as_go(source.metric.selector.as_ref());
        let context = format!("failed to get {name} external metric value: failed to get {name} external metric");
        let failed = |cause| problem("FailedGetExternalMetric", &context, cause);
        let total = self.total(&format!("external metric {}/{name}/{selector}", self.namespace)).map_err(failed)?;
        let counted = match &source.target.average_value {
            Some(average) => self.by_average(total, Some(average)),
            None => self.by_value(total, source.target.value.as_ref()),
        };
        let (replicas, current) = counted.map_err(failed)?;
        let external = Some(ExternalMetricStatus { metric: source.metric.clone(), current });
        let status = MetricStatus { type_: "External".to_owned(), external, ..MetricStatus::default() };
        Ok(MetricAnswer { replicas, name: format!("external metric {name}({selector})"), status })
    }

    fn total(&self, subject: &str) -> Result<i64, String> {
        let values = self.values.as_ref().map_err(|cause| format!("unable to get {subject}: {cause}"))?;
        Ok(values.iter().map(|(_, millis)| *millis).fold(0, i64::saturating_add))
    }

    /// The total is shared among the pods that exist, ready or not.
    fn by_average(&self, total: i64, target: Option<&ApiQuantity>) -> Result<(i32, MetricValueStatus), String> {
        let needed = total as f64 / millis(target)? as f64;
        let present = self.observed.scale.present;
        // Without pods the ratio is infinite or not a number, and so outside the tolerance.
        let replicas = if self.tolerance.covers(needed / f64::from(present)) { present } else { ceil(needed) };
        let shares = i64::from(present.max(1));
        let average = total / shares + i64::from(total % shares > 0);
        Ok((replicas, MetricValueStatus { average_value: quantity(average), ..MetricValueStatus::default() }))
    }

    /// The ready pods are multiplied by the ratio of the total to its target.
    fn by_value(&self, total: i64, target: Option<&ApiQuantity>) -> Result<(i32, MetricValueStatus), String> {
        let ratio = total as f64 / millis(target)? as f64;
        let ready = self.observed.pods.iter().filter(|pod| pods::phase(pod) == "Running" && pods::is_ready(pod));
        let replicas = match self.observed.scale.replicas {
            0 => ceil(ratio),
            current if self.tolerance.covers(ratio) => current,
            _ if self.observed.pods.is_empty() => return Err(format!("unable to calculate ready pods: {NO_PODS}")),
            _ => ceil(ratio * ready.count() as f64),
        };
        Ok((replicas, MetricValueStatus { value: quantity(total), ..MetricValueStatus::default() }))
    }
}
