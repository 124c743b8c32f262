//! Starts tasks as tokio does. In a [`simulation`] they belong to the process that starts them.

use futures::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, JoinError, JoinHandle};

use crate::simulation;

/// Prepares a future for any of tokio's ways to spawn. It is boxed, so tokio's code is compiled once for each type of result.
pub fn own<T: Send + 'static>(task: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    let Some(process) = simulation::current() else { return task };
    let (sender, result) = oneshot::channel();
    let adopted = process.adopt(Box::pin(async move { drop(sender.send(task.await)) }));
    Box::pin(async move {
        adopted.await;
        match result.await {
            Ok(result) => result,
            // The process has exited.
            Err(_) => std::future::pending().await,
        }
    })
}

/// Like `tokio::spawn`.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(own(Box::pin(task)))
}

/// Like tokio's `spawn_blocking`. A simulation has one thread, so `work` must not wait for another task.
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    let work: Box<dyn FnOnce() -> T + Send> = Box::new(work);
    if simulation::current().is_some() { spawn(async move { work() }) } else { tokio::task::spawn_blocking(work) }
}

/// [`spawn`] for hyper and tonic.
#[derive(Debug, Clone, Copy)]
pub struct Executor;

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        spawn(task);
    }
}

/// Like tokio's `JoinSet`, with the same methods. Dropping it aborts its tasks.
#[derive(Debug)]
pub struct JoinSet<T>(tokio::task::JoinSet<T>);

impl<T> Default for JoinSet<T> {
    fn default() -> Self {
        Self(tokio::task::JoinSet::new())
    }
}

impl<T: Send + 'static> JoinSet<T> {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn spawn(&mut self, task: impl Future<Output = T> + Send + 'static) -> AbortHandle {
        self.0.spawn(own(Box::pin(task)))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub async fn join_next(&mut self) -> Option<Result<T, JoinError>> {
        self.0.join_next().await
    }

    pub fn try_join_next(&mut self) -> Option<Result<T, JoinError>> {
        self.0.try_join_next()
    }

    pub async fn join_all(self) -> Vec<T> {
        self.0.join_all().await
    }

    pub fn abort_all(&mut self) {
        self.0.abort_all();
    }

    pub async fn shutdown(&mut self) {
        self.0.shutdown().await;
    }
}
