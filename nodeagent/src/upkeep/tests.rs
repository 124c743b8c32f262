//! The whole agent over a fake engine and an apiserver double: its own pods, and the end of the machine.

use std::path::Path;

use balsa_client_fake::FakeApi;
use clap::Parser as _;
use k8s_openapi::api::core::v1::{Event, Node, Pod};
use serde_json::json;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::view;

struct Agent {
    stop: CancellationToken,
    task: JoinHandle<anyhow::Result<()>>,
}

fn start(api: &FakeApi, state: &Path, more: &[&str]) -> Agent {
    let stop = CancellationToken::new();
    let words = [
        "x".to_owned(),
        "--node-name=n1".to_owned(),
        format!("--apiservers={}", api.url()),
        "--listen=127.0.0.1:0".to_owned(),
        format!("--state-dir={}", state.display()),
        "--runtime=fake".to_owned(),
    ];
    let words = words.into_iter().chain(more.iter().map(|word| (*word).to_owned()));
    let task = tokio::spawn(crate::run(Config::parse_from(words), stop.clone()));
    Agent { stop, task }
}

fn write(folder: &Path, name: &str, image: &str) {
    let text = format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}}}\nspec: {{containers: [{{name: c, image: {image}}}]}}\n");
    std::fs::write(folder.join(format!("{name}.yaml")), text).unwrap();
}

fn running(api: &FakeApi, name: &str) -> Option<Pod> {
    api.get::<Pod>("default", name).filter(|pod| view::status(pod).phase.as_deref() == Some("Running"))
}

#[tokio::test]
async fn static_pods_have_mirrors_that_come_back() {
    let (api, state, files) = (FakeApi::start().await, tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    write(files.path(), "web", "one");
    let flag = format!("--pod-manifest-path={}", files.path().display());
    let agent = start(&api, state.path(), &[&flag]);
    let first = api.until("a running mirror", |api| running(api, "web-n1")).await;
    assert!(view::is_mirror(&first) && view::is_static(&first));
    let node: Node = api.get("", "n1").unwrap();
    let owner = first.metadata.owner_references.clone().unwrap().remove(0);
    assert_eq!((owner.kind.as_str(), owner.uid.as_str()), ("Node", node.metadata.uid.as_deref().unwrap()));
    // Somebody deletes it: nothing happens to the pod, and another mirror shows it.
    let id = |pod: &Pod| view::status(pod).container_statuses.as_ref().and_then(|all| all[0].container_id.clone());
    api.remove::<Pod>("default", "web-n1");
    let again = api.until("another mirror", |api| running(api, "web-n1")).await;
    assert_ne!(again.metadata.uid, first.metadata.uid);
    assert_eq!(id(&again), id(&first), "the same container");
    // Another image is another pod, under the same name.
    write(files.path(), "web", "two");
    let changed = api
        .until("the new pod", |api| running(api, "web-n1").filter(|pod| view::spec(pod).containers[0].image.as_deref() == Some("two")))
        .await;
    assert_ne!(id(&changed), id(&first));
    assert_ne!(changed.metadata.annotations, first.metadata.annotations);
    std::fs::remove_file(files.path().join("web.yaml")).unwrap();
    api.until("no mirror", |api| api.get::<Pod>("default", "web-n1").is_none().then_some(())).await;
    agent.stop.cancel();
    agent.task.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_node_that_shuts_down_ends_its_pods() {
    let (api, state) = (FakeApi::start().await, tempfile::tempdir().unwrap());
    let agent = start(&api, state.path(), &["--shutdown-on-term", "--shutdown-grace-period=10s"]);
    api.until("the node", |api| api.get::<Node>("", "n1")).await;
    let pod: Pod = serde_json::from_value(json!({ "metadata": { "name": "p", "namespace": "default", "uid": "u1" },
        "spec": { "nodeName": "n1", "containers": [{ "name": "c", "image": "i" }] } }))
    .unwrap();
    api.put(&pod);
    api.until("a running pod", |api| running(api, "p")).await;
    agent.stop.cancel();
    agent.task.await.unwrap().unwrap();
    let status = api.get::<Pod>("default", "p").and_then(|pod| pod.status).unwrap();
    assert_eq!((status.phase.as_deref(), status.reason.as_deref()), (Some("Failed"), Some("Terminated")));
    assert_eq!(status.message.as_deref(), Some("Pod was terminated in response to imminent node shutdown."));
    let target = status.conditions.iter().flatten().any(|one| one.type_ == "DisruptionTarget" && one.status == "True");
    assert!(target, "{:?}", status.conditions);
}

#[tokio::test]
async fn a_node_says_what_it_has_and_that_it_is_well() {
    let (api, state) = (FakeApi::start().await, tempfile::tempdir().unwrap());
    let agent = start(&api, state.path(), &["--memory=1Gi", "--cpus=2", "--kube-reserved=cpu=500m,memory=24Mi"]);
    let node = api.until("the node", |api| api.get::<Node>("", "n1").filter(|node| node.status.is_some())).await;
    let status = node.status.unwrap();
    let amount = |list: &Option<std::collections::BTreeMap<String, _>>, name: &str| {
        list.as_ref().and_then(|list| list.get(name)).map(|amount: &k8s_openapi::apimachinery::pkg::api::resource::Quantity| amount.0.clone())
    };
    assert_eq!(amount(&status.capacity, "memory").as_deref(), Some("1048576Ki"));
    assert_eq!(amount(&status.allocatable, "memory").as_deref(), Some("921600Ki"));
    assert_eq!(amount(&status.allocatable, "cpu").as_deref(), Some("1500m"));
    api.until("the events", |api| {
        let said: Vec<_> = api.list::<Event>().into_iter().filter_map(|event| event.reason).collect();
        ["NodeHasSufficientMemory", "NodeHasNoDiskPressure", "NodeHasSufficientPID"]
            .iter()
            .all(|reason| said.iter().any(|other| other == reason))
            .then_some(())
    })
    .await;
    agent.stop.cancel();
    agent.task.await.unwrap().unwrap();
}
