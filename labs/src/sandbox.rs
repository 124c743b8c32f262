//! A child process with limits on memory, processes and output, without a network, that ends together with all its children.
//!
//! It uses seccomp and a process group instead of namespaces, because those work without privileges and inside containers.
//! It does not restrict file access: see docs/course/teachers.md.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process_group, setrlimit};

/// Prefixes of the environment variables that compilers and interpreters need. All others are removed.
const INHERITED: &str = "PATH HOME LANG LC_ TMPDIR XDG_CACHE_HOME RUSTUP_ CARGO_HOME GOROOT GOCACHE PYENV_ JAVA_HOME";
const CENSUS_INTERVAL: Duration = Duration::from_millis(200);
const POLL_TIMEOUT: Timespec = Timespec { tv_sec: 0, tv_nsec: 5_000_000 };

#[derive(Clone, Copy)]
pub struct Limits {
    pub memory_mib: u64,
    pub processes: usize,
    /// Of each output stream, until the caller takes what has arrived.
    pub output_kib: usize,
}

/// A process group. Its leader kills the group when its input closes, so even `kill -9` of the grader leaves nothing behind.
struct Group(Child);

impl Group {
    fn new() -> Result<Self> {
        let mut leader = Command::new("/bin/sh");
        leader
            .args(["-c", "read line; kill -9 0"])
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        leader.spawn().map(Self).context("cannot start /bin/sh")
    }

    fn id(&self) -> i32 {
        self.0.id().cast_signed()
    }

    /// The resident memory in KiB of each live process besides the leader.
    fn members(&self) -> Vec<u64> {
        let ids =
            fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        // Not rustix's getpgid: its result cannot hold 0, the group of kernel threads and of groups in another PID namespace.
        // SAFETY: getpgid takes no pointers.
        let members = ids.filter(|id: &i32| *id != self.id() && unsafe { libc::getpgid(*id) } == self.id());
        let resident = |id| {
            let status = fs::read(format!("/proc/{id}/status")).ok()?;
            String::from_utf8_lossy(&status).split_once("\nVmRSS:")?.1.split_whitespace().next()?.parse().ok()
        };
        members.filter_map(resident).collect()
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // The leader has not been reaped, so the id is still ours.
        let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
        let _ = self.0.wait();
    }
}

pub struct Sandbox {
    child: Child,
    group: Group,
    limits: Limits,
    /// Standard input, output and error, while they are open.
    pipes: [Option<File>; 3],
    census: Instant,
    /// Still to be written.
    pub input: Vec<u8>,
    pub output: Vec<u8>,
    pub errors: Vec<u8>,
}

impl Sandbox {
    pub fn start(mut command: Command, limits: Limits) -> Result<Self> {
        for (name, _) in std::env::vars_os() {
            let inherited = INHERITED.split(' ').any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes()));
            if !inherited && command.get_envs().all(|(set, _)| set != name) {
                command.env_remove(name);
            }
        }
        let (group, mut filter) = (Group::new()?, filter()?);
        command.process_group(group.id()).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // SAFETY: `confine` only makes system calls; it does not allocate or lock.
        unsafe { command.pre_exec(move || confine(limits, &mut filter)) };
        let mut child = command
            .spawn()
            .with_context(|| format!("cannot start {} (is it installed and executable?)", command.get_program().display()))?;
        let pipes = [
            child.stdin.take().map(OwnedFd::from),
            child.stdout.take().map(OwnedFd::from),
            child.stderr.take().map(OwnedFd::from),
        ];
        for pipe in pipes.iter().flatten() {
            rustix::io::ioctl_fionbio(pipe, true)?;
        }
        let pipes = pipes.map(|pipe| pipe.map(File::from));
        Ok(Self { child, group, limits, pipes, census: Instant::now(), input: vec![], output: vec![], errors: vec![] })
    }

    /// Moves data through the pipes, waiting briefly if there is none. Returns the exit status once the process has ended and its
    /// output is read. An error says what limit it broke, as the rest of a sentence about it.
    pub fn pump(&mut self) -> Result<Option<ExitStatus>> {
        if let Some(pipe) = self.pipes[0].as_mut().filter(|_| !self.input.is_empty()) {
            // A process that takes no input shows as a crash or a timeout.
            self.input.drain(..pipe.write(&self.input).unwrap_or(0));
        }
        let status = self.child.try_wait()?;
        if status.is_none() {
            let mut open: Vec<_> = self.pipes[1..].iter().flatten().map(|pipe| PollFd::new(pipe, PollFlags::IN)).collect();
            // Only a wait: the reads below do not block.
            let _ = poll(&mut open, Some(&POLL_TIMEOUT));
        }
        let Limits { memory_mib, processes, output_kib } = self.limits;
        for (slot, buffer) in self.pipes[1..].iter_mut().zip([&mut self.output, &mut self.errors]) {
            let Some(pipe) = slot else { continue };
            // An open pipe ends this with WouldBlock, and keeps what was read.
            if pipe.take((output_kib << 10) as u64 + 1).read_to_end(buffer).is_ok() {
                *slot = None;
            }
            ensure!(buffer.len() <= output_kib << 10, "printed more than {output_kib} KiB");
        }
        if self.census.elapsed() > CENSUS_INTERVAL {
            let members = self.group.members();
            ensure!(members.len() <= processes, "started more than {processes} processes");
            ensure!(members.iter().sum::<u64>() <= memory_mib << 10, "used more than {memory_mib} MiB of memory");
            self.census = Instant::now();
        }
        Ok(status)
    }

    /// Closes the input and waits for the process to end.
    pub fn wait(&mut self, limit: Duration) -> Result<ExitStatus> {
        self.pipes[0] = None;
        let start = Instant::now();
        loop {
            if let Some(status) = self.pump()? {
                return Ok(status);
            }
            ensure!(start.elapsed() < limit, "did not finish within {} s", limit.as_secs());
        }
    }

    /// Whether processes outlive the end of the input. They are killed in any case.
    pub fn leaves_processes(mut self) -> bool {
        let still_running = self.wait(Duration::from_secs(2)).is_err();
        self.group.members().len() > usize::from(still_running)
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A seccomp program that refuses sockets, leaving the process group, and `kill`.
fn filter() -> Result<Vec<libc::sock_filter>> {
    use libc::{BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_LD, BPF_RET, BPF_W};
    // AUDIT_ARCH_* of linux/audit.h, offsets in seccomp_data, and the bit of x32 system calls.
    const ARCHITECTURES: [(&str, u32); 3] = [("x86_64", 0xc000_003e), ("aarch64", 0xc000_00b7), ("riscv64", 0xc000_00f3)];
    const NUMBER: u32 = 0;
    const ARCHITECTURE: u32 = 4;
    const X32: u32 = 0x4000_0000;
    let native = ARCHITECTURES.iter().find(|(name, _)| *name == std::env::consts::ARCH);
    let (_, native) = native.context("student code can only be confined on x86_64, aarch64 and riscv64")?;
    let op = |code: u32, k, jt, jf| libc::sock_filter { code: code as u16, jt, jf, k };
    let load = |offset| op(BPF_LD | BPF_W | BPF_ABS, offset, 0, 0);
    let refuse = op(BPF_RET, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32, 0, 0);
    let mut program = vec![load(ARCHITECTURE), op(BPF_JMP | BPF_JEQ, *native, 1, 0), refuse];
    program.extend([load(NUMBER), op(BPF_JMP | BPF_JGE, X32, 0, 1), refuse]);
    for call in
        [libc::SYS_socket, libc::SYS_io_uring_setup, libc::SYS_setsid, libc::SYS_setpgid, libc::SYS_kill, libc::SYS_ptrace]
    {
        program.extend([op(BPF_JMP | BPF_JEQ, call as u32, 0, 1), refuse]);
    }
    program.push(op(BPF_RET, libc::SECCOMP_RET_ALLOW, 0, 0));
    Ok(program)
}

/// Runs in the child, between fork and exec.
fn confine(limits: Limits, filter: &mut [libc::sock_filter]) -> io::Result<()> {
    for (resource, mib) in [(Resource::Data, limits.memory_mib), (Resource::Fsize, 64), (Resource::Core, 0)] {
        // It fails only if the limit is lower already.
        let _ = setrlimit(resource, Rlimit { current: Some(mib << 20), maximum: Some(mib << 20) });
    }
    rustix::thread::set_no_new_privs(true)?;
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    // SAFETY: the arguments have the types that prctl(2) names, and the kernel copies `program`.
    let result = unsafe { libc::prctl(libc::PR_SET_SECCOMP, u64::from(libc::SECCOMP_MODE_FILTER), &raw const program) };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
