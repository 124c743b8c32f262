//! Checks signatures with the keys and algorithms that Kubernetes takes, for signing requests, certificates and TLS handshakes.
//!
//! `ring` checks the usual ones, because it is many times faster. RustCrypto's crates check those that it lacks.

use ring::digest;
use ring::signature::{self, UnparsedPublicKey, VerificationAlgorithm};
use rsa::pkcs1::DecodeRsaPublicKey as _;
use rsa::traits::PublicKeyParts as _;
use rsa::{Pkcs1v15Sign, Pss, PublicKey};
use sha2::{Sha256, Sha384, Sha512};
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::oid_registry::{OID_KEY_TYPE_EC_PUBLIC_KEY, OID_PKCS1_RSAENCRYPTION, OID_SIG_ED25519};
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

const P224: &str = "1.3.132.0.33";
const P256: &str = "1.2.840.10045.3.1.7";
const P384: &str = "1.3.132.0.34";
const P521: &str = "1.3.132.0.35";

/// The digest that is signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hash {
    Sha1,
    Sha256,
    Sha384,
    Sha512,
}

impl Hash {
    fn of(self, message: &[u8]) -> digest::Digest {
        let algorithm = match self {
            Self::Sha1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
            Self::Sha256 => &digest::SHA256,
            Self::Sha384 => &digest::SHA384,
            Self::Sha512 => &digest::SHA512,
        };
        digest::digest(algorithm, message)
    }
}

/// A signature algorithm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    RsaPkcs1(Hash),
    /// With a salt as long as the digest.
    RsaPss(Hash),
    /// On the curve of the key.
    Ecdsa(Hash),
    Ed25519,
}

impl Algorithm {
    /// The one that a certificate or a request names, if Kubernetes knows it.
    pub fn named(identifier: &AlgorithmIdentifier<'_>) -> Option<Self> {
        Some(match identifier.algorithm.to_id_string().as_str() {
            "1.2.840.113549.1.1.5" | "1.3.14.3.2.29" => Self::RsaPkcs1(Hash::Sha1),
            "1.2.840.113549.1.1.11" => Self::RsaPkcs1(Hash::Sha256),
            "1.2.840.113549.1.1.12" => Self::RsaPkcs1(Hash::Sha384),
            "1.2.840.113549.1.1.13" => Self::RsaPkcs1(Hash::Sha512),
            "1.2.840.113549.1.1.10" => {
                let parameters = RsaSsaPssParams::try_from(identifier.parameters.as_ref()?).ok()?;
                Self::RsaPss(match parameters.hash_algorithm_oid().to_id_string().as_str() {
                    "2.16.840.1.101.3.4.2.1" => Hash::Sha256,
                    "2.16.840.1.101.3.4.2.2" => Hash::Sha384,
                    "2.16.840.1.101.3.4.2.3" => Hash::Sha512,
                    _ => return None,
                })
            }
            "1.2.840.10045.4.1" => Self::Ecdsa(Hash::Sha1),
            "1.2.840.10045.4.3.2" => Self::Ecdsa(Hash::Sha256),
            "1.2.840.10045.4.3.3" => Self::Ecdsa(Hash::Sha384),
            "1.2.840.10045.4.3.4" => Self::Ecdsa(Hash::Sha512),
            "1.3.101.112" => Self::Ed25519,
            _ => return None,
        })
    }

    /// SHA-1 is good for a request's proof of its key, but not for a certificate.
    pub fn uses_sha1(self) -> bool {
        matches!(self, Self::RsaPkcs1(Hash::Sha1) | Self::Ecdsa(Hash::Sha1))
    }

    /// Whether `key` has signed `message`.
    pub fn verifies(self, key: &SubjectPublicKeyInfo<'_>, message: &[u8], signature: &[u8]) -> bool {
        let signed = Signed { key: &key.subject_public_key.data, message, signature };
        let kind = &key.algorithm.algorithm;
        match self {
            Self::RsaPkcs1(hash) => *kind == OID_PKCS1_RSAENCRYPTION && signed.by_rsa_pkcs1(hash),
            Self::RsaPss(hash) => *kind == OID_PKCS1_RSAENCRYPTION && signed.by_rsa_pss(hash),
            Self::Ecdsa(hash) => {
                let curve = key.algorithm.parameters.as_ref().and_then(|curve| curve.as_oid().ok());
                *kind == OID_KEY_TYPE_EC_PUBLIC_KEY && curve.is_some_and(|curve| signed.by_ecdsa(&curve.to_id_string(), hash))
            }
            Self::Ed25519 => *kind == OID_SIG_ED25519 && signed.by(&signature::ED25519),
        }
    }
}

/// Whether a request's own key has signed it.
pub fn is_self_signed(request: &X509CertificationRequest<'_>) -> bool {
    let info = &request.certification_request_info;
    Algorithm::named(&request.signature_algorithm)
        .is_some_and(|algorithm| algorithm.verifies(&info.subject_pki, info.raw, &request.signature_value.data))
}

struct Signed<'a> {
    key: &'a [u8],
    message: &'a [u8],
    signature: &'a [u8],
}

impl Signed<'_> {
    fn by(&self, algorithm: &'static dyn VerificationAlgorithm) -> bool {
        UnparsedPublicKey::new(algorithm, self.key).verify(self.message, self.signature).is_ok()
    }

    fn by_rsa_pkcs1(&self, hash: Hash) -> bool {
        match hash {
            Hash::Sha1 => self.by(&signature::RSA_PKCS1_1024_8192_SHA1_FOR_LEGACY_USE_ONLY),
            Hash::Sha256 => self.by(&signature::RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY),
            Hash::Sha384 => {
                self.by(&signature::RSA_PKCS1_2048_8192_SHA384) || self.by_short_rsa(Pkcs1v15Sign::new::<Sha384>(), hash)
            }
            Hash::Sha512 => self.by(&signature::RSA_PKCS1_1024_8192_SHA512_FOR_LEGACY_USE_ONLY),
        }
    }

    fn by_rsa_pss(&self, hash: Hash) -> bool {
        match hash {
            Hash::Sha1 => false,
            Hash::Sha256 => self.by(&signature::RSA_PSS_2048_8192_SHA256) || self.by_short_rsa(Pss::<Sha256>::new(), hash),
            Hash::Sha384 => self.by(&signature::RSA_PSS_2048_8192_SHA384) || self.by_short_rsa(Pss::<Sha384>::new(), hash),
            Hash::Sha512 => self.by(&signature::RSA_PSS_2048_8192_SHA512) || self.by_short_rsa(Pss::<Sha512>::new(), hash),
        }
    }

    /// With a key that is too short for `ring`, and long enough for Go.
    fn by_short_rsa(&self, scheme: impl rsa::traits::SignatureScheme, hash: Hash) -> bool {
        let key = PublicKey::from_pkcs1_der(self.key).ok().filter(|key| (1024..2048).contains(&key.n().bit_width()));
        key.is_some_and(|key| key.verify(scheme, hash.of(self.message).as_ref(), self.signature).is_ok())
    }

    fn by_ecdsa(&self, curve: &str, hash: Hash) -> bool {
        macro_rules! on_curve {
            ($curve:ident) => {{
                use $curve::ecdsa::signature::hazmat::PrehashVerifier as _;

                let digest = hash.of(self.message);
                $curve::ecdsa::VerifyingKey::from_sec1_bytes(self.key)
                    .and_then(|key| key.verify_prehash(digest.as_ref(), &$curve::ecdsa::Signature::from_der(self.signature)?))
                    .is_ok()
            }};
        }
        match (curve, hash) {
            (P256, Hash::Sha256) => self.by(&signature::ECDSA_P256_SHA256_ASN1),
            (P256, Hash::Sha384) => self.by(&signature::ECDSA_P256_SHA384_ASN1),
            (P384, Hash::Sha256) => self.by(&signature::ECDSA_P384_SHA256_ASN1),
            (P384, Hash::Sha384) => self.by(&signature::ECDSA_P384_SHA384_ASN1),
            (P224, _) => on_curve!(p224),
            (P256, _) => on_curve!(p256),
            (P384, _) => on_curve!(p384),
            (P521, _) => on_curve!(p521),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use x509_parser::pem::Pem;
    use x509_parser::prelude::FromDer as _;

    use super::*;

    /// Made by `openssl req`. Each common name says how, and starts with `refused` if kube-apiserver refuses the request.
    const REQUESTS: &[u8] = include_bytes!("key_kinds.pem");

    #[test]
    fn requests_with_each_kind_of_key_are_judged_as_by_kubernetes() {
        let blocks = Vec::from_iter(Pem::iter_from_buffer(REQUESTS).map(|block| block.unwrap().contents));
        assert_eq!(blocks.len(), 17);
        for mut der in blocks {
            let request = X509CertificationRequest::from_der(&der).unwrap().1;
            let name = request.certification_request_info.subject.to_string();
            assert_eq!(is_self_signed(&request), !name.starts_with("CN=refused"), "{name}");
            *der.last_mut().unwrap() ^= 1;
            assert!(!is_self_signed(&X509CertificationRequest::from_der(&der).unwrap().1), "{name}, changed");
        }
    }
}
