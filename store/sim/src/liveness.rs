//! Scenarios in which the cluster must make progress while a fault lasts. The random runs ask for progress only after
//! the last fault. Every scenario ends with their checks too.

use std::sync::Arc;
use std::time::Duration;

use balsa_checks::history::{Call, Op, Outcome};
use balsa_process::failpoint::{DISK_FULL, SLOW_DISK};
use balsa_simulator::Exit;
use balsa_store::disk::checkpoint::SnapshotDir;
use balsa_store::replica::Replica;
use futures::future::BoxFuture;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::clients::{Client, Shared};
use crate::links::{self, cut};
use crate::run::{self, number};
use crate::scenario::{begin, settle, watch};
use crate::world::{self, millis};
use crate::{checks, cluster, nemesis};

/// Simulated time that is enough for several elections.
const LIMIT: Duration = Duration::from_secs(30);

/// A cluster that has a leader and no traffic.
struct Quiet {
    leader: usize,
    followers: Vec<usize>,
    notes: Shared,
}

impl Quiet {
    async fn start(members: usize, notes: Shared) -> Option<Self> {
        begin(members, LIMIT).await;
        sleep(millis(5_000, 6_000)).await;
        let leader = cluster::leader()?;
        let followers = (0..members).filter(|member| *member != leader).collect();
        Some(Self { leader, followers, notes })
    }

    /// Whether a write at this member is acknowledged.
    async fn write(&self, client: usize, member: usize) -> bool {
        let put = Op::Put { key: "k0".to_owned(), value: format!("c{client}-{}", world::now()), lease: 0 };
        let outcome = Client::at(client, member, self.notes.clone()).ask(Call::one(put), 0).await;
        matches!(outcome, Some(Outcome::Done { .. }))
    }

    /// Whether another member is elected within `limit`.
    async fn is_replaced_within(&self, limit: Duration) -> bool {
        let elected = async {
            while cluster::leader().is_none_or(|leader| leader == self.leader) {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(limit, elected).await.is_ok()
    }

    /// Ends loss and long delays, and waits until the streams that they broke are open again.
    async fn calm(&self) -> Option<()> {
        links::set_quality(0, 1);
        sleep(millis(3_000, 4_000)).await;
        (cluster::leader() == Some(self.leader)).then_some(())
    }
}

/// Runs a call as a task of a member.
fn call<F>(member: usize, work: impl FnOnce(Arc<Replica>) -> F) -> Option<BoxFuture<'static, Result<F::Output, Exit>>>
where
    F: Future<Output: Send + 'static> + Send + 'static,
{
    world::running(member).map(|running| running.process.run(work(running.replica)))
}

/// Runs a scenario with many seeds. It returns `None` where a seed does not lead to the state that it needs.
fn check(members: usize, scenario: impl AsyncFn(Quiet) -> Option<()> + Sync) {
    check_after(|| (), members, scenario);
}

/// [`check`], with a fault from before the members start.
fn check_after(fault: fn(), members: usize, scenario: impl AsyncFn(Quiet) -> Option<()> + Sync) {
    if let Some(seed) = number(run::SEED) {
        return run::here(seed, async |notes| {
            fault();
            let Some(quiet) = Quiet::start(members, notes.clone()).await else { return false };
            let watchers = watch(&notes);
            let is_reached = scenario(quiet).await.is_some();
            world::with(|world| world.replication_blocked = false);
            nemesis::heal().await;
            settle(&notes, false).await;
            watchers.iter().for_each(JoinHandle::abort);
            checks::all(&notes.lock());
            is_reached
        });
    }
    let from = number("BALSA_SIM_FROM").unwrap_or(1);
    let count = number("BALSA_SIM_SEEDS").unwrap_or(20);
    let mut reached = 0;
    let mut failures = Vec::new();
    for seed in from..from + count {
        // A test's thread has the name of the test.
        let report = run::apart(std::thread::current().name().unwrap(), seed, None);
        reached += u64::from(report.is_reached);
        if report.wrong(None).is_some() {
            failures.push(format!("seed {seed}: {}", report.listed()));
        }
    }
    eprintln!("{count} seeds from {from}: {reached} reached the fault, {} failed", failures.len());
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(reached * 2 > count, "most seeds do not reach the fault");
}

#[test]
fn a_read_is_answered_when_the_next_leader_has_a_shorter_log() {
    check(3, async |quiet| {
        // The leader gets entries that no follower has and is elected again: its read index lies after them.
        world::with(|world| world.replication_blocked = true);
        quiet.followers.iter().copied().for_each(cluster::crash);
        futures::future::join_all((0..6).map(|client| quiet.write(client, quiet.leader))).await;
        cluster::crash(quiet.leader);
        let (reader, spare) = (quiet.followers[0], quiet.followers[1]);
        cluster::start(quiet.leader).await;
        cluster::start(reader).await;
        sleep(millis(5_000, 6_000)).await;
        cluster::leader().filter(|leader| *leader == quiet.leader)?;
        let read = call(reader, async |replica| replica.linearize().await)?;
        sleep(millis(200, 600)).await;
        cluster::crash(quiet.leader);
        world::with(|world| world.replication_blocked = false);
        cluster::start(spare).await;
        if let Err(status) = read.await.ok()? {
            world::halt(format!("the read fails: {}", status.message()));
        }
        Some(())
    });
}

#[test]
fn a_transfer_to_a_member_that_lags_or_is_down_leaves_the_leader_in_place() {
    check(3, async |quiet| {
        links::set_quality(0, 3);
        sleep(millis(1_000, 1_200)).await;
        let target = quiet.followers[0];
        cluster::crash(target);
        if world::chance(500) {
            // It answers heartbeats and gets no entries.
            quiet.write(0, quiet.leader).await.then_some(())?;
            world::with(|world| world.replication_blocked = true);
            sleep(millis(200, 400)).await;
            cluster::start(target).await;
        }
        let leadership = world::running(quiet.leader)?.replica.leadership();
        let (before, id) = (*leadership.borrow(), cluster::id_of(target));
        let moved = call(quiet.leader, async move |replica| replica.move_leader(id).await)?.await.ok()?;
        let after = *leadership.borrow();
        world::with(|world| world.replication_blocked = false);
        if moved.is_ok() || after != before || !quiet.write(1, quiet.leader).await {
            world::halt(format!("the transfer ends with {moved:?}; before it {before:?}, after it {after:?}"));
        }
        Some(())
    });
}

#[test]
fn three_of_five_elect_a_leader_while_the_old_one_still_reaches_one_of_them() {
    check(5, async |quiet| {
        cluster::crash(quiet.followers[3]);
        cut(&[quiet.leader], &quiet.followers[1..]);
        if world::chance(500) {
            // Only the member between the two sides gets this entry, so only that member can be elected.
            quiet.write(0, quiet.leader).await;
        }
        if !quiet.is_replaced_within(LIMIT).await {
            world::halt("a connected majority elects no leader".to_owned());
        }
        Some(())
    });
}

#[test]
fn a_quorum_that_returns_is_used_at_once() {
    check(3, async |quiet| {
        quiet.calm().await?;
        quiet.followers.iter().copied().for_each(cluster::crash);
        // After this write only the leader has the longest log, so no follower could take over.
        futures::join!(quiet.write(0, quiet.leader), sleep(millis(2_000, 9_000)));
        cluster::start(quiet.followers[0]).await;
        let returned = world::now();
        let is_written = quiet.write(1, quiet.leader).await;
        let waited = world::now() - returned;
        if !is_written || waited > 1_000 {
            world::halt(format!("the write takes {waited} ms; acknowledged: {is_written}"));
        }
        Some(())
    });
}

#[test]
fn the_first_leader_is_replaced_although_it_replicated_nothing() {
    let block_replication = || world::with(|world| world.replication_blocked = true);
    check_after(block_replication, 3, async |quiet| {
        cluster::crash(quiet.leader);
        world::with(|world| world.replication_blocked = false);
        if !quiet.is_replaced_within(LIMIT).await {
            world::halt("the members that voted for it elect no other".to_owned());
        }
        Some(())
    });
}

async fn crash_the_leader(quiet: Quiet) -> Option<()> {
    quiet.calm().await?;
    cluster::crash(quiet.leader);
    if !quiet.is_replaced_within(Duration::from_millis(400)).await {
        world::halt("the followers wait for their timers".to_owned());
    }
    Some(())
}

#[test]
fn a_crashed_leader_of_three_is_replaced_before_an_election_timeout() {
    check(3, crash_the_leader);
}

#[test]
fn a_crashed_leader_of_five_is_replaced_before_an_election_timeout() {
    check(5, crash_the_leader);
}

#[test]
fn a_leader_that_is_cut_off_is_replaced_before_its_lease_ends() {
    check(3, async |quiet| {
        quiet.calm().await?;
        cut(&[quiet.leader], &quiet.followers);
        if !quiet.is_replaced_within(Duration::from_millis(1_500)).await {
            world::halt("the followers wait for the lease".to_owned());
        }
        Some(())
    });
}

#[test]
fn one_link_that_refuses_or_is_cut_starts_no_election() {
    check(3, async |quiet| {
        quiet.calm().await?;
        let leadership = world::running(quiet.leader)?.replica.leadership();
        let (before, follower) = (*leadership.borrow(), quiet.followers[0]);
        if world::chance(500) {
            links::refuse(follower, quiet.leader)
        } else {
            cut(&[follower], &[quiet.leader])
        }
        sleep(LIMIT).await;
        if *leadership.borrow() != before {
            world::halt(format!("an election follows {before:?}"));
        }
        Some(())
    });
}

#[test]
fn a_single_member_outlasts_a_slow_and_then_full_disk() {
    check(1, async |quiet| {
        quiet.calm().await?;
        let machine = cluster::machine(0);
        let disk = world::with(|world| world.places[0].disk.clone());
        assert_eq!(disk.leading_term(), Some(disk.terms_led()[0].0));

        machine.add_to_failpoint(&SLOW_DISK, 700);
        let began = world::now();
        assert!(quiet.write(0, 0).await);
        assert!(world::now() >= began + 700);
        machine.add_to_failpoint(&SLOW_DISK, -700);

        let running = world::running(0)?;
        machine.add_to_failpoint(&DISK_FULL, 1);
        assert!(!quiet.write(1, 0).await);
        sleep(Duration::from_secs(1)).await;
        machine.add_to_failpoint(&DISK_FULL, -1);
        let stop = world::with(|world| world.violations.pop()).expect("a full disk stops the replica");
        assert!(stop.text.contains("No space left on device"), "{stop:?}");
        assert_eq!(disk.leading_term(), None);

        // If a dead process's destructor reached the disk, the final checks would miss the first write.
        running.process.enter(|| drop(SnapshotDir::adopt(running.replica.state().root().to_owned())));
        Some(())
    });
}
