//! What one batch of commands reads. Each write looks its key up, and an iterator costs as much to create as to seek, so they share one.

use std::cell::RefCell;

use bytes::Bytes;

use super::engine::{Db, RawIterator};
use super::state::KEYS;
use super::view::{DiskView, family, seek_version};
use crate::error::Fault;
use crate::mvcc::{KeyRange, LeaseRecord, Version, View, Visit};

/// Must not be used after the batch is written: the iterator does not see later writes.
pub struct BatchView<'a> {
    disk: DiskView<'a>,
    versions: RefCell<RawIterator<'a>>,
}

impl<'a> BatchView<'a> {
    pub fn new(db: &'a Db) -> Result<Self, Fault> {
        let versions = family(db, KEYS)?.versions_iterator(None);
        Ok(Self { disk: DiskView::newest_of(db), versions: RefCell::new(versions) })
    }
}

impl View for BatchView<'_> {
    fn newest(&self, key: &[u8], at: i64) -> Result<Option<Version>, Fault> {
        seek_version(&mut self.versions.borrow_mut(), key, at)
    }

    fn scan(&self, range: &KeyRange, at: i64, keys_only: bool, visit: Visit<'_>) -> Result<(), Fault> {
        self.disk.scan(range, at, keys_only, visit)
    }

    fn count(&self, range: &KeyRange, at: i64) -> Result<i64, Fault> {
        self.disk.count(range, at)
    }

    fn lease(&self, id: i64) -> Result<Option<LeaseRecord>, Fault> {
        self.disk.lease(id)
    }

    fn lease_keys(&self, id: i64) -> Result<Vec<Bytes>, Fault> {
        self.disk.lease_keys(id)
    }
}

#[cfg(test)]
mod tests {
    use rocksdb::statistics::Ticker;
    use rocksdb::{Cache, DB, Options};

    use super::*;
    use crate::disk::sizes::Sizes;
    use crate::disk::state::unlogged;
    use crate::disk::{keys, options};

    #[test]
    fn seeks_in_any_order_find_only_their_own_key_and_skip_files_without_it() {
        let dir = tempfile::tempdir().unwrap();
        let sizes = Sizes::of(balsa_process::memory::Profile::Small);
        let mut counting: Options = options::state(sizes);
        counting.enable_statistics();
        let families = [(KEYS, options::versions_family(&Cache::new_lru_cache(1 << 20), sizes))];
        let db = Db::Rocks(DB::open_cf_with_opts(&counting, dir.path(), families).unwrap());

        // Revision 2 and 3 are in a file each, and 5 is in the memtable. Each writes the keys that it divides.
        let revisions = [2, 3, 5];
        for main in revisions {
            db.flush(&[KEYS]).unwrap();
            let stored = keys::encode_version(&Version { main, sub: 0, create: 1, version: 1, lease: 0, value: Bytes::new() });
            for number in (0..200).filter(|number| number % main == 0) {
                let key = keys::version(number.to_string().as_bytes(), main, 0);
                db.put_cf_opt(family(&db, KEYS).unwrap(), key, &stored, &unlogged()).unwrap();
            }
        }

        let view = BatchView::new(&db).unwrap();
        for at in [9, 1, 4, 2] {
            for number in (0..200).map(|step| step * 77 % 200) {
                let expected = revisions.into_iter().rfind(|main| *main <= at && number % main == 0);
                let found = view.newest(number.to_string().as_bytes(), at).unwrap();
                assert_eq!(found.map(|version| version.main), expected, "key {number} at {at}");
            }
        }
        assert!(counting.get_ticker_count(Ticker::NonLastLevelSeekFiltered) > 500);
    }
}
