//! A cluster that the previous release runs.

use balsa_tests::laptop::SMALL;
use balsa_tests::other_user::open_paths;
use balsa_tests::run;

use crate::as_root;
use crate::files::{assert_closed, plant, pod_has_its_files, state_of};

#[test]
fn an_upgrade_closes_a_released_cluster_and_keeps_its_pods() {
    let Some(laptop) = as_root("access-upgrade") else { return };
    let Some(released) = std::env::var_os("BALSA_TEST_OLD_PROGRAM") else {
        return balsa_skip::skip("needs the previous release");
    };
    let state = state_of(&laptop);
    run(laptop.start(released).args(["up", "--cluster", &laptop.name]).args(SMALL).arg("--state").arg(&state)).expect_success();
    plant(&laptop);
    assert!(open_paths(&state).iter().any(|path| path.ends_with("/password")), "the release was closed already");
    let container = || laptop.until(&["get", "pods", "-o", "jsonpath={..containerStatuses[0].containerID}"], "://");
    let before = container();

    laptop.ok("up", &[]);
    pod_has_its_files(&laptop);
    assert_eq!(container(), before);
    assert_closed(&[state]);
    laptop.until(&["delete", "pods", "--all"], "");
    assert_eq!(pod_has_its_files(&laptop), "tmpfs");
}
