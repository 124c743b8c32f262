//! Text for the terminal: printing it safely, and commands that are meant to be pasted.

use std::io::Write as _;
use std::path::Path;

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

/// Prints a line that may hold a student's text. A closed pipe is not an error.
pub fn say(line: &str) {
    let _ = writeln!(std::io::stdout(), "{}", printable(line));
}

/// Without the characters that steer a terminal or that XML forbids.
pub fn printable(text: &str) -> String {
    text.replace(|letter: char| (letter.is_control() && !"\n\t".contains(letter)) || "\u{fffe}\u{ffff}".contains(letter), "?")
}
