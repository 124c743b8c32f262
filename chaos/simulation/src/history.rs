//! A run as an observer's record, for `--run` of `story`, `at`, `diff`, `why` and `open` (docs/guides/HISTORY.md).

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use balsa_chaos::cluster::Role;
use balsa_chaos::nemesis::Injection;
use balsa_chaos::order::Effect;
use balsa_chaos::values::word;
use balsa_checks::record::Micros;
use balsa_cluster::support::files;
use balsa_cluster::{command, shell_word};
use balsa_explain_gather::simulated::{FILE, HISTORY, RECORD, Run};
use balsa_observer::finished;
use balsa_observer::times::Moment;
use balsa_proto::observer::Step;
use balsa_proto::steps::{FAULTS, Stage};
use balsa_terminal::Text;

use crate::cluster::Cluster;
use crate::journal;

pub struct Recording {
    run: Run,
    writes: Vec<finished::Write>,
    steps: Vec<Step>,
}

impl Recording {
    /// In the simulation, at its end. The processes' steps need `Settings::keeps_steps`.
    pub fn take(cluster: &Cluster, injections: &[Injection]) -> Self {
        let names = cluster.hosts.iter().map(|host| host.name().to_owned());
        let (nodes, processes): (Vec<_>, Vec<_>) =
            names.partition(|name| cluster.with_role(Role::Node).any(|node| node.name() == name));
        let recorded = |write: &journal::Write| finished::Write {
            moment: Moment { revision: write.revision, at: unix_micros(write.at) / 1000 },
            key: write.key.clone().into(),
            value: write.value.clone(),
        };
        let reported = balsa_simulator::take_steps().into_iter().map(|(process, step)| Step { process, ..step });
        Self {
            run: Run { end: jiff::Timestamp::now(), processes, failures: Vec::new() },
            writes: cluster.journal.writes().iter().map(recorded).collect(),
            steps: reported.chain(injections.iter().flat_map(|injection| fault_steps(injection, &nodes))).collect(),
        }
    }

    /// Leaves out what the scheduler has said of each node.
    pub fn drop_scheduling_details(&mut self) {
        for step in self.steps.iter_mut().filter(|step| step.stage() == Stage::Schedule) {
            step.details.clear();
        }
    }

    /// After the simulation. It replaces the history of an earlier run in the folder, and nothing else.
    pub fn save(&self, folder: &Path, failures: Vec<String>) -> Result<()> {
        let history = folder.join(HISTORY);
        let save = || {
            files::create_folder(folder)?;
            let new = balsa_cluster::support::files::temporary_folder(folder, ".history-")?;
            finished::write(&new.path().join(RECORD), &self.writes, &self.steps)?;
            Run { failures, ..self.run.clone() }.write(new.path())?;
            if history.exists() {
                ensure!(history.join(FILE).is_file(), "it exists, and is not the history of a run");
                fs::remove_dir_all(&history)?;
            }
            fs::rename(&new, &history)?;
            files::own_tree_like_folder(&history);
            Ok(())
        };
        save().with_context(|| format!("cannot write {}", history.display()))
    }
}

/// The commands that look at a saved run.
pub fn hint(folder: &Path) -> Text {
    let flag = format!("--run {}", shell_word(&folder.to_string_lossy()));
    let mut text = Text::command(format!("{} open {flag}", command()), "");
    text.append(Text::command(format!("{} at now {flag} -- kubectl get pods -A", command()), ""));
    text.push(
        "`story`, `diff` and `why` take --run too. The time -30s counts from the end of the run, and 64.9s from its start.",
    );
    text
}

fn unix_micros(at: Micros) -> i64 {
    balsa_simulator::EPOCH.as_micros() as i64 + at as i64
}

/// As `balsa chaos` reports a fault: a step for each pod or node that it hit, and one for the cluster.
fn fault_steps(injection: &Injection, nodes: &[String]) -> Vec<Step> {
    if injection.victims.is_empty() || matches!(injection.effect, Effect::Skipped(_)) {
        return Vec::new();
    }
    let fault = Step {
        process: "chaos".to_owned(),
        began_us: unix_micros(injection.from),
        took_us: injection.to.saturating_sub(injection.from) as i64,
        reason: word(&injection.kind),
        message: injection.label.clone(),
        failed: true,
        ..Step::new(Stage::Fault)
    }
    .summarized();
    let mut steps = Vec::new();
    let mut targets = Vec::new();
    for victim in &injection.victims {
        let is_pod = victim.contains('/');
        targets.push(if is_pod { format!("pod:{victim}") } else { victim.clone() });
        if is_pod || nodes.contains(victim) {
            let resource = if is_pod { "pods" } else { "nodes" };
            steps.push(Step { object: format!("{resource}/{victim}"), ..fault.clone() });
        }
    }
    steps.push(Step { object: FAULTS.to_owned(), targets, cut_from: injection.cut_from.clone(), ..fault });
    steps
}

#[cfg(test)]
mod tests {
    use balsa_chaos::fault::Fault;

    use super::*;

    #[test]
    fn a_fault_is_recorded_for_its_pods_and_nodes_unless_it_was_skipped() {
        let victims = ["store1", "big", "shop/web"].map(str::to_owned).to_vec();
        let injection = Injection { victims, effect: Effect::Measured(String::new()), ..Injection::new(&Fault::default(), 0) };
        let steps = fault_steps(&injection, &["big".to_owned()]);
        assert_eq!(Vec::from_iter(steps.iter().map(|step| &step.object)), ["nodes/big", "pods/shop/web", FAULTS]);
        assert_eq!(steps[2].targets, ["store1", "big", "pod:shop/web"]);
        assert_eq!(fault_steps(&Injection { effect: Effect::Skipped(String::new()), ..injection }, &[]), []);
    }
}
