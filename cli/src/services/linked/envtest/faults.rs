//! The variables that switch on faults in envtest's API server. A suite passes its environment on, so it needs no change.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use balsa_apiserver::StandingFaults;
use balsa_chaos::values::Percent;

const WATCH_LAG: &str = "BALSA_ENVTEST_WATCH_LAG";
const CONFLICTS: &str = "BALSA_ENVTEST_CONFLICTS";
const MAX_LAG: Duration = Duration::from_secs(60);

pub fn of_environment() -> Result<StandingFaults> {
    let variable = |name| std::env::var_os(name).unwrap_or_default().to_string_lossy().into_owned();
    parse(variable(WATCH_LAG).trim(), variable(CONFLICTS).trim())
}

/// An empty value and 0 switch a fault off. Pure.
fn parse(lag: &str, conflicts: &str) -> Result<StandingFaults> {
    let mut faults = StandingFaults::default();
    if !["", "0"].contains(&lag) {
        faults.watch_lag = balsa_api::duration::parse(lag).with_context(|| format!("{WATCH_LAG} takes a duration like 200ms"))?;
        ensure!(faults.watch_lag <= MAX_LAG, "{WATCH_LAG}={lag} is longer than the limit of {MAX_LAG:?}");
    }
    if !["", "0", "0%"].contains(&conflicts) {
        let Percent(percent) = conflicts.parse().map_err(anyhow::Error::msg).context(CONFLICTS)?;
        faults.conflict_percent = percent;
    }
    Ok(faults)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_variable_switches_its_own_fault_and_a_wrong_value_is_named() {
        let lag = StandingFaults { watch_lag: Duration::from_millis(200), conflict_percent: 0 };
        assert_eq!(parse("200ms", "").unwrap(), lag);
        assert_eq!(parse("0", "20%").unwrap(), StandingFaults { watch_lag: Duration::ZERO, conflict_percent: 20 });
        for (lag, conflicts, name) in
            [("true", "", WATCH_LAG), ("200", "", WATCH_LAG), ("2m", "", WATCH_LAG), ("", "101", CONFLICTS)]
        {
            assert!(parse(lag, conflicts).unwrap_err().to_string().contains(name), "{lag} {conflicts}");
        }
    }
}
