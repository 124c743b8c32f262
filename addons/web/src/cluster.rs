//! The ways to the cluster: its services, its record and its engine.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use balsa_chaos::Site;
use balsa_chaos::menu;
use balsa_cluster::connect::access::Access;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::docker::endpoint::Endpoint;
use balsa_explain_gather::history::History;
use balsa_explain_gather::simulated::Run;
use balsa_explain_gather::{Objects, Sources};
use balsa_host::machine::engine_socket;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

pub struct Cluster {
    pub layout: Layout,
    pub access: Access,
    /// What selects it at the end of a command.
    pub flags: String,
    /// A simulated run has only a record.
    pub run: Option<Run>,
    engine: OnceLock<Endpoint>,
    ready_logs: Arc<balsa_explain_gather::logs::ReadyLogs>,
}

/// Unix time in milliseconds.
pub fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Runs work on a thread of its own. A diagnosis takes long, and neither it nor a fault can move between threads.
pub fn on_thread<T: Send + 'static>(work: impl AsyncFnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    tokio::task::spawn_blocking(move || Handle::current().block_on(work()))
}

impl Cluster {
    pub fn new(layout: Layout, access: Access, flags: String) -> Arc<Self> {
        Arc::new(Self { run: Run::of(&layout), layout, access, flags, engine: OnceLock::new(), ready_logs: Arc::default() })
    }

    /// Blocks until the engine was found once.
    fn engine(&self) -> Result<Endpoint> {
        ensure!(self.run.is_none(), "a simulated run has no engine");
        if let Some(endpoint) = self.engine.get() {
            return Ok(endpoint.clone());
        }
        let socket = engine_socket(false, Duration::ZERO).map_err(|problem| anyhow!(problem))?;
        Ok(self.engine.get_or_init(|| Endpoint::unix(socket)).clone())
    }

    /// For faults. May block.
    pub fn site(&self) -> Result<Site> {
        let machines = self.layout.machine.as_ref().map(|_| self.layout.clone());
        let (name, access) = (self.layout.cluster.clone(), self.access.clone());
        Ok(Site {
            name,
            state: self.layout.state.clone(),
            access,
            endpoint: self.engine()?,
            program: "balsa".to_owned(),
            machines,
        })
    }

    pub async fn history(&self) -> Result<History> {
        History::connect(&self.layout, &self.access).await
    }

    /// For a diagnosis, of the present or of a Unix time in milliseconds. May block.
    pub async fn sources(&self, at: Option<i64>) -> Result<Sources<'_>> {
        let objects = match at {
            Some(at) => Objects::Past(self.history().await?.moment_at(at).await?),
            None => Objects::RecordOnly,
        };
        let mut sources = Sources::open(&self.layout, &self.access, None, objects, menu::list_active).await?;
        sources.ready_logs = self.ready_logs.clone();
        sources.asked_ms = at.or(sources.asked_ms);
        // The page has no cluster folder, and the root of its container looks like that of `balsa dev`.
        sources.is_dev = false;
        sources.engine = self.engine().ok();
        Ok(sources)
    }
}
