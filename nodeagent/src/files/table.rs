//! A node's mount table: which path of the engine's machine is behind each of its paths. Pure.

use std::path::{Component, Path, PathBuf};
use std::str::FromStr;

use crate::runtime::Propagation;

/// What is behind an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A folder in the agent's state directory.
    Node,
    /// A part of the machine that all its nodes see, such as `/proc`. The agent creates nothing in it.
    Machine,
    /// A `--mount`.
    User,
}

/// A path of the node, and where it is on the machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub node_path: PathBuf,
    pub source: PathBuf,
    pub origin: Origin,
    pub read_only: bool,
    /// The most that a container can get.
    pub propagation: Option<Propagation>,
}

impl Entry {
    pub fn new(origin: Origin, node_path: impl Into<PathBuf>, source: impl Into<PathBuf>) -> Self {
        let propagation = match origin {
            Origin::Node => Some(Propagation::Bidirectional),
            Origin::Machine => Some(Propagation::HostToContainer),
            Origin::User => None,
        };
        Self { node_path: node_path.into(), source: source.into(), origin, read_only: false, propagation }
    }

    /// The same for `path`, which is at or below this entry.
    pub fn at(&self, path: &Path) -> Self {
        Self { node_path: path.to_owned(), source: moved(path, &self.node_path, &self.source), ..self.clone() }
    }

    /// What a container gets if it asks for `wanted`.
    pub fn grants(&self, wanted: Option<Propagation>) -> Option<Propagation> {
        match self.propagation? {
            Propagation::Bidirectional => wanted,
            Propagation::HostToContainer => wanted.and(self.propagation),
        }
    }
}

impl FromStr for Entry {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_path = |path: &str| path.starts_with('/');
        let is_below_root = |path: &Path| path.parent().is_some() && path.components().all(|part| part != Component::ParentDir);
        let mut parts = text.split(':');
        let source = parts.next().filter(|path| is_path(path)).ok_or("HOST_PATH must be absolute")?;
        let node_path = parts.next().filter(|path| is_path(path) && is_below_root(Path::new(path)));
        let mut entry = Self::new(Origin::User, node_path.ok_or("NODE_PATH must be a path below /, without `..`")?, source);
        for option in parts {
            match option {
                "ro" => entry.read_only = true,
                "rslave" => entry.propagation = Some(Propagation::HostToContainer),
                "rshared" => entry.propagation = Some(Propagation::Bidirectional),
                _ => return Err(format!("unknown option {option:?}: use ro, rslave or rshared")),
            }
        }
        Ok(entry)
    }
}

/// `path` with its beginning `from` replaced. Unlike `join`, it adds no final slash, which the path of a file must not have.
pub fn moved(path: &Path, from: &Path, to: &Path) -> PathBuf {
    to.components().chain(path.components().skip(from.components().count())).collect()
}

/// The paths that it is asked about must be absolute, and free of links.
#[derive(Debug)]
pub struct Table {
    pub root: Entry,
    /// Outer ones first.
    mounts: Vec<Entry>,
}

impl Table {
    pub fn new(root: PathBuf) -> Self {
        Self { root: Entry::new(Origin::Node, "/", root), mounts: Vec::new() }
    }

    /// It replaces an entry at the same path.
    pub fn add(&mut self, entry: Entry) {
        self.mounts.retain(|earlier| earlier.node_path != entry.node_path);
        self.mounts.push(entry);
        self.mounts.sort_by(|one, other| one.node_path.cmp(&other.node_path));
    }

    /// The innermost entry that has `path`.
    pub fn around(&self, path: &Path) -> &Entry {
        self.mounts.iter().rfind(|entry| path.starts_with(&entry.node_path)).unwrap_or(&self.root)
    }

    /// The entries below `path`, outer ones first.
    pub fn below(&self, path: &Path) -> Vec<&Entry> {
        self.mounts.iter().filter(|entry| entry.node_path != path && entry.node_path.starts_with(path)).collect()
    }
}
