//! Clients write the same objects through three API servers, two of them behind faulty links, and the answers are checked.
//!
//! A seed has a namespace of its own, and fixes the requests and the sequence of faults. Their interleaving is the machine's.
//! `BALSA_WRITE_SEEDS` and `BALSA_WRITE_FROM` choose the seeds. `BALSA_WRITE_STORE` names the URLs of an empty store, such as
//! an etcd, to use in place of three members in this process.

use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, stream};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::check::{self, Exchange};
use super::client::{Request, Verb};
use super::cluster::{ApiServer, Member, until};
use super::history::History;
use super::link::{Call, Fault, Faults};
use super::workload::{self, Effect};
use crate::storage::etcd::Timeouts;

const SEEDS: u64 = 16;
const CONCURRENT_SEEDS: u64 = 16;
const CLIENTS: u32 = 4;
const REQUESTS: u32 = 10;
const TIMEOUTS: Timeouts = Timeouts { attempt: Duration::from_millis(500), call: Duration::from_secs(2) };

struct World {
    servers: Vec<ApiServer>,
    faults: Faults,
    history: History,
}

/// Chooses the faults of a seed. What it holds back until the end is delivered when `over` is cancelled.
fn faults(mut random: StdRng, over: CancellationToken) -> impl FnMut(Call) -> Option<Fault> {
    let mut outage = 0;
    move |call| {
        let pause = match random.random_range(0..20) {
            0 => TIMEOUTS.attempt + Duration::from_millis(100),
            _ => Duration::from_millis(random.random_range(0..120)),
        };
        let pause = async move { tokio::time::sleep(pause).await }.boxed();
        if outage > 0 {
            outage -= 1;
            return Some(Fault::LoseAnswer(pause));
        }
        if random.random_bool(if call == Call::Write { 0.6 } else { 0.9 }) {
            return None;
        }
        Some(match random.random_range(0..40) {
            0..4 => Fault::LoseRequest(pause),
            4..14 => Fault::LoseAnswer(pause),
            14..17 => Fault::DelayRequest(pause),
            17..20 => Fault::DelayAnswer(pause),
            20..25 => Fault::FailThenDeliver(pause),
            25..28 => Fault::FailThenDeliver(over.clone().cancelled_owned().boxed()),
            28..33 => Fault::Repeat(pause),
            33..36 => Fault::RepeatLater(pause),
            36..39 => Fault::RepeatLater(over.clone().cancelled_owned().boxed()),
            _ => {
                outage = random.random_range(5..25);
                Fault::LoseAnswer(pause)
            }
        })
    }
}

impl World {
    async fn set_up(&self, namespace: &str) {
        let budgets = Request::new(Verb::Get, namespace, "poddisruptionbudgets.policy", Value::Null);
        let writes = workload::setup(namespace).into_iter().map(|request| (&self.servers[0], request));
        // A list waits until the server's caches, which admission reads, have all earlier writes.
        for (server, request) in writes.chain(self.servers.iter().map(|server| (server, budgets.clone()))) {
            until("the namespace is set up", async || {
                let answer = server.client.rest(&request).await;
                assert!(answer.is_ok() || answer.code > 500, "{request:?}: {answer:?}");
                answer.is_ok()
            })
            .await;
        }
    }

    async fn client(&self, mut random: StdRng, namespace: &str, first_number: u32) -> Vec<Exchange> {
        let mut exchanges = Vec::new();
        for number in first_number..first_number + REQUESTS {
            if random.random_ratio(1, 1000) {
                self.history.compact().await;
            }
            let (request, effect) = workload::draw(&mut random, namespace, number);
            let client = &self.servers[random.random_range(0..self.servers.len())].client;
            let answer = match effect {
                Effect::DeletesCollection => client.rest_with(&request, "&labelSelector=generated").await,
                _ if random.random_bool(0.3) => client.grpc(&request).await,
                _ => client.rest(&request).await,
            };
            exchanges.push(Exchange { request, effect, answer });
        }
        exchanges
    }

    async fn run(&self, seed: u64) -> (Vec<Exchange>, Vec<String>) {
        let (namespace, mut random, over) = (format!("seed-{seed}-ns"), StdRng::seed_from_u64(seed), CancellationToken::new());
        self.history.open(&namespace);
        self.set_up(&namespace).await;
        self.faults.begin(&namespace, faults(StdRng::from_rng(&mut random), over.clone()));
        let clients = (1..=CLIENTS).map(|client| self.client(StdRng::from_rng(&mut random), &namespace, client * REQUESTS));
        let exchanges: Vec<Exchange> = futures::future::join_all(clients).await.into_iter().flatten().collect();
        over.cancel();
        self.faults.end(&namespace).await;
        let findings = check::findings(&exchanges, &self.history.events(&namespace).await);
        self.history.remove(&namespace).await;
        (exchanges, findings.into_iter().map(|finding| format!("seed {seed}: {finding}")).collect())
    }
}

fn number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{variable} is not a number")))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_write_takes_effect_once() {
    let folder = tempfile::tempdir().expect("a folder");
    let given = super::cluster::given_store();
    let members = if given.is_empty() { Member::three(folder.path()).await } else { Vec::new() };
    let urls: Vec<String> = members.iter().map(|member| member.url.clone()).chain(given).collect();
    let (faults, mut servers) = (Faults::default(), vec![ApiServer::start(&urls, Timeouts::default()).await]);
    for _ in 0..2 {
        let links = futures::future::join_all(urls.iter().map(|url| faults.link(url))).await;
        servers.push(ApiServer::start(&links, TIMEOUTS).await);
    }
    let world = World { servers, faults, history: History::follow(&urls[0]).await };

    let (from, count) = (number("BALSA_WRITE_FROM", 1), number("BALSA_WRITE_SEEDS", SEEDS));
    // On a slow machine so many would make every call to the store time out, and its retry too.
    let at_once = CONCURRENT_SEEDS.div_ceil(number("BALSA_TEST_PATIENCE", 1)) as usize;
    let mut runs = stream::iter(from..from + count).map(|seed| world.run(seed)).buffer_unordered(at_once);
    let (mut requests, mut successes, mut unknown, mut failed_seeds) = (0, 0, 0, 0);
    while let Some((exchanges, findings)) = runs.next().await {
        requests += exchanges.len();
        successes += exchanges.iter().filter(|exchange| exchange.answer.is_ok()).count();
        unknown += exchanges.iter().filter(|exchange| exchange.answer.is_unknown()).count();
        failed_seeds += usize::from(!findings.is_empty());
        findings.iter().for_each(|finding| println!("{finding}"));
    }
    println!("{count} seeds from {from}: {requests} writes, {successes} succeeded, {unknown} answered as unknown");
    assert_eq!(failed_seeds, 0, "seeds with findings");
    assert!(successes > unknown, "too few writes succeeded for the check to mean anything");
    assert!(world.servers.iter().all(|server| !server.running.is_finished()), "an API server has exited");
}
