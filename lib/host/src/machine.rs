//! The engine's machine, as a process finds it from inside a container that shares the machine's process ids.
//!
//! The machine is where the engine resolves the sources of mounts. That need not be what process 1 sees, nor what a mount of `/`
//! gives: Docker Desktop runs its engine in a nested service, and takes the paths of a WSL distribution as that distribution's.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// Where the cluster's containers have `/` mounted.
pub const MOUNTED_ROOT: &str = "/host/root";
/// The kernel's limit on symlinks in one path.
const MAX_LINKS: usize = 40;
/// Where engines listen.
const SOCKETS: [&str; 4] = ["/var/run/docker.sock", "/run/docker.sock.raw", "/run/guest-services/docker.sock", PODMAN_SOCKET];
/// That of root's Podman.
pub const PODMAN_SOCKET: &str = "/run/podman/podman.sock";
/// The processes that serve an engine's API.
const SERVERS: [&str; 2] = ["dockerd", "podman"];
/// Docker Desktop's proxy, through which published ports reach the user's computer.
const DESKTOP_PROXY: &str = "/run/host-services/docker.proxy.sock";

fn process(pid: impl std::fmt::Display) -> PathBuf {
    PathBuf::from(format!("/proc/{pid}"))
}

/// The parent of `/proc/PID`.
pub fn parent(process: &Path) -> Option<u32> {
    let status = fs::read_to_string(process.join("status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().parse().ok().filter(|pid| *pid > 0)
}

/// The name that `/proc/PID` was started by. Its `comm` would not do: Podman without root restarts itself as `exe`.
pub fn program_of(process: &Path) -> Option<String> {
    let arguments = fs::read_to_string(process.join("cmdline")).ok()?;
    Some(arguments.split('\0').next()?.rsplit('/').next()?.to_owned())
}

/// The mount namespace of `/proc/PID`.
pub fn mounts_of(process: &Path) -> Option<PathBuf> {
    fs::read_link(process.join("ns/mnt")).ok()
}

/// For an engine without root: the user of the machine that root in this container stands for.
pub fn engine_user() -> Option<u32> {
    let map = |pid: &str| fs::read_to_string(process(pid).join("uid_map")).ok();
    let own = map("self")?;
    // A machine that is a container itself has one map for all its processes.
    if map("1").as_ref() == Some(&own) {
        return None;
    }
    own.split_whitespace().nth(1)?.parse().ok().filter(|id| *id != 0)
}

/// Where Docker and Podman listen without root, given the user's `XDG_RUNTIME_DIR`.
pub fn rootless_sockets(runtime_folder: &Path) -> [PathBuf; 2] {
    ["docker.sock", "podman/podman.sock"].map(|name| runtime_folder.join(name))
}

/// `/proc/PID` of a process of the machine: the first ancestor outside our container, which is the engine's shim; else process 1.
pub fn machine_process() -> &'static Path {
    static FOUND: OnceLock<PathBuf> = OnceLock::new();
    FOUND.get_or_init(|| {
        let own = mounts_of(&process("self"));
        let mut ancestors = std::iter::successors(Some(process("self")), |child| parent(child).map(process));
        ancestors.find(|ancestor| mounts_of(ancestor) != own).unwrap_or_else(|| process(1))
    })
}

/// The machine's root directory: our mount, unless that is another directory than the machine's process has; else that process's,
/// which AppArmor may forbid; else `/`.
pub fn machine_root() -> &'static Path {
    static FOUND: OnceLock<PathBuf> = OnceLock::new();
    FOUND.get_or_init(|| {
        let identity = |root: &Path| {
            root.read_dir().ok()?.next()?.ok()?;
            fs::metadata(root).ok().map(|found| (found.dev(), found.ino()))
        };
        let of_process = machine_process().join("root");
        match (identity(Path::new(MOUNTED_ROOT)), identity(&of_process)) {
            (Some(mounted), real) if real.is_none_or(|real| real == mounted) => MOUNTED_ROOT.into(),
            (_, Some(_)) => of_process,
            _ => "/".into(),
        }
    })
}

/// The machine's path as this process sees it.
pub fn on_host(path: &Path) -> PathBuf {
    within(machine_root(), path)
}

/// Resolves `path` below `root`, following symlinks (such as `/var/run`) as a chroot would. Missing components are kept.
pub fn within(root: &Path, path: &Path) -> PathBuf {
    let below_root = |path: &Path| root.join(path.strip_prefix("/").unwrap_or(path));
    below_root(&follow_links(path, |link| fs::read_link(below_root(link)).ok()))
}

/// The absolute path that `path` leads to, in a tree where `target_of` reads the links.
pub fn follow_links(path: &Path, target_of: impl Fn(&Path) -> Option<PathBuf>) -> PathBuf {
    let parts = |path: &Path| -> Vec<OsString> { path.components().rev().map(|part| part.as_os_str().to_owned()).collect() };
    let mut found = PathBuf::from("/");
    let mut rest = parts(path);
    let mut links = 0;
    while let Some(part) = rest.pop() {
        match part.as_encoded_bytes() {
            b"/" => found = PathBuf::from("/"),
            b"." => {}
            b".." => drop(found.pop()),
            _ => {
                let next = found.join(&part);
                match target_of(&next) {
                    Some(target) if links < MAX_LINKS => {
                        links += 1;
                        rest.extend(parts(&target));
                    }
                    _ => found = next,
                }
            }
        }
    }
    found
}

/// The mount points at or below a folder in the text of a `mountinfo`, the last mounted first.
pub fn mounts_below(mountinfo: &[u8], folder: &Path) -> Vec<PathBuf> {
    let points = mountinfo.rsplit(|byte| *byte == b'\n').filter_map(|line| line.split(|byte| *byte == b' ').nth(4));
    points.map(mount_point).filter(|point| point.starts_with(folder)).collect()
}

/// A path in a `mountinfo`, where white space and backslashes are a backslash and three octal digits.
pub fn mount_point(escaped: &[u8]) -> PathBuf {
    let mut parts = escaped.split(|byte| *byte == b'\\');
    let mut path = parts.next().unwrap_or_default().to_vec();
    for (digits, rest) in parts.filter_map(|part| part.split_at_checked(3)) {
        path.extend(u8::from_str_radix(&String::from_utf8_lossy(digits), 8));
        path.extend(rest);
    }
    OsString::from_vec(path).into()
}

/// The identifier of this process's container, from the source of its `/etc/hostname`.
pub fn own_container() -> Option<String> {
    container_of(&fs::read_to_string("/proc/self/mountinfo").ok()?)
}

fn container_of(mountinfo: &str) -> Option<String> {
    let source = mountinfo.lines().rfind(|line| line.split(' ').nth(4) == Some("/etc/hostname"))?.split(' ').nth(3)?;
    source.rsplit('/').find(|part| part.len() == 64 && part.bytes().all(|byte| byte.is_ascii_hexdigit())).map(str::to_owned)
}

/// The paths of the listening sockets in a process's `net/unix` that have these inodes.
fn listening(table: &str, inodes: &BTreeSet<String>) -> Vec<PathBuf> {
    let path = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, _, _, "00010000", _, _, inode, path] if inodes.contains(&format!("socket:[{inode}]")) => Some(PathBuf::from(path)),
        _ => None,
    };
    let is_api =
        |path: &PathBuf| path.is_absolute() && !path.ends_with("metrics.sock") && !path.iter().any(|part| part == "libnetwork");
    table.lines().filter_map(path).filter(is_api).collect()
}

/// Where the machine's engines listen.
fn sockets_of_servers() -> Vec<PathBuf> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path());
    let is_engine = |process: &PathBuf| {
        program_of(process).is_some_and(|name| SERVERS.contains(&name.as_str()))
            && mounts_of(process) == mounts_of(machine_process())
    };
    let of = |process: PathBuf| {
        let open =
            fs::read_dir(process.join("fd")).into_iter().flatten().flatten().filter_map(|entry| fs::read_link(entry.path()).ok());
        listening(
            &fs::read_to_string(process.join("net/unix")).unwrap_or_default(),
            &open.map(|file| file.display().to_string()).collect(),
        )
    };
    processes.filter(is_engine).flat_map(of).collect()
}

fn knows(socket: &Path, container: &str) -> std::io::Result<bool> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(Duration::from_secs(20)))?;
    stream.write_all(format!("GET /containers/{container}/json HTTP/1.0\r\n\r\n").as_bytes())?;
    let mut status = [0; 12];
    stream.read_exact(&mut status)?;
    Ok(status.ends_with(b" 200"))
}

/// The socket of the engine that runs this container, as this process reaches it. After a reboot containers may start before
/// their engine answers, so it is waited for. A caller that `publishes` ports gets Docker Desktop's proxy where there is one.
pub fn engine_socket(publishes: bool, timeout: Duration) -> Result<PathBuf, String> {
    let own = own_container().ok_or("this process is not in a Docker container")?;
    let deadline = Instant::now() + timeout;
    let usual: Vec<PathBuf> = match engine_user() {
        Some(id) => rootless_sockets(Path::new(&format!("/run/user/{id}"))).into(),
        None => publishes.then_some(DESKTOP_PROXY).into_iter().chain(SOCKETS).map(PathBuf::from).collect(),
    };
    loop {
        let mut all =
            usual.iter().cloned().chain(std::iter::once_with(sockets_of_servers).flatten()).map(|socket| on_host(&socket));
        if let Some(found) = all.find(|socket| knows(socket, &own).unwrap_or(false)) {
            return Ok(found);
        }
        if Instant::now() >= deadline {
            return Err("containers find no Unix socket of their engine on its machine".to_owned());
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_mounted_innermost_goes_first() {
        let table = b"1 0 8:1 / /\xff rw - ext4 a rw\n2 1 8:1 / /s/nodes/n1/kubelet rw shared:1 - ext4 a rw\n\
            3 2 0:9 / /s/nodes/n1/kubelet/u\\040v\\011\\134040 rw - tmpfs t rw\n4 1 0:8 / /s/nodes2 rw - tmpfs t rw";
        let points = mounts_below(table, Path::new("/s/nodes"));
        assert_eq!(points, ["/s/nodes/n1/kubelet/u v\t\\040", "/s/nodes/n1/kubelet"].map(Path::new));
    }

    #[test]
    fn a_container_knows_its_identifier() {
        let id = "0f".repeat(32);
        let line = |source: &str, target: &str| format!("1 2 8:1 {source} {target} rw - ext4 /dev/vda rw\n");
        let table = line(&format!("/docker/containers/{id}/hostname"), "/etc/hostname") + &line("/", "/host/root");
        assert_eq!((container_of(&table), container_of(&line("/", "/"))), (Some(id), None));
    }

    #[test]
    fn only_the_engines_api_is_a_candidate() {
        let line = |flags: &str, inode: u8, path: &str| format!("0000: 00000002 00000000 {flags} 0001 01 {inode} {path}\n");
        let table = [
            line("00010000", 1, "/srv/engine.sock"),
            line("00000000", 2, "/srv/engine.sock"),
            line("00010000", 3, "/run/docker/metrics.sock"),
            line("00010000", 4, "/run/docker/libnetwork/1a.sock"),
            line("00010000", 9, "/run/of-another-process.sock"),
        ];
        assert_eq!(
            listening(&table.concat(), &(1..5).map(|inode| format!("socket:[{inode}]")).collect()),
            [Path::new("/srv/engine.sock")]
        );
    }
}
