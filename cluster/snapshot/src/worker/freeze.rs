//! Freezing the containers that write to a cluster's state.
//!
//! Each is listed in a file before it is frozen, so that another process can thaw it if this one is killed.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::containers::present;
use balsa_cluster::definition::layout::number_of;
use balsa_cluster::definition::owner::{Container, POD_CLUSTER};
use balsa_cluster::disk::snapshot_paths;
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::docker::freezer::Freezer;

/// A process that waits for the disk freezes only after that.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Thaws when it is dropped.
pub struct Freeze<'a> {
    engine: &'a Engine,
    state: &'a Path,
    cluster: &'a str,
    with_stores: bool,
    /// The writers that had been started when the freeze was last extended: the id of each, and whether it ran.
    seen: BTreeSet<(String, bool)>,
    own: Vec<Freezer>,
    /// Containers that a fault has paused. They stay so.
    paused: Vec<Freezer>,
}

fn has_stopped(freezer: &Freezer) -> bool {
    // Without any process the cgroup is removed.
    freezer.is_frozen() || !freezer.exists()
}

fn started(writers: &[Container]) -> BTreeSet<(String, bool)> {
    writers.iter().map(|writer| (writer.id.clone(), writer.runs)).collect()
}

impl<'a> Freeze<'a> {
    pub fn new(engine: &'a Engine, state: &'a Path, cluster: &'a str, with_stores: bool) -> Self {
        Self { engine, state, cluster, with_stores, seen: BTreeSet::new(), own: Vec::new(), paused: Vec::new() }
    }

    /// Agents come first, so that none sees its pods stop answering.
    fn writers(&self) -> Result<Vec<Container>> {
        let writes = |container: &Container| {
            if container.cluster() == Some(self.cluster) {
                let is_store = number_of(container.service(), "store").is_some();
                return container.is_agent() || container.service() == "observer" || (is_store && self.with_stores);
            }
            container.label(POD_CLUSTER) == self.cluster && !["", "POD"].contains(&container.label("balsa.container"))
        };
        let mut all = present::containers(self.engine)?;
        // A container that is frozen while it starts would fail to start.
        all.retain(|container| writes(container) && (container.runs || container.has_exited));
        all.sort_by_key(|container| !container.is_agent());
        Ok(all)
    }

    /// Freezes the writers that are not frozen yet.
    pub fn extend(&mut self) -> Result<()> {
        let writers = self.writers()?;
        self.seen = started(&writers);
        let running = Vec::from_iter(writers.iter().filter(|writer| writer.runs).map(|writer| writer.id.as_str()));
        let found = Freezer::of_containers(&running);
        // A container without a cgroup has just exited, and the next list will say so. If not, this freeze is never whole.
        self.seen.retain(|(id, runs)| !runs || found.iter().any(|(known, _)| known == id));
        balsa_cluster::support::files::create_folder(&self.state.join(snapshot_paths::FOLDER))?;
        let mut list = fs::File::options().create(true).append(true).open(snapshot_paths::frozen(self.state))?;
        for (id, freezer) in found {
            if freezer.is_frozen() {
                self.paused.push(freezer);
                continue;
            }
            list.write_all(format!("{id}\n").as_bytes()).context("cannot write to the cluster's state")?;
            // A failure shows in the wait below.
            freezer.set(true).ok();
            self.own.push(freezer);
        }
        let deadline = Instant::now() + TIMEOUT;
        while let Some(slow) = self.own.iter().find(|freezer| !has_stopped(freezer)) {
            ensure!(
                Instant::now() < deadline,
                "a container did not freeze within 10 s; it may wait for a disk or a mount: try again"
            );
            // Cgroup v1 misses processes that fork, and tries again with each write.
            slow.set(true).ok();
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    }

    /// Whether no writer has run since [`Self::extend`]. The engine completes a start that an agent had asked for.
    pub fn is_whole(&self) -> Result<bool> {
        let now = started(&self.writers()?);
        let is_known =
            |(id, runs): &(String, bool)| self.seen.contains(&(id.clone(), true)) || self.seen.contains(&(id.clone(), *runs));
        Ok(now.iter().all(is_known) && self.own.iter().chain(&self.paused).all(has_stopped))
    }

    pub fn is_empty(&self) -> bool {
        self.own.is_empty()
    }
}

impl Drop for Freeze<'_> {
    fn drop(&mut self) {
        for freezer in self.own.iter().rev() {
            // This fails for a container that has been removed.
            freezer.set(false).ok();
        }
        fs::remove_file(snapshot_paths::frozen(self.state)).ok();
    }
}
