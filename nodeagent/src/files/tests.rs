//! A node's files on a machine that is a temporary folder.

use std::os::unix::fs::symlink;

use super::*;

fn open(machine: &Path, mounts: &[&str]) -> NodeFiles {
    let mounts = Vec::from_iter(mounts.iter().map(|text| text.parse().unwrap()));
    NodeFiles::open(machine, Path::new("/n"), "node1", &mounts).unwrap()
}

fn machine() -> tempfile::TempDir {
    let machine = tempfile::tempdir().unwrap();
    for file in ["proc/stat", "home/me/src/main.rs", "home/me/login.json"] {
        write(&machine.path().join(file), b"mine").unwrap();
    }
    machine
}

#[test]
fn paths_and_links_stay_on_the_node_unless_they_reach_a_mount() {
    let machine = machine();
    let files = open(machine.path(), &["/home/me/src:/mnt/src", "/home/me/login.json:/var/run/login"]);
    for (link, target) in [("/tmp/out", "/home/me"), ("/tmp/up", "../../../home"), ("/tmp/in", "/mnt/src"), ("/mnt/src/up", "..")]
    {
        symlink(target, files.path(link)).unwrap();
    }
    for (path, source) in [
        ("/", "/n/host"),
        ("relative/", "/n/host/relative"),
        ("/../../home", "/n/host/home"),
        ("/tmp/out/src", "/n/host/home/me/src"),
        ("/tmp/up", "/n/host/home"),
        ("/tmp/in/main.rs", "/home/me/src/main.rs"),
        ("/mnt/src/up/login.json", "/n/host/mnt/login.json"),
        ("/mnt/src2", "/n/host/mnt/src2"),
        ("/run/login", "/home/me/login.json"),
        ("/var/lib/kubelet/pods", "/n/kubelet/pods"),
        ("/proc/stat", "/proc/stat"),
        ("/proc/missing", "/n/host/proc/missing"),
        ("/usr/lib/modules", "/n/host/lib/modules"),
    ] {
        assert_eq!(files.locate_volume(Path::new(path)).unwrap().source.to_str(), Some(source), "{path}");
    }
    symlink("/srv/loop", files.path("/srv/loop")).unwrap();
    assert!(files.locate_volume(Path::new("/srv/loop/below")).is_err());
}

#[test]
fn a_sub_path_may_enter_a_mount_but_not_leave_its_volume() {
    let machine = machine();
    let files = open(machine.path(), &["/home/me/src:/tmp/src:ro"]);
    symlink("/etc", files.path("/tmp/out")).unwrap();
    let find = |sub_path| files.locate_sub_path(Path::new("/tmp"), sub_path);
    assert!(find("src/main.rs").unwrap().read_only);
    assert!(find("out").is_err() && find("src/new").is_err());
    assert_eq!(fs::metadata(files.reach(&find("a/b").unwrap())).unwrap().permissions().mode() & 0o7777, 0o1777);
}

#[test]
fn nothing_is_mounted_below_a_bidirectional_mount() {
    let machine = machine();
    let files = open(machine.path(), &["/home/me/src:/mnt/src", "/home/me/login.json:/var/lib/kubelet/config.json"]);
    let shown = |path: &str, wanted| {
        let mounts = files.mounts(&files.locate(Path::new(path)), wanted);
        Vec::from_iter(mounts.iter().map(|entry| format!("{} {:?}", entry.source.display(), entry.propagation)))
    };
    let both_ways = Some(Propagation::Bidirectional);
    assert_eq!(shown("/var", None), ["/n/host/var None", "/n/kubelet None", "/home/me/login.json None"]);
    assert_eq!(shown("/var", both_ways), ["/n/host/var Some(HostToContainer)", "/n/kubelet Some(Bidirectional)"]);
    assert_eq!(shown("/mnt", both_ways), ["/n/host/mnt Some(HostToContainer)", "/home/me/src None"]);
    assert_eq!(shown("/proc", both_ways), ["/proc Some(HostToContainer)"]);
    assert_eq!(fs::read_dir(files.root().join("mnt/src")).unwrap().count(), 0);
}

#[test]
fn a_node_keeps_its_machine_id_and_a_missing_source_becomes_a_folder() {
    let machine = machine();
    let id = || fs::read_to_string(open(machine.path(), &["/new:/data"]).path("/etc/machine-id")).unwrap();
    assert_eq!(id().len(), 33);
    assert_eq!(id(), id());
    assert!(machine.path().join("new").is_dir());
}

#[test]
fn a_file_in_the_place_of_a_usual_folder_does_not_stop_the_node() {
    let machine = machine();
    write(&machine.path().join("n/host/opt/cni"), b"a pod's").unwrap();
    assert_eq!(fs::read(open(machine.path(), &[]).path("/opt/cni")).unwrap(), b"a pod's");
}

#[test]
fn malformed_mounts_are_refused() {
    for text in ["", "/a", "a:/b", "/a:b", "/a:/", "/a:/b/..", "/a:/b:rw"] {
        assert!(text.parse::<Entry>().is_err(), "{text}");
    }
}
