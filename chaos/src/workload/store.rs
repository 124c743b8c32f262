//! The workload at the stores' etcd API.

use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_checks::history::{Answer, Call, Compare, Op, Outcome, etcd as convert};
use balsa_checks::record::{LeaseLife, SECOND, WatchEvent};
use balsa_keys::prefix_end;
use balsa_proto::etcd::etcdserverpb::lease_client::LeaseClient;
use balsa_proto::etcd::etcdserverpb::watch_client::WatchClient;
use balsa_proto::etcd::etcdserverpb::{self as etcd, kv_client::KvClient, watch_request::RequestUnion};
use futures::{StreamExt as _, stream};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use super::{BACKOFF, Clients, KEYS, WATCH_IDLE, key_prefix, read};
use crate::cluster::TIMEOUT;

const REGISTERS: usize = 4;
/// Longer than an election, so that a lease can survive one.
const TTL_SECONDS: u64 = 8;
/// A lease is renewed for this long, then left to expire: further renewals would hide one that a new leader has forgotten.
const RENEW_FOR: u64 = 4 * SECOND;

/// Sends a transaction; a single read goes by Range, as clients send it.
pub async fn send(store: &Channel, call: &Call) -> Result<Outcome> {
    let Call::Txn { compare, then, otherwise } = call else { anyhow::bail!("not a transaction: {call:?}") };
    let mut client = KvClient::new(store.clone());
    if let ([], [op]) = (compare.as_slice(), then.as_slice())
        && let convert::Wanted::RequestRange(request) = convert::wanted(op)
    {
        let response = client.range(request).await?.into_inner();
        let answers = vec![Answer::Range(response.kvs.into_iter().map(convert::seen).collect())];
        return Ok(Outcome::Done { revision: convert::revision(response.header), succeeded: true, answers });
    }
    Ok(convert::outcome(client.txn(convert::transaction(compare, then, otherwise)).await?.into_inner()))
}

/// The current revision, by a linearizable read at one store.
pub async fn revision(store: &Channel) -> Result<i64> {
    let request = etcd::RangeRequest { key: KEYS.into(), ..Default::default() };
    let response = timeout(TIMEOUT, KvClient::new(store.clone()).range(request)).await.context("timeout")?;
    Ok(convert::revision(response.map_err(|status| anyhow::anyhow!("{}", status.message()))?.into_inner().header))
}

pub async fn delete_keys(store: &Channel) -> Result<()> {
    timeout(TIMEOUT, send(store, &Call::one(Op::Delete { from: KEYS.to_owned(), to: prefix_end(KEYS) }))).await?.map(drop)
}

/// The revision of the key after a call on it; 0 if it is absent.
pub fn key_revision(outcome: &Outcome) -> Option<i64> {
    let Outcome::Done { revision, answers, .. } = outcome else { return None };
    match answers.first()? {
        Answer::Range(found) => Some(found.first().map_or(0, |(_, seen)| seen.modified)),
        Answer::Put | Answer::Deleted(_) => Some(*revision),
    }
}

/// Reads, or writes and compare-and-swaps, at one store.
pub async fn client(clients: &Clients<'_>, server: usize, writes: bool) {
    let (name, store) = &clients.stores[server];
    let client = clients.add_client(format!("{} at {name}", if writes { "writer" } else { "reader" }));
    let (mut rng, mut known) = (SmallRng::seed_from_u64(clients.seed ^ client as u64), [0; REGISTERS]);
    for turn in 1..u64::MAX {
        let register = rng.random_range(0..REGISTERS);
        let key = format!("{}k{register}", key_prefix(clients.namespace));
        let put = Op::Put { key: key.clone(), value: format!("s{}-{turn}", server + 1), lease: 0 };
        let call = match (writes, rng.random()) {
            (false, _) => Call::one(read(&key)),
            (true, false) => Call::one(put),
            (true, true) => {
                Call::Txn { otherwise: vec![read(&key)], compare: vec![Compare::Modified(key, known[register])], then: vec![put] }
            }
        };
        let outcome = clients.call(client, &call, clients.proxy.send(store, &call)).await;
        known[register] = key_revision(&outcome).unwrap_or(known[register]);
        sleep((clients.pace.store_pause)(clients.settings.interval.0)).await;
    }
}

/// Watches the clients' keys, and resumes at the next store when one fails, unless it is pinned.
pub async fn watch(clients: &Clients<'_>, server: usize, mut last: i64) {
    let (name, prefix) = (format!("store watcher {}", server + 1), key_prefix(clients.namespace));
    let mut watch = clients.add_watch(&name, &prefix, last);
    let stores = clients.stores;
    let (stores, idle) = if clients.settings.pinned {
        (&stores[server..=server], Duration::MAX)
    } else {
        (stores, WATCH_IDLE * clients.pace.patience)
    };
    for (_, store) in stores.iter().cycle().skip(server) {
        let (key, range_end) = (prefix.clone().into(), prefix_end(&prefix).into());
        let create = etcd::WatchCreateRequest { key, range_end, start_revision: last + 1, ..Default::default() };
        let requests = stream::iter([etcd::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }]);
        if let Ok(Ok(mut responses)) =
            timeout(WATCH_IDLE, WatchClient::new(store.clone()).watch(requests.chain(stream::pending()))).await
        {
            while let Ok(Ok(Some(response))) = timeout(idle, responses.get_mut().message()).await {
                if response.compact_revision > 0 {
                    last = response.compact_revision;
                    watch = clients.add_watch(&name, &prefix, last);
                    break;
                }
                for kv in response.events.into_iter().filter_map(|event| event.kv) {
                    last = kv.mod_revision;
                    clients.deliver(
                        watch,
                        WatchEvent { at: clients.clock.now(), revision: last, key: convert::text(&kv.key), placement: None },
                    );
                }
            }
        }
        clients.back_off().await;
    }
}

/// Holds one lease after the other, and records when each was last renewed and when its key was gone.
pub async fn hold_leases(clients: &Clients<'_>, holder: u64) {
    sleep(Duration::from_micros(holder * RENEW_FOR)).await;
    // Short, so that a dead store does not use up the TTL.
    let limit = Duration::from_millis(700);
    let mut stores = clients.stores.iter().map(|(_, store)| store).cycle();
    let pinned = stores.clone().nth(holder as usize).filter(|_| clients.settings.pinned);
    while let Some(store) = stores.next() {
        let granted = clients.clock.now();
        let Ok(Ok((id, key))) = timeout(TIMEOUT, grant(store)).await else {
            clients.back_off().await;
            continue;
        };
        let mut life = LeaseLife { ttl: TTL_SECONDS * SECOND, renewed: [granted, clients.clock.now()], gone: None };
        let index = clients.record.lock().leases.len();
        clients.record.lock().leases.push(life);
        for store in stores.by_ref() {
            let called = clients.clock.now();
            if let Some(store) = pinned.or_else(|| (called < granted + RENEW_FOR).then_some(store))
                && matches!(timeout(limit, clients.proxy.renew(store, id)).await, Ok(Ok(true)))
            {
                life.renewed = [called, clients.clock.now()];
            }
            let called = clients.clock.now();
            let found = timeout(limit, send(store, &Call::one(read(&key)))).await;
            life.gone =
                matches!(found, Ok(Ok(outcome)) if key_revision(&outcome) == Some(0)).then(|| [called, clients.clock.now()]);
            clients.record.lock().leases[index] = life;
            if life.gone.is_some() {
                break;
            }
            sleep(2 * BACKOFF * clients.pace.patience).await;
        }
        // At the full pace, the next lease follows at once.
        sleep((clients.pace.pause)(limit).saturating_sub(limit)).await;
    }
}

/// A new lease and its key.
async fn grant(store: &Channel) -> Result<(i64, String)> {
    let request = etcd::LeaseGrantRequest { ttl: TTL_SECONDS as i64, id: 0 };
    let lease = LeaseClient::new(store.clone()).lease_grant(request).await?.into_inner().id;
    let key = format!("{KEYS}leases/{lease:x}");
    send(store, &Call::one(Op::Put { key: key.clone(), value: String::new(), lease })).await?;
    Ok((lease, key))
}
