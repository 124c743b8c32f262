//! `balsa chaos --data` on ordinary manifests, with images that hold only the server.

use balsa_tests::Cluster;
use balsa_tests::chaos::{Bench, Run, example};
use balsa_tests::image::{Image, Postgres};

const PASSWORD: &str = "s3cret-word";
const LOST: &str = "were lost";

fn image(name: &str, content: &[&str], instructions: &str) -> (String, Image) {
    // Tests on other clusters may run at the same time.
    let tag = format!("{}-data-{name}:1", Cluster::under_test().name);
    (tag.clone(), Image::build(&tag, content, instructions))
}

/// One pod with a claim of the default class. The password is in the Secret `db`, and in this variable.
fn single(name: &str, image: &str, variable: &str, script: &str) -> Bench {
    let bench = Bench::new(name);
    bench.kubectl(&format!("create secret generic db --from-literal=password={PASSWORD}"));
    let container = serde_json::json!({
        "name": "db",
        "image": image,
        "command": ["sh", "-ec", script],
        "env": [{"name": variable, "valueFrom": {"secretKeyRef": {"name": "db", "key": "password"}}}],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}, {"name": "scratch", "mountPath": "/scratch"}],
    });
    let manifest = format!(
        "apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: db}}
spec:
  selector: {{matchLabels: {{app: db}}}}
  template:
    metadata: {{labels: {{app: db}}}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {{runAsUser: 65534, fsGroup: 65534}}
      containers: [{container}]
      volumes: [{{name: scratch, emptyDir: {{}}}}]
  volumeClaimTemplates: [{{metadata: {{name: data}}, spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Gi}}}}}}}}]"
    );
    bench.deploy(&manifest, "statefulset/db");
    bench
}

fn postgres(name: &str, fsync: &str) -> Option<(Bench, Image)> {
    let postgres = Postgres::find()?;
    let content = Vec::from_iter(postgres.files.iter().map(String::as_str));
    let (tag, image) = image(name, &content, &format!("ENV PATH={} PGDATA=/data/postgres", postgres.path));
    let script = format!(
        "[ -d $PGDATA ] || echo $POSTGRES_PASSWORD | initdb --username=postgres --pwfile=/dev/stdin --auth=scram-sha-256 --no-sync
        chmod 700 $PGDATA; exec postgres -k '' -c fsync={fsync}"
    );
    Some((single(name, &tag, "POSTGRES_PASSWORD", &script), image))
}

/// On a clone, so the pods here are never restarted.
fn test_data(bench: &Bench, workload: &str, code: i32, texts: &[&str]) {
    for _ in 0..balsa_tests::rounds(5) {
        let run = bench.chaos(&[workload, "--data"]);
        run.expect(code, texts);
        assert_has_no_password(&run);
    }
    assert!(bench.kubectl("get pods -o jsonpath={..restartCount}").split(' ').all(|count| count == "0"));
}

fn assert_has_no_password(run: &Run) {
    let files = run.folder.read_dir().unwrap().flatten().map(|file| std::fs::read_to_string(file.path()).unwrap());
    assert!(files.chain([run.said.out.clone(), run.said.err.clone()]).all(|text| !text.contains(PASSWORD)));
}

#[balsa_tests::mark(repeats)]
#[test]
fn postgres_passes_only_with_fsync() {
    for (fsync, code) in [("off", 1), ("on", 0)] {
        let Some((bench, _image)) = postgres(&format!("fsync-{fsync}"), fsync) else { return };
        // A run gets to its power loss only if the database has recovered from the other faults.
        test_data(&bench, "statefulset/db", code, &["power-loss statefulset/db (db-0): measured"]);
    }
}

#[test]
fn one_line_tells_the_isolation_levels_of_postgres_apart() {
    let Some((bench, _image)) = postgres("levels", "on") else { return };
    let cases = [
        ("read-committed", "read-committed", false),
        ("read-committed", "snapshot-isolation", true),
        ("repeatable-read", "snapshot-isolation", false),
        ("repeatable-read", "serializable", true),
        ("serializable", "serializable", false),
    ];
    let check = |(level, isolation, _): &(&str, &str, bool)| {
        let history = format!("{{pod: db-0, protocol: postgres, model: list-append, level: {level}, isolation: {isolation}}}");
        format!("  - {{name: {level} as {isolation}, history: {history}}}\n")
    };
    let run = bench.run_text(&format!("for: 20s\nfaults: []\nchecks:\n{}", String::from_iter(cases.iter().map(check))));
    for (index, (.., fails)) in cases.into_iter().enumerate() {
        let problem = &run.result["findings"][index]["problem"];
        assert!(if fails { problem["violated"]["cycle"].is_array() } else { problem.is_null() }, "{:?}: {problem}", cases[index]);
    }
    let tables = bench.shell("db-0", r"PGPASSWORD=$POSTGRES_PASSWORD psql -h localhost -U postgres -Atc '\dt' 2>&1");
    assert!(tables.contains("Did not find any"), "{tables}");
}

#[balsa_tests::mark(repeats)]
#[test]
fn redis_passes_only_with_its_append_only_file() {
    if !crate::has_programs(&["redis-server"]) {
        return;
    }
    let (tag, _image) = image("redis", &["redis-server"], "");
    for (is_on, code, text) in [("no", 1, LOST), ("yes", 0, "power-loss statefulset/db")] {
        let script = format!("exec redis-server --dir /data --requirepass $P --appendonly {is_on} --appendfsync always");
        test_data(&single(&format!("append-{is_on}"), &tag, "P", &script), "statefulset/db", code, &[text]);
    }
}

#[test]
fn data_beside_the_claim_is_lost_with_its_pod() {
    if !crate::has_programs(&["redis-server"]) {
        return;
    }
    let (tag, _image) = image("beside", &["redis-server"], "");
    let bench = single("beside", &tag, "P", "exec redis-server --dir /scratch --appendonly yes --appendfsync always");
    bench.chaos(&["statefulset/db", "--data", "--no-clone"]).expect(1, &[LOST, "durability, since its claims are not"]);
}

#[balsa_tests::mark(repeats)]
#[test]
fn three_members_of_etcd_pass() {
    if !crate::has_programs(&["etcd"]) {
        return;
    }
    let (tag, _image) = image("etcd", &["etcd"], "");
    let bench = Bench::new("data-etcd");
    bench.deploy(
        &std::fs::read_to_string(example("etcd/etcd.yaml")).unwrap().replace("chaos-examples:1", &tag),
        "statefulset/etcd",
    );
    test_data(&bench, "statefulset/etcd", 0, &["partition statefulset/etcd", "reads and writes are linearizable"]);
}

#[balsa_tests::mark(repeats)]
#[test]
fn galera_passes_only_with_its_flush() {
    if !crate::has_programs(&["wsrep_sst_rsync"]) {
        return;
    }
    // What the server's scripts for the first start and for the transfer of state call.
    let programs = "mariadb-install-db my_print_defaults resolveip wsrep_sst_rsync wsrep_sst_common rsync env bash ss ps grep sed \
        find xargs";
    let programs = Vec::from_iter(programs.split(' ').map(|name| format!("/usr/bin/{name}")));
    let mut content = vec!["/usr/sbin/mariadbd", "/usr/lib/galera", "/usr/share/mysql"];
    content.extend(programs.iter().map(String::as_str));
    let (tag, _image) = image("galera", &content, "");
    for (flush, code, text) in [("0", 1, LOST), ("1", 0, "power-loss statefulset/db")] {
        let bench = Bench::new(&format!("galera-flush-{flush}"));
        bench.kubectl(&format!("create secret generic db --from-literal=password={PASSWORD}"));
        bench.deploy(&include_str!("galera.yaml").replace("IMAGE", &tag).replace("FLUSH", flush), "statefulset/db");
        test_data(&bench, "statefulset/db", code, &[text]);
    }
}
