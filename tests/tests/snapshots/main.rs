//! `balsa snapshot` and `up --from`, as users type them. Each test starts its own clusters.
//!
//! An engine elsewhere, a user without root and Compose are in the suite `elsewhere`; databases and Argo CD in `software`.

mod clones;
mod files;
mod full_disk;
mod kills;
mod recipe;
mod restore;
mod round_trip;

use balsa_tests::laptop::{Laptop, SMALL};

/// The smallest cluster, with the mark `saved`.
fn marked_cluster(name: &str) -> Laptop {
    let laptop = Laptop::new(&format!("balsa-test-snap-{name}"));
    start_marked(&laptop, &[]);
    laptop
}

fn start_marked(laptop: &Laptop, flags: &[&str]) {
    laptop.ok("up", &[&SMALL, flags].concat());
    laptop.install_mark("node1");
    laptop.set_mark("saved");
}

/// What a JSONPath selects in these objects.
fn field(laptop: &Laptop, objects: &str, path: &str) -> String {
    laptop.until(&["get", objects, "-o", &format!("jsonpath={{{path}}}")], "")
}

/// What a JSONPath selects in the cluster's part of the user's kubeconfig.
fn in_kubeconfig(laptop: &Laptop, path: &str) -> String {
    laptop.until(&["config", "view", "--minify", "--flatten", "-o", &format!("jsonpath={{{path}}}")], "")
}

fn authority(laptop: &Laptop) -> String {
    in_kubeconfig(laptop, "..certificate-authority-data")
}

/// The ids of the running containers of the test's pods, without their pause containers.
fn pod_containers(laptop: &Laptop) -> String {
    let cluster = format!("label=balsa.cluster={}", laptop.name);
    balsa_tests::docker(&["ps", "--quiet", "--filter", &cluster, "--filter", "label=balsa.container=c"]).out
}

/// Skips the calling test if its user is not root.
fn is_root() -> bool {
    let is_root = nix::unistd::geteuid().is_root();
    if !is_root {
        balsa_skip::skip("needs root");
    }
    is_root
}
