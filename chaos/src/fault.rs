//! What a fault is: its kinds, options, defaults and limits. Pure.

use std::fmt;
use std::time::Duration;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::cluster::Role;
use crate::pods::By;
use crate::target::{Choice, Target};
use crate::traffic::{Address, Ports};
use crate::values::{Amount, Offset, Percent, Span, Time, UNTIL_HEALED, Words, word};
use crate::yaml::{Invalid, is_default, require};

/// The errors that `api-error` can give.
const API_ERRORS: [u16; 4] = [409, 429, 500, 503];
pub const ONLY_SIMULATED: &str = "silence works only in `balsa sim`; on a real cluster, use partition";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// SIGKILL; the process or container is started again, with --for only after that time.
    #[default]
    Kill,
    /// SIGKILL to all processes at once.
    KillAll,
    /// Stop a process, or freeze all processes of a pod.
    Pause,
    /// Drop all packets between the target and its peers.
    Partition,
    /// Drop the packets from its peers to the target.
    PartitionOneWay,
    /// Delay the packets from the target to its peers.
    Delay,
    /// Drop a share of the packets from its peers to the target.
    Loss,
    /// Writes of a store's Raft log fail, or the volumes of pods are full.
    DiskFull,
    /// Syncs of a store's Raft log, or on the volumes of pods, take longer.
    SlowDisk,
    /// Shift the wall clock of a process or of pods.
    ClockSkew,
    /// Stop a node's agent and cut its network; its containers keep running.
    NodeLost,
    /// Restart the Docker Engine.
    EngineRestart,
    /// Kill the current leader again and again.
    HuntLeader,
    /// Delete pods, as `kubectl delete` does.
    Delete,
    /// The DNS queries of pods fail.
    DnsError,
    /// Use CPU time and memory in a pod's container.
    Stress,
    /// Cordon a node and evict its pods; it is uncordoned at the end.
    Drain,
    /// Requests of a ServiceAccount get an error.
    ApiError,
    /// Requests of a ServiceAccount wait before they are served.
    ApiDelay,
    /// Writes of a ServiceAccount are applied, but answered with a timeout.
    LostAnswer,
    /// The watches of a ServiceAccount get their events only when the fault ends.
    StaleWatch,
    /// The watches of a ServiceAccount end with 410 Gone.
    BrokenWatch,
    /// Kill the pods of a ServiceAccount after one of their writes, before they get the answer.
    KillAfterWrite,
    /// Kill the target, and drop what it has not synced to its volumes; with --for it stays down.
    PowerLoss,
    /// Reads and writes on the target's volumes fail.
    IoError,
    /// Change bytes of a file on the target's volumes.
    DamageFile,
    /// Cut the end off a file on the target's volumes.
    TruncateFile,
    /// Run a command in pods, and another at the end that undoes it.
    Exec,
    /// The open connections between the target and its peers lose all packets for good; new ones work. Only in a simulation.
    #[value(hide = true)]
    Silence,
}

impl Kind {
    /// Whether it cuts its targets off from their peers.
    pub fn cuts(self) -> bool {
        matches!(self, Self::Partition | Self::PartitionOneWay | Self::NodeLost)
    }

    pub fn is_network(self) -> bool {
        matches!(self, Self::Partition | Self::PartitionOneWay | Self::Delay | Self::Loss)
    }

    /// Whether it acts on the requests of a ServiceAccount.
    pub fn is_api(self) -> bool {
        use Kind::{ApiDelay, ApiError, BrokenWatch, KillAfterWrite, LostAnswer, StaleWatch};
        matches!(self, ApiError | ApiDelay | LostAnswer | StaleWatch | BrokenWatch | KillAfterWrite)
    }

    /// Whether it changes a file on a volume.
    pub fn is_file(self) -> bool {
        matches!(self, Self::DamageFile | Self::TruncateFile)
    }

    /// Whether it is meant for a user's application or can destroy data, and so needs a target that the user names.
    pub fn needs_target(self) -> bool {
        use Kind::{Delete, DnsError, Drain, Exec, IoError, PowerLoss, Stress};
        self.is_api() || self.is_file() || matches!(self, Delete | DnsError | Stress | Drain | PowerLoss | IoError | Exec)
    }

    /// Whether it can act on one container of a pod.
    pub fn is_for_containers(self) -> bool {
        matches!(self, Self::Kill | Self::Pause | Self::Stress | Self::KillAfterWrite | Self::Exec | Self::ClockSkew)
    }

    /// Whether `for` can keep its victims down.
    pub fn can_hold_down(self) -> bool {
        matches!(self, Self::Kill | Self::KillAll | Self::PowerLoss)
    }

    /// Whether it has no duration of its own. Options can give it one: see [`Fault::is_instant`].
    pub fn is_instant(self) -> bool {
        self.can_hold_down()
            || self.is_file()
            || matches!(self, Self::EngineRestart | Self::HuntLeader | Self::Delete | Self::Exec | Self::Silence)
    }

    /// Whether a random run without `--search` may draw it for this target. A seed's schedule depends on the answer.
    pub fn is_drawn_for(self, target: &Target) -> bool {
        let is_for_processes = matches!(self, Self::DiskFull | Self::SlowDisk | Self::ClockSkew);
        self.accepts(target) && !(is_for_processes && target.pods().is_some())
    }

    pub fn accepts(self, target: &Target) -> bool {
        let pods = target.pods();
        match self {
            Self::Kill | Self::Pause | Self::Partition | Self::PartitionOneWay | Self::Delay | Self::Loss => true,
            Self::KillAll => matches!(target, Target::Chosen(_, Choice::All)),
            Self::HuntLeader => matches!(target, Target::Chosen(_, Choice::Leader)),
            Self::DiskFull | Self::SlowDisk | Self::IoError | Self::DamageFile | Self::TruncateFile => {
                pods.is_some() || target.role() == Some(Role::Store)
            }
            Self::PowerLoss => {
                let is_everything = *target == Target::Chosen(None, Choice::All);
                pods.is_some() || is_everything || matches!(target.role(), Some(Role::Store | Role::Node))
            }
            Self::NodeLost | Self::Drain => target.role() == Some(Role::Node),
            Self::EngineRestart => false,
            Self::Silence => pods.is_none(),
            Self::ClockSkew => target.role() != Some(Role::Observer),
            Self::Delete | Self::DnsError | Self::Stress | Self::Exec => pods.is_some(),
            Self::ApiError | Self::ApiDelay | Self::LostAnswer | Self::StaleWatch | Self::BrokenWatch | Self::KillAfterWrite => {
                pods.is_some_and(|pods| matches!(pods.by, By::ServiceAccount(_)))
            }
        }
    }

    /// Follows the measurement at a fault's end, which alone would read as the present state.
    pub fn after_healing(self) -> &'static str {
        match self {
            Self::Pause => "now resumed",
            Self::NodeLost => "now resumed and reconnected",
            Self::Drain => "now uncordoned",
            _ if self.can_hold_down() => "now free to restart",
            _ => "the fault is now removed",
        }
    }

    fn default_target(self) -> Target {
        match self {
            Self::KillAll | Self::EngineRestart => Target::Chosen(None, Choice::All),
            Self::HuntLeader => Target::Chosen(Some(Role::Store), Choice::Leader),
            Self::DiskFull | Self::SlowDisk => Target::Chosen(Some(Role::Store), Choice::Random),
            Self::NodeLost | Self::Drain => Target::Chosen(Some(Role::Node), Choice::Random),
            _ => Target::Chosen(None, Choice::Random),
        }
    }

    fn example_target(self) -> String {
        match self {
            _ if self.is_api() => "serviceaccount/NAME".to_owned(),
            Self::Delete | Self::DnsError | Self::Stress | Self::Exec => "deployment/NAME or pods:LABEL=VALUE".to_owned(),
            Self::PowerLoss => "statefulset/NAME, node1, store:all or all".to_owned(),
            Self::IoError | Self::DamageFile | Self::TruncateFile => "pod:NAME or store1".to_owned(),
            _ => self.default_target().to_string(),
        }
    }
}

/// One fault, from the command line or an experiment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, clap::Args)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// When it starts in an experiment.
    #[arg(skip)]
    #[serde(default, deserialize_with = "crate::values::unlimited")]
    pub at: Span,
    /// The kind.
    #[arg(value_name = "FAULT")]
    #[serde(rename = "fault")]
    pub kind: Kind,
    /// store1, store:leader, node2, pod:NAME, deployment/NAME, …
    ///
    /// Also node:all, zone:a, node-of:POD, pods:app=web, service/db, serviceaccount/operator [default: a random process].
    pub target: Option<Target>,
    /// How long it lasts [default: 10s].
    ///
    /// For kill and power-loss: how long the target stays down. With --every and without --times: how long it is repeated.
    #[arg(long = "for", value_name = "DURATION")]
    #[serde(rename = "for")]
    pub duration: Option<Span>,
    /// Keep it until `fault heal` or Ctrl-C.
    ///
    /// The command runs for that long.
    #[arg(long, conflicts_with_all = ["duration", "every", "times"])]
    #[serde(skip)]
    pub until_healed: bool,
    /// The peers in a network fault [default: of a store the other stores, of pods every address, else all processes].
    #[arg(long, value_name = "TARGET")]
    pub from: Option<Target>,
    /// The amount of delay, api-delay and slow-disk [default: 200ms], or of clock-skew, which may be negative [default: 30s].
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub by: Option<Offset>,
    /// The share of packets that loss drops [default: 20], or of requests for api-error, api-delay and lost-answer [default: 100].
    #[arg(long)]
    pub percent: Option<Percent>,
    /// Repeat it at this interval, with targets chosen again [default: once; for hunt-leader 5s].
    #[arg(long, value_name = "DURATION")]
    pub every: Option<Span>,
    /// How often --every repeats it.
    #[arg(long, value_name = "NUMBER")]
    pub times: Option<u16>,
    /// The CPUs that stress uses in each pod: 1, 500m.
    #[arg(long, value_name = "AMOUNT")]
    pub cpu: Option<Amount>,
    /// The memory that stress takes in each pod: 200Mi.
    #[arg(long, value_name = "AMOUNT")]
    pub memory: Option<Amount>,
    /// The status of api-error: 409 (for writes only), 429, 500 or 503 [default: 500].
    #[arg(long)]
    pub code: Option<u16>,
    /// Limit a fault in the API to one resource: configmaps [default: all; for kill-after-write all but leases and events].
    #[arg(long)]
    pub resource: Option<String>,
    /// After which write kill-after-write kills [default: 1].
    #[arg(long, value_name = "NUMBER")]
    pub writes: Option<u32>,
    /// The TCP and UDP ports of a network fault. It shares its flag with the `--port` of `up`.
    #[arg(skip)]
    pub port: Option<Ports>,
    /// The peers in a network fault of pods, as an address or a range: 10.1.2.3, 192.168.0.0/16.
    #[arg(long, value_name = "ADDRESS")]
    pub address: Option<Address>,
    /// The files for damage-file and truncate-file, as a glob within the volume: 'wal/*'.
    #[arg(long, value_name = "GLOB")]
    pub path: Option<String>,
    /// How many bytes damage-file changes, or truncate-file cuts off: 1, 4Ki.
    #[arg(long, value_name = "AMOUNT")]
    pub bytes: Option<Amount>,
    /// What exec runs in each pod, with `sh -c`.
    #[arg(long, value_name = "COMMAND")]
    pub command: Option<Words>,
    /// What exec runs in each pod at the end of --for, with `sh -c`.
    #[arg(long, value_name = "COMMAND")]
    pub undo: Option<Words>,
    /// In an experiment: it waits until the faults above it have ended and the checks hold again.
    #[arg(skip)]
    #[serde(default, rename = "afterRecovery", skip_serializing_if = "is_default")]
    pub after_recovery: bool,
    /// Balsa has drawn it, and the user has not asked for its kind. It is left out if the cluster lacks the means for it.
    #[arg(skip)]
    #[serde(skip)]
    pub is_optional: bool,
}

impl Fault {
    pub fn target(&self) -> Target {
        self.target.clone().unwrap_or_else(|| self.kind.default_target())
    }

    /// Whether one of its sides is about pods and does not name their namespace.
    pub fn lacks_namespace(&self) -> bool {
        self.target.iter().chain(&self.from).any(Target::lacks_namespace)
    }

    fn period(&self) -> Duration {
        if self.until_healed {
            return UNTIL_HEALED;
        }
        self.duration.map_or(Duration::from_secs(10), |span| span.0)
    }

    /// Whether an injection leaves nothing to heal.
    pub fn is_instant(&self) -> bool {
        // With `every` and without `times`, `for` is the length of the series.
        let has_length = self.duration.is_some() && (self.every.is_none() || self.times.is_some());
        let lasts = self.undo.is_some() || (self.kind.can_hold_down() && (has_length || self.until_healed));
        self.kind.is_instant() && !lasts
    }

    /// Whether it has a `for` that is neither the length of an injection nor that of a series.
    pub fn ignores_duration(&self) -> bool {
        self.duration.is_some() && self.is_instant() && self.every().is_none()
    }

    /// Of one injection.
    pub fn duration(&self) -> Duration {
        if self.is_instant() { Duration::ZERO } else { self.period() }
    }

    pub fn every(&self) -> Option<Duration> {
        self.every.map(|span| span.0).or_else(|| (self.kind == Kind::HuntLeader).then_some(Duration::from_secs(5)))
    }

    /// How often it is injected.
    pub fn repetitions(&self) -> u32 {
        match (self.every(), self.times) {
            (None, _) => 1,
            (Some(_), Some(times)) => times.into(),
            (Some(every), None) => self.period().as_millis().div_ceil(every.as_millis().max(1)) as u32,
        }
    }

    /// From the start of the first injection to the end of the last.
    pub fn span(&self) -> Duration {
        match (self.every(), self.times) {
            (None, _) => self.duration(),
            (Some(every), Some(times)) => every * u32::from(times.saturating_sub(1)) + self.duration(),
            (Some(_), None) => self.period(),
        }
    }

    /// Of packets or requests.
    pub fn percent(&self) -> u8 {
        self.percent.map_or(if self.kind == Kind::Loss { 20 } else { 100 }, |percent| percent.0)
    }

    /// Percent for loss, else milliseconds.
    pub fn amount(&self) -> i64 {
        match (self.kind, self.by) {
            (Kind::Loss, _) => self.percent().into(),
            (_, Some(by)) => by.0,
            (Kind::ClockSkew, None) => 30_000,
            (_, None) => 200,
        }
    }

    /// Refuses options that do not apply to the kind or are out of range.
    pub fn validate(&self) -> Result<(), Invalid> {
        self.validate_in(Time::Real)
    }

    pub fn validate_in(&self, time: Time) -> Result<(), Invalid> {
        require(self.kind != Kind::Silence || time == Time::Virtual, "fault", ONLY_SIMULATED)?;
        require(self.at.0 <= time.longest_run(), "at", time.too_long())?;
        self.validate_targets()?;
        let (kind, name) = (self.kind, word(&self.kind));
        let options = [
            ("from", self.from.is_some(), kind.is_network() || kind == Kind::Silence),
            ("by", self.by.is_some(), matches!(kind, Kind::Delay | Kind::SlowDisk | Kind::ClockSkew | Kind::ApiDelay)),
            ("percent", self.percent.is_some(), matches!(kind, Kind::Loss | Kind::ApiError | Kind::ApiDelay | Kind::LostAnswer)),
            ("every", self.every.is_some(), kind != Kind::EngineRestart),
            ("cpu", self.cpu.is_some(), kind == Kind::Stress),
            ("memory", self.memory.is_some(), kind == Kind::Stress),
            ("code", self.code.is_some(), kind == Kind::ApiError),
            ("resource", self.resource.is_some(), kind.is_api()),
            ("writes", self.writes.is_some(), kind == Kind::KillAfterWrite),
            ("port", self.port.is_some(), kind.is_network()),
            ("address", self.address.is_some(), kind.is_network()),
            ("path", self.path.is_some(), kind.is_file()),
            ("bytes", self.bytes.is_some(), kind.is_file()),
            ("command", self.command.is_some(), kind == Kind::Exec),
            ("undo", self.undo.is_some(), kind == Kind::Exec),
        ];
        for (option, is_given, applies) in options {
            require(applies || !is_given, option, format_args!("`{option}` does not apply to {name}"))?;
        }
        let amount = self.amount();
        match kind {
            Kind::ClockSkew => {
                require((1..=86_400_000).contains(&amount.abs()), "by", "`by` must be from -24h to 24h, and not 0")?
            }
            _ => require((1..=5000).contains(&amount), "by", "`by` must be from 1ms to 5s")?,
        }
        require(kind != Kind::Stress || self.cpu.or(self.memory).is_some(), "", "stress needs `cpu`, `memory` or both")?;
        require(self.memory.is_none_or(|memory| memory.0 >= 1000 << 20), "memory", "`memory` must be at least 1Mi")?;
        require(
            self.code.is_none_or(|code| API_ERRORS.contains(&code)),
            "code",
            format_args!("`code` must be one of {API_ERRORS:?}"),
        )?;
        require(self.writes != Some(0), "writes", "`writes` must be at least 1")?;
        require(!kind.is_file() || self.path.is_some(), "", format_args!("{name} needs `path`"))?;
        self.path.as_deref().map(crate::volume_path::pattern).transpose().map_err(|error| Invalid::new("path", error))?;
        require(self.bytes.is_none_or(|bytes| bytes.0 % 1000 == 0), "bytes", "`bytes` must be a whole number")?;
        require(kind != Kind::Exec || self.command.is_some(), "", "exec needs `command`")?;
        if self.address.is_some() {
            require(self.from.is_none(), "address", "give either `from` or `address`")?;
            require(self.target().pods().is_some(), "address", "`address` needs pods as the target")?;
        }
        self.validate_times(time)
    }

    fn validate_targets(&self) -> Result<(), Invalid> {
        let (kind, name, example) = (self.kind, word(&self.kind), self.kind.example_target());
        require(self.target.is_some() || !kind.needs_target(), "", format_args!("{name} needs a target like {example}"))?;
        for (field, target) in [("target", &self.target), ("from", &self.from)] {
            let Some(target) = target else { continue };
            require(kind != Kind::EngineRestart, field, format_args!("{name} takes no target"))?;
            require(kind.accepts(target), field, format_args!("{name} cannot target {target}: use one like {example}"))?;
            let names_container = target.pods().is_some_and(|pods| pods.container.is_some());
            let has_condition = target.pods().is_some_and(|pods| pods.condition.is_some());
            require(
                !kind.is_api() || !has_condition,
                field,
                format_args!("{name} acts on a whole ServiceAccount: leave `where` out"),
            )?;
            require(
                kind.is_for_containers() || has_condition || !names_container,
                field,
                format_args!("{name} acts on whole pods: leave `container` out"),
            )?;
            let picks = target.pods().is_some_and(|pods| pods.pick.is_some());
            require(!kind.is_api() || !picks, field, format_args!("{name} acts on a whole ServiceAccount: leave `pick` out"))?;
        }
        Ok(())
    }

    fn validate_times(&self, time: Time) -> Result<(), Invalid> {
        if self.until_healed {
            let name = if self.kind == Kind::Exec { "exec without --undo".to_owned() } else { word(&self.kind) };
            return require(
                !self.is_instant(),
                "",
                format_args!("--until-healed does not apply to {name}: it leaves nothing to heal"),
            );
        }
        let least = time.shortest_fault();
        for (field, span) in [("for", self.duration), ("every", self.every)] {
            require(span.is_none_or(|span| span.0 >= least), field, format_args!("`{field}` must be at least {least:?}"))?;
        }
        // The kinds of earlier releases take it, with a warning.
        if self.ignores_duration() && !matches!(self.kind, Kind::Delete | Kind::EngineRestart) {
            let needed = if self.kind == Kind::Exec { "`undo` or `every`" } else { "`every`" };
            return Err(Invalid::new("for", format!("`for` does not apply to {} without {needed}", word(&self.kind))));
        }
        let Some(every) = self.every() else { return require(self.times.is_none(), "times", "`times` needs `every`") };
        require(self.times != Some(0), "times", "`times` must be at least 1")?;
        if self.is_instant() {
            require(self.times.is_none() || self.duration.is_none(), "times", "give either `times` or `for`")?;
        } else {
            require(self.times.is_some(), "every", "`every` needs `times` here, since `for` is the length of each fault")?;
            require(every >= self.duration(), "every", "`every` must be at least as long as `for`")?;
        }
        require(self.span() <= time.longest_run(), "times", format_args!("the repetitions take {}", time.too_long()))
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&word(&self.kind))?;
        self.target.iter().try_for_each(|target| write!(f, " {target}"))?;
        self.address.iter().try_for_each(|address| write!(f, " from {address}"))?;
        self.port.iter().try_for_each(|port| write!(f, " on port {port}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(fields: &str) -> Fault {
        serde_yaml_ng::from_str(&format!("{{target: 'pod:a', fault: {fields}}}")).unwrap()
    }

    #[test]
    fn for_is_the_length_of_one_injection_or_of_a_series() {
        let cases = [
            ("kill", 0, 1),
            ("kill, for: 30s", 30, 1),
            ("kill, for: 30s, every: 10s", 0, 3),
            ("kill, for: 16s, every: 5s", 0, 4),
            ("kill, for: 5s, every: 20s, times: 2", 5, 2),
            ("exec, command: [a]", 0, 1),
            ("exec, command: [a], undo: [b]", 10, 1),
        ];
        for (fields, seconds, repetitions) in cases {
            let fault = fault(fields);
            assert_eq!(fault.validate(), Ok(()), "{fields}");
            assert_eq!((fault.duration().as_secs(), fault.repetitions()), (seconds, repetitions), "{fields}");
        }
    }

    #[test]
    fn only_what_can_be_healed_lasts_until_then_and_never_in_an_experiment() {
        let lasting = |fields| Fault { until_healed: true, ..fault(fields) };
        for fault in ["pause", "kill", "power-loss", "exec, command: [a], undo: [b]"].map(lasting) {
            assert_eq!(fault.validate(), Ok(()), "{fault}");
            assert_eq!(fault.duration(), UNTIL_HEALED, "{fault}");
        }
        for fault in ["delete", "exec, command: [a]", "damage-file, path: a"].map(lasting) {
            assert!(fault.validate().unwrap_err().message.contains("nothing to heal"), "{fault}");
        }
        assert!(serde_yaml_ng::from_str::<Fault>("{fault: pause, until_healed: true}").is_err());
    }

    #[test]
    fn an_option_without_effect_is_refused() {
        let cases = [
            ("exec, command: [a], for: 5s", "for"),
            ("kill, port: 80", "port"),
            ("pause, undo: [a]", "undo"),
            ("dns-error, address: 10.0.0.1", "address"),
            ("partition, address: 10.0.0.1, from: 'pod:b'", "address"),
            ("kill, path: a", "path"),
        ];
        for (fields, field) in cases {
            assert_eq!(fault(fields).validate().unwrap_err().field, field, "{fields}");
        }
    }
}
