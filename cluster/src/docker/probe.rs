//! Whether an engine can run nodes, and what they will lack: one short container with a node agent's rights tries what the agent will do.

use std::fs;
use std::net::ToSocketAddrs as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_engine::{Capability, Lacks};
use balsa_host::machine::{engine_socket, machine_root, on_host};
use bollard::errors::Error as EngineError;
use bollard::models::{EndpointSettings, HostConfig, NetworkingConfig};
use clap::Args;

use crate::definition::layout::Layout;
use crate::definition::owner::{Container, LACKS};
use crate::docker::engine::{Engine, force_remove};
use crate::docker::images;
use crate::docker::session::{HOST_GATEWAY, NODE_CAPABILITIES, Session, helper, like_an_agent, with_all_devices};

/// Flags of `probe`.
#[derive(Args, Debug, Clone, Default)]
pub struct Options {
    /// A file that the command has made, and that the engine's machine has to have too.
    #[arg(long)]
    shared: Option<PathBuf>,
    /// Only check that the files of the engine's machine can be reached.
    #[arg(long)]
    files_only: bool,
    /// Only check that this name of a container has an address.
    #[arg(long)]
    resolve: Option<String>,
    /// Only print those of these paths that are missing or empty on the engine's machine.
    #[arg(long)]
    pub mounted: Vec<PathBuf>,
}

impl Options {
    /// Whether the capabilities are asked for.
    pub fn is_full(&self) -> bool {
        !self.files_only && self.resolve.is_none()
    }
}

/// What nodes will lack, or why they cannot run.
pub type Answer = Result<Lacks, String>;

/// Refuses an engine whose machine cannot run this program.
pub fn check_platform(engine: &Engine) -> Result<()> {
    let (own, theirs) = (format!("linux/{}", std::env::consts::ARCH), [&engine.info.os_type, &engine.info.architecture]);
    let theirs = theirs.map(|part| part.as_deref().unwrap_or("unknown")).join("/");
    ensure!(
        theirs == own || theirs == format!("linux/{}", images::architecture()),
        "the engine runs {theirs} containers, and this program is for {own}: use its package, or `docker compose up`"
    );
    Ok(())
}

/// Refuses an engine that cannot run nodes, with the cause and the remedy. It needs this program's images.
pub fn probe(engine: &Engine, layout: &Layout) -> Result<Lacks> {
    let file = (!layout.in_volume).then(|| layout.state.join(format!(".probe-{}", std::process::id())));
    file.iter().try_for_each(|file| fs::write(file, "")).with_context(|| layout.state.display().to_string())?;
    let flag = file.as_ref().map(|file| format!("--shared={}", file.display()));
    let answer = measure(engine, flag.as_deref());
    file.iter().for_each(|file| drop(fs::remove_file(file)));
    let lacks = answer.map_err(|error| true_cause(engine, error))?.map_err(anyhow::Error::msg)?;
    Ok(engine.lacks.get_or_init(|| lacks).clone())
}

/// The rights of a node agent are to blame for a refusal only if a container without them starts.
fn true_cause(engine: &Engine, error: anyhow::Error) -> anyhow::Error {
    if !error.is::<Refused>() {
        return error;
    }
    let body = helper(&images::helper_image(), &["--version"], &[], HostConfig::default());
    // A session's container would still be there when the command ends.
    let started = engine.block_on(async |api| {
        let id = api.create_container(None, body).await?.id;
        let started = api.start_container(&id, None).await;
        force_remove(api, &id).await.and(started)
    });
    match started {
        Err(EngineError::DockerResponseServerError { message, .. }) => {
            anyhow!("the engine cannot start any container. It says: {message}")
        }
        _ => error,
    }
}

/// What the probe had measured when these containers of a cluster were made.
pub fn recorded<'c>(mut own: impl Iterator<Item = &'c Container>) -> Lacks {
    own.find_map(|container| container.labels.get(LACKS)).map(|text| Lacks::parse(text)).unwrap_or_default()
}

/// Tries without a mount of `/` first.
fn measure(engine: &Engine, flag: Option<&str>) -> Result<Answer> {
    let answer = ask_with_host_address(engine, flag, false)?;
    if answer.is_ok() {
        engine.needs_root_mount.get_or_init(|| false);
        return Ok(answer);
    }
    if needs_root_mount(engine, &[])? { ask_with_host_address(engine, flag, true) } else { Ok(answer) }
}

/// An engine that knows no address of its machine refuses a container that asks for one.
fn ask_with_host_address(engine: &Engine, flag: Option<&str>, mounts_root: bool) -> Result<Answer> {
    let host = with_all_devices(like_an_agent(mounts_root));
    let extra_hosts = Some(vec![format!("host:{HOST_GATEWAY}")]);
    match ask(engine, flag, HostConfig { extra_hosts, ..host.clone() }) {
        Err(error) if error.downcast_ref().is_some_and(|Refused(message)| message.contains(HOST_GATEWAY)) => {
            let mut answer = ask(engine, flag, host)?;
            if let Ok(lacks) = &mut answer {
                lacks.note(Capability::HostAddress, false);
            }
            Ok(answer)
        }
        other => other,
    }
}

/// Why the cluster's processes cannot find each other by name, if a container on their network cannot find itself.
pub fn problem_with_names(engine: &Engine, layout: &Layout) -> Option<String> {
    let name = layout.container(&format!("probe-{}", std::process::id()));
    let host = HostConfig { network_mode: Some(layout.network()), ..HostConfig::default() };
    // Podman writes a container's own name into its /etc/hosts, and leaves only an alias to the DNS server.
    let alias = format!("{name}-alias");
    let mut body = helper(&images::helper_image(), &["probe", "--resolve", &alias], &[], host);
    let endpoint = EndpointSettings { aliases: Some(vec![alias]), ..EndpointSettings::default() };
    body.networking_config = Some(NetworkingConfig { endpoints_config: Some([(layout.network(), endpoint)].into()) });
    engine.block_on(async |api| Session::start(api, Some(name), body).await.ok()?.read::<Answer>().await.ok()??.err())
}

/// Whether containers reach the files of the engine's machine only through a mount of `/`. It needs this program's images, and asks an
/// engine once. `known` are some of the engine's containers.
pub fn needs_root_mount(engine: &Engine, known: &[Container]) -> Result<bool> {
    note_root_mount(engine, known);
    if let Some(answer) = engine.needs_root_mount.get() {
        return Ok(*answer);
    }
    let is_needed = ask(engine, Some("--files-only"), like_an_agent(false))?.is_err();
    Ok(*engine.needs_root_mount.get_or_init(|| is_needed))
}

/// An agent among these containers that runs without the mount shows that it is not needed, which saves starting a container.
pub fn note_root_mount(engine: &Engine, known: &[Container]) {
    if known.iter().any(|container| container.is_agent() && container.runs && !container.has_binds) {
        engine.needs_root_mount.get_or_init(|| false);
    }
}

/// Whether a path is a file, or a folder with an entry.
pub fn has_content(path: &Path) -> bool {
    if path.is_dir() { fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some()) } else { path.exists() }
}

/// Those of these paths that have no content on the engine's machine, as a node agent sees it.
pub fn without_content(engine: &Engine, paths: &[PathBuf]) -> Result<Vec<PathBuf>> {
    let flags = Vec::from_iter(paths.iter().map(|path| format!("--mounted={}", path.display())));
    let words = Vec::from_iter(["probe"].into_iter().chain(flags.iter().map(String::as_str)));
    let host = like_an_agent(needs_root_mount(engine, &[])?);
    let output = engine.run_to_end(helper(&images::helper_image(), &words, &[], host))?;
    serde_json::from_str(&output).context("cannot read the probe's answer about the mounts")
}

/// The container's end of [`without_content`].
pub fn print_without_content(paths: &[PathBuf]) -> Result<()> {
    let empty = Vec::from_iter(paths.iter().filter(|path| !has_content(&on_host(path))));
    println!("{}", serde_json::to_string(&empty)?);
    Ok(())
}

/// An error: the engine does not run the probe's container, with this message.
#[derive(Debug)]
struct Refused(String);

impl std::fmt::Display for Refused {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "the engine refuses a container with the host's process namespace and the capabilities {}, which nodes need: allow that \
             (no userns-remap, no Enhanced Container Isolation), or use another engine. It says: {}",
            NODE_CAPABILITIES.join(", "),
            self.0
        )
    }
}

/// Runs the verb `probe` in a container.
fn ask(engine: &Engine, flag: Option<&str>, host: HostConfig) -> Result<Answer> {
    let words = Vec::from_iter(["probe"].into_iter().chain(flag));
    let body = helper(&images::helper_image(), &words, &[], host);
    let answer = engine.call("probing the engine", async |api| match Session::start(api, None, body).await {
        Ok(mut session) => Ok(session.read::<Answer>().await),
        Err(EngineError::DockerResponseServerError { message, .. }) => Ok(Err(anyhow!(Refused(message)))),
        Err(error) => Err(error),
    });
    answer??.with_context(|| crate::docker::engine::lost(&engine.endpoint))
}

/// Why a process with a node agent's rights cannot work on the engine's machine. `try_rules` applies a node's packet rules.
pub fn problem(options: &Options, try_rules: impl FnOnce() -> Result<(), String>) -> Option<String> {
    if let Some(name) = &options.resolve {
        let error = (name.as_str(), 0).to_socket_addrs().err()?;
        return Some(format!(
            "containers cannot look up each other's names ({error}): Podman needs the package aardvark-dns for that"
        ));
    }
    if machine_root() == Path::new("/") {
        return Some(
            "containers of this engine may not read its machine's files through /proc: with Compose, set BALSA_HOST_ROOT=/ to mount them"
                .to_owned(),
        );
    }
    if options.files_only {
        return None;
    }
    if let Some(folder) = options.shared.as_ref().filter(|file| !on_host(file).exists()).and_then(|file| file.parent()) {
        return Some(format!(
            "the engine does not see {}: leave out --state, and the cluster's state goes into a volume",
            folder.display()
        ));
    }
    if let Err(cause) = engine_socket(false, Duration::ZERO) {
        return Some(format!(
            "{cause}, which nodes start pods through: let it listen on its usual one too, such as /var/run/docker.sock"
        ));
    }
    let cause = try_rules().err()?;
    let first = cause.lines().next().unwrap_or_default();
    Some(format!(
        "the engine's kernel refuses the nodes' packet rules ({first}): it needs nftables with conntrack, NAT, masquerade and reject"
    ))
}
