//! Nodes with files of their own: host paths, mounts, the kubelet's folders, logs, and a pod network that is installed later.

use std::fs;
use std::time::Duration;

use balsa_tests::{docker, run, wait_for};
use serde_json::{Value, json};

use crate::harness::Shaped;

const LIMIT: Duration = Duration::from_secs(90);

/// A pod that runs a script and stays. Each volume is mounted at `/NAME`, with the further fields that are given.
fn pod(name: &str, node: &str, script: &str, volumes: &[(Value, Value)]) -> Value {
    let mount = |(volume, more): &(Value, Value)| {
        let mut mount = more.clone();
        mount["name"] = volume["name"].clone();
        mount["mountPath"] = format!("/{}", volume["name"].as_str().expect("a name")).into();
        mount
    };
    let container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", format!("{script} && exec sleep 3600")],
        "volumeMounts": Vec::from_iter(volumes.iter().map(mount))});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}}, "spec": {
        "nodeSelector": {"kubernetes.io/hostname": node}, "tolerations": [{"operator": "Exists"}], "terminationGracePeriodSeconds": 1,
        "containers": [container], "volumes": Vec::from_iter(volumes.iter().map(|(volume, _)| volume))}})
}

fn host(name: &str, path: &str, mount: Value) -> (Value, Value) {
    (json!({"name": name, "hostPath": {"path": path}}), mount)
}

fn claim(cluster: &Shaped, name: &str, class: Option<&str>) -> (Value, Value) {
    cluster.laptop.apply(&json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
        "spec": {"storageClassName": class, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}}));
    (json!({"name": name, "persistentVolumeClaim": {"claimName": name}}), json!({}))
}

/// Waits until a script in a pod prints these words.
fn shows(cluster: &Shaped, pod: &str, script: &str, words: &str) {
    wait_for(&format!("{pod}: `{script}` to print {words:?}"), LIMIT, || {
        let said = cluster.kubectl(&["exec", pod, "--", "sh", "-c", script]);
        if said.out.split_whitespace().eq(words.split_whitespace()) {
            return Ok(());
        }
        Err(said.out + &said.err + &cluster.kubectl(&["get", "events", "--field-selector=type=Warning"]).out)
    });
}

fn mounts_of(cluster: &Shaped) -> Vec<String> {
    let table = fs::read_to_string("/proc/self/mountinfo").expect("the mounts");
    table.lines().filter(|line| line.contains(&cluster.name)).map(str::to_owned).collect()
}

#[test]
fn host_paths_are_private_and_a_users_folder_outlives_restore_and_wipe() {
    let cluster = Shaped::new("files-paths", 7100);
    let source = cluster.laptop.project().join("my src");
    fs::create_dir(&source).expect("a folder");
    fs::write(source.join("note"), "mine\n").expect("a file");
    let mounts = "[{host-path: my src, node-path: /mnt/src}, {host-path: my src/note, node-path: /etc/note, read-only: true}]";
    cluster.up(&format!("version: 1\nnodes: 2\nnode-shapes: {{node1: {{mounts: {mounts}}}}}"), &[]);
    let data = cluster.laptop.project().join("agent-data");
    let path = data.to_str().expect("a path");
    for node in ["node1", "node2"] {
        cluster.laptop.apply(&pod(node, node, "true", &[host("data", path, json!({})), host("host", "/", json!({}))]));
        shows(&cluster, node, "mkdir /data/lock && chroot /host cat /etc/hostname", node);
    }
    shows(&cluster, "node1", "echo x >/host/etc/note; cat /host/etc/note /host/mnt/src/note", "mine mine");
    shows(&cluster, "node2", "ls /host/mnt; stat -c %a /host/tmp; ls /host/proc/stat", "1777 /host/proc/stat");
    shows(&cluster, "node1", &format!("ln -s {path} /host/srv/out && echo linked"), "linked");

    // As a storage driver may: it mounts the user's folder into the node's, and that reaches the machine.
    let both_ways = || json!({"mountPropagation": "Bidirectional"});
    let volumes =
        [host("out", "/srv/out", both_ways()), host("host", "/", both_ways()), host("src", "/mnt", json!({"subPath": "src"}))];
    let mut driver = pod("driver", "node1", "mkdir -p /out/bound && mount --bind /src /out/bound", &volumes);
    driver["spec"]["containers"][0]["securityContext"] = json!({"privileged": true});
    cluster.laptop.apply(&driver);
    shows(&cluster, "driver", "ls /out; cat /out/bound/note /host/mnt/src/note", "bound lock mine mine");
    let mounted = mounts_of(&cluster);
    assert!(mounted.iter().any(|line| line.contains("/bound ")), "{mounted:?}");
    assert!(!mounted.iter().any(|line| line.contains("/host/mnt") || line.contains("/host/dev")), "{mounted:?}");

    let snapshot = |words: &[&str]| run(cluster.laptop.program(&["snapshot"]).args(words));
    snapshot(&["delete", "files-paths"]);
    let saved = snapshot(&["save", "files-paths", "--cluster", &cluster.name]);
    assert!(saved.success && saved.err.contains("my src") && !saved.err.contains("agent-data"), "{}", saved.err);
    shows(&cluster, "node1", "rmdir /data/lock && echo later | tee /host/mnt/src/note", "later");
    let restored = snapshot(&["restore", "files-paths", "--cluster", &cluster.name]);
    snapshot(&["delete", "files-paths"]);
    assert!(restored.success, "{}", restored.err);
    // The snapshot has the mount point, and none of the files that were mounted there.
    let beneath = "mkdir -p /plain && mount --bind /out /plain && ls /plain/bound; ls /out; cat /out/bound/note";
    shows(&cluster, "driver", beneath, "bound lock later");

    cluster.laptop.ok("down", &["--wipe", "--grace=0"]);
    assert_eq!(fs::read_to_string(source.join("note")).expect("the user's file"), "later\n");
    assert!(!data.exists());
    assert_eq!(mounts_of(&cluster), [""; 0]);
}

#[test]
fn agents_find_the_volumes_and_logs_of_pods() {
    let cluster = Shaped::start("files-agents", 7110, "version: 1\nnodes: 1\nprivate-files: true");
    let pods = host("pods", "/var/lib/kubelet/pods", json!({"mountPropagation": "HostToContainer"}));
    let mut agent = pod("agent", "node1", "true", &[host("log", "/var/log", json!({"readOnly": true})), pods]);
    agent["spec"]["containers"][0]["volumeMounts"][0]["mountPath"] = "/var/log".into();
    cluster.laptop.apply(&agent);
    shows(&cluster, "agent", "ls /pods | wc -l", "1");
    let anywhere = json!({"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]});
    cluster.laptop.apply(&json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"}, "spec": {
        "storageClassName": "manual", "capacity": {"storage": "1Mi"}, "accessModes": ["ReadWriteOnce"],
        "local": {"path": "/var/log/containers"}, "nodeAffinity": {"required": anywhere}}}));
    let cache = (json!({"name": "cache", "emptyDir": {}}), json!({}));
    let volumes = [cache, claim(&cluster, "data", None), claim(&cluster, "disk", Some("manual"))];
    let script =
        "for v in cache data disk; do echo $v >>/$v/f; done; while [ ! -e /cache/stop ]; do echo $((n+=1)); usleep 20000; done";
    let app = pod("app", "node1", script, &volumes);
    cluster.laptop.apply(&app);
    let files =
        "cd /pods; cat */volumes/kubernetes.io~empty-dir/cache/f */volumes/*~csi/pvc-*/mount/f */volumes/*~local-volume/disk/f";
    shows(&cluster, "agent", files, "cache data disk");
    assert_eq!(cluster.get(&["pvc", "data"]).expect("the claim")["spec"]["storageClassName"], "standard");

    let log = "/var/log/containers/app_default_c-*.log";
    shows(&cluster, "agent", &format!("head -1 {log} | cut -d' ' -f2-"), "stdout F 1");
    assert!(docker(&["restart", "--time=0", &cluster.container("node1")]).success);
    shows(&cluster, "app", "touch /cache/stop; cat /proc/1/comm", "sleep");
    shows(&cluster, "agent", &format!("cut -d' ' -f4 {log}"), &cluster.kubectl_ok(&["logs", "app"]));
    assert!(cluster.kubectl_ok(&["get", "--raw", "/api/v1/nodes/node1/proxy/logs/pods/"]).contains("default_app_"));

    cluster.kubectl_ok(&["delete", "pod", "app", "--timeout=90s"]);
    shows(&cluster, "agent", "ls /pods | wc -l", "1");
    cluster.laptop.apply(&app);
    shows(&cluster, "agent", files, "cache data data disk disk");
    cluster.laptop.ok("down", &["--grace=0"]);
    assert_eq!(mounts_of(&cluster), [""; 0]);
}

#[test]
fn a_node_waits_for_the_pod_network_that_a_pod_installs() {
    let config = "version: 1\nnodes: 1\nno-pod-network: true";
    let cluster = Shaped::start("files-cni", 7120, config);
    cluster.laptop.apply(&pod("web", "node1", "echo hello >/www/index.html && httpd -h /www", &[]));
    cluster.laptop.until(&["get", "events"], "NetworkNotReady");
    cluster.laptop.until(&["describe", "node", "node1"], "cni config uninitialized");
    assert!(cluster.kubectl_ok(&["get", "nodes"]).contains("NotReady"));

    let list = json!({"cniVersion": "0.4.0", "name": "late", "type": "late", "capabilities": {"ipRanges": true},
        "ipam": {"type": "host-local", "routes": [{"dst": "0.0.0.0/0"}]}});
    let plugin = "#!/bin/sh\necho $CNI_COMMAND >>/var/run/late/calls\nPATH=$CNI_PATH exec ptp";
    let script = format!("echo '{plugin}' >/plugins/late && chmod +x /plugins/late && echo '{list}' >/conf/10-late.conf");
    let volumes = [("plugins", "/opt/cni/bin"), ("conf", "/etc/cni/net.d"), ("late", "/run/late")];
    let mut installer = pod("installer", "node1", &script, &volumes.map(|(name, path)| host(name, path, json!({}))));
    installer["spec"]["hostNetwork"] = true.into();
    cluster.laptop.apply(&installer);
    shows(&cluster, "installer", "cat /late/calls", "ADD");
    cluster.kubectl_ok(&["wait", "--for=condition=Ready", "node/node1", "--timeout=90s"]);

    cluster.kubectl_ok(&["expose", "pod", "web", "--port=80"]);
    let call = "timeout 3 wget -qO- web.default.svc.cluster.local || echo unreachable";
    shows(&cluster, "web", call, "hello");
    cluster.up(config, &["--set=nodeagent.no-service-proxy=true"]);
    shows(&cluster, "web", &format!("nslookup web.default.svc.cluster.local >/dev/null && ({call})"), "unreachable");
}
