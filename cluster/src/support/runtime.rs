//! The async runtime of commands.

use anyhow::{Context as _, Result};
use tokio::runtime::{Builder, Runtime};

/// Two threads: a command mostly waits.
pub fn new() -> Result<Runtime> {
    Builder::new_multi_thread().worker_threads(2).enable_all().build().context("cannot start the async runtime")
}
