//! The snapshot commands of a sequence, and the states that each may leave.

use std::fs;

use balsa_tests::laptop::Laptop;
use balsa_tests::run;
use balsa_tests::snapshot::Snapshot;

use crate::{Sequence, States, state_of};

impl Sequence {
    fn reserve(&mut self) -> Snapshot {
        let suffix = self.new_name();
        Snapshot::reserve(&self.laptop, &suffix)
    }

    fn snapshot_or_kill(&mut self, words: &[&str]) -> Option<(bool, String)> {
        self.run_or_kill(self.laptop.snapshot_command(words), &format!("snapshot {}", words.join(" ")))
    }

    fn snapshot_finishes(&mut self, words: &[&str]) -> bool {
        self.finishes(self.laptop.snapshot_command(words), &format!("snapshot {}", words.join(" ")))
    }

    /// Commands take the newest snapshot, so that one from a killed command is put to use.
    fn newest(&mut self) -> (String, States) {
        if self.snapshots.is_empty() {
            self.save_whole();
        }
        let (snapshot, states) = self.snapshots.last().unwrap();
        (snapshot.name.clone(), states.clone())
    }

    /// A snapshot that is listed has to be whole. Returns whether it is listed.
    fn keep_if_listed(&mut self, snapshot: Snapshot, states: States) -> bool {
        let is_listed = self.laptop.listed(&snapshot.name).is_some();
        if is_listed {
            self.snapshots.push((snapshot, states));
        }
        is_listed
    }

    /// A save that is not killed.
    pub fn save_whole(&mut self) {
        if !self.is_checked {
            self.up(&[]);
        }
        let suffix = self.new_name();
        let snapshot = Snapshot::save(&self.laptop, &suffix);
        self.say(&format!("snapshot save {}", snapshot.name));
        self.snapshots.push((snapshot, self.current.clone()));
        self.check();
    }

    pub fn save(&mut self) {
        let snapshot = self.reserve();
        let ended = self.snapshot_or_kill(&["save", &snapshot.name]);
        let is_listed = self.keep_if_listed(snapshot, self.current.clone());
        if let Some((success, said)) = ended {
            assert_eq!(is_listed, success, "{said}");
            if !success {
                self.refused(&said, !self.is_checked);
            }
        }
        // The cluster goes on by itself, also after a kill.
        if self.is_checked {
            self.check();
        }
    }

    /// Runs `restore` or `undo`, which leads to one of the `wanted` states. Returns whether it succeeded.
    fn switch(&mut self, words: &[&str], wanted: States, may_refuse: bool) -> bool {
        self.is_checked = false;
        self.can_undo = false;
        match self.snapshot_or_kill(words) {
            Some((true, _)) => {
                self.previous = std::mem::replace(&mut self.current, wanted);
                self.check();
                return true;
            }
            Some((false, said)) => self.refused(&said, may_refuse),
            None => {
                self.previous.extend(self.current.clone());
                self.current.extend(wanted);
            }
        }
        false
    }

    pub fn restore(&mut self) {
        let (name, states) = self.newest();
        let was_sound = self.is_checked;
        self.can_undo = self.switch(&["restore", &name], states, self.is_half_wiped()) && was_sound;
    }

    pub fn undo(&mut self) {
        if self.previous.is_empty() {
            self.restore();
        }
        self.switch(&["undo"], self.previous.clone(), !self.can_undo);
    }

    pub fn start_clone(&mut self) {
        let (name, states) = self.newest();
        let clone = Laptop::new(&format!("{}-clone", self.laptop.name));
        let command = || clone.command("up", &["--from", &name]);
        // After a kill the command is repeated. It is refused if the clone exists by then, and plain `up` starts that.
        if !self.finishes(command(), &format!("up --from {name}")) && !run(&mut command()).success {
            clone.ok("up", &[]);
        }
        if !state_of(&clone, &states).is_empty() {
            clone.set_mark("of the clone");
        }
        clone.ok("down", &["--wipe"]);
        if self.is_checked {
            self.check();
        }
    }

    pub fn delete(&mut self) {
        let (name, _) = self.newest();
        let is_finished = self.snapshot_finishes(&["delete", &name]);
        let (snapshot, states) = self.snapshots.pop().unwrap();
        let is_listed = self.keep_if_listed(snapshot, states);
        assert!(!is_finished || !is_listed, "{name} is still listed");
    }

    pub fn export_and_import(&mut self) {
        let (name, states) = self.newest();
        let path = self.laptop.home.join("exported");
        let file = path.to_str().unwrap();
        // A killed export leaves the whole file or none.
        if !self.snapshot_finishes(&["export", &name, file]) && !path.exists() {
            self.laptop.snapshot(&["export", &name, file]);
        }
        let snapshot = self.reserve();
        let import = ["import", file, &snapshot.name];
        if !self.snapshot_finishes(&import) && self.laptop.listed(&snapshot.name).is_none() {
            self.laptop.snapshot(&import);
        }
        fs::remove_file(&path).unwrap();
        self.snapshots.push((snapshot, states));
        self.restore();
    }
}
