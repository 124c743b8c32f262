//! What the script of an incident can do to its cluster, and see of it.

use std::cell::RefCell;
use std::time::Duration;

use anyhow::{Result, ensure};
use balsa_api::pod::is_ready;
use balsa_chaos::cluster::retry;
use balsa_chaos::nemesis::Injection;
use balsa_keys::{ROOT, envelope};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::cluster::shape::Shape;
use crate::nemesis;

pub const NAMESPACE: &str = "default";
const PATIENCE: Duration = Duration::from_secs(90);

pub struct Script {
    pub cluster: Cluster,
    pub injections: RefCell<Vec<Injection>>,
}

impl Script {
    pub async fn start() -> Result<Self> {
        Ok(Self { cluster: Cluster::start(&Shape::with_nodes(3)).await?, injections: RefCell::default() })
    }

    /// The stored object with a name such as `nodes/node1`, or null.
    pub fn get(&self, object: &str) -> Value {
        let stored = self.cluster.journal.value(&format!("{ROOT}{object}"));
        stored.and_then(|value| envelope::decode(value, 0).ok()).unwrap_or_default()
    }

    pub fn pod(&self, name: &str) -> Value {
        self.get(&format!("pods/{NAMESPACE}/{name}"))
    }

    /// Returns within a millisecond of the write that makes it true.
    pub async fn until(&self, what: &str, is_true: &dyn Fn() -> bool) -> Result<()> {
        let deadline = Instant::now() + PATIENCE;
        let writes = || self.cluster.journal.writes().len();
        while !is_true() {
            let seen = writes();
            while writes() == seen {
                ensure!(Instant::now() < deadline, "timed out waiting until {what}");
                sleep(Duration::from_millis(1)).await;
            }
        }
        Ok(())
    }

    /// Creates an object, or merges it into the existing one.
    pub async fn apply(&self, object: Value) -> Result<()> {
        // At first the namespace has no ServiceAccount.
        retry(PATIENCE, async || Ok(self.cluster.api.create_or_patch(&object).await?)).await
    }

    /// Creates a pod, and waits until it is ready.
    pub async fn start_pod(&self, pod: Value) -> Result<()> {
        let name = balsa_api::cursor::text(&pod, "metadata.name").to_owned();
        self.apply(pod).await?;
        self.until(&format!("{name} is ready"), &|| is_ready(&self.pod(&name))).await
    }

    /// Injects a fault, written as in an experiment, and returns when it is healed.
    pub async fn fault(&self, yaml: &str) -> Result<()> {
        for injection in nemesis::inject(&self.cluster, &serde_yaml_ng::from_str(yaml)?, NAMESPACE, 0).await {
            ensure!(injection.is_measured(), "{}: {}", injection.label, injection.effect);
            self.injections.borrow_mut().push(injection);
        }
        Ok(())
    }
}

/// A pod that only one node can take.
pub fn pod(name: &str, node: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"namespace": NAMESPACE, "name": name},
        "spec": {"nodeSelector": {"kubernetes.io/hostname": node}, "containers": [{"name": "app", "image": "example/app:1"}]},
    })
}

pub async fn wait(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}
