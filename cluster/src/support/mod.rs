//! Files, archives, locks, terminal output and the async runtime.

pub mod archive;
pub mod files;
pub mod lock;
pub mod progress;
pub mod runtime;
pub(crate) mod shell;
pub mod system;
