//! Our nftables tables: what was written last, and how each is brought up to date.
//!
//! A table is written when its text changes. Checking its existence starts a process, so that is done only periodically,
//! and only after the kernel's rules have changed.

use std::collections::{BTreeMap, BTreeSet};

use balsa_api::cidr::{Cidr, Family};

use super::nft;
use super::service::backends::Target;
use super::service::conntrack;
use super::service::plan::Plan;
use super::service::text::{self, Names};

/// The tables of one node.
#[derive(Debug, Default)]
pub struct Tables {
    /// By family and name.
    written: BTreeMap<(Family, String), String>,
    /// The chains and sets in the Service tables; missing if they must be listed first.
    present: BTreeMap<Family, Names>,
    /// The UDP part of the Services that stale flows were last looked for with.
    flows: BTreeMap<Family, Flows>,
    /// The same for the UDP ports of the node.
    forwards: BTreeMap<Family, BTreeSet<nft::Forward>>,
    /// The generation of the kernel's rules before the last check that all tables exist.
    pub(crate) checked_generation: Option<u32>,
}

type Flows = (BTreeMap<Target, BTreeSet<Target>>, BTreeMap<u16, BTreeSet<Target>>);

impl Tables {
    /// Replaces the table with `text`, or deletes it for `None`. `chain` is one of its chains.
    pub async fn replace(
        &mut self,
        family: Family,
        table: &str,
        chain: &str,
        text: Option<String>,
        look: bool,
    ) -> Result<(), String> {
        let wanted = text.unwrap_or_default();
        let as_written = self.written.get(&(family, table.to_owned())) == Some(&wanted);
        if as_written && (!look || wanted.is_empty() || nft::is_there(family, table, chain).await) {
            return Ok(());
        }
        if wanted.is_empty() {
            nft::delete(family, table).await?;
        } else {
            nft::apply(&wanted).await?;
        }
        self.written.insert((family, table.to_owned()), wanted);
        Ok(())
    }

    /// Applies the Service plan, keeping session affinity for remaining endpoints.
    pub async fn serve(&mut self, table: &str, plan: &Plan, cluster: Cidr, look: bool) -> Result<(), String> {
        let (family, wanted) = (cluster.family(), text::replacement(table, plan, cluster));
        let as_written = self.written.get(&(family, table.to_owned())) == Some(&wanted);
        if !as_written || (look && !nft::is_there(family, table, "postrouting").await) {
            self.write_services(table, plan, cluster, &wanted).await?;
            self.written.insert((family, table.to_owned()), wanted);
        }
        self.forget_flows(plan, family).await;
        Ok(())
    }

    async fn write_services(&mut self, table: &str, plan: &Plan, cluster: Cidr, whole: &str) -> Result<(), String> {
        // The contents are unknown until the write succeeds.
        let present = match self.present.remove(&cluster.family()) {
            Some(present) => Some(present),
            None => nft::list(cluster.family(), table).await.ok().map(|json| Names::from_json(&json)),
        };
        let updated = match present {
            Some(present) => nft::apply(&text::update(table, plan, cluster, &present)).await,
            None => Err("it is not there yet".to_owned()),
        };
        if let Err(error) = updated {
            tracing::debug!(table, error, "cannot update nftables table, replacing it");
            nft::apply(whole).await?;
        }
        self.present.insert(cluster.family(), Names::of(plan));
        Ok(())
    }

    async fn forget_flows(&mut self, plan: &Plan, family: Family) {
        let flows = (plan.udp.clone(), plan.udp_node_ports.clone());
        if self.flows.get(&family) == Some(&flows) {
            return;
        }
        let plan = Plan { udp: flows.0.clone(), udp_node_ports: flows.1.clone(), ..Plan::default() };
        self.flows.insert(family, flows);
        if plan.udp.is_empty() {
            return;
        }
        delete_flows(move || conntrack::forget(&plan, family)).await;
    }

    /// After a change of these rules: a sender that keeps its socket would stay with a removed pod, or with none.
    pub async fn forget_host_port_flows(&mut self, rules: &nft::Rules<'_>) {
        let family = rules.cluster_cidr.family();
        let now = BTreeSet::from_iter(rules.forwards.iter().chain(&rules.dns).filter(|one| one.protocol == "udp").cloned());
        let before = self.forwards.insert(family, now.clone()).unwrap_or_default();
        let ports = BTreeSet::from_iter(now.symmetric_difference(&before).map(|forward| forward.host_port));
        if !ports.is_empty() {
            let local = rules.local.clone();
            delete_flows(move || conntrack::forget_ports(&ports, &local, family)).await;
        }
    }
}

async fn delete_flows(delete: impl FnOnce() -> Result<usize, String> + Send + 'static) {
    match tokio::task::spawn_blocking(delete).await {
        Ok(Ok(0)) => {}
        Ok(Ok(count)) => tracing::info!(count, "deleted stale UDP conntrack entries"),
        Ok(Err(error)) => tracing::warn!(error, "cannot delete stale UDP conntrack entries"),
        Err(error) => tracing::warn!(%error, "conntrack cleanup task failed"),
    }
}
