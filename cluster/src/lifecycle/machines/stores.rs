//! A machine's member of the store, and the check of an etcd that the user runs.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use balsa_process::errors::error_chain;
use balsa_process::tls::{self, TlsFiles};
use balsa_proto::etcd::etcdserverpb::cluster_client::ClusterClient;
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::maintenance_client::MaintenanceClient;
use balsa_proto::etcd::etcdserverpb::{
    Member, MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest, MoveLeaderRequest, RangeRequest,
};
use tonic::transport::Channel;

use crate::connect::access::Access;
use crate::connect::health::{self, Reply};
use crate::definition::layout::Layout;
use crate::definition::machine::peer_url;

/// What a machine's store is to be at least; `Gone` at most.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    Learner,
    Voter,
    /// Its peer URL has the machine's address.
    AtAddress,
    Gone,
}

/// The Raft group, as its leader has it.
pub struct Group {
    leader: Channel,
    /// The leader's number.
    pub leading: u8,
    pub cluster_id: u64,
    pub members: BTreeMap<u8, Member>,
    answering: Vec<u8>,
}

impl Group {
    /// Fails without a quorum.
    pub async fn find(layout: &Layout) -> Result<Self> {
        Self::among(layout, layout.store_numbers()).await
    }

    /// The group that another machine's store leads.
    pub async fn elsewhere(layout: &Layout) -> Result<Self> {
        Self::among(layout, others(layout)?).await
    }

    async fn among(layout: &Layout, numbers: Vec<u8>) -> Result<Self> {
        let access = Access::direct(layout)?;
        let replies = health::stores(layout, &access, numbers.into_iter()).await;
        let leading = health::leader(&replies).map_err(|problem| anyhow!(problem))?;
        let header = replies.iter().filter(|reply| reply.leads()).find_map(|reply| reply.status.as_ref().ok()?.header.as_ref());
        let cluster_id = header.map_or(0, |header| header.cluster_id);
        let leader = health::connect(layout, &access, leading).await?;
        let members = health::members(layout, &leader).await.ok().context("the stores have no quorum")?;
        Ok(Self { leader, leading, cluster_id, members, answering: answering(&replies) })
    }

    /// One attempt. The stores refuse a change that is not safe yet, so callers repeat it.
    pub async fn reach(&self, number: u8, address: Ipv4Addr, goal: Goal) -> Result<()> {
        let mut cluster = ClusterClient::new(self.leader.clone());
        let peer_ur_ls = vec![peer_url(address)];
        let answer = match (goal, self.members.get(&number)) {
            (Goal::Learner, None) => cluster.member_add(MemberAddRequest { peer_ur_ls, is_learner: true }).await.map(drop),
            (Goal::Voter, None) => bail!("store{number} is not a member"),
            (Goal::Voter, Some(member)) if member.is_learner => {
                cluster.member_promote(MemberPromoteRequest { id: member.id }).await.map(drop)
            }
            (Goal::AtAddress, Some(member)) => {
                cluster.member_update(MemberUpdateRequest { id: member.id, peer_ur_ls }).await.map(drop)
            }
            (Goal::Gone, Some(member)) => {
                self.prepare_removal(number).await?;
                cluster.member_remove(MemberRemoveRequest { id: member.id }).await.map(drop)
            }
            _ => Ok(()),
        };
        answer.map_err(|status| anyhow!("{}", status.message()))
    }

    /// Fails until this store does not lead, and the other voters are a quorum without it.
    async fn prepare_removal(&self, number: u8) -> Result<()> {
        let mut voters = Vec::from_iter(self.members.iter().filter(|(other, member)| **other != number && !member.is_learner));
        let remaining = voters.len();
        voters.retain(|(other, _)| self.answering.contains(other));
        // The leader checks this too, but counts a store as reachable for some seconds after it has stopped.
        ensure!(voters.len() > remaining / 2, "only {} of the other {remaining} stores can be reached", voters.len());
        if let Some((_, next)) = voters.first().filter(|_| self.leading == number) {
            MaintenanceClient::new(self.leader.clone()).move_leader(MoveLeaderRequest { target_id: next.id }).await?;
            bail!("store{number} is handing its leadership over");
        }
        Ok(())
    }
}

fn others(layout: &Layout) -> Result<Vec<u8>> {
    let own = layout.joined()?.number();
    Ok(layout.store_numbers().into_iter().filter(|number| Some(*number) != own).collect())
}

fn answering(replies: &[Reply]) -> Vec<u8> {
    replies.iter().filter(|reply| reply.status.is_ok()).map(|reply| reply.number).collect()
}

/// [`Group::reach`] in the group as it is now.
pub async fn reach(layout: &Layout, number: u8, address: Ipv4Addr, goal: Goal) -> Result<()> {
    Group::find(layout).await?.reach(number, address, goal).await
}

/// The numbers of the other machines' stores that answer.
pub async fn running_elsewhere(layout: &Layout) -> Result<Vec<u8>> {
    Ok(answering(&health::stores(layout, &Access::direct(layout)?, others(layout)?.into_iter()).await))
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
