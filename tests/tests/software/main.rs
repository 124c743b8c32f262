//! Large programs that people run on Kubernetes, unchanged.

mod argo_cd;
#[expect(dead_code, reason = "the suite `elsewhere` uses the rest")]
#[path = "../elsewhere/bed.rs"]
mod bed;
mod clients;
mod data;
mod databases;
mod defects;
mod gitops;
mod isolation;
mod lost_writes;
mod spark;

/// Skips the calling test if one of these programs is missing.
fn has_programs(programs: &[&str]) -> bool {
    let missing = programs.iter().find(|program| !balsa_host::run::exists(program));
    if let Some(missing) = missing {
        balsa_skip::skip(format!("{missing} is not installed"));
    }
    missing.is_none()
}
