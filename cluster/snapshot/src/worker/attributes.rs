//! What a file has besides its content: owner, mode, time and extended attributes.

use std::fs::{self, Metadata, Permissions};
use std::io::Result;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown};
use std::path::Path;

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, XattrFlags, lgetxattr, llistxattr, lsetxattr, utimensat};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

/// Linux's limit for an attribute's value, and for the list of names.
const MAX_BYTES: usize = 64 << 10;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    user: u32,
    group: u32,
    mode: u32,
    /// Seconds and nanoseconds.
    modified: (i64, i64),
    /// Names and values.
    extended: Vec<(Vec<u8>, Vec<u8>)>,
}

/// The labels of security modules belong to the machine.
fn is_kept(name: &[u8]) -> bool {
    ["user.", "trusted.", "system.posix_acl_", "security.capability"].iter().any(|start| name.starts_with(start.as_bytes()))
}

fn extended(path: &Path) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
    if matches!(llistxattr(path, &mut [0_u8; 0]), Ok(0) | Err(Errno::NOTSUP)) {
        return Ok(Vec::new());
    }
    let mut names = vec![0; MAX_BYTES];
    let mut value = vec![0; MAX_BYTES];
    let length = llistxattr(path, &mut names[..])?;
    let mut all = Vec::new();
    for name in names[..length].split(|byte| *byte == 0).filter(|name| is_kept(name)) {
        let length = lgetxattr(path, name, &mut value[..])?;
        all.push((name.to_vec(), value[..length].to_vec()));
    }
    all.sort();
    Ok(all)
}

impl Attributes {
    pub fn read(path: &Path, metadata: &Metadata) -> Result<Self> {
        Ok(Self {
            user: metadata.uid(),
            group: metadata.gid(),
            mode: metadata.mode() & 0o7777,
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            extended: extended(path)?,
        })
    }

    /// Gives a path exactly these attributes. It does not follow a link.
    pub fn apply(&self, path: &Path) -> Result<()> {
        // The owner comes first, because a change of it clears the setuid bit and capabilities.
        lchown(path, Some(self.user), Some(self.group))?;
        // A new file may have inherited an ACL, and a folder may have been copied before.
        for (name, _) in extended(path)? {
            rustix::fs::lremovexattr(path, &name[..])?;
        }
        for (name, value) in self.extended.iter().filter(|(name, _)| is_kept(name)) {
            lsetxattr(path, &name[..], value, XattrFlags::empty())?;
        }
        if !path.is_symlink() {
            fs::set_permissions(path, Permissions::from_mode(self.mode))?;
        }
        let time = Timespec { tv_sec: self.modified.0, tv_nsec: self.modified.1 };
        Ok(utimensat(CWD, path, &Timestamps { last_access: time, last_modification: time }, AtFlags::SYMLINK_NOFOLLOW)?)
    }
}
