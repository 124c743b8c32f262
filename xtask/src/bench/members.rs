//! Members of a store on loopback, ours or etcd's, as processes of their own in a folder of their own.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};
use balsa_tests::Background;

use super::figures::cpu_micros;
use crate::build::{self, Profile};
use crate::peers;

/// Whose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum System {
    /// The store of this project.
    Balsa,
    /// The real one.
    Etcd,
}

impl System {
    /// As figures call it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Balsa => "balsa",
            Self::Etcd => "etcd",
        }
    }
}

/// Which build of our store is measured.
pub struct Store {
    /// How it is built.
    pub profile: Profile,
    /// It is here already.
    pub program: Option<PathBuf>,
}

impl Store {
    /// What figures say of it.
    pub fn name(&self) -> String {
        match &self.program {
            Some(_) => "given".to_owned(),
            None => format!("{:?}", self.profile).to_lowercase(),
        }
    }
}

/// What is measured, with its program: etcd, where it can be had, and our store.
pub fn systems(store: &Store) -> Result<Vec<(System, PathBuf)>> {
    let store = match &store.program {
        Some(program) => program.clone(),
        None => build::binaries(&["balsa-store"], store.profile)?.remove(0),
    };
    let mut systems = Vec::new();
    match peers::etcd() {
        Ok(program) => systems.push((System::Etcd, program)),
        Err(error) => eprintln!("measured alone: {error:#}"),
    }
    systems.push((System::Balsa, store));
    Ok(systems)
}

/// As root, each member runs with a group id of its own, by which a firewall rule finds its sockets.
pub fn group(index: usize) -> Option<u32> {
    // Root in a user namespace lacks such ids.
    let has_all_ids = fs::read_to_string("/proc/self/gid_map").is_ok_and(|map| map.contains(&u32::MAX.to_string()));
    (has_all_ids && balsa_host::needs::is_root()).then(|| (1 << 30) + 8 * std::process::id() + index as u32)
}

/// Starts a measured service, with its output in `log`.
pub fn start_server(mut command: Command, arguments: &str, log: &Path) -> Result<Background> {
    let log = fs::File::create(log)?;
    command.args(arguments.split_whitespace()).env("RUST_LOG", "warn");
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    command.spawn().map(Background).with_context(|| format!("cannot start {}", command.get_program().display()))
}

/// Running members; they end with this value.
pub struct Members {
    children: Vec<Background>,
    names: Vec<String>,
    /// Where clients go.
    pub endpoints: Vec<String>,
}

impl Members {
    /// Starts `count` members of `system` from `program`, with data under `folder`; two ports each from `first_port` up.
    /// Data that is there already is used.
    pub fn start(system: System, program: &Path, folder: &Path, count: u16, first_port: u16) -> Result<Self> {
        let client = |index: u16| first_port + 2 * index;
        let peer = |index: u16| first_port + 2 * index + 1;
        let initial: Vec<String> = (0..count).map(|index| format!("m{index}=http://127.0.0.1:{}", peer(index))).collect();
        let initial = initial.join(",");
        let mut members = Self { children: Vec::new(), names: Vec::new(), endpoints: Vec::new() };
        for index in 0..count {
            let name = format!("{system:?}-{index}");
            let data = folder.join(&name);
            fs::create_dir_all(&data).with_context(|| format!("{}", data.display()))?;
            let mut command = Command::new(program);
            if let Some(group) = group(index.into()) {
                command.gid(group);
            }
            let (client, peer) = (client(index), peer(index));
            let arguments = match system {
                System::Balsa => format!(
                    "--name m{index} --data-dir {} --listen-client 127.0.0.1:{client} --listen-peer 127.0.0.1:{peer} \
                     --listen-metrics 127.0.0.1:0 --advertise-client http://127.0.0.1:{client} \
                     --advertise-peer http://127.0.0.1:{peer} --initial-cluster {initial}",
                    data.display()
                ),
                System::Etcd => format!(
                    "--name m{index} --data-dir {} --quota-backend-bytes 8589934592 --log-level error \
                     --listen-client-urls http://127.0.0.1:{client} --advertise-client-urls http://127.0.0.1:{client} \
                     --listen-peer-urls http://127.0.0.1:{peer} --initial-advertise-peer-urls http://127.0.0.1:{peer} \
                     --initial-cluster {initial}",
                    data.display()
                ),
            };
            let child = start_server(command, &arguments, &folder.join(format!("{name}.log")))?;
            members.children.push(child);
            members.names.push(name);
            members.endpoints.push(format!("http://127.0.0.1:{client}"));
        }
        Ok(members)
    }

    /// Each member's name, which is also that of its data directory, and its process id.
    pub fn processes(&self) -> impl Iterator<Item = (String, u32)> {
        self.names.iter().cloned().zip(self.children.iter().map(|child| child.0.id()))
    }

    /// Resident memory of all members, bytes.
    pub fn resident(&self) -> u64 {
        self.children.iter().map(|child| super::memory::resident(child.0.id())).sum()
    }

    /// CPU time of all members so far, microseconds.
    pub fn cpu_micros(&self) -> u64 {
        self.children.iter().map(|child| cpu_micros(child.0.id())).sum()
    }
}
