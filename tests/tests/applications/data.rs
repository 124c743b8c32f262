//! `balsa chaos KIND/NAME` on a workload that keeps data.

use balsa_tests::chaos::Run;

use super::Bench;

/// The server holds a lock on its claim and stops slowly. One that finds the lock taken leaves the file `two-writers`.
/// The pod `bystander` has the Deployment's label, but no controller.
const MANIFEST: &str = include_str!("data.yaml");

#[test]
fn a_claim_gets_a_second_writer_only_on_request() {
    let bench = Bench::new("data");
    bench.apply(MANIFEST);
    bench.kubectl("rollout status deployment/db --timeout=180s");
    bench.kubectl("wait --for=condition=Ready pod/bystander --timeout=60s");
    let chaos = |flags: &[&str]| Run::of(&bench.cluster, &[&["deployment/db", "-n", &bench.namespace.name], flags].concat());
    let pods = || bench.kubectl("get pods -o jsonpath={.items[*].metadata.uid}");
    let files = || {
        let pod = bench.kubectl("get pods -l serves --sort-by=.metadata.creationTimestamp -o name");
        bench.kubectl(&format!("exec {} -- ls /data", pod.lines().last().expect("a pod")))
    };
    let before = pods();

    let dry = chaos(&["--dry-run"]);
    dry.expect(0, &["# Not tried: delete deployment/db", "fault: kill"]);
    assert!(dry.result.is_null());

    // The pause of its only pod fails the check of the Service.
    let careful = chaos(&[]);
    careful.expect(1, &["not tried: delete deployment/db", "its replacement share claim data", "one replica: an outage"]);
    assert!(!careful.said.out.contains("--replicas"));
    assert_eq!(careful.result["notTried"][0]["fault"], "delete");
    assert_eq!(pods(), before);
    assert_eq!(files().trim(), "lock");
    assert_eq!(bench.kubectl("get pod bystander -o jsonpath={..restartCount}"), "0");

    let allowed = chaos(&["--dry-run", "--allow-two-writers"]);
    bench.run_text(&allowed.said.out).expect(1, &["delete deployment/db (db-"]);
    assert!(files().contains("two-writers"));
    bench.kubectl("get pod bystander");
}
