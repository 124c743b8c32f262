//! Many requests, a bounded number at once, over a few connections as those of one program.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use tokio::task::JoinSet;

use crate::bench::api::client::Client;
use crate::bench::api::system::System;

/// Connections that all requests share.
const CONNECTIONS: usize = 8;
/// The default number of concurrent requests.
pub const AT_ONCE: usize = 50;

/// Method, path, body.
pub type Request = (&'static str, String, Option<String>);

/// The way of a benchmark's client to an API server. Clones share connections and counts.
#[derive(Clone)]
pub struct Load {
    clients: Arc<Vec<Client>>,
    next: Arc<AtomicUsize>,
    sent: Arc<AtomicU64>,
}

impl Load {
    /// Connects.
    pub async fn connect(system: &System) -> Result<Self> {
        let mut clients = Vec::new();
        for _ in 0..CONNECTIONS {
            clients.push(system.connect().await?);
        }
        Ok(Self { clients: Arc::new(clients), next: Arc::default(), sent: Arc::default() })
    }

    /// One of the connections.
    pub fn client(&self) -> Client {
        let index = self.next.fetch_add(1, Ordering::Relaxed) % self.clients.len();
        self.clients[index].clone()
    }

    /// One request that must succeed.
    pub async fn done(&self, (method, path, body): Request) -> Result<bytes::Bytes> {
        self.sent.fetch_add(1, Ordering::Relaxed);
        self.client().done(method, &path, body).await
    }

    /// How many requests were sent so far.
    pub fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    /// Requests 0 to `total`, `at_once` at a time; every one must succeed. Says when each was sent.
    pub async fn all<F>(&self, at_once: usize, total: usize, request: F) -> Result<Vec<Instant>>
    where
        F: Fn(usize) -> Request + Send + Sync + Clone + 'static,
    {
        let next = Arc::new(AtomicUsize::new(0));
        let mut tasks = JoinSet::new();
        for _ in 0..at_once.min(total) {
            let (load, next, request) = (self.clone(), next.clone(), request.clone());
            tasks.spawn(async move {
                let mut sent = Vec::new();
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= total {
                        return Ok::<_, anyhow::Error>(sent);
                    }
                    sent.push((number, Instant::now()));
                    load.done(request(number)).await?;
                }
            });
        }
        collected(tasks, total).await
    }

    /// Requests 0 to `total`, `rate` of them per second, whether earlier ones are answered or not.
    pub async fn paced<F>(&self, rate: u32, total: usize, request: F) -> Result<Vec<Instant>>
    where
        F: Fn(usize) -> Request,
    {
        let mut pace = tokio::time::interval(Duration::from_secs(1) / rate.max(1));
        let mut tasks = JoinSet::new();
        for number in 0..total {
            pace.tick().await;
            let (load, request) = (self.clone(), request(number));
            tasks.spawn(async move {
                let sent = Instant::now();
                load.done(request).await?;
                Ok(vec![(number, sent)])
            });
        }
        collected(tasks, total).await
    }
}

async fn collected(mut tasks: JoinSet<Result<Vec<(usize, Instant)>>>, total: usize) -> Result<Vec<Instant>> {
    let mut all = Vec::with_capacity(total);
    while let Some(finished) = tasks.join_next().await {
        all.extend(finished.context("a client panicked")??);
    }
    all.sort_unstable_by_key(|(number, _)| *number);
    Ok(all.into_iter().map(|(_, sent)| sent).collect())
}
