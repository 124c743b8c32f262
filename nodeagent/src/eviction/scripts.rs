//! Stories of a node that runs low: scripts in `testscripts/`, told to the real loop over a toy node; and promises that
//! hold whatever the pods are.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use balsa_api::quantity::Quantity;
use balsa_process::lock::Mutex;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::plan::{self, Eviction, Memory, Observation, Observations, Rules};
use super::signal::{Pressure, Resource, Signal};
use super::threshold::{self, Written};
use super::usage::{Candidate, ContainerUse, Disk, PodUse};
use crate::script::{Line, run_all};
use crate::upkeep::evictor::{Evictor, Hands};
use crate::upkeep::senses::Senses;
use crate::view;

fn units(text: &str) -> i64 {
    text.parse::<Quantity>().unwrap().units()
}

/// The node of a script.
#[derive(Default)]
struct Node {
    seen: Observations,
    pods: BTreeMap<String, Candidate>,
    image_disk: bool,
    /// What a reclaim wins back.
    spare: Vec<(Signal, i64)>,
    pressures: BTreeSet<Pressure>,
    told: BTreeSet<String>,
    said: Vec<String>,
}

#[derive(Clone, Default)]
struct Toy(Arc<Mutex<Node>>);

#[async_trait]
impl Senses for Toy {
    async fn look(&self) -> (Observations, bool) {
        let node = self.0.lock();
        (node.seen.clone(), node.image_disk)
    }

    async fn memory(&self) -> Option<Observation> {
        self.0.lock().seen.get(&Signal::MemoryAvailable).copied()
    }

    async fn measure(&self, pods: Vec<Arc<Pod>>, _: bool) -> Vec<Candidate> {
        let node = self.0.lock();
        pods.iter().filter_map(|pod| node.pods.get(view::uid(pod)).cloned()).collect()
    }

    async fn reclaim(&self, resource: Resource) {
        let mut node = self.0.lock();
        node.said.push(format!("reclaim {resource}"));
        for (signal, amount) in std::mem::take(&mut node.spare) {
            if let Some(observed) = node.seen.get_mut(&signal) {
                observed.available += amount;
            }
        }
    }
}

impl Hands for Toy {
    fn active(&self) -> Vec<Arc<Pod>> {
        self.0.lock().pods.values().map(|candidate| candidate.pod.clone()).collect()
    }

    fn set_pressures(&self, pressures: &BTreeSet<Pressure>) {
        let mut node = self.0.lock();
        if node.pressures != *pressures {
            let words: Vec<&str> = pressures.iter().map(|pressure| pressure.as_str()).collect();
            node.said.push(format!("pressures [{}]", words.join(" ")));
            node.pressures.clone_from(pressures);
        }
    }

    fn reclaiming(&self, resource: Resource) {
        self.0.lock().said.push(format!("event: Attempting to reclaim {resource}"));
    }

    fn evict(&self, eviction: &Eviction) -> bool {
        let kill = &eviction.kill;
        let mut text = format!("evict {} with {} s: {}", view::name(&eviction.pod), kill.grace_seconds.unwrap_or(-1), kill.message);
        if kill.disruption {
            text.push_str("\n  DisruptionTarget");
        }
        for (key, value) in &eviction.annotations {
            text.push_str(&format!("\n  {key}={value}"));
        }
        let mut node = self.0.lock();
        node.told.insert(view::uid(&eviction.pod).to_owned());
        node.said.push(text);
        true
    }

    fn told(&self, pod: &Pod) -> bool {
        self.0.lock().told.contains(view::uid(pod))
    }
}

/// A script's teller.
struct Teller {
    node: Toy,
    written: Written,
    rules: Rules,
    evictor: Option<Evictor<Toy, Toy>>,
    runtime: tokio::runtime::Runtime,
}

impl Teller {
    fn new() -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let rules =
            Rules { thresholds: Vec::new(), transition: Duration::from_secs(300), max_grace_seconds: 20, local_storage: true };
        Self { node: Toy::default(), written: Written::default(), rules, evictor: None, runtime }
    }

    fn tell(&mut self, line: &Line) -> Result<String, Box<dyn Error>> {
        match line.name.as_str() {
            "hard" | "soft" => {
                let (signal, amount) = (line.first()?.to_owned(), line.get("below").ok_or("below what?")?.to_owned());
                let list = if line.name == "hard" { &mut self.written.hard } else { &mut self.written.soft };
                list.insert(signal.clone(), amount);
                if let Some(grace) = line.get("grace") {
                    self.written.soft_grace.insert(signal.clone(), grace.to_owned());
                }
                if let Some(reclaim) = line.get("reclaim") {
                    self.written.min_reclaim.insert(signal, reclaim.to_owned());
                }
                self.rules.thresholds = threshold::all(&self.written, false)?;
            }
            "image-disk" => self.node.0.lock().image_disk = true,
            "see" => {
                let (available, capacity) = line.get("is").and_then(|text| text.split_once('/')).ok_or("how much?")?;
                let observed = Observation { available: units(available), capacity: units(capacity) };
                self.node.0.lock().seen.insert(Signal::parse(line.first()?)?, observed);
            }
            "spare" => {
                let amount = units(line.get("amount").ok_or("how much?")?);
                self.node.0.lock().spare.push((Signal::parse(line.first()?)?, amount));
            }
            "pod" => {
                let candidate = candidate(line)?;
                self.node.0.lock().pods.insert(line.first()?.to_owned(), candidate);
            }
            "ends" => {
                let mut node = self.node.0.lock();
                node.told.remove(line.first()?);
                node.pods.remove(line.first()?);
            }
            "wait" => {
                let time = balsa_api::duration::parse(line.first()?).map_err(|_| "how long?")?;
                self.runtime.block_on(tokio::time::advance(time));
            }
            "round" => {
                let node = self.node.clone();
                let rules = self.rules.clone();
                let evictor = self.evictor.get_or_insert_with(|| Evictor::new(rules, node.clone(), Arc::new(node)));
                self.runtime.block_on(evictor.round());
                let said = std::mem::take(&mut self.node.0.lock().said);
                return Ok(said.into_iter().map(|line| line + "\n").collect());
            }
            "admit" => {
                let candidate = candidate(line)?;
                let pressures = self.node.0.lock().pressures.clone();
                let word = plan::refusal(&candidate.pod, &pressures);
                return Ok(word.map_or_else(|| "admitted\n".to_owned(), |(reason, message)| format!("{reason}: {message}\n")));
            }
            other => return Err(format!("what is {other}?").into()),
        }
        Ok(String::new())
    }
}

/// `pod NAME memory=100Mi request=50Mi limit=… disk=… log=… volume=… size-limit=… priority=… pids=… grace=… static=yes`
fn candidate(line: &Line) -> Result<Candidate, Box<dyn Error>> {
    let name = line.first()?;
    let mut container = json!({ "name": "c", "resources": { "requests": {}, "limits": {} } });
    if let Some(request) = line.get("request") {
        container["resources"]["requests"]["memory"] = json!(request);
    }
    if let Some(request) = line.get("disk-request") {
        container["resources"]["requests"]["ephemeral-storage"] = json!(request);
    }
    if let Some(limit) = line.get("disk-limit") {
        container["resources"]["limits"]["ephemeral-storage"] = json!(limit);
    }
    if let Some(request) = line.get("cpu-request") {
        container["resources"]["requests"]["cpu"] = json!(request);
    }
    let mut spec = json!({ "containers": [container], "terminationGracePeriodSeconds": 30,
        "volumes": [{ "name": "v", "emptyDir": {} }] });
    if let Some(limit) = line.get("size-limit") {
        spec["volumes"][0]["emptyDir"]["sizeLimit"] = json!(limit);
    }
    for (key, member) in [("priority", "priority"), ("grace", "terminationGracePeriodSeconds")] {
        if let Some(number) = line.get(key) {
            spec[member] = json!(number.parse::<i64>()?);
        }
    }
    if let Some(key) = line.get("tolerates") {
        spec["tolerations"] = json!([{ "key": key, "operator": "Exists", "effect": "NoSchedule" }]);
    }
    let annotations = if line.get("static").is_some() { json!({ "kubernetes.io/config.source": "file" }) } else { Value::Null };
    let meta = json!({ "name": name, "namespace": "ns", "uid": name, "annotations": annotations });
    let pod: Pod = serde_json::from_value(json!({ "metadata": meta, "spec": spec }))?;
    let amount = |key: &str| line.get(key).map_or(0, units);
    let disk = |key: &str| Disk { bytes: amount(key), inodes: amount(&format!("{key}-inodes")) };
    let container = ContainerUse { memory: amount("memory"), root: disk("disk"), log: disk("log") };
    let usage = PodUse {
        memory: amount("memory"),
        pids: amount("pids"),
        cpu_milli: line.get("cpu").map_or(0, |text| text.parse::<Quantity>().map_or(0, |cpu| cpu.millis())),
        containers: [("c".to_owned(), container)].into(),
        volumes: [("v".to_owned(), disk("volume"))].into(),
    };
    let usage = line.get("unknown").is_none().then_some(usage);
    Ok(Candidate { pod: Arc::new(pod), usage })
}

impl goldenscript::Runner for Teller {
    type Command = Line;

    fn run(&mut self, command: &Line, _: &goldenscript::Context) -> Result<String, Box<dyn Error>> {
        self.tell(command)
    }
}

#[test]
fn stories() {
    let told = run_all("src/eviction/testscripts", Teller::new);
    assert!(told > 8, "the scripts are gone");
}

fn rules() -> Rules {
    let hard = [("memory.available".to_owned(), "100".to_owned())].into();
    let thresholds = threshold::all(&Written { hard, ..Written::default() }, false).unwrap();
    Rules { thresholds, transition: Duration::from_secs(60), max_grace_seconds: 0, local_storage: true }
}

/// A pod: memory in use, memory asked for, priority, whether it is the node's own.
type Made = (i64, i64, i32, bool);

fn made(number: usize, (used, asked, priority, own): Made) -> Candidate {
    let annotations = if own { json!({ "kubernetes.io/config.source": "file" }) } else { Value::Null };
    let uid = format!("p{number}");
    let requests = if asked > 0 { json!({ "memory": asked.to_string() }) } else { json!({}) };
    let pod = json!({ "metadata": { "name": uid, "uid": uid, "annotations": annotations },
        "spec": { "priority": priority, "containers": [{ "name": "c", "resources": { "requests": requests } }] } });
    let container = ContainerUse { memory: used, ..ContainerUse::default() };
    let containers = [("c".to_owned(), container)].into();
    let usage = PodUse { memory: used, containers, ..PodUse::default() };
    Candidate { pod: Arc::new(serde_json::from_value(pod).unwrap()), usage: Some(usage) }
}

proptest! {
    /// Pods that use memory are driven out one by one until the node is well again, critical ones never; among those
    /// of one priority that all use more than they asked for, one that asked for nothing is never outlived by the
    /// smaller part above a request.
    #[test]
    fn a_node_recovers_one_pod_at_a_time(pods in prop::collection::vec((0..300i64, 0..200i64, prop_oneof![Just(0), Just(10), Just(2_000_000_000)], any::<bool>()), 0..12)) {
        let rules = rules();
        let mut left: Vec<Candidate> = pods.into_iter().enumerate().map(|(number, one)| made(number, one)).collect();
        let mut memory = Memory::default();
        let capacity = 1000;
        for second in 0..200 {
            let now = Timestamp::from_second(1_700_000_000 + second * 40).unwrap();
            let used: i64 = left.iter().filter_map(|one| one.usage.as_ref()).map(|usage| usage.memory).sum();
            let seen: Observations = [(Signal::MemoryAvailable, Observation { available: capacity - used, capacity })].into();
            let assessment = memory.assess(&rules, &seen, now);
            prop_assert_eq!(assessment.starved.is_some(), capacity - used < 100);
            let Some(starved) = assessment.starved else {
                // The condition outlives the pressure for its time, then goes.
                let later = Timestamp::from_second(now.as_second() + 61).unwrap();
                prop_assert!(memory.assess(&rules, &seen, later).pressures.is_empty());
                return Ok(());
            };
            prop_assert!(assessment.pressures.contains(&Pressure::Memory));
            let Some(gone) = plan::choose(&rules, &starved, &seen, left.clone(), false) else {
                prop_assert!(left.iter().all(|one| view::is_critical(&one.pod)), "somebody could have gone");
                return Ok(());
            };
            prop_assert!(!view::is_critical(&gone.pod));
            check_order(&gone.pod, &left)?;
            memory.begun(view::uid(&gone.pod), now);
            let uids = left.iter().map(|one| view::uid(&one.pod).to_owned()).collect();
            prop_assert!(memory.waits(&uids, now), "nobody else goes while it is on its way out");
            left.retain(|one| view::uid(&one.pod) != view::uid(&gone.pod));
        }
        prop_assert!(false, "never well again");
    }
}

fn check_order(gone: &Pod, all: &[Candidate]) -> Result<(), TestCaseError> {
    let asked = |pod: &Pod| super::usage::requested(pod, Resource::Memory);
    let of = |pod: &Pod| {
        let found = all.iter().find(|one| view::uid(&one.pod) == view::uid(pod));
        found.and_then(|one| one.usage.as_ref()).map_or(0, |usage| usage.memory)
    };
    let above = |pod: &Pod| of(pod) - asked(pod);
    for other in all.iter().map(|one| &one.pod).filter(|pod| !view::is_critical(pod)) {
        if above(other) > 0 {
            prop_assert!(above(gone) > 0, "one within its request goes before one above it");
        }
        let same = super::usage::priority(other) == super::usage::priority(gone) && (above(other) > 0) == (above(gone) > 0);
        if same {
            prop_assert!(above(gone) >= above(other));
        }
        if above(other) > 0 && above(gone) > 0 {
            prop_assert!(super::usage::priority(gone) <= super::usage::priority(other));
        }
    }
    Ok(())
}
