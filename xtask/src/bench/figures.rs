//! What all benchmarks share: output lines, CPU times and percentiles.

use std::fs;

use serde_json::{Value, json};

/// The fields of `about`, with those of `figures`.
pub fn joined(about: &Value, figures: Value) -> Value {
    let mut line = about.clone();
    if let (Some(line), Value::Object(figures)) = (line.as_object_mut(), figures) {
        line.extend(figures);
    }
    line
}

/// Prints one line of results.
pub fn print_line(line: &Value) {
    println!("{line}");
}

/// The first line of every run.
pub fn machine() -> Value {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let processor = read("/proc/cpuinfo");
    let model = processor.lines().find(|line| line.starts_with("model name")).and_then(|line| line.split(": ").nth(1));
    let memory = read("/proc/meminfo");
    let kibibytes: Option<u64> = memory.lines().next().and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
    json!({
        "bench": "machine",
        "cpus": std::thread::available_parallelism().map_or(0, std::num::NonZero::get),
        "model": model.unwrap_or("unknown"),
        "memory_mib": kibibytes.unwrap_or(0) / 1024,
        "kernel": read("/proc/sys/kernel/osrelease").trim(),
        "load_average": read("/proc/loadavg").split(' ').take(3).collect::<Vec<_>>().join(" "),
    })
}

/// CPU time that a process has used so far, microseconds.
pub fn cpu_micros(process: u32) -> u64 {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    // Fields 14 and 15 of proc(5).
    cpu_fields(&stat, 11)
}

/// Two neighbouring times of a `stat` line, summed; `index` counts from behind the program's name, which may hold spaces.
pub fn cpu_fields(stat: &str, index: usize) -> u64 {
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let ticks = |index: usize| fields.get(index).and_then(|field| field.parse::<u64>().ok()).unwrap_or(0);
    // In ticks of 10 ms.
    (ticks(index) + ticks(index + 1)) * 10_000
}

/// CPU time of the programs that this one has run to their end, microseconds.
pub fn children_cpu_micros() -> u64 {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // Fields 16 and 17 of proc(5).
    cpu_fields(&stat, 13)
}

/// The value below which `percent` of the sorted figures are.
pub fn percentile(sorted: &[f64], percent: f64) -> f64 {
    let index = (sorted.len() as f64 * percent / 100.0).ceil() as usize;
    sorted.get(index.saturating_sub(1)).copied().unwrap_or(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_members_of_the_sample() {
        let sample: Vec<f64> = (1..=100).map(f64::from).collect();
        assert_eq!([50.0, 99.0, 100.0].map(|percent| percentile(&sample, percent)), [50.0, 99.0, 100.0]);
        assert_eq!(percentile(&[], 50.0), 0.0);
    }

    #[test]
    fn our_own_cpu_time_can_be_read() {
        let started = std::time::Instant::now();
        while cpu_micros(std::process::id()) == 0 {
            assert!(started.elapsed().as_secs() < 30, "no CPU time after 30 s of spinning");
        }
    }
}
