//! Verifies a server's certificate against a `caBundle` as Go does.
//!
//! Beyond rustls, Go accepts a certificate that is itself in the bundle and one that says `CA:TRUE`, and it checks the roots' dates.

use std::sync::{Arc, LazyLock};

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore};
use x509_parser::prelude::{ASN1Time, FromDer as _, X509Certificate, X509Version};

/// From the distribution's files, or from `SSL_CERT_FILE` and `SSL_CERT_DIR`.
static SYSTEM: LazyLock<Vec<CertificateDer<'static>>> = LazyLock::new(|| rustls_native_certs::load_native_certs().certs);

#[derive(Debug)]
pub struct Bundle {
    /// `None`: the system's.
    certificates: Option<Vec<CertificateDer<'static>>>,
    provider: Arc<CryptoProvider>,
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| parsed)
}

fn may_sign(certificate: &X509Certificate<'_>, now: ASN1Time) -> bool {
    certificate.validity().is_valid_at(now) && (certificate.is_ca() || certificate.version() == X509Version::V1)
}

/// Name constraints are not evaluated here, so an issuer that has any does not count.
fn has_signed(issuer: &X509Certificate<'_>, leaf: &X509Certificate<'_>) -> bool {
    issuer.subject() == leaf.issuer()
        && matches!(issuer.name_constraints(), Ok(None))
        && leaf.verify_signature(Some(issuer.public_key())).is_ok()
}

/// What is left to check of a certificate that is trusted without a chain, but for its name.
fn check_usable(leaf: &X509Certificate<'_>, now: ASN1Time) -> Result<(), CertificateError> {
    let usage = leaf.extended_key_usage().map_err(|_| CertificateError::BadEncoding)?;
    if !leaf.validity().is_valid_at(now) {
        Err(CertificateError::Expired)
    } else if usage.is_some_and(|usage| !usage.value.server_auth && !usage.value.any) {
        Err(CertificateError::InvalidPurpose)
    } else {
        Ok(())
    }
}

impl Bundle {
    /// Parts that are not certificates are skipped.
    pub fn new(pem: &[u8], provider: Arc<CryptoProvider>) -> Result<Self, String> {
        let certificates = Vec::from_iter(CertificateDer::pem_slice_iter(pem).flatten().filter(|one| parse(one).is_some()));
        if certificates.is_empty() && !pem.is_empty() {
            return Err("unable to load root certificates: caBundle holds no certificate in PEM".to_owned());
        }
        Ok(Self { certificates: (!pem.is_empty()).then_some(certificates), provider })
    }

    /// A [`balsa_process::tls::Check`].
    pub fn check(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Error> {
        let (leaf, parsed) = (parse(end_entity).ok_or(CertificateError::BadEncoding)?, ParsedCertificate::try_from(end_entity)?);
        let time = ASN1Time::from_timestamp(now.as_secs().cast_signed()).map_err(|_| Error::FailedToGetCurrentTime)?;
        let trusted = self.certificates.as_ref().unwrap_or_else(|| &SYSTEM);
        let issuers = || trusted.iter().filter_map(|der| Some((der, parse(der).filter(|issuer| may_sign(issuer, time))?)));
        if trusted.contains(end_entity) {
            check_usable(&leaf, time)?;
        } else if leaf.is_ca() {
            issuers().find(|(_, issuer)| has_signed(issuer, &leaf)).ok_or(CertificateError::UnknownIssuer)?;
            check_usable(&leaf, time)?;
        } else {
            let (mut roots, algorithms) = (RootCertStore::empty(), self.provider.signature_verification_algorithms.all);
            roots.add_parsable_certificates(issuers().map(|(der, _)| der.clone()));
            verify_server_cert_signed_by_trust_anchor(&parsed, &roots, intermediates, now, algorithms)?;
        }
        verify_server_name(&parsed, name)
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{
        BasicConstraints, Certificate, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, date_time_ymd,
    };

    use super::*;

    type Made = (Certificate, Issuer<'static, KeyPair>);

    /// For the name `hook`, unless the words say otherwise.
    fn make(words: &str, issuer: Option<&Made>) -> Made {
        let mut params =
            CertificateParams::new([if words.contains("other") { "other" } else { "hook" }.to_owned()]).expect("a name");
        params.distinguished_name.push(DnType::CommonName, words);
        params.is_ca = if words.contains("ca") { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::ExplicitNoCa };
        params.not_after = date_time_ymd(if words.contains("expired") { 2001 } else { 3001 }, 1, 1);
        params.extended_key_usages.extend(words.contains("client").then_some(ExtendedKeyUsagePurpose::ClientAuth));
        let key = KeyPair::generate().expect("a key");
        let certificate = issuer.map_or_else(|| params.self_signed(&key), |(_, issuer)| params.signed_by(&key, issuer));
        (certificate.expect("a certificate"), Issuer::new(params, key))
    }

    fn bundle(pem: &str) -> Result<Bundle, String> {
        Bundle::new(pem.as_bytes(), balsa_process::tls::provider())
    }

    fn accepts(pem: &str, (served, _): &Made, between: &[CertificateDer<'_>]) -> bool {
        let name = ServerName::try_from("hook").expect("a name");
        bundle(pem).expect("a bundle").check(served.der(), between, &name, UnixTime::now()).is_ok()
    }

    #[test]
    fn a_certificate_is_trusted_by_its_issuer_or_by_itself_and_still_checked() {
        let (root, stranger) = (make("root ca", None), make("root ca", None));
        for kind in ["leaf", "ca"] {
            for flaw in ["", "expired", "other", "client"] {
                let (signed, own) = (make(&format!("{kind} {flaw}"), Some(&root)), make(&format!("{kind} {flaw}"), None));
                for (trusted, served) in [(&root, &signed), (&signed, &signed), (&own, &own)] {
                    assert_eq!(accepts(&trusted.0.pem(), served, &[]), flaw.is_empty(), "{kind} {flaw}");
                    assert!(!accepts(&stranger.0.pem(), served, &[]) && !accepts("", served, &[]), "{kind} {flaw}");
                }
            }
        }
    }

    #[test]
    fn an_issuer_has_to_be_a_valid_authority() {
        let root = make("root ca", None);
        let between = make("second ca", Some(&root));
        assert!(accepts(&root.0.pem(), &make("leaf", Some(&between)), &[between.0.der().clone()]));
        for issuer in ["expired ca", "plain"].map(|words| make(words, None)) {
            assert!(["leaf", "ca"].iter().all(|kind| !accepts(&issuer.0.pem(), &make(kind, Some(&issuer)), &[])));
        }
    }

    #[test]
    fn a_bundle_may_hold_other_things_but_not_only() {
        let (own, broken) = (make("leaf", None), "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
        assert!(accepts(&format!("a comment\n{broken}{}", own.0.pem()).replace('\n', "\r\n"), &own, &[]));
        assert!(bundle(broken).is_err() && bundle("\n").is_err());
    }
}
