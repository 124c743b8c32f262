//! Reads the revisions of a run from the observer.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use balsa_api::decode::lean::without_managed_fields;
use balsa_checks::history::etcd::text;
use balsa_checks::record::{Change, Object, PODS};
use balsa_keys::{prefix_end, resource_prefix};
use balsa_proto::etcd::etcdserverpb::{RangeRequest, kv_client::KvClient};
use balsa_proto::observer::{ChangesRequest, observer_client::ObserverClient};
use k8s_openapi::api::core::v1::ConfigMap;
use prost::Message as _;
use serde_json::from_slice;
use tonic::transport::Channel;

use crate::cluster::{Role, retry};
use crate::workload::{self, KEYS, Workload, writes};

const MAX_MESSAGE: usize = 256 << 20;

/// A version of a key with one of the [`prefixes`]. A deletion has an empty value.
pub fn decode(key: &str, value: &[u8]) -> Result<Object> {
    if value.is_empty() {
        return Ok(Object::Deleted);
    }
    if key.starts_with(KEYS) {
        return Ok(Object::Value(text(value)));
    }
    let stored = balsa_proto::api::Object::decode(value).with_context(|| format!("{key} is encrypted or damaged"))?;
    let body = without_managed_fields(&stored.body);
    Ok(match stored.kind.as_str() {
        "Pod" => Object::Pod(from_slice(&body)?),
        "Node" => Object::Node(from_slice(&body)?),
        "Lease" => Object::Lease(from_slice(&body)?),
        "PodDisruptionBudget" => Object::Budget(from_slice(&body)?),
        "PodTemplate" => Object::Tokens(writes::tokens(from_slice(&stored.body)?)),
        _ => Object::Value(
            from_slice::<ConfigMap>(&stored.body)?.data.and_then(|mut data| data.remove("value")).unwrap_or_default(),
        ),
    })
}

/// The prefixes of the objects that count although they are older than the workload.
fn existing() -> [String; 2] {
    [PODS.to_owned(), resource_prefix("", "nodes")]
}

/// The prefixes of the keys that the checkers need.
pub fn prefixes(namespace: &str) -> Vec<String> {
    let leases = [Role::Scheduler, Role::Controllers].into_iter().filter_map(Role::lease);
    let mut prefixes: Vec<String> =
        leases.map(|name| format!("{}kube-system/{name}", resource_prefix("coordination.k8s.io", "leases"))).collect();
    prefixes.extend(
        ["configmaps", "poddisruptionbudgets.policy", writes::RESOURCE]
            .map(|resource| workload::registry_prefix(namespace, resource)),
    );
    prefixes.extend(existing().into_iter().chain([workload::key_prefix(namespace)]));
    prefixes
}

/// The state at the revision `start` and every change since, of the keys that the checkers need.
pub async fn read(workload: &Workload<'_>, observer: &Channel, start: i64) -> Result<Vec<Change>> {
    let revisions = futures::future::join_all(workload.cluster.stores.iter().map(|(_, store)| workload::revision(store))).await;
    let end = revisions.into_iter().flatten().max().context("no store reports the last revision")?;
    let prefixes = prefixes(workload.namespace);

    let mut client = ObserverClient::new(observer.clone()).max_decoding_message_size(MAX_MESSAGE);
    let (mut request, mut changes) = (ChangesRequest { from: start + 1, to: end, prefixes }, Vec::new());
    while request.from > 0 {
        // The observer may still be catching up.
        let ask = async || client.changes(request.clone()).await.map_err(|status| anyhow!("the observer: {}", status.message()));
        let page = retry(Duration::from_secs(15), ask).await?.into_inner();
        for (key, version) in page.changes.into_iter().filter_map(|change| Some((text(&change.key), change.version?))) {
            let object = decode(&key, &version.value)?;
            changes.push(Change { revision: version.revision, at: workload.clock.of_wall(version.at_ms), key, object });
        }
        request.from = page.next;
    }
    let mut client = KvClient::new(observer.clone()).max_decoding_message_size(MAX_MESSAGE);
    for prefix in existing() {
        let request =
            RangeRequest { range_end: prefix_end(&prefix).into(), key: prefix.into(), revision: start, ..Default::default() };
        for kv in client.range(request).await?.into_inner().kvs {
            let key = text(&kv.key);
            changes.push(Change { revision: kv.mod_revision, at: 0, object: decode(&key, &kv.value)?, key });
        }
    }
    changes.sort_by_key(|change| change.revision);
    Ok(changes)
}
