//! Why a scheduled pod does not run or is not ready, and the smallest change that would help.

use std::collections::{BTreeMap, BTreeSet};

use balsa_api::cursor::{list, text};
use serde_json::Value;

use crate::json::{condition, conditions, container_statuses, is_terminating};
use crate::kubelet;

/// What is known besides the pod.
#[derive(Debug, Default)]
pub struct Evidence {
    /// Events about the pod, the oldest first.
    pub events: Vec<Event>,
    /// Images of the pod that this machine's engine has.
    pub images: BTreeSet<String>,
    /// The last log lines of failed containers, by name.
    pub logs: BTreeMap<String, String>,
}

/// A Kubernetes Event, from the API or from a recorded step.
#[derive(Debug, Clone)]
pub struct Event {
    pub is_warning: bool,
    pub reason: String,
    pub message: String,
}

/// One problem.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Finding {
    /// `container web` or `init container setup`; `None` for the pod as a whole.
    container: Option<String>,
    what: String,
    /// The end of the container's log, or its termination message.
    log: String,
    /// Changes that would help, the smallest first.
    help: Vec<String>,
}

impl Finding {
    fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), ..Self::default() }
    }

    fn help(mut self, text: impl Into<String>) -> Self {
        self.help.push(text.into());
        self
    }

    fn statement(&self) -> String {
        let what = self.what.trim_end();
        self.container.as_ref().map_or_else(|| what.to_owned(), |container| format!("{container}: {what}"))
    }

    /// The problem, the log and the suggested fixes.
    pub fn render(&self) -> String {
        let mut out = self.statement();
        if !self.log.trim().is_empty() {
            out += ". Last log lines:";
            out.extend(self.log.trim_end().lines().map(|line| format!("\n    {line}")));
        }
        match self.help.as_slice() {
            [] => {}
            [one] => out += &format!("\nSuggested fix: {one}"),
            several => {
                out += "\nSuggested fixes, smallest first:";
                out.extend(several.iter().map(|fix| format!("\n  - {fix}")));
            }
        }
        out + "\n"
    }
}

/// Names of failed containers, and whether it was the previous instance that failed: its log explains it.
pub fn failed_containers(pod: &Value) -> Vec<(String, bool)> {
    let failed = |state: &Value| state["terminated"]["exitCode"].as_i64().is_some_and(|code| code != 0);
    let one = |status: &Value| {
        let previous = !failed(&status["state"]);
        let is_wanted = failed(&status["state"]) || failed(&status["lastState"]);
        is_wanted.then(|| (text(status, "name").to_owned(), previous && status["state"]["running"].is_object()))
    };
    container_statuses(pod).filter_map(one).collect()
}

/// The first problem in one line.
pub fn cause(pod: &Value, evidence: &Evidence) -> Option<String> {
    Some(findings(pod, evidence).first()?.statement().lines().next().unwrap_or_default().to_owned())
}

/// The pod's problems. Of a terminating object of any kind, what its deletion waits for.
pub fn findings(pod: &Value, evidence: &Evidence) -> Vec<Finding> {
    if is_terminating(pod) {
        return vec![terminating(pod)];
    }
    let mut found = Vec::new();
    let reason = text(pod, "status.reason");
    if !reason.is_empty() {
        found.push(Finding::new(format!("{reason}: {}", text(pod, "status.message"))));
    }
    // While an init container does not succeed, those behind it only wait.
    let lists = [
        ("init container", "spec.initContainers", "status.initContainerStatuses"),
        ("container", "spec.containers", "status.containerStatuses"),
    ];
    for (word, specs, statuses) in lists {
        for status in list(pod, statuses) {
            let name = text(status, "name");
            let spec = list(pod, specs).iter().find(|spec| text(spec, "name") == name).unwrap_or(&Value::Null);
            if let Some(finding) = container(pod, spec, status, evidence) {
                found.push(Finding { container: Some(format!("{word} {name}")), ..finding });
            }
        }
        if !found.is_empty() {
            return found;
        }
    }
    let has_run = |status: &Value| status["state"]["running"].is_object() || status["state"]["terminated"].is_object();
    if found.is_empty() && text(pod, "status.phase") == "Pending" && !list(pod, "status.containerStatuses").iter().any(has_run) {
        found.push(starting(evidence));
    }
    let gates = list(pod, "spec.readinessGates").iter().map(|gate| text(gate, "conditionType"));
    let closed: Vec<&str> = gates.filter(|gate| condition(pod, gate)["status"] != "True").collect();
    if found.is_empty() && !closed.is_empty() {
        let text = format!("its containers are ready, but these readiness gates are not: {}", closed.join(", "));
        found.push(Finding::new(text).help("check that the controller that sets them is running"));
    }
    found
}

fn terminating(pod: &Value) -> Finding {
    let finalizers: Vec<&str> = list(pod, "metadata.finalizers").iter().filter_map(Value::as_str).collect();
    if !finalizers.is_empty() {
        let text = format!("deletion is blocked by finalizers: {}", finalizers.join(", "));
        return Finding::new(text)
            .help("wait for their controllers; if one no longer exists, remove its finalizer with `kubectl edit`");
    }
    if text(pod, "kind") == "Namespace" {
        let conditions = conditions(pod).iter().filter(|condition| condition["status"] == "True");
        let messages = conditions.map(|condition| text(condition, "message"));
        return Finding::new(["its content is deleted first"].into_iter().chain(messages).collect::<Vec<_>>().join(". "));
    }
    let grace = pod["metadata"]["deletionGracePeriodSeconds"].as_i64().unwrap_or(30);
    Finding::new(format!("its containers have a grace period of {grace} s to run preStop hooks and exit"))
        .help("if its node is permanently lost: `kubectl delete pod --force --grace-period=0`")
}

fn container(pod: &Value, spec: &Value, status: &Value, evidence: &Evidence) -> Option<Finding> {
    let state = &status["state"];
    if let Some(waiting) = state.get("waiting") {
        let (reason, message) = (text(waiting, "reason"), text(waiting, "message"));
        return Some(match reason {
            "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" => {
                image(spec, reason, message, evidence)
            }
            "CreateContainerConfigError" => config(message),
            "CrashLoopBackOff" => crash(pod, spec, status, &status["lastState"]["terminated"], evidence),
            "PodInitializing" => return None,
            "ContainerCreating" | "" => starting(evidence),
            _ => start(reason, message),
        });
    }
    if let Some(ended) = state.get("terminated") {
        let failed = ended["exitCode"].as_i64() != Some(0);
        return failed.then(|| crash(pod, spec, status, ended, evidence));
    }
    let is_app = !list(pod, "status.initContainerStatuses").iter().any(|init| text(init, "name") == text(status, "name"));
    (is_app && status["ready"] == false).then(|| unready(spec, status, evidence))
}

/// The message of the newest failed probe.
fn failed_probe(evidence: &Evidence) -> Option<&str> {
    evidence.events.iter().rev().find(|event| event.reason == "Unhealthy").map(|event| event.message.as_str())
}

/// For a pod that has no container yet.
fn starting(evidence: &Evidence) -> Finding {
    let Some(Event { reason, message, .. }) = evidence.events.iter().rev().find(|event| event.is_warning) else {
        return Finding::new("it is being started: volumes, network and image come first");
    };
    let finding = Finding::new(format!("{reason}: {message}"));
    if kubelet::is_not_found(message) {
        finding.help("create the missing object: the node retries automatically")
    } else {
        finding
    }
}

fn image(spec: &Value, reason: &str, message: &str, evidence: &Evidence) -> Finding {
    let image = text(spec, "image");
    let finding = Finding::new(format!("{reason} for {image:?}: {message}"));
    let repository = image.rsplit('/').next().unwrap_or_default();
    match reason {
        "InvalidImageName" => finding.help("the name has the form [REGISTRY/]NAME[:TAG], in lower case"),
        "ErrImageNeverPull" => {
            finding.help("build or pull it with the Docker Engine of this machine, or leave out imagePullPolicy: Never")
        }
        _ if evidence.images.contains(image) => finding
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
    match kubelet::missing_config(message) {
        Some((kind, name)) => {
            let create = if kind == "secret" { "secret generic" } else { kind };
            finding
                .help(format!(
                    "`kubectl create {create} {name} --from-literal=KEY=VALUE`, in the pod's namespace: the node retries automatically"
                ))
                .help("or set `optional: true` where the pod refers to it")
        }
        None => finding,
    }
}

fn start(reason: &str, message: &str) -> Finding {
    let finding = Finding::new(format!("{reason}: {message}"));
    match message {
        text if kubelet::is_missing_program(text) => {
            finding.help("the image has no such program: check command and args (an image without a shell has no `sh -c`)")
        }
        text if kubelet::is_permission_denied(text) => finding.help("the program is not executable: `chmod +x` it in the image"),
        _ => finding,
    }
}

fn crash(pod: &Value, spec: &Value, status: &Value, ended: &Value, evidence: &Evidence) -> Finding {
    let (code, reason) = (ended["exitCode"].as_i64().unwrap_or_default(), text(ended, "reason"));
    let times = match status["restartCount"].as_i64().unwrap_or_default() {
        0 => String::new(),
        1 => ", restarted once".to_owned(),
        times => format!(", restarted {times} times"),
    };
    let probe = failed_probe(evidence).filter(|text| kubelet::is_fatal_probe(text));
    let probe =
        probe.filter(|_| matches!(code, 137 | 143) && reason != "OOMKilled").map(|text| text.trim_end_matches([':', ' ']));
    let stopped = probe.map(|probe| format!(", killed after a failed probe: {probe}")).unwrap_or_default();
    let log = evidence.logs.get(text(status, "name")).map_or_else(|| text(ended, "message"), String::as_str).to_owned();
    let finding = Finding { log, ..Finding::new(format!("exited with code {code} ({reason}){times}{stopped}")) };
    let limit = text(spec, "resources.limits.memory");
    match (reason, code, probe) {
        ("OOMKilled", ..) if limit.is_empty() => finding.help("the node ran out of memory: set a memory limit, or add memory"),
        ("OOMKilled", ..) => {
            finding.help(format!("it needed more memory than its limit of {limit}: raise resources.limits.memory"))
        }
        (_, 0, _) if matches!(text(pod, "spec.restartPolicy"), "" | "Always") => {
            finding.help("the program runs to completion: use a Job; restartPolicy Always is for long-running programs")
        }
        (_, 126 | 127, _) => finding.help("the image has no such program, or it is not executable: check command and args"),
        (_, _, Some(_)) => finding.help("fix what the probe checks, or raise its failureThreshold"),
        _ => finding.help("check its log: `kubectl logs --previous`"),
    }
}

fn unready(spec: &Value, status: &Value, evidence: &Evidence) -> Finding {
    let (name, probe) = match status["started"].as_bool() {
        Some(false) if spec["startupProbe"].is_object() => ("startup", &spec["startupProbe"]),
        _ => ("readiness", &spec["readinessProbe"]),
    };
    let get = &probe["httpGet"];
    let check = match (get.is_object(), probe["tcpSocket"].is_object(), probe["exec"].is_object()) {
        (true, ..) => format!("GET {} on port {}", get["path"].as_str().unwrap_or("/"), get["port"]),
        (_, true, _) => format!("a connection to port {}", probe["tcpSocket"]["port"]),
        (.., true) => format!("the command {}", probe["exec"]["command"]),
        _ => "its check".to_owned(),
    };
    match failed_probe(evidence) {
        Some(message) => Finding::new(format!("it is running but not ready: {message}")).help(format!(
            "its {name} probe needs {check} to succeed: check that it does, and that a server listens on more than 127.0.0.1"
        )),
        None => Finding::new(format!("it is running, but its {name} probe has not succeeded yet")),
    }
}
