//! Balsa's own processes as a part of a diagnosis. The engine knows their restarts and errors. Asking the processes themselves
//! finds those that are frozen, cut off or on another machine.

use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_cluster::connect::access::Access;
use balsa_cluster::connect::failures::{self, Failure, State};
use balsa_cluster::connect::health::{self, Process};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::disk::folder::Content;
use balsa_cluster::docker::endpoint::Endpoint;
use balsa_cluster::state::select;
use balsa_explain::object::Reference;
use balsa_explain::terminal::line;
use balsa_explain::why::{Diagnosis, Finding, Severity, Survey, Verdict};
use futures::FutureExt as _;
use futures::future::join_all;

/// The engine does not answer about a container while it starts that one, which takes long on a busy machine.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(30);

/// What is wrong with a cluster's processes now.
#[derive(Default)]
pub struct Processes {
    /// As the engine reports them.
    pub failures: Vec<Failure>,
    /// One for each failure, and for each other process that does not answer.
    pub findings: Vec<Finding>,
    /// Why the engine could not tell.
    pub not_checked: Option<String>,
}

async fn ask_engine(layout: &Layout) -> Result<Vec<Failure>> {
    let ask = async { Ok(failures::ask(&Endpoint::of_user()?.connect().await?, layout).await?) };
    tokio::time::timeout(ENGINE_TIMEOUT, ask).await.context("the Docker Engine does not answer")?
}

fn finding(rule: &'static str, kind: &str, name: &str, cause: String) -> Finding {
    let object = Reference { kind: kind.to_owned(), namespace: String::new(), name: name.to_owned() };
    Finding { rule, certain: true, origin: object.clone(), object, cause, ..Finding::default() }
}

fn failing(layout: &Layout, failure: &Failure) -> Finding {
    let mut found = finding("process-failing", "process", &failure.service, failure.summary());
    if !failure.last_error.is_empty() {
        found.evidence.push(format!("last error: {}", failure.last_error));
    }
    found.remedies.push(failure.repair(layout));
    found
}

fn silent(layout: &Layout, process: &Process, error: String) -> Finding {
    let service = process.service(layout);
    let found = match process {
        Process::Agent(node) => finding("agent-unreachable", "node", node, format!("the agent of node {node} cannot be reached")),
        _ => finding("process-not-serving", "process", &service, format!("{service} does not serve requests")),
    };
    let remedy = if layout.machine.is_some() {
        format!("check that its machine runs, can be reached and has kept its address, then run `{}` there", layout.hint("up"))
    } else {
        format!("see `docker logs {}`; `{}` ends injected faults", layout.container(&service), layout.hint("fault heal"))
    };
    Finding { evidence: vec![error], remedies: vec![remedy], ..found }
}

impl Processes {
    /// Asks the engine and the processes, all at once.
    pub async fn check(layout: &Layout, access: &Access) -> Self {
        // `balsa dev` is one process, without containers.
        if matches!(select::content(&layout.state), Ok(Content::Dev)) {
            return Self::default();
        }
        let engine = ask_engine(layout).map(|answer| answer.map_err(|error| error.to_string())).shared();
        let ask = async |process: Process| {
            let service = process.service(layout);
            let is_explained = engine.clone().map(|all| all.iter().flatten().any(|failure| failure.service == service)).shared();
            // A process that the engine reports is not waited for.
            let error = tokio::select! {
                true = is_explained.clone() => return None,
                answer = process.serves(layout, access) => answer.err()?,
            };
            if is_explained.await { None } else { Some(silent(layout, &process, error)) }
        };
        let control_plane = join_all(Process::control_plane(layout).into_iter().map(&ask));
        let agents = async { join_all(health::ready_agents(layout, access).await.into_iter().map(&ask)).await };
        let (failures, control_plane, agents) = tokio::join!(engine.clone(), control_plane, agents);
        let mut checked = match failures {
            Ok(all) if all.iter().filter(|failure| failure.state == State::Missing).count() == layout.services().len() => {
                Self { not_checked: Some("the engine has no container of this cluster".to_owned()), ..Self::default() }
            }
            Ok(failures) => Self { failures, ..Self::default() },
            Err(error) => Self { not_checked: Some(error), ..Self::default() },
        };
        checked.findings.extend(checked.failures.iter().map(|failure| failing(layout, failure)));
        checked.findings.extend(control_plane.into_iter().chain(agents).flatten());
        checked
    }

    fn gap(&self) -> Option<String> {
        self.not_checked.as_ref().map(|reason| format!("the cluster's processes ({reason})"))
    }

    /// They come first, because they may cause the other problems.
    pub fn add_to_survey(&self, survey: &mut Survey) {
        survey.findings.splice(..0, self.findings.clone());
        survey.not_checked.extend(self.gap());
    }

    /// The object's own problems stay first. Without any, its status may still be out of date.
    pub fn add_to_diagnosis(&self, diagnosis: &mut Diagnosis) {
        diagnosis.not_checked.extend(self.gap());
        let Some(first) = self.findings.first() else { return };
        match diagnosis.verdict {
            Verdict::NotFound => return,
            Verdict::Problem | Verdict::NoCauseFound => {}
            Verdict::InProgress | Verdict::NoProblemFound => {
                diagnosis.verdict = Verdict::Problem;
                diagnosis.sentence += &format!(" But {}.", first.cause);
            }
        }
        let own = diagnosis.findings.iter().take_while(|finding| finding.severity == Severity::Problem).count();
        diagnosis.findings.splice(own..own, self.findings.clone());
    }

    /// The errors and repairs, which a list of problems leaves out.
    pub fn text(&self) -> String {
        let mut out = String::new();
        for finding in &self.findings {
            out += &format!("\n{}\n", line(&finding.cause));
            out.extend(finding.evidence.iter().map(|evidence| format!("  {}\n", line(evidence))));
            out.extend(finding.remedies.iter().map(|remedy| format!("  repair: {}\n", line(remedy))));
        }
        out
    }
}
