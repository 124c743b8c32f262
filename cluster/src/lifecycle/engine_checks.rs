//! The first steps of `up` and `join`: finding the engine, and whether it can run this cluster.

use std::path::Path;

use anyhow::Result;
use balsa_terminal::warning;

use crate::definition::layout::Layout;
use crate::docker::engine::{self, Engine};
use crate::docker::probe;
use crate::plan::capabilities;
use crate::support::progress::Progress;

/// An engine that has to be started writes its log to `folder`.
pub fn connect(folder: &Path, progress: &Progress) -> Result<Engine> {
    progress.run("engine", |say| {
        let (engine, _) = engine::ensure(folder, say)?;
        probe::check_platform(&engine)?;
        let name = engine.name()?;
        Ok((engine, name))
    })
}

/// Runs the probe, refuses settings that need what the engine lacks, and tells the user of the rest once.
pub fn measure(engine: &Engine, layout: &Layout, progress: &Progress) -> Result<()> {
    let is_told = engine.lacks.get().is_some();
    let lacks = progress.run("probe", |_| Ok((probe::probe(engine, layout)?, String::new())))?;
    capabilities::check(layout, &lacks).map_err(anyhow::Error::msg)?;
    if !is_told {
        for sentence in lacks.sentences() {
            warning!("{sentence}");
        }
    }
    Ok(())
}
