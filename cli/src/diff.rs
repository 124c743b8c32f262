//! `diff`: what went, came and changed between two moments, and who did it.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use anyhow::Result;
use balsa_apiserver::storage::{ROOT, envelope, split_key};
use balsa_cluster::layout::Layout;
use balsa_cluster::select::Flags;
use balsa_cluster::{pki, runtime};
use balsa_process::tls::TlsIdentity;
use balsa_proto::etcd::etcdserverpb::RangeRequest;
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::mvccpb::KeyValue;
use balsa_proto::observer::HistoryRequest;
use bytes::Bytes;
use clap::Args;
use serde_json::Value;
use tonic::transport::Channel;

use crate::at;

/// Keys of one answer.
const PAGE: i64 = 500;
/// Characters of a value that are shown.
const SHOWN: usize = 80;
/// Kinds that change all the time and say nothing.
const NOISY: [&str; 3] = ["leases.coordination.k8s.io", "events", "events.events.k8s.io"];
/// Fields that do.
const NOISE: [&str; 8] = [
    "managedFields",
    "resourceVersion",
    "generation",
    "observedGeneration",
    "lastHeartbeatTime",
    "lastProbeTime",
    "lastTransitionTime",
    "lastUpdateTime",
];

/// Flags of `diff`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Start time or revision: `-10m`, `14:05`, `rev:2207`.
    #[arg(allow_hyphen_values = true)]
    from: String,
    /// End time or revision.
    #[arg(allow_hyphen_values = true, default_value = "now")]
    to: String,
    /// Only this namespace.
    #[arg(short, long)]
    namespace: Option<String>,
    /// Include leases, events and heartbeats.
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    cluster: Flags,
}

/// A field that is not what it was.
#[derive(Debug, PartialEq, Eq)]
struct Change {
    path: String,
    from: Option<Value>,
    to: Option<Value>,
}

/// What tells the elements of a list apart.
fn name_of(element: &Value) -> Option<&str> {
    ["name", "type", "key", "ip"].iter().find_map(|key| element.get(key)?.as_str())
}

/// Collects what differs below a path. Pure.
fn compare(path: &str, from: Option<&Value>, to: Option<&Value>, all: bool, found: &mut Vec<Change>) {
    if from == to {
        return;
    }
    match (from, to) {
        (Some(Value::Object(old)), Some(Value::Object(new))) => {
            let keys: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
            for key in keys.into_iter().filter(|key| all || !NOISE.contains(&key.as_str())) {
                let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                compare(&path, old.get(key), new.get(key), all, found);
            }
        }
        (Some(Value::Array(old)), Some(Value::Array(new))) if old.iter().chain(new).all(|element| name_of(element).is_some()) => {
            let names: BTreeSet<&str> = old.iter().chain(new).filter_map(name_of).collect();
            for name in names {
                let [from, to] = [old, new].map(|list| list.iter().find(|element| name_of(element) == Some(name)));
                compare(&format!("{path}[{name}]"), from, to, all, found);
            }
        }
        _ => found.push(Change { path: path.to_owned(), from: from.cloned(), to: to.cloned() }),
    }
}

/// What a person wants to know first: what was asked for, then what came of it. Pure.
fn changes(from: &Value, to: &Value, all: bool) -> Vec<Change> {
    let mut found = Vec::new();
    compare("", Some(from), Some(to), all, &mut found);
    found.sort_by_key(|change| (change.path.starts_with("status"), !change.path.starts_with("spec")));
    found
}

fn shown(value: Option<&Value>) -> String {
    let text = match value {
        None => return "nothing".to_owned(),
        Some(Value::String(text)) => text.clone(),
        Some(other) => other.to_string(),
    };
    if text.chars().count() <= SHOWN { text } else { format!("{}…", text.chars().take(SHOWN).collect::<String>()) }
}

/// `pods default/web`, and whether it is asked for.
struct Place<'k> {
    resource: &'k str,
    name: &'k str,
}

impl<'k> Place<'k> {
    fn of(key: &'k Bytes, options: &Options) -> Option<Self> {
        let (resource, name) = split_key(std::str::from_utf8(key).ok()?)?;
        let is_noisy = !options.all && NOISY.contains(&resource);
        let is_inside =
            options.namespace.as_deref().is_none_or(|wanted| name.split_once('/').is_some_and(|(own, _)| own == wanted));
        (!is_noisy && is_inside).then_some(Self { resource, name })
    }
}

struct Record {
    client: KvClient<Channel>,
}

impl Record {
    /// All keys that are there at a revision; with `after` those that were written later than that.
    async fn keys(&mut self, revision: i64, after: i64, keys_only: bool) -> Result<Vec<KeyValue>> {
        let mut request = RangeRequest {
            key: ROOT.into(),
            range_end: balsa_apiserver::storage::prefix_end(ROOT).into(),
            revision,
            min_mod_revision: after + 1,
            keys_only,
            limit: PAGE,
            ..RangeRequest::default()
        };
        let mut found: Vec<KeyValue> = Vec::new();
        loop {
            let page = self.client.range(request.clone()).await?.into_inner();
            found.extend(page.kvs);
            match found.last() {
                Some(last) if page.more => request.key = [&last.key[..], &[0]].concat().into(),
                _ => return Ok(found),
            }
        }
    }

    async fn object(&mut self, key: Bytes, revision: i64) -> Result<Option<Value>> {
        let request = RangeRequest { key, revision, ..RangeRequest::default() };
        let found = self.client.range(request).await?.into_inner().kvs.into_iter().next();
        Ok(found.and_then(|kv| object(&kv)))
    }
}

fn object(kv: &KeyValue) -> Option<Value> {
    envelope::decode(kv.value.clone(), kv.mod_revision.unsigned_abs()).ok()
}

/// Who did something to an object last between two revisions, as the apiserver has reported it: `created`, `changed`, `deleted`.
async fn by(layout: &Layout, identity: &TlsIdentity, place: &Place<'_>, what: &str, [from, to]: [i64; 2]) -> Result<String> {
    let request = HistoryRequest { object: format!("{}/{}", place.resource, place.name), revision: to, versions: 1 };
    let history = at::observer(layout, identity).await?.history(request).await?.into_inner();
    let wrote = |step: &&balsa_proto::observer::Step| {
        step.stage == "request" && step.text.contains(what) && (from + 1..=to).contains(&step.wrote)
    };
    let last = history.steps.iter().rev().find(wrote);
    Ok(last.map(|step| format!("  ({})", step.text)).unwrap_or_default())
}

async fn compared(options: &Options, layout: &Layout, identity: &TlsIdentity) -> Result<String> {
    let moments = [at::moment(layout, identity, &options.from).await?, at::moment(layout, identity, &options.to).await?];
    let [from, to] = [moments[0].revision, moments[1].revision];
    anyhow::ensure!(from <= to, "{} is later than {}", options.from, options.to);
    let mut record =
        Record { client: KvClient::new(at::channel(layout, identity).await?).max_decoding_message_size(at::MAX_ANSWER) };
    let mut out = format!("from {} to {}\n", at::shown(&moments[0]), at::shown(&moments[1]));
    let before: BTreeSet<Bytes> = record.keys(from, 0, true).await?.into_iter().map(|kv| kv.key).collect();
    let after: BTreeSet<Bytes> = record.keys(to, 0, true).await?.into_iter().map(|kv| kv.key).collect();
    for key in before.difference(&after) {
        if let Some(place) = Place::of(key, options) {
            writeln!(out, "- {} {}{}", place.resource, place.name, by(layout, identity, &place, "deleted by", [from, to]).await?)
                .ok();
        }
    }
    let written = record.keys(to, from, false).await?;
    for kv in written.iter().filter(|kv| !before.contains(&kv.key)) {
        if let Some(place) = Place::of(&kv.key, options) {
            writeln!(out, "+ {} {}{}", place.resource, place.name, by(layout, identity, &place, "created by", [from, to]).await?)
                .ok();
        }
    }
    for kv in written.iter().filter(|kv| before.contains(&kv.key)) {
        let Some(place) = Place::of(&kv.key, options) else { continue };
        let (Some(old), Some(new)) = (record.object(kv.key.clone(), from).await?, object(kv)) else { continue };
        let found = changes(&old, &new, options.all);
        if found.is_empty() {
            continue;
        }
        writeln!(out, "~ {} {}{}", place.resource, place.name, by(layout, identity, &place, "changed by", [from, to]).await?)
            .ok();
        for Change { path, from, to } in found {
            writeln!(out, "    {path}: {} → {}", shown(from.as_ref()), shown(to.as_ref())).ok();
        }
    }
    Ok(out)
}

/// Prints the differences.
pub fn diff(options: &Options) -> Result<()> {
    let layout = &options.cluster.find()?;
    let (_, identity) = pki::admin(layout)?;
    print!("{}", runtime::new()?.block_on(compared(options, layout, &identity))?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn spec_comes_before_status_and_noise_is_hidden() {
        let old = json!({"metadata": {"generation": 1}, "spec": {"replicas": 1, "containers": [{"name": "a", "image": "i:1"}]},
            "status": {"ready": 1, "conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": "1"}]}});
        let new = json!({"metadata": {"generation": 2}, "spec": {"replicas": 2, "containers": [{"name": "b"}, {"name": "a", "image": "i:2"}]},
            "status": {"ready": 0, "conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": "2"}]}});
        let text: Vec<String> = changes(&old, &new, false)
            .iter()
            .map(|change| format!("{}: {} → {}", change.path, shown(change.from.as_ref()), shown(change.to.as_ref())))
            .collect();
        let expected = [
            "spec.containers[a].image: i:1 → i:2",
            "spec.containers[b]: nothing → {\"name\":\"b\"}",
            "spec.replicas: 1 → 2",
            "status.ready: 1 → 0",
        ];
        assert_eq!(text, expected);
        assert_eq!(changes(&old, &new, true).len(), 6);
        assert!(shown(Some(&json!("é".repeat(100)))).chars().count() == SHOWN + 1);
    }
}
