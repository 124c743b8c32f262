//! Finds the submissions below a teacher's folder, and accounts for everything else in it.

use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::catalog::Lab;
use crate::folder;
use crate::results::Skipped;
use crate::submission::{self, Submission};

#[derive(Clone, Copy, PartialEq)]
pub enum Form {
    File,
    /// A lab's work folder.
    Folder,
    /// A program in a folder of any other name.
    Loose,
}

pub struct Handin<'a> {
    pub lab: &'a Lab,
    pub path: PathBuf,
    /// The path below the teacher's folder.
    pub name: String,
    pub form: Form,
}

pub struct Search<'a> {
    root: &'a Path,
    labs: &'a [Lab],
    pub found: Vec<Handin<'a>>,
    pub skipped: Vec<Skipped>,
}

impl<'a> Search<'a> {
    pub fn run(root: &'a Path, labs: &'a [Lab]) -> Result<Self> {
        let mut search = Self { root, labs, found: vec![], skipped: vec![] };
        folder::entries(root)?.iter().for_each(|path| search.visit(path));
        // Someone uploaded the program instead of the submission. That can be graded if it is clear for which lab.
        if let ([lab], true) = (labs, search.found.is_empty())
            && let Some(path) = loose(root)
        {
            let name = if path == root { lab.name() } else { search.name(&path) };
            let source = |file: &Path| submission::named(file).is_none() && (file.is_dir() || folder::read(file).is_ok());
            let used = |file: PathBuf| file.starts_with(&path) && source(&file);
            search.skipped.retain(|file| !used(root.join(&file.name)));
            search.found.push(Handin { lab, path, name, form: Form::Loose });
        }
        Ok(search)
    }

    fn name(&self, path: &Path) -> String {
        path.strip_prefix(self.root).unwrap_or(path).iter().map(|part| part.to_string_lossy()).collect::<Vec<_>>().join("/")
    }

    fn add(&mut self, lab: &'a Lab, path: &Path, form: Form) {
        self.found.push(Handin { lab, path: path.into(), name: self.name(path), form });
    }

    fn skip(&mut self, path: &Path, reason: &str) {
        self.skipped.push(Skipped { name: self.name(path), reason: reason.into() });
    }

    fn visit(&mut self, path: &Path) {
        let labs = self.labs;
        let by_name = submission::named(path).map(|(number, _)| number);
        if !path.is_dir() {
            return match by_name.or_else(|| Submission::read(path).ok().map(|submission| submission.lab)) {
                Some(number) => match labs.iter().find(|lab| lab.number == number) {
                    Some(lab) => self.add(lab, path, Form::File),
                    None => self.skip(path, &format!("it is for lab {number}, which is not being graded")),
                },
                None => self.skip(path, "it was not written by `submit`"),
            };
        }
        let before = (self.found.len(), self.skipped.len());
        // A folder named labN without a program may be where a teacher collects that lab's files.
        let own = |lab: &&Lab| (path.ends_with(lab.folder()) || path.ends_with(lab.name())) && folder::has_program(path);
        labs.iter().filter(own).for_each(|lab| self.add(lab, path, Form::Folder));
        if self.found.len() == before.0 && !path.is_symlink() {
            folder::entries(path).unwrap_or_default().iter().for_each(|path| self.visit(path));
        }
        if self.found.len() == before.0 {
            self.skipped.truncate(before.1);
            self.skip(path, "it holds no labN-NAME.json and no folder labN of a lab that is being graded");
        }
    }
}

/// The folder itself if it has a program, or else its only subfolder that has one and is not another lab's.
fn loose(root: &Path) -> Option<PathBuf> {
    if folder::has_program(root) {
        return Some(root.into());
    }
    let of_a_lab = |path: &Path| path.file_name()?.to_str()?.strip_prefix("lab")?.parse::<usize>().ok();
    let mut inside = folder::entries(root).ok()?;
    inside.retain(|path| !path.is_symlink() && folder::has_program(path) && of_a_lab(path).is_none());
    inside.pop().filter(|_| inside.is_empty())
}
