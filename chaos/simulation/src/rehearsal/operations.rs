//! What is done to a cluster on purpose: an upgrade of all nodes, a rollout, and the restart of all pods of a webhook.

use std::fmt;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_api::cursor::{find, text};
use balsa_api::meta::collection;
use balsa_api::pod::is_terminal;
use balsa_chaos::cluster::Role;
use balsa_checks::record::{Micros, SECOND};
use balsa_rest::drain::{Drain, Remaining};
use balsa_rest::{Method, Request};
use k8s_openapi::api::core::v1::{Node, Pod};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::findings::{Finding, Risk};
use super::outage::{Health, backends, health};
use super::plan::{Planned, service_of, webhooks};
use super::problems::{self, Census};
use super::run::{INTERVAL, Run, TIME_LIMIT, is_decided};
use super::scenario::Effect;
use super::state::{Id, State};
use crate::journal::now;

/// As `kubectl rollout restart` sets it.
const RESTARTED: &str = "kubectl.kubernetes.io/restartedAt";
const RESTART_TIME: &str = "rehearsal";
/// For pods to come back, beyond the time that they took at the start. It exceeds a controller's longest back-off.
const COMEBACK: Micros = 90 * SECOND;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "operation", content = "object", rename_all = "kebab-case")]
pub enum Operation {
    Upgrade,
    Rollout(Id),
    /// Of the Service that webhooks call.
    WebhookLost(Id),
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Upgrade => write!(f, "upgrade all nodes"),
            Self::Rollout(workload) => write!(f, "rollout {workload}"),
            Self::WebhookLost(service) => write!(f, "webhook-lost {}", service.place()),
        }
    }
}

/// Whether a new template would replace all pods of a workload.
pub fn rolls_out(workload: &Value) -> bool {
    let is_held = workload["spec"]["paused"] == true
        || text(workload, "spec.updateStrategy.type") == "OnDelete"
        || find(workload, "spec.updateStrategy.rollingUpdate.partition").as_u64() > Some(0);
    ["DaemonSet", "Deployment", "StatefulSet"].contains(&text(workload, "kind")) && !is_held
}

/// Its `minReadySeconds`, up to a run's limit.
fn ready_for(state: &State, workload: &Id) -> Micros {
    TIME_LIMIT.min(find(state.get(workload), "spec.minReadySeconds").as_u64().unwrap_or(0) * SECOND)
}

fn has_rolled_out(state: &State, workload: &Id) -> bool {
    let is_new =
        |pod: &Pod| pod.metadata.annotations.as_ref().and_then(|all| all.get(RESTARTED)).is_some_and(|time| time == RESTART_TIME);
    let pods = state.pods_by_workload().remove(workload).unwrap_or_default();
    pods.iter().all(|(_, pod)| is_new(pod) || is_terminal(pod))
}

impl Run {
    pub async fn operate(&mut self, operation: &Operation, objects: &[Planned]) -> Result<Effect> {
        // Controllers replace pods that are not yet available all at once.
        let pauses = self.goal.workloads.iter().map(|workload| ready_for(&self.state, workload));
        sleep(Duration::from_micros(pauses.max().unwrap_or(0))).await;
        self.state.changed_at = now();
        let mut effect = match operation {
            Operation::Upgrade => self.upgrade().await?,
            Operation::Rollout(workload) => self.roll_out(workload).await?,
            Operation::WebhookLost(service) => self.lose_webhook(service, objects).await?,
        };
        // Real containers take longer to start than simulated ones, and then the old ones are gone.
        for service in &self.without_ready_pod {
            if self.outages.iter().any(|outage| outage.service == *service && !outage.was_down()) {
                effect.findings.push(Finding::new(Risk::ServiceDown, service, "is left with terminating pods only"));
            }
        }
        Ok(effect)
    }

    /// Drains each node and uncordons it, as fast as the budgets allow. No upgrade tool waits for the evicted pods.
    async fn upgrade(&mut self) -> Result<Effect> {
        let mut effect = Effect::default();
        let nodes = Vec::from_iter(self.cluster.with_role(Role::Node).map(|host| host.name().to_owned()));
        for node in nodes.chunks(1) {
            let limit = self.limit();
            Drain::Fault.cordon(&self.cluster.api, &node[0]).await?;
            self.look()?;
            let listed = self.pods_on(node);
            loop {
                let remaining = self.evict(&listed).await?;
                if remaining == Remaining::default() {
                    break;
                }
                let problems = self.look()?.problems;
                let blockers = problems::blockers(&self.state, node, &remaining);
                let decided = is_decided(&[blockers.as_slice(), &problems].concat(), self.quiet());
                if decided || self.has_reached(&limit) {
                    return Ok(Effect { decided, blockers, problems, ..effect });
                }
                sleep(INTERVAL).await;
            }
            let cordoned = self.cluster.api.get::<Node>("", &node[0]).await?;
            Drain::Fault.uncordon(&self.cluster.api, &cordoned).await?;
        }
        let (census, decided) = self.settle().await?;
        effect.decided = decided;
        effect.problems = census.problems;
        Ok(effect)
    }

    async fn roll_out(&mut self, workload: &Id) -> Result<Effect> {
        let path = collection("apps/v1", &workload.namespace, &format!("{}s", workload.kind.to_lowercase()));
        let patch = json!({"spec": {"template": {"metadata": {"annotations": {RESTARTED: RESTART_TIME}}}}});
        self.cluster.api.send(Request::new(Method::PATCH, format!("{path}/{}", workload.name), patch)).await?.success()?;
        let pause = ready_for(&self.state, workload);
        let limit = self.limit();
        while !self.has_reached(&limit) {
            sleep(INTERVAL).await;
            let Census { working, problems } = self.look()?;
            let own = working.iter().filter(|(pod, _)| self.state.workload_of(&self.state.pods[pod]) == *workload);
            if has_rolled_out(&self.state, workload) && own.count() >= problems::wanted(&self.state, workload) {
                return Ok(Effect { decided: true, ..Effect::default() });
            }
            let waiting = problems::of_rollout(&self.state, &self.goal, workload);
            if is_decided(std::slice::from_ref(&waiting), self.quiet().saturating_sub(pause)) {
                let findings =
                    vec![Finding::new(Risk::RolloutStuck, workload, format!("cannot finish a rollout: {}", waiting.message))];
                return Ok(Effect { decided: true, problems, findings, ..Effect::default() });
            }
        }
        Ok(Effect::default())
    }

    /// While a webhook has no pod, the API server's calls fail without any of its code. So this much can be played for real.
    async fn lose_webhook(&mut self, service: &Id, objects: &[Planned]) -> Result<Effect> {
        let pods = Vec::from_iter(backends(&self.state, service).into_iter().cloned());
        let workload = self.state.workload_of(pods.first().context("the webhook has no pod")?);
        // The Services of these pods are down by design.
        let is_lost = |pod: &&Pod| pods.iter().any(|lost| lost.metadata.uid == pod.metadata.uid);
        self.outages.retain(|outage| !backends(&self.state, &outage.service).iter().any(is_lost));

        // No pod is replaced before the webhooks are in force, and no webhook can refuse the deletions.
        let controllers = Vec::from_iter(self.cluster.with_role(Role::Controllers).filter_map(|host| host.machine.process()));
        controllers.iter().for_each(|process| process.pause());
        for pod in &pods {
            let path =
                format!("{}/{}", collection("v1", &service.namespace, "pods"), pod.metadata.name.as_deref().unwrap_or_default());
            self.cluster.api.send(Request::new(Method::DELETE, path, json!({"gracePeriodSeconds": 0}))).await?.success()?;
        }
        let installed = self.install_failing_webhooks(service, objects).await?;
        sleep(INTERVAL).await;
        controllers.iter().for_each(|process| process.resume());

        let is_back = self.comes_back(service).await?;
        for (_, path) in &installed {
            self.cluster.api.send(Request::new(Method::DELETE, path, json!({}))).await?.success()?;
        }
        let mut effect = Effect { decided: true, ..Effect::default() };
        if !is_back {
            // Only its return without the webhooks shows that they are the cause.
            effect.decided = self.comes_back(service).await?;
            let names = Vec::from_iter(installed.iter().map(|(id, _)| id.to_string())).join(" or ");
            let message = format!(
                "cannot come back once all its pods are gone: {names} fails closed, and is asked about their replacements"
            );
            effect.findings.extend(effect.decided.then(|| Finding::new(Risk::WebhookDeadlock, &workload, message)));
        }
        Ok(effect)
    }

    /// Returns each configuration with its path.
    async fn install_failing_webhooks(&self, service: &Id, objects: &[Planned]) -> Result<Vec<(Id, String)>> {
        let mut installed = Vec::new();
        for planned in objects {
            let mut own = Vec::from_iter(webhooks(planned).iter().filter(|webhook| service_of(webhook) == *service).cloned());
            if own.is_empty() {
                continue;
            }
            // A call fails at once, and never goes to a simulated pod.
            for webhook in &mut own {
                webhook["clientConfig"] = json!({"service": {"namespace": "balsa-rehearsal", "name": "absent"}});
            }
            let mut configuration = planned.manifest.object.clone();
            configuration["webhooks"] = own.into();
            let created = self.cluster.api.send(Request::new(Method::POST, &planned.collection, configuration)).await?;
            let id = Id::of(&created.json()?);
            installed.push((id.clone(), format!("{}/{}", planned.collection, id.name)));
        }
        Ok(installed)
    }

    async fn comes_back(&mut self, service: &Id) -> Result<bool> {
        let deadline = now() + self.start_took + COMEBACK;
        while now() < deadline {
            self.look()?;
            if health(&self.state, service, &[]) == Health::Up {
                return Ok(true);
            }
            sleep(INTERVAL).await;
        }
        Ok(false)
    }
}
