//! One small replicated store (`defects.py`), with each of its defects under each fault that can expose it.

use balsa_tests::Cluster;
use balsa_tests::chaos::Bench;

use crate::image::{Image, PYTHON};

const KILL: &str = "fault: kill, target: 'pod:store-0'";
const POWER_LOSS: &str = "fault: power-loss, target: 'pod:store-0'";
const PAUSE: &str = "fault: pause, target: 'pod:store-0', for: 6s";
const PARTITION: &str = "fault: partition, target: 'pod:store-1', from: statefulset/store, for: 6s";

/// A defect, the model that checks it, and the faults under which it has to fail.
const DEFECTS: [(&str, &str, &[&str]); 13] = [
    ("no-sync", "set", &[POWER_LOSS]),
    ("no-sync", "register", &[POWER_LOSS]),
    ("buffers", "set", &[KILL, POWER_LOSS]),
    ("drops-oldest", "set", &[KILL, POWER_LOSS]),
    ("drops-newest", "set", &[KILL, POWER_LOSS]),
    ("replays-backwards", "register", &[KILL, POWER_LOSS]),
    ("read-only-later", "set", &[KILL]),
    ("refuses-most", "set", &[KILL]),
    ("reads-alone", "register", &[PARTITION]),
    // A paused primary gets these writes later.
    ("writes-alone", "set", &[PARTITION]),
    ("logs-refused-writes", "set", &[KILL, POWER_LOSS]),
    ("never-reconnects", "set", &[PARTITION, PAUSE]),
    ("denies-unknown-writes", "set", &[PAUSE]),
];

/// All databases of one fault share a run, with two sound ones.
fn run_column(name: &str, fault: &str) {
    let tag = format!("{}-{name}:1", Cluster::under_test().name);
    let script = format!("{}/tests/software/defects.py:/defects.py", env!("CARGO_MANIFEST_DIR"));
    let _image = Image::build(&tag, &[PYTHON, &script], "");
    let broken = DEFECTS.into_iter().filter(|(.., faults)| faults.contains(&fault)).map(|(defect, model, _)| (defect, model));
    let cells = Vec::from_iter(broken.chain([("sound", "set"), ("sound", "register")]));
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
        Vec::from_iter(cells.iter().map(|(defect, _)| *defect)).join(", ")
    );
    let check = |(port, (defect, model)): (u16, &(&str, &str))| {
        let history = format!("{{owner: statefulset/store, protocol: redis, port: {port}, model: {model}, every: 200ms}}");
        format!("  - {{name: {defect} {model}, history: {history}}}\n")
    };
    let checks = String::from_iter((7000..).zip(&cells).map(check));
    for round in 0..balsa_tests::rounds(3) {
        let bench = Bench::new(&format!("{name}-{round}"));
        bench.deploy(&manifest, "statefulset/store");
        let run = bench.run_text(&format!("for: 12s\nfaults: [{{at: 6s, {fault}}}]\nchecks:\n{checks}"));
        for (index, (defect, model)) in cells.iter().enumerate() {
            let problem = run.result["findings"][index].get("problem").expect("a finding for each check");
            assert!(
                if *defect == "sound" { problem.is_null() } else { problem["violated"].is_object() },
                "{defect} {model}: {problem}"
            );
        }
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
