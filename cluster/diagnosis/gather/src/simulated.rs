//! What the history of a simulated run has beside the observer's record.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::definition::layout::Layout;
use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};
use serde::{Deserialize, Serialize};

/// In the folder of a run. It holds [`FILE`] and [`RECORD`].
pub const HISTORY: &str = "history";
pub const FILE: &str = "simulated-run.json";
pub const RECORD: &str = "observer";
const MAX_FILE_BYTES: u64 = 1 << 20;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Run {
    pub end: Timestamp,
    /// The names of the control plane's processes.
    pub processes: Vec<String>,
    /// Why its checks failed. The objects at its end need not show that.
    #[serde(default)]
    pub failures: Vec<String>,
}

impl Run {
    pub fn read(folder: &Path) -> Result<Self> {
        let path = folder.join(FILE);
        let read = || {
            let file = fs::metadata(&path)?;
            ensure!(file.is_file() && file.len() <= MAX_FILE_BYTES, "it is not a file of at most 1 MiB");
            Ok(serde_json::from_slice(&fs::read(&path)?)?)
        };
        read().with_context(|| format!("cannot read {}", path.display()))
    }

    pub fn write(&self, folder: &Path) -> Result<()> {
        Ok(fs::write(folder.join(FILE), serde_json::to_vec(self)?)?)
    }

    /// `None` for a real cluster. `--run` makes a state folder with this file.
    pub fn of(layout: &Layout) -> Option<Self> {
        Self::read(&layout.state).ok()
    }
}

/// The present, which for a simulated run is its end.
pub(crate) fn now(run: Option<&Run>) -> Zoned {
    run.map_or_else(Zoned::now, |run| run.end.to_zoned(TimeZone::system()))
}
