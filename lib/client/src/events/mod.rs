//! Kubernetes events, recorded without ever holding up the recorder's caller.
//!
//! Thin: a bounded queue, one task that writes. Which events are merged, counted or dropped is decided in
//! [`correlator`].

pub mod correlator;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use balsa_process::backoff::Backoff;
use balsa_process::task::{self, JoinSet};
use k8s_openapi::api::core::v1::{Event, ObjectReference};
use serde_json::json;
use tokio::sync::{mpsc, oneshot};

use self::correlator::{Correlator, Observation, Write};
use crate::client::Client;
use crate::error::Error;
use crate::object::{Cause, Object, Patch};
use crate::steps;

/// As client-go: so many events wait at most; what comes on top is dropped.
const QUEUE: usize = 1000;
/// As client-go: how often an event is tried while the apiserver cannot be reached.
const TRIES: u32 = 12;
/// So many new events are written at once: a burst of pods makes one each, and one by one they would be dropped.
const AT_ONCE: usize = 8;

/// `Normal` or `Warning`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EventType {
    /// Information.
    Normal,
    /// Something that a person may have to look at.
    Warning,
}

impl EventType {
    /// As it stands in the event.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Normal => "Normal",
            Self::Warning => "Warning",
        }
    }
}

enum Command {
    Record(Box<Observation>),
    Flush(oneshot::Sender<()>),
}

/// Records events. Clones share one queue; the writing task ends when the last clone is gone and all is written.
#[derive(Clone)]
pub struct EventRecorder {
    client: Client,
    queue: mpsc::Sender<Command>,
    component: String,
    host: String,
}

impl std::fmt::Debug for EventRecorder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EventRecorder").field("component", &self.component).finish_non_exhaustive()
    }
}

impl EventRecorder {
    /// `component` (`kubelet`, `default-scheduler`, …) and `host` (may be empty) stand in every event as its source.
    /// Must be called inside a tokio runtime.
    pub fn new(client: Client, component: impl Into<String>, host: impl Into<String>) -> Self {
        let (queue, commands) = mpsc::channel(QUEUE);
        task::spawn(write_all(client.clone(), commands));
        Self { client, queue, component: component.into(), host: host.into() }
    }

    /// A recorder for another component of this process, with a queue and a writing task of its own: what one has to tell
    /// holds up none of the others.
    #[must_use]
    pub fn for_component(&self, component: impl Into<String>) -> Self {
        Self::new(self.client.clone(), component, self.host.clone())
    }

    /// A recorder for another host that shares the queue and the writing task.
    #[must_use]
    pub fn on_host(&self, host: impl Into<String>) -> Self {
        Self { client: self.client.clone(), queue: self.queue.clone(), component: self.component.clone(), host: host.into() }
    }

    /// Records an event about `object`. Never waits and never fails: where the queue is full the event is dropped.
    pub fn event(&self, object: &ObjectReference, kind: EventType, reason: &str, message: impl Into<String>) {
        self.event_with_action(object, kind, reason, "", message);
    }

    /// Like [`EventRecorder::event`], with an `action` (`Binding`).
    pub fn event_with_action(
        &self,
        object: &ObjectReference,
        kind: EventType,
        reason: &str,
        action: &str,
        message: impl Into<String>,
    ) {
        self.observed(object, kind, reason, action, message.into(), BTreeMap::new());
    }

    /// Like [`EventRecorder::event`], with annotations.
    pub fn event_with_annotations(
        &self,
        object: &ObjectReference,
        kind: EventType,
        reason: &str,
        message: impl Into<String>,
        annotations: BTreeMap<String, String>,
    ) {
        self.observed(object, kind, reason, "", message.into(), annotations);
    }

    fn observed(
        &self,
        object: &ObjectReference,
        kind: EventType,
        reason: &str,
        action: &str,
        message: String,
        annotations: BTreeMap<String, String>,
    ) {
        steps::event(object, kind == EventType::Warning, reason, &message);
        let observation = Observation {
            component: self.component.clone(),
            host: self.host.clone(),
            object: object.clone(),
            kind,
            reason: reason.to_owned(),
            action: action.to_owned(),
            message,
            annotations,
            at: balsa_process::clock::now(),
        };
        if self.queue.try_send(Command::Record(Box::new(observation))).is_err() {
            tracing::warn!(reason, object = object.name, "the event queue is full; dropping an event");
        }
    }

    /// Returns when everything recorded before is written or given up.
    pub async fn flush(&self) {
        let (done, flushed) = oneshot::channel();
        if self.queue.send(Command::Flush(done)).await.is_ok() {
            let _ = flushed.await;
        }
    }
}

/// A reference to `object`, as events have it.
pub fn object_reference<K: Object>(object: &K) -> ObjectReference {
    let meta = object.metadata();
    ObjectReference {
        api_version: Some(K::API_VERSION.to_owned()),
        kind: Some(K::KIND.to_owned()),
        namespace: meta.namespace.clone(),
        name: meta.name.clone(),
        uid: meta.uid.clone(),
        resource_version: meta.resource_version.clone(),
        field_path: None,
    }
}

/// A reference to a part of an object: `spec.containers{main}`.
pub fn with_field_path(mut reference: ObjectReference, field_path: impl Into<String>) -> ObjectReference {
    reference.field_path = Some(field_path.into());
    reference
}

async fn write_all(client: Client, mut commands: mpsc::Receiver<Command>) {
    let mut correlator = Correlator::default();
    let mut creating = JoinSet::new();
    while let Some(command) = commands.recv().await {
        match command {
            Command::Record(observation) => match correlator.observe(&observation) {
                Some(write) if write.create => {
                    while creating.len() >= AT_ONCE {
                        creating.join_next().await;
                    }
                    let client = client.clone();
                    creating.spawn(async move { write_one(&client, None, write).await });
                }
                Some(write) => {
                    // What is to be counted up has to be there.
                    while creating.join_next().await.is_some() {}
                    write_one(&client, Some(&mut correlator), write).await;
                }
                None => {}
            },
            Command::Flush(done) => {
                while creating.join_next().await.is_some() {}
                let _ = done.send(());
            }
        }
    }
    while creating.join_next().await.is_some() {}
}

/// Writes an event; with a `correlator` one that has been written before.
async fn write_one(client: &Client, mut correlator: Option<&mut Correlator>, mut write: Write) {
    let cause = Cause::new("event");
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    loop {
        let event = &write.event;
        let namespace = event.metadata.namespace.as_deref().unwrap_or_default();
        let name = event.metadata.name.as_deref().unwrap_or_default();
        let written = if write.create {
            client.create::<Event>(namespace, event, &cause).await
        } else {
            let patch = json!({
                "count": event.count,
                "lastTimestamp": event.last_timestamp,
                "message": event.message,
            });
            client.patch::<Event>(namespace, name, "", Patch::Merge(patch), &cause).await
        };
        match written {
            // A create that seemed to fail may have happened.
            Ok(_) => return,
            Err(error) if write.create && error.is_already_exists() => return,
            Err(error) if !write.create && error.is_not_found() => match correlator.as_deref_mut() {
                // Expired meanwhile: it starts anew.
                Some(correlator) => write = correlator.recreate(write),
                None => return,
            },
            Err(error @ (Error::Api(_) | Error::Decode(_))) if !error.is_retryable() => {
                let level_is_debug = error.is_namespace_terminating() || error.is_not_found();
                if level_is_debug {
                    tracing::debug!(%error, "an event is dropped");
                } else {
                    tracing::warn!(%error, "the apiserver refused an event");
                }
                return;
            }
            Err(error) => {
                let pause = backoff.next_delay();
                if backoff.failures() >= TRIES {
                    tracing::warn!(%error, "dropping an event after repeated failures");
                    return;
                }
                tokio::time::sleep(pause).await;
            }
        }
    }
}
