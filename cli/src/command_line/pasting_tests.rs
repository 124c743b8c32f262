//! Every command that Balsa prints can be pasted: it stays on one row at 80 columns and other widths, and a shell parses it.
//!
//! Most commands are in errors that no unit test can provoke, so the messages are also taken from the sources.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use balsa_terminal::{Line, assert_pastable};

use super::tests::tree;
use super::*;

const PROGRAMS: [&str; 10] = ["balsa", "cargo", "docker", "export", "helm", "kubectl", "podman", "printf", "sudo", "systemctl"];

fn starts_with_program(text: &str) -> bool {
    text.trim_start_matches([' ', '(']).split_once(' ').is_some_and(|(word, _)| PROGRAMS.contains(&word) || word.contains("=$("))
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// The commands in a sentence that lack backticks, so that wrapping could break them. One that begins the text is a piece of its own.
fn unmarked(sentence: &str) -> Vec<String> {
    static VERBS: LazyLock<Command> = LazyLock::new(|| verbs("balsa"));
    let is_command = |program: &str, verb: &str| match program {
        "balsa" => VERBS.find_subcommand(verb).is_some(),
        "kubectl" => verb.starts_with('-') || tips::KUBECTL.split('|').any(|known| known == verb),
        "docker" => ["build", "compose", "exec", "logs", "pull", "rm", "run", "start"].contains(&verb),
        _ => ["sudo", "systemctl"].contains(&program),
    };
    let prose = Vec::from_iter(sentence.split('`').step_by(2)).join("`");
    let words = Vec::from_iter(prose.split(' ').map(|word| word.trim_start_matches('(')));
    let follows_shell_syntax = |before: &str| ["|", "&&", "--"].contains(&before);
    let found = words.windows(3).filter(|three| !follows_shell_syntax(three[0]) && is_command(three[1], three[2]));
    found.filter(|_| !starts_with_program(sentence)).map(|three| format!("{} in: {sentence}", three[1..].join(" "))).collect()
}

/// The string literals of a file outside its tests, with `X` for each value that is filled in.
fn messages(code: &str) -> Vec<String> {
    let code = code.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines = Vec::from_iter(code.lines().map(str::trim_start).filter(|line| !line.starts_with("//")));
    // A quote within a literal is a NUL until the literals are apart.
    let code = lines.join("\n").replace("\\\\", "").replace("\\\n", "").replace("'\"'", "").replace("\\\"", "\0");
    let mut parts = code.split("r#\"");
    let mut code = parts.next().unwrap_or_default().to_owned();
    for (raw, rest) in parts.filter_map(|part| part.split_once("\"#")) {
        code += &format!("\"{}\"{rest}", raw.replace('"', "\0").replace('\\', ""));
    }
    let fill = |literal: &str| {
        let literal = literal.replace("{{", "\u{1}").replace("}}", "\u{2}");
        let text = Vec::from_iter(literal.split(['{', '}']).step_by(2)).join("X");
        text.replace('\0', "\"").replace('\u{1}', "{").replace('\u{2}', "}")
    };
    let literals = Vec::from_iter(code.split('"').skip(1).step_by(2).map(fill));
    literals.iter().flat_map(|literal| literal.split("\\n")).map(str::to_owned).collect()
}

#[test]
fn commands_in_help() {
    let mut count = 0;
    for program in ["balsa", "cargo balsa"] {
        let root = everything(program);
        for topic in tree(Topic::new(&root)) {
            for length in [Length::Short, Length::Long] {
                count += assert_pastable(&topic.help(length), |text| text.contains("balsa ") || starts_with_program(text));
            }
        }
    }
    assert!(count > 300, "{count}");
}

/// The golden files have the answers for a pipe, in which an indented line that starts with a program is a command.
#[test]
fn commands_in_the_answers_of_why_and_story() {
    let mut count = 0;
    let mut loose = Vec::new();
    for path in files(Path::new("../cluster/diagnosis/testcases")) {
        let case = fs::read_to_string(path).expect("a case");
        let answers = case.split_once("\n---\n").map_or("", |(_, answers)| answers);
        let mut text = Text::default();
        for line in answers.lines() {
            let command = line.strip_prefix("  ").filter(|rest| !rest.starts_with(' ') && starts_with_program(rest));
            text.append(command.map_or_else(|| Line::from(line).into(), |command| Text::command(command, "")));
            loose.extend(unmarked(line));
        }
        count += assert_pastable(&text, starts_with_program);
    }
    assert_eq!(loose, [""; 0]);
    assert!(count > 100, "{count}");
}

#[test]
fn commands_in_the_messages_of_all_verbs() {
    let mut count = 0;
    let mut loose = Vec::new();
    let folders = [".", "../chaos", "../cluster", "../labs/src", "../lib/host", "../lib/terminal"];
    for path in folders.into_iter().flat_map(|folder| files(Path::new(folder))) {
        let name = path.to_string_lossy();
        if !name.ends_with(".rs") || name.ends_with("tests.rs") || name.ends_with("flags_page.rs") {
            continue;
        }
        for message in messages(&fs::read_to_string(&path).expect("a source")) {
            let is_for_shell = |text: &str| text.starts_with("X ") || starts_with_program(text);
            let is_whole_command = starts_with_program(&message) && !message.contains(['`', '\n']);
            let text = if is_whole_command { Text::command(&message, "") } else { Line::from(&message).into() };
            count += assert_pastable(&text, is_for_shell);
            loose.extend(unmarked(&message).into_iter().map(|found| format!("{name}: {found}")));
        }
    }
    assert_eq!(loose, [""; 0]);
    assert!(count > 100, "{count}");
}
