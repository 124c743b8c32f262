//! The certificate for the name that a client asks for.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use balsa_routes::certificate::certified;
use parking_lot::RwLock;
use rustls::ServerConfig;
use rustls::server::{Acceptor, ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use balsa_routes::route::holders;
use balsa_routes::table::{Certificate, Table};

/// Certificates by host; the empty name is for hosts that have none.
#[derive(Debug)]
pub struct Certificates {
    by_host: RwLock<BTreeMap<String, Arc<CertifiedKey>>>,
    /// Made by ourselves, so that HTTPS works at all.
    own: Arc<CertifiedKey>,
}

impl Certificates {
    /// None but one of our own.
    pub fn new() -> Result<Self> {
        let own = rcgen::generate_simple_self_signed(["balsa-ingress.local".to_owned()])
            .context("cannot generate a self-signed certificate")?;
        let own = certified(&own.cert.pem(), &own.signing_key.serialize_pem())?;
        Ok(Self { by_host: RwLock::default(), own })
    }

    /// Takes over a table's certificates. Those that are none are said and left out.
    pub fn set(&self, table: &Table) {
        let mut by_host = BTreeMap::new();
        // Requests that fit no Ingress go on to the Gateways.
        let listeners = table.gateways.ports.values().flat_map(|port| &port.listeners);
        let of_gateways = Vec::from_iter(listeners.filter_map(|listener| {
            let first = table.gateways.certificates.get(listener.certificates.first()?)?;
            Some(Certificate { hosts: vec![listener.hostname.clone()], ..first.clone() })
        }));
        for Certificate { hosts, chain, key } in table.certificates.iter().chain(&of_gateways) {
            match certified(chain, key) {
                Ok(certified) if hosts.is_empty() => drop(by_host.entry(String::new()).or_insert(certified)),
                Ok(certified) => {
                    for host in hosts {
                        by_host.entry(host.to_ascii_lowercase()).or_insert_with(|| certified.clone());
                    }
                }
                Err(error) => tracing::warn!(?hosts, %error, "invalid TLS certificate or key"),
            }
        }
        *self.by_host.write() = by_host;
    }

    fn find(&self, host: &str) -> Arc<CertifiedKey> {
        let by_host = self.by_host.read();
        holders(&host.to_ascii_lowercase()).find_map(|holder| by_host.get(&holder).cloned()).unwrap_or_else(|| self.own.clone())
    }
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.find(hello.server_name().unwrap_or_default()))
    }
}

/// How HTTPS is served.
pub fn server(certificates: Arc<dyn ResolvesServerCert>) -> Result<Arc<ServerConfig>> {
    let mut config = ServerConfig::builder_with_provider(balsa_process::tls::provider())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(certificates);
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// Reads a TLS client's first message into `read`. Returns the name that it asks for, if there is one.
pub async fn read_server_name(client: &mut (impl AsyncRead + Unpin), read: &mut Vec<u8>) -> Option<String> {
    let mut acceptor = Acceptor::default();
    let mut parsed = 0;
    loop {
        if parsed == read.len() && client.read_buf(read).await.ok()? == 0 {
            return None;
        }
        // rustls limits the message's size.
        parsed += acceptor.read_tls(&mut &read[parsed..]).ok().filter(|count| *count > 0)?;
        if let Some(accepted) = acceptor.accept().ok()? {
            return accepted.client_hello().server_name().map(str::to_owned);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_host_has_its_certificate() {
        let made = |host: &str| {
            let made = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap();
            Certificate { hosts: vec![host.to_owned()], chain: made.cert.pem(), key: made.signing_key.serialize_pem() }
        };
        let (shop, any) = (made("shop.io"), made("*.blog.io"));
        let broken = Certificate { hosts: vec!["x.io".to_owned()], chain: "x".to_owned(), key: "y".to_owned() };
        let certificates = Certificates::new().unwrap();
        certificates.set(&Table { certificates: vec![shop.clone(), any.clone(), broken], ..Table::default() });
        let is = |host: &str, of: &Certificate| certificates.find(host).cert == certified(&of.chain, &of.key).unwrap().cert;
        assert!(is("Shop.io", &shop) && is("a.blog.io", &any) && !is("blog.io", &any));
        assert_eq!(certificates.find("x.io").cert, certificates.own.cert, "a broken one is as good as none");
    }
}
