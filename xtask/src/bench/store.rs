//! Three members on loopback, beside etcd's: same machine, same client, same disk, every write synced on a majority,
//! taking turns.
//!
//! The client is etcd's own `benchmark`, which measures puts, reads, transactions and watches.

use std::path::Path;

use anyhow::{Context as _, Result};
use balsa_cluster::state::select;
use balsa_cluster::support::runtime;
use serde_json::{Value, json};

use super::figures::{joined, print_line};
use super::members::{self, Members, System};
use super::{is_wanted, load, workloads};
use crate::peers;

/// Keys that the range workload reads.
const RANGE_KEYS: u64 = 10_000;

/// Measures and prints; of the workloads those whose names begin with one of `only`, if there is any.
pub fn measure(store: &members::Store, puts: u64, rounds: u32, only: &[String]) -> Result<()> {
    let systems = members::systems(store)?;
    let benchmark =
        peers::benchmark().context("etcd's `benchmark` is missing; run `tests/peers/build target/peers benchmark`")?;
    let folder = select::repository()?.join("target/bench");
    std::fs::remove_dir_all(&folder).ok();
    let profile_name = store.name();
    for round in 0..rounds {
        for (number, (system, program)) in systems.iter().enumerate() {
            let members = Members::start(*system, program, &folder.join(round.to_string()), 3, 21_700 + 10 * number as u16)?;
            let about = json!({
                "bench": "store", "system": system.name(), "round": round, "members": 3,
                "synced": "majority", "profile": if *system == System::Balsa { profile_name.as_str() } else { "" },
            });
            let print = |figures: Value| print_line(&joined(&about, figures));
            with_benchmark(&benchmark, &members, puts, only, &print)?;
        }
    }
    std::fs::remove_dir_all(&folder).ok();
    Ok(())
}

fn with_benchmark(program: &Path, members: &Members, puts: u64, only: &[String], print: &dyn Fn(Value)) -> Result<()> {
    let runtime = runtime::new()?;
    let leader = runtime.block_on(load::leader(&members.endpoints))?;
    // What the reads read; it warms both systems up as well.
    let key = |number: u64| if number == RANGE_KEYS { "foo".to_owned() } else { format!("r/{number:05}") };
    runtime.block_on(load::batches(&leader, 100, RANGE_KEYS + 1, 1, key, &[b'v'; 256]))?;
    for workload in workloads::ALL.iter().filter(|workload| is_wanted(only, workload.name)) {
        let leader = runtime.block_on(load::leader(&members.endpoints))?;
        print(workload.measure(program, members, &leader, puts)?);
    }
    Ok(())
}
