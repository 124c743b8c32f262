//! The long-lived tasks of a service. Each has a name; one that fails or exits early stops the service and is named in the error.

use std::collections::HashMap;
use std::pin::Pin;

use anyhow::{Result, anyhow};
use tokio::task::Id;
use tokio_util::sync::CancellationToken;

use crate::task::JoinSet;

/// What a task may return: nothing, or a `Result`.
pub trait TaskOutput {
    /// The task's error, if it has one.
    fn into_result(self) -> Result<()>;
}

impl TaskOutput for () {
    fn into_result(self) -> Result<()> {
        Ok(())
    }
}

impl<E: Into<anyhow::Error>> TaskOutput for Result<(), E> {
    fn into_result(self) -> Result<()> {
        self.map_err(Into::into)
    }
}

/// Boxed, so that the runtime's code for a task is compiled once instead of once per task.
type Task = Pin<Box<dyn Future<Output = Result<()>> + Send>>;

/// A set of named tasks. Dropping it aborts them.
#[derive(Debug)]
pub struct Tasks {
    stop: CancellationToken,
    running: JoinSet<Result<()>>,
    names: HashMap<Id, &'static str>,
}

impl Tasks {
    /// Every task must return once `stop` is cancelled. [`Self::join`] cancels it at the first failure.
    pub fn new(stop: &CancellationToken) -> Self {
        Self { stop: stop.clone(), running: JoinSet::new(), names: HashMap::new() }
    }

    /// Starts a task that must run until the service stops.
    pub fn spawn(&mut self, name: &'static str, task: impl Future<Output: TaskOutput> + Send + 'static) {
        self.start(name, false, Box::pin(async move { task.await.into_result() }));
    }

    /// Starts a task that may finish while the service keeps running. An error still stops the service.
    pub fn spawn_finite(&mut self, name: &'static str, task: impl Future<Output: TaskOutput> + Send + 'static) {
        self.start(name, true, Box::pin(async move { task.await.into_result() }));
    }

    fn start(&mut self, name: &'static str, may_finish: bool, task: Task) {
        let stop = self.stop.clone();
        let handle = self.running.spawn(async move {
            match (task.await, stop.is_cancelled()) {
                (Ok(()), is_stopping) if is_stopping || may_finish => Ok(()),
                (Ok(()), _) => Err(anyhow!("task {name} exited unexpectedly")),
                (Err(error), false) => Err(anyhow!("task {name} exited unexpectedly: {error:#}")),
                (Err(error), true) => Err(anyhow!("task {name} failed: {error:#}")),
            }
        });
        self.names.insert(handle.id(), name);
    }

    /// Waits for all tasks.
    ///
    /// # Errors
    /// The first task that failed, panicked or exited early. Later failures are logged.
    pub async fn join(mut self) -> Result<()> {
        let mut result = Ok(());
        while let Some(joined) = self.running.join_next().await {
            let error = match joined {
                Ok(Ok(())) => continue,
                Ok(Err(error)) => error,
                Err(panic) => anyhow!("task {} exited unexpectedly: {panic}", self.names[&panic.id()]),
            };
            self.stop.cancel();
            match result {
                Ok(()) => result = Err(error),
                Err(_) => tracing::error!(%error, "another task failed during shutdown"),
            }
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs `task` beside one that returns only when the service stops.
    async fn error_of(task: impl Future<Output = Result<()>> + Send + 'static) -> String {
        let stop = CancellationToken::new();
        let mut tasks = Tasks::new(&stop);
        tasks.spawn("server", stop.cancelled_owned());
        tasks.spawn("lease", task);
        tasks.join().await.expect_err("the task ends early").to_string()
    }

    #[tokio::test]
    async fn an_early_exit_stops_the_other_tasks_and_is_named() {
        assert_eq!(error_of(async { Ok(()) }).await, "task lease exited unexpectedly");
        let failing = async { Err(anyhow!("refused").context("cannot renew")) };
        assert_eq!(error_of(failing).await, "task lease exited unexpectedly: cannot renew: refused");
        let panicked = error_of(async { panic!("overflow") }).await;
        assert!(panicked.starts_with("task lease exited unexpectedly") && panicked.contains("overflow"), "{panicked}");
    }

    #[tokio::test]
    async fn a_finite_task_does_not_stop_the_service() {
        let stop = CancellationToken::new();
        let mut tasks = Tasks::new(&stop);
        tasks.spawn_finite("bootstrap", async {});
        assert!(tasks.join().await.is_ok());
        assert!(!stop.is_cancelled());
    }

    #[tokio::test]
    async fn during_shutdown_only_errors_are_reported() {
        let stop = CancellationToken::new();
        stop.cancel();
        let mut tasks = Tasks::new(&stop);
        tasks.spawn("server", async {});
        tasks.spawn("flush", async { Err(anyhow!("disk full")) });
        assert_eq!(tasks.join().await.expect_err("flush fails").to_string(), "task flush failed: disk full");
    }
}
