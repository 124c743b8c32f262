//! Containers' logs where those look who collect logs: `/var/log/containers/POD_NAMESPACE_CONTAINER-ID.log` and
//! `/var/log/pods/NAMESPACE_POD_UID/CONTAINER/RESTARTS.log`.
//!
//! The engine keeps the files themselves; here are links to them, made and removed by what the pods' manager sees in the engine.
//! Which there shall be is decided in [`plan`] (pure).

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use balsa_process::task;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::runtime::ContainerStatus;

/// What pods call the folder.
pub const KNOWN_AS: &str = "/var/log";
/// After links could not be made.
const RETRY: Duration = Duration::from_secs(5);
/// A file's name has at most so many bytes, the ending not counted.
const LONGEST: usize = 251;

/// Links by their place in the folder, with where they lead.
pub type Links = BTreeMap<PathBuf, PathBuf>;

/// All links for these containers.
pub fn plan(containers: &[ContainerStatus]) -> Links {
    let mut links = Links::new();
    for container in containers {
        let Some(log) = &container.log else { continue };
        let pod = &container.pod;
        let folder = Path::new("pods").join(format!("{}_{}_{}", pod.namespace, pod.name, pod.uid)).join(&container.name);
        let own = folder.join(format!("{}.log", container.attempt));
        let mut name = format!("{}_{}_{}-{}", pod.name, pod.namespace, container.name, container.id);
        name.truncate(LONGEST);
        links.insert(Path::new("containers").join(format!("{name}.log")), Path::new(KNOWN_AS).join(&own));
        links.insert(own, log.clone());
    }
    links
}

/// Keeps the links right until `stop`. `wanted` is `None` until it is known which containers there are.
pub async fn run(mut wanted: watch::Receiver<Option<Links>>, root: PathBuf, stop: CancellationToken) {
    loop {
        let links = wanted.borrow_and_update().clone();
        let folder = root.clone();
        let made = task::spawn_blocking(move || links.map_or(Ok(()), |links| carry_out(&folder, &links))).await;
        let failed = match made {
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot create container log links, retrying");
                true
            }
            _ => false,
        };
        tokio::select! {
            () = stop.cancelled() => return,
            Ok(()) = wanted.changed() => {}
            () = tokio::time::sleep(RETRY), if failed => {}
        }
    }
}

/// Makes what is missing, and removes links and empty folders that are too much. What is no link is left alone.
fn carry_out(root: &Path, wanted: &Links) -> std::io::Result<()> {
    for (place, target) in wanted {
        let path = root.join(place);
        match std::fs::read_link(&path) {
            Ok(old) if old == *target => continue,
            Ok(_) => std::fs::remove_file(&path)?,
            Err(_) => {}
        }
        if let Some(folder) = path.parent() {
            std::fs::create_dir_all(folder)?;
        }
        std::os::unix::fs::symlink(target, &path)?;
    }
    for folder in ["containers", "pods"] {
        std::fs::create_dir_all(root.join(folder))?;
        sweep(root, Path::new(folder), wanted)?;
    }
    Ok(())
}

fn sweep(root: &Path, folder: &Path, wanted: &Links) -> std::io::Result<()> {
    for entry in std::fs::read_dir(root.join(folder))?.flatten() {
        let (place, kind) = (folder.join(entry.file_name()), entry.file_type()?);
        if kind.is_dir() {
            sweep(root, &place, wanted)?;
            match std::fs::remove_dir(entry.path()) {
                Err(error) if !matches!(error.kind(), ErrorKind::DirectoryNotEmpty | ErrorKind::NotFound) => return Err(error),
                _ => {}
            }
        } else if kind.is_symlink() && !wanted.contains_key(&place) {
            std::fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::runtime::{ContainerState, PodRef};

    fn container(pod: &str, attempt: u32) -> ContainerStatus {
        let id = format!("{pod}{attempt}");
        ContainerStatus {
            log: Some(format!("/var/lib/docker/containers/{id}/{id}-json.log").into()),
            id,
            pod: PodRef { namespace: "ns".to_owned(), name: pod.to_owned(), uid: "u".to_owned() },
            name: "c".to_owned(),
            attempt,
            spec_hash: String::new(),
            image: String::new(),
            image_id: String::new(),
            state: ContainerState::Created,
            pid: None,
            sandbox: String::new(),
            created_at: Timestamp::UNIX_EPOCH,
        }
    }

    #[test]
    fn links_follow_the_containers() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        std::fs::write(root.join("syslog"), "x").unwrap();
        carry_out(root, &plan(&[container("web", 0), container("web", 1), container("db", 0)])).unwrap();
        let to = |path: &str| std::fs::read_link(root.join(path)).unwrap().to_string_lossy().into_owned();
        assert_eq!(to("containers/web_ns_c-web1.log"), "/var/log/pods/ns_web_u/c/1.log");
        assert_eq!(to("pods/ns_web_u/c/1.log"), "/var/lib/docker/containers/web1/web1-json.log");
        std::fs::write(root.join("pods/ns_web_u/c/kept"), "no link of ours").unwrap();
        carry_out(root, &plan(&[container("web", 1)])).unwrap();
        assert!(!root.join("pods/ns_db_u").exists() && root.join("pods/ns_web_u/c/kept").exists() && root.join("syslog").exists());
        assert_eq!(std::fs::read_dir(root.join("containers")).unwrap().count(), 1);
        carry_out(root, &Links::new()).unwrap();
        assert_eq!(std::fs::read_dir(root.join("containers")).unwrap().count(), 0);
    }
}
