//! The keys that control-plane machines share. They pass through the API encrypted, with a key that is only in the join command.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, anyhow};
use balsa_process::tls::TlsFiles;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use sha2::{Digest as _, Sha256};

use crate::definition::layout::Layout;
use crate::definition::machine::STORE_CLIENT;
use crate::disk::pki::read;

/// Texts by their path below `pki`.
pub type Files = BTreeMap<String, String>;

/// Where a token's Secret has them.
pub const FIELD: &str = "balsa-control-plane";

/// The paths of a process's CA, certificate and key.
pub fn identity(folder: &str) -> [String; 3] {
    ["ca.crt", "tls.crt", "tls.key"].map(|name| format!("{folder}/{name}"))
}

pub fn of_store(TlsFiles { ca, cert, key }: &TlsFiles) -> Result<Files> {
    identity(STORE_CLIENT).into_iter().zip([ca, cert, key]).map(|(name, path)| Ok((name, read(path)?))).collect()
}

pub fn shared(layout: &Layout) -> Result<Files> {
    let of_etcd = (!layout.joined()?.store_endpoints.is_empty()).then(|| identity(STORE_CLIENT)).into_iter().flatten();
    let names = ["ca.crt", "ca.key", "sa.key"].map(str::to_owned).into_iter().chain(of_etcd);
    names.map(|name| read(&layout.state.join("pki").join(&name)).map(|text| (name, text))).collect()
}

/// A key encrypts one message, so the nonce is fixed.
fn cipher(key: &str) -> Result<(LessSafeKey, Nonce)> {
    let key = UnboundKey::new(&CHACHA20_POLY1305, &Sha256::digest(key)).map_err(|_| anyhow!("the key has a wrong length"))?;
    Ok((LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12])))
}

/// A new key, and the files encrypted with it.
pub fn encrypt(files: &Files) -> Result<(String, Vec<u8>)> {
    let (key, mut text) = (hex::encode(rand::random::<[u8; 32]>()), serde_json::to_vec(files)?);
    let (cipher, nonce) = cipher(&key)?;
    cipher.seal_in_place_append_tag(nonce, Aad::empty(), &mut text).map_err(|_| anyhow!("cannot encrypt the keys"))?;
    Ok((key, text))
}

pub fn decrypt(key: &str, mut text: Vec<u8>) -> Result<Files> {
    let (cipher, nonce) = cipher(key)?;
    let plain = cipher.open_in_place(nonce, Aad::empty(), &mut text).ok();
    Ok(serde_json::from_slice(plain.context("--key is not this token's: paste the whole command again")?)?)
}
