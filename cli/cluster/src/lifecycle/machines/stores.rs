//! A machine's member of the store, and the check of an etcd that the user runs.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_process::errors::error_chain;
use balsa_process::tls::{self, TlsFiles};
use balsa_proto::etcd::etcdserverpb::cluster_client::ClusterClient;
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::maintenance_client::MaintenanceClient;
use balsa_proto::etcd::etcdserverpb::{
    MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest, MoveLeaderRequest, RangeRequest,
};

use crate::connect::access::Access;
use crate::connect::health;
use crate::definition::layout::Layout;
use crate::definition::machine::peer_url;

/// What a machine's store is to be at least; `Gone` at most.
#[derive(Clone, Copy)]
pub enum Goal {
    Learner,
    Voter,
    Gone,
}

/// One attempt, through the leader. The stores refuse a change that is not safe yet, so callers repeat it.
pub async fn reach(layout: &Layout, number: u8, address: Ipv4Addr, goal: Goal) -> Result<()> {
    let access = Access::direct(layout)?;
    let replies = health::stores(layout, &access, layout.store_numbers().into_iter()).await;
    let leading = health::leader(&replies).map_err(|problem| anyhow!(problem))?;
    let leader = health::connect(layout, &access, leading).await?;
    let (members, mut cluster) = (health::members(layout, &leader).await?, ClusterClient::new(leader.clone()));
    let answer = match (goal, members.get(&number)) {
        (Goal::Learner, None) => {
            cluster.member_add(MemberAddRequest { peer_ur_ls: vec![peer_url(address)], is_learner: true }).await.map(drop)
        }
        (Goal::Voter, None) => anyhow::bail!("store{number} is not a member"),
        (Goal::Voter, Some(member)) if member.is_learner => {
            cluster.member_promote(MemberPromoteRequest { id: member.id }).await.map(drop)
        }
        (Goal::Gone, Some(_)) if leading == number => {
            let answering = replies.iter().filter(|reply| reply.number != number && reply.status.is_ok());
            let next = answering.filter_map(|reply| members.get(&reply.number)).find(|member| !member.is_learner);
            MaintenanceClient::new(leader)
                .move_leader(MoveLeaderRequest { target_id: next.context("no other store answers")?.id })
                .await?;
            anyhow::bail!("store{number} is handing its leadership over")
        }
        (Goal::Gone, Some(member)) => cluster.member_remove(MemberRemoveRequest { id: member.id }).await.map(drop),
        _ => Ok(()),
    };
    answer.map_err(|status| anyhow!("{}", status.message()))
}

/// Refuses an endpoint that does not answer. A new cluster needs an empty etcd, because it compacts all of its history.
pub async fn check_etcd(endpoints: &[String], files: &TlsFiles, is_new: bool) -> Result<()> {
    let identity = files.load()?;
    for url in endpoints {
        let channel = tls::endpoint("--store-endpoints", url, Some(&identity))?.timeout(Duration::from_secs(10)).connect_lazy();
        let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), count_only: true, ..RangeRequest::default() };
        let answer = KvClient::new(channel).range(all).await.map_err(|status| {
            let cause = std::error::Error::source(&status).map_or_else(|| status.message().to_owned(), error_chain);
            anyhow!("cannot read from {url} ({cause}): check that etcd runs there, and --store-ca, --store-cert and --store-key")
        })?;
        ensure!(!is_new || answer.get_ref().count == 0, "the etcd at {url} is not empty: a new cluster needs an etcd of its own");
    }
    Ok(())
}
