//! Reads the files and keeps the mirrors. It decides nothing.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use balsa_client::informer::Informer;
use balsa_client::{Cause, Client, DeleteOptions};
use balsa_process::task;
use k8s_openapi::api::core::v1::Pod;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::clock;
use crate::pod::shared::Shared;
use crate::static_pods::manifest;
use crate::static_pods::plan::{Action, plan};
use crate::view;

/// Between two looks at names, sizes and times of change.
const LOOK: Duration = Duration::from_secs(1);
/// So many files are read at most.
const LIMIT: usize = 1000;

/// What is seen of a file without reading it: size, time of change, inode.
type Trace = BTreeMap<PathBuf, (u64, i64, i64, u64)>;

/// The files of one directory (or one file).
pub struct Files {
    path: PathBuf,
    node: String,
    every: Duration,
    trace: Trace,
    read_at: Option<Instant>,
    /// When each file's content was seen first, by hash.
    seen: BTreeMap<String, String>,
}

impl Files {
    /// Not read yet. `every` is the time between two full readings.
    pub fn new(path: PathBuf, node: String, every: Duration) -> Self {
        Self { path, node, every, trace: Trace::new(), read_at: None, seen: BTreeMap::new() }
    }

    /// The pods, where the files look different than before or it is time; `None` where nothing is to be done. Blocks.
    pub fn read(&mut self) -> Option<Vec<Arc<Pod>>> {
        let trace = trace(&self.path);
        let due = self.read_at.is_none_or(|at| at.elapsed() >= self.every);
        if !due && trace == self.trace {
            return None;
        }
        (self.trace, self.read_at) = (trace, Some(Instant::now()));
        let mut pods: Vec<Arc<Pod>> = Vec::new();
        for path in self.trace.keys() {
            match read_file(path, &self.node) {
                Ok(pod) => pods.push(Arc::new(pod)),
                Err(problem) => tracing::error!(path = %path.display(), problem, "skipping invalid static pod manifest"),
            }
        }
        for pod in &mut pods {
            // A file that is read again was seen when it was seen first.
            let seen = self.seen.entry(view::uid(pod).to_owned()).or_insert_with(|| clock::now().to_string());
            let seen = seen.clone();
            Arc::make_mut(pod).metadata.annotations.get_or_insert_default().insert(manifest::SEEN.to_owned(), seen);
        }
        self.seen.retain(|uid, _| pods.iter().any(|pod| view::uid(pod) == uid));
        pods.sort_by(|a, b| (view::namespace(a), view::name(a)).cmp(&(view::namespace(b), view::name(b))));
        pods.dedup_by(|b, a| {
            let same = view::namespace(a) == view::namespace(b) && view::name(a) == view::name(b);
            if same {
                tracing::error!(pod = view::name(a), "duplicate static pod name, using the first manifest");
            }
            same
        });
        Some(pods)
    }
}

/// Files whose names do not begin with a dot, in order.
fn trace(path: &Path) -> Trace {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    let single = std::fs::metadata(path).is_ok_and(|meta| meta.is_file()).then(|| path.to_owned());
    let visible = entries.filter(|path| path.file_name().is_some_and(|name| !name.to_string_lossy().starts_with('.')));
    let files = visible.chain(single).filter_map(|path| {
        let meta = std::fs::metadata(&path).ok().filter(std::fs::Metadata::is_file)?;
        Some((path, (meta.len(), meta.mtime(), meta.mtime_nsec(), meta.ino())))
    });
    let mut files: Vec<_> = files.collect();
    files.sort();
    files.truncate(LIMIT);
    files.into_iter().collect()
}

fn read_file(path: &Path, node: &str) -> Result<Pod, String> {
    let size = std::fs::metadata(path).map_err(|error| error.to_string())?.len();
    if size > manifest::LIMIT {
        return Err(format!("{size} bytes are too many"));
    }
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    manifest::read(&bytes, &path.to_string_lossy(), node, "")
}

/// Keeps files, static pods and mirrors in step.
pub struct Mirrors {
    /// The API server.
    pub client: Client,
    /// The node's pods, as the API shows them.
    pub shown: Informer<Pod>,
    /// What pods see of the node.
    pub shared: Arc<Shared>,
    /// The files.
    pub files: Files,
    /// To the manager.
    pub pods: watch::Sender<Vec<Arc<Pod>>>,
}

impl Mirrors {
    /// Works until `stop`.
    pub async fn run(mut self, stop: CancellationToken) {
        loop {
            let mut files = self.files;
            let read = task::spawn_blocking(move || {
                let pods = files.read();
                (files, pods)
            });
            let Ok((files, pods)) = read.await else { return };
            self.files = files;
            if let Some(pods) = pods {
                let same = |a: &[Arc<Pod>], b: &[Arc<Pod>]| a.len() == b.len() && a.iter().zip(b).all(|(a, b)| view::uid(a) == view::uid(b));
                self.pods.send_if_modified(|known| {
                    let changed = !same(known, &pods);
                    if changed {
                        *known = pods;
                    }
                    changed
                });
            }
            self.keep_mirrors().await;
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(LOOK) => {}
            }
        }
    }

    async fn keep_mirrors(&self) {
        let node = self.shared.facts().object.metadata.clone();
        let (Some(name), Some(uid)) = (node.name, node.uid) else { return };
        if !self.shown.is_synced() {
            return;
        }
        let mut statics = self.pods.borrow().clone();
        // Those that are still being stopped keep their mirrors to the end.
        let stopping = self.shared.known_statics();
        statics.extend(stopping.into_iter().filter(|old| !self.pods.borrow().iter().any(|pod| view::uid(pod) == view::uid(old))));
        let shown: Vec<Arc<Pod>> = self.shown.cache().list();
        for action in plan(&statics, &shown, (&name, &uid)) {
            let (what, done) = match &action {
                Action::Create(mirror) => {
                    let cause = Cause::new("mirror pod for a static pod");
                    let created = self.client.create::<Pod>(view::namespace(mirror), mirror, &cause).await;
                    (view::name(mirror), created.map(|_| ()))
                }
                Action::Delete(mirror) => {
                    let options = DeleteOptions {
                        grace_period_seconds: Some(0),
                        uid: mirror.metadata.uid.clone(),
                        ..DeleteOptions::default()
                    };
                    let cause = Cause::new("mirror pod has no matching static pod").seen(&mirror.metadata);
                    let (namespace, name) = (view::namespace(mirror), view::name(mirror));
                    let deleted = self.client.delete::<Pod>(namespace, name, options, &cause).await;
                    (name, deleted.map(|_| ()))
                }
            };
            match done {
                Err(error) if !error.is_not_found() && !error.is_already_exists() && !error.is_conflict() => {
                    tracing::warn!(pod = what, %error, "cannot sync mirror pod, retrying");
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_when_they_change() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, image: &str| {
            let text = format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: web}}\nspec: {{containers: [{{name: c, image: {image}}}]}}\n");
            std::fs::write(dir.path().join(name), text).unwrap();
        };
        let mut files = Files::new(dir.path().to_owned(), "n1".to_owned(), Duration::from_secs(3600));
        assert_eq!(files.read(), Some(Vec::new()));
        assert_eq!(files.read(), None);
        write("web.yaml", "one");
        write(".hidden", "two");
        std::fs::write(dir.path().join("broken"), "{").unwrap();
        std::fs::create_dir(dir.path().join("folder")).unwrap();
        let first = files.read().unwrap();
        assert_eq!(first.iter().map(|pod| view::name(pod)).collect::<Vec<_>>(), ["web-n1"]);
        write("web.yaml", "other");
        let second = files.read().unwrap();
        assert_ne!(view::uid(&first[0]), view::uid(&second[0]));
        write("zweb.yaml", "third");
        assert_eq!(files.read().unwrap().len(), 1, "of two with one name the first counts");
        std::fs::remove_file(dir.path().join("web.yaml")).unwrap();
        std::fs::remove_file(dir.path().join("zweb.yaml")).unwrap();
        assert_eq!(files.read(), Some(Vec::new()));
    }
}
