//! The recorded steps of a pod as scenes: each says where it happened and what it is for, and has the pod as it was afterwards.

use std::collections::HashSet;

use balsa_api::kinds::pod::columns::summary;
use balsa_proto::observer::{Step, Verb};
use balsa_proto::steps::Stage;
use serde::Serialize;

use super::lines::is_redundant;
use crate::content::Content;
use crate::stage::PodStage;
use crate::time::span;
use crate::timeline::{Timeline, Version, end};
use crate::upstream;
use crate::words::{counted, message};

/// Of a long story, so many scenes are kept at its start and at its end.
const KEPT: usize = 40;
/// So many of the scheduler's results for single nodes are quoted.
const QUOTED_NODES: usize = 3;
const CONTROLLERS: &str = "system:kube-controller-manager";

#[derive(Debug, Clone, Serialize)]
pub struct Scene {
    id: String,
    pub title: &'static str,
    pub sentence: String,
    pub process: String,
    pub at: String,
    pub took: String,
    failed: bool,
    /// `None` before the pod is stored, and after it is deleted.
    pub stage: Option<PodStage>,
    node: String,
    /// kubectl's STATUS.
    status: String,
    /// The pod is ready in the API, but a container has exited since the node's last report.
    stale: bool,
    /// Unix time in milliseconds.
    time: i64,
    commit: Option<Commit>,
    #[serde(skip)]
    at_us: i64,
}

/// Of the scene of a Raft commit. Its process is the leader, if that is recorded.
#[derive(Debug, Clone, Serialize)]
struct Commit {
    /// The store that took the request.
    receiver: String,
    /// The id of the write, if the stores traced it.
    write: Option<u64>,
}

/// The client of a request as the subject of a sentence.
fn client(request: &Step) -> String {
    match request.user.strip_prefix("system:node:") {
        Some(node) => format!("The agent of {node}"),
        None if request.user == CONTROLLERS => "A controller".to_owned(),
        None => request.user.clone(),
    }
}

/// The client's own words on a request, as a further sentence.
fn stated_cause(request: &Step) -> String {
    if request.cause.is_empty() { String::new() } else { format!(" The stated reason: {}.", message(&request.cause)) }
}

/// One attempt of the scheduler, with its result for the first nodes.
fn scheduling(step: &Step, node: &str) -> String {
    let Step { process, details, .. } = step;
    let outcome = if step.failed {
        format!("{process} cannot place the pod: {}.", message(upstream::unschedulable(&step.message)))
    } else {
        let choice = if node.is_empty() { "one" } else { node };
        format!("{process} filters the nodes, scores those that fit, and chooses {choice}. Any node with the best score may win.")
    };
    let mut parts = vec![outcome];
    parts.extend(details.iter().take(QUOTED_NODES).map(|result| format!("{}.", message(result))));
    if details.len() > QUOTED_NODES {
        parts.push("…".to_owned());
    }
    parts.join(" ")
}

/// How long the node waits, if the pod's status says so.
fn back_off(pod: &Content, status: &str) -> String {
    match pod.container_statuses().find_map(|container| upstream::back_off(text!(container.state.waiting.message))) {
        Some(delay) => {
            let delay = span(delay.as_secs().saturating_mul(1_000_000));
            format!(
                "The status is {status}: the node waits {delay} before the next start. The delay doubles each time, up to a limit."
            )
        }
        None => format!("The status is {status}: the node waits longer before each retry."),
    }
}

struct Scenes<'a>(&'a Timeline);

impl Scenes<'_> {
    /// The pod at a time.
    fn pod(&self, us: i64) -> Option<&Content> {
        let Timeline { versions, deleted_us, .. } = self.0;
        let known = versions.partition_point(|version| version.at_us <= us);
        versions[..known].last().filter(|_| deleted_us.is_none_or(|deleted| us < deleted)).map(|version| &version.object)
    }

    /// Whether a container has exited between the pod's latest version and this time.
    fn has_unreported_exit(&self, us: i64) -> bool {
        let reported = self.0.versions.iter().rfind(|version| version.at_us <= us).map_or(0, |version| version.at_us);
        self.0.steps_of(Stage::Run).any(|run| reported < end(run) && end(run) <= us)
    }

    /// Whether the node had the image. The `Pulled` Event during the step tells.
    fn image(&self, step: &Step) -> String {
        let Step { process, part, .. } = step;
        let is_own = |event: &&Step| event.reason == "Pulled" && (step.began_us..=end(step)).contains(&event.began_us);
        match self.0.steps_of(Stage::Event).find(is_own).map(|event| upstream::is_image_present(&event.message)) {
            Some(true) => format!("{process} already has the image of container {part}, so nothing is pulled."),
            Some(false) => format!("{process} pulls the image of container {part} from its registry."),
            None => format!("The image of container {part} is available on {process}."),
        }
    }

    /// The scene of a step. One that waits for something, such as an exit, takes place when that happens.
    fn scene(&self, title: &'static str, mut sentence: String, step: &Step) -> Scene {
        let at_us = if matches!(step.stage(), Stage::Run | Stage::Probe) { end(step) } else { step.began_us };
        // The scheduler may get the pod before the request that created it has been answered.
        let created_us = self.0.versions.first().map_or(0, |first| first.at_us);
        let pod = self.pod(created_us.max(if step.stage() == Stage::Request { end(step) } else { at_us }));
        let stage = pod.map(PodStage::of);
        let stale = stage == Some(PodStage::Ready) && (step.stage() == Stage::StopSandbox || self.has_unreported_exit(at_us));
        if stale {
            sentence.push_str(" The API still says Ready, until the node reports the exit.");
        }
        // An exit and an Event are instants.
        let has_duration = step.took_us > 0 && !matches!(step.stage(), Stage::Run | Stage::Event);
        Scene {
            id: format!("{title} {at_us} {}", step.part),
            title,
            sentence,
            process: if step.stage() == Stage::Fault { String::new() } else { step.process.clone() },
            at: format!("+{}", span((at_us - self.0.began_us).max(0))),
            took: if has_duration { span(step.took_us) } else { String::new() },
            failed: step.failed,
            commit: None,
            stage,
            status: pod.map(|pod| summary(pod.json()).status).unwrap_or_default(),
            stale,
            time: at_us / 1000,
            node: pod.map_or("", |pod| pod.node_name()).to_owned(),
            at_us,
        }
    }

    /// The parts of the request that created the pod.
    fn creation(&self, request: &Step) -> Vec<Scene> {
        let Step { process, admission_after_us: after_us, admission_took_us, wrote, .. } = request;
        let part = |after_us: i64, took_us| Step { began_us: request.began_us + after_us, took_us, ..request.clone() };
        let before = |scene: Scene| Scene { stage: None, node: String::new(), ..scene };
        let received = match self.0.object().controller().filter(|_| request.user == CONTROLLERS) {
            Some(owner) => format!(
                "{} {} needs another pod. Its controller sends this one to {process}, which checks that it may create pods.",
                owner.kind, owner.name
            ),
            None => format!("{process} receives the pod from {}, and checks that this user may create it.", request.user),
        };
        // An earlier version did not time admission.
        let mut scenes = vec![before(self.scene("API server", received, &part(0, *after_us)))];
        if *admission_took_us > 0 {
            let admitted =
                "Defaults are filled in, and the pod is validated. Quotas, policies and webhooks accept it.".to_owned();
            scenes.push(before(self.scene("Admission", admitted, &part(*after_us, *admission_took_us))));
        }
        // etcd reports no steps; then it is the rest of the request.
        let admitted_us = after_us + admission_took_us;
        let rest = Step { process: String::new(), ..part(admitted_us, request.took_us - admitted_us) };
        let commit = self.0.steps_of(Stage::Commit).find(|commit| commit.wrote == *wrote).unwrap_or(&rest);
        let process = commit.targets.first().cloned().unwrap_or_default();
        let logged = match process.as_str() {
            "" => "The leader of the stores logs the write".to_owned(),
            leader if leader == commit.process => format!("The leader, {leader}, logs the write"),
            leader => format!("{} passes the write to the leader, {leader}, which logs it", commit.process),
        };
        let stored =
            format!("{logged}. It is committed once a majority has it on disk. The pod exists from revision {wrote} on.");
        let way = Commit { receiver: commit.process.clone(), write: Some(commit.write_id).filter(|id| *id > 0) };
        let Scene { stage, node, .. } = self.scene("", String::new(), request);
        scenes.push(Scene { stage, node, process, commit: Some(way), ..self.scene("Raft commit", stored, commit) });
        scenes
    }

    /// Whether it is the request that gave the pod its node.
    fn binds(&self, step: &Step) -> bool {
        let bound = || self.0.versions.iter().find(|version| !version.object.node_name().is_empty());
        step.is_request(Verb::Update) && bound().is_some_and(|version| version.revision == step.wrote)
    }

    /// The title and the sentence of any other step; `None` if it gets no scene.
    fn describe(&self, step: &Step) -> Option<(&'static str, String)> {
        let Step { process, part, failed, .. } = step;
        let text = message(&step.message);
        let node = self.0.object().node_name();
        // What the process does, and what it cannot do if it fails.
        let either =
            |done: String, attempted: &str| if *failed { format!("{process} cannot {attempted}: {text}.") } else { done };
        Some(match step.stage() {
            Stage::Request if *failed => ("API server", format!("{process} refuses a request of {}: {text}.", step.user)),
            Stage::Request => match step.verb() {
                _ if self.binds(step) => {
                    ("Binding", format!("{process} stores the choice. The agent of {node} sees it through its watch."))
                }
                Verb::MarkDeleted => (
                    "Deletion",
                    format!(
                        "{} deletes the pod. It is terminating until its node has stopped it.{}",
                        client(step),
                        stated_cause(step)
                    ),
                ),
                Verb::Delete => ("Removal", format!("{} removes the pod from the store.", client(step))),
                _ => ("Update", format!("{} changes the pod.{}", client(step), stated_cause(step))),
            },
            Stage::Schedule => ("Scheduler", scheduling(step, node)),
            Stage::Admit => ("Node", either(format!("{process} checks that the pod fits, and admits it."), "admit the pod")),
            Stage::Volumes if !failed && self.0.object().mounted_volumes().is_empty() => {
                ("Volumes", "The pod has no volumes to mount.".to_owned())
            }
            Stage::Volumes => {
                let volumes = counted(self.0.object().mounted_volumes().len(), "volume");
                ("Volumes", either(format!("{process} mounts {volumes} for the pod."), "mount the volumes"))
            }
            Stage::Sandbox => {
                let network =
                    if text.is_empty() { ".".to_owned() } else { format!(": a network namespace with the address {text}.") };
                ("Network", either(format!("{process} creates the pod's sandbox{network}"), "create the sandbox"))
            }
            Stage::Image => ("Image", either(self.image(step), "get the image")),
            Stage::Create => ("Container", either(format!("Docker creates container {part}."), "create the container")),
            Stage::Start => ("Start", either(format!("Docker starts the process of container {part}."), "start the container")),
            Stage::PostStart => {
                ("Hook", either(format!("The postStart hook of container {part} runs."), "run the postStart hook"))
            }
            Stage::Probe => ("Probe", format!("{process} probes container {part}: the {}.", text.to_lowercase())),
            Stage::Run => {
                let code = step.exit_code.map(|code| format!(" with code {code}")).unwrap_or_default();
                let reason = if step.reason.is_empty() { String::new() } else { format!(" ({})", step.reason) };
                ("Exit", format!("Container {part} exits{code}{reason}, after it ran for {}.", span(step.took_us)))
            }
            Stage::PreStop => ("Hook", either(format!("The preStop hook of container {part} runs."), "run the preStop hook")),
            Stage::Stop => {
                let done = format!("{process} sends container {part} its stop signal, and would kill it after the grace period.");
                ("Stop", either(done, "stop the container"))
            }
            Stage::StopSandbox => {
                ("Network", either(format!("{process} stops the sandbox and frees its address."), "stop the sandbox"))
            }
            Stage::Resize => ("Resize", either(format!("{process} changes the pod's resources."), "resize the pod")),
            Stage::Teardown => {
                ("Cleanup", either(format!("{process} removes the containers and unmounts the volumes."), "clean up"))
            }
            Stage::Event => ("Event", format!("{process} reports {}: {text}.", step.reason)),
            Stage::Fault => ("Fault", format!("A fault is injected: {text}.")),
            Stage::Commit | Stage::Write | Stage::Remove | Stage::Leader | Stage::Experiment | Stage::Raft | Stage::Unknown => {
                return None;
            }
        })
    }

    /// A change of the pod's status that no step shows.
    fn status(&self, before: &Version, after: &Version) -> Option<Scene> {
        let (pod, stage) = (&after.object, PodStage::of(&after.object));
        let status = summary(pod.json()).status;
        let previous = PodStage::of(&before.object);
        let (title, sentence) = match stage {
            _ if stage == previous && (stage != PodStage::Failing || status == summary(before.object.json()).status) => {
                return None;
            }
            PodStage::Ready => ("Ready", "The pod is ready: Services that select it now send it traffic.".to_owned()),
            PodStage::NotReady if previous == PodStage::Ready => {
                ("Not ready", "The pod is no longer ready: Services stop sending it traffic.".to_owned())
            }
            PodStage::Failing if status.ends_with("BackOff") => ("Back-off", back_off(pod, &status)),
            PodStage::Failing => ("Failing", format!("The node reports the failure, and the status is now {status}.")),
            PodStage::Completed => {
                ("Completed", "The pod has succeeded. It stays, with its logs, until it is deleted.".to_owned())
            }
            PodStage::Failed => ("Failed", "The pod has failed, and is not restarted.".to_owned()),
            PodStage::Evicted => ("Evicted", format!("The pod is evicted: {}.", message(text!(pod, Pod.status.message)))),
            PodStage::Pending | PodStage::Starting | PodStage::NotReady | PodStage::Terminating => return None,
        };
        let failed = !matches!(stage, PodStage::Ready | PodStage::Completed);
        let step = Step { began_us: after.at_us, process: pod.node_name().to_owned(), failed, ..Step::default() };
        Some(self.scene(title, sentence, &step))
    }
}

pub fn scenes(timeline: &Timeline) -> Vec<Scene> {
    let (of, mut all, mut seen) = (Scenes(timeline), Vec::new(), HashSet::new());
    for step in timeline.steps.iter().filter(|step| !is_redundant(step) || of.binds(step)) {
        if step.is_request(Verb::Create) {
            all.extend(of.creation(step));
        } else if let Some((title, sentence)) = of.describe(step) {
            // Retries and Events repeat; containers that are restarted are the story.
            let repeats = step.failed && !matches!(step.stage(), Stage::Run | Stage::Probe | Stage::Fault)
                || step.is_request(Verb::MarkDeleted);
            if !repeats || seen.insert(sentence.clone()) {
                all.push(of.scene(title, sentence, step));
            }
        }
    }
    all.extend(timeline.versions.windows(2).filter_map(|pair| of.status(&pair[0], &pair[1])));
    all.sort_by_key(|scene| scene.at_us);
    if all.len() > 2 * KEPT + 1 {
        let left_out = KEPT..all.len() - KEPT;
        let sentence = format!("{} are left out here.", counted(left_out.len(), "step"));
        let (id, last) = ("left out".to_owned(), all[left_out.end - 1].clone());
        all.splice(
            left_out,
            [Scene { id, title: "More", sentence, process: String::new(), took: String::new(), failed: false, ..last }],
        );
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Of a pod that is ready all the time.
    fn played(steps: Vec<Step>) -> Vec<Scene> {
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": {"nodeName": "node1", "containers": []},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        });
        let version = Version { revision: 1, at_us: 0, user: String::new(), object: Content::new("Pod", pod) };
        scenes(&Timeline { versions: vec![version], steps, ..Timeline::default() })
    }

    fn step(stage: Stage, began_us: i64) -> Step {
        Step { began_us, took_us: 10, ..Step::new(stage) }
    }

    #[test]
    fn ready_is_stale_after_an_exit_and_instants_have_no_duration() {
        let all = played(vec![step(Stage::Start, 1), step(Stage::Run, 20), step(Stage::Event, 40)]);
        let shown = Vec::from_iter(all.iter().map(|scene| (scene.stale, scene.took.as_str())));
        assert_eq!(shown, [(false, "10 µs"), (true, ""), (true, "")]);
    }

    #[test]
    fn the_event_tells_whether_an_image_was_pulled() {
        for (text, expected) in [("Container image \"a\" already present", "already has"), ("Successfully pulled", "pulls")] {
            let event = Step { reason: "Pulled".into(), message: text.into(), ..step(Stage::Event, 5) };
            assert!(played(vec![step(Stage::Image, 1), event])[0].sentence.contains(expected), "{text}");
        }
    }

    #[test]
    fn a_step_just_before_the_first_version_shows_the_pod() {
        assert_eq!(played(vec![step(Stage::Schedule, -5)])[0].stage, Some(PodStage::Ready));
    }

    #[test]
    fn equal_scores_are_shown() {
        let details = vec!["node1: score 170".to_owned(), "node2: score 170".to_owned()];
        let all = played(vec![Step { details, ..step(Stage::Schedule, 1) }]);
        assert!(all[0].sentence.ends_with("node1: score 170. node2: score 170."));
    }
}
