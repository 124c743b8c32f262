//! While processes are killed, a watch of our own notes everything; afterwards the observer's past has to be the same.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use balsa_process::tls::{TlsFiles, TlsIdentity};
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::watch_client::WatchClient;
use balsa_proto::etcd::etcdserverpb::{RangeRequest, WatchCreateRequest, WatchRequest, watch_request};
use balsa_proto::etcd::mvccpb::KeyValue;
use balsa_proto::etcd::mvccpb::event::EventType;
use balsa_tests::{Cluster, wait_for};
use tonic::transport::{Channel, Endpoint};

use crate::{chance::Chance, create_pods, kill, leader, leading_store};

/// How many moments are compared.
const MOMENTS: usize = 1000;
/// Values of Secrets are not recorded.
const SECRETS: &[u8] = b"/registry/secrets/";

type Keys = BTreeMap<Vec<u8>, KeyValue>;

fn identity(cluster: &Cluster) -> TlsIdentity {
    let pki = cluster.state.join("pki");
    let [ca, cert, key] = ["ca.crt", "admin.crt", "admin.key"].map(|name| pki.join(name));
    TlsFiles { ca, cert, key }.load().expect("the administrator's identity")
}

fn channel(identity: &TlsIdentity, place: &str) -> Channel {
    let endpoint = Endpoint::from_shared(format!("https://{place}")).expect("a URL").connect_timeout(Duration::from_secs(2));
    endpoint.tls_config(identity.tonic_client()).expect("TLS").connect_lazy()
}

async fn everything(channel: Channel, revision: i64) -> Result<(i64, Keys), tonic::Status> {
    let request = RangeRequest { key: "/registry/".into(), range_end: "/registry0".into(), revision, ..RangeRequest::default() };
    let answer = KvClient::new(channel).max_decoding_message_size(1 << 30).range(request).await?.into_inner();
    let keys = answer.kvs.into_iter().filter(|kv| !kv.key.starts_with(SECRETS)).map(|kv| (kv.key.to_vec(), kv));
    Ok((answer.header.map_or(0, |header| header.revision), keys.collect()))
}

/// What the stores told, by revision.
#[derive(Default)]
struct Noted {
    changes: BTreeMap<i64, Vec<(bool, KeyValue)>>,
    newest: i64,
}

/// Follows the stores, one after the other, until it is told to stop.
async fn note(channels: Vec<Channel>, noted: Arc<Mutex<Noted>>) {
    for channel in channels.iter().cycle() {
        let next = noted.lock().expect("noted").newest + 1;
        let create = WatchCreateRequest {
            key: "/registry/".into(),
            range_end: "/registry0".into(),
            start_revision: next,
            ..Default::default()
        };
        let create = WatchRequest { request_union: Some(watch_request::RequestUnion::CreateRequest(create)) };
        let requests = tokio_stream::StreamExt::chain(tokio_stream::once(create), tokio_stream::pending());
        let mut client = WatchClient::new(channel.clone()).max_decoding_message_size(1 << 30);
        if let Ok(answer) = client.watch(requests).await {
            let mut told = answer.into_inner();
            while let Ok(Some(message)) = told.message().await {
                let mut noted = noted.lock().expect("noted");
                for event in message.events {
                    let is_gone = event.r#type() == EventType::Delete;
                    let kv = event.kv.expect("a key");
                    noted.newest = kv.mod_revision;
                    noted.changes.entry(kv.mod_revision).or_default().push((is_gone, kv));
                }
            }
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[test]
fn the_past_is_what_was_noted_while_processes_died() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("chaos-past");
    let identity = identity(&cluster);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let _inside = runtime.enter();
    let stores: Vec<Channel> = cluster.store_endpoints().iter().map(|place| channel(&identity, place)).collect();
    let (first, mut keys) = runtime.block_on(everything(stores[0].clone(), 0)).expect("the present");
    let noted = Arc::new(Mutex::new(Noted { newest: first, ..Noted::default() }));
    let noting = runtime.spawn(note(stores, noted.clone()));

    let (stop, acknowledged) = (AtomicBool::new(false), Mutex::default());
    std::thread::scope(|scope| {
        scope.spawn(|| create_pods(&cluster, &namespace.name, &stop, &acknowledged));
        for round in 0..2 {
            for name in
                ["observer".to_owned(), leading_store(&cluster), leader(&cluster, "kube-scheduler"), "apiserver1".to_owned()]
            {
                eprintln!("round {round}: killing {name}");
                kill(&cluster, &name);
                std::thread::sleep(Duration::from_secs(3));
            }
        }
        stop.store(true, Ordering::Relaxed);
    });
    std::thread::sleep(Duration::from_secs(1));
    noting.abort();
    let noted = std::mem::take(&mut *noted.lock().expect("noted"));

    let observer = channel(&identity, &cluster.observer_endpoint());
    wait_for("the observer has recorded it", Duration::from_secs(60), || {
        runtime.block_on(everything(observer.clone(), noted.newest)).map(drop).map_err(|status| status.to_string())
    });
    let mut chance = Chance::new();
    let span = u64::try_from(noted.newest - first).expect("revisions");
    let moments: BTreeSet<i64> = (0..MOMENTS).map(|_| first + 1 + i64::try_from(chance.below(span)).expect("small")).collect();
    let mut changes = noted.changes.into_iter().peekable();
    for moment in &moments {
        while let Some((_, written)) = changes.next_if(|(revision, _)| revision <= moment) {
            for (is_gone, kv) in written.into_iter().filter(|(_, kv)| !kv.key.starts_with(SECRETS)) {
                if is_gone {
                    keys.remove(&kv.key[..])
                } else {
                    keys.insert(kv.key.to_vec(), kv)
                };
            }
        }
        let (_, past) = runtime
            .block_on(everything(observer.clone(), *moment))
            .unwrap_or_else(|status| panic!("revision {moment}: {status}"));
        let wrong: Vec<String> = keys
            .iter()
            .filter(|(key, kv)| past.get(*key) != Some(*kv))
            .map(|(key, _)| key)
            .chain(past.keys().filter(|key| !keys.contains_key(*key)))
            .map(|key| String::from_utf8_lossy(key).into_owned())
            .collect();
        assert!(wrong.is_empty(), "revision {moment} differs in {wrong:?}");
    }
    eprintln!("{} moments of {span} revisions are the same", moments.len());
}
