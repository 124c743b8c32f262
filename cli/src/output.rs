//! Standard output, as text or as JSON.

use std::io::{self, ErrorKind};

use anyhow::{Context as _, Result};
pub use balsa_terminal::Output;
use balsa_terminal::Text;
use serde::Serialize;

/// Prints a verb's result in the format of `--output`.
pub fn report<T: Serialize>(output: Output, value: &T, text: impl FnOnce(&T) -> Text) -> Result<()> {
    match output {
        Output::Json => print(&balsa_terminal::json(value)?),
        Output::Text => show(text(value)),
    }
}

/// Prints text for people.
pub fn show(text: impl Into<Text>) -> Result<()> {
    written(balsa_terminal::print(text))
}

/// Prints data for programs, without wrapping or colour.
pub fn print(data: &str) -> Result<()> {
    written(balsa_terminal::print_data(data))
}

/// A closed pipe, as after `| head`, ends the program quietly.
fn written(result: io::Result<()>) -> Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => std::process::exit(0),
        result => result.context("cannot write to standard output"),
    }
}
