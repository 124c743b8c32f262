//! How long `chaos check` takes for 10,000 and 100,000 transactions, from the program's start to its verdict.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Result, ensure};
use serde_json::json;

use super::figures::{children_cpu_micros, percentile, print_line};

const CLIENTS: u64 = 10;
/// Transactions use so many keys at a time.
const KEYS: u64 = 8;
/// After so many transactions, a new key replaces the oldest. A list then gets about 30 elements.
const TRANSACTIONS_PER_KEY: u64 = 24;

/// The same number for the same arguments.
fn draw(what: &str, transaction: u64, step: u64, below: u64) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((what, transaction, step)) % below
}

/// A history in EDN, in which all clients call at once and are served in turn. With `is_stale`, a read in five misses the last append.
fn history(transactions: u64, is_stale: bool) -> String {
    let mut lists: HashMap<u64, Vec<u64>> = HashMap::new();
    let mut text = String::new();
    let mut answers = String::new();
    for number in 0..transactions {
        let mut call = String::new();
        let mut answer = String::new();
        let mut written = Vec::new();
        for step in 0..=draw("steps", number, 0, 4) {
            let key = number / TRANSACTIONS_PER_KEY + draw("key", number, step, KEYS);
            let list = lists.entry(key).or_default();
            if draw("kind", number, step, 2) == 0 {
                list.push(list.len() as u64 + 1);
                written.push(key);
                let append = format!("[:append {key} {}]", list.len());
                call += &append;
                answer += &append;
            } else {
                let misses = is_stale && !written.contains(&key) && draw("stale", number, step, 5) == 0;
                call += &format!("[:r {key} nil]");
                answer += &format!("[:r {key} {:?}]", &list[..list.len().saturating_sub(misses.into())]);
            }
        }
        let process = number % CLIENTS;
        text += &format!("{{:process {process}, :type :invoke, :f :txn, :value [{call}]}}\n");
        answers += &format!("{{:process {process}, :type :ok, :f :txn, :value [{answer}]}}\n");
        if process == CLIENTS - 1 {
            text += &std::mem::take(&mut answers);
        }
    }
    text + &answers
}

pub fn measure(program: &Path, rounds: u32) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    for (workload, is_stale) in [("valid", false), ("anomalies", true)] {
        for transactions in [10_000, 100_000] {
            std::fs::write(&file, history(transactions, is_stale))?;
            let cpu = children_cpu_micros();
            let mut times = Vec::new();
            for _ in 0..rounds.max(1) {
                let began = Instant::now();
                let words = ["chaos", "check", "--model=list-append", "--isolation=strict-serializable"];
                let output = Command::new(program).args(words).arg(file.path()).output()?;
                times.push(began.elapsed().as_secs_f64());
                ensure!(output.status.code() == Some(is_stale.into()), "wrong verdict for {workload}: {output:?}");
            }
            times.sort_by(f64::total_cmp);
            print_line(&json!({
                "bench": "transactions",
                "workload": workload,
                "transactions": transactions,
                "median_seconds": percentile(&times, 50.0),
                "cpu_seconds": (children_cpu_micros() - cpu) as f64 / 1e6 / times.len() as f64,
            }));
        }
    }
    Ok(())
}
