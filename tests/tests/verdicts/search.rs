//! `--search`, `--shrink` and `--clone`.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use balsa_tests::chaos::{Bench, Run};
use balsa_tests::{Background, docker, program, run};

/// Three replicas of a set. If `/data/bug` exists, a primary that reaches no peer for a while drops the set. After each restart
/// of all pods, as in a clone, the next one is the primary.
const DATABASE: &str = include_str!("database.yaml");

const CHECKS: &str = "
checks:
  - name: no write is lost
    history: {owner: statefulset/db, model: set, command: [sh, /scripts/client], every: 500ms}
";

fn database(name: &str) -> Bench {
    let bench = Bench::new(name);
    bench.deploy(DATABASE, "statefulset/db");
    bench
}

fn chaos(bench: &Bench, experiment: &str, flags: &str) -> Run {
    Run::of_text(&bench.cluster, experiment, &Vec::from_iter(flags.split(' ').chain(["-n", &bench.namespace.name])))
}

/// Whether a container, a volume and a snapshot of a clone exist.
fn remains(bench: &Bench) -> [bool; 3] {
    let lists = [docker(&["ps", "--all"]), docker(&["volume", "ls"]), run(program().args(["snapshot", "list"]))];
    lists.map(|list| list.out.contains(&bench.cluster.container("chaos-")))
}

#[test]
fn a_search_finds_the_primary_and_shrinks_the_failure_on_clones() {
    let bench = database("search-broken");
    bench.shell("db-0", "touch /data/bug");
    let found = chaos(&bench, CHECKS, "--search --outlast 2s --seed 1 --shrink");
    found.expect(1, &["FAIL: in round-", "failed \"no write is lost\" has 1 of 2 faults", "It failed in 3 of 3 tries"]);
    assert_eq!(remains(&bench), [false; 3]);
    assert_eq!(bench.shell("db-0", "wc -l </data/starts-db-0").trim(), "1", "the cluster itself was restored");

    let file = found.said.out.split(' ').find(|word| word.ends_with("shortest.yaml")).expect("the shortest experiment");
    bench.shell("db-0", "seq 3 >/data/set");
    bench.chaos(&["run", file, "--clone"]).expect(1, &["\"no write is lost\" failed"]);
    assert_eq!(bench.shell("db-0", "cat /data/set").trim(), "1\n2\n3");
}

#[test]
fn a_sound_system_is_not_blamed_for_an_outage_of_all_its_pods() {
    let bench = database("search-sound");
    let checks = format!("{CHECKS}  - http: {{service: db, path: /server}}\n    expect: {{longestOutage: 30s}}\n");
    let rounds = chaos(&bench, &checks, "--search --outlast 2s --seed 1 --dry-run").said.out;
    let crash = rounds.split("--- ").find(|round| round.contains("all of statefulset/db")).expect("a crash of all pods");
    assert!(!crash.contains("longestOutage: 30s"), "{crash}");
    bench.run_text(crash).expect(0, &[]);
    chaos(&bench, &checks, "--search --outlast 2s --for 5s").expect(0, &["no failure in 1 round with 2 faults", "faults on db-"]);
}

#[test]
fn heal_removes_the_clone_of_a_killed_run() {
    let bench = Bench::new("search-killed");
    let mut command = bench.cluster.balsa_command("chaos", &["--clone"]);
    let mut tool = Background(command.stderr(Stdio::piped()).spawn().expect("the tool"));
    let lines = BufReader::new(tool.0.stderr.as_mut().expect("piped")).lines().map_while(Result::ok);
    assert!(lines.inspect(|line| eprintln!("{line}")).any(|line| line.contains("of faults")));
    tool.0.kill().and_then(|()| tool.0.wait()).expect("killed");
    assert_eq!(remains(&bench), [true; 3]);
    bench.cluster.balsa("fault", &["heal"]).expect_success();
    assert_eq!(remains(&bench), [false; 3]);
}

#[test]
fn a_shared_host_path_and_flags_without_effect_are_refused() {
    let bench = Bench::new("search-refused");
    bench.apply(
        "---\n{apiVersion: v1, kind: Pod, metadata: {name: writer}, spec: {nodeSelector: {none: none},
          volumes: [{name: data, hostPath: {path: /srv/data}}],
          containers: [{name: c, image: none, volumeMounts: [{name: data, mountPath: /data}]}]}}",
    );
    for flag in ["--clone", "--shrink"] {
        bench.chaos(&[flag]).expect(2, &["hostPath /srv/data of pod", "--allow-shared-volumes"]);
    }
    bench.kubectl("delete pod writer");
    bench.chaos(&["--outlast", "5s"]).expect(2, &["--outlast needs --search"]);
    bench.chaos(&["run", "engine-restart", "--clone"]).expect(2, &["engine-restart"]);
    bench.run_text(CHECKS).expect(2, &["only with --search"]);
    assert_eq!(remains(&bench), [false; 3]);
}

#[test]
fn the_control_plane_passes_a_round_of_long_faults() {
    let bench = Bench::new("search-control-plane");
    let checks = ["a claim keeps its data", "a DaemonSet keeps", "a CronJob starts"];
    let result = Run::of(&bench.cluster, &["--search", "--for", "5s", "--seed", "1"]).expect(0, &[]).file("result.json");
    assert!(checks.iter().all(|check| result.contains(check)), "{result}");
}
