//! `--cni-conf`: a third-party pod network on nodes that share a machine.
//!
//! Each node has its own copy of the directories that such a network writes to. Its pods reach them by hostPath volumes, and
//! the plugins, which run in the agent's container, by mounts at the usual paths.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow};

use crate::definition::layout::{Layout, STATE};
use crate::support::archive::Builder;
use crate::support::files;

const CONF: &str = "/etc/cni/net.d";
/// In the agent's container this holds the image's plugins, so the node's copy is not mounted over it.
const BIN: &str = "/opt/cni/bin";
const MOUNTED: [&str; 3] = [CONF, "/var/lib/cni", "/run/flannel"];
/// Lists what the last `up` copied into a directory; all other files there were installed by pods.
const COPIED: &str = ".copied";

fn own(node: &str, path: &str) -> String {
    format!("nodes/{node}/host{path}")
}

/// The agent's flags about plugins.
pub fn arguments(layout: &Layout, node: &str) -> String {
    if layout.cni_conf.is_none() {
        return format!("--cni-bin={BIN}");
    }
    format!("--cni-bin={STATE}/{},{BIN} --cni-conf={CONF} --own-host-paths={BIN},{}", own(node, BIN), MOUNTED.join(","))
}

/// The agent's mounts for plugins.
pub fn volumes(layout: &Layout, node: &str) -> Vec<String> {
    layout.cni_conf.iter().flat_map(|_| MOUNTED).map(|path| format!("{STATE}/{}:{path}", own(node, path))).collect()
}

/// Refuses a directory that cannot be read or holds a malformed configuration.
pub fn check(layout: &Layout, configurations: impl Fn(&Path) -> Result<(), String>) -> Result<()> {
    let Some(dir) = &layout.cni_conf else { return Ok(()) };
    fs::read_dir(dir).with_context(|| format!("--cni-conf {}", dir.display()))?;
    configurations(dir).map_err(|problem| anyhow!("--cni-conf: {problem}"))
}

/// Makes each node's directories and copies plugins and configuration into them.
pub fn install(layout: &Layout) -> Result<()> {
    let Some(dir) = &layout.cni_conf else { return Ok(()) };
    let state = &layout.state;
    for node in layout.node_names() {
        for folder in MOUNTED.iter().chain([&BIN]).map(|path| state.join(own(&node, path))) {
            files::create_folder_with(&folder, 0o755).with_context(|| format!("{}", folder.display()))?;
        }
        for (from, to) in [(dir.join("bin"), BIN), (dir.clone(), CONF)] {
            mirror(&from, &state.join(own(&node, to))).with_context(|| format!("copying {} to {node}", from.display()))?;
        }
    }
    Ok(())
}

/// What [`install`] reads of a directory, as a tar archive that puts it at `path`.
pub fn archive(dir: &Path, path: &str) -> Result<Vec<u8>> {
    let mut archive = Builder::default();
    archive.folder(path, 0o755)?;
    for (from, to) in [(dir.to_owned(), path.to_owned()), (dir.join("bin"), format!("{path}/bin"))] {
        for name in files_in(&from)? {
            let content = fs::read(from.join(&name)).with_context(|| from.join(&name).display().to_string())?;
            archive.file(&format!("{to}/{}", name.display()), &content, fs::metadata(from.join(&name))?.mode() & 0o777)?;
        }
    }
    archive.finish()
}

/// Sorted: the first by name is the one in force, and no other may be there before it.
fn files_in(dir: &Path) -> Result<Vec<PathBuf>> {
    Ok(files::names(dir)?.into_iter().map(PathBuf::from).filter(|name| dir.join(name).is_file()).collect())
}

/// Copies the files of `from`, each in one step because an agent may be reading, and removes earlier copies that it lacks.
fn mirror(from: &Path, to: &Path) -> Result<()> {
    let names = files_in(from)?;
    for name in &names {
        fs::copy(from.join(name), to.join(".next"))?;
        fs::rename(to.join(".next"), to.join(name))?;
    }
    let earlier: Vec<PathBuf> = serde_json::from_slice(&fs::read(to.join(COPIED)).unwrap_or_default()).unwrap_or_default();
    for entry in fs::read_dir(to)? {
        let name = PathBuf::from(entry?.file_name());
        if earlier.contains(&name) && !names.contains(&name) {
            fs::remove_file(to.join(name))?;
        }
    }
    files::replace(&to.join(COPIED), &serde_json::to_string(&names)?, 0o644)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::layout::testing::layout;

    #[test]
    fn nodes_follow_the_directory_and_keep_what_pods_installed() -> Result<()> {
        let (dir, state) = (tempfile::tempdir()?, tempfile::tempdir()?);
        let layout = layout(&["--cni-conf", &dir.path().to_string_lossy(), "--state", &state.path().to_string_lossy()]);
        fs::create_dir(dir.path().join("bin"))?;
        fs::write(dir.path().join("bin/mine"), "program")?;
        fs::write(dir.path().join("10.conf"), r#"{"name":"n","type":"mine"}"#)?;
        check(&layout, |_| Ok(()))?;
        install(&layout)?;
        let conf = state.path().join("nodes/node3/host/etc/cni/net.d");
        fs::write(conf.join("30.conf"), "of a pod")?;
        fs::rename(dir.path().join("10.conf"), dir.path().join("20.conf"))?;
        install(&layout)?;
        assert_eq!(["10.conf", "20.conf", "30.conf"].map(|name| conf.join(name).exists()), [false, true, true]);
        assert!(state.path().join("nodes/node1/host/opt/cni/bin/mine").exists());
        Ok(())
    }

    #[test]
    fn a_missing_directory_and_a_malformed_file_are_named() -> Result<()> {
        let dir = tempfile::tempdir()?;
        for (path, named) in [(dir.path().join("absent"), "absent"), (dir.path().to_owned(), "10.conf")] {
            let error = check(&layout(&["--cni-conf", &path.to_string_lossy()]), |_| Err("10.conf: malformed".to_owned()))
                .expect_err("refused");
            assert!(error.to_string().contains(named), "{error}");
        }
        Ok(())
    }
}
