//! Logging: one line per event to standard error, level by `RUST_LOG` (default `info`).
//!
//! A span around each request, reconcile, scheduling cycle and pod sync puts its object on every line that is logged inside.
//! These spans have the level `error`, so that no level of `RUST_LOG` shows a line without its object.

use tracing_subscriber::EnvFilter;

/// Sets up logging for a process. To be called once, first thing in `main`.
pub fn init() {
    init_with("info");
}

/// [`init`] with another filter for when `RUST_LOG` is not set.
pub fn init_with(default_filter: &str) {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(default_filter));
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(|| crate::recent_log::Tee).with_ansi(false).init();
    crate::panic::install_hook();
}
