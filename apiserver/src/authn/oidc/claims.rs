//! An ID token, and the user that its claims describe. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::DecodingKey;
use serde_json::Value;

use super::OidcFlags;
use crate::authn::{AUTHENTICATED, Caller};

/// By how many seconds the issuer's clock may be ahead.
const LEEWAY: f64 = 60.0;

/// A JWT that has not been verified.
pub struct Token<'t> {
    signed: &'t str,
    signature: &'t str,
    algorithm: String,
    claims: Value,
}

/// A claim that is a string, a list of strings, or absent.
fn strings(claim: &Value) -> Option<Vec<&str>> {
    match claim {
        Value::Null => Some(Vec::new()),
        Value::Array(items) => items.iter().map(Value::as_str).collect(),
        other => Some(vec![other.as_str()?]),
    }
}

impl<'t> Token<'t> {
    pub(super) fn parse(token: &'t str) -> Option<Self> {
        let json = |part: &str| serde_json::from_slice::<Value>(&URL_SAFE_NO_PAD.decode(part).ok()?).ok();
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        Some(Self { signed, signature, algorithm: json(header)?["alg"].as_str()?.to_owned(), claims: json(claims)? })
    }

    pub(super) fn is_of(&self, issuer: &str) -> bool {
        // Google may leave out the scheme.
        self.claims["iss"] == issuer || (issuer == "https://accounts.google.com" && self.claims["iss"] == "accounts.google.com")
    }

    pub(super) fn is_signed_by(&self, key: &DecodingKey) -> bool {
        let verify = |algorithm| jsonwebtoken::crypto::verify(self.signature, self.signed.as_bytes(), key, algorithm);
        self.algorithm.parse().and_then(verify).unwrap_or(false)
    }

    fn check(&self, flags: &OidcFlags, now: f64) -> Result<(), String> {
        let claims = &self.claims;
        if !flags.oidc_signing_algs.contains(&self.algorithm) {
            return Err(format!("the token's algorithm is not in --oidc-signing-algs={}", flags.oidc_signing_algs.join(",")));
        }
        let client = flags.oidc_client_id.as_deref().unwrap_or_default();
        if !strings(&claims["aud"]).is_some_and(|audiences| audiences.contains(&client)) {
            return Err(format!("the token's audiences do not include {client:?}"));
        }
        if claims["exp"].as_f64().is_none_or(|end| end < now) {
            return Err("the token has expired".to_owned());
        }
        if claims.get("nbf").is_some_and(|start| start.as_f64().is_none_or(|start| start > now + LEEWAY)) {
            return Err("the token is not valid yet".to_owned());
        }
        if flags.oidc_username_claim == "email" && claims.get("email_verified").is_some_and(|verified| *verified != true) {
            return Err("the token's email is not verified".to_owned());
        }
        match flags.oidc_required_claim.iter().find(|(key, value)| claims[key] != *value) {
            Some((key, _)) => Err(format!("the claim {key:?} does not have the required value")),
            None => Ok(()),
        }
    }

    /// Checks all but the issuer and the signature.
    pub(super) fn caller(&self, flags: &OidcFlags, now: i64) -> Result<Caller, String> {
        self.check(flags, now as f64)?;
        let claim = &flags.oidc_username_claim;
        let name = self.claims[claim].as_str().filter(|name| !name.is_empty());
        let name = name.ok_or_else(|| format!("the token has no user name in the claim {claim:?}"))?;
        let user = match flags.oidc_username_prefix.as_str() {
            "-" => name.to_owned(),
            "" if claim != "email" => format!("{}#{name}", flags.oidc_issuer_url.as_deref().unwrap_or_default()),
            prefix => format!("{prefix}{name}"),
        };
        let mut caller = Caller { user, ..Caller::default() };
        if let Some(claim) = &flags.oidc_groups_claim {
            let groups = strings(&self.claims[claim]).ok_or_else(|| format!("the claim {claim:?} is not a list of strings"))?;
            caller.groups.extend(groups.iter().map(|group| format!("{}{group}", flags.oidc_groups_prefix)));
        }
        caller.groups.push(AUTHENTICATED.to_owned());
        if let Some(id) = self.claims["jti"].as_str() {
            caller.extra.insert("authentication.kubernetes.io/credential-id".to_owned(), vec![format!("JTI={id}")]);
        }
        Ok(caller)
    }
}
