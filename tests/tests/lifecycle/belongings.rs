//! Balsa touches only what it made.

use std::fs;

use balsa_tests::laptop::{Laptop, SMALL};
use balsa_tests::{docker, run};

#[test]
fn a_folder_with_the_users_files_is_refused() {
    let laptop = Laptop::new("balsa-test-folder");
    let before = laptop.belongings();
    laptop.refused("down", &["--wipe", "--state", "."], "holds no cluster");
    laptop.refused("up", &["--state", "."], "is not empty");
    assert!(run(&mut laptop.program(&["dev", "--state", "."])).err.contains("is not empty"));
    assert_eq!(laptop.belongings(), before);
}

#[test]
fn a_project_with_the_clusters_name_and_the_kubeconfig_stay() {
    // A name that YAML reads as a number.
    let laptop = Laptop::new("20261");
    let before = laptop.belongings();
    laptop.ok("up", &SMALL);
    assert_eq!(laptop.belongings(), before);
    laptop.until(&["get", "nodes"], "node1");
    laptop.ok("down", &[]);

    laptop.start_database();
    let before = laptop.belongings();
    docker(&["network", "create", "-o", "com.docker.network.driver.mtu=1400", "20261_cluster"]);
    laptop.ok("up", &[]);
    assert_eq!(laptop.belongings(), before);
    laptop.ok("down", &["--wipe"]);
    assert_eq!(laptop.belongings(), before);
    assert!(docker(&["network", "rm", "20261_cluster"]).success, "the user's network is gone");
    let config = fs::read_to_string(laptop.home.join("config")).unwrap();
    assert!(config.contains("current-context: work") && !config.contains("20261"), "{config}");

    for name in ["20261-store1", "20261-state"] {
        assert!(docker(&["create", "--pull=never", "--name", name, "balsa/busybox:1"]).success);
        let said = run(&mut laptop.command("up", &SMALL));
        assert!(docker(&["rm", name]).success && said.err.contains("is not this cluster's"), "{}", said.err);
    }
    assert!(!laptop.state().exists());
}
