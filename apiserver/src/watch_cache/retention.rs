//! Drops old events from the watch windows, so that memory follows the objects that exist and not their history.
//!
//! Recent events are limited by their number only: watchers that keep up never wait for the store. A watch from a revision
//! that was dropped reads the gap from there; see [`super::replay`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use balsa_process::memory::Profile;
use tokio_util::sync::CancellationToken;

use super::Caches;

const PERIOD: Duration = Duration::from_secs(2);
/// After this many periods every watcher has had a bookmark, and resumes from a later revision.
const OLD: usize = 40;

/// Pairs of an age in periods and the bytes per resource above which events of that age are dropped. Recent history may be as
/// large as the resource's objects (`live`): for a lagging watcher it is cheaper than a new list.
fn limits(profile: Profile, live: usize) -> [(usize, usize); 2] {
    match profile {
        Profile::Small => [(1, live.max(128 << 10)), (OLD, 128 << 10)],
        Profile::Server => [(5, 1 << 30), (OLD, 64 << 20)],
    }
}

/// Runs until `stop`.
pub async fn run(caches: Arc<Caches>, profile: Profile, stop: CancellationToken) {
    // The cache's revision now, one period ago, two periods ago, and so on.
    let mut revisions = VecDeque::new();
    while stop.run_until_cancelled(tokio::time::sleep(PERIOD)).await.is_some() {
        revisions.truncate(OLD);
        revisions.push_front(caches.progress());
        let custom: Vec<_> = caches.custom.read().by_name.values().cloned().collect();
        for cache in caches.resources.values().chain(&custom) {
            let mut state = cache.state.write();
            for (age, bytes) in limits(profile, state.live_bytes) {
                if let Some(revision) = revisions.get(age) {
                    state.window.trim(*revision, bytes);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watch_cache::object::Object;

    #[tokio::test(start_paused = true)]
    async fn large_histories_shrink_with_age_and_small_ones_stay() {
        let caches = Caches::new(&[]);
        let [large, small, live] = ["large", "small", "live"].map(|plural| caches.custom("a.io", plural));
        for revision in 1..=20 {
            for (cache, place) in [(&large, "a".to_owned()), (&live, (revision % 10).to_string())] {
                let mut object = Object::for_test("", "a", revision);
                object.json = vec![b' '; 1 << 20].into();
                cache.apply(place, Some(object), revision);
            }
            small.apply("a".to_owned(), Some(Object::for_test("", "a", revision)), revision);
        }
        caches.advance(20);
        tokio::spawn(run(caches, Profile::Small, CancellationToken::new()));
        for (seconds, oldest) in [(3, [None; 2]), (2, [Some(20), Some(11)]), (76, [Some(20), Some(11)]), (2, [Some(20); 2])] {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            assert_eq!([&large, &live].map(|cache| cache.events_after(0, 0, 100).err().map(|gone| gone.oldest)), oldest);
        }
        assert!(large.events_after(20, 0, 100).is_ok() && large.get("", "a").is_some());
        assert_eq!(small.events_after(0, 0, 100).map(|events| events.len()), Ok(20));
    }
}
