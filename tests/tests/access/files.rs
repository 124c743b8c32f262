//! The files of a cluster, for another user of the machine and for its own services.

use std::fs;
use std::path::{Path, PathBuf};

use balsa_tests::laptop::{Laptop, SMALL};
use balsa_tests::other_user::{open_paths, volume_folder};
use balsa_tests::run;
use balsa_tests::snapshot::{IDLE, Snapshot, claim, pod_with_claim};
use nix::sys::stat::{Mode, umask};
use serde_json::json;

use crate::{as_root, processes};

const SECRET: &str = "MARKER-hunter2";

pub fn state_of(laptop: &Laptop) -> PathBuf {
    laptop.home.join("elsewhere")
}

/// A pod without root that has the Secret at /s, one key of it at /one, and a copy in its claim.
pub fn plant(laptop: &Laptop) {
    laptop.apply(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": {"password": SECRET}}));
    laptop.apply(&claim("data"));
    let mut pod = pod_with_claim(&format!("cat /s/password >/v/copy; {IDLE}"), "data");
    pod["securityContext"] = json!({"runAsUser": 1000});
    pod["volumes"].as_array_mut().expect("a list").push(json!({"name": "s", "secret": {"secretName": "db"}}));
    let mounts = [json!({"name": "s", "mountPath": "/s"}), json!({"name": "s", "mountPath": "/one", "subPath": "password"})];
    pod["containers"][0]["volumeMounts"].as_array_mut().expect("a list").extend(mounts);
    laptop.deploy("db", &pod);
}

/// Returns the type of the file system at /s.
pub fn pod_has_its_files(laptop: &Laptop) -> String {
    assert_eq!(laptop.exec("db", "cat /s/password /one /v/copy"), SECRET.repeat(3));
    laptop.exec("db", "awk '$2 == \"/s\" {printf $3}' /proc/mounts")
}

pub fn assert_closed(folders: &[PathBuf]) {
    for folder in folders.iter().map(PathBuf::as_path).chain([Path::new("/run/balsa-disks")]) {
        assert_eq!(open_paths(folder), [""; 0], "in {}", folder.display());
    }
}

fn run_experiment(laptop: &Laptop) {
    let file = laptop.home.join("experiment.yaml");
    let experiment = "for: 5s\nworkload: {pods: false}\nfaults: [{at: 0s, fault: pause, target: 'scheduler:leader', for: 1s}]";
    fs::write(&file, experiment).expect("a file");
    // Its verdict does not matter here.
    run(&mut laptop.command("chaos", &["run", &file.to_string_lossy()]));
}

/// `state` is `None` for a volume.
fn another_user_gets_nothing(laptop: &Laptop, state: Option<&Path>) {
    // Each test has a process of its own.
    umask(Mode::empty());
    let mut up = laptop.command("up", &SMALL);
    run(up.args(state.map(|state| format!("--state={}", state.display())))).expect_success();
    plant(laptop);
    assert_eq!(pod_has_its_files(laptop), "tmpfs");
    let snapshot = Snapshot::save(laptop, "secret");
    run_experiment(laptop);
    let mut folders = vec![state.map_or_else(|| laptop.state(), Path::to_owned), volume_folder("balsa-snapshots")];
    assert!(fs::read_dir(folders[0].join("chaos-runs")).expect("reports").flatten().any(|entry| entry.path().is_dir()));
    folders.extend(state.is_none().then(|| volume_folder(&format!("{}_state", laptop.name))));
    assert_closed(&folders);

    laptop.ok("down", &["--grace", "0"]);
    assert!(!Path::new("/run/balsa-disks").join(&laptop.name).exists());
    laptop.ok("up", &[]);
    assert_eq!(pod_has_its_files(laptop), "tmpfs");
    laptop.snapshot(&["restore", &snapshot.name]);
    assert_eq!(pod_has_its_files(laptop), "tmpfs");
    assert_closed(&folders);
}

#[test]
fn another_user_gets_nothing_of_a_folder() {
    let Some(laptop) = as_root("access-folder") else { return };
    // The user's own folder, which stays open.
    fs::create_dir(state_of(&laptop)).expect("a folder");
    another_user_gets_nothing(&laptop, Some(&state_of(&laptop)));
}

#[test]
fn another_user_gets_nothing_of_a_volume() {
    let Some(laptop) = as_root("access-volume") else { return };
    another_user_gets_nothing(&laptop, None);
}

#[test]
fn a_service_has_only_its_own_keys_and_data() {
    let Some(laptop) = as_root("access-services") else { return };
    let state = state_of(&laptop);
    laptop.ok("up", &[&SMALL[..], &["--state", &state.to_string_lossy()]].concat());
    for process in processes(&laptop).iter().filter(|process| !process.service.ends_with("-net")) {
        let table = fs::read_to_string(format!("/proc/{}/mountinfo", process.pid)).expect("its mounts");
        let sources = table.lines().filter_map(|line| line.split(' ').nth(3)?.split_once("/elsewhere")).map(|(_, part)| part);
        let service = &process.service;
        let own = [format!("/pki/{service}"), format!("/data/{service}"), format!("/nodes/{service}")];
        for part in sources {
            assert!(own.iter().any(|own| own == part) || (process.role() == "node" && part == "/shared"), "{service}: {part}");
        }
        let keys = Path::new("/proc").join(process.pid.to_string()).join("root/pki");
        assert!(keys.join("tls.key").exists());
        assert_eq!(keys.join("ca.key").exists(), process.role() == "controllers", "{service}");
        assert_eq!(keys.join("sa.key").exists(), process.role() == "apiserver", "{service}");
    }
}
