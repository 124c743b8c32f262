//! Both ways to the files of the engine's machine: through /proc, and through a mount of `/` where the engine forbids that.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use crate::bed::Bed;
use crate::compose::COMPOSE;

/// An OCI runtime that withholds the capability by which a container reads `/proc/PID/root` of the engine's processes.
const RUNTIME: &str = r#"#!/bin/sh
[ ! -f config.json ] || sed -i 's/"CAP_SYS_PTRACE"/"CAP_CHOWN"/g' config.json
exec runc "$@"
"#;

/// The containers that mount `/` or something below `/sys`, sorted.
fn mounting(bed: &Bed) -> String {
    let format = r#"{{range .Mounts}}{{.Source}} {{$.Name}}{{"\n"}}{{end}}"#;
    bed.type_in(&format!(
        "docker ps -aq | xargs docker inspect -f '{format}' 2>/dev/null | awk '/^\\/( |sys)/ {{print $2}}' | sort | xargs"
    ))
}

/// A pod reads a part of a folder of the machine, and the agent its metrics and the machine's logs.
fn use_the_machine(bed: &Bed, kubectl: &str) {
    let folder = bed.folder.join("shared/files");
    fs::create_dir_all(folder.join("part")).and_then(|()| fs::write(folder.join("part/note"), "of the machine")).unwrap();
    let container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", "cat /part/note; echo; exec sleep 999"],
        "volumeMounts": [{"name": "v", "mountPath": "/part", "subPath": "part"}], "resources": {"limits": {"memory": "64Mi"}}});
    let volume = json!({"name": "v", "hostPath": {"path": folder, "type": "Directory"}});
    let spec = json!({"nodeName": "node1", "terminationGracePeriodSeconds": 0, "containers": [container], "volumes": [volume]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "reader"}, "spec": spec});
    bed.type_in(&format!("echo '{pod}' | {kubectl} create -f -"));
    bed.until(&format!("{kubectl} logs reader"), "of the machine");
    bed.until(&format!("{kubectl} get --raw /api/v1/nodes/node1/proxy/metrics/resource"), r#"pod="reader""#);
    let logs = bed.type_in(&format!("{kubectl} get --raw /api/v1/nodes/node1/proxy/logs/"));
    assert_eq!(logs.matches("<a href").count(), fs::read_dir("/var/log").unwrap().count(), "{logs}");
    bed.type_in(&format!("{kubectl} delete pod reader"));
    bed.until(r#"echo "left: $(docker ps -aq -f name=_reader_default_).""#, "left: .");
}

/// For a cluster on an ordinary engine.
pub fn check_absent(bed: &Bed, kubectl: &str) {
    assert_eq!(mounting(bed), "\n");
    use_the_machine(bed, kubectl);
}

#[test]
fn an_engine_that_forbids_the_way_through_proc_gets_the_mount() {
    let runtime = Bed::folder_of("mount").join("shared/runtime");
    let added = format!("--add-runtime=strict={}", runtime.display());
    // The bed has a /run of its own. Without the capability, an unusual socket could not be found.
    let Some(mut bed) = Bed::start("mount", &[&added, "--default-runtime=strict", "--host=unix:///run/docker.sock"]) else {
        return;
    };
    fs::write(&runtime, RUNTIME).and_then(|()| fs::set_permissions(&runtime, fs::Permissions::from_mode(0o755))).unwrap();
    bed.has_user_on_machine = true;

    bed.type_in("balsa up --stores 1 --apiservers 1 --nodes 1");
    assert_eq!(mounting(&bed), "/balsa-door /balsa-node1 /balsa-page\n");
    use_the_machine(&bed, "kubectl");
    bed.type_in("balsa fault pause store1 --for 1s");

    // Like a worker, this now has only containers that mount `/`.
    bed.type_in("docker rm -f balsa-{store1,apiserver1,observer} balsa-{scheduler,controllers}{1,2}");
    let count_mounts = || bed.type_in("docker exec balsa-node1 cat /proc/self/mounts").lines().count();
    let before = count_mounts();
    bed.until("rm -r ~/.local/share/balsa && balsa kubeconfig", "client-key-data");
    // Those of the removed containers may still be going.
    assert!(count_mounts() <= before);
    bed.type_in("balsa down --wipe --grace 0");
    bed.check_clean();

    if std::env::var_os("BALSA_TEST_COMPOSE").is_none() {
        return balsa_skip::skip("Compose is not installed");
    }
    bed.until(&format!("! {COMPOSE} up --wait && {COMPOSE} logs certificates"), "set BALSA_HOST_ROOT=/");
    bed.type_in(&format!("BALSA_HOST_ROOT=/ {COMPOSE} up --wait"));
    assert!(mounting(&bed).contains("/balsa-pods-standby"));
    use_the_machine(&bed, "kubectl --kubeconfig $CLONE/.balsa/kubeconfig");
}
