//! What a failed attempt of `up` has shown, so that the next plan can avoid it. Pure.

use std::collections::BTreeSet;

use balsa_api::cidr::Cidr;

use crate::connect::failures::{Cause, Failure};
use crate::containers::Taken;
use crate::definition::settings::Settings;
use crate::disk::folder::Content;
use crate::plan::Facts;

/// How often a new cluster chooses its ports and subnet again.
const MAX_CHOICES: usize = 12;

/// The findings of one command's earlier attempts.
#[derive(Default)]
pub struct Attempts {
    /// The processes that have failed on damaged data, until it is set aside.
    pub damage: Vec<Failure>,
    /// Each is repaired only once, because the disk itself may be failing.
    repaired: BTreeSet<String>,
    ports: Vec<u16>,
    subnets: Vec<Cidr>,
}

impl Attempts {
    /// Returns whether a new plan can repair any of these failures.
    pub fn add_failures(&mut self, failures: &[Failure]) -> bool {
        let known = self.damage.len();
        for failure in failures {
            if failure.cause == Cause::DamagedData && self.repaired.insert(failure.service.clone()) {
                self.damage.push(failure.clone());
            }
        }
        self.damage.len() > known
    }

    /// For a new cluster: returns whether `up` may choose another port or subnet, which it may not if the user has `given` it.
    pub fn add_taken(&mut self, taken: &Taken, given: &Settings) -> bool {
        let flag = match taken {
            Taken::Port { flag, port, .. } => {
                self.ports.push(*port);
                flag.trim_start_matches('-')
            }
            Taken::Subnet { range, .. } => {
                self.subnets.push(*range);
                "node-cidr"
            }
        };
        given.fields().get(flag).is_some_and(serde_json::Value::is_null) && self.ports.len() + self.subnets.len() <= MAX_CHOICES
    }

    /// If something was taken, drops the recorded choices from the facts.
    pub fn choose_again(&self, facts: &mut Facts) {
        if self.ports.is_empty() && self.subnets.is_empty() {
            return;
        }
        facts.reserved.extend(&self.ports);
        facts.subnets.avoided.extend(&self.subnets);
        if let Content::Cluster(saved) = &mut facts.content {
            let Settings { api_port, api_balancer_port, store_port, http_port, https_port, page_port, node_cidr, .. } =
                &mut saved.settings;
            for port in [api_port, api_balancer_port, store_port, http_port, https_port, page_port] {
                *port = None;
            }
            *node_cidr = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connect::failures::State;

    #[test]
    fn only_damage_is_repaired_and_only_once() {
        let mut attempts = Attempts::default();
        let failure =
            |cause| Failure { service: "store2".into(), state: State::Restarting, restarts: 3, last_error: String::new(), cause };
        assert!(!attempts.add_failures(&[Cause::DiskFull, Cause::LaterVersion, Cause::Unknown].map(failure)));
        assert!(attempts.add_failures(&[failure(Cause::DamagedData)]));
        assert!(!attempts.add_failures(&[failure(Cause::DamagedData)]));
    }

    #[test]
    fn a_port_that_the_user_has_given_is_not_replaced() {
        let given = Settings { api_port: Some(7443), ..Settings::default() };
        let may_replace = |flag| {
            Attempts::default()
                .add_taken(&Taken::Port { flag, spelling: String::new(), port: 7443, message: String::new() }, &given)
        };
        assert_eq!(["--api-port", "--store-port"].map(may_replace), [false, true]);
    }
}
