//! The engines of this computer: which one is the default, and how one is started.

use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use balsa_host::machine::{PODMAN_SOCKET, rootless_sockets};
use balsa_host::needs::is_root;
use balsa_host::run;

use crate::support::shell::shell_word;

/// Where the system's Docker listens.
pub const SOCKET: &str = "/var/run/docker.sock";

/// What this user could start.
#[derive(Debug, Default, Clone, Copy)]
pub struct Installed {
    /// With the right to use it.
    system_docker: bool,
    rootless_docker: bool,
    podman: bool,
    systemd: bool,
    is_root: bool,
}

impl Installed {
    pub fn here() -> Self {
        let groups = || run::output(Command::new("id").arg("-Gn")).unwrap_or_default();
        let may_use_docker = || is_root() || groups().split_whitespace().any(|group| group == "docker");
        // Its link stays while it is stopped.
        let is_desktop = std::fs::read_link(SOCKET).is_ok_and(|target| target.ends_with("docker.sock"));
        Self {
            system_docker: is_desktop || (run::exists("dockerd") && may_use_docker()),
            rootless_docker: std::env::home_dir().is_some_and(|home| home.join(".config/systemd/user/docker.service").exists()),
            podman: run::exists("podman"),
            systemd: Path::new("/run/systemd/system").exists(),
            is_root: is_root(),
        }
    }

    /// The command that starts the user's engine, unless that is the system's Docker. Pure.
    pub fn start_command(self) -> Option<&'static str> {
        if self.system_docker {
            return None;
        }
        if self.rootless_docker {
            return Some("systemctl --user start docker");
        }
        self.podman.then(|| self.podman_command())
    }

    fn podman_command(self) -> &'static str {
        match (std::env::consts::OS, self.systemd, self.is_root) {
            ("linux", true, true) => "systemctl enable --now podman.socket",
            ("linux", true, false) => "systemctl --user enable --now podman.socket",
            ("linux", false, _) => "podman system service --time=0 &",
            _ => "podman machine start",
        }
    }

    /// The command that starts the engine of a socket that the user has chosen, if that is a usual place.
    pub fn start_command_of(self, socket: &Path) -> Option<String> {
        let [of_docker, of_podman] = rootless_sockets(&runtime_folder());
        if socket == of_docker {
            return Some("systemctl --user start docker".to_owned());
        }
        if socket == of_podman || socket == Path::new(PODMAN_SOCKET) {
            return Some(Self { is_root: socket != of_podman, ..self }.podman_command().to_owned());
        }
        let address = shell_word(&format!("unix://{}", socket.display())).to_string();
        socket.ends_with("podman.sock").then(|| format!("podman system service --time=0 {address} &"))
    }
}

fn runtime_folder() -> PathBuf {
    let named = std::env::var_os("XDG_RUNTIME_DIR").filter(|folder| !folder.is_empty());
    named.map_or_else(|| format!("/run/user/{}", nix::unistd::getuid()).into(), PathBuf::from)
}

/// The sockets of the other engines, in the order in which they are tried.
fn others() -> Vec<PathBuf> {
    let temporary = std::env::temp_dir();
    let mut all = Vec::from(rootless_sockets(&runtime_folder()));
    all.push(PODMAN_SOCKET.into());
    // Podman without a login session, and `podman machine`. Anyone can make files there, so they have to be the user's.
    let without_session = temporary.join(format!("storage-run-{}/podman/podman.sock", nix::unistd::getuid()));
    let of_machine = temporary.join("podman/podman-machine-default-api.sock");
    all.extend([without_session, of_machine].into_iter().filter(|socket| is_own(socket)));
    all
}

fn is_own(socket: &Path) -> bool {
    use std::os::unix::fs::MetadataExt as _;
    let is_users = |path: &Path| path.symlink_metadata().is_ok_and(|found| found.uid() == nix::unistd::getuid().as_raw());
    socket.ancestors().take(2).all(is_users)
}

/// The socket to use.
pub fn socket() -> PathBuf {
    choose(others(), |socket| UnixStream::connect(socket).is_ok(), Installed::here)
}

/// The system's Docker comes first also while it is stopped: another engine would not have its clusters. Pure.
fn choose(others: Vec<PathBuf>, listens: impl Fn(&Path) -> bool, installed: impl FnOnce() -> Installed) -> PathBuf {
    if listens(Path::new(SOCKET)) || installed().system_docker {
        return SOCKET.into();
    }
    others.into_iter().find(|socket| listens(socket)).unwrap_or_else(|| SOCKET.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_engine_is_used_only_without_the_systems_docker() {
        let chosen = |listening: &[&str], system_docker| {
            let listens = |socket: &Path| listening.iter().any(|path| socket == Path::new(path));
            choose(vec!["/a".into(), "/b".into()], listens, || Installed { system_docker, ..Installed::default() })
        };
        assert_eq!(chosen(&["/b"], false), Path::new("/b"));
        assert_eq!(chosen(&["/b", "/a"], false), Path::new("/a"));
        assert_eq!(chosen(&["/b", SOCKET], false), Path::new(SOCKET));
        assert_eq!(chosen(&["/b"], true), Path::new(SOCKET));
        assert_eq!(chosen(&[], false), Path::new(SOCKET));
    }

    #[test]
    fn the_start_command_fits_what_is_installed() {
        let podman = Installed { podman: true, systemd: true, ..Installed::default() };
        assert_eq!(podman.start_command(), Some("systemctl --user enable --now podman.socket"));
        assert_eq!(Installed { is_root: true, ..podman }.start_command(), Some("systemctl enable --now podman.socket"));
        assert_eq!(Installed { systemd: false, ..podman }.start_command(), Some("podman system service --time=0 &"));
        assert_eq!(Installed { rootless_docker: true, ..podman }.start_command(), Some("systemctl --user start docker"));
        assert_eq!(Installed { system_docker: true, ..podman }.start_command(), None);
        assert_eq!(Installed::default().start_command(), None);
        assert_eq!(podman.start_command_of(Path::new(PODMAN_SOCKET)).as_deref(), Some("systemctl enable --now podman.socket"));
        assert_eq!(podman.start_command_of(Path::new("/srv/other.sock")), None);
    }
}
