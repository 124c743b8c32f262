//! Results for machines: the exit code, JSON, JUnit and Gradescope's `results.json`.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};

use crate::folder;

/// The numbers are the exit codes.
#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    Right = 0,
    Wrong = 1,
    Undecided = 2,
}

/// The result of one submission, or of one chapter of a cluster.
#[derive(Serialize)]
pub struct Entry {
    pub name: String,
    pub outcome: Outcome,
    pub points: usize,
    pub max_points: usize,
    pub text: String,
    pub details: Value,
}

impl Entry {
    pub fn headline(&self) -> &str {
        self.text.lines().next().unwrap_or_default()
    }
}

#[derive(Args)]
pub struct Files {
    /// Write the results as JSON.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write the results as JUnit XML.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Write Gradescope's results.json.
    #[arg(long, value_name = "FILE")]
    gradescope: Option<PathBuf>,
}

impl Files {
    /// Writes the files that were asked for, and returns the outcome of the whole.
    pub fn write(&self, entries: &[Entry]) -> Result<Outcome> {
        if let Some(path) = &self.json {
            folder::write(path, &format!("{:#}\n", json!({"results": entries})))?;
        }
        if let Some(path) = &self.junit {
            folder::write(path, &junit(entries))?;
        }
        if let Some(path) = &self.gradescope {
            folder::write(path, &format!("{:#}\n", gradescope(entries)))?;
        }
        Ok([Outcome::Wrong, Outcome::Undecided]
            .into_iter()
            .find(|outcome| count(entries, *outcome) > 0)
            .unwrap_or(Outcome::Right))
    }
}

fn count(entries: &[Entry], outcome: Outcome) -> usize {
    entries.iter().filter(|entry| entry.outcome == outcome).count()
}

pub fn totals(entries: &[Entry]) -> String {
    let [right, wrong, undecided] = [Outcome::Right, Outcome::Wrong, Outcome::Undecided].map(|outcome| count(entries, outcome));
    format!("{right} passed, {wrong} failed, {undecided} undecided.")
}

/// Without the characters that steer a terminal or that XML forbids.
pub fn printable(text: &str) -> String {
    text.replace(|letter: char| (letter.is_control() && !"\n\t".contains(letter)) || "\u{fffe}\u{ffff}".contains(letter), "?")
}

fn junit(entries: &[Entry]) -> String {
    let escaped =
        |text: &str| printable(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;");
    let (tests, failures, errors) = (entries.len(), count(entries, Outcome::Wrong), count(entries, Outcome::Undecided));
    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    xml += &format!("<testsuite name=\"balsa-lab\" tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\">\n");
    for entry in entries {
        let [name, message, text] = [&entry.name, entry.headline(), &entry.text].map(escaped);
        let body = match entry.outcome {
            Outcome::Right => format!("<system-out>{text}</system-out>"),
            Outcome::Wrong => format!("<failure message=\"{message}\">{text}</failure>"),
            Outcome::Undecided => format!("<error message=\"{message}\">{text}</error>"),
        };
        xml += &format!("  <testcase classname=\"balsa-lab\" name=\"{name}\">{body}</testcase>\n");
    }
    xml + "</testsuite>\n"
}

fn gradescope(entries: &[Entry]) -> Value {
    // The file is about one student and Gradescope adds up its tests, so a second upload of a lab must not count.
    let repeated = |at: usize| {
        entries[at].details.get("lab").is_some_and(|lab| entries[..at].iter().any(|other| other.details["lab"] == *lab))
    };
    let counted = entries.iter().enumerate().filter(|(at, _)| !repeated(*at)).map(|(_, entry)| entry);
    let test = |entry: &Entry| {
        json!({
            "name": entry.name, "score": entry.points, "max_score": entry.max_points,
            "status": if entry.outcome == Outcome::Right { "passed" } else { "failed" },
            "output": entry.text, "output_format": "text", "visibility": "visible",
        })
    };
    let score: usize = counted.clone().map(|entry| entry.points).sum();
    json!({"score": score, "tests": counted.map(test).collect::<Vec<_>>()})
}
