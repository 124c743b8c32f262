//! Golden tests of `story` and `why`. A file in `testcases/` holds an object's history as YAML, a line `---`, and the output.
//!
//! `UPDATE_GOLDENFILES=1 cargo balsa test -p explain golden` rewrites the output; read the diff.

use std::collections::BTreeMap;
use std::fs;

use balsa_api::cursor::text;
use balsa_proto::observer::{Step, Verb};
use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::json::is_terminating;
use crate::story::{Filter, Recorded, Story, Timeline};
use crate::why::pod::{Event, Evidence};
use crate::why::{self, scheduling};

/// Second 0 of every case: 2026-01-01 12:00:00 UTC, in milliseconds.
const START_MS: i64 = 1_767_268_800_000;

/// Times are in seconds.
#[derive(Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
struct Case {
    now: f64,
    /// By time: a JSON merge patch of the version before, or null for the deletion. The first one patches a Pending pod.
    versions: Vec<(f64, Value)>,
    steps: Vec<CaseStep>,
    node: Value,
    images: Vec<String>,
    logs: BTreeMap<String, String>,
}

#[derive(Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
struct CaseStep {
    at: f64,
    took: f64,
    process: String,
    stage: String,
    container: String,
    verb: String,
    user: String,
    cause: String,
    reason: String,
    message: String,
    failed: bool,
    details: Vec<String>,
}

fn micros(seconds: f64) -> i64 {
    (seconds * 1e6).round() as i64
}

impl Case {
    fn parse(yaml: &str) -> Self {
        serde_json::from_value(balsa_api::decode::yaml(yaml.as_bytes()).expect("YAML").value).expect("a case")
    }

    fn now(&self) -> Zoned {
        Timestamp::from_microsecond(START_MS * 1000 + micros(self.now)).expect("a time").to_zoned(TimeZone::UTC)
    }

    fn timeline(&self) -> Timeline {
        let mut object = json!({"kind": "Pod", "metadata": {"namespace": "shop", "name": "web", "uid": "u"},
            "spec": {"containers": [{"name": "c", "image": "web:latest"}]}, "status": {"phase": "Pending"}});
        let version = |(revision, (at, patch)): (i64, &(f64, Value))| {
            json_patch::merge(&mut object, patch);
            Recorded { revision, at_ms: START_MS + micros(*at) / 1000, object: (!patch.is_null()).then(|| object.clone()) }
        };
        let step = |step: &CaseStep| Step {
            stage: step.stage.clone(),
            process: step.process.clone(),
            part: step.container.clone(),
            began_us: START_MS * 1000 + micros(step.at),
            took_us: micros(step.took),
            verb: Verb::from_str_name(&format!("VERB_{}", step.verb.to_uppercase())).unwrap_or_default().into(),
            user: step.user.clone(),
            cause: step.cause.clone(),
            reason: step.reason.clone(),
            message: step.message.clone(),
            failed: step.failed,
            details: step.details.clone(),
            ..Step::default()
        };
        let steps = self.steps.iter().map(step).map(Step::summarized).collect();
        Timeline::newest((1..).zip(&self.versions).map(version).collect(), steps).expect("a version or a step")
    }

    fn story(&self, timeline: &Timeline) -> Story {
        let kind = timeline.object()["kind"].as_str().unwrap_or("pod").to_lowercase();
        Story::new(&format!("{kind} shop/web"), timeline, &self.node, &self.now(), Filter::default())
    }

    fn output(&self) -> String {
        let timeline = self.timeline();
        let story = self.story(&timeline);
        let mut out = format!("$ story{}\n{}", if story.sentence.is_problem { " (a problem)" } else { "" }, story.text());
        let pod = timeline.object();
        if pod["kind"] == "Pod" && timeline.deleted_us.is_none() {
            let event =
                |step: &CaseStep| Event { is_warning: step.failed, reason: step.reason.clone(), message: step.message.clone() };
            let events = self.steps.iter().filter(|step| step.stage == "event").map(event).collect();
            let evidence = Evidence { events, images: self.images.iter().cloned().collect(), logs: self.logs.clone() };
            let is_scheduled = !text(pod, "spec.nodeName").is_empty() || is_terminating(pod);
            let answer = why::scheduled_pod(pod, &self.node, &evidence, "balsa").filter(|_| is_scheduled);
            out += &format!("\n$ why\n{}", answer.unwrap_or_else(|| scheduling::from_condition(pod)));
        }
        out
    }
}

/// Tests run in the crate's folder.
fn read(name: &str) -> (String, String) {
    let file = fs::read_to_string(format!("testcases/{name}")).expect("a case").replace("\r\n", "\n");
    let (input, expected) = file.split_once("\n---\n").expect("a line `---`");
    (input.to_owned(), expected.to_owned())
}

#[test]
fn stories_and_diagnoses() {
    let names = fs::read_dir("testcases").expect("the cases").map(|entry| entry.expect("a file").file_name());
    let names: Vec<String> = names.map(|name| name.to_string_lossy().into_owned()).collect();
    assert!(!names.is_empty());
    for name in names {
        let (input, expected) = read(&name);
        let output = Case::parse(&input).output();
        if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            fs::write(format!("testcases/{name}"), format!("{input}\n---\n{output}")).expect("a writable case");
        } else {
            assert!(output == expected, "testcases/{name} now gives:\n{output}");
        }
    }
}

#[test]
fn json_keeps_its_released_fields_and_names() {
    let case = Case::parse(&read("ready").0);
    let story = serde_json::to_value(case.story(&case.timeline())).expect("JSON");
    assert!(story["sentence"].is_string() && story["object"] == "pod shop/web" && story["began_us"] == START_MS * 1000);
    assert_eq!(story["segments"][0], json!({"stage": "API server", "process": "apiserver1", "from_us": 0, "took_us": 10_000}));
    let first = json!({"at_us": 0, "took_us": 10_000, "process": "apiserver1", "what": "API server", "result": "created by ann",
        "failed": false, "times": 1, "last_us": 0, "stage": "request", "verb": "create", "user": "ann"});
    assert_eq!(story["lines"][0], first);
    assert!(story["lines"].as_array().expect("lines").iter().any(|line| line["what"] == "container's start (c)"));
}

#[test]
fn the_page_escapes_all_that_users_wrote() {
    let attack = "\"><script>alert(1)</script>&";
    let step = json!({"took": 1, "process": attack, "stage": "event", "container": attack, "reason": attack, "message": attack,
        "failed": true, "details": [attack]});
    let case = Case::parse(&json!({"now": 2, "versions": [[0, {"spec": {"nodeName": attack}}]], "steps": [step]}).to_string());
    let page = Story::new(attack, &case.timeline(), &Value::Null, &case.now(), Filter::default()).html().expect("a page");
    assert!(!page.contains("<script") && !page.contains("http"), "{page}");
    assert!(page.matches("&#34;&#62;&#60;script&#62;").count() > 10 && page.contains("<body class=\"problem\">"), "{page}");
}
