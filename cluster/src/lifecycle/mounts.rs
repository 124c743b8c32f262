//! Whether the engine's machine has the files that nodes are to mount.
//!
//! An engine in a virtual machine may not see a path of this computer. A node would then create it, and start with an empty folder.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Result, bail};
use balsa_terminal::warning;

use crate::definition::layout::Layout;
use crate::docker::engine::Engine;
use crate::docker::probe;

fn sources(layout: &Layout) -> BTreeSet<PathBuf> {
    layout.node_shapes.values().flat_map(|shape| &shape.mounts).map(|mount| mount.host_path.clone()).collect()
}

/// Refuses a new mount of a path that has content here and none there. A cluster that has it already gets a warning.
pub fn check(engine: &Engine, current: Option<&Layout>, layout: &Layout) -> Result<()> {
    let filled = Vec::from_iter(sources(layout).into_iter().filter(|path| probe::has_content(path)));
    if filled.is_empty() {
        return Ok(());
    }
    let known = current.map(sources).unwrap_or_default();
    for path in probe::without_content(engine, &filled)? {
        let problem = format!(
            "the engine does not see {}, so its mount in the node is empty: use a folder that the engine's virtual machine shares \
             under the same path, such as one in your home folder on a Mac",
            path.display()
        );
        if !known.contains(&path) {
            bail!(problem);
        }
        warning!("{problem}");
    }
    Ok(())
}
