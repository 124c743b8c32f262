//! `workload.absentMember`: adds a store member that never starts, keeps changing its address, and records the member lists.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result};
use balsa_checks::record::Listing;
use balsa_proto::etcd::etcdserverpb::{self as etcd, cluster_client::ClusterClient};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use super::{BACKOFF, CALL_TIMEOUT, Clients};
use crate::cluster::TIMEOUT;

/// A closed port on each store's own loopback.
fn peer_urls(address: u16) -> Vec<String> {
    let [high, low] = address.to_be_bytes();
    vec![format!("https://127.77.{high}.{low}:9")]
}

/// `None` for any other member.
fn address_of(member: &etcd::Member) -> Option<u16> {
    let host: Ipv4Addr = member.peer_ur_ls.first()?.strip_prefix("https://")?.split(':').next()?.parse().ok()?;
    let [.., high, low] = host.octets();
    let address = u16::from_be_bytes([high, low]);
    (member.name.is_empty() && member.peer_ur_ls == peer_urls(address)).then_some(address)
}

/// Its ID and address, if the store lists it.
async fn find(store: &Channel, linearizable: bool) -> Result<Option<(u64, u16)>> {
    let list =
        timeout(TIMEOUT, ClusterClient::new(store.clone()).member_list(etcd::MemberListRequest { linearizable })).await??;
    Ok(list.get_ref().members.iter().find_map(|member| Some((member.id, address_of(member)?))))
}

/// Idempotent.
pub async fn add(store: &Channel) -> Result<()> {
    if find(store, true).await?.is_none() {
        let request = etcd::MemberAddRequest { peer_ur_ls: peer_urls(0), is_learner: false };
        timeout(CALL_TIMEOUT, ClusterClient::new(store.clone()).member_add(request))
            .await?
            .context("cannot add the absent member")?;
    }
    Ok(())
}

/// Idempotent.
pub async fn remove(store: &Channel) -> Result<()> {
    if let Some((id, _)) = find(store, true).await? {
        let request = etcd::MemberRemoveRequest { id };
        timeout(CALL_TIMEOUT, ClusterClient::new(store.clone()).member_remove(request))
            .await?
            .context("cannot remove the absent member")?;
    }
    Ok(())
}

async fn list(clients: &Clients<'_>, (name, store): &(String, Channel), is_linearizable: bool) -> Option<(u64, Listing)> {
    let called = clients.clock.now();
    let (id, address) = find(store, is_linearizable).await.ok()??;
    Some((id, Listing { store: name.clone(), called, returned: clients.clock.now(), is_linearizable, address }))
}

/// Lists and updates in turn, and moves to the next store after a failure.
pub async fn update(clients: &Clients<'_>) {
    clients.record.lock().member.get_or_insert_default().acknowledged.insert(0);
    let mut addresses = 1..=u16::MAX;
    for store in clients.stores.iter().cycle() {
        while let Some((id, listing)) = list(clients, store, true).await {
            clients.record.lock().member.get_or_insert_default().listings.push(listing);
            let Some(address) = addresses.next() else { return };
            let request = etcd::MemberUpdateRequest { id, peer_ur_ls: peer_urls(address) };
            let Ok(Ok(_)) = timeout(CALL_TIMEOUT, ClusterClient::new(store.1.clone()).member_update(request)).await else {
                break;
            };
            clients.record.lock().member.get_or_insert_default().acknowledged.insert(address);
            sleep(BACKOFF).await;
        }
        sleep(BACKOFF).await;
    }
}

/// Records each change of one store's local member list.
pub async fn follow(clients: &Clients<'_>, server: usize) {
    let mut last = None;
    loop {
        if let Some((_, listing)) = list(clients, &clients.stores[server], false).await
            && last.replace(listing.address) != Some(listing.address)
        {
            clients.record.lock().member.get_or_insert_default().listings.push(listing);
        }
        sleep(BACKOFF).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_other_member_is_taken_for_the_absent_one() {
        let address = |name: &str, peer_ur_ls| address_of(&etcd::Member { name: name.into(), peer_ur_ls, ..Default::default() });
        assert_eq!(address("", peer_urls(300)), Some(300));
        assert_eq!(address("store4", peer_urls(300)), None);
        for url in ["https://store4:2380", "https://127.0.0.1:9", "https://127.77.0.1:2380"] {
            assert_eq!(address("", vec![url.into()]), None, "{url}");
        }
    }
}
