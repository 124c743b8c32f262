//! Puts by many clients at once, through etcd's own protocol; the same code for every system.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::maintenance_client::MaintenanceClient;
use balsa_proto::etcd::etcdserverpb::request_op::Request as Operation;
use balsa_proto::etcd::etcdserverpb::{PutRequest, RequestOp, StatusRequest, TxnRequest};
use bytes::Bytes;
use tonic::transport::{Channel, Endpoint};

/// With a limit of ten seconds per call.
pub async fn connect(endpoint: &str) -> Result<Channel> {
    Endpoint::from_shared(endpoint.to_owned())?
        .connect_timeout(Duration::from_secs(1))
        .timeout(Duration::from_secs(10))
        .tcp_nodelay(true)
        .connect()
        .await
        .with_context(|| endpoint.to_owned())
}

/// The endpoint of the leader, once all members agree on one.
pub async fn leader(endpoints: &[String]) -> Result<String> {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let mut found = None;
        let mut agreeing = 0;
        for endpoint in endpoints {
            let Ok(channel) = connect(endpoint).await else { continue };
            let Ok(status) = MaintenanceClient::new(channel).status(StatusRequest {}).await else { continue };
            let status = status.into_inner();
            agreeing += usize::from(status.leader != 0);
            if status.header.is_some_and(|header| header.member_id == status.leader && status.leader != 0) {
                found = Some(endpoint.clone());
            }
        }
        match found {
            Some(leader) if agreeing == endpoints.len() => return Ok(leader),
            _ if Instant::now() > deadline => bail!("no leader among {} within 30 s", endpoints.join(", ")),
            _ => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

/// `clients` make `count` transactions of `size` puts each: `value` under the keys that `key` gives for 0, 1, …
pub async fn batches(
    endpoint: &str,
    clients: usize,
    count: u64,
    size: u64,
    key: fn(u64) -> String,
    value: &'static [u8],
) -> Result<()> {
    let channel = connect(endpoint).await?;
    let next = Arc::new(AtomicU64::new(0));
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..clients {
        let (mut kv, next) = (KvClient::new(channel.clone()), next.clone());
        tasks.spawn(async move {
            loop {
                let batch = next.fetch_add(1, Ordering::Relaxed);
                if batch >= count {
                    return Ok::<_, tonic::Status>(());
                }
                let put = |number: u64| {
                    let key = key(number).into();
                    let value = Bytes::from_static(value);
                    RequestOp { request: Some(Operation::RequestPut(PutRequest { key, value, ..PutRequest::default() })) }
                };
                let success = (batch * size..(batch + 1) * size).map(put).collect();
                kv.txn(TxnRequest { success, ..TxnRequest::default() }).await?;
            }
        });
    }
    while let Some(finished) = tasks.join_next().await {
        finished.context("a client panicked")?.context("a transaction failed")?;
    }
    Ok(())
}
