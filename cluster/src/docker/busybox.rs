//! The busybox of images: built from its source once per machine, so that it has what distributions leave out.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use balsa_host::run;
use sha2::{Digest as _, Sha256};

/// Fetches, configures and compiles it.
const SCRIPT: &str = include_str!("../../../deploy/busybox.sh");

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

/// Where it is kept: another script makes another program.
fn folder(home: &Path) -> PathBuf {
    let digest = hex::encode(Sha256::digest(SCRIPT));
    home.join(".cache/balsa").join(format!("busybox-{}-{}", &digest[..12], std::env::consts::ARCH))
}

/// The one that is kept, else one made now. `None` outside a checkout, where a first cluster would wait a minute for it, and where
/// it cannot be made (no network, no compiler); `say` tells why.
pub fn built(say: &dyn Fn(&str)) -> Option<Built> {
    // A failed download may have taken long, so a command tries only once.
    static BUILT: OnceLock<Option<Built>> = OnceLock::new();
    BUILT.get_or_init(|| find_or_build(say)).clone()
}

fn find_or_build(say: &dyn Fn(&str)) -> Option<Built> {
    let folder = folder(&PathBuf::from(std::env::var_os("HOME")?));
    if !folder.join("busybox").exists() {
        balsa_host::repository()?;
        say("compiling busybox, once per machine");
        let made = run::output(Command::new("sh").args(["-c", SCRIPT, "busybox.sh"]).arg(&folder));
        if let Err(error) = made {
            say(&format!("falling back to the distribution's busybox, which lacks wget -T and nc -u: {error}"));
            return None;
        }
    }
    Some(Built(folder))
}
