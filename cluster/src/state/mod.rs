//! What `up` does to a cluster's state, in a folder of this machine or in a volume.
//!
//! For a volume the same requests go to a container that has it mounted. That container's name is also the lock between commands
//! on different machines.

pub mod config_file;
pub mod interrupted;
pub mod leftovers;
pub mod select;
pub mod vanished;
pub mod volume;

use std::cell::RefCell;
use std::io::{BufRead as _, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_terminal::{say, warning};
use bollard::errors::Error as EngineError;
use bollard::models::{ContainerCreateBody, HostConfig};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;

use crate::containers::{cni, spec};
use crate::definition::adopt::Services;
use crate::definition::layout::{Layout, MOUNT};
use crate::definition::settings::Settings;
use crate::disk::index::Index;
use crate::disk::stores::{self, Source, Tools};
use crate::disk::{folder, logins, pki, preflight, privacy};
use crate::docker::engine::{self, Engine, force_remove};
use crate::docker::session::{NO_LABELS, Session, helper, like_an_agent, with_loop_devices};
use crate::docker::{images, upload};
use crate::plan::{self, Stores};
use crate::support::files;

/// The longest wait for another command.
const TIMEOUT: Duration = Duration::from_secs(600);
/// After this long, a container of that name that does not run was left by a command that was killed.
const ABANDONED: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(100);
/// Where the container gets a copy of `--cni-conf`.
const CNI: &str = "/tmp/cni";

/// One read or change. Each has the function of that name in [`folder`], [`pki`], [`stores`] or [`cni`].
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Inspect(Services),
    WriteRecord(Settings),
    WriteVoters(u8),
    /// The name of a folder in `data`.
    SetAside(String),
    StoresWithData(Settings),
    Volumes,
    ControlPlanes,
    MakeCertificates(Settings),
    WriteKeys(std::collections::BTreeMap<String, String>),
    /// See [`volume::read_copied`].
    ReadCopied,
    InstallCni(Settings),
    /// See [`logins::change`].
    ChangeLogins(logins::Changes),
    ExamineStores,
    StageStore {
        source: Source,
        number: u8,
        peer_url: String,
    },
    CommitStore(u8),
    SwitchStores,
    /// See [`crate::disk::switch::accept`].
    AcceptSwitch,
    /// See [`privacy::close`].
    Close,
    /// Folders, by their paths in the state.
    CreateFolders(Vec<String>),
}

fn execute(state: &Path, request: Request, tools: Option<&Tools>) -> Result<Value> {
    let tools = || tools.context("only a container reads the stores' data");
    let here = |settings| Layout { state: state.to_owned(), ..Layout::new(settings) };
    Ok(match request {
        Request::Inspect(running) => json!(folder::inspect(state, || Ok(running))?),
        Request::WriteRecord(settings) => json!(folder::write_record(&here(settings))?),
        Request::WriteVoters(voters) => json!(folder::write_voters(state, voters)?),
        Request::SetAside(name) => json!(folder::set_aside(&state.join("data").join(name))?),
        Request::StoresWithData(settings) => json!(folder::stores_with_data(&here(settings))?),
        Request::ControlPlanes => json!(folder::control_planes(state)),
        Request::ExamineStores => json!(stores::examine(state, tools()?)),
        Request::StageStore { source, number, peer_url } => json!(stores::stage(state, source, number, peer_url, tools()?)?),
        Request::CommitStore(number) => json!(stores::commit(state, number)?),
        Request::SwitchStores => json!(stores::switch(state)?),
        Request::AcceptSwitch => json!(crate::disk::switch::accept(state)?),
        Request::Close => json!(privacy::close(state)?),
        Request::CreateFolders(all) => json!(all.iter().try_for_each(|folder| files::create_folder(&state.join(folder)))?),
        Request::Volumes => json!(folder::volumes(state)?),
        Request::MakeCertificates(settings) => json!(pki::make(&here(settings)).map(drop)?),
        Request::ChangeLogins(changes) => json!(logins::change(state, changes)?),
        Request::WriteKeys(files) => json!(pki::write_keys(state, &files)?),
        Request::ReadCopied => json!(volume::read_copied(state)?),
        Request::InstallCni(settings) => json!(cni::install(&here(settings))?),
    })
}

/// The verb `state`: the container's end.
pub fn serve(tools: &Tools) -> Result<()> {
    preflight::check_room(Path::new(MOUNT)).context("the Docker Engine's disk is full: free space there")?;
    for line in std::io::stdin().lock().lines() {
        let answer = execute(Path::new(MOUNT), serde_json::from_str(&line?)?, Some(tools)).map_err(|error| format!("{error:#}"));
        writeln!(std::io::stdout(), "{}", json!(answer))?;
    }
    Ok(())
}

/// The name of that container.
pub fn container(layout: &Layout) -> String {
    layout.container("state")
}

/// Returns when no container has the name. Removes one that a killed command has left.
fn await_name(engine: &Engine, name: &str, started: Instant) -> Result<()> {
    let mut announced = false;
    while let Ok(holder) = engine.block_on(async |api| api.inspect_container(name, None).await) {
        ensure!(holder.path.as_deref() == Some("/balsa"), plan::name_is_taken(name));
        ensure!(started.elapsed() < TIMEOUT, "the container {name} has held the cluster for ten minutes: remove it");
        if started.elapsed() > ABANDONED && holder.state.and_then(|state| state.running) == Some(false) {
            let id = holder.id.unwrap_or_default();
            engine.call("removing an abandoned container", async |api| force_remove(api, &id).await)?;
        } else if started.elapsed() > 2 * ABANDONED && !std::mem::replace(&mut announced, true) {
            say!("waiting for another `up` (container {name}); if there is none, remove that container");
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

/// Starts `body` under the name of [`container`], once no other command has that name. Creates the volume of a cluster that is in one.
pub fn exclusive_session(engine: &Engine, place: &Layout, body: ContainerCreateBody) -> Result<Session> {
    let name = container(place);
    let started = Instant::now();
    loop {
        await_name(engine, &name, started)?;
        if place.in_volume {
            volume::create(engine, place)?;
        }
        let session = engine.call("opening the cluster's state", async |api| {
            match Session::start(api, Some(name.clone()), body.clone()).await {
                // Another command was quicker.
                Err(EngineError::DockerResponseServerError { status_code: 409, .. }) if started.elapsed() < TIMEOUT => Ok(None),
                other => other.map(Some),
            }
        })?;
        match session {
            Some(session) => return Ok(session),
            None => std::thread::sleep(POLL),
        }
    }
}

/// A cluster's state. For a volume, the first request creates it and needs this program's images.
pub struct State<'e> {
    engine: &'e Engine,
    /// Only its name and place count.
    place: Layout,
    /// Of the container that reads a volume.
    pub image: String,
    session: RefCell<Option<Session>>,
}

impl<'e> State<'e> {
    pub fn new(engine: &'e Engine, place: Layout) -> Self {
        Self { engine, place, image: images::helper_image(), session: RefCell::default() }
    }

    fn start(&self) -> Result<Session> {
        let source = if self.place.in_volume { self.place.volume() } else { self.place.state.display().to_string() };
        let binds = Some(vec![format!("{source}:{MOUNT}")]);
        let host = if self.place.chaos_disks {
            HostConfig { binds, ..with_loop_devices(like_an_agent(false)) }
        } else {
            HostConfig { binds, security_opt: Some(vec![NO_LABELS.to_owned()]), ..HostConfig::default() }
        };
        // Even for the network "none", Docker runs a slow hook at the start.
        let body = ContainerCreateBody { network_disabled: Some(true), ..helper(&self.image, &["state"], &[], host) };
        exclusive_session(self.engine, &self.place, body)
    }

    fn with_session<T>(&self, work: impl FnOnce(&mut Session) -> Result<T>) -> Result<T> {
        let mut slot = self.session.borrow_mut();
        let session = slot.take().map_or_else(|| self.start(), Ok)?;
        work(slot.insert(session))
    }

    /// Carries a request out. Not for async callers.
    pub fn call<T: DeserializeOwned>(&self, request: Request) -> Result<T> {
        // In a folder too, the stores' files belong to root.
        let opens_stores = matches!(request, Request::ExamineStores | Request::StageStore { .. });
        if !self.place.in_volume && !opens_stores {
            return Ok(serde_json::from_value(execute(&self.place.state, request, None)?)?);
        }
        self.call_container(&request)
    }

    fn call_container<T: DeserializeOwned>(&self, request: &Request) -> Result<T> {
        let answer: Option<Result<T, String>> = self.with_session(|session| {
            self.engine.block_on(async |_| {
                // If the container has exited, its message says more than this error.
                session.input.write_all(format!("{}\n", json!(request)).as_bytes()).await.and(session.input.flush().await).ok();
                session.read().await
            })
        })?;
        answer
            .with_context(|| engine::lost(&self.engine.endpoint))?
            .map_err(|cause| anyhow!("in {}: {cause}", self.place.place()))
    }

    /// Writes the record, and what leads this user to it.
    pub fn write_record(&self, record: &Layout) -> Result<()> {
        self.call::<()>(Request::WriteRecord(record.settings()))?;
        if record.in_volume {
            volume::note_current(self.engine, record, &[])?;
            folder::write_record_alone(record)?;
        }
        // Without the index the cluster is found while it runs, and by --state.
        Index::of_user().inspect(|index| drop(index.add(&record.cluster, &record.state)));
        Ok(())
    }

    /// Creates the folders that containers mount. The engine creates no part of a volume, and a missing folder as root.
    pub fn create_folders(&self, layout: &Layout, stores: &Stores) -> Result<()> {
        self.call(Request::CreateFolders(spec::data_folders(layout, stores)))
    }

    /// Keeps other users out of the state and of the user's copy.
    pub fn close(&self) -> Result<()> {
        // In a folder, containers have made some parts as root.
        self.call::<()>(Request::Close).or_else(|_| self.call_container(&Request::Close))?;
        if self.place.in_volume {
            privacy::close(&self.place.state)?;
        } else if privacy::is_open_to_all(&self.place.state) {
            warning!("every user of this machine can replace the files in {}: run `chmod o-w` on it", self.place.state.display());
        }
        Ok(())
    }

    /// Brings the user's copy of the record and the keys up to date.
    pub fn update_copy(&self) -> Result<()> {
        if self.place.in_volume {
            volume::write_copy(self.engine, &self.place, &self.call(Request::ReadCopied)?)?;
        }
        Ok(())
    }

    /// Copies a file of any size to `path` in the state's container.
    pub fn upload(&self, file: &Path, path: &str) -> Result<()> {
        self.with_session(|session| upload::file(self.engine, &session.id, file, path))
    }

    /// Gives each node the files of `--cni-conf`.
    pub fn install_cni(&self, layout: &Layout) -> Result<()> {
        let Some(folder) = layout.cni_conf.as_ref().filter(|_| layout.in_volume) else { return cni::install(layout) };
        let archive = cni::archive(folder, CNI)?;
        self.with_session(|session| upload::archive(self.engine, &session.id, archive)).context("--cni-conf")?;
        self.call(Request::InstallCni(Settings { cni_conf: Some(CNI.into()), ..layout.settings() }))
    }
}

impl Drop for State<'_> {
    /// The name is free when the command has ended.
    fn drop(&mut self) {
        if let Some(session) = self.session.get_mut().take() {
            self.engine.block_on(async |api| force_remove(api, &session.id).await).ok();
        }
    }
}
