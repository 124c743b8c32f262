//! The pure parts together: runs are written as their writes and their objects at the end.

use balsa_checks::record::SECOND;
use balsa_process::api_fault::{Action, LOST, Request, Stage, Write};
use serde_json::{Value, json};

use super::ignore::Ignored;
use super::names::Names;
use super::oracle::{Baseline, Check, Judgement};
use super::plan::{self, FAULTS, Trial};
use super::record::{Change, FailedSteps, Hit, Record, Resource};
use super::timing::{Patience, is_quiet};
use super::trace::{Aim, Decision, Habits, Trace};

/// `create secrets/a`, or `update widgets/a status.phase`. A name with `+` is generated: `jobs/run-+bcdfg`.
fn write(line: &str) -> Write {
    let words = Vec::from_iter(line.split(' '));
    let (resource, name) = words[1].split_once('/').unwrap();
    Write {
        action: match words[0] {
            "create" => Action::Create,
            "delete" => Action::Delete,
            _ => Action::Update,
        },
        api_version: match resource {
            "widgets" => "example.com/v1",
            "jobs" => "batch/v1",
            _ => "v1",
        }
        .to_owned(),
        resource: resource.to_owned(),
        namespace: "ns".to_owned(),
        name: name.replace('+', ""),
        generate_name: name.split_once('+').map_or("", |(prefix, _)| prefix).to_owned(),
        fields: words[2..].iter().map(|field| (*field).to_owned()).collect(),
        is_conditional: resource == "widgets",
    }
}

/// `objects` maps `secrets/a` to the object without its name. The writes come a second apart.
fn run(writes: &[&str], objects: &Value) -> Record {
    let writes = Vec::from_iter((1..).zip(writes).map(|(index, line)| Change::new(index * SECOND, "", &write(line))));
    let mut record = Record {
        writes,
        watched: ["widgets".to_owned()].into(),
        nodes: vec!["node1".into(), "node2".into()],
        networks: vec!["10.0.0.0/24".parse().unwrap()],
        ..Record::default()
    };
    for plural in ["widgets", "secrets", "configmaps", "jobs", "pods"] {
        let mut listed = Vec::new();
        for (name, object) in objects.as_object().unwrap().iter().filter(|(name, _)| name.starts_with(plural)) {
            let Write { name, generate_name, .. } = write(&format!("create {name}"));
            let metadata = json!({"metadata": {"namespace": "ns", "name": name, "generateName": generate_name}});
            listed.push(balsa_api::patch::merge(object, &metadata));
        }
        let api_version = write(&format!("create {plural}/any")).api_version;
        record.objects.push((Resource { api_version, plural: plural.to_owned() }, listed));
    }
    record
}

fn learn(clean: impl IntoIterator<Item = Record>) -> Baseline {
    Baseline::learn(clean.into_iter().collect(), &Ignored::new(&[])).unwrap()
}

fn differences(baseline: &Baseline, record: &Record) -> String {
    match baseline.judge(record) {
        Judgement::Sound => String::new(),
        Judgement::Undecided(reason) => format!("undecided: {reason}"),
        Judgement::Failed(_, differences) => differences.join("; "),
    }
}

/// An untidy operator, which gives other names, times and passwords in each run. `change` is merged into its objects.
fn untidy(number: u32, change: &Value) -> Record {
    let job = format!("run-+bcdf{}", ["g", "h", "j"][number as usize]);
    let config = format!("shop-{number}{number}7-config");
    let (password, encoded) =
        [("first-one", "Zmlyc3Qtb25l"), ("second-one", "c2Vjb25kLW9uZQ=="), ("third-one", "dGhpcmQtb25l")][number as usize];
    let time = format!("2027-01-0{}T10:00:00Z", number + 1);
    let mut conditions =
        [json!({"type": "Ready", "status": "True", "message": number}), json!({"type": "Synced", "lastTransitionTime": time})];
    conditions.rotate_left(number as usize % 2);
    let objects = json!({
        "widgets/shop": {"metadata": {"generation": number + 1}, "status": {"phase": "Done", "job": job.replace('+', ""),
            "observedGeneration": number + 1, "conditions": conditions, "node": if number < 2 { "node1" } else { "node2" },
            "address": if number < 2 { "10.0.0.1" } else { "10.0.0.2" }}},
        "secrets/shop": {"data": {"password": encoded, "user": "c2hvcA=="}},
        format!("configmaps/{config}"): {"data": {"password": password, format!("id-{number}"): "x"}},
        format!("jobs/{job}"): {"spec": {"command": ["cp", "a", "b"]}, "status": {"active": number.min(1)}},
    });
    let writes = [
        "create secrets/shop",
        &format!("create configmaps/{config}"),
        &format!("create jobs/{job}"),
        "update widgets/shop status",
    ];
    run(&writes, &balsa_api::patch::merge(&objects, change))
}

fn untidy_baseline() -> Baseline {
    learn([0, 1].map(|number| untidy(number, &json!({}))))
}

#[test]
fn what_varies_between_clean_runs_or_by_chance_is_no_difference() {
    let baseline = untidy_baseline();
    let harmless = [
        json!({}),
        json!({"widgets/shop": {"status": {"lastRetry": "2027-01-08T10:00:00.123+00:00", "progress": {}, "error": ""}}}),
        json!({"widgets/shop": {"status": {"errors": 0, "conditions": [{"type": "Degraded", "status": "False", "reason": "Ok"},
            {"type": "Ready", "status": "True"}, {"type": "Synced", "lastTransitionTime": "2027-01-08T10:00:00Z"}]}}}),
        json!({"secrets/of-another": {}, "pods/leaving": {"metadata": {"deletionTimestamp": "2027-01-08T10:00:00Z"}}}),
    ];
    for change in harmless {
        assert_eq!(differences(&baseline, &untidy(2, &change)), "", "{change}");
    }
    let varying = baseline.varying_fields();
    assert!(varying.contains("secrets:data.password") && !varying.contains("widgets:status.job"), "{varying:?}");
}

#[test]
fn each_kind_of_wrong_end_state_is_named() {
    let baseline = untidy_baseline();
    let widget = |status: Value| json!({"widgets/shop": {"status": status}});
    let cases = [
        (widget(json!({"address": "0.0.0.0"})), r#"status.address is "0.0.0.0", and a cluster address in the clean runs"#),
        (widget(json!({"job": "run-other"})), r#"status.job is "run-other", which names no object that the operator wrote"#),
        (
            widget(json!({"conditions": [{"type": "Error", "status": "True", "reason": "Any"}]})),
            "shop: status.conditions[type=Error] is there, which the clean runs do not have; widgets.example.com/ns/shop: status.conditions[type=Ready] is missing",
        ),
        (json!({"jobs/run-+bcdfj": {"spec": {"command": ["cp", "b", "a"]}}}), r#"spec.command[1] is "b", and "a""#),
        (
            json!({"secrets/shop": null, "configmaps/shop-227-config": null}),
            "secrets/ns/shop is missing; configmaps/ns/shop-*-config is",
        ),
        (json!({"secrets/shop": null}), "secrets/ns/shop is missing"),
        (json!({"jobs/run-+zzzzz": {}}), "there are 2 of jobs.batch/ns/run-*, and 1 in the clean runs"),
        (
            widget(json!({"phase": "Busy"})),
            r#"widgets.example.com/ns/shop: status.phase is "Busy", and "Done" in the clean runs"#,
        ),
        (widget(json!({"phase": null})), r#"status.phase is missing, and "Done" in the clean runs"#),
        (widget(json!({"error": "no"})), r#"status.error is "no", and not set in the clean runs"#),
        (widget(json!({"observedGeneration": 1})), "status.observedGeneration is behind, and up to date in the clean runs"),
        (
            widget(json!({"conditions": [{"type": "Ready", "status": "False"}]})),
            r#"status.conditions[type=Ready].status is "False""#,
        ),
        (
            json!({"widgets/shop": {"metadata": {"deletionTimestamp": "2027-01-08T10:00:00Z", "finalizers": ["a"]}}}),
            "deletionTimestamp is a time",
        ),
        (json!({"secrets/shop": {"data": {"password": null}}}), "secrets/ns/shop: data.password is missing"),
        (json!({"secrets/shop": {"data": {"user": "cm9vdA=="}}}), "secrets/ns/shop: data.user is not as in the clean runs"),
        (
            json!({"configmaps/shop-227-config": {"data": {"password": "another"}}}),
            "data.password of secrets/ns/shop is not data.password of configmaps/ns/shop-*-config",
        ),
    ];
    for (change, expected) in cases {
        let found = differences(&baseline, &untidy(2, &change));
        assert!(found.contains(expected) && !found.contains("root"), "{change}: {found}");
    }
    let ignored = Ignored::new(&["widgets:status.phase".parse().unwrap()]);
    let lenient = Baseline::learn(baseline.clean_runs().to_vec(), &ignored).unwrap();
    assert_eq!(differences(&lenient, &untidy(2, &widget(json!({"phase": "Busy"})))), "");
}

#[test]
fn surplus_writes_fail_although_the_end_state_is_right() {
    let objects = json!({"secrets/a": {}, "widgets/a": {}});
    let clean = ["create secrets/a", "update widgets/a status"];
    let baseline = learn([run(&clean, &objects), run(&clean, &objects)]);
    let with = |more: &[&str]| run(&[&clean, more].concat(), &objects);
    assert_eq!(
        differences(&baseline, &with(&["delete secrets/a", "create secrets/a"])),
        "secrets/ns/a was made twice, and once in the clean runs"
    );
    assert_eq!(differences(&baseline, &with(&["delete pods/b"])), "pods/ns/b was deleted once, and never in the clean runs");
    let retried = with(&["update widgets/a status"; 9]);
    assert!(baseline.ends_with_surplus(&retried) && !baseline.ends_with_surplus(&with(&[])));
    assert_eq!(baseline.judge(&retried), Judgement::Sound);
    assert!(matches!(baseline.judge(&Record { is_writing: true, ..retried }), Judgement::Failed(Check::WritesStop, _)));
    assert!(matches!(baseline.judge(&Record { is_writing: true, ..with(&[]) }), Judgement::Undecided(_)));
    let hit = Some(Hit { change: with(&[]).writes.remove(0), code: None, ended: None, has_effect: true });
    assert!(matches!(baseline.judge(&Record { hit, ended: 9 * SECOND, ..with(&[]) }), Judgement::Failed(Check::Recovery, _)));
    let leftover =
        run(&[&clean[..], &["create configmaps/c"]].concat(), &json!({"secrets/a": {}, "widgets/a": {}, "configmaps/c": {}}));
    assert_eq!(differences(&baseline, &leftover), "configmaps/ns/c is left, which the clean runs do not have");
}

#[test]
fn only_an_operator_that_polls_has_to_go_on_with_its_requests() {
    let silent = run(&["create secrets/a"], &json!({}));
    let polling = Record { kept_polling: true, ..silent.clone() };
    assert_eq!(learn([silent.clone(), polling.clone()]).judge(&silent), Judgement::Sound);
    let baseline = learn([polling.clone(), polling.clone()]);
    assert_eq!(baseline.judge(&polling), Judgement::Sound);
    assert!(matches!(baseline.judge(&silent), Judgement::Failed(Check::Recovery, _)));
}

#[test]
fn failed_steps_count_only_if_the_operator_is_stuck() {
    let clean = ["create secrets/a", "update widgets/a status.phase"];
    let baseline = learn([run(&clean, &json!({})), run(&clean, &json!({}))]);
    let failed_steps = Some(FailedSteps { at: SECOND + 1, reason: "exited with 1".to_owned() });
    let judge =
        |writes: &[&str]| differences(&baseline, &Record { failed_steps: failed_steps.clone(), ..run(writes, &json!({})) });
    assert!(judge(&clean).starts_with("undecided: the steps exited with 1, but the operator went on"));
    let stuck = judge(&["create secrets/a", "update widgets/a status.error"]);
    assert_eq!(stuck, "the clean runs' write `update widgets.example.com/ns/a` never came; the steps exited with 1");
}

#[test]
fn a_run_is_watched_for_longer_if_a_retry_or_a_loop_may_follow() {
    let clean = run(&["create secrets/a"], &json!({}));
    let baseline = learn([clean.clone(), clean.clone()]);
    let patience = Patience { baseline: &baseline, quiet: 2 * SECOND, settle: 10 * SECOND, within: 75 * SECOND };
    let hit = Hit { change: clean.writes[0].clone(), code: None, ended: Some(SECOND), has_effect: true };
    let faulty = Record { hit: Some(hit.clone()), steps_ended: 5 * SECOND, ..clean };
    assert_eq!([SECOND, 2 * SECOND].map(|last_request| patience.rest(&faulty, last_request)), [10 * SECOND, 2 * SECOND]);
    assert_eq!(patience.rest(&run(&["create secrets/a", "update secrets/a data"], &json!({})), 9 * SECOND), 10 * SECOND);
    // The clean runs write until a second after their steps.
    assert_eq!(patience.deadline(&faulty), 81 * SECOND);
    let failed_steps = Some(FailedSteps { at: 90 * SECOND, reason: String::new() });
    assert_eq!(patience.deadline(&Record { failed_steps, ..faulty.clone() }), 101 * SECOND);
    assert_eq!([6, 7].map(|now| is_quiet(&faulty, now * SECOND, 2 * SECOND)), [false, true]);
    assert!(!is_quiet(&Record { hit: Some(Hit { ended: None, ..hit }), ..faulty }, 99 * SECOND, SECOND));
}

#[test]
fn clean_runs_that_differ_too_much_are_no_baseline() {
    let ignored = Ignored::new(&[]);
    let one = run(&["create jobs/a-+bbbbb"], &json!({"jobs/a-+bbbbb": {}}));
    let two = run(&["create jobs/a-+ccccc", "create jobs/a-+ddddd"], &json!({"jobs/a-+ccccc": {}, "jobs/a-+ddddd": {}}));
    assert_eq!(Baseline::learn(vec![one, two], &ignored).err().unwrap(), "of jobs.batch/ns/a-* they left 1 and 2");
    let runs = ["update secrets/a data", "update widgets/a status"].map(|line| run(&[line], &json!({})));
    assert!(Baseline::learn(runs.into(), &ignored).err().unwrap().starts_with("most writes"));
}

#[test]
fn each_write_gets_each_fault_and_a_run_is_found_again_by_its_name() {
    let trials = plan::trials(&untidy_baseline(), &FAULTS);
    let names = Vec::from_iter(trials.iter().map(Trial::to_string));
    // Only widgets are watched.
    assert_eq!(names.len(), 4 * 3 + 1, "{names:?}");
    assert_eq!(
        names[..2],
        ["kill-after-write:create:secrets/ns/shop:1", "kill-after-write:create:configmaps/ns/shop-*-config:1"]
    );
    assert_eq!(names[2], "lost-answer:create:configmaps/ns/shop-*-config:1");
    assert_eq!(Vec::from_iter(names.iter().map(|name| name.parse::<Trial>().unwrap())), trials);
    assert_eq!("api-error:create:clusterroles/a:b:2".parse::<Trial>().unwrap().write.object, "clusterroles/a:b");
    for wrong in ["", "pause:create:secrets/ns/a:1", "lost-answer:create:secrets/ns/a", "lost-answer:1"] {
        assert!(wrong.parse::<Trial>().is_err(), "{wrong}");
    }
}

fn request(verb: &str, resource: &str) -> Request {
    Request { verb: verb.to_owned(), resource: resource.to_owned(), ..Request::default() }
}

#[test]
fn a_fault_hits_only_its_own_write_and_only_once() {
    let cases = [
        ("api-error:update:widgets.example.com/ns/a:2", Stage::Writing, Decision::Refuse(409)),
        ("api-error:update:secrets/ns/a:2", Stage::Writing, Decision::Refuse(500)),
        ("lost-answer:update:secrets/ns/a:2", Stage::Succeeded, Decision::Refuse(LOST)),
        ("kill-after-write:update:secrets/ns/a:2", Stage::Succeeded, Decision::Kill),
    ];
    let ignored = Ignored::new(&["seen".parse().unwrap()]);
    for (name, stage, decision) in cases {
        let trial: Trial = name.parse().unwrap();
        let names = Names::default();
        let mut trace = Trace::new(&ignored, Some(Aim { trial: &trial, names: &names, lag: 0 }));
        let resource = if name.contains("widgets") { "widgets" } else { "secrets" };
        let mut hits = Vec::new();
        // The first comes before the steps, and the third is ignored.
        for (now, (object, field)) in (0..).zip([("a", "x"), ("a", "x"), ("a", "seen"), ("b", "x"), ("a", "x"), ("a", "x")]) {
            let request = Request { writes: vec![write(&format!("update {resource}/{object} {field}"))], ..Request::default() };
            for stage in [Stage::Writing, Stage::Succeeded] {
                hits.extend(Some((now, stage, trace.decide(&request, stage, now))).filter(|hit| hit.2 != Decision::Pass));
            }
            trace.step_begins(now);
        }
        assert_eq!(hits, [(4, stage, decision)], "{name}");
    }
}

#[test]
fn a_lag_holds_the_events_of_the_written_resource_until_its_end() {
    let ignored = Ignored::new(&[]);
    let trial: Trial = "stale-watch:create:pods/ns/a:1".parse().unwrap();
    let names = Names::default();
    let mut trace = Trace::new(&ignored, Some(Aim { trial: &trial, names: &names, lag: 10 }));
    trace.step_begins(0);
    assert_eq!(trace.decide(&request("watch", "pods"), Stage::Events, 1), Decision::Pass);
    trace.decide(&Request { writes: vec![write("create pods/a")], ..Request::default() }, Stage::Writing, 5);
    assert_eq!(trace.decide(&request("watch", "widgets"), Stage::Events, 6), Decision::Pass);
    assert!(!trace.record.hit.as_ref().unwrap().has_effect);
    assert_eq!(trace.decide(&request("watch", "pods"), Stage::Events, 6), Decision::HoldUntil(15));
    assert_eq!(trace.decide(&request("watch", "pods"), Stage::Events, 15), Decision::Pass);
    assert!(trace.record.hit.unwrap().has_effect);
}

#[test]
fn an_operator_has_started_when_it_leads_and_has_its_usual_watches() {
    let ignored = Ignored::new(&[]);
    let known = Habits { opening: ["watch pods".to_owned(), "write leases".to_owned()].into(), ..Habits::default() };
    let mut trace = Trace::new(&ignored, None);
    trace.decide(&request("get", ""), Stage::Received, 0);
    assert!(!trace.has_started(&known, 60 * SECOND));
    trace.decide(&request("watch", "pods"), Stage::Received, 0);
    trace.decide(&request("get", "leases"), Stage::Received, 0);
    assert!(!trace.has_started(&known, 10 * SECOND));
    trace.decide(&Request { writes: vec![write("update leases/a spec")], ..Request::default() }, Stage::Succeeded, 10 * SECOND);
    assert!(trace.has_started(&known, 11 * SECOND) && !trace.has_started(&Habits::default(), 11 * SECOND));
    trace.restarts();
    assert!(!trace.has_started(&known, 60 * SECOND));
}
