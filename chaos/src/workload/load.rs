//! `workload.load` and `workload.compactEvery`: unrecorded requests that make the stores flush, purge, snapshot and compact.

use std::time::Duration;

use balsa_checks::history::{Call, Compare, Op};
use balsa_checks::seconds;
use balsa_proto::etcd::etcdserverpb::{CompactionRequest, kv_client::KvClient};
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use super::{Clients, KEYS, store};
use crate::cluster::{TIMEOUT, store_named};
use crate::experiment::Load;
use crate::terminal::progress;

/// Sends each write at its time, without waiting for earlier ones.
pub async fn write(clients: &Clients<'_>, load: &Load) {
    // The name was checked before the run.
    let Ok(channel) = store_named(clients.stores, &load.store) else { return };
    let key = format!("{KEYS}load");
    let compare = load.log_only.then(|| Compare::Modified(key.clone(), i64::MAX)).into_iter().collect();
    let then = vec![Op::Put { key, value: "x".repeat(usize::from(load.kib) << 10), lease: 0 }];
    let call = Call::Txn { compare, then, otherwise: Vec::new() };
    let send = async |number: u16| {
        let due = load.at.0 + load.duration.0 * u32::from(number) / u32::from(load.writes);
        sleep(due).await;
        matches!(timeout(TIMEOUT, Box::pin(store::send(channel, &call))).await, Ok(Ok(_)))
    };
    let done = join_all((0..load.writes).map(send)).await.into_iter().filter(|is_done| *is_done).count();
    progress(format_args!(
        "{:>7}  load at {}: {done} of {} writes acknowledged",
        seconds(clients.clock.now()),
        load.store,
        load.writes
    ));
}

/// Compacts to the revision of one period ago, as an apiserver does.
pub async fn compact(clients: &Clients<'_>, period: Duration) {
    for (_, channel) in clients.stores.iter().cycle() {
        let revision = store::revision(channel).await;
        sleep(period).await;
        if let Ok(revision) = revision {
            // After a failure the next store compacts further.
            timeout(TIMEOUT, KvClient::new(channel.clone()).compact(CompactionRequest { revision, physical: false })).await.ok();
        }
    }
}
