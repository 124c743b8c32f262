//! Two clusters of one name, on two engines that share a kernel, its cgroups and `/run`.

use std::fs::{self, File};
use std::process::Command;
use std::time::Duration;

use balsa_tests::laptop::{Laptop, SMALL};
use balsa_tests::snapshot::{IDLE, deployment, pod_with_volume};
use balsa_tests::{Background, kubectl_program, run, wait_for, wait_success};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;

use crate::as_root;

/// An engine with a network and folders of its own.
struct Second<'a> {
    laptop: &'a Laptop,
    engine: Background,
}

impl<'a> Second<'a> {
    fn start(laptop: &'a Laptop) -> Self {
        let start = r#"ip link set lo up; exec dockerd --data-root "$0/data" --exec-root "$0/run" --pidfile "$0/pid" -H "unix://$0/socket""#;
        let folder = laptop.home.join("second");
        fs::create_dir_all(&folder).expect("a folder");
        let log = File::create(folder.join("log")).expect("a file");
        let engine = Background::start(Command::new("unshare").args(["--net", "sh", "-c", start]).arg(&folder).stderr(log));
        let second = Self { laptop, engine };
        wait_for("the second engine", Duration::from_secs(90), || {
            let is_up = run(second.command("docker").arg("version")).success;
            is_up.then_some(()).ok_or_else(|| fs::read_to_string(folder.join("log")).unwrap_or_default())
        });
        second
    }

    /// As another user would run it, in the engine's network.
    fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let folder = self.laptop.home.join("second");
        let mut command = self.laptop.start("nsenter");
        command.args(["--net", "--target", &self.engine.0.id().to_string()]).arg(program);
        command.env("DOCKER_HOST", format!("unix://{}/socket", folder.display()));
        command.env("XDG_DATA_HOME", &folder).env("KUBECONFIG", folder.join("config"));
        command
    }

    fn balsa(&self, verb: &str, words: &[&str]) -> balsa_tests::Said {
        let balsa = self.laptop.command(verb, words);
        run(self.command(balsa.get_program()).args(balsa.get_args()))
    }
}

impl Drop for Second<'_> {
    fn drop(&mut self) {
        self.balsa("down", &["--wipe", "--grace", "0"]);
        kill(Pid::from_raw(self.engine.0.id() as i32), Signal::SIGTERM).ok();
        self.engine.0.wait().ok();
        // The engine has mounted its data folder on itself.
        run(Command::new("umount").arg("--lazy").arg(self.laptop.home.join("second/data")));
    }
}

#[test]
fn clusters_of_one_name_leave_each_other_alone() {
    let Some(laptop) = as_root("access-twice") else { return };
    laptop.ok("up", &SMALL);
    let secret = |text: &str| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "stringData": {"k": text}});
    let pod = pod_with_volume(IDLE, json!({"secret": {"secretName": "s", "optional": true}}));
    laptop.apply(&secret("first"));
    laptop.deploy("idle", &pod);
    let container = || laptop.until(&["get", "pods", "-o", "jsonpath={..containerStatuses[0].containerID}"], "://");
    let before = container();

    let second = Second::start(&laptop);
    second.balsa("up", &SMALL).expect_success();
    let manifest = laptop.home.join("idle.json");
    fs::write(&manifest, deployment("idle", &pod).to_string()).expect("a manifest");
    assert!(run(second.command(kubectl_program()).arg("apply").arg("-f").arg(&manifest)).success);
    let inspect = "docker inspect -f '{{.HostConfig.CgroupParent}}' $(docker ps -q -f label=balsa.container=c)";
    let look = || run(second.command("sh").args(["-c", inspect]));
    let parent = wait_success("the second cluster's pod", Duration::from_secs(120), look);
    // In the first cluster's cgroup, each agent would end the other's pods as leftovers within two minutes.
    assert!(parent.contains("twice."), "{parent}");
    drop(second);

    laptop.apply(&secret("later"));
    laptop.exec("idle", "grep -q later /v/k");
    assert_eq!(container(), before);
}
