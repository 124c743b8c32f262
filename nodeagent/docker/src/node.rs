//! What the node and its containers use, Docker's disk and removable images.

use std::path::Path;

use balsa_nodeagent_runtime::disk;
use balsa_nodeagent_runtime::host::on_host;
use balsa_nodeagent_runtime::{DiskIo, Occupied, OwnImages, PodUsage, RuntimeError, RuntimeResult, Space, Usage};
use bollard::models::ContainerSummaryStateEnum;
use bollard::query_parameters::{InspectContainerOptionsBuilder, ListContainersOptionsBuilder, RemoveImageOptionsBuilder};

use super::error::Op;
use super::{Docker, SHORT, names, process_usage, state};

/// System-wide pressure, the fallback when cgroups have none.
const PRESSURE: &str = "/proc/pressure/cpu";

/// The folder that takes what a process writes to its root, where that is an overlay.
pub(super) fn upper_of_root(mountinfo: &str) -> Option<String> {
    let root = mountinfo.lines().find(|line| line.split(' ').nth(4) == Some("/"))?;
    let options = root.split(" - overlay ").nth(1)?.split(' ').nth(1)?;
    options.split(',').find_map(|option| option.strip_prefix("upperdir=")).map(str::to_owned)
}

impl Docker {
    /// Of the node's containers, or of those with a label.
    async fn use_of_processes(&self, label: Option<(&str, &str)>) -> RuntimeResult<Usage> {
        let mut first_processes = Vec::new();
        for listed in self.list_labelled(label).await? {
            if listed.state == Some(ContainerSummaryStateEnum::RUNNING)
                && let Ok((_, _, pid)) = self.place(&listed.id.unwrap_or_default()).await
            {
                first_processes.extend(pid);
            }
        }
        Ok(process_usage::below(first_processes))
    }

    pub(super) async fn use_of_node(&self) -> RuntimeResult<Usage> {
        if !self.has_cgroups() {
            return self.use_of_processes(None).await;
        }
        let cgroups = &self.engine().await?.cgroups;
        let parent = cgroups.node(&self.inner.config.cgroup, &self.inner.config.node);
        cgroups.group_usage(&parent).map_err(|error| RuntimeError::Other(format!("control group {parent}: {error}")))
    }

    pub(super) async fn use_of_pod(&self, sandbox_id: &str) -> RuntimeResult<Option<PodUsage>> {
        let (parent, _, pid) = self.place(sandbox_id).await?;
        let usage = if self.has_cgroups() {
            let usage = self.engine().await?.cgroups.group_usage(&parent);
            usage.map_err(|error| RuntimeError::NotFound(format!("control group {parent}: {error}")))?
        } else {
            self.use_of_processes(Some((names::SANDBOX, sandbox_id))).await?
        };
        // A sandbox in the node's network has no traffic of its own.
        let own = self.inner.network.addresses(sandbox_id).is_some();
        let counters = pid.filter(|_| own).and_then(|pid| std::fs::read_to_string(format!("/proc/{pid}/net/dev")).ok());
        Ok(Some(PodUsage { usage, traffic: counters.map(|text| state::traffic(&text)).unwrap_or_default() }))
    }

    pub(super) async fn use_of_container(&self, id: &str) -> RuntimeResult<Usage> {
        let (parent, id, pid) = self.place(id).await?;
        if !self.has_cgroups() {
            let usage = Some(process_usage::below(pid)).filter(|usage| usage.pids > 0);
            return usage.ok_or_else(|| RuntimeError::NotFound(format!("container {id} has no process")));
        }
        let engine = self.engine().await?;
        engine.cgroups.usage(&parent, &id).map_err(|error| match error.kind() {
            std::io::ErrorKind::NotFound => RuntimeError::NotFound(format!("container {id} has no control group")),
            _ => RuntimeError::Other(format!("control group of container {id}: {error}")),
        })
    }

    pub(super) async fn io_of_container(&self, id: &str) -> RuntimeResult<Vec<DiskIo>> {
        let (parent, id, _) = self.place(id).await?;
        Ok(self.engine().await?.cgroups.io(&parent, &id))
    }

    pub(super) async fn pressure_of_node(&self) -> RuntimeResult<f64> {
        let cgroups = &self.engine().await?.cgroups;
        let parent = cgroups.node(&self.inner.config.cgroup, &self.inner.config.node);
        let text = cgroups.cpu_pressure(&parent).or_else(|| std::fs::read_to_string(PRESSURE).ok());
        let share = text.as_deref().and_then(some_last_minute);
        share.ok_or_else(|| RuntimeError::Other("this kernel has no pressure stall information".to_owned()))
    }

    pub(super) async fn disk_of_container(&self, id: &str) -> RuntimeResult<(Occupied, Occupied)> {
        let found = self.inspect(id).await?;
        let upper = found.graph_driver.as_ref().and_then(|driver| driver.data.get("UpperDir").cloned());
        // With containerd's image store the engine names no folder; the kernel does, while the container runs.
        let upper = upper.or_else(|| {
            let mounts = std::fs::read_to_string(format!("/proc/{}/mountinfo", state::pid(&found)?)).ok()?;
            upper_of_root(&mounts)
        });
        let log = found.log_path.clone().filter(|path| !path.is_empty());
        let seen = tokio::task::spawn_blocking(move || {
            let root = upper.and_then(|upper| disk::occupied(&on_host(Path::new(&upper))).ok());
            let log = log.map(|log| disk::beside(&on_host(Path::new(&log)))).unwrap_or_default();
            (root, log)
        });
        let (root, log) = seen.await.map_err(|error| RuntimeError::Other(error.to_string()))?;
        match root {
            Some(root) => Ok((root, log)),
            None => Ok((self.size_of_root(id).await?, log)),
        }
    }

    /// The engine's own count: slow, without inodes, but it needs no sight of the host's files.
    async fn size_of_root(&self, id: &str) -> RuntimeResult<Occupied> {
        let api = &self.engine().await?.api;
        let options = InspectContainerOptionsBuilder::new().size(true).build();
        let found = self.call(Op::Other, SHORT, api.inspect_container(id, Some(options))).await?;
        let bytes = found.size_rw.and_then(|bytes| u64::try_from(bytes).ok()).unwrap_or(0);
        Ok(Occupied { bytes, inodes: 0 })
    }

    pub(super) async fn space_for_images(&self, path: &Path) -> RuntimeResult<(Space, bool)> {
        let root = on_host(&self.engine().await?.root);
        let look = |path: &Path| disk::space(path).map_err(|error| RuntimeError::Other(format!("{}: {error}", path.display())));
        Ok((look(&root)?, disk::same(&root, path)))
    }

    pub(super) async fn images_of_node(&self) -> RuntimeResult<OwnImages> {
        let api = &self.engine().await?.api;
        // Include containers of other owners: their images are in use too.
        let options = ListContainersOptionsBuilder::new().all(true).build();
        let containers = self.call(Op::Other, SHORT, api.list_containers(Some(options))).await?;
        let used = containers.into_iter().filter_map(|container| container.image_id).collect();
        let pause = &self.inner.config.pause_image;
        let mut images = self.find_images().await?;
        images.retain(|image| {
            let ours = self.inner.config.own_engine || self.inner.pulled.has(&image.id);
            ours && !image.tags.contains(pause)
        });
        Ok(OwnImages { images, used })
    }

    pub(super) async fn forget_image(&self, id: &str) -> RuntimeResult<()> {
        let api = &self.engine().await?.api;
        // An image is deleted with its last tag.
        let found = match self.call(Op::Other, SHORT, api.inspect_image(id)).await {
            Ok(found) => state::image(&found),
            Err(RuntimeError::NotFound(_)) => {
                self.inner.pulled.forget(id);
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        let mut names = found.tags;
        names.push(id.to_owned());
        for name in names {
            let options = RemoveImageOptionsBuilder::new().force(false).build();
            match self.call(Op::Other, SHORT * 3, api.remove_image(&name, Some(options), None)).await {
                Ok(_) | Err(RuntimeError::NotFound(_)) => {}
                Err(error) => return Err(error),
            }
        }
        self.inner.pulled.forget(id);
        self.inner.digests.lock().remove(id);
        Ok(())
    }
}

/// `avg60` of the line `some`, percent.
fn some_last_minute(text: &str) -> Option<f64> {
    let line = text.lines().find_map(|line| line.strip_prefix("some "))?;
    line.split_whitespace().find_map(|word| word.strip_prefix("avg60="))?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pressure_is_read() {
        let text =
            "some avg10=98.76 avg60=12.50 avg300=67.83 total=22193907046\nfull avg10=0.00 avg60=1.00 avg300=0.00 total=0\n";
        assert_eq!(some_last_minute(text), Some(12.5));
        assert_eq!(some_last_minute(""), None);
    }

    #[test]
    fn the_folder_of_an_overlay_is_read_from_its_mount() {
        let mounts = "9 1 0:5 / /proc rw - proc proc rw\n29 1 0:26 / / rw,relatime - overlay overlay rw,lowerdir=/l/1:/l/2,upperdir=/s/7/fs,workdir=/s/7/work\n";
        assert_eq!(upper_of_root(mounts).as_deref(), Some("/s/7/fs"));
        assert_eq!(upper_of_root("29 1 8:1 / / rw - ext4 /dev/sda1 rw\n"), None);
    }
}
