//! What a report of `chaos operator` has beyond the usual one.

use balsa_checks::Verdict;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Search {
    #[serde(skip)]
    pub headline: String,
    /// How many writes the clean runs have made, and how many of them a fault has hit.
    pub writes: usize,
    pub reached_writes: usize,
    /// The runs with a fault, also those of the search that this one has resumed.
    pub runs: Vec<Run>,
    pub runs_left: usize,
    /// The command that goes on with those.
    pub resume: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Run {
    /// As `--replay` takes it.
    pub name: String,
    /// `None` if its fault has hit nothing.
    pub verdict: Option<Verdict>,
    /// Why, unless it has passed.
    pub detail: String,
    pub seconds: f64,
}
