//! The tools of `addons/web/page`. Building Balsa needs none of them: the bundle is checked in.

use std::fs;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use anyhow::Result;
use balsa_cluster::state::select;
use balsa_host::needs::{Need, Packages, ensure};
use balsa_host::run;

const NPM: Need = Need {
    what: "Node.js with npm",
    packages: Packages { apt: &["npm"], dnf: &["nodejs-npm"], zypper: &["npm-default"], pacman: &["npm"] },
    present: || run::exists("npm"),
};

const CHROMIUM: Need = Need {
    what: "Chromium, or another browser's path in CHROMIUM",
    packages: Packages { apt: &["chromium"], dnf: &["chromium"], zypper: &["chromium"], pacman: &["chromium"] },
    present: || run::exists("chromium") || std::env::var_os("CHROMIUM").is_some(),
};

/// Lint and the suites run at the same time.
static INSTALLING: Mutex<()> = Mutex::new(());

fn install(need: &Need) -> Result<()> {
    let _alone = INSTALLING.lock().unwrap_or_else(PoisonError::into_inner);
    ensure(&[need], &|text| eprintln!("  … {text}"))?;
    Ok(())
}

/// Fails if npm is missing and this user cannot install it.
pub fn ensure_npm() -> Result<()> {
    install(&NPM)
}

/// `npm run SCRIPT`, with the packages of the lock file installed.
pub fn npm(script: &str) -> Result<Command> {
    ensure_npm()?;
    let _alone = INSTALLING.lock().unwrap_or_else(PoisonError::into_inner);
    let folder = select::repository()?.join("addons/web/page");
    let (lock, installed) = (fs::read(folder.join("package-lock.json"))?, folder.join("node_modules/.installed"));
    if !fs::read(&installed).is_ok_and(|installed| installed == lock) {
        run::output(Command::new("npm").args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"]).current_dir(&folder))?;
        fs::write(installed, lock)?;
    }
    let mut npm = Command::new("npm");
    npm.args(["run", "--silent", script]).current_dir(folder);
    Ok(npm)
}

/// The same for a script that needs a browser.
pub fn with_browser(script: &str) -> Result<Command> {
    install(&CHROMIUM)?;
    npm(script)
}
