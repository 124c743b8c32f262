//! The certificates of a table, as rustls takes them.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{Error, InconsistentKeys};

/// Fails unless the proxy can serve this chain with this key, both PEM.
pub fn certified(chain: &str, key: &str) -> Result<Arc<CertifiedKey>> {
    let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(chain.as_bytes()).collect::<Result<_, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).context("no private key")?;
    let certified = CertifiedKey::new(chain, ring::sign::any_supported_type(&key)?);
    match certified.keys_match() {
        Err(error @ (Error::InconsistentKeys(InconsistentKeys::KeyMismatch) | Error::NoCertificatesPresented)) => {
            Err(error.into())
        }
        // Clients may accept a certificate that rustls cannot parse, such as one of X.509 version 1.
        _ => Ok(Arc::new(certified)),
    }
}
