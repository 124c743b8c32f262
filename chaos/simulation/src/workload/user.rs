//! The user: it installs the workloads and changes them. It reads the recorded state, and writes through the API.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use balsa_api::cursor::text;
use balsa_chaos::cluster::{TIMEOUT, collection, retry};
use balsa_chaos::workload::pods::rollout;
use balsa_checks::record::{Change, Micros};
use balsa_checks::simulated::kinds::Kind;
use balsa_nodeagent::runtime::Runtime as _;
use balsa_rest::{Client, Method, Request};
use futures::future::{join, join_all};
use futures::{FutureExt as _, StreamExt as _, stream};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use super::draw::{Action, Dice, Plan, Theme, Turn};
use super::objects::{self, BARE_PODS, DAEMON_LABEL, DEDICATED, MAINTENANCE};
use super::recorder::Recorder;
use crate::cluster::Cluster;
use crate::journal::now;

/// How long the user waits for a deleted object to go.
const PATIENCE: Duration = Duration::from_secs(60);
const MAX_JOBS: usize = 3;

pub struct User<'a> {
    cluster: &'a Cluster,
    recorder: &'a Recorder<'a>,
    plan: &'a Plan,
    api: Client,
    /// By UID. A second request with another policy would end what the first has promised.
    policies: RefCell<BTreeMap<String, &'static str>>,
    /// When it has asked to delete which UID, whatever the answer.
    pub deleted: RefCell<Vec<(Micros, String)>>,
    /// Those among them without a grace period.
    pub forced: RefCell<BTreeSet<String>>,
}

async fn a_while(dice: &mut Dice) {
    let longest = dice.pick(&[300, 5_000, 20_000, 60_000]);
    sleep(Duration::from_millis(dice.below(longest) as u64)).await;
}

impl<'a> User<'a> {
    pub fn new(cluster: &'a Cluster, recorder: &'a Recorder<'a>, plan: &'a Plan) -> Self {
        let api = cluster.api.clone().with_limit(TIMEOUT).repeating_writes();
        Self {
            cluster,
            recorder,
            plan,
            api,
            policies: RefCell::default(),
            deleted: RefCell::default(),
            forced: RefCell::default(),
        }
    }

    pub async fn install(&self) -> Result<()> {
        let dice = &mut self.plan.dice.clone();
        for node in self.all(Kind::Node, "") {
            if self.plan.themes.contains(&Theme::Taints) && !dice.one_in(3) {
                retry(PATIENCE, async || self.set_taint(&node, DEDICATED, Some("NoExecute")).await).await?;
            }
        }
        self.label_nodes().await?;
        let mut all = Vec::from_iter(self.plan.themes.iter().flat_map(|theme| self.objects_of(*theme)));
        all.extend((!self.plan.themes.is_empty()).then(objects::untouched));
        for object in all {
            // A pod is refused until its namespace has a ServiceAccount.
            retry(PATIENCE, async || self.create(&object).await).await?;
        }
        Ok(())
    }

    /// Begins each turn at its time, until it is dropped. Requests fail during faults; the next turn goes on.
    pub async fn act(&self) -> Infallible {
        let start = Instant::now();
        let due = stream::iter(self.plan.turns()).then(|turn| sleep_until(start + turn.at).map(|()| turn));
        let take = async |Turn { theme, action, mut dice, .. }| {
            tracing::info!(?theme, ?action, "user acts");
            if let Err(error) = self.take(theme, action, &mut dice).await {
                tracing::info!(?theme, ?action, error = format!("{error:#}"), "user gives up");
            }
        };
        due.for_each_concurrent(None, take).await;
        std::future::pending().await
    }

    async fn take(&self, theme: Theme, action: Action, dice: &mut Dice) -> Result<()> {
        let app = theme.app();
        let main = self.any(theme.kind(), app, dice);
        match action {
            // Of few versions, so that some rollouts go back.
            Action::RollOut => self.patch(&main?, rollout(dice.below(5))).await,
            Action::Scale(most) => self.patch(&main?, json!({"spec": {"replicas": 1 + dice.below(most)}})).await,
            Action::Hold(field) => {
                self.patch_for_a_while(&main?, [true, false].map(|is_held| json!({"spec": {field: is_held}})), dice).await
            }
            Action::Replace => self.replace(main.ok(), &self.objects_of(theme), dice).await,
            Action::ReplaceService => self.replace(self.any(Kind::Service, app, dice).ok(), &[objects::service(app)], dice).await,
            Action::DeletePod => self.delete(&self.any(Kind::Pod, app, dice)?, dice).await,
            Action::DeleteClaim => self.delete(&self.any(Kind::PersistentVolumeClaim, app, dice)?, dice).await,
            Action::Release => {
                let patches = [None, Some(app)].map(|app| json!({"metadata": {"labels": {"app": app}}}));
                self.patch_for_a_while(&self.any(Kind::Pod, app, dice)?, patches, dice).await
            }
            Action::CrashContainer => self.crash(&self.any(Kind::Pod, app, dice)?).await,
            Action::EvictAll => self.evict_all(app).await,
            Action::StartJobs => self.start_jobs(dice).await,
            Action::ReplacePod => {
                let pod = objects::bare_pod(dice.below(BARE_PODS), dice);
                self.replace(self.stored(&pod), &[pod], dice).await
            }
            Action::Preempt => {
                let pod = objects::preemptor(self.node_millicpus(), dice);
                self.create(&pod).await?;
                a_while(dice).await;
                self.delete(&self.stored(&pod).context("it is gone")?, dice).await
            }
            Action::Taint => {
                let node = main?;
                self.set_taint(&node, MAINTENANCE, Some(dice.pick(&["NoExecute", "NoExecute", "NoSchedule"]))).await?;
                join(self.move_bare_pods(&node, dice.split()), a_while(dice)).await;
                self.set_taint(&node, MAINTENANCE, None).await
            }
            Action::UnlabelNode => {
                self.patch_for_a_while(&self.any(Kind::Node, "", dice)?, [None, Some("true")].map(daemon_label), dice).await
            }
        }
    }

    /// Ends what its turns have left in place, and stops the CronJob. It writes only what is still to do.
    pub async fn finish(&self) -> Result<()> {
        self.label_nodes().await?;
        for node in self.recorder.select(&|node| node.taints().iter().any(|taint| taint.key == MAINTENANCE)) {
            self.set_taint(&node, MAINTENANCE, None).await?;
        }
        for (kind, field, wanted) in
            [(Kind::Deployment, "paused", false), (Kind::Job, "suspend", false), (Kind::CronJob, "suspend", true)]
        {
            for object in self.recorder.select(&|object| object.is(kind) && object.is_held() != wanted) {
                self.patch(&object, json!({"spec": {field: wanted}})).await?;
            }
        }
        Ok(())
    }

    /// Asks for all the CPU that is free on a node. A scheduler or an agent that still counts a pod of the past refuses it.
    pub async fn fill_nodes(&self) -> Result<()> {
        for node in self.all(Kind::Node, "").iter().take(self.plan.nodes_filled) {
            let pods = self.recorder.select(&|pod| pod.node_name() == Some(node.name()) && !pod.is_finished());
            let free = node.amount("cpu") - pods.iter().map(|pod| pod.amount("cpu")).sum::<i64>();
            self.create(&objects::filler(node.name(), free.max(0))).await?;
        }
        Ok(())
    }

    /// Deletes the pods of [`Self::fill_nodes`].
    pub async fn empty_nodes(&self) -> Result<()> {
        for pod in self.all(Kind::Pod, "filler") {
            ensure!(!pod.is_finished(), "{} was refused by its node, which has room for it", pod.title());
            self.delete_with(&pod, json!({})).await?;
        }
        Ok(())
    }

    async fn label_nodes(&self) -> Result<()> {
        if self.plan.themes.contains(&Theme::Daemons) {
            for node in self.recorder.select(&|node| node.is(Kind::Node) && node.label(DAEMON_LABEL).is_none()) {
                self.patch(&node, daemon_label(Some("true"))).await?;
            }
        }
        Ok(())
    }

    /// Its containers exit with an error.
    async fn crash(&self, pod: &Change) -> Result<()> {
        let engine = pod.node_name().and_then(|node| self.cluster.host(node)?.engine()).context("it is on no node")?;
        for container in engine.list_containers().await?.iter().filter(|container| container.pod.uid == pod.uid()) {
            engine.crash(&container.id, 1);
        }
        Ok(())
    }

    /// At once and through different API servers. The budget allows one.
    async fn evict_all(&self, app: &str) -> Result<()> {
        let pods = self.all(Kind::Pod, app);
        let clients = self.cluster.apiservers.iter().map(|(_, server)| Client::new([server.clone()]).with_limit(TIMEOUT));
        let evictions =
            pods.iter().filter_map(Change::pod).zip(clients.cycle()).map(|(pod, api)| async move { api.evict(pod).await });
        ensure!(join_all(evictions).await.iter().any(Result::is_ok), "no eviction was allowed");
        Ok(())
    }

    /// Each takes the name of an earlier Job, which has usually finished.
    async fn start_jobs(&self, dice: &mut Dice) -> Result<()> {
        for number in 0..MAX_JOBS {
            let job = objects::job(&format!("job-{number}"), dice);
            let earlier = self.stored(&job);
            if dice.one_in(20) || earlier.as_ref().is_none_or(|earlier| earlier.job_end().is_some()) {
                self.replace(earlier, &[job], &mut dice.split()).await?;
            }
        }
        Ok(())
    }

    /// No controller would create them on another node.
    async fn move_bare_pods(&self, node: &Change, mut dice: Dice) {
        for pod in self.all(Kind::Pod, Theme::BarePods.app()).into_iter().filter(|pod| pod.node_name() == Some(node.name())) {
            let successor = objects::bare_pod(pod.ordinal(), &mut dice);
            // The taint is removed in any case.
            self.replace(Some(pod), &[successor], &mut dice).await.ok();
        }
    }

    async fn replace(&self, old: Option<Change>, new: &[Value], dice: &mut Dice) -> Result<()> {
        if let Some(old) = old {
            self.delete(&old, dice).await?;
            if old.pod().is_some() && dice.one_in(2) {
                self.remove_when_stopped(&old).await?;
            }
            let is_gone = async || self.recorder.has_removed(&old).then_some(()).context("it is still there");
            retry(PATIENCE, is_gone).await?;
        }
        if dice.one_in(5) {
            a_while(dice).await;
        }
        for object in new {
            self.create(object).await?;
        }
        Ok(())
    }

    /// An impatient user does not wait for the node to remove a terminating pod.
    async fn remove_when_stopped(&self, pod: &Change) -> Result<()> {
        let runs = || !self.recorder.select(&|now| now.uid() == pod.uid() && !now.is_finished()).is_empty();
        retry(PATIENCE, async || (!runs()).then_some(()).context("it still runs")).await?;
        // The node may have been faster.
        self.delete_with(pod, json!({})).await.ok();
        Ok(())
    }

    /// `None` removes it.
    async fn set_taint(&self, node: &Change, key: &str, effect: Option<&str>) -> Result<()> {
        let node = self.recorder.select(&|object| object.key == node.key).pop().context("the node is gone")?;
        let mut taints = Vec::from_iter(node.taints().iter().filter(|taint| taint.key != key).map(|taint| json!(taint)));
        taints.extend(effect.map(|effect| json!({"key": key, "effect": effect})));
        self.patch(&node, json!({"metadata": {"resourceVersion": node.revision.to_string()}, "spec": {"taints": taints}})).await
    }

    fn all(&self, kind: Kind, app: &str) -> Vec<Change> {
        self.recorder.select(&|object| object.is(kind) && (app.is_empty() || object.label("app") == Some(app)))
    }

    fn any(&self, kind: Kind, app: &str, dice: &mut Dice) -> Result<Change> {
        let all = self.all(kind, app);
        let chosen = dice.split().below(all.len());
        all.into_iter().nth(chosen).with_context(|| format!("there is no such {kind:?}"))
    }

    fn stored(&self, manifest: &Value) -> Option<Change> {
        let title = format!("{} {}", text(manifest, "kind"), text(manifest, "metadata.name"));
        self.recorder.select(&|object| object.title() == title).pop()
    }

    /// The same each time, since the checks tell templates apart by their version alone.
    fn objects_of(&self, theme: Theme) -> Vec<Value> {
        objects::of(theme, self.node_millicpus(), &mut self.plan.dice.of_theme(theme))
    }

    fn node_millicpus(&self) -> i64 {
        self.all(Kind::Node, "").iter().map(|node| node.amount("cpu")).max().unwrap_or(0)
    }

    async fn create(&self, object: &Value) -> Result<()> {
        balsa_chaos::workload::create(&self.api, text(object, "metadata.namespace"), object).boxed_local().await
    }

    async fn patch(&self, object: &Change, patch: Value) -> Result<()> {
        self.send(Method::PATCH, object, patch).await
    }

    async fn patch_for_a_while(&self, object: &Change, [patch, undo]: [Value; 2], dice: &mut Dice) -> Result<()> {
        self.patch(object, patch).await?;
        a_while(dice).await;
        self.patch(object, undo).await
    }

    async fn delete(&self, object: &Change, dice: &mut Dice) -> Result<()> {
        // A StatefulSet promises nothing for a pod that was deleted by force.
        let is_stateful = object.label("statefulset.kubernetes.io/pod-name").is_some();
        let cascade =
            |policy| json!({"propagationPolicy": self.policies.borrow_mut().entry(object.uid().to_owned()).or_insert(policy)});
        let options = match object.kind() {
            Some(Kind::Pod) if !is_stateful && dice.one_in(3) => {
                self.forced.borrow_mut().insert(object.uid().to_owned());
                json!({"gracePeriodSeconds": 0})
            }
            Some(Kind::Deployment | Kind::StatefulSet) => cascade(dice.pick(&["Background", "Foreground", "Orphan"])),
            // The policy with which its TTL would delete it.
            Some(Kind::Job) if object.job_spec().ttl_seconds_after_finished.is_some() => cascade("Foreground"),
            Some(Kind::Job) => cascade(dice.pick(&["Background", "Foreground"])),
            _ => json!({}),
        };
        self.delete_with(object, options).await
    }

    async fn delete_with(&self, object: &Change, mut options: Value) -> Result<()> {
        self.deleted.borrow_mut().push((now(), object.uid().to_owned()));
        options["preconditions"] = json!({"uid": object.uid()});
        self.send(Method::DELETE, object, options).await
    }

    async fn send(&self, method: Method, object: &Change, body: Value) -> Result<()> {
        let kind = &format!("{:?}", object.kind().context("it is no object")?);
        let all = collection(objects::api_version(kind), object.namespace(), &format!("{}s", kind.to_lowercase()));
        self.api.send(Request::new(method, format!("{all}/{}", object.name()), body)).await?.success()?;
        Ok(())
    }
}

fn daemon_label(value: Option<&str>) -> Value {
    json!({"metadata": {"labels": {DAEMON_LABEL: value}}})
}
