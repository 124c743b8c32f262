//! The five incidents. This file gives their solutions away.
//!
//! The course names their objects, and times that count from the end of a run. So pods have fixed names and nodes, and each
//! script ends with fixed waits.

use anyhow::{Result, ensure};
use balsa_api::cursor::{list, text};
use balsa_api::pod::is_ready;
use balsa_process::planted::Bug;
use futures::future::{LocalBoxFuture, try_join};
use k8s_openapi::api::core::v1::{Node, Pod};
use serde_json::{Value, json};

use super::script::{NAMESPACE, Script, pod, wait};

pub struct Incident {
    pub title: &'static str,
    pub complaint: &'static str,
    pub bug: Bug,
    /// Returns whether the symptom shows. It fails if it did not reach the situation that provokes the bug.
    pub play: fn(&Script) -> LocalBoxFuture<'_, Result<bool>>,
}

pub static INCIDENTS: [Incident; 5] = [
    Incident {
        title: "The idle replica",
        complaint: "The Service web has three pods, but one of them gets no requests any more. All three are Running, \
                    none has restarted, and all nodes are Ready.",
        bug: Bug::AgentTrustsLastStatus,
        play: |script| Box::pin(idle_replica(script)),
    },
    Incident {
        title: "The missing database",
        complaint: "Our pod db is gone. It had a node to itself, that node has been Ready all the time, and none of us deleted it.",
        bug: Bug::EvictionOutlivesTaint,
        play: |script| Box::pin(missing_database(script)),
    },
    Incident {
        title: "No room on an empty node",
        complaint: "My pod report stays Pending. It asks for 3 CPUs on node1, which has 4 and runs nothing at all.",
        bug: Bug::NominationOutlivesPod,
        play: |script| Box::pin(empty_node(script)),
    },
    Incident {
        title: "Two of everything",
        complaint: "We run two API servers so that one may fail, and each node could always reach one of them. \
                    Still we have lost the pod cache.",
        bug: Bug::AgentWithoutDeadline,
        play: |script| Box::pin(two_of_everything(script)),
    },
    Incident {
        title: "Requests into the void",
        complaint: "A third of the requests to the Service web time out. We know that a node has failed, \
                    but the cluster noticed that half a minute ago.",
        bug: Bug::RestartLeavesPodsReady,
        play: |script| Box::pin(requests_into_the_void(script)),
    },
];

/// The Service web, with the pod web-N on nodeN.
async fn start_web(script: &Script) -> Result<()> {
    let service = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"namespace": NAMESPACE, "name": "web"},
        "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]},
    });
    script.apply(service).await?;
    for number in 1..=3 {
        let mut web = pod(&format!("web-{number}"), &format!("node{number}"));
        web["metadata"]["labels"] = json!({"app": "web"});
        script.start_pod(web).await?;
    }
    wait(5).await;
    Ok(())
}

fn gets_requests(script: &Script, pod: &str) -> bool {
    let endpoints = script.get(&format!("endpoints/{NAMESPACE}/web"));
    list(&endpoints["subsets"][0], "addresses").iter().any(|address| text(address, "targetRef.name") == pod)
}

fn toleration(key: &str, seconds: Option<u32>) -> Value {
    json!({"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds})
}

async fn idle_replica(script: &Script) -> Result<bool> {
    start_web(script).await?;
    script.fault("{fault: partition, target: node2, for: 60s}").await?;
    ensure!(!gets_requests(script, "web-2"), "web-2 stayed ready during the partition");
    wait(30).await;
    ensure!(is_ready(&script.get("nodes/node2")), "node2 did not recover");
    Ok(!gets_requests(script, "web-2"))
}

async fn missing_database(script: &Script) -> Result<bool> {
    let set_taints = async |keys: &[&str]| {
        let taints = Vec::from_iter(keys.iter().map(|key| json!({"key": key, "effect": "NoExecute"})));
        script.cluster.api.patch::<Node>("", "node3", &json!({"spec": {"taints": taints}})).await
    };
    let mut db = pod("db", "node3");
    db["spec"]["tolerations"] = json!([toleration("dedicated", None), toleration("maintenance", Some(30))]);
    set_taints(&["dedicated"]).await?;
    script.start_pod(db).await?;
    wait(10).await;
    set_taints(&["dedicated", "maintenance"]).await?;
    wait(10).await;
    set_taints(&["dedicated"]).await?;
    wait(30).await;
    Ok(script.pod("db").is_null())
}

async fn empty_node(script: &Script) -> Result<bool> {
    let [mut batch, mut urgent, report] = ["batch", "urgent", "report"].map(|name| {
        let mut large = pod(name, "node1");
        large["spec"]["containers"][0]["resources"] = json!({"requests": {"cpu": "3"}});
        large
    });
    batch["spec"]["containers"][0]["lifecycle"] = json!({"preStop": {"sleep": {"seconds": 15}}});
    urgent["spec"]["priorityClassName"] = json!("high");
    let class =
        json!({"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "high"}, "value": 1000});
    script.apply(class).await?;
    script.start_pod(batch).await?;
    wait(5).await;
    script.apply(urgent).await?;
    wait(10).await;
    ensure!(text(&script.pod("urgent"), "status.nominatedNodeName") == "node1", "urgent was not nominated");
    script.cluster.api.delete::<Pod>(NAMESPACE, "urgent", None).await?;
    wait(10).await;
    ensure!(script.pod("batch").is_null() && script.pod("urgent").is_null(), "node1 did not become empty");
    script.apply(report).await?;
    wait(20).await;
    Ok(text(&script.pod("report"), "spec.nodeName").is_empty())
}

async fn two_of_everything(script: &Script) -> Result<bool> {
    let mut cache = pod("cache", "node2");
    cache["spec"]["tolerations"] = json!([toleration("node.kubernetes.io/unreachable", Some(5))]);
    script.start_pod(cache).await?;
    // For longer than a heartbeat's period, so that every agent uses apiserver1 afterwards.
    script.fault("{fault: kill, target: apiserver2, for: 12s}").await?;
    wait(5).await;
    script.fault("{fault: partition, target: node2, from: apiserver1, for: 70s}").await?;
    let cache = script.pod("cache");
    Ok(cache.is_null() || !text(&cache, "metadata.deletionTimestamp").is_empty())
}

async fn requests_into_the_void(script: &Script) -> Result<bool> {
    start_web(script).await?;
    let kill_between_two_writes = async {
        script.until("node3 is not Ready", &|| !is_ready(&script.get("nodes/node3"))).await?;
        script.fault("{fault: kill, target: 'controllers:leader'}").await?;
        wait(1).await;
        ensure!(is_ready(&script.pod("web-3")), "the controller was killed too late");
        Ok(())
    };
    try_join(script.fault("{fault: power-loss, target: node3, for: 85s}"), kill_between_two_writes).await?;
    Ok(gets_requests(script, "web-3"))
}
