//! `why`: fetches an object with its pods, events, logs and scheduling verdicts, and prints what `balsa_explain::why` finds.

use std::collections::BTreeSet;

use anyhow::{Result, anyhow, bail};
use balsa_api::cursor::{list, text};
use balsa_api::kind::Kind;
use balsa_cluster::access::Access;
use balsa_cluster::engine::Engine;
use balsa_cluster::layout::Layout;
use balsa_cluster::select::Flags;
use balsa_cluster::{command, runtime};
use balsa_explain::json::is_terminating;
use balsa_explain::name;
use balsa_explain::why::pod::{Event, Evidence, failed_containers};
use balsa_explain::why::{self, scheduling, workload};
use balsa_proto::scheduler::scheduler_client::SchedulerClient;
use balsa_proto::scheduler::{ExplainRequest, ExplainResponse};
use clap::Args;
use jiff::Timestamp;
use serde_json::Value;
use tonic::Code;

use crate::api::Reader;
use crate::output::print;
use crate::past;

/// Log lines that are shown of a failed container.
const LINES: usize = 5;

/// Flags of `why`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// The pod or its workload: NAME, NAMESPACE/NAME, KIND/NAME or KIND NAME, as in kubectl.
    #[arg(required = true, num_args = 1..=2, value_name = "POD")]
    object: Vec<String>,
    /// Namespace of the object.
    #[arg(short, long, default_value = "default")]
    namespace: String,
    /// Explain the state at this time or revision: `-10m`, `14:05`, `rev:2207`.
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true)]
    at: Option<String>,
    #[command(flatten)]
    cluster: Flags,
}

pub fn why(options: &Options) -> Result<()> {
    let layout = &options.cluster.find()?;
    let access = &Access::open(layout)?;
    let named = name::parse(&options.object)?;
    let runtime = runtime::new()?;
    let past = options.at.as_deref().map(|when| past::open(layout, access, &runtime, when)).transpose()?;
    let (layout, access) = past.as_ref().map_or((layout, access), |past| (&past.layout, &past.access));
    let namespace = named.namespace.unwrap_or(&options.namespace);
    let source = Source { api: Reader::new(layout, access), layout, access, namespace, is_past: past.is_some() };
    let object = runtime.block_on(source.object(named.kind, named.name))?;
    let (mut answer, pod) = match named.kind.names().plural {
        "pods" => (String::new(), Some(object)),
        _ => runtime.block_on(source.workload(named.kind, &object))?,
    };
    if let Some(pod) = pod {
        // Outside of the runtime: the engine has its own.
        let images = local_images(&pod);
        answer += &runtime.block_on(source.pod(&pod, images));
    }
    print(&answer)
}

/// The images of a pod that this machine's engine has.
fn local_images(pod: &Value) -> BTreeSet<String> {
    let may_pull = matches!(text(pod, "status.phase"), "Pending" | "Running");
    let Some(engine) = may_pull.then(Engine::connect).and_then(Result::ok) else { return BTreeSet::new() };
    let containers = list(pod, "spec.initContainers").iter().chain(list(pod, "spec.containers"));
    containers
        .map(|container| text(container, "image"))
        .filter(|image| engine.image_id(image).is_some())
        .map(str::to_owned)
        .collect()
}

/// Where the facts come from.
struct Source<'a> {
    api: Reader,
    layout: &'a Layout,
    access: &'a Access,
    namespace: &'a str,
    /// Schedulers and logs know only the present.
    is_past: bool,
}

impl Source<'_> {
    async fn object(&self, kind: &dyn Kind, name: &str) -> Result<Value> {
        let (names, namespace) = (kind.names(), self.namespace);
        let (singular, plural) = (names.singular, names.plural);
        let group = if names.group.is_empty() { "api".to_owned() } else { format!("apis/{}", names.group) };
        let scope = if kind.namespaced() { format!("/namespaces/{namespace}") } else { String::new() };
        let answer = self.api.get(&format!("/{group}/{}{scope}/{plural}/{name}", names.version)).await?;
        match answer.code {
            200 => Ok(serde_json::from_str(&answer.body)?),
            404 if kind.namespaced() => {
                bail!(
                    "{singular} {name} not found in namespace {namespace} (`kubectl get {plural} -A` lists all; -n sets the namespace)"
                )
            }
            404 => bail!("{singular} {name} not found (`kubectl get {plural}` lists all)"),
            code => bail!("{code} {}", answer.body),
        }
    }

    async fn list(&self, group: &str, plural: &str) -> Result<Vec<Value>> {
        let listed = self.api.json(&format!("/{group}/namespaces/{}/{plural}", self.namespace)).await?;
        Ok(list(&listed, "items").to_vec())
    }

    async fn events(&self, object: &Value) -> Vec<Event> {
        let namespace = Some(text(object, "metadata.namespace")).filter(|own| !own.is_empty()).unwrap_or("default");
        let path =
            format!("/api/v1/namespaces/{namespace}/events?fieldSelector=involvedObject.uid%3D{}", text(object, "metadata.uid"));
        why::events(&self.api.json(&path).await.unwrap_or_default())
    }

    /// The first lines about an object that is not a pod, and its pod to explain, if it has any.
    async fn workload(&self, kind: &dyn Kind, object: &Value) -> Result<(String, Option<Value>)> {
        let names = kind.names();
        if kind.namespaced() {
            let pods = self.list("api/v1", "pods").await?;
            let own = if names.plural == "services" {
                workload::selected(object, &pods)
            } else {
                let between = [self.list("apis/apps/v1", "replicasets").await?, self.list("apis/batch/v1", "jobs").await?];
                workload::owned(object, &between.concat(), &pods)
            };
            if let Some((summary, worst)) = workload::worst(names.singular, object, &own) {
                return Ok((summary, Some(worst.clone())));
            }
        }
        Ok((workload::without_pods(names.singular, object, &self.events(object).await), None))
    }

    async fn pod(&self, pod: &Value, images: BTreeSet<String>) -> String {
        let (name, node) = (text(pod, "metadata.name"), text(pod, "spec.nodeName"));
        if node.is_empty() && !is_terminating(pod) {
            return self.placement(pod).await;
        }
        let mut evidence = Evidence { events: self.events(pod).await, images, ..Evidence::default() };
        for (container, previous) in failed_containers(pod).into_iter().filter(|_| !self.is_past) {
            let query = format!("container={container}&tailLines={LINES}&previous={previous}");
            let log = self.api.get(&format!("/api/v1/namespaces/{}/pods/{name}/log?{query}", self.namespace)).await;
            evidence.logs.extend(log.ok().filter(|log| log.code == 200).map(|log| (container, log.body)));
        }
        let node = if node.is_empty() { None } else { self.api.json(&format!("/api/v1/nodes/{node}")).await.ok() };
        match why::scheduled_pod(pod, &node.unwrap_or_default(), &evidence, command()) {
            Some(answer) => answer,
            None => self.placement(pod).await,
        }
    }

    async fn placement(&self, pod: &Value) -> String {
        if self.is_past || scheduling::waits_for_other_scheduler(pod) {
            return scheduling::from_condition(pod);
        }
        match self.verdicts(text(pod, "metadata.name")).await {
            Ok(verdicts) => scheduling::render(pod, &verdicts, Timestamp::now().as_millisecond()),
            Err(error) => format!("{}\n{error:#}\n", scheduling::headline(pod)),
        }
    }

    /// Asks both schedulers: only the leader has verdicts.
    async fn verdicts(&self, pod: &str) -> Result<ExplainResponse> {
        let mut last = anyhow!("no scheduler is reachable: is one running?");
        for index in 0..2 {
            let Ok(channel) = self.access.channel(self.layout.scheduler_port_of(index)).await else { continue };
            let request = ExplainRequest { namespace: self.namespace.to_owned(), pod: pod.to_owned() };
            match SchedulerClient::new(channel).explain(request).await {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) if status.code() == Code::NotFound => {
                    bail!("no scheduling attempt is recorded: {}", status.message())
                }
                Err(status) if status.code() == Code::FailedPrecondition => {}
                Err(status) => last = anyhow!("{}", status.message()),
            }
        }
        Err(last)
    }
}
