//! Typed calls to whichever API server answers.
//!
//! | After | A read | A write |
//! |---|---|---|
//! | a failure to connect | goes to the next server | goes to the next server |
//! | a broken connection | is sent once more, then goes to the next server | fails |
//! | a timeout, or a status from 500 on | goes to the next server | fails |
//! | a second without an answer | also goes to the next server; the first answer counts | waits |

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use balsa_api::cursor::text;
use balsa_api::meta::{collection, split_api_version};
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use http::Method;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::{List, ListableResource, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::message::{Answer, Error, Request, Result, path};
use crate::server::Server;

/// A read without an answer for this long also goes to the next server, so that a paused one does not hold up a command.
const HEDGE_AFTER: Duration = Duration::from_secs(1);

/// A namespace of `""` stands for the whole cluster, or for an object that has none.
#[derive(Clone)]
pub struct Client {
    servers: Arc<[Server]>,
    /// The index of the server that answered last, which is asked first. Clones share it.
    preferred: Arc<AtomicUsize>,
    limit: Duration,
    repeats_writes: bool,
}

impl Client {
    pub fn new(servers: impl IntoIterator<Item = Server>) -> Self {
        let servers = servers.into_iter().collect();
        Self { servers, preferred: Arc::default(), limit: Duration::from_secs(10), repeats_writes: false }
    }

    /// The time limit of a request at each server; 10 s by default.
    pub fn with_limit(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }

    /// Repeats failed writes like reads. They must be idempotent, and a 404 or 409 may then result from the caller's own write.
    pub fn repeating_writes(self) -> Self {
        Self { repeats_writes: true, ..self }
    }

    /// A request for any path. The answer has a code from 500 on only if there was no better one.
    pub fn send(&self, request: Request) -> BoxFuture<'_, Result<Answer>> {
        Box::pin(async move {
            let is_read = request.method == Method::GET;
            let may_repeat = is_read || self.repeats_writes;
            let first = self.preferred.load(Ordering::Relaxed);
            let mut untried = (first..self.servers.len()).chain(0..first);
            let mut running = FuturesUnordered::new();
            let mut failure = Err(Error::NotSent("the cluster has no API server".to_owned()));
            loop {
                running.extend(untried.next().map(|index| self.send_to(index, &request, may_repeat)));
                let finished = tokio::select! {
                    finished = running.next() => finished,
                    () = tokio::time::sleep(HEDGE_AFTER), if is_read => continue,
                };
                let Some(result) = finished else { return failure };
                let was_sent = !matches!(result, Err(Error::NotSent(_)));
                if is_served(&result) || (was_sent && !may_repeat) {
                    return result;
                }
                // `NotSent` must hold for all attempts.
                if matches!(failure, Err(Error::NotSent(_))) {
                    failure = result;
                }
            }
        })
    }

    async fn send_to(&self, index: usize, request: &Request, may_repeat: bool) -> Result<Answer> {
        let started = Instant::now();
        let mut result = self.servers[index].send(request, self.limit).await;
        let left = self.limit.saturating_sub(started.elapsed());
        // The server may have restarted since the connection was opened.
        if may_repeat && matches!(result, Err(Error::OutcomeUnknown(_))) && !left.is_zero() {
            result = self.servers[index].send(request, left).await.or(result);
        }
        if is_served(&result) {
            self.preferred.store(index, Ordering::Relaxed);
        }
        result
    }

    /// The JSON at any path.
    pub async fn read<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.send(Request::get(path)).await?.json()
    }

    pub async fn get<K: Resource + DeserializeOwned>(&self, namespace: &str, name: &str) -> Result<K> {
        self.read(&format!("{}/{name}", path::<K>(namespace))).await
    }

    pub async fn list<K: ListableResource + DeserializeOwned>(&self, namespace: &str) -> Result<Vec<K>> {
        Ok(self.read::<List<K>>(&path::<K>(namespace)).await?.items)
    }

    /// A list with a query, such as `labelSelector=app`.
    pub async fn list_where<K: ListableResource + DeserializeOwned>(&self, namespace: &str, query: &str) -> Result<Vec<K>> {
        Ok(self.read::<List<K>>(&format!("{}?{query}", path::<K>(namespace))).await?.items)
    }

    /// Creates an object of a built-in kind, from its struct or its JSON. Returns it as it was stored.
    pub async fn create<T: Serialize + DeserializeOwned>(&self, namespace: &str, object: &T) -> Result<T> {
        let object = serde_json::to_value(object)?;
        self.send(Request::new(Method::POST, collection_of(namespace, &object)?, object)).await?.json()
    }

    /// Creates an object in the namespace that it names, or merges it into the existing one.
    pub async fn create_or_patch(&self, object: &Value) -> Result<()> {
        let path = collection_of(text(object, "metadata.namespace"), object)?;
        match self.write(Method::POST, path.clone(), object).await {
            Err(Error::Status { code: 409, .. }) => {
                self.write(Method::PATCH, format!("{path}/{}", text(object, "metadata.name")), object).await
            }
            result => result,
        }
    }

    /// A JSON merge patch.
    pub async fn patch<K: Resource>(&self, namespace: &str, name: &str, patch: &Value) -> Result<()> {
        self.write(Method::PATCH, format!("{}/{name}", path::<K>(namespace)), patch).await
    }

    /// With a `uid`, a newer object of that name stays, and the status is 409. Dependents are deleted in the background.
    pub async fn delete<K: Resource>(&self, namespace: &str, name: &str, uid: Option<&str>) -> Result<()> {
        let options = json!({"propagationPolicy": "Background", "preconditions": {"uid": uid}});
        self.write(Method::DELETE, format!("{}/{name}", path::<K>(namespace)), &options).await
    }

    /// The status is 429 if a disruption budget forbids it, and 409 if a newer pod has the name.
    pub async fn evict(&self, pod: &Pod) -> Result<()> {
        let ObjectMeta { namespace, name, uid, .. } = &pod.metadata;
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name},
            "deleteOptions": {"preconditions": {"uid": uid}}});
        let pods = path::<Pod>(namespace.as_deref().unwrap_or_default());
        self.write(Method::POST, format!("{pods}/{}/eviction", name.as_deref().unwrap_or_default()), &eviction).await
    }

    async fn write(&self, method: Method, path: String, body: &Value) -> Result<()> {
        self.send(Request::new(method, path, body)).await?.success().map(drop)
    }
}

fn is_served(result: &Result<Answer>) -> bool {
    result.as_ref().is_ok_and(|answer| answer.code < 500)
}

fn collection_of(namespace: &str, object: &Value) -> Result<String> {
    let (group, version) = split_api_version(text(object, "apiVersion"));
    let kind = balsa_api::kinds::find_kind(group, version, text(object, "kind"));
    let kind = kind.ok_or_else(|| Error::NotSent("an object of an unknown kind".to_owned()))?;
    Ok(collection(text(object, "apiVersion"), namespace, kind.names().plural))
}
