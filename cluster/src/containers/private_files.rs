//! A node agent's flags for private files, mounts and a pod network that is installed later. Pure.

use crate::definition::layout::Layout;
use crate::definition::shape::{Mount, Propagation};

/// One word each: paths may have spaces.
pub fn arguments(layout: &Layout, node: &str) -> Vec<String> {
    let mut words = Vec::from_iter(layout.private_files.then(|| "--private-files".to_owned()));
    words.extend(layout.no_pod_network.then(|| "--no-pod-network".to_owned()));
    words.extend(layout.shape_of(node).mounts.iter().map(mount_flag));
    words
}

fn mount_flag(mount: &Mount) -> String {
    let access = if mount.read_only { ":ro" } else { "" };
    let propagation = match mount.propagation {
        Propagation::None => "",
        Propagation::HostToContainer => ":rslave",
        Propagation::Bidirectional => ":rshared",
    };
    format!("--mount={}:{}{access}{propagation}", mount.host_path.display(), mount.node_path.display())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::settings::Settings;

    fn layout(lines: &str) -> Layout {
        Layout::new(Settings::parse(format!("version: 1\n{lines}").as_bytes()).unwrap())
    }

    #[test]
    fn a_mount_or_a_missing_pod_network_gives_every_node_private_files() {
        let mount = "{host-path: /my src, node-path: /src, read-only: true, propagation: HostToContainer}";
        let shapes = format!("node-shapes: {{node2: {{mounts: [{mount}]}}}}");
        assert_eq!(arguments(&layout(&shapes), "node2"), ["--private-files", "--mount=/my src:/src:ro:rslave"]);
        assert_eq!(arguments(&layout(&shapes), "node1"), ["--private-files"]);
        assert_eq!(arguments(&layout("no-pod-network: true"), "node1"), ["--private-files", "--no-pod-network"]);
        assert!(arguments(&layout(""), "node1").is_empty());
        assert!(layout(&shapes).check().is_ok());
        assert!(layout(&format!("private-files: false\n{shapes}")).check().is_err());
        assert!(layout(&shapes.replace("path: /src", "path: /var/lib/kubelet/")).check().is_err());
    }
}
