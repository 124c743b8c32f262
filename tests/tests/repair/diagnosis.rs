//! `status`, `why` and `up` beside a process that is stopped, paused, frozen, missing or in a restart loop.

use std::time::Duration;

use balsa_tests::laptop::Laptop;
use balsa_tests::{docker, run, wait_until};
use serde_json::Value;

use crate::damage::{cluster, container, overwrite};

const LIMIT: Duration = Duration::from_secs(60);

/// Checks that both commands fail with these words. Returns the JSON of `why`.
fn assert_reported(laptop: &Laptop, code_of_why: i32, words: &[&str]) -> Value {
    for (verb, code) in [("why", code_of_why), ("status", 1)] {
        let said = run(&mut laptop.command(verb, &[]));
        println!("$ {verb}\n{}{}", said.out, said.err);
        assert!(words.iter().all(|word| said.out.contains(word)), "{verb} lacks one of {words:?}");
        assert!(!said.out.contains("No problems found") && !said.out.contains("none found"));
        assert_eq!(said.code, code, "{verb}");
    }
    serde_json::from_str(&run(&mut laptop.command("why", &["-o", "json"])).out).expect("JSON")
}

fn inspect(laptop: &Laptop, service: &str, format: &str) -> String {
    docker(&["inspect", "-f", format, &format!("{}-{service}", laptop.name)]).out.trim().to_owned()
}

/// Not by `docker kill`, after which the engine does not restart a container.
fn signal(laptop: &Laptop, service: &str, signal: &str) {
    let process = inspect(laptop, service, "{{.State.Pid}}");
    assert_ne!(process, "0", "{service} does not run");
    let flags = ["run", "--rm", "--pull=never", "--pid=host", "--network=none", "--security-opt=apparmor=unconfined"];
    docker(&[&flags[..], &["balsa/busybox:1", "kill", signal, &process]].concat()).expect_success();
}

fn await_restarts(laptop: &Laptop, service: &str, count: u32, status: &str) {
    let look = || inspect(laptop, service, &format!("{{{{ge .RestartCount {count}}}}} {{{{.State.Status}}}}"));
    wait_until("a restart", LIMIT, look, |seen| *seen == format!("true {status}"));
}

/// Makes more events than the engine keeps: one for each update, here to the default value.
fn push_out_events(container: &str) {
    docker(&[&["update", "--cpu-shares=1024"][..], &[container; 260]].concat()).expect_success();
}

/// Changes a store's files with a shell command, and waits until it fails again and again.
fn break_store(laptop: &Laptop, store: &str, line: &str) {
    container(laptop, "stop", store);
    assert!(laptop.in_volume(&format!("cd data/{store} && {line}")));
    container(laptop, "start", store);
    await_restarts(laptop, store, 3, "restarting");
}

#[test]
fn a_store_that_cannot_start_is_shown_with_its_cause_and_repair() {
    let laptop = cluster("store-causes");
    break_store(&laptop, "store2", &overwrite("state-*/MANIFEST-*"));
    let answer =
        assert_reported(&laptop, 3, &["store2 keeps restarting", "its data is damaged", "Corruption", "repair: `balsa up"]);
    assert_eq!(answer["findings"][0]["rule"], "process-failing");
    assert!(answer["failing_processes"][0]["restarts"].as_u64() >= Some(3));

    // Without a store, no API server answers. A store writes FORMAT again if it is missing.
    break_store(&laptop, "store1", "rm FORMAT && ln -s /dev/full FORMAT.new");
    break_store(&laptop, "store3", "echo 2 >FORMAT");
    container(&laptop, "kill", "apiserver1");
    let answer = assert_reported(&laptop, 1, &["the disk is full", "free space", "later version", "apiserver1 is not running"]);
    let causes = [0, 1, 2].map(|index| answer["failing_processes"][index]["cause"].clone());
    assert_eq!(causes, ["disk-full", "damaged-data", "later-version"]);
}

#[test]
fn no_answer_is_green_beside_a_process_that_does_not_work() {
    let laptop = cluster("store-processes");
    let said = laptop.ok("why", &[]);
    assert!(said.contains("No problems found") && !said.contains("processes"), "{said}");
    for verb in ["why", "status"] {
        let said = run(laptop.command(verb, &[]).env("DOCKER_HOST", format!("unix://{}/absent.sock", laptop.home.display())));
        assert!(said.success && said.out.contains("processes") && said.out.contains("ot checked"), "{}{}", said.out, said.err);
    }
    container(&laptop, "pause", "controllers2");
    assert_reported(&laptop, 3, &["controllers2 is paused", "docker unpause"]);
    for words in [&["-n", "default"][..], &["configmap/precious", "--exit-code"]] {
        assert_eq!(run(&mut laptop.command("why", words)).code, 3, "{words:?}");
    }
    container(&laptop, "unpause", "controllers2");
    container(&laptop, "stop", "door");
    container(&laptop, "rm", "door");
    // The engine takes a frozen process for running.
    for service in ["store3", "scheduler2"] {
        signal(&laptop, service, "-STOP");
    }
    assert_reported(&laptop, 3, &["door is not running", "store3 does not answer", "scheduler2 does not answer"]);
    for service in ["store3", "scheduler2"] {
        signal(&laptop, service, "-CONT");
    }
}

#[test]
fn a_restart_loop_is_unsound_while_the_process_runs_and_one_restart_is_not() {
    let laptop = cluster("store-loop");
    signal(&laptop, "controllers2", "-KILL");
    await_restarts(&laptop, "controllers2", 1, "running");
    laptop.ok("status", &[]);
    let end_run = |count| {
        // The length of a run in this loop.
        std::thread::sleep(Duration::from_secs(5));
        signal(&laptop, "controllers2", "-KILL");
        await_restarts(&laptop, "controllers2", count, "running");
    };
    let mut count = 3;
    (2..=count).for_each(end_run);
    for (verb, is_engine_busy) in [("status", true), ("why", false)] {
        let before = count;
        let mut command = laptop.command(verb, &[]);
        let idle = format!("{}-door", laptop.name);
        let asking = std::thread::spawn(move || {
            if is_engine_busy {
                push_out_events(&idle);
            }
            run(&mut command)
        });
        while !asking.is_finished() {
            count += 1;
            end_run(count);
        }
        let said = asking.join().unwrap();
        let has_count =
            (before..=count).any(|seen| said.out.contains(&format!("controllers2 keeps restarting ({seen} restarts)")));
        assert!(!said.success && has_count, "{verb}: {}{}", said.out, said.err);
    }
    laptop.has_stores(3);
}

#[test]
fn a_ready_condition_does_not_count_while_the_agent_does_not_answer() {
    let laptop = cluster("store-agent");
    // Frozen controllers leave the node Ready.
    let frozen = ["controllers1", "controllers2", "node1"];
    frozen.iter().for_each(|service| signal(&laptop, service, "-STOP"));
    laptop.refused("up", &["--wait=10"], "node1");
    let answer = assert_reported(&laptop, 3, &["the agent of node node1 cannot be reached"]);
    assert_eq!(answer["findings"][0]["rule"], "agent-unreachable");
    frozen.iter().for_each(|service| signal(&laptop, service, "-CONT"));
    laptop.ok("up", &[]);
}

#[test]
fn disconnected_processes_are_reported_and_up_replaces_them() {
    let laptop = cluster("store-disconnected");
    let network = format!("{}_cluster", laptop.name);
    let services = ["door", "controllers2", "scheduler1", "store3", "node1-net"];
    for service in services {
        docker(&["network", "disconnect", &network, &format!("{}-{service}", laptop.name)]).expect_success();
    }
    let answer = assert_reported(&laptop, 3, &["door is disconnected", "controllers2 is disconnected", "repair: `balsa up"]);
    assert_eq!(answer["failing_processes"].as_array().map(Vec::len), Some(services.len()));
    assert_eq!(answer["failing_processes"][0]["state"], "disconnected");

    laptop.ok("up", &[]);
    for service in services {
        assert!(inspect(&laptop, service, "{{json .NetworkSettings.Networks}}").contains(&network), "{service}");
    }
    laptop.ok("status", &[]);
    laptop.has_stores(3);
}

#[test]
fn up_needs_a_scheduler_and_controllers_that_work() {
    let laptop = cluster("store-schedulers");
    for (role, cause) in [("scheduler", "a scheduler"), ("controllers", "the controllers")] {
        signal(&laptop, &format!("{role}1"), "-STOP");
        laptop.ok("up", &[]);
        signal(&laptop, &format!("{role}2"), "-STOP");
        laptop.refused("up", &["--wait=5"], cause);
        signal(&laptop, &format!("{role}1"), "-CONT");
        signal(&laptop, &format!("{role}2"), "-CONT");
    }
    laptop.ok("up", &[]);
    let quota = ["create", "quota", "q", "--namespace=kube-system", "--hard=count/leases.coordination.k8s.io=0"];
    laptop.kubectl(&quota).expect_success();
    laptop.until(&["get", "quota", "q", "--namespace=kube-system", "-o", "jsonpath={.status.used}"], "leases");
    assert!(laptop.ok("up", &[]).contains("the controllers were not checked"));
    laptop.kubectl(&["delete", "clusterrolebinding", "balsa:scheduler", "system:kube-scheduler"]).expect_success();
    laptop.refused("up", &["--wait=5"], "a scheduler");
}
