//! `kill -9` of the command, of its helper container, and of both.

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::thread;
use std::time::{Duration, Instant};

use balsa_tests::laptop::Laptop;
use balsa_tests::snapshot::{Snapshot, pod_with_claim};
use balsa_tests::{Background, docker, patience, wait_for};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::{is_root, marked_cluster, pod_containers};

/// A step may be over before the test has noticed it. Then the command is repeated.
const ATTEMPTS: usize = 5;
const LIMIT: Duration = Duration::from_secs(180);
/// It makes a copy last long enough to be interrupted.
const MAKE_LARGE_FILE: &str = "dd if=/dev/urandom of=/v/large bs=1M count=64";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Victim {
    Command,
    Helper,
    Both,
}

const VICTIMS: [Victim; 3] = [Victim::Command, Victim::Helper, Victim::Both];

/// The main process of a running container.
fn process_of(container: &str) -> Option<Pid> {
    let id = docker(&["container", "inspect", "--format={{.State.Pid}}", container]).out.trim().parse().ok()?;
    if id > 0 { Some(Pid::from_raw(id)) } else { None }
}

fn process_of_service(laptop: &Laptop, service: &str) -> Option<Pid> {
    process_of(&format!("{}-{service}", laptop.name))
}

fn exists(process: Pid) -> bool {
    Path::new(&format!("/proc/{process}")).exists()
}

/// Asks the kernel: the engine knows only of the containers that it has paused itself.
fn is_frozen(process: Pid) -> bool {
    let read = |path: String| fs::read_to_string(path).unwrap_or_default();
    read(format!("/proc/{process}/cgroup")).lines().any(|line| match line.splitn(3, ':').collect::<Vec<_>>()[..] {
        [_, "freezer", group] => read(format!("/sys/fs/cgroup/freezer{group}/freezer.state")).starts_with("FR"),
        [_, "", group] => read(format!("/sys/fs/cgroup{group}/cgroup.events")).contains("frozen 1"),
        _ => false,
    })
}

/// The processes that a save freezes. The first one is a pod's.
fn freezable(laptop: &Laptop) -> Vec<Pid> {
    let mut processes: Vec<Pid> = pod_containers(laptop).lines().filter_map(process_of).collect();
    processes.extend(["node1", "observer"].map(|service| process_of_service(laptop, service).unwrap()));
    processes
}

fn wait_until_thawed(processes: &[Pid]) {
    wait_for("nothing is frozen", Duration::from_secs(30), || match processes.iter().find(|process| is_frozen(**process)) {
        Some(process) => Err(format!("process {process} is")),
        None => Ok(()),
    });
}

/// Runs `balsa snapshot WORDS`, and kills the victim as soon as `is_time`. Returns false if the command ended before that.
fn kill_during(laptop: &Laptop, words: &[&str], victim: Victim, is_time: impl Fn() -> bool) -> bool {
    let log = laptop.home.join("log");
    let mut command = laptop.snapshot_command(words);
    let mut command = Background::start(command.stdout(Stdio::null()).stderr(fs::File::create(&log).unwrap()));
    let printed = || fs::read_to_string(&log).unwrap();
    let deadline = Instant::now() + LIMIT * patience();
    let mut helper = None;
    loop {
        if let Some(status) = command.0.try_wait().unwrap() {
            assert!(status.success(), "{words:?}: {}", printed());
            return false;
        }
        assert!(Instant::now() < deadline, "{words:?} does not end: {}", printed());
        // The engine is asked ahead of time, because its answer may take longer than the step.
        if victim != Victim::Command && !helper.is_some_and(exists) {
            helper = process_of_service(laptop, "state");
        } else if is_time() {
            break;
        }
        thread::sleep(Duration::from_millis(1));
    }
    let is_hit = helper.is_none_or(|helper| kill(helper, Signal::SIGKILL).is_ok());
    if victim != Victim::Helper {
        command.0.kill().unwrap();
    }
    let status = wait_for("the command's end", LIMIT, || command.0.try_wait().unwrap().ok_or_else(printed));
    println!("{words:?}, killed: {victim:?}, {status}\n{}", printed());
    is_hit
}

#[test]
fn a_kill_while_pods_are_frozen_leaves_them_running_and_no_part_of_a_snapshot() {
    if !is_root() {
        return;
    }
    let laptop = marked_cluster("kill-save");
    laptop.exec("mark", MAKE_LARGE_FILE);
    // A file that changes all the time is copied again during the freeze.
    laptop.deploy("writer", &pod_with_claim("trap exit TERM; while sleep 0.05; do echo >>/v/large; done", "mark"));
    for victim in VICTIMS {
        let processes = freezable(&laptop);
        let containers = pod_containers(&laptop);
        let snapshot = (0..ATTEMPTS)
            .map(|_| Snapshot::reserve(&laptop, "a"))
            .find(|snapshot| kill_during(&laptop, &["save", &snapshot.name], victim, || is_frozen(processes[0])))
            .expect("the pod is frozen during a save");
        wait_until_thawed(&processes);
        laptop.ok("up", &[]);
        assert_eq!(laptop.mark(), "saved");
        assert_eq!(pod_containers(&laptop), containers);

        // The snapshot is whole, or its name is free.
        if laptop.listed(&snapshot.name).is_some() {
            laptop.set_mark("changed");
            laptop.snapshot(&["restore", &snapshot.name]);
            assert_eq!(laptop.mark(), "saved");
        } else {
            laptop.snapshot(&["save", &snapshot.name]);
        }
    }
}

/// The steps of a restore, as they show from outside.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// The snapshot's large file has appeared in the cluster's volume.
    Copying,
    /// The old store has ended.
    Switching,
    /// The new store runs.
    Starting,
}

fn has_large_file(folder: &Path) -> bool {
    fs::read_dir(folder).into_iter().flatten().flatten().any(|entry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => has_large_file(&entry.path()),
        _ => entry.file_name() == "large",
    })
}

fn kill_restore(laptop: &Laptop, snapshot: &Snapshot, step: Step, victim: Victim) -> bool {
    laptop.set_mark("changed");
    // Only a copy from the snapshot has this name then.
    laptop.exec("mark", "rm -f /v/large");
    let volume = docker(&["volume", "inspect", "--format={{.Mountpoint}}", &format!("{}_state", laptop.name)]).out;
    let store = process_of_service(laptop, "store1").unwrap();
    kill_during(laptop, &["restore", &snapshot.name], victim, || match step {
        Step::Copying => has_large_file(Path::new(volume.trim())) && exists(store),
        Step::Switching => !exists(store),
        Step::Starting => !exists(store) && process_of_service(laptop, "store1").is_some_and(|new| new != store),
    })
}

#[test]
fn a_kill_during_a_restore_leaves_the_old_state_or_the_new_one() {
    if !is_root() {
        return;
    }
    let laptop = marked_cluster("kill-restore");
    let show_files = "cd /v; ls; md5sum large || true";
    laptop.exec("mark", MAKE_LARGE_FILE);
    let saved_files = laptop.exec("mark", show_files);
    let snapshot = Snapshot::save(&laptop, "a");
    let cases = VICTIMS.into_iter().flat_map(|victim| [(Step::Copying, victim), (Step::Switching, victim)]);
    for (step, victim) in cases.chain([(Step::Starting, Victim::Command)]) {
        assert!((0..ATTEMPTS).any(|_| kill_restore(&laptop, &snapshot, step, victim)), "{victim:?} was never hit at {step:?}");
        laptop.ok("up", &[]);
        laptop.has_stores(1);
        let mark = laptop.mark();
        println!("{victim:?} at {step:?}: the state is {mark:?}");
        let files = laptop.exec("mark", show_files);
        assert!(mark == "saved" && files == saved_files || mark == "changed" && files == "index.html\n", "{mark}: {files}");
        wait_until_thawed(&freezable(&laptop));
    }
    // The last restore had switched before it was killed.
    laptop.snapshot(&["undo"]);
    assert_eq!(laptop.mark(), "changed");
}

#[test]
fn repeating_a_killed_restore_or_undo_has_the_effect_of_one() {
    if !is_root() {
        return;
    }
    let laptop = marked_cluster("kill-repeat");
    let snapshot = Snapshot::save(&laptop, "a");
    laptop.set_mark("changed");
    for (words, expected) in [(&["restore", &snapshot.name][..], "saved"), (&["undo"], "changed")] {
        let old = process_of_service(&laptop, "store1").unwrap();
        let has_switched = || !exists(old) && process_of_service(&laptop, "store1").is_some_and(|new| new != old);
        assert!(kill_during(&laptop, words, Victim::Command, has_switched));
        laptop.snapshot(words);
        assert_eq!(laptop.mark(), expected);
    }
}
