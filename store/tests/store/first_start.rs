//! A member without data asks its peers before it takes part in a cluster.

use std::time::Duration;

use balsa_proto::etcd::etcdserverpb::{
    MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest, MoveLeaderRequest,
};
use balsa_proto::raft::Payload;
use balsa_proto::raft::raft_client::RaftClient;
use balsa_store::Config;
use balsa_store::config::ClusterState;
use balsa_store::peers::NO_DATA;
use tokio_util::sync::CancellationToken;

use crate::support::{Client, Cluster, configs, eventually};

/// Three members of which none runs.
fn stopped() -> Cluster {
    let dir = tempfile::tempdir().expect("a folder");
    Cluster { configs: configs(dir.path(), |_| ()), dir, replicas: vec![None, None, None] }
}

/// The `--initial-cluster` of the first `count` members.
fn first(cluster: &Cluster, count: usize) -> String {
    let entries = cluster.configs[..count].iter().map(|config| format!("{}=http://{}", config.name, config.listen_peer));
    entries.collect::<Vec<_>>().join(",")
}

/// Why a member does not start. Its data directory must not have been created.
async fn refusal(config: &Config) -> String {
    // A start that failed in this process releases its port a moment later.
    eventually("its peer port is free", async || std::net::TcpListener::bind(config.listen_peer).ok()).await;
    let Err(error) = balsa_store::start(config.clone(), CancellationToken::new()).await else {
        panic!("{} started without data", config.name)
    };
    assert!(!config.data_dir.exists(), "{} was created", config.data_dir.display());
    format!("{error:#}")
}

async fn put(cluster: &Cluster, number: usize, key: &str) {
    let mut client = Client::new(&cluster.url(number));
    eventually("a write is acknowledged", async || client.put(key, "kept").await.ok()).await;
}

async fn assert_holds(cluster: &Cluster, number: usize, key: &str) {
    let mut client = Client::new(&cluster.url(number));
    assert_eq!(eventually("a read is answered", async || client.get(key).await.ok()).await.as_deref(), Some("kept"));
}

/// Stops a member that the cluster knows as started, and deletes its data.
async fn lose_data(cluster: &mut Cluster, number: usize) {
    let mut client = Client::new(&cluster.url((number + 1) % 3));
    eventually("all members have published their URLs", async || {
        let members = client.cluster.member_list(MemberListRequest { linearizable: true }).await.ok()?.into_inner().members;
        members.iter().all(|member| !member.client_ur_ls.is_empty()).then_some(())
    })
    .await;
    cluster.halt(number).await;
    eventually("the data is deleted", async || std::fs::remove_dir_all(&cluster.configs[number].data_dir).ok()).await;
}

/// Adds a member as a learner through the first one, starts it and promotes it.
async fn join(cluster: &mut Cluster, number: usize) {
    let mut client = Client::new(&cluster.url(0));
    let add = MemberAddRequest { peer_ur_ls: vec![format!("http://{}", cluster.configs[number].listen_peer)], is_learner: true };
    let id = eventually("it is added", async || client.cluster.member_add(add.clone()).await.ok()?.into_inner().member).await.id;
    cluster.configs[number].initial_cluster_state = ClusterState::Existing;
    cluster.run(number).await;
    assert_eq!(cluster.replica(number).id(), id);
    eventually("it is promoted", async || client.cluster.member_promote(MemberPromoteRequest { id }).await.ok()).await;
}

async fn make_first_lead(cluster: &Cluster) {
    let request = MoveLeaderRequest { target_id: cluster.replica(0).id() };
    eventually("the first member leads", async || {
        Client::new(&cluster.url(cluster.leader().await)).maintenance.move_leader(request).await.ok()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_members_form_no_second_cluster_beside_a_peer_that_starts_late() {
    let mut cluster = stopped();
    cluster.configs[0].initial_cluster = first(&cluster, 1);
    cluster.run(0).await;
    put(&cluster, 0, "precious").await;
    cluster.halt(0).await;
    cluster.configs[0].initial_cluster = first(&cluster, 3);
    let (second, third) = (cluster.configs[1].clone(), cluster.configs[2].clone());
    let late = async {
        tokio::time::sleep(Duration::from_secs(2)).await;
        cluster.run(0).await;
    };
    let (second, third, ()) = tokio::join!(refusal(&second), refusal(&third), late);
    for refused in [second, third] {
        assert!(refused.contains("cluster ID mismatch") && refused.contains("member add"), "{refused}");
    }
    assert_eq!(cluster.replica(0).membership().peers.len(), 1, "a member with data ignores --initial-cluster");
    assert_holds(&cluster, 0, "precious").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lost_its_data_is_refused_until_it_is_removed_and_added_again() {
    let mut cluster = Cluster::start(|_| ()).await;
    put(&cluster, 0, "precious").await;
    // First as a founder, then as a member that was added.
    for _ in 0..2 {
        make_first_lead(&cluster).await;
        let id = cluster.replica(2).id();
        lose_data(&mut cluster, 2).await;
        for state in [ClusterState::New, ClusterState::Existing] {
            let refused = refusal(&Config { initial_cluster_state: state, ..cluster.configs[2].clone() }).await;
            assert!(refused.contains("has already been bootstrapped") && refused.contains("member remove"), "{refused}");
        }
        let mut client = Client::new(&cluster.url(0));
        eventually("it is removed", async || client.cluster.member_remove(MemberRemoveRequest { id }).await.ok()).await;
        let refused = refusal(&Config { initial_cluster_state: ClusterState::New, ..cluster.configs[2].clone() }).await;
        assert!(refused.contains("member add"), "{refused}");
        join(&mut cluster, 2).await;
        assert_holds(&cluster, 2, "precious").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_member_grows_to_three_that_are_all_named_from_the_start() {
    let mut cluster = stopped();
    cluster.configs[0].initial_cluster = first(&cluster, 1);
    cluster.run(0).await;
    put(&cluster, 0, "precious").await;
    for number in [1, 2] {
        join(&mut cluster, number).await;
        assert_holds(&cluster, number, "precious").await;
    }
    cluster.halt(0).await;
    put(&cluster, 1, "later").await;
    assert_holds(&cluster, 2, "later").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_of_three_form_the_cluster_and_the_third_joins_late() {
    let mut cluster = stopped();
    cluster.run_together(&[1, 2]).await;
    put(&cluster, 1, "early").await;
    cluster.run(0).await;
    assert_holds(&cluster, 0, "early").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_called_during_a_failed_start_reaches_the_next_one() {
    let mut cluster = stopped();
    let config = cluster.configs[0].clone();
    let url = format!("http://{}", config.listen_peer);
    let taken_port = std::net::TcpListener::bind(config.listen_client).unwrap();
    let start = tokio::spawn(balsa_store::start(config, CancellationToken::new()));
    let mut peer = eventually("its peer port is open", async || RaftClient::connect(url.clone()).await.ok()).await;
    assert_eq!(peer.describe(Payload::default()).await.unwrap_err().code(), NO_DATA);

    cluster.run_together(&[1, 2]).await;
    assert!(start.await.unwrap().is_err(), "it started without its client port");
    drop(taken_port);
    cluster.run(0).await;
    eventually("the new replica answers", async || peer.describe(Payload::default()).await.ok()).await;
}
