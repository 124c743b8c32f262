//! Removes what nobody needs any more: now and then, and at once when it is asked to. It decides nothing.

use std::sync::Arc;
use std::time::Duration;

use balsa_client::events::EventType;
use balsa_process::lock::Mutex;
use balsa_process::task;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::clock;
use crate::disk;
use crate::pod::shared::Shared;
use crate::reclaim::images::{self, Need, Policy, Records};
use crate::reclaim::leftovers;
use crate::runtime::RuntimeResult;
use crate::upkeep::agent::NodeAgent;

/// Between two looks at the images.
const IMAGES: Duration = Duration::from_secs(300);
/// Between two looks at what ended pods have left.
const LEFTOVERS: Duration = Duration::from_secs(20);

/// Removes it.
pub struct Reclaimer {
    shared: Arc<Shared>,
    policy: Policy,
    records: Mutex<Records>,
}

impl Reclaimer {
    /// Knows no image yet.
    pub fn new(shared: Arc<Shared>, policy: Policy) -> Self {
        Self { shared, policy, records: Mutex::new(Records::new(clock::steady())) }
    }

    /// Works until `stop`.
    pub async fn run(&self, agent: &NodeAgent, stop: CancellationToken) {
        let mut images_at = Instant::now();
        let mut failed_before = false;
        loop {
            self.empty_dirs().await;
            if Instant::now() >= images_at {
                images_at = Instant::now() + IMAGES;
                match self.images(agent).await {
                    Ok(()) => failed_before = false,
                    Err(problem) => {
                        tracing::warn!(problem, "image garbage collection failed, retrying");
                        // The first failure after a start may be the engine's own.
                        if std::mem::replace(&mut failed_before, true) {
                            agent.event(EventType::Warning, "ImageGCFailed", &problem);
                        }
                    }
                }
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(LEFTOVERS) => {}
            }
        }
    }

    /// Everything that may go, for the disk is full.
    pub async fn everything(&self) {
        self.empty_dirs().await;
        self.dead_containers().await;
        if let Err(error) = self.remove_images(Need::Everything).await {
            tracing::warn!(%error, "cannot remove unused images");
        }
    }

    async fn images(&self, agent: &NodeAgent) -> Result<(), String> {
        let text = |error: crate::runtime::RuntimeError| error.to_string();
        let now = clock::steady();
        self.look(now).await.map_err(text)?;
        let old = self.records.lock().too_old(&self.policy, now);
        for id in old {
            self.remove_image(&id).await.map_err(text)?;
        }
        let (space, _) = self.shared.runtime.image_space(std::path::Path::new("/")).await.map_err(text)?;
        if space.capacity == 0 {
            let problem = "invalid capacity 0 on image filesystem";
            agent.event(EventType::Warning, "InvalidDiskCapacity", problem);
            return Err(problem.to_owned());
        }
        let Some((need, used)) = images::need(&self.policy, space) else { return Ok(()) };
        let freed = self.remove_images(need).await.map_err(text)?;
        match need {
            Need::Bytes(wanted) if freed < wanted => {
                let problem = format!(
                    "Insufficient free disk space on the node's image filesystem ({used}% of {} used). Failed to free \
                     sufficient space by deleting unused images (freed {freed} bytes). Investigate disk usage, as it could \
                     be used by active images, logs, volumes, or other data.",
                    size(space.capacity)
                );
                agent.event(EventType::Warning, "FreeDiskSpaceFailed", &problem);
                Err(problem)
            }
            Need::Bytes(_) | Need::Everything => Ok(()),
        }
    }

    async fn look(&self, now: jiff::Timestamp) -> RuntimeResult<()> {
        let own = self.shared.runtime.own_images().await?;
        self.records.lock().observe(&own.images, &own.used, now);
        Ok(())
    }

    /// Removes unused images until enough has come free; bytes that did.
    async fn remove_images(&self, need: Need) -> RuntimeResult<u64> {
        let now = clock::steady();
        self.look(now).await?;
        let candidates = self.records.lock().candidates(&self.policy, now);
        let mut freed = 0u64;
        for (id, bytes) in candidates {
            if matches!(need, Need::Bytes(wanted) if freed >= wanted) {
                break;
            }
            match self.remove_image(&id).await {
                Ok(()) => {
                    tracing::info!(image = id, bytes, "unused image removed");
                    freed = freed.saturating_add(bytes);
                }
                Err(error) => tracing::info!(image = id, %error, "cannot remove image"),
            }
        }
        Ok(freed)
    }

    async fn remove_image(&self, id: &str) -> RuntimeResult<()> {
        self.shared.runtime.remove_image(id).await?;
        self.shared.images_changed.store(true, std::sync::atomic::Ordering::Relaxed);
        Ok(())
    }

    async fn dead_containers(&self) {
        let all = self.shared.runtime.list_containers().await.unwrap_or_default();
        for id in leftovers::containers(&self.shared.ended(), &all) {
            if let Err(error) = self.shared.runtime.remove_container(&id).await {
                tracing::info!(container = id, %error, "cannot remove dead container");
            }
        }
    }

    async fn empty_dirs(&self) {
        if self.shared.hollow {
            return;
        }
        let folders = leftovers::empty_dirs(&self.shared.ended(), &self.shared.layout);
        let cleared = task::spawn_blocking(move || {
            folders.into_iter().filter_map(|folder| disk::clear(&folder).err().map(|error| (folder, error))).collect::<Vec<_>>()
        });
        for (folder, error) in cleared.await.unwrap_or_default() {
            tracing::info!(folder = %folder.display(), %error, "cannot clear emptyDir of a terminated pod");
        }
    }
}

/// Bytes for a person.
fn size(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut value = bytes as f64;
    let mut unit = 0;
    while value >= 1024.0 && unit + 1 < UNITS.len() {
        (value, unit) = (value / 1024.0, unit + 1);
    }
    format!("{value:.1} {}", UNITS[unit])
}
