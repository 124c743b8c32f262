//! Certificates for whoever asks by a signing request (PKCS#10): what a request says, and the certificate that an
//! authority makes of it.
//!
//! Subject and public key are taken over byte for byte, so that no group in a subject is lost; of the extensions the
//! alternative names alone. Who may have which certificate is not decided here.

use std::fs;
use std::net::IpAddr;
use std::path::Path;

use jiff::Timestamp;
use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use thiserror::Error;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::cri_attributes::ParsedCriAttribute;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::pem::Pem;
use x509_parser::prelude::{FromDer as _, X509Certificate};

const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const SEQUENCE: u8 = 0x30;

/// What went wrong. Never contains key material.
#[derive(Debug, Error, Clone, PartialEq, Eq)]
pub enum SigningError {
    /// The request is none.
    #[error("{0}")]
    Request(String),
    /// The authority cannot be used.
    #[error("{0}")]
    Authority(String),
    /// A usage that certificates do not know.
    #[error("unrecognized usage values: [{0}]")]
    Usage(String),
    /// The authority's own certificate has run out (seconds since 1970).
    #[error("the signer has expired: NotAfter={0}")]
    Expired(Timestamp),
}

/// What a signing request asks for. Its signature has been checked.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SigningRequest {
    subject: Vec<u8>,
    public_key: Vec<u8>,
    /// The subject's common name; empty where there is none.
    pub common_name: String,
    /// The subject's organizations.
    pub organizations: Vec<String>,
    /// Alternative names that are host names.
    pub dns_names: Vec<String>,
    /// Those that are mail addresses.
    pub emails: Vec<String>,
    /// Those that are IP addresses.
    pub addresses: Vec<IpAddr>,
    /// Those that are URIs.
    pub uris: Vec<String>,
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

impl SigningRequest {
    /// Reads one from PEM, and checks that its own key has signed it.
    pub fn from_pem(pem: &[u8]) -> Result<Self, SigningError> {
        let wrong = |text: &str| SigningError::Request(text.to_owned());
        let block = Pem::iter_from_buffer(pem).next().and_then(Result::ok);
        let block = block.filter(|block| block.label == "CERTIFICATE REQUEST");
        let block = block.ok_or_else(|| wrong("PEM block type must be CERTIFICATE REQUEST"))?;
        let (_, request) = X509CertificationRequest::from_der(&block.contents).map_err(|error| wrong(&format!("asn1: {error}")))?;
        request.verify_signature().map_err(|_| wrong("unable to verify certificate request signature"))?;
        let info = &request.certification_request_info;
        let texts = |names: Vec<Option<&str>>| names.into_iter().flatten().map(str::to_owned).collect::<Vec<_>>();
        let mut read = Self {
            subject: info.subject.as_raw().to_vec(),
            public_key: info.subject_pki.raw.to_vec(),
            common_name: info.subject.iter_common_name().find_map(|name| name.as_str().ok()).unwrap_or_default().to_owned(),
            organizations: texts(info.subject.iter_organization().map(|name| name.as_str().ok()).collect()),
            ..Self::default()
        };
        for attribute in info.iter_attributes() {
            let ParsedCriAttribute::ExtensionRequest(requested) = attribute.parsed_attribute() else { continue };
            for extension in &requested.extensions {
                if let ParsedExtension::SubjectAlternativeName(names) = extension.parsed_extension() {
                    names.general_names.iter().for_each(|name| read.name(name));
                }
            }
        }
        Ok(read)
    }

    fn name(&mut self, name: &GeneralName<'_>) {
        match name {
            GeneralName::DNSName(text) => self.dns_names.push((*text).to_owned()),
            GeneralName::RFC822Name(text) => self.emails.push((*text).to_owned()),
            GeneralName::URI(text) => self.uris.push((*text).to_owned()),
            GeneralName::IPAddress(bytes) => self.addresses.extend(address(bytes)),
            _ => {}
        }
    }

    /// The alternative names as the value of their extension; `None` where there are none.
    fn alternative_names(&self) -> Option<Vec<u8>> {
        let mut names = Vec::new();
        self.dns_names.iter().for_each(|text| names.extend(der(0x82, text.as_bytes())));
        self.emails.iter().for_each(|text| names.extend(der(0x81, text.as_bytes())));
        for address in &self.addresses {
            let bytes = match address {
                IpAddr::V4(four) => four.octets().to_vec(),
                IpAddr::V6(six) => six.octets().to_vec(),
            };
            names.extend(der(0x87, &bytes));
        }
        self.uris.iter().for_each(|text| names.extend(der(0x86, text.as_bytes())));
        (!names.is_empty()).then(|| der(SEQUENCE, &names))
    }
}

/// One value in DER.
fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let mut out = vec![tag];
    let length = content.len();
    if length < 0x80 {
        out.push(length as u8);
    } else {
        let bytes: Vec<u8> = length.to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
        out.push(0x80 | bytes.len() as u8);
        out.extend(bytes);
    }
    out.extend_from_slice(content);
    out
}

fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    der(SEQUENCE, &parts.concat())
}

/// RFC 5280: two digits for the year until 2049.
fn time(at: Timestamp) -> Vec<u8> {
    let zoned = at.to_zoned(jiff::tz::TimeZone::UTC);
    if zoned.year() < 2050 {
        der(UTC_TIME, zoned.strftime("%y%m%d%H%M%SZ").to_string().as_bytes())
    } else {
        der(GENERALIZED_TIME, zoned.strftime("%Y%m%d%H%M%SZ").to_string().as_bytes())
    }
}

/// `2.5.29.number`, its value in an octet string.
fn extension(number: u8, critical: bool, value: &[u8]) -> Vec<u8> {
    let critical: &[u8] = if critical { &[0x01, 0x01, 0xff] } else { &[] };
    sequence(&[&[0x06, 0x03, 0x55, 0x1d, number], critical, &der(OCTET_STRING, value)])
}

/// Bits of KeyUsage by Kubernetes' names.
const KEY_USAGES: [(&str, u16); 10] = [
    ("signing", 0),
    ("digital signature", 0),
    ("content commitment", 1),
    ("key encipherment", 2),
    ("data encipherment", 3),
    ("key agreement", 4),
    ("cert sign", 5),
    ("crl sign", 6),
    ("encipher only", 7),
    ("decipher only", 8),
];

/// Encoded identifiers of extended usages by Kubernetes' names.
const EXTENDED_USAGES: [(&str, &[u8]); 13] = [
    ("any", &[0x55, 0x1d, 0x25, 0x00]),
    ("server auth", &[0x2b, 6, 1, 5, 5, 7, 3, 1]),
    ("client auth", &[0x2b, 6, 1, 5, 5, 7, 3, 2]),
    ("code signing", &[0x2b, 6, 1, 5, 5, 7, 3, 3]),
    ("email protection", &[0x2b, 6, 1, 5, 5, 7, 3, 4]),
    ("s/mime", &[0x2b, 6, 1, 5, 5, 7, 3, 4]),
    ("ipsec end system", &[0x2b, 6, 1, 5, 5, 7, 3, 5]),
    ("ipsec tunnel", &[0x2b, 6, 1, 5, 5, 7, 3, 6]),
    ("ipsec user", &[0x2b, 6, 1, 5, 5, 7, 3, 7]),
    ("timestamping", &[0x2b, 6, 1, 5, 5, 7, 3, 8]),
    ("ocsp signing", &[0x2b, 6, 1, 5, 5, 7, 3, 9]),
    ("microsoft sgc", &[0x2b, 6, 1, 4, 1, 0x82, 0x37, 10, 3, 3]),
    ("netscape sgc", &[0x60, 0x86, 0x48, 1, 0x86, 0xf8, 0x42, 4, 1]),
];

/// The extensions KeyUsage and ExtendedKeyUsage, as far as there is something to say.
fn usages(names: &[String]) -> Result<Vec<u8>, SigningError> {
    let (mut bits, mut extended, mut unknown) = (0u16, Vec::new(), Vec::new());
    for name in names {
        if let Some((_, bit)) = KEY_USAGES.iter().find(|(known, _)| known == name) {
            bits |= 0x8000 >> bit;
        } else if let Some((_, identifier)) = EXTENDED_USAGES.iter().find(|(known, _)| known == name) {
            extended.push(*identifier);
        } else {
            unknown.push(format!("{name:?}"));
        }
    }
    if !unknown.is_empty() {
        return Err(SigningError::Usage(unknown.join(" ")));
    }
    let mut out = Vec::new();
    if bits != 0 {
        let unused = bits.trailing_zeros();
        let [high, low] = bits.to_be_bytes();
        let content = if unused < 8 { vec![unused as u8, high, low] } else { vec![(unused - 8) as u8, high] };
        out.extend(extension(15, true, &der(BIT_STRING, &content)));
    }
    extended.sort_unstable();
    extended.dedup();
    if !extended.is_empty() {
        let identifiers: Vec<u8> = extended.into_iter().flat_map(|identifier| der(0x06, identifier)).collect();
        out.extend(extension(37, false, &der(SEQUENCE, &identifiers)));
    }
    Ok(out)
}

/// From when to when, and for what.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Terms {
    /// Kubernetes' names: `client auth`, `digital signature`, ….
    pub usages: Vec<String>,
    /// Valid from.
    pub not_before: Timestamp,
    /// Valid to; never beyond the authority's own end.
    pub not_after: Timestamp,
    /// 128 random bits.
    pub serial: u128,
}

/// A certificate and its key, with which others' certificates are signed.
pub struct Signer {
    key: KeyPair,
    /// The name of the authority, DER.
    name: Vec<u8>,
    /// Its key identifier; empty where its certificate has none.
    key_id: Vec<u8>,
    algorithm: &'static [u8],
    not_after: Timestamp,
}

impl std::fmt::Debug for Signer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Signer(until {})", self.not_after)
    }
}

/// The signature algorithm of a key, DER.
fn algorithm(key: &KeyPair) -> Result<&'static [u8], SigningError> {
    let own = key.algorithm();
    if own == &rcgen::PKCS_ECDSA_P256_SHA256 {
        Ok(&[0x30, 0x0a, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2])
    } else if own == &rcgen::PKCS_ECDSA_P384_SHA384 {
        Ok(&[0x30, 0x0a, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 3])
    } else if own == &rcgen::PKCS_ED25519 {
        Ok(&[0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70])
    } else if own == &rcgen::PKCS_RSA_SHA256 {
        Ok(&[0x30, 0x0d, 0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 0x0b, 0x05, 0x00])
    } else {
        Err(SigningError::Authority("the signing key is of a kind that is not known here".to_owned()))
    }
}

impl Signer {
    /// From the files of a certificate and its key (PKCS#8), PEM.
    pub fn load(certificate: &Path, key: &Path) -> Result<Self, SigningError> {
        let read = |path: &Path| {
            fs::read_to_string(path).map_err(|error| SigningError::Authority(format!("{}: {error}", path.display())))
        };
        Self::from_pem(&read(certificate)?, &read(key)?)
    }

    /// From a certificate and its key (PKCS#8), PEM.
    pub fn from_pem(certificate: &str, key: &str) -> Result<Self, SigningError> {
        let wrong = |what: &str, error: String| SigningError::Authority(format!("{what}: {error}"));
        let found = CertificateDer::from_pem_slice(certificate.as_bytes());
        let found = found.map_err(|error| wrong("the signing certificate", error.to_string()))?;
        let parsed = X509Certificate::from_der(&found).map_err(|error| wrong("the signing certificate", error.to_string()))?.1;
        let key = KeyPair::from_pem(key).map_err(|error| wrong("the signing key", error.to_string()))?;
        if parsed.public_key().subject_public_key.data.as_ref() != key.der_bytes() {
            return Err(SigningError::Authority("the signing key is not that of the certificate".to_owned()));
        }
        let key_id = parsed.iter_extensions().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
            _ => None,
        });
        let end = parsed.validity().not_after.timestamp();
        Ok(Self {
            algorithm: algorithm(&key)?,
            name: parsed.subject().as_raw().to_vec(),
            key_id: key_id.unwrap_or_default(),
            not_after: Timestamp::from_second(end).unwrap_or(Timestamp::MAX),
            key,
        })
    }

    /// Until when our own certificate is valid.
    pub fn not_after(&self) -> Timestamp {
        self.not_after
    }

    /// Makes the certificate, PEM.
    pub fn sign(&self, request: &SigningRequest, terms: &Terms) -> Result<String, SigningError> {
        if terms.not_before >= self.not_after {
            return Err(SigningError::Expired(self.not_after));
        }
        let end = terms.not_after.min(self.not_after);
        let mut extensions = usages(&terms.usages)?;
        // No authority itself.
        extensions.extend(extension(19, true, &sequence(&[])));
        if !self.key_id.is_empty() {
            extensions.extend(extension(35, false, &sequence(&[&der(0x80, &self.key_id)])));
        }
        if let Some(names) = request.alternative_names() {
            extensions.extend(extension(17, false, &names));
        }
        // The top bit is cleared: an integer in DER would be negative with it, and the one below set: it is never zero.
        let serial = (terms.serial >> 1) | (1 << 126);
        let body = sequence(&[
            &[0xa0, 0x03, INTEGER, 0x01, 0x02],
            &der(INTEGER, &serial.to_be_bytes()),
            self.algorithm,
            &self.name,
            &sequence(&[&time(terms.not_before), &time(end)]),
            &request.subject,
            &request.public_key,
            &der(0xa3, &der(SEQUENCE, &extensions)),
        ]);
        let signature = self.key.sign(&body).map_err(|error| SigningError::Authority(format!("failed to sign certificate: {error}")))?;
        let whole = sequence(&[&body, self.algorithm, &der(BIT_STRING, &[&[0], signature.as_slice()].concat())]);
        Ok(pem(&whole))
    }
}

/// As bytes travel in JSON.
pub fn base64(bytes: &[u8]) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.encode(bytes)
}

/// A key from PKCS#8, PEM.
pub fn key_from_pem(pem: &str) -> Result<KeyPair, SigningError> {
    KeyPair::from_pem(pem).map_err(|error| SigningError::Authority(error.to_string()))
}

fn pem(der: &[u8]) -> String {
    let text = base64(der);
    let mut out = String::from("-----BEGIN CERTIFICATE-----\n");
    for line in text.as_bytes().chunks(64) {
        out.push_str(&String::from_utf8_lossy(line));
        out.push('\n');
    }
    out.push_str("-----END CERTIFICATE-----\n");
    out
}

/// A signing request for `key`, PEM, as a node agent makes one.
pub fn request_pem(key: &KeyPair, common_name: &str, organizations: &[&str], hosts: &[String]) -> Result<String, SigningError> {
    let wrong = |error: rcgen::Error| SigningError::Request(error.to_string());
    if organizations.len() > 1 {
        // The library keeps one value per type of name.
        return Err(SigningError::Request("a request is made for one organization at most".to_owned()));
    }
    let mut params = rcgen::CertificateParams::new(hosts.to_vec()).map_err(wrong)?;
    params.distinguished_name = rcgen::DistinguishedName::new();
    organizations.iter().for_each(|name| params.distinguished_name.push(rcgen::DnType::OrganizationName, *name));
    params.distinguished_name.push(rcgen::DnType::CommonName, common_name);
    params.serialize_request(key).and_then(|request| request.pem()).map_err(wrong)
}

#[cfg(test)]
mod tests {
    use balsa_process::identity::Actor;
    use balsa_process::pki::{Authority, not_after};

    use super::*;

    fn signer(dir: &Path) -> Signer {
        Authority::open_or_create(dir).unwrap();
        Signer::load(&dir.join("ca.crt"), &dir.join("ca.key")).unwrap()
    }

    fn terms(usages: &[&str]) -> Terms {
        let from = Timestamp::from_second(1_800_000_000).unwrap();
        let usages = usages.iter().map(|&usage| usage.to_owned()).collect();
        Terms { usages, not_before: from, not_after: from + jiff::SignedDuration::from_hours(24), serial: u128::MAX }
    }

    #[test]
    fn a_request_becomes_a_certificate_that_tls_believes() {
        let dir = tempfile::tempdir().unwrap();
        let (key, hosts) = (KeyPair::generate().unwrap(), ["node1".to_owned(), "10.0.0.1".to_owned()]);
        let text = request_pem(&key, "system:node:node1", &["system:nodes"], &hosts).unwrap();
        let request = SigningRequest::from_pem(text.as_bytes()).unwrap();
        assert_eq!((request.common_name.as_str(), request.organizations.as_slice()), ("system:node:node1", ["system:nodes".to_owned()].as_slice()));
        assert_eq!((request.dns_names.as_slice(), request.addresses.len()), (["node1".to_owned()].as_slice(), 1));
        let made = signer(dir.path()).sign(&request, &terms(&["digital signature", "server auth", "client auth"])).unwrap();
        let found = CertificateDer::from_pem_slice(made.as_bytes()).unwrap();
        let (_, parsed) = X509Certificate::from_der(&found).unwrap();
        let authority = CertificateDer::from_pem_file(dir.path().join("ca.crt")).unwrap();
        let (_, authority) = X509Certificate::from_der(&authority).unwrap();
        parsed.verify_signature(Some(authority.public_key())).unwrap();
        assert_eq!(parsed.issuer(), authority.subject());
        let actor = Actor { user: "system:node:node1".into(), groups: vec!["system:nodes".into()] };
        assert_eq!(Actor::from_certificate(&found).unwrap(), actor);
        assert!(!parsed.is_ca());
        let usage = parsed.extended_key_usage().unwrap().unwrap().value;
        assert!(usage.server_auth && usage.client_auth && !usage.any);
        assert!(parsed.key_usage().unwrap().unwrap().value.digital_signature());
        assert_eq!(not_after(made.as_bytes()).unwrap().as_second(), 1_800_086_400);
        assert_eq!(parsed.subject_alternative_name().unwrap().unwrap().value.general_names.len(), 2);
    }

    #[test]
    fn what_is_no_request_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        assert!(SigningRequest::from_pem(b"nonsense").is_err());
        let key = KeyPair::generate().unwrap();
        let text = request_pem(&key, "a", &[], &[]).unwrap();
        let request = SigningRequest::from_pem(text.as_bytes()).unwrap();
        let signer = signer(dir.path());
        assert_eq!(signer.sign(&request, &terms(&["flying"])), Err(SigningError::Usage("\"flying\"".to_owned())));
        let late = Terms { not_before: signer.not_after(), ..terms(&[]) };
        assert!(matches!(signer.sign(&request, &late), Err(SigningError::Expired(_))));
        let other = KeyPair::generate().unwrap();
        let certificate = fs::read_to_string(dir.path().join("ca.crt")).unwrap();
        assert!(Signer::from_pem(&certificate, &other.serialize_pem()).is_err(), "another key");
    }
}
