//! The processes of a cluster on this engine that are stopped, paused, missing, disconnected or in a restart loop, each with its repair.
//!
//! A sound cluster costs one list of containers. Only those that do not run, or have just started, are inspected.

mod last_error;
mod restart_loop;

use std::collections::HashMap;
use std::time::{Duration, Instant};

use anyhow::Result;
use balsa_engine::Api;
use bollard::errors::Error as EngineError;
use bollard::models::{ContainerState, ContainerStateStatusEnum as Status, ContainerSummary};
use bollard::query_parameters::{EventsOptions, ListContainersOptionsBuilder, LogsOptionsBuilder};
use futures::TryStreamExt as _;
use futures::future::try_join_all;
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;

pub use self::last_error::Cause;
use self::last_error::time;
use self::restart_loop::{Event, Restarts};
use crate::containers::present;
use crate::containers::summary::is_running;
use crate::definition::layout::{Layout, number_of};
use crate::definition::owner::{CONFIG, PROJECT};
use crate::docker::engine::{Engine, by_label};
use crate::support::shell::{COMPOSE, command};

/// How long a process that is just restarting is watched before it counts as failing.
const SETTLE: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(150);
/// Enough to reach from a new run's first lines back to the end of the previous run.
const LOG_LINES: &str = "300";

/// How a process fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// It has no container.
    Missing,
    Stopped,
    Paused,
    /// It runs, but was taken off the cluster's network.
    Disconnected,
    /// It ends soon after each start. It may be running at this moment.
    Restarting,
}

/// A process that does not work.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Failure {
    /// `store2`, `node1`, …
    pub service: String,
    pub state: State,
    /// By the engine, since the container was last started by a command.
    pub restarts: u64,
    /// What ended its last run; empty if that is not known, or was no error.
    pub last_error: String,
    pub cause: Cause,
}

impl Failure {
    fn new(service: &str, state: State) -> Self {
        Self { service: service.to_owned(), state, restarts: 0, last_error: String::new(), cause: Cause::Unknown }
    }

    /// `store2 keeps restarting (7 restarts), because its data is damaged`
    pub fn summary(&self, layout: &Layout) -> String {
        let state = match self.state {
            State::Missing => "is not running: it has no container",
            State::Stopped => "is not running",
            State::Paused => "is paused",
            State::Disconnected => "is disconnected from the cluster's network",
            State::Restarting => "keeps restarting",
        };
        let restarts = match self.restarts {
            0 => String::new(),
            1 => " (1 restart)".to_owned(),
            count => format!(" ({count} restarts)"),
        };
        let cause = match self.cause {
            Cause::DamagedData => ", because its data is damaged",
            Cause::DiskFull => ", because the disk is full",
            Cause::LaterVersion => ", because its data is of a later version of Balsa",
            Cause::OutOfMemory => ", because it ran out of memory",
            Cause::Unknown => "",
        };
        let name = layout.name_of(&self.service);
        let agent = if name == self.service { "" } else { "the agent of node " };
        format!("{agent}{name} {state}{restarts}{cause}")
    }

    /// What the user can do about it.
    pub fn repair(&self, layout: &Layout) -> String {
        let service = &self.service;
        let container = layout.container(service);
        let is_compose = command() == COMPOSE;
        let start = if is_compose { "docker compose up -d".to_owned() } else { layout.hint("up") };
        // Compose repairs nothing, and its toolbox has no `up`.
        let up = if is_compose { format!("balsa up{}", layout.flag()) } else { start.clone() };
        match (self.cause, self.state) {
            (Cause::DamagedData, _) if number_of(service, "store").is_some() => {
                if layout.store_numbers().len() > 1 {
                    format!("`{up}` sets its data aside and rebuilds it, if most stores are sound")
                } else {
                    format!(
                        "there is no other store to copy from: restore a snapshot, or a backup with `{up} --restore-store FILE`"
                    )
                }
            }
            (Cause::DamagedData, _) => format!("`{up}` sets its data aside and starts it anew"),
            (Cause::DiskFull, _) => format!("free space on the disk that holds {}, then run `{start}`", layout.place()),
            (Cause::LaterVersion, _) => format!("run `{start}` with the newer version"),
            (Cause::OutOfMemory, _) => format!("give the engine more memory or run fewer pods, then run `{start}`"),
            (Cause::Unknown, State::Paused) => format!("`docker unpause {container}` resumes it"),
            (Cause::Unknown, State::Disconnected) => format!("`{up}` replaces its container"),
            (Cause::Unknown, State::Restarting) => format!("remove the cause that `docker logs {container}` shows"),
            (Cause::Unknown, State::Missing | State::Stopped) => format!("`{start}` starts it"),
        }
    }

    /// Summary, last error and repair in one line.
    pub fn describe(&self, layout: &Layout) -> String {
        let error = if self.last_error.is_empty() { String::new() } else { format!(". Last error: {}", self.last_error) };
        format!("{}{error}. Repair: {}", self.summary(layout), self.repair(layout))
    }
}

/// The failing processes, in the order of [`Layout::services`]. Takes up to 10 s if one is just restarting.
pub fn of(engine: &Engine, layout: &Layout) -> Result<Vec<Failure>> {
    engine.call("checking the cluster's processes", async |api| ask(api, layout).await)
}

/// [`of`] for async callers.
pub async fn ask(api: &Api, layout: &Layout) -> Result<Vec<Failure>, EngineError> {
    let options = ListContainersOptionsBuilder::default().all(true).filters(&by_label(PROJECT, &layout.cluster)).build();
    let mut own = HashMap::new();
    let mut is_composed = false;
    for listed in api.list_containers(Some(options)).await? {
        let impression = impression(&listed, &layout.network());
        if let Some(container) = present::container(listed).filter(|found| found.cluster() == Some(&layout.cluster)) {
            is_composed |= !container.labels.contains_key(CONFIG);
            own.insert(container.service().to_owned(), (container.id, impression));
        }
    }
    let own = &own;
    let checks = layout.services().into_iter().map(|service| async move {
        match own.get(&service) {
            // Compose may run without the page.
            None if is_composed && service == "page" => Ok(None),
            None => Ok(Some(Failure::new(&service, State::Missing))),
            Some((_, Impression::Disconnected)) => Ok(Some(Failure::new(&service, State::Disconnected))),
            Some((id, Impression::Suspicious)) => examine(api, &service, id).await,
            Some((_, Impression::Sound)) => Ok(None),
        }
    });
    Ok(try_join_all(checks).await?.into_iter().flatten().collect())
}

/// What the engine's list tells of a container.
enum Impression {
    Sound,
    Suspicious,
    Disconnected,
}

fn impression(listed: &ContainerSummary, network: &str) -> Impression {
    if !is_running(listed) {
        return Impression::Suspicious;
    }
    let mode = listed.host_config.as_ref().and_then(|host| host.network_mode.as_deref());
    let connected = listed.network_settings.as_ref().and_then(|settings| settings.networks.as_ref());
    if mode == Some(network) && connected.is_some_and(|networks| !networks.contains_key(network)) {
        return Impression::Disconnected;
    }
    // The list has a container's uptime only in words, which count seconds during the first minute.
    let is_young = listed.status.as_deref().is_none_or(|status| status.contains("second"));
    if is_young { Impression::Suspicious } else { Impression::Sound }
}

async fn examine(api: &Api, service: &str, id: &str) -> Result<Option<Failure>, EngineError> {
    let deadline = Instant::now() + SETTLE;
    // The count of restarts at which the events could not tell.
    let mut watched = None;
    let mut explained = None;
    loop {
        let found = match api.inspect_container(id, None).await {
            Err(EngineError::DockerResponseServerError { status_code: 404, .. }) => {
                return Ok(Some(Failure::new(service, State::Missing)));
            }
            found => found?,
        };
        let restarts = found.restart_count.unwrap_or(0).unsigned_abs();
        let process = found.state.unwrap_or_default();
        let has_ended_again = watched.is_some_and(|count| restarts > count);
        let state = match process.status {
            Some(Status::RUNNING) if restarts < restart_loop::EXITS as u64 => return Ok(None),
            Some(Status::RUNNING) if !has_ended_again => match recent_restarts(api, id, &process).await?.is_loop() {
                Some(true) => State::Restarting,
                Some(false) => return Ok(None),
                None => {
                    watched = Some(restarts);
                    tokio::time::sleep(POLL).await;
                    continue;
                }
            },
            Some(Status::RUNNING | Status::RESTARTING) => State::Restarting,
            Some(Status::PAUSED) => return Ok(Some(Failure { restarts, ..Failure::new(service, State::Paused) })),
            _ if has_ended_again => State::Restarting,
            // Podman has no state for the moment between two runs.
            _ if restarts > 0 && Instant::now() < deadline => {
                watched = Some(restarts);
                tokio::time::sleep(POLL).await;
                continue;
            }
            _ => State::Stopped,
        };
        let now = last_error::of(&process, &log(api, id).await);
        // Without back-off, the next run's first lines can hide the error.
        if now.1 != Cause::Unknown {
            explained = Some(now.clone());
        }
        let (last_error, cause) = explained.clone().unwrap_or(now);
        // Without a known cause, this may be the last retry of a start, or the moment after a kill.
        let is_explained = cause != Cause::Unknown && process.status == Some(Status::RESTARTING);
        if state == State::Stopped || is_explained || Instant::now() >= deadline {
            return Ok(Some(Failure { restarts, last_error, cause, ..Failure::new(service, state) }));
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn recent_restarts(api: &Api, id: &str, process: &ContainerState) -> Result<Restarts, EngineError> {
    // The engine's clock may differ from this machine's.
    let now = time(api.info().await?.system_time.as_deref());
    let filters = HashMap::from([
        ("container".to_owned(), vec![id.to_owned()]),
        ("event".to_owned(), vec!["start".to_owned(), "die".to_owned()]),
    ]);
    let until = format!("{}.{:09}", now.as_second(), now.subsec_nanosecond());
    let options = EventsOptions { since: Some("1".to_owned()), until: Some(until), filters: Some(filters) };
    let events = api.events(Some(options)).map_ok(|event| {
        let at = Timestamp::from_nanosecond(event.time_nano.unwrap_or(0).into()).unwrap_or_default();
        if event.action.as_deref() == Some("start") { Event::Started(at) } else { Event::Ended(at) }
    });
    let started = time(process.started_at.as_deref());
    Ok(Restarts {
        events: events.try_collect().await?,
        uptime: now.duration_since(started),
        last_delay: started.duration_since(time(process.finished_at.as_deref())),
    })
}

/// Empty if it cannot be read, as may be on a full disk.
async fn log(api: &Api, id: &str) -> String {
    let options = LogsOptionsBuilder::default().stdout(true).stderr(true).timestamps(true).tail(LOG_LINES).build();
    api.logs(id, Some(options)).map_ok(|part| part.to_string()).try_collect().await.unwrap_or_default()
}
