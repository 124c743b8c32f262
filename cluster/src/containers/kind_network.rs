//! The Docker network `kind`, on which kind's users expect the nodes, and to which they connect a registry.
//!
//! It is a second network of the nodes. It cannot be the cluster's own, because all clusters have services with the same names.

use std::collections::HashMap;

use anyhow::Result;
use balsa_engine::Api;
use bollard::errors::Error as EngineError;
use bollard::models::{EndpointSettings, NetworkConnectRequest, NetworkCreateRequest};
use bollard::query_parameters::ListContainersOptionsBuilder;

use crate::definition::layout::Layout;
use crate::definition::owner::STAND_IN;
use crate::definition::stand_in::Connection;
use crate::docker::engine::{Engine, ignore_missing, network_options};

/// Creates the network, if the cluster needs it and neither kind nor the user has.
pub fn make(engine: &Engine, layout: &Layout) -> Result<()> {
    let Some(name) = layout.stand_in.as_ref().map(|own| &own.network) else { return Ok(()) };
    engine.call(&format!("cannot create the network {name}"), async |api| {
        // A name is also taken for the start of an identifier.
        if api.inspect_network(name, None).await.is_ok_and(|found| found.name.as_ref() == Some(name)) {
            return Ok(());
        }
        let request = NetworkCreateRequest {
            name: name.clone(),
            driver: Some("bridge".to_owned()),
            labels: Some([(STAND_IN.to_owned(), String::new())].into()),
            options: Some(network_options(api).await),
            ..NetworkCreateRequest::default()
        };
        api.create_network(request).await.map(drop)
    })
}

/// Connects a container that does not run, unless it is connected.
pub async fn connect(api: &Api, container: &str, Connection { network, alias }: &Connection) -> Result<(), EngineError> {
    let networks = api.inspect_container(container, None).await?.network_settings.and_then(|settings| settings.networks);
    if networks.is_some_and(|networks| networks.contains_key(network)) {
        return Ok(());
    }
    let endpoint = EndpointSettings { aliases: Some(vec![alias.clone()]), ..EndpointSettings::default() };
    api.connect_network(network, NetworkConnectRequest { container: container.to_owned(), endpoint_config: Some(endpoint) }).await
}

/// Removes the network if [`make`] has created it, and no container has it. One that is stopped could not start without it.
pub fn remove_if_unused(engine: &Engine, name: &str) -> Result<()> {
    engine.call(&format!("cannot remove the network {name}"), async |api| {
        let Ok(network) = api.inspect_network(name, None).await else { return Ok(()) };
        if !network.labels.is_some_and(|labels| labels.contains_key(STAND_IN)) {
            return Ok(());
        }
        let users = ListContainersOptionsBuilder::default().all(true).filters(&HashMap::from([("network", vec![name])])).build();
        if !api.list_containers(Some(users)).await?.is_empty() {
            return Ok(());
        }
        match api.remove_network(name).await {
            // A container has been connected since.
            Err(EngineError::DockerResponseServerError { status_code: 403 | 409, .. }) => Ok(()),
            removed => ignore_missing(removed),
        }
    })
}
