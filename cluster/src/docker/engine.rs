//! The Docker Engine: connecting to it, starting one where none runs, and the few calls that a cluster needs of it.

use std::collections::HashMap;
use std::fs;
use std::io::{ErrorKind, IsTerminal as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use balsa_engine::{Api, Lacks};
use balsa_host::needs::{Need, Packages, ensure as ensure_needs, is_root};
use balsa_host::run;
use balsa_terminal::say;
use bollard::errors::Error as EngineError;
use bollard::models::SystemInfo;
use bollard::query_parameters::RemoveContainerOptionsBuilder;
use bytes::Bytes;
use futures::{Stream, StreamExt as _, TryStreamExt as _};

use crate::docker::endpoint::{Address, Endpoint};
use crate::docker::local::{Installed, SOCKET};
use crate::support::files;
use crate::support::system::RUNS_CONTAINERS;

const ENGINE: Need = Need {
    what: "a Docker Engine",
    packages: Packages { apt: &["docker.io"], dnf: &["moby-engine", "docker-ce"], zypper: &["docker"], pacman: &["docker"] },
    present: || run::exists("dockerd"),
};

/// Why no engine can be used.
#[derive(Debug, PartialEq, Eq)]
enum Trouble {
    /// Nothing listens.
    Absent,
    /// It runs, and this user has no right to its socket.
    Forbidden,
}

/// What making the images has done.
#[derive(Debug, Clone, Default)]
pub struct Made {
    /// For the progress line.
    pub note: String,
    /// Identifiers of this installation's earlier images.
    pub replaced: Vec<String>,
}

/// A connection to an engine.
pub struct Engine {
    api: Api,
    runtime: tokio::runtime::Runtime,
    /// Where it is.
    pub endpoint: Endpoint,
    /// As `docker info` shows it.
    pub info: SystemInfo,
    /// Whether its containers have to mount `/`, once the probe has found out.
    pub(crate) needs_root_mount: OnceLock<bool>,
    /// What the probe has measured, if it has run.
    pub(crate) lacks: OnceLock<Lacks>,
    /// Set once this connection has made the images, which may take a hash of the whole program.
    pub(crate) images: OnceLock<Made>,
}

fn look(socket: &Path) -> std::result::Result<(), Trouble> {
    match UnixStream::connect(socket) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Err(Trouble::Forbidden),
        Err(_) => Err(Trouble::Absent),
    }
}

/// Whether an engine answers on its socket.
pub fn answers() -> bool {
    Engine::connect().is_ok()
}

/// The `docker` program with these words. Debian's own is preferred: it is of the engine's version.
pub fn docker(words: &[&str]) -> Command {
    let program = if Path::new("/usr/bin/docker").exists() { "/usr/bin/docker" } else { "docker" };
    let mut command = Command::new(program);
    command.args(words);
    command
}

/// The free memory of the engine's machine in bytes, if this process runs on the same kernel.
pub fn free_memory(info: &SystemInfo) -> Option<u64> {
    let text = fs::read_to_string("/proc/meminfo").ok()?;
    let row = |name: &str| {
        Some(text.lines().find_map(|line| line.strip_prefix(name)?.strip_suffix("kB"))?.trim().parse::<u64>().ok()? * 1024)
    };
    row("MemAvailable:").filter(|_| row("MemTotal:") == info.mem_total.map(i64::unsigned_abs))
}

impl Engine {
    /// The engine that the user has chosen.
    pub fn connect() -> Result<Self> {
        Self::at(Endpoint::of_user()?)
    }

    /// The engine at this place.
    pub fn at(endpoint: Endpoint) -> Result<Self> {
        if let Address::Unix(socket) = &endpoint.address {
            look(socket).map_err(|trouble| explain(&trouble, &endpoint, Installed::here()))?;
        }
        let runtime = crate::support::runtime::new()?;
        let api = runtime.block_on(endpoint.connect())?;
        let info = runtime.block_on(api.info()).map_err(|error| failed(&endpoint, "asking the engine", error))?;
        Ok(Self {
            api,
            runtime,
            endpoint,
            info,
            needs_root_mount: OnceLock::new(),
            lacks: OnceLock::new(),
            images: OnceLock::new(),
        })
    }

    /// Runs work with the engine's API to its end.
    pub fn block_on<T>(&self, work: impl AsyncFnOnce(&Api) -> T) -> T {
        self.runtime.block_on(work(&self.api))
    }

    /// Runs a call of the engine's API to its end.
    pub fn call<T>(&self, what: &str, call: impl AsyncFnOnce(&Api) -> std::result::Result<T, EngineError>) -> Result<T> {
        self.block_on(call).map_err(|error| failed(&self.endpoint, what, error))
    }

    /// `Docker Engine 28.5.2`
    pub fn name(&self) -> Result<String> {
        self.call("asking the engine", async |api| api.name().await)
    }

    /// Loads images from an archive as `docker save` writes them.
    pub fn load(&self, archive: Vec<Bytes>) -> Result<()> {
        self.load_stream(futures::stream::iter(archive.into_iter().map(Ok)))
    }

    /// The same from an archive of any size.
    pub fn load_stream(&self, body: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static) -> Result<()> {
        let progress: Vec<_> = self.call("loading images", async |api| {
            let options = bollard::query_parameters::ImportImageOptionsBuilder::default().quiet(true).build();
            api.import_image_stream(options, body, None).try_collect().await
        })?;
        // With the containerd image store, this failure is only a line of progress.
        match progress.iter().filter_map(|line| line.stream.as_deref()).find(|line| line.contains("Error unpacking image")) {
            Some(line) => bail!("loading images: {}", line.trim()),
            None => Ok(()),
        }
    }

    /// An image's identifier, where it is there.
    pub fn image_id(&self, image: &str) -> Option<String> {
        self.runtime.block_on(self.api.inspect_image(image)).ok()?.id
    }

    /// The names of an image.
    pub fn image_names(&self, image: &str) -> Vec<String> {
        self.runtime.block_on(self.api.inspect_image(image)).ok().and_then(|found| found.repo_tags).unwrap_or_default()
    }

    /// Gives an image a further name.
    pub fn tag_image(&self, image: &str, repository: &str, tag: &str) -> Result<()> {
        let options = bollard::query_parameters::TagImageOptionsBuilder::default().repo(repository).tag(tag).build();
        self.call("tagging an image", async |api| api.tag_image(image, Some(options)).await)
    }

    /// Removes images that lost their names to newer ones; one that is still used, or has another name, stays.
    pub fn remove_images(&self, ids: &[String]) {
        let remove =
            |id| self.runtime.block_on(self.api.remove_image(id, None::<bollard::query_parameters::RemoveImageOptions>, None));
        ids.iter().filter(|id| self.image_names(id).is_empty()).for_each(|id| drop(remove(id)));
    }

    /// An image's label; `None` where there is no such image or label.
    pub fn image_label(&self, image: &str, label: &str) -> Option<String> {
        let found = self.runtime.block_on(self.api.inspect_image(image)).ok()?;
        found.config?.labels?.remove(label)
    }

    /// The last lines of a container's output.
    pub fn logs(&self, id: &str, lines: u32) -> Result<String> {
        let options = bollard::query_parameters::LogsOptionsBuilder::default().stdout(true).stderr(true).tail(&lines.to_string());
        let options = options.build();
        let parts: Vec<_> = self.call("reading a log", async |api| api.logs(id, Some(options)).try_collect().await)?;
        Ok(parts.iter().map(ToString::to_string).collect())
    }

    /// Runs a container to its end and returns what it printed; another exit code than 0 is an error.
    pub fn run_to_end(&self, body: bollard::models::ContainerCreateBody) -> Result<String> {
        self.call("running a maintenance container", async |api| {
            let made = api.create_container(None::<bollard::query_parameters::CreateContainerOptions>, body).await?;
            let ended = async {
                api.start_container(&made.id, None).await?;
                let code = match api.wait_container(&made.id, None).next().await {
                    Some(Ok(answer)) => answer.status_code,
                    Some(Err(EngineError::DockerContainerWaitError { code, .. })) => code,
                    Some(Err(error)) => return Err(error),
                    None => 0,
                };
                let options = bollard::query_parameters::LogsOptionsBuilder::default().stdout(true).stderr(true).build();
                let output: Vec<_> = api.logs(&made.id, Some(options)).try_collect().await?;
                Ok((code, output.iter().map(ToString::to_string).collect::<String>()))
            };
            let ended = ended.await;
            let options = RemoveContainerOptionsBuilder::default().force(true).build();
            api.remove_container(&made.id, Some(options)).await?;
            ended
        })
        .and_then(|(code, output)| if code == 0 { Ok(output) } else { Err(anyhow!("exit code {code}: {}", output.trim())) })
    }
}

/// `label=value` as a filter of the engine's lists.
pub fn by_label(name: &str, value: &str) -> HashMap<String, Vec<String>> {
    HashMap::from([("label".to_owned(), vec![format!("{name}={value}")])])
}

/// The options of a new network. The engine's setting of the MTU applies to its default network alone.
pub async fn network_options(api: &Api) -> HashMap<String, String> {
    let default = api.inspect_network("bridge", None).await.ok();
    default.and_then(|default| default.options?.remove_entry("com.docker.network.driver.mtu")).into_iter().collect()
}

/// Removes a container with its anonymous volumes, running or not.
pub async fn force_remove(api: &Api, id: &str) -> Result<(), EngineError> {
    let force = RemoveContainerOptionsBuilder::default().force(true).v(true).build();
    match api.remove_container(id, Some(force)).await {
        // Another call is at it.
        Err(EngineError::DockerResponseServerError { status_code: 409, .. }) => Ok(()),
        // Podman removes a container also if it cannot clean up its network, and then reports that.
        Err(error @ EngineError::DockerResponseServerError { status_code: 500, .. }) => {
            match api.inspect_container(id, None).await {
                Err(EngineError::DockerResponseServerError { status_code: 404, .. }) => Ok(()),
                _ => Err(error),
            }
        }
        other => ignore_missing(other),
    }
}

/// "Not modified" and "not found" count as success.
pub fn ignore_missing(result: Result<(), EngineError>) -> Result<(), EngineError> {
    match result {
        Err(EngineError::DockerResponseServerError { status_code: 304 | 404, .. }) => Ok(()),
        other => other,
    }
}

/// What the user is told when the engine's side of a connection ends before the answer.
pub fn lost(endpoint: &Endpoint) -> String {
    format!(
        "the connection to the Docker Engine at {endpoint} was lost. Repeat the command once the engine answers: completed steps are kept"
    )
}

fn failed(endpoint: &Endpoint, what: &str, error: EngineError) -> anyhow::Error {
    match error {
        EngineError::HyperLegacyError { .. } | EngineError::HyperResponseError { .. } | EngineError::IOError { .. } => {
            anyhow!("{what}: {}", lost(endpoint))
        }
        other => anyhow::Error::new(other).context(what.to_owned()),
    }
}

fn explain(trouble: &Trouble, endpoint: &Endpoint, installed: Installed) -> anyhow::Error {
    if let Some(command) = installed.start_command().filter(|_| endpoint.is_default()) {
        return anyhow!("no container engine that you may use is listening: start yours with `{command}`");
    }
    if let (Trouble::Absent, Address::Unix(socket)) = (trouble, &endpoint.address)
        && let Some(command) = installed.start_command_of(socket)
    {
        return anyhow!("cannot connect to an engine at {endpoint}: start it with `{command}`");
    }
    match trouble {
        _ if !RUNS_CONTAINERS => anyhow!(
            "cannot connect to an engine at {endpoint}: start Docker Desktop, Colima or another one as this user, or choose one with DOCKER_HOST"
        ),
        Trouble::Forbidden if !endpoint.is_default() => {
            anyhow!("permission denied on the engine's socket ({endpoint}): run this as its owner, or choose another engine")
        }
        Trouble::Forbidden => {
            anyhow!("permission denied on the Docker socket ({endpoint}): `sudo usermod -aG docker $USER`, then log in again")
        }
        Trouble::Absent if endpoint.is_default() => {
            anyhow!("cannot connect to Docker at {endpoint}: `sudo systemctl start docker`")
        }
        Trouble::Absent => anyhow!("cannot connect to Docker at {endpoint}: start that engine, or choose another"),
    }
}

/// Makes sure that an engine runs. Returns it and, where this call started it by hand, its process id.
///
/// Only the system's Docker is installed and started, only by root, and not in place of another engine that is installed.
pub fn ensure(log_dir: &Path, say: &dyn Fn(&str)) -> Result<(Engine, Option<u32>)> {
    let (endpoint, socket, mut started) = (Endpoint::of_user()?, Path::new(SOCKET), None);
    if RUNS_CONTAINERS
        && endpoint.is_default()
        && look(socket) == Err(Trouble::Absent)
        && Installed::here().start_command().is_none()
    {
        if is_root() {
            get_consent((ENGINE.present)())?;
        }
        ensure_needs(&[&ENGINE], say)?;
        if is_root() {
            started = start(socket, log_dir, say)?;
        }
    }
    Ok((Engine::at(endpoint)?, started))
}

/// At a terminal, asks whether the engine may be installed and started. Without one, says that it will be.
fn get_consent(is_installed: bool) -> Result<()> {
    let (situation, action) = if is_installed {
        ("Docker is not running", "start it")
    } else {
        ("Docker is not installed", "install the distribution's package and start it")
    };
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        say!("{situation}: going to {action}, as there is no terminal to ask at");
        return Ok(());
    }
    let _question = balsa_terminal::progress::pause();
    eprint!("{situation}. May Balsa {action}? [y/N] ");
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer).context("cannot read the answer")?;
    if !["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
        bail!("{situation}, and nothing was changed: {action} yourself, or choose another engine with DOCKER_HOST");
    }
    Ok(())
}

/// Starts the engine: by systemd where that runs, else by hand; then its process id is returned.
fn start(socket: &Path, log_dir: &Path, say: &dyn Fn(&str)) -> Result<Option<u32>> {
    say("starting dockerd");
    if Path::new("/run/systemd/system").exists() {
        run::output(Command::new("systemctl").args(["start", "docker"]))?;
        wait(socket, Duration::from_secs(60))?;
        return Ok(None);
    }
    let program = run::find("dockerd").context("Docker is not running and dockerd is not installed")?;
    files::create_folder(log_dir).with_context(|| format!("{}", log_dir.display()))?;
    let log_path: PathBuf = log_dir.join("dockerd.log");
    let log = files::create_private(&log_path).with_context(|| format!("{}", log_path.display()))?;
    // A session of its own, so that Ctrl-C here does not end it. Containers outlive this engine.
    let mut child = Command::new("setsid")
        .arg(program)
        .arg("--live-restore")
        .stdin(Stdio::null())
        .stdout(log.try_clone().context("cannot open dockerd's log")?)
        .stderr(log)
        .spawn()
        .context("cannot start dockerd")?;
    let process = child.id();
    files::write_private(&log_dir.join("dockerd.pid"), process.to_string()).with_context(|| format!("{}", log_dir.display()))?;
    // Waited for when it ends: the next engine would take a zombie for one that runs.
    std::thread::spawn(move || child.wait());
    wait(socket, Duration::from_secs(60)).with_context(|| format!("dockerd's log is {}", log_path.display()))?;
    Ok(Some(process))
}

fn wait(socket: &Path, limit: Duration) -> Result<()> {
    if !balsa_host::wait::until(limit, Duration::from_millis(200), || look(socket).is_ok() && answers()) {
        bail!("the Docker Engine did not answer on {} within {} s", socket.display(), limit.as_secs());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_that_is_not_there_is_told_from_one_that_is_forbidden() {
        assert_eq!(look(Path::new("/nonexistent/docker.sock")), Err(Trouble::Absent));
        let text = explain(&Trouble::Forbidden, &Endpoint::unix(SOCKET.into()), Installed::default()).to_string();
        assert!(text.contains("usermod -aG docker"), "{text}");
    }
}
