//! `power-loss` and the other faults on chaos disks, as their victims see them.

use std::path::Path;
use std::time::{Duration, Instant};

use balsa_tests::chaos::Bench;
use balsa_tests::laptop::{Laptop, SMALL};
use balsa_tests::{Background, Said, docker, wait_for, wait_success, wait_until};

const MANIFEST: &str = include_str!("disks.yaml");
const LIMIT: Duration = Duration::from_secs(60);
const WRITE: &str = "dd if=/dev/zero of=/data/new$$ bs=4k count=1 conv=fsync";

struct Database(Bench);

impl Database {
    fn start(name: &str) -> Self {
        let database = Self(Bench::new(name));
        database.0.deploy(MANIFEST, "statefulset/db");
        database.until("[ $(wc -l </own/acknowledged) -gt 3 ]");
        database
    }

    fn command(&self, words: &str) -> std::process::Command {
        self.0.cluster.balsa_command("fault", &Vec::from_iter(words.split(' ').chain(["-n", &self.0.namespace.name])))
    }

    /// `balsa fault WORDS`, which has to print this text.
    #[track_caller]
    fn fault(&self, words: &str, succeeds: bool, text: &str) {
        let Said { success, out, err, .. } = balsa_tests::run(&mut self.command(words));
        eprintln!("{err}{out}");
        assert!(success == succeeds && (err + &out).contains(text), "{words}: expected {text:?}");
    }

    /// Repeats a shell line in the pod until it succeeds.
    fn until(&self, line: &str) {
        wait_success(line, LIMIT, || {
            self.0.cluster.kubectl(&["-n", &self.0.namespace.name, "exec", "db-0", "--", "sh", "-c", line])
        });
    }

    fn has_lost_only_unsynced_lines(&self) {
        self.until("[ $(wc -l </own/starts) = 2 ]");
        let lines = |file| self.0.shell("db-0", &format!("cat {file} | wc -l")).trim().parse::<u32>().expect("a number");
        let [synced, unsynced, acknowledged] = ["/data/synced", "/data/unsynced", "/own/acknowledged"].map(lines);
        assert!(unsynced < acknowledged && acknowledged <= synced, "{unsynced}, {acknowledged}, {synced}");
        assert_eq!(self.0.shell("db-0", "cat /own/errors.1 && touch /part/new && stat -c %g /data").trim(), "999");
    }

    /// Starts a long fault, waits until `is_felt` returns, and kills its injector.
    fn abandon(&self, words: &str, is_felt: impl FnOnce()) {
        let _tool = Background::start(&mut self.command(&format!("{words} --for 5m")));
        is_felt();
        kill_injectors(&self.0.cluster.container("fault"));
    }
}

fn kill_injectors(prefix: &str) {
    let found = docker(&["ps", "-q", "--filter", &format!("name=^{prefix}-")]).out;
    assert!(!found.is_empty(), "no injector runs");
    // On a busy engine the command can fail although the container has died.
    docker(&Vec::from_iter(["kill"].into_iter().chain(found.lines())));
}

#[balsa_tests::mark(core)]
#[test]
fn a_pod_that_loses_power_keeps_only_what_it_has_synced() {
    let database = Database::start("power");
    database.fault("power-loss statefulset/db", true, "1 disk cut and mounted again");
    database.has_lost_only_unsynced_lines();
}

#[test]
fn a_node_that_loses_power_takes_its_pods_down_for_that_time() {
    let database = Database::start("node-power");
    database.fault("power-loss node-of:db-0 --for 5s", true, "restarts are held back");
    database.has_lost_only_unsynced_lines();
    database.0.shell("db-0", "[ $(($(stat -c %Y /own/starts) - $(stat -c %Y /own/acknowledged))) -ge 5 ]");
}

#[test]
fn a_database_fails_without_its_sync_and_passes_with_it() {
    for (conversion, code, text) in [("notrunc", 1, "lost"), ("fsync", 0, "PASS")] {
        let experiment = format!(
            "for: 10s\nchecks: [{{name: rows, history: {{pod: db-0, model: set, command: [sh, /scripts/set.sh, {conversion}]}}}}]\n\
             faults: [{{at: 3s, fault: power-loss, target: statefulset/db, for: 2s}}]"
        );
        Database::start(conversion).0.run_text(&experiment).expect(code, &[text, "power loss on emptyDir own of db-0"]);
    }
}

#[test]
fn a_victim_without_a_chaos_disk_is_refused() {
    let database = Database(Bench::new("no-disk"));
    database.0.deploy(&MANIFEST.replace("ClassName: chaos", "ClassName: node-local"), "statefulset/db");
    for fault in ["power-loss", "disk-full", "io-error", "slow-disk", "damage-file --path synced"] {
        database.fault(&format!("{fault} pod:db-0"), false, "storageClassName: chaos");
    }
    database.fault("power-loss store1", false, "up --chaos-disks");
}

#[test]
fn each_disk_fault_is_measured_and_ends() {
    let database = Database::start("disk-faults");
    database.0.shell("db-0", "touch /own/idle; mkdir /data/wal; printf aaaaa >/data/wal/1");
    database.fault("damage-file pod:db-0 --path wal/*", true, "1 byte changed at offset 2");
    database.fault("truncate-file pod:db-0 --path **/1 --bytes 1", true, "from 5 to 4 bytes");
    database.fault("damage-file pod:db-0 --path log/*", false, "no file with content matches");
    for (fault, proof) in [("disk-full", "no space left"), ("slow-disk", "one took"), ("io-error", "os error 5")] {
        database.fault(&format!("{fault} pod:db-0 --for 2s"), true, proof);
        database.until(WRITE);
    }
    assert_eq!(database.0.shell("db-0", "cat /data/wal/1"), "aaba");
}

#[test]
fn the_faults_of_a_killed_injector_are_healed_and_a_deleted_volume_is_unmounted() {
    let database = Database::start("disk-heal");
    database.0.shell("db-0", "touch /own/idle");
    let heal = || {
        let said = database.0.cluster.balsa("fault", &["heal"]);
        assert!(said.out.contains("restored 1 disk"), "{}{}", said.err, said.out);
    };
    database.abandon("disk-full pod:db-0", || database.until(&format!("{WRITE} 2>&1 | grep 'No space'")));
    database.until(WRITE);
    database.abandon("slow-disk pod:db-0 --by 4s", || {
        wait_for("a slow sync", LIMIT, || {
            let started = Instant::now();
            database.until(WRITE);
            if started.elapsed() > Duration::from_secs(3) { Ok(()) } else { Err("it was quick".to_owned()) }
        });
    });
    heal();
    database.abandon("io-error pod:db-0", || database.until("cat /data/synced 2>&1 | grep 'Input/output'"));
    heal();
    database.until(WRITE);

    let volume = database.0.kubectl("get pvc data-db-0 -o jsonpath={.spec.volumeName}");
    assert_eq!(loop_devices(&volume), 1);
    database.0.kubectl("delete statefulset/db pvc/data-db-0");
    await_no_device(&volume);
}

/// Of this machine, with this text in the path of their file.
fn loop_devices(text: &str) -> usize {
    let devices = std::fs::read_dir("/sys/block").expect("the block devices").flatten();
    let files = devices.filter_map(|device| std::fs::read_to_string(device.path().join("loop/backing_file")).ok());
    files.filter(|file| file.contains(text)).count()
}

fn await_no_device(text: &str) {
    wait_until("the end of the loop devices", LIMIT, || loop_devices(text), |count| *count == 0);
}

/// In the store, and unsynced on the volume.
fn set_mark(laptop: &Laptop, mark: &str) {
    laptop.until(&["annotate", "--overwrite", "configmap/scripts", &format!("mark={mark}")], "");
    laptop.until(&["exec", "db-0", "--", "sh", "-c", &format!("touch /own/idle; echo {mark} >/data/mark")], "");
}

fn has_mark(laptop: &Laptop, mark: &str) {
    laptop.until(&["get", "configmap/scripts", "-o", "jsonpath={.metadata.annotations.mark}"], mark);
    laptop.until(&["exec", "db-0", "--", "sh", "-c", "grep -q '^/dev/loop.* /data ' /proc/mounts && cat /data/mark"], mark);
}

/// The store gets its disk when it has data already.
fn own_cluster(name: &str) -> Laptop {
    let laptop = Laptop::new(name);
    laptop.ok("up", &[&SMALL[..], &["--no-ingress", "--no-observer"]].concat());
    std::fs::write(laptop.project().join("db.yaml"), MANIFEST).expect("a manifest");
    laptop.until(&["apply", "-f", &laptop.project().join("db.yaml").to_string_lossy()], "");
    set_mark(&laptop, "first");
    laptop.ok("up", &["--chaos-disks"]);
    laptop
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn own_cluster_keeps_its_disks_until_it_is_wiped() {
    let laptop = own_cluster("disks-test-life");
    laptop.ok("fault", &["kill", "node1"]);
    has_mark(&laptop, "first");
    laptop.ok("down", &["--grace", "0"]);
    await_no_device(&laptop.name);
    laptop.refused("up", &["--chaos-disks=false"], "stays there");
    laptop.ok("up", &[]);
    has_mark(&laptop, "first");
    assert!(laptop.ok("fault", &["power-loss", "all"]).contains("2 disks cut"));
    has_mark(&laptop, "first");
    laptop.ok("fault", &["io-error", "store1", "--for", "2s"]);
    set_mark(&laptop, "second");

    let _tool = Background::start(&mut laptop.command("fault", &["io-error", "pod:db-0", "--for", "5m"]));
    laptop.until(&["exec", "db-0", "--", "sh", "-c", "! cat /data/mark"], "");
    kill_injectors(&format!("{}-fault", laptop.name));
    assert!(loop_devices(&laptop.name) > 0);
    laptop.ok("down", &["--wipe", "--grace", "0"]);
    await_no_device(&laptop.name);
    assert!(!Path::new("/run/balsa-disks").join(&laptop.name).exists());
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn own_cluster_has_the_files_of_its_disks_in_snapshots() {
    let laptop = own_cluster("disks-test-saved");
    let snapshot = |words: &[&str]| {
        let said = balsa_tests::run(laptop.program(&["snapshot"]).args(words).env("BALSA_CLUSTER", &laptop.name));
        assert!(said.success || words[0] == "delete", "{words:?}: {}", said.err);
    };
    let name = &laptop.name;
    snapshot(&["delete", name]);
    snapshot(&["save", name]);
    set_mark(&laptop, "second");
    snapshot(&["restore", name]);
    has_mark(&laptop, "first");
    snapshot(&["undo"]);
    has_mark(&laptop, "second");

    laptop.ok("down", &["--grace", "0"]);
    snapshot(&["delete", name]);
    snapshot(&["save", name]);
    snapshot(&["export", name, "file.tar.gz"]);
    snapshot(&["delete", name]);
    let listed = balsa_tests::run(std::process::Command::new("tar").arg("tf").arg(laptop.project().join("file.tar.gz"))).out;
    assert!(listed.contains("/mark") && !listed.contains(".img"), "{listed}");
    snapshot(&["import", "file.tar.gz"]);
    let clone = Laptop::new("disks-test-clone");
    clone.ok("up", &["--from", name]);
    snapshot(&["delete", name]);
    has_mark(&clone, "second");
}
