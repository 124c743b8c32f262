//! The eight labs with their texts and sources, embedded so that the program works in any folder.

use std::marker::PhantomData;

use anyhow::{Context as _, Result};

use crate::case::{Of, Simulation};
use crate::worlds;

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub enum Language {
    Python,
    Rust,
    Go,
}

impl Language {
    /// The file that a student edits.
    pub fn file(self) -> &'static str {
        match self {
            Self::Python => "lab.py",
            Self::Rust => "lab.rs",
            Self::Go => "lab.go",
        }
    }

    /// The files that connect it to the grader.
    pub fn support(self) -> &'static [(&'static str, &'static str)] {
        const MAIN: &str = "#[macro_use]\nmod protocol;\nmod lab;\n\nfn main() {\n    lab::serve();\n}\n";
        const MANIFEST: &str = "# For editors. The grader calls rustc itself, without dependencies.\n\
            [package]\nname = \"lab\"\nedition = \"2021\"\n\n[[bin]]\nname = \"lab\"\npath = \"main.rs\"\n\n[workspace]\n";
        match self {
            Self::Python => &[("main.py", include_str!("../kit/main.py"))],
            Self::Rust => &[("main.rs", MAIN), ("protocol.rs", include_str!("../kit/protocol.rs")), ("Cargo.toml", MANIFEST)],
            Self::Go => &[("main.go", include_str!("../kit/main.go")), ("go.mod", "module lab\n\ngo 1.21\n")],
        }
    }
}

pub struct Lab {
    pub number: usize,
    pub title: &'static str,
    pub minutes: usize,
    pub text: &'static str,
    pub simulation: &'static dyn Simulation,
    /// In the order of [`Language`].
    sources: [&'static str; 3],
}

macro_rules! lab {
    ($number:literal, $name:ident::$world:ident, $minutes:literal, $title:literal) => {
        Lab {
            number: $number,
            title: $title,
            minutes: $minutes,
            text: include_str!(concat!("../../docs/course/", $number, "-", stringify!($name), ".md")),
            simulation: &Of::<worlds::$name::$world>(PhantomData),
            sources: [
                include_str!(concat!("../kit/", stringify!($name), "/lab.py")),
                include_str!(concat!("../kit/", stringify!($name), "/lab.rs")),
                include_str!(concat!("../kit/", stringify!($name), "/lab.go")),
            ],
        }
    };
}

pub static LABS: [Lab; 8] = [
    lab!(1, reads::Reads, 60, "Who may answer?"),
    lab!(2, lock::Locks, 60, "A lock that expires"),
    lab!(3, election::Election, 120, "Raft election"),
    lab!(4, log::Log, 180, "Raft log and crashes"),
    lab!(5, watch::Watch, 60, "Watches without gaps"),
    lab!(6, scheduler::Scheduler, 90, "A scheduler"),
    lab!(7, controller::Controller, 120, "A controller that survives a kill at every line"),
    lab!(8, detective::Detective, 90, "Find the planted bug"),
];

pub fn find(number: &str) -> Result<&'static Lab> {
    LABS.iter().find(|lab| number.parse() == Ok(lab.number)).context("the labs are numbered 1 to 8")
}

pub fn text(name: &str) -> Result<&'static str> {
    Ok(match name {
        "course" => include_str!("../../docs/course/README.md"),
        "teachers" => include_str!("../../docs/course/teachers.md"),
        "protocol" => include_str!("../../docs/course/protocol.md"),
        _ => find(name).ok().context("the texts are 1 to 8, course, teachers and protocol")?.text,
    })
}

impl Lab {
    pub fn folder(&self) -> String {
        format!("lab{}", self.number)
    }

    /// The solution or the skeleton. A file in `kit/` holds both, between the comments `solution:`, `skeleton:` and `end`; the
    /// skeleton's lines are commented out.
    pub fn source(&self, language: Language, solution: bool) -> String {
        let comment = if language == Language::Python { "# " } else { "// " };
        let (mut source, mut section) = (String::new(), "end");
        for line in self.sources[language as usize].split_inclusive('\n') {
            match (line.trim().strip_prefix(comment), section, solution) {
                (Some(marker @ ("solution:" | "skeleton:" | "end")), ..) => section = marker,
                (_, "end", _) | (_, "solution:", true) => source += line,
                (_, "skeleton:", false) => source += &line.replacen(comment, "", 1),
                _ => {}
            }
        }
        source
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_state_every_rule_and_name_only_files_that_exist() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for lab in &LABS {
            assert!(lab.text.contains(lab.title) && lab.text.contains(&format!("{} minutes", lab.minutes)), "{}", lab.title);
            for rule in lab.simulation.rules() {
                assert!(lab.text.contains(rule.text), "{}", rule.text);
            }
            for path in lab.text.split('`').filter(|word| word.contains('/') && word.ends_with(".rs")) {
                assert!(root.join(path).exists(), "{path}");
            }
        }
    }
}
