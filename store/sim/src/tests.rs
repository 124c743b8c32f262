//! Fixed seeds, fresh seeds, and the same seed twice.
//!
//! `BALSA_SIM_SEEDS=10000` runs so many, from `BALSA_SIM_FROM` on; `BALSA_SIM_SEED=7` runs one and shows its log.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use crate::run::{self, Report, number};
use crate::scenario;

fn explain(seed: u64, report: &Report) -> String {
    let tail: Vec<&str> = report.log.lines().rev().take(40).collect();
    format!(
        "seed {seed} breaks the store (BALSA_SIM_SEED={seed} cargo test -p balsa-store-sim one_seed -- --nocapture):\n{}\n...\n{}",
        report.listed(),
        tail.into_iter().rev().collect::<Vec<_>>().join("\n")
    )
}

/// Runs seeds on two threads; the first that fails, if any, and how many calls there were.
fn search(from: u64, count: u64, all: bool) -> (u64, Vec<(u64, Report)>) {
    let (next, calls) = (AtomicU64::new(from), AtomicU64::new(0));
    let failed = parking_lot::Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..number("BALSA_SIM_THREADS").unwrap_or(2) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= from + count || (!all && !failed.lock().is_empty()) {
                        return;
                    }
                    let report = run::seed(seed, None);
                    calls.fetch_add(report.calls as u64, Ordering::Relaxed);
                    let failed_here = report.wrong(None).is_some();
                    if !report.violations.is_empty() && (all || !failed_here) {
                        eprintln!("seed {seed}: {}", report.listed().chars().take(2_000).collect::<String>());
                    }
                    if failed_here {
                        failed.lock().push((seed, report));
                    }
                    if all && (seed - from) % 500 == 499 {
                        eprintln!("{} seeds, {} failed", seed + 1 - from, failed.lock().len());
                    }
                }
            });
        }
    });
    (calls.into_inner(), failed.into_inner())
}

#[test]
fn seeds_break_no_promise() {
    let (from, count) = (number("BALSA_SIM_FROM").unwrap_or(1), number("BALSA_SIM_SEEDS").unwrap_or(150));
    let began = Instant::now();
    let (calls, mut failed) = search(from, count, number("BALSA_SIM_SEEDS").is_some());
    eprintln!("{count} seeds from {from}, {calls} calls, {} failed, {:?}", failed.len(), began.elapsed());
    failed.sort_by_key(|(seed, _)| *seed);
    if let Some((seed, report)) = failed.first() {
        panic!("{}", explain(*seed, report));
    }
    assert!(calls > 10 * count, "the clients made only {calls} calls in {count} seeds");
}

#[test]
fn one_seed() {
    let seed = number(run::SEED).unwrap_or(0);
    run::here(seed, async |notes| {
        scenario::run(if seed % 4 == 3 { 5 } else { 3 }, notes).await;
        true
    });
}

#[test]
fn a_seed_gives_the_same_run_every_time() {
    for seed in [2, 3, 1_000_003] {
        let (first, second) = (run::seed(seed, None), run::seed(seed, None));
        let differs = first.log.lines().zip(second.log.lines()).enumerate().find(|(_, (a, b))| a != b);
        assert!(differs.is_none(), "seed {seed} differs: {differs:?}");
        assert_eq!(first.log, second.log);
        assert!(first.log.len() > 10_000, "something happened");
    }
}
