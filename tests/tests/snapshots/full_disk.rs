//! A disk without room for a restore or an export.

use std::fs;
use std::path::PathBuf;

use balsa_tests::laptop::Laptop;
use balsa_tests::snapshot::Snapshot;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::statvfs::statvfs;

use crate::{is_root, pod_containers, start_marked};

/// Nodes evict their pods below this, so Balsa leaves it free.
const RESERVE_MIB: u64 = 1024;
const DATA_MIB: u64 = 200;

/// A file system in memory, which is unmounted when this is dropped.
struct Disk(PathBuf);

impl Disk {
    fn mount(name: &str, size_mib: u64) -> Self {
        let disk = Self(std::env::temp_dir().join(name));
        fs::create_dir_all(&disk.0).unwrap();
        disk.set_size(size_mib, MsFlags::empty());
        disk
    }

    fn set_size(&self, size_mib: u64, flags: MsFlags) {
        mount(Some("none"), &self.0, Some("tmpfs"), flags, Some(format!("size={size_mib}m").as_str())).unwrap();
    }

    fn used_mib(&self) -> u64 {
        let figures = statvfs(&self.0).unwrap();
        ((figures.blocks() - figures.blocks_free()) * figures.fragment_size()) >> 20
    }

    fn leave_free(&self, free_mib: u64) {
        self.set_size(self.used_mib() + free_mib, MsFlags::MS_REMOUNT);
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        umount2(&self.0, MntFlags::MNT_DETACH).ok();
        fs::remove_dir(&self.0).ok();
    }
}

#[test]
fn without_room_the_cluster_stays_as_it_is_and_no_part_of_a_copy_is_left() {
    if !is_root() {
        return;
    }
    let disk = Disk::mount("balsa-test-snap-disk", 3 * RESERVE_MIB);
    let laptop = Laptop::new("balsa-test-snap-full");
    // The laptop wipes the cluster at this path when it is dropped.
    let folder = laptop.home.join("elsewhere");
    fs::create_dir(disk.0.join("state")).unwrap();
    std::os::unix::fs::symlink(disk.0.join("state"), &folder).unwrap();
    start_marked(&laptop, &["--state", folder.to_str().unwrap()]);
    laptop.exec("mark", &format!("dd if=/dev/urandom of=/v/large bs=1M count={DATA_MIB}"));
    let snapshot = Snapshot::save(&laptop, "a");
    laptop.set_mark("changed");
    let containers = pod_containers(&laptop);

    disk.leave_free(RESERVE_MIB + DATA_MIB / 2);
    let used_mib = disk.used_mib();
    laptop.snapshot_refused(&["restore", &snapshot.name], "disk");
    assert!(disk.used_mib() < used_mib + DATA_MIB / 10);
    assert_eq!(laptop.mark(), "changed");
    assert_eq!(pod_containers(&laptop), containers);
    laptop.has_stores(1);

    let small = Disk::mount("balsa-test-snap-small-disk", 1);
    laptop.snapshot_refused(&["export", &snapshot.name, small.0.join("file").to_str().unwrap()], "space");
    assert_eq!(fs::read_dir(&small.0).unwrap().count(), 0);

    disk.leave_free(2 * RESERVE_MIB);
    laptop.snapshot(&["restore", &snapshot.name]);
    assert_eq!(laptop.mark(), "saved");
}
