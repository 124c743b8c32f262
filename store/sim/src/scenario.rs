//! The general scenario: clients, an operator and faults, and then time to come to rest.

use std::time::Duration;

use balsa_checks::history::{Call, Op, Outcome};
use tokio::time::{Instant, sleep, timeout};

use crate::clients::{Client, Shared};
use crate::operator::{self, Operator};
use crate::{checks, cluster, links, nemesis, watchers, world};

/// Starts a cluster on a network that the seed chooses.
pub async fn begin(founders: usize, request_timeout: Duration) {
    let loss = [0, 0, 1, 2][world::below(4) as usize];
    let delay = [1, 3, 8, 25][world::below(4) as usize];
    links::set_quality(loss, delay);
    world::note(format_args!("{loss} % of packets are lost, the others take up to {delay} ms"));
    cluster::found(founders, request_timeout).await;
}

pub async fn run(founders: usize, notes: Shared) {
    world::with(|world| world.hanging_syncs = 3);
    begin(founders, Duration::from_secs(3)).await;
    let disturbances = tokio::spawn(links::disturb());
    let watching = watch(&notes);
    let workers = 3 + world::below(3) as usize;
    let mut work = tokio::task::JoinSet::new();
    for number in 0..workers {
        work.spawn(Client::new(number, notes.clone()).work(30));
    }
    for number in workers..workers + 2 {
        work.spawn(Client::new(number, notes.clone()).lease(3));
    }
    let until = Instant::now() + Duration::from_millis(4_000 + world::below(8_000));
    let operator = world::chance(500).then(|| tokio::spawn(Operator::default().work(until)));
    let faults = tokio::spawn(nemesis::run(until, notes.clone()));
    work.join_all().await;
    faults.await.unwrap();
    let mut operator = match operator {
        Some(working) => Some(working.await.unwrap()),
        None => None,
    };
    disturbances.abort();
    nemesis::heal().await;
    if let Some(operator) = &mut operator {
        operator.finish().await;
    }
    settle(&notes, operator.is_some_and(|operator| operator.waits_for_nobody())).await;
    for watching in watching {
        watching.abort();
    }
    // Also when nothing came to rest: what was acknowledged by then is promised.
    checks::all(&notes.lock());
}

pub fn watch(notes: &Shared) -> Vec<tokio::task::JoinHandle<()>> {
    let ranges = [("k", "m", 1), ("k", "l", 0), ("k2", "k2\0", 1), ("l", "m", 0)];
    let watches = ranges.into_iter().enumerate().map(|(number, (from, to, first))| {
        let (from, to) = (from.to_owned(), to.to_owned());
        notes.lock().heard.push(watchers::Heard { from, to, pieces: Vec::new() });
        tokio::spawn(watchers::watch(50 + number, number, notes.clone(), first))
    });
    watches.collect()
}

/// After the last fault everything must come to rest: writes succeed, with as many voters down as may be if
/// `short_handed`; all replicas become equal, leases run out, watchers hear of everything.
pub async fn settle(notes: &Shared, short_handed: bool) {
    let down = if short_handed || world::chance(200) { operator::spare() } else { Vec::new() };
    down.iter().copied().for_each(cluster::crash);
    let mut last = Client::new(99, notes.clone());
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut wrote = false;
    while !wrote && Instant::now() < deadline {
        let put = Op::Put { key: "k0".to_owned(), value: format!("last-{}", world::now()), lease: 0 };
        wrote = matches!(last.ask(Call::one(put), 0).await, Some(Outcome::Done { .. }));
        sleep(Duration::from_millis(100)).await;
    }
    if !wrote {
        return world::halt(format!("a minute after the last fault no write succeeds, with {down:?} down"));
    }
    for number in down {
        cluster::start(number).await;
    }
    let rest = timeout(Duration::from_secs(60), async {
        loop {
            sleep(Duration::from_millis(100)).await;
            if at_rest(notes).is_ok() {
                return;
            }
        }
    });
    if rest.await.is_err() {
        let why = at_rest(notes).err().unwrap_or_default();
        world::halt(format!("a minute after the last fault: {why}"));
    }
    last.ask(Call::one(Op::Range { from: "k".to_owned(), to: "m".to_owned() }), 0).await;
}

fn at_rest(notes: &Shared) -> Result<(), String> {
    operator::at_rest()?;
    checks::at_rest(&notes.lock())
}
