//! Progress lines on the terminal.

use std::io::{IsTerminal as _, Write as _};

use balsa_checks::seconds;

use crate::clock::Clock;

/// Prints a line in place of the countdown.
pub fn progress(line: std::fmt::Arguments<'_>) {
    let clear = if std::io::stderr().is_terminal() { "\r\x1b[K" } else { "" };
    writeln!(std::io::stderr(), "{clear}{}", without_controls(&line.to_string())).ok();
}

/// Prints a result. Ctrl-C also ends the reader of a pipe, and `println!` would then panic before the run has cleaned up.
pub fn print(text: &str) {
    writeln!(std::io::stdout(), "{}", without_controls(text)).ok();
}

/// [`progress`] with the run's present time.
pub fn announce(clock: Clock, line: std::fmt::Arguments<'_>) {
    progress(format_args!("{:>7}  {line}", seconds(clock.now())));
}

/// For an option that is accepted although it changes nothing.
pub fn warn_of_no_effect(option: &str, reason: &str) {
    progress(format_args!("warning: {option} has no effect: {reason}"));
}

pub fn without_controls(text: &str) -> String {
    text.replace(|c: char| c.is_control() && !"\n\t".contains(c), "\u{fffd}")
}
