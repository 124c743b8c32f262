//! Rules about `status.conditions`. They take a typed object or JSON, so the API server need not decode a whole object.

use std::sync::Arc;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Node, Pod};
use serde_json::Value;

use crate::cursor::{list, text};

/// An object with conditions.
pub trait Conditions {
    /// The status of each condition of this type.
    fn statuses(&self, kind: &str) -> impl Iterator<Item = &str>;
}

impl Conditions for Value {
    fn statuses(&self, kind: &str) -> impl Iterator<Item = &str> {
        list(self, "status.conditions").iter().filter(move |one| one["type"] == kind).map(|one| text(one, "status"))
    }
}

macro_rules! typed {
    ($($object:ty),+) => {$(
        impl Conditions for $object {
            fn statuses(&self, kind: &str) -> impl Iterator<Item = &str> {
                let all = self.status.as_ref().and_then(|status| status.conditions.as_deref()).unwrap_or_default();
                all.iter().filter(move |one| one.type_ == kind).map(|one| one.status.as_str())
            }
        }
    )+};
}
typed!(Pod, Arc<Pod>, Node, Arc<Node>, Job, Arc<Job>);

impl<T: Conditions> Conditions for &T {
    fn statuses(&self, kind: &str) -> impl Iterator<Item = &str> {
        T::statuses(self, kind)
    }
}

/// Whether the first `Ready` condition of a pod, a node or any other object is true.
pub fn is_ready(object: &impl Conditions) -> bool {
    object.statuses("Ready").next() == Some("True")
}

/// The type of the condition with which a Job has ended.
pub fn job_end(job: &impl Conditions) -> Option<&'static str> {
    ["Complete", "Failed"].into_iter().find(|kind| job.statuses(kind).any(|status| status == "True"))
}

/// Whether a Job has ended.
pub fn is_finished(job: &impl Conditions) -> bool {
    job_end(job).is_some()
}
