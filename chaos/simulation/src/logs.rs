//! The log lines and the panics of a run's processes.

use balsa_checks::Operation;
use balsa_process::simulation;
use parking_lot::Mutex;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;

use crate::journal;

/// A process has one run.
static PANICS: Mutex<Vec<Operation>> = Mutex::new(Vec::new());

/// Prints the processes' logs to standard error, each line with its virtual time and its process.
pub fn print() {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("info,openraft=error"));
    let prefix: fn(&mut Writer<'_>) -> std::fmt::Result = |line| {
        let process = simulation::current();
        write!(line, "{:9.3} {:12}", balsa_simulator::elapsed().as_secs_f64(), process.as_ref().map_or("", |one| one.name()))
    };
    tracing_subscriber::fmt().with_env_filter(filter).with_timer(prefix).with_ansi(false).with_writer(std::io::stderr).init();
}

/// Records the panics of simulated processes, also those that fail only one request or object.
pub fn record_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        if let Some(process) = simulation::current() {
            PANICS.lock().push(Operation::at(journal::now(), process.name(), panic.to_string().replace('\n', " ")));
        }
    }));
}

pub fn panics() -> Vec<Operation> {
    PANICS.lock().clone()
}
