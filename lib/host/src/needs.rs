//! What a machine must have, and how it gets it.
//!
//! As root, where the distribution's packages are known, what is missing is installed; anywhere else it is named, with
//! the command.

use std::process::Command;

use crate::run::{self, Error, Result};

/// Something that must be there.
pub struct Need {
    /// Its name in messages.
    pub what: &'static str,
    /// The packages that bring it; the first name that the distribution knows is taken.
    pub packages: Packages,
    /// Whether it is there.
    pub present: fn() -> bool,
}

/// Names of packages, per package manager. Several words are installed together; alternatives are tried in order.
pub struct Packages {
    /// Debian and Ubuntu.
    pub apt: &'static [&'static str],
    /// Fedora and its relatives.
    pub dnf: &'static [&'static str],
    /// openSUSE.
    pub zypper: &'static [&'static str],
    /// Arch and its relatives.
    pub pacman: &'static [&'static str],
}

/// A package manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Manager {
    Apt,
    Dnf,
    Zypper,
    Pacman,
}

impl Manager {
    fn of_this_machine() -> Option<Self> {
        [("apt-get", Self::Apt), ("dnf", Self::Dnf), ("zypper", Self::Zypper), ("pacman", Self::Pacman)]
            .into_iter()
            .find_map(|(program, manager)| run::exists(program).then_some(manager))
    }

    fn alternatives(self, packages: &Packages) -> &'static [&'static str] {
        match self {
            Self::Apt => packages.apt,
            Self::Dnf => packages.dnf,
            Self::Zypper => packages.zypper,
            Self::Pacman => packages.pacman,
        }
    }

    fn install_words(self) -> &'static [&'static str] {
        match self {
            Self::Apt => &["apt-get", "install", "-y", "-q", "--no-install-recommends"],
            Self::Dnf => &["dnf", "install", "-y", "-q"],
            Self::Zypper => &["zypper", "--non-interactive", "install"],
            Self::Pacman => &["pacman", "-S", "--needed", "--noconfirm"],
        }
    }

    /// Whether the distribution has all of these packages. Where that cannot be asked, installing will tell.
    fn knows(self, packages: &str) -> bool {
        if self != Self::Apt {
            return true;
        }
        packages.split(' ').all(|package| {
            let policy = run::output(Command::new("apt-cache").args(["policy", package])).unwrap_or_default();
            has_candidate(&policy)
        })
    }

    fn install(self, packages: &str) -> Result<()> {
        let [program, words @ ..] = self.install_words() else { return Ok(()) };
        let mut command = Command::new(program);
        // Installing must not start services on the machine: `up` starts the engine itself, and says so.
        command.env("DEBIAN_FRONTEND", "noninteractive").env("RUNLEVEL", "1");
        run::output(command.args(words).args(packages.split(' '))).map(drop)
    }
}

/// Whether `apt-cache policy` names a version that can be installed.
fn has_candidate(policy: &str) -> bool {
    policy.lines().any(|line| line.trim().strip_prefix("Candidate:").is_some_and(|version| version.trim() != "(none)"))
}

/// Whether this process may do everything.
pub fn is_root() -> bool {
    run::output(Command::new("id").arg("-u")).is_ok_and(|id| id.trim() == "0")
}

/// The command that installs what is missing, with the names that this distribution uses.
fn command(manager: Option<Manager>, missing: &[&Need]) -> String {
    const BY_HAND: &str = "install them with this machine's package manager";
    let Some(manager) = manager else { return BY_HAND.to_owned() };
    let name = |need: &&Need| {
        let alternatives = manager.alternatives(&need.packages);
        alternatives.iter().find(|packages| manager.knows(packages)).or_else(|| alternatives.first()).copied()
    };
    let Some(names) = missing.iter().map(name).collect::<Option<Vec<&str>>>() else { return BY_HAND.to_owned() };
    let mut words: Vec<&str> =
        manager.install_words().iter().filter(|word| !["-q", "-y", "--noconfirm"].contains(word)).copied().collect();
    for package in names.iter().flat_map(|packages| packages.split(' ')) {
        if !words.contains(&package) {
            words.push(package);
        }
    }
    format!("`sudo {}`", words.join(" "))
}

fn missing<'n>(needs: &[&'n Need]) -> Vec<&'n Need> {
    needs.iter().filter(|need| !(need.present)()).copied().collect()
}

fn names(needs: &[&Need]) -> String {
    needs.iter().map(|need| need.what).collect::<Vec<_>>().join(", ")
}

/// Fails if something is missing, with the command that installs it. Installs nothing.
pub fn check(needs: &[&Need]) -> Result<()> {
    let missing = missing(needs);
    if missing.is_empty() {
        return Ok(());
    }
    Err(Error(format!("this machine lacks {}: {}", names(&missing), command(Manager::of_this_machine(), &missing))))
}

/// Makes sure that all of it is there. Returns what was installed, if anything was.
pub fn ensure(needs: &[&Need], say: &dyn Fn(&str)) -> Result<Option<String>> {
    let missing = missing(needs);
    let Some(manager) = Manager::of_this_machine().filter(|_| !missing.is_empty() && is_root()) else {
        return check(&missing).map(|()| None);
    };
    say(&format!("installing {}", names(&missing)));
    if manager == Manager::Apt {
        // Lists that cannot be renewed may still be good enough.
        run::output(Command::new("apt-get").args(["update", "-q"])).ok();
    }
    let mut installed = Vec::new();
    for need in &missing {
        // One by one: a name that this distribution does not know must not cost the others.
        let mut last = None;
        for packages in manager.alternatives(&need.packages).iter().filter(|packages| manager.knows(packages)) {
            match manager.install(packages) {
                Ok(()) => last = None,
                Err(error) => last = Some(error),
            }
            if (need.present)() {
                installed.push(*packages);
                break;
            }
        }
        if !(need.present)() {
            let reason = last.map_or_else(|| "no package of this distribution provides it".to_owned(), |error| error.to_string());
            return Err(Error(format!("this machine lacks {}: {reason}", need.what)));
        }
    }
    Ok(Some(format!("installed {}", installed.join(", "))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_without_a_candidate_is_not_there() {
        assert!(has_candidate("g++:\n  Installed: (none)\n  Candidate: 4:12.2.0-3\n"));
        assert!(!has_candidate("x:\n  Installed: (none)\n  Candidate: (none)\n"));
        assert!(!has_candidate(""));
    }

    #[test]
    fn what_is_missing_is_named_with_a_command() {
        const NEED: Need = Need {
            what: "a thing",
            packages: Packages { apt: &["thing-a", "thing-b"], dnf: &["thing-f"], zypper: &["thing-s"], pacman: &["thing-p"] },
            present: || false,
        };
        assert_eq!(command(Some(Manager::Dnf), &[&NEED]), "`sudo dnf install thing-f`");
        assert_eq!(command(Some(Manager::Zypper), &[&NEED]), "`sudo zypper --non-interactive install thing-s`");
        assert_eq!(command(Some(Manager::Pacman), &[&NEED, &NEED]), "`sudo pacman -S --needed thing-p`");
        assert!(command(None, &[&NEED]).contains("package manager"));
    }
}
