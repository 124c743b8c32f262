//! `drain`: cordons nodes, evicts their pods, and uncordons them at the end.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_chaos::cluster::{Role, TIMEOUT, retry};
use balsa_chaos::nemesis::Injection;
use balsa_chaos::values::MAX_DURATION;
use balsa_checks::counted;
use balsa_rest::Client;
use balsa_rest::drain::{Drain, Remaining};
use tokio::time::{Instant, sleep, sleep_until};

use super::targets::stored;
use crate::cluster::Cluster;
use crate::journal::Journal;

const INTERVAL: Duration = Duration::from_secs(1);

/// The injection's victims are the nodes. It adds their pods.
pub async fn inject(cluster: &Cluster, duration: Duration, injection: &mut Injection) -> Result<String> {
    let api = cluster.api.clone().with_limit(TIMEOUT).repeating_writes();
    let nodes = injection.victims.clone();
    let end = Instant::now() + duration;
    let mut evicted = BTreeSet::new();
    let mut pods = BTreeSet::new();
    let mut last = None;
    let mut is_empty = false;
    while Instant::now() < end && !is_empty {
        if let Ok(remaining) = round(&api, &nodes, &mut evicted).await {
            is_empty = remaining.refused.is_empty() && remaining.terminating.is_empty();
            pods.extend(remaining.terminating.iter().cloned());
            last = Some(remaining);
        }
        sleep_until(end.min(Instant::now() + INTERVAL)).await;
    }
    sleep_until(end).await;
    // Another fault may keep the API away for its whole time.
    retry(MAX_DURATION, async || uncordon(&api, &cluster.journal, &nodes).await).await?;
    injection.victims.extend(pods);
    injection.shortfall = evicted.is_empty().then(|| "it evicted no pod".to_owned());
    let refused = last.context("the API did not answer")?.refused.len();
    Ok(format!("cordoned; {} evicted, {refused} refused", counted(evicted.len(), "pod")))
}

async fn round(api: &Client, nodes: &[String], evicted: &mut BTreeSet<String>) -> Result<Remaining> {
    for node in nodes {
        Drain::Fault.cordon(api, node).await?;
    }
    Ok(Drain::Fault.evict(api, nodes, evicted).await?)
}

async fn uncordon(api: &Client, journal: &Journal, nodes: &[String]) -> Result<()> {
    for name in nodes {
        if let Some(node) = stored(journal, "", name) {
            Drain::Fault.uncordon(api, &node).await?;
        }
    }
    Ok(())
}

/// For the rest of the run. A cordon that timed out may still be applied after its drain has ended.
pub fn undo_late_cordons(cluster: &Cluster) {
    let api = cluster.api.clone();
    let journal = cluster.journal.clone();
    let nodes = Vec::from_iter(cluster.with_role(Role::Node).map(|host| host.name().to_owned()));
    balsa_process::task::spawn::<()>(async move {
        loop {
            uncordon(&api, &journal, &nodes).await.ok();
            sleep(5 * INTERVAL).await;
        }
    });
}
