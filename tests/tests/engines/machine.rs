//! The machines of these tests, as a user at their shell has them.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use balsa_tests::{Said, kubectl_program, program, repository, run, wait_for, wait_output};

pub enum Machine {
    /// `tests/machines/podman`, with its folder.
    Namespaces(PathBuf),
    /// The kind `rootless` of `tests/machines/machine`.
    Emulated,
}

pub fn succeed(command: &mut Command) -> String {
    run(command).expect_success().printed()
}

impl Machine {
    /// `user` is `root` or `rootless`. `None` where the test is skipped.
    pub fn with_podman(user: &str) -> Option<Self> {
        if !balsa_host::needs::is_root() || !balsa_host::run::exists("podman") {
            balsa_skip::skip("needs root and podman");
            return None;
        }
        let test = std::thread::current().name().unwrap().replace("::", "-");
        let machine = Self::Namespaces(std::env::temp_dir().join(format!("{test}-{}", std::process::id())));
        succeed(machine.script("start").arg(user));
        machine.install();
        Some(machine)
    }

    pub fn emulated() -> Self {
        let machine = Self::Emulated;
        succeed(&mut machine.script("have"));
        succeed(machine.script("boot").env("CPUS", "2"));
        machine.install();
        machine
    }

    /// A verb of the machine's script.
    pub fn script(&self, verb: &str) -> Command {
        let (script, which) = match self {
            Self::Namespaces(folder) => ("podman", folder.as_path()),
            Self::Emulated => ("machine", Path::new("rootless")),
        };
        let mut command = Command::new(repository().join("tests/machines").join(script));
        command.arg(verb).arg(which).current_dir(repository()).stdin(Stdio::null());
        command
    }

    /// A line that the user types at home.
    pub fn shell(&self, line: &str) -> Command {
        let mut shell = self.script(if matches!(self, Self::Emulated) { "login" } else { "run" });
        shell.arg(format!("PATH=~/bin:$PATH; {line}"));
        shell
    }

    fn install(&self) {
        let kubectl = balsa_host::run::find(&kubectl_program().to_string_lossy()).unwrap_or_else(kubectl_program);
        let own = repository().join("tests/tests/engines");
        let files = [
            ("bin/balsa", program().get_program().into()),
            ("bin/kubectl", kubectl),
            ("deploy/tour.yaml", repository().join("deploy/tour.yaml")),
            ("application.yaml", own.join("application.yaml")),
            ("slow-machine.yaml", own.join("slow-machine.yaml")),
            ("failing.yaml", own.join("failing.yaml")),
            ("silent.yaml", own.join("silent.yaml")),
        ];
        for (name, source) in files {
            let line = format!("mkdir -p bin deploy && cat >{name} && chmod +x bin/*");
            succeed(self.shell(&line).stdin(std::fs::File::open(source).unwrap()));
        }
    }

    pub fn try_type(&self, line: &str) -> Said {
        run(&mut self.shell(line))
    }

    /// Expects success, and returns all that was printed.
    pub fn type_in(&self, line: &str) -> String {
        println!("$ {line}");
        let printed = succeed(&mut self.shell(line));
        print!("{printed}");
        printed
    }

    /// Expects a failure with this text.
    pub fn refused(&self, line: &str, cause: &str) {
        let said = self.try_type(line);
        print!("$ {line}\n{}", said.err);
        assert!(!said.success && said.err.contains(cause), "{line}: {}{}", said.out, said.err);
    }

    /// Repeats a line until it succeeds and prints this text.
    pub fn until(&self, line: &str, text: &str) {
        println!("$ {line}");
        wait_output(text, Duration::from_secs(120), || self.try_type(line));
    }

    pub fn reboot(&self) {
        let boot_id = || run(self.script("run").arg("cat /proc/sys/kernel/random/boot_id")).out;
        let before = boot_id();
        // The connection may end before the answer.
        run(self.script("run").arg("systemctl reboot"));
        wait_for("the next boot", Duration::from_secs(120), || {
            let now = boot_id();
            if now.is_empty() || now == before { Err(now) } else { Ok(()) }
        });
        succeed(&mut self.script("wait"));
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.try_type("balsa status; balsa why").out);
        }
        if std::env::var_os("BALSA_TEST_KEEP_MACHINE").is_none() {
            run(&mut self.script(if matches!(self, Self::Emulated) { "stop" } else { "remove" }));
        }
    }
}
