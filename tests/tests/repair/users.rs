//! Several users on one engine, and root in a user's home.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use balsa_host::needs::is_root;
use balsa_tests::laptop::{Laptop, SMALL};
use balsa_tests::run;

use crate::damage::THREE_STORES;

const USER: u32 = 54321;

/// For a cluster in another data folder than those of the other tests, which do not see its ports and subnet while it is
/// stopped, nor does it see theirs. `up` never chooses these.
const OWN_PORTS: [&str; 6] = [
    "--api-port=7800",
    "--store-port=7801",
    "--http-port=7802",
    "--https-port=7803",
    "--page-port=7804",
    "--node-cidr=172.16.90.0/24",
];

fn succeeds(command: &mut Command) -> String {
    run(command).expect_success().printed()
}

#[test]
fn a_user_can_go_on_after_root_and_repairs_without_root() {
    if !is_root() {
        return balsa_skip::skip("acting as two users needs root");
    }
    let laptop = Laptop::new("repair-owner");
    chown(&laptop.home, Some(USER), None).unwrap();
    // The build may be in a home folder that the other user cannot enter.
    let program = laptop.home.join("balsa");
    fs::copy(laptop.program(&[]).get_program(), &program).unwrap();
    let root = |verb: &str, words: &[&str]| {
        let mut command = laptop.start(&program);
        command.args([verb, "--cluster", &laptop.name]).args(words);
        command.current_dir(&laptop.home).env("HOME", &laptop.home).env_remove("XDG_DATA_HOME").env_remove("KUBECONFIG");
        command
    };
    let docker_group = fs::metadata("/var/run/docker.sock").unwrap().gid();
    let user = |verb: &str, words: &[&str]| succeeds(root(verb, words).uid(USER).gid(docker_group));
    laptop.ok("up", &SMALL);
    for (verb, words) in [("status", &[][..]), ("up", &[]), ("logs", &["--output=.local/logs.tar.gz"])] {
        succeeds(&mut root(verb, words));
        assert_eq!(succeeds(Command::new("find").arg(laptop.home.join(".local")).args(["-user", "root"])), "", "{verb}");
        user("status", &[]);
    }
    user("down", &["--wipe"]);

    succeeds(root("up", &THREE_STORES).args(OWN_PORTS).arg("--state=elsewhere"));
    user("down", &[]);
    let data = laptop.home.join("elsewhere/data");
    fs::write(data.join("store1/STATE"), "damaged").unwrap();
    assert!(user("up", &[]).contains("store1.removed-1"));
    user("down", &[]);
    fs::remove_dir_all(data.join("store1")).unwrap();
    fs::write(data.join("store2/MEMBER"), "damaged").unwrap();
    assert!(user("up", &["--recover-from=store3"]).contains("are lost"));
    user("status", &[]);
    user("down", &["--wipe"]);
    assert!(!data.exists());
}

/// Starts two clusters at once, each with its own data folder. `prefix` is a command that runs its arguments.
fn start_together(names: [&str; 2], prefix: &[&str]) {
    let laptops = names.map(Laptop::new);
    let started = laptops.each_ref().map(|laptop| {
        let up = laptop.command("up", &SMALL);
        let mut command = Command::new("env");
        command.args(prefix).arg(up.get_program()).args(up.get_args()).args(["--no-merge", "--no-ingress"]);
        command.current_dir(&laptop.home).env("XDG_DATA_HOME", &laptop.home).stderr(Stdio::piped()).spawn().unwrap()
    });
    let outputs = started.map(|up| up.wait_with_output().unwrap());
    // This also makes the copy by which each cluster is found and deleted.
    let statuses = laptops.each_ref().map(|laptop| run(&mut laptop.command("status", &[])));
    for (output, status) in outputs.iter().zip(statuses) {
        println!("{}", String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success() && status.success, "{}{}", status.out, status.err);
    }
}

// These run alone: with data folders of their own, they would take the ports of another test's stopped cluster.
// In each pair both names lead to the same first choice of a subnet.
#[balsa_tests::mark(alone)]
#[test]
fn clusters_that_start_together_get_their_own_ports() {
    start_together(["repair-twin", "repair-twin42"], &[]);
}

#[balsa_tests::mark(alone)]
#[test]
fn clusters_that_start_together_need_no_common_lock() {
    if !is_root() {
        return balsa_skip::skip("a network namespace needs root");
    }
    // As on two machines, the commands see neither each other's locks nor the engine's ports.
    start_together(
        ["repair-apart", "repair-apart1"],
        &["unshare", "--net", "sh", "-c", "ip link set lo up && exec \"$@\"", "sh"],
    );
}
