//! The host machine: running programs ([`run`]), installing missing packages ([`needs`]), finding the checkout, and
//! finding the engine's machine from inside a container ([`machine`]).
//!
//! Only the standard library is used, because `cargo balsa` needs this before anything else is compiled.

#![forbid(unsafe_code)]

pub mod busybox;
pub mod machine;
pub mod needs;
pub mod run;
pub mod wait;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A file that every checkout of Balsa has, of any version, and no package does.
pub const CHECKOUT_MARKER: &str = "proto/proto/balsa/raft.proto";

/// The verbs of `cargo balsa` that `xtask` has, not the shipped program.
pub const DEVELOPER_VERBS: [&str; 3] = ["test", "bench", "package"];

/// The developer verb that these arguments run, or ask `help` about.
pub fn developer_verb(arguments: &[OsString]) -> Option<&'static str> {
    let word = arguments.get(usize::from(arguments.first()? == "help"))?;
    DEVELOPER_VERBS.into_iter().find(|verb| word == verb)
}

/// The root of the checkout that contains the current folder.
pub fn repository() -> Option<PathBuf> {
    let start = std::env::current_dir().ok()?;
    start.ancestors().find(|folder| folder.join(CHECKOUT_MARKER).exists()).map(Path::to_owned)
}

/// This machine's load average over the last minute. `None` without Linux's `/proc`.
pub fn load_average() -> Option<f64> {
    std::fs::read_to_string("/proc/loadavg").ok()?.split(' ').next()?.parse().ok()
}

/// The duration of a build or of a step of `up`: `1.2 s`, `3 min 04 s`.
pub fn duration(time: Duration) -> String {
    let seconds = time.as_secs_f64();
    if seconds < 100.0 { format!("{seconds:.1} s") } else { format!("{} min {:02} s", time.as_secs() / 60, time.as_secs() % 60) }
}
