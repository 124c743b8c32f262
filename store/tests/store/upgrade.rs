//! Members of this build and of an earlier release in one group.
//!
//! `BALSA_TEST_OLD_PROGRAM=…/balsa cargo balsa test -p store --test store upgrade:: -- --ignored`

use std::collections::BTreeSet;
use std::ffi::OsString;

use balsa_proto::etcd::etcdserverpb::MoveLeaderRequest;
use balsa_store::Config;
use balsa_store::config::member_id;

use self::Version::{New, Old};
use crate::process::{Load, Process, leader, loses_nothing_under_load};
use crate::support::{Client, PATIENCE, configs, eventually};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Version {
    Old,
    New,
}

struct Group {
    old_program: OsString,
    configs: Vec<Config>,
    urls: Vec<String>,
    processes: [Option<Process>; 3],
    _dir: tempfile::TempDir,
}

impl Group {
    /// `None` if the test is skipped.
    fn new(versions: [Version; 3], adjust: impl Fn(&mut Config)) -> Option<Self> {
        let Some(old_program) = std::env::var_os("BALSA_TEST_OLD_PROGRAM") else {
            balsa_skip::skip("BALSA_TEST_OLD_PROGRAM does not name the balsa of an earlier release");
            return None;
        };
        let dir = tempfile::tempdir().unwrap();
        let configs = configs(dir.path(), adjust);
        let urls = configs.iter().map(|config| format!("http://{}", config.listen_client)).collect();
        let mut group = Self { old_program, configs, urls, processes: Default::default(), _dir: dir };
        for (member, version) in versions.into_iter().enumerate() {
            group.start(member, version);
        }
        Some(group)
    }

    fn start(&mut self, member: usize, version: Version) {
        let config = &self.configs[member];
        self.processes[member] = Some(match version {
            Old => Process::start_program(&self.old_program, config),
            New => Process::start(config),
        });
    }

    fn kill(&mut self, member: usize) {
        let mut process = self.processes[member].take().unwrap();
        assert_eq!(process.ended(), None, "member {member} has exited by itself");
        process.kill();
    }

    /// A member answers a linearizable read only once it has caught up.
    async fn await_caught_up(&self, member: usize) {
        eventually("a member has caught up", async || Client::new(&self.urls[member]).get("any").await.ok()).await;
    }

    async fn restart(&mut self, member: usize, version: Version, load: &Load) {
        self.kill(member);
        load.goes_on(20).await;
        self.start(member, version);
        self.await_caught_up(member).await;
    }

    async fn make_leader(&self, member: usize) {
        let request = MoveLeaderRequest { target_id: member_id(&self.configs[member].name) };
        eventually("leadership is transferred", async || {
            Client::new(&self.urls[leader(&self.urls).await]).maintenance.move_leader(request).await.ok()
        })
        .await;
    }

    /// Keeps a member down until the log has been purged, so that it needs a snapshot of the others.
    async fn restart_from_snapshot(&mut self, member: usize, version: Version, load: &Load) {
        self.kill(member);
        let pointer = self.configs[member].data_dir.join("STATE");
        let before = std::fs::read_to_string(&pointer).unwrap();
        load.goes_on(800).await;
        self.start(member, version);
        self.await_caught_up(member).await;
        assert_ne!(std::fs::read_to_string(&pointer).unwrap(), before, "a snapshot has replaced the state");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of an earlier release"]
async fn a_rolling_upgrade_and_a_downgrade_lose_no_acknowledged_write() {
    let Some(mut group) = Group::new([Old; 3], |_| ()) else { return };
    let urls = group.urls.clone();
    loses_nothing_under_load(&urls, async |load| {
        load.goes_on(100).await;
        // Both other members are old, so the snapshot goes from old to new.
        group.restart_from_snapshot(0, New, load).await;
        // A new leader of old followers is killed, and then an old leader of both kinds.
        for member in [0, 1] {
            group.make_leader(member).await;
            load.goes_on(100).await;
            group.restart(member, New, load).await;
        }
        // Both other members are new.
        group.restart_from_snapshot(2, Old, load).await;
        // The last member is upgraded. Then the old program opens the data of the new one.
        for (member, version) in [(2, New), (0, Old), (1, Old)] {
            group.make_leader(member).await;
            load.goes_on(100).await;
            group.restart(member, version, load).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of an earlier release"]
async fn each_version_votes_for_the_other_without_waiting_for_the_lease_of_a_killed_leader() {
    // No lease and no election timer runs out while the test waits.
    let timeout = u64::try_from(2 * PATIENCE.as_millis()).unwrap();
    let mut successors = BTreeSet::new();
    // The successor is the member with the longest log, and else the lowest id. So two rounds usually suffice.
    for versions in [[Old, Old, New], [New, New, Old]].into_iter().cycle().take(10) {
        let Some(mut group) = Group::new(versions, |config| config.election_timeout = timeout) else { return };
        for member in 0..3 {
            group.await_caught_up(member).await;
        }
        assert_eq!(leader(&group.urls).await, 0);
        group.kill(0);
        successors.insert(versions[leader(&group.urls).await]);
        if successors.len() == 2 {
            break;
        }
    }
    assert_eq!(successors, BTreeSet::from([Old, New]));
}
