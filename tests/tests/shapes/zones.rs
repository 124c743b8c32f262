//! A zone as the target of faults.

use balsa_tests::{Said, run};

use crate::harness::Shaped;

const ZONES: &str = "version: 1
nodes: 4
node-shapes: {node1: {zone: a}, node2: {zone: b}, node3: {zone: c}, node4: {zone: a}}
";

/// Longer than the cluster takes to notice that the nodes are lost.
const EXPERIMENT: &str = "for: 80s
faults: [{at: 5s, fault: node-lost, target: 'zone:a', for: 70s}]
checks: [{http: {service: web}, expect: {longestOutage: 5s}}]
";

/// Runs the experiment on three web servers with this placement.
fn lose_a_zone(cluster: &Shaped, namespace: &str, placement: &str) -> Said {
    let _namespace = cluster.namespace(namespace);
    cluster.apply(&format!(
        "{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: web, namespace: {namespace}}}, spec: {{replicas: 3, \
         selector: {{matchLabels: {{app: web}}}}, template: {{metadata: {{labels: {{app: web}}}}, spec: {{{placement}, \
         terminationGracePeriodSeconds: 0, containers: [{{name: c, image: 'balsa/busybox:1', command: [httpd, -f, -h, /www]}}]}}}}}}}}"
    ));
    cluster.kubectl_ok(&["-n", namespace, "expose", "deployment/web", "--port=80"]);
    cluster.kubectl_ok(&["-n", namespace, "rollout", "status", "deployment/web", "--timeout=120s"]);
    std::fs::write(cluster.laptop.project().join("zone.yaml"), EXPERIMENT).expect("the experiment");
    let said = run(&mut cluster.laptop.command("chaos", &["run", "zone.yaml", "-n", namespace]));
    eprintln!("{}{}", said.err, said.out);
    said
}

#[test]
fn a_deployment_in_three_zones_survives_the_loss_of_one_and_a_pinned_one_does_not() {
    let cluster = Shaped::start("shape-zones", 7030, ZONES);
    let unknown = run(&mut cluster.laptop.command("fault", &["node-lost", "zone:d"]));
    assert!(unknown.err.contains("there is no zone d, only a, b, c"), "{}", unknown.err);
    let cut = cluster.laptop.ok("fault", &["partition", "zone:a", "--from=zone:b", "--for=3s"]);
    assert!(cut.contains("partition zone:a (node1, node4) from node2") && cut.contains("measured: none of"), "{cut}");

    let spread = "topologySpreadConstraints: [{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, \
        whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: web}}}]";
    let survived = lose_a_zone(&cluster, "spread", spread);
    assert!(survived.code == 0 && survived.out.contains("PASS"));
    let lost = lose_a_zone(&cluster, "pinned", "nodeSelector: {topology.kubernetes.io/zone: a}");
    assert!(lost.code == 1 && lost.out.contains("FAIL") && lost.out.contains("outage"));
}
