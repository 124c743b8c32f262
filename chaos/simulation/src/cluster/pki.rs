//! The certificates of a simulated cluster. Their keys follow from their names, so they protect nothing.
//!
//! They are Ed25519, which signs without chance. So the CA's certificate, which is stored in each namespace, and the lengths of
//! all TLS messages are the same in every run.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use balsa_process::tls::TlsFiles;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use sha2::{Digest as _, Sha256};

/// What comes before the 32 bytes of an Ed25519 key in PKCS #8 (RFC 8410).
const KEY_HEADER: [u8; 16] = [0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20];
const AUTHORITY: &str = "balsa-sim-ca";

pub struct Pki {
    pub folder: PathBuf,
    /// The key that signs ServiceAccount tokens.
    pub signing_key: PathBuf,
    issuer: Issuer<'static, KeyPair>,
}

fn key(name: &str) -> Result<KeyPair> {
    Ok(KeyPair::try_from([&KEY_HEADER[..], &Sha256::digest(name)].concat())?)
}

impl Pki {
    pub fn create(folder: &Path) -> Result<Self> {
        let mut authority = CertificateParams::default();
        authority.distinguished_name.push(DnType::CommonName, AUTHORITY);
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = key(AUTHORITY)?;
        fs::write(folder.join("ca.crt"), authority.self_signed(&key)?.pem())?;
        let signing_key = folder.join("sa.key");
        fs::write(&signing_key, balsa_process::pki::signing_key_pem()?)?;
        Ok(Self { folder: folder.to_owned(), signing_key, issuer: Issuer::new(authority, key) })
    }

    pub fn issue(&self, host: &str, user: &str, group: Option<&str>) -> Result<TlsFiles> {
        let mut leaf = CertificateParams::new([host.to_owned(), "localhost".to_owned()])?;
        leaf.distinguished_name.push(DnType::CommonName, user);
        if let Some(group) = group {
            leaf.distinguished_name.push(DnType::OrganizationName, group);
        }
        let key = key(host)?;
        let file = |ending: &str| self.folder.join(format!("{host}.tls.{ending}"));
        let files = TlsFiles { ca: self.folder.join("ca.crt"), cert: file("crt"), key: file("key") };
        fs::write(&files.cert, leaf.signed_by(&key, &self.issuer)?.pem())?;
        fs::write(&files.key, key.serialize_pem())?;
        Ok(files)
    }
}
