//! Follows a page of the manual: every command in its `console` blocks is run, and has to print what the page shows.
//!
//! Numbers, time units and column widths may differ, a line `[…]` stands for any number of lines, and `…` for a part of a line.

use std::process::Command;
use std::time::Duration;

use regex::Regex;

use crate::{repository, run, wait_for};

/// These change nothing, so they are repeated until the cluster has got there.
const READERS: [&str; 6] = ["balsa at ", "balsa story ", "balsa why", "curl ", "kubectl get ", "kubectl logs "];
/// A command has to fail if a line of its output on the page starts with one of these, and else to succeed.
const FAILURES: [&str; 2] = ["error: ", "FAIL: "];

/// The text of a page, by its path in the repository.
pub fn page(path: &str) -> String {
    std::fs::read_to_string(repository().join(path)).expect(path).replace("\r\n", "\n")
}

/// Commands with their output.
fn commands(text: &str) -> Vec<(&str, String)> {
    let lines = text.split("```console\n").skip(1).flat_map(|block| block.lines().take_while(|line| *line != "```"));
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
    Regex::new(&format!("^{}$", parts.join("(?:.*\n)*").replace(" …\n", ".*\n").replace('…', ".*")))
        .expect("a pattern")
        .is_match(&normalized(printed))
}

/// Runs the commands of `text`, and returns how many there were. `shell` gives the command for one line.
pub fn follow(text: &str, shell: impl Fn(&str) -> Command) -> usize {
    let commands = commands(text);
    for (line, shown) in &commands {
        let patience = if READERS.iter().any(|start| line.starts_with(start)) { 90 } else { 0 };
        let fails = shown.lines().any(|line| FAILURES.iter().any(|start| line.starts_with(start)));
        wait_for(&format!("`{line}` to print\n{shown}"), Duration::from_secs(patience), || {
            let said = run(&mut shell(line));
            if said.success != fails && matches(shown, &said.out) {
                return Ok(());
            }
            Err(format!("exit code {}\n{}{}", said.code, said.out, said.err))
        });
    }
    commands.len()
}

#[test]
fn numbers_and_gaps_may_differ_but_words_may_not() {
    let shown = "ready on node1 for 14 s\n[…]\n  +5 ms   start\n";
    assert!(matches(shown, "ready on node3 for 1.20 s\na\nb\n+431 µs start\n"));
    assert!(matches("16s, for 14 s\n", "2m5s, for 2 min 05 s\n") && matches("16s\n", "12m\n"));
    assert!(!matches("requests 100 CPU\n", "requests 100m CPU\n"));
    assert!(!matches(shown, "unready on node1 for 14 s\n+5 ms start\n") && !matches(shown, "ready on node1 for 14 s\n"));
    assert!(matches("pod web-… is ready\n", "pod web-x7b is ready\n"));
    assert!(!matches("pod web-… is ready\n", "pod web-x7b is gone\n"));
}
