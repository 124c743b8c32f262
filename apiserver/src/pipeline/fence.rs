//! Fencing: the store applies a leader's write only while that leader's term lasts (docs/internals/STORE.md#fencing).
//!
//! A Lease changes at each renewal, so a write compares a key beside it, which holds the name of the term. The first write of a term
//! creates that key. Any write that ends the term deletes it in the same transaction.

use std::collections::HashMap;

use balsa_api::status::{ApiError, ApiResult};
use balsa_process::lock::Mutex;
use balsa_proto::api::Term;
use bytes::Bytes;
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use super::Api;
use crate::request::{Call, Target, failed_guard, store_error};
use crate::storage::conditions::{Conditions, Expected, Guard};
use crate::storage::{ROOT, StoreError, Written, place};
use crate::value;

const GROUP: &str = "coordination.k8s.io";
/// The fields of a Lease's spec that stay the same throughout a term.
const TERM_FIELDS: [&str; 3] = ["holderIdentity", "leaseTransitions", "acquireTime"];
/// To create a term's key, which fails if the Lease is renewed at the same moment.
const ATTEMPTS: usize = 5;

/// For each term key, the value that this API server has found in it. That only saves reads: the transaction decides.
#[derive(Default)]
pub struct Terms {
    known: Mutex<HashMap<String, Bytes>>,
    /// A new leader sends many writes at once, and one of them creates the key.
    creating: tokio::sync::Mutex<()>,
}

/// It lies beside the resources, not in one. A namespace's name has no dot.
fn term_key(namespace: &str, lease: &str) -> String {
    format!("{ROOT}balsa-term-{namespace}.{lease}")
}

fn name_of(term: &Term) -> Bytes {
    format!("{} {} {}", term.number, term.acquired_us, term.holder).into()
}

fn is_in_term(lease: &Value, term: &Term) -> bool {
    let acquired = value::text(lease, "/spec/acquireTime").parse::<Timestamp>();
    value::text(lease, "/spec/holderIdentity") == term.holder
        && lease["spec"]["leaseTransitions"].as_i64().unwrap_or(0) == i64::from(term.number)
        && acquired.is_ok_and(|acquired| acquired.as_microsecond() == term.acquired_us)
}

fn lease_of(term: &Term) -> Option<Target<'_>> {
    let kind = balsa_api::kinds::find(GROUP, "v1", "leases")?;
    Some(Target { kind, namespace: &term.namespace, name: &term.lease })
}

fn refusal(term: &Term) -> ApiError {
    tracing::warn!(lease = term.lease, term = term.number, holder = term.holder, "refused a write of a deposed leader");
    ApiError::not_leader(&place(&term.namespace, &term.lease), term.number)
}

/// For the change of an object from `old` to `new`, which is `None` if it is removed.
pub(super) fn conditions<'a>(call: &'a Call, target: Target<'_>, old: &Value, new: Option<&Value>) -> Conditions<'a> {
    let names = target.kind.names();
    let is_lease = names.group == GROUP && names.plural == "leases";
    let keeps_term = |new: &Value| TERM_FIELDS.iter().all(|field| old["spec"][field] == new["spec"][field]);
    let ends_term = is_lease && !new.is_some_and(keeps_term);
    Conditions { guards: &call.guards, deletes: ends_term.then(|| term_key(target.namespace, target.name)) }
}

impl Api {
    /// The guards for a write of this term. Without a term there are none.
    pub async fn fence(&self, term: Option<&Term>) -> ApiResult<Vec<Guard>> {
        let Some(term) = term else { return Ok(Vec::new()) };
        let key = term_key(&term.namespace, &term.lease);
        let name = name_of(term);
        let is_known = || self.terms.known.lock().get(&key) == Some(&name);
        if !is_known() {
            let _creating = self.terms.creating.lock().await;
            if !is_known() {
                // Boxed, so that the futures of all other writes stay small.
                Box::pin(self.create_term_key(term, &key)).await?;
                self.terms.known.lock().insert(key.clone(), name.clone());
            }
        }
        // A restored store can be in the same term, but it lacks the last renewal.
        let renewed = Guard {
            key: lease_of(term).ok_or_else(ApiError::no_such_path)?.key(),
            expected: Expected::RevisionAtLeast(term.renewed),
        };
        Ok(vec![Guard { key, expected: Expected::Value(name) }, renewed])
    }

    /// The error of a write of this term, which says so if the fence has stopped it.
    pub fn explain_fence(&self, term: &Term, error: ApiError) -> ApiError {
        let key = term_key(&term.namespace, &term.lease);
        let is_own = |failed: &str| failed == key || lease_of(term).is_some_and(|lease| lease.key() == failed);
        if !failed_guard(&error).is_some_and(is_own) {
            return error;
        }
        self.terms.known.lock().remove(&key);
        refusal(term)
    }

    /// Also replaces the key of an older term, which an API server of an earlier release has not deleted.
    async fn create_term_key(&self, term: &Term, key: &str) -> ApiResult<()> {
        let target = lease_of(term).ok_or_else(ApiError::no_such_path)?;
        for _ in 0..ATTEMPTS {
            let (stored, _) = self.store.get(key).await.map_err(store_error)?;
            let lease = self.fetch(target).await?.filter(|lease| is_in_term(&lease.value, term)).ok_or_else(|| refusal(term))?;
            if stored.as_ref().is_some_and(|stored| stored.value == name_of(term)) {
                return Ok(());
            }
            let unchanged = [Guard { key: target.key(), expected: Expected::Revision(lease.revision) }];
            let conditions = Conditions { guards: &unchanged, deletes: None };
            let expected = stored.map_or(0, |stored| stored.revision);
            match self.store.put_if(key, name_of(term), expected, None, &conditions).await {
                Ok(Written::Done(_)) => return Ok(()),
                // The caller's own write has not been sent, so its outcome is not unknown.
                Ok(Written::Conflict(_)) | Err(StoreError::GuardFailed(_) | StoreError::OutcomeUnknown(_)) => {}
                Err(error) => return Err(store_error(error)),
            }
        }
        Err(ApiError::unavailable(format!("cannot record the term of Lease {}", term.lease)).with_retry_after(1))
    }
}
