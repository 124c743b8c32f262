//! A cluster that Balsa has made in kind's place, and the names that follow from kind's name of it. Pure.

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::definition::name::MAX_NAME_LENGTH;

/// kind's default name of a cluster, and of its Docker network.
pub const DEFAULT: &str = "kind";
/// With `-control-plane`, a name has to fit into the 63 characters of a host name.
const MAX_LENGTH: usize = 49;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StandIn {
    /// kind's `--name`.
    pub name: String,
    /// The Docker network that the nodes are connected to besides the cluster's own.
    pub network: String,
}

/// A container's place on that network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Connection {
    pub network: String,
    pub alias: String,
}

impl StandIn {
    pub fn context(&self) -> String {
        context(&self.name)
    }

    pub fn connection(&self, alias: &str) -> Connection {
        Connection { network: self.network.clone(), alias: alias.to_owned() }
    }
}

/// kind's name of the cluster's context.
pub fn context(name: &str) -> String {
    format!("kind-{name}")
}

/// Balsa's name of the cluster: that of its context, unless that has dots or is too long.
pub fn cluster(name: &str) -> String {
    let full = context(name).replace('.', "-");
    if full.len() <= MAX_NAME_LENGTH {
        return full;
    }
    let hash = hex::encode(&Sha256::digest(name)[..3]);
    let start = String::from_iter(full.chars().take(MAX_NAME_LENGTH - hash.len() - 1));
    format!("{start}-{hash}")
}

/// kind's name of a node. `earlier` is the number of those before it that have its role.
pub fn node(name: &str, role: &str, earlier: usize) -> String {
    if earlier == 0 { format!("{name}-{role}") } else { format!("{name}-{role}{}", earlier + 1) }
}

/// Refuses a name that kind refuses, or that its nodes could not have.
pub fn check_name(name: &str) -> Result<()> {
    let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.';
    ensure!(
        !name.is_empty() && name.chars().all(fits),
        "'{}' is not a valid cluster name, cluster names must match `^[a-z0-9.-]+$`",
        name.escape_debug()
    );
    let control_plane = node(name, "control-plane", 0);
    ensure!(name.len() <= MAX_LENGTH, "the cluster name {name:?} is too long for its nodes: use up to {MAX_LENGTH} characters");
    let is_host_name = balsa_api::validate::text::subdomain_problems(&control_plane).is_empty();
    ensure!(is_host_name, "the cluster name {name:?} cannot be used: {control_plane:?} is not a valid name of a node");
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::definition::name::is_name;

    #[test]
    fn names_are_kinds() {
        assert_eq!([0, 1].map(|earlier| node("a", "worker", earlier)), ["a-worker", "a-worker2"]);
        assert_eq!([context("k8s-1.37"), cluster("k8s-1.37")], ["kind-k8s-1.37", "kind-k8s-1-37"]);
        assert_ne!(cluster(&"a".repeat(48)), cluster(&"a".repeat(49)));
        for name in ["", "A", "a_b", "-a", "a..b", &"a".repeat(50)] {
            assert!(check_name(name).is_err(), "{name}");
        }
    }

    proptest! {
        #[test]
        fn every_valid_name_has_a_cluster(name in "[a-z0-9][a-z0-9.-]{0,50}") {
            prop_assert!(check_name(&name).is_err() || is_name(&cluster(&name)));
        }
    }
}
