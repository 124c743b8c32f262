//! Caches inspect results until Docker lists a different state.

use std::collections::{BTreeMap, BTreeSet};

use bollard::models::{ContainerInspectResponse, ContainerSummary};
use parking_lot::Mutex;

/// Containers as they were last inspected, by identifier. Nothing is ever started twice, so one changes only together with its
/// listed state.
#[derive(Debug)]
pub(super) struct Seen<T>(Mutex<BTreeMap<String, (String, T)>>);

impl<T> Default for Seen<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone> Seen<T> {
    pub(super) fn get(&self, listed: &ContainerSummary) -> Option<T> {
        let seen = self.0.lock();
        let (state, what) = seen.get(listed.id.as_deref()?)?;
        (*state == listed_state(listed)).then(|| what.clone())
    }

    /// Caches the result unless the state changed since the list. `created` is never cached, because a failed start keeps that
    /// state.
    pub(super) fn note(&self, listed: &ContainerSummary, found: &ContainerInspectResponse, what: &T) {
        let inspected = found.state.as_ref().and_then(|state| state.status).map(|state| state.to_string());
        let state = listed_state(listed);
        if let (Some(id), true) = (&listed.id, inspected.as_ref() == Some(&state) && state != "created") {
            self.0.lock().insert(id.clone(), (state, what.clone()));
        }
    }

    pub(super) fn forget_all_but(&self, there: &BTreeSet<String>) {
        self.0.lock().retain(|id, _| there.contains(id));
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}

fn listed_state(listed: &ContainerSummary) -> String {
    listed.state.map(|state| state.to_string()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn it_is_known_until_its_state_changes() {
        let listed = |state: &str| from_value::<ContainerSummary>(json!({"Id": "a", "State": state})).expect("a summary");
        let found = |state: &str| from_value::<ContainerInspectResponse>(json!({"State": {"Status": state}})).expect("an answer");
        let seen = Seen::default();
        assert_eq!(seen.get(&listed("running")), None);
        seen.note(&listed("running"), &found("exited"), &1);
        assert_eq!(seen.get(&listed("running")), None, "it ended meanwhile");
        seen.note(&listed("created"), &found("created"), &2);
        assert_eq!(seen.get(&listed("created")), None, "its start may fail");
        seen.note(&listed("running"), &found("running"), &3);
        assert_eq!((seen.get(&listed("running")), seen.get(&listed("exited"))), (Some(3), None));
        seen.forget_all_but(&BTreeSet::new());
        assert_eq!(seen.get(&listed("running")), None);
    }
}
