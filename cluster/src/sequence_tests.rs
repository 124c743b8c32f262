//! Random sequences of `up`, `down`, `down --wipe`, `snapshot` and Compose, with kills, damage and recovery,
//! run by the real plans on a model of a machine.
//!
//! The model's stores are naive: an empty one bootstraps or joins as it is told, without asking its peers. So the plans alone
//! have to keep every cluster in one Raft group, with all its writes and volumes, and leave the user's things alone.

mod snapshot_tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::definition::layout::{Layout, number_of};
use crate::definition::owner::{CLUSTER, Container, PROJECT, SERVICE, STATE};
use crate::definition::settings::Settings;
use crate::disk::folder::{Content, Saved, Store};
use crate::disk::stores::Source;
use crate::plan::folder_choice::{Known, locate};
use crate::plan::repair::Repair;
use crate::plan::store_members::{self, Change, Member, Observed};
use crate::plan::{self, Facts, Step, Stores};

const SEQUENCES: u64 = 10_000;
const COMMANDS: usize = 14;
const USERS_FOLDER: &str = "/project";
const USERS_PORT: u16 = 6543;

#[derive(Debug, Clone, Default)]
struct Group {
    /// By number: whether it is a learner, and whether it has started.
    members: BTreeMap<u8, (bool, bool)>,
    founders: u8,
    leader: u8,
}

#[derive(Debug, Clone, Default)]
struct Folder {
    record: Option<Layout>,
    deleting: Option<String>,
    voters: Option<u8>,
    /// By store: the group of its data, and how many writes it has.
    data: BTreeMap<u8, (u64, u32)>,
    /// The stores that cannot start from their data.
    damaged: BTreeSet<u8>,
    /// The writes of a new group that has yet to replace the stores.
    recovered: Option<u32>,
    /// Whether most stores were lost, so that a plain `up` has to refuse.
    needs_recovery: bool,
    groups: BTreeMap<u64, Group>,
    volumes: BTreeSet<u8>,
    cordoned: BTreeSet<u8>,
    /// What clients were told is written; unlike the above, no step can see it.
    acknowledged: u32,
    /// The state that a killed restore was switching to.
    switching: Option<Box<Folder>>,
    /// What `snapshot undo` brings back.
    previous: Option<Box<Folder>>,
}

struct Machine {
    folders: BTreeMap<PathBuf, Folder>,
    containers: Vec<Container>,
    snapshots: BTreeMap<u8, Folder>,
    /// Effects until the running command is killed.
    fuel: usize,
    rng: StdRng,
    prints: bool,
    seen: BTreeSet<&'static str>,
}

/// The command was killed.
struct Killed;

fn users_container() -> Container {
    let labels = [(PROJECT, "shop"), (SERVICE, "db")].map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    Container { name: "shop-db-1".into(), labels, ports: vec![USERS_PORT], runs: true, ..Container::default() }
}

impl Machine {
    fn log(&self, line: std::fmt::Arguments<'_>) {
        if self.prints {
            println!("{line}");
        }
    }

    fn effect(&mut self) -> Result<(), Killed> {
        self.fuel = self.fuel.checked_sub(1).ok_or(Killed)?;
        Ok(())
    }

    fn folder(&mut self, layout: &Layout) -> &mut Folder {
        assert_ne!(layout.state.as_os_str(), USERS_FOLDER, "the user's folder is written to");
        self.folders.entry(layout.state.clone()).or_default()
    }

    fn content(&self, path: &PathBuf) -> Content {
        let Some(folder) = self.folders.get(path) else {
            return if path.as_os_str() == USERS_FOLDER { Content::Foreign("data".into()) } else { Content::Empty };
        };
        let (None, Some(record)) = (&folder.deleting, &folder.record) else {
            return folder.deleting.clone().map_or(Content::Empty, Content::Deleting);
        };
        let store = |id: u64| Store { cluster_id: id, founders: folder.groups[&id].founders };
        Content::Cluster(Box::new(Saved {
            settings: record.settings(),
            has_record: true,
            stores: folder.data.iter().map(|(number, (id, _))| (*number, store(*id))).collect(),
            voters: folder.voters,
            damaged: folder.damaged.iter().map(|number| (*number, String::new())).collect(),
            revisions: folder
                .data
                .iter()
                .filter(|(number, _)| !folder.damaged.contains(number))
                .map(|(number, (_, writes))| (*number, i64::from(*writes) + 1))
                .collect(),
            is_interrupted: folder.switching.is_some(),
            is_recovering: folder.recovered.is_some(),
            volumes: folder.volumes.iter().map(|node| (*node, PathBuf::from("volume"))).collect(),
            ..Saved::default()
        }))
    }

    fn facts(&self, name: &str, state: Option<&PathBuf>, deletes: bool) -> Option<Facts> {
        let known = self.folders.keys().filter_map(|folder| {
            let has_containers = self.containers.iter().any(|container| container.folder().as_ref() == Some(folder));
            Some(Known { name: self.content(folder).name()?.to_owned(), folder: folder.clone(), has_containers })
        });
        let usual = [PathBuf::from(format!("/home/{name}"))];
        let folder = match state {
            Some(state) => state.clone(),
            None => locate(name, &known.collect::<Vec<_>>(), &usual, deletes).ok()?.unwrap_or_else(|| usual[0].clone()),
        };
        let others = self.folders.values().filter_map(|other| other.record.as_ref()).filter(|other| other.state != folder);
        let reserved = others.flat_map(Layout::ports).collect();
        let (content, containers) = (self.content(&folder), self.containers.clone());
        Some(Facts { name: name.to_owned(), content, containers, reserved, folder, ..Facts::default() })
    }

    fn running_stores(&self, layout: &Layout) -> BTreeSet<u8> {
        let own = self.containers.iter().filter(|container| container.folder().as_ref() == Some(&layout.state));
        own.filter_map(|container| number_of(container.service(), "store")).collect()
    }

    /// The group that has a quorum of running voters.
    fn leading_group(&mut self, layout: &Layout) -> Option<u64> {
        let running = self.running_stores(layout);
        let Folder { groups, data, .. } = self.folder(layout);
        groups.iter_mut().find_map(|(id, group)| {
            let voters: Vec<u8> = group.members.iter().filter(|(_, (learner, _))| !learner).map(|(number, _)| *number).collect();
            let is_up = |number: &u8| running.contains(number) && data.get(number).is_some_and(|(own, _)| own == id);
            let newest = voters.iter().copied().filter(is_up).max_by_key(|number| (data[number].1, *number == group.leader))?;
            group.leader = newest;
            (voters.iter().filter(|number| is_up(number)).count() > voters.len() / 2).then_some(*id)
        })
    }

    /// Running members catch up with their leader, and a client writes.
    fn work(&mut self, layout: &Layout) {
        let Some(id) = self.leading_group(layout) else { return };
        let running = self.running_stores(layout);
        let folder = self.folder(layout);
        let group = folder.groups.get_mut(&id).unwrap();
        assert_eq!(folder.data[&group.leader].1, folder.acknowledged, "the leader lacks acknowledged writes");
        folder.acknowledged += 1;
        for (number, (_, started)) in group.members.iter_mut().filter(|(number, _)| running.contains(number)) {
            folder.data.insert(*number, (id, folder.acknowledged));
            *started = true;
        }
    }

    fn remove_containers(&mut self, layout: &Layout, goes: impl Fn(&str) -> bool) -> Result<(), Killed> {
        let is_doomed = |container: &Container| container.cluster() == Some(&layout.cluster) && goes(container.service());
        while let Some(index) = self.containers.iter().position(is_doomed) {
            self.effect()?;
            assert_eq!(
                self.containers.remove(index).folder().as_ref(),
                Some(&layout.state),
                "another cluster's container is removed"
            );
        }
        Ok(())
    }

    fn start(&mut self, layout: &Layout, service: &str, bootstraps: bool) -> Result<(), Killed> {
        self.effect()?;
        let name = layout.container(service);
        let store = number_of(service, "store");
        let ports = store.map(|number| vec![layout.store_port_of(usize::from(number) - 1)]);
        let ports = ports.unwrap_or_else(|| match service {
            "apiserver1" => layout.api_ports(),
            "balancer" => layout.balancer_port().into_iter().collect(),
            "page" => layout.page_port.into_iter().collect(),
            "door" => layout.door_ports().into_iter().map(|(_, port)| port).collect(),
            _ => Vec::new(),
        });
        let labels = [(CLUSTER, layout.cluster.as_str()), (SERVICE, service), (STATE, layout.state.to_str().unwrap())];
        let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        self.containers.retain(|container| container.name != name);
        self.containers.push(Container { name, labels, ports, runs: true, ..Container::default() });
        let folder = self.folder(layout);
        assert!(
            store.is_none_or(|number| !folder.damaged.contains(&number) && folder.recovered.is_none()),
            "{service} starts on bad data"
        );
        let Some(number) = store.filter(|number| !folder.data.contains_key(number)) else { return Ok(()) };
        let id = if bootstraps { u64::from(layout.stores) } else { *folder.groups.keys().next().expect("a group to join") };
        let members = (1..=layout.stores).map(|number| (number, (false, false))).collect();
        let group = folder.groups.entry(id).or_insert(Group { members, founders: layout.stores, leader: 1 });
        assert!(matches!(group.members.get(&number), Some((_, false))), "store{number} starts empty, but is no new member");
        folder.data.insert(number, (id, 0));
        Ok(())
    }

    fn containers(&mut self, layout: &Layout, stores: &Stores) -> Result<(), Killed> {
        let mut wanted = layout.services();
        if let Stores::Existing(with_data) = stores {
            wanted.retain(|service| number_of(service, "store").is_none());
            wanted.splice(0..0, with_data.iter().map(|number| format!("store{number}")));
        }
        self.remove_containers(layout, |service| !wanted.iter().any(|kept| kept == service))?;
        wanted.iter().try_for_each(|service| self.start(layout, service, *stores == Stores::Bootstrap))
    }

    fn members(&mut self, layout: &Layout, wanted: u8) -> Result<(), Killed> {
        for _ in 0..40 {
            if self.rng.random() {
                self.work(layout);
            }
            let id = self.leading_group(layout).expect("a quorum for the membership change");
            let with_container = self.running_stores(layout);
            let folder = self.folder(layout);
            let group = &folder.groups[&id];
            let members = group.members.iter().map(|(&number, &(is_learner, has_started))| Member {
                number,
                is_learner,
                has_started,
                is_leader: number == group.leader,
            });
            let seen = Observed { members: members.collect(), with_data: folder.data.keys().copied().collect(), with_container };
            let Some(change) = store_members::next(wanted, &seen) else { return Ok(()) };
            self.effect()?;
            self.log(format_args!("    {change}"));
            match change {
                Change::Start(number) => self.start(layout, &format!("store{number}"), false)?,
                Change::Discard(number) => {
                    self.remove_containers(layout, |service| number_of(service, "store") == Some(number))?;
                    self.effect()?;
                    self.folder(layout).data.remove(&number);
                }
                _ => self.reconfigure(layout, id, change),
            }
        }
        panic!("the membership does not converge");
    }

    /// A change is an entry of the log, so the running members have all writes before it.
    fn reconfigure(&mut self, layout: &Layout, id: u64, change: Change) {
        self.work(layout);
        let group = self.folder(layout).groups.get_mut(&id).unwrap();
        let kind = match change {
            Change::AddLearner(number) => group.members.insert(number, (true, false)).map_or("add", |_| panic!("added twice")),
            Change::Promote(number) => {
                group.members.insert(number, (false, true)).map_or_else(|| panic!("no member"), |_| "promote")
            }
            Change::Remove(number) => group.members.remove(&number).map_or_else(|| panic!("no member"), |_| "remove"),
            Change::MoveLeaderTo(number) => {
                group.leader = number;
                "move leader"
            }
            Change::Start(_) | Change::Discard(_) => unreachable!(),
        };
        self.seen.insert(kind);
    }

    fn set_aside(&mut self, layout: &Layout, number: u8) -> Result<(), Killed> {
        self.effect()?;
        assert!(!self.running_stores(layout).contains(&number), "the data of a running store is moved");
        let folder = self.folder(layout);
        folder.data.remove(&number);
        folder.damaged.remove(&number);
        Ok(())
    }

    /// The model's survivors and backups have every write, so a recovery must lose none either.
    fn found(&mut self, layout: &Layout, source: &Source) {
        assert!(self.running_stores(layout).is_empty(), "stores run during a recovery");
        let folder = self.folder(layout);
        let (writes, kind) = match source {
            Source::Store(number) => {
                assert!(
                    folder.needs_recovery && !folder.damaged.contains(number),
                    "a needless recovery, or one from damaged data"
                );
                (folder.data[number].1, "recover")
            }
            Source::Backup(_) => (folder.acknowledged, "restore store"),
        };
        folder.recovered = Some(writes);
        folder.needs_recovery = false;
        self.seen.insert(kind);
    }

    fn switch_stores(&mut self, layout: &Layout) -> Result<(), Killed> {
        (1..=5).try_for_each(|number| self.set_aside(layout, number))?;
        self.folder(layout).voters = Some(1);
        self.effect()?;
        let id = self.rng.random();
        let folder = self.folder(layout);
        folder.data.insert(1, (id, folder.recovered.take().expect("a new group")));
        folder.groups = [(id, Group { members: [(1, (false, false))].into(), founders: 1, leader: 1 })].into();
        Ok(())
    }

    fn wipe(&mut self, layout: &Layout) -> Result<(), Killed> {
        *self.folder(layout) = Folder { deleting: Some(layout.cluster.clone()), ..Folder::default() };
        self.effect()?;
        self.folders.remove(&layout.state);
        self.seen.insert("wipe");
        Ok(())
    }

    fn run(&mut self, layout: &Layout, steps: &[Step]) -> Result<(), Killed> {
        for step in steps {
            self.effect()?;
            self.log(format_args!("  {step:?}"));
            match step {
                Step::Record(record) => self.folder(layout).record = Some(record.clone()),
                Step::Voters(count) => self.folder(layout).voters = Some(*count),
                Step::Containers(layout, stores) => self.containers(layout, stores)?,
                Step::AwaitFounding | Step::AwaitReady(_) => assert!(self.leading_group(layout).is_some(), "no leader"),
                Step::Members(wanted) => self.members(layout, *wanted)?,
                Step::Drain(nodes, _) => {
                    self.folder(layout).cordoned.extend(nodes.clone());
                    self.seen.insert("drain");
                }
                Step::FinishDrain => self.folder(layout).cordoned.clear(),
                Step::Stop => self.remove_containers(layout, |_| true)?,
                Step::RemoveLeftovers => self.containers.retain(|container| container.folder().as_ref() != Some(&layout.state)),
                Step::SetAside(_) => panic!("a cluster is split"),
                Step::SetDamagedAside(stores) => {
                    assert!(self.leading_group(layout).is_some(), "data is set aside without a quorum");
                    stores.iter().try_for_each(|number| self.set_aside(layout, *number))?;
                    self.seen.insert("rebuild");
                }
                Step::SetHistoryAside => panic!("a sound history is set aside"),
                Step::Found(source) => self.found(layout, source),
                Step::SwitchStores => self.switch_stores(layout)?,
                Step::Wipe => self.wipe(layout)?,
            }
        }
        Ok(())
    }

    fn maybe<T: Clone>(&mut self, values: &[T]) -> Option<T> {
        self.rng.random_bool(0.4).then(|| values.choose(&mut self.rng).unwrap().clone())
    }

    fn up(&mut self, facts: &Facts, flags: &Settings, repair: Option<&Repair>) -> Result<(), String> {
        let is_free = |port| !facts.containers.iter().any(|container| container.ports.contains(&port));
        let up = plan::up(facts, flags, repair, &is_free).map_err(|refusal| refusal.to_string())?;
        if facts.content.is_cluster() {
            // A cluster gets the balancer's port with its second API server.
            let chosen = Settings { api_balancer_port: up.layout.balancer_port(), ..Settings::default() };
            assert_eq!(
                up.layout,
                Layout::new(flags.clone().or(facts.layout().settings()).or(chosen)),
                "a flag that was left out has changed"
            );
        }
        if self.run(&up.layout, &up.steps).is_ok() {
            let id = self.leading_group(&up.layout).expect("a leader after up");
            let folder = self.folder(&up.layout);
            let voters: Vec<_> = folder.groups[&id].members.iter().map(|(number, (learner, _))| (*number, *learner)).collect();
            assert_eq!(voters, (1..=up.layout.stores).map(|number| (number, false)).collect::<Vec<_>>());
            assert!(folder.record.as_ref() == Some(&up.layout) && folder.cordoned.is_empty());
        }
        Ok(())
    }

    /// Compose replaces the containers with its names, and starts them if the plan allows.
    fn compose(&mut self, file: &Layout) {
        let Some(facts) = self.facts(&file.cluster, Some(&file.state), false) else { return };
        let names: Vec<String> = file.services().iter().map(|service| file.container(service)).collect();
        self.containers.retain(|container| !names.contains(&container.name));
        let Ok(steps) = plan::compose(&facts, file) else { return };
        self.seen.insert("compose");
        let started =
            self.run(file, &steps).and_then(|()| file.services().iter().try_for_each(|name| self.start(file, name, true)));
        self.log(format_args!("  killed: {}", started.is_err()));
    }

    /// Deletes or damages the data of some stores, but not all, of a stopped cluster that is sound.
    fn lose_stores(&mut self, layout: &Layout) {
        let is_stopped = self.running_stores(layout).is_empty();
        let Some(folder) = self.folders.get_mut(&layout.state).filter(|_| is_stopped) else { return };
        let has_learners = folder.groups.values().flat_map(|group| group.members.values()).any(|(learner, _)| *learner);
        let is_settled = !has_learners
            && folder.damaged.is_empty()
            && folder.recovered.is_none()
            && folder.groups.values().all(|group| group.members.keys().eq(folder.data.keys()));
        let is_current = folder.data.values().all(|(_, writes)| *writes == folder.acknowledged);
        if is_settled && is_current && folder.voters.is_some_and(|voters| voters >= 3 && folder.data.len() == usize::from(voters))
        {
            let all = Vec::from_iter(folder.data.keys().copied());
            let count = self.rng.random_range(1..all.len());
            for lost in all.sample(&mut self.rng, count) {
                if self.rng.random() {
                    folder.data.remove(lost);
                } else {
                    folder.damaged.insert(*lost);
                }
            }
            folder.needs_recovery = count > all.len() / 2;
            self.seen.insert("lost store");
        }
    }

    fn command(&mut self) {
        let name = self.maybe(&["shop", "2026"]).unwrap_or("balsa");
        let state = self.maybe(&["/a", "/a", "/home/balsa", USERS_FOLDER].map(PathBuf::from)).filter(|_| self.rng.random());
        self.fuel = if self.rng.random_bool(0.4) { self.rng.random_range(0..45) } else { usize::MAX };
        let (verb, before) = (self.rng.random_range(0..28), self.folders.clone());
        self.log(format_args!("verb {verb} of {name} in {state:?}, fuel {}", self.fuel));
        let Some(facts) = self.facts(name, state.as_ref(), verb == 0) else { return };
        if verb > 8 && facts.saved().is_some_and(|saved| saved.is_interrupted) {
            assert!(plan::up(&facts, &Settings::default(), None, &|_| true).is_err(), "a cluster starts on half a state");
            self.seen.insert("finish switch");
            return self.finish_switch(&facts.folder);
        }
        let layout = facts.layout();
        match verb {
            20.. => self.snapshot_command(&facts),
            0..=4 => drop(plan::down(&facts, verb == 0).map(|steps| self.run(&layout, &steps).is_ok())),
            5 | 6 => self.compose(&Layout {
                in_volume: false,
                state: state.unwrap_or_else(|| "/home/balsa".into()),
                ..crate::compose::default_layout()
            }),
            7 | 8 => self.lose_stores(&layout),
            _ => {
                let flags = Settings {
                    stores: self.maybe(&[1, 3, 5]),
                    nodes: self.maybe(&[1, 2, 3]),
                    apiservers: self.maybe(&[1, 2]),
                    api_port: self.maybe(&[6443, 7443, USERS_PORT]).filter(|_| self.rng.random_bool(0.3)),
                    no_observer: self.maybe(&[true, false]).filter(|_| self.rng.random()),
                    dual_stack: self.maybe(&[true, false]).filter(|_| self.rng.random_bool(0.2)),
                    ..Settings::default()
                };
                let source = self.maybe(&[Source::Store(1), Source::Store(2), Source::Store(3), Source::Backup("file".into())]);
                let repair = source.filter(|_| self.rng.random()).map(Repair::Recover);
                let result = self.up(&facts, &flags, repair.as_ref());
                self.log(format_args!("  {result:?}"));
            }
        }
        for (path, old) in before.iter().filter(|(path, old)| old.acknowledged > 0 && !(verb == 0 && **path == facts.folder)) {
            let now = self.folders.get(path).expect("a cluster is deleted without its own `down --wipe`");
            let is_kept = |now: &Folder| now.acknowledged >= old.acknowledged && now.volumes == old.volumes;
            let can_be_undone = now.switching.as_deref().unwrap_or(now).previous.as_deref().is_some_and(is_kept);
            assert!(is_kept(now) || (verb >= 20 && *path == facts.folder && can_be_undone));
        }
    }

    fn check_and_use(&mut self) {
        assert!(self.containers.contains(&users_container()), "the user's container is gone");
        for layout in self.folders.values().filter_map(|folder| folder.record.clone()).collect::<Vec<_>>() {
            self.work(&layout);
            let claims = self.leading_group(&layout).is_some() && self.rng.random_bool(0.1);
            let node = self.rng.random_range(1..=layout.nodes);
            let folder = self.folder(&layout);
            assert!(folder.groups.len() <= 1, "two Raft groups");
            assert!(folder.volumes.iter().all(|node| *node <= layout.nodes), "a volume's node is gone");
            if claims {
                folder.volumes.insert(node);
            }
        }
    }

    /// Whatever happened, `down` and `up`, with the flag that a refusal names, bring every cluster back with all its writes.
    fn recover(&mut self) {
        self.fuel = usize::MAX;
        for layout in self.folders.values().filter_map(|folder| folder.record.clone()).collect::<Vec<_>>() {
            self.containers = vec![users_container()];
            self.finish_switch(&layout.state);
            let facts = self.facts(&layout.cluster, Some(&layout.state), false).unwrap();
            let plain = self.up(&facts, &Settings::default(), None);
            assert_eq!(plain.is_err(), self.folder(&layout).needs_recovery, "{plain:?}");
            if let Err(refusal) = plain {
                let named =
                    (1..=5).find(|number| refusal.contains(&format!("--recover-from store{number}"))).expect("a survivor");
                self.up(&facts, &Settings::default(), Some(&Repair::Recover(Source::Store(named)))).unwrap();
            }
            self.work(&layout);
        }
    }
}

/// Returns what has happened in it.
fn sequence(seed: u64, prints: bool) -> BTreeSet<&'static str> {
    let (folders, containers, rng) = (BTreeMap::new(), vec![users_container()], StdRng::seed_from_u64(seed));
    let mut machine = Machine { folders, containers, snapshots: BTreeMap::new(), fuel: 0, rng, prints, seen: BTreeSet::new() };
    for _ in 0..COMMANDS {
        machine.command();
        machine.check_and_use();
    }
    machine.recover();
    machine.seen
}

#[test]
fn no_sequence_of_commands_loses_anything() {
    let first: u64 = std::env::var("PROPTEST_RNG_SEED").map_or_else(|_| rand::random(), |seed| seed.parse().unwrap());
    let mut seen = BTreeSet::new();
    for seed in (0..SEQUENCES).map(|offset| first.wrapping_add(offset)) {
        seen.extend(std::panic::catch_unwind(|| sequence(seed, false)).unwrap_or_else(|_| {
            println!("PROPTEST_RNG_SEED={seed}");
            sequence(seed, true)
        }));
    }
    assert_eq!(
        seen,
        [
            "add",
            "compose",
            "drain",
            "lost store",
            "move leader",
            "promote",
            "rebuild",
            "recover",
            "remove",
            "restore store",
            "wipe",
            "restore",
            "clone",
            "undo",
            "finish switch"
        ]
        .into()
    );
}
