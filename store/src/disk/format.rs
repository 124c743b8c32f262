//! The version of the data's format, kept in a file in each data directory, snapshot and backup.
//!
//! It is a plain file so that it can be read before RocksDB opens a database, which writes to it. Data without it has version 1.

use std::io::ErrorKind;
use std::path::Path;

use super::files;
use crate::error::{Cause, Fault};

/// The file's name.
pub const FILE: &str = "FORMAT";

/// Raise it with any change that the previous release would misread.
const VERSION: u64 = 1;

/// Refuses data that this program cannot read. `text` is the content of [`FILE`] in the directory or backup `source`.
pub fn check_text(text: &str, source: &Path) -> Result<(), Fault> {
    let source = source.display();
    match text.trim().parse() {
        Ok(VERSION) => Ok(()),
        Ok(later) if later > VERSION => Err(Cause::LaterVersion.fault(format!(
            "{source} has data format {later}, but this version of Balsa reads only format {VERSION}: use a newer version"
        ))),
        _ => Err(Cause::DamagedData.fault(format!(
            "the file {FILE} in {source} is damaged: it holds no format version. If no newer version of Balsa has used this \
             data, write {VERSION} into that file; otherwise replace the member, or restore another backup"
        ))),
    }
}

/// Refuses a directory that this program cannot read. Writes nothing.
pub fn check(dir: &Path) -> Result<(), Fault> {
    let path = dir.join(FILE);
    match files::read(&path) {
        Ok(text) => check_text(&text, dir),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) if error.kind() == ErrorKind::InvalidData => check_text("", dir),
        Err(error) => Err(Fault(format!("cannot read {}: {error}", path.display()))),
    }
}

/// Writes the version into a directory that has none, and else checks it.
pub fn mark_or_check(dir: &Path) -> Result<(), Fault> {
    let path = dir.join(FILE);
    if files::exists(&path) {
        return check(dir);
    }
    files::replace_file(&path, format!("{VERSION}\n").as_bytes())
        .map_err(|error| Fault(format!("cannot write {}: {error}", path.display())))
}
