//! A user's machine, for tests that type `up` and `down` themselves: a project folder, a kubeconfig and a Compose project, all of
//! which have to stay as they are.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::snapshot::deployment;
use crate::{Said, docker, kubectl_program, run, wait_output, wait_success};

/// The flags of the smallest cluster.
pub const SMALL: [&str; 6] = ["--stores", "1", "--apiservers", "1", "--nodes", "1"];

const KUBECONFIG: &str = r#"apiVersion: v1
kind: Config
clusters: [{name: work, cluster: {server: "https://127.0.0.1:1"}}]
contexts: [{name: work, context: {cluster: work, user: work}}]
current-context: work
users:
- name: work
  user:
    exec:
      apiVersion: client.authentication.k8s.io/v1beta1
      command: login
      env: [{name: A, value: "no"}, {name: B, value: "on"}, {name: C, value: "1_000"}, {name: D, value: "0777"}]
"#;

/// One test's home. Its cluster is deleted when this is dropped.
#[derive(Debug)]
pub struct Laptop {
    /// The name of its cluster.
    pub name: String,
    /// Holds `project`, the current folder of all commands, and `config`, a link to the kubeconfig.
    pub home: PathBuf,
}

/// All tests share a data folder, as one user's clusters do: that keeps their ports apart.
pub fn data_home() -> PathBuf {
    let user = std::os::unix::fs::MetadataExt::uid(&fs::metadata("/proc/self").expect("this process"));
    let folder = fs::canonicalize(std::env::temp_dir()).expect("a temporary folder").join(format!("balsa-tests-{user}"));
    // Balsa would make it for its owner alone, and some tests act as another user in it.
    fs::create_dir_all(&folder).expect("the tests' data folder");
    folder
}

/// The homes of all laptops, each with the name of its cluster. A test that is killed leaves its own.
pub fn homes() -> Vec<PathBuf> {
    let entries = fs::read_dir(data_home()).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|home| home.join("project").is_dir()).collect()
}

/// Every file below a folder, with its content.
pub fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let content =
        |path: PathBuf| if path.is_dir() { files(&path) } else { [(path.clone(), fs::read(path).unwrap_or_default())].into() };
    entries.flat_map(content).collect()
}

impl Laptop {
    /// Starts from nothing, also after an interrupted run.
    pub fn new(name: &str) -> Self {
        let laptop = Self { name: name.to_owned(), home: data_home().join(name) };
        laptop.clean();
        for path in ["data/notes", "shared/lib.py", ".env", "compose.yaml", "kubeconfig"].map(|path| laptop.project().join(path))
        {
            fs::create_dir_all(path.parent().expect("a folder")).and_then(|()| fs::write(path, "the user's\n")).expect("a file");
        }
        fs::write(laptop.home.join("real"), KUBECONFIG).expect("a kubeconfig");
        std::os::unix::fs::symlink("real", laptop.home.join("config")).expect("a link");
        laptop
    }

    fn clean(&self) {
        fs::create_dir_all(self.project()).ok();
        for state in [self.state(), self.home.join("elsewhere")] {
            run(self.command("down", &["--wipe", "--grace", "0", "--state"]).arg(state));
        }
        docker(&["rm", "--force", "--volumes", &self.database()]);
        fs::remove_dir_all(&self.home).ok();
    }

    /// The user's project folder.
    pub fn project(&self) -> PathBuf {
        self.home.join("project")
    }

    /// Runs a shell command in the cluster's volume, and says whether it succeeded.
    pub fn in_volume(&self, line: &str) -> bool {
        let volume = format!("{}_state", self.name);
        let run = [
            "run",
            "--rm",
            "--pull=never",
            "--network=none",
            "-v",
            &format!("{volume}:/state"),
            "-w",
            "/state",
            "balsa/busybox:1",
        ];
        docker(&["volume", "inspect", &volume]).success && docker(&[&run[..], &["sh", "-c", line]].concat()).success
    }

    /// The cluster's default folder.
    pub fn state(&self) -> PathBuf {
        data_home().join("balsa").join(&self.name)
    }

    /// `balsa WORDS`, typed in the project folder.
    pub fn program(&self, words: &[&str]) -> Command {
        let mut command = self.start(std::env::var_os("BALSA_TEST_PROGRAM").expect("run `cargo balsa test lifecycle`"));
        command.args(words);
        command
    }

    /// Any program, in the project folder and with this user's variables.
    pub fn start(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.project()).stdin(Stdio::null());
        command.env("XDG_DATA_HOME", data_home()).env("KUBECONFIG", self.home.join("config"));
        for name in ["BALSA_COMMAND", "BALSA_CLUSTER", "BALSA_STATE_DIR", "BALSA_ETCD"] {
            command.env_remove(name);
        }
        command
    }

    /// `balsa VERB --cluster NAME WORDS`
    pub fn command(&self, verb: &str, words: &[&str]) -> Command {
        self.program(&[&[verb, "--cluster", &self.name], words].concat())
    }

    /// Runs it, and expects success. Returns all that it printed.
    pub fn ok(&self, verb: &str, words: &[&str]) -> String {
        run(&mut self.command(verb, words)).expect_success().printed()
    }

    /// Runs it, and expects it to fail with this text.
    pub fn refused(&self, verb: &str, words: &[&str], cause: &str) {
        run(&mut self.command(verb, words)).expect_refusal(cause);
    }

    /// kubectl with the user's kubeconfig and the cluster's context.
    pub fn kubectl(&self, words: &[&str]) -> Said {
        let mut command = Command::new(kubectl_program());
        command.env("KUBECONFIG", self.home.join("config")).args(["--context", &self.name, "--request-timeout=20s"]);
        run(command.args(words).stdin(Stdio::null()))
    }

    /// Repeats a kubectl command until it succeeds and its output has this text.
    pub fn until(&self, words: &[&str], text: &str) -> String {
        wait_output(text, Duration::from_secs(120), || self.kubectl(words))
    }

    /// Applies an object, as soon as the cluster takes it.
    pub fn apply(&self, object: &Value) {
        let path = self.home.join("object.json");
        fs::write(&path, object.to_string()).expect("a manifest");
        self.until(&["apply", "-f", &path.to_string_lossy()], "");
    }

    /// Starts the Deployment `name` on a node, with a volume of that node at /v, and writes `name` to /v/note.
    pub fn keep_note(&self, name: &str, node: &str) {
        self.apply(&json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}}));
        let pod = json!({"nodeSelector": {"kubernetes.io/hostname": node}, "terminationGracePeriodSeconds": 1,
            "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": name}}],
            "containers": [{"name": "c", "image": "balsa/busybox:1", "command": ["sleep", "9999"],
                "volumeMounts": [{"name": "v", "mountPath": "/v"}]}]});
        self.apply(&deployment(name, &pod));
        self.until(&["exec", &format!("deployment/{name}"), "--", "sh", "-c", &format!("echo {name} >/v/note")], "");
    }

    /// Waits until the pod of [`Self::keep_note`] reads its note.
    pub fn read_note(&self, name: &str) {
        assert_eq!(self.until(&["exec", &format!("deployment/{name}"), "--", "cat", "/v/note"], ""), format!("{name}\n"));
    }

    /// Waits until `status` finds the cluster sound. Returns the roles of its stores, sorted.
    pub fn roles(&self) -> Vec<String> {
        let screen = wait_success("a sound cluster", Duration::from_secs(60), || run(&mut self.command("status", &[])));
        let stores = screen.lines().filter(|line| line.starts_with("store"));
        let mut roles: Vec<String> = stores.filter_map(|line| line.split_whitespace().nth(1)).map(str::to_owned).collect();
        roles.sort();
        roles
    }

    /// Checks that the cluster has this many stores, and one leader.
    pub fn has_stores(&self, count: usize) {
        assert_eq!(self.roles(), [vec!["follower"; count - 1], vec!["leader"]].concat());
    }

    fn database(&self) -> String {
        format!("{}-db-1", self.name)
    }

    /// Starts a container with an anonymous volume, labelled as by a Compose project with the cluster's name.
    pub fn start_database(&self) {
        let (name, project) = (self.database(), format!("com.docker.compose.project={}", self.name));
        let labels = ["-l", &project, "-l", "com.docker.compose.service=db", "-l", "com.docker.compose.config-hash=1"];
        let rest = ["--network=none", "--pull=never", "-v", "/var/lib/db", "balsa/busybox:1", "sleep", "99999"];
        docker(&[&["run", "-d", "--name", &name], &labels[..], &rest].concat()).expect_success();
    }

    /// The user's things: files, the kubeconfig's own entries as kubectl reads them, the database container and its volume.
    pub fn belongings(&self) -> String {
        let view = run(Command::new(kubectl_program())
            .args(["config", "view", "--raw", "-o", "json", "--kubeconfig"])
            .arg(self.home.join("real")))
        .expect_success();
        let config: Value = serde_json::from_str(&view.out).expect("JSON");
        let own =
            ["clusters", "users", "contexts"].map(|list| config[list].as_array()?.iter().find(|entry| entry["name"] == "work"));
        let database =
            docker(&["inspect", "-f", "{{.Id}} {{.State.Status}} {{.State.StartedAt}} {{.Mounts}}", &self.database()]).out;
        let texts: Vec<_> =
            files(&self.project()).into_iter().map(|(path, text)| (path, String::from_utf8_lossy(&text).into_owned())).collect();
        format!("{texts:?} link: {} {} {database}", self.home.join("config").is_symlink(), json!(own))
    }
}

impl Drop for Laptop {
    fn drop(&mut self) {
        self.clean();
    }
}
