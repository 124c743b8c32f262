//! Compiles the busybox of images, once per machine. `cargo balsa` starts that early, and the program waits for it.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Fetches, configures and compiles it.
pub const SCRIPT: &str = include_str!("../../../deploy/busybox.sh");

/// Where it is kept: another script makes another program.
pub fn folder() -> Option<PathBuf> {
    let mut hasher = DefaultHasher::new();
    SCRIPT.hash(&mut hasher);
    let name = format!("busybox-{:016x}-{}", hasher.finish(), std::env::consts::ARCH);
    Some(Path::new(&std::env::var_os("HOME")?).join(".cache/balsa").join(name))
}

/// Opens the file that is locked while it is compiled.
pub fn lock_file(folder: &Path) -> std::io::Result<File> {
    fs::create_dir_all(folder)?;
    File::create(folder.join("lock"))
}

/// Compiles it with the time that other work leaves, and outlasts this process. After a failure the program tries again, and reports.
pub fn start_in_background() -> Option<()> {
    let folder = folder().filter(|folder| !folder.join("busybox").exists())?;
    let lock = lock_file(&folder).ok()?;
    lock.try_lock().ok()?;
    let mut script = Command::new("nice");
    script.args(["-n", "19", "sh", "-c", SCRIPT, "busybox.sh"]).arg(folder);
    // As its input, the lock lasts as long as the script.
    script.stdin(lock).stdout(Stdio::null()).stderr(Stdio::null()).spawn().ok().map(drop)
}
