//! Starts the door, or a publisher.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_api::cidr::Cidr;
use balsa_client::events::EventRecorder;
use balsa_client::informer::{Informer, Scope};
use balsa_client::{Client, ClientConfig};
use balsa_ingress::Proxy;
use balsa_ingress::endpoints::Endpoints;
use balsa_nodeagent_network::routes;
use balsa_process::tasks::Tasks;
use balsa_process::tls::TlsFiles;
use balsa_routes::sites::{self, Target};
use balsa_routes::table::NAMESPACE;
use k8s_openapi::api::core::v1::{Node, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::networking::v1::Ingress;
use tokio::net::{TcpListener, UdpSocket};
use tokio_util::sync::CancellationToken;

use crate::plan::{self, Relay};
use crate::publishers::Publishers;
use crate::web::Web;
use crate::{Config, relay};

/// How often the routes are put back; they go when the container is disconnected from its network.
const REPAIR: Duration = Duration::from_secs(30);

/// Serves until `stop`.
pub async fn run(config: Config, stop: CancellationToken) -> Result<()> {
    let own = if config.machine { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
    let listen = async |port: u16| TcpListener::bind((own, port)).await.with_context(|| format!("cannot listen on port {port}"));
    let stop = stop.child_token();
    let mut tasks = Tasks::new(&stop);
    let mut spawn = |name, work: futures::future::BoxFuture<'static, ()>| {
        let stop = stop.clone();
        tasks.spawn(name, async move { stop.run_until_cancelled(work).await.unwrap_or(()) });
    };
    for Relay { listen: port, is_udp, to } in config.relay.iter().copied() {
        if is_udp {
            let socket =
                UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)).await.with_context(|| format!("cannot listen on port {port}"))?;
            let serve = async move {
                relay::udp(socket, to).await.unwrap_or_else(|error| tracing::error!(port, %error, "UDP relay failed"))
            };
            spawn("udp-relay", Box::pin(serve));
        } else {
            spawn("tcp-relay", Box::pin(relay::tcp(listen(port).await?, move |_| Ok(to))));
        }
    }
    if !config.relay.is_empty() {
        return tasks.join().await;
    }
    let identity = config.tls.as_ref().map(TlsFiles::load).transpose().context("cannot load the TLS identity")?;
    let client = Client::new(ClientConfig { apiservers: config.apiservers, identity, component: "door".to_owned() });
    let client = client.context("invalid --apiservers")?;
    let services = Informer::<Service>::start(client.clone(), Scope::all(), stop.clone());
    let ingresses = Informer::<Ingress>::start(client.clone(), Scope::all(), stop.clone());
    let web = Web { proxy: Arc::default(), services: services.clone(), ingresses };
    *web.proxy.endpoints.write() = Some(Endpoints::default());
    let address = |target: Box<dyn Fn() -> Result<Target, String> + Send + Sync>| {
        let web = web.clone();
        move |failed: &[SocketAddr]| web.address(target(), failed)
    };
    let scope = Scope { namespace: NAMESPACE.to_owned(), ..Scope::fields(format!("metadata.name={}", sites::NAME)) };
    let sites = Informer::start(client.clone(), scope, stop.clone());
    spawn("memory-limit", Box::pin(web.proxy.clone().limit_memory()));
    spawn("sites", Box::pin(web.clone().follow_sites(sites.clone())));
    for (own, port) in [(config.http_port, 80), (config.https_port, 443)] {
        spawn("ingress-port", Box::pin(web.clone().listen(listen(own).await?, port)));
    }
    for mapping in config.node_port {
        let services = services.cache();
        let target = move || plan::of_node_port(mapping.node_port, &services.list());
        spawn("node-port", Box::pin(relay::tcp(listen(mapping.host).await?, address(Box::new(target)))));
    }
    for mapping in config.port {
        let (listener, services) = (listen(mapping.host).await?, services.cache());
        let target = move || plan::of_mapping(&mapping, services.get(&mapping.namespace, &mapping.service).as_deref());
        spawn("service-port", Box::pin(relay::tcp(listener, address(Box::new(target)))));
    }
    spawn(
        "endpoints",
        Box::pin(follow_endpoints(Informer::start(client.clone(), Scope::all(), stop.clone()), web.proxy.clone())),
    );
    spawn("hosts", Box::pin(crate::hosts::publish(client.clone(), web.clone(), config.machine)));
    if !config.machine {
        // For pods. If a port is taken, the door has it already for localhost.
        for port in [80, 443] {
            if let Ok(listener) = listen(port).await {
                spawn("ingress-port", Box::pin(web.clone().listen(listener, port)));
            }
        }
        spawn("routes", Box::pin(keep_routes(Informer::start(client.clone(), Scope::all(), stop.clone()), config.cluster_cidr)));
        let events = EventRecorder::new(client, "door", "door".to_owned());
        spawn("publishers", Box::pin(Publishers { cluster: config.cluster, services: services.clone(), events }.run()));
    }
    tracing::info!(http = config.http_port, https = config.https_port, "door is open");
    tasks.join().await
}

async fn follow_endpoints(slices: Informer<EndpointSlice>, proxy: Arc<Proxy>) {
    let mut changes = slices.subscribe();
    while let Some(change) = changes.recv().await {
        let mut endpoints = proxy.endpoints.write();
        let endpoints = endpoints.get_or_insert_default();
        change.old.iter().filter(|_| change.new.is_none()).for_each(|slice| endpoints.apply(slice, false));
        change.new.iter().for_each(|slice| endpoints.apply(slice, true));
    }
}

async fn keep_routes(nodes: Informer<Node>, pods: Cidr) {
    let mut changes = nodes.subscribe();
    while !matches!(tokio::time::timeout(REPAIR, changes.recv()).await, Ok(None)) {
        if let Err(error) = routes::apply(&plan::routes(&nodes.cache().list(), pods)).await {
            tracing::warn!(error, "cannot set the routes to pods");
        }
    }
}
