//! What `story`, `at`, `diff`, `why` and `open` look at: a cluster, or the history of a simulated run.

use std::path::PathBuf;

use anyhow::Result;
use balsa_cluster::connect::access::Access;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::state::select::Flags;
use clap::Args;

use crate::services::ServedRun;

#[derive(Args, Debug, Clone)]
pub struct Source {
    /// Look at the run that `sim` has saved in this folder, in place of any cluster.
    #[arg(long, value_name = "FOLDER")]
    pub run: Option<PathBuf>,
    #[command(flatten)]
    pub cluster: Flags,
}

pub struct Opened {
    pub layout: Layout,
    pub access: Access,
    _served: Option<ServedRun>,
}

impl Source {
    pub fn open(&self) -> Result<Opened> {
        if let Some(folder) = &self.run {
            let (served, layout) = ServedRun::start(folder)?;
            return Ok(Opened { access: Access::direct(&layout)?, layout, _served: Some(served) });
        }
        let layout = self.cluster.find()?;
        Ok(Opened { access: Access::open(&layout)?, layout, _served: None })
    }

    /// For the end of a suggested command: nothing, or ` --run FOLDER`.
    pub fn run_flag(&self) -> String {
        let flag = |folder: &PathBuf| format!(" --run {}", balsa_cluster::shell_word(&folder.to_string_lossy()));
        self.run.as_ref().map(flag).unwrap_or_default()
    }
}
