//! Commands that can be pasted: their quoting, and the check of that promise for tests.
//!
//! A command is printed as a piece in [`Style::Command`](crate::Style), or between backticks in a sentence. Wrapping breaks neither.

use std::process::Command;

use crate::escape::is_unsafe;
use crate::{Screen, Text};

/// From a very narrow terminal to a wide one.
const WIDTHS: [usize; 4] = [20, 60, 80, 120];

/// Text as one word of a POSIX shell. A control character cannot be shown, so `printf` makes it; the shell drops line ends at the end.
pub fn shell_word(text: &str) -> String {
    let quoted = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
    if text.contains(is_unsafe) {
        let escape = |c: char| match c {
            '\n' => r"\n".to_owned(),
            _ if is_unsafe(c) || c == '\\' => c.to_string().bytes().map(|byte| format!("\\0{byte:03o}")).collect(),
            _ => c.to_string(),
        };
        return format!("\"$(printf %b {})\"", quoted(&text.chars().map(escape).collect::<String>()));
    }
    // zsh expands a word that begins with `=`.
    let is_plain = !text.starts_with('=') && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_=:,./+@".contains(c));
    if is_plain && !text.is_empty() { text.to_owned() } else { quoted(text) }
}

/// For tests: panics unless each command of the text is whole on one row at each of `WIDTHS`, and `sh` parses it.
///
/// Not all that is marked as a command is one, as flags and YAML show; `is_for_shell` decides. Returns how many were.
pub fn assert_pastable(text: &Text, is_for_shell: impl Fn(&str) -> bool) -> usize {
    let screens = WIDTHS.map(|width| text.render(Screen { width: Some(width), has_colour: false }));
    let mut commands = text.commands();
    commands.retain(|command| is_for_shell(command));
    for command in &commands {
        for screen in &screens {
            assert!(screen.lines().any(|row| row.contains(command.trim())), "`{command}` is broken in:\n{screen}");
        }
        let parsed = Command::new("sh").args(["-n", "-c", command]).output().expect("a shell");
        assert!(parsed.status.success(), "`{command}`: {}", String::from_utf8_lossy(&parsed.stderr));
    }
    commands.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_each_printed_word_as_it_was() {
        for word in ["a=b:c/d", "", "=a", "a b", "it's $HOME `id` \\n *", "~", "#", "-a\n\tb 'c' \\n %s \u{1b}1\u{202e}"] {
            let printed = Text::command(format!("printf %s. {}", shell_word(word)), "a comment that is longer than a row");
            let screen = printed.render(Screen { width: Some(20), has_colour: false });
            let output = Command::new("sh").args(["-e", "-c", &screen]).output().expect("a shell");
            assert!(output.status.success(), "{screen}");
            assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{word}."), "{screen}");
        }
    }
}
