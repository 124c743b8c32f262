//! An identity that outlives a restart of its container, so that a leader that was killed takes its own Lease back.
//!
//! It is kept in a file that the process locks. The kernel ends the lock with the process, so getting the lock proves that the
//! last holder of this identity has exited.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::Path;

/// A name for this run of `process` alone.
pub fn fresh(process: &str) -> String {
    format!("{process}_{}", balsa_api::names::new_uid())
}

/// The identity in `path`, which stays ours while the file is open. `place` names where this process runs: a file that was
/// copied from elsewhere is overwritten. Fails while another process holds the file.
pub fn kept(path: &Path, process: &str, place: &str) -> io::Result<(String, File)> {
    let mut file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
    file.try_lock()?;
    let mut text = String::new();
    file.read_to_string(&mut text)?;
    let known =
        text.strip_suffix(&format!(" {place}\n")).filter(|known| known.rsplit_once('_').is_some_and(|(name, _)| name == process));
    if let Some(identity) = known {
        return Ok((identity.to_owned(), file));
    }
    let identity = fresh(process);
    file.set_len(0)?;
    file.rewind()?;
    writeln!(file, "{identity} {place}")?;
    Ok((identity, file))
}

/// Names this container and this boot of its machine. `None` unless this process is the container's first: any other shares `/tmp`.
pub fn container() -> Option<String> {
    use std::os::unix::fs::MetadataExt as _;

    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok().filter(|_| std::process::id() == 1)?;
    // The engine makes this file once per container.
    let hostname = std::fs::metadata("/etc/hostname").ok()?;
    Some(format!("{}:{}:{}", boot.trim(), hostname.dev(), hostname.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identity_passes_only_to_the_next_run_in_the_same_place() {
        let folder = tempfile::tempdir().expect("a folder");
        let run = |process: &str, place: &str| kept(&folder.path().join("identity"), process, place);
        let (first, lock) = run("a", "here").expect("an identity");
        assert!(run("a", "here").is_err(), "the first still runs");
        drop(lock);
        let next = |process: &str, place: &str| run(process, place).expect("an identity").0;
        assert_eq!(next("a", "here"), first);
        assert_ne!(next("a", "there"), first);
        assert!(next("b", "there").starts_with("b_"));
    }
}
