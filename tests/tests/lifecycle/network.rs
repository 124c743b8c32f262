//! `up` with the user's own CNI configuration and plugin, or on an existing Docker network.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use balsa_tests::docker;
use balsa_tests::laptop::{Laptop, SMALL};
use serde_json::json;

#[test]
fn pods_get_the_network_that_the_folder_describes() {
    let laptop = Laptop::new("balsa-test-cni");
    let net = laptop.project().join("net");
    fs::create_dir_all(net.join("bin")).unwrap();
    fs::write(net.join("10-own.conflist"), "{").unwrap();
    let flags = [&SMALL[..], &["--cni-conf", "net"]].concat();
    laptop.refused("up", &flags, "10-own.conflist");

    // A plugin that no node comes with.
    fs::write(net.join("bin/own"), "#!/bin/sh\nexec /opt/cni/bin/bridge\n").unwrap();
    fs::set_permissions(net.join("bin/own"), fs::Permissions::from_mode(0o755)).unwrap();
    let plugin = json!({"type": "own", "mtu": 1234, "isDefaultGateway": true, "capabilities": {"ipRanges": true}, "ipam": {"type": "host-local"}});
    fs::write(net.join("10-own.conflist"), json!({"cniVersion": "1.0.0", "name": "own", "plugins": [plugin]}).to_string())
        .unwrap();
    laptop.ok("up", &flags);

    // Without a retry: when `up` returns, the cluster takes pods.
    let script = "cat /sys/class/net/eth0/mtu; until nslookup kubernetes.default.svc.cluster.local; do sleep 1; done";
    laptop.kubectl(&["run", "p", "--image=balsa/busybox:1", "--restart=Never", "--", "sh", "-c", script]).expect_success();
    let log = laptop.until(&["logs", "p"], "10.96.0.1 kubernetes.default");
    assert!(log.starts_with("1234\n"), "{log}");
}

#[test]
fn dual_stack_is_refused_on_a_network_without_ipv6() {
    let (laptop, network) = (Laptop::new("balsa-test-ipv4"), "balsa-test-ipv4_cluster");
    let flags = [&SMALL[..], &["--dual-stack"]].concat();
    docker(&["network", "create", network]);
    laptop.refused("up", &flags, &format!("docker network rm {network}"));
    assert!(docker(&["network", "rm", network]).success);
    laptop.ok("up", &flags);
    // Now the network exists, with IPv6.
    laptop.ok("up", &[]);
}
