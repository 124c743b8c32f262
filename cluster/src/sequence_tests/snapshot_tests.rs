//! The model's `snapshot save`, `restore`, `undo`, `delete` and `up --from`.

use std::path::Path;

use rand::RngExt as _;

use super::{Folder, Group, Killed, Machine};
use crate::definition::layout::Layout;
use crate::definition::settings::Settings;
use crate::plan::{self, Facts, restore};

/// A copy with a new Raft group, as the worker makes it from the newest of a majority. `None` without a majority.
fn refounded(folder: &Folder) -> Option<Folder> {
    let stores = folder.record.as_ref()?.stores;
    let (id, group) = folder.groups.first_key_value()?;
    let voters = Vec::from_iter(group.members.iter().filter(|(_, (is_learner, _))| !is_learner).map(|(number, _)| number));
    let readable = voters.iter().filter(|number| !folder.damaged.contains(number)).filter_map(|number| folder.data.get(number));
    if readable.clone().count() <= voters.len() / 2 || folder.recovered.is_some() {
        return None;
    }
    let newest = *readable.max()?;
    let members = (1..=stores).map(|number| (number, (false, false))).collect();
    Some(Folder {
        voters: Some(stores),
        data: (1..=stores).map(|number| (number, newest)).collect(),
        groups: [(*id, Group { members, founders: stores, leader: 1 })].into(),
        damaged: Default::default(),
        previous: None,
        ..folder.clone()
    })
}

impl Machine {
    pub(super) fn finish_switch(&mut self, path: &Path) {
        if let Some(folder) = self.folders.get_mut(path)
            && let Some(new) = folder.switching.take()
        {
            *folder = *new;
        }
    }

    pub(super) fn snapshot_command(&mut self, facts: &Facts) {
        let name = self.rng.random_range(0..2);
        let present = self.folders.get(&facts.folder).cloned().unwrap_or_default();
        let (source, kind) = match self.rng.random_range(0..10) {
            0 => return drop(self.snapshots.remove(&name)),
            1..=4 => return self.snapshots.extend(refounded(&present).map(|copy| (name, copy))),
            5 | 6 => (present.previous.map(|previous| refounded(&previous).unwrap_or(*previous)), "undo"),
            _ => (self.snapshots.get(&name).cloned(), if facts.content.is_cluster() { "restore" } else { "clone" }),
        };
        let Some(source) = source else { return };
        let saved = source.record.as_ref().unwrap().settings();
        let is_free = |port| !facts.containers.iter().any(|container| container.ports.contains(&port));
        let planned =
            restore::facts_after(facts, &saved, &[]).and_then(|after| plan::up(&after, &Settings::default(), None, &is_free));
        let Ok(planned) = planned else { return };
        let record = restore::record(&saved, &planned.layout);
        if facts.content.is_cluster() {
            assert_eq!(record.api_port, facts.layout().api_port, "a restore moves the API");
        } else {
            assert!(record.ports().iter().all(|port| !facts.reserved.contains(port)), "a clone takes another cluster's port");
        }
        if self.switch(&record, &source).is_err() {
            return;
        }
        let restored = self.facts(&facts.name, Some(&facts.folder), false).unwrap();
        let started = self.up(&restored, &Settings::default(), None);
        // Unlike an engine, the model lets Compose start containers on ports that are taken.
        let holders = |port| facts.containers.iter().filter(|container| container.ports.contains(&port)).count();
        let had_taken_port = record.ports().into_iter().any(|port| holders(port) > 1);
        assert!(started.is_ok() || source.needs_recovery || had_taken_port, "`up` refuses after the switch: {started:?}");
        let now = self.folder(&record);
        assert!(now.volumes == source.volumes && now.record.as_ref().map(|own| own.nodes) == saved.nodes);
        self.seen.insert(kind);
    }

    fn switch(&mut self, record: &Layout, source: &Folder) -> Result<(), Killed> {
        self.remove_containers(record, |_| true)?;
        self.effect()?;
        let folder = self.folder(record);
        let old = Folder { previous: None, ..std::mem::take(folder) };
        let previous = if old.record.is_some() { Some(Box::new(old)) } else { None };
        // Halfway, the folder has a record and no data.
        folder.record = Some(record.clone());
        folder.switching = Some(Box::new(Folder { record: Some(record.clone()), previous, ..source.clone() }));
        self.effect()?;
        self.finish_switch(&record.state);
        Ok(())
    }
}
