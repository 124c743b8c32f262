//! README's tour: every command in its `console` blocks is run, and has to print what README shows.
//!
//! Numbers, time units and column widths may differ, a line `[…]` stands for any number of lines, and ` …` for the rest of a line.

use std::process::Command;
use std::time::Duration;

use regex::Regex;

use crate::{repository, run, wait_for};

/// These change nothing, so they are repeated until the cluster has got there.
const READERS: [&str; 5] = ["balsa ", "kubectl get ", "kubectl logs ", "kubectl exec ", "docker ps "];

/// Commands with their output.
fn tour(readme: &str) -> Vec<(&str, String)> {
    let section = readme.split("\n## ").find(|section| section.starts_with("Tour")).expect("a section Tour");
    let lines = section.split("```console\n").skip(1).flat_map(|block| block.lines().take_while(|line| *line != "```"));
    let mut commands: Vec<(&str, String)> = Vec::new();
    for line in lines {
        match line.strip_prefix("$ ") {
            Some(command) => commands.push((command, String::new())),
            None => commands.last_mut().expect("a command").1 += &format!("{line}\n"),
        }
    }
    commands
}

fn normalized(text: &str) -> String {
    // A bare `m` is an age only in the last column. Elsewhere it can be thousandths of a CPU.
    let numbers = Regex::new(r"(\d+m|\d+ min )?\d[\d.:]*( ?(µs|ms|s|min)\b|m$)?").expect("a pattern");
    let line = |line: &str| numbers.replace_all(line, "0").split_whitespace().collect::<Vec<_>>().join(" ") + "\n";
    text.lines().map(line).collect()
}

fn matches(shown: &str, printed: &str) -> bool {
    let parts: Vec<String> = normalized(shown).split("[…]\n").map(regex::escape).collect();
    Regex::new(&format!("^{}$", parts.join("(?:.*\n)*").replace(" …\n", ".*\n")))
        .expect("a pattern")
        .is_match(&normalized(printed))
}

/// Runs the tour. `shell` gives the command for a line of it, to be run in a folder that has `deploy/tour.yaml`.
pub fn follow(shell: impl Fn(&str) -> Command) {
    let readme = std::fs::read_to_string(repository().join("README.md")).expect("README").replace("\r\n", "\n");
    let commands = tour(&readme);
    assert!(commands.len() > 8, "{commands:?}");
    for (line, shown) in commands {
        let patience = if READERS.iter().any(|start| line.starts_with(start)) { 90 } else { 0 };
        wait_for(&format!("`{line}` to print\n{shown}"), Duration::from_secs(patience), || {
            let said = run(&mut shell(line));
            if said.success && matches(&shown, &said.out) { Ok(()) } else { Err(said.out + &said.err) }
        });
    }
}

#[test]
fn numbers_and_gaps_may_differ_but_words_may_not() {
    let shown = "ready on node1 for 14 s\n[…]\n  +5 ms   start\n";
    assert!(matches(shown, "ready on node3 for 1.20 s\na\nb\n+431 µs start\n"));
    assert!(matches("16s, for 14 s\n", "2m5s, for 2 min 05 s\n") && matches("16s\n", "12m\n"));
    assert!(!matches("requests 100 CPU\n", "requests 100m CPU\n"));
    assert!(!matches(shown, "unready on node1 for 14 s\n+5 ms start\n") && !matches(shown, "ready on node1 for 14 s\n"));
}
