//! Adds to the usage of ResourceQuotas. Concurrent writes to one quota would conflict, so a namespace's requests take turns, and
//! each turn charges all waiting requests with one write to each quota.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use balsa_api::kind::{Kind, Part};
use balsa_api::quantity::Quantity;
use balsa_api::quota::Amounts;
use balsa_api::status::ApiResult;
use balsa_process::lock::Mutex;
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::context::Context;
use crate::request::{Call, Charge, Target, Write};
use crate::storage::conditions::Guard;
use crate::value;

/// An error is a quota's refusal.
type Verdict = Result<(), String>;

struct Waiting {
    namespace: String,
    guards: Vec<Guard>,
    due: Vec<Charge>,
    answer: oneshot::Sender<ApiResult<Verdict>>,
}

#[derive(Default)]
struct Queue {
    turn: tokio::sync::Mutex<()>,
    waiting: Mutex<Vec<Waiting>>,
}

/// Namespaces share these by the hash of their name.
#[derive(Default)]
pub struct Queues([Queue; 32]);

/// Adds all of `due`, or none of it if a quota refuses. `kind` is that of quotas.
pub async fn pay(cx: &Context<'_>, call: &Call, kind: &dyn Kind, namespace: &str, due: &[Charge]) -> ApiResult<Verdict> {
    let mut hasher = DefaultHasher::new();
    namespace.hash(&mut hasher);
    let queue = &cx.quota_queues.0[hasher.finish() as usize % cx.quota_queues.0.len()];
    // This repeats if the request that took ours is cancelled. The quota controller corrects what is then charged twice.
    loop {
        let (answer, mut answered) = oneshot::channel();
        let own = Waiting { namespace: namespace.to_owned(), guards: call.guards.clone(), due: due.to_vec(), answer };
        queue.waiting.lock().push(own);
        let answer = tokio::select! {
            biased;
            answer = &mut answered => answer,
            _turn = queue.turn.lock() => {
                queue.waiting.lock().retain(|other| !other.answer.is_closed());
                // The writes have this call's guards: a deposed leader must neither be charged nor fail the requests of others.
                let is_alike = |other: &mut Waiting| other.namespace == namespace && other.guards == call.guards;
                let batch = queue.waiting.lock().extract_if(.., is_alike).collect();
                pay_together(cx, call, Target { kind, namespace, name: "" }, batch).await;
                answered.await
            }
        };
        if let Ok(answer) = answer {
            return answer;
        }
    }
}

/// Answers each request of the batch. `quotas` has no name.
async fn pay_together(cx: &Context<'_>, call: &Call, quotas: Target<'_>, batch: Vec<Waiting>) {
    let names: BTreeSet<&str> = batch.iter().flat_map(|one| &one.due).map(|charge| charge.quota.as_str()).collect();
    let mut answers = vec![Ok(Ok(())); batch.len()];
    // A request that one quota refuses must not use up another, so all are checked before any is written.
    if names.len() > 1 {
        match current(cx, quotas).await {
            Ok(mut current) => answers = batch.iter().map(|one| Ok(add_all(&mut current, &one.due))).collect(),
            Err(error) => answers.fill(Err(error)),
        }
    }
    let mut writes = Vec::new();
    for name in names {
        let is_charged = |index: &usize| batch[*index].due.iter().any(|charge| charge.quota == name);
        let charged: Vec<usize> =
            (0..batch.len()).filter(|index| matches!(answers[*index], Ok(Ok(())))).filter(is_charged).collect();
        let dues: Vec<&[Charge]> = charged.iter().map(|index| &batch[*index].due[..]).collect();
        writes.push(async move { charged.into_iter().zip(write(cx, call, Target { name, ..quotas }, &dues).await) });
    }
    for (index, answer) in join_all(writes).await.into_iter().flatten() {
        if matches!(answers[index], Ok(Ok(()))) {
            answers[index] = answer;
        }
    }
    for (one, answer) in batch.into_iter().zip(answers) {
        one.answer.send(answer).ok();
    }
}

/// A namespace's quotas, with what the previous turn has charged.
async fn current(cx: &Context<'_>, quotas: Target<'_>) -> ApiResult<Vec<Value>> {
    cx.reader.catch_up().await?;
    Ok(cx.reader.cache(quotas.kind)?.list(quotas.namespace).iter().map(|quota| quota.value()).collect())
}

/// Charges one quota for several requests, and returns an answer for each.
async fn write(cx: &Context<'_>, call: &Call, target: Target<'_>, dues: &[&[Charge]]) -> Vec<ApiResult<Verdict>> {
    if dues.is_empty() {
        return Vec::new();
    }
    let verdicts = Mutex::new(Vec::new());
    let change = |quota: &Value| {
        let mut quota = quota.clone();
        *verdicts.lock() = dues.iter().map(|due| Ok(add_all(std::slice::from_mut(&mut quota), due))).collect();
        Ok(quota)
    };
    match cx.writer.write(call, Write { target, part: Part::Status, by_rules: false }, &change).await {
        Ok(()) => std::mem::take(&mut *verdicts.lock()),
        // A quota that has been deleted limits nothing.
        Err(error) if error.is_not_found() => vec![Ok(Ok(())); dues.len()],
        Err(error) => vec![Err(error); dues.len()],
    }
}

/// Adds one request's charges to those of these quotas that they name, or changes nothing. Pure.
fn add_all(quotas: &mut [Value], due: &[Charge]) -> Verdict {
    let mut changes = Vec::new();
    for quota in quotas {
        if let Some(charge) = due.iter().find(|charge| charge.quota == value::name(quota))
            && let Some(charged) = add(quota, &charge.usage)?
        {
            changes.push((quota, charged));
        }
    }
    for (quota, charged) in changes {
        *quota = charged;
    }
    Ok(())
}

/// The quota with `usage` added; `None` if it limits none of that. Pure.
pub fn add(quota: &Value, usage: &Amounts) -> Result<Option<Value>, String> {
    let name = value::name(quota);
    let Some(hard) = quota.pointer("/status/hard").and_then(Value::as_object) else { return Ok(None) };
    let relevant: Vec<(&String, &Quantity)> = usage.iter().filter(|(key, _)| hard.contains_key(*key)).collect();
    if relevant.is_empty() {
        return Ok(None);
    }
    let used = quota.pointer("/status/used").cloned().unwrap_or_else(|| json!({}));
    if relevant.iter().any(|(key, _)| used.get(key.as_str()).is_none()) {
        return Err(format!(
            "status unknown for quota: {name}, resources: {}",
            join(relevant.iter().map(|(key, _)| (*key).clone()))
        ));
    }
    let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or("0").to_owned();
    let mut over = Vec::new();
    let mut charged = quota.clone();
    for (key, amount) in relevant {
        let limit = text(hard.get(key));
        let before = text(used.get(key));
        let after = Quantity::lenient(&before).plus(amount);
        if after.nanos() > Quantity::lenient(&limit).nanos() && !amount.is_zero() {
            over.push((key.clone(), amount.to_string(), before, limit));
            continue;
        }
        let status = value::member(&mut charged, "status");
        let used = status.entry("used").or_insert_with(|| json!({}));
        used[key.as_str()] = json!(after.to_string());
    }
    if over.is_empty() {
        return Ok(Some(charged));
    }
    let list = |pick: fn(&(String, String, String, String)) -> &String| {
        join(over.iter().map(|entry| format!("{}={}", entry.0, pick(entry))))
    };
    Err(format!(
        "exceeded quota: {name}, requested: {}, used: {}, limited: {}",
        list(|entry| &entry.1),
        list(|entry| &entry.2),
        list(|entry| &entry.3)
    ))
}

fn join(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(",")
}
