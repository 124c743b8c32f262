//! A member's disk use follows what it stores, not what was written to it.

use std::fs;
use std::path::Path;

use balsa_proto::etcd::etcdserverpb::CompactionRequest;
use rand::SeedableRng as _;
use rand::distr::{Alphanumeric, SampleString as _};
use rand::rngs::StdRng;

use crate::support::{Client, Cluster, eventually};

fn bytes_under(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| bytes_under(&entry.path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.len()),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn few_large_writes_do_not_pile_up_and_a_member_that_missed_them_catches_up() {
    let mut cluster = Cluster::start(|config| config.max_log_bytes = Some(4 << 20)).await;
    let leader = cluster.leader().await;
    let (follower, absent) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.halt(absent).await;
    let mut client = Client::new(&cluster.url(leader));
    // Random, so that compression does not hide it.
    let value = Alphanumeric.sample_string(&mut StdRng::seed_from_u64(1), 512 << 10);
    for _round in 0..2 {
        let mut revision = 0;
        for _ in 0..48 {
            revision = eventually("a put succeeds", async || client.put("k", &value).await.ok()).await;
        }
        client.kv.compact(CompactionRequest { revision, physical: true }).await.unwrap();
        for member in [leader, follower] {
            let dir = &cluster.configs[member].data_dir;
            eventually("the disk use is below one round's writes", async || (bytes_under(dir) < 20 << 20).then_some(())).await;
        }
    }
    cluster.halt(follower).await;
    cluster.run(follower).await;
    cluster.run(absent).await;
    for member in [follower, absent] {
        let mut client = Client::new(&cluster.url(member));
        assert!(eventually("the member answers", async || client.get("k").await.ok()).await.as_ref() == Some(&value));
    }
}
