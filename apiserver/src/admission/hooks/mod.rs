//! Admission that the cluster's users configure: webhooks and policies.
//!
//! What is configured is read from the watch caches and made ready once per change. A request is put to mutating
//! policies and mutating webhooks, in up to two rounds, and then to validating policies and validating webhooks. Nobody
//! is asked about webhook configurations and policies themselves.

pub mod conditions;
pub mod matching;
pub mod policy;
pub mod request;
pub mod rounds;
#[cfg(test)]
mod tests;
pub mod scope;
pub mod variables;
pub mod webhook;

use std::sync::{Arc, OnceLock, Weak};

use balsa_api::status::ApiResult;
use balsa_process::lock::Mutex;
use futures::future::BoxFuture;
use serde_json::Value;

use super::context::Context;
use crate::dial::Dial;
use crate::request::{DeleteOptions, Review};
use crate::scale;
use crate::watch_cache::ResourceCache;
use policy::compiled::{MutatingPolicy, ValidatingPolicy};
use request::{Asked, is_exempt};
use rounds::Rounds;
use scope::look_around;
use webhook::Webhook;

const GROUP: &str = "admissionregistration.k8s.io";
const RESOURCES: [&str; 6] = [
    "mutatingwebhookconfigurations",
    "validatingwebhookconfigurations",
    "mutatingadmissionpolicies",
    "mutatingadmissionpolicybindings",
    "validatingadmissionpolicies",
    "validatingadmissionpolicybindings",
];

/// Everything that is configured, ready to be asked.
#[derive(Debug, Default)]
struct Ready {
    mutating: Vec<Webhook>,
    validating: Vec<Webhook>,
    mutating_policies: Vec<MutatingPolicy>,
    validating_policies: Vec<ValidatingPolicy>,
}

/// Webhooks and policies of this apiserver.
#[derive(Default)]
pub struct Hooks {
    ready: Mutex<Option<(Vec<(u64, u64)>, Arc<Ready>)>>,
    /// Those of [`RESOURCES`], which every write checks twice.
    caches: OnceLock<[Option<Arc<ResourceCache>>; 6]>,
    dial: OnceLock<Weak<dyn Dial>>,
}

impl Hooks {
    /// From now on Services can be reached through `dial`.
    pub fn set_dial(&self, dial: Weak<dyn Dial>) {
        self.dial.set(dial).ok();
    }

    /// The way to Services.
    pub fn dial(&self) -> Option<&Weak<dyn Dial>> {
        self.dial.get()
    }

    fn ready(&self, cx: &Context<'_>) -> Arc<Ready> {
        let caches = self.caches.get_or_init(|| RESOURCES.map(|plural| cx.reader.caches.resource(GROUP, plural).cloned()));
        let caches = caches.each_ref().map(Option::as_ref);
        let versions: Vec<(u64, u64)> = caches.iter().flatten().map(|cache| cache.version()).collect();
        let mut ready = self.ready.lock();
        if let Some((of, ready)) = ready.as_ref()
            && *of == versions
        {
            return ready.clone();
        }
        let [mutating, validating, policies, bindings, judging, judged] = caches.map(|cache| -> Vec<Value> {
            cache.map(|cache| cache.list("").iter().map(|object| object.value()).collect()).unwrap_or_default()
        });
        let made = Arc::new(Ready {
            mutating: mutating.iter().flat_map(Webhook::all_of).collect(),
            validating: validating.iter().flat_map(Webhook::all_of).collect(),
            mutating_policies: MutatingPolicy::all_of(&policies, &bindings),
            validating_policies: ValidatingPolicy::all_of(&judging, &judged),
        });
        *ready = Some((versions, made.clone()));
        made
    }
}

/// Mutating policies and webhooks, one round.
pub async fn mutate(
    cx: &Context<'_>,
    hooks: &Hooks,
    review: &Review<'_>,
    object: &mut Value,
    rounds: &mut Rounds,
) -> ApiResult<()> {
    let ready = hooks.ready(cx);
    if (ready.mutating.is_empty() && ready.mutating_policies.is_empty()) || is_exempt(review.target.kind) {
        return Ok(());
    }
    let mut asked = Asked::write(review, object);
    mutate_asked(cx, &ready, review, &mut asked, rounds).await?;
    match asked.object {
        // Of a scale only the number of replicas counts.
        Some(new) if review.subresource == "scale" => *object = scale::rescale(review.target, object, &new)?,
        Some(new) => *object = new,
        None => {}
    }
    Ok(())
}

fn mutate_asked<'a>(
    cx: &'a Context<'_>,
    ready: &'a Ready,
    review: &'a Review<'_>,
    asked: &'a mut Asked<'_>,
    rounds: &'a mut Rounds,
) -> BoxFuture<'a, ApiResult<()>> {
    Box::pin(async move {
        let around = look_around(cx, review, asked).await?;
        policy::mutating::mutate(cx, &ready.mutating_policies, review, asked, &around, rounds).await?;
        webhook::mutate(cx, &ready.mutating, review, asked, &around, rounds).await
    })
}

/// Validating policies and webhooks.
pub async fn validate(cx: &Context<'_>, hooks: &Hooks, review: &Review<'_>, object: &Value) -> ApiResult<()> {
    let ready = hooks.ready(cx);
    if (ready.validating.is_empty() && ready.validating_policies.is_empty()) || is_exempt(review.target.kind) {
        return Ok(());
    }
    validate_asked(cx, &ready, review, &Asked::write(review, object)).await
}

fn validate_asked<'a>(
    cx: &'a Context<'_>,
    ready: &'a Ready,
    review: &'a Review<'_>,
    asked: &'a Asked<'_>,
) -> BoxFuture<'a, ApiResult<()>> {
    Box::pin(async move {
        let around = look_around(cx, review, asked).await?;
        policy::validating::validate(cx, &ready.validating_policies, asked, &around).await?;
        webhook::validate(cx, &ready.validating, asked, &around).await
    })
}

/// A deletion: everybody may refuse it, nobody can change anything.
pub async fn delete(cx: &Context<'_>, hooks: &Hooks, review: &Review<'_>, old: &Value, options: &DeleteOptions) -> ApiResult<()> {
    external(cx, hooks, review, || Asked::delete(review, old, options)).await.map(drop)
}

/// A post to a subresource that exchanges another type: the object as webhooks and policies leave it.
pub async fn post(cx: &Context<'_>, hooks: &Hooks, review: &Review<'_>, object: Value) -> ApiResult<Value> {
    let after = external(cx, hooks, review, || Asked::post(review, &object)).await?;
    Ok(after.unwrap_or(object))
}

/// A connection to what runs.
pub async fn connect(cx: &Context<'_>, hooks: &Hooks, review: &Review<'_>, options: &Value) -> ApiResult<()> {
    external(cx, hooks, review, || Asked::connect(review, options)).await.map(drop)
}

async fn external<'a>(
    cx: &Context<'_>,
    hooks: &Hooks,
    review: &Review<'a>,
    asked: impl FnOnce() -> Asked<'a>,
) -> ApiResult<Option<Value>> {
    let ready = hooks.ready(cx);
    let nobody = ready.mutating.is_empty()
        && ready.mutating_policies.is_empty()
        && ready.validating.is_empty()
        && ready.validating_policies.is_empty();
    if nobody || is_exempt(review.target.kind) {
        return Ok(None);
    }
    let mut asked = asked();
    mutate_asked(cx, &ready, review, &mut asked, &mut Rounds::default()).await?;
    validate_asked(cx, &ready, review, &asked).await?;
    Ok(asked.object)
}
