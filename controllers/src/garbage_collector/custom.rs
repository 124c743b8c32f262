//! Feeds the graph with custom resources: an informer for each that is served, begun and ended as definitions come and go.
//!
//! A definition takes its objects along, and its own end may be heard of before theirs. So they are followed for a while
//! longer: once nobody serves them, nobody can be asked whether they exist.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use balsa_client::informer::{Change, Informer, Scope};
use balsa_process::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::feed::{Feed, Metadata};
use crate::runtime::Context;
use crate::runtime::definitions::{Definition, Served};

/// So long a resource is followed that is no longer served. Kubernetes looks every 30 s which resources there are.
const LAST_NEWS: Duration = Duration::from_secs(30);

/// A custom resource that is followed.
struct Followed {
    served: Arc<Served>,
    /// Follows as long as it is held.
    _informer: Informer<Metadata>,
    /// Cancelled when it is given up.
    given_up: CancellationToken,
    /// When it will be given up, where it is no longer served.
    until: Option<Instant>,
}

struct Follower {
    context: Context,
    feed: Feed,
    stop: CancellationToken,
    tasks: JoinSet<()>,
    /// By definition.
    followed: BTreeMap<String, Followed>,
}

/// Follows definitions until `stop`; `learning` until it knows which there are.
pub async fn follow(context: Context, feed: Feed, stop: CancellationToken, learning: TaskTrackerToken) {
    context.definitions.synced().await;
    let mut changes = context.definitions.subscribe();
    let mut follower = Follower { context, feed, stop, tasks: JoinSet::new(), followed: BTreeMap::new() };
    while let Some(change) = changes.try_recv() {
        follower.changed(&change);
    }
    drop(learning);
    loop {
        let next = follower.followed.values().filter_map(|followed| followed.until).min();
        tokio::select! {
            change = changes.recv() => match change {
                Some(change) => follower.changed(&change),
                None => return,
            },
            () = tokio::time::sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => follower.end_overdue(),
        }
    }
}

impl Follower {
    fn changed(&mut self, change: &Change<Definition>) {
        let name = change.object().and_then(|definition| definition.metadata.name.clone()).unwrap_or_default();
        let served = change.new.as_ref().and_then(|definition| definition.served.as_ref());
        let followed = self.followed.get_mut(&name);
        let Some(served) = served else {
            if let Some(followed) = followed {
                followed.until.get_or_insert_with(|| Instant::now() + LAST_NEWS);
            }
            return;
        };
        match followed {
            Some(followed) if *followed.served == *served => followed.until = None,
            _ => {
                // Before the old is forgotten: nobody must take what is about to be learnt anew for gone.
                let learning = self.feed.learning.token();
                self.end(&name);
                self.begin(name, Arc::new(served.clone()), learning);
            }
        }
    }

    fn end_overdue(&mut self) {
        let now = Instant::now();
        let is_over = |followed: &Followed| followed.until.is_some_and(|until| until <= now);
        let over: Vec<String> =
            self.followed.iter().filter(|(_, followed)| is_over(followed)).map(|(name, _)| name.clone()).collect();
        over.iter().for_each(|name| self.end(name));
    }

    fn begin(&mut self, name: String, served: Arc<Served>, learning: TaskTrackerToken) {
        let informer: Informer<Metadata> =
            Informer::start_as(self.context.client.clone(), served.resource.clone(), Scope::all(), self.stop.clone());
        let given_up = CancellationToken::new();
        self.tasks.spawn(self.feed.clone().follow(informer.clone(), served.clone(), given_up.clone(), learning));
        self.followed.insert(name, Followed { served, _informer: informer, given_up, until: None });
    }

    /// What is no longer followed is no longer known: its dependents deserve a look.
    fn end(&mut self, name: &str) {
        let Some(followed) = self.followed.remove(name) else { return };
        let mut graph = self.feed.graph.lock();
        followed.given_up.cancel();
        for uid in graph.of_kind(&followed.served) {
            graph.forget(&uid).into_iter().for_each(|look| self.feed.queue.add(look));
        }
        drop(graph);
        while self.tasks.try_join_next().is_some() {}
    }
}
