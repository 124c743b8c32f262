//! Lets a test report that it did not run. Rust's test harness has no such result, so the test passes, and `cargo balsa test`
//! names it in its summary.

#![forbid(unsafe_code)]

use std::fmt::Display;
use std::fs::File;
use std::io::Write as _;
use std::panic::Location;

/// Names the file that gets one line per skipped test.
pub const LIST: &str = "BALSA_TEST_SKIPS";

/// Reports that the calling test lacks something that it needs. The caller then returns.
#[track_caller]
pub fn skip(reason: impl Display) {
    let (thread, place) = (std::thread::current(), Location::caller());
    let reason = reason.to_string();
    let line =
        format!("{} ({}): {}\n", thread.name().unwrap_or("a test"), place.file(), reason.lines().next().unwrap_or_default());
    // Not `eprint!`, which the harness hides for a test that passes.
    std::io::stderr().write_all(format!("SKIPPED {line}").as_bytes()).expect("standard error is open");
    if let Some(path) = std::env::var_os(LIST) {
        let appended = File::options().append(true).create(true).open(path).and_then(|mut file| file.write_all(line.as_bytes()));
        appended.expect("the list of skipped tests is writable");
    }
}
