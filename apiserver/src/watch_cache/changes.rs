//! Lets a background loop sleep until one of its resources changes.

use std::time::Duration;

use futures::stream::{SelectAll, StreamExt as _};
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;

/// Subscriptions to several caches.
pub struct Changes(SelectAll<WatchStream<u64>>);

impl Changes {
    /// Subscribe before reading the caches, so that no change is missed.
    pub fn new(subscriptions: impl IntoIterator<Item = watch::Receiver<u64>>) -> Self {
        Self(subscriptions.into_iter().map(WatchStream::from_changes).collect())
    }

    /// Returns on a change that no earlier call returned for, or after `timeout`.
    pub async fn wait(&mut self, timeout: Duration) {
        tokio::select! {
            Some(_) = self.0.next() => {}
            () = tokio::time::sleep(timeout) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_change_between_two_waits_ends_exactly_one() {
        let caches = [watch::Sender::new(0), watch::Sender::new(0)];
        let mut changes = Changes::new(caches.iter().map(watch::Sender::subscribe));
        let mut has_changed = || changes.wait(Duration::from_secs(3600)).now_or_never().is_some();
        for cache in &caches {
            assert!(!has_changed());
            cache.send_replace(1);
            assert!(has_changed());
        }
        drop(caches);
        assert!(!has_changed(), "closed caches cause no busy loop");
    }
}
