//! What goes wrong in a run, one fault after the other, as the seed says.

use std::time::Duration;

use balsa_checks::history::{Call, Op, Outcome};
use tokio::time::{Instant, sleep};

use crate::clients::{Client, Shared};
use crate::cluster;
use crate::links::{self, cut, cut_one_way};
use crate::world::{self, millis};

/// The threads of a paused process do not all wake at once.
const WAKING_MILLIS: u64 = 60;

/// The leader, most of the time.
fn victim() -> usize {
    if world::chance(650) { cluster::leader().unwrap_or_else(cluster::any_replica) } else { cluster::any_replica() }
}

/// Starts a replica again, if it is one that counts.
async fn restart(number: usize) {
    if !cluster::is_gone(number) {
        cluster::start(number).await;
    }
}

/// Makes sure that a write is under way, whatever the other clients wait for.
fn start_write(number: usize, notes: &Shared) {
    let mut client = Client::at(80, number, notes.clone());
    let put = Op::Put { key: "k1".to_owned(), value: format!("during-a-fault-{}", world::now()), lease: 0 };
    let write = tokio::spawn(async move { client.ask(Call::one(put), 0).await });
    notes.lock().open_calls.push(write);
}

/// One fault, from its beginning to its end.
async fn fault(notes: &Shared) {
    match world::below(18) {
        0 | 1 => {
            let number = victim();
            match world::below(3) {
                0 => cluster::crash(number),
                1 => cluster::lose_power(number),
                _ => cluster::kill(number),
            }
            sleep(millis(50, 2_500)).await;
            restart(number).await;
        }
        2 => some_crash().await,
        3 => {
            let all = cluster::present();
            if world::chance(600) {
                // With much on its way to the disks.
                all.iter().for_each(|number| world::set_slow_disk(*number, 400));
                sleep(millis(0, 1_000)).await;
                start_write(victim(), notes);
                sleep(millis(100, 500)).await;
            }
            all.iter().copied().for_each(cluster::crash);
            all.iter().for_each(|number| world::set_slow_disk(*number, 0));
            sleep(millis(10, 500)).await;
            for number in all {
                restart(number).await;
            }
        }
        4 | 5 => alone(victim()).await,
        6 => {
            let (one, other): (Vec<usize>, Vec<usize>) = cluster::present().into_iter().partition(|_| world::chance(500));
            world::note(format_args!("two sides: {one:?} and {other:?}"));
            cut(&one, &other);
            sleep(millis(500, 4_000)).await;
            links::mend();
        }
        7 => {
            // Single links, in single directions.
            for _ in 0..=world::below(cluster::present().len() as u64) {
                let (from, to) = (cluster::any_replica(), cluster::any_replica());
                world::note(format_args!("cut {from}->{to}"));
                cut_one_way(from, to);
            }
            sleep(millis(500, 4_000)).await;
            links::mend();
        }
        8 => asleep(notes).await,
        9 => {
            let number = victim();
            let Some(running) = world::running(number) else { return };
            world::note(format_args!("store{} is paused", number + 1));
            running.process.pause();
            sleep(millis(300, 5_000)).await;
            world::note(format_args!("store{} wakes", number + 1));
            running.process.resume_within(WAKING_MILLIS);
        }
        10 => {
            let number = cluster::any_replica();
            world::note(format_args!("store{} has a slow disk", number + 1));
            world::set_slow_disk(number, 20 + world::below(400));
            sleep(millis(500, 3_000)).await;
            if world::chance(300) {
                // In the middle of something, most likely.
                cluster::crash(number);
                sleep(millis(0, 300)).await;
                restart(number).await;
            }
            world::set_slow_disk(number, 0);
        }
        11..14 => between_two().await,
        14 => torn_leader(notes).await,
        15 | 16 => {
            // It runs and serves its clients, but looks dead to most of its peers.
            let number = victim();
            cluster::present().into_iter().filter(|_| world::chance(800)).for_each(|other| links::refuse(other, number));
            sleep(millis(200, 3_000)).await;
            links::mend();
        }
        _ => {
            // Somebody crashes, its peers go on, somebody else crashes before the first has caught up.
            let (first, second) = (victim(), cluster::any_replica());
            cluster::crash(first);
            sleep(millis(500, 3_000)).await;
            restart(first).await;
            sleep(millis(0, 200)).await;
            cluster::crash(second);
            sleep(millis(50, 1_000)).await;
            restart(second).await;
        }
    }
}

/// A leader sleeps in the middle of writes until the others have gone on, and is read from as it wakes, before it hears of
/// them: all that it finds is what its followers answered before.
async fn asleep(notes: &Shared) {
    let Some(number) = cluster::leader() else { return };
    let Some(running) = world::running(number) else { return };
    let others: Vec<usize> = cluster::present().into_iter().filter(|other| *other != number).collect();
    let Some(&other) = others.first() else { return };
    let ask = |client: usize, at: usize, op: Op| {
        let mut client = Client::at(client, at, notes.clone());
        tokio::spawn(async move { client.ask(Call::one(op), 0).await })
    };
    let put = |text: &str| Op::Put { key: "k0".to_owned(), value: format!("{text}-{}", world::now()), lease: 0 };
    let mut asked: Vec<_> = (0..3).map(|turn| ask(70 + turn, number, put(&format!("asleep{turn}")))).collect();
    sleep(millis(1, 40)).await;
    world::note(format_args!("store{} is paused in the middle of writes", number + 1));
    running.process.pause();
    sleep(millis(20, 200)).await;
    cut(&[number], &others);
    for _ in 0..20 {
        if matches!(ask(73, other, put("awake")).await, Ok(Some(Outcome::Done { .. }))) {
            break;
        }
        sleep(millis(50, 200)).await;
    }
    asked.extend((74..80).map(|client| ask(client, number, Op::Range { from: "k0".to_owned(), to: "k1".to_owned() })));
    sleep(millis(0, 50)).await;
    world::note(format_args!("store{} wakes alone", number + 1));
    running.process.resume_within(WAKING_MILLIS);
    sleep(millis(50, 1_000)).await;
    links::mend();
    futures::future::join_all(asked).await;
}

/// Some at the same moment, more than a majority too.
async fn some_crash() {
    let mut some = cluster::present();
    let count = 1 + world::below(some.len() as u64) as usize;
    while some.len() > count {
        some.remove(world::below(some.len() as u64) as usize);
    }
    some.iter().copied().for_each(cluster::crash);
    sleep(millis(50, 1_000)).await;
    for number in some {
        restart(number).await;
        sleep(millis(0, 300)).await;
    }
}

async fn alone(number: usize) {
    world::note(format_args!("store{} is alone", number + 1));
    let (out, back) = match world::below(4) {
        0 => (true, false),
        1 => (false, true),
        _ => (true, true),
    };
    for other in cluster::present().into_iter().filter(|other| *other != number) {
        if out {
            cut_one_way(number, other);
        }
        if back {
            cut_one_way(other, number);
        }
    }
    // Long enough now and then that leases run out meanwhile.
    sleep(if world::chance(200) { millis(4_000, 9_000) } else { millis(500, 4_000) }).await;
    links::mend();
}

/// Two sides that cannot hear each other compete for the voice of one between them, which crashes whenever it gave it.
async fn between_two() {
    let mut others = cluster::present();
    if others.len() < 3 {
        return;
    }
    let middle = others.remove(world::below(others.len() as u64) as usize);
    let (one, other) = others.split_at(others.len() / 2);
    world::note(format_args!("store{} is between {one:?} and {other:?}", middle + 1));
    cut(one, other);
    others.iter().copied().for_each(cluster::crash);
    cluster::crash(middle);
    sleep(millis(10, 200)).await;
    for number in others.iter().copied().chain([middle]) {
        restart(number).await;
    }
    let until = Instant::now() + millis(2_000, 6_000);
    world::take_granted(middle);
    while Instant::now() < until {
        sleep(Duration::from_millis(1)).await;
        if world::take_granted(middle) {
            cluster::crash(middle);
            sleep(millis(0, 40)).await;
            if let Some(winner) = cluster::leader() {
                // A restarted voter may refuse to vote for a whole lease. The winner must not reach it before the other side asks.
                cut(&[middle], &[winner]);
                restart(middle).await;
                sleep(millis(3_000, 5_000)).await;
                break;
            }
            restart(middle).await;
        }
    }
    links::mend();
}

/// A leader that is cut off while its clients still reach it crashes, and is back when the others have another.
async fn torn_leader(notes: &Shared) {
    let Some(number) = cluster::leader() else { return };
    world::note(format_args!("store{} leads alone", number + 1));
    let others: Vec<usize> = cluster::present().into_iter().filter(|other| *other != number).collect();
    cut(&[number], &others);
    start_write(number, notes);
    sleep(millis(20, 400)).await;
    cluster::crash(number);
    sleep(millis(0, 3_000)).await;
    links::mend();
    restart(number).await;
}

/// Faults until then, and none any more.
pub async fn run(until: Instant, notes: Shared) {
    sleep(millis(500, 2_500)).await;
    while Instant::now() < until {
        fault(&notes).await;
        sleep(millis(0, 1_500)).await;
    }
    let open_calls = std::mem::take(&mut notes.lock().open_calls);
    futures::future::join_all(open_calls).await;
}

/// Ends all faults.
pub async fn heal() {
    links::mend();
    links::set_quality(0, 3);
    for number in 0..cluster::size() {
        world::set_slow_disk(number, 0);
        restart(number).await;
    }
    world::note("no more faults");
}
