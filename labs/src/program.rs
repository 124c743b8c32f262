//! A student's program: compiling it, calling it over JSON lines, caching its answers and checking that they repeat.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};
use serde_json::Value;
use tempfile::TempDir;

use crate::catalog::Language;
use crate::folder::{RUN, languages};
use crate::sandbox::{Limits, Sandbox};
use crate::sim::{Place, Student};

const RUNNING: Limits = Limits { memory_mib: 512, processes: 16, output_kib: 64 };
const COMPILING: Limits = Limits { memory_mib: 4096, processes: 256, output_kib: 1024 };
const COMPILE_TIME: Duration = Duration::from_secs(300);
const CACHE_MIB: usize = 256;

/// A program that is ready to start.
pub struct Program {
    folder: PathBuf,
    executable: PathBuf,
    arguments: &'static [&'static str],
    /// For one answer.
    timeout: Duration,
    _build: TempDir,
}

impl Program {
    pub fn build(folder: &Path, timeout: Duration) -> Result<Self> {
        let (folder, build) = (folder.canonicalize()?, TempDir::new()?);
        let binary = build.path().join("lab");
        let (executable, arguments): (_, &[&str]) = match languages(&folder)[..] {
            _ if folder.join(RUN).is_file() => (folder.join(RUN), &[]),
            [Language::Python] => ("python3".into(), &["-B", "main.py"]),
            [Language::Rust] => {
                compile(&folder, "rustc", &["--edition=2021", "-Awarnings", "-Ccodegen-units=1", "main.rs"], &binary)?;
                (binary, &[])
            }
            [Language::Go] => {
                compile(&folder, "go", &["build", "-buildvcs=false"], &binary)?;
                (binary, &[])
            }
            _ => bail!("the folder needs exactly one of lab.py, lab.rs and lab.go, or an executable named {RUN}"),
        };
        Ok(Self { folder, executable, arguments, timeout, _build: build })
    }

    pub fn start(&self) -> Result<Process> {
        let mut command = Command::new(&self.executable);
        command.args(self.arguments).current_dir(&self.folder).envs([("PYTHONHASHSEED", "0"), ("GOMAXPROCS", "1")]);
        Ok(Process { sandbox: Sandbox::start(command, RUNNING)?, timeout: self.timeout, calls: 0 })
    }
}

fn compile(folder: &Path, compiler: &str, arguments: &[&str], binary: &Path) -> Result<()> {
    let mut command = Command::new(compiler);
    command.args(arguments).arg("-o").arg(binary).current_dir(folder);
    command.envs([("CGO_ENABLED", "0"), ("GOTOOLCHAIN", "local"), ("GOWORK", "off")]);
    let mut sandbox = Sandbox::start(command, COMPILING)?;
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
        self.exchange(function, input).map_err(|error| {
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
        String::from_utf8_lossy(&self.sandbox.errors).into_owned()
    }

    fn exchange(&mut self, function: &str, input: &str) -> Result<String> {
        self.calls += 1;
        let (id, start) = (self.calls, Instant::now());
        self.sandbox.errors.clear();
        self.sandbox.input.extend(format!("{{\"id\":{id},\"call\":\"{function}\",\"input\":{input}}}\n").bytes());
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

fn parse(line: &str, id: u64) -> Result<String> {
    let line = line.trim_start_matches('\u{feff}').trim();
    let reply: Value = serde_json::from_str(line).unwrap_or_default();
    let Some(answer) = reply.get("answer").filter(|_| reply["id"] == id) else {
        bail!("printed `{line:.100}` instead of {{\"id\":{id},\"answer\":...}}; debug output belongs on standard error");
    };
    ensure!(!answer.is_null(), "returned nothing (null or None)");
    ensure!(in_range(answer), "returned {:.200}, but numbers must be integers from 0 to 2^53", answer.to_string());
    Ok(answer.to_string())
}

fn in_range(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.as_u64().is_some_and(|number| number <= 1 << 53),
        Value::Array(items) => items.iter().all(in_range),
        Value::Object(fields) => fields.values().all(in_range),
        _ => true,
    }
}

struct Cached {
    answer: String,
    printed: String,
    place: Place,
    order: usize,
}

/// A running program that is asked each distinct question once. This makes seeds cheap, and is sound because [`Self::verify`]
/// checks that the functions are pure.
pub struct Session<'a> {
    program: &'a Program,
    process: Process,
    cache: HashMap<(&'static str, String), Cached>,
    bytes: usize,
    started: Instant,
    budget: Duration,
    /// The place and input of the latest call, to explain an error.
    pub last: Option<(Place, String)>,
}

impl<'a> Session<'a> {
    pub fn start(program: &'a Program, budget: Duration) -> Result<Self> {
        Ok(Self {
            program,
            process: program.start()?,
            cache: HashMap::new(),
            bytes: 0,
            started: Instant::now(),
            budget,
            last: None,
        })
    }

    fn check_budget(&self) -> Result<()> {
        ensure!(self.started.elapsed() < self.budget, "your program needed more than {} s in total", self.budget.as_secs());
        ensure!(self.bytes <= CACHE_MIB << 20, "your program printed more than {CACHE_MIB} MiB in total");
        Ok(())
    }

    /// The debug output of a call since the last [`Self::verify`].
    pub fn printed(&self, function: &'static str, input: &str) -> String {
        self.cache.get(&(function, input.to_owned())).map(|cached| cached.printed.clone()).unwrap_or_default()
    }

    /// Asks a new process all cached questions in reverse order, which exposes randomness, clocks and state kept between calls.
    /// Empties the cache.
    pub fn verify(&mut self) -> Result<()> {
        let mut calls: Vec<_> = self.cache.drain().collect();
        calls.sort_unstable_by_key(|(_, cached)| cached.order);
        self.bytes = 0;
        let (mut second, mut earliest) = (self.program.start()?, None);
        for ((function, input), cached) in calls.into_iter().rev() {
            self.check_budget()?;
            self.last = Some((cached.place, input.clone()));
            let again = second.call(function, &input)?;
            if again != cached.answer {
                earliest = Some((function, input, cached, again));
            }
        }
        let Some((function, input, Cached { answer, place, .. }, again)) = earliest else { return Ok(()) };
        self.last = Some((place, input));
        bail!(
            "your program is not deterministic, first at step {}\n  \
             For the same input, {function} returned {answer:.300} and then {again:.300}.\n  \
             Look for random numbers, clocks, global variables and loops over unordered maps.",
            place.step
        )
    }

    pub fn leaves_processes(self) -> bool {
        self.process.sandbox.leaves_processes()
    }
}

impl Student for Session<'_> {
    fn answer(&mut self, function: &'static str, input: &str, place: Place) -> Result<String> {
        self.last = Some((place, input.to_owned()));
        self.check_budget()?;
        let key = (function, input.to_owned());
        if let Some(cached) = self.cache.get(&key) {
            return Ok(cached.answer.clone());
        }
        let answer = self.process.call(function, input)?;
        let printed = format!("{:.1000}", self.process.printed());
        self.bytes += input.len() + answer.len() + printed.len();
        self.cache.insert(key, Cached { answer: answer.clone(), printed, place, order: self.cache.len() });
        Ok(answer)
    }
}
