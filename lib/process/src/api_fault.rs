//! Faults in the API for one ServiceAccount (docs/reference/FAULTS.md): what an API server asks their injectors, and what these answer.
//!
//! An injector listens on a Unix socket in the server's `/`, where only root can create one. The server looks for sockets when
//! it reads its [failpoints](crate::failpoint). An injector delays a request by answering late; without an answer the request goes on.

use std::os::unix::net::UnixStream as BlockingStream;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::watch;

/// The beginning of the sockets' names.
pub const SOCKET_PREFIX: &str = "balsa-fault-api-";
/// The beginning of a ServiceAccount's user name.
pub const SERVICE_ACCOUNT: &str = "system:serviceaccount:";
/// The status in place of a lost answer. It is a gateway timeout: the outcome is unknown.
pub const LOST: u16 = 504;

static INJECTORS: LazyLock<watch::Sender<Vec<PathBuf>>> = LazyLock::new(watch::Sender::default);

/// A request of a ServiceAccount.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub user: String,
    pub verb: String,
    pub resource: String,
    #[serde(default)]
    pub subresource: String,
    pub name: String,
    /// At [`Stage::Writing`] the change that it is about to store, and at [`Stage::Succeeded`] those that it has stored.
    #[serde(default)]
    pub writes: Vec<Write>,
}

/// A change of one object. A request that changes nothing, such as a dry run or a repeated apply, has none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    pub action: Action,
    pub api_version: String,
    /// The plural.
    pub resource: String,
    pub namespace: String,
    pub name: String,
    pub generate_name: String,
    /// The fields that an update changes, without their values and without the indexes of lists: `status.conditions.reason`.
    pub fields: Vec<String>,
    /// Whether the request names a resourceVersion. Only then can it get a conflict.
    pub is_conditional: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Action {
    #[default]
    Create,
    Update,
    /// Also if finalizers or a grace period keep the object for a while.
    Delete,
}

/// How far a request has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    Received,
    /// It has been admitted, and is about to store a change. With the answer 409, the server first rewrites the object as another
    /// writer would, so that its watchers get an event.
    Writing,
    /// It has succeeded, and the response is about to be sent.
    Succeeded,
    /// A watch is about to send events.
    Events,
    /// A watch has nothing to send.
    Idle,
}

impl Request {
    /// The HTTP status that an injector wants in place of the response, or as the end of a watch.
    pub async fn error_at(&self, stage: Stage) -> Option<u16> {
        let sockets = INJECTORS.borrow().clone();
        for socket in sockets {
            if let Some(code) = self.ask(&socket, stage).await {
                return Some(code);
            }
        }
        None
    }

    /// One connection per question: `[request, stage]` as JSON, answered by a number or by nothing.
    async fn ask(&self, socket: &Path, stage: Stage) -> Option<u16> {
        let (mut stream, mut answer) = (UnixStream::connect(socket).await.ok()?, String::new());
        stream.write_all(&serde_json::to_vec(&(self, stage)).ok()?).await.ok()?;
        stream.shutdown().await.ok()?;
        stream.read_to_string(&mut answer).await.ok()?;
        answer.parse().ok()
    }

    /// Returns when an injector ends this idle watch.
    pub async fn error_while_idle(&self) -> u16 {
        let mut injectors = INJECTORS.subscribe();
        loop {
            injectors.mark_unchanged();
            if let Some(code) = self.error_at(Stage::Idle).await {
                return code;
            }
            // The sender is a static.
            injectors.changed().await.ok();
        }
    }
}

/// Whether any such fault is on.
pub fn is_active() -> bool {
    !INJECTORS.borrow().is_empty()
}

/// Looks for sockets, and removes those of injectors that were killed. Returns whether there is one.
pub(crate) fn find_injectors(root: &Path) -> bool {
    let entries = root.read_dir().into_iter().flatten().flatten();
    let named = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(SOCKET_PREFIX)).map(|entry| entry.path());
    let (mut listening, dead): (Vec<PathBuf>, Vec<PathBuf>) = named.partition(|path| BlockingStream::connect(path).is_ok());
    dead.iter().for_each(|path| drop(std::fs::remove_file(path)));
    listening.sort();
    INJECTORS.send_if_modified(|known| {
        let is_changed = *known != listening;
        if is_changed {
            tracing::warn!(faults = listening.len(), "injected API faults changed");
            *known = listening;
        }
        is_changed
    });
    is_active()
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixListener;

    use super::*;

    #[tokio::test]
    async fn an_injector_decides_until_it_is_gone() {
        let (root, request) = (tempfile::tempdir().unwrap(), Request::default());
        let socket = root.path().join(format!("{SOCKET_PREFIX}1"));
        let listener = UnixListener::bind(&socket).unwrap();
        let injector = tokio::spawn(async move {
            loop {
                let (mut stream, mut question) = (listener.accept().await.unwrap().0, Vec::new());
                stream.read_to_end(&mut question).await.unwrap();
                if let Ok((_, Stage::Idle)) = serde_json::from_slice::<(Request, Stage)>(&question) {
                    stream.write_all(b"410").await.unwrap();
                }
            }
        });
        let (code, is_found) = tokio::join!(biased; request.error_while_idle(), async { find_injectors(root.path()) });
        assert_eq!((code, is_found, request.error_at(Stage::Received).await), (410, true, None));
        injector.abort();
        injector.await.unwrap_err();
        assert_eq!(request.error_at(Stage::Idle).await, None);
        assert!(!find_injectors(root.path()) && !socket.exists());
    }
}
