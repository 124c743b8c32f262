//! Which service is killed in which round: the same in every run.

use anyhow::Result;
use balsa_cluster::docker::engine;
use balsa_host::run;
use sha2::{Digest as _, Sha256};

/// The service to kill in `round`, in one round of `every`; none for 0. A restart hides growth, so the first replica of each
/// service is spared.
pub fn victim(services: &[String], round: u32, every: u32) -> Option<&String> {
    let replica = |name: &str| name.trim_start_matches(char::is_alphabetic).parse::<u32>().unwrap_or(1);
    let candidates: Vec<&String> = services.iter().filter(|name| replica(name) > 1).collect();
    let index = usize::from(Sha256::digest(format!("kill/{round}"))[0]).checked_rem(candidates.len())?;
    round.is_multiple_of(every).then(|| candidates[index])
}

/// Sends SIGKILL to a container and starts it again.
pub fn kill_and_start(container: &str) -> Result<()> {
    for verb in ["kill", "start"] {
        run::output(&mut engine::docker(&[verb, container]))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn kills_keep_their_interval_and_spare_first_replicas() {
        let services = ["observer", "store1", "store2", "node1", "node11"].map(str::to_owned);
        let killed: BTreeSet<&str> = (1..50).filter_map(|round| victim(&services, round, 1)).map(String::as_str).collect();
        assert_eq!(killed, ["node11", "store2"].into());
        let rounds = |services, every| (1..=10).filter(|round| victim(services, *round, every).is_some()).collect::<Vec<_>>();
        assert_eq!(rounds(&services[..], 3), [3, 6, 9]);
        assert!(rounds(&services[..], 0).is_empty());
        assert!(rounds(&services[..2], 1).is_empty());
    }
}
