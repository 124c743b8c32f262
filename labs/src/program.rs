//! A student's program: compiling it, and calling it over JSON lines.

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;
mod tools;

use std::env::consts::EXE_SUFFIX;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use serde_json::Value;
use tempfile::TempDir;

use crate::catalog::Language;
use crate::folder::{RUN, languages};
use crate::sandbox::{Limits, Sandbox, User};

/// The default time limit for one answer.
pub const TIMEOUT: Duration = Duration::from_secs(10);
const RUNNING: Limits = Limits { memory_mib: 512, processes: 16, output_kib: 64 };
const COMPILING: Limits = Limits { memory_mib: 4096, processes: 256, output_kib: 1024 };
const COMPILE_TIME: Duration = Duration::from_secs(300);

/// A program that is ready to start.
pub struct Program {
    folder: PathBuf,
    executable: PathBuf,
    arguments: &'static [&'static str],
    /// For one answer.
    timeout: Duration,
    user: Option<User>,
    _build: TempDir,
}

impl Program {
    pub fn build(folder: &Path, timeout: Duration) -> Result<Self> {
        Self::build_as(folder, timeout, None)
    }

    /// With a user's name, the compiler and the program run as that user, on a copy of the folder. That needs root on Linux.
    pub fn build_as(folder: &Path, timeout: Duration, user: Option<&str>) -> Result<Self> {
        // On Windows a canonical path starts with `\\?\`, which cmd.exe does not understand.
        let folder = if cfg!(windows) { std::path::absolute(folder)? } else { folder.canonicalize()? };
        let (user, build) = (user.map(|name| User::new(name, &folder)).transpose()?, TempDir::new()?);
        let (folder, place) = user.as_ref().map_or_else(|| (folder, build.path().into()), |user| (user.folder(), user.home()));
        let binary = place.join(format!("lab{EXE_SUFFIX}"));
        let compile =
            |compiler, arguments| compile(&folder, compiler, arguments, &binary, user.as_ref()).map(|()| binary.clone());
        let (executable, arguments): (_, &[&str]) = match (tools::run_file(&folder)?, &languages(&folder)[..]) {
            (Some(file), _) => (file, &[]),
            (_, [Language::Python]) => (tools::python()?, &["-B", "main.py"]),
            (_, [Language::Rust]) => (compile("rustc", &["--edition=2021", "-Awarnings", "-Ccodegen-units=1", "main.rs"])?, &[]),
            (_, [Language::Go]) => (compile("go", &["build", "-buildvcs=false"])?, &[]),
            _ => bail!("the folder needs exactly one of lab.py, lab.rs and lab.go, or an executable named {RUN}"),
        };
        Ok(Self { folder, executable, arguments, timeout, user, _build: build })
    }

    pub fn start(&self) -> Result<Process> {
        let mut command = Command::new(&self.executable);
        command.args(self.arguments).current_dir(&self.folder);
        command.envs([("PYTHONHASHSEED", "0"), ("PYTHONUTF8", "1"), ("GOMAXPROCS", "1")]);
        Ok(Process { sandbox: Sandbox::start(command, RUNNING, self.user.as_ref())?, timeout: self.timeout, calls: 0 })
    }
}

/// Fails if a program that runs as this user could read the file.
pub fn ensure_hidden(file: &Path, user: &str) -> Result<()> {
    let (empty, mut command) = (TempDir::new()?, Command::new("/bin/sh"));
    command.args(["-c", r#"test ! -r "$0""#]).arg(file.canonicalize()?);
    let account = User::new(user, empty.path())?;
    let status = Sandbox::start(command, RUNNING, Some(&account))?.wait(COMPILE_TIME)?;
    ensure!(status.success(), "the user {user} can read {}; make it root's alone with `chmod 600`", file.display());
    Ok(())
}

fn compile(folder: &Path, compiler: &str, arguments: &[&str], binary: &Path, user: Option<&User>) -> Result<()> {
    let mut command = Command::new(tools::compiler(compiler, user));
    command.args(arguments).arg("-o").arg(binary).current_dir(folder);
    command.envs([("CGO_ENABLED", "0"), ("GOTOOLCHAIN", "local"), ("GOWORK", "off")]);
    let mut sandbox = Sandbox::start(command, COMPILING, user)?;
    let status = sandbox.wait(COMPILE_TIME).map_err(|error| anyhow!("{compiler} {error}"))?;
    ensure!(status.success(), "your program does not compile\n{:.4000}", String::from_utf8_lossy(&sandbox.errors).trim_end());
    Ok(())
}

pub struct Process {
    sandbox: Sandbox,
    timeout: Duration,
    calls: u64,
}

impl Process {
    /// The answer, as JSON in a canonical form.
    pub fn call(&mut self, function: &str, input: &str) -> Result<String> {
        let answer = self.exchange(function, input).and_then(|answer| {
            ensure!(!answer.is_null(), "returned nothing (null or None)");
            ensure!(in_range(&answer), "returned {:.200}, but numbers must be integers from 0 to 2^53", answer.to_string());
            Ok(answer.to_string())
        });
        self.with_output(function, answer)
    }

    /// The answer, which may be any JSON.
    pub fn tell(&mut self, function: &str, input: &str) -> Result<Value> {
        let answer = self.exchange(function, input);
        self.with_output(function, answer)
    }

    pub fn leaves_processes(self) -> bool {
        self.sandbox.leaves_processes()
    }

    /// Fails if the program ends with an error although it was asked nothing.
    pub fn check_start(mut self) -> Result<()> {
        let failed = self.sandbox.wait(self.timeout).is_ok_and(|status| !status.success());
        ensure!(!failed, "your program does not start\n{:.4000}", self.printed().trim_end());
        Ok(())
    }

    /// Adds what the program has printed to an error.
    fn with_output<T>(&self, function: &str, result: Result<T>) -> Result<T> {
        result.map_err(|error| {
            let printed = self.printed();
            let lines: Vec<String> = printed.lines().map(|line| format!("\n  | {line:.200}")).collect();
            // Go and Rust name the cause first, Python last.
            let lines =
                if lines.len() > 16 { [&lines[..8], &["\n  | ...".into()], &lines[lines.len() - 8..]].concat() } else { lines };
            anyhow!("in {function}, your program {error}{}", lines.concat())
        })
    }

    /// Its debug output during the last call.
    pub fn printed(&self) -> String {
        String::from_utf8_lossy(&self.sandbox.errors).replace("\r\n", "\n")
    }

    fn exchange(&mut self, function: &str, input: &str) -> Result<Value> {
        self.calls += 1;
        let (id, start) = (self.calls, Instant::now());
        self.sandbox.errors.clear();
        self.sandbox.input.extend(request(id, function, input).bytes());
        loop {
            let status = self.sandbox.pump()?;
            if let Some(end) = self.sandbox.output.iter().position(|byte| *byte == b'\n') {
                return parse(&String::from_utf8_lossy(self.sandbox.output.drain(..=end).as_slice()), id);
            }
            if let Some(status) = status {
                let printed = self.printed();
                let exhausted =
                    ["MemoryError", "memory allocation of", "out of memory"].iter().any(|text| printed.contains(text));
                ensure!(!exhausted, "used more than {} MiB of memory", RUNNING.memory_mib);
                bail!("{} without answering ({status})", if status.success() { "exited" } else { "crashed" });
            }
            ensure!(start.elapsed() < self.timeout, "gave no answer within {} s", self.timeout.as_secs());
        }
    }
}

/// The line of a call; `input` is JSON.
pub fn request(id: u64, function: &str, input: &str) -> String {
    format!("{{\"id\":{id},\"call\":\"{function}\",\"input\":{input}}}\n")
}

fn parse(line: &str, id: u64) -> Result<Value> {
    let line = line.trim_start_matches('\u{feff}').trim();
    let mut reply: Value = serde_json::from_str(line).unwrap_or_default();
    if reply["id"] != id || reply.get("answer").is_none() {
        bail!("printed `{line:.100}` instead of {{\"id\":{id},\"answer\":...}}; debug output belongs on standard error");
    }
    Ok(reply["answer"].take())
}

fn in_range(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.as_u64().is_some_and(|number| number <= 1 << 53),
        Value::Array(items) => items.iter().all(in_range),
        Value::Object(fields) => fields.values().all(in_range),
        _ => true,
    }
}
