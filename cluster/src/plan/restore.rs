//! The cluster that a snapshot becomes in place of another, or beside it. Pure.
//!
//! Its shape is the snapshot's. Its name, ports and subnet are those of the cluster that it replaces, or are chosen anew.

use anyhow::{Result, ensure};

use crate::definition::layout::Layout;
use crate::definition::settings::Settings;
use crate::definition::shape::Shape;
use crate::disk::folder::{Content, Saved, Store};
use crate::plan::Facts;

/// The settings of `shape`, with the name and the addresses of `place`.
fn placed(shape: &Settings, place: Settings) -> Settings {
    let saved = Layout::new(shape.clone());
    let present = Layout::new(place.clone());
    let with_ports = |node: String| {
        let own = saved.shape_of(&node);
        let ports = if own.fake { Vec::new() } else { present.shape_of(&node).ports };
        (node, Shape { ports, ..own })
    };
    Settings {
        node_shapes: Some(saved.node_names().into_iter().map(with_ports).collect()),
        api_address: place.api_address,
        api_names: place.api_names,
        cluster: place.cluster,
        state: place.state,
        api_port: place.api_port,
        api_balancer_port: place.api_balancer_port,
        store_port: place.store_port,
        moved_ports: place.moved_ports,
        http_port: place.http_port,
        https_port: place.https_port,
        page_port: place.page_port,
        port: place.port,
        node_cidr: place.node_cidr,
        audit_folder: place.audit_folder,
        stand_in: place.stand_in,
        ..shape.clone()
    }
}

/// Refuses a cluster of several machines.
pub fn check_one_engine(layout: &Layout) -> Result<()> {
    ensure!(
        layout.machine.is_none(),
        "a cluster of several machines has no snapshots, because its volumes are on engines that this command cannot freeze or \
         replace: `{}` saves its objects",
        layout.hint("store backup FILE")
    );
    Ok(())
}

/// What `up` will find after the switch. Planning `up` on this chooses the ports, and refuses before anything is changed.
/// `needs` are flags that the snapshot lacks the values of.
pub fn facts_after(facts: &Facts, snapshot: &Settings, needs: &[String]) -> Result<Facts> {
    facts.check_folder()?;
    check_one_engine(&facts.layout())?;
    let present = facts.saved().map(|saved| saved.settings.clone()).unwrap_or_default();
    let mut settings = placed(snapshot, present.clone());
    if needs.iter().any(|flag| flag == "--cni-conf") {
        settings.cni_conf = present.cni_conf;
    }
    // These ports were the user's choice for the source; a clone would take them from it.
    if snapshot.cluster.as_ref() == Some(&facts.name) && settings.port.is_none() {
        settings.port.clone_from(&snapshot.port);
        settings.node_shapes.clone_from(&snapshot.node_shapes);
        settings.api_names.clone_from(&snapshot.api_names);
        settings.api_address = snapshot.api_address;
    }
    let voters = Layout::new(snapshot.clone()).stores;
    let stores = (1..=voters).map(|number| (number, Store::default())).collect();
    let saved = Saved { settings, has_record: true, needs: needs.to_vec(), stores, voters: Some(voters), ..Saved::default() };
    Ok(Facts { content: Content::Cluster(Box::new(saved)), ..facts.clone() })
}

/// The record of the restored state, given the layout that `up` has `planned`. Other flags are changes that `up` makes afterwards.
pub fn record(snapshot: &Settings, planned: &Layout) -> Layout {
    let layout = Layout::new(placed(snapshot, planned.settings()));
    Layout { in_volume: planned.in_volume, cni_conf: planned.cni_conf.clone(), ..layout }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_replaced_cluster_waits_for_its_ports() {
        let snapshot = Layout::default().settings();
        let clone = facts_after(&Facts { name: "clone".to_owned(), ..Facts::default() }, &snapshot, &[]).unwrap();
        assert!(!clone.has_had_ports());
        let saved = Saved { settings: snapshot.clone(), has_record: true, ..Saved::default() };
        let existing = Facts { name: Layout::default().cluster, content: Content::Cluster(Box::new(saved)), ..Facts::default() };
        assert!(facts_after(&existing, &snapshot, &[]).unwrap().has_had_ports());
    }
}
