//! Which bearer tokens are accepted.

use super::static_tokens::StaticTokens;

/// Accepted tokens besides ServiceAccount tokens, and the audiences of all tokens.
#[derive(Debug, Clone, Default)]
pub struct Tokens {
    /// From `--token-auth-file`.
    pub fixed: StaticTokens,
    /// Whether Secrets of kube-system are looked at for bootstrap tokens.
    pub bootstrap: bool,
    /// Audiences of this API; the issuer where none is named.
    pub audiences: Vec<String>,
}
