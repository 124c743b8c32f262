//! Follows processes and their descendants with ptrace, to stop their threads and to see each `exec` before the new program runs.
//!
//! Registers are never changed, so the kernel can detach at any moment. It does that when the tracing thread ends.

#![allow(unsafe_code, reason = "nix lacks PTRACE_LISTEN, and fails on real-time signals")]

use std::fs;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use nix::errno::Errno;
use nix::libc::{self, c_int, c_long};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::{Pid, gettid};
use parking_lot::Mutex;

const OPTIONS: c_int =
    libc::PTRACE_O_TRACEFORK | libc::PTRACE_O_TRACEVFORK | libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_TRACEEXEC;
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(1);

/// Where a thread will continue.
pub struct Position {
    pub stack: u64,
    pub instruction: u64,
}

/// A thread that waits for the tracer. It continues when this is dropped.
pub struct Stop {
    pub thread: Pid,
    status: c_int,
}

impl Stop {
    pub fn is_exec(&self) -> bool {
        self.status >> 16 == libc::PTRACE_EVENT_EXEC
    }
}

impl Drop for Stop {
    fn drop(&mut self) {
        let signal = libc::WSTOPSIG(self.status);
        let result = match self.status >> 16 {
            0 => request(libc::PTRACE_CONT, self.thread, signal),
            // After SIGSTOP and the like, the process stays stopped until SIGCONT.
            libc::PTRACE_EVENT_STOP if signal != libc::SIGTRAP => request(libc::PTRACE_LISTEN, self.thread, 0),
            _ => request(libc::PTRACE_CONT, self.thread, 0),
        };
        // It may have been killed.
        result.ok();
    }
}

fn request(request: impl Into<c_long>, thread: Pid, data: c_int) -> nix::Result<()> {
    let thread = c_long::from(thread.as_raw());
    // SAFETY: the requests of this file take numbers only, and access no memory of this process.
    Errno::result(unsafe { libc::syscall(libc::SYS_ptrace, request.into(), thread, 0_usize, c_long::from(data)) }).map(drop)
}

/// A line of `/proc/THREAD/status`.
pub fn status(thread: Pid, name: &str) -> Option<String> {
    let text = fs::read(format!("/proc/{thread}/status")).ok()?;
    String::from_utf8_lossy(&text).lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim().to_owned()))
}

/// A thread that exits loses its memory first.
fn is_alive(thread: Pid) -> bool {
    status(thread, "VmSize").is_some()
}

/// The living threads of a process. Its first one may have exited.
pub fn threads(process: Pid) -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Pid::from_raw)).filter(|thread| is_alive(*thread))
}

/// `None` while the thread runs.
fn position(thread: Pid) -> Option<Position> {
    let line = fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?;
    let mut numbers = line.split_whitespace().rev().map(|word| u64::from_str_radix(word.strip_prefix("0x")?, 16).ok());
    Some(Position { instruction: numbers.next()??, stack: numbers.next()?? })
}

/// `None` once the tracer has ended.
type Stops = Arc<Mutex<Option<Sender<Stop>>>>;

/// Only for the thread that has made it, and one per process.
pub struct Tracer {
    sender: Stops,
    stops: Receiver<Stop>,
}

impl Tracer {
    pub fn start() -> Self {
        let (sender, stops) = channel();
        let sender = Arc::new(Mutex::new(Some(sender)));
        let shared = sender.clone();
        // On another thread, because attaching waits for an `exec`, which waits until the process's other threads are collected.
        std::thread::spawn(move || collect(&shared));
        Self { sender, stops }
    }

    pub fn next_stop(&self, timeout: Duration) -> Option<Stop> {
        self.stops.recv_timeout(timeout).ok()
    }

    pub fn follows(&self, thread: Pid) -> bool {
        status(thread, "TracerPid") == Some(gettid().to_string())
    }

    fn attach(&self, thread: Pid) -> Result<()> {
        let result = request(libc::PTRACE_SEIZE, thread, OPTIONS);
        if result.is_ok() || self.follows(thread) || !is_alive(thread) {
            return Ok(());
        }
        if status(thread, "TracerPid").is_some_and(|tracer| tracer != "0") {
            bail!("a debugger or another clock-skew is attached to it");
        }
        result.context("the kernel refuses ptrace")
    }

    /// Follows a process from now on. None of its threads runs its own code before the next call of [`Self::next_stop`].
    ///
    /// A thread that is frozen or waits for a disk counts as stopped: it will stop before it leaves the kernel.
    pub fn stop(&self, process: Pid) -> Result<Vec<Position>> {
        let deadline = Instant::now() + STOP_TIMEOUT;
        loop {
            let all: Vec<Pid> = threads(process).collect();
            for thread in &all {
                self.attach(*thread)?;
                request(libc::PTRACE_INTERRUPT, *thread, 0).ok();
            }
            let positions: Option<Vec<Position>> = all.iter().copied().map(position).collect();
            if let Some(positions) = positions.filter(|_| threads(process).eq(all)) {
                return Ok(positions);
            }
            ensure!(Instant::now() < deadline, "its threads do not stop");
            std::thread::sleep(POLL);
        }
    }
}

impl Drop for Tracer {
    fn drop(&mut self) {
        // Detaching would lose the signals of the stops that are collected already.
        self.sender.lock().take();
        self.stops.try_iter().for_each(drop);
    }
}

/// Collects the stops and exits of traced threads. `__WCLONE` leaves out the ordinary children of this process.
fn collect(stops: &Stops) {
    loop {
        if waitid(Id::All, WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT | WaitPidFlag::__WCLONE) == Err(Errno::ECHILD) {
            std::thread::sleep(POLL);
        }
        let sender = stops.lock();
        let Some(sender) = sender.as_ref() else { return };
        let mut status = 0;
        // SAFETY: `status` outlives the call.
        let thread = unsafe { libc::waitpid(-1, &raw mut status, libc::WNOHANG | libc::__WCLONE) };
        if thread > 0 && libc::WIFSTOPPED(status) {
            sender.send(Stop { thread: Pid::from_raw(thread), status }).ok();
        }
    }
}
