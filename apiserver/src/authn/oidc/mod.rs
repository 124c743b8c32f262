//! Login by OpenID Connect: ID tokens of one issuer, with kube-apiserver's `--oidc-*` flags.
//!
//! The issuer's keys are fetched when a token fits none of the known ones. So the issuer may start later, and may rotate its keys.

mod claims;
mod fetch;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use balsa_process::lock::Mutex;
use jsonwebtoken::DecodingKey;
use serde_json::Value;
use tokio::time::Instant;

use super::Caller;
use crate::dial::{Dial, Trust, trusting};
pub use claims::Token;
use fetch::Client;

/// The least time between two fetches, because any client can cause one with a made-up token.
const PAUSE: Duration = Duration::from_secs(1);
const ALGORITHMS: [&str; 8] = ["RS256", "RS384", "RS512", "ES256", "ES384", "PS256", "PS384", "PS512"];

/// The flags, with kube-apiserver's names.
#[derive(Debug, Clone, clap::Args)]
#[group(requires_all = ["oidc_issuer_url", "oidc_client_id"])]
pub struct OidcFlags {
    /// Accept ID tokens of this OpenID Connect issuer.
    #[arg(long, env = "BALSA_OIDC_ISSUER_URL", value_name = "URL", value_parser = issuer_url)]
    oidc_issuer_url: Option<String>,
    /// The audience that ID tokens must have.
    #[arg(long, env = "BALSA_OIDC_CLIENT_ID")]
    oidc_client_id: Option<String>,
    /// CA (PEM) of the issuer's certificate (default: the system's roots).
    #[arg(long, env = "BALSA_OIDC_CA_FILE", value_name = "FILE")]
    oidc_ca_file: Option<PathBuf>,
    /// The claim with the user's name.
    #[arg(long, env = "BALSA_OIDC_USERNAME_CLAIM", default_value = "sub")]
    oidc_username_claim: String,
    /// Prefix of user names, or `-` for none (default: `ISSUER#`, and none for the claim `email`).
    #[arg(long, env = "BALSA_OIDC_USERNAME_PREFIX", default_value = "")]
    oidc_username_prefix: String,
    /// The claim with the user's groups.
    #[arg(long, env = "BALSA_OIDC_GROUPS_CLAIM")]
    oidc_groups_claim: Option<String>,
    /// Prefix of group names.
    #[arg(long, env = "BALSA_OIDC_GROUPS_PREFIX", default_value = "")]
    oidc_groups_prefix: String,
    /// Claims that ID tokens must have, separated by commas.
    #[arg(long, env = "BALSA_OIDC_REQUIRED_CLAIM", value_name = "KEY=VALUE", value_delimiter = ',', value_parser = required_claim)]
    oidc_required_claim: Vec<(String, String)>,
    /// Accepted signing algorithms, separated by commas.
    #[arg(long, env = "BALSA_OIDC_SIGNING_ALGS", value_delimiter = ',', default_value = "RS256", value_parser = ALGORITHMS)]
    oidc_signing_algs: Vec<String>,
    /// Addresses to try when the issuer does not answer at its own, separated by commas. The certificate must still be the issuer's.
    #[arg(long, env = "BALSA_OIDC_FALLBACK_ADDRESSES", value_name = "HOST:PORT", value_delimiter = ',')]
    oidc_fallback_addresses: Vec<String>,
}

fn issuer_url(text: &str) -> Result<String, String> {
    fetch::https_url(text)?;
    if text.contains(['?', '#', '@']) {
        return Err("an issuer's URL has no query, fragment or user".to_owned());
    }
    Ok(text.to_owned())
}

fn required_claim(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("use KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

/// Verifies the tokens of the issuer.
#[derive(Debug)]
pub struct Oidc {
    flags: OidcFlags,
    issuer: String,
    client: Client,
    keys: Mutex<Arc<Vec<DecodingKey>>>,
    /// Locked during a fetch.
    last_fetch: tokio::sync::Mutex<Option<Fetch>>,
}

#[derive(Debug)]
struct Fetch {
    began_at: Instant,
    /// `None` if its request was cancelled.
    outcome: Option<Result<(), String>>,
}

impl Oidc {
    /// `None` without an issuer. It is not contacted yet.
    pub fn load(flags: &OidcFlags) -> anyhow::Result<Option<Self>> {
        let Some(issuer) = flags.oidc_issuer_url.clone() else { return Ok(None) };
        let read =
            |path: &PathBuf| balsa_process::files::read(path).with_context(|| format!("--oidc-ca-file {}", path.display()));
        let roots = flags.oidc_ca_file.as_ref().map(read).transpose()?;
        anyhow::ensure!(roots.as_ref().is_none_or(|pem| !pem.is_empty()), "--oidc-ca-file is empty");
        let tls = trusting(&Trust::Bundle(roots.unwrap_or_default()), None)
            .ok()
            .context("--oidc-ca-file holds no certificate in PEM")?;
        let client = Client { tls: Arc::new(tls), fallbacks: flags.oidc_fallback_addresses.clone() };
        Ok(Some(Self { flags: flags.clone(), issuer, client, keys: Mutex::default(), last_fetch: Default::default() }))
    }

    /// The token, if it names this issuer.
    pub fn recognize<'t>(&self, token: &'t str) -> Option<Token<'t>> {
        Token::parse(token).filter(|token| token.is_of(&self.issuer))
    }

    /// The token's user. `now` is in seconds. The error never shows the token.
    pub async fn verify(&self, token: &Token<'_>, dial: Option<&dyn Dial>, now: i64) -> Result<Caller, String> {
        let caller = token.caller(&self.flags, now)?;
        let is_signed = || {
            let keys = self.keys.lock().clone();
            keys.iter().any(|key| token.is_signed_by(key))
        };
        if !is_signed() {
            self.refresh(dial).await.map_err(|cause| format!("cannot fetch the keys of {}: {cause}", self.issuer))?;
            if !is_signed() {
                return Err("the token is not signed by a key of the issuer".to_owned());
            }
        }
        Ok(caller)
    }

    /// Returns after a fetch that began after this call. Concurrent calls share one.
    async fn refresh(&self, dial: Option<&dyn Dial>) -> Result<(), String> {
        let asked_at = Instant::now();
        let mut last = self.last_fetch.lock().await;
        match &*last {
            Some(Fetch { began_at, outcome: Some(outcome) }) if *began_at > asked_at => return outcome.clone(),
            Some(Fetch { began_at, .. }) => tokio::time::sleep_until(*began_at + PAUSE).await,
            None => {}
        }
        let fetch = last.insert(Fetch { began_at: Instant::now(), outcome: None });
        let outcome = self.fetch_keys(dial).await;
        fetch.outcome = Some(outcome.clone());
        outcome
    }

    async fn fetch_keys(&self, dial: Option<&dyn Dial>) -> Result<(), String> {
        let url = format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'));
        let discovery = self.client.get(&url, dial).await?;
        if discovery["issuer"] != self.issuer {
            return Err(format!("{url} names another issuer, {}", discovery["issuer"]));
        }
        let url = discovery["jwks_uri"].as_str().ok_or_else(|| format!("{url} has no jwks_uri"))?;
        let set = self.client.get(url, dial).await?;
        let keys = set["keys"].as_array().ok_or_else(|| format!("{url} is not a key set"))?;
        *self.keys.lock() = Arc::new(keys.iter().filter_map(signing_key).collect());
        Ok(())
    }
}

/// A set may also have keys for encryption, and of other types.
fn signing_key(key: &Value) -> Option<DecodingKey> {
    let part = |name: &str| key[name].as_str().unwrap_or_default().trim_end_matches('=');
    match part("kty") {
        _ if part("use") == "enc" => None,
        "RSA" => DecodingKey::from_rsa_components(part("n"), part("e")).ok(),
        "EC" => DecodingKey::from_ec_components(part("x"), part("y")).ok(),
        _ => None,
    }
}
