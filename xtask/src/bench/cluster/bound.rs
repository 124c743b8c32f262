//! When each pod was seen bound, by a watch of the pods that have a node.
//!
//! Pods are told apart by their label `bench`, a number that is given once per run.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Result;
use tokio::sync::watch::{Receiver, Sender, channel};
use tokio::task::JoinHandle;

use super::watch::{Lines, member};
use crate::bench::api::system::System;

/// After so long without any pod bound there will be none: a scheduler that backs off does so for ten seconds.
const STALLED: Duration = Duration::from_secs(60);

/// What has been seen.
#[derive(Default)]
struct Seen {
    at: Vec<Option<Instant>>,
    count: usize,
    problem: Option<String>,
}

/// A running watch.
pub struct Bound {
    seen: Arc<Mutex<Seen>>,
    changed: Receiver<usize>,
    task: JoinHandle<()>,
}

/// Whoever panicked with it ends the benchmark anyway.
fn lock(seen: &Mutex<Seen>) -> MutexGuard<'_, Seen> {
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Drop for Bound {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Bound {
    /// Starts to watch.
    pub async fn follow(system: &System) -> Result<Self> {
        // A connection of its own: what waits for others' answers would be seen late.
        let client = system.connect().await?;
        let lines = Lines::from_now(client, "/api/v1/pods", "fieldSelector=spec.nodeName!%3D").await?;
        let seen: Arc<Mutex<Seen>> = Arc::default();
        let (tell, changed) = channel(0);
        let task = tokio::spawn(read(lines, seen.clone(), tell));
        Ok(Self { seen, changed, task })
    }

    /// How many pods have been seen bound.
    pub fn count(&self) -> usize {
        lock(&self.seen).count
    }

    /// Waits until `count` pods have been seen bound; `false` after `limit`, or if there is no progress. `check` fails if a process has exited.
    pub async fn until(&mut self, mut check: impl FnMut() -> Result<()>, count: usize, limit: Duration) -> Result<bool> {
        let deadline = Instant::now() + limit;
        let mut last = (self.count(), Instant::now());
        while self.count() < count {
            if self.count() != last.0 {
                last = (self.count(), Instant::now());
            }
            if Instant::now() > deadline || last.1.elapsed() > STALLED {
                return Ok(false);
            }
            let heard = tokio::time::timeout(Duration::from_secs(1), self.changed.changed()).await;
            if matches!(heard, Ok(Err(_))) && self.count() < count {
                let problem = lock(&self.seen).problem.clone();
                anyhow::bail!("the watch of bound pods ended: {}", problem.unwrap_or_default());
            }
            if heard.is_err() {
                check()?;
            }
        }
        Ok(true)
    }

    /// When pods with the numbers from `first` on were seen bound.
    pub fn times(&self, first: usize, count: usize) -> Vec<Option<Instant>> {
        let seen = lock(&self.seen);
        (first..first + count).map(|number| seen.at.get(number).copied().flatten()).collect()
    }
}

async fn read(mut lines: Lines, seen: Arc<Mutex<Seen>>, tell: Sender<usize>) {
    loop {
        let line = match lines.next().await {
            Ok(line) => line,
            Err(error) => {
                lock(&seen).problem = Some(error.to_string());
                return;
            }
        };
        let Some(number) = member(line, "bench").and_then(|text| text.parse::<usize>().ok()) else { continue };
        let mut all = lock(&seen);
        if all.at.len() <= number {
            all.at.resize(number + 1, None);
        }
        if all.at[number].is_none() {
            all.at[number] = Some(Instant::now());
            all.count += 1;
            tell.send_replace(all.count);
        }
    }
}
