//! Text for the terminal: printing it safely, and commands that are meant to be pasted.

use std::fmt::Display;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use balsa_terminal::{Line, Output, Style, Text};

/// What a person types for this command.
pub fn command() -> String {
    if std::env::args_os().next().is_some_and(|program| Path::new(&program).file_stem() == Some("balsa-lab".as_ref())) {
        return "balsa-lab".into();
    }
    format!("{} lab", balsa())
}

/// What a person types for `balsa`.
pub fn balsa() -> String {
    std::env::var("BALSA_COMMAND").unwrap_or_else(|_| "balsa".into())
}

/// ` --flag 'path'` for a command line that is meant to be pasted, or nothing.
pub fn flag(name: &str, path: Option<&Path>) -> String {
    path.map(|path| format!(" {name} {}", quoted(path))).unwrap_or_default()
}

/// A path as one word of a POSIX shell, or of PowerShell on Windows.
pub fn quoted(path: &Path) -> String {
    let text = path.to_string_lossy();
    let start = if text.starts_with('-') { "./" } else { "" };
    let mut word = String::new();
    for letter in text.chars() {
        match letter {
            // PowerShell takes typographic quotes for quotes too.
            '\'' | '\u{2018}'..='\u{201b}' if cfg!(windows) => word.extend([letter, letter]),
            '\'' => word += r"'\''",
            _ => word.push(letter),
        }
    }
    format!("'{start}{word}'")
}

/// Set by `-o json`, which keeps standard output for the JSON.
static USES_STDERR: AtomicBool = AtomicBool::new(false);

pub fn set_output(output: Output) {
    USES_STDERR.store(output == Output::Json, Ordering::Relaxed);
}

/// A closed pipe is not an error.
pub fn show(text: impl Into<Text>) {
    if USES_STDERR.load(Ordering::Relaxed) {
        balsa_terminal::eprint(text);
    } else {
        balsa_terminal::print(text).ok();
    }
}

/// Prints lines that may hold a student's text.
pub fn say(lines: &str) {
    show(plain(lines));
}

pub fn plain(lines: &str) -> Text {
    Text::message(Line::default(), &printable(lines))
}

/// Prints a command to paste, after a label.
pub fn suggest(label: &str, command: impl Display) {
    show(Style::Bold.of(label).hang().with(Style::Command, command));
}

/// Without the characters that steer a terminal or that XML forbids.
pub fn printable(text: &str) -> String {
    text.replace(|letter: char| (letter.is_control() && !"\n\t".contains(letter)) || "\u{fffe}\u{ffff}".contains(letter), "?")
}
