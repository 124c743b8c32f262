//! What the models of workload planners share: pods as they are and as a stale cache shows them, and their revisions.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::apps::v1::ControllerRevision;
use k8s_openapi::api::core::v1::Pod;
use proptest::sample::Index;

use super::{at, pod};
use crate::common::history::Write;
use crate::common::in_flight::InFlight;
use crate::common::{pods, time};

/// By name.
#[derive(Default)]
pub struct Pods {
    pub live: BTreeMap<String, Arc<Pod>>,
    pub cache: BTreeMap<String, Arc<Pod>>,
    /// What the controller has written.
    pub flight: InFlight,
    /// How many were created.
    pub made: usize,
}

impl Pods {
    pub fn pick(&self, index: Index) -> Option<String> {
        (!self.live.is_empty()).then(|| self.live.keys().nth(index.index(self.live.len())).cloned()).flatten()
    }

    pub fn change(&mut self, name: &str, change: impl FnOnce(&mut Pod)) {
        if let Some(pod) = self.live.get_mut(name) {
            change(Arc::make_mut(pod));
        }
    }

    pub fn change_any(&mut self, index: Index, change: impl FnOnce(&mut Pod)) {
        if let Some(name) = self.pick(index) {
            self.change(&name, change);
        }
    }

    /// The controller creates `OWNER-NUMBER`, with the UID `uid-NAME`.
    pub fn create(&mut self, owner: &str, mut pod: Pod) {
        let name = format!("{owner}-{}", self.made);
        self.made += 1;
        pod.metadata.uid = Some(format!("uid-{name}"));
        pod.metadata.name = Some(name.clone());
        self.flight.created(pods::uid(&pod), &name, at(0));
        self.live.insert(name, Arc::new(pod));
    }

    /// The controller deletes a pod.
    pub fn delete(&mut self, name: &str, uid: &str) {
        self.flight.deleted(uid, at(0));
        self.change(name, terminate);
    }

    /// A pod disappears, if it `may`.
    pub fn vanish(&mut self, index: Index, may: impl Fn(&Pod) -> bool) {
        if let Some(name) = self.pick(index).filter(|name| may(&self.live[name])) {
            self.live.remove(&name);
        }
    }

    /// Terminating pods disappear, and active ones become ready.
    pub fn run_all(&mut self) {
        self.live.retain(|_, pod| !pods::is_terminating(pod));
        self.live.values_mut().map(Arc::make_mut).for_each(ready);
    }

    /// The pods of the cache. They confirm the writes that they show.
    pub fn observe(&mut self) -> Vec<Arc<Pod>> {
        for pod in self.cache.values() {
            self.flight.seen(pods::uid(pod), pods::is_terminating(pod));
        }
        self.cache.values().cloned().collect()
    }

    /// The cache catches up with one pod.
    pub fn sync_one(&mut self, index: Index) {
        let Some(name) = self.pick(index) else { return };
        let live = self.live[&name].clone();
        if let Some(old) = self.cache.insert(name, live.clone())
            && pods::uid(&old) != pods::uid(&live)
        {
            self.flight.seen(pods::uid(&old), true);
        }
    }

    /// The cache catches up with all pods. That confirms the writes to those that it had, and that are gone.
    pub fn sync(&mut self) {
        // What came and went unseen: the live look of `observe`.
        let created = self.flight.creates();
        self.confirm_gone(self.cache.values().map(|pod| pods::uid(pod).to_owned()).chain(created).collect());
        self.cache = self.live.clone();
    }

    /// Confirms the writes to those of `uids` that are gone.
    pub fn confirm_gone(&mut self, uids: Vec<String>) {
        for uid in uids {
            if !self.live.values().any(|pod| pods::uid(pod) == uid) {
                self.flight.seen(&uid, true);
            }
        }
    }
}

pub fn terminate(pod: &mut Pod) {
    pod.metadata.deletion_timestamp = time::api(at(0));
}

/// An active pod becomes ready.
pub fn ready(active: &mut Pod) {
    if pods::is_active(active) {
        active.status = pod("x").ready_since(1).0.status;
    }
}

pub fn fail(any: &mut Pod) {
    any.status = pod("x").phase("Failed").0.status;
}

/// What a write of a revision leaves behind.
pub fn store(revisions: &mut Vec<Arc<ControllerRevision>>, write: &Write) {
    match write {
        Write::Create(new) | Write::Renumber(new) => {
            revisions.retain(|known| known.metadata.name != new.metadata.name);
            revisions.push(Arc::new(ControllerRevision::clone(new)));
        }
        Write::Delete { name, .. } => revisions.retain(|known| known.metadata.name.as_ref() != Some(name)),
        Write::Adopt { .. } => {}
    }
}

/// The names of a script's revisions, in the order of their creation.
#[derive(Default)]
pub struct RevisionNames(pub Vec<String>);

impl RevisionNames {
    /// Carries a write out with [`store`], and notes a new name.
    pub fn store(&mut self, revisions: &mut Vec<Arc<ControllerRevision>>, write: &Write) {
        store(revisions, write);
        if let Write::Create(revision) = write {
            self.0.push(revision.metadata.name.clone().unwrap_or_default());
        }
    }

    /// Hashes are not for people: revisions are called r1, r2, ...
    pub fn readable(&self, text: String) -> String {
        self.0.iter().enumerate().fold(text, |text, (at, name)| text.replace(name, &format!("r{}", at + 1)))
    }
}
