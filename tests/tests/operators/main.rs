//! `balsa chaos operator`: the guide's example, an operator with planted bugs, and searches that cannot run or are killed.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use balsa_tests::chaos::{Bench, Run, example};
use balsa_tests::image::{Image, PYTHON};
use balsa_tests::{Background, docker, program, repository, run, wait_for, wait_until};

/// The operators here retry at once, so a search need not wait as long as by default.
const QUICK: [&str; 4] = ["--settle", "3s", "--within", "15s"];
const CREATE: &str = "kubectl -n $0 create configmap shop --dry-run=client -o yaml |
    kubectl label --local -f - widget=shop -o yaml | kubectl -n $0 create -f -";

/// A namespace with one operator, and no other pod in the cluster.
struct Subject {
    bench: Bench,
    _image: Image,
    workload: &'static str,
}

impl Subject {
    /// `IMAGE` in the manifest gets the Python of this machine, and `content`.
    fn new(name: &str, content: &str, manifest: &str, workload: &'static str) -> Self {
        let bench = Bench::new(name);
        let look = || bench.cluster.kubectl_ok(&["get", "pods", "--all-namespaces", "-o", "name"]);
        wait_until("the pods of other tests to go", Duration::from_secs(120), look, |pods| pods.trim().is_empty());
        let tag = format!("operators:{name}");
        let image = Image::build(&tag, &[PYTHON, content], "");
        bench.deploy(&manifest.replace("IMAGE", &tag), workload);
        Self { bench, _image: image, workload }
    }

    fn widgets(name: &str, bug: &str) -> Self {
        let content = format!("{}:/widgets.py", repository().join("tests/tests/operators/widgets.py").display());
        Self::new(name, &content, &include_str!("widgets.yaml").replace("none", bug), "deployment/widgets")
    }

    /// The words after `chaos`. The script gets the namespace as `$0`.
    fn words<'a>(&'a self, flags: &[&'a str], script: Option<&'a str>) -> Vec<&'a str> {
        let namespace = self.bench.namespace.name.as_str();
        let mut words = [&["operator", self.workload, "-n", namespace], &QUICK[..], flags].concat();
        words.extend(script.into_iter().flat_map(|script| ["--", "sh", "-ec", script, namespace]));
        words
    }

    fn search(&self, flags: &[&str], script: &str) -> Run {
        Run::of(&self.bench.cluster, &self.words(flags, Some(script)))
    }

    fn clones(&self) -> String {
        docker(&["ps", "--all", "--quiet", "--filter", &format!("name={}-chaos-", self.bench.cluster.name)]).out
    }
}

/// Runs the command that a result has printed after a label such as `repeat:`, as a shell reads it.
fn follow(subject: &Subject, result: &Run, label: &str) -> Run {
    let (_, printed) = result.said.out.split_once(label).expect("a command");
    let (_, printed) = printed.split_once(" chaos ").expect("the verb");
    let printed = printed.split("\nre").next().expect("its end");
    let split = run(Command::new("sh").args(["-c", &format!("printf '%s\\0' {printed}")]));
    let mut words = Vec::from_iter(split.out.split_terminator('\0'));
    // The test adds these itself.
    if let Some(index) = words.iter().position(|word| *word == "--cluster") {
        words.drain(index..index + 2);
    }
    Run::of(&subject.bench.cluster, &words)
}

#[test]
fn the_example_fails_and_is_replayed_and_passes_with_its_fix() {
    let manifest = std::fs::read_to_string(example("backups/operator.yaml")).expect("the example");
    let manifest = manifest.replace("chaos-examples:1", "IMAGE");
    let subject = Subject::new("backups", &format!("{}:/examples", example("").display()), &manifest, "deployment/backups");
    let file = example("backups/backup.yaml").display().to_string();
    let words = subject.words(&["-f", &file], None);
    let objects = || subject.bench.kubectl("get deployments,pods,jobs,backups -o jsonpath={.items[*].metadata.resourceVersion}");
    let before = objects();

    let red = Run::of(&subject.bench.cluster, &words);
    let finding = "killed after `create jobs.batch/backups/nightly-*`. Then jobs.batch/backups/nightly-* was made twice";
    red.expect(1, &["outside the cluster", finding, "--replay 'kill-after-write:create:jobs.batch/backups/nightly-*:1'"]);
    assert!(!red.said.err.contains("each run gets a new clone"));
    assert_eq!(red.result["verdict"], "FAIL");
    assert!(red.file("../junit.xml").contains("<failure") && red.file("report.html").contains("was made twice"));
    assert!(red.file("steps.log").contains("nightly created") && red.file("operator.log").contains("before its restart"));
    assert_eq!(objects(), before);
    let replayed = follow(&subject, &red, "repeat:");
    replayed.expect(1, &[finding]);
    assert_eq!(replayed.result["operator"]["runs"].as_array().map(Vec::len), Some(1));

    subject.bench.kubectl("set env deployment/backups FIXED=yes");
    subject.bench.kubectl("rollout status deployment/backups --timeout=120s");
    follow(&subject, &red, "resume:").expect(2, &["have changed since the search"]);
    let green = Run::of(&subject.bench.cluster, &words);
    green.expect(0, &["after 6 of 6 faults; 2 of its 2 writes were reached", "which the operator does not watch"]);
    assert_eq!(subject.clones(), "");
}

#[test]
fn a_sound_operator_passes_and_its_search_goes_on_after_the_budget() {
    let subject = Subject::widgets("sound", "none");
    let first = subject.search(&["--for", "1s"], CREATE);
    first.expect(0, &["after 1 of 11 faults; 1 of its 3 writes", "10 further runs", "secrets:data.password"]);
    let check = "kubectl get secrets --all-namespaces -o name | grep -x secret/shop";
    subject.search(&["--resume", &first.folder.to_string_lossy(), "--check", check], CREATE).expect(2, &["have changed"]);
    let rest = subject.search(&["--resume", &first.folder.to_string_lossy(), "--for", "45m"], CREATE);
    rest.expect(0, &["run 2 of 11", "after 11 of 11 faults; 3 of its 3 writes were reached"]);
    assert!(!rest.said.err.contains("run 1 of 11") && !rest.said.err.contains("each run gets a new clone"));
}

fn expect_bug(bug: &str, fault: &str, finding: &[&str]) {
    Subject::widgets(bug, bug).search(&["--only", fault], CREATE).expect(1, finding);
}

#[test]
fn a_kill_shows_a_missing_object() {
    expect_bug(
        "stops-halfway",
        "kill-after-write",
        &["killed after `create secrets/stops-halfway/shop`", "pods/stops-halfway/shop is missing"],
    );
}

#[test]
fn a_lagging_watch_shows_a_surplus_pod() {
    expect_bug("trusts-cache", "stale-watch", &["watch of pods lagged behind", "pods/trusts-cache/shop-* was made"]);
}

#[test]
fn a_conflict_shows_a_missing_field() {
    expect_bug("gives-up", "api-error", &["got a conflict for `update configmaps/gives-up/shop`", "data.state is missing"]);
}

#[test]
fn a_lost_answer_shows_an_object_that_is_made_anew() {
    expect_bug("cleans-up", "lost-answer", &["got no answer to `create secrets/cleans-up/shop`", "was made twice"]);
}

#[test]
fn a_loop_is_found_although_it_changes_only_a_time() {
    expect_bug("loops", "lost-answer", &["the writes do not stop: `update configmaps/loops/shop` came"]);
}

#[test]
fn the_users_check_is_judged_on_new_clones_beside_another_pod() {
    let subject = Subject::widgets("checked", "none");
    subject
        .bench
        .kubectl("run other --image=balsa/busybox:1 --overrides={\"spec\":{\"terminationGracePeriodSeconds\":0}} -- sleep 1d");
    subject.bench.kubectl("wait --for=condition=Ready pod/other --timeout=120s");
    let check =
        "kubectl -n checked get pods -l app=widgets -o jsonpath={..restartCount} | grep -x 0 || { echo restarted; false; }";
    let flags = ["--check", check, "--replay", "kill-after-write:create:secrets/checked/shop:1"];
    subject.search(&flags, CREATE).expect(1, &["the pod checked/other runs beside", "the check exited with 1 (restarted)"]);
}

#[test]
fn steps_that_cannot_give_a_baseline_are_unknown() {
    let subject = Subject::widgets("unknown", "none");
    let folder = tempfile::tempdir().expect("a folder");
    let marker = folder.path().join("marker").display().to_string();
    let with_memory = format!("{CREATE}; mkdir {marker} || {{ {}; }}", CREATE.replace("shop", "more"));
    let cases = [
        ("echo no luck >&2; exit 3", "without a fault, the steps exited with 3 (no luck)"),
        ("sleep 1d", "the steps did not end within 20 s"),
        ("true", "wrote nothing with its ServiceAccount widgets"),
        (with_memory.as_str(), "the clean runs differ too much"),
    ];
    for (script, message) in cases {
        subject.search(&["--timeout", "20s"], script).expect(2, &["UNKNOWN", message]);
    }
    assert_eq!(subject.clones(), "");
}

#[test]
fn a_heartbeat_is_unknown_until_it_is_ignored() {
    let subject = Subject::widgets("restless", "never-settles");
    subject.search(&[], CREATE).expect(2, &["does not settle", "--ignore configmaps:data.beat"]);
    subject.search(&["--ignore", "configmaps:data.beat", "--for", "1s"], CREATE).expect(0, &["configmaps:data.beat (--ignore)"]);
}

#[test]
fn an_interrupted_or_killed_search_leaves_no_fault_and_no_step() {
    let subject = Subject::widgets("killed", "none");
    let cluster = &subject.bench.cluster;
    let folder = tempfile::tempdir().expect("a folder");
    let pid_file = folder.path().join("pid");
    let script = format!("{CREATE}; echo $$ >{}; exec sleep 1d", pid_file.display());
    let injectors =
        || docker(&["ps", "--format", "{{.Names}}", "--filter", &format!("name={}-chaos-.*-fault-", cluster.name)]).out;
    for signal in ["INT", "KILL"] {
        let mut command = cluster.balsa_command("chaos", &subject.words(&[], Some(&script)));
        let mut tool = Background(command.stdout(Stdio::piped()).spawn().expect("the tool"));
        let read_pid = || std::fs::read_to_string(&pid_file).ok().filter(|pid| pid.ends_with('\n')).ok_or_else(String::new);
        let step = wait_for("the steps", Duration::from_secs(300), read_pid);
        assert_ne!(injectors(), "");
        assert!(run(Command::new("kill").args(["-s", signal, &tool.0.id().to_string()])).success);
        let output = Vec::from_iter(BufReader::new(tool.0.stdout.take().expect("piped")).lines().map_while(Result::ok));
        let code = tool.0.wait().expect("its end").code();
        assert!(
            signal == "KILL" || (code == Some(2) && output.contains(&"UNKNOWN: interrupted".to_owned())),
            "{code:?} {output:?}"
        );
        wait_for("the step and the injector to end", Duration::from_secs(60), || {
            let state = std::fs::read_to_string(format!("/proc/{}/stat", step.trim())).unwrap_or_default();
            let left = if state.contains(") Z ") { injectors() } else { state + &injectors() };
            if left.is_empty() { Ok(()) } else { Err(left) }
        });
        assert_eq!(subject.clones().is_empty(), signal == "INT");
        std::fs::remove_file(&pid_file).expect("removed");
    }
    assert!(cluster.balsa("fault", &["heal"]).success);
    assert_eq!(subject.clones(), "");
}

#[balsa_tests::mark(core, no_cluster)]
#[test]
fn wrong_flags_are_refused_before_a_cluster_is_needed() {
    let cases = [
        ("deployment/a", "name the steps"),
        ("deployment/a -f -", "save it as a file"),
        ("deployment/a -f missing.yaml", "missing.yaml does not exist"),
        ("deployment/a -- ./missing.sh", "\"./missing.sh\" is not found"),
        ("daemonset/a -- true", "is not deployment/NAME or statefulset/NAME"),
        ("deployment/a --only pause -- true", "--only takes kill-after-write"),
        ("deployment/a --shrink -- true", "--shrink does not apply"),
        ("deployment/a --ignore status.* -- true", "is not like status.lastSeen"),
        ("deployment/a --replay 7 -- true", "is not the name of a run"),
        ("deployment/a --settle 2m -- true", "--settle is longer than --within"),
    ];
    for (words, message) in cases {
        let said = run(program().args(["chaos", "operator", "--cluster", "no-such-cluster"]).args(words.split(' ')));
        assert!(said.code == 2 && said.err.contains(message), "{words}: {}", said.err);
    }
    assert!(run(program().args(["chaos", "--for", "45m"])).err.contains("limit of 30m"));
}
