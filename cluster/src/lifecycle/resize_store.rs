//! Carries out the changes of [`store_members::next`] through etcd's API, which both kinds of store have.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context as _, Result, anyhow, bail};
use balsa_proto::etcd::etcdserverpb::cluster_client::ClusterClient;
use balsa_proto::etcd::etcdserverpb::maintenance_client::MaintenanceClient;
use balsa_proto::etcd::etcdserverpb::{MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest, MoveLeaderRequest};
use tonic::transport::Channel;

use crate::connect::health;
use crate::containers::{self, present};
use crate::definition::layout::number_of;
use crate::disk::stores::peer_url;
use crate::lifecycle::context::Run;
use crate::plan::Stores;
use crate::plan::store_members::{self, Change, Member, Observed};
use crate::state::Request;

/// The Raft group, as its leader has it.
struct Group {
    leader: Channel,
    ids: BTreeMap<u8, u64>,
    seen: Observed,
}

/// The outer error ends `up`; the inner one is a reason to wait.
fn observe(run: &Run<'_>) -> Result<Result<Group>> {
    let access = run.access()?;
    let processes = present::processes(run.engine, run.layout)?;
    let with_container: BTreeSet<u8> = processes.iter().filter_map(|container| number_of(container.service(), "store")).collect();
    let replies = run.runtime.block_on(health::stores(run.layout, access, with_container.iter().copied()));
    if let Some(message) = health::split(run.layout, &replies) {
        bail!("{message}");
    }
    let mut group = run.runtime.block_on(async {
        let number = health::leader(&replies).map_err(|problem| anyhow!(problem))?;
        let leader = health::connect(run.layout, access, number).await?;
        let listed = health::members(run.layout, &leader).await?;
        let members = listed.iter().map(|(own, member)| Member {
            number: *own,
            is_learner: member.is_learner,
            has_started: !member.name.is_empty(),
            is_leader: *own == number,
        });
        let seen = Observed { members: members.collect(), with_data: BTreeSet::new(), with_container };
        Ok(Group { leader, ids: listed.iter().map(|(number, member)| (*number, member.id)).collect(), seen })
    });
    if let Ok(group) = &mut group {
        // After the members: a learner that started in between would seem to have lost its data.
        group.seen.with_data = run.state.call(Request::StoresWithData(run.layout.settings()))?;
    }
    Ok(group)
}

fn no_quorum(cause: &anyhow::Error) -> String {
    format!("a quorum ({cause:#}; if most stores are lost, see --recover-from)")
}

/// Waits until a new Raft group has a leader, and all its founders have started.
pub fn await_founding(run: &Run<'_>, say: &dyn Fn(&str)) -> Result<String> {
    run.wait(say, || {
        Ok(match observe(run)? {
            Ok(group) => (1..=run.layout.stores)
                .find(|number| !group.seen.with_data.contains(number))
                .map(|number| format!("store{number}")),
            Err(cause) => Some(format!("a quorum ({cause:#})")),
        })
    })?;
    Ok("a new Raft group".to_owned())
}

/// Sets the data of these stopped stores aside, once the others have answered with a quorum. [`change`] then rebuilds them.
pub fn set_damaged_aside(run: &Run<'_>, damaged: &[u8], say: &dyn Fn(&str)) -> Result<String> {
    run.wait(say, || Ok(observe(run)?.err().map(|cause| no_quorum(&cause))))?;
    run.set_aside(damaged.iter().map(|number| format!("store{number}")))
}

/// Changes the membership until it has `wanted` voters. Returns what was done, for the user.
pub fn change(run: &Run<'_>, wanted: u8, say: &dyn Fn(&str)) -> Result<String> {
    let mut notes = Vec::new();
    run.wait(say, || {
        let group = match observe(run)? {
            Ok(group) => group,
            Err(cause) => return Ok(Some(no_quorum(&cause))),
        };
        let Some(change) = store_members::next(wanted, &group.seen) else { return Ok(None) };
        match change {
            Change::Start(number) => {
                let members = Stores::Existing(group.ids.keys().copied().collect());
                run.start_store(number, &members)?;
                notes.push(format!("store{number} joined"));
            }
            Change::Discard(number) => {
                containers::set_service(run.engine, run.layout, None, &format!("store{number}"))?;
                let aside: Option<PathBuf> = run.state.call(Request::SetAside(format!("store{number}")))?;
                notes.extend(aside.map(|path| format!("store{number} left, its data is in {}", path.display())));
            }
            // The stores refuse a change that is not safe yet, such as the promotion of a learner that lags.
            _ => {
                if let Err(cause) = run.runtime.block_on(request(&group, change)) {
                    return Ok(Some(format!("{change} ({cause:#})")));
                }
            }
        }
        Ok(Some(change.to_string()))
    })?;
    Ok(notes.join("; "))
}

async fn request(Group { leader, ids, .. }: &Group, change: Change) -> Result<()> {
    let id = |number| ids.get(&number).copied().context("no such member");
    let mut cluster = ClusterClient::new(leader.clone());
    let answer = match change {
        Change::AddLearner(number) => {
            let peer_ur_ls = vec![peer_url(number)];
            cluster.member_add(MemberAddRequest { peer_ur_ls, is_learner: true }).await.map(drop)
        }
        Change::Promote(number) => cluster.member_promote(MemberPromoteRequest { id: id(number)? }).await.map(drop),
        Change::Remove(number) => cluster.member_remove(MemberRemoveRequest { id: id(number)? }).await.map(drop),
        Change::MoveLeaderTo(number) => {
            MaintenanceClient::new(leader.clone()).move_leader(MoveLeaderRequest { target_id: id(number)? }).await.map(drop)
        }
        Change::Start(_) | Change::Discard(_) => Ok(()),
    };
    answer.map_err(|status| anyhow!("{}", status.message()))
}
