//! Bounds the proxy's connections and memory, so that the clients and backends of one namespace cannot stop the others.
//!
//! A full proxy closes connections of the group that holds the most: those without a request, or those whose requests go to one
//! namespace. It refuses no new connection, because it cannot know yet whose that is.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use balsa_process::{memory, service};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The most connections and requests together.
const MAX_LOAD: usize = 16_384;
/// Half of the limit of the proxy's container. The rest is for what arrives between two checks, and for the kernel's buffers.
const MAX_MEMORY: u64 = 256 << 20;
const MEMORY_CHECK: Duration = Duration::from_millis(50);
/// A group with no more connections and requests than this cannot be what has filled the memory.
const HARMLESS: usize = 32;
/// The part of a group that is closed at once.
const SHARE_DIVISOR: usize = 4;

/// What a connection does.
#[derive(Debug, Clone, Default)]
struct Usage {
    requests: usize,
    /// Of the backend of its last request.
    namespace: String,
    /// When it was last used, by [`Load::clock`].
    used: u64,
}

impl Usage {
    /// `None` for the idle connections.
    fn group(&self) -> Option<&str> {
        (self.requests > 0).then_some(&self.namespace)
    }
}

fn weight(connections: &[(u64, &Usage)]) -> usize {
    connections.iter().map(|(_, usage)| 1 + usage.requests).sum()
}

/// The connections to close: those of the heaviest group that have the most requests, and of equal ones the least recently used. Pure.
fn victims(all: &[(u64, Usage)], harmless: usize) -> Vec<u64> {
    let mut groups: HashMap<Option<&str>, Vec<(u64, &Usage)>> = HashMap::new();
    for (id, usage) in all {
        groups.entry(usage.group()).or_default().push((*id, usage));
    }
    let mut heaviest = groups.into_values().max_by_key(|group| weight(group)).unwrap_or_default();
    if weight(&heaviest) <= harmless {
        return Vec::new();
    }
    heaviest.sort_by_key(|(_, usage)| (Reverse(usage.requests), usage.used));
    heaviest.iter().take(heaviest.len().div_ceil(SHARE_DIVISOR)).map(|(id, _)| *id).collect()
}

#[derive(Default)]
struct Entry {
    usage: Mutex<Usage>,
    close: CancellationToken,
}

/// All connections of a proxy.
pub struct Load {
    limit: usize,
    /// Connections and requests, with those that are being closed.
    total: AtomicUsize,
    /// Counts connections and requests as they arrive.
    clock: AtomicU64,
    connections: Mutex<HashMap<u64, Arc<Entry>>>,
    /// How many connections were told to close, and have not ended yet.
    closing: AtomicUsize,
    connected: Notify,
}

impl Default for Load {
    fn default() -> Self {
        // A connection that the door copies has two sockets, and connections to backends are kept for later requests.
        Self::new(MAX_LOAD.min(service::open_file_limit() / 3))
    }
}

impl Load {
    pub fn new(limit: usize) -> Self {
        Self {
            limit,
            total: AtomicUsize::new(0),
            clock: AtomicU64::new(0),
            connections: Mutex::default(),
            closing: AtomicUsize::new(0),
            connected: Notify::new(),
        }
    }

    /// Counts a new connection until it is dropped.
    pub fn connect(self: &Arc<Self>) -> Arc<Connection> {
        let id = self.add();
        let entry = Arc::new(Entry { usage: Mutex::new(Usage { used: id, ..Usage::default() }), ..Entry::default() });
        self.connections.lock().insert(id, entry.clone());
        self.connected.notify_one();
        Arc::new(Connection { load: self.clone(), id, entry })
    }

    /// Makes room for a connection or a request, and returns the time.
    fn add(&self) -> u64 {
        let is_full = self.total.fetch_add(1, Ordering::Relaxed) >= self.limit;
        // Else a burst would close the next group too, before the first has gone.
        if is_full && self.closing.load(Ordering::Relaxed) == 0 {
            self.shed(0, "connections");
        }
        self.clock.fetch_add(1, Ordering::Relaxed)
    }

    fn shed(&self, harmless: usize, exhausted: &str) {
        let mut connections = self.connections.lock();
        let all = Vec::from_iter(connections.iter().map(|(id, entry)| (*id, entry.usage.lock().clone())));
        let closed = Vec::from_iter(victims(&all, harmless).iter().filter_map(|id| connections.remove(id)));
        let Some(first) = closed.first() else { return };
        let namespace = first.usage.lock().group().unwrap_or("none: they were idle").to_owned();
        tracing::warn!(exhausted, connections = closed.len(), namespace, "the proxy is full, closing connections");
        self.closing.fetch_add(closed.len(), Ordering::Relaxed);
        for entry in closed {
            entry.close.cancel();
        }
    }

    /// Closes connections while this process has too much memory. `free_pools` drops the idle connections to backends. Never ends.
    ///
    /// The memory is measured, not computed: a connection takes between 10 KB and several MB, as its peers send and read.
    pub async fn limit_memory(&self, free_pools: impl Fn()) {
        let is_full = || memory::private_bytes().is_some_and(|bytes| bytes > MAX_MEMORY);
        loop {
            if self.total.load(Ordering::Relaxed) == 0 {
                self.connected.notified().await;
            }
            tokio::time::sleep(MEMORY_CHECK).await;
            if !is_full() {
                continue;
            }
            free_pools();
            // What the last round has closed may still be resident.
            memory::release();
            if is_full() {
                self.shed(HARMLESS, "memory");
            }
        }
    }
}

/// A client's connection, or the copy of a request for a mirror.
pub struct Connection {
    load: Arc<Load>,
    id: u64,
    entry: Arc<Entry>,
}

impl Connection {
    /// Does the connection's work, unless it is closed before the end.
    pub async fn run(&self, work: impl Future<Output = ()>) {
        self.entry.close.run_until_cancelled(work).await;
    }

    /// Counts a request until the last clone of the result is dropped.
    pub fn begin(self: &Arc<Self>) -> Arc<InFlight> {
        let now = self.load.add();
        let mut usage = self.entry.usage.lock();
        usage.requests += 1;
        usage.used = now;
        Arc::new(InFlight { connection: self.clone() })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.load.total.fetch_sub(1, Ordering::Relaxed);
        if self.load.connections.lock().remove(&self.id).is_none() {
            self.load.closing.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// A request, from its head to the end of its response or of its upgraded connection.
pub struct InFlight {
    pub connection: Arc<Connection>,
}

impl InFlight {
    /// Counts its connection for the namespace of its backend.
    pub fn charge(&self, namespace: &str) {
        namespace.clone_into(&mut self.connection.entry.usage.lock().namespace);
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.connection.entry.usage.lock().requests -= 1;
        self.connection.load.total.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each connection is its namespace and its number of requests. They were used in this order.
    fn closed(connections: &[(&str, usize)], harmless: usize) -> Vec<u64> {
        let usage = |(id, (namespace, requests)): (u64, &(&str, usize))| {
            (id, Usage { requests: *requests, namespace: (*namespace).to_owned(), used: id })
        };
        victims(&Vec::from_iter((0..).zip(connections).map(usage)), harmless)
    }

    #[test]
    fn the_group_that_holds_the_most_loses_connections() {
        assert_eq!(closed(&[("b", 1), ("a", 1), ("a", 1), ("b", 0)], 0), [1]);
        assert_eq!(closed(&[("b", 1), ("a", 0), ("b", 0), ("", 0), ("", 0), ("", 0)], 0), [1, 2], "idle ones are one group");
        assert_eq!(closed(&[("b", 1), ("b", 1), ("a", 1), ("a", 100)], 0), [3], "streams of HTTP/2 count");
    }

    #[test]
    fn a_small_group_is_not_blamed_for_the_memory() {
        assert!(closed(&[("a", 1), ("a", 1)], 4).is_empty());
        assert!(closed(&[], 0).is_empty());
    }

    #[test]
    fn what_has_ended_is_no_longer_counted() {
        let load = Arc::new(Load::new(4));
        let connections = Vec::from_iter((0..10).map(|_| load.connect().begin()));
        assert!(connections[0].connection.entry.close.is_cancelled());
        drop(connections);
        assert_eq!([&load.total, &load.closing].map(|count| count.load(Ordering::Relaxed)), [0, 0]);
        assert!(load.connections.lock().is_empty());
    }
}
