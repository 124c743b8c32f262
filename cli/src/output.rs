//! Standard output.

use std::io::{ErrorKind, Write as _};

use anyhow::{Context as _, Result};
use balsa_explain::terminal::printable;

/// Prints text that may quote users' objects and logs. A closed pipe, as after `| head`, ends the program quietly.
pub fn print(text: &str) -> Result<()> {
    match std::io::stdout().write_all(printable(text).as_bytes()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => std::process::exit(0),
        result => result.context("cannot write to standard output"),
    }
}
