//! What a panic ends: the process, unless it happens inside [`catch`] or [`contain`].
//!
//! A retry carries the same input to every replica, so a request or an object that causes a panic must fail alone. Everywhere
//! else, and in the whole store, a task that died would leave half a process. So would half-changed shared state: see
//! [`crate::lock`].

use std::any::Any;
use std::cell::Cell;
use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::sync::LazyLock;
use std::task::Poll;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

use crate::backoff::Backoff;

/// Rust's exit code after a panic.
const EXIT_CODE: i32 = 101;

/// If this variable is set, an object named `panic-in-UNIT` causes a panic there. For tests of the built program.
const PLANT_VARIABLE: &str = "BALSA_PLANT_PANICS";

static CONTAINED: LazyLock<Family<[(&str, &str); 1], Counter>> = LazyLock::new(Family::default);

thread_local! {
    /// Whether this thread runs inside [`catch`].
    static IS_CAUGHT: Cell<bool> = const { Cell::new(false) };
}

/// What fails in place of the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// One request or stream of the API server.
    Request,
    /// Reading one object into a cache.
    Decoder,
    /// One key of a controller.
    Reconciler,
    /// One pod or change in the scheduler.
    Scheduler,
    /// One pod on its node.
    PodWorker,
    /// A background loop, which starts again.
    Loop,
}

impl Unit {
    fn name(self) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Decoder => "decoder",
            Self::Reconciler => "reconciler",
            Self::Scheduler => "scheduler",
            Self::PodWorker => "pod-worker",
            Self::Loop => "loop",
        }
    }
}

/// A panic that was contained.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a bug in Balsa caused a panic: {0}")]
pub struct Panic(String);

impl Panic {
    /// Passes it on to the enclosing [`catch`], which does not count it again.
    pub fn resume(self) -> ! {
        std::panic::resume_unwind(Box::new(self))
    }
}

/// Makes every panic outside [`catch`] end the process.
pub(crate) fn install_hook() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        if !IS_CAUGHT.get() {
            std::process::exit(EXIT_CODE);
        }
    }));
}

/// Ends the process although the panic that is unwinding would be caught.
pub(crate) fn escalate() {
    // Outside `catch` the hook has ended the process already. Tests have no hook, and only the one test fails.
    if IS_CAUGHT.get() {
        tracing::error!("a panic left shared state half changed, exiting");
        std::process::exit(EXIT_CODE);
    }
}

/// Runs `work`. A panic in it is counted and returned; the caller logs it with the object that failed.
pub fn catch<T>(unit: Unit, work: impl FnOnce() -> T) -> Result<T, Panic> {
    let was_caught = IS_CAUGHT.replace(true);
    // Shared state is behind the locks of `crate::lock`. The caller drops whatever else `work` was changing.
    let outcome = std::panic::catch_unwind(AssertUnwindSafe(work));
    IS_CAUGHT.set(was_caught);
    outcome.map_err(|payload| count(unit, payload))
}

fn count(unit: Unit, payload: Box<dyn Any + Send>) -> Panic {
    if let Some(resumed) = payload.downcast_ref::<Panic>() {
        return resumed.clone();
    }
    CONTAINED.get_or_create(&[("unit", unit.name())]).inc();
    let formatted = payload.downcast_ref::<String>().map(String::as_str);
    let literal = payload.downcast_ref::<&str>().copied();
    Panic(formatted.or(literal).unwrap_or("no message").to_owned())
}

/// [`catch`] for a future, but not for the tasks that it spawns. It comes pinned, so that it is not stored twice.
pub async fn contain<T>(unit: Unit, mut work: impl Future<Output = T> + Unpin) -> Result<T, Panic> {
    std::future::poll_fn(|context| match catch(unit, || std::pin::Pin::new(&mut work).poll(context)) {
        Ok(polled) => polled.map(Ok),
        Err(panic) => Poll::Ready(Err(panic)),
    })
    .await
}

/// The waits between attempts at something that panicked.
pub fn backoff() -> Backoff {
    Backoff::new(Duration::from_secs(1), Duration::from_secs(300))
}

/// Runs a background loop to its end, and starts it again after a panic.
pub async fn restart_after_panic<F: Future<Output = ()> + Unpin>(name: &str, start: impl Fn() -> F) {
    let mut backoff = backoff();
    while let Err(panic) = contain(Unit::Loop, start()).await {
        tracing::error!(task = name, %panic, "task failed, restarting");
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

/// Panics if `PLANT_VARIABLE` is set and `object` is named for this unit.
pub fn planted(unit: Unit, object: &dyn Display) {
    static IS_ON: LazyLock<bool> = LazyLock::new(|| std::env::var_os(PLANT_VARIABLE).is_some());
    if *IS_ON && object.to_string().ends_with(&format!("panic-in-{}", unit.name())) {
        panic!("planted by {PLANT_VARIABLE}");
    }
}

/// Shows the count of contained panics in `registry`.
pub fn register(registry: &mut Registry) {
    registry.register("balsa_contained_panics", "Panics that failed one request or object", CONTAINED.clone());
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::lock::Mutex;

    const CASE_VARIABLE: &str = "BALSA_TEST_PANIC_CASE";

    #[tokio::test]
    async fn a_panic_becomes_an_error_and_is_counted_once() {
        let inner = Box::pin(async {
            tokio::task::yield_now().await;
            catch(Unit::PodWorker, || panic!("overflow {}", 1)).unwrap_or_else(|panic| panic.resume())
        });
        assert_eq!(contain(Unit::PodWorker, inner).await, Err::<(), _>(Panic("overflow 1".to_owned())));
        assert_eq!(contain(Unit::PodWorker, Box::pin(async { 7 })).await, Ok(7));
        let mut registry = Registry::default();
        register(&mut registry);
        assert!(crate::metrics::text(&registry).contains("balsa_contained_panics_total{unit=\"pod-worker\"} 1"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_loop_starts_again_after_a_panic() {
        let starts = Cell::new(0);
        let start = || {
            Box::pin(async {
                starts.set(starts.get() + 1);
                assert!(starts.get() == 3, "not yet");
            })
        };
        restart_after_panic("test", start).await;
        assert_eq!(starts.get(), 3);
    }

    fn run_case(case: &str) {
        install_hook();
        let shared = Mutex::new(0);
        let outcome = match case {
            "outside" => std::thread::spawn(|| panic!("outside")).join().map_err(drop),
            "reading" => catch(Unit::Request, || assert_eq!(*shared.lock(), 1)).map_err(drop),
            _ => catch(Unit::Request, || {
                let mut value = shared.lock();
                *value += 1;
                assert_eq!(*value, 0);
            })
            .map_err(drop),
        };
        assert!(outcome.is_err());
        println!("survived");
    }

    /// Runs itself once for each case, because the hook belongs to the whole process.
    #[test]
    fn the_process_ends_unless_the_panic_is_caught_and_changed_nothing_shared() {
        if let Ok(case) = std::env::var(CASE_VARIABLE) {
            return run_case(&case);
        }
        for (case, survives) in [("outside", false), ("reading", true), ("changing", false)] {
            let mut command = Command::new(std::env::current_exe().unwrap());
            let output = command.args(["the_process_ends_unless", "--nocapture"]).env(CASE_VARIABLE, case).output().unwrap();
            assert_eq!(output.status.code(), Some(if survives { 0 } else { EXIT_CODE }), "{case}");
            assert_eq!(String::from_utf8_lossy(&output.stdout).contains("survived"), survives, "{case}");
        }
    }
}
