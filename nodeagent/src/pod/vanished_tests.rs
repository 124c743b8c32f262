//! Pods that find their containers removed from the engine, as after `balsa down` or `docker rm`.

use super::scripts::World;
use crate::view;

/// Runs commands of the scripts, separated by `;`. Returns the world and what the last command printed.
fn after(script: &str) -> (World, String) {
    let (mut world, mut out) = (World::new(), String::new());
    for line in script.split(';') {
        out = world.line(line).unwrap_or_else(|problem| panic!("{script}: {problem}"));
    }
    (world, out)
}

/// The phase and the containers of a pod after a script.
fn status(script: &str) -> Vec<String> {
    let (_, out) = after(&format!("{script}; status"));
    out.lines()
        .filter(|line| line.starts_with("phase") || line.contains("restarts="))
        .map(|line| line.trim().to_owned())
        .collect()
}

const DOWN_AND_UP: &str = "all-vanish; agent-restarts; settle";

#[test]
fn a_pod_that_never_restarts_fails() {
    for removal in [DOWN_AND_UP, "vanish a; agent-restarts; settle", "vanish a; settle"] {
        for pod in ["a restart=Never", "a.never restart=Always", "a.never.reset88 restart=Never"] {
            let expected = ["phase Failed", "a: Terminated ContainerStatusUnknown(137) restarts=0"];
            assert_eq!(status(&format!("pod {pod}; settle; {removal}")), expected, "{pod}; {removal}");
            assert_eq!(status(&format!("pod {pod}; settle; {removal}; {DOWN_AND_UP}")), expected, "{pod}; {removal}");
        }
    }
}

#[test]
fn nothing_of_a_pod_that_never_restarts_is_started_again() {
    for before in [
        "pod init/i a restart=Never; settle",
        "pod init/i sidecar/s a b restart=Never; settle; exit i 0; settle; exit b 0; settle",
        "pod a.postStart restart=Never; step; step; step; step; begin",
    ] {
        let (world, out) = after(&format!("{before}; {DOWN_AND_UP}"));
        assert!(!out.contains("start ") && !out.contains("create sandbox"), "{before}: {out}");
        assert_eq!(view::status(&world.pod).phase.as_deref(), Some("Failed"), "{before}");
    }
}

#[test]
fn finished_containers_do_not_run_again() {
    assert_eq!(
        status(&format!("pod a b restart=OnFailure; settle; exit a 0; settle; {DOWN_AND_UP}")),
        [
            "phase Running",
            "a: Terminated Completed(0) restarts=0",
            "b: Running ready last=ContainerStatusUnknown(137) restarts=1"
        ]
    );
    assert_eq!(
        status(&format!("pod init/i a restart=Never; settle; fail a ErrImagePull no; exit i 0; settle; {DOWN_AND_UP}")),
        ["phase Running", "i: Terminated Completed(0) ready restarts=0", "a: Running ready restarts=0"]
    );
}

#[test]
fn a_restart_is_counted_and_keeps_its_last_state_without_a_back_off() {
    let mut script = "pod init/i a; settle; exit i 0; settle".to_owned();
    for count in 1..=3 {
        script += &format!("; {DOWN_AND_UP}; exit i 0; settle");
        let expected = [
            "phase Running".to_owned(),
            format!("i: Terminated Completed(0) ready last=Completed(0) restarts={count}"),
            format!("a: Running ready last=ContainerStatusUnknown(137) restarts={count}"),
        ];
        assert_eq!(status(&script), expected);
        assert_eq!(status(&format!("{script}; agent-restarts; settle")), expected);
    }
}

#[test]
fn an_end_that_is_known_is_kept() {
    assert_eq!(
        status(&format!("pod a; settle; exit a 3; settle; exit a 4; wait 2; settle; {DOWN_AND_UP}")),
        ["phase Running", "a: Running ready last=Error(4) restarts=2"]
    );
    assert_eq!(
        status("pod a restart=Never; settle; exit a 0; sandbox-dies; agent-restarts; settle"),
        ["phase Succeeded", "a: Terminated Completed(0) restarts=0"]
    );
}

#[test]
fn a_removed_instance_counts_although_an_older_one_is_left() {
    assert_eq!(
        status("pod a; settle; exit a 3; settle; vanish a newest; settle; wait 20; settle"),
        ["phase Running", "a: Running ready last=ContainerStatusUnknown(137) restarts=2"]
    );
}

#[test]
fn a_wrong_restart_count_does_not_make_a_running_container_count_as_removed() {
    let (mut world, _) = after("pod a; settle");
    let statuses = world.pod.status.as_mut().and_then(|status| status.container_statuses.as_mut());
    statuses.expect("a reported container")[0].restart_count = 5;
    assert_eq!(world.line("settle").as_deref(), Ok(""));
    assert_eq!(world.seen.containers.len(), 1);
}

#[test]
fn an_init_container_that_runs_again_stays_terminated_if_the_api_server_insists() {
    let rerun = |pod: &str| format!("pod {pod}; settle; exit i 0; settle; sandbox-dies; wait 1; settle");
    for pod in ["init/i a restart=OnFailure", "init/i.onFailure a restart=Always"] {
        assert_eq!(status(&rerun(pod))[1], "i: Terminated Completed(0) last=Completed(0) restarts=1", "{pod}");
        let done = status(&format!("{}; exit i 0; settle", rerun(pod)));
        assert_eq!(
            done[1..],
            ["i: Terminated Completed(0) ready last=Completed(0) restarts=1", "a: Running ready last=Error(143) restarts=1"]
        );
    }
    assert_eq!(status(&rerun("init/i a restart=Always"))[1], "i: Running last=Completed(0) restarts=1");
}
