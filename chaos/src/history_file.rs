//! `chaos check`: judges an operation history from a file, without a cluster.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_checks::Verdict;
use balsa_checks::application::{Isolation, Model, Rules, file};
use balsa_terminal::{Line, Output, Style};
use clap::Args;
use serde::de::{DeserializeOwned, IntoDeserializer as _};

use crate::report::history::HistoryReport;
use crate::terminal::{print, print_part, prose};

const MAX_BYTES: u64 = 128 << 20;

/// Flags of `chaos check`.
#[derive(Args, Debug, Clone)]
pub struct CheckOptions {
    /// A history as JSON lines or in Jepsen's EDN.
    file: PathBuf,
    /// What the operations act on: register, set, list or list-append.
    #[arg(long, value_parser = by_name::<Model>)]
    model: Model,
    /// The level that list-append must keep: read-committed, snapshot-isolation, serializable, strict-serializable, ….
    #[arg(long, value_name = "LEVEL", value_parser = by_name::<Isolation>, required_if_eq("model", "list-append"))]
    isolation: Option<Isolation>,
}

/// The names are those of an experiment file.
fn by_name<T: DeserializeOwned>(name: &str) -> Result<T, serde::de::value::Error> {
    T::deserialize(name.into_deserializer())
}

fn read(path: &Path) -> Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= MAX_BYTES, "it is over the limit of {} MiB", MAX_BYTES >> 20);
    String::from_utf8(bytes).context("it is not UTF-8")
}

/// Writes files only if `folder` is given.
pub fn check(options: &CheckOptions, folder: Option<&Path>, output: Output) -> Result<Verdict> {
    let rules = Rules::new(options.model, options.isolation, false).map_err(|cause| anyhow!(cause))?;
    let _activity = balsa_terminal::progress::begin("checking the history");
    let name = options.file.display().to_string();
    let sets = read(&options.file).and_then(|text| file::parse_sets(options.model, &text).map_err(|cause| anyhow!(cause)));
    let sets = sets.with_context(|| format!("cannot read {name}"))?;
    let reports = sets.iter().map(|(key, history)| {
        let set = key.as_ref().map(|key| format!("{name}, key {key:.80} (none of its {} sets has a worse verdict)", sets.len()));
        let report = HistoryReport::judge(set.as_ref().unwrap_or(&name).clone(), history, rules);
        (set, report)
    });
    let (set, report) = reports.max_by_key(|(_, report)| report.verdict).context("the file has no history")?;
    let mut text = report.text();
    if let Some(set) = set {
        text.append(prose(&format!("This is about {set}.\n")));
    }
    print(output, &report, text)?;
    if let Some(folder) = folder {
        print_part(output, Line::from("report: ").hang().with(Style::Link, report.save(folder)?.display()).into());
    }
    Ok(report.verdict)
}
