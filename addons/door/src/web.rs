//! The HTTP and HTTPS ports, which all Ingresses and Gateways share.
//!
//! While one proxy serves them all, connections are copied to it unread. With several, HTTP is routed request by request, and TLS by
//! the server name, without being decrypted.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use balsa_client::informer::Informer;
use balsa_ingress::{Proxy, read_server_name};
use balsa_routes::sites::{self, Sites, Target};
use balsa_routes::table::{NAME, NAMESPACE};
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use k8s_openapi::api::networking::v1::Ingress;
use tokio::net::{TcpListener, TcpStream};

use crate::{plan, relay};

/// How long a client of TLS may take for its first message.
const HELLO: Duration = Duration::from_secs(10);

/// What the door knows of the cluster.
#[derive(Clone)]
pub struct Web {
    /// Holds the sites and the endpoints.
    pub proxy: Arc<Proxy>,
    pub services: Informer<Service>,
    pub ingresses: Informer<Ingress>,
}

/// The sites in the controllers' ConfigMap.
pub fn sites_of(map: Option<&ConfigMap>) -> Sites {
    map.and_then(|map| Sites::parse(map.data.as_ref()?.get(sites::FILE)?)).unwrap_or_default()
}

impl Web {
    /// The next address of a target, other than those that have failed.
    pub fn address(&self, target: Result<Target, String>, failed: &[SocketAddr]) -> Result<SocketAddr, String> {
        if !self.services.is_synced() {
            return Err("the door has not reached an API server yet".to_owned());
        }
        match target? {
            Target::Endpoints(port) => {
                let next = self.proxy.endpoints.read().as_ref().and_then(|endpoints| endpoints.next(&port, failed));
                next.ok_or_else(|| format!("the Service {} has no ready endpoints", port.name))
            }
            Target::Address(address) => Ok(address),
        }
    }

    pub async fn follow_sites(self, maps: Informer<ConfigMap>) {
        let mut changes = maps.subscribe();
        while let Some(change) = changes.recv().await {
            *self.proxy.sites.write() = sites_of(change.new.as_deref());
        }
    }

    /// Serves for ever. `port` is 80 for HTTP and 443 for HTTPS.
    pub async fn listen(self, listener: TcpListener, port: u16) {
        loop {
            let client = relay::accept(&listener).await;
            tokio::spawn(self.clone().serve(client, port));
        }
    }

    async fn serve(self, mut client: TcpStream, port: u16) {
        let is_shared = self.proxy.sites.read().of_port(port).len() > 1;
        let mut read = Vec::new();
        let mut name = None;
        if is_shared && port == 80 {
            return self.proxy.serve_sites(client).await;
        } else if is_shared {
            // Browsers open connections in advance; one that stays silent must not be tied to a site.
            let Ok(asked) = tokio::time::timeout(HELLO, read_server_name(&mut client, &mut read)).await else { return };
            name = asked;
        }
        let site = sites::find(self.proxy.sites.read().of_port(port), &name.unwrap_or_default(), None).cloned();
        let target = match site {
            Some(target) => Ok(target),
            None => {
                plan::of_ingresses(port, self.services.cache().get(NAMESPACE, NAME).as_deref(), &self.ingresses.cache().list())
            }
        };
        let proxy = self.proxy.clone();
        let choose = move |failed: &[SocketAddr]| self.address(target.clone(), failed);
        proxy.within_limits(relay::copy(client, &read, port == 80, &choose)).await;
    }
}
