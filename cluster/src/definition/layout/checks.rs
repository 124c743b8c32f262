//! The settings that cannot work, alone or together. Pure.

use anyhow::{Result, anyhow, bail, ensure};
use balsa_api::cidr::Cidr;
use balsa_api::load_balancer::{NodePortMapping, PortMapping};

use super::{Layout, check_name};
use crate::definition::settings::{MAX_APISERVERS, MAX_NODES, MAX_REPLICAS, parse_stores};

fn is_mountable(path: &std::path::Path) -> bool {
    path.to_str().is_some_and(|path| !path.contains(|c: char| c == ':' || c.is_control()))
}

impl Layout {
    /// Refuses values that cannot work.
    pub fn check(&self) -> Result<()> {
        check_name(&self.cluster)?;
        parse_stores(&self.stores.to_string()).map_err(|problem| anyhow!("--stores {}: {problem}", self.stores))?;
        for (flag, count, limit) in [
            ("--nodes", self.nodes, MAX_NODES),
            ("--apiservers", self.apiservers, MAX_APISERVERS),
            ("--schedulers", self.schedulers, MAX_REPLICAS),
            ("--controllers", self.controllers, MAX_REPLICAS),
        ] {
            ensure!((1..=limit).contains(&count), "{flag} {count}: must be 1 to {limit}");
        }
        ensure!(
            !self.chaos_disks || (self.etcd.is_none() && self.machine.is_none()),
            "--chaos-disks is for Balsa's own stores on one engine: it cannot be used with --etcd or --advertise"
        );
        if let Some(folder) = &self.audit_folder {
            ensure!(is_mountable(folder), "audit-folder {folder:?}: use a path without `:` and control characters");
        }
        ensure!(
            is_mountable(&self.state),
            "Docker cannot mount {:?}: choose a folder without `:` and control characters with --state",
            self.state
        );
        for word in &self.node_memory {
            let (node, amount) = word.split_once('=').map_or((None, word.as_str()), |(node, amount)| (Some(node), amount));
            if let Some(node) = node.filter(|node| !self.node_names().iter().any(|name| name == node)) {
                bail!("--node-memory {word:?}: there is no {node}");
            }
            let digits = amount.trim_end_matches(|c: char| c.is_ascii_alphabetic());
            let suffix = &amount[digits.len()..];
            if digits.parse::<u64>().is_err() || !["", "k", "M", "G", "T", "Ki", "Mi", "Gi", "Ti"].contains(&suffix) {
                bail!("--node-memory {word:?}: {amount:?} is not a memory quantity such as 1Gi");
            }
        }
        if let Some(url) = &self.otlp_endpoint {
            ensure!(url.chars().all(|c| c.is_ascii_graphic()), "--otlp-endpoint {url:?} is not a URL such as http://HOST:4317");
            ensure!(!self.no_observer, "--otlp-endpoint needs the observer: add --no-observer=false, or --otlp-endpoint=");
        }
        for word in &self.port {
            if let (Err(first), Err(second)) = (word.parse::<PortMapping>(), word.parse::<NodePortMapping>()) {
                bail!("--port {word:?}: {first}. {second}; `node-shapes` in a --config file publishes a node's other ports");
            }
        }
        self.check_shapes()?;
        self.check_node_names()?;
        let spelled = |(flag, port)| (self.kind_file.spelling(flag), port);
        let ports = Vec::from_iter(self.flagged_ports().into_iter().map(spelled));
        for (index, (flag, port)) in ports.iter().enumerate() {
            ensure!(*port > 0, "{flag} cannot be 0: leave it out to get a free port");
            ensure!(*port < u16::MAX, "{flag} is too high: a port would exceed 65534");
            if let Some((other, _)) = ports[..index].iter().find(|(_, earlier)| earlier == port) {
                bail!("{other} and {flag} both lead to port {port}: change one");
            }
        }
        self.check_ranges()
    }

    pub(crate) fn check_ranges(&self) -> Result<()> {
        // Each node needs a /24 of the pods' range.
        let longest_for_pods = 24 - u32::from(self.nodes).next_power_of_two().ilog2() as u8;
        let all = [
            ("--pod-cidr", Some(&self.pod_cidr), 8..=longest_for_pods.min(22)),
            ("--service-cidr", Some(&self.service_cidr), 12..=24),
            ("--node-cidr", self.node_cidr.as_ref(), 8..=24),
        ];
        let mut earlier: Vec<(&str, Cidr)> = Vec::new();
        for (flag, text, prefixes) in all.into_iter().filter_map(|(flag, text, prefixes)| Some((flag, text?, prefixes))) {
            let flag = self.kind_file.spelling(flag);
            let range: Cidr = text.parse().map_err(|problem| anyhow!("{flag}: {problem}"))?;
            ensure!(range.to_string() == *text, "{flag} {text}: name the range by its first address, {range}");
            let fits = range.address().is_ipv4() && prefixes.contains(&range.prefix());
            ensure!(fits, "{flag} {text}: use an IPv4 range of /{} to /{}", prefixes.start(), prefixes.end());
            if let Some((other, overlapping)) = earlier.iter().find(|(_, other)| other.overlaps(range)) {
                bail!("{other} {overlapping} and {flag} {range} overlap: change one");
            }
            earlier.push((flag, range));
        }
        Ok(())
    }
}
