//! The API server on its store, beside a real kube-apiserver on as many members of etcd: same machine,
//! same client, same requests, every write synced on a majority, taking turns.
//!
//! Nothing else runs: no scheduler, no controllers, no nodes. The client speaks HTTP/2 over TLS and JSON, with the
//! certificate of an administrator.

pub mod client;
pub mod creates;
pub mod system;
mod work;

use std::path::PathBuf;

use anyhow::Result;
use balsa_cluster::state::select;
use balsa_cluster::support::runtime;
use serde_json::{Value, json};

use self::system::System;
use super::figures::{joined, print_line};
use super::members::Store;

pub use work::Amounts;

/// Measures and prints.
pub fn measure(store: &Store, apiserver: Option<PathBuf>, amounts: Amounts) -> Result<()> {
    let programs = system::programs(store, apiserver)?;
    let folder = select::repository()?.join("target/bench-api");
    for round in 0..amounts.rounds {
        for programs in &programs {
            std::fs::remove_dir_all(&folder).ok();
            let runtime = runtime::new()?;
            let system = runtime.block_on(System::start(programs, &folder, amounts.members))?;
            let about = json!({"bench": "api", "system": programs.name, "round": round, "members": amounts.members});
            let print = |figures: Value| print_line(&joined(&about, figures));
            print(json!({"workload": "start", "ready_ms": system.ready_ms, "rss_mib": system.resident_mib()}));
            runtime.block_on(work::all(&system, amounts, &print))?;
        }
    }
    std::fs::remove_dir_all(&folder).ok();
    Ok(())
}
