//! Running a program to its end, and what it has said.

use std::io::{Seek as _, Write as _};
use std::process::Command;

/// What a program said.
#[derive(Debug, Clone)]
pub struct Said {
    /// Whether it exited with 0.
    pub success: bool,
    /// Exit code; −1 where a signal ended it.
    pub code: i32,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
    /// For the messages of failed expectations.
    command: String,
}

impl Said {
    /// Standard output, and then standard error.
    pub fn printed(&self) -> String {
        format!("{}{}", self.out, self.err)
    }

    #[track_caller]
    pub fn expect_success(self) -> Self {
        assert!(self.success, "{}: exit {}\n{}", self.command, self.code, self.printed());
        self
    }

    #[track_caller]
    pub fn expect_failure(self) -> Self {
        assert!(!self.success, "{} succeeds:\n{}", self.command, self.printed());
        self
    }

    /// Expects the exit code 1, and this text in standard error.
    #[track_caller]
    pub fn expect_refusal(&self, cause: &str) {
        assert!(self.code == 1 && self.err.contains(cause), "{} did not fail with {cause:?}: {}", self.command, self.printed());
    }
}

/// Runs a program to its end.
pub fn run(command: &mut Command) -> Said {
    let shown = format!("{command:?}");
    let output = command.output().unwrap_or_else(|error| panic!("cannot run {shown}: {error}"));
    Said {
        success: output.status.success(),
        code: output.status.code().unwrap_or(-1),
        out: String::from_utf8_lossy(&output.stdout).into_owned(),
        err: String::from_utf8_lossy(&output.stderr).into_owned(),
        command: shown,
    }
}

/// The same with this text as standard input.
pub fn run_with_input(command: &mut Command, input: &str) -> Said {
    let mut file = tempfile::tempfile().expect("a file");
    file.write_all(input.as_bytes()).and_then(|()| file.rewind()).expect("the input");
    run(command.stdin(file))
}
