//! Virtual time and seeded hashing for all code on a simulation's thread, libraries included.
//!
//! The linker sends the program's calls of `clock_gettime` and `getrandom` here (`build.rs`). The standard library reads its clocks
//! with the first. The second gives the keys of its hash maps, from which tokio also derives the order of `select!`. On every
//! other thread both go on to the C library.

#![allow(unsafe_code, reason = "these functions stand in for the C library's")]

use std::cell::Cell;
use std::hash::RandomState;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nix::libc::{CLOCK_MONOTONIC, CLOCK_REALTIME, c_int, c_uint, clockid_t, timespec};
use nix::sys::time::TimeSpec;

/// The wall time at which every run begins: 2026-01-01T00:00:00Z.
pub const EPOCH: Duration = Duration::from_secs(1_767_225_600);
/// The monotonic time then. Code may subtract from it.
const UPTIME: Duration = Duration::from_hours(1000);

thread_local! {
    /// A copy of the runtime's clock. The allocator reads the time too, so these functions cannot ask tokio.
    static ELAPSED: Cell<Option<Duration>> = const { Cell::new(None) };
    static HAS_GIVEN_BYTES: Cell<bool> = const { Cell::new(false) };
}

unsafe extern "C" {
    fn __real_clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int;
    fn __real_getrandom(buffer: *mut u8, length: usize, flags: c_uint) -> isize;
}

#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let now = match (ELAPSED.get(), clock) {
        (Some(elapsed), CLOCK_REALTIME) => EPOCH + elapsed,
        (Some(elapsed), CLOCK_MONOTONIC) => UPTIME + elapsed,
        // SAFETY: the caller meant these arguments for that function.
        _ => return unsafe { __real_clock_gettime(clock, time) },
    };
    // SAFETY: the caller gives a place for one `timespec`.
    unsafe { time.write(*TimeSpec::from(now).as_ref()) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_getrandom(buffer: *mut u8, length: usize, flags: c_uint) -> isize {
    // A thread asks once for the keys of all its hash maps. Later calls may be for secrets, and stay random.
    if ELAPSED.get().is_none() || HAS_GIVEN_BYTES.replace(true) {
        // SAFETY: the caller meant these arguments for that function.
        return unsafe { __real_getrandom(buffer, length, flags) };
    }
    for offset in 0..length {
        // SAFETY: the caller gives `length` bytes.
        unsafe { buffer.add(offset).write(balsa_chance::random()) };
    }
    length.cast_signed()
}

/// Takes over on this thread, which must be new. An error names what still comes from the machine.
pub fn take_over() -> Result<(), &'static str> {
    set_elapsed(Duration::ZERO);
    let _first = RandomState::new();
    if !HAS_GIVEN_BYTES.get() {
        return Err("the keys of hash maps");
    }
    if SystemTime::now() != UNIX_EPOCH + EPOCH {
        return Err("the time");
    }
    Ok(())
}

pub fn set_elapsed(elapsed: Duration) {
    ELAPSED.set(Some(elapsed));
}

/// The virtual time since the run began.
pub fn elapsed() -> Duration {
    ELAPSED.get().unwrap_or_default()
}
