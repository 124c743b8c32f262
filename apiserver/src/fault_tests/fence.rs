//! Writes that are held between API server and store while the state on which they were decided ends.

use balsa_proto::api::{BindRequest, Claim, Term};
use serde_json::{Value, json};

use super::client::{Answer, Client, Request, Verb};
use super::cluster::{ApiServer, Member};
use super::identity::tool;
use super::link::Fault;
use super::workload;
use super::writes::{NAMESPACE, World, create, delete, label, request};
use crate::storage::etcd::Timeouts;

const LEASE: &str = "leases.coordination.k8s.io/leader";

/// Begins a term, as a leader election does.
async fn elect(client: &Client, holder: &str, number: i32) -> Term {
    let spec = json!({"holderIdentity": holder, "leaseTransitions": number, "acquireTime": "1970-01-01T00:00:01.000002Z"});
    let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "leader"}, "spec": spec});
    let revision = client.must(&request(Verb::Apply, LEASE, lease)).await.revision().expect("a revision");
    Term {
        namespace: NAMESPACE.to_owned(),
        lease: "leader".to_owned(),
        holder: holder.to_owned(),
        number,
        acquired_us: 1_000_002,
        renewed: revision.unsigned_abs(),
    }
}

fn renewal() -> Request {
    request(Verb::MergePatch, LEASE, json!({"spec": {"renewTime": "2026-01-01T00:00:00.000000Z"}}))
}

fn in_term(term: &Term, request: Request) -> Request {
    Request { term: Some(term.clone()), ..request }
}

/// Any other refusal than the fence's fails the test.
#[track_caller]
fn is_fenced(answer: &Answer) -> bool {
    if answer.is_ok() {
        return false;
    }
    assert_eq!((answer.code, &answer.body["details"]["causes"][0]["reason"]), (409, &json!("NotLeader")), "{answer:?}");
    true
}

async fn exists(world: &World, path: &str) -> bool {
    world.other().rest(&request(Verb::Get, path, Value::Null)).await.is_ok()
}

#[tokio::test]
async fn a_write_that_reaches_the_store_after_its_term_is_refused() {
    let world = World::start().await;
    world.other().must(&create("patched-late")).await;
    world.other().must(&create("deleted-late")).await;
    let late = [
        ("created-late", create("created-late")),
        ("patched-late", label("configmaps/patched-late")),
        ("deleted-late", delete("deleted-late")),
    ];
    for (number, (name, write)) in (0..).step_by(2).zip(late) {
        let term = elect(world.other(), "a", number).await;
        assert!(world.linked.client.grpc(&in_term(&term, create(&format!("in-time-{number}")))).await.is_ok());
        let (reached, resume) = world.arm(name, Fault::DelayRequest);
        let write = in_term(&term, write);
        let (answer, ()) = tokio::join!(world.linked.client.grpc(&write), async {
            reached.await.expect("the write is on its way");
            // The same holder, as after a restart.
            elect(world.other(), "a", number + 1).await;
            drop(resume);
        });
        assert!(is_fenced(&answer), "{name}");
    }
    assert!(!exists(&world, "configmaps/created-late").await);
    assert!(exists(&world, "configmaps/deleted-late").await);
    assert_eq!(world.get("configmaps/patched-late").await["metadata"]["labels"], Value::Null);
}

#[tokio::test]
async fn a_term_outlasts_renewals_and_ends_with_a_successor_or_its_lease() {
    let world = World::start().await;
    let is_applied = async |term: &Term, name: &str| !is_fenced(&world.other().grpc(&in_term(term, create(name))).await);
    let first = elect(world.other(), "a", 0).await;
    assert!(is_applied(&first, "first").await);
    world.other().must(&renewal()).await;
    assert!(is_applied(&first, "renewed").await);
    let second = elect(world.other(), "b", 1).await;
    assert!(!is_applied(&first, "deposed").await);
    assert!(is_applied(&second, "second").await);
    assert!(world.other().grpc(&create("without-term")).await.is_ok());
    world.other().must(&request(Verb::Delete, LEASE, Value::Null)).await;
    assert!(!is_applied(&second, "without-lease").await);
}

#[tokio::test]
async fn a_restore_ends_the_term_in_which_the_backup_was_made() {
    for flags in ["", "--bump-revision 1000 --mark-compacted"] {
        let folder = tempfile::tempdir().expect("a folder");
        let original = Member::single(&folder.path().join("original"), "balsa").await;
        let server = ApiServer::start(std::slice::from_ref(&original.url), Timeouts::default()).await;
        for request in workload::setup(NAMESPACE) {
            server.client.must(&request).await;
        }
        let mut term = elect(&server.client, "a", 0).await;
        assert!(!is_fenced(&server.client.grpc(&in_term(&term, create("kept"))).await));
        let backup = folder.path().join("backup");
        tool(&format!("backup {} --endpoint {}", backup.display(), original.url)).await;
        term.renewed = server.client.must(&renewal()).await.revision().expect("a revision").unsigned_abs();

        let data = folder.path().join("restored");
        tool(&format!("restore {} --data-dir {} {flags}", backup.display(), data.display())).await;
        let restored = Member::start(balsa_store::Config::single(data)).await;
        let server = ApiServer::start(std::slice::from_ref(&restored.url), Timeouts::default()).await;
        assert!(is_fenced(&server.client.grpc(&in_term(&term, create("late"))).await), "{flags}");
        let next = elect(&server.client, "a", 1).await;
        assert!(!is_fenced(&server.client.grpc(&in_term(&next, create("next"))).await));
    }
}

#[tokio::test]
async fn a_write_of_the_term_with_a_lost_answer_still_counts_as_applied() {
    let world = World::start().await;
    let term = elect(world.other(), "a", 0).await;
    let (reached, resume) = world.arm("unanswered", Fault::LoseAnswer);
    let write = in_term(&term, create("unanswered"));
    let (answer, ()) = tokio::join!(world.linked.client.grpc(&write), async {
        reached.await.expect("the write is stored");
        elect(world.other(), "b", 1).await;
        drop(resume);
    });
    assert!(answer.is_ok(), "{answer:?}");
}

#[tokio::test]
async fn a_binding_survives_a_change_of_its_claim_but_not_its_deletion() {
    let world = World::start().await;
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}});
    let claim = request(Verb::Create, "persistentvolumeclaims", json!({"metadata": {"name": "data"}, "spec": spec}));
    let uid = world.other().must(&claim).await.body["metadata"]["uid"].as_str().expect("a UID").to_owned();
    let path = "persistentvolumeclaims/data";
    for (pod, meanwhile, is_bound) in [("kept", label(path), true), ("stranded", request(Verb::Delete, path, Value::Null), false)]
    {
        let spec = json!({"containers": [{"name": "a", "image": "a"}]});
        world.other().must(&request(Verb::Create, "pods", json!({"metadata": {"name": pod}, "spec": spec}))).await;
        let binding = BindRequest {
            namespace: NAMESPACE.to_owned(),
            pod: pod.to_owned(),
            node: "node1".to_owned(),
            claims: vec![Claim { name: "data".to_owned(), uid: uid.clone() }],
            ..BindRequest::default()
        };
        let (reached, resume) = world.arm(pod, Fault::DelayRequest);
        let (answer, ()) = tokio::join!(world.linked.client.bind(binding), async {
            reached.await.expect("the binding is on its way");
            world.other().must(&meanwhile).await;
            drop(resume);
        });
        assert_eq!(answer.is_ok(), is_bound, "{pod}: {answer:?}");
        assert!(answer.as_ref().err().is_none_or(|refusal| refusal.contains("data")), "it names the claim: {answer:?}");
        assert_eq!(world.get(&format!("pods/{pod}")).await["spec"]["nodeName"].is_string(), is_bound);
    }
}
