//! Looks for damage in a member's data directory without writing to it. The member may be running.
//!
//! It reads every block of both databases. A damaged write-ahead log shows only when the member starts.

use std::path::Path;
use std::time::Duration;

use rocksdb::{DB, Options};

use crate::disk::{format, state};
use crate::error::{Cause, Fault};
use crate::member;

/// A running member may replace a file while it is read, so damage has to show this many times.
const ATTEMPTS: usize = 4;
const PAUSE: Duration = Duration::from_millis(50);

/// What is damaged. `None` also for data of another format, and if an error has another cause.
pub fn damage_of(root: &Path) -> Option<String> {
    format::check(root).ok()?;
    let attempt = || {
        let error = format!("{:#}", scan(root).err()?);
        (Cause::of(&error) == Some(Cause::DamagedData)).then_some(error)
    };
    for _ in 1..ATTEMPTS {
        attempt()?;
        std::thread::sleep(PAUSE);
    }
    attempt()
}

fn scan(root: &Path) -> anyhow::Result<()> {
    if member::read(root)?.is_none() {
        return Ok(());
    }
    let name = state::current_name(root)?.ok_or_else(|| missing(&root.join(state::POINTER)))?;
    read_database(&root.join(name))?;
    Ok(read_database(&root.join("log"))?)
}

fn missing(path: &Path) -> Fault {
    Cause::DamagedData.fault(format!("{} is missing", path.display()))
}

fn read_database(dir: &Path) -> Result<(), Fault> {
    let current = dir.join("CURRENT");
    if current.try_exists().is_ok_and(|exists| !exists) {
        return Err(missing(&current));
    }
    let options = Options::default();
    let families = DB::list_cf(&options, dir)?;
    let db = DB::open_cf_for_read_only(&options, dir, &families, false)?;
    for family in families.iter().filter_map(|name| db.cf_handle(name)) {
        let mut entries = db.raw_iterator_cf(&family);
        entries.seek_to_first();
        while entries.valid() {
            entries.next();
        }
        entries.status()?;
    }
    Ok(())
}
