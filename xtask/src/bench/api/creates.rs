//! `bench creates`: pods of one container from a client in Go, as JSON and as protobuf, over HTTP/1.1 with a token.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::state::select;
use balsa_cluster::support::runtime;
use balsa_host::run;
use serde_json::{Value, json};

use super::system::{self, Programs, System};
use super::work::make_namespace;
use crate::bench::figures::{joined, print_line};
use crate::bench::members::Store;

const PODS: u64 = 5000;
const MEDIA_TYPES: [&str; 2] = ["application/json", balsa_api::protobuf::MEDIA_TYPE];

/// Measures and prints.
pub fn measure(store: &Store, apiserver: Option<PathBuf>, members: u16, rounds: u32) -> Result<()> {
    let target = select::repository()?.join("target");
    let client = target.join("peers/create-pods");
    ensure!(client.exists(), "the client is missing; run `tests/peers/build target/peers create-pods`");
    let sides = system::programs(store, apiserver)?;
    let folder = target.join("bench-creates");
    for round in 0..rounds {
        for media in MEDIA_TYPES {
            for side in &sides {
                std::fs::remove_dir_all(&folder).ok();
                let about = json!({"bench": "creates", "system": side.name, "round": round, "members": members, "media": media});
                print_line(&joined(&about, on_fresh_servers(side, members, &client, media, &folder)?));
            }
        }
    }
    std::fs::remove_dir_all(&folder).ok();
    Ok(())
}

fn on_fresh_servers(side: &Programs, members: u16, client: &Path, media: &str, folder: &Path) -> Result<Value> {
    let runtime = runtime::new()?;
    let system = runtime.block_on(System::start(side, folder, members))?;
    let namespace = runtime.block_on(make_namespace(&system, "bench"))?;
    let url = format!("https://127.0.0.1:{}{namespace}/pods", system.port);
    let mut command = Command::new(client);
    command.args(["-url", &url, "-token", &system.token, "-media", media, "-pods", &PODS.to_string()]);
    command.arg("-ca").arg(folder.join("pki/ca.crt"));

    let (apiserver_before, stores_before) = system.cpu_micros();
    let rates: Value = serde_json::from_str(&run::output(&mut command)?).context("the client printed no figures")?;
    let (apiserver, stores) = system.cpu_micros();
    let cpu = json!({
        "apiserver_cpu_us_per_op": (apiserver - apiserver_before) / PODS,
        "stores_cpu_us_per_op": (stores - stores_before) / PODS,
    });
    Ok(joined(&rates, cpu))
}
