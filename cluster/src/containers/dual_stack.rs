//! `up --dual-stack`: the IPv6 subnet of the nodes.

use sha2::{Digest as _, Sha256};

use crate::definition::layout::Layout;

/// The subnet of the Docker network: a unique local one (RFC 4193) from the cluster's name. Docker before 27 allocates none itself.
pub fn subnet(layout: &Layout) -> Option<String> {
    let [a, b, c, d, e, ..]: [u8; 32] = Sha256::digest(&layout.cluster).into();
    layout.dual_stack.then(|| format!("fd{a:02x}:{b:02x}{c:02x}:{d:02x}{e:02x}::/64"))
}
