//! The busybox of images: built from its source once per machine, so that it has what distributions leave out.

use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use balsa_host::busybox::{self, SCRIPT};
use balsa_host::run;

/// A folder with the program and its licence.
#[derive(Clone)]
pub struct Built(PathBuf);

impl Built {
    /// The program.
    pub fn program(&self) -> PathBuf {
        self.0.join("busybox")
    }

    /// Its licence and where the source is.
    pub fn notice(&self) -> String {
        let value = |name: &str| SCRIPT.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default();
        let licence = std::fs::read_to_string(self.0.join("LICENSE")).unwrap_or_default();
        let (version, digest) = (value("version"), value("sha256"));
        format!(
            "Source: https://busybox.net/downloads/busybox-{version}.tar.bz2 (SHA-256 {digest}), configured by busybox.sh below\n\n{SCRIPT}\n{licence}"
        )
    }
}

/// The one that is kept, else one made now. `None` outside a checkout, where a first cluster would wait a minute for it, and where
/// it cannot be made (no network, no compiler); `say` tells why.
pub fn built(say: &dyn Fn(&str)) -> Option<Built> {
    // A failed download may have taken long, so a command tries only once.
    static BUILT: OnceLock<Option<Built>> = OnceLock::new();
    BUILT.get_or_init(|| find_or_build(say)).clone()
}

fn find_or_build(say: &dyn Fn(&str)) -> Option<Built> {
    let folder = busybox::folder()?;
    if !folder.join("busybox").exists() {
        balsa_host::repository()?;
        say("compiling busybox, once per machine");
        // Another process may be at it. Without the lock, the work is only done twice.
        let _lock = busybox::lock_file(&folder).and_then(|file| file.lock().map(|()| file));
        if folder.join("busybox").exists() {
            return Some(Built(folder));
        }
        let made = run::output(Command::new("sh").args(["-c", SCRIPT, "busybox.sh"]).arg(&folder));
        if let Err(error) = made {
            say(&format!("falling back to the distribution's busybox, which lacks wget -T and nc -u: {error}"));
            return None;
        }
    }
    Some(Built(folder))
}
