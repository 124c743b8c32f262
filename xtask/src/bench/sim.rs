//! How long `sim` takes for an hour of virtual time. Its peer is real time.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::figures::{children_cpu_micros, print_line};

/// Each round has another seed, and so other faults.
pub fn measure(program: &Path, rounds: u32) -> Result<()> {
    let folder = tempfile::tempdir()?;
    for seed in 1..=rounds {
        let cpu = children_cpu_micros();
        let words = ["sim", "--for=1h", "--seeds=1", "--no-shrink", "--output=json", &format!("--seed={seed}"), "--report"];
        let output = Command::new(program).args(words).arg(folder.path()).output()?;
        ensure!(output.status.success(), "seed {seed} did not pass: {}", String::from_utf8_lossy(&output.stderr));
        let result: Value = serde_json::from_slice(&output.stdout)?;
        let number = |field| result[field].as_f64().with_context(|| format!("the result has no {field}"));
        print_line(&json!({
            "bench": "sim",
            "seed": seed,
            "seconds": number("seconds")?,
            "cpu_seconds": (children_cpu_micros() - cpu) as f64 / 1e6,
            "times_real_time": number("virtualSeconds")? / number("seconds")?,
            "average_pods": result["runs"][0]["averagePods"],
            "faults": result["leastFaultsWithEffect"],
            "rollouts": result["counts"]["rollouts"],
        }));
    }
    Ok(())
}
