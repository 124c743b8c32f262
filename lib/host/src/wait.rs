//! Waiting in a thread for a condition, with a deadline.

use std::time::{Duration, Instant};

/// Asks `condition` again after each `pause`. Returns whether it came true within `limit`.
pub fn until(limit: Duration, pause: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + limit;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        std::thread::sleep(pause);
    }
    true
}
