//! Follows the store, ours or a real etcd, by the watch that any client may have.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use balsa_process::backoff::Backoff;
use balsa_process::tls::{self, TlsIdentity};
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::watch_client::WatchClient;
use balsa_proto::etcd::etcdserverpb::{
    RangeRequest, ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse, watch_request,
};
use balsa_proto::etcd::mvccpb::{Event, KeyValue};
use bytes::Bytes;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;

use crate::archive::Archive;
use crate::redact::Redactor;
use crate::steps::Steps;
use crate::times::Moment;

/// All keys: from this one on, without an end.
const EVERYTHING: Bytes = Bytes::from_static(&[0]);
/// Keys per read.
const PAGE: i64 = 1000;
/// Writing this many events into memory costs less than a switch to another thread.
const INLINE_EVENTS: usize = 16;
/// The largest answer accepted.
const MAX_MESSAGE_BYTES: usize = 512 << 20;

/// What is followed, into what.
pub struct Follower {
    /// Where it goes.
    pub archive: Arc<Archive>,
    /// What processes did; of no use with another store.
    pub steps: Arc<Steps>,
    /// The store's client URLs.
    pub endpoints: Vec<String>,
    /// Our identity.
    pub identity: Option<TlsIdentity>,
    /// `None` records Secrets as they are.
    pub redactor: Option<Redactor>,
    /// Whether the store is being followed; else why not.
    pub state: watch::Sender<Result<(), String>>,
}

/// Unix time in microseconds.
pub fn now_us() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_micros()).unwrap_or(i64::MAX)
}

/// Unix time in milliseconds.
pub fn now() -> i64 {
    now_us() / 1000
}

fn channel(url: &str, identity: Option<&TlsIdentity>) -> Result<Channel> {
    Ok(tls::endpoint("--store-endpoints", url, identity)?.connect_lazy())
}

fn cluster_of(header: Option<&ResponseHeader>) -> u64 {
    header.map_or(0, |header| header.cluster_id)
}

impl Follower {
    /// Follows until `stop`, one replica after the other.
    ///
    /// # Errors
    /// A URL that is none.
    pub async fn run(self, stop: CancellationToken) -> Result<()> {
        let endpoints = self.endpoints.iter().map(|url| channel(url, self.identity.as_ref())).collect::<Result<Vec<_>>>()?;
        ensure!(!endpoints.is_empty(), "--store-endpoints names no store");
        let following = async {
            let mut backoff = Backoff::connection();
            for (url, channel) in self.endpoints.iter().zip(&endpoints).cycle() {
                let Err(error) = self.follow(channel.clone(), &mut backoff).await;
                tracing::warn!(store = url, error = format!("{error:#}"), "cannot follow the store");
                self.state.send_modify(|state| *state = Err(format!("{error:#}")));
                tokio::time::sleep(backoff.next_delay()).await;
            }
        };
        stop.run_until_cancelled(following).await;
        Ok(())
    }

    /// Work that waits for the disk.
    async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce(&Archive) -> Result<T> + Send + 'static) -> Result<T> {
        let archive = self.archive.clone();
        tokio::task::spawn_blocking(move || work(&archive)).await?
    }

    async fn follow(&self, channel: Channel, backoff: &mut Backoff) -> Result<std::convert::Infallible> {
        let known = self.on_disk(|archive| Ok((archive.recorded()?, archive.cluster()?))).await?;
        let mut next = match known {
            (Some(position), Some(_)) => position.revision + 1,
            _ => self.load(channel.clone()).await? + 1,
        };
        loop {
            let create = WatchCreateRequest {
                key: EVERYTHING,
                range_end: EVERYTHING,
                start_revision: next,
                progress_notify: true,
                ..WatchCreateRequest::default()
            };
            let create = WatchRequest { request_union: Some(watch_request::RequestUnion::CreateRequest(create)) };
            // The stream ends with its requests, so that these have to go on.
            let requests = tokio_stream::StreamExt::chain(tokio_stream::once(create), tokio_stream::pending());
            let mut requests = tonic::Request::new(requests);
            // A member that is cut off from its leader ends the watch, so that the next one is followed.
            requests.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
            let mut client = WatchClient::new(channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
            let mut told = client.watch(requests).await?.into_inner();
            loop {
                let answer = told.message().await?.context("the store ended the watch")?;
                backoff.reset();
                if answer.canceled {
                    ensure!(answer.compact_revision > 0, "the store refuses the watch: {}", answer.cancel_reason);
                    tracing::warn!(from = next, "the store compacted revisions before they were recorded");
                    next = self.load(channel.clone()).await? + 1;
                    break;
                }
                if answer.created && self.is_another(channel.clone(), &answer, next).await? {
                    tracing::warn!("store changed; resetting the history");
                    let steps = self.steps.clone();
                    self.on_disk(move |archive| archive.begin_again().and_then(|()| steps.begin_again())).await?;
                    next = self.load(channel.clone()).await? + 1;
                    break;
                }
                self.state.send_if_modified(|state| std::mem::replace(state, Ok(())).is_err());
                if let Some(last) = answer.events.last().and_then(|event| event.kv.as_ref()) {
                    next = last.mod_revision + 1;
                    let cluster = cluster_of(answer.header.as_ref());
                    let events: Vec<Event> = answer.events.into_iter().map(|event| self.redacted_event(event)).collect();
                    let (at, is_quick) = (now(), events.len() <= INLINE_EVENTS && !self.archive.is_busy());
                    let record = move |archive: &Archive| archive.record(events, at, cluster);
                    if is_quick { record(&self.archive)? } else { self.on_disk(record).await? }
                }
            }
        }
    }

    /// A store that was made anew, or restored from a backup, has another name or is behind what is recorded.
    async fn is_another(&self, channel: Channel, answer: &WatchResponse, next: i64) -> Result<bool> {
        let recorded = self.on_disk(|archive| Ok(archive.cluster()?)).await?;
        if recorded.is_some_and(|recorded| recorded != cluster_of(answer.header.as_ref())) {
            return Ok(true);
        }
        if answer.header.as_ref().is_some_and(|header| header.revision + 1 >= next) {
            return Ok(false);
        }
        // This replica may only have been slower than another one: a linearizable read tells.
        let request = RangeRequest { key: EVERYTHING, count_only: true, ..RangeRequest::default() };
        let newest = KvClient::new(channel).range(request).await?.into_inner().header;
        Ok(newest.is_some_and(|header| header.revision + 1 < next))
    }

    fn redacted(&self, kv: KeyValue) -> KeyValue {
        let Some(redactor) = &self.redactor else { return kv };
        KeyValue { value: redactor.stored(&kv.key, &kv.value), ..kv }
    }

    fn redacted_event(&self, event: Event) -> Event {
        Event { kv: event.kv.map(|kv| self.redacted(kv)), ..event }
    }

    /// Reads everything at one revision and returns it.
    async fn load(&self, channel: Channel) -> Result<i64> {
        let mut client = KvClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
        let mut request = RangeRequest { key: EVERYTHING, range_end: EVERYTHING, limit: PAGE, ..RangeRequest::default() };
        let (mut keys, mut cluster) = (Vec::new(), 0);
        loop {
            let page = client.range(request.clone()).await?.into_inner();
            if request.revision == 0 {
                request.revision = page.header.as_ref().map_or(0, |header| header.revision);
                cluster = cluster_of(page.header.as_ref());
            }
            keys.extend(page.kvs.into_iter().map(|kv| self.redacted(kv)));
            match keys.last() {
                Some(last) if page.more => request.key = [&last.key[..], &[0]].concat().into(),
                _ => break,
            }
        }
        let moment = Moment { revision: request.revision, at: now() };
        self.on_disk(move |archive| archive.load(keys, moment, cluster)).await?;
        Ok(moment.revision)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use balsa_proto::etcd::etcdserverpb::{CompactionRequest, PutRequest};
    use balsa_store::Handle;
    use tokio::task::JoinHandle;

    use super::*;

    struct Store {
        handle: Handle,
        client: KvClient<Channel>,
        steps: Arc<Steps>,
    }

    impl Store {
        async fn start(folder: &Path) -> Self {
            let handle =
                balsa_store::start(balsa_store::Config::single(folder), CancellationToken::new()).await.expect("a store");
            let client = KvClient::new(channel(&format!("http://{}", handle.client_addr), None).expect("a URL"));
            let steps = Arc::new(Steps::open(&folder.join("steps"), 1, 1).expect("steps"));
            Self { handle, client, steps }
        }

        /// Writes a key and returns the revision.
        async fn put(&mut self, value: &'static str) -> i64 {
            let request = PutRequest { key: "k".into(), value: value.into(), ..PutRequest::default() };
            let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
            loop {
                assert!(tokio::time::Instant::now() < deadline, "the store elected no leader");
                match self.client.put(request.clone()).await {
                    Ok(answer) => return answer.into_inner().header.expect("a header").revision,
                    Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
                }
            }
        }

        fn follow(&self, archive: &Arc<Archive>) -> (CancellationToken, JoinHandle<Result<()>>) {
            let stop = CancellationToken::new();
            let follower = Follower {
                archive: archive.clone(),
                steps: self.steps.clone(),
                endpoints: vec![format!("http://{}", self.handle.client_addr)],
                identity: None,
                redactor: None,
                state: watch::Sender::new(Ok(())),
            };
            (stop.clone(), tokio::spawn(follower.run(stop)))
        }
    }

    /// The value of the key at a revision, once that is recorded.
    async fn past(archive: &Archive, revision: i64) -> Result<String, tonic::Status> {
        let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
        while archive.recorded().expect("a position").is_none_or(|known| known.revision < revision) {
            assert!(tokio::time::Instant::now() < deadline, "revision {revision} is not recorded in time");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let read = archive.range(&RangeRequest { key: "k".into(), revision, ..RangeRequest::default() })?;
        Ok(read.kvs.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned()).unwrap_or_default())
    }

    #[tokio::test]
    async fn it_follows_across_a_gap_and_to_another_store() {
        let folder = tempfile::tempdir().expect("a folder");
        let archive = Arc::new(Archive::open(&folder.path().join("record")).expect("an archive"));
        let mut store = Store::start(&folder.path().join("a")).await;
        let first = store.put("1").await;
        let (stop, following) = store.follow(&archive);
        assert_eq!(past(&archive, first).await.expect("recorded"), "1");
        let second = store.put("2").await;
        assert_eq!(past(&archive, second).await.expect("recorded"), "2");
        stop.cancel();
        following.await.expect("ended").expect("well");

        let missed = store.put("3").await;
        let newest = store.put("4").await;
        store.client.compact(CompactionRequest { revision: newest, physical: true }).await.expect("compacted");
        let (stop, following) = store.follow(&archive);
        assert_eq!(past(&archive, newest).await.expect("recorded"), "4");
        assert_eq!(past(&archive, second).await.expect("still there"), "2");
        let refused = past(&archive, missed).await.expect_err("a gap");
        assert!(refused.message().contains("was not recorded"), "{refused}");
        stop.cancel();
        following.await.expect("ended").expect("well");
        store.handle.stop().await.expect("stopped");

        let mut other = Store::start(&folder.path().join("b")).await;
        let only = other.put("other").await;
        let (stop, following) = other.follow(&archive);
        let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
        while archive.recorded().expect("a position").is_none_or(|known| known.revision != only) {
            assert!(tokio::time::Instant::now() < deadline, "the other store is not recorded in time");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(past(&archive, only).await.expect("recorded"), "other");
        stop.cancel();
        following.await.expect("ended").expect("well");
        other.handle.stop().await.expect("stopped");
    }
}
