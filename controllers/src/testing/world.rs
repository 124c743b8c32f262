//! The controllers, whole, against a simulated API that goes wrong: views that are late, answers that are lost, requests
//! that are refused, connections that break, new leaders at any time. Then the trouble ends, and what was asked for has to
//! come about and stay.
//!
//! A [`Story`] says what there is at the beginning, what people and nodes do, what must never be written, and what is
//! missing. The order of upsets comes from proptest, so that a failing one is kept and tried first from then on; how the
//! tasks of the controllers interleave does not.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use balsa_client::Object;
use balsa_client_fake::{FakeApi, Written};
use k8s_openapi::jiff::Timestamp;
use proptest::prelude::*;
use serde_json::Value;

use crate::cluster_tests::{Leading, namespace};
use crate::common::time;

/// How long everything may take to come about once the trouble is over.
const SETTLING: Duration = Duration::from_secs(90);
/// So long nothing must be written for the world to be called quiet.
const QUIET: Duration = Duration::from_millis(400);

/// What the API holds, as its history says.
#[derive(Debug, Default)]
pub struct State {
    objects: BTreeMap<(String, String), Value>,
}

/// `/metadata/name`
pub fn text<'v>(value: &'v Value, pointer: &str) -> &'v str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// A number; 0 where there is none.
pub fn number(value: &Value, pointer: &str) -> i64 {
    value.pointer(pointer).and_then(Value::as_i64).unwrap_or(0)
}

/// Whether the owner with this UID controls the object.
pub fn is_of(value: &Value, uid: &str) -> bool {
    let owners = value.pointer("/metadata/ownerReferences").and_then(Value::as_array);
    owners.into_iter().flatten().any(|owner| owner["uid"] == uid && owner["controller"] == true)
}

/// Whether a pod counts as a replica.
pub fn is_active(pod: &Value) -> bool {
    !matches!(text(pod, "/status/phase"), "Succeeded" | "Failed") && !is_going(pod)
}

/// The elements of a list; none where there is no list.
pub fn list<'v>(value: &'v Value, pointer: &str) -> &'v [Value] {
    value.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Whether its deletion was asked for.
pub fn is_going(value: &Value) -> bool {
    value.pointer("/metadata/deletionTimestamp").is_some()
}

/// Asks for the deletion of what a finalizer holds; what none holds stays. At once, and not through the API: whoever calls
/// it knows that what it does next comes later.
pub fn mark<K: Object>(api: &FakeApi, namespace: &str, name: &str) {
    api.change::<K>(namespace, name, |object| {
        let mut meta = object.metadata().clone();
        let held = meta.finalizers.iter().flatten().next().is_some();
        if held && meta.deletion_timestamp.is_none() {
            meta.deletion_timestamp = time::api(Timestamp::now());
            meta.deletion_grace_period_seconds = Some(0);
            *object.metadata_mut() = meta;
        }
    });
}

fn place(value: &Value) -> String {
    format!("{}/{}", text(value, "/metadata/namespace"), text(value, "/metadata/name"))
}

impl State {
    /// All objects of a resource.
    pub fn all<'s>(&'s self, resource: &str) -> impl Iterator<Item = &'s Value> {
        let of = resource.to_owned();
        self.objects.iter().filter(move |((resource, _), _)| *resource == of).map(|(_, value)| value)
    }

    /// One object.
    pub fn get(&self, resource: &str, place: &str) -> Option<&Value> {
        self.objects.get(&(resource.to_owned(), place.to_owned()))
    }

    fn apply(&mut self, change: &Written) {
        let Some(value) = change.new.as_ref().or(change.old.as_ref()) else { return };
        let key = (change.resource.resource.clone(), place(value));
        match &change.new {
            Some(new) => drop(self.objects.insert(key, new.clone())),
            None => drop(self.objects.remove(&key)),
        }
    }
}

/// What happens next.
#[derive(Debug, Clone)]
pub enum Upset {
    /// Somebody does something, the story says what.
    Step(u32),
    /// The controllers hear no more of one of the story's resources.
    Hold(usize),
    /// They do again.
    Release(usize),
    /// All watches break.
    Drop,
    /// Another copy takes over.
    NewLeader,
    /// The nodes do their part.
    Nodes,
    /// So many milliseconds pass.
    Pass(u64),
}

/// A list of upsets.
pub fn upsets() -> impl Strategy<Value = Vec<Upset>> {
    let one = prop_oneof![
        6 => any::<u32>().prop_map(Upset::Step),
        2 => any::<usize>().prop_map(Upset::Hold),
        3 => any::<usize>().prop_map(Upset::Release),
        1 => Just(Upset::Drop),
        1 => Just(Upset::NewLeader),
        5 => Just(Upset::Nodes),
        5 => (1..40u64).prop_map(Upset::Pass),
    ];
    prop::collection::vec(one, 5..40)
}

/// Few cases, because each starts all controllers; `PROPTEST_CASES` says how many instead.
pub fn config() -> ProptestConfig {
    let cases = std::env::var("PROPTEST_CASES").ok().and_then(|text| text.parse().ok()).unwrap_or(3);
    ProptestConfig { cases, max_shrink_iters: 12, ..ProptestConfig::default() }
}

/// What is played.
pub trait Story {
    /// Resources of which the controllers may hear late.
    const LATE: &'static [&'static str];

    /// Flags of the controllers.
    fn flags(&self) -> Vec<String> {
        Vec::new()
    }
    /// Puts what there is at the beginning.
    fn begin(&self, api: &FakeApi);
    /// Somebody does something.
    fn step(&self, api: &FakeApi, choice: u32);
    /// Nodes do their part; called again and again, to the end.
    fn nodes(&self, _: &FakeApi) {}
    /// The last wishes, before the trouble ends.
    fn end(&self, _: &FakeApi) {}
    /// Why a change of this state must not be; `lost` creations were carried out without the controllers being told.
    fn forbidden(&self, before: &State, change: &Written, lost: usize) -> Option<String>;
    /// What of the wishes has not come about.
    fn missing(&self, state: &State) -> Option<String>;
}

struct World<'s, S> {
    story: &'s S,
    api: FakeApi,
    leading: Option<Leading>,
    state: State,
    known: usize,
}

/// Plays a story; panics where something forbidden is written, or something stays missing, or there is no quiet.
pub fn play<S: Story>(story: &S, seed: u64, upsets: Vec<Upset>) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(async {
        let api = FakeApi::start().await;
        api.put(&namespace("default"));
        story.begin(&api);
        api.trouble(seed, 150);
        let leading = Some(start(story, &api));
        let mut world = World { story, api, leading, state: State::default(), known: 0 };
        for upset in upsets {
            world.upset(upset).await;
            world.check();
        }
        world.settle().await;
        if let Some(leading) = world.leading.take() {
            leading.end().await;
        }
    });
}

/// A copy that leads. No node is silent for too long in a story.
fn start<S: Story>(story: &S, api: &FakeApi) -> Leading {
    let flags = story.flags();
    let own = flags.iter().map(String::as_str);
    let flags: Vec<&str> = ["--node-monitor-grace-period", "1h"].into_iter().chain(own).collect();
    Leading::start_with(api, &flags)
}

impl<S: Story> World<'_, S> {
    async fn upset(&mut self, upset: Upset) {
        let late = |choice: usize| S::LATE[choice % S::LATE.len()];
        match upset {
            Upset::Step(choice) => self.story.step(&self.api, choice),
            Upset::Hold(choice) => self.api.hold(late(choice)),
            Upset::Release(choice) => self.api.release(late(choice)),
            Upset::Drop => self.api.drop_watches(),
            Upset::NewLeader => {
                if let Some(leading) = self.leading.take() {
                    leading.end().await;
                }
                self.leading = Some(start(self.story, &self.api));
            }
            Upset::Nodes => self.story.nodes(&self.api),
            Upset::Pass(millis) => tokio::time::sleep(Duration::from_millis(millis)).await,
        }
    }

    fn check(&mut self) {
        let changes = self.api.history(self.known);
        let lost = self.api.lost_creations();
        self.known += changes.len();
        for change in changes {
            if let Some(why) = self.story.forbidden(&self.state, &change, lost) {
                panic!("{why}: {change:#?}; requests: {:#?}", self.last_requests());
            }
            self.state.apply(&change);
        }
    }

    fn last_requests(&self) -> Vec<String> {
        let requests = self.api.requests();
        requests.into_iter().rev().filter(|request| is_write(request)).take(80).collect()
    }

    fn writes(&self) -> usize {
        self.api.requests().iter().filter(|request| is_write(request)).count()
    }

    async fn settle(&mut self) {
        self.story.end(&self.api);
        self.api.calm();
        let begun = Instant::now();
        let (mut writes, mut since, mut known) = (self.writes(), Instant::now(), 0);
        loop {
            self.story.nodes(&self.api);
            self.check();
            let missing = self.story.missing(&self.state);
            let now = (self.writes(), self.known);
            if now != (writes, known) || missing.is_some() {
                (writes, known) = now;
                since = Instant::now();
            } else if since.elapsed() > QUIET {
                return;
            }
            if begun.elapsed() > SETTLING {
                let what = missing.unwrap_or_else(|| "quiet".to_owned());
                panic!("after {SETTLING:?} there still is no: {what}; requests: {:#?}", self.last_requests());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Writes of controllers; events and leases are none.
fn is_write(request: &str) -> bool {
    let read = ["GET", "LIST", "WATCH"].iter().any(|verb| request.starts_with(verb));
    !read && !request.contains(" events ") && !request.contains(" leases ")
}

/// For each `name: story`, a property test that [`play`]s the story.
macro_rules! stories {
    ($($name:ident: $story:expr,)+) => {
        proptest::proptest! {
            #![proptest_config($crate::testing::world::config())]
            $(
                #[test]
                fn $name(seed in proptest::prelude::any::<u64>(), upsets in $crate::testing::world::upsets()) {
                    $crate::testing::world::play(&$story, seed, upsets);
                }
            )+
        }
    };
}
pub(crate) use stories;
