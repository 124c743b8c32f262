//! README's tour.

use std::process::Command;

use crate::transcript;

/// Runs the tour. `shell` gives the command for a line of it, to be run in a folder that has `deploy/tour.yaml`.
pub fn follow(shell: impl Fn(&str) -> Command) {
    let readme = transcript::page("README.md");
    let section = readme.split("\n## ").find(|section| section.starts_with("Tour")).expect("a section Tour");
    assert!(transcript::follow(section, shell) > 8, "the tour has lost its commands");
}
