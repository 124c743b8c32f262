//! The leading store is killed under a writing client.

use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use balsa_tests::{Cluster, Stop, wait_for, wait_success};

use super::{create_pods, kill, leading_store, running_pods};

#[balsa_tests::mark(quick)]
#[test]
fn a_killed_leader_of_the_store_loses_no_acknowledged_pod() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("chaos-leader");
    let stop = AtomicBool::new(false);
    let acknowledged = Mutex::new(Vec::new());
    let count = || acknowledged.lock().expect("no poison").len();
    let await_two_more = |what: &str| {
        let before = count();
        wait_for(what, Duration::from_secs(90), || if count() >= before + 2 { Ok(()) } else { Err(format!("{} pods", count())) });
    };
    std::thread::scope(|scope| {
        let _stop = Stop(&stop);
        scope.spawn(|| create_pods(&cluster, &namespace.name, &stop, &acknowledged));
        await_two_more("writes before the kill");
        kill(&cluster, &leading_store(&cluster));
        await_two_more("writes after the kill");
    });
    let acknowledged = acknowledged.into_inner().expect("no poison");
    wait_for("every acknowledged pod to run", Duration::from_secs(90), || {
        let running = running_pods(&cluster, &namespace.name, "")?;
        acknowledged.iter().find(|name| !running.contains_key(*name)).map_or(Ok(()), |name| Err(format!("{name} is missing")))
    });
    wait_success("a sound cluster", Duration::from_secs(90), || cluster.balsa("status", &[]));
}
