//! Starting a worker, and the command's end of the connection to it.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_cluster::containers::present;
use balsa_cluster::definition::layout::{Layout, MOUNT, number_of};
use balsa_cluster::definition::owner::PROJECT;
use balsa_cluster::docker::engine::{Engine, force_remove};
use balsa_cluster::docker::session::{NO_LABELS, Session, helper};
use balsa_cluster::docker::{images, probe};
use balsa_cluster::state::{self, interrupted};
use balsa_cluster::{COMPOSE, command};
use balsa_host::machine::{MOUNTED_ROOT, own_container};
use balsa_terminal::{progress, say};
use bollard::errors::Error as EngineError;
use bollard::models::{ContainerCreateBody, ContainerInspectResponse, HostConfig, VolumeCreateRequest};
use futures::StreamExt as _;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::manifest::megabytes;
use crate::protocol::{Message, PIECE, Request, SNAPSHOTS, VOLUME};

const VERB: &str = "snapshot-worker";
/// Marks the volume of snapshots as Balsa's.
const LABEL: &str = "balsa.snapshots";
/// The time between two lines of progress where there is no terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(3);
/// How long a container may take to clean up after its input has closed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(60);
const LOST: &str = "the container that does this work was killed, or the connection to the engine was lost: repeat the command";

/// Whether this is `docker compose run balsa`.
pub fn is_in_toolbox() -> bool {
    command() == COMPOSE
}

/// That container. It lacks the tools to make images, so workers use its own image.
fn toolbox(engine: &Engine) -> Result<ContainerInspectResponse> {
    let id = own_container().context("this process is not in a container")?;
    engine.call("inspecting this container", async |api| api.inspect_container(&id, None).await)
}

/// An image with this program.
pub fn image(engine: &Engine) -> Result<String> {
    if is_in_toolbox() {
        return toolbox(engine)?.image.context("this container has no image");
    }
    probe::check_platform(engine)?;
    images::ensure_helper(engine)?;
    Ok(images::helper_image())
}

/// Whether the volume of snapshots exists. One of the user's with its name is an error.
pub fn has_volume(engine: &Engine) -> Result<bool> {
    let found = engine.call("inspecting the volume of snapshots", async |api| match api.inspect_volume(VOLUME).await {
        Err(EngineError::DockerResponseServerError { status_code: 404, .. }) => Ok(None),
        other => other.map(Some),
    })?;
    let Some(found) = found else { return Ok(false) };
    ensure!(found.labels.contains_key(LABEL), "the volume {VOLUME} is not Balsa's, but snapshots need that name: remove it");
    Ok(true)
}

fn with_snapshots(engine: &Engine, mut body: ContainerCreateBody) -> Result<ContainerCreateBody> {
    if !has_volume(engine)? {
        let labels = Some([(LABEL.to_owned(), String::new())].into());
        let request = VolumeCreateRequest { name: Some(VOLUME.to_owned()), labels, ..VolumeCreateRequest::default() };
        engine.call("creating the volume of snapshots", async |api| api.create_volume(request).await)?;
    }
    body.host_config.get_or_insert_default().binds.get_or_insert_default().push(format!("{VOLUME}:{SNAPSHOTS}"));
    body.env = Some(vec![format!("BALSA_COMMAND={}", command())]);
    Ok(body)
}

/// The containers of a cluster's worker and of its guard.
fn on_state(engine: &Engine, layout: &Layout) -> Result<[ContainerCreateBody; 2]> {
    let image = image(engine)?;
    let mut source = interrupted::source(layout);
    let mounts_root = if is_in_toolbox() {
        Path::new(MOUNTED_ROOT).is_dir()
    } else {
        probe::needs_root_mount(engine, &present::containers(engine)?)?
    };
    if is_in_toolbox() && !layout.in_volume {
        let mount = toolbox(engine)?.mounts.into_iter().flatten().find(|mount| mount.destination.as_deref() == Some(MOUNT));
        source = mount.and_then(|mount| mount.source).context("the cluster's state is not mounted")?;
    }
    let [worker, guard] = [VERB, interrupted::VERB].map(|verb| interrupted::container(&image, verb, &source, mounts_root));
    Ok([with_snapshots(engine, worker)?, guard])
}

pub struct Worker<'e> {
    engine: &'e Engine,
    session: Session,
    /// A second container, which thaws the cluster if the worker is killed, even together with this command.
    guard: Option<Session>,
}

impl<'e> Worker<'e> {
    pub fn without_cluster(engine: &'e Engine) -> Result<Self> {
        let host = HostConfig {
            // For extended attributes in the namespace `trusted`.
            cap_add: Some(vec!["SYS_ADMIN".to_owned()]),
            security_opt: Some(vec![NO_LABELS.to_owned()]),
            ..HostConfig::default()
        };
        let body = with_snapshots(engine, helper(&image(engine)?, &[VERB], &[(PROJECT, "")], host))?;
        let session = engine.call("opening the volume of snapshots", async |api| Session::start(api, None, body).await)?;
        Ok(Self { engine, session, guard: None })
    }

    pub fn for_restore(engine: &'e Engine, layout: &Layout) -> Result<Self> {
        let [body, _] = on_state(engine, layout)?;
        if !layout.in_volume && !layout.state.join(balsa_cluster::disk::folder::RECORD).exists() && !is_in_toolbox() {
            // An engine elsewhere would make a folder of this name on its own machine.
            probe::probe(engine, layout)?;
        }
        Ok(Self { engine, session: state::exclusive_session(engine, layout, body)?, guard: None })
    }

    /// With a guard, and on the stores' network.
    pub fn for_save(engine: &'e Engine, layout: &Layout) -> Result<Self> {
        let [mut body, guard] = on_state(engine, layout)?;
        if present::processes(engine, layout)?.iter().any(|own| own.runs && number_of(own.service(), "store").is_some()) {
            body.host_config.get_or_insert_default().network_mode = Some(layout.network());
        }
        let session = state::exclusive_session(engine, layout, body)?;
        let guard = engine.call("starting the guard of the freeze", async |api| Session::start(api, None, guard).await)?;
        Ok(Self { engine, session, guard: Some(guard) })
    }

    /// A request that is quick.
    pub fn ask<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T> {
        self.call(request, &|_| {})
    }

    pub fn call<T: DeserializeOwned>(&mut self, request: &Request, say: &dyn Fn(&str)) -> Result<T> {
        self.transfer(request, None, say)
    }

    /// A request that may read or write a `file`.
    pub fn transfer<T: DeserializeOwned>(&mut self, request: &Request, file: Option<&File>, say: &dyn Fn(&str)) -> Result<T> {
        let session = &mut self.session;
        let file = || file.context("the worker expects a file");
        let mut logged = Instant::now();
        let mut piece = Vec::new();
        let answer = self.engine.block_on(async |_| {
            send(session, &serde_json::to_string(request)?, &[]).await;
            loop {
                match session.read().await?.context(LOST)? {
                    Message::Done(answer) => return answer.map_err(|cause| anyhow!(cause)),
                    Message::Progress(bytes) => show(bytes, &mut logged, say),
                    Message::Piece(length) => {
                        piece.resize(length, 0);
                        session.output.read_exact(&mut piece).await.context(LOST)?;
                        file()?.write_all(&piece).context("cannot write the file; free space, or choose another folder")?;
                    }
                    Message::WantsPiece => {
                        piece.clear();
                        file()?.take(PIECE as u64).read_to_end(&mut piece).context("cannot read the file")?;
                        send(session, &piece.len().to_string(), &piece).await;
                    }
                }
            }
        });
        Ok(serde_json::from_value(answer?)?)
    }
}

/// If the worker has exited, its last message says more than an error here.
async fn send(session: &mut Session, line: &str, bytes: &[u8]) {
    for part in [format!("{line}\n").as_bytes(), bytes] {
        session.input.write_all(part).await.ok();
    }
    session.input.flush().await.ok();
}

fn show(bytes: u64, logged: &mut Instant, say: &dyn Fn(&str)) {
    say(&megabytes(bytes));
    if logged.elapsed() > LOG_INTERVAL && !progress::is_visible() {
        say!("  … {}", megabytes(bytes));
        *logged = Instant::now();
    }
}

impl Drop for Worker<'_> {
    /// Lets the containers clean up, so that nothing is frozen or half written when the command has ended.
    fn drop(&mut self) {
        let sessions = Vec::from_iter([&mut self.session].into_iter().chain(&mut self.guard));
        self.engine.block_on(async |api| {
            let end = async |session: &mut Session| {
                // The engine closes the container's input when both halves of the connection are gone.
                session.input = Box::pin(tokio::io::sink());
                session.output = Box::pin(tokio::io::empty());
                tokio::time::timeout(EXIT_TIMEOUT, api.wait_container(&session.id, None).next()).await.ok();
                force_remove(api, &session.id).await.ok();
            };
            futures::future::join_all(sessions.into_iter().map(end)).await;
        });
    }
}
