//! Tells damage from RocksDB's other errors, such as a lock that is taken or a permission that is missing.

use std::path::Path;

use super::files;
use crate::error::{Cause, Fault};

/// The fault with this message for a database's error. RocksDB's C interface gives the kind of an error only as text.
pub fn of(error: &rocksdb::Error, message: String) -> Fault {
    let text = error.to_string();
    let is_damage = text.starts_with("Corruption") || text.starts_with("IO error: No such file or directory");
    // RocksDB also reports a table file that it could not open as corruption.
    let other_causes = ["Permission denied", "Too many open files", "No space left on device", "Cannot allocate memory"];
    if is_damage && !other_causes.iter().any(|cause| text.contains(cause)) {
        Cause::DamagedData.fault(message)
    } else {
        Fault(message)
    }
}

/// Refuses a database that has data but no file `CURRENT`. RocksDB would start an empty one there, and delete the table files.
pub fn check_current(dir: &Path) -> Result<(), Fault> {
    let names = files::list(dir).unwrap_or_default();
    let has_data = names.iter().any(|name| name.ends_with(".sst") || name.ends_with(".log"));
    if has_data && !names.iter().any(|name| name == "CURRENT") {
        return Err(Cause::DamagedData.fault(format!("the database in {} has lost its file CURRENT", dir.display())));
    }
    Ok(())
}
