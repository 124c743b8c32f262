//! Waiting for conditions, with deadlines.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use crate::{Said, patience};

/// Asks `condition` again until it gives something; panics with its last word after `limit`.
pub fn wait_for<T>(what: &str, limit: Duration, mut condition: impl FnMut() -> Result<T, String>) -> T {
    let limit = limit * patience();
    let started = Instant::now();
    loop {
        // Each call of kubectl takes 60 ms of CPU from the tests beside this one, so a long wait asks less often.
        let pause = (started.elapsed() / 10).clamp(Duration::from_millis(100), Duration::from_millis(500));
        match condition() {
            Ok(value) => return value,
            Err(last) if started.elapsed() > limit => panic!("{what}: not within {limit:?}; last seen: {last}"),
            Err(_) => std::thread::sleep(pause * patience()),
        }
    }
}

/// Repeats `look` until `holds` accepts what it sees, and returns that.
pub fn wait_until<T: Debug>(what: &str, limit: Duration, mut look: impl FnMut() -> T, holds: impl Fn(&T) -> bool) -> T {
    wait_for(what, limit, || {
        let seen = look();
        if holds(&seen) { Ok(seen) } else { Err(format!("{seen:?}")) }
    })
}

/// Repeats `read` until its result has this text.
pub fn wait_text(text: &str, limit: Duration, read: impl FnMut() -> String) -> String {
    wait_until(&format!("the text {text:?}"), limit, read, |seen| seen.contains(text))
}

/// Repeats a command until it succeeds. Returns its standard output.
pub fn wait_success(what: &str, limit: Duration, command: impl FnMut() -> Said) -> String {
    wait_until(what, limit, command, |said| said.success).out
}

/// Repeats a command until it succeeds and its standard output has this text. Returns that output.
pub fn wait_output(text: &str, limit: Duration, command: impl FnMut() -> Said) -> String {
    wait_until(&format!("success with {text:?}"), limit, command, |said| said.success && said.out.contains(text)).out
}
