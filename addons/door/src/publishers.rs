//! Keeps a container with published ports for each Service of type LoadBalancer.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_api::load_balancer::PUBLISHER;
use balsa_client::events::{EventRecorder, EventType, object_reference};
use balsa_client::informer::Informer;
use balsa_engine::Api;
use balsa_host::machine::{engine_socket, own_container};
use bollard::errors::Error as EngineError;
use bollard::models::{ContainerCreateBody, HostConfig, PortBinding, RestartPolicy, RestartPolicyNameEnum};
use bollard::query_parameters::{CreateContainerOptionsBuilder, ListContainersOptionsBuilder, RemoveContainerOptionsBuilder};
use k8s_openapi::api::core::v1::Service;

use crate::plan::{self, Relay};

/// How often the containers are looked at again while there should be any.
const RESYNC: Duration = Duration::from_secs(20);
/// The label with the cluster's name, as on pods: `down` removes all that have it.
const CLUSTER: &str = "balsa.cluster";
/// The label with a publisher's image and argument.
const MADE_FROM: &str = "balsa.relay";

/// Services with their ports, by `NAMESPACE/NAME`.
type Wanted = BTreeMap<String, (Arc<Service>, Vec<Relay>)>;

pub struct Publishers {
    pub cluster: String,
    pub services: Informer<Service>,
    pub events: EventRecorder,
}

impl Publishers {
    fn wanted(&self) -> Wanted {
        let named = |service: Arc<Service>| {
            let name = format!("{}/{}", service.metadata.namespace.as_ref()?, service.metadata.name.as_ref()?);
            Some(plan::relays(&service)).filter(|relays| !relays.is_empty()).map(|relays| (name, (service, relays)))
        };
        self.services.cache().list().into_iter().filter_map(named).collect()
    }

    /// Follows the Services for ever.
    pub async fn run(self) {
        let mut changes = self.services.subscribe();
        self.services.synced().await;
        let ports = |wanted: &Wanted| Vec::from_iter(wanted.iter().map(|(name, (_, relays))| (name.clone(), relays.clone())));
        loop {
            let wanted = self.wanted();
            let outcome = self.converge(&wanted).await;
            outcome
                .as_ref()
                .inspect_err(|error| tracing::warn!(error = format!("{error:#}"), "cannot publish load balancers, retrying"))
                .ok();
            let changed = async { while changes.recv().await.is_some() && ports(&self.wanted()) == ports(&wanted) {} };
            tokio::select! {
                () = changed => {}
                () = tokio::time::sleep(RESYNC), if outcome.is_err() || !wanted.is_empty() => {}
            }
        }
    }

    async fn converge(&self, wanted: &Wanted) -> Result<()> {
        let socket = tokio::task::spawn_blocking(|| engine_socket(true, RESYNC)).await?.map_err(anyhow::Error::msg)?;
        let engine = Api::at(&socket, Duration::from_secs(60)).await?;
        let own = engine.inspect_container(&own_container().context("the door is not in a container")?, None).await?;
        let image = own.image.unwrap_or_default();
        let mut host = own.host_config.unwrap_or_default();
        // Podman gives only the kind of network as the mode.
        if host.network_mode.as_deref() == Some("bridge") {
            host.network_mode = own.network_settings.and_then(|settings| settings.networks?.into_keys().min());
        }
        let argument = |relays: &[Relay]| format!("--relay={}", Vec::from_iter(relays.iter().map(Relay::to_string)).join(","));
        let made_from = |relays: &[Relay]| format!("{image} {}", argument(relays));
        let filters = HashMap::from([("label", vec![PUBLISHER.to_owned(), format!("{CLUSTER}={}", self.cluster)])]);
        let mut kept = HashMap::new();
        for found in
            engine.list_containers(Some(ListContainersOptionsBuilder::default().all(true).filters(&filters).build())).await?
        {
            let (id, labels) = (found.id.unwrap_or_default(), found.labels.unwrap_or_default());
            if wanted.get(&labels[PUBLISHER]).is_some_and(|(_, relays)| labels.get(MADE_FROM) == Some(&made_from(relays))) {
                kept.insert(labels[PUBLISHER].clone(), id);
            } else {
                engine.remove_container(&id, Some(RemoveContainerOptionsBuilder::default().force(true).build())).await?;
            }
        }
        for (name, (service, relays)) in wanted {
            let start = async {
                if let Some(id) = kept.get(name) {
                    return engine.start_container(id, None).await.map(|_| false);
                }
                let labels = [(CLUSTER, self.cluster.clone()), (PUBLISHER, name.clone()), (MADE_FROM, made_from(relays))];
                let body = ContainerCreateBody {
                    image: Some(image.clone()),
                    cmd: Some(vec![argument(relays)]),
                    labels: Some(labels.map(|(name, value)| (name.to_owned(), value)).into()),
                    exposed_ports: Some(relays.iter().map(Relay::port).collect()),
                    host_config: Some(host_config(&host, relays)),
                    ..ContainerCreateBody::default()
                };
                let name = format!("{}-lb-{}", self.cluster, name.replace('/', "_"));
                engine.create_container(Some(CreateContainerOptionsBuilder::default().name(&name).build()), body).await?;
                engine.start_container(&name, None).await.map(|_| true)
            };
            self.report(service, relays, start.await);
        }
        Ok(())
    }

    fn report(&self, service: &Service, relays: &[Relay], is_new: Result<bool, EngineError>) {
        let shown = Vec::from_iter(relays.iter().map(|relay| format!("port {} at localhost:{}", relay.to.port(), relay.port())))
            .join(", ");
        let (kind, reason, text) = match is_new {
            Ok(true) => (EventType::Normal, "Published", format!("Published {shown}")),
            Ok(false) => return,
            Err(error) => (
                EventType::Warning,
                "PublishFailed",
                format!("cannot publish {shown}: free the port, or set another nodePort ({error})"),
            ),
        };
        self.events.event(&object_reference(service), kind, reason, text);
    }
}

/// On the door's network, without its rights.
fn host_config(door: &HostConfig, relays: &[Relay]) -> HostConfig {
    let binding =
        |relay: &Relay| PortBinding { host_ip: Some("127.0.0.1".to_owned()), host_port: Some(relay.listen.to_string()) };
    HostConfig {
        network_mode: door.network_mode.clone(),
        log_config: door.log_config.clone(),
        port_bindings: Some(relays.iter().map(|relay| (relay.port(), Some(vec![binding(relay)]))).collect()),
        restart_policy: Some(RestartPolicy { name: Some(RestartPolicyNameEnum::ALWAYS), maximum_retry_count: None }),
        cap_drop: Some(vec!["ALL".to_owned()]),
        ..HostConfig::default()
    }
}
