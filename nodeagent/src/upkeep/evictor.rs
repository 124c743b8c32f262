//! The loop around the plan: look, decide, say so, reclaim, evict, and again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use balsa_client::events::{EventType, object_reference};
use balsa_process::panic::{self, Unit};
use k8s_openapi::api::core::v1::Pod;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::clock;
use crate::eviction::plan::{self, Eviction, Memory, Observation, Observations, Rules};
use crate::eviction::signal::{Pressure, Resource, Signal};
use crate::eviction::{limits, message};
use crate::upkeep::agent::NodeAgent;
use crate::upkeep::senses::Senses;
use crate::view;

/// Between two rounds.
const ROUND: Duration = Duration::from_secs(10);
/// Between two looks at the memory of a node that has a limit of its own.
const GLANCE: Duration = Duration::from_secs(1);

/// What the loop does to the world.
pub trait Hands: Send + Sync {
    /// Pods that count against the node.
    fn active(&self) -> Vec<Arc<Pod>>;
    /// The node says of itself.
    fn set_pressures(&self, pressures: &BTreeSet<Pressure>);
    /// An event about the node: something is being won back.
    fn reclaiming(&self, resource: Resource);
    /// Tells a pod to go; whether it heard.
    fn evict(&self, eviction: &Eviction) -> bool;
    /// Whether the node has told it to go before, for whatever reason.
    fn told(&self, pod: &Pod) -> bool;
}

impl Hands for NodeAgent {
    fn active(&self) -> Vec<Arc<Pod>> {
        self.shared.active()
    }

    fn set_pressures(&self, pressures: &BTreeSet<Pressure>) {
        let before = self.shared.facts().pressures;
        if before == *pressures {
            return;
        }
        tracing::warn!(?before, now = ?pressures, "node pressure conditions changed");
        self.shared.set_facts(|facts| facts.pressures.clone_from(pressures));
        self.changed.notify_one();
    }

    fn reclaiming(&self, resource: Resource) {
        self.event(EventType::Warning, "EvictionThresholdMet", &format!("Attempting to reclaim {resource}"));
    }

    fn evict(&self, eviction: &Eviction) -> bool {
        let pod = &eviction.pod;
        if !self.shared.orders.give(view::uid(pod), eviction.kill.clone()) {
            return false;
        }
        tracing::warn!(pod = %view::full_name(pod), message = eviction.kill.message, "pod evicted");
        let (object, text) = (object_reference(pod.as_ref()), eviction.kill.message.clone());
        self.events.event_with_annotations(&object, EventType::Warning, message::REASON, text, eviction.annotations.clone());
        true
    }

    fn told(&self, pod: &Pod) -> bool {
        self.shared.orders.given(view::uid(pod))
    }
}

/// The loop's state.
pub struct Evictor<S, H> {
    rules: Rules,
    senses: S,
    hands: Arc<H>,
    memory: Memory,
}

impl<S: Senses, H: Hands> Evictor<S, H> {
    /// Nothing seen yet.
    pub fn new(rules: Rules, senses: S, hands: Arc<H>) -> Self {
        Self { rules, senses, hands, memory: Memory::default() }
    }

    /// Works until `stop`.
    pub async fn run(mut self, stop: CancellationToken) {
        let mut next = Instant::now();
        // Stays set, so that one failed reading does not delay the next by a whole round.
        let mut has_limit = false;
        loop {
            let due = Instant::now() >= next;
            let memory = self.senses.memory().await;
            has_limit |= memory.is_some();
            if due || memory.is_some_and(|memory| self.is_low(memory)) {
                if let Err(panic) = panic::contain(Unit::Loop, Box::pin(self.round())).await {
                    tracing::error!(%panic, "eviction round failed, retrying");
                }
                next = balsa_process::clock::next_tick(ROUND);
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep_until(if has_limit { Instant::now() + GLANCE } else { next }) => {}
            }
        }
    }

    /// Whether the memory alone calls for a round now.
    fn is_low(&self, memory: Observation) -> bool {
        let seen: BTreeMap<Signal, Observation> = [(Signal::MemoryAvailable, memory)].into();
        let hard = self.rules.thresholds.iter().filter(|threshold| threshold.grace.is_zero()).cloned().collect();
        !plan::relieved(&Rules { thresholds: hard, ..self.rules.clone() }, &seen)
    }

    /// One round; the pods that were told to go.
    pub async fn round(&mut self) -> Vec<Arc<Pod>> {
        let now = clock::steady();
        let (seen, image_disk) = self.senses.look().await;
        let assessment = self.memory.assess(&self.rules, &seen, now);
        self.hands.set_pressures(&assessment.pressures);
        let mut active = self.hands.active();
        let uids: BTreeSet<String> = active.iter().map(|pod| view::uid(pod).to_owned()).collect();
        if self.memory.waits(&uids, now) {
            return Vec::new();
        }
        // One that does not go although it was told to cannot be told twice: the next one has to.
        active.retain(|pod| !self.hands.told(pod));
        let over = self.over_limits(&active, image_disk).await;
        if !over.is_empty() {
            return self.carry_out(over);
        }
        let Some(starved) = assessment.starved else { return Vec::new() };
        let resource = starved.resource();
        self.hands.reclaiming(resource);
        let seen = match self.reclaimed(resource).await {
            Some(after) if plan::relieved(&self.rules, &after) => return Vec::new(),
            Some(after) => after,
            None => seen,
        };
        let disks = matches!(resource, Resource::Storage | Resource::Inodes);
        let candidates = self.senses.measure(active, disks).await;
        let chosen = plan::choose(&self.rules, &starved, &seen, candidates, image_disk);
        if chosen.is_none() {
            tracing::warn!(%resource, "eviction threshold met, but no pod can be evicted");
        }
        self.carry_out(chosen.into_iter().collect())
    }

    async fn over_limits(&self, active: &[Arc<Pod>], image_disk: bool) -> Vec<Eviction> {
        let limited: Vec<_> = active.iter().filter(|pod| limits::any(pod)).cloned().collect();
        if limited.is_empty() || !self.rules.local_storage {
            return Vec::new();
        }
        let candidates = self.senses.measure(limited, true).await;
        plan::over_limits(&self.rules, &candidates, image_disk)
    }

    /// Looks again after something could be won back without a pod; `None` where nothing could.
    async fn reclaimed(&self, resource: Resource) -> Option<Observations> {
        if !matches!(resource, Resource::Storage | Resource::Inodes) {
            return None;
        }
        self.senses.reclaim(resource).await;
        Some(self.senses.look().await.0)
    }

    fn carry_out(&mut self, evictions: Vec<Eviction>) -> Vec<Arc<Pod>> {
        let now = clock::steady();
        let heard = evictions.into_iter().filter(|eviction| self.hands.evict(eviction));
        let pods: Vec<Arc<Pod>> = heard.map(|eviction| eviction.pod).collect();
        for pod in &pods {
            self.memory.begun(view::uid(pod), now);
        }
        pods
    }
}
