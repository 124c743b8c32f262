//! Running other programs, with errors that say what was run and what it printed.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// Why a program did not do what it was run for.
#[derive(Debug)]
pub struct Error(pub String);

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

/// What running a program gives.
pub type Result<T> = std::result::Result<T, Error>;

/// Whether `program` is on PATH (or, with a slash in it, there at all).
pub fn exists(program: &str) -> bool {
    find(program).is_some()
}

/// Where `program` is: on PATH, or in the folders where system programs live.
pub fn find(program: &str) -> Option<PathBuf> {
    if program.contains('/') {
        return Path::new(program).exists().then(|| program.into());
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(["/usr/sbin", "/sbin", "/usr/local/sbin"].map(Into::into))
        .map(|folder| folder.join(program))
        .find(|candidate| candidate.is_file())
}

fn shown(command: &Command) -> String {
    let words: Vec<String> = std::iter::once(command.get_program())
        .chain(command.get_args())
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    words.join(" ")
}

/// Runs to the end and returns what was printed; failure carries the last lines of standard error.
pub fn output(command: &mut Command) -> Result<String> {
    let line = shown(command);
    let Output { status, stdout, stderr } =
        command.stdin(Stdio::null()).output().map_err(|error| Error(format!("cannot run `{line}`: {error}")))?;
    if !status.success() {
        let text = String::from_utf8_lossy(&stderr);
        let lines: Vec<&str> = text.trim().lines().collect();
        let tail = &lines[lines.len().saturating_sub(12)..];
        return Err(Error(format!("`{line}` failed ({status}):\n{}", tail.join("\n"))));
    }
    Ok(String::from_utf8_lossy(&stdout).into_owned())
}

/// Runs to the end with the terminal handed on.
pub fn inherit(command: &mut Command) -> Result<()> {
    let line = shown(command);
    let status = command.status().map_err(|error| Error(format!("cannot run `{line}`: {error}")))?;
    if !status.success() {
        return Err(Error(format!("`{line}` failed ({status})")));
    }
    Ok(())
}
