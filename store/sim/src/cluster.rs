//! The replicas of a simulated cluster: started, crashed and started again.

use std::sync::Arc;
use std::time::Duration;

use balsa_process::task;
use balsa_simulator::{Exit, Machine};
use balsa_store::config::member_id;
use balsa_store::member::{self, Identity};
use balsa_store::raft::handle;
use balsa_store::raft::inspector::Inspector;
use balsa_store::replica::Replica;
use balsa_store::rt::ClockRate;
use balsa_store::simulated::Device;
use balsa_store::{Config, Handle};
use tokio_util::sync::CancellationToken;

use crate::calls::CLIENT_PORT;
use crate::inspector::Recorder;
use crate::world::{self, Place, Running, name};

const PEER_PORT: u16 = 2380;

/// Where a replica's peers reach it.
pub fn url(number: usize) -> String {
    format!("http://{}:{PEER_PORT}", name(number))
}

/// A replica's member id.
pub fn id_of(number: usize) -> u64 {
    world::with(|world| world.places.get(number).map_or(0, |place| place.id))
}

/// The replica with a member id.
pub fn number_of(id: u64) -> Option<usize> {
    world::with(|world| world.places.iter().position(|place| place.id == id))
}

/// Replicas that there were in this world so far.
pub fn size() -> usize {
    world::with(|world| world.places.len())
}

/// Those that are members, or on their way to be.
pub fn present() -> Vec<usize> {
    world::with(|world| (0..world.places.len()).filter(|number| !world.places[*number].gone).collect())
}

/// Whether a replica was removed, or has lost its disk.
pub fn is_gone(number: usize) -> bool {
    world::with(|world| world.places.get(number).is_none_or(|place| place.gone))
}

/// One of those that are present; now and then one that was removed.
pub fn any_replica() -> usize {
    let present = present();
    if present.is_empty() || world::chance(20) {
        return world::below(size() as u64) as usize;
    }
    present[world::below(present.len() as u64) as usize]
}

fn flags(founders: usize, request_timeout: Duration) -> Config {
    let snapshots = 16 + world::below(60);
    world::note(format_args!("{founders} replicas, a snapshot every {snapshots} entries"));
    let mut config = Config::single("/simulated");
    config.listen_client.set_port(CLIENT_PORT);
    config.listen_peer.set_port(PEER_PORT);
    config.initial_cluster = Vec::from_iter((0..founders).map(|number| format!("{}={}", name(number), url(number)))).join(",");
    config.snapshot_count = snapshots;
    config.snapshot_catchup_entries = snapshots / 4;
    config.request_timeout = request_timeout.as_millis() as u64;
    config.watch_progress_notify_interval = Duration::from_secs(2);
    // Some runs note how much is left of a lease as often as can be.
    config.lease_checkpoint_interval = snapshots % 2;
    // In some the log is cut by bytes before it is cut by entries.
    config.max_log_bytes = snapshots.is_multiple_of(3).then_some(snapshots * 16);
    config
}

/// Adds a machine with an empty disk, and returns its number.
fn add_place(id: u64, config: Config, has_steady_clock: bool) -> usize {
    let number = size();
    let disk = Device::new(|_| ());
    let mut devices = http::Extensions::new();
    devices.insert(disk.clone());
    devices.insert::<Arc<dyn Inspector>>(Arc::new(Recorder { number }));
    if !has_steady_clock {
        let micros_per_second = balsa_chance::random_range(950_000..=1_050_000);
        devices.insert(ClockRate { since: tokio::time::Instant::now(), micros_per_second });
    }
    let machine = Machine::new(&name(number), devices);
    let config = Config { name: name(number), ..config };
    let place = Place { id, config, machine, disk, running: None, channel: None, leaving: false, gone: false };
    world::with(|world| world.places.push(place));
    world::set_slow_disk(number, 0);
    number
}

fn first_config() -> Config {
    world::with(|world| world.places[0].config.clone())
}

pub fn machine(number: usize) -> Arc<Machine> {
    world::with(|world| world.places[number].machine.clone())
}

/// Starts a new cluster.
pub async fn found(founders: usize, request_timeout: Duration) {
    let config = flags(founders, request_timeout);
    let has_steady_clocks = world::chance(300);
    for number in 0..founders {
        add_place(member_id(&name(number)), config.clone(), has_steady_clocks);
    }
    // Each waits for the others.
    futures::future::join_all((0..founders).map(start)).await;
}

/// Starts a member that was added. It is given its identity, or it would wait for its peers through most faults.
pub async fn join(identity: Identity) -> usize {
    let number = add_place(identity.id, first_config(), false);
    let installer = machine(number).start();
    installer.enter(|| member::write(&first_config().data_dir, &identity)).unwrap();
    installer.end(Exit::Killed);
    start(number).await;
    number
}

/// Takes a number for a member that never starts.
pub fn leave_vacant() -> usize {
    let number = add_place(0, first_config(), true);
    retire(number);
    number
}

/// Starts a replica on what its disk holds, unless it is up.
pub async fn start(number: usize) {
    if machine(number).process().is_some() {
        return;
    }
    let process = machine(number).start();
    let config = world::with(|world| world.places[number].config.clone());
    let own = process.clone();
    let started = process.run(async move {
        match balsa_store::start(config, CancellationToken::new()).await {
            Ok(handle) => {
                world::note(format_args!("{} starts", name(number)));
                world::with(|world| {
                    world.places[number].running = Some(Running { process: own, replica: handle.replica.clone() })
                });
                task::spawn(follow_leaders(number, handle.replica.clone()));
                task::spawn(follow_stop(number, handle));
            }
            Err(error) => fail(number, &format!("does not start: {error:#}")),
        }
    });
    tokio::spawn(async move {
        if let Err(exit @ (Exit::Panicked | Exit::BusyLoop)) = process.run(std::future::pending::<()>()).await {
            fail(number, &format!("ends: {exit:?}"));
        }
    });
    // A fault may end it while it starts.
    started.await.ok();
}

fn fail(number: usize, cause: &str) {
    world::halt(format!("{} {cause}", name(number)));
    kill(number);
}

/// Only a replica that was removed may stop by itself.
async fn follow_stop(number: usize, handle: Handle) {
    let replica = handle.replica.clone();
    replica.stop().run_until_cancelled(handle.finished()).await;
    if replica.is_removed() && world::with(|world| world.places[number].leaving) {
        world::note(format_args!("{} stops, because it was removed", name(number)));
        retire(number);
    } else {
        let cause = handle::look(replica.raft(), |seen| seen.fatal());
        fail(number, &format!("stops by itself: {}", cause.as_deref().unwrap_or("consensus has no error")));
    }
}

/// All replicas must name the same leader for a term.
async fn follow_leaders(number: usize, replica: Arc<Replica>) {
    let mut leadership = replica.leadership();
    loop {
        let now = *leadership.borrow_and_update();
        if let Some(leader) = now.leader {
            let known = world::with(|world| *world.truth.leaders.entry(now.term).or_insert(leader));
            if known != leader {
                let text = format!("store{} follows {leader:x} in term {}, others {known:x}", number + 1, now.term);
                world::violation(text);
            }
        }
        if leadership.changed().await.is_err() {
            return;
        }
    }
}

fn end(number: usize, exit: Exit, on_disk: fn(&Device), event: &str) {
    if let Some(process) = machine(number).process() {
        process.end(exit);
        world::note(format_args!("{} {event}", name(number)));
    }
    world::with(|world| on_disk(&world.places[number].disk));
    world::with(|world| world.places[number].running.take());
}

/// It loses what was not synced, and its peers notice at once.
pub fn crash(number: usize) {
    end(number, Exit::Killed, Device::lose_power, "crashes");
}

/// It loses what was not synced, and its peers hear nothing.
pub fn lose_power(number: usize) {
    end(number, Exit::PowerLost, Device::lose_power, "loses power");
}

/// Its log keeps what was written, and its peers notice at once.
pub fn kill(number: usize) {
    end(number, Exit::Killed, Device::kill, "is killed");
}

/// Ends a replica for good.
pub fn retire(number: usize) {
    world::with(|world| world.places[number].gone = true);
    crash(number);
}

/// The replica that thinks it leads in the highest term.
pub fn leader() -> Option<usize> {
    let leaders = present().into_iter().filter_map(|number| {
        let running = world::running(number)?;
        let leadership = *running.replica.leadership().borrow();
        (leadership.leader == Some(id_of(number))).then_some((leadership.term, number))
    });
    leaders.max().map(|(_, number)| number)
}
