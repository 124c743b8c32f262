//! Edge cases as Kubernetes decides them, and properties that tie the forms of a rule together.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::*;

fn typed<T: serde::de::DeserializeOwned>(value: &Value) -> T {
    T::deserialize(value).expect("a valid object")
}

#[test]
fn tolerations() {
    let taint = typed(&json!({"key": "k", "value": "5", "effect": "NoSchedule"}));
    for (toleration, expected) in [
        (json!({"operator": "Exists"}), true),
        (json!({"key": "k", "operator": "Exists"}), true),
        (json!({"key": "k", "value": "5"}), true),
        (json!({"value": "5"}), true),
        (json!({"key": "k", "value": "6"}), false),
        (json!({"key": "k", "operator": "Exists", "effect": "NoExecute"}), false),
        (json!({"key": "x", "operator": "Exists"}), false),
        (json!({"key": "k", "operator": "Gt", "value": "4"}), false),
        (json!({"key": "k", "operator": "Near", "value": "5"}), false),
    ] {
        assert_eq!(tolerates(&typed(&toleration), &taint), expected, "{toleration}");
    }
}

#[test]
fn node_affinity() {
    let node = typed(&json!({"metadata": {"name": "n1", "labels": {"zone": "a", "n": "5"}}}));
    let matches = |selector: Value, terms: Value| {
        let required = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}});
        matches_node_affinity(&typed(&json!({"nodeSelector": selector, "affinity": {"nodeAffinity": required}})), &node)
    };
    for (part, key, operator, values, expected) in [
        ("matchExpressions", "zone", "In", &["b", "a"][..], true),
        ("matchExpressions", "zone", "NotIn", &["a"], false),
        ("matchExpressions", "n", "Gt", &["4"], true),
        ("matchExpressions", "n", "Lt", &["5"], false),
        ("matchExpressions", "n", "Gt", &["4", "3"], false),
        ("matchFields", "metadata.name", "In", &["n1"], true),
        ("matchFields", "other", "In", &["n1"], false),
        ("matchFields", "other", "NotIn", &["n1"], true),
    ] {
        let terms = json!([{}, {part: [{"key": key, "operator": operator, "values": values}]}]);
        assert_eq!(matches(json!({"zone": "a"}), terms.clone()), expected, "{terms}");
        assert!(!matches(json!({"zone": "b"}), terms));
    }
}

#[test]
fn qos_classes() {
    let full = json!({"cpu": "1", "memory": "1Gi"});
    for (resources, class) in [
        (json!({}), Qos::BestEffort),
        (json!({"requests": {"cpu": "0"}}), Qos::BestEffort),
        (json!({"requests": {"cpu": "1"}}), Qos::Burstable),
        (json!({"requests": full, "limits": full}), Qos::Guaranteed),
        (json!({"requests": {"cpu": "500m", "memory": "1Gi"}, "limits": full}), Qos::Burstable),
        (json!({"requests": {"cpu": "0", "memory": "1Gi"}, "limits": full}), Qos::Burstable),
    ] {
        for spec in [json!({"containers": [{"resources": resources}]}), json!({"containers": [{}], "resources": resources})] {
            assert_eq!(qos_class::<PodSpec>(&typed(&spec)), class, "{spec}");
            assert_eq!(qos_class(&spec), class, "{spec}");
        }
    }
}

#[test]
fn pod_level_resources_and_overhead() {
    let spec: PodSpec = typed(&json!({
        "containers": [{"resources": {"requests": {"cpu": "1", "a.io/b": "1"}, "limits": {"cpu": "3", "memory": "0"}}}],
        "resources": {"requests": {"cpu": "2", "a.io/b": "9"}},
        "overhead": {"cpu": "10m", "memory": "1Mi"},
    }));
    let shown = |amounts: Amounts| amounts.iter().map(|(name, amount)| format!("{name}={amount}")).collect::<Vec<_>>();
    assert_eq!(shown(effective_requests(&spec)), ["a.io/b=1", "cpu=2010m", "memory=1Mi"]);
    assert_eq!(shown(effective_limits(&spec)), ["cpu=3010m", "memory=0"]);
}

#[test]
fn readiness_and_phases() {
    let ready = |status: &str| json!({"type": "Ready", "status": status});
    for (status, expected) in [
        (json!({}), (false, false)),
        (json!({"phase": "Running", "conditions": [ready("True")]}), (true, false)),
        (json!({"phase": "Unknown", "conditions": [ready("False"), ready("True")]}), (false, false)),
        (json!({"phase": "Succeeded"}), (false, true)),
        (json!({"phase": "Failed"}), (false, true)),
    ] {
        let pod = json!({"status": status});
        assert_eq!((is_ready(&typed::<Pod>(&pod)), is_terminal(&typed(&pod))), expected, "{pod}");
        assert_eq!(is_ready(&pod), expected.0, "{pod}");
    }
}

#[test]
fn percentages() {
    let of_ten = |value: Value| [Round::Down, Round::Up].map(|round| scaled_count(&typed(&value), 10, round));
    assert_eq!(of_ten(json!("25%")), [Some(2), Some(3)]);
    assert_eq!(of_ten(json!("30%")), [Some(3); 2]);
    assert_eq!(of_ten(json!(12)), [Some(12); 2]);
    assert_eq!(of_ten(json!("25")), [None; 2]);
    assert_eq!(of_ten(json!("9223372036854775807%")), [Some(i32::MAX); 2]);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn the_request_is_the_peak_over_a_pods_life(init in vec((0..9i64, any::<bool>()), 0..5), apps in vec(0..9i64, 1..3)) {
        let container = |cpu: i64, stays: bool| {
            json!({"restartPolicy": stays.then_some("Always"), "resources": {"requests": {"cpu": cpu.to_string()}}})
        };
        let spec = json!({
            "initContainers": init.iter().map(|(cpu, stays)| container(*cpu, *stays)).collect::<Value>(),
            "containers": apps.iter().map(|cpu| container(*cpu, false)).collect::<Value>(),
        });
        let (mut running, mut peak) = (0, 0);
        for (cpu, stays) in init.into_iter().chain(apps.into_iter().map(|cpu| (cpu, true))) {
            peak = peak.max(running + cpu);
            running += if stays { cpu } else { 0 };
        }
        prop_assert_eq!(effective_requests(&typed(&spec))["cpu"].units(), peak);
    }

    #[test]
    fn a_parsed_selector_matches_the_same_labels(
        exact in btree_map("[ab]", "[12]", 0..2),
        expressions in vec(("[ab]", select(&["In", "NotIn", "Exists", "DoesNotExist", "Gt"][..]), vec("[123]", 0..3)), 0..3),
        labels in btree_map("[abc]", "[12]", 0..3),
    ) {
        let expressions = expressions.iter().map(|(key, operator, values)| json!({"key": key, "operator": operator, "values": values}));
        let selector = typed(&json!({"matchLabels": exact, "matchExpressions": expressions.collect::<Value>()}));
        let parsed = selector_requirements(&selector);
        let matches = parsed.is_some_and(|all| all.iter().all(|one| one.matches(labels.get(&one.key).map(String::as_str))));
        prop_assert_eq!(selector_matches(Some(&selector), Some(&labels)), matches);
        prop_assert!(!selector_matches(None, Some(&labels)));
    }
}
