//! The ports that `up` chooses for a cluster. Pure.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};

use super::Facts;
use crate::definition::layout::{HTTP_PORT, HTTPS_PORT, Layout, PAGE_PORT};
use crate::definition::settings::{MAX_APISERVERS, MAX_REPLICAS, MAX_STORES, Settings};

/// Gives a cluster the first ports, in steps of 100, that are free and leave it room to grow. A port that leads to a node
/// displaces one of these, also a recorded one, unless that is `wanted` by the same command.
pub(super) fn choose(
    facts: &Facts,
    wanted: &Settings,
    settings: &Settings,
    layout: &mut Layout,
    is_free: &dyn Fn(u16) -> bool,
) -> Result<()> {
    let mut of_nodes = layout.loopback_ports_of_nodes();
    of_nodes.extend(layout.node_port_mappings().iter().map(|mapping| mapping.host));
    let is_displaced = |given: Option<u16>, ports: &[u16]| given.is_none() && ports.iter().any(|port| of_nodes.contains(port));
    layout.http_port.take_if(|port| is_displaced(wanted.http_port, &[*port]));
    layout.https_port.take_if(|port| is_displaced(wanted.https_port, &[*port]));
    layout.page_port.take_if(|port| is_displaced(wanted.page_port, &[*port]));
    layout.api_balancer_port.take_if(|port| is_displaced(wanted.api_balancer_port, &[*port]));
    let given_balancer = wanted.api_balancer_port.filter(|_| layout.needs_balancer());
    // Earlier versions gave kind's apiServerPort to the first API server. Only that one moves.
    let is_taken_over = wanted.kind_file.is_some() && wanted.api_port.is_none() && given_balancer == Some(layout.api_port);
    if is_taken_over && settings.api_port.is_some() {
        layout.moved_ports.extend(Layout { stores: 1, ..layout.clone() }.derived_ports());
    }
    let own: BTreeSet<u16> = facts.own().flat_map(|container| container.ports.iter().copied()).collect();
    let largest = Layout { stores: MAX_STORES, apiservers: MAX_APISERVERS, schedulers: MAX_REPLICAS, ..Layout::default() };
    let fits = |needed: Vec<u16>, later: Vec<u16>| {
        needed.into_iter().all(|port| own.contains(&port) || is_free(port))
            && later
                .iter()
                .all(|port| !facts.reserved.contains(port) && !of_nodes.contains(port) && given_balancer != Some(*port))
    };
    if settings.api_port.is_none() || is_taken_over || is_displaced(wanted.api_port, &layout.api_ports()) {
        let with = |layout: &Layout, api_port| Layout { api_port, ..layout.clone() }.api_ports();
        let found =
            offsets(layout).map(|offset| largest.api_port + offset).find(|port| fits(with(layout, *port), with(&largest, *port)));
        layout.api_port = found.context("found no free ports for the API servers: choose them with --api-port")?;
    }
    if settings.store_port.is_none() || is_displaced(wanted.store_port, &layout.store_ports()) {
        let with = |layout: &Layout, store_port| Layout { store_port, ..layout.clone() }.store_ports();
        let found = offsets(layout)
            .map(|offset| largest.store_port + offset)
            .find(|port| fits(with(layout, *port), with(&largest, *port)));
        layout.store_port = found.context("found no free ports for the stores: choose them with --store-port")?;
    }
    // A port that another flag now asks for is given up.
    let others = Layout { api_balancer_port: None, ..layout.clone() }.ports();
    layout.api_balancer_port.take_if(|port| wanted.api_balancer_port.is_none() && others.contains(port));
    choose_local_ports(layout, &|port| fits(vec![port], vec![port]))
}

/// kind takes none of the usual ports, so its users' scripts count on them, as with `kubectl port-forward web 8080:80`.
fn offsets(layout: &Layout) -> impl Iterator<Item = u16> + use<> {
    let first = if layout.stand_in.is_some() { 5_111 } else { 0 };
    (0..30).map(move |step| first + step * 100)
}

/// Those of the door, the page and the balancer.
pub(crate) fn choose_local_ports(layout: &mut Layout, is_free: &dyn Fn(u16) -> bool) -> Result<()> {
    let choose = |layout: &Layout, first: u16, flag: &str| {
        let is_unused = |port: &u16| is_free(*port) && !layout.ports().contains(port);
        offsets(layout)
            .filter_map(|offset| first.checked_add(offset))
            .find(is_unused)
            .with_context(|| format!("found no free port: choose one with {flag}"))
    };
    layout.http_port = Some(layout.http_port.map_or_else(|| choose(layout, HTTP_PORT, "--http-port"), Ok)?);
    layout.https_port = Some(layout.https_port.map_or_else(|| choose(layout, HTTPS_PORT, "--https-port"), Ok)?);
    layout.page_port = Some(layout.page_port.map_or_else(|| choose(layout, PAGE_PORT, "--page-port"), Ok)?);
    if layout.needs_balancer() && layout.api_balancer_port.is_none() {
        // Below 1024, an engine may need more rights for it than for the port that the user has chosen.
        let first = layout.api_port.saturating_sub(1).max(1024);
        layout.api_balancer_port = Some(choose(layout, first, "--api-balancer-port")?);
    }
    Ok(())
}
