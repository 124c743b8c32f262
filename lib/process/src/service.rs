//! A service as a process: logging, flags, and a run that ends by itself or with a signal.

use std::ffi::OsString;
use std::future::Future;

use anyhow::Context as _;
use clap::Parser;
use tokio_util::sync::CancellationToken;

use crate::{failpoint, memory, shutdown, telemetry};

/// Runs a service whose flags are `C`. `arguments` begin with the program's name.
///
/// # Errors
/// What ended the service before it was asked to stop.
pub fn main<C, F>(arguments: Vec<OsString>, run: impl FnOnce(C, CancellationToken) -> F) -> anyhow::Result<()>
where
    C: Parser,
    F: Future<Output = anyhow::Result<()>>,
{
    main_with_workers(arguments, |_| memory::default_workers(), run)
}

/// [`main`], with as many worker threads as the flags call for.
///
/// # Errors
/// What ended the service before it was asked to stop.
pub fn main_with_workers<C, F>(
    arguments: Vec<OsString>,
    workers: impl FnOnce(&C) -> usize,
    run: impl FnOnce(C, CancellationToken) -> F,
) -> anyhow::Result<()>
where
    C: Parser,
    F: Future<Output = anyhow::Result<()>>,
{
    telemetry::init();
    let config = C::parse_from(arguments);
    until_signal_with_workers(workers(&config), |stop| run(config, stop))
}

/// Runs on a runtime of its own until the future ends; the token is cancelled by SIGTERM and SIGINT.
///
/// # Errors
/// What the future ended with.
pub fn until_signal<F>(run: impl FnOnce(CancellationToken) -> F) -> anyhow::Result<()>
where
    F: Future<Output = anyhow::Result<()>>,
{
    until_signal_with_workers(memory::default_workers(), run)
}

/// Raises the soft limit to the hard one, as Go's runtime does: shells and Docker Engine 29 start a process with 1024, macOS with 256.
pub fn raise_open_file_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    // macOS reports no hard limit, and may refuse a soft one above its OPEN_MAX.
    let current = maximum.or(Some(10_240));
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current, maximum }) {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}

/// How many files this process may have open.
pub fn open_file_limit() -> usize {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    limit.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX)
}

/// [`until_signal`] on `workers` threads, unless `TOKIO_WORKER_THREADS` is set.
///
/// # Errors
/// What the future ended with.
pub fn until_signal_with_workers<F>(workers: usize, run: impl FnOnce(CancellationToken) -> F) -> anyhow::Result<()>
where
    F: Future<Output = anyhow::Result<()>>,
{
    raise_open_file_limit();
    memory::Profile::Small.tune_allocators();
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        builder.worker_threads(workers);
    }
    builder.thread_keep_alive(memory::SPARE_THREAD_LIFETIME);
    let runtime = builder.enable_all().on_thread_park(memory::release_thread).build();
    runtime.context("cannot start the runtime's threads")?.block_on(async {
        failpoint::follow()?;
        let service = run(shutdown::on_signal()?);
        tokio::select! {
            result = service => result,
            never = memory::release_periodically() => match never {},
        }
    })
}
