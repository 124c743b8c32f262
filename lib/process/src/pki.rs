//! The cluster's certificates: one CA, one leaf per process.
//!
//! Leaves name their holder by user and groups (for the server) and by host names (for clients); identities are names,
//! and addresses appear only for clients that dial them. A certificate that is due for renewal or lacks a host is replaced whenever
//! it is asked for; the CA keeps its key, so that what it has signed stays valid.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use jiff::{SignedDuration, Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PublicKeyData as _, date_time_ymd,
};
use rsa::PrivateKey;
use rsa::pkcs1::{DecodeRsaPrivateKey as _, EncodeRsaPrivateKey as _, LineEnding};
use rsa::pkcs8::EncodePrivateKey as _;
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use thiserror::Error;
use x509_parser::oid_registry::OID_X509_EXT_AUTHORITY_KEY_IDENTIFIER;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::identity::{Actor, names};
use crate::tls::TlsFiles;

/// The common name of every cluster's CA.
const AUTHORITY: &str = "balsa-ca";
/// How many years a new certificate is valid.
const YEARS: i32 = 20;
/// A certificate is renewed this long before it expires.
const RENEWAL: SignedDuration = SignedDuration::from_hours(365 * 24);

/// What went wrong while making or reading certificates. Never contains key material.
#[derive(Debug, Error)]
pub enum PkiError {
    /// The certificate library refused.
    #[error("cannot make the certificate for {holder}: {source}")]
    Certificate {
        /// Whose certificate.
        holder: String,
        /// The library's words.
        source: rcgen::Error,
    },
    /// A leaf can name one group only.
    #[error("the certificate for {holder} cannot name more than one group")]
    SeveralGroups {
        /// Whose certificate.
        holder: String,
    },
    /// The file system refused.
    #[error("{path}: {source}")]
    File {
        /// Which file.
        path: PathBuf,
        /// The system's words.
        source: std::io::Error,
    },
}

/// The algorithm of a leaf's key, and the form of its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyKind {
    /// P-256 in PKCS #8: quick to make and to use.
    Ecdsa,
    /// 2048 bits in PKCS #1, as kubeadm writes them: for kubeconfigs. Java's fabric8 takes any key in PKCS #8 for RSA.
    Rsa,
}

/// rcgen's default is P-384, which signs far more slowly, and cannot sign ES256 tokens.
fn p256_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

impl KeyKind {
    /// A new key, PEM.
    pub fn generate(self) -> Result<String, rcgen::Error> {
        match self {
            Self::Ecdsa => Ok(p256_key()?.serialize_pem()),
            Self::Rsa => {
                let key = PrivateKey::new(&mut rand::rngs::SysRng, 2048).ok();
                let pem = key.and_then(|key| key.to_pkcs1_pem(LineEnding::LF).ok());
                pem.map(|pem| pem.to_string()).ok_or(rcgen::Error::KeyGenerationUnavailable)
            }
        }
    }

    /// Fails for a key in another form.
    fn read(self, pem: &str) -> Result<KeyPair, rcgen::Error> {
        match self {
            Self::Ecdsa => KeyPair::from_pem(pem),
            Self::Rsa => {
                // rcgen reads only PKCS #8.
                let converted = PrivateKey::from_pkcs1_pem(pem).ok().and_then(|key| key.to_pkcs8_der().ok());
                let converted = converted.ok_or(rcgen::Error::CouldNotParseKeyPair)?;
                KeyPair::from_pkcs8_der_and_sign_algo(&converted.as_bytes().into(), &rcgen::PKCS_RSA_SHA256)
            }
        }
    }
}

/// A certificate authority that can issue leaves.
pub struct Authority {
    certificate_pem: String,
    issuer: Issuer<'static, KeyPair>,
    /// When it was opened.
    now: Timestamp,
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Authority")
    }
}

fn certificate_error(holder: &str) -> impl FnOnce(rcgen::Error) -> PkiError {
    let holder = holder.to_owned();
    move |source| PkiError::Certificate { holder, source }
}

fn file_error(path: &Path) -> impl FnOnce(std::io::Error) -> PkiError {
    let path = path.to_owned();
    move |source| PkiError::File { path, source }
}

/// Writes `content` so that only the owner may read it. The file appears whole or not at all, beside its old content
/// until then; an older file of other rights is replaced, not written into.
pub fn write_private(path: &Path, content: &str) -> Result<(), PkiError> {
    replace_file(path, content, 0o600)
}

/// [`write_private`] with any permissions.
pub fn replace_file(path: &Path, content: &str, mode: u32) -> Result<(), PkiError> {
    let mut name = path.as_os_str().to_owned();
    name.push(".partial");
    let partial = Path::new(&name);
    fs::remove_file(partial).ok();
    let mut file =
        fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(partial).map_err(file_error(partial))?;
    file.write_all(content.as_bytes()).map_err(file_error(partial))?;
    file.sync_data().map_err(file_error(partial))?;
    drop(file);
    fs::rename(partial, path).map_err(file_error(path))
}

/// Reads something from the first certificate of a PEM text.
fn inspect<T>(pem: &[u8], read: impl FnOnce(&X509Certificate<'_>) -> T) -> Option<T> {
    let (_, block) = x509_parser::pem::parse_x509_pem(pem).ok()?;
    Some(read(&block.parse_x509().ok()?))
}

/// Whether the CA of a Balsa cluster, any one, has issued this certificate.
pub fn is_issued_by_balsa(pem: &[u8]) -> bool {
    inspect(pem, |found| found.issuer().iter_common_name().any(|name| name.as_str() == Ok(AUTHORITY))).unwrap_or(false)
}

/// Until when a certificate (PEM) is valid; `None` where it cannot be read.
pub fn not_after(pem: &[u8]) -> Option<Timestamp> {
    let found = CertificateDer::from_pem_slice(pem).ok()?;
    let (_, parsed) = X509Certificate::from_der(&found).ok()?;
    Timestamp::from_second(parsed.validity().not_after.timestamp()).ok()
}

/// Whether a certificate has expired at `now`, or soon will.
pub fn is_due_for_renewal(pem: &[u8], now: Timestamp) -> bool {
    not_after(pem).is_some_and(|end| end.duration_since(now) < RENEWAL)
}

/// Whether less than a third of a certificate's validity is left.
pub fn is_in_last_third(pem: &[u8], now: Timestamp) -> bool {
    let ends = inspect(pem, |found| [found.validity().not_before, found.validity().not_after].map(|end| end.timestamp()));
    ends.is_some_and(|[from, until]| (until - now.as_second()) * 3 < until - from)
}

/// The PKCS#10 request for a node's certificate, PEM.
pub fn node_request(node: &str, key_pem: &str) -> Result<String, PkiError> {
    let request = || {
        let mut params = CertificateParams::new([node.to_owned()])?;
        params.distinguished_name.push(DnType::CommonName, names::node(node));
        params.distinguished_name.push(DnType::OrganizationName, names::NODES);
        params.serialize_request(&KeyPair::from_pem(key_pem)?)?.pem()
    };
    request().map_err(certificate_error(node))
}

/// Whether a certificate (PEM) names each of these hosts or addresses.
pub fn is_valid_for(pem: &[u8], hosts: &[String]) -> bool {
    let Ok(found) = CertificateDer::from_pem_slice(pem) else { return false };
    let Ok(parsed) = ParsedCertificate::try_from(&found) else { return false };
    hosts.iter().all(|host| ServerName::try_from(host.as_str()).is_ok_and(|name| verify_server_name(&parsed, &name).is_ok()))
}

impl Authority {
    /// The authority kept in `dir` as `ca.crt` and `ca.key`; made there if it is absent.
    pub fn open_or_create(dir: &Path) -> Result<Self, PkiError> {
        Self::open_at(dir, Timestamp::now())
    }

    fn open_at(dir: &Path, now: Timestamp) -> Result<Self, PkiError> {
        let (certificate_path, key_path) = (dir.join("ca.crt"), dir.join("ca.key"));
        let sign = |key: &KeyPair| {
            let certificate = authority_params(now).self_signed(key).map_err(certificate_error("the CA"))?;
            replace_file(&certificate_path, &certificate.pem(), 0o644)
        };
        if !key_path.exists() {
            fs::create_dir_all(dir).map_err(file_error(dir))?;
            let key = p256_key().map_err(certificate_error("the CA"))?;
            sign(&key)?;
            write_private(&key_path, &key.serialize_pem())?;
        }
        let key_pem = fs::read_to_string(&key_path).map_err(file_error(&key_path))?;
        let key = KeyPair::from_pem(&key_pem).map_err(certificate_error("the CA"))?;
        if fs::read(&certificate_path).is_ok_and(|pem| is_issued_by_balsa(&pem) && is_due_for_renewal(&pem, now)) {
            sign(&key)?;
        }
        let certificate_pem = fs::read_to_string(&certificate_path).map_err(file_error(&certificate_path))?;
        let issuer = Issuer::from_ca_cert_pem(&certificate_pem, key).map_err(certificate_error("the CA"))?;
        Ok(Self { certificate_pem, issuer, now })
    }

    /// The CA's certificate, PEM.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// Issues a leaf for `actor`, good as client and, under each of `hosts` (names or addresses), as server.
    /// Returns certificate and key, PEM. An actor with more than one group is refused.
    pub fn issue(&self, actor: &Actor, hosts: &[String]) -> Result<(String, String), PkiError> {
        self.issue_with(KeyKind::Ecdsa, None, actor, hosts)
    }

    fn issue_with(
        &self,
        kind: KeyKind,
        prepared_key: Option<String>,
        actor: &Actor,
        hosts: &[String],
    ) -> Result<(String, String), PkiError> {
        let error = || certificate_error(&actor.user);
        let key_pem = prepared_key.map_or_else(|| kind.generate(), Ok).map_err(error())?;
        let key = kind.read(&key_pem).map_err(error())?;
        let mut params = CertificateParams::new(hosts.to_vec()).map_err(error())?;
        params.distinguished_name.push(DnType::CommonName, actor.user.clone());
        // The library's names hold one value per type: a second organization would silently replace the first.
        if actor.groups.len() > 1 {
            return Err(PkiError::SeveralGroups { holder: actor.user.clone() });
        }
        if let Some(group) = actor.groups.first() {
            params.distinguished_name.push(DnType::OrganizationName, group.clone());
        }
        set_validity(&mut params, self.now);
        // RFC 5280, 4.2.1.1: strict verifiers, such as Python's since 3.13, require it.
        params.use_authority_key_identifier_extension = true;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
        let certificate = params.signed_by(&key, &self.issuer).map_err(error())?;
        Ok((certificate.pem(), key_pem))
    }

    /// Issues a leaf into `dir/NAME.crt` and `dir/NAME.key` unless a current one is there, and says where they are.
    /// `localhost` and the loopback addresses are always among its hosts.
    pub fn issue_files(&self, dir: &Path, name: &str, actor: &Actor, hosts: &[String]) -> Result<TlsFiles, PkiError> {
        self.issue_files_with(KeyKind::Ecdsa, dir, name, actor, hosts)
    }

    /// [`Self::issue_files`] with this kind of key. A leaf with another kind is replaced.
    pub fn issue_files_with(
        &self,
        kind: KeyKind,
        dir: &Path,
        name: &str,
        actor: &Actor,
        hosts: &[String],
    ) -> Result<TlsFiles, PkiError> {
        let files =
            TlsFiles { ca: dir.join("ca.crt"), cert: dir.join(format!("{name}.crt")), key: dir.join(format!("{name}.key")) };
        if !self.is_current(kind, &files, hosts) {
            let mut all = hosts.to_vec();
            all.extend(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
            let prepared = dir.join(prepared_key_file(name));
            let prepared_key = fs::read_to_string(&prepared).ok();
            // Mostly there is none.
            fs::remove_file(prepared).ok();
            let (certificate, key) = self.issue_with(kind, prepared_key, actor, &all)?;
            write_private(&files.key, &key)?;
            replace_file(&files.cert, &certificate, 0o644)?;
        }
        if fs::read_to_string(&files.ca).ok().is_none_or(|there| there != self.certificate_pem) {
            replace_file(&files.ca, &self.certificate_pem, 0o644)?;
        }
        Ok(files)
    }

    /// Whether a leaf is of this authority and of its key file, passes strict verification for `hosts`, and is not due for renewal.
    fn is_current(&self, kind: KeyKind, files: &TlsFiles, hosts: &[String]) -> bool {
        let (Ok(pem), Ok(key)) = (fs::read(&files.cert), fs::read_to_string(&files.key)) else { return false };
        let Ok(key) = kind.read(&key) else { return false };
        let fits = |leaf: &X509Certificate<'_>| {
            let signed = inspect(self.certificate_pem.as_bytes(), |ca| leaf.verify_signature(Some(ca.public_key())).is_ok());
            signed == Some(true)
                && leaf.public_key().subject_public_key.data.as_ref() == key.der_bytes()
                && leaf.extensions().iter().any(|extension| extension.oid == OID_X509_EXT_AUTHORITY_KEY_IDENTIFIER)
        };
        inspect(&pem, fits) == Some(true) && is_valid_for(&pem, hosts) && !is_due_for_renewal(&pem, self.now)
    }
}

/// The file with a key that was made ahead of time. The next certificate of that name takes it.
pub fn prepared_key_file(name: &str) -> String {
    format!("{name}.next.key")
}

/// A new EC P-256 private key, PKCS#8 PEM. It also signs ServiceAccount tokens (ES256) where they never leave the program.
pub fn signing_key_pem() -> Result<String, PkiError> {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(certificate_error("the token key"))?;
    Ok(key.serialize_pem())
}

/// From a fixed day in the past, so that a clock that is behind does no harm.
fn set_validity(params: &mut CertificateParams, now: Timestamp) {
    params.not_before = date_time_ymd(2024, 1, 1);
    params.not_after = date_time_ymd(i32::from(now.to_zoned(jiff::tz::TimeZone::UTC).year()).max(2024) + YEARS, 1, 1);
}

fn authority_params(now: Timestamp) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, AUTHORITY);
    set_validity(&mut params, now);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign, KeyUsagePurpose::DigitalSignature];
    params
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leaf_says_who_holds_it() {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::open_or_create(dir.path()).unwrap();
        let actor = Actor { user: "system:node:n1".into(), groups: vec!["system:nodes".into()] };
        let files = authority.issue_files(dir.path(), "n1", &actor, &["n1".into()]).unwrap();
        let identity = files.load().unwrap();
        assert_eq!(Actor::from_certificate(identity.certificate()).unwrap(), actor);
    }

    #[test]
    fn a_leaf_is_kept_unless_it_is_unfit() {
        let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let authority = Authority::open_or_create(dir.path()).unwrap();
        let actor = Actor { user: "u".into(), groups: vec![] };
        let files = authority.issue_files(dir.path(), "u", &actor, &[]).unwrap();
        let key = KeyPair::generate().unwrap();
        let without_key_identifier = (CertificateParams::default().signed_by(&key, &authority.issuer).unwrap().pem(), key.serialize_pem());
        let (good, good_key) = authority.issue(&actor, &[]).unwrap();
        for (case, (certificate, key), kept) in [
            ("good", (good.clone(), good_key.clone()), true),
            ("no authority key identifier", without_key_identifier, false),
            ("another key", (good, key.serialize_pem()), false),
            ("another CA", Authority::open_or_create(other.path()).unwrap().issue(&actor, &[]).unwrap(), false),
            ("empty", (String::new(), good_key), false),
        ] {
            fs::write(&files.cert, &certificate).unwrap();
            fs::write(&files.key, key).unwrap();
            authority.issue_files(dir.path(), "u", &actor, &[]).unwrap();
            assert_eq!(fs::read_to_string(&files.cert).unwrap() == certificate, kept, "{case}");
            assert!(authority.is_current(KeyKind::Ecdsa, &files, &[]), "{case}");
        }
    }

    #[test]
    fn certificates_are_renewed_before_they_expire() {
        let dir = tempfile::tempdir().unwrap();
        let actor = Actor { user: "u".into(), groups: vec![] };
        let ends = |now: &str| {
            let authority = Authority::open_at(dir.path(), now.parse().unwrap()).unwrap();
            let files = authority.issue_files(dir.path(), "u", &actor, &[]).unwrap();
            [files.ca, files.cert].map(|path| not_after(&fs::read(path).unwrap()).unwrap().to_string())
        };
        assert_eq!(ends("2026-06-01T00:00:00Z"), ["2046-01-01T00:00:00Z"; 2]);
        let key = fs::read(dir.path().join("ca.key")).unwrap();
        assert_eq!(ends("2044-06-01T00:00:00Z"), ["2046-01-01T00:00:00Z"; 2]);
        assert_eq!(ends("2045-06-01T00:00:00Z"), ["2065-01-01T00:00:00Z"; 2]);
        assert_eq!(fs::read(dir.path().join("ca.key")).unwrap(), key);
    }

    #[test]
    fn a_prepared_key_is_used_once() {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::open_or_create(dir.path()).unwrap();
        let key = KeyKind::Ecdsa.generate().unwrap();
        fs::write(dir.path().join(prepared_key_file("u")), &key).unwrap();
        let key_for = |host: &str| {
            let files = authority.issue_files(dir.path(), "u", &Actor { user: "u".into(), groups: vec![] }, &[host.to_owned()]);
            fs::read_to_string(files.unwrap().key).unwrap()
        };
        assert_eq!(key_for("a"), key);
        assert_ne!(key_for("b"), key);
    }

    #[test]
    fn a_second_group_is_refused_not_lost() {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::open_or_create(dir.path()).unwrap();
        let actor = Actor { user: "u".into(), groups: vec!["a".into(), "b".into()] };
        assert!(matches!(authority.issue(&actor, &[]), Err(PkiError::SeveralGroups { .. })));
    }

    #[test]
    fn opening_twice_keeps_the_authority() {
        let dir = tempfile::tempdir().unwrap();
        let first = Authority::open_or_create(dir.path()).unwrap().certificate_pem().to_owned();
        assert_eq!(Authority::open_or_create(dir.path()).unwrap().certificate_pem(), first);
    }
}
