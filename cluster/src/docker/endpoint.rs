//! Where the Docker Engine is, found as `docker` finds it, and a client for that place.

use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use balsa_engine::Api;
use bollard::{API_DEFAULT_VERSION, BollardRequest, Docker};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tokio::sync::Semaphore;

use crate::docker::local::{self, SOCKET};

/// How long one call may take, seconds: loading images and stopping containers are the longest.
const CALL_SECONDS: u64 = 300;
/// Calls at once over ssh. Each needs a connection, and sshd drops some once ten are logging in.
const SSH_CALLS: usize = 8;

/// An engine's address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Address {
    Unix(PathBuf),
    /// `HOST:PORT`, and for TLS the folder of `ca.pem`, `cert.pem` and `key.pem`.
    Tcp(String, Option<PathBuf>),
    /// The arguments of `ssh` that lead to the engine's API.
    Ssh(Vec<String>),
}

/// An engine as the user has chosen it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    pub address: Address,
    /// The address as it was written, with the variable or context that names it.
    shown: String,
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.shown)
    }
}

fn parse(host: &str, certificates: Option<PathBuf>) -> Result<Address> {
    match host.split_once("://").unwrap_or(("tcp", host)) {
        ("unix", "") => Ok(Address::Unix(SOCKET.into())),
        ("unix", path) => Ok(Address::Unix(path.into())),
        ("tcp", place) => {
            let place: http::uri::Authority = place.trim_end_matches('/').parse().context("use tcp://HOST:PORT")?;
            let usual = if certificates.is_some() { 2376 } else { 2375 };
            let port = place.port_u16().unwrap_or(usual);
            Ok(Address::Tcp(format!("{}:{port}", place.host()), certificates))
        }
        ("ssh", _) => {
            let url: http::Uri = host.parse().context("use ssh://USER@HOST:PORT")?;
            let user =
                url.authority().and_then(|place| place.as_str().rsplit_once('@')).map(|(user, _)| format!("-oUser={user}"));
            let options = user.into_iter().chain(url.port().map(|port| format!("-oPort={port}")));
            let socket = Some(url.path())
                .filter(|path| path.len() > 1)
                .map(|path| format!("--host=unix://{} ", crate::support::shell::shell_word(path)));
            let command = format!("docker {}system dial-stdio", socket.unwrap_or_default());
            let rest = ["-T", "-oConnectTimeout=30", "--", url.host().unwrap_or_default().trim_matches(['[', ']']), &command];
            Ok(Address::Ssh(options.chain(rest.map(str::to_owned)).collect()))
        }
        (scheme, _) => bail!("{scheme}:// is not supported: use unix://, tcp:// or ssh://"),
    }
}

fn json(path: &Path) -> Result<Option<Value>> {
    let text = match balsa_process::files::read_text(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.with_context(|| path.display().to_string())?,
    };
    let text = text.trim_start_matches('\u{feff}').trim();
    (!text.is_empty()).then(|| serde_json::from_str(text)).transpose().with_context(|| path.display().to_string())
}

fn environment(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn config_folder(variable: &dyn Fn(&str) -> Option<String>) -> PathBuf {
    let home = || Path::new(&variable("HOME").unwrap_or_default()).join(".docker");
    variable("DOCKER_CONFIG").map_or_else(home, PathBuf::from)
}

/// The user's `config.json` of Docker; null if there is none.
pub fn user_config() -> Result<Value> {
    Ok(json(&config_folder(&environment).join("config.json"))?.unwrap_or_default())
}

impl Endpoint {
    /// The engine at this socket.
    pub fn unix(socket: PathBuf) -> Self {
        Self { shown: socket.display().to_string(), address: Address::Unix(socket) }
    }

    /// The engine that `docker` would use. If the user has chosen none, it is one of this computer's.
    pub fn of_user() -> Result<Self> {
        Self::find(&environment, local::socket)
    }

    /// `DOCKER_HOST` comes before `DOCKER_CONTEXT`, and that before the current context.
    fn find(variable: &dyn Fn(&str) -> Option<String>, local_socket: fn() -> PathBuf) -> Result<Self> {
        let folder = config_folder(variable);
        if let Some(host) = variable("DOCKER_HOST") {
            let certificates = variable("DOCKER_TLS_VERIFY").or_else(|| variable("DOCKER_TLS"));
            let certificates = certificates.map(|_| variable("DOCKER_CERT_PATH").map_or(folder, PathBuf::from));
            let address = parse(host.trim(), certificates).with_context(|| format!("DOCKER_HOST is {host}"))?;
            return Ok(Self { address, shown: format!("{host} (DOCKER_HOST)") });
        }
        // As `docker` does, a configuration that cannot be read is passed over.
        let current = || Some(json(&folder.join("config.json")).ok()??["currentContext"].as_str()?.to_owned());
        let Some(name) = variable("DOCKER_CONTEXT").or_else(current).filter(|name| !["", "default"].contains(&name.as_str()))
        else {
            return Ok(Self::unix(local_socket()));
        };
        let id = hex::encode(Sha256::digest(&name));
        let context = json(&folder.join("contexts/meta").join(&id).join("meta.json"))?.unwrap_or_default();
        let engine = &context["Endpoints"]["docker"];
        let host = engine["Host"].as_str().filter(|host| !host.is_empty());
        let host =
            host.ok_or_else(|| anyhow!("the Docker context {name:?} names no engine: choose another with `docker context use`"))?;
        ensure!(
            engine["SkipTLSVerify"] != true,
            "the Docker context {name:?} skips TLS verification, which is not supported: give it a CA"
        );
        let certificates = Some(folder.join("contexts/tls").join(&id).join("docker")).filter(|folder| folder.exists());
        let address = parse(host, certificates).with_context(|| format!("the Docker context {name:?} names {host}"))?;
        Ok(Self { address, shown: format!("{host} (context {name})") })
    }

    /// Whether this is the system's own engine, which Balsa may install and start.
    pub fn is_default(&self) -> bool {
        let resolved = |path: &Path| crate::support::files::resolve(path);
        matches!(&self.address, Address::Unix(socket) if resolved(socket) == resolved(Path::new(SOCKET)))
    }

    /// A client, for the runtime that this is awaited in.
    pub async fn connect(&self) -> Result<Api> {
        let no_answer = || format!("no Docker Engine answers at {self}: start it, or choose another");
        let client = match &self.address {
            Address::Unix(socket) => return Api::at(socket, Duration::from_secs(CALL_SECONDS)).await.with_context(no_answer),
            Address::Tcp(place, None) => Docker::connect_with_http(place, CALL_SECONDS, API_DEFAULT_VERSION),
            Address::Tcp(place, Some(folder)) => {
                let [key, certificate, authority] = ["key.pem", "cert.pem", "ca.pem"].map(|name| folder.join(name));
                Docker::connect_with_ssl(place, &key, &certificate, &authority, CALL_SECONDS, API_DEFAULT_VERSION)
            }
            Address::Ssh(arguments) => over_ssh(arguments.clone()),
        };
        // ssh may ask about a host key or a passphrase.
        let _question = matches!(self.address, Address::Ssh(_)).then(balsa_terminal::progress::pause);
        let connected = async { client?.negotiate_version().await.map(Api::from) };
        connected.await.with_context(no_answer)
    }
}

/// Each connection is an `ssh` process, which exits when its input is closed. Its messages go to the user.
fn over_ssh(arguments: Vec<String>) -> Result<Docker, bollard::errors::Error> {
    let dial = move || {
        let (ours, theirs) = UnixStream::pair()?;
        let mut ssh = tokio::process::Command::new("ssh");
        ssh.args(&arguments).stdin(OwnedFd::from(theirs.try_clone()?)).stdout(OwnedFd::from(theirs));
        ssh.spawn().map_err(|error| io::Error::other(format!("cannot run ssh: {error}")))?;
        ours.set_nonblocking(true)?;
        io::Result::Ok(TokioIo::new(tokio::net::UnixStream::from_std(ours)?))
    };
    let client = Client::builder(TokioExecutor::new()).build(tower::service_fn(move |_| std::future::ready(dial())));
    let calls = Arc::new(Semaphore::new(SSH_CALLS));
    let transport = move |request: BollardRequest| {
        let (client, calls) = (client.clone(), calls.clone());
        async move {
            let _turn = calls.acquire().await;
            Ok(client.request(request).await?)
        }
    };
    Docker::connect_with_custom_transport(transport, Some("http://docker"), CALL_SECONDS, API_DEFAULT_VERSION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_docker_reads_them() {
        assert_eq!(parse("unix:///run/other.sock", None).unwrap(), Address::Unix("/run/other.sock".into()));
        assert_eq!(parse("build", None).unwrap(), Address::Tcp("build:2375".into(), None));
        assert_eq!(parse("tcp://[::1]", Some("/c".into())).unwrap(), Address::Tcp("[::1]:2376".into(), Some("/c".into())));
        let Address::Ssh(words) = parse("ssh://me@lab:2222/run/$x.sock", None).unwrap() else { panic!("not ssh") };
        assert_eq!(
            words.join(" "),
            "-oUser=me -oPort=2222 -T -oConnectTimeout=30 -- lab docker --host=unix://'/run/$x.sock' system dial-stdio"
        );
        assert!(parse("npipe:////./pipe/docker_engine", None).unwrap_err().to_string().contains("npipe:// is not supported"));
    }

    #[test]
    fn the_variables_come_before_the_current_context() {
        let home = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| crate::disk::folder::write(&home.path().join(".docker").join(path), text).unwrap();
        let find = |set: &[(&str, &str)]| {
            let set = [set, &[("HOME", home.path().to_str().unwrap())]].concat();
            let found =
                Endpoint::find(&|name| set.iter().find(|(own, _)| *own == name).map(|(_, value)| (*value).to_owned()), || {
                    SOCKET.into()
                });
            found.map_or_else(|error| error.to_string(), |found| found.to_string())
        };
        assert_eq!(find(&[]), SOCKET);
        write("config.json", "\u{feff}{\"currentContext\": \"vm\"}\r\n");
        assert_eq!(find(&[]), "the Docker context \"vm\" names no engine: choose another with `docker context use`");
        write(
            &format!("contexts/meta/{}/meta.json", hex::encode(Sha256::digest("vm"))),
            r#"{"Endpoints": {"docker": {"Host": "unix:///vm.sock"}}}"#,
        );
        assert_eq!(find(&[]), "unix:///vm.sock (context vm)");
        assert_eq!(find(&[("DOCKER_CONTEXT", "default")]), SOCKET);
        assert_eq!(find(&[("DOCKER_CONTEXT", "vm"), ("DOCKER_HOST", "tcp://b:1")]), "tcp://b:1 (DOCKER_HOST)");
    }
}
