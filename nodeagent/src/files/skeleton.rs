//! The folders and files that charts expect of every node.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::Path;

use super::{create_folders, write};
use crate::runtime::host::within;

const FOLDERS: &str = "bin boot dev etc/cni/net.d etc/kubernetes/manifests etc/ssl/certs etc/sysctl.d home lib/modules media \
    mnt opt/cni/bin root run sbin srv usr/bin usr/local/bin usr/sbin usr/share usr/src var/cache var/lib var/local \
    var/log/containers var/log/pods";
const TEMPORARY: [&str; 4] = ["tmp", "var/tmp", "run/lock", "dev/shm"];
/// Relative, so that they also work in a container that mounts `/` at `/host`.
const LINKS: [(&str, &str); 3] = [("var/run", "../run"), ("var/lock", "../run/lock"), ("usr/lib", "../lib")];
const BUSYBOX: &str = "bin/busybox";

/// Creates those that are missing, and leaves what pods have changed.
pub fn create(root: &Path, node: &str) -> io::Result<()> {
    let place = |path: &str| within(root, Path::new(path));
    FOLDERS.split(' ').try_for_each(|folder| create_folders(&place(folder), 0o755))?;
    TEMPORARY.iter().try_for_each(|folder| create_folders(&place(folder), 0o1777))?;
    for (link, target) in LINKS.into_iter().filter(|(link, _)| !place(link).exists()) {
        symlink(target, place(link))?;
    }
    let machine_id = uuid::Uuid::new_v4().simple().to_string();
    let files = [
        ("etc/machine-id", machine_id.as_str()),
        ("etc/hostname", node),
        ("etc/os-release", "ID=balsa\nNAME=Balsa\nPRETTY_NAME=\"Balsa node\""),
        ("etc/passwd", "root:x:0:0:root:/root:/bin/sh"),
        ("etc/group", "root:x:0:"),
    ];
    for (file, text) in files.into_iter().filter(|(file, _)| !place(file).exists()) {
        write(&place(file), format!("{text}\n").as_bytes())?;
    }
    Ok(())
}

/// Copies from the agent's root directory, as far as it has these files.
pub fn copy_from(agent: &Path, root: &Path) -> io::Result<()> {
    let place = |path: &Path| within(root, path);
    for file in ["etc/hosts", "etc/resolv.conf", "etc/ssl/certs/ca-certificates.crt"].map(Path::new) {
        if let Ok(content) = fs::read(agent.join(file)) {
            write(&place(file), &content)?;
        }
    }
    // For `chroot /host` after `kubectl debug node/…`.
    let busybox = place(Path::new(BUSYBOX));
    if busybox.exists() || !agent.join(BUSYBOX).exists() {
        return Ok(());
    }
    fs::copy(agent.join(BUSYBOX), busybox)?;
    for entry in fs::read_dir(agent.join("bin"))?.flatten() {
        let link = place(&Path::new("bin").join(entry.file_name()));
        if fs::read_link(entry.path()).is_ok_and(|target| target.ends_with("busybox")) && !link.exists() {
            symlink("busybox", link)?;
        }
    }
    Ok(())
}
