//! The name under which a cluster keeps what all engines of a kernel share: cgroups, mounts below `/run`, and packet rules.

use bollard::models::SystemInfo;

/// The data folder of the machine's usual Docker Engine.
const USUAL_ROOT: &str = "/var/lib/docker";

/// The cluster's name, and on any but the usual engine a hash of that engine's data folder: no two engines can have the same one.
///
/// Podman's `ID` would not do, since it changes with each call.
pub fn on_machine(cluster: &str, engine: &SystemInfo) -> String {
    let Some(root) = engine.docker_root_dir.as_deref().filter(|root| *root != USUAL_ROOT) else { return cluster.to_owned() };
    // FNV-1a, because the value must stay the same in every release.
    let hash = root.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    format!("{cluster}.{hash:08x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_usual_engine_has_the_plain_name() {
        let name = |root: &str| on_machine("c", &SystemInfo { docker_root_dir: Some(root.to_owned()), ..SystemInfo::default() });
        assert_eq!(["/var/lib/docker", "a"].map(name), ["c", "c.e40c292c"]);
        assert_ne!(name("/var/lib/containers/storage"), name("/home/ann/.local/share/docker"));
    }
}
