//! The scheduler as a whole, against an apiserver in memory.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use balsa_api::status::ApiError;
use balsa_client_fake::FakeApi;
use balsa_proto::scheduler::ExplainRequest;
use balsa_proto::scheduler::scheduler_client::SchedulerClient;
use balsa_scheduler::{Config, run};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Event, Node, PersistentVolume, PersistentVolumeClaim, Pod, PodCondition};
use k8s_openapi::api::storage::v1::StorageClass;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

struct Running {
    stop: CancellationToken,
    task: JoinHandle<anyhow::Result<()>>,
    grpc: SocketAddr,
}

impl Running {
    async fn stop(self) {
        self.stop.cancel();
        self.task.await.expect("no panic").expect("a clean end");
    }
}

fn start(fake: &FakeApi, name: &str) -> Running {
    start_with(fake, name, None)
}

fn start_with(fake: &FakeApi, name: &str, config: Option<PathBuf>) -> Running {
    let grpc = balsa_process::ports::free_address().expect("a free port");
    let config = Config {
        name: name.to_owned(),
        apiservers: vec![fake.url()],
        listen: "127.0.0.1:0".parse().expect("an address"),
        listen_grpc: grpc,
        config,
        steps: balsa_process::steps::Flags::default(),
        memory: balsa_process::memory::Flags::default(),
        tls: None,
    };
    let stop = CancellationToken::new();
    let task = tokio::spawn(run(config, stop.clone()));
    Running { stop, task, grpc }
}

fn node(name: &str, cpu: &str) -> Node {
    let node = json!({
        "metadata": {"name": name},
        "status": {"allocatable": {"cpu": cpu, "memory": "8Gi", "pods": "110"}},
    });
    serde_json::from_value(node).expect("a node")
}

fn pod(name: &str, spec: Value) -> Pod {
    let mut all = json!({
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"containers": [{"name": "c", "image": "i", "resources": {"requests": {"cpu": "1"}}}]},
        "status": {"phase": "Pending"},
    });
    for (field, value) in spec.as_object().expect("an object") {
        all["spec"][field] = value.clone();
    }
    serde_json::from_value(all).expect("a pod")
}

fn node_of(fake: &FakeApi, name: &str) -> Option<String> {
    fake.get::<Pod>("default", name)?.spec?.node_name
}

fn condition(fake: &FakeApi, name: &str) -> Option<PodCondition> {
    let conditions = fake.get::<Pod>("default", name)?.status?.conditions?;
    conditions.into_iter().find(|condition| condition.type_ == "PodScheduled")
}

fn event(fake: &FakeApi, pod: &str, reason: &str) -> Option<Event> {
    fake.list::<Event>()
        .into_iter()
        .find(|event| event.involved_object.name.as_deref() == Some(pod) && event.reason.as_deref() == Some(reason))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_is_bound_and_one_that_fits_nowhere_says_why_until_it_does() {
    let fake = FakeApi::start().await;
    fake.put(&node("n1", "1500m"));
    let scheduler = start(&fake, "scheduler1");
    fake.put(&pod("web", json!({})));
    let chosen = fake.until("web is bound", |fake| node_of(fake, "web")).await;
    assert_eq!(chosen, "n1");
    let scheduled = fake.until("an event says so", |fake| event(fake, "web", "Scheduled")).await;
    assert_eq!(scheduled.message.as_deref(), Some("Successfully assigned default/web to n1"));
    assert_eq!(scheduled.type_.as_deref(), Some("Normal"));
    assert_eq!(scheduled.reporting_component.as_deref(), Some("default-scheduler"));

    fake.put(&pod("big", json!({})));
    let why = fake.until("big says why it waits", |fake| condition(fake, "big")).await;
    assert_eq!((why.status.as_str(), why.reason.as_deref()), ("False", Some("Unschedulable")));
    let message = "0/1 nodes are available: 1 Insufficient cpu. \
                   preemption: 0/1 nodes are available: 1 No preemption victims found for incoming pod.";
    assert_eq!(why.message.as_deref(), Some(message));
    let failed = fake.until("an event says why", |fake| event(fake, "big", "FailedScheduling")).await;
    assert_eq!((failed.type_.as_deref(), failed.message.as_deref()), (Some("Warning"), Some(message)));

    let mut explain = SchedulerClient::connect(format!("http://{}", scheduler.grpc)).await.expect("the explain port");
    let request = ExplainRequest { namespace: "default".to_owned(), pod: "big".to_owned() };
    let explained = explain.explain(request).await.expect("an explanation").into_inner();
    assert_eq!(explained.nodes[0].rejections[0].plugin, "NodeResourcesFit");
    assert_eq!(explained.nodes[0].rejections[0].reason, "Insufficient cpu");
    assert_eq!(explained.nodes[0].rejections[0].detail, "the pod requests 1 CPU; other pods leave only 500m of 1500m CPU free");
    let fix = "free 500m CPU on n1: delete pods there, or lower their requests";
    assert_eq!((explained.message.as_str(), explained.fixes), (message, vec![fix.to_owned()]));

    fake.put(&node("n2", "2"));
    assert_eq!(fake.until("big is bound", |fake| node_of(fake, "big")).await, "n2");
    drop(explain);
    scheduler.stop().await;
    let lease: Lease = fake.get("kube-system", "kube-scheduler").expect("the lease");
    assert_eq!(lease.spec.and_then(|spec| spec.holder_identity).as_deref(), Some(""), "released on stop");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_that_a_pod_leaves_is_given_to_the_next_and_strangers_are_left_alone() {
    let fake = FakeApi::start().await;
    fake.put(&node("n1", "1"));
    fake.put(&pod("stranger", json!({"schedulerName": "other"})));
    fake.put(&pod("gated", json!({"schedulingGates": [{"name": "wait"}]})));
    fake.put(&pod("first", json!({"nodeName": "n1"})));
    let scheduler = start(&fake, "scheduler1");
    fake.put(&pod("second", json!({})));
    fake.until("second waits", |fake| condition(fake, "second")).await;
    let gated = fake.until("gated says so", |fake| condition(fake, "gated")).await;
    assert_eq!(gated.reason.as_deref(), Some("SchedulingGated"));
    let mut first: Pod = fake.get("default", "first").expect("first");
    first.status.get_or_insert_default().phase = Some("Succeeded".to_owned());
    fake.put(&first);
    assert_eq!(fake.until("second is bound", |fake| node_of(fake, "second")).await, "n1");
    assert_eq!(condition(&fake, "stranger"), None);
    scheduler.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_binding_is_undone_and_a_lost_answer_is_not() {
    let fake = FakeApi::start().await;
    fake.put(&node("n1", "1"));
    let internal = ApiError::new(422, "Invalid", "no");
    fake.fail("BIND pods", 1, internal);
    let scheduler = start(&fake, "scheduler1");
    fake.put(&pod("refused", json!({})));
    let failed = fake.until("the refusal is told", |fake| event(fake, "refused", "FailedScheduling")).await;
    assert_eq!(failed.message.as_deref(), Some("running Bind plugin \"DefaultBinder\": no"));
    assert_eq!(fake.until("it is bound in the end", |fake| node_of(fake, "refused")).await, "n1");

    fake.put(&node("n2", "1"));
    fake.lose_answers("BIND pods", 1, ApiError::timeout("too slow", 1));
    fake.put(&pod("unknown", json!({})));
    assert_eq!(fake.until("it is bound", |fake| node_of(fake, "unknown")).await, "n2");
    fake.until("and known to be", |fake| event(fake, "unknown", "Scheduled")).await;
    // That it found no room may have been said: news of pods and of nodes come on two watches.
    let failed = event(&fake, "unknown", "FailedScheduling").and_then(|event| event.message);
    assert!(failed.as_deref().is_none_or(|message| !message.contains("running Bind plugin")), "{failed:?}");
    scheduler.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_pods_fill_the_nodes_and_never_more_and_a_second_copy_takes_over() {
    let fake = FakeApi::start().await;
    for index in 0..5 {
        fake.put(&node(&format!("n{index}"), "10"));
    }
    let first = start(&fake, "scheduler1");
    for index in 0..30 {
        fake.put(&pod(&format!("a{index}"), json!({})));
    }
    let bound = |fake: &FakeApi| fake.list::<Pod>().iter().filter(|pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some())).count();
    fake.until("30 are bound", |fake| (bound(fake) == 30).then_some(())).await;
    let second = start(&fake, "scheduler2");
    first.stop().await;
    for index in 0..30 {
        fake.put(&pod(&format!("b{index}"), json!({})));
    }
    fake.until("50 are bound", |fake| (bound(fake) == 50).then_some(())).await;
    fake.until("10 say why not", |fake| {
        let waiting = (0..30).filter_map(|index| condition(fake, &format!("b{index}")));
        (waiting.filter(|condition| condition.status == "False").count() == 10).then_some(())
    })
    .await;
    let mut per_node: BTreeMap<String, usize> = BTreeMap::new();
    for pod in fake.list::<Pod>() {
        if let Some(node) = pod.spec.and_then(|spec| spec.node_name) {
            *per_node.entry(node).or_insert(0) += 1;
        }
    }
    assert!(per_node.values().all(|pods| *pods == 10), "{per_node:?}");
    second.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_knows_what_no_watch_has_brought() {
    let fake = FakeApi::start().await;
    fake.put(&pod("waiting", json!({})));
    let first = start(&fake, "scheduler1");
    fake.until("the first leads", |fake| condition(fake, "waiting")).await;
    let second = start(&fake, "scheduler2");
    fake.until("the second stands by", |fake| fake.requests().into_iter().find(|request| request.starts_with("WATCH leases"))).await;

    fake.hold("pods");
    fake.hold("nodes");
    fake.put(&pod("placed", json!({"nodeName": "n1"})));
    fake.put(&node("n1", "1"));
    first.stop().await;
    let refusal = |fake: &FakeApi| condition(fake, "waiting")?.message.filter(|message| message.contains("Insufficient cpu"));
    fake.until("the second decides", |fake| node_of(fake, "waiting").or_else(|| refusal(fake))).await;
    assert_eq!(node_of(&fake, "waiting"), None);
    second.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_of_lower_priority_makes_room() {
    let fake = FakeApi::start().await;
    fake.put(&node("n1", "2"));
    fake.put(&pod("low", json!({"nodeName": "n1", "priority": 1})));
    fake.put(&pod("middle", json!({"nodeName": "n1", "priority": 5})));
    let scheduler = start(&fake, "scheduler1");
    fake.put(&pod("high", json!({"priority": 9})));
    let nominated = fake
        .until("high is promised the node", |fake| fake.get::<Pod>("default", "high")?.status?.nominated_node_name)
        .await;
    assert_eq!(nominated, "n1");
    let low = fake
        .until("low is told to go", |fake| {
            fake.get::<Pod>("default", "low").filter(|low| low.metadata.deletion_timestamp.is_some())
        })
        .await;
    let conditions = low.status.and_then(|status| status.conditions).unwrap_or_default();
    let target = conditions.iter().find(|condition| condition.type_ == "DisruptionTarget").expect("it says why");
    assert_eq!((target.status.as_str(), target.reason.as_deref()), ("True", Some("PreemptionByScheduler")));
    let message = "default-scheduler: preempting to accommodate a higher priority pod";
    assert_eq!(target.message.as_deref(), Some(message));
    let preempted = fake.until("an event says so", |fake| event(fake, "low", "Preempted")).await;
    let uid = fake.get::<Pod>("default", "high").and_then(|high| high.metadata.uid).unwrap_or_default();
    assert_eq!(preempted.message, Some(format!("Preempted by pod {uid} on node n1")));
    // Somebody lesser comes meanwhile: the room is not for it.
    fake.put(&pod("lesser", json!({"priority": 0})));
    fake.until("lesser waits", |fake| condition(fake, "lesser")).await;
    fake.remove::<Pod>("default", "low");
    assert_eq!(fake.until("high is bound", |fake| node_of(fake, "high")).await, "n1");
    assert_eq!(node_of(&fake, "lesser"), None);
    let middle: Pod = fake.get("default", "middle").expect("middle");
    assert_eq!(middle.metadata.deletion_timestamp, None, "one was enough");
    scheduler.stop().await;
}

// Found by comparing with kube-scheduler: the next pod waited five minutes for room that nobody wanted any more.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_that_is_promised_to_nobody_any_more_is_given_to_the_next() {
    let fake = FakeApi::start().await;
    fake.put(&node("n1", "1"));
    let mut promised = pod("promised", json!({"schedulerName": "other", "priority": 9}));
    promised.status.get_or_insert_default().nominated_node_name = Some("n1".to_owned());
    let mut promised: Pod = fake.put(&promised);
    let scheduler = start(&fake, "scheduler1");
    fake.put(&pod("next", json!({})));
    fake.until("next waits", |fake| condition(fake, "next")).await;
    promised.status.get_or_insert_default().nominated_node_name = None;
    fake.put(&promised);
    assert_eq!(fake.until("next is bound", |fake| node_of(fake, "next")).await, "n1");
    scheduler.stop().await;
}

fn object<K: serde::de::DeserializeOwned>(value: Value) -> K {
    serde_json::from_value(value).expect("an object")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn claims_are_bound_before_their_pod() {
    let fake = FakeApi::start().await;
    fake.put(&node("n1", "2"));
    fake.put::<StorageClass>(&object(json!({"metadata": {"name": "local"}, "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer"})));
    fake.put::<PersistentVolume>(&object(json!({"metadata": {"name": "v"},
        "spec": {"storageClassName": "local", "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"]},
        "status": {"phase": "Available"}})));
    let claim = json!({"metadata": {"name": "data", "namespace": "default"},
        "spec": {"storageClassName": "local", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
        "status": {"phase": "Pending"}});
    fake.put::<PersistentVolumeClaim>(&object(claim));
    let scheduler = start(&fake, "scheduler1");
    let volumes = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]);
    fake.put(&pod("web", json!({"volumes": volumes})));
    let given = fake
        .until("the volume is given to the claim", |fake| fake.get::<PersistentVolume>("", "v")?.spec?.claim_ref)
        .await;
    assert_eq!(given.name.as_deref(), Some("data"));
    assert_eq!(node_of(&fake, "web"), None, "the claim is not bound yet");
    let mut claim: PersistentVolumeClaim = fake.get("default", "data").expect("the claim");
    claim.spec.get_or_insert_default().volume_name = Some("v".to_owned());
    let complete = ("pv.kubernetes.io/bind-completed".to_owned(), "yes".to_owned());
    claim.metadata.annotations = Some([complete].into());
    fake.put(&claim);
    assert_eq!(fake.until("web is bound", |fake| node_of(fake, "web")).await, "n1");
    scheduler.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gang_is_bound_together_or_not_at_all() {
    let fake = FakeApi::start().await;
    fake.put(&node("n1", "1"));
    let scheduler = start(&fake, "scheduler1");
    let member = |name: &str| {
        let mut pod = pod(name, json!({}));
        let labels = [("name", "train"), ("min-available", "2")];
        let labels = labels.map(|(key, value)| (format!("pod-group.scheduling.sigs.k8s.io/{key}"), value.to_owned()));
        pod.metadata.labels = Some(labels.into());
        pod
    };
    fake.put(&member("a"));
    let why = fake.until("a waits for the other", |fake| condition(fake, "a")).await;
    assert!(why.message.unwrap_or_default().contains("pod group \"train\" has 1 pod(s) and runs with 2 at least"));
    fake.put(&member("b"));
    fake.until("one has found its place", |fake| {
        let waits = |name| condition(fake, name).and_then(|condition| condition.message).unwrap_or_default();
        ["a", "b"].iter().any(|name| waits(name).contains("1 of 2 pods")).then_some(())
    })
    .await;
    assert_eq!((node_of(&fake, "a"), node_of(&fake, "b")), (None, None));
    fake.put(&node("n2", "1"));
    fake.until("both are bound", |fake| node_of(fake, "a").zip(node_of(fake, "b"))).await;
    scheduler.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_scheduler_name_has_its_profile() {
    let fake = FakeApi::start().await;
    fake.put(&node("n1", "4"));
    fake.put(&node("n2", "4"));
    fake.put(&pod("there", json!({"nodeName": "n1"})));
    let path = std::env::temp_dir().join(format!("balsa-scheduler-{}.yaml", std::process::id()));
    let config = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\nprofiles:\n\
        - schedulerName: default-scheduler\n- schedulerName: packed\n  pluginConfig:\n  - name: NodeResourcesFit\n    args:\n      \
        scoringStrategy: {type: MostAllocated}\n";
    std::fs::write(&path, config).expect("a writable folder");
    let scheduler = start_with(&fake, "scheduler1", Some(path.clone()));
    fake.put(&pod("packed", json!({"schedulerName": "packed"})));
    assert_eq!(fake.until("packed is bound", |fake| node_of(fake, "packed")).await, "n1");
    let scheduled = fake.until("an event says so", |fake| event(fake, "packed", "Scheduled")).await;
    assert_eq!(scheduled.reporting_component.as_deref(), Some("packed"));
    fake.put(&pod("loose", json!({"schedulerName": "default-scheduler"})));
    assert_eq!(fake.until("loose is bound", |fake| node_of(fake, "loose")).await, "n2");
    scheduler.stop().await;
    std::fs::remove_file(path).ok();
}
