//! Endpoints that lead to another cluster, to a restored backup or to a learner.

use std::net::SocketAddr;
use std::time::Duration;

use balsa_proto::etcd::etcdserverpb::cluster_client::ClusterClient;
use balsa_proto::etcd::etcdserverpb::{MemberAddRequest, PutRequest, RangeRequest};
use balsa_store::config::ClusterState;
use balsa_store::tools::{self, Tools};
use clap::Parser as _;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::client::{Request, Verb};
use super::cluster::{ApiServer, Member, PATIENCE, channel, free_address, kv, until};
use crate::storage::etcd::Timeouts;

const TIMEOUTS: Timeouts = Timeouts { attempt: Duration::from_secs(4), call: Duration::from_secs(5) };

/// One endpoint behind which the member can be exchanged.
struct Relay {
    url: String,
    target: watch::Sender<Option<SocketAddr>>,
}

impl Relay {
    async fn to(member: Option<&Member>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let (target, targets) = watch::channel(member.map(|member| member.address));
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let mut targets = targets.clone();
                tokio::spawn(async move {
                    let target = *targets.borrow_and_update();
                    let mut member = TcpStream::connect(target?).await.ok()?;
                    client.set_nodelay(true).ok()?;
                    member.set_nodelay(true).ok()?;
                    tokio::select! {
                        biased;
                        _ = targets.changed() => None,
                        copied = tokio::io::copy_bidirectional(&mut client, &mut member) => copied.ok(),
                    }
                });
            }
        });
        Self { url, target }
    }

    /// Closes its connections, as a member that stops does.
    fn switch(&self, member: Option<&Member>) {
        self.target.send_replace(member.map(|member| member.address));
    }
}

fn create(name: &str) -> Request {
    Request::new(Verb::Create, "default", "configmaps", json!({"metadata": {"name": name}}))
}

fn list() -> Request {
    Request::new(Verb::Get, "default", "configmaps", Value::Null)
}

async fn revision(member: &Member) -> i64 {
    let read = kv(&member.url).range(RangeRequest { key: "k".into(), ..Default::default() }).await.expect("a read");
    read.into_inner().header.expect("a header").revision
}

pub async fn tool(words: &str) {
    tools::run(Tools::parse_from(format!("balsa-store {words}").split_whitespace())).await.expect("the tool succeeds");
}

#[tokio::test]
async fn an_endpoint_of_another_cluster_gets_no_write() {
    let folder = tempfile::tempdir().expect("a folder");
    let (own, foreign) =
        (Member::single(&folder.path().join("a"), "a").await, Member::single(&folder.path().join("b"), "b").await);
    let relays = [Relay::to(Some(&own)).await, Relay::to(None).await];
    let server = ApiServer::start(&[relays[0].url.clone(), relays[1].url.clone()], TIMEOUTS).await;
    let untouched = revision(&foreign).await;
    // First behind the endpoint that was verified before, then behind the other one.
    for (round, targets) in [[Some(&foreign), None], [None, Some(&foreign)]].into_iter().enumerate() {
        relays.iter().zip(targets).for_each(|(relay, target)| relay.switch(target));
        let answer = server.client.rest(&create(&format!("refused-{round}"))).await;
        assert!(answer.code > 500 && revision(&foreign).await == untouched, "the other cluster was written to: {answer:?}");
        server.until_readyz_has("belongs to store cluster").await;
        assert_eq!(server.client.rest_with(&list(), "&resourceVersion=0").await.code, 503);
        relays[0].switch(Some(&own));
        server.until_ready().await;
        server.client.must(&create(&format!("stored-{round}"))).await;
    }
    assert_eq!(revision(&foreign).await, untouched);
}

#[tokio::test]
async fn endpoints_that_disagree_at_the_start_are_not_used() {
    let folder = tempfile::tempdir().expect("a folder");
    let members = [Member::single(&folder.path().join("a"), "a").await, Member::single(&folder.path().join("b"), "b").await];
    let before = [revision(&members[0]).await, revision(&members[1]).await];
    let relay = Relay::to(Some(&members[1])).await;
    let server = ApiServer::spawn(&[members[0].url.clone(), relay.url.clone()], TIMEOUTS);
    server.until_readyz_has("belong to different store clusters").await;
    assert_eq!([revision(&members[0]).await, revision(&members[1]).await], before);
    relay.switch(None);
    server.until_ready().await;
}

/// An API server under which the store was restored from a backup with the ConfigMap `kept`.
struct Restored {
    server: ApiServer,
    relay: Relay,
    /// The newest revision that a client saw before.
    seen: i64,
    _member: Member,
    _folder: tempfile::TempDir,
}

impl Restored {
    /// `flags`: of `restore`. The store takes `later_writes` before the server reconnects. Returns when an open watch has got 410.
    async fn new(flags: &str, later_writes: usize) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let original = Member::single(&folder.path().join("original"), "balsa").await;
        let relay = Relay::to(Some(&original)).await;
        let server = ApiServer::start(std::slice::from_ref(&relay.url), TIMEOUTS).await;
        server.client.must(&create("kept")).await;
        let (backup, data) = (folder.path().join("backup"), folder.path().join("restored"));
        tool(&format!("backup {} --endpoint {}", backup.display(), original.url)).await;
        for number in 0..10 {
            server.client.must(&create(&format!("lost-{number}"))).await;
        }
        let seen = server.client.must(&list()).await.revision().expect("a revision");
        let open_watch = server.client.watch(seen).await;
        tool(&format!("restore {} --data-dir {} {flags}", backup.display(), data.display())).await;
        let member = Member::start(balsa_store::Config::single(data)).await;
        for _ in 0..later_writes {
            kv(&member.url).put(PutRequest { key: "k".into(), ..Default::default() }).await.expect("a write");
        }
        relay.switch(Some(&member));
        assert_eq!(open_watch.await["object"]["code"], 410);
        Self { server, relay, seen, _member: member, _folder: folder }
    }

    async fn assert_backup_is_served(&self) {
        assert_eq!(self.server.client.watch(self.seen).await.await["object"]["code"], 410);
        let listed = self.server.client.rest_with(&list(), "&resourceVersion=0").await.body;
        assert_eq!(listed["items"].as_array().into_iter().flatten().map(crate::value::name).collect::<Vec<_>>(), ["kept"]);
        self.server.client.must(&create("lost-0")).await;
    }
}

#[tokio::test]
async fn a_restored_backup_ends_watches_and_the_server() {
    for (flags, later_writes, cause) in
        [("", 0, "is at revision"), ("", 50, "has another history"), ("--cluster-token new", 0, "belongs to store cluster")]
    {
        let mut restored = Restored::new(flags, later_writes).await;
        let exit = tokio::time::timeout(PATIENCE, &mut restored.server.running).await.expect("the server exits");
        let exit = exit.expect("no panic").expect_err("an error").to_string();
        assert!(exit.contains("restored from a backup") && exit.contains(cause), "{exit}");
        restored.server = ApiServer::start(std::slice::from_ref(&restored.relay.url), TIMEOUTS).await;
        restored.assert_backup_is_served().await;
    }
}

#[tokio::test]
async fn a_backup_restored_with_a_bumped_revision_is_loaded_by_the_running_server() {
    let restored = Restored::new("--bump-revision 1000 --mark-compacted", 0).await;
    restored.assert_backup_is_served().await;
    assert!(!restored.server.running.is_finished());
}

#[tokio::test]
async fn a_watch_from_a_revision_that_the_store_has_not_reached_gets_410() {
    let folder = tempfile::tempdir().expect("a folder");
    let member = Member::single(folder.path(), "a").await;
    let server = ApiServer::start(std::slice::from_ref(&member.url), TIMEOUTS).await;
    assert_eq!(server.client.watch(revision(&member).await + 1000).await.await["object"]["code"], 410);
}

#[tokio::test]
async fn a_learner_and_a_member_that_is_down_are_passed_over() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = |name: &str| balsa_store::Config {
        name: name.to_owned(),
        listen_peer: free_address(),
        ..balsa_store::Config::single(folder.path().join(name))
    };
    let (first, second) = (config("store1"), config("store2"));
    let peers = [format!("store1=http://{}", first.listen_peer), format!("store2=http://{}", second.listen_peer)];
    let voter = Member::start(balsa_store::Config { initial_cluster: peers[0].clone(), ..first }).await;
    let add = MemberAddRequest { peer_ur_ls: vec![format!("http://{}", second.listen_peer)], is_learner: true };
    until("the learner is added", async || ClusterClient::new(channel(&voter.url)).member_add(add.clone()).await.is_ok()).await;
    let joining =
        balsa_store::Config { initial_cluster: peers.join(","), initial_cluster_state: ClusterState::Existing, ..second };
    let learner = Member::start(joining).await;

    let (down, relay) = (Relay::to(None).await, Relay::to(Some(&voter)).await);
    let server = ApiServer::start(&[learner.url.clone(), down.url.clone(), relay.url.clone()], TIMEOUTS).await;
    for round in 0..3 {
        // The reconnect goes through all endpoints again.
        relay.switch(Some(&voter));
        server.client.must(&create(&format!("map-{round}"))).await;
    }
    assert!(!server.running.is_finished());
}
