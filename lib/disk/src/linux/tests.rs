//! Disks on the real kernel. Every file system here is on an image of the test's own.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::Result;
use tempfile::TempDir;

use super::format::{LABEL_OFFSET, MAX_SIZE};
use crate::{Disk, FileSystem, Locked};

fn state() -> Option<TempDir> {
    if File::open("/dev/loop-control").is_err() || !nix::unistd::geteuid().is_root() {
        balsa_skip::skip("needs root and loop devices");
        return None;
    }
    Some(tempfile::tempdir().unwrap())
}

fn fill(disk: &Disk, to: &Path) -> Result<()> {
    fs::create_dir(to)?;
    fs::copy(disk.folder.join("old"), to.join("old"))?;
    Ok(())
}

fn plain(state: &TempDir, handle: &str) -> Locked {
    let disk = Disk::of_volume(&state.path().join("nodes/node1"), handle);
    fs::create_dir_all(&disk.folder).unwrap();
    fs::write(disk.folder.join("old"), "moved").unwrap();
    disk.lock().unwrap()
}

fn created(state: &TempDir, handle: &str, size: u64) -> Locked {
    let locked = plain(state, handle);
    locked.create(size, fill).unwrap();
    locked
}

#[test]
fn a_shutdown_keeps_what_was_synced_and_leaves_a_sound_file_system() {
    let Some(state) = state() else { return };
    // The second size leaves one free block in the last group.
    for size in [1, 31231 * 4096, 20 << 30] {
        let locked = created(&state, &size.to_string(), size);
        let before = locked.open().unwrap();
        let mut log = File::create(before.files().join("log")).unwrap();
        log.write_all(b"synced").and_then(|()| log.sync_all()).unwrap();
        log.write_all(b" and not").unwrap();
        before.shut_down().unwrap();
        assert!(log.write_all(b"!").is_err());
        drop((log, before));

        let after = locked.open().unwrap();
        assert_eq!(fs::read_to_string(after.files().join("log")).unwrap(), "synced");
        assert_eq!(fs::read_to_string(after.files().join("old")).unwrap(), "moved");
        drop(after);
        super::device::wait("the device stays", || Ok(locked.disk.device().is_none().then_some(()))).unwrap();
        let Ok(check) = Command::new("e2fsck").arg("-fn").arg(locked.disk.image()).output() else {
            return balsa_skip::skip("needs e2fsck");
        };
        assert!(check.status.success(), "{}", String::from_utf8_lossy(&check.stdout));
    }
}

#[test]
fn the_guard_refuses_another_file_system_and_an_image_without_the_label() {
    let Some(state) = state() else { return };
    let disks = ["ours", "other"].map(|handle| created(&state, handle, 1));
    let [ours, other] = disks.each_ref().map(|disk| disk.open().unwrap());
    let image = disks[0].disk.image();
    let verify = |root: &FileSystem| FileSystem::verify(File::open(root.root()).unwrap(), &image).map(drop);
    verify(&ours).unwrap();
    assert!(verify(&other).unwrap_err().to_string().contains("is not the one in"));
    File::options().write(true).open(&image).unwrap().write_all_at(b"home", LABEL_OFFSET).unwrap();
    assert!(verify(&ours).unwrap_err().to_string().contains("not made by Balsa"));
}

#[test]
fn all_users_of_an_image_share_one_device() {
    let Some(state) = state() else { return };
    let locked = created(&state, "v", 1);
    let [first, second] = [(); 2].map(|()| locked.open().unwrap());
    assert_eq!(first.device(), second.device());
    assert!(locked.is_attached().unwrap() && locked.disk.try_lock().unwrap().is_none());
}

#[test]
fn a_failed_move_keeps_the_files_and_a_lost_image_is_not_replaced() {
    let Some(state) = state() else { return };
    let locked = plain(&state, "v");
    assert!(locked.create(MAX_SIZE + 1, fill).unwrap_err().to_string().contains("at most 256Gi"));
    assert!(locked.create(1, |_, _| anyhow::bail!("interrupted")).is_err());
    assert!(!locked.disk.exists());
    locked.create(1, fill).unwrap();
    assert!(!locked.disk.folder.join("old").exists());
    fs::remove_file(locked.disk.image()).unwrap();
    assert!(locked.create(1, fill).unwrap_err().to_string().contains("disk is gone"));
}

#[test]
fn a_disk_that_was_deleted_after_it_was_listed_is_skipped() {
    let Some(state) = state() else { return };
    let disk = created(&state, "volume", 1).disk;
    assert!(disk.lock_if_exists().unwrap().is_some());
    disk.remove().unwrap();
    assert!(disk.lock_if_exists().unwrap().is_none());
    assert!(!disk.home.exists());
}

#[test]
fn only_stores_and_volumes_have_disks() {
    let state = tempfile::tempdir().unwrap();
    for home in ["data/store1/disk", "data/store2", "data/store3.removed-1/disk", "data/observer/disk", "nodes/node1/disks/v"] {
        fs::create_dir_all(state.path().join(home)).unwrap();
    }
    assert_eq!(Vec::from_iter(Disk::all(state.path()).unwrap().iter().map(Disk::name)), ["store1", "v"]);
}
