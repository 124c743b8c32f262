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
    #[serde(skip)]
    at_us: i64,
}

struct Scenes<'a>(&'a Timeline);

impl Scenes<'_> {
    /// The pod at a time.
    fn pod(&self, us: i64) -> Option<&Content> {
        let Timeline { versions, deleted_us, .. } = self.0;
        let known = versions.partition_point(|version| version.at_us <= us);
        versions[..known].last().filter(|_| deleted_us.is_none_or(|deleted| us < deleted)).map(|version| &version.object)
    }

    /// The scene of a step. One that waits for something, such as an exit, takes place when that happens.
    fn scene(&self, title: &'static str, sentence: String, step: &Step) -> Scene {
        let at_us = if matches!(step.stage(), Stage::Run | Stage::Probe) { end(step) } else { step.began_us };
        let pod = self.pod(if step.stage() == Stage::Request { end(step) } else { at_us });
        Scene {
            id: format!("{title} {at_us} {}", step.part),
            title,
            sentence,
            process: if step.stage() == Stage::Fault { String::new() } else { step.process.clone() },
            at: format!("+{}", span((at_us - self.0.began_us).max(0))),
            took: if step.took_us > 0 { span(step.took_us) } else { String::new() },
            failed: step.failed,
            stage: pod.map(PodStage::of),
            node: pod.map_or("", |pod| pod.node_name()).to_owned(),
            at_us,
        }
    }

    /// The parts of the request that created the pod.
    fn creation(&self, request: &Step) -> Vec<Scene> {
        let Step { process, admission_after_us: after_us, admission_took_us, wrote, .. } = request;
        let part = |after_us: i64, took_us| Step { began_us: request.began_us + after_us, took_us, ..request.clone() };
        let before = |scene: Scene| Scene { stage: None, node: String::new(), ..scene };
        let received =
            format!("{process} receives the pod from {}, and checks that this user may create it.", request.requester());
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
        let store = if commit.process.is_empty() { "A store" } else { &commit.process };
        let stored = format!(
            "{store} proposes the write. The leader logs it, and a majority syncs it to disk. The pod exists from revision {wrote} on."
        );
        let Scene { stage, node, .. } = self.scene("", String::new(), request);
        scenes.push(Scene { stage, node, ..self.scene("Raft commit", stored, commit) });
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
        let text = if step.stage() == Stage::Schedule { upstream::unschedulable(&step.message) } else { &step.message };
        let (text, node) = (message(text), self.0.object().node_name());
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
                    format!("{} deletes the pod. It is terminating until its node has stopped it.", step.requester()),
                ),
                Verb::Delete => ("Removal", format!("{} removes the pod from the store.", step.user)),
                _ => ("Update", format!("{} changes the pod.", step.requester())),
            },
            Stage::Schedule => {
                let choice = if node.is_empty() { "one" } else { node };
                (
                    "Scheduler",
                    either(format!("{process} filters the nodes, scores those that fit, and chooses {choice}."), "place the pod"),
                )
            }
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
            Stage::Image => {
                ("Image", either(format!("{process} finds or pulls the image of container {part}."), "get the image"))
            }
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
            Stage::Commit | Stage::Write | Stage::Remove | Stage::Leader | Stage::Experiment | Stage::Unknown => return None,
        })
    }

    /// A change of the pod's status that no step shows.
    fn status(&self, before: &Version, after: &Version) -> Option<Scene> {
        let (pod, stage) = (&after.object, PodStage::of(&after.object));
        let status = summary(pod.json()).status;
        let sentence = match stage {
            _ if stage == PodStage::of(&before.object) && status == summary(before.object.json()).status => return None,
            PodStage::Ready => "The pod is ready: Services that select it now send it traffic.".to_owned(),
            PodStage::NotReady if PodStage::of(&before.object) == PodStage::Ready => {
                "The pod is no longer ready: Services stop sending it traffic.".to_owned()
            }
            PodStage::Failing if status.ends_with("BackOff") => {
                format!("The status is {status}: the node waits longer before each retry.")
            }
            PodStage::Failing => format!("The status is {status}."),
            PodStage::Completed => "The pod has succeeded. It stays, with its logs, until it is deleted.".to_owned(),
            PodStage::Failed => "The pod has failed, and is not restarted.".to_owned(),
            PodStage::Evicted => format!("The pod is evicted: {}.", message(text!(pod, Pod.status.message))),
            PodStage::Pending | PodStage::Starting | PodStage::NotReady | PodStage::Terminating => return None,
        };
        let failed = !matches!(stage, PodStage::Ready | PodStage::Completed);
        let step = Step { began_us: after.at_us, process: pod.node_name().to_owned(), failed, ..Step::default() };
        Some(self.scene("Status", sentence, &step))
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
