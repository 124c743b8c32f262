//! The file that connects the tool with the injector of one fault.
//!
//! Its first line is the [`Order`]; the injector appends [`Reply`] lines. The tool holds a lock on it, which the kernel releases
//! when the tool dies. The injector heals at the deadline, when the lock is free, or when the file is removed. None of this needs
//! the engine or the network, which may be what is broken.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::cluster::Process;
use crate::fault::Kind;

const EXTENSION: &str = "fault";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    Fault(Kind),
    /// Switch on the planted bug with the number `amount`.
    Plant,
    /// Only keep the ticket, and remove it at the end.
    Wait,
    /// Undo what an injector that was killed has left.
    Heal,
}

/// What an injector is to do.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Order {
    pub label: String,
    pub action: Action,
    pub targets: Vec<Process>,
    pub peers: Vec<Process>,
    pub amount: i64,
    pub issued: Timestamp,
    pub duration: Duration,
}

impl Order {
    /// An order without peers, amount and duration.
    pub fn new(label: String, action: Action, targets: Vec<Process>) -> Self {
        Self { label, action, targets, peers: Vec::new(), amount: 0, issued: Timestamp::now(), duration: Duration::ZERO }
    }
}

/// Whether a fault worked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Effect {
    Measured(String),
    /// This machine or cluster cannot do it.
    Skipped(String),
    Failed(String),
}

impl std::fmt::Display for Effect {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Measured(text) => write!(f, "measured: {text}"),
            Self::Skipped(text) => write!(f, "not run: {text}"),
            Self::Failed(text) => write!(f, "failed: {text}"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Started,
    Effect(Effect),
    Healed,
}

/// An open ticket. Dropping it removes the file.
pub struct Ticket {
    pub path: PathBuf,
    file: File,
    unread: Vec<u8>,
}

impl Ticket {
    /// The tool's side.
    pub fn issue(folder: &Path, order: &Order) -> Result<Self> {
        let path = folder.join(format!("{:08x}.{EXTENSION}", rand::random::<u32>()));
        let file = fs::create_dir_all(folder).and_then(|()| File::options().read(true).write(true).create_new(true).open(&path));
        let ticket = Self { file: file.with_context(|| format!("cannot create {}", path.display()))?, path, unread: Vec::new() };
        ticket.file.lock()?;
        ticket.write(order)?;
        Ok(ticket)
    }

    /// The injector's side.
    pub fn accept(path: &Path) -> Result<(Self, Order)> {
        let file = File::options().read(true).append(true).open(path).with_context(|| format!("{}", path.display()))?;
        let order = read_order(path).with_context(|| format!("{} is not an order of this version", path.display()))?;
        Ok((Self { path: path.to_owned(), file, unread: Vec::new() }, order))
    }

    pub fn id(&self) -> String {
        self.path.file_stem().unwrap_or_default().to_string_lossy().into_owned()
    }

    pub fn write(&self, line: &impl Serialize) -> Result<()> {
        let line = serde_json::to_string(line)? + "\n";
        (&self.file).write_all(line.as_bytes()).with_context(|| format!("cannot write {}", self.path.display()))
    }

    /// The injector's next reply, if it has written one.
    pub fn next_reply(&mut self) -> Result<Option<Reply>> {
        self.file.read_to_end(&mut self.unread)?;
        let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') else { return Ok(None) };
        Ok(Some(serde_json::from_slice(self.unread.drain(..=end).as_slice())?))
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        fs::remove_file(&self.path).ok();
    }
}

/// Whether the ticket exists and its tool is alive.
pub fn is_held(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| file.try_lock_shared().is_err())
}

pub fn read_order(path: &Path) -> Option<Order> {
    serde_json::from_str(fs::read_to_string(path).ok()?.lines().next()?).ok()
}

/// All tickets in a folder, abandoned ones too.
pub fn list(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == EXTENSION)).collect()
}

/// The faults that are in effect.
pub fn active(folder: &Path) -> Vec<Order> {
    list(folder).iter().filter(|path| is_held(path)).filter_map(|path| read_order(path)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_ends_with_its_lock_and_replies_outlive_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let mut tool = Ticket::issue(folder.path(), &Order::new("x".into(), Action::Heal, Vec::new())).unwrap();
        let (injector, order) = Ticket::accept(&tool.path).unwrap();
        assert_eq!((order.action, active(folder.path()).len(), tool.next_reply().unwrap()), (Action::Heal, 1, None));
        tool.file.unlock().unwrap();
        assert!(!is_held(&injector.path));
        injector.write(&Reply::Healed).unwrap();
        drop(injector);
        assert_eq!((tool.next_reply().unwrap(), list(folder.path()).len()), (Some(Reply::Healed), 0));
    }
}
