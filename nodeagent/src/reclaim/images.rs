//! Which images go when the disk fills, and in which order. Pure.
//!
//! As the kubelet does it (`pkg/kubelet/images/image_gc_manager.go`): from a high share of the disk on, images that
//! nothing uses go, the longest unused first, until a low share would be reached; one that was seen for the first time a
//! short while ago stays. What counts as this node's image is the runtime's business.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use crate::runtime::{ImageInfo, Space};
use crate::view::since;

/// When images go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    /// Percent of the disk in use from which on they go.
    pub high_percent: u8,
    /// Percent down to which.
    pub low_percent: u8,
    /// None that was seen first so lately.
    pub min_age: Duration,
    /// Those that nothing has used for so long go in any case.
    pub max_age: Option<Duration>,
}

impl Default for Policy {
    fn default() -> Self {
        Self { high_percent: 85, low_percent: 80, min_age: Duration::from_secs(120), max_age: None }
    }
}

/// What is remembered of an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Record {
    first_seen: Timestamp,
    last_used: Option<Timestamp>,
    size: u64,
}

/// Why images are removed now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// So many bytes have to come free.
    Bytes(u64),
    /// Everything that may go.
    Everything,
}

/// What is remembered of all images, by identifier.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Records {
    began: Timestamp,
    images: BTreeMap<String, Record>,
}

impl Records {
    /// Nothing yet.
    pub fn new(now: Timestamp) -> Self {
        Self { began: now, images: BTreeMap::new() }
    }

    /// Takes a look at the images in. `used` are the identifiers of those that a container has.
    pub fn observe(&mut self, images: &[ImageInfo], used: &BTreeSet<String>, now: Timestamp) {
        self.images.retain(|id, _| images.iter().any(|image| image.id == *id));
        for image in images {
            let record = Record { first_seen: now, last_used: None, size: 0 };
            let record = self.images.entry(image.id.clone()).or_insert(record);
            record.size = image.size;
            if used.contains(&image.id) {
                record.last_used = Some(now);
            }
        }
    }

    /// Unused for longer than anything may be, whatever the disk.
    pub fn too_old(&self, policy: &Policy, now: Timestamp) -> Vec<String> {
        let Some(max_age) = policy.max_age.filter(|age| since(self.began, now) > *age) else { return Vec::new() };
        let old = |record: &Record| record.last_used != Some(now) && since(record.last_used.unwrap_or(self.began), now) > max_age;
        self.in_order().into_iter().filter(|(_, record)| old(record)).map(|(id, _)| id).collect()
    }

    /// What may go, first one first, with its size. Whoever removes them stops when enough has come free.
    pub fn candidates(&self, policy: &Policy, now: Timestamp) -> Vec<(String, u64)> {
        let may_go = |record: &Record| record.last_used != Some(now) && since(record.first_seen, now) >= policy.min_age;
        self.in_order().into_iter().filter(|(_, record)| may_go(record)).map(|(id, record)| (id, record.size)).collect()
    }

    fn in_order(&self) -> Vec<(String, Record)> {
        let mut all: Vec<_> = self.images.iter().map(|(id, record)| (id.clone(), *record)).collect();
        all.sort_by_key(|(_, record)| (record.last_used, record.first_seen));
        all
    }
}

/// How much has to come free, where the disk is fuller than it may be; and how full it is, percent.
pub fn need(policy: &Policy, space: Space) -> Option<(Need, u64)> {
    let capacity = u128::from(space.capacity);
    if capacity == 0 {
        return None;
    }
    let available = u128::from(space.available.min(space.capacity));
    let used = 100 - available * 100 / capacity;
    if used < u128::from(policy.high_percent) {
        return None;
    }
    let wanted = capacity * u128::from(100 - policy.low_percent.min(100)) / 100;
    let bytes = u64::try_from(wanted.saturating_sub(available)).unwrap_or(u64::MAX);
    Some((Need::Bytes(bytes), u64::try_from(used).unwrap_or(100)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn image(id: &str, size: u64) -> ImageInfo {
        ImageInfo { id: id.to_owned(), digest: id.to_owned(), tags: Vec::new(), size, user: String::new() }
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_700_000_000 + second).unwrap()
    }

    #[test]
    fn the_longest_unused_goes_first_and_the_new_one_stays() {
        let policy = Policy::default();
        let mut records = Records::new(at(0));
        let used = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect::<BTreeSet<_>>();
        let all = [image("a", 1), image("b", 2), image("c", 3)];
        records.observe(&all, &used(&["a", "b"]), at(0));
        records.observe(&all, &used(&["a"]), at(100));
        assert!(records.candidates(&policy, at(100)).is_empty(), "all of them are young");
        let more = [all.as_slice(), &[image("d", 4)]].concat();
        records.observe(&more, &used(&["a"]), at(200));
        let order: Vec<String> = records.candidates(&policy, at(200)).into_iter().map(|(id, _)| id).collect();
        assert_eq!(order, ["c", "b"], "c was never used, b longer ago, a is in use, d came just now");
        records.observe(&[image("a", 1)], &used(&[]), at(300));
        assert_eq!(records.candidates(&policy, at(300)), [("a".to_owned(), 1)]);
        let week = Policy { max_age: Some(Duration::from_secs(150)), ..policy };
        assert!(records.too_old(&week, at(300)).is_empty());
        assert_eq!(records.too_old(&week, at(400)), ["a"]);
    }

    #[test]
    fn how_much_has_to_come_free() {
        let policy = Policy::default();
        let space = |available| Space { capacity: 1000, available, inodes: 0, inodes_free: 0 };
        assert_eq!(need(&policy, space(160)), None);
        assert_eq!(need(&policy, space(150)), Some((Need::Bytes(50), 85)));
        assert_eq!(need(&policy, space(5000)), None, "more than there is");
        assert_eq!(need(&policy, Space::default()), None);
    }
}
