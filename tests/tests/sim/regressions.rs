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
