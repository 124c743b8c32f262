//! `why`: what keeps an object from doing what it should, and the smallest change that would help.
//!
//! Of a pod without a node the scheduler knows: the verdicts of its last attempt ([`scheduling`]). Of one that has a node its status
//! and events tell ([`state`]). Of what makes pods, such as a Deployment, the pod that is worst off is explained.

mod scheduling;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, bail};
use balsa_api::kind::Kind;
use balsa_cluster::engine::Engine;
use balsa_cluster::layout::Layout;
use balsa_cluster::select::Flags;
use balsa_cluster::{pki, runtime};
use balsa_explain::name;
pub use balsa_explain::why::{state, text};
use balsa_process::https::Api;
use balsa_process::tls::TlsIdentity;
use clap::Args;
use serde_json::Value;

use crate::at;

/// Lines of a log that are shown.
const LINES: usize = 5;
/// Events of an object that are shown.
const EVENTS: usize = 5;

/// Flags of `why`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// The pod or its workload: NAME, NAMESPACE/NAME, KIND/NAME or KIND NAME, as in kubectl.
    #[arg(required = true, num_args = 1..=2, value_name = "POD")]
    pub object: Vec<String>,
    /// Namespace of the object.
    #[arg(short, long, default_value = "default")]
    pub namespace: String,
    /// Explain the state at this time or revision: `-10m`, `14:05`, `rev:2207`.
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    pub at: Option<String>,
    #[command(flatten)]
    pub cluster: Flags,
}

/// Prints the answer.
pub fn why(options: &Options) -> Result<()> {
    let layout = &options.cluster.find()?;
    let (_, identity) = pki::admin(layout)?;
    let named = name::parse(&options.object)?;
    let runtime = runtime::new()?;
    let past = options.at.as_deref().map(|when| at::open(layout, &identity, &runtime, when)).transpose()?;
    let layout = past.as_ref().map_or(layout, |past| &past.layout);
    let namespace = named.namespace.unwrap_or(&options.namespace);
    let asker = Asker { layout, identity, namespace, is_past: past.is_some() };
    let object = runtime.block_on(asker.object(named.kind, named.name))?;
    let (mut text, pod) = match named.kind.names().plural {
        "pods" => (String::new(), Some(object)),
        _ => runtime.block_on(asker.worst_pod(named.kind, &object))?,
    };
    if let Some(pod) = pod {
        // Outside of the runtime: the engine brings its own.
        let images = images(&pod);
        text += &runtime.block_on(asker.pod(&pod, images))?;
    }
    print!("{text}");
    Ok(())
}

fn items(list: &Value) -> &[Value] {
    list["items"].as_array().map_or(&[], Vec::as_slice)
}

/// The images of a pod that the engine of this machine has.
fn images(pod: &Value) -> BTreeSet<String> {
    let lists = ["/spec/initContainers", "/spec/containers"];
    let containers = lists.into_iter().flat_map(|list| pod.pointer(list).and_then(Value::as_array).into_iter().flatten());
    let waits = pod.pointer("/status/phase").is_some_and(|phase| phase == "Pending" || phase == "Running");
    let Some(engine) = waits.then(Engine::connect).and_then(Result::ok) else { return BTreeSet::new() };
    let named: BTreeSet<&str> = containers.map(|container| text(container, "/image")).collect();
    named.into_iter().filter(|image| engine.image_id(image).is_some()).map(str::to_owned).collect()
}

/// Asks the cluster.
struct Asker<'a> {
    layout: &'a Layout,
    identity: TlsIdentity,
    namespace: &'a str,
    /// Then schedulers and logs, which know the present, are not asked.
    is_past: bool,
}

impl Asker<'_> {
    /// The first apiserver that answers does.
    async fn ask(&self, path: &str) -> Result<balsa_process::https::Answer> {
        let mut last = anyhow::anyhow!("there is no apiserver");
        for index in 0..self.layout.apiserver_names().len() {
            let api = Api::new(self.identity.clone(), self.layout.api_port_of(index));
            match api.send(http::Method::GET, path, None, Duration::from_secs(5)).await {
                Ok(answer) if answer.code < 500 => return Ok(answer),
                Ok(answer) => last = anyhow::anyhow!("{} {}", answer.code, answer.body),
                Err(error) => last = error,
            }
        }
        Err(last.context("no API server is reachable"))
    }

    async fn json(&self, path: &str) -> Result<Value> {
        let answer = self.ask(path).await?;
        match answer.code {
            200 => Ok(serde_json::from_str(&answer.body)?),
            code => bail!("GET {path}: {code} {}", answer.body),
        }
    }

    fn path(&self, kind: &dyn Kind) -> String {
        let names = kind.names();
        let group = if names.group.is_empty() {
            format!("/api/{}", names.version)
        } else {
            format!("/apis/{}/{}", names.group, names.version)
        };
        let namespace = if kind.namespaced() { format!("/namespaces/{}", self.namespace) } else { String::new() };
        format!("{group}{namespace}/{}", names.plural)
    }

    async fn object(&self, kind: &dyn Kind, name: &str) -> Result<Value> {
        let (names, namespace) = (kind.names(), self.namespace);
        let answer = self.ask(&format!("{}/{name}", self.path(kind))).await?;
        match answer.code {
            200 => Ok(serde_json::from_str(&answer.body)?),
            404 if kind.namespaced() => bail!(
                "{} {name} not found in namespace {namespace} (`kubectl get {} -A` lists all; -n sets the namespace)",
                names.singular,
                names.plural
            ),
            404 => bail!("{} {name} not found (`kubectl get {}` lists all)", names.singular, names.plural),
            code => bail!("{code} {}", answer.body),
        }
    }

    /// Events about an object, the oldest first.
    async fn events(&self, object: &Value) -> Vec<Value> {
        let namespace = match text(object, "/metadata/namespace") {
            "" => "default",
            namespace => namespace,
        };
        let uid = text(object, "/metadata/uid");
        let path = format!("/api/v1/namespaces/{namespace}/events?fieldSelector=involvedObject.uid%3D{uid}");
        let mut events = self.json(&path).await.map(|list| items(&list).to_vec()).unwrap_or_default();
        let time = |event: &Value| {
            let times = ["/series/lastObservedTime", "/lastTimestamp", "/eventTime", "/metadata/creationTimestamp"];
            times.iter().map(|time| text(event, time).to_owned()).find(|time| !time.is_empty())
        };
        events.sort_by_key(time);
        events
    }

    async fn pod(&self, pod: &Value, images: BTreeSet<String>) -> Result<String> {
        let headline = scheduling::headline(pod);
        if text(pod, "/spec/nodeName").is_empty() && text(pod, "/metadata/deletionTimestamp").is_empty() {
            return Ok(if scheduling::is_anothers(pod) { format!("{headline}\n") } else { self.placement(pod).await });
        }
        let events = self.events(pod).await;
        let mut around = state::Around { events, images, ..state::Around::default() };
        let ended = if self.is_past { Vec::new() } else { state::ended(pod) };
        for (container, previous) in ended {
            let (namespace, name) = (text(pod, "/metadata/namespace"), text(pod, "/metadata/name"));
            let path = format!(
                "/api/v1/namespaces/{namespace}/pods/{name}/log?container={container}&tailLines={LINES}&previous={previous}"
            );
            if let Ok(answer) = self.ask(&path).await
                && answer.code == 200
            {
                around.logs.insert(container, answer.body);
            }
        }
        let node = self.node(text(pod, "/spec/nodeName")).await;
        let mut out = format!("{headline}\n{node}{}", state::render(pod, &around));
        if text(pod, "/status/phase") == "Running" && out.ends_with(state::HEALTHY) {
            // Then the question is why it is there.
            out = self.placement(pod).await;
        }
        Ok(out)
    }

    /// What is wrong with a pod's node.
    async fn node(&self, name: &str) -> String {
        let Ok(node) = self.json(&format!("/api/v1/nodes/{name}")).await else { return String::new() };
        if name.is_empty() || balsa_api::pod::is_ready_json(&node) {
            return String::new();
        }
        format!("Its node is not ready, so this status may be stale: `{} status`, `{0} up`.\n", balsa_cluster::command())
    }

    /// What the scheduler says.
    async fn placement(&self, pod: &Value) -> String {
        let (namespace, name) = (text(pod, "/metadata/namespace"), text(pod, "/metadata/name"));
        if self.is_past {
            return scheduling::told(pod);
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis());
        match scheduling::explain(self.layout, &self.identity, namespace, name).await {
            Ok(answer) => scheduling::render(pod, &answer, i64::try_from(now).unwrap_or(i64::MAX)),
            Err(error) => format!("{}\n{error:#}\n", scheduling::headline(pod)),
        }
    }

    /// Of an object that makes pods, or leads to some: the pod that is worst off. Of others, and where there is no pod, what its
    /// conditions and events say.
    async fn worst_pod(&self, kind: &dyn Kind, object: &Value) -> Result<(String, Option<Value>)> {
        let names = kind.names();
        let mut out = format!("{} {}", names.singular, text(object, "/metadata/name"));
        let pods = if kind.namespaced() { self.pods_of(names.plural, object).await? } else { Vec::new() };
        if !pods.is_empty() {
            let is_well = |pod: &&Value| badness(pod) == 0;
            writeln!(out, ": {} of {} pods are healthy.", pods.iter().filter(is_well).count(), pods.len()).ok();
            let worst = pods.into_iter().max_by_key(badness);
            return Ok((out, worst));
        }
        out.push('\n');
        for condition in object.pointer("/status/conditions").and_then(Value::as_array).into_iter().flatten() {
            let (reason, message) = (text(condition, "/reason"), text(condition, "/message"));
            writeln!(out, "  {}={} {reason} {message}", text(condition, "/type"), text(condition, "/status")).ok();
        }
        if names.plural == "services" {
            writeln!(out, "  no pod matches its selector: {}", object["spec"]["selector"]).ok();
        }
        let events = self.events(object).await;
        for event in events.iter().rev().take(EVENTS) {
            writeln!(out, "  {}: {}", text(event, "/reason"), text(event, "/message")).ok();
        }
        Ok((out, None))
    }

    async fn pods_of(&self, plural: &str, object: &Value) -> Result<Vec<Value>> {
        let namespace = self.namespace;
        let pods = self.json(&format!("/api/v1/namespaces/{namespace}/pods")).await?;
        if plural == "services" {
            let Some(wanted) = object["spec"]["selector"].as_object() else { return Ok(Vec::new()) };
            let has_all = |pod: &&Value| wanted.iter().all(|(key, value)| pod["metadata"]["labels"].get(key) == Some(value));
            return Ok(items(&pods).iter().filter(has_all).cloned().collect());
        }
        let mut owners: BTreeSet<String> = [text(object, "/metadata/uid").to_owned()].into();
        for between in ["/apis/apps/v1/namespaces/NS/replicasets", "/apis/batch/v1/namespaces/NS/jobs"] {
            let list = self.json(&between.replace("NS", namespace)).await?;
            let owned = items(&list).iter().filter(|one| is_owned(one, &owners)).map(|one| text(one, "/metadata/uid").to_owned());
            let owned: Vec<String> = owned.collect();
            owners.extend(owned);
        }
        Ok(items(&pods).iter().filter(|pod| is_owned(pod, &owners)).cloned().collect())
    }
}

fn is_owned(object: &Value, owners: &BTreeSet<String>) -> bool {
    let references = object.pointer("/metadata/ownerReferences").and_then(Value::as_array);
    references.into_iter().flatten().any(|reference| owners.contains(text(reference, "/uid")))
}

/// How much there is to explain about a pod; 0: nothing.
fn badness(pod: &Value) -> u8 {
    let is_ready = balsa_api::pod::is_ready_json(pod);
    match text(pod, "/status/phase") {
        "Succeeded" => 0,
        "Running" if is_ready => 0,
        "Running" => 2,
        "Failed" => 1,
        _ => 3,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_worst_pod_is_one_that_does_not_run() {
        let pod =
            |phase: &str, ready: &str| json!({"status": {"phase": phase, "conditions": [{"type": "Ready", "status": ready}]}});
        let order = [pod("Running", "True"), pod("Failed", "False"), pod("Running", "False"), pod("Pending", "False")];
        assert!(order.iter().map(badness).is_sorted() && badness(&order[0]) == 0 && badness(&order[3]) > 2);
        assert_eq!(badness(&pod("Succeeded", "False")), 0);
    }

    #[test]
    fn pods_are_found_by_their_owners() {
        let owners = ["u1".to_owned()].into();
        assert!(is_owned(&json!({"metadata": {"ownerReferences": [{"uid": "u0"}, {"uid": "u1"}]}}), &owners));
        assert!(!is_owned(&json!({"metadata": {}}), &owners));
    }
}
