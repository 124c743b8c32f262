//! Stories by the hundred, made from tables: every policy with every end, every trouble of a start, deletion at every
//! moment, an agent that is killed at every step. What must follow is said here once more and in another way than the
//! planner says it: as rules of the reference, not as states of ours.

use super::scripts::World;
use crate::runtime::ContainerState;
use crate::view;

const POLICIES: [&str; 3] = ["Always", "OnFailure", "Never"];

fn told(lines: &[String]) -> (World, String) {
    let mut world = World::new();
    let mut out = String::new();
    for line in lines {
        out += &world.line(line).unwrap_or_else(|problem| panic!("{lines:?}: {problem}"));
    }
    (world, out)
}

fn lines(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

fn phase(world: &World) -> String {
    view::status(&world.pod).phase.clone().unwrap_or_default()
}

/// `Running 1`, `Terminated(Error) 0`, `Waiting(ErrImagePull) 0`: what the API says of a container.
fn container(world: &World, name: &str) -> String {
    let status = view::status(&world.pod);
    let all = status.container_statuses.iter().chain(&status.init_container_statuses).flatten();
    let Some(one) = all.into_iter().find(|one| one.name == name) else { return "nothing".to_owned() };
    let state = one.state.clone().unwrap_or_default();
    let word = match (state.running, state.waiting, state.terminated) {
        (Some(_), ..) => "Running".to_owned(),
        (_, Some(waiting), _) => format!("Waiting({})", waiting.reason.unwrap_or_default()),
        (.., Some(ended)) => format!("Terminated({})", ended.reason.unwrap_or_default()),
        _ => "nothing".to_owned(),
    };
    format!("{word} {}", one.restart_count)
}

fn condition(world: &World, kind: &str) -> String {
    let status = view::status(&world.pod);
    let found = status.conditions.iter().flatten().find(|condition| condition.type_ == kind);
    found.map_or_else(|| "absent".to_owned(), |found| found.status.clone())
}

/// Whether the reference starts a container again: the first rule that names the code, else the container's own policy,
/// else the pod's.
fn starts_again(policy: &str, own: &str, code: i32) -> bool {
    if own.contains("retry42") && code == 42 {
        return true;
    }
    let word = match own.split('.').nth(1) {
        Some("always") => "Always",
        Some("onFailure") => "OnFailure",
        Some("never") => "Never",
        _ => policy,
    };
    word == "Always" || word == "OnFailure" && code != 0
}

fn ended(code: i32) -> &'static str {
    if code == 0 { "Terminated(Completed)" } else { "Terminated(Error)" }
}

#[test]
fn every_end_of_an_app_container() {
    let mut told_stories = 0;
    for policy in POLICIES {
        for own in ["", ".always", ".onFailure", ".never", ".never.retry42", ".onFailure.retry42", ".always.retry42"] {
            for code in [0, 1, 42] {
                for neighbour in ["", "b"] {
                    let pod = format!("pod a{own} {neighbour} restart={policy}");
                    let (world, _) = told(&[pod.clone(), "settle".into(), format!("exit a {code}"), "settle".into()]);
                    let (a, phase) = (container(&world, "a"), phase(&world));
                    let again = starts_again(policy, own, code);
                    let expected = match (again, neighbour, code) {
                        (true, ..) => ("Running 1".to_owned(), "Running"),
                        (false, "b", _) => (format!("{} 0", ended(code)), "Running"),
                        (false, _, 0) => (format!("{} 0", ended(code)), "Succeeded"),
                        (false, ..) => (format!("{} 0", ended(code)), "Failed"),
                    };
                    assert_eq!((a, phase.as_str()), expected, "{pod}, exit {code}");
                    told_stories += 1;
                }
            }
        }
    }
    assert_eq!(told_stories, 126);
}

#[test]
fn every_end_of_an_init_container() {
    for policy in POLICIES {
        for own in ["", ".onFailure", ".never", ".never.retry42"] {
            for code in [0, 1, 42] {
                let pod = format!("pod init/i{own} init/j a restart={policy}");
                let (world, _) = told(&[pod.clone(), "settle".into(), format!("exit i {code}"), "settle".into()]);
                // An init container has to succeed, so `Always` tries again only what failed.
                let again = code != 0 && starts_again(if policy == "Always" { "OnFailure" } else { policy }, own, code);
                let got = (container(&world, "i"), container(&world, "j"), phase(&world));
                let expected = match (code, again) {
                    (0, _) => ("Terminated(Completed) 0", "Running 0", "Pending"),
                    (_, true) => ("Running 1", "Waiting(PodInitializing) 0", "Pending"),
                    (_, false) => ("Terminated(Error) 0", "Waiting(PodInitializing) 0", "Failed"),
                };
                assert_eq!((got.0.as_str(), got.1.as_str(), got.2.as_str()), expected, "{pod}, exit {code}");
                assert_eq!(container(&world, "a"), "Waiting(PodInitializing) 0", "{pod}, exit {code}");
                assert_eq!(condition(&world, "Initialized"), "False", "{pod}, exit {code}");
            }
        }
    }
}

#[test]
fn a_sidecar_comes_back_as_long_as_the_pod_lives() {
    for policy in POLICIES {
        for code in [0, 1] {
            let exit = format!("exit s {code}");
            let pod = format!("pod sidecar/s init/i a restart={policy}");
            let (world, _) = told(&[pod.clone(), "settle".into(), exit.clone(), "settle".into()]);
            assert_eq!((container(&world, "s"), phase(&world)), ("Running 1".into(), "Pending".into()), "{pod}: during init");
            let (world, _) = told(&[pod.clone(), "settle".into(), "exit i 0".into(), "settle".into(), exit.clone(), "settle".into()]);
            assert_eq!((container(&world, "s"), phase(&world)), ("Running 1".into(), "Running".into()), "{pod}: beside the app");
            assert_eq!(container(&world, "a"), "Running 0", "{pod}");
            if policy != "Always" {
                let story = [pod.clone(), "settle".into(), "exit i 0".into(), "settle".into(), "exit a 0".into(), "settle".into()];
                let (world, _) = told(&story);
                assert_eq!(phase(&world), "Succeeded", "{pod}: a sidecar does not hold a pod up");
                assert!(!world.seen.anything_alive(), "{pod}");
            }
        }
    }
}

#[test]
fn every_trouble_of_a_start_heals() {
    for policy in POLICIES {
        for reason in
            ["ErrImagePull", "ErrImageNeverPull", "InvalidImageName", "ImageInspectError", "CreateContainerConfigError", "CreateContainerError"]
        {
            for times in 1..=2 {
                let mut story = vec![format!("pod a restart={policy}")];
                story.extend(std::iter::repeat_n(format!("fail a {reason} no"), times));
                story.push("settle".into());
                let (world, _) = told(&story);
                assert_eq!((container(&world, "a"), phase(&world)), (format!("Waiting({reason}) 0"), "Pending".into()), "{story:?}");
                // Nothing was started, so nothing was used up, and no policy matters.
                for _ in 0..times {
                    story.extend(lines(&["wait 21", "settle"]));
                }
                let (world, _) = told(&story);
                assert_eq!((container(&world, "a"), phase(&world)), ("Running 0".into(), "Running".into()), "{story:?}");
            }
        }
        // A container that was made and could not be started has ended, and policies count.
        let story = [format!("pod a restart={policy}"), "fail a RunContainerError no".into(), "settle".into(), "wait 30".into(), "settle".into()];
        let (world, _) = told(&story);
        let expected = if policy == "Never" { ("Terminated(StartError) 0", "Failed") } else { ("Running 1", "Running") };
        assert_eq!((container(&world, "a").as_str(), phase(&world).as_str()), expected, "{story:?}");
    }
}

/// How far a pod is when something happens to it.
fn moments() -> Vec<(&'static str, Vec<String>)> {
    vec![
        ("new", vec![]),
        ("admitted", lines(&["step"])),
        ("volumes mounted", lines(&["step", "step"])),
        ("sandbox made", lines(&["step", "step", "step"])),
        ("running", lines(&["settle"])),
        ("image missing", lines(&["fail a ErrImagePull no", "fail a ErrImagePull no", "settle"])),
        ("config missing", lines(&["fail a CreateContainerConfigError no", "fail a CreateContainerConfigError no", "settle"])),
        ("crashing", lines(&["settle", "exit a 1", "settle", "exit a 1", "settle"])),
        ("without its sandbox", lines(&["settle", "sandbox-dies"])),
        ("not live", lines(&["settle", "probe a liveness=bad"])),
        ("volumes missing", lines(&["fail volumes x missing", "settle"])),
    ]
}

#[test]
fn deletion_at_every_moment_ends_it_and_starts_nothing() {
    for (moment, before) in moments() {
        for hook in ["", ".preStop"] {
            for policy in POLICIES {
                for grace in [0, 1, 30] {
                    let mut world = World::new();
                    world.line(&format!("pod a{hook} sidecar/s restart={policy} grace=30")).unwrap();
                    for line in &before {
                        world.line(line).unwrap_or_else(|problem| panic!("{moment}: {problem}"));
                    }
                    let case = format!("{moment}, {hook}, {policy}, {grace} s");
                    let mut out = world.line(&format!("delete {grace}")).unwrap();
                    for _ in 0..6 {
                        out += &world.line("settle").unwrap_or_else(|problem| panic!("{case}: {problem}"));
                        world.line("wait 6").unwrap();
                    }
                    assert!(!out.contains("start ") && !out.contains("create sandbox"), "{case}: {out}");
                    assert_eq!(out.matches("delete object").count(), 1, "{case}: {out}");
                    let (down, deleted) = (out.find("tear down").unwrap(), out.find("delete object").unwrap());
                    assert!(down < deleted && !world.seen.anything_alive(), "{case}: {out}");
                    if let (Some(hook), Some(stop)) = (out.find("preStop a"), out.find("stop a with")) {
                        assert!(hook < stop, "{case}: {out}");
                    }
                    let phase = phase(&world);
                    assert!(phase == "Failed" || phase == "Succeeded", "{case}: {phase}");
                }
            }
        }
    }
}

#[test]
fn a_deadline_at_every_moment_ends_it_and_says_so() {
    for (moment, before) in moments().into_iter().skip(1) {
        for policy in POLICIES {
            let mut world = World::new();
            world.line(&format!("pod a restart={policy} deadline=100")).unwrap();
            for line in before.iter().chain(&lines(&["wait 101", "settle", "wait 31", "settle"])) {
                world.line(line).unwrap_or_else(|problem| panic!("{moment}: {problem}"));
            }
            if moment == "crashing" && policy == "Never" {
                assert_eq!(view::status(&world.pod).reason, None, "it had ended by itself before");
                continue;
            }
            let status = view::status(&world.pod);
            let said = (status.phase.as_deref(), status.reason.as_deref(), status.message.as_deref());
            let text = "Pod was active on the node longer than the specified deadline";
            assert_eq!(said, (Some("Failed"), Some("DeadlineExceeded"), Some(text)), "{moment}, {policy}");
            assert!(!world.seen.anything_alive(), "{moment}, {policy}");
            let later = world.line("wait 1000").and_then(|_| world.line("settle")).unwrap();
            assert!(!later.contains("start "), "{moment}, {policy}: {later}");
        }
    }
}

#[test]
fn a_lost_sandbox_is_a_new_one_or_the_end() {
    for policy in POLICIES {
        for pod in ["a", "a b", "sidecar/s a", "a.preStop"] {
            let story = [format!("pod {pod} restart={policy}"), "settle".into(), "sandbox-dies".into(), "settle".into(), "wait 15".into(), "settle".into()];
            let (world, out) = told(&story);
            let got = (container(&world, "a"), phase(&world));
            if policy == "Never" {
                assert_eq!(got, ("Terminated(Error) 0".into(), "Failed".into()), "{story:?}");
            } else {
                assert_eq!(got, ("Running 1".into(), "Running".into()), "{story:?}");
                assert!(out.contains("create sandbox 1"), "{story:?}");
            }
        }
    }
}

#[test]
fn probes_decide_what_they_are_for() {
    for policy in POLICIES {
        for (pod, said, restarts) in [
            ("a.liveness", "liveness=bad", true),
            ("a.startup", "startup=bad", true),
            ("a.readiness", "readiness=bad", false),
            ("a.readiness", "readiness=ok", false),
            ("a.startup.readiness", "startup=ok readiness=ok", false),
        ] {
            let story = [format!("pod {pod} restart={policy}"), "settle".into(), format!("probe a {said}"), "settle".into()];
            let (world, _) = told(&story);
            let expected = match (restarts, policy) {
                (true, "Never") => ("Terminated(Error) 0", "Failed", "False"),
                (true, _) => ("Running 1", "Running", if pod == "a.liveness" { "True" } else { "False" }),
                (false, _) => ("Running 0", "Running", if said.contains("readiness=ok") { "True" } else { "False" }),
            };
            let got = (container(&world, "a"), phase(&world), condition(&world, "Ready"));
            assert_eq!((got.0.as_str(), got.1.as_str(), got.2.as_str()), expected, "{story:?}");
        }
    }
}

#[test]
fn an_agent_that_is_killed_at_any_step_changes_nothing() {
    let stories: [&[&str]; 7] = [
        &["pod a b restart=Always"],
        &["pod init/i a restart=OnFailure", "exit i 0"],
        &["pod sidecar/s a.postStart restart=Never", "exit a 0"],
        &["pod a.preStop b restart=Never", "exit a 3"],
        &["pod a.never.reset88 b restart=Never", "exit a 88"],
        &["pod init/i sidecar/s a restart=Always", "exit i 0", "exit a 1"],
        &["pod a b restart=Always", "delete 30"],
    ];
    for story in stories {
        let mut steps = Vec::new();
        for line in story {
            steps.push((*line).to_owned());
            steps.extend(std::iter::repeat_n("step".to_owned(), 9));
        }
        let end = |world: &World| {
            let mut all: Vec<String> = world
                .seen
                .containers
                .iter()
                .map(|one| format!("{}/{} {}", one.name, one.attempt, matches!(one.state, ContainerState::Running { .. })))
                .collect();
            all.sort();
            (phase(world), all)
        };
        let (undisturbed, _) = told(&steps);
        for at in 1..steps.len() {
            // What the story does has to be possible at that moment: an exit needs its container, so it comes when due.
            let mut with_restart = steps.clone();
            with_restart.insert(at, "agent-restarts".to_owned());
            let extra = std::iter::repeat_n("step".to_owned(), 9);
            let next = with_restart.iter().skip(at + 1).position(|line| line != "step").map_or(with_restart.len(), |next| at + 1 + next);
            with_restart.splice(next..next, extra);
            let (world, out) = told(&with_restart);
            assert_eq!(end(&world), end(&undisturbed), "killed before step {at} of {story:?}:\n{out}");
        }
    }
}

#[test]
fn containers_stopped_for_a_sidecars_restart_rule_do_not_end_the_pod() {
    for policy in POLICIES {
        for (others, stopped) in [("a", "a"), ("init/i a", "i")] {
            let pod = format!("pod sidecar/s.reset88 {others} restart={policy}");
            let (world, out) = told(&lines(&[&pod, "settle", "exit s 88", "settle"]));
            assert_eq!([container(&world, "s"), container(&world, stopped)], ["Running 1"; 2], "{pod}\n{out}");
        }
    }
}

#[test]
fn a_container_that_is_restarted_despite_its_policy_is_never_reported_as_terminated() {
    for (pod, cause) in [("pod a.liveness restart=OnFailure", "probe a liveness=bad"), ("pod a restart=Never", "image img-2")] {
        let mut story = lines(&[pod, "settle", cause, "begin", "exit a 0", "finish", "begin"]);
        let (world, out) = told(&story);
        assert_eq!((container(&world, "a"), phase(&world)), ("Waiting(ContainerCreating) 0".into(), "Running".into()), "{out}");
        story.extend(lines(&["finish", "settle"]));
        assert_eq!(container(&told(&story).0, "a"), "Running 1", "{pod}");
    }
}

#[test]
fn the_last_status_of_a_deleted_pod_says_that_its_sandbox_is_not_ready() {
    let (world, _) = told(&lines(&["pod a", "settle", "delete 30", "step", "begin"]));
    assert!(world.seen.sandbox().is_some(), "the status is written before the teardown");
    assert_eq!((phase(&world), condition(&world, "PodReadyToStartContainers")), ("Failed".into(), "False".into()));
}

#[test]
fn a_sidecar_that_has_started_once_holds_nothing_back() {
    let mut story = lines(&["pod sidecar/s.startup init/i a", "settle", "probe s startup=ok", "settle"]);
    story.extend(lines(&["exit s 1", "settle", "exit i 0", "settle"]));
    assert_eq!(container(&told(&story).0, "a"), "Running 0");
    story.extend(lines(&["exit a 1", "settle", "exit a 1", "wait 2", "settle"]));
    let (world, _) = told(&story);
    assert_eq!((container(&world, "a"), phase(&world)), ("Waiting(CrashLoopBackOff) 1".into(), "Running".into()));
}

#[test]
fn a_pod_that_has_ended_keeps_its_containers_while_a_finalizer_holds_it() {
    for end in ["exit a 0", "wait 100"] {
        let mut story = lines(&["pod a restart=Never deadline=100", "finalizer", "settle", end, "settle", "delete 0", "settle"]);
        assert_eq!(told(&story).0.seen.containers.len(), 1, "{end}");
        story.extend(lines(&["gone", "settle"]));
        let (_, out) = told(&story);
        assert!(out.ends_with("  tear down\nGone\n"), "{out}");
    }
}

#[test]
fn a_deleted_pod_is_known_until_its_finalizers_are_gone() {
    let (mut world, out) = told(&lines(&["pod a", "finalizer", "settle", "delete 30", "settle"]));
    assert!(out.ends_with("  delete object\n"), "{out}");
    world.line("gone").unwrap();
    assert_eq!(world.line("settle").as_deref(), Ok("Gone\n"));
}

#[test]
fn a_container_behind_a_sidecar_that_never_started_is_not_lost() {
    let (world, _) = told(&lines(&["pod sidecar/s.startup a", "settle", "delete 30", "settle"]));
    assert_eq!((container(&world, "a"), phase(&world)), ("Waiting(PodInitializing) 0".into(), "Failed".into()));
}

#[test]
fn a_pod_past_its_deadline_is_not_ready_while_it_stops() {
    let (world, _) = told(&lines(&["pod a deadline=60", "settle", "wait 60", "begin"]));
    assert_eq!((phase(&world), condition(&world, "Ready")), ("Running".into(), "False".into()));
}

#[test]
fn a_post_start_hook_that_keeps_failing_is_named_before_the_back_off() {
    let mut story = lines(&["pod a.postStart", "fail postStart/a x no", "fail postStart/a x no", "settle"]);
    assert_eq!(container(&told(&story).0, "a"), "Waiting(PostStartHookError) 1");
    story.extend(lines(&["wait 3", "settle"]));
    assert_eq!(container(&told(&story).0, "a"), "Waiting(CrashLoopBackOff) 1");
}

#[test]
fn slow_pulls_that_fail_do_not_keep_a_later_container_from_its_turn() {
    let mut story = lines(&["pod a b c", "fail a ErrImagePull no", "fail b ErrImagePull no", "step", "step", "step"]);
    story.extend(lines(&["step", "begin", "wait 30", "finish", "step"]));
    let (_, out) = told(&story);
    assert!(out.ends_with("  start a/0\n  start b/0\n  start c/0\n"), "{out}");
}

#[test]
fn a_pod_that_is_deleted_while_pending_still_names_its_unready_containers() {
    let reason = |story: &[&str]| {
        let (world, _) = told(&lines(story));
        assert_eq!(phase(&world), "Failed");
        let conditions = view::status(&world.pod).conditions.clone().unwrap_or_default();
        conditions.into_iter().find(|condition| condition.type_ == "Ready").and_then(|ready| ready.reason)
    };
    assert_eq!(reason(&["pod init/i a", "settle", "delete 30", "settle"]).as_deref(), Some("ContainersNotReady"));
    let failed_before = ["pod init/i a restart=Never", "settle", "exit i 1", "settle", "delete 30", "settle"];
    assert_eq!(reason(&failed_before).as_deref(), Some("PodFailed"));
}
