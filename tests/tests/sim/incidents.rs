//! Each incident shows its symptom with its bug and not without, and the commands of its solution print what the course says.

use balsa_tests::kubectl_program;

use crate::folder::Folder;

const SOLUTIONS: &str = include_str!("../../../docs/course/incident-solutions.md");

/// Whether a printed line has the parts of a quoted one, in which `…` stands for anything.
fn has_line(output: &str, quoted: &str) -> bool {
    let pattern = Vec::from_iter(quoted.split_whitespace().map(regex::escape)).join(" *").replace('…', ".*");
    regex::Regex::new(&pattern).expect("a pattern").is_match(output)
}

fn record(number: usize) -> Folder {
    let folder = Folder::new();
    // Each fails unless the symptom is as it should be.
    for (flag, expected) in [("", "A user writes"), (" --fixed", "the symptom did not show")] {
        let said = folder.balsa(&format!("sim incident {number}{flag}"));
        assert!(said.success && said.out.contains(expected), "{}{}", said.out, said.err);
    }
    folder
}

fn solve(number: usize) {
    let folder = record(number);
    let solution = SOLUTIONS.split("\n## ").nth(number).expect("a solution");
    let examples = Vec::from_iter(solution.split("\n$ balsa ").skip(1));
    assert!(examples.len() >= 3);
    for example in examples {
        let (command, quoted) = example.split_once('\n').expect("its output");
        let said = folder.balsa(&command.replace("kubectl", &kubectl_program().to_string_lossy()));
        for line in quoted.lines().take_while(|line| *line != "```") {
            assert!(has_line(&said.out, line), "`balsa {command}` does not print {line:?}:\n{}{}", said.out, said.err);
        }
    }
}

#[test]
fn the_idle_replica() {
    record(1);
}

#[test]
fn the_missing_database() {
    record(2);
}

#[test]
fn no_room_on_an_empty_node() {
    solve(3);
}

#[test]
fn two_of_everything() {
    record(4);
}

#[test]
fn requests_into_the_void() {
    record(5);
}

mod long {
    #[test]
    fn all_solutions_print_what_the_course_says() {
        (1..=5).for_each(super::solve);
    }
}
