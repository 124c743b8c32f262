//! The injector: a privileged process that applies one fault, measures it, holds it and heals it.
//!
//! Every change to the machine is a value that undoes it when dropped.

mod api;
mod api_sockets;
mod client;
mod clock;
mod delay;
mod demand;
mod disk;
mod dns;
mod down;
mod drain;
mod engine;
mod failpoint;
mod filters;
mod flows;
mod folders;
mod host;
mod network;
mod pause;
mod probes;
mod process;
mod relay;
mod requests;
mod stress;

pub use delay::open_tun;

use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_host::load_average;
use balsa_process::failpoint::{CLOCK_SKEW, DISK_FULL, PLANTED_BUG, SLOW_DISK};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use parking_lot::Mutex;

use crate::fault::Kind;
use crate::order::{Action, Details, Effect, Order, Reply, Sides, Update};
use crate::unsupported::Missing;

/// How long a fault gets to show its effect, even if it is to be shorter. An idle cluster writes every two seconds.
const PROOF_TIMEOUT: Duration = Duration::from_secs(12);
/// How long it may take to put a fault on all its targets.
const PLACING_TIMEOUT: Duration = Duration::from_secs(30);
/// How much longer than its time the tool may keep a fault. The late fault that it waits for may be waiting for this one's end.
const MAX_PROLONGING: Duration = Duration::from_secs(30);
const TICK: Duration = Duration::from_millis(50);

/// Flags of `inject`.
#[derive(clap::Args, Debug, Clone)]
pub struct Options {
    /// The order, as JSON.
    order: String,
}

/// A fault that lasts. Dropping it heals it.
trait Held {
    /// Puts the fault in place wherever it is not, as after a restart of its target, and measures. Called at every tick.
    fn apply(&mut self, sides: &Sides) -> Result<()>;

    /// What was measured since the start. An error if that contradicts the fault.
    fn proof(&self) -> Result<Proof>;

    /// Whether [`Self::apply`] has put it on all targets. Its time counts from then. Until then its proof has to be pending.
    fn is_in_place(&self) -> bool {
        true
    }

    /// At its end: how it fell short of its order, although it was measured.
    fn shortfall(&self) -> Option<String> {
        None
    }
}

enum Proof {
    Measured(String),
    /// Measured, and there is nothing more to do.
    Done(String),
    /// Not measured yet, and why. The fault is kept until it is, for at most [`PROOF_TIMEOUT`].
    Pending(String),
    /// The victim has done nothing that the fault could hit.
    Idle(String),
}

/// Two faults as one.
impl<A: Held, B: Held> Held for (A, B) {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        self.0.apply(sides).and_then(|()| self.1.apply(sides))
    }

    fn is_in_place(&self) -> bool {
        self.0.is_in_place() && self.1.is_in_place()
    }

    fn shortfall(&self) -> Option<String> {
        self.0.shortfall().or_else(|| self.1.shortfall())
    }

    fn proof(&self) -> Result<Proof> {
        Ok(match (self.0.proof()?, self.1.proof()?) {
            (Proof::Measured(first), Proof::Measured(second)) => Proof::Measured(format!("{first}; {second}")),
            (Proof::Measured(_), other) | (other, _) => other,
        })
    }
}

struct Injector {
    /// Ends when the tool has closed our input.
    input: JoinHandle<()>,
    is_terminated: std::cell::Cell<bool>,
    order: Order,
    /// As the tool has last named them.
    sides: Arc<Mutex<Sides>>,
    is_prolonged: Arc<AtomicBool>,
    pending: Arc<relay::Pending>,
    terminate: SignalFd,
    started: Instant,
}

impl Injector {
    /// Whether the fault is still wanted: its tool is alive, and neither `fault heal` nor `docker stop` has ended it.
    fn is_wanted(&self) -> bool {
        if self.terminate.read_signal().is_ok_and(|signal| signal.is_some()) {
            let is_first = !self.is_terminated.replace(true);
            let lasted = self.started.elapsed();
            if is_first && lasted < self.order.duration && !self.order.is_until_healed() {
                let text = format!("it was healed after {:.1} s of {:?}", lasted.as_secs_f64(), self.order.duration);
                reply(&Reply::HealedEarly(text)).ok();
            }
        }
        !self.is_terminated.get() && !self.input.is_finished()
    }

    /// Waits a moment; false when it is time to heal.
    fn tick(&self) -> bool {
        std::thread::sleep(TICK);
        let extra = if self.is_prolonged.load(Ordering::Relaxed) { MAX_PROLONGING } else { Duration::ZERO };
        self.is_wanted() && self.started.elapsed() < self.order.duration + extra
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

    fn start(&mut self) -> Result<()> {
        self.started = Instant::now();
        reply(&Reply::Started)
    }

    /// Keeps a fault in place until it is time to heal. Reports the first measurement, and the one over the whole time.
    fn hold(&mut self, mut fault: impl Held) -> Result<()> {
        self.start()?;
        let mut is_in_place = false;
        let mut is_proven = false;
        loop {
            let sides = self.sides.lock().clone();
            fault.apply(&sides)?;
            if !is_in_place && fault.is_in_place() {
                is_in_place = true;
                self.started = Instant::now();
                reply(&Reply::InPlace)?;
            }
            let patience = if is_in_place { PROOF_TIMEOUT } else { PLACING_TIMEOUT };
            let goes_on = self.tick();
            match fault.proof()? {
                Proof::Done(text) => return self.prove(text),
                Proof::Measured(text) if !std::mem::replace(&mut is_proven, true) => self.prove(text)?,
                Proof::Measured(text) if !goes_on => {
                    reply(&Reply::Summary(text))?;
                    return fault.shortfall().map_or(Ok(()), |text| reply(&Reply::Shortfall(text)));
                }
                Proof::Pending(_) if self.is_wanted() && self.started.elapsed() < patience => {}
                Proof::Idle(_) | Proof::Measured(_) if goes_on => {}
                Proof::Pending(reason) | Proof::Idle(reason) | Proof::Measured(reason) => bail!(reason),
            }
        }
    }

    fn run(&mut self) -> Result<()> {
        let order = self.order.clone();
        if let Some(subnet) = &order.subnet {
            host::SUBNET.set(subnet.parse().map_err(anyhow::Error::msg)?).ok();
        }
        if !matches!(order.action, Action::Heal | Action::Probe) {
            // A process may be waiting for its restart after an earlier fault.
            let mut processes = order.sides.targets.iter().filter(|target| !target.is_pod());
            processes.try_for_each(|target| process::await_pid(self, target).map(drop))?;
        }
        if let Action::Fault(kind) = order.action {
            require_pods(kind, &order.sides)?;
        }
        match (order.action, &order.details) {
            (Action::Fault(kind), _) if crate::disks::is_on_disk(kind, &order.sides.targets) => disk::run(self, kind),
            (Action::Fault(Kind::Pause), _) => self.hold(pause::Pause::default()),
            (Action::Fault(Kind::Kill | Kind::KillAll), Details::Down) => {
                self.start()?;
                self.hold(down::Down::new(&order)?)
            }
            (Action::Fault(Kind::NodeLost), _) => {
                self.hold((network::Network::new(&order, Kind::NodeLost), pause::Pause::default()))
            }
            (Action::Fault(kind), _) if kind.is_network() => self.hold(network::Network::new(&order, kind)),
            (Action::Fault(Kind::DnsError), Details::Dns(server)) => self.hold(dns::DnsError::new(&order, *server)),
            (Action::Fault(Kind::Stress), Details::Stress(amounts)) => self.hold(stress::Stressed::new(&order, *amounts)?),
            (Action::Fault(Kind::Drain), _) => self.hold(drain::Draining::new(&order)?),
            (Action::Fault(kind), Details::Api(fault)) => self.hold(api::Api::new(&order, kind, fault, self.sides.clone())),
            (Action::Probe, Details::Relay(user)) => self.hold(relay::Relay::new(&order, user, self.pending.clone())),
            (Action::Fault(Kind::DiskFull), _) => self.hold(failpoint::Switches::new(self, &DISK_FULL)?),
            (Action::Fault(Kind::SlowDisk), _) => self.hold(failpoint::Switches::new(self, &SLOW_DISK)?),
            (Action::Fault(Kind::ClockSkew), Details::PodClocks { whole_pods }) => {
                self.hold(clock::Skew::new(&order, *whole_pods)?)
            }
            (Action::Fault(Kind::ClockSkew), _) => self.hold(failpoint::Switches::new(self, &CLOCK_SKEW)?),
            (Action::Plant, _) => self.hold(failpoint::Switches::new(self, &PLANTED_BUG)?),
            _ => self.start().and_then(|()| self.act()),
        }
    }

    /// The actions that leave nothing to heal.
    fn act(&self) -> Result<()> {
        let Order { action, details, sides, folder, .. } = &self.order;
        match (action, details) {
            (Action::Fault(Kind::Kill | Kind::KillAll | Kind::HuntLeader), _) => self.prove(process::kill(&sides.targets)?),
            (Action::Fault(Kind::EngineRestart), _) => self.prove(engine::restart(folder)?),
            (Action::Probe, Details::Requests(requests)) => requests::send(self, requests),
            (Action::Probe, Details::Survey(questions)) => requests::survey::run(sides, questions),
            (Action::Probe, Details::Demand) => demand::report(self),
            (Action::Burn, Details::Stress(amounts)) => stress::burn(self, *amounts),
            (Action::Stop, Details::Commands(commands)) => {
                commands.iter().for_each(|(container, pid)| process::kill_group(container, *pid));
                self.prove(String::new())
            }
            // The tool runs the commands of `exec`, and keeps its time.
            (Action::Wait | Action::Fault(Kind::Exec), _) | (Action::Probe, Details::Clients) => {
                while self.is_wanted() {
                    std::thread::sleep(TICK);
                }
                Ok(())
            }
            (Action::List, _) => reply(&Reply::Folders(folders::of_pods(folder)?)),
            (Action::Heal, _) => {
                // The order names the cluster's processes; the pods follow as an update.
                let pods = self.wait_for("the pods", || Some(self.sides.lock().clone()).filter(|update| update != sides))?;
                let targets = [sides.targets.clone(), pods.targets].concat();
                let resumed = targets.iter().filter(|target| pause::resume(target)).count();
                let resumed = resumed + sides.targets.iter().filter(|target| down::release(target)).count();
                let tables = targets.iter().map(filters::remove_all).sum::<Result<usize>>()?;
                let clocks = match clock::heal(&targets)? {
                    0 => String::new(),
                    count => format!("; {} had a shifted clock", balsa_checks::counted(count, "process")),
                };
                let disks = disk::heal(&self.order, &targets)?;
                self.prove(format!("{resumed} stopped processes and {tables} packet filters were left{clocks}{disks}"))
            }
            _ => bail!("the order is not of this version"),
        }
    }
}

/// A container may have exited since the tool chose it, and a new sandbox may have no address yet.
fn require_pods(kind: Kind, sides: &Sides) -> Result<()> {
    for pod in sides.targets.iter().filter(|target| target.is_pod() && !kind.is_api()) {
        let runs = if kind.is_network() || kind == Kind::DnsError {
            host::Hosts::default().of(&pod.network).is_some()
        } else {
            process::main_pid(&pod.container).is_some()
        };
        ensure!(runs, Missing(format!("{} does not keep running", pod.name)));
    }
    Ok(())
}

/// The verb `inject`.
pub fn inject(options: &Options) -> Result<()> {
    let order: Order = serde_json::from_str(&options.order).context("the order is not of this version")?;
    if let Details::Client(port, settings) = order.details {
        return client::serve(&order, port, settings);
    }
    let signals = SigSet::from(Signal::SIGTERM);
    signals.thread_block()?;
    let terminate = SignalFd::with_flags(&signals, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?;
    let sides = Arc::new(Mutex::new(order.sides.clone()));
    let updated = sides.clone();
    let is_prolonged = Arc::new(AtomicBool::new(false));
    let prolonged = is_prolonged.clone();
    let pending = Arc::new(relay::Pending::default());
    let asked = pending.clone();
    let input = std::thread::spawn(move || {
        let lines = std::io::stdin().lines().map_while(Result::ok);
        for update in lines.filter_map(|line| serde_json::from_str(&line).ok()) {
            match update {
                Update::Sides(sides) => *updated.lock() = sides,
                Update::Prolonged(value) => prolonged.store(value, Ordering::Relaxed),
                Update::Answer(answer) => asked.answer(answer),
            }
        }
    });
    let mut injector =
        Injector { input, is_terminated: false.into(), order, sides, is_prolonged, pending, terminate, started: Instant::now() };
    match injector.run() {
        Err(error) if error.is::<Missing>() => reply(&Reply::Missed(format!("{error:#}")))?,
        Err(error) => reply(&Reply::Effect(error.into()))?,
        Ok(()) => {}
    }
    load_average().map_or(Ok(()), |load| reply(&Reply::Load(load)))?;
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
