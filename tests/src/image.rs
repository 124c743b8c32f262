//! Images without a registry: this machine's programs on top of busybox.

use std::process::Command;

use crate::{docker, run};

/// Debian and Ubuntu have a folder for each version here.
const POSTGRES_VERSIONS: &str = "/usr/lib/postgresql";
/// As content, the distribution's Python with its library.
pub const PYTHON: &str = "/usr/bin/python3";

const BUILD: &str = include_str!("image.sh");

/// `content` has names of programs, which go to /usr/local/bin, absolute paths, and pairs as in `/here:/there`.
/// `instructions` end the Dockerfile.
pub fn build(tag: &str, content: &[&str], instructions: &str) {
    run(Command::new("sh").args(["-c", BUILD, tag]).args(content).env("INSTRUCTIONS", instructions)).expect_success();
}

/// Removed when dropped.
pub struct Image(pub String);

impl Image {
    /// See [`build`].
    pub fn build(tag: &str, content: &[&str], instructions: &str) -> Self {
        build(tag, content, instructions);
        Self(tag.to_owned())
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        docker(&["rmi", &self.0]);
    }
}

/// This machine's PostgreSQL, as content of an image.
pub struct Postgres {
    pub files: Vec<String>,
    /// The image's PATH.
    pub path: String,
}

impl Postgres {
    /// `None` if the test has to be skipped.
    pub fn find() -> Option<Self> {
        let mut versions = std::fs::read_dir(POSTGRES_VERSIONS).into_iter().flatten().flatten().map(|entry| entry.path());
        let Some(home) = versions.find(|home| home.join("bin/postgres").exists()) else {
            balsa_skip::skip(format!("PostgreSQL is not installed in {POSTGRES_VERSIONS}"));
            return None;
        };
        let home = home.display().to_string();
        // The two programs bring the libraries of all. The whole of lib/ would bring LLVM.
        let files = ["bin", "bin/postgres", "bin/psql", "lib/plpgsql.so", "lib/dict_snowball.so", "lib/libpqwalreceiver.so"];
        let mut files = Vec::from(files.map(|file| format!("{home}/{file}")));
        files.extend([home.replace("/lib/", "/share/"), "/usr/share/zoneinfo/UTC".to_owned()]);
        Some(Self { files, path: format!("{home}/bin:/usr/local/bin:/bin") })
    }
}
