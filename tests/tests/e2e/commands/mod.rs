//! The real kubectl, every command: what a person types and what they read.
//!
//! | command | where |
//! |---|---|
//! | annotate, apply (client-side, server-side, prune, apply sets, last-applied), diff, edit, label, patch, replace | [`change`] |
//! | attach, cp, debug (ephemeral container, copy, node), exec, logs, port-forward | [`inside`] and `streams.rs` |
//! | auth can-i, whoami, reconcile; certificate approve, deny; create token | [`access`] |
//! | autoscale, expose, rollout, run, scale, set | [`rollout`] |
//! | cordon, drain, taint, uncordon, top | [`nodes`] |
//! | create (all generators), delete, wait | [`create`] |
//! | api-resources, api-versions, cluster-info, completion, config, explain, kustomize, plugin, proxy, version | [`about`] |
//! | describe, events, get | [`show`] |
//!
//! Options belong to tests; what kubectl itself does without asking the server is looked at once.

mod about;
mod access;
mod change;
mod create;
mod inside;
mod nodes;
mod rollout;
mod show;

use balsa_tests::{Cluster, Namespace, Said, run};

/// kubectl in one namespace, fed with lines as a person types them.
struct Shell {
    cluster: Cluster,
    namespace: Namespace,
}

/// Words of a line: single quotes keep spaces together.
fn words(line: &str) -> Vec<String> {
    let (mut out, mut word, mut quoted, mut begun) = (Vec::new(), String::new(), false, false);
    for letter in line.chars() {
        match letter {
            '\'' => (quoted, begun) = (!quoted, true),
            ' ' if !quoted => {
                if begun {
                    out.push(std::mem::take(&mut word));
                }
                begun = false;
            }
            other => {
                word.push(other);
                begun = true;
            }
        }
    }
    if begun {
        out.push(word);
    }
    out
}

impl Shell {
    fn new(namespace: &str) -> Self {
        let cluster = Cluster::under_test();
        let namespace = cluster.namespace(namespace);
        Self { cluster, namespace }
    }

    /// The command, ready to run.
    fn command(&self, line: &str) -> std::process::Command {
        let words = words(line);
        let mut all = vec!["-n", self.namespace.name.as_str()];
        all.extend(words.iter().map(String::as_str));
        self.cluster.kubectl_command(&all)
    }

    fn run(&self, line: &str) -> Said {
        run(&mut self.command(line))
    }

    /// What a command that succeeds prints.
    fn ok(&self, line: &str) -> String {
        self.run(line).expect_success().out
    }

    /// What a command that fails complains of.
    fn fails(&self, line: &str) -> String {
        self.run(line).expect_failure().err
    }

    /// The same with a manifest on its standard input: `kubectl LINE -f -`.
    fn with_input(&self, line: &str, manifest: &str) -> Said {
        let words = words(line);
        let mut all = vec!["-n", self.namespace.name.as_str()];
        all.extend(words.iter().map(String::as_str));
        self.cluster.kubectl_with_input(&all, manifest)
    }

    fn feed(&self, line: &str, manifest: &str) -> String {
        self.with_input(line, manifest).expect_success().out
    }

    /// The first lines that a command prints which goes on until it is ended.
    fn first_lines(&self, line: &str, count: usize) -> Vec<String> {
        balsa_tests::first_lines(&mut self.command(line), count)
    }
}

/// Every part stands in the text.
#[track_caller]
fn has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in\n{text}");
    }
}

/// The columns of a table's heading line.
#[track_caller]
fn heading(text: &str, columns: &str) {
    let first = text.lines().next().unwrap_or_default();
    let shown: Vec<&str> = first.split("   ").map(str::trim).filter(|name| !name.is_empty()).collect();
    let wanted: Vec<&str> = columns.split('|').map(str::trim).collect();
    assert_eq!(shown, wanted, "in\n{text}");
}

#[test]
fn lines_fall_into_words() {
    assert_eq!(words("a  'b c' d'e f' ''"), ["a", "b c", "de f", ""]);
}
