//! Experiments: the YAML format, its validation, and the ready-made ones.

pub mod check;
pub mod history;
mod print;

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_checks::PROMISES;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::fault::{Fault, Kind};
use crate::pods::Name;
use crate::values::{Span, Time, word};
use crate::yaml::{self, Invalid, is_default, require};
use check::Check;

const MAX_BYTES: usize = 64 << 10;
const MAX_FAULTS: usize = 300;
pub const MAX_CHECKS: usize = 20;
/// The least time for `workload.extended`: its CronJob must be due once.
pub const EXTENDED_SECONDS: u64 = 60;
const MAX_LOAD_KIB: u64 = 64 << 10;

macro_rules! built_in {
    ($($name:literal),* $(,)?) => { [$(($name, include_str!(concat!("../../experiments/", $name, ".yaml")))),*] };
}

/// The ready-made experiment that `all` leaves out, since it needs `up --chaos-disks`.
pub const POWER_LOSS: &str = "power-loss";

const BUILT_IN: [(&str, &str); 22] = built_in![
    "power-loss",
    "leader-hunted",
    "leader-isolated",
    "leader-paused",
    "leader-deaf",
    "bridge",
    "quorum-lost",
    "slow-follower",
    "lost-responses",
    "disk-full",
    "bad-network",
    "apiserver-isolated",
    "apiservers-restart",
    "late-answers",
    "scheduler-killed",
    "scheduler-split-brain",
    "controllers-killed",
    "agents-killed",
    "node-sleeps",
    "clocks-disagree",
    "everything-killed",
    "engine-restart",
];

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Experiment {
    /// The name of its file.
    #[serde(skip)]
    pub name: String,
    /// Its text, if it has one.
    #[serde(skip)]
    pub source: String,
    #[serde(skip)]
    pub time: Time,
    /// Each fault waits until the one before it has healed.
    #[serde(skip)]
    pub is_in_turn: bool,
    /// Of a generated experiment: what the workloads' specifications show about their data.
    #[serde(skip)]
    pub risks: Vec<Advice>,
    /// Of a generated experiment: the faults that were left out.
    #[serde(skip)]
    pub not_tried: Vec<NotTried>,
    /// Of a generated experiment: the ports and paths that got no check.
    #[serde(skip)]
    pub unchecked: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub description: String,
    /// Of the checks, and of targets that name none.
    pub namespace: Option<Name>,
    /// How long the workload runs before the cluster is left to settle.
    #[serde(default, rename = "for", deserialize_with = "crate::values::unlimited")]
    pub duration: Span,
    #[serde(default, skip_serializing_if = "is_default")]
    pub steady_state: SteadyState,
    /// Default: the usual one, unless there are checks.
    pub workload: Option<MaybeWorkload>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub checks: Vec<Check>,
    #[serde(default)]
    pub faults: Vec<Fault>,
    /// A fault may last longer than written, so that it still overlaps with one that starts late.
    pub keep_overlaps: Option<bool>,
    /// Default: all that the workload allows.
    pub promises: Option<Vec<Promise>>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub thresholds: Thresholds,
}

/// The fields that only a file for a search may leave out.
#[derive(Deserialize)]
struct Schedule {
    #[serde(rename = "for")]
    _duration: IgnoredAny,
    #[serde(rename = "faults")]
    _faults: IgnoredAny,
}

/// A gap in a workload's specification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Advice {
    pub workload: String,
    pub finding: String,
    /// A command, or a sentence if no command is safe.
    pub remedy: String,
    /// A command is never wrapped, so that it can be pasted.
    #[serde(skip)]
    pub is_command: bool,
}

/// A fault that was left out of a generated experiment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NotTried {
    pub fault: Kind,
    pub workload: String,
    pub reason: String,
}

impl NotTried {
    /// `delete deployment/db`
    pub fn label(&self) -> String {
        format!("{} {}", word(&self.fault), self.workload)
    }
}

/// A promise by its name or number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Promise(u8);

yaml::from_text!(Promise);

impl FromStr for Promise {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = PROMISES.iter().find(|(number, name)| *name == text || number.to_string() == text);
        found
            .map(|(number, _)| Self(*number))
            .ok_or_else(|| format!("{text:?} is not one of {}", PROMISES.map(|(_, name)| name).join(", ")))
    }
}

impl Serialize for Promise {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        balsa_checks::promise_name(self.0).serialize(serializer)
    }
}

/// A workload, or the word `none`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MaybeWorkload(Option<Workload>);

impl FromStr for MaybeWorkload {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "none" { Ok(Self(None)) } else { Err(format!("{text:?} is neither `none` nor a map")) }
    }
}

impl From<Workload> for MaybeWorkload {
    fn from(workload: Workload) -> Self {
        Self(Some(workload))
    }
}

impl Serialize for MaybeWorkload {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Some(workload) => workload.serialize(serializer),
            None => serializer.serialize_str("none"),
        }
    }
}

impl<'de> Deserialize<'de> for MaybeWorkload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        yaml::text_or_map::<_, Workload, _>(deserializer)
    }
}

/// The least numbers of processes. All that the cluster has must be healthy before and after the faults.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SteadyState {
    #[serde(skip_serializing_if = "is_default")]
    pub stores: usize,
    #[serde(skip_serializing_if = "is_default")]
    pub apiservers: usize,
    #[serde(skip_serializing_if = "is_default")]
    pub nodes: usize,
    /// The store that is made the leader first, so that faults can name stores.
    pub leader: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Workload {
    /// Run Deployments, a StatefulSet, Jobs, a Service and evictions besides the key-value clients.
    pub pods: bool,
    /// Also claims, a DaemonSet and a CronJob; and pods leave an unreachable node after seconds.
    pub extended: Option<bool>,
    /// Create, patch, apply and delete objects at all apiservers. Default: as `pods`.
    pub api_writes: Option<bool>,
    /// The pause between two operations of a store client.
    pub interval: Span,
    /// Store watchers and lease holders stay at one store each, and leases are renewed without end.
    #[serde(skip_serializing_if = "is_default")]
    pub pinned: bool,
    /// Also check the stores' leaders, hashes and restarts.
    #[serde(skip_serializing_if = "is_default")]
    pub audit: bool,
    /// Add a store member that never starts, and keep changing its address.
    #[serde(skip_serializing_if = "is_default")]
    pub absent_member: bool,
    /// The period of compactions of the whole store.
    pub compact_every: Option<Span>,
    #[serde(skip_serializing_if = "is_default")]
    pub load: Vec<Load>,
}

/// Unrecorded writes of one key at one store, spread evenly over a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Load {
    #[serde(default)]
    pub at: Span,
    #[serde(rename = "for")]
    pub duration: Span,
    pub store: String,
    pub writes: u16,
    /// The size of each value.
    pub kib: u16,
    /// The writes have a condition that fails: they fill the Raft log, but not the state.
    #[serde(default, skip_serializing_if = "is_default")]
    pub log_only: bool,
}

impl Workload {
    pub fn is_extended(&self) -> bool {
        self.extended == Some(true)
    }

    pub fn has_api_writes(&self) -> bool {
        self.api_writes.unwrap_or(self.pods)
    }
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            pods: true,
            extended: None,
            api_writes: None,
            interval: Span(Duration::from_millis(30)),
            pinned: false,
            audit: false,
            absent_member: false,
            compact_every: None,
            load: Vec::new(),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Thresholds {
    /// The time for convergence.
    pub converge: Option<Span>,
    /// The longest time without any acknowledged write.
    pub write_outage: Option<Span>,
}

impl Thresholds {
    pub fn converge(&self) -> Duration {
        self.converge.map_or(Duration::from_secs(60), |span| span.0)
    }
}

impl Experiment {
    /// A ready-made experiment, a file, or with `all` every ready-made one.
    pub fn load(name: &str) -> Result<Vec<Self>> {
        Self::load_with(name, Self::parse)
    }

    pub fn load_with(name: &str, parse: fn(&str, &[u8]) -> Result<Self>) -> Result<Vec<Self>> {
        let mut ready = BUILT_IN.iter().filter(|(known, _)| (name == "all" && *known != POWER_LOSS) || name == *known).peekable();
        if ready.peek().is_some() {
            return ready.map(|(name, text)| parse(name, text.as_bytes())).collect();
        }
        let (path, mut bytes) = (Path::new(name), Vec::new());
        std::fs::File::open(path)
            .and_then(|file| file.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes))
            .with_context(|| format!("{name:?} is neither an experiment of `chaos list` nor a readable file"))?;
        Ok(vec![parse(&path.file_stem().unwrap_or_default().to_string_lossy(), &bytes).with_context(|| name.to_owned())?])
    }

    pub fn parse(name: &str, bytes: &[u8]) -> Result<Self> {
        Self::parse_in(Time::Real, name, bytes)
    }

    pub fn parse_in(time: Time, name: &str, bytes: &[u8]) -> Result<Self> {
        let experiment = Self::read(time, name, bytes)?;
        if let Err(error) = serde_yaml_ng::from_str::<Schedule>(&experiment.source) {
            ensure!(time == Time::Real, error);
            bail!("{error}: only with --search may a file leave out `for` and `faults`");
        }
        experiment.validate().map_err(|invalid| experiment.refuse(&invalid))?;
        Ok(experiment)
    }

    /// A file for a search. Without faults it needs no `for`, and its duration is then zero.
    pub fn parse_for_search(name: &str, bytes: &[u8]) -> Result<Self> {
        let experiment = Self::read(Time::Real, name, bytes)?;
        let duration = if experiment.faults.is_empty() { Span(crate::values::MAX_DURATION) } else { experiment.duration };
        Self { duration, ..experiment.clone() }.validate().map_err(|invalid| experiment.refuse(&invalid))?;
        Ok(experiment)
    }

    fn read(time: Time, name: &str, bytes: &[u8]) -> Result<Self> {
        ensure!(bytes.len() <= MAX_BYTES, "the file is larger than the limit of 64 KiB");
        let Some(text) = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0')) else {
            bail!("the file is not UTF-8 text: save it with that encoding")
        };
        let source = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        balsa_api::decode::check_yaml(&source)?;
        let experiment = Self { name: name.to_owned(), source: source.clone(), time, ..serde_yaml_ng::from_str(&source)? };
        require(experiment.duration.0 <= time.longest_run(), "for", time.too_long())
            .map_err(|invalid| invalid.located(&source))?;
        Ok(experiment)
    }

    /// As a file. Comments stand above it, so that they are read before the first fault.
    pub fn to_yaml(&self) -> Result<String> {
        let risks = self.risks.iter().map(|risk| format!("# Warning: {}: {}.\n", risk.workload, risk.finding));
        let not_tried = self.not_tried.iter().map(|fault| format!("# Not tried: {}: {}.\n", fault.label(), fault.reason));
        let unchecked = self.unchecked.iter().map(|what| format!("# Not checked: {what}.\n"));
        Ok(String::from_iter(risks.chain(not_tried).chain(unchecked)) + &print::print(&serde_yaml_ng::to_value(self)?))
    }

    /// For one that Balsa has built or changed. It is read back from its text, so a printed file is valid, and is what has run.
    pub fn written(self) -> Result<Self> {
        let read = Self::parse_in(self.time, &self.name, self.to_yaml()?.as_bytes())?;
        Ok(Self { risks: self.risks, not_tried: self.not_tried, unchecked: self.unchecked, ..read })
    }

    /// The workload that tests the control plane, if it has one.
    pub fn workload(&self) -> Option<Workload> {
        self.workload.clone().map_or_else(|| self.checks.is_empty().then(Workload::default), |given| given.0)
    }

    /// The namespace of the user's objects. `None`: targets without one are the workload's.
    pub fn namespace(&self) -> Option<&str> {
        self.namespace.as_ref().map(|name| name.0.as_str()).or_else(|| (!self.checks.is_empty()).then_some("default"))
    }

    fn validate(&self) -> Result<(), Invalid> {
        require(self.faults.len() <= MAX_FAULTS, "faults", format_args!("more than the limit of {MAX_FAULTS}"))?;
        require(self.checks.len() <= MAX_CHECKS, "checks", format_args!("more than the limit of {MAX_CHECKS}"))?;
        require(self.duration.0.as_secs() >= 5, "for", "must be at least 5s")?;
        for (index, check) in self.checks.iter().enumerate() {
            let is_new = self.checks[..index].iter().all(|earlier| earlier.name() != check.name());
            let checked = check.validate().and_then(|()| require(is_new, "name", "another check has this name"));
            checked.map_err(|invalid| invalid.within(format_args!("checks[{index}]")))?;
        }
        for (index, fault) in self.faults.iter().enumerate() {
            let field = format!("faults[{index}]");
            fault.validate_in(self.time).map_err(|invalid| invalid.within(&field))?;
            if fault.after_recovery {
                let field = format!("{field}.afterRecovery");
                require(!self.checks.is_empty(), &field, "it needs `checks`, which tell when the application has recovered")?;
                require(fault.every().is_none(), &field, "it does not apply to repetitions: list each fault")?;
                let is_in_order = self.faults[..index].iter().all(|above| above.at.0 <= fault.at.0)
                    && self.faults[index..].iter().all(|below| below.at.0 >= fault.at.0);
                require(is_in_order, &field, "list the faults in the order of `at`")?;
            }
            let (end, duration) = (fault.at.0 + fault.span(), self.duration.0);
            require(end <= duration, &field, format_args!("it ends at {end:?}, after the experiment (for: {duration:?})"))?;
        }
        let Some(workload) = self.workload() else {
            require(!self.checks.is_empty(), "workload", "without a workload, an experiment needs `checks`")?;
            let needs_one = "it is about Balsa's control plane, and needs a `workload`";
            require(self.promises.is_none(), "promises", needs_one)?;
            let is_unused =
                self.thresholds.write_outage.is_none() && self.thresholds.converge() == Thresholds::default().converge();
            return require(is_unused, "thresholds", needs_one);
        };
        let can_extend = workload.pods && self.duration.0.as_secs() >= EXTENDED_SECONDS;
        let needs = format!("needs `pods`, and an experiment of at least {EXTENDED_SECONDS}s");
        require(can_extend || !workload.is_extended(), "workload.extended", needs)?;
        self.validate_workload(&workload).map_err(|invalid| invalid.within("workload"))?;
        let (wanted, possible) = (self.promises(), balsa_checks::promises(workload.pods));
        let names: Vec<&str> = possible.iter().copied().filter_map(balsa_checks::promise_name).collect();
        require(
            !wanted.is_empty() && wanted.is_subset(&possible),
            "promises",
            format_args!("this workload can check {}", names.join(", ")),
        )
    }

    fn validate_workload(&self, Workload { interval, absent_member, compact_every, load, .. }: &Workload) -> Result<(), Invalid> {
        require((1..=1000).contains(&interval.0.as_millis()), "interval", "must be from 1ms to 1s")?;
        require(compact_every.is_none_or(|period| period.0.as_secs() >= 1), "compactEvery", "must be at least 1s")?;
        // A real etcd counts the new member at once; a single store would lose its quorum for good.
        require(!absent_member || self.steady_state.stores >= 3, "absentMember", "needs steadyState.stores of at least 3")?;
        for (index, Load { at, duration, writes, kib, .. }) in load.iter().enumerate() {
            require((1..=1024).contains(kib), &format!("load[{index}].kib"), "must be from 1 to 1024")?;
            let is_possible = (1..=duration.0.as_millis()).contains(&u128::from(*writes));
            require(is_possible, &format!("load[{index}].writes"), "must be at least 1, and at most 1000 per second")?;
            require(at.0 + duration.0 <= self.duration.0, &format!("load[{index}]"), "it ends after the experiment")?;
        }
        let total: u64 = load.iter().map(|load| u64::from(load.writes) * u64::from(load.kib)).sum();
        require(total <= MAX_LOAD_KIB, "load", format_args!("more than the limit of {} MiB in total", MAX_LOAD_KIB >> 10))
    }

    pub fn promises(&self) -> BTreeSet<u8> {
        match (&self.promises, self.workload()) {
            (Some(promises), _) => promises.iter().map(|promise| promise.0).collect(),
            (None, workload) => workload.map(|workload| balsa_checks::promises(workload.pods)).unwrap_or_default(),
        }
    }

    /// An error with its field and line, if the experiment has a text.
    pub fn refuse(&self, invalid: &Invalid) -> anyhow::Error {
        if self.source.is_empty() { anyhow::anyhow!("{}", invalid.message) } else { invalid.located(&self.source) }
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn ready_experiments_are_valid_however_they_are_saved() {
        assert_eq!(
            std::fs::read_dir("experiments").unwrap().flatten().filter(|entry| entry.path().is_file()).count(),
            BUILT_IN.len()
        );
        for (name, text) in BUILT_IN {
            let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            assert_eq!(Experiment::load(name).unwrap(), [Experiment::parse(name, windows.as_bytes()).unwrap()]);
        }
    }

    #[test]
    fn experiments_for_planted_bugs_are_valid_and_documented() {
        let manual = std::fs::read_to_string("../docs/guides/CHAOS-CONTROL-PLANE.md").unwrap();
        for entry in std::fs::read_dir("experiments/planted").unwrap() {
            let name = Experiment::load(entry.unwrap().path().to_str().unwrap()).unwrap().remove(0).name;
            assert!(manual.contains(&format!("| `planted/{name}` |")), "{name}");
        }
        for bug in balsa_process::planted::Bug::all().filter(|bug| bug.is_in_store()) {
            assert!(manual.contains(&format!("`{bug}`")), "{bug}");
        }
    }

    #[test]
    fn the_examples_are_valid() {
        let files = std::fs::read_dir("../docs/chaos").unwrap().flatten().map(|entry| entry.path());
        let files = files.flat_map(|folder| folder.read_dir().into_iter().flatten().flatten()).map(|entry| entry.path());
        let experiments = files.filter(|file| file.to_string_lossy().ends_with("experiment.yaml"));
        assert!(experiments.flat_map(|file| Experiment::load(file.to_str().unwrap()).unwrap()).count() >= 4);
    }

    #[test]
    fn errors_name_the_field() {
        let cases = [
            ("faults: [{fault: kil}]", "faults[0].fault: unknown variant `kil`"),
            ("faults: [{fault: kill, traget: store1}]", "unknown field `traget`"),
            ("faults: [{fault: disk-full, target: node1}]", "faults[0].target (line 2): disk-full cannot target node1"),
            ("faults: [{fault: pause, at: 15s}]", "it ends at 25s"),
            ("faults: [{fault: pause, for: 2h}]", "limit of 30m"),
            ("faults: [{fault: pause, percent: 5}]", "`percent` does not apply"),
            ("faults: [{fault: delay, by: -1s}]", "from 1ms to 5s"),
            (
                "faults: []\npromises: [3]\nworkload: {pods: false}",
                "promises (line 3): this workload can check durability, watches,",
            ),
            ("faults: []\nworkload: {compactEvery: 0s}", "compactEvery (line 3): must be"),
            ("faults: []\nworkload: {absentMember: true}", "needs steadyState.stores"),
            ("faults: []\nworkload: {load: [{for: 1s, store: store1, writes: 0, kib: 1}]}", "load[0].writes"),
            ("faults: []\nworkload: {load: [{for: 1s, store: store1, writes: 1, kib: 2000}]}", "load[0].kib"),
            ("faults: []\nworkload: {load: [{for: 21s, store: store1, writes: 1, kib: 1}]}", "load[0] (line 3): it ends after"),
            ("faults: []\nworkload: {load: [{for: 1s, store: store1, writes: 65, kib: 1024}]}", "64 MiB"),
            ("faults:\n- {fault: pause, for: 30x}", "faults[0].for: \"30x\""),
            ("faults:\n- {fault: pause, for: 30x}", "at line 3"),
            ("faults: []\npromises: [1, safety]", "promises[1]: \"safety\" is not one of durability"),
            (
                "faults:\n- {fault: loss, percent: 20%}\n- fault: stress\n  target: {pods: a=b}\n  memory: 200",
                "faults[1].memory (line 6)",
            ),
            ("faults: [{fault: delete}]", "delete needs a target like deployment/NAME"),
            ("faults: [{fault: delete, target: {pods: a=b, pod: c}}]", "faults[0].target: name the pods in one way"),
            ("faults: [{fault: delete, target: {pods: 'a in'}}]", "target.pods: \"a in\" is not a label selector"),
            ("faults: [{fault: delete, target: {pods: a, pick: 0}}]", "target.pick"),
            ("faults: [{fault: delay, target: {pod: a, container: b}}]", "leave `container` out"),
            ("faults: [{fault: api-error, target: deployment/a}]", "use one like serviceaccount/NAME"),
            ("faults: [{fault: pause, for: 1s, every: 2s}]", "`every` needs `times`"),
            ("faults: [{fault: pause, for: 3s, every: 9s, times: 3}]", "it ends at 21s"),
            ("checks: [{ready: sts/a}]", "missing field `faults`"),
            ("faults: []\nworkload: {extended: true}", "at least 60s"),
            ("faults: [{fault: kill, afterRecovery: true}]", "faults[0].afterRecovery (line 2): it needs `checks`"),
            ("faults: []\nchecks: [{http: {service: a, bodyMatches: '('}}]", "checks[0].http.bodyMatches"),
            ("faults: []\nchecks: [{http: {service: a, headers: {'a b': c}}}]", "checks[0].http.headers"),
            ("faults: []\nchecks: [{grpc: {service: a, body: ok}}]", "checks[0].grpc.body"),
            ("faults: []\nchecks: [{tcp: {service: a, keepAlive: true}}]", "checks[0].tcp.keepAlive"),
            ("faults: []\nworkload: none", "needs `checks`"),
            ("faults: []\nchecks: [{name: a}]", "checks[0] (line 3): a check needs one of"),
            ("faults: []\nchecks: [{ready: sts/a}]\nthresholds: {converge: 1s}", "needs a `workload`"),
            ("faults: []\nchecks: [{ready: sts/a}, {ready: sts/a}]", "another check has this name"),
            ("faults: []\nchecks: [{ready: sts/a, expect: {success: 9%}}]", "checks[0].expect.success (line 3)"),
            ("faults: []\nchecks: [{tcp: {service: a}, expect: {success: 0.99}}]", "not a share like 99.5%"),
            ("faults: []\nchecks: [{http: {service: a, path: a b}}]", "checks[0].http.path"),
            ("faults: []\nchecks: [{history: {pod: a}}]", "needs a `model`"),
            ("f\0a\0", "not UTF-8"),
            (&"#".repeat(MAX_BYTES), "64 KiB"),
        ];
        for (text, expected) in cases {
            let error = format!("{:#}", Experiment::parse("x", format!("for: 20s\n{text}").as_bytes()).unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn only_a_simulation_has_hours_milliseconds_and_silence() {
        let cases = [
            ("for: 2h\nfaults: [{at: 1h, fault: kill}]", "for (line 1): longer than the limit of 30m"),
            ("for: 9s\nfaults: [{fault: pause, for: 5ms}]", "at least 1s"),
            ("for: 9s\nfaults: [{fault: silence, target: node1, from: apiserver1}]", "only in `balsa sim`"),
        ];
        for (text, expected) in cases {
            Experiment::parse_in(Time::Virtual, "x", text.as_bytes()).unwrap();
            let error = Experiment::parse("x", text.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert!(Experiment::parse_for_search("x", b"for: 2h").is_err());
        assert!(Experiment::parse_in(Time::Virtual, "x", b"for: 5h\nfaults: []").is_err());
    }

    #[test]
    fn damaged_files_are_refused_or_valid() {
        let mut rng = rand::rngs::StdRng::seed_from_u64(1);
        let is_refused = |(name, text): &&(&str, &str)| {
            let mut bytes = text.as_bytes().to_vec();
            bytes[rng.random_range(0..text.len())] = b"-09:{[*&\n h\xff"[rng.random_range(0..12)];
            Experiment::parse(name, &bytes).is_err()
        };
        assert!((1..2000).contains(&BUILT_IN.iter().cycle().take(2000).filter(is_refused).count()));
    }
}
