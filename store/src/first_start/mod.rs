//! The first start of a member: it asks the peers in `--initial-cluster` until [`plan::decide`] lets it start or refuses.

mod plan;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{bail, ensure};
use balsa_process::tls::TlsIdentity;
use balsa_proto::etcd::etcdserverpb::HashKvResponse;
use balsa_proto::raft::forward_request::Kind;
use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use prost::Message as _;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use self::plan::{Answer, Answers, Decision, Newcomer};
use crate::config::{ClusterState, Config};
use crate::member::{self, Identity};
use crate::peers::NO_DATA;
use crate::raft::Peer;
use crate::raft::network::{self, Network};

/// The pause after an answer or a failure while the peers are expected to start.
const QUICK_RETRY: Duration = Duration::from_millis(50);
/// A peer is asked again after this time, even if an earlier request is pending: a name lookup may hang for seconds.
const RETRY: Duration = Duration::from_millis(500);
const LOG_EVERY: Duration = Duration::from_secs(5);
/// The time for a peer to hash its data.
const HASH_TIMEOUT: Duration = Duration::from_secs(10);

/// The identity of a member without data. Writes nothing.
pub async fn identify(config: &Config, tls: Option<&TlsIdentity>) -> anyhow::Result<Identity> {
    let flags = member::of_flags(config)?;
    let peer_url = config.advertise_peer.clone().or_else(|| Some(flags.members.get(&flags.id)?.peer_url.clone()));
    let (name, state) = (config.name.clone(), config.initial_cluster_state);
    let own = Newcomer { name, peer_url: peer_url.unwrap_or_default(), state, flags };
    ensure!(
        state == ClusterState::New || own.peers().next().is_some(),
        "--initial-cluster-state existing needs the existing members in --initial-cluster"
    );
    let began = Instant::now();
    let (mut answers, mut problems, mut pending) = (Answers::new(), BTreeMap::new(), FuturesUnordered::new());
    let mut due: BTreeMap<(u64, &str), Instant> = own.peers().map(|peer| (peer, began)).collect();
    let mut logged = began;
    loop {
        match plan::decide(&own, &answers, began.elapsed()) {
            Decision::Start(identity) => return Ok(identity),
            Decision::Refuse(why) => bail!(why),
            Decision::Wait => {}
        }
        let now = Instant::now();
        if now >= logged + LOG_EVERY {
            logged = now;
            tracing::info!(answered = answers.len(), ?problems, "this member has no data and waits for its peers");
        }
        for (peer, at) in due.iter_mut().filter(|(_, at)| **at <= now) {
            *at = now + RETRY;
            pending.push(ask(own.flags.id, *peer, tls));
        }
        let next = due.values().min().copied().unwrap_or(now + RETRY);
        let (peer, result) = tokio::select! {
            Some(answered) = pending.next() => answered,
            () = sleep_until(next) => continue,
        };
        if began.elapsed() < plan::GRACE {
            due.insert(peer, Instant::now() + QUICK_RETRY);
        }
        match result {
            Ok(answer) => {
                problems.remove(peer.1);
                answers.insert(peer.1, answer);
            }
            Err(status) => drop(problems.insert(peer.1, status.message().to_owned())),
        }
    }
}

async fn ask<'a>(me: u64, peer: (u64, &'a str), tls: Option<&TlsIdentity>) -> ((u64, &'a str), Result<Answer, Status>) {
    (peer, answer_of(me, peer, tls).await)
}

async fn answer_of(me: u64, (id, url): (u64, &str), tls: Option<&TlsIdentity>) -> Result<Answer, Status> {
    let described = match network::describe(url, tls).await {
        Err(status) if status.code() == NO_DATA => return Ok(Answer::Empty),
        described => described?,
    };
    if described.started.is_some() || !described.members.contains_key(&me) {
        return Ok(Answer::Member(described));
    }
    // An older version. As long as it has no write, this member cannot have lost one.
    let id = described.members.iter().find(|(_, peer)| peer.peer_url == url).map_or(id, |(id, _)| *id);
    let peer = Peer { peer_url: url.to_owned(), ..Peer::default() };
    let network = Network::new(me, described.cluster_id, tls.cloned());
    let hash = network.forward(id, &peer, Kind::HashKv, Bytes::new(), HASH_TIMEOUT).await?;
    let header = HashKvResponse::decode(hash).map_err(|error| Status::internal(error.to_string()))?.header;
    Ok(if header.is_some_and(|header| header.revision <= 1) { Answer::Member(described) } else { Answer::Unclear })
}
