//! Large programs that people run on Kubernetes, unchanged.

mod argo_cd;
#[expect(dead_code, reason = "the suite `elsewhere` uses the rest")]
#[path = "../elsewhere/bed.rs"]
mod bed;
mod databases;
mod gitops;
mod image;
mod isolation;
mod lost_writes;
mod spark;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// The tests take turns: the load of one would be in the times that another prints.
fn alone() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// How often a test repeats its work.
fn rounds(default: u32) -> u32 {
    std::env::var("BALSA_TEST_ROUNDS").map_or(default, |rounds| rounds.parse().expect("BALSA_TEST_ROUNDS is a number"))
}

/// Skips the calling test if one of these programs is missing.
fn has_programs(programs: &[&str]) -> bool {
    let missing = programs.iter().find(|program| !balsa_host::run::exists(program));
    if let Some(missing) = missing {
        balsa_skip::skip(format!("{missing} is not installed"));
    }
    missing.is_none()
}
