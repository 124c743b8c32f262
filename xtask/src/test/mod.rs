//! `test`: compiles and selects the tests of the catalog, runs them in a pool, and reports. README's command and CI are this.

mod arm64;
mod builds;
mod catalog;
mod clusters;
#[cfg(test)]
mod coverage;
mod engine;
mod harness;
mod inputs;
mod lint;
mod marks;
mod needs;
mod options;
mod pool;
mod process;
mod results;
mod selection;
mod summary;
mod worker;

use std::collections::BTreeSet;
use std::fs;
use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_cluster::state::select;
use balsa_host::duration;

use crate::program;
use catalog::{ALL, EXTENDED, Load, ROTATION, SLOW, SUITES, Suite};
use engine::TestEngine;
use harness::Program;
use inputs::Inputs;
pub use needs::Needs;
pub use options::Options;
use pool::Pool;
use results::Results;
use selection::{Selection, Test};
use summary::Row;
use worker::Environment;

/// The tests that are written in this program.
#[derive(Clone, Copy, clap::ValueEnum)]
pub enum Check {
    Lint,
    Arm64,
}

impl Check {
    pub fn run(self) -> Result<()> {
        match self {
            Self::Lint => lint::lint(),
            Self::Arm64 => arm64::test(),
        }
    }
}

/// A test that fails does not stop the others.
pub fn test(options: &Options) -> Result<()> {
    let started = Instant::now();
    let root = select::repository()?;
    let folder = root.join(".balsa/results");
    let junit = folder.join("junit.xml");
    if !options.list {
        // After an early error, that of the last call would look like this one's.
        fs::remove_file(&junit).ok();
    }
    let selection = options.selection()?;
    let is_whole_level = selection.has(ALL) || selection.has(SLOW);
    let is_strict = options.no_skips || is_whole_level;
    inputs::check_variables(&inputs::variables(), is_strict)?;
    if let Some(program) = &options.program {
        program::choose(program)?;
    }
    let suites: Vec<&Suite> = SUITES.iter().filter(|suite| selection.may_run(suite)).collect();
    if let Some(file) = &options.build_only {
        return fs::write(file, builds::tests(&suites)?).with_context(|| format!("{}", file.display()));
    }
    let programs = Program::load(&match &options.built {
        Some(file) => fs::read_to_string(file).with_context(|| format!("{}", file.display()))?,
        None => builds::tests(&suites)?,
    })?;
    let tests = selection.choose(selection::tests_of(&programs)?);
    ensure!(!tests.is_empty(), "no test is selected: `cargo balsa test all slow --list` prints every test with its group");
    if options.list {
        tests.iter().for_each(|test| println!("{:<9}{}", format!("{:?}", test.level).to_lowercase(), test.title()));
        return Ok(());
    }
    if let Some(index) = selection.rotation.filter(|_| selection.has(EXTENDED)) {
        eprintln!("== part {} of {ROTATION} of the rotation", index + 1);
    }

    let inputs = Inputs::read(&root, &program::path()?)?;
    let results = Results::open(folder, &inputs, &tests, is_whole_level)?;
    if options.fresh {
        results.forget()?;
    }
    let missing: Vec<&Test> = tests.iter().filter(|test| results.of(test).is_none()).collect();
    eprintln!("== {} tests to run, {} have passed in earlier calls", missing.len(), tests.len() - missing.len());
    let environment = environment(&selection, &missing, options.keep)?;
    process::catch_signals()?;
    Pool { environment: &environment, results: &results, size: options.pool_size(&selection), keep: options.keep }
        .run(&missing)?;
    if let [only] = &missing[..] {
        print!("{}", worker::read(&results.output(only, false)));
    }

    let row = |test: &Test| Row {
        group: test.suite.group,
        name: test.name.clone(),
        record: results.of(test),
        command: options.command_for(test),
    };
    let rows: Vec<Row> = tests.iter().map(row).collect();
    fs::write(&junit, summary::junit(&rows)?).with_context(|| format!("{}", junit.display()))?;
    eprint!("{}", summary::render(&rows)?);
    for group in &environment.needs.unmet {
        eprintln!("The group {group} lacks a program: `tests/needs {group}` says which");
    }
    eprintln!("This call took {}. JUnit: {}", duration(started.elapsed()), junit.display());
    if let Some(path) = results.changed.get() {
        bail!("{} changed during this call, so the passes after that do not count", path.display());
    }
    summary::verdict(&rows, is_strict)
}

/// README's command installs nothing.
fn environment(selection: &Selection, tests: &[&Test], keep: bool) -> Result<Environment> {
    let may_install = !selection.is_only_quick();
    let needs_engine = tests.iter().any(|test| test.load() != Load::Computes);
    let engine = needs_engine.then(|| TestEngine::ensure(may_install, keep)).transpose()?;
    let groups: BTreeSet<&str> = tests.iter().map(|test| test.suite.group).collect();
    let needs = if may_install { Needs::provide(&groups)? } else { Needs::default() };
    Ok(Environment { engine, needs, go_flags: builds::go_flags() })
}
