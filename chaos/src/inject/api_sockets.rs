//! The sockets on which API servers ask an injector about requests (`balsa_process::api_fault`).

use std::collections::HashMap;
use std::io::{Read as _, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Result, bail};
use balsa_process::api_fault::{Request, SOCKET_PREFIX, Stage};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::failpoint::root_of;
use super::process::{self, Pids};
use crate::cluster::Process;
use crate::order::Order;

/// Waits as long as the request is to wait, and returns its error. Each call has a thread of its own.
type Decide = Arc<dyn Fn(Request, Stage) -> Option<u16> + Send + Sync>;

pub struct Sockets {
    decide: Decide,
    name: String,
    pids: Pids,
    /// By API server.
    paths: HashMap<Pid, PathBuf>,
}

fn serve(decide: &Decide, mut stream: UnixStream) -> Option<()> {
    let mut question = Vec::new();
    stream.read_to_end(&mut question).ok()?;
    let (request, stage) = serde_json::from_slice(&question).ok()?;
    stream.write_all(decide(request, stage)?.to_string().as_bytes()).ok()
}

impl Sockets {
    pub fn new(order: &Order, decide: impl Fn(Request, Stage) -> Option<u16> + Send + Sync + 'static) -> Self {
        let name = format!("{SOCKET_PREFIX}{}", order.id);
        Self { decide: Arc::new(decide), name, pids: Pids::default(), paths: HashMap::new() }
    }

    /// Listens in each of these API servers that runs, also after its restart.
    pub fn listen(&mut self, servers: &[Process]) -> Result<()> {
        for server in servers {
            if let Some(pid) = self.pids.of(&server.container)
                && let Err(error) = self.listen_in(pid)
                && process::is_alive(pid)
            {
                bail!("cannot reach {}: {error}", server.name);
            }
        }
        Ok(())
    }

    fn listen_in(&mut self, pid: Pid) -> std::io::Result<()> {
        let path = root_of(pid).join(&self.name);
        if self.paths.get(&pid).is_none_or(|path| !path.exists()) {
            // That of the server's last run.
            std::fs::remove_file(&path).ok();
            let listener = UnixListener::bind(&path)?;
            let decide = self.decide.clone();
            std::thread::spawn(move || {
                for stream in listener.incoming().flatten() {
                    let decide = decide.clone();
                    std::thread::spawn(move || serve(&decide, stream));
                }
            });
            self.paths.insert(pid, path);
        }
        Ok(kill(pid, Signal::SIGURG)?)
    }
}

impl Drop for Sockets {
    fn drop(&mut self) {
        self.paths.values().for_each(|path| drop(std::fs::remove_file(path)));
    }
}
