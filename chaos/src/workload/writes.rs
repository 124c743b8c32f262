//! `workload.apiWrites`: writes that show it if an apiserver repeats them: creates with and without generated names, patches that
//! append to a contended list, concurrent applies of a new object, and deletes. The objects are PodTemplates, which no controller reads.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::time::Duration;

use balsa_checks::record::{ApiAnswer, ApiWrite, Verb};
use balsa_rest::{Answer, Method, Request, Server};
use futures::FutureExt as _;
use futures::future::join_all;
use k8s_openapi::api::core::v1::PodTemplate;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Clients;
use crate::cluster::{TIMEOUT, collection};

pub const RESOURCE: &str = "podtemplates";
const JSON_PATCH: &str = "application/json-patch+json";
const APPLY: &str = "application/apply-patch+yaml";
/// The object that all patchers change.
const CONTENDED: &str = "contended";
/// The list of tokens in an object.
const TOKENS: &str = "/template/spec/containers/0/args";
/// The length of that list in the contended object.
const WINDOW: usize = 8;
/// Shorter than TCP's first retransmission timeout: once answers stay away, only the requests before it reach a store.
const INTERVAL: Duration = Duration::from_millis(100);
const APPLY_INTERVAL: Duration = Duration::from_millis(500);
/// Concurrent applies of one object at each apiserver.
const APPLIERS: usize = 2;
/// A create without an answer for this long gets its object changed by another client.
const LATE: Duration = Duration::from_millis(500);
/// Longer than an apiserver retries, so that its last answer is recorded.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

fn object(metadata: &Value, tokens: &[&str]) -> Value {
    let spec = json!({"containers": [{"name": "c", "image": "none", "args": tokens}]});
    json!({"apiVersion": "v1", "kind": "PodTemplate", "metadata": metadata, "template": {"spec": spec}})
}

/// The object that must exist before the clients start.
pub fn contended() -> Value {
    object(&json!({"name": CONTENDED}), &["-"; WINDOW])
}

/// The tokens that writes have put into an object.
pub fn tokens(object: PodTemplate) -> Vec<String> {
    let containers = object.template.and_then(|template| template.spec).map(|spec| spec.containers).unwrap_or_default();
    let listed = containers.into_iter().flat_map(|container| container.args.unwrap_or_default());
    listed.chain(object.metadata.annotations.unwrap_or_default().into_keys()).collect()
}

/// Server errors and timeouts leave the outcome open.
fn answer(code: u16, body: &Value) -> ApiAnswer {
    match code {
        200..300 => ApiAnswer::Done,
        400..500 if code != 408 => ApiAnswer::Refused { code, reason: body["reason"].as_str().unwrap_or_default().to_owned() },
        _ => ApiAnswer::Unknown,
    }
}

struct Writers<'a> {
    clients: &'a Clients<'a>,
    servers: &'a [(String, Server)],
    path: String,
    issued: Cell<u64>,
    /// For each apiserver, the objects that no write is pending on.
    finished: Vec<RefCell<VecDeque<String>>>,
}

/// Runs the clients at all apiservers.
pub async fn run(clients: &Clients<'_>) {
    let servers = clients.apiservers;
    let finished = servers.iter().map(|_| RefCell::default()).collect();
    let writers =
        &Writers { clients, servers, path: collection("v1", clients.namespace, RESOURCE), issued: Cell::new(0), finished };
    let mut tasks = vec![writers.apply_together().boxed_local()];
    for server in 0..servers.len() {
        tasks.extend([true, false].map(|generates_name| writers.create(server, generates_name).boxed_local()));
        tasks.extend([writers.patch(server).boxed_local(), writers.delete(server).boxed_local()]);
    }
    join_all(tasks).await;
}

impl Writers<'_> {
    fn unique(&self, prefix: &str) -> String {
        format!("{prefix}{}", self.issued.replace(self.issued.get() + 1))
    }

    /// Records a write before it is sent, so that one that is in flight at the end is in the record too. Returns the response of
    /// one that succeeded.
    async fn write(&self, server: usize, verb: Verb, (object, token): (&str, &str), request: Request) -> Option<Value> {
        let Clients { record, clock, .. } = self.clients;
        let (name, server) = &self.servers[server];
        let client = format!("writer at {name}");
        let called = clock.now();
        let write = ApiWrite {
            client,
            verb,
            object: object.into(),
            token: token.into(),
            called,
            returned: called,
            answer: ApiAnswer::Unknown,
        };
        let index = {
            let mut record = record.lock();
            let writes = record.api_writes.get_or_insert_default();
            writes.push(write);
            writes.len() - 1
        };
        let Answer { code, body, .. } = server.send(&request, ANSWER_TIMEOUT).await.ok()?;
        let body = serde_json::from_slice(&body).ok()?;
        let mut record = record.lock();
        let write = &mut record.api_writes.as_mut()?[index];
        (write.returned, write.answer) = (clock.now(), answer(code, &body));
        (write.answer == ApiAnswer::Done).then_some(body)
    }

    async fn create(&self, server: usize, generates_name: bool) {
        loop {
            let token = self.unique("t");
            let (field, name) =
                if generates_name { ("generateName", format!("{token}-")) } else { ("name", self.unique("named-")) };
            let body = object(&json!({field: name, "labels": {"token": token}}), &[&token]);
            let request = Request::new(Method::POST, &self.path, body);
            let created = tokio::select! {
                created = self.write(server, Verb::Create, (&name, &token), request) => created,
                never = self.change_meanwhile((server + 1) % self.servers.len(), &token) => match never {},
            };
            let name = created.and_then(|created| Some(created["metadata"]["name"].as_str()?.to_owned()));
            self.finished[server].borrow_mut().extend(name);
            self.clients.pause(INTERVAL).await;
        }
    }

    /// Changes the object of a create that is still unanswered, as a controller would: a retry then finds other bytes than it wrote.
    async fn change_meanwhile(&self, server: usize, token: &str) -> std::convert::Infallible {
        loop {
            sleep(LATE * self.clients.pace.patience).await;
            let list = Request::get(format!("{}?labelSelector=token%3D{token}", self.path));
            if let Ok(list) = self.servers[server].1.send(&list, TIMEOUT).await.and_then(Answer::json::<Value>)
                && let Some(name) = list["items"][0]["metadata"]["name"].as_str()
                && self.append(server, name).await
            {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Appends a new token to an object's list; the contended list loses its oldest one. True if it succeeded.
    async fn append(&self, server: usize, name: &str) -> bool {
        let token = self.unique("t");
        let mut operations = vec![json!({"op": "add", "path": format!("{TOKENS}/-"), "value": token})];
        operations.extend((name == CONTENDED).then(|| json!({"op": "remove", "path": format!("{TOKENS}/0")})));
        let path = format!("{}/{name}", self.path);
        let request = Request { content_type: JSON_PATCH, ..Request::new(Method::PATCH, path, Value::from(operations)) };
        self.write(server, Verb::Patch, (name, &token), request).await.is_some()
    }

    async fn patch(&self, server: usize) {
        loop {
            self.append(server, CONTENDED).await;
            self.clients.pause(INTERVAL).await;
        }
    }

    /// Several managers apply an annotation each to one new object.
    async fn apply_together(&self) {
        loop {
            let name = &self.unique("applied-");
            let apply = async |manager: usize| {
                let token = self.unique("t");
                let body = object(&json!({"name": name, "annotations": {&token: ""}}), &["-"]);
                let path = format!("{}/{name}?fieldManager=m{manager}&force=true", self.path);
                let request = Request { content_type: APPLY, ..Request::new(Method::PATCH, path, body) };
                self.write(manager % self.servers.len(), Verb::Apply, (name, &token), request).await.is_some()
            };
            if join_all((0..APPLIERS * self.servers.len()).map(apply)).await.into_iter().all(|is_done| is_done) {
                self.finished[0].borrow_mut().push_back(name.clone());
            }
            self.clients.pause(APPLY_INTERVAL).await;
        }
    }

    /// Deletes each finished object once.
    async fn delete(&self, server: usize) {
        loop {
            let next = self.finished[server].borrow_mut().pop_front();
            let Some(name) = next else {
                self.clients.pause(INTERVAL).await;
                continue;
            };
            let request = Request::new(Method::DELETE, format!("{}/{name}", self.path), "");
            self.write(server, Verb::Delete, (&name, &name), request).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_client_errors_say_that_nothing_was_written() {
        let status = json!({"reason": "AlreadyExists"});
        assert_eq!(answer(201, &status), ApiAnswer::Done);
        assert_eq!(answer(409, &status), ApiAnswer::Refused { code: 409, reason: "AlreadyExists".to_owned() });
        assert_eq!([408, 500, 503, 504].map(|code| answer(code, &status) == ApiAnswer::Unknown), [true; 4]);
    }

    #[test]
    fn tokens_are_read_from_the_list_and_the_annotations() {
        let written = object(&json!({"annotations": {"t3": ""}}), &["t1", "t2", "t1"]);
        assert_eq!(tokens(serde_json::from_value(written).expect("a PodTemplate")), ["t1", "t2", "t1", "t3"]);
    }
}
