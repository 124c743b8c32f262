//! `grade`: one student's folder, or every submission below a teacher's folder.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use clap::Args;

use crate::catalog::{self, LABS, Lab};
use crate::grade::{self, MAX_POINTS, SeedOptions, Settings, Verdict};
use crate::report::{Entry, Files, Outcome};
use crate::{command, flag, folder, say};

#[derive(Args)]
pub struct Options {
    /// The lab's number, 1 to 8. With --all: grade only this lab.
    #[arg(value_parser = catalog::find, required_unless_present = "all")]
    lab: Option<&'static Lab>,
    /// The lab's folder [default: labN]
    #[arg(long, conflicts_with = "all")]
    dir: Option<PathBuf>,
    /// Grade every file labN-NAME.json and every folder labN below this folder.
    #[arg(long, value_name = "FOLDER")]
    all: Option<PathBuf>,
    #[command(flatten)]
    seeds: SeedOptions,
    #[command(flatten)]
    files: Files,
}

pub fn grade(options: &Options) -> Result<Outcome> {
    let settings = options.seeds.settings()?;
    if let Some(root) = &options.all {
        return options.files.write(&grade_all(root, options.lab, &settings)?);
    }
    let lab = options.lab.context("name a lab")?;
    let path = folder::locate(lab, options.dir.as_deref())?;
    let verdict = grade::grade(lab, &path, &settings);
    say(&verdict.text());
    if let Some(seed) = verdict.seed.filter(|_| verdict.case.is_some()) {
        let arguments = format!("{} --seed {seed}{}", lab.number, flag("--dir", options.dir.as_deref()));
        say(&format!("\nSee it:  {0} show {arguments}\nAgain:   {0} grade {arguments}", command()));
    }
    options.files.write(&[entry(lab.folder(), &verdict, &path)?])
}

fn entry(name: String, verdict: &Verdict, path: &Path) -> Result<Entry> {
    let ((outcome, points), mut details) = (verdict.score(), serde_json::to_value(verdict)?);
    let answers = Some(path.join("ANSWER.md")).filter(|file| !file.is_symlink());
    details["answers"] = answers.and_then(|file| folder::read(&file).ok()).into();
    Ok(Entry { name, outcome, points, max_points: MAX_POINTS, text: verdict.text(), details })
}

fn grade_all(root: &Path, only: Option<&Lab>, settings: &Settings) -> Result<Vec<Entry>> {
    let mut found = vec![];
    for path in folder::entries(root)? {
        let inside = submissions(&path);
        if inside.is_empty() {
            say(&format!("Skipped {}: it holds no labN-NAME.json and no folder labN.", path.display()));
        }
        found.extend(inside.into_iter().filter(|(lab, _)| only.is_none_or(|only| only.number == lab.number)));
    }
    ensure!(!found.is_empty(), "there is nothing to grade in {}", root.display());
    let mut entries = vec![];
    for (lab, path) in found {
        let name = path.strip_prefix(root)?.display().to_string();
        let entry = match (!path.is_dir()).then(|| folder::unpack(&path, lab)).transpose() {
            Ok(unpacked) => {
                let path = unpacked.as_ref().map_or(path.as_path(), |folder| folder.path());
                entry(name, &grade::grade(lab, path, settings), path)?
            }
            Err(error) => entry(name, &Verdict::undecided(lab, format!("{error:#}")), &path)?,
        };
        say(&format!("{:28} {}", entry.name, entry.headline()));
        entries.push(entry);
    }
    say(&format!("\n{}", crate::report::totals(&entries)));
    Ok(entries)
}

fn submissions(path: &Path) -> Vec<(&'static Lab, PathBuf)> {
    let inside: Vec<_> = if path.is_symlink() { vec![] } else { folder::entries(path).unwrap_or_default() };
    // A folder named labN without a program may be where a teacher collects that lab's files.
    let named = |lab: &&Lab| folder::is_submission(path, lab) || (path.ends_with(lab.folder()) && folder::has_program(path));
    match LABS.iter().find(named) {
        Some(lab) => vec![(lab, path.to_owned())],
        None => inside.iter().flat_map(|path| submissions(path)).collect(),
    }
}
