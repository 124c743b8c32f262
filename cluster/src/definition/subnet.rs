//! The IPv4 subnet of a cluster's Docker network. It is recorded, so that load balancers keep their addresses over `down` and `up`.

use std::net::Ipv4Addr;

use anyhow::{Result, bail};
use balsa_api::cidr::Cidr;
use sha2::{Digest as _, Sha256};

use crate::definition::layout::{DEFAULT_NAME, Layout, NODE_CIDR};

/// The ranges that are in use.
#[derive(Debug, Clone, Default)]
pub struct Subnets {
    /// That of the cluster's network, if it exists.
    pub own: Option<Cidr>,
    /// Whether that network has an IPv6 subnet too.
    pub own_has_ipv6: bool,
    /// Those of the engine's other networks, by name.
    pub networks: Vec<(String, Cidr)>,
    /// Those to stay clear of: this machine's routes, and the subnets of stopped clusters.
    pub avoided: Vec<Cidr>,
}

/// The subnet to record, or why the layout's cannot be had. `None` leaves it to the engine. Pure.
pub fn choose(layout: &Layout, is_given: bool, subnets: &Subnets) -> Result<Option<String>> {
    let wanted: Option<Cidr> = layout.node_cidr.as_ref().and_then(|text| text.parse().ok());
    match (wanted, subnets.own) {
        (_, Some(_)) if layout.dual_stack && !subnets.own_has_ipv6 => bail!(
            "the Docker network {0} has no IPv6, which --dual-stack needs: run `docker network rm {0}`, or use another --cluster",
            layout.network()
        ),
        (Some(wanted), Some(own)) if is_given && wanted != own => {
            bail!("the cluster's network has the subnet {own}: run `{}` before you change --node-cidr", layout.hint("down"))
        }
        // The engine's own choice is larger, and goes to the next network once ours is removed.
        (wanted, Some(own)) => Ok(Some(own).filter(|own| own.prefix() == 24).or(wanted).map(|range| range.to_string())),
        (Some(wanted), None) => match subnets.networks.iter().find(|(_, other)| other.overlaps(wanted)) {
            Some((name, other)) => bail!(
                "the Docker network {name} has {other}, and the cluster needs {wanted}: remove it, or choose another --node-cidr"
            ),
            None => Ok(Some(wanted.to_string())),
        },
        (None, None) => {
            let inside = [&layout.pod_cidr, &layout.service_cidr].into_iter().filter_map(|text| text.parse().ok());
            let taken: Vec<Cidr> =
                subnets.networks.iter().map(|(_, range)| *range).chain(subnets.avoided.iter().copied()).chain(inside).collect();
            let is_free = |candidate: &Cidr| !taken.iter().any(|range| range.overlaps(*candidate));
            Ok(candidates(&layout.cluster).find(is_free).map(|range| range.to_string()))
        }
    }
}

/// Docker's own pools begin at 172.17. The first choice is kept for the default cluster, whose Compose file has it.
fn candidates(name: &str) -> impl Iterator<Item = Cidr> {
    let first = Sha256::digest(name)[0] % 100;
    let within = move |[a, b]: [u8; 2]| {
        (0..100).filter_map(move |step| Cidr::new(Ipv4Addr::new(a, b, 100 + (first + step) % 100, 0).into(), 24))
    };
    NODE_CIDR
        .parse()
        .ok()
        .filter(|_| name == DEFAULT_NAME)
        .into_iter()
        .chain([[172, 16], [10, 213], [192, 168]].into_iter().flat_map(within))
}

#[cfg(test)]
mod tests {
    use balsa_api::route_table::routes;

    use super::*;
    use crate::definition::layout::testing::layout;

    #[test]
    fn a_new_cluster_stays_clear_of_a_vpn_and_a_recorded_subnet_is_kept_or_refused() {
        let table = "Iface Destination Gateway Flags RefCnt Use Metric Mask\neth0 00000000 0100A8C0 3 0 0 0 00000000\ntun0 000010AC 0 1 0 0 0 0000F0FF";
        let chosen = |flags: &[&str], subnets: &Subnets| choose(&layout(flags), true, subnets).map_err(|error| error.to_string());
        assert_eq!(chosen(&[], &Subnets::default()), Ok(Some(NODE_CIDR.into())));
        assert!(chosen(&[], &Subnets { avoided: routes(table), ..Subnets::default() }).unwrap().unwrap().starts_with("10.213."));
        let docker = Subnets { own: "172.18.0.0/16".parse().ok(), ..Subnets::default() };
        assert_eq!(chosen(&[], &docker), Ok(None));
        assert!(chosen(&["--node-cidr=10.9.0.0/24"], &docker).unwrap_err().contains("before you change --node-cidr"));
        let taken = Subnets { networks: vec![("shop".into(), "10.9.0.0/16".parse().unwrap())], ..Subnets::default() };
        assert!(chosen(&["--node-cidr=10.9.0.0/24"], &taken).unwrap_err().contains("the Docker network shop has 10.9.0.0/16"));
    }

    #[test]
    fn dual_stack_needs_ipv6_on_an_existing_network() {
        let chosen = |own: &str, own_has_ipv6| {
            let networks = vec![("shop".into(), "::/64".parse().unwrap())];
            let subnets = Subnets { own: own.parse().ok(), own_has_ipv6, networks, ..Subnets::default() };
            choose(&layout(&["--dual-stack"]), false, &subnets).map_err(|error| error.to_string())
        };
        assert!(chosen(NODE_CIDR, false).unwrap_err().contains("balsa_cluster has no IPv6"));
        assert_eq!(chosen(NODE_CIDR, true), Ok(Some(NODE_CIDR.into())));
        assert_eq!(chosen("", false), Ok(Some(NODE_CIDR.into())));
    }
}
