//! The test bed: a Docker Engine of its own (`tests/machines/elsewhere`), and a user who has only its socket.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Weak};
use std::time::Duration;

use balsa_tests::{Background, Said, kubectl_program, repository, run, wait_for, wait_output};
use nix::sched::{CloneFlags, setns, unshare};

/// The user's id.
pub const USER: u32 = 54321;

pub struct Bed {
    pub folder: PathBuf,
    engine: Option<Background>,
    /// The user's commands run in the engine's network.
    pub has_user_on_machine: bool,
}

fn script(verb: &str, folder: &Path) -> Command {
    let mut command = Command::new("sh");
    command.arg(repository().join("tests/machines/elsewhere")).arg(verb).arg(folder).current_dir(repository());
    command
}

/// Copies until the end of `from`, then calls `close`.
pub fn pour(mut from: impl Read + Send + 'static, mut to: impl Write + Send + 'static, close: impl FnOnce() + Send + 'static) {
    std::thread::spawn(move || {
        let mut buffer = [0; 1 << 14];
        while from.read(&mut buffer).is_ok_and(|length| length > 0 && to.write_all(&buffer[..length]).is_ok()) {}
        close();
    });
}

/// Moves this thread, with all that it starts, into an empty network. `None` where the test is skipped.
pub fn isolate() -> Option<()> {
    if unshare(CloneFlags::CLONE_NEWNET).is_err() || !balsa_host::run::exists("dockerd") {
        balsa_skip::skip("needs root and dockerd");
        return None;
    }
    assert!(run(Command::new("ip").args(["link", "set", "lo", "up"])).success);
    Some(())
}

/// Puts the program into `bin`. One that carries the Linux program gets a link there, as from Homebrew.
fn install(balsa: &Path, home: &Path) {
    const CARRIED: &str = "balsa-linux.tar";
    let on_path = home.join("bin/balsa");
    if !balsa.with_file_name(CARRIED).exists() {
        fs::copy(balsa, on_path).unwrap();
        return;
    }
    fs::create_dir_all(home.join("libexec")).unwrap();
    for name in ["balsa", CARRIED] {
        fs::copy(balsa.with_file_name(name), home.join("libexec").join(name)).unwrap();
    }
    std::os::unix::fs::symlink("../libexec/balsa", on_path).unwrap();
}

impl Bed {
    /// The only engine of a test.
    pub fn start(name: &str, flags: &[&str]) -> Option<Self> {
        isolate().map(|()| Self::another(name, flags))
    }

    /// Where the bed with this name has its files.
    pub fn folder_of(name: &str) -> PathBuf {
        std::env::temp_dir().join(format!("elsewhere-{name}-{}", std::process::id()))
    }

    /// For a thread that has called [`isolate`].
    pub fn another(name: &str, flags: &[&str]) -> Self {
        let mut bed = Self { folder: Self::folder_of(name), engine: None, has_user_on_machine: false };
        let [programs, cache] = ["bin", ".cache/balsa"].map(|path| bed.home().join(path));
        [&programs, &cache, &bed.clone_folder()].into_iter().try_for_each(fs::create_dir_all).unwrap();
        let compose = std::env::var_os("BALSA_TEST_COMPOSE").map(|path| ("docker-compose", path.into()));
        let balsa = PathBuf::from(std::env::var_os("BALSA_TEST_PROGRAM").expect("run `cargo balsa test elsewhere`"));
        let kubectl = balsa_host::run::find(&kubectl_program().to_string_lossy()).unwrap_or_else(kubectl_program);
        install(&balsa, &bed.home());
        for (name, source) in [("kubectl", kubectl)].into_iter().chain(compose) {
            fs::copy(source, programs.join(name)).unwrap();
        }
        // The busybox that this machine has compiled, and what a clone has.
        let prepare = r#"cp -r ~/.cache/balsa/busybox-* "$0"; cp -r --parents compose.yaml deploy "$1" "$2"; rm -f "$2/deploy/.env"; chown -R "$3" "$4" "$2""#;
        let mut shell = Command::new("sh");
        shell
            .args(["-c", prepare])
            .arg(cache)
            .arg(balsa_host::CHECKOUT_MARKER)
            .arg(bed.clone_folder())
            .arg(format!("{USER}:{USER}"));
        assert!(run(shell.arg(bed.home()).current_dir(repository())).success);
        bed.power_on(flags);
        bed
    }

    pub fn power_on(&mut self, flags: &[&str]) {
        let log = File::create(self.folder.join("dockerd.log")).unwrap();
        self.engine = Some(Background::start(script("run", &self.folder).args(flags).stdout(Stdio::null()).stderr(log)));
        wait_for("the engine", Duration::from_secs(90), || {
            fs::set_permissions(self.socket(), fs::Permissions::from_mode(0o666)).ok();
            let is_up = self.try_type("docker version").success;
            is_up.then_some(()).ok_or_else(|| fs::read_to_string(self.folder.join("dockerd.log")).unwrap_or_default())
        });
    }

    /// Kills all processes of the engine's machine.
    pub fn power_off(&mut self) {
        self.engine = None;
    }

    /// The engine does not see it.
    pub fn home(&self) -> PathBuf {
        self.folder.join("home")
    }

    /// The engine sees it.
    pub fn clone_folder(&self) -> PathBuf {
        self.folder.join("shared/clone")
    }

    pub fn socket(&self) -> PathBuf {
        self.folder.join("socket/engine.sock")
    }

    /// A line that the user types at home.
    pub fn shell(&self, line: &str) -> Command {
        let mut shell = Command::new("nsenter");
        let network = if self.has_user_on_machine { self.engine_file("ns/net") } else { "/proc/self/ns/net".into() };
        shell.args([format!("--net={}", network.display()), format!("--setuid={USER}"), format!("--setgid={USER}")]);
        shell.args(["bash", "-c", line]).current_dir(self.home()).stdin(Stdio::null()).env_clear();
        shell
            .env("HOME", self.home())
            .env("DOCKER_HOST", format!("unix://{}", self.socket().display()))
            .env("CLONE", self.clone_folder());
        shell.env("PATH", format!("{}/bin:/usr/bin:/usr/sbin:/usr/local/bin", self.home().display()));
        shell
    }

    pub fn try_type(&self, line: &str) -> Said {
        run(&mut self.shell(line))
    }

    /// Expects success, and returns all that was printed.
    pub fn type_in(&self, line: &str) -> String {
        self.try_type(line).expect_success().printed()
    }

    /// Expects a failure whose last line has this text.
    pub fn refused(&self, line: &str, cause: &str) {
        let err = self.try_type(line).expect_failure().err;
        assert!(err.trim_end().lines().last().is_some_and(|last| last.contains(cause)), "{line}: {err}");
    }

    /// Repeats a line until it succeeds and prints this text.
    pub fn until(&self, line: &str, text: &str) -> String {
        wait_output(text, Duration::from_secs(120), || self.try_type(line))
    }

    /// A process in the engine's network.
    pub fn engine_id(&self) -> u32 {
        self.engine.as_ref().map_or(0, |engine| engine.0.id())
    }

    /// `/proc/PID/PATH` of that process.
    pub fn engine_file(&self, path: &str) -> PathBuf {
        Path::new("/proc").join(self.engine_id().to_string()).join(path)
    }

    /// Listens on a port of the engine's machine.
    pub fn occupy(&self, address: &'static str) -> TcpListener {
        let network = File::open(self.engine_file("ns/net")).unwrap();
        let listen = move || setns(network, CloneFlags::CLONE_NEWNET).map(|()| TcpListener::bind(address).unwrap());
        std::thread::spawn(listen).join().unwrap().unwrap()
    }

    /// The engine's cgroups of pods, in every hierarchy.
    pub fn cgroups(&self) -> Vec<PathBuf> {
        fs::read_to_string(self.folder.join("groups")).unwrap().lines().map(|root| Path::new(root).join("balsa")).collect()
    }

    /// Brings the engine's published ports to the user's loopback, as Docker Desktop does, while the result lives.
    pub fn relay_ports(&self) -> Arc<()> {
        let (alive, table) = (Arc::new(()), self.engine_file("net/tcp"));
        let (network, wanted): (_, Weak<()>) =
            (Arc::new(File::open(self.engine_file("ns/net")).unwrap()), Arc::downgrade(&alive));
        std::thread::spawn(move || {
            let mut listeners: BTreeMap<u16, TcpListener> = BTreeMap::new();
            for round in (0..20).cycle().take_while(|_| wanted.strong_count() > 0) {
                if round == 0 {
                    let published = listening(&fs::read_to_string(&table).unwrap_or_default());
                    listeners.retain(|port, _| published.contains(port));
                    let new = published.into_iter().filter_map(|port| Some((port, TcpListener::bind(("127.0.0.1", port)).ok()?)));
                    listeners.extend(new.filter(|(_, listener)| listener.set_nonblocking(true).is_ok()));
                }
                for (port, listener) in &listeners {
                    listener.incoming().map_while(Result::ok).for_each(|client| relay(client, network.clone(), *port));
                }
                std::thread::sleep(Duration::from_millis(5));
            }
        });
        alive
    }

    /// No container, volume, network, cgroup or file of a cluster is left.
    pub fn check_clean(&self) {
        assert_eq!(self.try_type("docker ps -a --format '{{.Names}}'; docker volume ls -q; ls -A ~/.local/share").out, "");
        let networks = self.try_type("docker network ls -q -f type=custom").expect_success();
        // Docker can miscount a network's endpoints when containers are killed at once. No command can remove it then.
        for network in networks.out.lines() {
            let said = self.try_type(&format!("docker network inspect {network}; docker network rm {network}"));
            assert!(said.err.contains("has active endpoints"), "a network is left: {}{}", said.out, said.err);
        }
        assert_eq!(Vec::from_iter(self.cgroups().into_iter().filter(|folder| folder.exists())), [] as [PathBuf; 0]);
    }
}

/// The ports that listen on 127.0.0.1, from `/proc/net/tcp`.
fn listening(table: &str) -> Vec<u16> {
    let rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>()).filter(|row| row.get(3) == Some(&"0A"));
    rows.filter_map(|row| u16::from_str_radix(row[1].strip_prefix("0100007F:")?, 16).ok()).collect()
}

fn relay(client: TcpStream, network: Arc<File>, port: u16) {
    std::thread::spawn(move || {
        setns(&*network, CloneFlags::CLONE_NEWNET)?;
        let server = TcpStream::connect(("127.0.0.1", port))?;
        for (from, to) in [(&client, &server), (&server, &client)] {
            let end = to.try_clone()?;
            end.set_nodelay(true)?;
            pour(from.try_clone()?, to.try_clone()?, move || drop(end.shutdown(Shutdown::Write)));
        }
        std::io::Result::Ok(())
    });
}

impl Drop for Bed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let logs = "docker ps -a --format '{{.Names}} {{.Status}}'; for name in $(docker ps -a --format '{{.Names}}' | grep -v ^k8s_); do echo \"-- $name\"; docker logs --tail 8 $name 2>&1; done";
            println!("{}", self.try_type(logs).out);
        }
        // Its processes end with the first one.
        self.engine = None;
        for _ in 0..100 {
            if run(&mut script("remove", &self.folder)).success {
                return;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}
