//! The Docker Engine: finding it, starting one where none runs, refusing those that cannot work, and the few calls that a
//! cluster needs of it.

use std::collections::HashMap;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail};
use balsa_host::needs::{Need, Packages, ensure as ensure_needs, is_root};
use balsa_host::run;
use bollard::Docker;
use bollard::errors::Error as EngineError;
use bollard::models::SystemInfo;
use bollard::query_parameters::RemoveContainerOptionsBuilder;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};

/// Where an engine listens, unless DOCKER_HOST says otherwise.
const SOCKET: &str = "/var/run/docker.sock";

/// How long one call may take, seconds: loading images and stopping containers are the longest.
const CALL_SECONDS: u64 = 300;

const ENGINE: Need = Need {
    what: "a Docker Engine",
    packages: Packages { apt: &["docker.io"], dnf: &["moby-engine", "docker-ce"], zypper: &["docker"] },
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

/// The engine of this machine.
pub struct Engine {
    api: Docker,
    runtime: tokio::runtime::Runtime,
    /// Its socket.
    pub socket: PathBuf,
    /// As `docker info` shows it.
    pub info: SystemInfo,
}

/// The socket that DOCKER_HOST names, else the usual one. Pods are made by agents on this machine, so an engine elsewhere is of no
/// use.
fn socket_of(docker_host: Option<&str>) -> Result<PathBuf> {
    match docker_host.filter(|host| !host.is_empty()) {
        None => Ok(PathBuf::from(SOCKET)),
        Some(host) => host.strip_prefix("unix://").map(PathBuf::from).ok_or_else(|| {
            anyhow!("DOCKER_HOST is {host}: Balsa needs the Docker Engine of this machine. Unset DOCKER_HOST, or set it to unix://{SOCKET}")
        }),
    }
}

fn socket() -> Result<PathBuf> {
    socket_of(std::env::var("DOCKER_HOST").ok().as_deref())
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

/// Engines that cannot run nodes, each with the way out.
fn unsuitable(info: &SystemInfo) -> Option<&'static str> {
    let has = |name: &str| info.security_options.iter().flatten().any(|option| option.split(',').any(|part| part == name));
    if info.operating_system.as_deref().is_some_and(|system| system.contains("Docker Desktop")) {
        return Some(
            "this engine is Docker Desktop's, whose containers do not see this machine's files. Install the Docker Engine itself: \
             inside WSL 2 the package docker.io (and switch Desktop's WSL integration off), on macOS a Linux virtual machine",
        );
    }
    if has("name=rootless") {
        return Some(
            "this engine runs rootless and cannot set up pod cgroups or networks. Start the system's engine (`sudo systemctl start docker`) \
             and unset DOCKER_HOST, or use `docker context use default`",
        );
    }
    if info.docker_root_dir.as_deref().is_some_and(|root| root.starts_with("/var/snap/")) {
        return Some(
            "this engine comes from snap, which denies it access to most of this machine's files. Replace it: \
             `sudo snap remove docker && sudo apt-get install docker.io`",
        );
    }
    None
}

impl Engine {
    /// The engine that runs.
    pub fn connect() -> Result<Self> {
        let socket = socket()?;
        if let Err(trouble) = look(&socket) {
            return Err(explain(&trouble, &socket));
        }
        let runtime = crate::runtime::new()?;
        let connected = runtime.block_on(async {
            let api = Docker::connect_with_unix(&socket.to_string_lossy(), CALL_SECONDS, bollard::API_DEFAULT_VERSION)?;
            let api = api.negotiate_version().await?;
            let info = api.info().await?;
            Ok::<_, EngineError>((api, info))
        });
        let (api, info) = connected.with_context(|| format!("the Docker Engine at {} is unreachable", socket.display()))?;
        Ok(Self { api, runtime, socket, info })
    }

    /// Runs a call of the engine's API to its end.
    pub fn call<T>(&self, what: &str, call: impl AsyncFnOnce(&Docker) -> std::result::Result<T, EngineError>) -> Result<T> {
        let answer = self.runtime.block_on(call(&self.api));
        if answer.is_err() && look(&self.socket).is_err() {
            bail!("{what}: the Docker Engine has stopped. Start it and repeat the command: completed steps are kept");
        }
        answer.with_context(|| what.to_owned())
    }

    /// What the kernel does not let the engine limit: pods run without it.
    pub fn missing_limits(&self) -> Option<String> {
        let limits = [("memory", self.info.memory_limit), ("CPU", self.info.cpu_cfs_quota), ("processes", self.info.pids_limit)];
        let missing: Vec<&str> = limits.into_iter().filter(|(_, there)| *there == Some(false)).map(|(name, _)| name).collect();
        (!missing.is_empty())
            .then(|| format!("this machine has no cgroup controller for {}: those limits are not enforced", missing.join(", ")))
    }

    /// `Docker Engine 28.5.2`
    pub fn name(&self) -> String {
        format!("Docker Engine {}", self.info.server_version.as_deref().unwrap_or("(unknown version)"))
    }

    /// Loads images from an archive as `docker save` writes them.
    pub fn load(&self, archive: Vec<Bytes>) -> Result<()> {
        self.call("loading images", async |api| {
            let options = bollard::query_parameters::ImportImageOptionsBuilder::default().quiet(true).build();
            let body = futures::stream::iter(archive.into_iter().map(Ok::<_, std::io::Error>));
            api.import_image_stream(options, body, None).try_for_each(|_| async { Ok(()) }).await
        })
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

/// Removes a container with its anonymous volumes, running or not.
pub async fn force_remove(api: &Docker, id: &str) -> Result<(), EngineError> {
    let force = RemoveContainerOptionsBuilder::default().force(true).v(true).build();
    match api.remove_container(id, Some(force)).await {
        // Another call is at it.
        Err(EngineError::DockerResponseServerError { status_code: 409, .. }) => Ok(()),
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

fn explain(trouble: &Trouble, socket: &Path) -> anyhow::Error {
    match trouble {
        Trouble::Forbidden => anyhow!(
            "permission denied on the Docker socket ({}): `sudo usermod -aG docker $USER`, then log in again",
            socket.display()
        ),
        Trouble::Absent => anyhow!("cannot connect to Docker at {}: `sudo systemctl start docker`", socket.display()),
    }
}

/// Makes sure that an engine runs which can run nodes. Returns it and, where this call started it by hand, its process id.
pub fn ensure(log_dir: &Path, say: &dyn Fn(&str)) -> Result<(Engine, Option<u32>)> {
    let socket = socket()?;
    let mut started = None;
    match look(&socket) {
        Ok(()) => {}
        Err(trouble @ Trouble::Forbidden) => return Err(explain(&trouble, &socket)),
        Err(trouble @ Trouble::Absent) => {
            let desktop = std::env::var_os("HOME").map(|home| Path::new(&home).join(".docker/desktop/docker.sock"));
            if desktop.is_some_and(|socket| look(&socket).is_ok()) && !run::exists("dockerd") {
                bail!(
                    "only Docker Desktop runs here, whose containers do not see this machine's files: install the Docker Engine itself"
                );
            }
            ensure_needs(&[&ENGINE], say)?;
            if !is_root() {
                return Err(explain(&trouble, &socket));
            }
            started = start(&socket, log_dir, say)?;
        }
    }
    let engine = Engine::connect()?;
    match unsuitable(&engine.info) {
        Some(problem) => bail!("{problem}"),
        None => Ok((engine, started)),
    }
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
    fs::create_dir_all(log_dir).with_context(|| format!("{}", log_dir.display()))?;
    let log_path: PathBuf = log_dir.join("dockerd.log");
    let log = fs::File::create(&log_path).with_context(|| format!("{}", log_path.display()))?;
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
    fs::write(log_dir.join("dockerd.pid"), process.to_string()).with_context(|| format!("{}", log_dir.display()))?;
    // Waited for when it ends: the next engine would take a zombie for one that runs.
    std::thread::spawn(move || child.wait());
    wait(socket, Duration::from_secs(60)).with_context(|| format!("dockerd's log is {}", log_path.display()))?;
    Ok(Some(process))
}

fn wait(socket: &Path, limit: Duration) -> Result<()> {
    let deadline = Instant::now() + limit;
    while look(socket).is_err() || !answers() {
        if Instant::now() > deadline {
            bail!("the Docker Engine did not answer on {} within {} s", socket.display(), limit.as_secs());
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_engine_of_this_machine_is_used() {
        assert_eq!(socket_of(None).expect("a path"), Path::new(SOCKET));
        assert_eq!(socket_of(Some("unix:///run/other.sock")).expect("a path"), Path::new("/run/other.sock"));
        assert!(
            socket_of(Some("tcp://build:2376")).expect_err("refused").to_string().contains("DOCKER_HOST is tcp://build:2376")
        );
    }

    #[test]
    fn engines_that_cannot_run_nodes_are_refused_with_a_way_out() {
        let info = |system: &str, options: &[&str], root: &str| SystemInfo {
            operating_system: Some(system.to_owned()),
            security_options: Some(options.iter().map(|&option| option.to_owned()).collect()),
            docker_root_dir: Some(root.to_owned()),
            ..SystemInfo::default()
        };
        let problem = |info: &SystemInfo| unsuitable(info).unwrap_or_default();
        assert_eq!(
            problem(&info("Debian GNU/Linux 13", &["name=apparmor", "name=seccomp,profile=builtin"], "/var/lib/docker")),
            ""
        );
        assert!(problem(&info("Docker Desktop", &[], "/var/lib/docker")).contains("Docker Desktop"));
        assert!(
            problem(&info("Ubuntu 24.04", &["name=seccomp,profile=builtin", "name=rootless"], "/home/u")).contains("rootless")
        );
        assert!(problem(&info("Ubuntu Core 22", &[], "/var/snap/docker/common/var-lib-docker")).contains("snap"));
    }

    #[test]
    fn a_socket_that_is_not_there_is_told_from_one_that_is_forbidden() {
        assert_eq!(look(Path::new("/nonexistent/docker.sock")), Err(Trouble::Absent));
        let text = explain(&Trouble::Forbidden, Path::new(SOCKET)).to_string();
        assert!(text.contains("usermod -aG docker"), "{text}");
    }
}
