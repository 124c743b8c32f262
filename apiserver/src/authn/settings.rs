//! Which bearer tokens are accepted.

use std::sync::Arc;

use super::oidc::Oidc;
use super::static_tokens::StaticTokens;

/// Accepted tokens besides ServiceAccount tokens, and the audiences of all tokens.
#[derive(Debug, Clone, Default)]
pub struct Tokens {
    /// From `--token-auth-file`.
    pub fixed: StaticTokens,
    /// Whether Secrets of kube-system are looked at for bootstrap tokens.
    pub bootstrap: bool,
    /// From `--oidc-issuer-url`.
    pub oidc: Option<Arc<Oidc>>,
    /// Audiences of this API; the issuer where none is named.
    pub audiences: Vec<String>,
}
