//! Whether an engine can run nodes: one short container with a node agent's rights tries what the agent will do.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use balsa_host::machine::{engine_socket, machine_root, on_host};
use bollard::errors::Error as EngineError;
use clap::Args;

use crate::definition::layout::Layout;
use crate::definition::owner::Container;
use crate::docker::engine::Engine;
use crate::docker::images;
use crate::docker::session::{NODE_CAPABILITIES, Session, helper, like_an_agent};

/// Flags of `probe`.
#[derive(Args, Debug, Clone, Default)]
pub struct Options {
    /// A file that the command has made, and that the engine's machine has to have too.
    #[arg(long)]
    shared: Option<PathBuf>,
    /// Only check that the files of the engine's machine can be reached.
    #[arg(long)]
    files_only: bool,
}

/// Refuses an engine whose machine cannot run this program.
pub fn check_platform(engine: &Engine) -> Result<()> {
    let (own, theirs) = (format!("linux/{}", std::env::consts::ARCH), [&engine.info.os_type, &engine.info.architecture]);
    let theirs = theirs.map(|part| part.as_deref().unwrap_or("unknown")).join("/");
    ensure!(
        theirs == own,
        "the engine runs {theirs} containers, and this program is for {own}: use its package, or `docker compose up`"
    );
    Ok(())
}

/// Refuses an engine that lacks something, with the cause and the remedy. It needs this program's images.
pub fn probe(engine: &Engine, layout: &Layout) -> Result<()> {
    let file = (!layout.in_volume).then(|| layout.state.join(format!(".probe-{}", std::process::id())));
    file.iter().try_for_each(|file| fs::write(file, "")).with_context(|| layout.state.display().to_string())?;
    let flag = file.as_ref().map(|file| format!("--shared={}", file.display()));
    let answer = find_problem(engine, flag.as_deref());
    file.iter().for_each(|file| drop(fs::remove_file(file)));
    match answer? {
        Some(problem) => bail!("{problem}"),
        None => Ok(()),
    }
}

/// Tries without a mount of `/` first.
fn find_problem(engine: &Engine, flag: Option<&str>) -> Result<Option<String>> {
    let Some(problem) = ask(engine, flag, false)? else {
        engine.needs_root_mount.get_or_init(|| false);
        return Ok(None);
    };
    if needs_root_mount(engine, &[])? { ask(engine, flag, true) } else { Ok(Some(problem)) }
}

/// Whether containers reach the files of the engine's machine only through a mount of `/`. It needs this program's images, and asks an
/// engine once. `known` are some of the engine's containers.
pub fn needs_root_mount(engine: &Engine, known: &[Container]) -> Result<bool> {
    if let Some(answer) = engine.needs_root_mount.get() {
        return Ok(*answer);
    }
    // An agent that runs without the mount has shown it, which saves starting a container.
    let is_shown = known.iter().any(|container| container.is_agent() && container.runs && !container.has_binds);
    let is_needed = !is_shown && ask(engine, Some("--files-only"), false)?.is_some();
    Ok(*engine.needs_root_mount.get_or_init(|| is_needed))
}

/// Runs [`problem`] in a container.
fn ask(engine: &Engine, flag: Option<&str>, mounts_root: bool) -> Result<Option<String>> {
    let words = Vec::from_iter(["probe"].into_iter().chain(flag));
    let body = helper(&images::helper_image(), &words, &[], like_an_agent(mounts_root));
    let answer = engine.call("probing the engine", async |api| match Session::start(api, None, body).await {
        Ok(mut session) => Ok(session.read::<Option<String>>().await),
        Err(EngineError::DockerResponseServerError { message, .. }) => Ok(Err(anyhow!(
            "the engine refuses a container with the host's process namespace and the capabilities {}, which nodes need: allow that \
             (no userns-remap, no Enhanced Container Isolation), or use another engine. It says: {message}",
            NODE_CAPABILITIES.join(", ")
        ))),
        Err(error) => Err(error),
    });
    answer??.with_context(|| crate::docker::engine::lost(&engine.endpoint))
}

/// What a process with a node agent's rights finds lacking on the engine's machine. `try_rules` applies a node's packet rules.
pub fn problem(options: &Options, try_rules: impl FnOnce() -> Result<(), String>) -> Option<String> {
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
    // One hierarchy, or with cgroup v1 that of a controller.
    let roots = ["/sys/fs/cgroup", "/sys/fs/cgroup/memory", "/sys/fs/cgroup/cpu"].map(|root| on_host(Path::new(root)));
    let group = roots
        .iter()
        .find(|root| root.join("cgroup.procs").exists())
        .map(|root| root.join(format!("balsa-probe-{}", std::process::id())));
    let made = group
        .ok_or_else(|| std::io::Error::other("none are mounted"))
        .and_then(|group| fs::create_dir(&group).and_then(|()| fs::remove_dir(&group)));
    if let Err(error) = made {
        return Some(format!(
            "containers of this engine cannot make cgroups for pods ({error}): use an engine that runs as root, not rootless"
        ));
    }
    if let Err(cause) = engine_socket(false, Duration::ZERO) {
        return Some(format!("{cause}, which nodes start pods through: let dockerd listen on /var/run/docker.sock too"));
    }
    let cause = try_rules().err()?;
    let first = cause.lines().next().unwrap_or_default();
    Some(format!(
        "the engine's kernel refuses the nodes' packet rules ({first}): it needs nftables with conntrack, NAT, masquerade and reject"
    ))
}
