//! One fault at a chosen moment of one write, while a second API server writes the same object.

use balsa_proto::etcd::etcdserverpb::alarm_request::AlarmAction;
use balsa_proto::etcd::etcdserverpb::maintenance_client::MaintenanceClient;
use balsa_proto::etcd::etcdserverpb::{AlarmRequest, AlarmType};
use futures::FutureExt as _;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::client::{Answer, Client, Request, Verb};
use super::cluster::{ApiServer, Member, PATIENCE, channel, given_store};
use super::history::History;
use super::link::{Call, Fault, Faults, Pause};
use super::workload::{self, ARGUMENTS};
use crate::storage::etcd::Timeouts;

pub const NAMESPACE: &str = "test";

pub struct World {
    /// Behind a link.
    pub linked: ApiServer,
    direct: ApiServer,
    faults: Faults,
    history: History,
    url: String,
    _member: Member,
    _folder: tempfile::TempDir,
}

pub fn request(verb: Verb, path: &str, body: Value) -> Request {
    Request::new(verb, NAMESPACE, path, body)
}

pub fn create(name: &str) -> Request {
    request(Verb::Create, "configmaps", json!({"metadata": {"name": name}}))
}

pub fn delete(name: &str) -> Request {
    request(Verb::Delete, &format!("configmaps/{name}"), Value::Null)
}

pub fn label(path: &str) -> Request {
    request(Verb::MergePatch, path, json!({"metadata": {"labels": {"patched": "yes"}}}))
}

impl World {
    pub async fn start() -> Self {
        let (folder, faults) = (tempfile::tempdir().expect("a folder"), Faults::default());
        let member = Member::single(folder.path(), "test").await;
        let url = given_store().pop().unwrap_or_else(|| member.url.clone());
        let direct = ApiServer::start(std::slice::from_ref(&url), Timeouts::default()).await;
        let history = History::follow(&url).await;
        history.open(NAMESPACE);
        for request in workload::setup(NAMESPACE) {
            direct.client.must(&request).await;
        }
        let linked = ApiServer::start(&[faults.link(&url).await], Timeouts { attempt: PATIENCE, call: PATIENCE }).await;
        Self { linked, direct, faults, history, url, _member: member, _folder: folder }
    }

    pub fn other(&self) -> &Client {
        &self.direct.client
    }

    /// Gives the first write with `text` in it a fault. The receiver tells when its pause begins; dropping the sender ends it.
    pub fn arm(&self, text: &str, fault: fn(Pause) -> Fault) -> (oneshot::Receiver<()>, oneshot::Sender<()>) {
        let ((reach, reached), (resume, resumed)) = (oneshot::channel(), oneshot::channel());
        let pause = async move {
            reach.send(()).ok();
            resumed.await.ok();
        };
        let mut pause = Some(pause.boxed());
        self.faults.begin(text, move |call| pause.take_if(|_| call == Call::Write).map(fault));
        (reached, resume)
    }

    /// Sends a request through the link; its first write with `text` in it gets `fault`, and `meanwhile` runs in the pause.
    async fn send(&self, request: &Request, text: &str, fault: fn(Pause) -> Fault, meanwhile: impl Future) -> Answer {
        let (reached, resume) = self.arm(text, fault);
        let (answer, ()) = tokio::join!(self.linked.client.rest(request), async {
            tokio::time::timeout(PATIENCE, reached).await.expect("the write reaches the link").expect("a pause");
            meanwhile.await;
            drop(resume);
        });
        self.faults.end(text).await;
        answer
    }

    /// Names and revisions of the ConfigMaps that were ever created with this prefix.
    async fn creations(&self, prefix: &str) -> Vec<(String, i64)> {
        let events = self.history.events(NAMESPACE).await;
        let created = events.iter().filter(|event| event.resource() == "configmaps" && event.before.is_null());
        created.filter(|event| event.name().starts_with(prefix)).map(|event| (event.name().to_owned(), event.revision)).collect()
    }

    pub async fn get(&self, path: &str) -> Value {
        self.other().must(&request(Verb::Get, path, Value::Null)).await.body
    }

    async fn appended(&self) -> usize {
        self.get("replicasets.apps/web").await.pointer(ARGUMENTS).and_then(Value::as_array).map_or(0, |list| list.len() - 1)
    }
}

#[tokio::test]
async fn a_create_with_a_lost_answer_is_stored_once_and_answered_as_created() {
    let world = World::start().await;
    let mut outcomes = Vec::new();
    for (field, prefix, is_patched) in
        [("name", "untouched", false), ("name", "named", true), ("generateName", "generated", true)]
    {
        let create = request(Verb::Create, "configmaps", json!({"metadata": {field: prefix}}));
        let meanwhile = async {
            if is_patched {
                world.other().must(&label(&format!("configmaps/{}", world.creations(prefix).await[0].0))).await;
            }
        };
        let answer = world.send(&create, prefix, Fault::LoseAnswer, meanwhile).await;
        let creations = world.creations(prefix).await;
        outcomes.push((answer.code, creations.len(), answer.revision() == Some(creations[0].1)));
    }
    assert_eq!(outcomes, [(201, 1, true); 3], "code, objects stored, whether the answer has the revision of the first");
}

#[tokio::test]
async fn a_create_does_not_bring_back_its_deleted_object() {
    let world = World::start().await;
    let answer = world.send(&create("retried"), "retried", Fault::LoseAnswer, world.other().must(&delete("retried"))).await;
    let mut outcomes = vec![(answer.code, world.creations("retried").await.len())];
    for (name, fault) in [("overtaken", Fault::FailThenDeliver as fn(Pause) -> Fault), ("duplicated", Fault::RepeatLater)] {
        let (_, resume) = world.arm(name, fault);
        let answer = world.linked.client.rest(&create(name)).await;
        world.other().must(&delete(name)).await;
        drop(resume);
        world.faults.end(name).await;
        outcomes.push((answer.code, world.creations(name).await.len()));
    }
    assert_eq!(outcomes, [(201, 1); 3], "code, times created");
}

#[tokio::test]
async fn a_patch_is_applied_once_whatever_is_written_meanwhile() {
    let (world, append) = (World::start().await, workload::append(NAMESPACE));
    let mut outcomes = Vec::new();
    for fault in [Fault::LoseAnswer, Fault::Repeat, Fault::LoseRequest] {
        let before = world.appended().await;
        let answer = world.send(&append, "replicasets", fault, world.other().must(&append)).await;
        outcomes.push((answer.code, world.appended().await - before));
    }
    assert_eq!(outcomes, [(200, 2); 3], "code, elements appended by two requests");
}

#[tokio::test]
async fn a_delete_tells_its_own_deletion_from_another() {
    let world = World::start().await;
    world.other().must(&create("twice")).await;
    let own = world.send(&delete("twice"), "twice", Fault::LoseAnswer, world.other().must(&create("twice"))).await;
    let successor = world.other().rest(&request(Verb::Get, "configmaps/twice", Value::Null)).await;
    world.other().must(&create("raced")).await;
    let foreign = world.send(&delete("raced"), "raced", Fault::LoseRequest, world.other().must(&delete("raced"))).await;
    assert_eq!([own.code, successor.code, foreign.code], [200, 200, 404]);
}

#[tokio::test]
async fn an_outcome_that_was_compacted_away_is_unknown_and_nothing_is_undone_or_repeated() {
    let world = World::start().await;
    let overwrite = async |path: &str| {
        world.other().must(&label(path)).await;
        assert!(world.history.compact().await);
    };
    let patched =
        world.send(&workload::append(NAMESPACE), "replicasets", Fault::LoseAnswer, overwrite("replicasets.apps/web")).await;
    assert_eq!((patched.code, patched.has_retry_after, world.appended().await), (504, false, 1), "{patched:?}");
    assert_eq!(patched.body["details"]["causes"][0]["reason"], "OutcomeUnknown");

    let service = request(Verb::Create, "services", workload::node_port_service("web"));
    let created = world.send(&service, "/services/test/web", Fault::LoseAnswer, overwrite("services/web")).await;
    assert!(created.is_unknown(), "{created:?}");
    assert!(world.history.events(NAMESPACE).await.iter().all(|event| !event.after.is_null()), "a claim was released");
}

#[tokio::test]
async fn two_evictions_of_one_pod_take_one_disruption() {
    let (world, eviction) = (World::start().await, workload::eviction(NAMESPACE, "ready-a"));
    world.send(&eviction, "poddisruptionbudgets", Fault::LoseAnswer, world.other().must(&eviction)).await;
    assert_eq!(world.get("poddisruptionbudgets.policy/budget").await["status"]["disruptionsAllowed"], 999);
}

#[tokio::test]
async fn a_pod_that_becomes_ready_during_its_eviction_takes_a_disruption() {
    let world = World::start().await;
    let status = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
    let ready = request(Verb::MergePatch, "pods/pending/status", status);
    let eviction = workload::eviction(NAMESPACE, "pending");
    let answer = world.send(&eviction, "EvictionByEvictionAPI", Fault::DelayAnswer, world.other().must(&ready)).await;
    assert_eq!(answer.code, 201, "{answer:?}");
    assert_eq!(world.get("poddisruptionbudgets.policy/budget").await["status"]["disruptionsAllowed"], 999);
}

#[tokio::test]
async fn a_resize_that_meets_a_conflict_charges_the_quota_once() {
    let world = World::start().await;
    let spec = |cpu: &str| json!({"containers": [{"name": "c", "image": "i", "resources": {"requests": {"cpu": cpu}}}]});
    world.other().must(&request(Verb::Create, "pods", json!({"metadata": {"name": "sized"}, "spec": spec("1")}))).await;
    let status = json!({"status": {"hard": {"requests.cpu": "10"}, "used": {"requests.cpu": "1"}}});
    world.other().must(&request(Verb::MergePatch, "resourcequotas/quota/status", status)).await;
    // A list waits until the caches have the quota's status.
    world.linked.client.must(&request(Verb::Get, "resourcequotas", Value::Null)).await;
    let resize = request(Verb::MergePatch, "pods/sized/resize", json!({"spec": spec("3")}));
    let answer = world.send(&resize, "/pods/test/sized", Fault::DelayRequest, world.other().must(&label("pods/sized"))).await;
    assert_eq!((answer.code, &world.get("resourcequotas/quota").await["status"]["used"]["requests.cpu"]), (200, &json!("3")));
}

#[tokio::test]
async fn an_apply_or_put_that_loses_the_race_to_create_modifies() {
    let world = World::start().await;
    let mut outcomes = Vec::new();
    for (verb, name) in [(Verb::Apply, "applied"), (Verb::Update, "replaced")] {
        let write = |manager: &str| {
            let object =
                json!({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": name, "labels": {manager: "yes"}}});
            Request { manager: manager.to_owned(), ..request(verb, &format!("limitranges/{name}"), object) }
        };
        let answer = world.send(&write("late"), name, Fault::DelayRequest, world.other().must(&write("early"))).await;
        outcomes.push((answer.code, answer.body["metadata"]["labels"].clone()));
    }
    assert_eq!(outcomes, [(200, json!({"early": "yes", "late": "yes"})), (200, json!({"late": "yes"}))]);
}

#[tokio::test]
async fn a_write_that_cannot_be_answered_in_the_requested_form_is_not_applied() {
    let world = World::start().await;
    let answer = world.other().rest_with(&workload::append(NAMESPACE), "&includeObject=Bogus").await;
    assert_eq!((answer.code, world.appended().await), (400, 0));
}

#[tokio::test]
async fn objects_can_be_deleted_from_a_full_store() {
    let world = World::start().await;
    world.other().must(&create("large")).await;
    let alarm = AlarmRequest { action: AlarmAction::Activate.into(), member_id: 1, alarm: AlarmType::Nospace.into() };
    MaintenanceClient::new(channel(&world.url)).alarm(alarm).await.expect("an alarm");
    let codes = [world.other().rest(&create("more")).await.code, world.other().rest(&delete("large")).await.code];
    assert_eq!(codes, [500, 200]);
}
