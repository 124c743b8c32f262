//! The user's data folder: the default place of clusters, and links to those that are elsewhere.
//!
//! The links only help to find a folder. One that leads to no cluster is ignored.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

use crate::support::files;

/// The folder of links, each called `NAME.HASH`.
const LINKS: &str = ".index";

/// `~/.local/share/balsa`
pub struct Index(PathBuf);

impl Index {
    /// This user's, as the XDG Base Directory Specification has it; `None` without a home directory.
    pub fn of_user() -> Option<Self> {
        Self::at(std::env::var_os("XDG_DATA_HOME"), std::env::var_os("HOME"))
    }

    fn at(data_home: Option<OsString>, home: Option<OsString>) -> Option<Self> {
        // The specification ignores relative paths.
        let named = data_home.map(PathBuf::from).filter(|path| path.is_absolute());
        let folder = named.or_else(|| home.map(|home| Path::new(&home).join(".local/share")))?;
        Some(Self(files::resolve(&std::path::absolute(folder).ok()?.join("balsa"))))
    }

    /// The default folder of a cluster.
    pub fn folder(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Whether a folder is inside the data folder.
    pub fn contains(&self, folder: &Path) -> bool {
        folder.starts_with(&self.0) && folder != self.0
    }

    /// Folders that may hold a cluster, each with the name under which it is filed.
    pub fn entries(&self) -> Vec<(String, PathBuf)> {
        let own = files::names(&self.0).unwrap_or_default().into_iter().filter(|name| name != LINKS);
        let linked = files::names(&self.0.join(LINKS)).unwrap_or_default().into_iter().filter_map(|link| {
            let folder = fs::read_link(self.0.join(LINKS).join(&link)).ok()?;
            Some((link.split_once('.')?.0.to_owned(), folder))
        });
        own.map(|name| (name.clone(), files::resolve(&self.0.join(name)))).chain(linked).collect()
    }

    fn link(&self, name: &str, folder: &Path) -> PathBuf {
        let hash = hex::encode(Sha256::digest(folder.as_os_str().as_encoded_bytes()));
        self.0.join(LINKS).join(format!("{name}.{}", &hash[..12]))
    }

    /// Files a cluster's folder under its name.
    pub fn add(&self, name: &str, folder: &Path) -> std::io::Result<()> {
        let link = self.link(name, folder);
        if folder == self.folder(name) || link.is_symlink() {
            return Ok(());
        }
        files::create_folder(&self.0.join(LINKS))?;
        symlink(folder, link)
    }

    /// Removes a cluster's link, and the data folder with the last cluster.
    pub fn remove(&self, name: &str, folder: &Path) {
        fs::remove_file(self.link(name, folder)).ok();
        fs::remove_dir(self.0.join(LINKS)).ok();
        fs::remove_dir(&self.0).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_folder_is_the_users() {
        let folder = |data: Option<&str>, home: Option<&str>| Some(Index::at(data.map(Into::into), home.map(Into::into))?.0);
        assert_eq!(folder(None, Some("/absent/u")), Some("/absent/u/.local/share/balsa".into()));
        assert_eq!(folder(Some("/absent"), Some("/absent/u")), Some("/absent/balsa".into()));
        assert_eq!(folder(Some("data"), Some("/absent/u")), Some("/absent/u/.local/share/balsa".into()));
        assert_eq!(folder(None, None), None);
    }

    #[test]
    fn a_folder_elsewhere_is_found_until_it_is_removed() {
        let home = tempfile::tempdir().unwrap();
        let index = Index::at(Some(home.path().into()), None).unwrap();
        for _ in 0..2 {
            index.add("me", Path::new("/else/where")).unwrap();
        }
        assert_eq!(index.entries(), [("me".to_owned(), "/else/where".into())]);
        index.remove("me", Path::new("/else/where"));
        assert!(files::names(home.path()).unwrap().is_empty());
    }
}
