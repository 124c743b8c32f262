//! `why` and `story` on the situations of `tests/situations/`, whose README describes the files.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use balsa_tests::{Cluster, Said, repository, run};
use regex::RegexBuilder;
use serde_json::Value;

/// Situations that are set up at a time.
const AT_ONCE: usize = 32;
/// How long a situation may take to show its problem, beyond its own `wait`.
const PATIENCE: Duration = Duration::from_secs(60);
const USE_NAMESPACE: &str = "kubectl config set-context --current --namespace $NAMESPACE";
/// The sample for CI has one in this many of the broken situations.
const SAMPLE_STEP: usize = 8;

fn problems(answer: &Value) -> impl Iterator<Item = &Value> {
    answer["findings"].as_array().into_iter().flatten().filter(|finding| finding["severity"] == "problem")
}

fn broken_folder() -> String {
    std::env::var("BALSA_SITUATIONS_FOLDER").unwrap_or_else(|_| "broken".to_owned())
}

fn files(folder: &str) -> Vec<PathBuf> {
    let folder = repository().join("tests/situations").join(folder);
    let mut files: Vec<PathBuf> = folder.read_dir().expect("a folder").map(|entry| entry.expect("a file").path()).collect();
    files.sort();
    assert!(!files.is_empty(), "{} holds no situation", folder.display());
    files
}

fn name_of(file: &Path) -> String {
    file.file_stem().expect("a name").to_string_lossy().into_owned()
}

/// A file, applied in a namespace of its name until this is dropped.
struct Situation {
    cluster: Cluster,
    name: String,
    file: PathBuf,
    text: String,
    home: tempfile::TempDir,
}

impl Situation {
    /// `BALSA_SITUATIONS` selects those with one of its comma-separated texts in their names.
    fn all(folder: &str) -> Vec<Self> {
        let wanted = std::env::var("BALSA_SITUATIONS").unwrap_or_default();
        let known = [files(&broken_folder()), files("healthy")].concat();
        for text in wanted.split(',') {
            assert!(known.iter().any(|file| name_of(file).contains(text)), "no situation has {text:?} in its name");
        }
        let all = files(folder).into_iter().map(|file| Self::read(&file));
        all.filter(|one| wanted.split(',').any(|text| one.name.contains(text))).collect()
    }

    fn read(file: &Path) -> Self {
        Self {
            cluster: Cluster::under_test(),
            name: name_of(file),
            text: std::fs::read_to_string(file).expect("a situation"),
            file: file.to_owned(),
            home: tempfile::tempdir().expect("a folder"),
        }
    }

    fn header(&self, key: &str) -> impl Iterator<Item = &str> {
        let prefix = format!("# {key}: ");
        self.text.lines().filter_map(move |line| line.strip_prefix(&prefix))
    }

    fn has_objects(&self) -> bool {
        self.text.lines().any(|line| !line.starts_with('#') && !line.trim().is_empty())
    }

    /// Runs a shell line in which kubectl and helm have the namespace as their default.
    fn sh(&self, line: &str) -> Said {
        let mut command = Command::new("sh");
        command.args(["-c", line]).current_dir(repository().join("tests")).env("HOME", self.home.path());
        run(command.env("KUBECONFIG", self.home.path().join("kubeconfig")).env("NAMESPACE", &self.name).env("FILE", &self.file))
    }

    fn succeeds(&self, line: &str) -> Result<(), String> {
        let said = self.sh(line);
        if said.success { Ok(()) } else { Err(format!("`{line}` failed: {}{}", said.out, said.err)) }
    }

    fn set_up(&self) -> Result<(), String> {
        let config = self.cluster.kubectl_ok(&["config", "view", "--raw", "--flatten"]);
        std::fs::write(self.home.path().join("kubeconfig"), config).expect("a kubeconfig");
        let prepare = [
            USE_NAMESPACE,
            "kubectl create namespace $NAMESPACE",
            "timeout 60 sh -c 'until kubectl get serviceaccount default; do sleep 1; done'",
        ];
        let apply = self.has_objects().then_some(r#"kubectl apply -f "$FILE""#);
        prepare.into_iter().chain(apply).chain(self.header("then")).try_for_each(|line| self.succeeds(line))
    }

    fn tear_down(&self) {
        if std::env::var_os("BALSA_SITUATIONS_KEEP").is_none() || self.header("alone").next().is_some() {
            let delete = self.has_objects().then_some(r#"kubectl delete -f "$FILE" --ignore-not-found --wait=false"#);
            let lines = self.header("undo").chain(delete).chain(["kubectl delete namespace $NAMESPACE --timeout=120s"]);
            lines.for_each(|line| drop(self.sh(line)));
        }
    }

    /// The answer as JSON. For `why`, the exit code has to agree with it.
    fn ask(&self, verb: &str, words: &[String]) -> Result<Value, String> {
        let mut words = Vec::from_iter(words.iter().map(String::as_str));
        if verb == "why" && !words.is_empty() {
            words.push("--exit-code");
        }
        words.extend(["-n", &self.name, "-o", "json"]);
        let said = self.cluster.balsa(verb, &words);
        let answer: Value = serde_json::from_str(&said.out).map_err(|_| format!("{verb}: {}", said.err))?;
        let has_problem = problems(&answer).next().is_some();
        let disagrees = if said.success { has_problem } else { answer["verdict"] == "no-problem-found" };
        if verb == "why" && disagrees {
            return Err(format!("the exit code contradicts {answer}"));
        }
        Ok(answer)
    }

    /// The arguments of `why`.
    fn question(&self) -> Vec<String> {
        let from = self.header("from").flat_map(|from| ["--from", from]);
        self.header("object").chain(from).map(|word| word.replace("$NAMESPACE", &self.name)).collect()
    }

    /// The answer of `why`, if it and `story` name the cause, and the list and the exit codes agree with it.
    fn diagnose(&self) -> Result<Value, String> {
        let pattern = RegexBuilder::new(self.header("expect").next().expect("a line `# expect:`")).case_insensitive(true).build();
        let pattern = pattern.expect("a pattern");
        let matching = |verb: &str, words: &[String]| {
            let answer = self.ask(verb, words)?;
            let sentence = answer["sentence"].as_str().unwrap_or_default().to_owned();
            if pattern.is_match(&sentence) { Ok(answer) } else { Err(format!("{verb}: {sentence}")) }
        };
        let answer = matching("why", &self.question())?;
        let first = &answer["findings"][0];
        let severity = self.header("severity").next().unwrap_or("problem");
        if first["severity"] != severity {
            return Err(format!("the severity is {}: {}", first["severity"], answer["sentence"]));
        }
        // A request that no pod makes is in neither a story nor a list.
        if self.header("from").next().is_some() {
            return Ok(answer);
        }
        matching("story", &self.question())?;
        if severity == "problem" && answer["object"]["namespace"].is_string() {
            let list = self.ask("why", &[])?;
            if !problems(&list).any(|listed| listed["rule"] == first["rule"]) {
                return Err(format!("the list lacks {}: {}", first["rule"], list["findings"]));
            }
        }
        Ok(answer)
    }

    fn eventually<T>(&self, check: impl Fn() -> Result<T, String>) -> Result<T, String> {
        let wait = self.header("wait").next().map_or(0, |seconds| seconds.parse().expect("seconds"));
        let deadline = Instant::now() + Duration::from_secs(wait) + PATIENCE;
        loop {
            match check() {
                Err(_) if Instant::now() < deadline => std::thread::sleep(Duration::from_secs(5)),
                result => return result,
            }
        }
    }

    /// Runs the suggested command, and waits until the line `proof` succeeds and the problem is gone.
    fn repair(&self, proof: &str) -> Result<String, String> {
        let command = self.eventually(|| {
            let answer = self.ask("why", &self.question())?;
            answer["findings"][0]["command"].as_str().map(str::to_owned).ok_or_else(|| format!("no command: {answer}"))
        })?;
        // The command has to name its namespace itself.
        self.succeeds("kubectl config set-context --current --namespace absent")?;
        let ran = self.succeeds(&command);
        self.succeeds(USE_NAMESPACE).and(ran)?;
        let is_repaired = || {
            self.succeeds(proof)?;
            let answer = self.ask("why", &self.question())?;
            if answer["verdict"] == "unknown" {
                return Err(format!("not everything was checked: {answer}"));
            }
            if problems(&answer).next().is_some() { Err(answer["sentence"].to_string()) } else { Ok(()) }
        };
        self.eventually(is_repaired).map_err(|error| format!("after `{command}`, {error}"))?;
        Ok(command)
    }

    fn names_the_cause(&self) -> Result<String, String> {
        let answer = self.eventually(|| self.diagnose())?;
        let sentence = answer["sentence"].as_str().unwrap_or_default();
        let command = answer["findings"].as_array().expect("findings").iter().find_map(|finding| finding.get("command"));
        if let Some(command) = command.filter(|_| self.header("command").next() == Some("none")) {
            return Err(format!("no command is safe, but it suggests {command}"));
        }
        match self.header("repaired").next() {
            Some(proof) => Ok(format!("{sentence} Repaired by `{}`", self.repair(proof)?)),
            None => Ok(sentence.to_owned()),
        }
    }

    /// Asks for over a minute, which includes a run of each CronJob. An incomplete answer starts that time again.
    fn has_no_problem(&self) -> Result<String, String> {
        let started = Instant::now();
        let mut complete_since = started;
        loop {
            let survey = self.ask("why", &[])?;
            let findings = survey["findings"].as_array().expect("findings");
            if let Some(problem) = problems(&survey).next() {
                return Err(problem["cause"].to_string());
            }
            if survey["verdict"] == "unknown" {
                if started.elapsed() > PATIENCE {
                    return Err(format!("not everything was checked: {survey}"));
                }
                complete_since = Instant::now();
            }
            if complete_since.elapsed() > Duration::from_secs(70) {
                return Ok(format!("no problem; {} other findings", findings.len()));
            }
            std::thread::sleep(Duration::from_secs(5));
        }
    }
}

/// Prints a line for each situation, and returns the names of those that fail the check.
fn failures(all: &[Situation], check: fn(&Situation) -> Result<String, String>) -> Vec<&str> {
    if all.is_empty() {
        balsa_skip::skip("BALSA_SITUATIONS selects none of these");
    }
    let (alone, together): (Vec<&Situation>, Vec<&Situation>) = all.iter().partition(|one| one.header("alone").next().is_some());
    let mut failed = Vec::new();
    for batch in alone.chunks(1).chain(together.chunks(AT_ONCE)) {
        let judge = |one: &Situation| {
            let result = one.set_up().and_then(|()| check(one));
            one.tear_down();
            result
        };
        let results: Vec<_> = std::thread::scope(|scope| {
            let threads: Vec<_> = batch.iter().map(|one| scope.spawn(move || judge(one))).collect();
            threads.into_iter().map(|thread| thread.join().expect("a situation")).collect()
        });
        for (one, result) in batch.iter().zip(results) {
            failed.extend(result.is_err().then_some(one.name.as_str()));
            println!("{} {}: {}", if result.is_ok() { "right" } else { "WRONG" }, one.name, result.unwrap_or_else(|wrong| wrong));
        }
    }
    println!("{} of {} are right", all.len() - failed.len(), all.len());
    failed
}

#[test]
fn a_sample_of_the_broken_situations_gets_its_cause() {
    let sample: Vec<Situation> = Situation::all(&broken_folder()).into_iter().step_by(SAMPLE_STEP).collect();
    assert_eq!(failures(&sample, Situation::names_the_cause), [""; 0]);
}

#[balsa_tests::mark(all)]
#[test]
fn broken_situations_get_their_cause() {
    let all = Situation::all(&broken_folder());
    assert_eq!(failures(&all, Situation::names_the_cause), [""; 0]);
}

#[test]
fn healthy_applications_get_no_problem() {
    let mut all = Situation::all("healthy");
    if all.first().is_some_and(|any| !any.sh("helm version").success) {
        balsa_skip::skip("helm is not installed: the charts are left out");
        all.retain(|one| !one.name.starts_with("helm-"));
    }
    assert_eq!(failures(&all, Situation::has_no_problem), [""; 0]);
}
