//! What the user is told about settings that are not in effect: one line for each cause, the most important first. Pure.

use std::collections::{BTreeMap, BTreeSet};

/// Parts of the names of flags and fields that decide what the cluster allows or records.
const OF_SECURITY: [&str; 9] =
    ["admission", "audit", "auth", "encryption", "oidc", "seccomp", "security", "service-account", "tls"];
/// So many settings, and so many lines, are named for one cause.
const SHOWN: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The setting is not in effect.
    Warning,
    /// Balsa meets it in another way, or kind ignores it too.
    Note,
}

/// From the most important to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// Without such a setting, a test can pass that should fail.
    Security,
    General,
    /// Without such a setting, a pull fails visibly, if at all.
    Images,
}

impl Topic {
    pub fn of(setting: &str) -> Self {
        let setting = setting.to_lowercase();
        if OF_SECURITY.iter().any(|part| setting.contains(part)) { Self::Security } else { Self::General }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Remark {
    pub level: Level,
    pub topic: Topic,
    pub line: usize,
    /// As the file calls it.
    pub setting: String,
    pub cause: String,
}

impl Remark {
    /// Most of containerd's settings are about pulling. Its runtimes are sandboxes.
    pub fn of_containerd(self) -> Self {
        Self { topic: if self.setting.contains(".runtimes.") { Topic::Security } else { Topic::Images }, ..self }
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Remarks(pub BTreeSet<Remark>);

/// `a, b, c and 21 more`, without repetitions.
fn some_of(all: impl Iterator<Item = String>) -> (usize, String) {
    let mut seen = BTreeSet::new();
    let distinct = Vec::from_iter(all.filter(|one| seen.insert(one.clone())));
    (distinct.len(), balsa_terminal::abridged(&distinct, SHOWN))
}

fn line(group: &[&Remark]) -> String {
    let level = if group[0].level == Level::Warning { "warning" } else { "note" };
    let (count, lines) = some_of(group.iter().map(|remark| remark.line.to_string()));
    let (_, settings) = some_of(group.iter().map(|remark| remark.setting.clone()));
    let place = if count == 1 { "line" } else { "lines" };
    format!("{level}: --config: {place} {lines}: {settings}: {}", group[0].cause).replace(char::is_control, " ")
}

impl Remarks {
    pub fn lines(&self) -> Vec<String> {
        let mut by_cause: BTreeMap<(Level, &str), Vec<&Remark>> = BTreeMap::new();
        for remark in &self.0 {
            by_cause.entry((remark.level, &remark.cause)).or_default().push(remark);
        }
        let mut groups = Vec::from_iter(by_cause.into_values());
        groups.sort();
        groups.iter().map(|group| line(group)).collect()
    }
}
