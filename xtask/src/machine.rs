//! How busy this machine is.

/// The load average of the last minute: with it figures of a noisy machine can be told from those of a quiet one.
pub fn load_average() -> f64 {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split(' ').next().and_then(|word| word.parse().ok()).unwrap_or(0.0)
}
