//! What a verb works on: a lab's folder, or a submission.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use tempfile::TempDir;

use crate::catalog::Lab;
use crate::course::Course;
use crate::folder;
use crate::submission::Submission;
use crate::terminal::flag;

#[derive(Args)]
#[group(id = "target")]
pub struct Options {
    /// The lab's number, or a file that `submit` wrote.
    lab: PathBuf,
    /// The lab's folder, or a file that `submit` wrote [default: labN; raft for the project]
    #[arg(long)]
    dir: Option<PathBuf>,
}

impl Options {
    pub fn open<'a>(&self, course: &'a Course) -> Result<Target<'a>> {
        Target::open(course, &self.lab, self.dir.as_deref())
    }
}

// A lab and the folder with a student's work on it.
#[derive(Args)]
pub struct Work {
    /// The lab's number.
    pub lab: usize,
    /// The lab's folder [default: labN; raft for the project]
    #[arg(long)]
    pub dir: Option<PathBuf>,
}

impl Work {
    pub fn folder(&self, course: &Course) -> Result<PathBuf> {
        folder::locate(course.lab(self.lab)?, self.dir.as_deref())
    }
}

pub struct Target<'a> {
    pub lab: &'a Lab,
    pub folder: PathBuf,
    /// The submission's path and content, and the folder that it is unpacked in.
    pub file: Option<(PathBuf, Submission, TempDir)>,
    /// The flags that name it again, in a command that is meant to be pasted.
    pub flags: String,
}

pub fn number(argument: &Path) -> Option<usize> {
    argument.to_str()?.parse().ok()
}

impl<'a> Target<'a> {
    pub fn open(course: &'a Course, lab: &Path, dir: Option<&Path>) -> Result<Self> {
        let file = match number(lab) {
            Some(number) if !dir.is_some_and(Path::is_file) => {
                let lab = course.lab(number)?;
                return Ok(Self { lab, folder: folder::locate(lab, dir)?, file: None, flags: flag("--dir", dir) + &course.flag });
            }
            Some(_) => dir.unwrap_or(lab),
            None => {
                ensure!(lab.is_file(), "{} is neither a lab's number nor a file", lab.display());
                ensure!(dir.is_none(), "name either a file or --dir");
                lab
            }
        };
        let submission = Submission::read(file).with_context(|| file.display().to_string())?;
        let held = submission.lab;
        ensure!(number(lab).is_none_or(|number| number == held), "{} holds lab {held}", file.display());
        let lab = course.lab(held)?;
        let unpacked = submission.temporary(lab)?;
        let flags = flag("--dir", Some(file)) + &course.flag;
        Ok(Self { lab, folder: unpacked.path().into(), file: Some((file.into(), submission, unpacked)), flags })
    }
}
