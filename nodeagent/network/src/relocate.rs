//! Adapts a sandbox's recorded CNI configuration to a node's folder that was copied or moved. Pure.

use std::path::Path;

use super::cni_config::ConfigList;

/// The built-in configuration names the directory of its address leases by an absolute path. In a clone that is the path of the
/// source, so a DEL would go to the source's leases and leave the clone's own taken for good.
pub fn with_leases_in(mut list: ConfigList, directory: &Path) -> ConfigList {
    if list.built_in {
        for path in list.plugins.iter_mut().filter_map(|plugin| plugin.get_mut("ipam")?.get_mut("dataDir")) {
            *path = directory.to_string_lossy().into();
        }
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cni_config::built_in;

    #[test]
    fn only_the_built_in_leases_follow_the_folder() {
        let at = |path| built_in("10.244.1.0/24".parse().expect("a range"), Path::new(path));
        assert_eq!(with_leases_in(at("/source"), Path::new("/clone")), at("/clone"));
        let custom = ConfigList { built_in: false, ..at("/var/lib/cni") };
        assert_eq!(with_leases_in(custom.clone(), Path::new("/clone")), custom);
    }
}
