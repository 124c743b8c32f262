//! Progress lines and results on the terminal.
//!
//! Errors in printing are ignored: Ctrl-C also ends the reader of a pipe, and the run still has to clean up.

use anyhow::Result;
use balsa_checks::{Verdict, seconds};
use balsa_terminal::{Line, Output, Style, Text};
use serde::Serialize;

use crate::clock::Clock;

/// Prints a line above the countdown.
pub fn progress(line: std::fmt::Arguments<'_>) {
    balsa_terminal::say!("{}", without_controls(&line.to_string()));
}

/// Prints a result in the chosen format.
pub fn print(output: Output, value: &impl Serialize, text: impl Into<Text>) -> Result<()> {
    match output {
        Output::Text => balsa_terminal::print(text).ok(),
        Output::Json => balsa_terminal::print_data(&balsa_terminal::json(value)?).ok(),
    };
    Ok(())
}

/// Prints a part of a result. It goes to standard error if standard output is for the JSON at the end.
pub fn print_part(output: Output, text: Text) {
    match output {
        Output::Text => drop(balsa_terminal::print(text)),
        Output::Json => balsa_terminal::eprint(text),
    }
}

/// Lines that may quote a user's program.
pub fn prose(text: &str) -> Text {
    without_controls(text).lines().map(Line::from).collect()
}

/// Lines that are never wrapped, so that they can be copied.
pub fn verbatim(text: &str) -> Text {
    without_controls(text).lines().map(|line| Style::Command.of(line)).collect()
}

pub fn coloured(verdict: Verdict) -> Line {
    let style = match verdict {
        Verdict::Pass => Style::Good,
        Verdict::Unknown => Style::Warning,
        Verdict::Fail => Style::Bad,
    };
    style.of(verdict)
}

/// The first line of a result.
pub fn headline(verdict: Verdict, sentence: &str) -> Text {
    Text::message(coloured(verdict).plain(": ").hang(), &without_controls(sentence))
}

/// [`progress`] with the run's present time.
pub fn announce(clock: Clock, line: std::fmt::Arguments<'_>) {
    let time = Style::Dim.of(format!("{:>7}  ", seconds(clock.now()))).hang();
    balsa_terminal::eprint(Text::message(time, &without_controls(&line.to_string())));
}

/// For an option that is accepted although it changes nothing.
pub fn warn_of_no_effect(option: &str, reason: &str) {
    balsa_terminal::warning!("{option} has no effect: {reason}");
}

pub fn without_controls(text: &str) -> String {
    text.replace(|c: char| c.is_control() && !"\n\t".contains(c), "\u{fffd}")
}
