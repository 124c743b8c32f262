//! A snapshot's description, and the names of its parts. Pure.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::definition::components::ENCRYPTION;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::settings::Settings;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The format of a snapshot, in the volume and as a file.
pub(crate) const VERSION: u64 = 1;
/// The file with the [`Manifest`].
pub(crate) const MANIFEST: &str = "snapshot.json";
/// The backup of the store. A snapshot of a cluster on etcd has the members' folders in its state instead.
pub(crate) const BACKUP: &str = "store.backup";
/// The folder with the rest of the cluster's state.
pub(crate) const STATE: &str = "state";

/// What `list` shows of a snapshot.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    pub name: String,
    /// The cluster that it was saved from.
    pub cluster: String,
    pub created: Timestamp,
    pub bytes: u64,
    pub files: u64,
    pub frozen_seconds: f64,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Manifest {
    pub version: u64,
    #[serde(flatten)]
    pub summary: Summary,
    /// The text of the cluster's record, which has a version of its own.
    pub record: String,
    /// Flags of `up` that named files on the machine that exported it.
    pub needs: Vec<String>,
    /// The id of the stores' Raft group. The observer keeps its history only for the same id.
    pub store_id: u64,
    /// The id that each image had, by its name.
    pub images: BTreeMap<String, String>,
}

/// Refuses names that a path or a command line could not carry.
pub fn check_name(name: &str) -> Result<()> {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let is_valid = name.len() <= 100 && name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(fits);
    ensure!(
        is_valid,
        "{name:?} cannot name a snapshot: use up to 100 of A-Z, a-z, 0-9, -, _ and ., starting with a letter or digit"
    );
    Ok(())
}

/// `12.3 MB`
pub fn megabytes(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}

impl Manifest {
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let damaged = || format!("{MANIFEST} is damaged: get another copy of the snapshot");
        let fields: Value = serde_json::from_slice(bytes).with_context(damaged)?;
        let version = fields["version"].as_u64().filter(|version| *version > 0).with_context(damaged)?;
        ensure!(
            version == VERSION,
            "the snapshot has format version {version}, and this Balsa reads {VERSION}: use a later Balsa"
        );
        serde_json::from_value(fields).with_context(damaged)
    }

    pub fn settings(&self) -> Result<Settings> {
        let settings = Settings::parse(self.record.as_bytes()).context("the snapshot's record")?;
        Layout::new(settings.clone()).check().context("the snapshot's record")?;
        Ok(settings)
    }

    /// For another machine: without the settings that name files, programs or addresses.
    pub fn portable(mut self) -> Result<Self> {
        let mut all = self.settings()?;
        ensure!(
            all.etcd.is_none(),
            "a snapshot of a cluster on --etcd cannot be a file, because Balsa cannot give etcd's data new keys"
        );
        ensure!(
            all.set.iter().flatten().all(|setting| setting.flag != ENCRYPTION),
            "a snapshot of a cluster with encryption at rest cannot be a file, because a file holds no keys"
        );
        if all.cni_conf.is_some() {
            self.needs = vec!["--cni-conf".to_owned()];
        }
        for (_, node) in all.node_shapes.iter_mut().flatten() {
            node.mounts.clear();
            node.ports.clear();
        }
        // A list of what stays, so that a future setting is not taken from a stranger's file by oversight.
        let shape = Settings {
            cluster: all.cluster,
            nodes: all.nodes,
            stores: all.stores,
            apiservers: all.apiservers,
            schedulers: all.schedulers,
            controllers: all.controllers,
            pod_cidr: all.pod_cidr,
            service_cidr: all.service_cidr,
            node_memory: all.node_memory,
            node_shapes: all.node_shapes,
            private_files: all.private_files,
            no_pod_network: all.no_pod_network,
            no_load_balancer: all.no_load_balancer,
            no_ingress: all.no_ingress,
            dual_stack: all.dual_stack,
            no_observer: all.no_observer,
            no_page: all.no_page,
            keep_secrets: all.keep_secrets,
            ..Settings::default()
        };
        Ok(Self { record: shape.to_yaml()?, ..self })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_version_is_named_whatever_its_other_fields_are() {
        let error = Manifest::parse(br#"{"version": 2, "record": []}"#).unwrap_err().to_string();
        assert!(error.contains("version 2") && error.contains("later Balsa"), "{error}");
    }

    #[test]
    fn a_files_record_names_nothing_of_this_machine() {
        let of = |lines: &str| Manifest { record: format!("version: 1\n{lines}"), ..Manifest::default() }.portable();
        let manifest = of("nodes: 2\nstate: /home\ncni-conf: /etc\notlp-endpoint: http://a:1\nadvertise: 192.0.2.1").unwrap();
        assert_eq!(manifest.settings().unwrap(), Settings { nodes: Some(2), ..Settings::default() });
        assert_eq!(manifest.needs, ["--cni-conf"]);
        let node = "zone: a, mounts: [{host-path: /etc, node-path: /a}], ports: [{host-port: 1, node-port: 1}]";
        let shaped = of(&format!("api-address: 0.0.0.0\nnode-shapes: {{node1: {{{node}}}}}")).unwrap();
        assert_eq!(shaped.settings().unwrap(), Settings::parse(b"version: 1\nnode-shapes: {node1: {zone: a}}").unwrap());
        assert!(of("etcd: /bin/sh").is_err() && of("nodes: 200").is_err());
    }

    #[test]
    fn a_name_is_one_visible_part_of_a_path() {
        assert!(check_name("Before_v1.2-rc").is_ok());
        assert!(["", "..", ".a", "-a", "a/b", "a b", &"a".repeat(101)].iter().all(|name| check_name(name).is_err()));
    }
}
