//! What another user of the machine can do with a cluster's files. Needs root.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{docker, run};

/// That user's id, and its group's.
const NOBODY: u32 = 65534;

/// Where the engine keeps a volume.
pub fn volume_folder(name: &str) -> PathBuf {
    docker(&["volume", "inspect", "--format", "{{.Mountpoint}}", name]).expect_success().out.trim().into()
}

/// The paths below a folder that the user can read or change. Root lists them, so a folder need only be searchable.
/// The user starts inside, since an engine's own folders may or may not let others through.
pub fn open_paths(folder: &Path) -> Vec<String> {
    let list = std::env::temp_dir().join(format!("balsa-paths-{}", std::process::id()));
    let paths = run(Command::new("find").args([".", "-mindepth", "1", "!", "-type", "l"]).current_dir(folder)).out;
    assert!(!paths.is_empty(), "{} is empty", folder.display());
    fs::write(&list, paths).expect("a file");
    let check = r#"while read -r path; do if [ -r "$path" ] || [ -w "$path" ]; then echo "$path"; fi; done"#;
    let mut shell = Command::new("setpriv");
    shell.args([format!("--reuid={NOBODY}"), format!("--regid={NOBODY}")]).args(["--clear-groups", "sh", "-c", check]);
    let said = run(shell.current_dir(folder).stdin(fs::File::open(&list).expect("the file")));
    fs::remove_file(list).ok();
    assert!(said.success, "{}", said.err);
    said.out.lines().map(str::to_owned).collect()
}
