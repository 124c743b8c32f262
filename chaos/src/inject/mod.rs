//! The injector: a privileged process that applies one fault, measures it, holds it and heals it.
//!
//! Every change to the machine is a value that undoes it when dropped.

mod delay;
pub(crate) mod engine;
mod failpoint;
mod folders;
mod network;
mod process;

use std::io::Write as _;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_process::failpoint::{CLOCK_SKEW, DISK_FULL, PLANTED_BUG, SLOW_DISK};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

use crate::fault::Kind;
use crate::order::{Action, Effect, Order, Reply};

const TICK: Duration = Duration::from_millis(50);

/// Flags of `inject`.
#[derive(clap::Args, Debug, Clone)]
pub struct Options {
    /// The order, as JSON.
    order: String,
}

/// The cause of an error that skips a fault instead of failing it.
#[derive(Debug)]
pub(crate) struct Unsupported(pub String);

impl std::fmt::Display for Unsupported {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Unsupported {}

impl From<anyhow::Error> for Effect {
    fn from(error: anyhow::Error) -> Self {
        if error.is::<Unsupported>() { Self::Skipped(format!("{error:#}")) } else { Self::Failed(format!("{error:#}")) }
    }
}

struct Injector {
    /// Ends when the tool has closed our input.
    input: JoinHandle<()>,
    is_terminated: std::cell::Cell<bool>,
    order: Order,
    terminate: SignalFd,
    started: Instant,
}

impl Injector {
    /// Whether the fault is still wanted: its tool is alive, and neither `fault heal` nor `docker stop` has ended it.
    fn is_wanted(&self) -> bool {
        if self.terminate.read_signal().is_ok_and(|signal| signal.is_some()) {
            self.is_terminated.set(true);
        }
        !self.is_terminated.get() && !self.input.is_finished()
    }

    /// Waits a moment; false when it is time to heal.
    fn tick(&self) -> bool {
        std::thread::sleep(TICK);
        self.is_wanted() && self.started.elapsed() < self.order.duration
    }

    /// Polls for a condition with a deadline.
    fn wait_for<T>(&self, what: &str, mut condition: impl FnMut() -> Option<T>) -> Result<T> {
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            ensure!(self.is_wanted(), "healed while waiting for {what}");
            if let Some(value) = condition() {
                return Ok(value);
            }
            ensure!(Instant::now() < deadline, "timed out waiting for {what}");
            std::thread::sleep(TICK);
        }
    }

    fn prove(&self, measurement: String) -> Result<()> {
        reply(&Reply::Effect(Effect::Measured(measurement)))
    }

    /// Reports the measurement and keeps the fault until it is time to heal.
    fn hold<T>(&self, (_undo, measurement): (T, String)) -> Result<()> {
        self.prove(measurement)?;
        while self.tick() {}
        Ok(())
    }

    fn run(&mut self) -> Result<()> {
        if self.order.action != Action::Heal {
            // A process may be waiting for its restart after an earlier fault.
            self.order.targets.iter().try_for_each(|target| process::await_pid(self, target).map(drop))?;
        }
        self.started = Instant::now();
        reply(&Reply::Started)?;
        match self.order.action {
            Action::Fault(Kind::Kill | Kind::KillAll | Kind::HuntLeader) => self.prove(process::kill(self)?),
            Action::Fault(Kind::Pause) => self.hold(process::pause(self)?),
            Action::Fault(kind @ (Kind::Partition | Kind::PartitionOneWay | Kind::Loss)) => {
                self.hold(network::drop_packets(self, kind)?)
            }
            Action::Fault(Kind::NodeLost) => {
                let (paused, cut) = (process::pause(self)?, network::drop_packets(self, Kind::NodeLost)?);
                self.hold(((cut.0, paused.0), format!("{}; {}", paused.1, cut.1)))
            }
            Action::Fault(Kind::Delay) => self.hold(delay::delay(self)?),
            Action::Fault(Kind::DiskFull) => failpoint::hold(self, &DISK_FULL),
            Action::Fault(Kind::SlowDisk) => failpoint::hold(self, &SLOW_DISK),
            Action::Fault(Kind::ClockSkew) => failpoint::hold(self, &CLOCK_SKEW),
            Action::Fault(Kind::EngineRestart) => self.prove(engine::restart(&self.order.folder)?),
            Action::Plant => failpoint::hold(self, &PLANTED_BUG),
            Action::Wait => self.hold(((), String::new())),
            Action::List => reply(&Reply::Folders(folders::of_pods(&self.order.folder)?)),
            Action::Heal => {
                let resumed = self.order.targets.iter().filter(|target| process::resume(target)).count();
                let tables = self.order.targets.iter().map(network::remove_tables).sum::<Result<usize>>()?;
                self.prove(format!("{resumed} stopped processes and {tables} packet filters were left"))
            }
        }
    }
}

/// The verb `inject`.
pub fn inject(options: &Options) -> Result<()> {
    let signals = SigSet::from(Signal::SIGTERM);
    signals.thread_block()?;
    let terminate = SignalFd::with_flags(&signals, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?;
    let input = std::thread::spawn(|| drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink())));
    let order = serde_json::from_str(&options.order).context("the order is not of this version")?;
    let mut injector = Injector { input, is_terminated: false.into(), order, terminate, started: Instant::now() };
    if let Err(error) = injector.run() {
        reply(&Reply::Effect(error.into()))?;
    }
    reply(&Reply::Healed)
}

fn reply(reply: &Reply) -> Result<()> {
    Ok(writeln!(std::io::stdout(), "{}", serde_json::to_string(reply)?)?)
}

/// Runs a program and returns its output.
fn output(program: &str, arguments: &[&str]) -> Result<String> {
    let output = std::process::Command::new(program).args(arguments).output()?;
    ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or_default());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
