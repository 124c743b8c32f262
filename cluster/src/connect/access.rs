//! How a command reaches a cluster's services: as its administrator, at the published ports or through a [`Tunnel`]. The
//! page's server reaches them on the cluster's network.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use balsa_process::tls::{TlsFiles, TlsIdentity};
use balsa_rest::{Client, Credential, Server};
use tonic::transport;

use crate::connect::tunnel::Tunnel;
use crate::containers::{present, spec};
use crate::definition::layout::Layout;
use crate::disk::{kubeconfig, pki};
use crate::docker::endpoint::{Address, Endpoint};
use crate::docker::engine::Engine;
use crate::plan::Stores;

/// Whether no program has this port on loopback.
pub fn is_free(port: u16) -> bool {
    !crate::support::system::is_port_taken(port)
}

/// Whether some program on this machine has the cluster's ports. An engine holds them while their containers still start.
pub fn has_local_ports(layout: &Layout) -> bool {
    layout.machine.is_some()
        || layout.api_ports().into_iter().any(|port| TcpStream::connect(("127.0.0.1", port)).is_ok() || !is_free(port))
}

/// Callers name a service by the port that it would publish on one engine. Among machines, each has the first replica's port.
fn on_machines(layout: &Layout) -> BTreeMap<u16, (String, u16)> {
    let mut all = BTreeMap::new();
    for (number, address) in layout.machine.iter().flat_map(|own| own.nearest_first()) {
        for port_of in [Layout::store_port_of, Layout::api_port_of, Layout::scheduler_port_of] {
            all.insert(port_of(layout, usize::from(number - 1)), (address.to_string(), port_of(layout, 0)));
        }
    }
    let (founder, observer) = (layout.machine.as_ref().and_then(|own| own.founder()), layout.observer_port());
    all.extend(layout.machine.as_ref().zip(layout.balancer_port()).map(|(own, port)| (port, (own.address.to_string(), port))));
    all.extend(founder.map(|address| (observer, (address.to_string(), observer))));
    all
}

/// The way to a cluster.
#[derive(Clone)]
pub struct Access {
    pub files: TlsFiles,
    pub identity: TlsIdentity,
    tunnel: Option<Arc<Tunnel>>,
    /// On the cluster's network, or among machines: the host and the port behind each published port.
    inside: BTreeMap<u16, (String, u16)>,
    /// By published port, so that all requests of a command share their connections.
    apiservers: Arc<Mutex<BTreeMap<u16, Server>>>,
}

impl Access {
    /// Straight to ports on loopback, or to the machines.
    pub fn direct(layout: &Layout) -> Result<Self> {
        let (files, identity) = pki::admin(layout)?;
        Ok(Self { files, identity, tunnel: None, inside: on_machines(layout), apiservers: Arc::default() })
    }

    /// From a container of the cluster, with its own identity.
    pub fn inside(layout: &Layout, files: TlsFiles) -> Result<Self> {
        let mut inside = on_machines(layout);
        for spec::Container { service, ports, .. } in spec::containers(layout, &Stores::Bootstrap, "") {
            inside.extend(ports.into_iter().map(|(published, port)| (published, (service.clone(), port))));
        }
        Ok(Self { identity: files.load()?, files, tunnel: None, inside, apiservers: Arc::default() })
    }

    /// Through a tunnel if the cluster runs and its ports are elsewhere. Not for async callers.
    pub fn open(layout: &Layout) -> Result<Self> {
        let direct = Self::direct(layout)?;
        if layout.machine.is_some() {
            return Ok(direct);
        }
        let is_local = Endpoint::of_user().is_ok_and(|endpoint| matches!(endpoint.address, Address::Unix(_)));
        let Some(engine) = (!is_local || !has_local_ports(layout)).then(Engine::connect).and_then(Result::ok) else {
            return Ok(direct);
        };
        let (ports, running) = (layout.api_ports(), present::processes(&engine, layout)?);
        let Some(port) = running.iter().flat_map(|container| &container.ports).find(|port| ports.contains(port)) else {
            return Ok(direct);
        };
        let tunnel = Tunnel::new(engine.endpoint.clone(), &layout.cluster)?;
        tunnel.open(*port)?;
        Ok(Self { tunnel: Some(Arc::new(tunnel)), ..direct })
    }

    /// The port on loopback that leads to a published one.
    pub fn port(&self, published: u16) -> u16 {
        self.tunnel.as_ref().and_then(|tunnel| tunnel.listen(published, 0).ok()).unwrap_or(published)
    }

    /// Writes a kubeconfig for a client on this machine. If there is a tunnel, it works for as long as `self` lives.
    pub fn write_kubeconfig(&self, path: &Path, layout: Layout) -> Result<()> {
        // Among machines there is no tunnel.
        let api_port = if layout.machine.is_some() { layout.api_port } else { self.port(layout.context_port()) };
        kubeconfig::write_to(path, &Layout { api_port, apiservers: 1, api_address: None, ..layout }, &self.files)
    }

    /// The API server with this published port.
    pub fn api(&self, published: u16) -> Server {
        let mut known = self.apiservers.lock().unwrap_or_else(PoisonError::into_inner);
        let server = known.entry(published).or_insert_with(|| match self.inside.get(&published) {
            Some((host, port)) => Server::new(Credential::Certificate(self.identity.clone()), host, *port),
            None => Server::local(&self.identity, self.port(published)),
        });
        server.clone()
    }

    /// A client of all API servers, this machine's first. Each has 5 s for a request.
    pub fn client(&self, layout: &Layout) -> Client {
        let mut all = layout.apiserver_ports();
        all.sort_by_key(|(name, _)| *name != layout.own_apiserver());
        Client::new(all.into_iter().map(|(_, port)| self.api(port))).with_limit(Duration::from_secs(5))
    }

    /// The URL of a published port. It has no name to look up: the host's NSS modules can crash a static program.
    pub fn url(&self, published: u16) -> String {
        match self.inside.get(&published) {
            Some((host, port)) => format!("https://{host}:{port}"),
            None => format!("https://127.0.0.1:{}", self.port(published)),
        }
    }

    /// A connection to the gRPC service with this published port. A call may take 10 s.
    pub async fn channel(&self, published: u16) -> Result<transport::Channel> {
        let endpoint = transport::Endpoint::from_shared(self.url(published))?.tls_config(self.identity.tonic_client())?;
        Ok(endpoint.connect_timeout(Duration::from_secs(2)).timeout(Duration::from_secs(10)).connect().await?)
    }
}
