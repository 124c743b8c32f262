//! What `up` and a restore warn of: changes that they make, and that the user may not expect. Pure.

use crate::definition::components::Setting;
use crate::definition::layout::Layout;

/// `current` is the cluster before this command, if it has data.
pub fn of_up(current: Option<&Layout>, layout: &Layout) -> Vec<String> {
    let mut warnings = Vec::new();
    if layout.private_files && current.is_some_and(|current| !current.private_files) {
        let text = "the nodes get private files: hostPath and local volumes start empty, and `down --wipe` deletes them. Their \
                    present files stay on the engine's machine. Recreate the pods that use them";
        warnings.push(text.to_owned());
    }
    if let Some(current) = current {
        for node in current.node_names().iter().take(layout.nodes.into()) {
            if current.shape_of(node).mounts != layout.shape_of(node).mounts {
                warnings.push(format!("running containers on {node} keep their present mounts: recreate the pods that use them"));
            }
        }
        if let Some((old, new)) = current.balancer_port().zip(layout.balancer_port()).filter(|(old, new)| old != new) {
            warnings.push(format!(
                "the API's balancer moves from port {old} to {new}: copy the kubeconfig again where you have copied it"
            ));
        }
        if resolver_settings(current) != resolver_settings(layout) {
            warnings.push("existing pods keep their present resolv.conf: recreate them, or names may not resolve".to_owned());
        }
    }
    if let Some(address) = layout.api_address.filter(|address| !address.is_loopback()) {
        warnings.push(format!(
            "the API is open to the network on {address}, port {}; `{} 127.0.0.1` closes it",
            layout.context_port(),
            layout.kind_file.spelling("--api-address")
        ));
    }
    warnings
}

/// The flags that decide a new pod's `resolv.conf`.
fn resolver_settings(layout: &Layout) -> Vec<&Setting> {
    let flags = ["cluster-domain", "cluster-dns", "dns-search"];
    layout.set.iter().filter(|setting| flags.contains(&setting.flag.as_str())).collect()
}

/// Names the settings of `current` that the `restored` cluster lacks. An imported snapshot has no mounts and no `--set`.
pub fn of_restore(current: &Layout, restored: &Layout) -> Option<String> {
    lost_settings(current, restored).map(|lost| format!("the restored cluster does not have {lost}. `up` can set them again"))
}

/// The same for the file that a snapshot is `exported` to.
pub fn of_export(saved: &Layout, exported: &Layout) -> Option<String> {
    lost_settings(saved, exported)
        .map(|lost| format!("the file does not have {lost}. Give `up --from` the config file or the flags again"))
}

fn lost_settings(current: &Layout, restored: &Layout) -> Option<String> {
    let mut lost = Vec::new();
    if current.private_files && !restored.private_files {
        lost.push("--private-files".to_owned());
    }
    for (node, shape) in &current.node_shapes {
        let kept = restored.shape_of(node).mounts;
        for mount in shape.mounts.iter().filter(|mount| !kept.contains(mount)) {
            lost.push(format!("the mount of {:?} on {node}", mount.host_path));
        }
    }
    for setting in &current.set {
        if restored.set.iter().all(|kept| kept.name() != setting.name()) {
            lost.push(setting.as_flag());
        }
    }
    (!lost.is_empty()).then(|| lost.join(", "))
}

/// Names the folders of the `source` cluster that its `clone` can write to.
pub fn of_clone(source: &Layout, clone: &Layout) -> Option<String> {
    let mounts = |layout: &Layout| Vec::from_iter(layout.node_shapes.values().flat_map(|shape| shape.mounts.clone()));
    let of_source = mounts(source);
    let mut shared = Vec::new();
    for mount in mounts(clone).iter().filter(|mount| !mount.read_only) {
        let path = format!("{:?}", mount.host_path);
        if of_source.iter().any(|other| other.host_path == mount.host_path) && !shared.contains(&path) {
            shared.push(path);
        }
    }
    if shared.is_empty() {
        return None;
    }
    Some(format!(
        "mounts are not copied: this cluster can write to {}, which the cluster {:?} mounts too. Two databases on one folder \
         can damage it; --config can give this cluster other mounts",
        shared.join(", "),
        source.cluster
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::settings::Settings;

    const MOUNTS: &str =
        "node-shapes: {node1: {mounts: [{host-path: /db, node-path: /a}, {host-path: /src, node-path: /b, read-only: true}]}}";

    fn layout(lines: &str) -> Layout {
        Layout::new(Settings::parse(format!("version: 1\n{lines}").as_bytes()).unwrap())
    }

    #[test]
    fn up_warns_of_a_switch_to_private_files_and_of_an_open_api() {
        let private = layout("private-files: true\napi-address: 127.0.0.2");
        assert!(of_up(Some(&layout("")), &private).concat().contains("start empty"));
        assert!(of_up(None, &private).is_empty() && of_up(Some(&private), &private).is_empty());
        assert!(of_up(None, &layout("api-address: 0.0.0.0")).concat().contains("network on 0.0.0.0, port 6443"));
    }

    #[test]
    fn up_warns_of_changes_that_running_pods_do_not_get() {
        let current = layout(MOUNTS);
        let warnings = |lines: &str| of_up(Some(&current), &layout(lines)).concat();
        assert_eq!(warnings(MOUNTS), "");
        assert!(warnings(&MOUNTS.replace("/a}", "/a, read-only: true}")).contains("on node1 keep their present mounts"));
        assert!(warnings(&format!("{MOUNTS}\nset: {{nodeagent: {{cluster-domain: a.test}}}}")).contains("resolv.conf"));
    }

    #[test]
    fn a_restore_names_the_settings_that_it_drops() {
        let current = layout(&format!("{MOUNTS}\nset: {{nodeagent: {{max-pods: 50}}}}"));
        let warning = of_restore(&current, &layout("")).unwrap();
        for lost in ["--private-files", "\"/db\" on node1", "--set nodeagent.max-pods"] {
            assert!(warning.contains(lost), "{warning}");
        }
        assert_eq!(of_restore(&current, &current), None);
        assert!(of_export(&current, &layout("")).unwrap().contains("nodeagent.max-pods"));
    }

    #[test]
    fn a_clone_names_the_folders_of_its_source_that_it_can_write_to() {
        let source = layout(MOUNTS);
        assert!(of_clone(&source, &source).unwrap().contains("write to \"/db\", which"));
        assert_eq!(of_clone(&source, &layout(&MOUNTS.replace("/db", "/copy"))), None);
    }
}
