//! What this API server has sent to the store and expects back from the watch. The cache then need not parse it again.
//!
//! Only an event puts an object into the cache, and only one with the same bytes uses what is kept here. So an entry for a write that
//! failed does no harm, and a missing one costs only the parsing.

use std::collections::VecDeque;

use balsa_api::kind::Kind;
use balsa_process::lock::Mutex;
use bytes::Bytes;
use serde_json::Value;

use super::object::Object;
use crate::storage::Entry;
use crate::storage::envelope::Unversioned;

/// These bound the memory of all writes together while the watch lags.
const MAX_WRITES: usize = 128;
const MAX_BYTES: usize = 2 << 20;

struct Write {
    stored: Bytes,
    text: Unversioned,
    /// Without its revision and its text.
    object: Object,
}

/// The oldest is first.
#[derive(Default)]
pub struct OwnWrites(Mutex<VecDeque<Write>>);

impl OwnWrites {
    /// To be called before the write is sent: its event may come before its response. `kind` is that of the cache.
    pub fn expect(&self, stored: &Bytes, text: &Unversioned, kind: Option<&dyn Kind>, value: &Value) {
        let object = Object::for_selectors(kind, value);
        let mut writes = self.0.lock();
        writes.push_back(Write { stored: stored.clone(), text: text.clone(), object });
        while writes.len() > MAX_WRITES || writes.iter().map(|write| write.stored.len()).sum::<usize>() > MAX_BYTES {
            writes.pop_front();
        }
    }

    /// For a write that has failed.
    pub fn forget(&self, stored: &Bytes) {
        self.remove(stored);
    }

    /// The object of an event, if it was expected.
    pub(super) fn take(&self, entry: &Entry) -> Option<Object> {
        let Write { text, mut object, .. } = self.remove(&entry.value)?;
        object.revision = entry.revision;
        object.json = text.at(entry.revision);
        Some(object)
    }

    fn remove(&self, stored: &Bytes) -> Option<Write> {
        let mut writes = self.0.lock();
        let index = writes.iter().position(|write| write.stored == *stored)?;
        writes.remove(index)
    }
}

#[cfg(test)]
mod tests {
    use balsa_api::kinds::pod::POD;
    use serde_json::json;

    use super::*;
    use crate::storage::envelope;

    /// Expects one more write of the same pod, and returns its event.
    fn expect_pod(writes: &OwnWrites) -> Entry {
        let pod = json!({
            "metadata": {"name": "a", "namespace": "n", "labels": {"l": "x"}, "resourceVersion": "3"},
            "spec": {"nodeName": "node1", "containers": [{"name": "c"}]}, "status": {"podIPs": [{"ip": "::1"}]},
        });
        let text = Unversioned::of(&pod);
        let stored = envelope::wrap("", "v1", "Pod", "n", "a", &text);
        writes.expect(&stored, &text, Some(&POD), &pod);
        Entry { key: String::new(), value: stored, revision: 7 }
    }

    #[test]
    fn an_expected_object_equals_the_parsed_one() {
        let writes = OwnWrites::default();
        let event = expect_pod(&writes);
        assert!(writes.take(&expect_pod(&OwnWrites::default())).is_none(), "another server's write");
        assert_eq!(format!("{:?}", writes.take(&event)), format!("{:?}", Object::from_entry(&POD, &event).ok()));
        assert!(writes.take(&event).is_none());
    }

    #[test]
    fn large_custom_resources_are_kept_up_to_a_total_size() {
        let writes = OwnWrites::default();
        let object = json!({"metadata": {"name": "a", "labels": {"l": "x"}}, "spec": "x".repeat(MAX_BYTES / 3)});
        let text = Unversioned::of(&object);
        let events = [1, 2, 3].map(|revision| {
            let stored = envelope::wrap("example.com", "v1", "Large", "", "a", &text);
            writes.expect(&stored, &text, None, &object);
            Entry { key: String::new(), value: stored, revision }
        });
        assert!(writes.take(&events[0]).is_none());
        for event in &events[1..] {
            assert!(format!("{:?}", writes.take(event)) == format!("{:?}", Object::as_stored(event).ok()));
        }
    }

    #[test]
    fn failed_writes_and_the_oldest_ones_are_dropped() {
        let writes = OwnWrites::default();
        let events = Vec::from_iter((0..=MAX_WRITES).map(|_| expect_pod(&writes)));
        writes.forget(&events[1].value);
        assert_eq!([0, 1, 2].map(|index| writes.take(&events[index]).is_some()), [false, false, true]);
    }
}
