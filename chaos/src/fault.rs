//! What a fault is: its kinds, options, defaults and limits. Pure.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::target::{Choice, Role, Target};

/// The longest fault and the longest experiment.
pub const MAX_DURATION: Duration = Duration::from_secs(1800);

/// A value as it is typed.
pub fn word(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// SIGKILL; the engine starts the process again.
    Kill,
    /// SIGKILL to all processes at once.
    KillAll,
    /// SIGSTOP, then SIGCONT.
    Pause,
    /// Drop all packets between the target and its peers.
    Partition,
    /// Drop the packets from its peers to the target.
    PartitionOneWay,
    /// Delay the packets from the target to its peers.
    Delay,
    /// Drop a share of the packets from its peers to the target.
    Loss,
    /// Writes of a store's Raft log fail.
    DiskFull,
    /// Syncs of a store's Raft log take longer.
    SlowDisk,
    /// Shift the wall clock of a process.
    ClockSkew,
    /// Stop a node's agent and cut its network; its containers keep running.
    NodeLost,
    /// Restart the Docker Engine.
    EngineRestart,
    /// Kill the current leader again and again.
    HuntLeader,
}

impl Kind {
    pub fn is_network(self) -> bool {
        matches!(self, Self::Partition | Self::PartitionOneWay | Self::Delay | Self::Loss)
    }

    /// Whether it has no duration of its own.
    pub fn is_instant(self) -> bool {
        matches!(self, Self::Kill | Self::KillAll | Self::EngineRestart)
    }

    pub fn accepts(self, target: &Target) -> bool {
        match self {
            Self::Kill | Self::Pause => true,
            Self::KillAll => matches!(target, Target::Chosen(_, Choice::All)),
            Self::HuntLeader => matches!(target, Target::Chosen(_, Choice::Leader)),
            Self::DiskFull | Self::SlowDisk => target.role() == Some(Role::Store),
            Self::NodeLost => target.role() == Some(Role::Node),
            Self::EngineRestart => false,
            Self::ClockSkew if target.role() == Some(Role::Observer) => false,
            _ => !matches!(target, Target::Pod(_)),
        }
    }

    pub fn default_target(self) -> Target {
        match self {
            Self::KillAll | Self::EngineRestart => Target::Chosen(None, Choice::All),
            Self::HuntLeader => Target::Chosen(Some(Role::Store), Choice::Leader),
            Self::DiskFull | Self::SlowDisk => Target::Chosen(Some(Role::Store), Choice::Random),
            Self::NodeLost => Target::Chosen(Some(Role::Node), Choice::Random),
            _ => Target::Chosen(None, Choice::Random),
        }
    }
}

/// A duration as Kubernetes writes it, of at most [`MAX_DURATION`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Span(pub Duration);

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let duration = balsa_api::duration::parse(text).map_err(|error| error.to_string())?;
        if duration > MAX_DURATION { Err(format!("{text} is longer than the limit of 30m")) } else { Ok(Self(duration)) }
    }
}

impl TryFrom<String> for Span {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

/// A duration with a sign, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Offset(pub i64);

impl FromStr for Offset {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (sign, amount) = text.strip_prefix('-').map_or((1, text), |amount| (-1, amount));
        let amount = balsa_api::duration::parse(amount).map_err(|error| error.to_string())?;
        Ok(Self(sign * i64::try_from(amount.as_millis()).unwrap_or(i64::MAX)))
    }
}

impl TryFrom<String> for Offset {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

/// One fault, from the command line or an experiment.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, clap::Args)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// When it starts in an experiment.
    #[arg(skip)]
    #[serde(default)]
    pub at: Span,
    #[arg(value_name = "FAULT")]
    #[serde(rename = "fault")]
    pub kind: Kind,
    /// store1, store:leader, scheduler:follower, node:all, node-of:NAMESPACE/POD, pod:NAMESPACE/POD, … [default: at random].
    pub target: Option<Target>,
    /// How long it lasts [default: 10s].
    #[arg(long = "for", value_name = "DURATION")]
    #[serde(rename = "for")]
    pub duration: Option<Span>,
    /// The peers in a network fault [default: of a store the other stores, else all processes].
    #[arg(long, value_name = "TARGET")]
    pub from: Option<Target>,
    /// The amount of delay and slow-disk [default: 200ms], or of clock-skew, which may be negative [default: 30s].
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true)]
    pub by: Option<Offset>,
    /// The share of packets that loss drops [default: 20].
    #[arg(long)]
    pub percent: Option<u8>,
    /// The interval of hunt-leader [default: 5s].
    #[arg(long, value_name = "DURATION")]
    pub every: Option<Span>,
}

impl Fault {
    pub fn new(kind: Kind) -> Self {
        Self { at: Span::default(), kind, target: None, duration: None, from: None, by: None, percent: None, every: None }
    }

    pub fn target(&self) -> Target {
        self.target.clone().unwrap_or_else(|| self.kind.default_target())
    }

    pub fn duration(&self) -> Duration {
        if self.kind.is_instant() { Duration::ZERO } else { self.duration.map_or(Duration::from_secs(10), |span| span.0) }
    }

    pub fn every(&self) -> Duration {
        self.every.map_or(Duration::from_secs(5), |span| span.0)
    }

    /// Percent for loss, else milliseconds.
    pub fn amount(&self) -> i64 {
        match (self.kind, self.by) {
            (Kind::Loss, _) => self.percent.unwrap_or(20).into(),
            (_, Some(by)) => by.0,
            (Kind::ClockSkew, None) => 30_000,
            (_, None) => 200,
        }
    }

    /// Refuses options that do not apply to the kind or are out of range.
    pub fn validate(&self) -> Result<()> {
        let (kind, name) = (self.kind, word(&self.kind));
        for target in self.target.iter().chain(&self.from) {
            ensure!(kind != Kind::EngineRestart, "{name} takes no target");
            ensure!(kind.accepts(target), "{name} cannot target {target}: use one like {}", kind.default_target());
        }
        let options = [
            ("from", self.from.is_some(), kind.is_network()),
            ("by", self.by.is_some(), matches!(kind, Kind::Delay | Kind::SlowDisk | Kind::ClockSkew)),
            ("percent", self.percent.is_some(), kind == Kind::Loss),
            ("every", self.every.is_some(), kind == Kind::HuntLeader),
        ];
        for (option, is_given, applies) in options {
            ensure!(applies || !is_given, "`{option}` does not apply to {name}");
        }
        let amount = self.amount();
        match kind {
            Kind::Loss => ensure!((1..=100).contains(&amount), "`percent` must be from 1 to 100"),
            Kind::ClockSkew => ensure!((1..=86_400_000).contains(&amount.abs()), "`by` must be from -24h to 24h, and not 0"),
            _ => ensure!((1..=5000).contains(&amount), "`by` must be from 1ms to 5s"),
        }
        ensure!(
            self.every.iter().chain(&self.duration).all(|span| span.0.as_secs() >= 1),
            "`for` and `every` must be at least 1s"
        );
        Ok(())
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&word(&self.kind))?;
        self.target.iter().try_for_each(|target| write!(f, " {target}"))
    }
}
