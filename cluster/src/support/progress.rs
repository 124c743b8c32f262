//! What `up` shows while it works: one line per step, with how long it took.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use balsa_host::duration;
use balsa_terminal::{Line, Style, eprint, progress};

/// Shows steps and remembers the total.
pub struct Progress {
    started: Instant,
}

impl Progress {
    /// Starts the clock.
    pub fn start() -> Self {
        Self { started: Instant::now() }
    }

    /// Runs one step. It may return a note that is shown behind the time; `say` replaces the text of the running step
    /// on a terminal and is silent elsewhere.
    pub fn run<T>(&self, title: &str, step: impl FnOnce(&dyn Fn(&str)) -> Result<(T, String)>) -> Result<T> {
        let started = Instant::now();
        let activity = progress::begin(title);
        let result = step(&|text| activity.set(format!("{title}: {text}")));
        drop(activity);
        let (style, mark) = if result.is_ok() { (Style::Good, '✓') } else { (Style::Bad, '✗') };
        let line = Line::from("  ").with(style, mark).plain(" ").hang().plain(format!("{title:<26} "));
        let line = line.with(Style::Dim, format!("{:>10}", duration(started.elapsed())));
        let note = result.as_ref().map_or("", |(_, note)| note);
        eprint(if note.is_empty() { line } else { line.plain("  ").aside(format!("({note})")) });
        result.map(|(value, _)| value).with_context(|| title.to_owned())
    }

    /// Since the start.
    pub fn total(&self) -> Duration {
        self.started.elapsed()
    }
}
