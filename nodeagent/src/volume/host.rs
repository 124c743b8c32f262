//! Paths of the machine that the engine runs on, seen from the node agent's own container.

use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::Path;

use k8s_openapi::api::core::v1::HostPathVolumeSource;

use crate::runtime::host::within;
pub use crate::runtime::host::{machine_root, on_host};

/// Checks the type of a host path, and makes what may be made.
pub(super) fn host_path(source: &HostPathVolumeSource) -> Result<(), String> {
    host_path_in(machine_root(), source)
}

/// The hostPath type of a file; `None` for a pipe.
fn type_name(kind: std::fs::FileType) -> Option<&'static str> {
    let types = [
        (kind.is_dir(), "Directory"),
        (kind.is_file(), "File"),
        (kind.is_socket(), "Socket"),
        (kind.is_char_device(), "CharDevice"),
        (kind.is_block_device(), "BlockDevice"),
    ];
    types.into_iter().find_map(|(fits, name)| fits.then_some(name))
}

fn host_path_in(root: &Path, source: &HostPathVolumeSource) -> Result<(), String> {
    check_type(&within(root, Path::new(&source.path)), source)
}

/// The same for a volume that this process reaches at `path`.
pub(super) fn check_type(path: &Path, source: &HostPathVolumeSource) -> Result<(), String> {
    let shown = &source.path;
    let found = std::fs::metadata(path).ok().map(|meta| meta.file_type());
    let make = |mode: u32, directory: bool| {
        let made = (|| {
            if directory {
                std::fs::create_dir_all(path)?;
            } else {
                std::fs::OpenOptions::new().create(true).append(true).open(path)?;
            }
            std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode))
        })();
        made.map_err(|error: std::io::Error| format!("{shown}: {error}"))
    };
    let is = |wanted: &str, what: &str| {
        let unknown =
            |why: &str| format!("hostPath type check failed, {shown} is not {what}, unable to determine its type: {why}");
        match found.map(type_name) {
            Some(Some(name)) if name == wanted => Ok(()),
            Some(Some(name)) => Err(format!("hostPath type check failed: {shown} is not {what}, it's a {name}")),
            Some(None) => Err(unknown("only recognise file, directory, socket, block device and character device")),
            None => Err(unknown(&format!("path {shown:?} does not exist"))),
        }
    };
    match (source.type_.as_deref().unwrap_or_default(), found) {
        ("" | "DirectoryOrCreate", None) => make(0o755, true),
        ("", Some(_)) => Ok(()),
        ("FileOrCreate", None) => make(0o644, false),
        ("DirectoryOrCreate" | "Directory", _) => is("Directory", "a directory"),
        ("FileOrCreate" | "File", _) => is("File", "a file"),
        ("Socket", _) => is("Socket", "a socket file"),
        ("CharDevice", _) => is("CharDevice", "a character device"),
        ("BlockDevice", _) => is("BlockDevice", "a block device"),
        (other, _) => Err(format!("hostPath type \"{other}\" is not known")),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::os::unix::net::UnixListener;
    use std::path::PathBuf;

    use super::*;

    fn machine() -> (tempfile::TempDir, PathBuf) {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        std::fs::create_dir_all(root.join("run")).unwrap();
        std::fs::create_dir_all(root.join("var/lib")).unwrap();
        // As distributions have them: absolute, relative, and one that leads nowhere yet.
        symlink("/run", root.join("var/run")).unwrap();
        symlink("../var/lib", root.join("run/data")).unwrap();
        symlink("/var/lib/later", root.join("run/dangling")).unwrap();
        (folder, root)
    }

    #[test]
    fn links_are_followed_as_the_machine_follows_them() {
        let (_folder, root) = machine();
        let of = |path: &str| within(&root, Path::new(path)).strip_prefix(&root).unwrap().to_string_lossy().into_owned();
        for (path, real) in [
            ("/var/run/docker.sock", "run/docker.sock"),
            ("/var/run/data/x", "var/lib/x"),
            ("/run/dangling", "var/lib/later"),
            ("/../../run/./x", "run/x"),
            ("/none/at/all", "none/at/all"),
            ("/", ""),
        ] {
            assert_eq!(of(path), real, "{path}");
        }
        symlink("/run/loop", root.join("run/loop")).unwrap();
        assert_eq!(of("/run/loop"), "run/loop");
    }

    #[test]
    fn host_paths_are_checked_and_made_behind_links() {
        let (_folder, root) = machine();
        let _socket = UnixListener::bind(root.join("run/docker.sock")).unwrap();
        let mount = |path: &str, kind: &str| {
            host_path_in(&root, &HostPathVolumeSource { path: path.to_owned(), type_: Some(kind.to_owned()) })
        };
        mount("/var/run/docker.sock", "").unwrap();
        mount("/var/run/docker.sock", "Socket").unwrap();
        assert_eq!(
            mount("/var/run/docker.sock", "File").unwrap_err(),
            "hostPath type check failed: /var/run/docker.sock is not a file, it's a Socket"
        );
        mount("/run/dangling/deep", "DirectoryOrCreate").unwrap();
        assert!(root.join("var/lib/later/deep").is_dir());
        mount("/var/run/new", "FileOrCreate").unwrap();
        assert!(root.join("run/new").is_file());
        mount("/var/run/made", "").unwrap();
        assert!(root.join("run/made").is_dir());
        assert!(mount("/var/run/none", "Directory").unwrap_err().ends_with("path \"/var/run/none\" does not exist"));
        assert!(!root.join("run/none").exists());
    }
}
