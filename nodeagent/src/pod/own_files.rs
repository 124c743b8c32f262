//! The files that the agent gives to every container: `/etc/hosts`, `/etc/hostname`, `/etc/resolv.conf` and the termination message.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use k8s_openapi::api::core::v1::Container;

use super::execute::Executor;
use crate::env::fields::Surroundings;
use crate::env::files;
use crate::runtime::{Mount, MountSource, Security};
use crate::view;

impl Executor {
    /// Written once for each sandbox, as containerd does, so that an init container can change it for the others.
    pub(super) async fn write_resolv_conf(&self) -> Result<(), String> {
        let (text, warnings) = files::resolv_conf(&self.pod, &self.shared.facts().dns);
        warnings.iter().for_each(|warning| self.event(None, true, "DNSConfigForming", warning));
        self.write(&self.shared.layout.etc(view::uid(&self.pod), "resolv.conf"), &text, 0o644).await
    }

    /// Writes the files of one start, and returns their mounts. What the pod mounts there itself wins.
    pub(super) async fn own_files(
        &self,
        container: &Container,
        attempt: u32,
        security: &Security,
        around: &Surroundings,
    ) -> Result<Vec<Mount>, String> {
        let uid = view::uid(&self.pod);
        let layout = &self.shared.layout;
        let is_free = |target: &str| {
            let mut mounts = container.volume_mounts.iter().flatten();
            !target.is_empty() && !mounts.any(|mount| Path::new(&mount.mount_path) == Path::new(target))
        };
        let mut mounts = Vec::new();
        let mut mount = |path, target: &str, read_only| {
            mounts.push(Mount { source: MountSource::Host(path), target: target.to_owned(), read_only });
        };

        // The kubelet writes this one again at every start.
        if is_free("/etc/hosts") {
            let path = layout.etc(uid, "hosts");
            self.write(&path, &self.hosts(around).await, 0o644).await?;
            mount(path, "/etc/hosts", false);
        }
        // Since version 28, Docker leaves this file empty where it does not set up the network.
        if is_free("/etc/hostname") && !view::host_network(&self.pod) {
            let path = layout.etc(uid, "hostname");
            if !self.shared.hollow && !path.exists() {
                self.write(&path, &format!("{}\n", self.hostname().0), 0o644).await?;
            }
            mount(path, "/etc/hostname", security.read_only_root);
        }
        if is_free("/etc/resolv.conf") {
            let path = layout.etc(uid, "resolv.conf");
            // The sandbox may be from a release that wrote the file only when a container started.
            if !self.shared.hollow && !path.exists() {
                self.write_resolv_conf().await?;
            }
            mount(path, "/etc/resolv.conf", security.read_only_root);
        }
        let target = container.termination_message_path.as_deref().unwrap_or("/dev/termination-log");
        if is_free(target) {
            let path = layout.termination_log(uid, &container.name, attempt);
            self.write(&path, "", 0o666).await?;
            mount(path, target, false);
        }
        Ok(mounts)
    }

    fn hostname(&self) -> (String, Option<String>) {
        let facts = self.shared.facts();
        files::hostname(&self.pod, &facts.node.name, &facts.dns.domain)
    }

    async fn hosts(&self, around: &Surroundings) -> String {
        if view::host_network(&self.pod) && !self.shared.hollow {
            let own = tokio::fs::read_to_string("/etc/hosts").await.unwrap_or_default();
            return files::host_network_hosts(&self.pod, &own);
        }
        let (host, domain) = self.hostname();
        files::hosts(&self.pod, &around.pod_ips, &host, domain.as_deref())
    }

    async fn write(&self, path: &Path, text: &str, mode: u32) -> Result<(), String> {
        if self.shared.hollow {
            return Ok(());
        }
        let written = async {
            if let Some(parent) = path.parent() {
                tokio::fs::create_dir_all(parent).await?;
            }
            tokio::fs::write(path, text).await?;
            tokio::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).await
        };
        written.await.map_err(|error| format!("{}: {error}", path.display()))
    }
}
