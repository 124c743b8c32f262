//! Tables and stories of autoscaling.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use k8s_openapi::api::autoscaling::v2::{HorizontalPodAutoscaler, HorizontalPodAutoscalerBehavior};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::Settings;
use super::behavior::{Bounds, Memory};
use super::plan::{Decision, Observed, Scale, Usage, plan, rescaled};
use super::replicas::{Question, Sample, Samples, Target, Tolerance, replicas};
use crate::common::{Key, pods};
use crate::testing::{at, with};

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    settings: Settings,
}

fn settings() -> Settings {
    Flags::parse_from(["test"]).settings
}

/// Pods that have run for long: `states` says of each ready, unready, pending, failed or going, and its CPU request is 1.
fn world(states: &str) -> Vec<Arc<Pod>> {
    let pod = |(number, state): (usize, char)| {
        let (phase, ready) = match state {
            'r' => ("Running", "True"),
            'u' => ("Running", "False"),
            'p' => ("Pending", "False"),
            'f' => ("Failed", "False"),
            _ => ("Running", "True"),
        };
        let changed = if state == 'u' { at(1) } else { at(10) };
        let mut meta = json!({"name": format!("p{number}"), "namespace": "default", "labels": {"app": "web"}});
        if state == 'g' {
            meta["deletionTimestamp"] = json!(at(0).to_string());
        }
        serde_json::from_value(json!({"metadata": meta, "spec": {"containers": [
                {"name": "main", "resources": {"requests": {"cpu": "1", "memory": "1Gi"}}}]},
            "status": {"phase": phase, "startTime": at(0).to_string(),
                "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": changed.to_string()}]}}))
        .unwrap()
    };
    states.chars().enumerate().map(pod).collect()
}

fn samples(millis: &[Option<i64>]) -> Samples {
    let one = |millis: i64| Sample { at: at(10_000), window: Duration::from_secs(30), millis };
    let known = millis.iter().enumerate().filter_map(|(number, millis)| Some((format!("p{number}"), one((*millis)?))));
    known.collect()
}

fn count(states: &str, current: i32, target: Target, millis: &[Option<i64>]) -> Result<i32, String> {
    let settings = settings();
    let tolerance = Tolerance { down: 0.1, up: 0.1 };
    let question = Question { current, target, resource: "cpu", container: "", tolerance, youth: settings.youth() };
    replicas(&question, &world(states), &samples(millis), at(10_000)).map(|answer| answer.replicas)
}

#[test]
fn what_a_metric_asks_for() {
    let some = |list: &[i64]| list.iter().map(|millis| Some(*millis)).collect::<Vec<_>>();
    let share = Target::Utilization;
    for (what, states, current, target, millis, wanted) in [
        ("up", "rrr", 3, share(30), some(&[300, 500, 700]), 5),
        ("down", "rrrrr", 5, share(50), some(&[100, 300, 500, 250, 250]), 3),
        ("within the tolerance", "rrr", 3, share(50), some(&[500, 540, 560]), 3),
        ("plain amounts", "rrr", 3, Target::Average(100), some(&[200, 200, 200]), 6),
        ("unready pods count as idle going up", "rrru", 3, share(30), some(&[500, 500, 500, 500]), 5),
        ("and as nothing going down", "rru", 3, share(50), some(&[100, 100, 900]), 1),
        ("pods that went are no pods", "rrgf", 2, share(50), some(&[1000, 1000, 0, 0]), 4),
        ("missing ones count as idle going up", "rrr", 3, share(50), vec![Some(900), Some(900), None], 4),
        ("and as busy going down", "rrrr", 4, share(100), vec![Some(100), Some(100), Some(100), None], 2),
        ("no step in the other direction", "rr", 2, share(70), vec![Some(1000), None], 2),
        ("pending pods wait", "rp", 2, share(50), vec![Some(400), None], 1),
    ] {
        assert_eq!(count(states, current, target, &millis), Ok(wanted), "{what}");
    }
    let error = count("uuu", 3, share(50), &some(&[1, 1, 1])).unwrap_err();
    assert_eq!(error, "did not receive metrics for targeted pods (pods might be unready)");
    assert_eq!(count("", 0, share(50), &[]).unwrap_err(), "no pods returned by selector while calculating replica count");
}

fn autoscaler(spec: Value, status: Value) -> HorizontalPodAutoscaler {
    let whole = json!({"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}, "minReplicas": 2,
        "maxReplicas": 10, "metrics": [{"type": "Resource", "resource": {"name": "cpu",
            "target": {"type": "Utilization", "averageUtilization": 50}}}]});
    let spec = with(whole, &spec);
    serde_json::from_value(json!({"metadata": {"name": "web", "namespace": "default"}, "spec": spec, "status": status})).unwrap()
}

fn observed(replicas: i32, millis: i64) -> Observed {
    let states = "r".repeat(usize::try_from(replicas).unwrap());
    let pods = world(&states);
    let usage = |pod: &Arc<Pod>| Usage {
        pod: pods::name(pod).to_owned(),
        at: at(10_000),
        window: Duration::from_secs(30),
        containers: vec![("main".to_owned(), BTreeMap::from([("cpu".to_owned(), millis)]))],
    };
    let scale = Scale { replicas, present: replicas, selector: "app=web".to_owned() };
    let usage = Ok(pods.iter().map(usage).collect());
    Observed { scale, selector_problem: None, claimants: vec![Key::new("default", "web")], usage, pods, values: vec![Ok(Vec::new())] }
}

fn condition(decision: &Decision, kind: &str) -> String {
    let found = decision.status.conditions.iter().flatten().find(|condition| condition.type_ == kind);
    found.map_or_else(String::new, |found| format!("{} {}", found.status, found.reason.as_deref().unwrap_or_default()))
}

fn decide(hpa: &HorizontalPodAutoscaler, observed: Observed, memory: &mut Memory, now: Timestamp) -> Decision {
    let decision = plan(hpa, &Ok(observed), memory, &settings(), now);
    rescaled(hpa, decision, Ok(()), memory, now)
}

#[test]
fn up_at_once_down_after_five_minutes() {
    let (hpa, mut memory) = (autoscaler(json!({}), Value::Null), Memory::default());
    let up = decide(&hpa, observed(3, 900), &mut memory, at(10_000));
    assert_eq!(up.rescale.as_ref().map(|rescale| rescale.to), Some(6));
    assert_eq!(up.notes[0].message, "New size: 6; reason: cpu resource utilization (percentage of request) above target");
    assert_eq!((condition(&up, "AbleToScale"), condition(&up, "ScalingActive")), ("True SucceededRescale".into(), "True ValidMetricFound".into()));
    assert_eq!((up.status.current_replicas, up.status.desired_replicas), (Some(3), 6));
    assert!(up.status.last_scale_time.is_some());
    let resource = up.status.current_metrics.as_ref().unwrap()[0].resource.clone().unwrap();
    assert_eq!((resource.current.average_utilization, resource.current.average_value.unwrap().0), (Some(90), "900m".to_owned()));
    let waits = decide(&hpa, observed(6, 10), &mut memory, at(10_100));
    assert_eq!((waits.rescale, waits.status.desired_replicas), (None, 6));
    let waits = decide(&hpa, observed(6, 10), &mut memory, at(10_100));
    assert_eq!(condition(&waits, "AbleToScale"), "True ScaleDownStabilized");
    let down = decide(&hpa, observed(6, 10), &mut memory, at(10_500));
    assert_eq!(down.rescale.as_ref().map(|rescale| (rescale.to, rescale.reason.as_str())), Some((2, "All metrics below target")));
    assert_eq!(condition(&down, "ScalingLimited"), "True TooFewReplicas");
}

#[test]
fn bounds_and_switches() {
    let mut memory = Memory::default();
    let hpa = autoscaler(json!({}), Value::Null);
    let off = decide(&hpa, observed(0, 0), &mut memory, at(10_000));
    assert_eq!((off.rescale.clone(), condition(&off, "ScalingActive")), (None, "False ScalingDisabled".to_owned()));
    let few = plan(&hpa, &Ok(observed(1, 0)), &mut memory, &settings(), at(10_000)).rescale.unwrap();
    assert_eq!((few.to, few.reason.as_str()), (2, "Current number of replicas below Spec.MinReplicas"));
    let many = plan(&hpa, &Ok(observed(12, 0)), &mut memory, &settings(), at(10_000)).rescale.unwrap();
    assert_eq!((many.to, many.reason.as_str()), (10, "Current number of replicas above Spec.MaxReplicas"));
    let limited = decide(&hpa, observed(3, 5000), &mut Memory::default(), at(10_000));
    assert_eq!((limited.rescale.clone().unwrap().to, condition(&limited, "ScalingLimited")), (6, "True ScaleUpLimit".to_owned()));
}

#[test]
fn what_goes_wrong_is_said() {
    let hpa = autoscaler(json!({}), Value::Null);
    let mut memory = Memory::default();
    let gone = plan(&hpa, &Err("deployments.apps \"web\" not found".to_owned()), &mut memory, &settings(), at(0));
    assert_eq!((condition(&gone, "AbleToScale"), gone.notes[0].reason.as_str()), ("False FailedGetScale".to_owned(), "FailedGetScale"));
    let mut world = observed(3, 0);
    world.usage = Err("unable to fetch metrics from resource metrics API: off".to_owned());
    let blind = decide(&hpa, world.clone(), &mut memory, at(0));
    assert_eq!(condition(&blind, "ScalingActive"), "False FailedGetResourceMetric");
    let text = "failed to get cpu utilization: unable to get metrics for resource cpu: unable to fetch metrics from resource metrics API: off";
    assert_eq!(blind.notes[0].message, text);
    assert_eq!(
        blind.notes[1].message,
        format!("invalid metrics (1 invalid out of 1), first error is: failed to get cpu resource metric value: {text}")
    );
    world.claimants = vec![Key::new("default", "a"), Key::new("default", "b")];
    let rival = decide(&hpa, world, &mut memory, at(0));
    assert_eq!(condition(&rival, "ScalingActive"), "False AmbiguousSelector");
    assert_eq!(rival.problem.unwrap(), "pods by selector app=web are controlled by multiple HPAs: [{a default} {b default}]");
    let pods_metric = json!({"metrics": [{"type": "Pods", "pods": {"metric": {"name": "hits"}, "target": {"type": "AverageValue", "averageValue": "1"}}}]});
    let custom = decide(&autoscaler(pods_metric, Value::Null), observed(3, 0), &mut memory, at(0));
    assert_eq!(condition(&custom, "ScalingActive"), "False FailedGetPodsMetric");
    let failed = plan(&hpa, &Ok(observed(3, 900)), &mut Memory::default(), &settings(), at(10_000));
    let failed = rescaled(&hpa, failed, Err("no".to_owned()), &mut memory, at(10_000));
    assert_eq!(condition(&failed, "AbleToScale"), "False FailedUpdateScale");
    assert_eq!(failed.notes[0].message, "New size: 6; reason: cpu resource utilization (percentage of request) above target; error: no");
}

fn on_adapter(kind: &str, target: &str) -> HorizontalPodAutoscaler {
    let field = if target == "Value" { "value" } else { "averageValue" };
    let source = json!({"metric": {"name": "hits"}, "describedObject": {"kind": "Service", "name": "web"}, "target": {"type": target, field: "10"}});
    autoscaler(json!({"minReplicas": 0, "metrics": [{"type": kind, kind.to_lowercase(): source}]}), Value::Null)
}

/// The decision on these values of an adapter, long after the last recommendation.
fn decide_on(hpa: &HorizontalPodAutoscaler, states: &str, units: &[i64]) -> Decision {
    let values = units.iter().enumerate().map(|(number, units)| (format!("p{number}"), units.saturating_mul(1000)));
    let replicas = i32::try_from(states.len()).unwrap();
    let mut memory = Memory::default();
    memory.begin(replicas, at(0));
    decide(hpa, Observed { pods: world(states), values: vec![Ok(values.collect())], ..observed(replicas, 0) }, &mut memory, at(10_000))
}

#[test]
fn metrics_of_adapters_follow_kubernetes_arithmetic() {
    for (kind, target, states, units, wanted, shown) in [
        ("Pods", "AverageValue", "rr", &[10, 30][..], 4, "20"),
        ("Pods", "AverageValue", "rrrr", &[1, 1, 1], 2, "1"),
        ("Pods", "AverageValue", "ru", &[10, 30], 4, "20"),
        ("Object", "Value", "rru", &[20], 4, "20"),
        ("Object", "Value", "rru", &[10], 3, "10"),
        ("Object", "AverageValue", "rru", &[20], 2, "6667m"),
        ("External", "AverageValue", "r", &[10, 20], 3, "30"),
        ("External", "AverageValue", "rrrr", &[42], 4, "10500m"),
        ("External", "Value", "rrrr", &[2, 3], 2, "5"),
        ("External", "Value", "rr", &[-5], 0, "-5"),
        ("External", "Value", "rr", &[i64::MAX, i64::MAX], 4, "9223372036854775807m"),
    ] {
        let status = decide_on(&on_adapter(kind, target), states, units).status;
        let field = if target == "Value" { "value" } else { "averageValue" };
        assert_eq!(status.desired_replicas, wanted, "{kind} {target} {states} {units:?}");
        assert_eq!(json!(status.current_metrics)[0][kind.to_lowercase()]["current"][field], shown);
    }
}

#[test]
fn only_a_target_that_the_autoscaler_scaled_to_zero_comes_back() {
    for target in ["Value", "AverageValue"] {
        let mut hpa = on_adapter("External", target);
        assert_eq!(condition(&decide_on(&hpa, "", &[30]), "ScalingActive"), "False ScalingDisabled");
        hpa.status = Some(decide_on(&hpa, "r", &[0]).status);
        assert_eq!(decide_on(&hpa, "", &[0]).rescale, None);
        let back = decide_on(&hpa, "", &[30]);
        assert_eq!(back.status.desired_replicas, 3);
        assert_eq!(condition(&back, "ScaledToZero"), "False NotScaledToZero");
        hpa.spec.min_replicas = Some(2);
        assert_eq!(decide_on(&hpa, "", &[0]).status.desired_replicas, 2);
    }
}

fn behavior(up: Value, down: Value) -> HorizontalPodAutoscalerBehavior {
    serde_json::from_value(json!({"scaleUp": up, "scaleDown": down})).unwrap()
}

fn rules(policy: Value) -> Value {
    json!({"selectPolicy": "Max", "policies": [policy], "stabilizationWindowSeconds": 0})
}

#[test]
fn policies_limit_a_period() {
    let two = rules(json!({"type": "Pods", "value": 2, "periodSeconds": 60}));
    let half = rules(json!({"type": "Percent", "value": 50, "periodSeconds": 60}));
    let rules = behavior(two, half);
    let (mut memory, window) = (Memory::default(), Duration::from_secs(300));
    let mut step = |current: i32, wanted: i32, second: i64| {
        let bounds = Bounds { least: 1, most: 100, current };
        let normal = memory.normalize_by_rules(&rules, bounds, wanted, window, at(second));
        if normal.replicas != current {
            memory.scaled(Some(&rules), current, normal.replicas, at(second));
        }
        (normal.replicas, normal.limited.reason)
    };
    assert_eq!(step(4, 10, 0), (6, "ScaleUpLimit"));
    assert_eq!(step(6, 10, 30), (6, "ScaleUpLimit"), "two in this minute already");
    assert_eq!(step(6, 10, 60), (8, "ScaleUpLimit"));
    assert_eq!(step(8, 8, 70), (8, "DesiredWithinRange"));
    assert_eq!(step(8, 1, 200), (4, "ScaleDownLimit"));
    assert_eq!(step(4, 1, 230), (4, "ScaleDownLimit"));
    assert_eq!(step(4, 1, 260), (2, "ScaleDownLimit"));
    let disabled = behavior(json!({"selectPolicy": "Disabled"}), json!({"selectPolicy": "Disabled"}));
    let normal = Memory::default().normalize_by_rules(&disabled, Bounds { least: 1, most: 10, current: 3 }, 9, window, at(0));
    assert_eq!((normal.replicas, normal.limited.reason), (3, "ScaleUpLimit"));
}

proptest! {
    // Whatever is recommended: never beyond the bounds, never against the recommendations that count, and a target that is
    // met is let be.
    #[test]
    fn never_beyond_the_bounds(
        wanted in prop::collection::vec((0..40i32, 0..120i64), 1..40),
        with_rules in any::<bool>(),
        window in 0..600u64,
    ) {
        let policy = json!({"type": "Pods", "value": 3, "periodSeconds": 30});
        let rules = behavior(rules(policy.clone()), rules(policy));
        let (mut memory, mut current, mut second) = (Memory::default(), 5, 0);
        memory.begin(current, at(0));
        for (wanted, later) in wanted {
            second += later;
            let bounds = Bounds { least: 2, most: 20, current };
            let window = Duration::from_secs(window);
            let normal = if with_rules {
                memory.normalize_by_rules(&rules, bounds, wanted, window, at(second))
            } else {
                memory.normalize(bounds, wanted, window, at(second))
            };
            prop_assert!((2..=20).contains(&normal.replicas), "{normal:?}");
            prop_assert!(wanted < current || normal.replicas >= current.min(20), "{wanted} wanted, {current} there: {normal:?}");
            if with_rules {
                if normal.replicas != current {
                    memory.scaled(Some(&rules), current, normal.replicas, at(second));
                }
            }
            current = normal.replicas;
        }
        second += 10_000;
        for _ in 0..20 {
            second += 61;
            let bounds = Bounds { least: 2, most: 20, current };
            let normal = if with_rules {
                memory.normalize_by_rules(&rules, bounds, 7, Duration::from_secs(window), at(second))
            } else {
                memory.normalize(bounds, 7, Duration::from_secs(window), at(second))
            };
            if with_rules && normal.replicas != current {
                memory.scaled(Some(&rules), current, normal.replicas, at(second));
            }
            current = normal.replicas;
        }
        prop_assert_eq!(current, 7);
    }
}
