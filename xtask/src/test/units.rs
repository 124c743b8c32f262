//! Runs unit tests. Many of them wait for timers or other processes, so two programs run at once.

use std::io::{Read as _, Seek as _};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_host::duration;

use super::harness::Program;
use super::summary::{Summary, panics};

const AT_ONCE: usize = 2;

/// Which tests of a program are run.
pub enum Kind {
    Usual,
    Ignored,
}

/// Runs the tests that `wants` accepts by package and name. Each program gets one line, and its whole output if it fails.
pub fn run(
    programs: &[Program],
    kind: &Kind,
    wants: impl Fn(&str, &str) -> bool,
    variables: &[(&str, Option<PathBuf>)],
    summary: &Summary,
) -> Result<()> {
    let mut runs = Vec::new();
    for program in programs.iter().filter(|program| !program.is_suite()) {
        let ignored = program.ignored_tests()?;
        let mut tests = match kind {
            Kind::Usual => program.tests()?.into_iter().filter(|name| !ignored.contains(name)).collect(),
            Kind::Ignored => ignored,
        };
        tests.retain(|name| wants(&program.package, name));
        if let Some(mut command) = Program::select(program.command()?, &tests) {
            summary.collect_skips(command.envs(variables.iter().filter_map(|(name, path)| Some((name, path.as_ref()?)))));
            summary.count(tests.len());
            runs.push((program, tests.len(), command));
        }
    }
    // The store's tests take longest, so they must not start last.
    runs.sort_by_key(|(program, ..)| !program.package.starts_with("balsa-store"));
    let queue = Mutex::new(runs.into_iter());
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
    let errors = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(|| {
                while let Some((program, count, mut command)) = next() {
                    let name = format!("{} ({})", program.package, program.target);
                    let started = Instant::now();
                    let result = run_quietly(&mut command);
                    let mark = if result.is_ok() { '✓' } else { '✗' };
                    eprintln!("  {mark} {name}: {count} tests, {}", duration(started.elapsed()));
                    let error = result.err().map(|error| format!("{name}: {error:#}"));
                    errors.lock().unwrap_or_else(PoisonError::into_inner).extend(error);
                }
            });
        }
    });
    let errors = errors.into_inner().unwrap_or_else(PoisonError::into_inner);
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}

fn run_quietly(command: &mut Command) -> Result<()> {
    // Not a pipe, which a process that a test has left behind would keep open.
    let mut file = tempfile::tempfile().context("cannot create a temporary file")?;
    let status = command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file.try_clone()?).status()?;
    if status.success() {
        return Ok(());
    }
    let mut output = Vec::new();
    file.rewind().and_then(|()| file.read_to_end(&mut output))?;
    let output = String::from_utf8_lossy(&output);
    eprint!("{output}");
    bail!("the tests failed ({status}){}", panics(output.lines().map(str::to_owned)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_is_killed_fails() {
        let error = run_quietly(Command::new("sh").args(["-c", "kill -9 $$"])).expect_err("a signal ends it");
        assert!(error.to_string().contains("SIGKILL"), "{error}");
        assert!(run_quietly(&mut Command::new("true")).is_ok());
    }
}
