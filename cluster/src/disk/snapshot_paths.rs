//! Where the snapshot commands work in a cluster's state.
//!
//! The folder of a switch has `new` and `old`, and its own name says how far the switch has got:
//!
//! | name | meaning |
//! |---|---|
//! | `staged` | The new state is being written. The cluster has not been touched |
//! | `leaving` | The switch is decided, and the cluster's files are moving to `old` |
//! | `entering` | The files of `new` are moving into the cluster |
//! | `undo` | It is done |
//! | `interim` | It is done, and has repeated an unfinished command. The `undo` of that command stays |

use std::path::{Path, PathBuf};

/// In a cluster's state: what the snapshot commands keep there.
pub const FOLDER: &str = ".snapshot";

pub(super) const STAGED: &str = "staged";
pub(super) const LEAVING: &str = "leaving";
pub(super) const ENTERING: &str = "entering";
pub(super) const UNDO: &str = "undo";
pub(super) const INTERIM: &str = "interim";
/// What `undo` or `interim` held before the last switch.
pub(super) const DISCARDED: &str = "discarded";

pub(super) fn phase(state: &Path, name: &str) -> PathBuf {
    state.join(FOLDER).join(name)
}

/// Where the new state is written.
pub fn staged(state: &Path) -> PathBuf {
    phase(state, STAGED).join("new")
}

/// The state before the last switch.
pub fn previous(state: &Path) -> PathBuf {
    phase(state, UNDO).join("old")
}

/// The file that lists the containers that a save has frozen.
pub fn frozen(state: &Path) -> PathBuf {
    phase(state, "frozen")
}

/// Whether a save or a switch has begun and not ended.
pub fn is_interrupted(state: &Path) -> bool {
    frozen(state).exists() || phase(state, LEAVING).exists() || phase(state, ENTERING).exists()
}
