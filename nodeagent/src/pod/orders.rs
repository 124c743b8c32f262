//! Orders from the node to a pod's worker: end now, for this reason.
//!
//! An order is kept until the worker is gone, so it is not lost between two looks. It is not kept on disk: whoever gave
//! it looks at the node again after a restart and gives it again where it is still right.

use std::collections::BTreeMap;

use balsa_process::lock::Mutex;
use tokio::sync::watch;

use crate::verdict::Kill;

/// The way to every worker, by UID.
#[derive(Debug, Default)]
pub struct Orders {
    ways: Mutex<BTreeMap<String, watch::Sender<Option<Kill>>>>,
}

impl Orders {
    /// The worker's end. A new worker of the same pod takes the old one's place.
    pub fn listen(&self, uid: &str) -> watch::Receiver<Option<Kill>> {
        let (sender, receiver) = watch::channel(None);
        self.ways.lock().insert(uid.to_owned(), sender);
        receiver
    }

    /// Tells the pod to end; whether anybody heard. The first order counts.
    pub fn give(&self, uid: &str, kill: Kill) -> bool {
        let ways = self.ways.lock();
        let Some(way) = ways.get(uid) else { return false };
        way.send_if_modified(|order| {
            let first = order.is_none();
            if first {
                *order = Some(kill);
            }
            first
        })
    }

    /// Whether the pod was told to end.
    pub fn given(&self, uid: &str) -> bool {
        self.ways.lock().get(uid).is_some_and(|way| way.borrow().is_some())
    }

    /// The worker is gone.
    pub fn forget(&self, uid: &str) {
        self.ways.lock().remove(uid);
    }
}
