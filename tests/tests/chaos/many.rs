//! Many pods; for some minutes the nodes' agents and the engine are killed at random. Afterwards what the engine and the
//! machine have is what the API server says, and nothing that ran has been started again.
//!
//! `BALSA_CHAOS_PODS` (40) and `BALSA_CHAOS_SECONDS` (90) make it larger.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use balsa_tests::{Cluster, docker, wait_for, wait_success, wait_until};
use serde_json::{Value, json};

use super::chance::Chance;
use super::engine::Engine;
use super::{kill, running_pods};

const NODES: [&str; 3] = ["node1", "node2", "node3"];

fn number(variable: &str, otherwise: u64) -> u64 {
    std::env::var(variable).ok().and_then(|text| text.parse().ok()).unwrap_or(otherwise)
}

/// One container, a directory in memory and a file from a ConfigMap.
fn spec() -> Value {
    json!({"terminationGracePeriodSeconds": 1,
        "containers": [{"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", "trap exit TERM; while true; do sleep 0.5; done"],
            "volumeMounts": [{"name": "m", "mountPath": "/m"}, {"name": "s", "mountPath": "/s"}]}],
        "volumes": [{"name": "m", "emptyDir": {"medium": "Memory"}}, {"name": "s", "configMap": {"name": "kube-root-ca.crt"}}]})
}

/// Pods that are to run through everything, and a Deployment that comes and goes.
fn create(cluster: &Cluster, ns: &str, steady: u64, changing: u64) {
    let mut once = spec();
    once["restartPolicy"] = json!("Never");
    let mut items: Vec<Value> = (0..steady)
        .map(|number| json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("steady-{number}"), "labels": {"app": "steady"}}, "spec": once}))
        .collect();
    items.push(json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "changing"}, "spec": {"replicas": changing,
        "selector": {"matchLabels": {"app": "changing"}}, "template": {"metadata": {"labels": {"app": "changing"}}, "spec": spec()}}}));
    cluster.kubectl_with_input(&["create", "-n", ns], &json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string()).expect_success();
}

/// The API's published port and the cluster's DNS names depend on the engine, which may just have been killed.
fn scale(cluster: &Cluster, ns: &str, replicas: u64) {
    wait_success("the Deployment to be scaled", Duration::from_secs(60), || {
        cluster.kubectl(&["scale", "deployment/changing", "-n", ns, "--replicas", &replicas.to_string()])
    });
}

/// Kills and changes until the time is over; says how many of which.
fn havoc(cluster: &Cluster, ns: &str, changing: u64, engine: Option<&Engine>, chance: &mut Chance) -> (usize, usize, usize) {
    let until = Instant::now() + Duration::from_secs(number("BALSA_CHAOS_SECONDS", 90));
    let (mut agents, mut engines, mut changes) = (0, 0, 0);
    while Instant::now() < until {
        match chance.below(10) {
            0..5 => {
                kill(cluster, NODES[usize::try_from(chance.below(3)).unwrap_or(0)]);
                agents += 1;
            }
            5 | 6 if let Some(engine) = engine => {
                engine.kill();
                engines += 1;
            }
            _ => {
                scale(cluster, ns, changing / 2 + chance.below(changing));
                changes += 1;
                if let Some(engine) = engine.filter(|_| chance.below(2) == 0) {
                    // In the middle of the starts.
                    std::thread::sleep(chance.millis(3000));
                    engine.kill();
                    engines += 1;
                }
            }
        }
        std::thread::sleep(chance.millis(6000));
    }
    (agents, engines, changes)
}

/// UID → running pauses and running others, as the engine lists them.
fn of_the_engine(cluster: &Cluster, ns: &str) -> BTreeMap<String, (usize, usize)> {
    let labels = [format!("label=balsa.cluster={}", cluster.name), format!("label=balsa.pod.namespace={ns}")];
    let format = r#"{{.Label "balsa.pod.uid"}} {{.Label "balsa.container"}} {{.State}}"#;
    let said = docker(&["ps", "--all", "--filter", &labels[0], "--filter", &labels[1], "--format", format]).expect_success();
    let mut found = BTreeMap::<String, (usize, usize)>::new();
    for line in said.out.lines() {
        let [uid, container, state] = line.split(' ').collect::<Vec<_>>()[..] else { continue };
        let counts = found.entry(uid.to_owned()).or_default();
        match (container, state) {
            ("POD", "running") => counts.0 += 1,
            (_, "running") => counts.1 += 1,
            _ => {}
        }
    }
    found
}

/// For who looks into a failure: the pod's containers as the engine lists them, what its agent said of it, and the engine of them.
fn story(cluster: &Cluster, engine: Option<&Engine>, uid: &str) -> String {
    let filter = format!("label=balsa.pod.uid={uid}");
    let format = r#"{{.ID}} {{.Label "balsa.node"}} {{.Label "balsa.pod.name"}} {{.Names}} made {{.CreatedAt}}, {{.Status}}"#;
    let containers = docker(&["ps", "--all", "--no-trunc", "--filter", &filter, "--format", format]).out;
    let ids: Vec<&str> = containers.lines().filter_map(|line| line.split(' ').next()).collect();
    let (node, name) = (containers.split(' ').nth(1).unwrap_or_default(), containers.split(' ').nth(2).unwrap_or(uid));
    let logs = docker(&["logs", "--tail", "5000", &cluster.container(node)]);
    let agent = last_with(&[logs.out, logs.err].concat(), &[&ids[..], &[uid, name]].concat());
    let engine = last_with(&engine.map(Engine::log).unwrap_or_default(), &ids);
    format!("{containers}the agent of {node}:\n{agent}\nthe engine:\n{engine}\n")
}

/// The last lines that have any of the words.
fn last_with(text: &str, words: &[&str]) -> String {
    let found: Vec<&str> = text.lines().filter(|line| words.iter().any(|word| line.contains(word))).collect();
    found[found.len().saturating_sub(20)..].join("\n")
}

/// The last parts of the paths that a command prints. Only root may read some of them.
fn names(cluster: &Cluster, line: &str) -> Vec<String> {
    cluster.as_root(line).out.lines().filter_map(|path| path.rsplit('/').next()).map(str::to_owned).collect()
}

/// The UIDs of the pods that have a directory on a node.
fn directories(cluster: &Cluster, node: &str) -> Vec<String> {
    names(cluster, &format!("ls nodes/{node}/pods"))
}

fn addresses_taken(cluster: &Cluster, node: &str) -> Vec<String> {
    names(cluster, &format!("ls nodes/{node}/network/cni/*")).into_iter().filter(|name| name.parse::<std::net::Ipv4Addr>().is_ok()).collect()
}

/// The UIDs of the pods that have a cgroup on a node, with either version and either driver.
fn groups(cluster: &Cluster, node: &str) -> Vec<String> {
    let (folders, slices) = (format!("*/balsa/{}/{node}/*", cluster.name), format!("*/balsa-{}-{node}.slice/*", cluster.name.replace('-', "_")));
    let found = names(cluster, &format!("find /cgroup -type d -path '{folders}' -o -type d -path '{slices}'"));
    let uid = |name: String| match name.strip_suffix(".slice") {
        Some(slice) => slice.rsplit('-').next().unwrap_or_default().replace('_', "-"),
        None => name,
    };
    found.into_iter().map(uid).filter(|name| name.len() == 36 && name.matches('-').count() == 4).collect()
}

/// A running pod is in the places where leftovers are looked for: else they would be the wrong places.
fn check_places(cluster: &Cluster, ns: &str) {
    let pods = cluster.get(&["pods", "-n", ns, "-l", "app=steady"]).expect("the pods");
    let pod = &pods["items"][0];
    let [uid, node, address] = ["/metadata/uid", "/spec/nodeName", "/status/podIP"].map(|path| pod.pointer(path).and_then(Value::as_str).expect(path));
    for (found, wanted) in [(directories(cluster, node), uid), (groups(cluster, node), uid), (addresses_taken(cluster, node), address)] {
        assert!(found.iter().any(|name| name == wanted), "{wanted} is not among {found:?}");
    }
}

/// What is there for pods with neither of these UIDs nor these addresses: directories, volumes, mounts, addresses, groups.
fn left_over(cluster: &Cluster, uids: &BTreeSet<String>, addresses: &BTreeSet<String>, volumes_before: &str) -> Vec<String> {
    let mut found = Vec::new();
    let known = |name: &str| uids.iter().any(|uid| name.contains(uid.as_str()));
    for node in NODES {
        found.extend(directories(cluster, node).into_iter().filter(|uid| !known(uid)).map(|uid| format!("{node}: directory of {uid}")));
        let taken = addresses_taken(cluster, node).into_iter();
        found.extend(taken.filter(|address| !addresses.contains(address)).map(|address| format!("{node}: address {address}")));
        found.extend(groups(cluster, node).into_iter().filter(|uid| !known(uid)).map(|uid| format!("{node}: control group of {uid}")));
    }
    let volumes = volumes();
    let older = |name: &str| volumes_before.lines().any(|older| older == name);
    let volumes = volumes.lines().filter(|name| name.starts_with("balsa_") && !known(name) && !older(name));
    found.extend(volumes.map(|name| format!("volume {name}")));
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let pods = format!("{}/nodes/", cluster.state.display());
    let mounts = mounts.lines().filter_map(|line| line.split(' ').nth(4)).filter(|path| path.starts_with(&pods) && path.contains("/pods/") && !known(path));
    found.extend(mounts.map(|path| format!("mount {path}")));
    found
}

/// Containers that run although the engine does not say so: each has a shim, and that names it.
fn strays() -> Vec<String> {
    let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let lines = processes.filter_map(|process| std::fs::read_to_string(process.path().join("cmdline")).ok());
    let shims: Vec<String> = lines
        .filter(|line| line.split('\0').next().is_some_and(|program| program.contains("containerd-shim")))
        .filter_map(|line| line.split('\0').skip_while(|word| *word != "-id").nth(1).map(str::to_owned))
        .collect();
    let running = docker(&["ps", "--quiet", "--no-trunc"]).out;
    shims.into_iter().filter(|id| !running.contains(id.as_str())).map(|id| format!("processes of container {id}")).collect()
}

fn volumes() -> String {
    docker(&["volume", "ls", "--format", "{{.Name}}"]).out
}

/// All pods there are, of every namespace: UIDs and addresses.
fn all_pods(cluster: &Cluster) -> (BTreeSet<String>, BTreeSet<String>) {
    let list = cluster.get(&["pods", "--all-namespaces"]).expect("the pods");
    let pods = list["items"].as_array().cloned().unwrap_or_default();
    let text = |value: &Value| value.as_str().map(str::to_owned);
    (pods.iter().filter_map(|pod| text(&pod["metadata"]["uid"])).collect(), pods.iter().filter_map(|pod| text(&pod["status"]["podIP"])).collect())
}

/// The agents look for control groups that nobody needs once a minute, and twice before they remove one.
fn nothing_left_over(cluster: &Cluster, engine: Option<&Engine>, volumes_before: &str) {
    if let Some(engine) = engine {
        // One before 24 holds on to the names of volumes until it is started once more.
        engine.kill();
    }
    wait_for("nothing to be left of pods that are gone", Duration::from_secs(240), || {
        let (uids, addresses) = all_pods(cluster);
        let mut found = left_over(cluster, &uids, &addresses, volumes_before);
        if engine.is_some() {
            found.extend(strays());
        }
        if found.is_empty() { Ok(()) } else { Err(format!("{}: {:?}", found.len(), &found[..found.len().min(10)])) }
    });
}

#[balsa_tests::mark(alone)]
#[test]
fn agents_and_the_engine_die_for_minutes_and_nothing_is_lost_or_left() {
    let (cluster, engine, mut chance) = (Cluster::under_test(), Engine::ours(), Chance::new());
    let namespace = cluster.namespace("chaos-many");
    let ns = namespace.name.as_str();
    // Another cluster's.
    let volumes_before = volumes();
    let pods = number("BALSA_CHAOS_PODS", 40);
    let (steady, changing) = (pods - pods / 2, pods / 2);
    create(&cluster, ns, steady, changing);
    let limit = Duration::from_secs(60 + pods);
    let before = wait_for("all pods to run", limit, || {
        let running = running_pods(&cluster, ns, "")?;
        if running.len() as u64 == pods { running_pods(&cluster, ns, "app=steady") } else { Err(format!("{} run", running.len())) }
    });
    check_places(&cluster, ns);
    let (agents, engines, changes) = havoc(&cluster, ns, changing, engine.as_ref(), &mut chance);
    eprintln!("killed: agents {agents} times, the engine {engines} times; {changes} times another number of replicas");
    if engine.is_none() {
        balsa_skip::skip("only agents were killed: the tests kill no engine that they did not start");
    }
    scale(&cluster, ns, changing);
    cluster.kubectl_ok(&["rollout", "status", "deployment/changing", "-n", ns, &format!("--timeout={}s", 120 + pods)]);
    assert_eq!(running_pods(&cluster, ns, "app=steady").expect("the steady pods run"), before, "the same containers as before, none restarted");
    let deadline = Instant::now() + limit;
    wait_for("the engine to have what the API server says", limit, || {
        let list = cluster.get(&["pods", "-n", ns])?;
        let wanted: BTreeMap<String, (usize, usize)> = list["items"].as_array().into_iter().flatten()
            .filter_map(|pod| Some((pod["metadata"]["uid"].as_str()?.to_owned(), (1, 1))))
            .collect();
        let found = of_the_engine(&cluster, ns);
        let wrong: Vec<_> = found.iter().filter(|(uid, counts)| wanted.get(*uid) != Some(counts)).collect();
        if wanted.len() as u64 == pods && found == wanted {
            return Ok(());
        }
        let told = match Instant::now() > deadline {
            true => wrong.iter().take(3).map(|(uid, _)| story(&cluster, engine.as_ref(), uid)).collect(),
            false => String::new(),
        };
        Err(format!("{} pods, {} in the engine, wrong: {wrong:?}\n{told}", wanted.len(), found.len()))
    });
    nothing_left_over(&cluster, engine.as_ref(), &volumes_before);
    cluster.kubectl_ok(&["delete", "deployment,pods", "--all", "-n", ns, &format!("--timeout={}s", 120 + pods)]);
    wait_until("no container of them", Duration::from_secs(60), || of_the_engine(&cluster, ns), |found| found.is_empty());
    nothing_left_over(&cluster, engine.as_ref(), &volumes_before);
}
