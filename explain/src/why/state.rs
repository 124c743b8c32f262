//! Why a pod that has a node does not do what it should, and the smallest change that would help. Pure: the pod, its events, and what
//! else was found out about it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde_json::Value;

use super::text;

/// The output for a pod without findings.
pub const HEALTHY: &str = "No problems found.\n";

/// What is known besides the pod.
#[derive(Debug, Default)]
pub struct Around {
    /// Events about the pod, the oldest first.
    pub events: Vec<Value>,
    /// Images of the pod that this machine's engine has.
    pub images: BTreeSet<String>,
    /// The last lines of containers that ended, by name.
    pub logs: BTreeMap<String, String>,
}

/// One thing that is wrong.
#[derive(Debug, Default, PartialEq, Eq)]
struct Finding {
    what: String,
    /// Changes that would help, the smallest first.
    help: Vec<String>,
}

impl Finding {
    fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), help: Vec::new() }
    }

    fn help(mut self, text: impl Into<String>) -> Self {
        self.help.push(text.into());
        self
    }
}

fn items<'v>(value: &'v Value, pointer: &str) -> &'v [Value] {
    value.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Names of failed containers, and whether it was the previous instance that failed: its log explains it.
pub fn ended(pod: &Value) -> Vec<(String, bool)> {
    let lists = ["/status/initContainerStatuses", "/status/containerStatuses"];
    let statuses = lists.into_iter().flat_map(|list| items(pod, list));
    let failed = |state: &Value| state["terminated"]["exitCode"].as_i64().is_some_and(|code| code != 0);
    let one = |status: &Value| {
        let previous = !failed(&status["state"]);
        let is_wanted = failed(&status["state"]) || failed(&status["lastState"]);
        is_wanted.then(|| (text(status, "/name").to_owned(), previous && status["state"]["running"].is_object()))
    };
    statuses.filter_map(one).collect()
}

/// The answer as text, below the headline.
pub fn render(pod: &Value, around: &Around) -> String {
    let mut out = String::new();
    let findings = findings(pod, around);
    if findings.is_empty() {
        return HEALTHY.to_owned();
    }
    for (place, finding) in findings {
        writeln!(out, "\n{place}{}", finding.what.trim_end()).ok();
        match finding.help.as_slice() {
            [] => {}
            [one] => drop(writeln!(out, "Suggested fix: {one}")),
            several => {
                writeln!(out, "Suggested fixes, smallest first:").ok();
                for text in several {
                    writeln!(out, "  - {text}").ok();
                }
            }
        }
    }
    out
}

/// What is wrong first of all, in one line; `None` where nothing is.
pub fn cause(pod: &Value, around: &Around) -> Option<String> {
    let (place, finding) = findings(pod, around).into_iter().next()?;
    let what = finding.what.lines().next().unwrap_or_default().trim_end_matches(". Last log lines:").to_owned();
    Some(format!("{place}{what}"))
}

fn findings(pod: &Value, around: &Around) -> Vec<(String, Finding)> {
    if !text(pod, "/metadata/deletionTimestamp").is_empty() {
        return vec![(String::new(), deleted(pod))];
    }
    let mut found = Vec::new();
    let reason = text(pod, "/status/reason");
    if !reason.is_empty() {
        found.push((String::new(), Finding::new(format!("{reason}: {}", text(pod, "/status/message")))));
    }
    // While an init container does not succeed, those behind it only wait.
    let lists = [
        ("init container", "/spec/initContainers", "/status/initContainerStatuses"),
        ("container", "/spec/containers", "/status/containerStatuses"),
    ];
    for (word, specs, statuses) in lists {
        for status in items(pod, statuses) {
            let name = text(status, "/name");
            let spec = items(pod, specs).iter().find(|spec| text(spec, "/name") == name).unwrap_or(&Value::Null);
            if let Some(finding) = container(pod, spec, status, around) {
                found.push((format!("{word} {name}: "), finding));
            }
        }
        if !found.is_empty() {
            return found;
        }
    }
    let has_run = |status: &Value| status["state"]["running"].is_object() || status["state"]["terminated"].is_object();
    if found.is_empty() && text(pod, "/status/phase") == "Pending" && !items(pod, "/status/containerStatuses").iter().any(has_run)
    {
        found.push((String::new(), beginning(around)));
    }
    let gates = items(pod, "/spec/readinessGates").iter().map(|gate| text(gate, "/conditionType"));
    let is_open =
        |gate: &&str| items(pod, "/status/conditions").iter().any(|one| one["type"] == **gate && one["status"] == "True");
    let closed: Vec<&str> = gates.filter(|gate| !is_open(gate)).collect();
    if found.is_empty() && !closed.is_empty() {
        let text =
            format!("its containers are ready, and it waits for the conditions of its readiness gates: {}", closed.join(", "));
        found.push((String::new(), Finding::new(text).help("check that the controller that sets them is running")));
    }
    found
}

fn deleted(pod: &Value) -> Finding {
    let finalizers: Vec<&str> = items(pod, "/metadata/finalizers").iter().filter_map(Value::as_str).collect();
    if !finalizers.is_empty() {
        let text = format!("deletion is blocked by finalizers: {}", finalizers.join(", "));
        return Finding::new(text)
            .help("wait for their controllers; if one no longer exists, remove its finalizer with `kubectl edit`");
    }
    if text(pod, "/kind") == "Namespace" {
        let conditions = items(pod, "/status/conditions").iter().filter(|condition| condition["status"] == "True");
        let messages = conditions.map(|condition| text(condition, "/message"));
        return Finding::new(["its content is deleted first"].into_iter().chain(messages).collect::<Vec<_>>().join(". "));
    }
    let grace = pod["metadata"]["deletionGracePeriodSeconds"].as_i64().unwrap_or(30);
    Finding::new(format!("its containers have a grace period of {grace} s to run preStop hooks and exit"))
        .help("if its node is permanently lost: `kubectl delete pod --force --grace-period=0`")
}

fn container(pod: &Value, spec: &Value, status: &Value, around: &Around) -> Option<Finding> {
    let state = &status["state"];
    if let Some(waiting) = state.get("waiting") {
        let (reason, message) = (text(waiting, "/reason"), text(waiting, "/message"));
        return Some(match reason {
            "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" => {
                image(spec, reason, message, around)
            }
            "CreateContainerConfigError" => config(message),
            "CrashLoopBackOff" => crash(pod, spec, status, &status["lastState"]["terminated"], around),
            "PodInitializing" => return None,
            "ContainerCreating" | "" => beginning(around),
            _ => start(reason, message),
        });
    }
    if let Some(ended) = state.get("terminated") {
        let failed = ended["exitCode"].as_i64() != Some(0);
        return failed.then(|| crash(pod, spec, status, ended, around));
    }
    let is_app = !items(pod, "/status/initContainerStatuses").iter().any(|init| text(init, "/name") == text(status, "/name"));
    (is_app && status["ready"] == false).then(|| unready(spec, status, around))
}

fn last<'a>(around: &'a Around, reasons: &[&str]) -> Option<&'a str> {
    let fits = |event: &&Value| reasons.contains(&text(event, "/reason"));
    around.events.iter().rev().find(fits).map(|event| text(event, "/message"))
}

/// Nothing of it runs yet.
fn beginning(around: &Around) -> Finding {
    let warning = around.events.iter().rev().find(|event| text(event, "/type") == "Warning");
    match warning {
        Some(event) => {
            let finding = Finding::new(format!("{}: {}", text(event, "/reason"), text(event, "/message")));
            match text(event, "/message") {
                message if message.contains("not found") => {
                    finding.help("create the missing object: the node retries automatically")
                }
                _ => finding,
            }
        }
        None => Finding::new("it is being started: volumes, network and image come first"),
    }
}

fn image(spec: &Value, reason: &str, message: &str, around: &Around) -> Finding {
    let image = text(spec, "/image");
    let finding = Finding::new(format!("{reason} for {image:?}: {message}"));
    let repository = image.rsplit('/').next().unwrap_or_default();
    match reason {
        "InvalidImageName" => finding.help("the name has the form [REGISTRY/]NAME[:TAG], in lower case"),
        "ErrImageNeverPull" => {
            finding.help("build or pull it with the Docker Engine of this machine, or leave out imagePullPolicy: Never")
        }
        _ if around.images.contains(image) => finding
            .help("the image is on this machine, but the pull policy requires a pull: set imagePullPolicy: IfNotPresent")
            .help(match repository.split_once(':') {
                Some((_, tag)) if tag != "latest" => "or leave imagePullPolicy out".to_owned(),
                _ => format!(
                    "or tag it, since \"latest\" is always pulled: `docker tag {image} {}:1`",
                    image.trim_end_matches(":latest")
                ),
            }),
        _ => finding
            .help(format!(
                "if it is an image of your own: `docker build -t {image} .` on this machine, with a tag other than latest"
            ))
            .help("check the name and tag; a private registry needs spec.imagePullSecrets"),
    }
}

fn config(message: &str) -> Finding {
    let finding = Finding::new(message);
    let mut words = message.split('"');
    match (message.split(' ').next(), words.nth(1)) {
        (Some(kind @ ("configmap" | "secret")), Some(name)) if message.contains("not found") => {
            let create = if kind == "secret" { "secret generic" } else { kind };
            finding
                .help(format!(
                    "`kubectl create {create} {name} --from-literal=KEY=VALUE`, in the pod's namespace: the node retries automatically"
                ))
                .help("or set `optional: true` where the pod refers to it")
        }
        _ => finding,
    }
}

fn start(reason: &str, message: &str) -> Finding {
    let finding = Finding::new(format!("{reason}: {message}"));
    match message {
        text if text.contains("executable file not found") || text.contains("no such file or directory") => {
            finding.help("the image has no such program: check command and args (an image without a shell has no `sh -c`)")
        }
        text if text.contains("permission denied") => finding.help("the program is not executable: `chmod +x` it in the image"),
        _ => finding,
    }
}

fn crash(pod: &Value, spec: &Value, status: &Value, ended: &Value, around: &Around) -> Finding {
    let (code, reason) = (ended["exitCode"].as_i64().unwrap_or_default(), text(ended, "/reason"));
    let times = match status["restartCount"].as_i64().unwrap_or_default() {
        0 => String::new(),
        1 => ", restarted once".to_owned(),
        times => format!(", restarted {times} times"),
    };
    let probe = last(around, &["Unhealthy"]).filter(|text| text.starts_with("Liveness") || text.starts_with("Startup"));
    let probe =
        probe.filter(|_| matches!(code, 137 | 143) && reason != "OOMKilled").map(|text| text.trim_end_matches([':', ' ']));
    let stopped = probe.map(|probe| format!(", killed after a failed probe: {probe}")).unwrap_or_default();
    let mut what = format!("it ended with exit code {code} ({reason}){times}{stopped}");
    let message = text(ended, "/message");
    let said = around.logs.get(text(status, "/name")).map_or(message, String::as_str);
    if !said.trim().is_empty() {
        what.push_str(". Last log lines:");
        for line in said.trim_end().lines() {
            write!(what, "\n    {line}").ok();
        }
    }
    let finding = Finding::new(what);
    let limit = text(spec, "/resources/limits/memory");
    match (reason, code, probe) {
        ("OOMKilled", ..) if limit.is_empty() => {
            finding.help("the node ran out of memory: give the container a limit, or the machine more")
        }
        ("OOMKilled", ..) => {
            finding.help(format!("it needed more memory than its limit of {limit}: raise resources.limits.memory"))
        }
        (_, 0, _) if matches!(text(pod, "/spec/restartPolicy"), "" | "Always") => {
            finding.help("the program runs to completion: use a Job; restartPolicy Always is for long-running programs")
        }
        (_, 126 | 127, _) => finding.help("the image has no such program, or it is not executable: check command and args"),
        (_, _, Some(_)) => finding.help("fix what the probe checks, or raise its failureThreshold"),
        _ => finding.help("check its log: `kubectl logs --previous`"),
    }
}

fn unready(spec: &Value, status: &Value, around: &Around) -> Finding {
    let (name, probe) = match status["started"].as_bool() {
        Some(false) if spec["startupProbe"].is_object() => ("startup", &spec["startupProbe"]),
        _ => ("readiness", &spec["readinessProbe"]),
    };
    let get = &probe["httpGet"];
    let asks = match (get.is_object(), probe["tcpSocket"].is_object(), probe["exec"].is_object()) {
        (true, ..) => format!("GET {} on port {}", get["path"].as_str().unwrap_or("/"), get["port"]),
        (_, true, _) => format!("a connection to port {}", probe["tcpSocket"]["port"]),
        (.., true) => format!("the command {}", probe["exec"]["command"]),
        _ => "its check".to_owned(),
    };
    match last(around, &["Unhealthy"]) {
        Some(message) => Finding::new(format!("it is running but not ready: {message}")).help(format!(
            "its {name} probe needs {asks} to succeed: check that it does, and that a server listens on more than 127.0.0.1"
        )),
        None => Finding::new(format!("it is running, but its {name} probe has not succeeded yet")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(spec: Value, status: Value) -> Value {
        json!({"spec": {"containers": [spec]}, "status": {"phase": "Pending", "containerStatuses": [status]}})
    }

    fn waiting(image: &str, reason: &str, message: &str) -> Value {
        let status = json!({"name": "c", "restartCount": 3, "ready": false, "state": {"waiting": {"reason": reason, "message": message}},
            "lastState": {"terminated": {"exitCode": 1, "reason": "Error"}}});
        pod(json!({"name": "c", "image": image}), status)
    }

    #[test]
    fn a_terminating_namespace_names_what_remains() {
        let namespace = json!({"kind": "Namespace", "metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"},
            "status": {"conditions": [{"status": "False", "message": "Fine"}, {"status": "True", "message": "Pods remain"}]}});
        assert_eq!(cause(&namespace, &Around::default()).as_deref(), Some("its content is deleted first. Pods remain"));
    }

    #[test]
    fn an_image_that_only_this_machine_has() {
        let around = Around { images: ["web:latest".to_owned()].into(), ..Around::default() };
        let text = render(&waiting("web:latest", "ImagePullBackOff", "no such host"), &around);
        assert_eq!(
            text,
            "
container c: ImagePullBackOff for \"web:latest\": no such host
Suggested fixes, smallest first:
  - the image is on this machine, but the pull policy requires a pull: set imagePullPolicy: IfNotPresent
  - or tag it, since \"latest\" is always pulled: `docker tag web:latest web:1`
"
        );
        let text = render(&waiting("web:latest", "ImagePullBackOff", "no such host"), &Around::default());
        assert!(text.contains("`docker build -t web:latest .`"), "{text}");
    }

    #[test]
    fn every_state_says_what_would_help() {
        let event = |reason: &str, message: &str| json!({"type": "Warning", "reason": reason, "message": message});
        let probed =
            |status: Value| pod(json!({"name": "c", "readinessProbe": {"httpGet": {"path": "/ok", "port": 80}}}), status);
        let running = json!({"name": "c", "ready": false, "started": true, "state": {"running": {}}});
        let ended = |code: i64, reason: &str| json!({"name": "c", "state": {"terminated": {"exitCode": code, "reason": reason}}});
        let limited = |status: Value| pod(json!({"name": "c", "resources": {"limits": {"memory": "64Mi"}}}), status);
        for (pod, events, expected) in [
            (
                waiting("i:1", "CreateContainerConfigError", "configmap \"app\" not found"),
                vec![],
                "`kubectl create configmap app",
            ),
            (
                waiting("i:1", "CreateContainerConfigError", "secret \"key\" not found"),
                vec![],
                "`kubectl create secret generic key",
            ),
            (waiting("i:1", "CrashLoopBackOff", ""), vec![], "exit code 1 (Error), restarted 3 times"),
            (waiting("i:1", "RunContainerError", "exec: \"sh\": executable file not found in $PATH"), vec![], "no such program"),
            (
                waiting("i:1", "ContainerCreating", ""),
                vec![event("FailedMount", "secret \"s\" not found")],
                "FailedMount: secret \"s\" not found",
            ),
            (waiting("i:1", "ContainerCreating", ""), vec![], "it is being started"),
            (probed(running), vec![event("Unhealthy", "Readiness probe failed: refused")], "GET /ok on port 80"),
            (limited(ended(137, "OOMKilled")), vec![], "its limit of 64Mi"),
            (limited(ended(0, "Completed")), vec![], "No problems found"),
            (
                json!({"metadata": {"deletionTimestamp": "t", "finalizers": ["a/b"]}}),
                vec![],
                "deletion is blocked by finalizers: a/b",
            ),
            (json!({"status": {"reason": "Evicted", "message": "low on memory"}}), vec![], "Evicted: low on memory"),
        ] {
            let text = render(&pod, &Around { events, ..Around::default() });
            assert!(text.contains(expected), "{expected}: {text}");
        }
    }

    #[test]
    fn last_words_are_shown() {
        let around = Around { logs: [("c".to_owned(), "no config\nbye\n".to_owned())].into(), ..Around::default() };
        let crashed = waiting("i:1", "CrashLoopBackOff", "");
        assert_eq!(ended(&crashed), [("c".to_owned(), false)]);
        let text = render(&crashed, &around);
        assert!(text.contains("Last log lines:\n    no config\n    bye\n"), "{text}");
    }
}
