//! Opens and closes the Gateways' ports as the table changes, and chooses their certificates.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use parking_lot::{Mutex, RwLock};
use rustls::pki_types::ServerName;
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::serve::{Entrance, Proxy, listen};
use crate::tls;
use balsa_routes::certificate::certified;
use balsa_routes::gateway::matching::Router;
use balsa_routes::gateway::table::Gateways;

/// The pause before a port is tried again: its previous listener may not have ended yet.
const RETRY: Duration = Duration::from_secs(1);

/// By `NAMESPACE/NAME` of the Secret.
type Keys = Arc<RwLock<BTreeMap<String, Arc<CertifiedKey>>>>;

/// The ports stay open until this is dropped.
pub struct Ports {
    proxy: Arc<Proxy>,
    address: IpAddr,
    keys: Keys,
    /// By number, and by whether the port has TLS.
    open: Mutex<BTreeMap<(u16, bool), DropGuard>>,
}

impl Ports {
    pub fn new(proxy: Arc<Proxy>, address: IpAddr) -> Self {
        Self { proxy, address, keys: Keys::default(), open: Mutex::default() }
    }

    /// Serves this table from now on.
    pub fn set(&self, table: Gateways) {
        let keys = table.certificates.iter();
        let keys = keys.filter_map(|(name, own)| Some((name.clone(), certified(&own.chain, &own.key).ok()?))).collect();
        *self.keys.write() = keys;
        let wanted = Vec::from_iter(table.ports.iter().map(|(number, port)| (*number, port.is_secure)));
        *self.proxy.gateways.write() = Arc::new(Router::new(table));
        let mut open = self.open.lock();
        open.retain(|port, _| wanted.contains(port));
        for (number, is_secure) in wanted {
            open.entry((number, is_secure)).or_insert_with(|| {
                let stop = CancellationToken::new();
                let port =
                    OpenPort { proxy: self.proxy.clone(), keys: self.keys.clone(), address: (self.address, number).into() };
                tokio::spawn(Arc::new(port).serve(is_secure, stop.clone()));
                stop.drop_guard()
            });
        }
    }
}

struct OpenPort {
    proxy: Arc<Proxy>,
    keys: Keys,
    address: SocketAddr,
}

impl OpenPort {
    async fn serve(self: Arc<Self>, is_secure: bool, stop: CancellationToken) {
        while !stop.is_cancelled() {
            if let Err(error) = self.listen(is_secure, stop.clone()).await {
                tracing::warn!(address = %self.address, %error, "cannot open a Gateway's port, retrying");
                tokio::time::sleep(RETRY).await;
            }
        }
    }

    async fn listen(self: &Arc<Self>, is_secure: bool, stop: CancellationToken) -> Result<()> {
        let acceptor = if is_secure { Some(tls::server(self.clone())?.into()) } else { None };
        let listener = TcpListener::bind(self.address).await?;
        listen(self.proxy.clone(), listener, acceptor, Entrance::Gateway(self.address.port()), stop).await;
        Ok(())
    }
}

impl std::fmt::Debug for OpenPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.address)
    }
}

fn check_name(key: &CertifiedKey, name: &str) -> Result<()> {
    Ok(rustls::client::verify_server_name(&ParsedCertificate::try_from(key.end_entity_cert()?)?, &ServerName::try_from(name)?)?)
}

impl ResolvesServerCert for OpenPort {
    /// The listener's first certificate that is valid for the name, else its first.
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = hello.server_name().unwrap_or_default();
        let router = self.proxy.gateways.read().clone();
        let listener = router.table.ports.get(&self.address.port())?.listener(name)?;
        let keys = self.keys.read();
        listener
            .certificates
            .iter()
            .filter_map(|secret| keys.get(secret))
            .min_by_key(|key| check_name(key, name).is_err())
            .cloned()
    }
}
