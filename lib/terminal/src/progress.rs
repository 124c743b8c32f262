//! A line on standard error that shows what is running, and for how long. It appears only on a terminal, and leaves no trace.

use std::fmt::Display;
use std::io::{IsTerminal as _, Write as _, stderr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::time::{Duration, Instant};

use crate::{Line, Screen, Style};

/// Quicker work shows nothing, so that the screen does not flicker.
const DELAY: Duration = Duration::from_millis(500);
const FRAME: Duration = Duration::from_millis(125);
const SPINNER: [char; 8] = ['⠋', '⠙', '⠹', '⠸', '⠼', '⠴', '⠦', '⠇'];
const ERASE: &str = "\r\x1b[2K";

struct State {
    /// The last one is shown.
    running: Vec<Entry>,
    next_id: u64,
    is_drawn: bool,
}

struct Entry {
    id: u64,
    /// Empty for a [`pause`].
    title: String,
    began: Instant,
}

fn state() -> MutexGuard<'static, State> {
    static STATE: Mutex<State> = Mutex::new(State { running: Vec::new(), next_id: 0, is_drawn: false });
    STATE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The line for work that has taken `elapsed` so far. It stays short of the last column, because a folded line cannot be erased.
pub(crate) fn frame(title: &str, elapsed: Duration, width: usize) -> Option<Line> {
    if title.is_empty() || elapsed < DELAY {
        return None;
    }
    let spinner = SPINNER[elapsed.div_duration_f32(FRAME) as usize % SPINNER.len()];
    let time = Style::Dim.of(format!("  {} s", elapsed.as_secs()));
    let line = Line::from("  ").with(Style::Command, spinner).plain(" ").plain(title);
    Some(line.clip(width.saturating_sub(time.width() + 1)).then(time))
}

impl State {
    fn draw(&mut self) {
        let Some(entry) = self.running.last() else { return };
        let screen = Screen::stderr();
        if let Some(line) = screen.width.and_then(|width| frame(&entry.title, entry.began.elapsed(), width)) {
            self.is_drawn = stderr().write_all(format!("{ERASE}{}", line.render(screen.has_colour)).as_bytes()).is_ok();
        }
    }

    fn erase(&mut self) {
        if std::mem::take(&mut self.is_drawn) {
            stderr().write_all(ERASE.as_bytes()).ok();
        }
    }
}

/// Work that is shown until this is dropped.
#[must_use]
pub struct Activity(u64);

static IS_SILENCED: AtomicBool = AtomicBool::new(false);

/// From now on, neither the line nor messages appear on standard error.
pub fn silence() {
    IS_SILENCED.store(true, Ordering::Relaxed);
}

pub(crate) fn is_silenced() -> bool {
    IS_SILENCED.load(Ordering::Relaxed)
}

/// Whether standard error can show the line.
pub fn is_visible() -> bool {
    // On Windows, asking also switches escape sequences on.
    let has_escapes = !cfg!(windows) || console::Term::stderr().features().colors_supported();
    !is_silenced() && stderr().is_terminal() && has_escapes && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

pub fn begin(title: impl Display) -> Activity {
    static THREAD: Once = Once::new();
    if is_visible() {
        THREAD.call_once(|| {
            std::thread::spawn(|| {
                loop {
                    std::thread::sleep(FRAME);
                    state().draw();
                }
            });
        });
    }
    let mut state = state();
    let id = state.next_id;
    state.next_id += 1;
    state.erase();
    state.running.push(Entry { id, title: title.to_string(), began: Instant::now() });
    Activity(id)
}

/// Shows nothing, while a question or another program has the terminal.
pub fn pause() -> Activity {
    begin("")
}

/// Writes in place of the line, which comes back below.
pub(crate) fn interrupt<T>(write: impl FnOnce() -> T) -> T {
    let mut state = state();
    state.erase();
    write()
}

impl Activity {
    pub fn set(&self, title: impl Display) {
        if let Some(entry) = state().running.iter_mut().find(|entry| entry.id == self.0) {
            entry.title = title.to_string();
        }
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        let mut state = state();
        state.running.retain(|entry| entry.id != self.0);
        state.erase();
    }
}
