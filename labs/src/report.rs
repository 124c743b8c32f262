//! Results for machines: the exit code, JSON, JUnit, CSV, and the `results.json` of Gradescope and PrairieLearn.

use std::path::PathBuf;

use anyhow::Result;
use balsa_terminal::Output;
use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};

use crate::results::{Entry, Outcome, Report, Skipped, count};
use crate::terminal::printable;
use crate::{csv, folder};

#[derive(Clone, Copy, Serialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
#[value(rename_all = "snake_case")]
enum Visibility {
    Visible,
    AfterDueDate,
    AfterPublished,
    Hidden,
}

#[derive(Args)]
pub struct Files {
    /// Output format. With json, the text goes to standard error.
    #[arg(short, long, value_enum, default_value = "text")]
    pub output: Output,
    /// Write the results as JSON.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write the results as JUnit XML.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Write Gradescope's results.json.
    #[arg(long, value_name = "FILE")]
    gradescope: Option<PathBuf>,
    /// When Gradescope shows the verdicts to the student.
    #[arg(long, value_enum, value_name = "WHEN", default_value = "visible")]
    visibility: Visibility,
    /// Write PrairieLearn's results.json.
    #[arg(long, value_name = "FILE")]
    prairielearn: Option<PathBuf>,
    /// Write the results as CSV, for a grade book.
    #[arg(long, value_name = "FILE")]
    csv: Option<PathBuf>,
}

impl Files {
    /// Writes the files that were asked for, and returns the outcome of the whole.
    pub fn write(&self, entries: &[Entry]) -> Result<Outcome> {
        self.write_report(&Report { results: entries, skipped: &[], problem: None })
    }

    pub fn write_report(&self, report: &Report) -> Result<Outcome> {
        let entries = report.results;
        // First, so that they exist even if another file cannot be written.
        if let Some(path) = &self.gradescope {
            folder::write(path, &format!("{:#}\n", gradescope(report, self.visibility)))?;
        }
        if let Some(path) = &self.prairielearn {
            folder::write(path, &format!("{:#}\n", prairielearn(report)))?;
        }
        if self.output == Output::Json {
            balsa_terminal::print_data(&balsa_terminal::json(report)?).ok();
        }
        if let Some(path) = &self.json {
            folder::write(path, &format!("{:#}\n", json!(report)))?;
        }
        if let Some(path) = &self.junit {
            folder::write(path, &junit(report))?;
        }
        if let Some(path) = &self.csv {
            folder::write(path, &csv::table(report))?;
        }
        Ok([Outcome::Wrong, Outcome::Undecided]
            .into_iter()
            .find(|outcome| count(entries, *outcome) > 0)
            .unwrap_or(Outcome::Right))
    }
}

fn junit(report: &Report) -> String {
    let (entries, skipped, problems) = (report.results, report.skipped.len(), usize::from(report.problem.is_some()));
    let escaped = |text: &str| balsa_terminal::markup(&printable(text));
    let (tests, failures, errors) =
        (entries.len() + skipped + problems, count(entries, Outcome::Wrong), count(entries, Outcome::Undecided) + problems);
    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    xml += &format!(
        "<testsuite name=\"balsa-lab\" tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\" skipped=\"{skipped}\">\n"
    );
    for entry in entries {
        let [name, message, text] = [&entry.name, entry.headline(), &entry.text].map(escaped);
        let body = match entry.outcome {
            Outcome::Right => format!("<system-out>{text}</system-out>"),
            Outcome::Wrong => format!("<failure message=\"{message}\">{text}</failure>"),
            Outcome::Undecided => format!("<error message=\"{message}\">{text}</error>"),
        };
        xml += &format!("  <testcase classname=\"balsa-lab\" name=\"{name}\">{body}</testcase>\n");
    }
    let others = report.skipped.iter().map(|file| (file.name.as_str(), "skipped", file.reason.as_str()));
    for (name, tag, message) in others.chain(report.problem.map(|problem| ("grading", "error", problem))) {
        let [name, message] = [name, message].map(escaped);
        xml += &format!("  <testcase classname=\"balsa-lab\" name=\"{name}\"><{tag} message=\"{message}\"/></testcase>\n");
    }
    xml + "</testsuite>\n"
}

/// The results that count for one student, and what to say about the rest.
fn of_one_student<'a>(report: &Report<'a>) -> (Vec<&'a Entry>, String) {
    let mut notes: Vec<String> = report.problem.iter().map(|problem| format!("Not graded: {problem}")).collect();
    // The points are added up, so a second upload of a lab must not count.
    let mut counted: Vec<&Entry> = vec![];
    for entry in report.results {
        let lab = entry.details.get("lab");
        match lab.and_then(|lab| Some((lab, counted.iter().find(|first| first.details["lab"] == *lab)?))) {
            Some((lab, first)) => notes.push(format!(
                "You uploaded lab {lab} more than once. {} counts, as the first by name; {} does not. Upload only one.",
                first.name, entry.name
            )),
            None => counted.push(entry),
        }
    }
    notes.extend(report.skipped.iter().map(Skipped::text));
    (counted, notes.join("\n"))
}

/// A submission that is not gradable costs no attempt.
fn prairielearn(report: &Report) -> Value {
    let (counted, notes) = of_one_student(report);
    let points: usize = counted.iter().map(|entry| entry.points).sum();
    let max_points: usize = counted.iter().map(|entry| entry.max_points).sum();
    let test = |entry: &&Entry| {
        json!({
            "name": entry.name, "points": entry.points, "max_points": entry.max_points,
            "message": entry.headline(),
        })
    };
    json!({
        "gradable": counted.iter().any(|entry| entry.outcome != Outcome::Undecided),
        "score": points as f64 / max_points.max(1) as f64,
        "message": notes,
        "output": Vec::from_iter(counted.iter().map(|entry| entry.text.as_str())).join("\n\n"),
        "tests": Vec::from_iter(counted.iter().map(test)),
    })
}

fn gradescope(report: &Report, visibility: Visibility) -> Value {
    let (counted, notes) = of_one_student(report);
    let test = |entry: &&Entry| {
        json!({
            "name": entry.name, "score": entry.points, "max_score": entry.max_points,
            "status": if entry.outcome == Outcome::Right { "passed" } else { "failed" },
            "output": entry.text, "output_format": "text", "visibility": visibility,
        })
    };
    let score: usize = counted.iter().map(|entry| entry.points).sum();
    let tests: Vec<_> = counted.iter().map(test).collect();
    json!({"score": score, "output": notes, "output_format": "text", "tests": tests})
}
