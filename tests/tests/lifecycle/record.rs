//! A cluster remembers what it is, and is found by its name.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use balsa_tests::laptop::{Laptop, SMALL, files};
use balsa_tests::{docker, repository, run, wait_for};
use serde_json::json;

#[balsa_tests::mark(core)]
#[test]
fn plain_up_brings_back_the_cluster_that_was_there() {
    let laptop = Laptop::new("balsa-test-shape");
    let elsewhere = laptop.home.join("elsewhere");
    // No default port: other tests could take it while the record is damaged.
    let ports = ["--api-port=5443", "--store-port=5379", "--http-port=5080", "--https-port=5081", "--page-port=5082"];
    laptop.ok("up", &[&SMALL[..], &["--state", "../elsewhere"], &ports].concat());
    laptop.until(&["create", "configmap", "precious"], "created");
    laptop.has_stores(1);
    assert!(laptop.ok("down", &[]).contains("`balsa up --cluster balsa-test-shape` restarts it"));
    laptop.refused("status", &[], "not running");
    let listed = run(&mut laptop.program(&["list"])).out;
    let row = listed.lines().find(|line| line.starts_with("balsa-test-shape ")).unwrap_or(&listed);
    assert_eq!(
        row.split_whitespace().skip(1).collect::<Vec<_>>(),
        ["stopped", "1", "1", "1", "5443", elsewhere.to_str().unwrap()]
    );

    let record = elsewhere.join("cluster.yaml");
    let (text, before) = (fs::read_to_string(&record).unwrap(), files(&elsewhere));
    for (damaged, cause) in
        [(&text[..text.len() / 2], "cluster.yaml"), (&text.replace("version: 1", "version: 2"), "later Balsa")]
    {
        fs::write(&record, damaged).unwrap();
        laptop.refused("up", &[], cause);
        laptop.refused("down", &["--wipe"], cause);
    }
    fs::write(&record, &text).unwrap();
    laptop.refused("up", &["--dual-stack"], "created without --dual-stack");
    assert!(files(&elsewhere) == before, "a refusal has changed the folder");

    let both = [(); 2].map(|()| laptop.command("up", &[]).stderr(Stdio::piped()).spawn().unwrap());
    for output in both.map(|up| up.wait_with_output().unwrap()) {
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    laptop.has_stores(1);
    laptop.until(&["get", "configmap", "precious"], "precious");

    // As version 0.1 left a running cluster.
    fs::remove_file(&record).unwrap();
    assert!(!laptop.ok("up", &[]).contains("created"));
    assert_eq!(fs::read_to_string(&record).unwrap(), text);
    laptop.ok("down", &["--wipe"]);
    assert!(!elsewhere.exists());
}

#[test]
fn a_second_up_does_not_read_the_program_to_recognise_its_images() {
    let laptop = Laptop::new("balsa-test-images");
    laptop.ok("up", &SMALL);
    let up = laptop.command("up", &[]);
    // The kernel adds what a child has read to the count of the shell that has waited for it.
    let mut shell = laptop.start("sh");
    shell.args(["-c", r#""$@" >&2 && cat /proc/$$/io"#, "sh"]).arg(up.get_program()).args(up.get_args());
    let said = run(&mut shell).expect_success();
    let read = said.out.lines().find_map(|line| line.strip_prefix("rchar: ")).expect("the count of bytes read");
    let read: u64 = read.parse().unwrap();
    let size = fs::metadata(up.get_program()).unwrap().len();
    assert!(read < size, "up has read {read} bytes, and the program has {size}");
}

#[test]
fn wiping_one_name_leaves_another_clusters_data() {
    let laptop = Laptop::new("balsa-test-wipe");
    fs::write(laptop.home.join("small.yaml"), "\u{feff}version: 1\r\nstores: 1\r\napiservers: 1\r\nnodes: 1\r\n").unwrap();
    // A checkout, in which every name once meant the same folder.
    let checkout = laptop.home.join("checkout");
    let marker = checkout.join(balsa_host::CHECKOUT_MARKER);
    fs::create_dir_all(marker.parent().unwrap()).unwrap();
    fs::write(marker, "").unwrap();
    fs::create_dir(laptop.home.join("elsewhere")).unwrap();
    std::os::unix::fs::symlink("../elsewhere", checkout.join(".balsa")).unwrap();
    assert!(run(laptop.command("up", &SMALL).current_dir(&checkout)).success);
    let is_whole = || laptop.in_volume("test -e data/store1/MEMBER") && checkout.join(".balsa/pki/ca.crt").exists();
    let wipe =
        |more: &[&str]| run(laptop.program(&["down", "--wipe", "--cluster", "never-existed"]).args(more).current_dir(&checkout));
    let said = wipe(&[]);
    assert!(is_whole() && said.err.contains("there is no cluster \"never-existed\""), "{}", said.err);
    let said = wipe(&["--state", ".balsa"]);
    assert!(is_whole() && !said.success && said.err.contains("holds the cluster \"balsa-test-wipe\""), "{}", said.err);

    // A second cluster finds ports of its own.
    let second = Laptop::new("balsa-test-second");
    second.ok("up", &["--config", laptop.home.join("small.yaml").to_str().unwrap()]);
    second.has_stores(1);
    laptop.has_stores(1);
    docker(&["stop", "balsa-test-second-apiserver1"]);
    second.refused("status", &[], "not healthy: apiserver1 is not ready");
}

#[test]
fn a_split_cluster_is_recognised_and_a_side_is_chosen() {
    let laptop = Laptop::new("balsa-test-split");
    fs::create_dir_all(laptop.state()).unwrap();
    // store1 of a cluster of one, beside two stores of a cluster of three.
    for (version, stores) in [("40bd97f", &["data/store1"][..]), ("561612f", &["data/store2", "data/store3"])] {
        let archive = repository().join("tests/released").join(version).join("state.tar.gz");
        assert!(run(Command::new("tar").arg("-xzf").arg(archive).args(stores).current_dir(laptop.state())).success);
    }
    let before = files(&laptop.state());
    laptop.refused("up", &[], "separate Raft groups (store1) and (store2, store3)");
    assert!(files(&laptop.state()) == before, "a refusal has changed the folder");
    laptop.ok("up", &["--keep-side", "store2", "--apiservers", "1"]);
    laptop.has_stores(3);
    laptop.until(&["get", "pod", "reader"], "reader");
    assert!(laptop.state().join("data/store1.removed-1/MEMBER").exists());
}

#[test]
fn pods_get_their_stop_signal_and_do_not_run_twice() {
    let laptop = Laptop::new("balsa-test-stop");
    laptop.ok("up", &SMALL);
    let script =
        "echo started >>/out/log; trap 'sleep 1; echo saved >>/out/log; exit 3' TERM; echo ready; while :; do sleep 0.2; done";
    let start = |script: &str| {
        laptop.apply(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "once"}, "spec": {"restartPolicy": "Never",
        "volumes": [{"name": "out", "hostPath": {"path": laptop.home}}],
        "containers": [{"name": "c", "image": "balsa/busybox:1", "command": ["sh", "-c", script],
            "volumeMounts": [{"name": "out", "mountPath": "/out"}]}]}}));
        laptop.until(&["logs", "once"], "ready");
    };
    start(script);
    laptop.ok("down", &[]);
    assert_eq!(fs::read_to_string(laptop.home.join("log")).unwrap(), "started\nsaved\n");
    laptop.ok("up", &SMALL);
    laptop.until(&["get", "pod", "once", "-o", "jsonpath={.status.phase}"], "Failed");
    assert_eq!(fs::read_to_string(laptop.home.join("log")).unwrap(), "started\nsaved\n");

    laptop.kubectl(&["run", "stubborn", "--image=balsa/busybox:1", "--", "sh", "-c", "echo ready; sleep 1000"]).expect_success();
    laptop.until(&["logs", "stubborn"], "ready");
    assert!(laptop.ok("down", &["--wipe"]).contains("they get up to 2 s"));
    laptop.ok("up", &SMALL);
    start(&script.replace("sleep 1", "sleep 4"));
    laptop.ok("down", &["--wipe"]);
    assert_eq!(fs::read_to_string(laptop.home.join("log")).unwrap(), "started\nsaved\n".repeat(2), "it has the user's files");
}

#[test]
fn a_service_raises_its_limit_of_open_files_and_has_strict_certificates() {
    let laptop = Laptop::new("balsa-test-dev");
    let (state, program) = (laptop.home.join("dev"), std::env::var_os("BALSA_TEST_PROGRAM").unwrap());
    let script = r#"ulimit -Sn 256; exec "$0" dev --port 0 --state "$1""#;
    let mut dev = Command::new("sh").args(["-c", script]).arg(program).arg(&state).stderr(Stdio::null()).spawn().unwrap();
    wait_for("the kubeconfig", Duration::from_secs(60), || {
        fs::metadata(state.join("kubeconfig")).map_err(|error| error.to_string())
    });
    let limits = fs::read_to_string(format!("/proc/{}/limits", dev.id())).unwrap();
    dev.kill().and_then(|()| dev.wait()).unwrap();
    let files: Vec<&str> = limits.lines().find(|line| line.starts_with("Max open files")).unwrap().split_whitespace().collect();
    let verify = ["verify", "-x509_strict", "-CAfile", "ca.crt", "admin.crt", "apiserver1/tls.crt"];
    let said = run(Command::new("openssl").args(verify).current_dir(state.join("pki")));
    assert!(said.success && files[3] == files[4], "{files:?} {}{}", said.out, said.err);
}
