//! Faults with which seeds have found bugs, where the timing does not matter.

use crate::folder::Folder;

fn passes(experiment: &str) {
    let folder = Folder::new();
    folder.write("faults.yaml", experiment);
    folder.json("sim run faults.yaml --size small --seed 1 --no-shrink", 0);
}

#[test]
fn a_client_reconnects_after_its_server_loses_power_in_the_tls_handshake() {
    passes(
        "{for: 20s, promises: [convergence], faults: [{fault: pause, target: store1, for: 20s}, {at: 19s, fault: power-loss, target: store1}]}",
    );
}

#[test]
fn a_step_of_the_controllers_clock_loses_no_node() {
    passes(
        "{for: 70s, faults: [{at: 40s, fault: clock-skew, target: 'controllers:leader', by: 5m, for: 20s}, \
        {at: 45s, fault: clock-skew, target: 'controllers:leader', by: 5m, for: 20s}]}",
    );
}

#[test]
fn a_clock_that_is_behind_may_take_ready_pods_for_unavailable() {
    let result = Folder::new().json("sim --seed 50373 --size small --no-shrink", 0);
    // If a change of the schedule leaves this seed without such a rollout, the check excuses nothing.
    let judged = result["judged"]["a rollout keeps to its strategy"].as_f64();
    assert!(judged.is_some_and(|share| share < 1.0), "{result}");
}

#[test]
fn a_grace_period_that_the_checks_do_not_know_is_left_out() {
    let folder = Folder::new();
    folder.write("cluster.yaml", "{version: 1, set: {controllers: {node-monitor-grace-period: 5m}}}");
    folder.write("faults.yaml", "{for: 190s, promises: [convergence], faults: [{fault: node-lost, target: node1, for: 190s}]}");
    let said = folder.balsa("sim run faults.yaml --config cluster.yaml --size small --seed 1 --no-shrink");
    assert!(said.success && said.err.contains("applies only with -f"), "{}{}", said.out, said.err);
}
