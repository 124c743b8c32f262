//! The files of a simulated disk. A directory exists while it holds a file. Changes outside a database are durable at once.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::database::{Crash, Database};
use super::wal::{self, Op};

/// The one file in a database's directory.
const DATABASE: &str = "DATABASE";

enum File {
    Plain(Vec<u8>),
    /// A database that has been opened.
    Database(Database),
    /// A copy of a database. It shares the values, since most copies are never read.
    Checkpoint(Vec<Op>),
}

#[derive(Default)]
pub struct Files(BTreeMap<PathBuf, File>);

impl Files {
    fn below(&self, dir: &Path) -> Vec<PathBuf> {
        self.0.keys().filter_map(|path| path.strip_prefix(dir).ok()).map(Path::to_owned).collect()
    }

    pub fn exists(&self, path: &Path) -> bool {
        !self.below(path).is_empty()
    }

    pub fn list(&self, dir: &Path) -> Vec<String> {
        let paths = self.below(dir);
        let mut names = Vec::from_iter(paths.iter().filter_map(|path| Some(path.iter().next()?.to_string_lossy().into_owned())));
        names.dedup();
        names
    }

    pub fn remove_dir(&mut self, dir: &Path) {
        self.0.retain(|path, _| !path.starts_with(dir));
    }

    pub fn rename_dir(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        if !self.exists(from) {
            return Err(ErrorKind::NotFound.into());
        }
        if self.exists(to) {
            return Err(ErrorKind::DirectoryNotEmpty.into());
        }
        for path in self.below(from) {
            let file = self.0.remove(&from.join(&path)).ok_or(ErrorKind::NotFound)?;
            self.0.insert(to.join(path), file);
        }
        Ok(())
    }

    pub fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        match self.0.get(path) {
            Some(File::Plain(content)) => Ok(content.clone()),
            Some(File::Checkpoint(ops)) => Ok(wal::record(ops)),
            Some(File::Database(_)) => Err(ErrorKind::ResourceBusy.into()),
            None => Err(ErrorKind::NotFound.into()),
        }
    }

    pub fn write(&mut self, path: &Path, content: Vec<u8>) {
        self.0.insert(path.to_owned(), File::Plain(content));
    }

    /// Opens the database in a directory, or makes an empty one. As in RocksDB, what it finds is then durable.
    pub fn open_database(&mut self, dir: &Path) -> Database {
        let path = dir.join(DATABASE);
        let database = match self.0.remove(&path) {
            Some(File::Database(database)) => database,
            Some(File::Plain(content)) => Database::of(wal::replay(&content)),
            Some(File::Checkpoint(ops)) => Database::of(ops),
            None => Database::default(),
        };
        database.make_durable();
        self.0.insert(path, File::Database(database.clone()));
        database
    }

    pub fn copy_database(&mut self, database: &Database, dir: &Path) {
        self.0.insert(dir.join(DATABASE), File::Checkpoint(database.content()));
    }

    pub fn crash(&mut self, crash: Crash) {
        for file in self.0.values_mut() {
            if let File::Database(database) = file {
                *database = database.after(crash);
            }
        }
    }
}
