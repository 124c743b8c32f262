//! Large programs that people run on Kubernetes, unchanged.

mod argo_cd;
mod spark;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// The tests take turns: Spark's load would be in the times that the other test prints.
fn alone() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Skips the calling test if one of these programs is missing.
fn has_programs(programs: &[&str]) -> bool {
    let missing = programs.iter().find(|program| !balsa_host::run::exists(program));
    if let Some(missing) = missing {
        balsa_skip::skip(format!("{missing} is not installed"));
    }
    missing.is_none()
}
