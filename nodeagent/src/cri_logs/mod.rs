//! On a node with private files, `/var/log/pods` has real files in CRI's format: copies of Docker's logs, rotated as a kubelet does.
//!
//! After each append, the position in Docker's log and the length of the copy are saved. The conversion always gives the same bytes,
//! so an agent that was killed in between skips as many as the copy has beyond that length: no line is lost or repeated.

mod source;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use balsa_process::task;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::clock;
use crate::docker::body::LogLimits;
use crate::files::NodeFiles;
use crate::log_files::{KNOWN_AS, Links};
use crate::runtime::host::on_host;
use source::{Position, Source};

/// Between two looks at logs that had nothing new.
const POLL: Duration = Duration::from_millis(250);
/// How long the files outlive their container, so that collectors get its last lines.
const KEPT: SignedDuration = SignedDuration::from_secs(30);

/// The copy of one container's log.
#[derive(Default, Serialize, Deserialize)]
struct Log {
    /// Its path on the node.
    path: PathBuf,
    /// The name of its link in `/var/log/containers`, which has the container's id.
    link: PathBuf,
    position: Position,
    /// The length of the file at that position.
    length: u64,
    /// Docker's newest file; empty until a listing names the container.
    #[serde(skip)]
    original: PathBuf,
    #[serde(skip)]
    source: Source,
    #[serde(skip)]
    last_listed: Option<Timestamp>,
    #[serde(skip)]
    has_failed: bool,
}

/// Writes the logs of one node.
pub struct Writer {
    pub files: Arc<NodeFiles>,
    /// The folder for the saved positions.
    pub positions: PathBuf,
    pub limits: LogLimits,
}

/// By their paths on the node.
type Logs = BTreeMap<PathBuf, Log>;

impl Writer {
    /// Works until `stop`. `wanted` is `None` until it is known which containers there are.
    pub async fn run(self, wanted: watch::Receiver<Option<Links>>, stop: CancellationToken) -> anyhow::Result<()> {
        let work = move || {
            let mut logs = self.load();
            while !stop.is_cancelled() {
                let links = wanted.borrow().clone();
                if !links.is_some_and(|links| self.step(&mut logs, &links, clock::now())) {
                    std::thread::sleep(POLL);
                }
            }
        };
        Ok(task::spawn_blocking(work).await?)
    }

    fn load(&self) -> Logs {
        let saved = fs::read_dir(&self.positions).into_iter().flatten().flatten().map(|entry| entry.path());
        let complete = saved.filter(|path| path.extension().is_none());
        let logs = complete.filter_map(|path| serde_json::from_slice::<Log>(&fs::read(path).ok()?).ok());
        logs.map(|log| (log.path.clone(), log)).collect()
    }

    fn position_file(&self, log: &Log) -> PathBuf {
        self.positions.join(hex::encode(Sha256::digest(log.path.as_os_str().as_encoded_bytes())))
    }

    fn save(&self, log: &Log) -> io::Result<()> {
        let partial = self.positions.join("next.partial");
        fs::create_dir_all(&self.positions)?;
        fs::write(&partial, serde_json::to_vec(log)?)?;
        fs::rename(partial, self.position_file(log))
    }

    fn links_folder(&self) -> PathBuf {
        self.files.writable_path(&Path::new(KNOWN_AS).join("containers"))
    }

    /// Copies one chunk of each log, and removes those of containers that are gone. Returns whether there may be more to copy.
    fn step(&self, logs: &mut Logs, links: &Links, now: Timestamp) -> bool {
        for (link, path) in links {
            let Ok(link) = link.strip_prefix("containers") else { continue };
            let Some(original) = path.strip_prefix(KNOWN_AS).ok().and_then(|place| links.get(place)) else { continue };
            let new = || Log { path: path.clone(), link: link.to_owned(), ..Log::default() };
            let log = logs.entry(path.clone()).or_insert_with(new);
            // A container was replaced by one with the same restart count.
            if log.link != link && !links.contains_key(&Path::new("containers").join(&log.link)) {
                self.remove(log);
                *log = new();
            }
            if log.original.as_os_str().is_empty() {
                log.original = on_host(original);
            }
            log.last_listed = Some(now);
        }
        let mut has_more = false;
        logs.retain(|_, log| {
            if now.duration_since(*log.last_listed.get_or_insert(now)) > KEPT {
                self.remove(log);
                return false;
            }
            let copied = self.copy(log, now);
            if let Some(error) = copied.as_ref().err().filter(|_| !log.has_failed) {
                tracing::warn!(log = %log.path.display(), %error, "cannot write a container's log, retrying");
            }
            log.has_failed = copied.is_err();
            has_more |= copied.unwrap_or(false);
            true
        });
        has_more
    }

    /// Returns whether more is waiting.
    fn copy(&self, log: &mut Log, now: Timestamp) -> io::Result<bool> {
        let (lines, next) = log.source.read(&log.original, log.position)?;
        if next == log.position {
            return Ok(false);
        }
        let path = self.files.writable_path(&log.path);
        let mut length = fs::metadata(&path).map_or(0, |file| file.len());
        if length == log.length && length >= self.limits.max_bytes {
            let rotated = PathBuf::from(format!("{}.{}", path.display(), now.strftime("%Y%m%d-%H%M%S")));
            // So a file is rotated once a second at most, which also gives collectors time to open it.
            if rotated.exists() {
                return Ok(false);
            }
            fs::rename(&path, rotated)?;
            remove_rotated(&path, (self.limits.max_files as usize).saturating_sub(1));
            length = 0;
        }
        // The file is new or rotated, or a pod has cut it.
        if length == 0 || length < log.length {
            log.length = length;
            self.save(log)?;
            self.create_folders_and_link(log, &path)?;
        }
        let written = usize::try_from(length - log.length).unwrap_or(usize::MAX);
        File::options().append(true).create(true).open(&path)?.write_all(lines.as_bytes().get(written..).unwrap_or_default())?;
        log.position = next;
        log.length += lines.len() as u64;
        self.save(log)?;
        Ok(log.source.has_backlog(next))
    }

    fn create_folders_and_link(&self, log: &Log, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path.parent().unwrap_or(path))?;
        fs::create_dir_all(self.links_folder())?;
        let link = self.links_folder().join(&log.link);
        if link.is_symlink() { Ok(()) } else { symlink(&log.path, link) }
    }

    /// Removes only what was written for this log: the folder may be a user's, and other nodes may write to it too.
    fn remove(&self, log: &Log) {
        let path = self.files.writable_path(&log.path);
        remove_rotated(&path, 0);
        fs::remove_file(&path).ok();
        fs::remove_file(self.links_folder().join(&log.link)).ok();
        // Those of the container and the pod, if they are empty.
        for folder in path.ancestors().skip(1).take(2) {
            fs::remove_dir(folder).ok();
        }
        fs::remove_file(self.position_file(log)).ok();
    }
}

/// Removes the rotations of a file, except the newest `kept`.
fn remove_rotated(path: &Path, kept: usize) {
    let beside = fs::read_dir(path.parent().unwrap_or(path)).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut rotated = Vec::from_iter(beside.filter(|other| other.file_stem() == path.file_name()));
    rotated.sort();
    for old in rotated.iter().rev().skip(kept) {
        fs::remove_file(old).ok();
    }
}
