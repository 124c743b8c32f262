//! Passes the API servers' questions about one user's requests on to the tool, which decides the faults (`operator/`).
//!
//! If the tool dies, this process exits, and every request that waits for an answer goes on.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};

use anyhow::Result;
use balsa_process::api_fault::{Request, Stage};
use parking_lot::Mutex;

use super::api_sockets::Sockets;
use super::{Held, Proof, reply};
use crate::order::{Answer, ApiQuestion, Order, Reply, Sides};

/// The questions that the tool has not answered yet.
#[derive(Default)]
pub struct Pending {
    next_id: AtomicU64,
    waiting: Mutex<HashMap<u64, Sender<Option<u16>>>>,
}

impl Pending {
    fn ask(&self, request: Request, stage: Stage) -> Option<u16> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = channel();
        self.waiting.lock().insert(id, sender);
        reply(&Reply::Question(ApiQuestion { id, request, stage })).ok()?;
        answer.recv().ok()?
    }

    pub fn answer(&self, Answer { id, code }: Answer) {
        if let Some(sender) = self.waiting.lock().remove(&id) {
            sender.send(code).ok();
        }
    }
}

pub struct Relay(Sockets);

impl Relay {
    pub fn new(order: &Order, user: &str, pending: Arc<Pending>) -> Self {
        let user = user.to_owned();
        Self(Sockets::new(order, move |request, stage| {
            let is_wanted = request.user == user && stage != Stage::Idle;
            is_wanted.then(|| pending.ask(request, stage))?
        }))
    }
}

impl Held for Relay {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        self.0.listen(&sides.peers)
    }

    fn proof(&self) -> Result<Proof> {
        Ok(Proof::Measured("it listens in the API servers".to_owned()))
    }
}
