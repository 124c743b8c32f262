//! Times a request, with and without its waits for what the server does not answer for: flow control's queues and webhooks.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;

tokio::task_local! {
    static WAITS: Cell<Waits>;
}

/// Waits that overlap, as those for validating webhooks do, count once.
#[derive(Clone, Copy, Default)]
struct Waits {
    open: u32,
    /// When the first of the open ones began.
    since: Option<Instant>,
    total: Duration,
}

/// How long a request took.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Took {
    /// All of it.
    pub whole: Duration,
    /// Without each [`Wait`].
    pub own: Duration,
}

/// Runs a request and times it. It takes a reference, so that the request's large future is not copied.
pub async fn timed<F: Future>(request: std::pin::Pin<&mut F>) -> (F::Output, Took) {
    let start = Instant::now();
    let (output, waited) = WAITS.scope(Cell::default(), async { (request.await, WAITS.with(Cell::get).total) }).await;
    let whole = start.elapsed();
    (output, Took { whole, own: whole.saturating_sub(waited) })
}

/// Lasts until it is dropped. Outside of [`timed`] it does nothing.
#[must_use]
pub struct Wait(());

fn change(how: impl FnOnce(&mut Waits)) {
    let changed = WAITS.try_with(|cell| {
        let mut waits = cell.get();
        how(&mut waits);
        cell.set(waits);
    });
    changed.ok();
}

impl Wait {
    /// From now.
    pub fn begin() -> Self {
        change(|waits| {
            waits.open += 1;
            waits.since.get_or_insert_with(Instant::now);
        });
        Self(())
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        change(|waits| {
            waits.open = waits.open.saturating_sub(1);
            if let Some(since) = waits.since.take_if(|_| waits.open == 0) {
                waits.total += since.elapsed();
            }
        });
    }
}
