//! Golden tests of `why` and `story`. A file in `testcases/` holds a cluster as YAML, a line `---`, and the output;
//! `testcases/README.md` has the format.
//!
//! `UPDATE_GOLDENFILES=1 cargo balsa test -p explain golden` rewrites the output; read the diff.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use balsa_api::cursor::{find, text};
use balsa_api::decode;
use balsa_proto::observer::{Step, Verb};
use balsa_proto::scheduler::{ExplainResponse, NodeVerdict, PluginScore, Rejection};
use balsa_proto::steps::Stage;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde::Deserialize;
use serde_json::{Value, json};

mod outcomes;

use crate::facts::{Fact, Facts, Need, Socket, Table};
use crate::health::Fault;
use crate::name::{Catalog, Named};
use crate::story::{Filter, Story};
use crate::timeline::{Recorded, Timeline};
use crate::why::{self, Diagnosis, RULES};

/// Second 0 of every case: 2026-01-01 12:00:00 UTC, in milliseconds.
const START_MS: i64 = 1_767_268_800_000;
const NAMESPACE: &str = "shop";

/// Times are in seconds.
#[derive(Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
struct Case {
    now: f64,
    /// `why pod/web`, `why service/web --from pod/client`, `why`, `story pod/web`
    ask: Vec<String>,
    objects: BTreeMap<String, Entry>,
    images: Vec<String>,
    /// `logs`, `history`, `sockets`
    timeouts: Vec<String>,
    domain: Option<String>,
}

/// An object with all that is known about it.
#[derive(Deserialize, Default, Clone)]
#[serde(default)]
struct Entry {
    created: f64,
    owner: String,
    /// Later versions: the time, the user, and a JSON merge patch or null for the deletion.
    changes: Vec<(f64, String, Value)>,
    /// It was never created.
    refused: bool,
    steps: Vec<CaseStep>,
    logs: BTreeMap<String, String>,
    /// `TCP 0.0.0.0:80`
    listens: Option<Vec<String>>,
    verdicts: Vec<CaseVerdict>,
    outcomes: Vec<String>,
    #[serde(flatten)]
    fields: Value,
}

#[derive(Deserialize, Default, Clone)]
#[serde(default, deny_unknown_fields)]
struct CaseStep {
    at: f64,
    took: f64,
    process: String,
    /// An `event` is also an Event object.
    stage: String,
    container: String,
    verb: String,
    user: String,
    cause: String,
    reason: String,
    message: String,
    output: String,
    /// Of an Event.
    count: Option<i32>,
    failed: bool,
    /// Seconds before admission, and in it.
    admission: [f64; 2],
    wrote: i64,
    details: Vec<String>,
}

#[derive(Deserialize, Default, Clone)]
#[serde(default, deny_unknown_fields)]
struct CaseVerdict {
    node: String,
    plugin: String,
    /// Without one, the node is feasible.
    reason: String,
    detail: String,
    fix: String,
    score: i64,
}

fn micros(seconds: f64) -> i64 {
    START_MS * 1000 + (seconds * 1e6).round() as i64
}

fn time(seconds: f64) -> Timestamp {
    Timestamp::from_microsecond(micros(seconds)).expect("a time")
}

/// Replaces each string such as `@90` with that second of the case.
fn with_times(value: &mut Value) {
    match value {
        Value::String(text) => {
            if let Some(seconds) = text.strip_prefix('@').and_then(|seconds| seconds.parse().ok()) {
                *text = time(seconds).to_string();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(with_times),
        Value::Object(fields) => fields.values_mut().for_each(with_times),
        _ => {}
    }
}

/// Repeats a line such as `@80,90 failed` for each of these seconds.
fn with_line_times(log: &str) -> String {
    let lines = log.lines().map(|line| match line.strip_prefix('@').and_then(|rest| rest.split_once(' ')) {
        Some((seconds, text)) => {
            seconds.split(',').map(|at| format!("{} {text}\n", time(at.parse().expect("a second")))).collect()
        }
        None => format!("{line}\n"),
    });
    lines.collect()
}

/// What the API server and a node would have filled in.
fn defaults(named: &Named, entry: &Entry) -> Value {
    let ready = json!([{"type": "Ready", "status": "True", "lastTransitionTime": time(entry.created + 1.0).to_string()}]);
    match named.resource.id.as_str() {
        "Pod" => json!({
            "spec": {"nodeName": "node1", "restartPolicy": "Always", "dnsPolicy": "ClusterFirst", "containers": [{"name": "app", "image": "web:1"}]},
            "status": {"phase": "Running", "podIP": format!("10.244.1.{}", named.name.bytes().map(u32::from).sum::<u32>() % 250 + 2), "conditions": ready,
                "containerStatuses": [{"name": "app", "ready": true, "state": {"running": {"startedAt": time(entry.created + 1.0).to_string()}}}]},
        }),
        "Node" => json!({"spec": {"podCIDR": "10.244.1.0/24"}, "status": {"conditions": ready}}),
        "Namespace" => {
            json!({"metadata": {"labels": {"kubernetes.io/metadata.name": named.name}}, "status": {"phase": "Active"}})
        }
        "Service" => json!({"spec": {"type": "ClusterIP", "clusterIP": "10.96.0.50"}}),
        _ => json!({}),
    }
}

/// A case, ready to answer needs.
struct Cluster {
    case: Case,
    catalog: Catalog,
    entries: Vec<(Named, Entry)>,
}

impl Cluster {
    fn parse(yaml: &str) -> Self {
        let mut value = decode::yaml(yaml.as_bytes()).expect("YAML").value;
        with_times(&mut value);
        let mut case: Case = serde_json::from_value(value).expect("a case");
        for name in ["node/node1", "namespace/shop", "namespace/kube-system"] {
            case.objects.entry(name.to_owned()).or_default();
        }
        let definitions = case.objects.iter().filter(|(name, _)| name.starts_with("crd/"));
        let catalog = Catalog::new(&definitions.map(|(_, entry)| entry.fields.clone()).collect::<Vec<_>>());
        let mut cluster = Self { case, catalog, entries: Vec::new() };
        cluster.entries = cluster.case.objects.iter().map(|(name, entry)| (cluster.named(name), entry.clone())).collect();
        cluster
    }

    fn named(&self, name: &str) -> Named {
        self.catalog.parse(&[name.to_owned()], NAMESPACE).expect("a name")
    }

    fn uid(named: &Named) -> String {
        named.resource.key(&named.namespace, &named.name)
    }

    fn versions(&self, named: &Named, entry: &Entry) -> Vec<Recorded> {
        let (created, uid) = (time(entry.created).to_string(), Self::uid(named));
        let mut object =
            json!({"kind": named.resource.kind, "metadata": {"name": named.name, "uid": uid, "creationTimestamp": created}});
        if named.resource.is_namespaced {
            object["metadata"]["namespace"] = named.namespace.as_str().into();
        }
        if !entry.owner.is_empty() {
            let owner = self.named(&entry.owner);
            let version = format!("{}/{}", owner.resource.group, owner.resource.version);
            object["metadata"]["ownerReferences"] = json!([{"apiVersion": version.trim_start_matches('/'), "kind": owner.resource.kind,
                "name": owner.name, "uid": Self::uid(&owner), "controller": true}]);
        }
        json_patch::merge(&mut object, &defaults(named, entry));
        let first = (entry.created, String::new(), if entry.fields.is_object() { entry.fields.clone() } else { json!({}) });
        let version = |(revision, (at, _, patch)): (i64, &(f64, String, Value))| {
            json_patch::merge(&mut object, patch);
            Recorded { revision, at_ms: micros(*at) / 1000, object: (!patch.is_null()).then(|| object.clone()) }
        };
        (1..).zip([&first].into_iter().chain(&entry.changes)).map(version).filter(|_| !entry.refused).collect()
    }

    fn timeline(&self, named: &Named, entry: &Entry) -> Option<Timeline> {
        let step = |step: &CaseStep| Step {
            stage: step.stage.clone(),
            process: step.process.clone(),
            part: step.container.clone(),
            began_us: micros(step.at),
            took_us: micros(step.took) - micros(0.0),
            verb: Verb::from_str_name(&format!("VERB_{}", step.verb.to_uppercase())).unwrap_or_default().into(),
            user: step.user.clone(),
            cause: step.cause.clone(),
            reason: step.reason.clone(),
            message: step.message.clone(),
            output: step.output.clone(),
            failed: step.failed,
            wrote: step.wrote,
            admission_after_us: micros(step.admission[0]) - micros(0.0),
            admission_took_us: micros(step.admission[1]) - micros(0.0),
            details: step.details.clone(),
            ..Step::default()
        };
        let request = |(wrote, (at, user, patch)): (i64, &(f64, String, Value))| {
            let verb = match patch {
                Value::Null => Verb::Delete,
                _ if find(patch, "metadata.deletionTimestamp").is_string() => Verb::MarkDeleted,
                _ => Verb::Update,
            };
            let (process, user) = ("apiserver1".to_owned(), user.clone());
            (!user.is_empty()).then(|| Step {
                began_us: micros(*at),
                verb: verb.into(),
                user,
                wrote,
                process,
                ..Step::new(Stage::Request)
            })
        };
        let mut steps: Vec<Step> = entry.steps.iter().map(step).chain((2..).zip(&entry.changes).filter_map(request)).collect();
        steps.sort_by_key(|step| step.began_us);
        Timeline::newest(self.versions(named, entry), steps.into_iter().map(Step::summarized).collect())
    }

    /// The objects of a kind that exist now. Events come from steps, and a Service's EndpointSlice from its ready pods.
    fn objects(&self, kind: &str) -> Vec<Value> {
        let own = self.entries.iter().filter(|(named, _)| named.resource.id == kind);
        let mut all: Vec<Value> = own.filter_map(|(named, entry)| self.versions(named, entry).pop()?.object).collect();
        for (named, entry) in self.entries.iter().filter(|_| kind == "Event") {
            all.extend(entry.steps.iter().filter(|step| step.stage == "event").map(|step| {
                let namespace = if named.namespace.is_empty() { "default" } else { &named.namespace };
                json!({"metadata": {"namespace": namespace, "creationTimestamp": time(step.at).to_string()}, "reason": step.reason,
                    "count": step.count, "message": step.message, "type": if step.failed { "Warning" } else { "Normal" },
                    "involvedObject": {"name": named.name, "uid": Self::uid(named), "fieldPath": format!("spec.containers{{{}}}", step.container)}})
            }));
        }
        let services = if kind == "EndpointSlice" { self.objects("Service") } else { Vec::new() };
        let has_own = |service: &Value| {
            all.iter().any(|slice| slice["metadata"]["labels"]["kubernetes.io/service-name"] == service["metadata"]["name"])
        };
        let services: Vec<&Value> =
            services.iter().filter(|service| find(service, "spec.selector").is_object() && !has_own(service)).collect();
        for service in services {
            let is_endpoint = |pod: &&Value| {
                let mut selector = find(service, "spec.selector").as_object().into_iter().flatten();
                let is_selected = selector.all(|(key, value)| pod["metadata"]["labels"][key] == *value);
                is_selected
                    && balsa_api::pod::is_ready(pod)
                    && find(pod, "metadata.namespace") == find(service, "metadata.namespace")
            };
            let endpoint =
                |pod: &Value| json!({"targetRef": {"name": find(pod, "metadata.name")}, "nodeName": find(pod, "spec.nodeName")});
            let endpoints: Vec<Value> = self.objects("Pod").iter().filter(is_endpoint).map(endpoint).collect();
            let labels = json!({"kubernetes.io/service-name": find(service, "metadata.name")});
            all.push(
                json!({"metadata": {"namespace": find(service, "metadata.namespace"), "labels": labels}, "endpoints": endpoints}),
            );
        }
        all
    }

    fn verdicts(&self, entry: &Entry) -> ExplainResponse {
        let mut nodes: Vec<NodeVerdict> = Vec::new();
        for CaseVerdict { node, plugin, reason, detail, score, .. } in entry.verdicts.iter().cloned() {
            if nodes.last().is_none_or(|last| last.node != node) {
                nodes.push(NodeVerdict { node, ..NodeVerdict::default() });
            }
            let last = nodes.last_mut().expect("a node");
            last.score += score;
            match reason.is_empty() {
                true => last.plugin_scores.push(PluginScore { plugin, score }),
                false => last.rejections.push(Rejection { plugin, reason, detail, fix: String::new() }),
            }
        }
        ExplainResponse {
            node: nodes.iter().find(|one| one.rejections.is_empty()).map(|one| one.node.clone()).unwrap_or_default(),
            fixes: entry.verdicts.iter().map(|one| one.fix.clone()).filter(|fix| !fix.is_empty()).collect(),
            total_nodes: nodes.len() as u32,
            attempted_at_ms: micros(entry.created) / 1000,
            nodes,
            ..ExplainResponse::default()
        }
    }

    fn answer(&self, need: &Need) -> Fact {
        let entry = |key: &str| self.entries.iter().find(|(named, _)| Self::uid(named) == key);
        let pod = |namespace: &str, name: &str| &entry(&format!("pods/{namespace}/{name}")).expect("a pod").1;
        let socket = |text: &String| {
            let (protocol, address) = text.split_once(' ').expect("TCP 0.0.0.0:80");
            let address: std::net::SocketAddr = address.parse().expect("an address");
            Socket { protocol: protocol.to_owned(), port: address.port().into(), address: address.ip() }
        };
        let unknown = || Fact::Unavailable("not in this case".to_owned());
        let times_out = |source: &str| self.case.timeouts.iter().any(|one| one == source);
        let failed = Fact::Failed("no answer".to_owned());
        match need {
            Need::Log { .. } | Need::ReadyLog { .. } if times_out("logs") => failed,
            Need::History(_) if times_out("history") => failed,
            Need::Sockets { .. } if times_out("sockets") => failed,
            Need::List { kind, namespace } => {
                let mut objects = self.objects(kind);
                objects.retain(|object| namespace.is_empty() || text(object, "metadata.namespace") == namespace);
                let resource = self.catalog.by_id(kind).expect("a kind");
                let parse =
                    |json: Value| crate::object::Object::parse(resource.clone(), json.to_string().as_bytes()).expect("an object");
                Fact::List(Table::new(Vec::into_iter(objects).map(parse).collect()))
            }
            Need::History(key) => Fact::History(entry(key).and_then(|(named, entry)| self.timeline(named, entry))),
            Need::Log { namespace, pod: name, container, .. } | Need::ReadyLog { namespace, pod: name, container, .. } => {
                let text = pod(namespace, name).logs.get(container).map_or("", String::as_str);
                Fact::Log(crate::log::Log::new(&with_line_times(text), micros(self.case.now)).into())
            }
            Need::Sockets { uid, .. } => entry(uid)
                .and_then(|(_, entry)| entry.listens.as_ref())
                .map_or_else(unknown, |all| Fact::Sockets(all.iter().map(socket).collect())),
            Need::Verdicts { namespace, pod: name } if pod(namespace, name).verdicts.is_empty() => unknown(),
            Need::Verdicts { namespace, pod: name } => Fact::Verdicts(self.verdicts(pod(namespace, name))),
            Need::Outcomes { namespace, pod: name } => Fact::Outcomes(outcomes::report(&pod(namespace, name).outcomes, START_MS)),
            Need::Image(image) => Fact::Image(self.case.images.contains(image)),
        }
    }

    /// As the command does it.
    fn run<T>(&self, diagnose: impl Fn(&Facts) -> T) -> T {
        let mut facts = Facts::new(time(self.case.now).to_zoned(TimeZone::UTC), self.catalog.clone(), false);
        facts.domain.clone_from(&self.case.domain);
        for (named, entry) in self.entries.iter().filter(|(_, entry)| !entry.steps.is_empty()) {
            let target = if named.namespace.is_empty() { named.name.clone() } else { format!("pod:{}", named.path()) };
            let timeline = self.timeline(named, entry).unwrap_or_default();
            let steps = timeline.steps_of(Stage::Fault).map(|step| Step { targets: vec![target.clone()], ..step.clone() });
            facts.faults.extend(Fault::recorded(&Vec::from_iter(steps), micros(self.case.now)));
        }
        loop {
            let result = diagnose(&facts);
            let needs = facts.take_needs();
            if needs.is_empty() {
                return result;
            }
            for need in needs {
                let fact = self.answer(&need);
                facts.insert(need, fact);
            }
        }
    }

    fn story(&self, object: &str) -> Story {
        let named = self.named(object);
        self.run(|facts| {
            let timeline = facts.history(&named.resource.id, &named.namespace, &named.name);
            Some(Story::new(why::diagnose(facts, &named)?, timeline?, &facts.now, Filter::default()))
        })
        .expect("a recorded object")
    }

    fn scenes(&self, object: &str) -> String {
        let named = self.named(object);
        let timeline = self.run(|facts| facts.history("Pod", &named.namespace, &named.name).cloned()).expect("a recorded pod");
        let scenes = self.story(object).playback(&timeline).scenes.into_iter().map(|scene| {
            [scene.at, scene.took, scene.process, scene.title.to_owned(), json!(scene.stage).to_string(), scene.sentence]
        });
        let table = balsa_terminal::Text::table(Default::default(), scenes.map(|row| row.map(balsa_terminal::Line::from)), 2);
        table.to_string().trim_start_matches('\n').to_owned()
    }

    fn why(&self, object: &str, flags: &[&str]) -> Diagnosis {
        let named = self.named(object);
        self.run(|facts| match flags {
            ["--from", client, port @ ..] => {
                let client = self.named(client);
                Some(why::follow(
                    facts,
                    facts.get(&client.resource.id, &client.namespace, &client.name)?,
                    &named,
                    port.get(1).copied(),
                ))
            }
            _ => why::explain(facts, &named),
        })
        .expect("an object")
    }

    /// Each command with the verdict and the rules that answered, and its output.
    fn output(&self) -> String {
        let one = |command: &String| {
            let (head, findings, text) = match command.split(' ').collect::<Vec<_>>()[..] {
                ["story", object] => return format!("$ {command}\n{}", self.story(object).text()),
                ["play", object] => return format!("$ {command}\n{}", self.scenes(object)),
                ["why", object, ref flags @ ..] if !object.starts_with('-') => {
                    let diagnosis = self.why(object, flags);
                    balsa_terminal::assert_pastable(&diagnosis.text(), |text| {
                        text.contains("kubectl ") || text.contains("balsa ")
                    });
                    (
                        json!(diagnosis.verdict).as_str().unwrap_or_default().to_owned(),
                        diagnosis.findings.clone(),
                        diagnosis.text().to_string(),
                    )
                }
                _ => {
                    let survey = self.run(|facts| why::survey(facts, NAMESPACE));
                    ("list".to_owned(), survey.findings.clone(), survey.text(command.ends_with("--notes")).to_string())
                }
            };
            format!(
                "$ {command}  # {head}{}\n{text}",
                findings.iter().map(|finding| format!(" [{}]", finding.rule)).collect::<String>()
            )
        };
        self.case.ask.iter().map(one).collect::<Vec<_>>().join("\n")
    }
}

/// The input and the expected output.
fn read(path: &Path) -> (String, String) {
    let file = fs::read_to_string(path).expect("a case").replace("\r\n", "\n");
    let (input, expected) = file.split_once("\n---\n").unwrap_or_else(|| (file.trim_end(), ""));
    (input.to_owned(), expected.to_owned())
}

/// Tests run in the crate's folder. `BALSA_CASE` selects the files with that text in their paths.
fn cases() -> Vec<PathBuf> {
    let folders =
        ["rules", "paths", "stories", "others"].map(|folder| fs::read_dir(format!("testcases/{folder}")).expect("the cases"));
    let wanted = std::env::var("BALSA_CASE").unwrap_or_default();
    folders
        .into_iter()
        .flatten()
        .map(|entry| entry.expect("a file").path())
        .filter(|path| path.to_string_lossy().contains(&wanted))
        .collect()
}

#[test]
fn diagnoses_and_stories() {
    assert!(!cases().is_empty());
    for path in cases() {
        let (input, expected) = read(&path);
        // Shown if the case panics.
        println!("{}", path.display());
        let output = Cluster::parse(&input).output();
        if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            fs::write(&path, format!("{input}\n---\n{output}")).expect("a writable case");
        } else {
            assert!(output == expected, "{} now gives:\n{output}", path.display());
        }
    }
}

#[test]
fn the_list_has_every_problem_of_an_object() {
    let mut missed = Vec::new();
    for path in cases() {
        let cluster = Cluster::parse(&read(&path).0);
        let list = cluster.run(|facts| why::survey(facts, ""));
        let asked = cluster.case.ask.iter().filter_map(|command| command.strip_prefix("why "));
        for object in asked.filter(|object| !object.starts_with('-') && !object.contains(' ')) {
            let diagnosis = cluster.why(object, &[]);
            if diagnosis.verdict == why::Verdict::NotFound {
                continue;
            }
            let problems = diagnosis.findings.into_iter().filter(|one| one.severity == why::Severity::Problem);
            let unlisted = problems.filter(|own| list.problems().all(|listed| listed.rule != own.rule));
            missed.extend(unlisted.map(|own| format!("{}: {object} [{}]", path.display(), own.rule)));
        }
    }
    assert_eq!(missed, [""; 0]);
}

/// A rule that only passes on the findings of other objects is named by a comment in its case instead.
#[test]
fn every_rule_has_its_case() {
    let is_shown = |name: &&str| {
        let case = fs::read_to_string(format!("testcases/rules/{name}")).unwrap_or_default();
        case.contains(&format!("[{name}]")) || case.contains("# Passes on") && case.contains("]\n")
    };
    let missing: Vec<&str> = RULES.iter().copied().flatten().map(|rule| rule.name).filter(|name| !is_shown(name)).collect();
    assert_eq!(missing, [""; 0], "these rules need a file in testcases/rules/, with its output: see testcases/README.md");
}

/// Replaces every text that a user or a program can choose.
#[test]
fn no_text_of_a_case_can_forge_a_line_or_move_the_cursor() {
    fn poison(key: &str, value: &mut Value) {
        match value {
            Value::String(text) if ["message", "output", "app", "image", "cause", "path"].contains(&key) => {
                *text += "\u{1b}[2J\u{7}\rx\nFORGED"
            }
            Value::Array(items) => items.iter_mut().for_each(|item| poison(key, item)),
            Value::Object(fields) => fields.iter_mut().for_each(|(key, field)| poison(key, field)),
            _ => {}
        }
    }
    let mut escaped = 0;
    for path in cases() {
        let mut case = decode::yaml(read(&path).0.as_bytes()).expect("YAML").value;
        poison("", &mut case);
        let output = Cluster::parse(&case.to_string()).output();
        assert!(
            !output.contains(|c: char| c.is_control() && c != '\n') && !output.contains("\nFORGED"),
            "{}:\n{output}",
            path.display()
        );
        escaped += usize::from(output.contains("\\x1b"));
    }
    let is_selection = std::env::var_os("BALSA_CASE").is_some();
    assert!(escaped > 30 || is_selection, "only {escaped} cases show an escaped text");
}

#[test]
fn json_keeps_its_released_fields_and_names() {
    let story = json!(Cluster::parse(&read(Path::new("testcases/stories/ready")).0).story("pod/web"));
    assert!(story["sentence"].is_string() && story["object"] == "pod shop/web" && story["began_us"] == START_MS * 1000);
    assert_eq!(story["segments"][0], json!({"stage": "API server", "process": "apiserver1", "from_us": 0, "took_us": 10_000}));
    let first = json!({"at_us": 0, "took_us": 10_000, "process": "apiserver1", "what": "API server", "result": "created by ann",
        "failed": false, "times": 1, "last_us": 0, "stage": "request", "verb": "create", "user": "ann"});
    assert_eq!(story["lines"][0], first);
    assert!(story["lines"].as_array().expect("lines").iter().any(|line| line["what"] == "container's start (app)"));
}

#[test]
fn the_page_escapes_all_that_users_wrote() {
    let attack = "\"><script>alert(1)</script>&";
    let step = json!({"took": 1, "process": attack, "stage": "run", "container": attack, "reason": attack, "message": attack,
        "output": attack, "failed": true, "details": [attack]});
    let pod = json!({"spec": {"nodeName": attack}, "steps": [step]});
    let page =
        Cluster::parse(&json!({"now": 2, "objects": {"pod/web": pod}}).to_string()).story("pod/web").html().expect("a page");
    assert!(!page.contains("<script") && !page.contains("http"), "{page}");
    assert!(page.matches("&#34;&#62;&#60;script&#62;").count() > 10 && page.contains("<body class=\"problem\">"), "{page}");
}
