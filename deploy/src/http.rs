//! What the verbs need to ask the apiservers: the client and a runtime for it.

use anyhow::{Context as _, Result};
pub use balsa_process::https::{Answer, Api};

/// A runtime for the verbs that need one.
pub fn runtime() -> Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().context("cannot start the async runtime")
}
