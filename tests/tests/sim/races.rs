//! Races that Kubernetes has. Each shows with its fence or precondition switched off, and the same seed passes with it on.

use crate::folder::{Folder, list, text};

/// `seeds` are the flags of a search that finds it.
fn is_closed(experiment: &str, bug: &str, seeds: &str, harm: &str) {
    let folder = Folder::new();
    folder.write("race.yaml", experiment);
    let search = folder.json(&format!("sim run race.yaml {seeds} --no-shrink --plant {bug}"), 1);
    let failed = list(&search["runs"]).iter().find(|run| run["verdict"] == "FAIL").expect("a failure");
    assert!(text(&failed["headline"]).contains(harm), "{failed}");
    folder.json(&format!("sim run race.yaml --seed {} --size {}", failed["seed"], text(&failed["size"])), 0);
}

#[test]
fn a_binding_after_its_term() {
    is_closed(include_str!("races/binding.yaml"), "leader-not-fenced", "--seeds 10", "against its taints");
}

#[test]
fn an_older_status_after_a_newer_one() {
    is_closed(include_str!("races/status.yaml"), "status-without-version", "--seeds 20", "no longer ready");
}

/// Not a race of Kubernetes, but as rare in a random schedule.
#[test]
fn a_binding_without_an_answer() {
    is_closed(include_str!("races/lost-binding.yaml"), "lost-binding-stays-assumed", "--seeds 10", "is Pending");
}

mod long {
    use super::is_closed;

    #[test]
    fn a_second_job_of_a_deposed_leader() {
        is_closed(include_str!("races/job.yaml"), "leader-not-fenced", "--seeds 40", "twice");
    }

    #[test]
    fn a_binding_after_the_deletion_of_its_claim() {
        is_closed(include_str!("races/claim.yaml"), "binding-without-claims", "--seed 100 --seeds 500 --size small", "its claim");
    }
}
