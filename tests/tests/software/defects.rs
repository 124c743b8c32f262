//! One small replicated store (`defects.py`), with each of its defects under each fault that can expose it.

use balsa_tests::Cluster;
use balsa_tests::chaos::Bench;
use balsa_tests::image::{Image, PYTHON};

const KILL: &str = "fault: kill, target: 'pod:store-0'";
const POWER_LOSS: &str = "fault: power-loss, target: 'pod:store-0'";
const PAUSE: &str = "fault: pause, target: 'pod:store-0', for: 6s";
const PARTITION: &str = "fault: partition, target: 'pod:store-1', from: statefulset/store, for: 6s";

const LOST: &str = "acknowledged writes";
const NOT_WRITTEN: &str = "from a failed write";
/// The texts for a register vary, but only these name the replica.
const WRONG_READ: &str = "(answered by store-";

/// A defect, the model that checks it, the faults under which it has to fail, and a part of the reason.
const DEFECTS: [(&str, &str, &[&str], &str); 15] = [
    ("no-sync", "set", &[POWER_LOSS], LOST),
    ("no-sync", "register", &[POWER_LOSS], WRONG_READ),
    ("buffers", "set", &[KILL, POWER_LOSS], LOST),
    ("drops-oldest", "set", &[KILL, POWER_LOSS], LOST),
    ("drops-newest", "set", &[KILL, POWER_LOSS], LOST),
    ("drops-newest", "register", &[KILL, POWER_LOSS], WRONG_READ),
    ("replays-backwards", "register", &[KILL, POWER_LOSS], WRONG_READ),
    ("forgets-deletions", "register", &[KILL, POWER_LOSS], WRONG_READ),
    ("read-only-later", "set", &[KILL], "READONLY"),
    ("refuses-most", "set", &[KILL], "BUSY"),
    ("reads-alone", "register", &[PARTITION], WRONG_READ),
    // A paused primary gets these writes later.
    ("writes-alone", "set", &[PARTITION], LOST),
    ("logs-refused-writes", "set", &[KILL, POWER_LOSS], NOT_WRITTEN),
    ("never-reconnects", "set", &[PARTITION, PAUSE], "MASTERDOWN"),
    ("denies-unknown-writes", "set", &[PAUSE], NOT_WRITTEN),
];

/// All databases of one fault share a run, with two sound ones.
fn run_column(name: &str, fault: &str) {
    let tag = format!("{}-{name}:1", Cluster::under_test().name);
    let script = format!("{}/tests/software/defects.py:/defects.py", env!("CARGO_MANIFEST_DIR"));
    let _image = Image::build(&tag, &[PYTHON, &script], "");
    let broken = DEFECTS.into_iter().filter(|(_, _, faults, _)| faults.contains(&fault));
    let mut cells = Vec::from_iter(broken.map(|(defect, model, _, reason)| (defect, model, Some(reason))));
    cells.extend([("sound", "set", None), ("sound", "register", None)]);
    let manifest = format!(
        "apiVersion: v1
kind: Service
metadata: {{name: store}}
spec: {{clusterIP: None, publishNotReadyAddresses: true, selector: {{app: store}}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: store}}
spec:
  replicas: 2
  serviceName: store
  selector: {{matchLabels: {{app: store}}}}
  template:
    metadata: {{labels: {{app: store}}}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{{name: store, image: '{tag}', command: [python3, /defects.py, {}], volumeMounts: [{{name: data, mountPath: /data}}]}}]
  volumeClaimTemplates:
    - metadata: {{name: data}}
      spec: {{storageClassName: chaos, accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 64Mi}}}}}}",
        Vec::from_iter(cells.iter().map(|(defect, ..)| *defect)).join(", ")
    );
    let check = |(port, (defect, model, _)): (u16, &(&str, &str, _))| {
        let history = format!("{{owner: statefulset/store, protocol: redis, port: {port}, model: {model}, every: 200ms}}");
        format!("  - {{name: {defect} {model}, history: {history}, expect: {{within: 30s}}}}\n")
    };
    let checks = String::from_iter((7000..).zip(&cells).map(check));
    for round in 0..balsa_tests::rounds(3) {
        let bench = Bench::new(&format!("{name}-{round}"));
        bench.deploy(&manifest, "statefulset/store");
        let run = bench.run_text(&format!("for: 12s\nfaults: [{{at: 6s, {fault}}}]\nchecks:\n{checks}"));
        let problem = |index: usize| run.result["findings"][index].get("problem").expect("a finding for each check");
        for (index, (defect, model, reason)) in cells.iter().enumerate() {
            let found = problem(index);
            let is_expected = match reason {
                Some(reason) => found["violated"]["reason"].as_str().is_some_and(|text| text.contains(reason)),
                None => found.is_null(),
            };
            assert!(is_expected, "{defect} {model}: {found}");
        }
        assert!(problem(cells.len()).is_null(), "the fault did not take effect");
    }
}

#[balsa_tests::mark(repeats)]
#[test]
fn a_kill_exposes_its_defects() {
    run_column("defects-kill", KILL);
}

#[balsa_tests::mark(repeats)]
#[test]
fn a_power_loss_exposes_its_defects() {
    run_column("defects-power", POWER_LOSS);
}

#[balsa_tests::mark(repeats)]
#[test]
fn a_pause_exposes_its_defects() {
    run_column("defects-pause", PAUSE);
}

#[balsa_tests::mark(repeats)]
#[test]
fn a_partition_exposes_its_defects() {
    run_column("defects-partition", PARTITION);
}
