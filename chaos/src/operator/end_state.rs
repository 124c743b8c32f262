//! Reads what the oracle needs of the clone at the end of a run.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use balsa_api::cidr::{Cidr, Family};
use balsa_api::cursor::list;
use balsa_rest::Tolerate as _;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::api::networking::v1::ServiceCIDR;
use serde_json::Value;

use super::record::{Record, Resource};
use crate::cluster::{Cluster, collection};

/// Adds the objects, the nodes and the networks to a record. `earlier` are the resources that other runs have written.
pub async fn read(clone: &Cluster, earlier: &BTreeSet<Resource>, record: &mut Record) -> Result<()> {
    let mut resources = earlier.clone();
    resources.extend(record.all_writes().map(|change| change.object.resource.clone()));
    // One version of each is enough.
    let mut listed = BTreeSet::new();
    for resource in resources.into_iter().filter(|resource| listed.insert(resource.name())) {
        let found = clone.api.read::<Value>(&collection(&resource.api_version, "", &resource.plural)).await;
        // The steps may have deleted its definition.
        let found = found.tolerate(&[404]).with_context(|| format!("cannot list {}", resource.name()))?;
        record.objects.push((resource, list(&found.unwrap_or_default(), "items").to_vec()));
    }
    let mut ranges = Vec::from_iter(clone.list::<ServiceCIDR>("").await?.into_iter().flat_map(|own| own.spec?.cidrs).flatten());
    for Node { metadata, spec, status, .. } in clone.list("").await? {
        record.nodes.extend(metadata.name);
        ranges.extend(spec.and_then(|spec| spec.pod_cidrs).into_iter().flatten());
        let addresses = status.and_then(|status| status.addresses).into_iter().flatten().flat_map(|own| own.address.parse());
        record.networks.extend(addresses.filter_map(|address| Cidr::new(address, Family::of(address).bits())));
    }
    record.networks.extend(ranges.iter().flat_map(|range| range.parse::<Cidr>()));
    Ok(())
}
