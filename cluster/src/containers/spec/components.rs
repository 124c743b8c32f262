//! What `--set` changes in a container. Pure.

use std::path::Path;

use super::Container;
use crate::definition::components::{self, AUDIT_LOG, CopiedFile, SWITCHES, Setting};
use crate::definition::layout::{Layout, MOUNT, STATE};

/// Where a container has the copy of a file.
pub fn mounted(file: &CopiedFile) -> String {
    format!("{MOUNT}/pki/{}", file.path())
}

/// The folder of an API server's audit logs in its container.
pub fn audit_folder(layout: &Layout, process: &str) -> String {
    if layout.audit_folder.is_some() { "/audit".to_owned() } else { format!("{MOUNT}/data/{process}") }
}

/// The file name of an API server's audit log, for this value of the flag. Several servers cannot rotate one file, so in the user's
/// folder only the first has the given name.
pub fn audit_file(layout: &Layout, process: &str, path: &str) -> String {
    let name = Path::new(path).file_name().unwrap_or_else(|| "audit.log".as_ref()).display();
    if layout.audit_folder.is_none() || process == layout.own_apiserver() {
        name.to_string()
    } else {
        format!("{process}-{name}")
    }
}

/// Where an API server's container finds an issuer that the user reaches on localhost.
fn issuer_addresses(layout: &Layout, issuer: &str) -> Vec<String> {
    let port = issuer.parse::<http::Uri>().ok().and_then(|url| url.port_u16()).unwrap_or(443);
    for (node, shape) in &layout.node_shapes {
        if let Some(published) = shape.ports.iter().find(|published| published.host_port == port) {
            return vec![format!("{node}:{}", published.node_port)];
        }
    }
    if layout.door_ports().iter().any(|(_, own)| *own == port) {
        return vec![format!("door:{port}")];
    }
    let ingress = layout.https_port.filter(|_| port == 443).map(|own| format!("door:{own}"));
    // On kind, the API server's localhost is the first node.
    ingress.into_iter().chain([format!("node1:{port}"), format!("host.balsa.internal:{port}")]).collect()
}

impl Container {
    fn remove_flag(&mut self, flag: &str) {
        self.command.retain(|word| word.split('=').next().and_then(|name| name.strip_prefix("--")) != Some(flag));
    }

    fn add_setting(&mut self, layout: &Layout, setting: &Setting) {
        let flag = setting.flag.as_str();
        let text = setting.text().unwrap_or_default();
        self.remove_flag(flag);
        if let Some(file) = setting.file() {
            self.command.push(format!("--{flag}={}", mounted(file)));
            let volume = format!("{STATE}/pki/{}:{}:ro", file.path(), mounted(file));
            if !self.volumes.contains(&volume) {
                self.volumes.push(volume);
            }
        } else if flag == AUDIT_LOG && text != "-" {
            let folder = audit_folder(layout, &self.service);
            self.command.push(format!("--{flag}={folder}/{}", audit_file(layout, &self.service, text)));
            self.volumes.push(match &layout.audit_folder {
                Some(own) => format!("{}:{folder}", own.display()),
                None => format!("{STATE}/data/{}:{folder}", self.service),
            });
        } else if !SWITCHES.contains(&flag) {
            self.command.push(format!("--{flag}={text}"));
        } else if text == "true" {
            self.command.push(format!("--{flag}"));
        }
    }

    pub(super) fn with_settings(mut self, layout: &Layout) -> Self {
        let own = components::of_process(&layout.set, &self.service);
        for flag in own.values().filter_map(|setting| setting.file()).flat_map(|file| &file.replaces) {
            self.remove_flag(flag);
        }
        if let Some(issuer) = own.get("oidc-issuer-url").and_then(|setting| setting.text())
            && layout.machine.is_none()
        {
            self.hosts.extend(["host.balsa.internal:host-gateway", "host.docker.internal:host-gateway"]);
            self.command.push(format!("--oidc-fallback-addresses={}", issuer_addresses(layout, issuer).join(",")));
        }
        own.values().for_each(|setting| self.add_setting(layout, setting));
        self
    }
}
