//! Jobs as people write them and controllers keep them: what is refused, in which words.

use serde_json::{Value, json};

use super::{CRON_JOB, JOB};
use crate::field::texts;
use crate::kind::{Kind as _, Part};

/// A Job after defaulting, with these members of its spec.
fn job(spec: Value) -> Value {
    let mut object = json!({"metadata": {"name": "j", "namespace": "n", "uid": "u"}, "spec": {
        "template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}}});
    if let (Some(own), Value::Object(more)) = (object["spec"].as_object_mut(), spec) {
        own.extend(more);
    }
    JOB.default(&mut object);
    JOB.prepare_create(&mut object);
    object["metadata"]["uid"] = json!("u");
    object
}

/// What is wrong with a Job of this spec, beyond its metadata.
fn wrong(spec: Value) -> Vec<String> {
    texts(&(JOB.validate)(&job(spec)))
}

fn indexed(more: Value) -> Value {
    let mut spec = json!({"completionMode": "Indexed", "completions": 5, "parallelism": 5});
    if let (Some(own), Value::Object(more)) = (spec.as_object_mut(), more) {
        own.extend(more);
    }
    spec
}

#[test]
fn a_plain_job_finds_its_own_pods() {
    let plain = job(json!({}));
    assert_eq!((JOB.validate)(&plain), []);
    let labels = &plain["spec"]["template"]["metadata"]["labels"];
    assert_eq!((labels["job-name"].as_str(), labels["batch.kubernetes.io/controller-uid"].as_str()), (Some("j"), Some("u")));
    assert_eq!(plain["spec"]["selector"], json!({"matchLabels": {"batch.kubernetes.io/controller-uid": "u"}}));
    let theirs = wrong(json!({"selector": {"matchLabels": {"app": "x"}}}));
    assert!(theirs[0].ends_with("`selector` does not match template `labels`"), "{theirs:?}");
    let created = (JOB.validate_create_only)(&job(json!({"selector": {"matchLabels": {"app": "x"}}})));
    assert!(created[0].field == "spec.selector" && created[0].message.ends_with("`selector` not auto-generated"), "{created:?}");
    let own = json!({"manualSelector": true, "selector": {"matchLabels": {"app": "x"}},
        "template": {"metadata": {"labels": {"app": "x"}}, "spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}});
    assert_eq!(wrong(own), Vec::<String>::new());
}

#[test]
fn numbers_and_modes() {
    let cases = [
        (json!({"maxFailedIndexes": 1, "completionMode": "NonIndexed"}), vec![
            "spec.backoffLimitPerIndex: Required value: when maxFailedIndexes is specified",
            "spec.maxFailedIndexes: Invalid value: 1: requires indexed completion mode",
        ]),
        (json!({"completionMode": "Odd"}), vec!["spec.completionMode: Unsupported value: \"Odd\": supported values: \"NonIndexed\", \"Indexed\""]),
        (json!({"completionMode": "Indexed", "parallelism": 2}), vec!["spec.completions: Required value: when completion mode is Indexed"]),
        (indexed(json!({"parallelism": 100_001})), vec!["spec.parallelism: Invalid value: 100001: must be less than or equal to 100000 when completion mode is Indexed"]),
        (indexed(json!({"backoffLimitPerIndex": 1, "maxFailedIndexes": 6})), vec!["spec.maxFailedIndexes: Invalid value: 6: must be less than or equal to completions"]),
        (indexed(json!({"backoffLimitPerIndex": 1, "completions": 100_001})), vec!["spec.maxFailedIndexes: Required value: must be specified when completions is above 100000"]),
        (json!({"managedBy": "me"}), vec!["spec.managedBy: Invalid value: \"me\": must be a domain-prefixed path (such as \"acme.io/foo\")"]),
        (json!({"podReplacementPolicy": "Now"}), vec!["spec.podReplacementPolicy: Unsupported value: \"Now\": supported values: \"Failed\", \"TerminatingOrFailed\""]),
    ];
    for (spec, expected) in cases {
        assert_eq!(wrong(spec.clone()), expected, "{spec}");
    }
    let mut long = job(indexed(json!({})));
    long["metadata"]["name"] = json!("x".repeat(62));
    let said = texts(&(JOB.validate)(&long)).join("\n");
    assert!(said.contains("will not able to create pod with invalid DNS label: xxx"), "{said}");
    assert!(JOB.warnings(&json!({"metadata": {"name": "a.b"}}), None)[0].contains("a DNS label is recommended"));
}

#[test]
fn pods_end() {
    let with_policy = |policy: &str| json!({"template": {"spec": {"restartPolicy": policy, "containers": [{"name": "c", "image": "i"}]}}});
    assert_eq!(wrong(with_policy("Always")), ["spec.template.spec.restartPolicy: Required value: valid values: \"OnFailure\", \"Never\""]);
    assert_eq!(wrong(with_policy("OnFailure")), Vec::<String>::new());
}

#[test]
fn failure_and_success_policies() {
    let failure = |rule: Value| wrong(json!({"podFailurePolicy": {"rules": [rule]}}));
    let rule = "spec.podFailurePolicy.rules[0]";
    let codes = |codes: Value| json!({"action": "Ignore", "onExitCodes": codes});
    let cases = [
        (json!({"action": "Ignore"}), vec![format!("{rule}: Invalid value: specifying one of OnExitCodes and OnPodConditions is required")]),
        (json!({"action": "Explode", "onPodConditions": [{"type": "T"}]}), vec![format!(
            "{rule}.action: Unsupported value: \"Explode\": supported values: \"Count\", \"FailIndex\", \"FailJob\", \"Ignore\""
        )]),
        (json!({"action": "FailIndex", "onPodConditions": [{"type": "T"}]}), vec![format!("{rule}.action: Invalid value: \"FailIndex\": requires the backoffLimitPerIndex to be set")]),
        (codes(json!({"operator": "In", "values": [0]})), vec![format!("{rule}.onExitCodes.values[0]: Invalid value: 0: must not be 0 for the In operator")]),
        (codes(json!({"operator": "In", "values": [3, 2, 2]})), vec![
            format!("{rule}.onExitCodes.values[2]: Duplicate value: 2"),
            format!("{rule}.onExitCodes.values: Invalid value: [3,2,2]: must be ordered"),
        ]),
        (codes(json!({"operator": "NotIn", "values": [1], "containerName": "nope"})), vec![format!(
            "{rule}.onExitCodes.containerName: Invalid value: \"nope\": must be one of the container or initContainer names in the pod template"
        )]),
        (codes(json!({"operator": "In", "values": []})), vec![format!("{rule}.onExitCodes.values: Invalid value: []: at least one value is required")]),
    ];
    for (rule, expected) in cases {
        assert_eq!(failure(rule.clone()), expected, "{rule}");
    }
    let success = |rule: Value| wrong(indexed(json!({"successPolicy": {"rules": [rule]}})));
    let rule = "spec.successPolicy.rules[0]";
    assert_eq!(success(json!({"succeededIndexes": "0,2-4", "succeededCount": 4})), Vec::<String>::new());
    assert_eq!(success(json!({})), [format!("{rule}: Required value: at least one of succeededCount or succeededIndexes must be specified")]);
    assert_eq!(
        success(json!({"succeededIndexes": "0,2-3", "succeededCount": 4})),
        [format!("{rule}.succeededCount: Invalid value: 4: must be less than or equal to 3 (the number of indexes in the specified succeededIndexes field)")]
    );
    for (text, why) in [
        ("3,1", "non-increasing order, previous: 3, current: 1"),
        ("9", "too large index: \"9\""),
        ("1-2-3", "the fragment \"1-2-3\" violates the requirement that an index interval can have at most two parts separated by '-'"),
        ("x", "cannot convert string to integer for index: \"x\""),
    ] {
        assert_eq!(success(json!({"succeededIndexes": text})), [format!("{rule}.succeededIndexes: Invalid value: {text:?}: error parsing succeededIndexes: {why}")]);
    }
    assert!(wrong(json!({"successPolicy": {"rules": [{"succeededCount": 1}]}}))[0].ends_with("requires indexed completion mode"));
}

/// A change by a function.
fn changed(old: &Value, part: Part<'_>, change: impl Fn(&mut Value)) -> Vec<String> {
    let mut new = old.clone();
    change(&mut new);
    texts(&(JOB.validate_update)(&new, old, part))
}

#[test]
fn what_may_change_of_a_spec() {
    let running = job(indexed(json!({})));
    assert_eq!(changed(&running, Part::Main, |job| job["spec"]["parallelism"] = json!(1)), Vec::<String>::new());
    let longer = changed(&running, Part::Main, |job| job["spec"]["completions"] = json!(6));
    assert_eq!(longer, ["spec.completions: Invalid value: 6: can only be modified in tandem with spec.parallelism"]);
    let both = changed(&running, Part::Main, |job| (job["spec"]["completions"], job["spec"]["parallelism"]) = (json!(6), json!(6)));
    assert_eq!(both, Vec::<String>::new());
    let image = |job: &mut Value| job["spec"]["template"]["spec"]["containers"][0]["image"] = json!("other");
    let tolerated = |job: &mut Value| job["spec"]["template"]["spec"]["tolerations"] = json!([{"operator": "Exists"}]);
    let sized = |job: &mut Value| job["spec"]["template"]["spec"]["containers"][0]["resources"] = json!({"limits": {"cpu": "1"}});
    assert!(changed(&running, Part::Main, tolerated)[0].ends_with("field is immutable"));
    let mut suspended = running.clone();
    suspended["spec"]["suspend"] = json!(true);
    assert_eq!(changed(&suspended, Part::Main, tolerated), Vec::<String>::new());
    assert_eq!(changed(&suspended, Part::Main, sized), Vec::<String>::new());
    assert!(changed(&suspended, Part::Main, image)[0].starts_with("spec.template.spec: Invalid value: "));
    suspended["status"] = json!({"active": 1});
    assert!(changed(&suspended, Part::Main, sized)[0].starts_with("spec.template: Invalid value: "), "its pods are not gone yet");
}

#[test]
fn a_finished_job_stays_so() {
    let mut old = job(json!({}));
    old["status"] = json!({"startTime": "2026-01-01T00:00:00Z", "active": 1, "succeeded": 2});
    let status = |change: Value| {
        changed(&old, Part::Status, |job| {
            if let (Some(own), Value::Object(more)) = (job["status"].as_object_mut(), change.clone()) {
                own.extend(more);
            }
        })
    };
    let condition = |r#type: &str| json!({"type": r#type, "status": "True"});
    let done = json!({"active": 0, "completionTime": "2026-01-01T00:00:09Z", "conditions": [condition("SuccessCriteriaMet"), condition("Complete")]});
    assert_eq!(status(done.clone()), Vec::<String>::new());
    let cases = [
        (json!({"conditions": [condition("Complete")], "active": 0, "completionTime": "2026-01-01T00:00:09Z"}),
            "status.conditions: Invalid value: cannot set Complete=True condition without the SuccessCriteriaMet=true condition"),
        (json!({"conditions": [condition("Failed")], "active": 0}), "status.conditions: Invalid value: cannot set Failed=True condition without the FailureTarget=true condition"),
        (json!({"conditions": [condition("SuccessCriteriaMet"), condition("Complete")], "active": 0}), "status.completionTime: Required value: completionTime is required for Complete jobs"),
        (json!({"completionTime": "2026-01-01T00:00:09Z"}), "status.completionTime: Invalid value: \"2026-01-01T00:00:09Z\": cannot set completionTime when there is no Complete=True condition"),
        (json!({"succeeded": 1}), "status.succeeded: Invalid value: 1: cannot decrease the succeeded counter"),
        (json!({"ready": 2}), "status.ready: Invalid value: 2: cannot set more ready pods than active"),
        (json!({"startTime": "2026-01-01T00:00:01Z"}), "status.startTime: Invalid value: \"2026-01-01T00:00:01Z\": field is immutable for unsuspended job once set"),
        (json!({"completedIndexes": "0"}), "status.completedIndexes: Invalid value: \"0\": cannot set non-empty completedIndexes when non-indexed completion mode"),
        (json!({"uncountedTerminatedPods": {"succeeded": ["a"], "failed": ["a"]}}), "status.uncountedTerminatedPods.failed[0]: Duplicate value: \"a\""),
        (json!({"conditions": [condition("SuccessCriteriaMet"), condition("Complete")], "completionTime": "2026-01-01T00:00:09Z"}), "status.active: Invalid value: 1: active>0 is invalid for finished job"),
    ];
    for (change, expected) in cases {
        let said = status(change.clone());
        assert!(said.iter().any(|one| one == expected), "{change}: {said:?}");
    }
    if let (Some(own), Value::Object(more)) = (old["status"].as_object_mut(), done) {
        own.extend(more);
    }
    let said = changed(&old, Part::Status, |job| job["status"]["conditions"] = json!([]));
    assert!(said.contains(&"status.conditions: Invalid value: cannot disable the terminal Complete=True condition".to_owned()), "{said:?}");
}

#[test]
fn failed_and_completed_indexes_are_apart() {
    let mut old = job(indexed(json!({"backoffLimitPerIndex": 1})));
    old["status"] = json!({});
    let said = changed(&old, Part::Status, |job| job["status"] = json!({"completedIndexes": "0,2-4", "failedIndexes": "1,3"}));
    assert_eq!(said, ["status.failedIndexes: Invalid value: \"1,3\": failedIndexes and completedIndexes overlap at index: 3"]);
    let said = changed(&old, Part::Status, |job| job["status"] = json!({"completedIndexes": "0,2-3", "failedIndexes": "1,4"}));
    assert_eq!(said, Vec::<String>::new());
}

#[test]
fn cron_jobs() {
    let wrong = |spec: Value| {
        let mut object = json!({"metadata": {"name": "c"}, "spec": {"schedule": "* * * * *", "jobTemplate": {"spec": {"template": {"spec": {
            "restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}}}}});
        if let (Some(own), Value::Object(more)) = (object["spec"].as_object_mut(), spec) {
            own.extend(more);
        }
        CRON_JOB.default(&mut object);
        texts(&(CRON_JOB.validate)(&object))
    };
    assert_eq!(wrong(json!({"timeZone": "Europe/Berlin", "schedule": "0-30/5 3 * jan-mar MON"})), Vec::<String>::new());
    let cases = [
        (json!({"schedule": "61 * * * *"}), "spec.schedule: Invalid value: \"61 * * * *\": end of range (61) above maximum (59): 61"),
        (json!({"schedule": "* * * *"}), "spec.schedule: Invalid value: \"* * * *\": expected exactly 5 fields, found 4: [* * * *]"),
        (json!({"schedule": "TZ=UTC 0 * * * *"}), "spec.schedule: Invalid value: \"TZ=UTC 0 * * * *\": cannot use TZ or CRON_TZ in schedule, use timeZone field instead"),
        (json!({"timeZone": "Mars/Base"}), "spec.timeZone: Invalid value: \"Mars/Base\": unknown time zone Mars/Base"),
        (json!({"timeZone": ""}), "spec.timeZone: Invalid value: \"\": timeZone must be nil or non-empty string"),
        (json!({"timeZone": "Local"}), "spec.timeZone: Invalid value: \"Local\": timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"),
    ];
    for (spec, expected) in cases {
        assert_eq!(wrong(spec.clone()), [expected], "{spec}");
    }
    let template = json!({"spec": {"selector": {"matchLabels": {"a": "b"}}, "template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}}});
    let said = wrong(json!({"jobTemplate": template}));
    assert!(said.iter().any(|one| one.ends_with("`selector` will be auto-generated")), "{said:?}");
}
