//! `networking`: the API server's address, the ranges, the pod network, the Service proxy and DNS.

use std::net::{IpAddr, Ipv4Addr};

use anyhow::{Result, anyhow, bail};
use balsa_api::cidr::{Cidr, split_cidr};

use super::Translation;
use super::nodes::host_port;
use super::tree::Item;
use crate::definition::components::{NODEAGENT, Setting};
use crate::definition::layout::Layout;
use crate::definition::settings::Settings;

impl Translation {
    pub(super) fn networking(&mut self, mut networking: Item, flags: &Settings) -> Result<()> {
        let family = networking.take("ipFamily");
        self.settings.dual_stack = match family.text()? {
            "" | "ipv4" => Some(false),
            "dual" => Some(true),
            "ipv6" => bail!(family.error("Balsa has no IPv6-only clusters: use dual")),
            _ => bail!(family.invalid("ipv4, ipv6 or dual")),
        };
        self.ranges(&mut networking, flags)?;
        self.api_server(&mut networking, flags)?;
        let disabled = networking.take("disableDefaultCNI");
        self.settings.no_pod_network = Some(disabled.is_true()?);
        if disabled.is_true()? {
            self.note(&disabled, "before you install Cilium or Calico, read the limits in docs/reference/NODE-FILES.md");
        }

        let mode = networking.take("kubeProxyMode");
        match mode.text()? {
            "" | "nftables" => {}
            "none" => self.set(Setting::new(NODEAGENT, "no-service-proxy", "true"), &mode),
            "iptables" => self.note(&mode, "this is kind's default; Balsa routes Services with nftables"),
            "ipvs" => self.warn(&mode, "Balsa routes Services with nftables, not with IPVS"),
            _ => bail!(mode.invalid("iptables, nftables, ipvs or none")),
        }
        let search = networking.take("dnsSearch");
        if search.is_set() {
            let domains = search.texts()?.join(",");
            self.flag(NODEAGENT, "dns-search", if domains.is_empty() { "." } else { &domains }, &search);
        }
        networking.finish()
    }

    fn ranges(&mut self, networking: &mut Item, flags: &Settings) -> Result<()> {
        let usual = Layout { dual_stack: self.settings.dual_stack == Some(true), ..Layout::default() };
        let pods = networking.take("podSubnet");
        let services = networking.take("serviceSubnet");
        self.settings.pod_cidr = Some(self.range(&pods, &usual.pod_ranges())?.unwrap_or_else(|| usual.pod_cidr.clone()));
        self.settings.service_cidr = Some(self.range(&services, &usual.service_ranges())?.unwrap_or(usual.service_cidr));
        for (flag, given, field) in [("--pod-cidr", &flags.pod_cidr, &pods), ("--service-cidr", &flags.service_cidr, &services)] {
            if given.is_none() {
                self.spell(flag, &field.name);
            }
        }
        // With a flag, the cause may not be in the file. `up` checks the result.
        if flags.pod_cidr.is_some() || flags.service_cidr.is_some() {
            return Ok(());
        }
        let layout = Layout::new(self.settings.clone());
        layout.check_ranges().map_err(|error| {
            // A reserved range, which overlaps with none.
            let is_of_pods = Layout { service_cidr: "240.0.0.0/16".to_owned(), ..layout.clone() }.check_ranges().is_err();
            anyhow!("line {}: {error}", if is_of_pods || !services.is_set() { pods.line } else { services.line })
        })
    }

    /// The IPv4 range of a subnet field. `usual` has Balsa's default ranges, of which the IPv6 one is fixed.
    fn range(&mut self, subnet: &Item, usual: &str) -> Result<Option<String>> {
        let mut found = None;
        for text in subnet.text()?.split_terminator(',') {
            let range = split_cidr(text.trim()).and_then(|(address, prefix)| Cidr::new(address, prefix));
            let range = range.ok_or_else(|| subnet.invalid("a range such as 10.244.0.0/16"))?;
            match usual.split_once(',') {
                _ if range.address().is_ipv4() && found.is_none() => found = Some(range.to_string()),
                Some((_, fixed)) if range.address().is_ipv6() => {
                    if found.is_none() || range.to_string() != fixed {
                        self.warn(subnet, format!("in Balsa the IPv6 range is {fixed}, and IPv4 is the primary family"));
                    }
                }
                _ => bail!(subnet.invalid("one IPv4 range, and with `ipFamily: dual` an IPv6 one")),
            }
        }
        Ok(found)
    }

    /// A mapping of the node's port 6443 may have set the port and the address already.
    fn api_server(&mut self, networking: &mut Item, flags: &Settings) -> Result<()> {
        let address: Option<IpAddr> = networking.take("apiServerAddress").parse("an IP address")?;
        let address = address.filter(|address| *address != Ipv4Addr::LOCALHOST).or(self.settings.api_address);
        self.settings.api_address = address.or(Some(IpAddr::V4(Ipv4Addr::LOCALHOST)));
        let field = networking.take("apiServerPort");
        let Some(port) = host_port(&field)?.or(self.settings.api_port) else { return Ok(()) };
        if let Some(mapped) = self.settings.api_port.replace(port).filter(|mapped| *mapped != port) {
            self.warn(&field, format!("an API server has one port, so hostPort {mapped} is not published"));
        }
        let layout = Layout::new(flags.clone().or(self.settings.clone()));
        // As in kind, it is the balancer's port if there is one. A flag for either port overrides the file.
        if layout.needs_balancer() && flags.api_port.is_none() {
            self.settings.api_balancer_port = self.settings.api_port.take();
            return Ok(());
        }
        // Other ports follow from this one by addition. Above a high one there is no room for them.
        if flags.api_port.is_none() && layout.api_ports().contains(&u16::MAX) {
            let lower = Layout { api_port: 10_000 + (port - 100) % 10_000, stores: 1, ..layout };
            self.settings.moved_ports = Some(lower.derived_ports().into_iter().collect());
        }
        Ok(())
    }
}
