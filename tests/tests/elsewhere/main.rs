//! Clusters on an engine that shares no files, processes, network or cgroups with the command, which is not root.

mod application;
mod bed;
mod compose;
mod consent;
mod machines;
mod page;
mod remote;
mod root_mount;
mod snapshots;
mod upgrade;

use std::fs;
use std::time::Duration;

use application::Application;
use balsa_tests::page::Page;
use balsa_tests::{Background, http, tour, wait_for};
use bed::Bed;

#[test]
fn the_socket_and_the_published_ports_are_enough() {
    let Some(bed) = Bed::start("native", &["--mtu=1400"]) else { return };
    let _ports = bed.relay_ports();
    let printed = bed.type_in("balsa up --port 9000:web:80");
    assert!(printed.contains("ingresses: http://localhost:8080 and https://localhost:8443"), "{printed}");
    let application = Application { bed: &bed, balsa: "balsa", kubectl: "kubectl" };
    application.check_access(6443);
    application.install();
    bed.type_in("cp -r $CLONE/deploy .");
    tour::follow(|line| bed.shell(line));
    let address = application.check();
    http::until("127.0.0.1:9000", "any", application::PAGE);

    root_mount::check_absent(&bed, "kubectl");

    // Another port replaces the door alone.
    let pods = || bed.type_in("docker ps -q -f label=balsa.pod.namespace=default");
    let before = pods();
    assert!(bed.type_in("balsa up --port 9001:web:80").contains("(1 created)"));
    http::until("127.0.0.1:9001", "any", application::PAGE);
    assert_eq!(pods(), before);

    page::check(&Page::find(&printed), &bed.home().join(".kube/config"));
    application.pass_chaos();
    find_planted_leftover(&bed);

    // The user's copy is not the state.
    bed.type_in("balsa down --grace 0 && rm -r ~/.local/share/balsa && balsa list | grep '^balsa  *stopped' && balsa up");
    assert_eq!(application.check(), address);
    bed.type_in("balsa down --wipe --grace 0");
    bed.check_clean();
    assert!(!bed.type_in("cat ~/.kube/config").contains("balsa"));
}

/// Gives each pod of a run one more cgroup on the engine's machine, which nothing removes.
fn find_planted_leftover(bed: &Bed) {
    let experiment = "for: 5s\nthresholds: {converge: 45s}\nfaults: [{at: 1s, fault: clock-skew, target: store1, for: 1s}]\n";
    fs::write(bed.home().join("short.yaml"), experiment).unwrap();
    let mut run = Background::start(&mut bed.shell("balsa chaos run short.yaml >verdict 2>&1"));
    let status = wait_for("the end of the run", Duration::from_secs(240), || {
        for uid in bed.try_type("kubectl get pods -A -o 'jsonpath={.items[*].metadata.uid}'").out.split_whitespace() {
            bed.cgroups().iter().for_each(|root| drop(fs::create_dir(root.join("balsa").join(format!("planted-{uid}")))));
        }
        std::thread::sleep(Duration::from_millis(400));
        run.0.try_wait().unwrap().ok_or_else(String::new)
    });
    let verdict = bed.type_in("cat verdict");
    assert!(status.code() == Some(1) && verdict.contains("/balsa/balsa/planted-"), "{verdict}");
}
