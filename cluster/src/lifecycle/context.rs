//! What the steps of `up` share, and how they wait.

use std::cell::OnceCell;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use balsa_host::duration;

use crate::connect::access::Access;
use crate::connect::failures::{self, Cause, Failure};
use crate::containers;
use crate::definition::layout::Layout;
use crate::docker::engine::Engine;
use crate::docker::probe;
use crate::plan::Stores;
use crate::state::{Request, State, select};

/// After so many restarts without a known cause, a process is not just waiting for another.
const MAX_RESTARTS: u64 = 8;
/// What they take with Docker's back-off. Podman has none.
const RESTARTS_TAKE: Duration = Duration::from_secs(25);

/// After so long a wait, the engine's name service is checked.
const NAMES_CHECKED_AFTER: Duration = Duration::from_secs(20);

/// An error: these processes fail, and waiting does not help.
#[derive(Debug)]
pub struct Failing {
    pub failures: Vec<Failure>,
    description: String,
}

impl std::fmt::Display for Failing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the cluster is not healthy:{}", self.description)
    }
}

fn is_lasting(failure: &Failure, waited: Duration) -> bool {
    let has_lasting_cause = matches!(failure.cause, Cause::DamagedData | Cause::DiskFull | Cause::LaterVersion);
    failure.state == failures::State::Restarting
        && (has_lasting_cause || (failure.restarts >= MAX_RESTARTS && waited >= RESTARTS_TAKE))
}

/// What the steps of a plan work with.
pub struct Run<'a> {
    pub engine: &'a Engine,
    /// The cluster as it is to be.
    pub layout: &'a Layout,
    pub state: &'a State<'a>,
    pub access: OnceCell<Access>,
    pub runtime: tokio::runtime::Runtime,
    /// `--wait`
    pub limit: Duration,
}

impl Run<'_> {
    /// The way to the cluster, once its containers have been started.
    pub fn access(&self) -> Result<&Access> {
        let known = self.access.get().cloned().map_or_else(|| Access::open(self.layout), Ok)?;
        Ok(self.access.get_or_init(|| known))
    }

    /// Starts the container of a store, whose folder may be new or have been set aside.
    pub fn start_store(&self, number: u8, stores: &Stores) -> Result<()> {
        self.state.create_folders(self.layout, stores)?;
        containers::set_service(self.engine, self.layout, Some(stores), &format!("store{number}"))
    }

    /// Sets the data of these stopped processes aside. Returns where it is now.
    pub fn set_aside(&self, services: impl IntoIterator<Item = String>) -> Result<String> {
        let mut moved = Vec::new();
        for service in services {
            let aside: Option<PathBuf> = self.state.call(Request::SetAside(service))?;
            moved.extend(aside.map(|path| path.display().to_string()));
        }
        Ok(moved.join(", "))
    }

    /// An indented line for each.
    fn describe(&self, failures: &[Failure]) -> String {
        failures.iter().flat_map(|failure| ["\n  ".to_owned(), failure.describe(self.layout)]).collect()
    }

    /// Repeats `attempt` until it names nothing more to wait for, for up to `--wait` seconds. Ends early with [`Failing`].
    pub fn wait(&self, say: &dyn Fn(&str), mut attempt: impl FnMut() -> Result<Option<String>>) -> Result<()> {
        let (started, mut revived) = (Instant::now(), Instant::now());
        // The processes of a machine use addresses.
        let mut are_names_checked = self.layout.machine.is_some();
        while let Some(missing) = attempt()? {
            if started.elapsed() > self.limit {
                return Err(anyhow!(
                    "not ready after {}: {missing}. See `{}` and the containers' logs; `{}` is safe to retry{}",
                    duration(self.limit),
                    select::hint(self.layout, "status"),
                    select::hint(self.layout, "up"),
                    self.describe(&failures::of(self.engine, self.layout).unwrap_or_default()),
                ));
            }
            say(&format!("waiting for {missing}"));
            if !are_names_checked && started.elapsed() > NAMES_CHECKED_AFTER {
                are_names_checked = true;
                if let Some(problem) = probe::problem_with_names(self.engine, self.layout) {
                    balsa_terminal::warning!("{problem}");
                }
            }
            if revived.elapsed() > Duration::from_secs(3) {
                let mut failures = failures::of(self.engine, self.layout)?;
                failures.retain(|failure| is_lasting(failure, started.elapsed()));
                if !failures.is_empty() {
                    return Err(anyhow!(Failing { description: self.describe(&failures), failures }));
                }
                containers::revive(self.engine, self.layout)?;
                revived = Instant::now();
            }
            // Most waits are short.
            std::thread::sleep((started.elapsed() / 10).clamp(Duration::from_millis(25), Duration::from_millis(100)));
        }
        Ok(())
    }
}
