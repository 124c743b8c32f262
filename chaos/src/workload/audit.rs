//! `workload.audit`: collects the stores' claims to lead, the hashes of their data, and their restarts.

use std::collections::BTreeMap;

use anyhow::Result;
use balsa_checks::Operation;
use balsa_checks::history::etcd::text;
use balsa_checks::record::{Claim, Digest, Restarts};
use balsa_keys::prefix_end;
use balsa_proto::etcd::etcdserverpb::{HashKvRequest, RangeRequest, kv_client::KvClient, maintenance_client::MaintenanceClient};
use futures::future::{join_all, try_join_all};
use tokio::time::{sleep, timeout};

use super::{BACKOFF, CALL_TIMEOUT, Clients, key_prefix, registry_prefix, revision};
use crate::cluster::{Cluster, Role, leading_term};
use crate::fault::Kind;
use crate::nemesis::Injection;

/// Records each term in which one store leads.
pub async fn claims(clients: &Clients<'_>, server: usize) {
    let (name, store) = &clients.stores[server];
    let mut previous = None;
    loop {
        let (term, at) = (leading_term(store).await, clients.clock.now());
        {
            let mut record = clients.record.lock();
            let claims = record.claims.get_or_insert_default();
            // A status does not read its term and its leader atomically, so a claim counts when it is repeated.
            if let Some(term) = term.filter(|_| term == previous)
                && !claims.iter().any(|claim| claim.term == term && claim.store == *name)
            {
                claims.push(Claim { at, store: name.clone(), term });
            }
        }
        previous = term;
        sleep(2 * BACKOFF).await;
    }
}

/// The hashes of the stores that respond, up to a revision that they all have.
pub async fn digests(clients: &Clients<'_>) -> Vec<Digest> {
    let (stores, mut digests) = (clients.stores, Vec::new());
    let revisions = join_all(stores.iter().map(|(_, store)| revision(store))).await;
    let Some(revision) = revisions.into_iter().flatten().min() else { return digests };
    for (name, store) in stores {
        let mut client = MaintenanceClient::new(store.clone());
        if let Ok(Ok(response)) = timeout(CALL_TIMEOUT, client.hash_kv(HashKvRequest { revision })).await {
            let (hash, compacted) = (response.get_ref().hash, response.get_ref().compact_revision);
            digests.push(Digest { at: clients.clock.now(), store: name.clone(), compacted, revision, hash });
        }
    }
    digests
}

/// The revision of each key that a client has written, from the first store that responds.
pub async fn read_back(clients: &Clients<'_>) -> Option<BTreeMap<String, i64>> {
    let prefixes = [key_prefix(clients.namespace), registry_prefix(clients.namespace, "configmaps")];
    for (_, store) in clients.stores {
        let reads = prefixes.iter().map(async |prefix| {
            let request = RangeRequest {
                key: prefix.clone().into(),
                range_end: prefix_end(prefix).into(),
                keys_only: true,
                ..Default::default()
            };
            KvClient::new(store.clone()).range(request).await
        });
        if let Ok(Ok(responses)) = timeout(CALL_TIMEOUT, try_join_all(reads)).await {
            let found = responses.into_iter().flat_map(|response| response.into_inner().kvs);
            return Some(found.map(|kv| (text(&kv.key), kv.mod_revision)).collect());
        }
    }
    None
}

/// How often the engine has restarted each store.
pub async fn restart_counts(cluster: &Cluster) -> Result<Vec<(String, usize)>> {
    let mut counts = Vec::new();
    for store in cluster.with_role(Role::Store) {
        let count = cluster.docker.inspect_container(&store.container, None).await?.restart_count;
        counts.push((store.name.clone(), usize::try_from(count.unwrap_or(0))?));
    }
    Ok(counts)
}

/// The restarts since the counts `before`; `None` after a fault that explains any number of them.
pub async fn restarts(cluster: &Cluster, before: &[(String, usize)], injections: &[Injection]) -> Result<Option<Restarts>> {
    if injections
        .iter()
        .any(|fault| fault.kind.is_file() || matches!(fault.kind, Kind::DiskFull | Kind::IoError | Kind::EngineRestart))
    {
        return Ok(None);
    }
    let counts = restart_counts(cluster).await?.into_iter().zip(before);
    let kills =
        injections.iter().filter(|fault| matches!(fault.kind, Kind::Kill | Kind::KillAll | Kind::HuntLeader | Kind::PowerLoss));
    Ok(Some(Restarts {
        counts: counts.map(|((store, now), (_, before))| (store, now.saturating_sub(*before))).collect(),
        kills: kills.map(|fault| Operation::at(fault.from, "chaos", &fault.label)).collect(),
    }))
}
