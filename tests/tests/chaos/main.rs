//! Faults on a real cluster: experiments of `balsa chaos`, and tests that check more than its promises.

mod chance;
mod controllers;
mod engine;
mod experiments;
mod fence;
mod leader;
mod many;
mod past;
mod pods;
mod volumes;

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use balsa_tests::{Cluster, docker, run, wait_for};

/// A node's agent that stands still until this is dropped: to everybody else the node is dead.
struct Frozen(String);

impl Frozen {
    fn new(cluster: &Cluster, node: &str) -> Self {
        let container = cluster.container(node);
        docker(&["pause", &container]).expect_success();
        Self(container)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        docker(&["unpause", &self.0]);
    }
}

/// The process id of a container's main process. While the engine waits before it starts one again, it calls it running, with no
/// process: an engine that is killed at that moment may leave it so.
fn process(container: &str) -> Result<String, String> {
    let now = docker(&["inspect", "--format", "{{.State.Running}} {{.State.Pid}}", container]);
    match now.out.trim().split_once(' ') {
        Some(("true", pid)) if pid != "0" => Ok(pid.to_owned()),
        _ => Err(now.out + &now.err),
    }
}

/// SIGKILL to the main process of a container, by its process id on this machine: Docker sees a crash and restarts it.
fn kill(cluster: &Cluster, name: &str) {
    let container = cluster.container(name);
    // The engine waits longer before each restart that soon follows another.
    let limit = Duration::from_secs(90);
    // An engine that has just come back may still list a process that exited while it was away.
    let pid = wait_for(&format!("{name} to run"), limit, || {
        let pid = process(&container)?;
        // A container takes half a second to start, which is late for some tests. But on another machine the id is another process.
        let id = docker(&["inspect", "--format", "{{.Id}}", &container]).out;
        let is_here = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).is_ok_and(|groups| groups.contains(id.trim()));
        if !id.is_empty() && is_here && run(Command::new("kill").args(["-9", &pid])).success {
            return Ok(pid);
        }
        let said = cluster.as_root(&format!("kill -9 {pid}"));
        if said.success { Ok(pid) } else { Err(said.err) }
    });
    wait_for(&format!("{name} to come back"), limit, || match process(&container)? {
        new if new != pid => Ok(()),
        old => Err(format!("{old} still")),
    });
}

/// Who holds the Lease of this name in kube-system, as the process's name: `scheduler1_abc…` → `scheduler1`.
fn leader(cluster: &Cluster, lease: &str) -> String {
    wait_for(&format!("a leader for {lease}"), Duration::from_secs(60), || {
        let object = cluster.get(&["lease", lease, "-n", "kube-system"])?;
        let holder = object["spec"]["holderIdentity"].as_str().unwrap_or_default().to_owned();
        let name = holder.split('_').next().unwrap_or_default().to_owned();
        if name.is_empty() { Err(object.to_string()) } else { Ok(name) }
    })
}

/// The store that leads, by asking each for its status.
fn leading_store(cluster: &Cluster) -> String {
    wait_for("a store that leads", Duration::from_secs(60), || {
        let port = balsa_tests::port("BALSA_TEST_STORE_PORT").to_string();
        let said = cluster.balsa("status", &["--store-port", &port]);
        let line = said.out.lines().find(|line| line.starts_with("store") && line.contains(" leader"));
        line.and_then(|line| line.split_whitespace().next()).map(str::to_owned).ok_or(said.out + &said.err)
    })
}

/// Creates pods until told to stop; remembers those whose creation was acknowledged.
fn create_pods(cluster: &Cluster, namespace: &str, stop: &AtomicBool, acknowledged: &Mutex<Vec<String>>) {
    let contexts = [cluster.name.clone(), format!("{}-2", cluster.name)];
    for number in 0..400 {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let name = format!("p{number}");
        // Either apiserver may be the one that is down: the other one is asked.
        for context in &contexts {
            let said = cluster.kubectl(&[
                "--context", context, "run", &name, "-n", namespace, "--image=balsa/busybox:1", "--restart=Never",
                "--request-timeout=10s", "--overrides",
                r#"{"spec":{"terminationGracePeriodSeconds":0}}"#, "--", "sleep", "3600",
            ]);
            // AlreadyExists: the first answer was lost, the pod was not.
            if said.success || said.err.contains("AlreadyExists") {
                acknowledged.lock().expect("no poison").push(name.clone());
                break;
            }
        }
        std::thread::sleep(Duration::from_millis(1500) * balsa_tests::patience());
    }
}

/// Name → container and its start, of all pods with these labels; an error where one does not run.
fn running_pods(cluster: &Cluster, namespace: &str, labels: &str) -> Result<BTreeMap<String, (String, String)>, String> {
    let list = cluster.get(&["pods", "-n", namespace, "-l", labels])?;
    let mut found = BTreeMap::new();
    for pod in list["items"].as_array().into_iter().flatten() {
        let name = pod["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        let container = &pod["status"]["containerStatuses"][0];
        if pod["status"]["phase"] != "Running" {
            return Err(format!("{name}: {}", pod["status"]));
        }
        assert_eq!(container["restartCount"], 0, "{name} was restarted: {container}");
        let id = container["containerID"].as_str().unwrap_or_default().trim_start_matches("docker://").to_owned();
        let started = container["state"]["running"]["startedAt"].as_str().unwrap_or_default().to_owned();
        found.insert(name, (id, started));
    }
    Ok(found)
}
