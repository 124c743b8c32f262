//! `sim incident`: a recorded run with a planted bug, and a user's complaint (docs/course/incidents.md).
//!
//! What a seed does changes with the code. So each incident has a script that provokes its bug and checks the symptom.

mod scenarios;
mod script;

use std::path::PathBuf;

use anyhow::{Result, bail, ensure};
use balsa_simulator::Settings;
use balsa_terminal::{Line, Style, Text, progress};
use clap::Args;
use serde::{Deserialize, Serialize};

use crate::child::{self, Job};
use crate::history::{self, Recording};
use scenarios::INCIDENTS;
use script::Script;

/// So many seeds are tried, since a script can lose a race.
const SEEDS: u64 = 10;

/// Flags of `sim incident`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// The incident, from 1 to 5.
    #[arg(value_parser = clap::value_parser!(u8).range(1..=INCIDENTS.len() as i64))]
    number: u8,
    /// Where the run is saved [default: incidentN, or incidentN-fixed].
    folder: Option<PathBuf>,
    /// Run the same script without the bug, for comparison.
    #[arg(long)]
    fixed: bool,
}

/// One seed of an incident.
#[derive(Serialize, Deserialize)]
pub struct Attempt {
    index: usize,
    seed: u64,
    is_fixed: bool,
    folder: PathBuf,
}

#[derive(Serialize, Deserialize)]
pub enum Outcome {
    Saved,
    /// Why another seed is needed.
    Missed(String),
}

impl Job for Attempt {
    const NAME: &str = "incident";
    type Outcome = Outcome;

    fn run(self) -> Result<Outcome> {
        let incident = &INCIDENTS[self.index];
        let planted = if self.is_fixed { Vec::new() } else { vec![incident.bug] };
        let (has_symptom, mut recording) =
            balsa_simulator::run(Settings { seed: self.seed, planted, keeps_steps: true }, async || {
                let script = Script::start().await?;
                let has_symptom = (incident.play)(&script).await;
                script.cluster.check_processes()?;
                anyhow::Ok((has_symptom, Recording::take(&script.cluster, &script.injections.take())))
            })??;
        match has_symptom {
            Err(error) => Ok(Outcome::Missed(format!("{error:#}"))),
            Ok(false) if !self.is_fixed => Ok(Outcome::Missed("the symptom did not show".to_owned())),
            Ok(has_symptom) => {
                // They come from its memory, and would give the cause of an incident away.
                recording.drop_scheduling_details();
                recording.save(&self.folder, Vec::new())?;
                let folder = self.folder.display();
                ensure!(
                    !(has_symptom && self.is_fixed),
                    "the symptom shows without the planted bug: please report the run in {folder}"
                );
                Ok(Outcome::Saved)
            }
        }
    }
}

pub fn record(options: &Options) -> Result<()> {
    let Options { number, fixed, .. } = *options;
    let index = usize::from(number - 1);
    let suffix = if fixed { "-fixed" } else { "" };
    let folder = options.folder.clone().unwrap_or_else(|| format!("incident{number}{suffix}").into());
    let activity = progress::begin("simulating the incident");
    for seed in 1..=SEEDS {
        match child::call(&Attempt { index, seed, is_fixed: fixed, folder: folder.clone() }, false)? {
            Outcome::Saved => break,
            Outcome::Missed(cause) if seed == SEEDS => {
                bail!("incident {number} failed with {SEEDS} seeds; with the last, {cause}")
            }
            Outcome::Missed(_) => {}
        }
    }
    drop(activity);
    let incident = &INCIDENTS[index];
    let mut text = Text::from(Style::Bold.of(format!("Incident {number}: {}", incident.title)));
    if fixed {
        text.paragraph(Line::from("Without the bug, the symptom did not show."));
    } else {
        text.paragraph(Line::from(format!("A user writes: \"{}\"", incident.complaint)));
        text.paragraph(Line::from("Which component is at fault, and what should it have done? Hints: docs/course/incidents.md"));
    }
    text.paragraph(history::hint(&folder));
    Ok(balsa_terminal::print(text)?)
}
