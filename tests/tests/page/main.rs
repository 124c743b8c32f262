//! The web page of a real cluster.

mod faults;

use std::process::Command;
use std::time::Duration;

use balsa_tests::page::Page;
use balsa_tests::{Background, Cluster, docker, run, wait_for};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(120);

fn open() -> (Cluster, Page) {
    let cluster = Cluster::under_test();
    let page = Page::find(&cluster.balsa("open", &[]).out);
    (cluster, page)
}

/// The first message of a new stream of which `pick` makes something.
fn wait_message<T>(page: &Page, what: &str, request: &Value, pick: impl Fn(&Value) -> Option<T>) -> T {
    let mut seconds = 0;
    wait_for(what, LIMIT, || {
        seconds = 3.min(seconds + 1);
        let lines = page.call("/api/stream", request, seconds);
        lines.lines().filter_map(|line| serde_json::from_str(line).ok()).find_map(|message| pick(&message)).ok_or(lines)
    })
}

#[test]
fn in_a_browser() {
    let (cluster, page) = open();
    page.browse("test", &cluster.state.join("kubeconfig"));
}

#[balsa_tests::mark(all)]
#[test]
fn long_in_a_browser() {
    let (cluster, page) = open();
    page.browse("test:long", &cluster.state.join("kubeconfig"));
}

#[balsa_tests::mark(core)]
#[test]
fn a_stream_resumes_with_every_change_and_has_no_value_of_a_secret() {
    let (cluster, page) = open();
    let namespace = cluster.namespace("page");
    let name = &namespace.name;
    let since = wait_message(&page, "the objects", &json!({}), |message| message["revision"].as_i64());
    cluster.kubectl_ok(&["create", "secret", "generic", "db", "-n", name, "--from-literal=password=hunter2"]);
    let pod = |pod: &str, key: &str| {
        let container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["true"], "env": [{"name": "P", "valueFrom": {"secretKeyRef": {"name": "db", "key": key}}}]});
        let spec = json!({"restartPolicy": "Never", "containers": [container]});
        cluster.apply(
            &json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": name, "name": pod}, "spec": spec}).to_string(),
        );
    };
    pod("brief", "password");
    pod("broken", "pasword");
    cluster.wait_phase(name, "brief", "Succeeded");
    cluster.kubectl_ok(&["delete", "pod", "brief", "-n", name]);

    // The diagnosis runs only while a stream is open.
    let mut seconds = 0;
    let lines = wait_for("the diagnosis", LIMIT, || {
        seconds += 1;
        let lines = page.call("/api/stream", &json!({"since": since}), seconds);
        if lines.contains("pasword") && lines.contains(&format!(r#""deletedPods":["{name}/brief"]"#)) {
            Ok(lines)
        } else {
            Err(lines)
        }
    });
    let messages: Vec<Value> = lines.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    let tiles = messages.iter().filter_map(|message| message["pods"].as_array()).flatten().filter(|pod| pod["name"] == "brief");
    let mut stages: Vec<&str> = tiles.filter_map(|pod| pod["stage"].as_str()).filter(|stage| !stage.ends_with("ready")).collect();
    stages.dedup();
    assert_eq!(stages, ["pending", "starting", "completed"]);
    assert!(messages.iter().all(|message| message["reset"] != true), "{lines}");
    let shown = lines + &page.call("/api/story", &json!({"namespace": name, "name": "broken"}), 10);
    assert!(shown.contains("scenes") && !shown.contains("hunter2") && !shown.contains("aHVudGVyMg"), "{shown}");
}

#[test]
fn a_chaos_run_appears_while_it_runs_and_links_to_its_report() {
    let (cluster, page) = open();
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("brief.yaml");
    std::fs::write(&file, "for: 5s\nfaults: [{at: 1s, fault: clock-skew, target: store1, for: 1s}]\n").expect("written");
    let mut chaos =
        cluster.balsa_command("chaos", &["run", &file.to_string_lossy(), "--report", &folder.path().to_string_lossy()]);
    let mut chaos = Background::start(&mut chaos);
    let newest =
        |verdict: &'static str| move |message: &Value| Some(message["runs"][0].clone()).filter(|run| run["verdict"] == verdict);
    assert_eq!(wait_message(&page, "the run", &json!({}), newest("running"))["name"], "brief");
    let report = wait_message(&page, "the verdict", &json!({}), newest("PASS"))["report"].clone();
    let url = format!("{}{}", page.origin(), report.as_str().expect("a link"));
    let response = run(Command::new("curl").args(["--silent", "--noproxy", "*", "--include", &url])).out;
    assert!(response.contains("content-security-policy: sandbox;") && response.contains("clock-skew store1"), "{response}");
    assert!(chaos.0.wait().expect("an exit").success());

    let is_fault = |mark: &&Value| mark["text"] == "clock-skew store1";
    let from = wait_message(&page, "the mark", &json!({}), |message| {
        message["marks"].as_array()?.iter().find(is_fault)?["from"].as_i64()
    });
    let targets = wait_message(&page, "the past", &json!({"at": from + 100}), |message| {
        message["faults"].get(0).map(|fault| fault["targets"].clone())
    });
    assert_eq!(targets, json!(["store1"]));
}

#[test]
fn its_server_is_on_loopback_has_few_rights_and_can_be_turned_off() {
    let (cluster, page) = open();
    assert!(docker(&["port", &cluster.container("page")]).out.lines().map(|line| line.contains("-> 127.0.0.1:")).eq([true]));
    for denied in [
        "get secrets",
        "get configmaps",
        "update deployments.apps",
        "create deployments.apps",
        "patch deployments.apps/web",
        "delete services/web",
        "create clusterrolebindings",
        "delete nodes",
    ] {
        let words: Vec<&str> = ["auth", "can-i", "--as=balsa:page"].into_iter().chain(denied.split(' ')).collect();
        assert_eq!(cluster.kubectl(&words).out.trim(), "no", "{denied}");
    }
    assert!(page.call("/api/fault", &json!({"kind": "kill", "target": "store9"}), 10).contains("store9"));

    assert!(!cluster.balsa("up", &["--no-page"]).err.contains("#token="));
    assert!(!docker(&["inspect", "--type=container", &cluster.container("page")]).success);
    assert!(cluster.balsa("open", &[]).err.contains("--no-page=false"));
    assert_eq!(Page::find(&cluster.balsa("up", &["--no-page=false"]).err).0, page.0);
}
