//! The keys of ServiceAccount tokens: RSA signs with RS256, and P-256 with ES256.

use anyhow::{Context as _, anyhow, bail};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::rsa::PublicKeyComponents;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _, RSA_PKCS1_2048_8192_SHA256,
    RSA_PKCS1_SHA256, RsaKeyPair, UnparsedPublicKey,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{PrivateKeyDer, alg_id};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

enum Pair {
    Rsa(RsaKeyPair),
    Ecdsa(EcdsaKeyPair),
}

pub struct TokenKey {
    pair: Pair,
    id: String,
}

impl TokenKey {
    /// RSA in PKCS #1 or PKCS #8, or P-256 in PKCS #8.
    pub fn from_pem(pem: &[u8]) -> anyhow::Result<Self> {
        const WANTED: &str = "--service-account-key must be an RSA key of 2048, 3072 or 4096 bits, or a P-256 key in PKCS#8 form";
        let pair = match PrivateKeyDer::from_pem_slice(pem).context("--service-account-key holds no private key")? {
            PrivateKeyDer::Pkcs1(der) => RsaKeyPair::from_der(der.secret_pkcs1_der()).map(Pair::Rsa),
            PrivateKeyDer::Pkcs8(der) => {
                let der = der.secret_pkcs8_der();
                ecdsa(der).or_else(|_| RsaKeyPair::from_pkcs8(der).map(Pair::Rsa))
            }
            _ => bail!("{WANTED} (BEGIN PRIVATE KEY)"),
        };
        Ok(Self::new(pair.map_err(|error| anyhow!("{WANTED}: {error}"))?))
    }

    /// A P-256 key, which takes no time to make.
    pub fn generate() -> anyhow::Result<Self> {
        let document = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &SystemRandom::new()).ok();
        document.and_then(|document| ecdsa(document.as_ref()).ok()).map(Self::new).context("cannot generate a signing key")
    }

    fn new(pair: Pair) -> Self {
        let digest = match &pair {
            Pair::Rsa(pair) => Sha256::digest(rustls::sign::public_key_to_spki(&alg_id::RSA_ENCRYPTION, pair.public_key())),
            // Kubernetes hashes the whole SubjectPublicKeyInfo here too, but tokens with this ID are in use.
            Pair::Ecdsa(pair) => Sha256::digest(pair.public_key()),
        };
        Self { pair, id: URL_SAFE_NO_PAD.encode(digest) }
    }

    /// A token's `kid`.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// A token's `alg`.
    pub fn algorithm(&self) -> &'static str {
        match self.pair {
            Pair::Rsa(_) => "RS256",
            Pair::Ecdsa(_) => "ES256",
        }
    }

    pub fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        match &self.pair {
            Pair::Rsa(pair) => {
                let mut signature = vec![0; pair.public().modulus_len()];
                pair.sign(&RSA_PKCS1_SHA256, &random, message, &mut signature).ok().map(|()| signature)
            }
            Pair::Ecdsa(pair) => pair.sign(&random, message).ok().map(|signature| signature.as_ref().to_vec()),
        }
    }

    pub fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        let public = match &self.pair {
            Pair::Rsa(pair) => UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, pair.public_key().as_ref()),
            Pair::Ecdsa(pair) => UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, pair.public_key().as_ref()),
        };
        public.verify(message, signature).is_ok()
    }

    /// The public key as a JSON Web Key.
    pub fn jwk(&self) -> Value {
        let (id, algorithm) = (self.id(), self.algorithm());
        match &self.pair {
            Pair::Rsa(pair) => {
                let PublicKeyComponents::<Vec<u8>> { n, e } = pair.public().into();
                json!({"use": "sig", "kty": "RSA", "kid": id, "alg": algorithm,
                    "n": URL_SAFE_NO_PAD.encode(n), "e": URL_SAFE_NO_PAD.encode(e)})
            }
            Pair::Ecdsa(pair) => {
                // 0x04, x, y.
                let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
                json!({"use": "sig", "kty": "EC", "kid": id, "crv": "P-256", "alg": algorithm,
                    "x": URL_SAFE_NO_PAD.encode(x), "y": URL_SAFE_NO_PAD.encode(y)})
            }
        }
    }
}

fn ecdsa(pkcs8: &[u8]) -> Result<Pair, ring::error::KeyRejected> {
    EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, pkcs8, &SystemRandom::new()).map(Pair::Ecdsa)
}

#[cfg(test)]
mod tests {
    use balsa_process::pki::KeyKind;
    use jsonwebtoken::{Algorithm, DecodingKey, crypto};

    use super::*;

    #[test]
    fn another_library_verifies_signatures_by_the_published_key() {
        for (kind, algorithm) in [(KeyKind::Rsa, Algorithm::RS256), (KeyKind::Ecdsa, Algorithm::ES256)] {
            let key = TokenKey::from_pem(kind.generate().unwrap().as_bytes()).unwrap();
            assert_eq!(key.algorithm().parse::<Algorithm>().unwrap(), algorithm);
            let signature = key.sign(b"text").unwrap();
            assert!(key.has_signed(b"text", &signature) && !key.has_signed(b"other", &signature));
            let published = DecodingKey::from_jwk(&serde_json::from_value(key.jwk()).unwrap()).unwrap();
            assert!(crypto::verify(&URL_SAFE_NO_PAD.encode(signature), b"text", &published, algorithm).unwrap());
        }
    }

    #[test]
    fn the_id_of_a_p256_key_is_that_of_earlier_releases() {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let key = TokenKey::from_pem(pair.serialize_pem().as_bytes()).unwrap();
        assert_eq!(key.id(), URL_SAFE_NO_PAD.encode(Sha256::digest(pair.public_key_raw())));
    }
}
