//! Measures how busy the engine's machine is. The load average reacts too slowly to be compared with a single outage.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::{Injector, reply};
use crate::order::Reply;

const PERIOD: Duration = Duration::from_secs(1);
const READINGS: u32 = 15;

/// From `/proc/stat`: the threads per CPU that run, or wait for a CPU or a disk, without the reader. Pure.
fn demand(stat: &str) -> f64 {
    let fields = || stat.lines().filter_map(|line| line.split_once(' '));
    let cpus = fields().filter(|(name, _)| name.starts_with("cpu") && *name != "cpu").count();
    let counts = fields().filter(|(name, _)| matches!(*name, "procs_running" | "procs_blocked"));
    let threads: u32 = counts.filter_map(|(_, count)| count.parse::<u32>().ok()).sum();
    f64::from(threads.saturating_sub(1)) / cpus.max(1) as f64
}

/// Reports the mean of each period until the tool is gone.
pub(super) fn report(injector: &Injector) -> Result<()> {
    loop {
        let began = Instant::now();
        let mut mean = 0.0;
        for _ in 0..READINGS {
            if !injector.is_wanted() {
                return Ok(());
            }
            std::thread::sleep(PERIOD / READINGS);
            mean += demand(&std::fs::read_to_string("/proc/stat")?) / f64::from(READINGS);
        }
        // A virtual machine on a busy host shows only in the time that has passed.
        reply(&Reply::Demand(began.elapsed().div_duration_f64(PERIOD).max(mean)))?;
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_demand_is_per_cpu_and_without_the_reader() {
        assert_eq!(super::demand("cpu  1 2\ncpu0 1 2\ncpu1 1 2\nprocesses 99\nprocs_running 6\nprocs_blocked 1\n"), 3.0);
    }
}
