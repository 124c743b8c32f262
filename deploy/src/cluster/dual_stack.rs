//! `up --dual-stack`: the IPv6 subnet of the nodes, and the check that a cluster keeps its IP families.

use std::fs;

use anyhow::{Context as _, Result, bail};
use sha2::{Digest as _, Sha256};

use crate::layout::Layout;

/// In the cluster's folder, beside the stores' data, if that is of a dual-stack cluster.
const MARKER: &str = "data/dual-stack";

/// The subnet of the Docker network: a unique local one (RFC 4193) from the cluster's name. Docker before 27 allocates none itself.
pub fn subnet(layout: &Layout) -> Option<String> {
    let [a, b, c, d, e, ..]: [u8; 32] = Sha256::digest(&layout.cluster).into();
    layout.dual_stack.then(|| format!("fd{a:02x}:{b:02x}{c:02x}:{d:02x}{e:02x}::/64"))
}

/// Refuses to change the IP families of a cluster that has data: a node's pod ranges are immutable.
pub fn check(layout: &Layout) -> Result<()> {
    let state = layout.state_dir()?;
    let has_data = fs::read_dir(state.join("data/store1")).is_ok_and(|mut entries| entries.next().is_some());
    match (has_data, state.join(MARKER).exists(), layout.dual_stack) {
        (true, true, false) => bail!("this cluster is dual-stack: add --dual-stack, or delete it first with `down --wipe`"),
        (true, false, true) => bail!("this cluster was created without --dual-stack: delete it first with `down --wipe`"),
        _ => Ok(()),
    }
}

/// Records the choice for [`check`].
pub fn record(layout: &Layout) -> Result<()> {
    let marker = layout.state_dir()?.join(MARKER);
    let written = match (layout.dual_stack, marker.exists()) {
        (true, false) => fs::write(&marker, ""),
        (false, true) => fs::remove_file(&marker),
        _ => Ok(()),
    };
    written.with_context(|| format!("{}", marker.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::tests::layout;

    #[test]
    fn a_cluster_with_data_keeps_its_families() {
        for created in [false, true] {
            let folder = tempfile::tempdir().expect("temp dir");
            let with = |dual_stack: bool| Layout { state: Some(folder.path().to_owned()), dual_stack, ..layout(&[]) };
            fs::create_dir_all(folder.path().join("data/store1")).expect("created");
            record(&with(!created)).expect("recorded");
            check(&with(created)).expect("no data yet");
            record(&with(created)).expect("recorded");
            fs::write(folder.path().join("data/store1/file"), "").expect("written");
            check(&with(created)).expect("the same choice");
            assert!(check(&with(!created)).is_err_and(|error| error.to_string().contains("down --wipe")));
        }
    }
}
