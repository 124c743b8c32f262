//! Client certificates on the REST port, as kube-apiserver treats them.
//!
//! The [`handshake`] only proves that the client has the key of its certificate. Whether the certificate is trusted is
//! decided here, so that a bad one leads to 401, and does no harm beside a good token.

pub mod chain;
pub mod handshake;
mod name_constraints;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::Arc;

use balsa_process::identity::Actor;
use balsa_process::lock::Mutex;
use rustls::pki_types::CertificateDer;
use sha2::{Digest as _, Sha256};
use x509_parser::prelude::X509Certificate;

use self::chain::{Roots, parse};
use super::Caller;
use super::front_proxy::FrontProxy;

/// Kubernetes' attribute for a user's UID in a subject.
const UID: &str = "1.3.6.1.4.1.57683.2";

/// What a connection proves about its client.
#[derive(Debug, Clone)]
pub enum Peer {
    /// A verified client certificate.
    Certified(Caller),
    /// The certificate of a proxy in front, which names the caller in headers; and its holder, where the cluster's own
    /// authority vouches for it too.
    Proxy(Option<Caller>),
    /// No certificate: a token may follow.
    Unknown,
    /// A certificate that is not trusted: a token may follow, but the request is never anonymous.
    Rejected,
    /// Plaintext on loopback: everybody is administrator.
    Loopback,
}

/// The certificates that the client of one connection has sent.
pub struct Presented {
    /// The client's own is the first.
    chain: Vec<CertificateDer<'static>>,
    /// The CAs of users.
    roots: Arc<Roots>,
    /// The last verdict, and the seconds in which it holds.
    verdict: Mutex<(Peer, Range<i64>)>,
}

impl Presented {
    pub fn new(chain: Vec<CertificateDer<'static>>, roots: Arc<Roots>) -> Self {
        Self { chain, roots, verdict: Mutex::new((Peer::Rejected, 0..0)) }
    }

    /// What the certificates prove at `now`. They are verified again only after one of them, or a CA, has become valid or expired.
    pub fn peer(&self, proxy: Option<&FrontProxy>, now: i64) -> Peer {
        let mut verdict = self.verdict.lock();
        if !verdict.1.contains(&now) {
            let roots = self.roots.iter().chain(proxy.iter().flat_map(|proxy| proxy.roots().iter()));
            *verdict = (self.judge(proxy, now), unchanged_period(self.chain.iter().chain(roots), now));
        }
        verdict.0.clone()
    }

    fn judge(&self, proxy: Option<&FrontProxy>, now: i64) -> Peer {
        let Some(der) = self.chain.first() else { return Peer::Unknown };
        let user = self.roots.verify(&self.chain, now).and_then(|leaf| user(&leaf, der));
        if proxy.is_some_and(|proxy| proxy.vouches(&self.chain, now)) {
            return Peer::Proxy(user.ok().flatten());
        }
        match user {
            Ok(Some(caller)) => Peer::Certified(caller),
            // A trusted certificate without a name counts as none, unless the front proxy's CA has rejected it.
            Ok(None) if proxy.is_none() => Peer::Unknown,
            Ok(None) => rejected(der, "the subject has no common name"),
            Err(reason) => rejected(der, reason),
        }
    }
}

fn rejected(der: &[u8], reason: &str) -> Peer {
    // Any client can choose this text.
    let subject = parse(der).map(|leaf| format!("{:.200}", leaf.subject().to_string())).unwrap_or_default();
    tracing::info!(subject, reason, "client certificate rejected");
    Peer::Rejected
}

/// The user that a verified certificate names; `None` without a common name.
fn user(leaf: &X509Certificate<'_>, der: &[u8]) -> Result<Option<Caller>, &'static str> {
    let Some(actor) = Actor::from_subject(leaf.subject()) else { return Ok(None) };
    let mut caller = Caller::certified(actor);
    let uids = leaf.subject().iter_attributes().filter(|attribute| attribute.attr_type().to_id_string() == UID);
    match Vec::from_iter(uids.map(|uid| uid.as_str()))[..] {
        [] => {}
        [Ok(uid)] if !uid.is_empty() => uid.clone_into(&mut caller.uid),
        _ => return Err("the subject has several UIDs, or an empty one"),
    }
    let id = format!("X509SHA256={}", hex::encode(Sha256::digest(der)));
    caller.extra.insert("authentication.kubernetes.io/credential-id".to_owned(), vec![id]);
    Ok(Some(caller))
}

/// The seconds around `now` in which none of these certificates becomes valid or expires.
fn unchanged_period<'a>(certificates: impl Iterator<Item = &'a CertificateDer<'static>>, now: i64) -> Range<i64> {
    let periods = certificates.filter_map(|der| parse(der).ok()).map(|certificate| chain::valid_period(&certificate));
    let (past, coming): (Vec<i64>, Vec<i64>) = periods.flat_map(|valid| [valid.start, valid.end]).partition(|at| *at <= now);
    past.into_iter().max().unwrap_or(i64::MIN)..coming.into_iter().min().unwrap_or(i64::MAX)
}
