//! Long computations that do not stall the runtime. A service may have a single worker thread, which also answers pings,
//! Leases and health checks.
//!
//! The computation stays on its thread, and the worker's other tasks move to a new one. That costs tens of microseconds.

use std::pin::Pin;

use tokio::runtime::{Handle, RuntimeFlavor};

/// Runs a computation that may take many milliseconds.
pub fn run<T>(work: impl FnOnce() -> T) -> T {
    // The runtimes of tests have one thread, and cannot move their tasks.
    let can_move = Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if can_move { tokio::task::block_in_place(work) } else { work() }
}

/// [`run`] if `is_long`; otherwise `work` is simply called.
pub fn run_if<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long { run(work) } else { work() }
}

/// [`run_if`] for every step of a future.
pub async fn poll_if<T>(is_long: bool, mut work: impl Future<Output = T> + Unpin) -> T {
    std::future::poll_fn(|context| run_if(is_long, || Pin::new(&mut work).poll(context))).await
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_while_the_only_worker_computes() {
        let computing = tokio::spawn(poll_if(
            true,
            Box::pin(async {
                let (sender, receiver) = mpsc::channel();
                tokio::spawn(async move { sender.send("answered") });
                receiver.recv_timeout(Duration::from_secs(20))
            }),
        ));
        assert_eq!(computing.await.unwrap(), Ok("answered"));
    }
}
