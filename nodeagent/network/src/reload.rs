//! Which CNI configuration is in force, and what becomes of the pods of an earlier one.
//!
//! A pod that cannot stay is detached before the new plugins give out any address. Its sandbox then reads as not ready,
//! and the pod's worker replaces it.

use balsa_api::cidr::Cidrs;

use super::cni::{Plugins, Request};
use super::cni_config::{self, ConfigList};
use super::records::Record;
use super::{Network, routes};

impl Network {
    /// Reads the configuration directory and switches to what it holds. An unusable configuration changes nothing.
    pub(super) async fn reload(&self) -> Result<(), String> {
        let Ok(pod_cidr) = self.pod_cidr() else { return Ok(()) };
        let plugins = self.configured(pod_cidr)?;
        if self.ready_plugins().is_ok_and(|current| current.list == plugins.list) {
            return Ok(());
        }
        let _no_attachments = self.switching.write().await;
        for record in self.records.all().values() {
            let Some(earlier) = self.attached_with(record) else { continue };
            let (namespace, pod) = (&record.pod.namespace, &record.pod.name);
            if plugins.list.displaces(&earlier) {
                tracing::warn!(namespace, pod, network = plugins.list.name, "the pod is restarted on the new network");
                self.displace(record, &self.plugins(earlier)).await?;
            } else if earlier.name != plugins.list.name {
                tracing::warn!(namespace, pod, network = earlier.name, "the pod stays on its network until it is deleted");
            }
        }
        if plugins.list.built_in {
            // Pods were on a bridge until version 0.1; those that still are get new links by `repair`.
            routes::remove_link(self.former_bridge()).await?;
        }
        tracing::info!(network = plugins.list.name, built_in = plugins.list.built_in, %pod_cidr, "CNI configuration loaded");
        self.state.lock().plugins = Some(plugins);
        Ok(())
    }

    fn configured(&self, pod_cidr: Cidrs) -> Result<Plugins, String> {
        if let Some(dir) = &self.config.cni_conf {
            if let Some(list) = cni_config::first_in(dir)? {
                let plugins = self.plugins(list);
                return plugins.check_installed().map(|()| plugins);
            }
            // Some networks remove their file while they restart; that must not restart every pod.
            if let Some(used) = self.records.all().into_values().filter_map(|record| record.list).find(|list| !list.built_in) {
                return Err(format!(
                    "cni config uninitialized: none in {}, and pods are on the network {:?}",
                    dir.display(),
                    used.name
                ));
            }
        }
        if !self.config.has_built_in {
            return Err("cni config uninitialized: the built-in pod network is off, and no other is installed".to_owned());
        }
        Ok(self.plugins(self.built_in(pod_cidr)))
    }

    fn built_in(&self, pod_cidr: Cidrs) -> ConfigList {
        let mut list = cni_config::built_in(pod_cidr, &self.config.state_dir.join("cni"));
        list.plugins.iter_mut().for_each(|plugin| plugin.extend(self.config.mtu.map(|mtu| ("mtu".to_owned(), mtu.into()))));
        list
    }

    fn plugins(&self, list: ConfigList) -> Plugins {
        let list = super::relocate::with_leases_in(list, &self.config.state_dir.join("cni"));
        Plugins { bin: self.config.cni_bin.clone(), cache: self.config.state_dir.join("cni-cache"), list }
    }

    /// A sandbox's configuration. Where the record has none, the built-in one is known by host-local's file for the address.
    fn attached_with(&self, record: &Record) -> Option<ConfigList> {
        record.list.clone().or_else(|| {
            let list = self.built_in(self.pod_cidr().ok()?);
            let lease = self.config.state_dir.join("cni").join(&list.name).join(record.ips.first()?.to_string());
            std::fs::read_to_string(lease).ok()?.contains(&record.id).then_some(list)
        })
    }

    /// Takes a sandbox off its network while its processes still run.
    async fn displace(&self, record: &Record, earlier: &Plugins) -> Result<(), String> {
        let turn = self.turn(&record.id).await;
        let _turn = turn.lock().await;
        // Without the pod's namespace the plugins free the address and leave the link.
        let links = cni_config::node_interfaces(&earlier.result(&record.id).unwrap_or_default());
        for link in links.iter().filter(|name| name.starts_with("veth")) {
            routes::remove_link(link).await?;
        }
        if let Err(error) = earlier.del(&Request::new(record, None)).await {
            tracing::warn!(sandbox = record.id, error, "the earlier network did not release the address");
        }
        self.records.remove(&record.id)
    }

    /// Runs DEL with the configuration of the sandbox's ADD. If that fails and was replaced, it may be uninstalled for good:
    /// the current one is used then, so that the pod can go.
    pub(super) async fn release(&self, record: &Record, pid: Option<i32>) -> Result<(), String> {
        let (request, current) = (Request::new(record, pid), self.ready_plugins());
        if let Some(own) = self.attached_with(record).map(|list| self.plugins(list)) {
            match own.del(&request).await {
                Err(error) if current.as_ref().is_ok_and(|current| current.list != own.list) => {
                    tracing::warn!(sandbox = record.id, error, "the earlier network did not release the address");
                }
                outcome => return outcome,
            }
        }
        current.map_err(|error| error.to_string())?.del(&request).await
    }
}
