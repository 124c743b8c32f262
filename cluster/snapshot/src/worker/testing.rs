//! A folder with every kind of file, and a description to compare copies by.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::path::Path;

use rustix::fs::{CWD, FileType, Mode, XattrFlags};
use sha2::{Digest as _, Sha256};

use crate::worker::attributes::Attributes;

pub fn fill(root: &Path) {
    let deep = root.join("long".repeat(50));
    let file = deep.join(OsStr::from_bytes(b"not \xff UTF-8\n"));
    fs::create_dir_all(deep.join("empty")).unwrap();
    fs::write(&file, "content").unwrap();
    // These two need root, and a file system with attributes.
    lchown(&file, Some(70), Some(3_000_000)).ok();
    rustix::fs::setxattr(&file, "user.a", b"\0\n=", XattrFlags::empty()).ok();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o4750)).unwrap();
    fs::set_permissions(&deep, fs::Permissions::from_mode(0o1700)).unwrap();
    fs::hard_link(&file, root.join("second name")).unwrap();
    symlink("/not//./there/", root.join("link")).unwrap();
    symlink("../".repeat(50), root.join("long link")).unwrap();
    rustix::fs::mknodat(CWD, root.join("pipe"), FileType::Fifo, Mode::RUSR, 0).unwrap();
    let sparse = fs::File::create(root.join("sparse")).unwrap();
    sparse.write_all_at(b"data", 1 << 20).unwrap();
    sparse.set_len(2 << 20).unwrap();
}

pub fn describe(path: &Path) -> Vec<String> {
    let metadata = fs::symlink_metadata(path).unwrap();
    let attributes = Attributes::read(path, &metadata).unwrap();
    let mut lines = vec![format!("{:?} {:o} {} {attributes:?}", path.file_name(), metadata.mode(), metadata.nlink())];
    if metadata.is_dir() {
        let mut paths = Vec::from_iter(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        paths.sort();
        lines.extend(paths.iter().flat_map(|path| describe(path)).map(|line| format!("  {line}")));
    } else if metadata.is_file() {
        lines.push(hex::encode(Sha256::digest(fs::read(path).unwrap())));
    } else {
        lines.push(format!("{:?}", fs::read_link(path).ok()));
    }
    lines
}
