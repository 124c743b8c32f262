//! Requests as the administrator, and `balsa dev` as a cluster to send them to.

use std::fs::{self, File};
use std::process::Command;
use std::time::Duration;

use balsa_process::https::{Answer, Api};
use balsa_process::tls::TlsFiles;
use balsa_tests::{Background, Cluster, program, run, wait_for};
use http::Method;
use serde_json::Value;

pub const PATIENCE: Duration = Duration::from_secs(90);

pub struct Client {
    pub cluster: Cluster,
    api: Api,
    runtime: tokio::runtime::Runtime,
}

impl Client {
    pub fn new(cluster: Cluster) -> Self {
        let server = cluster.kubectl_ok(&["config", "view", "-o", "jsonpath={.clusters[0].cluster.server}"]);
        let port = server.rsplit(':').next().unwrap().parse().unwrap();
        let pki = cluster.state.join("pki");
        let identity = TlsFiles { ca: pki.join("ca.crt"), cert: pki.join("admin.crt"), key: pki.join("admin.key") };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        Self { cluster, api: Api::new(identity.load().unwrap(), port), runtime }
    }

    pub fn send(&self, method: Method, path: &str, body: Option<&Value>) -> Answer {
        let sent = self.runtime.block_on(self.api.send(method.clone(), path, body, PATIENCE));
        sent.unwrap_or_else(|error| panic!("no answer to {method} {path} with {body:?}: {error:#}"))
    }

    /// The status code of a GET, without waiting for a body that may not end.
    pub fn open(&self, path: &str) -> u16 {
        let opening = async { tokio::time::timeout(PATIENCE, self.api.open(Method::GET, path, None)).await? };
        self.runtime.block_on(opening).unwrap_or_else(|error| panic!("no answer to GET {path}: {error:#}")).status().as_u16()
    }

    pub fn get(&self, path: &str) -> Result<Value, String> {
        self.runtime.block_on(self.api.get(path)).map_err(|error| format!("{error:#}"))
    }

    pub fn create(&self, path: &str, object: &Value) {
        let answer = self.send(Method::POST, path, Some(object));
        assert_eq!(answer.code, 201, "POST {path}: {}", answer.body);
    }

    /// Waits until the object at `path` has this value at `pointer`.
    pub fn wait_until(&self, path: &str, pointer: &str, wanted: &Value) {
        wait_for(&format!("{pointer} of {path} is {wanted}"), PATIENCE, || {
            let object = self.get(path)?;
            if object.pointer(pointer) == Some(wanted) { Ok(()) } else { Err(object["status"].to_string()) }
        });
    }

    pub fn wait_until_gone(&self, path: &str) {
        wait_for(&format!("{path} is gone"), PATIENCE, || {
            let answer = self.send(Method::GET, path, None);
            if answer.code == 404 { Ok(()) } else { Err(answer.body) }
        });
    }
}

/// All services in one process, with fake nodes: if one of them ends, it ends.
pub struct Dev {
    pub client: Client,
    process: Background,
    folder: tempfile::TempDir,
}

impl Dev {
    pub fn start(variables: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let state = folder.path().join("state");
        let log = folder.path().join("log");
        // With a limit of 6 GiB, an allocation by a user's number ends the process and not the machine.
        let mut command = Command::new("sh");
        command.args(["-c", r#"ulimit -d 6291456; exec "$@""#, "sh"]).arg(program().get_program());
        command.args(["dev", "--nodes", "4", "--port", "0", "--log", "--state"]).arg(&state);
        command.env("RUST_LOG", "error").envs(variables.iter().copied()).stderr(File::create(&log).unwrap());
        let process = Background::start(&mut command);
        wait_for("the start message", PATIENCE, || {
            let text = fs::read_to_string(&log).unwrap();
            if text.contains("Ctrl-C") { Ok(()) } else { Err(text) }
        });
        Self { client: Client::new(Cluster { name: "balsa-dev".to_owned(), state }), process, folder }
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap()
    }

    /// Asserts that it still runs, and stops in order. It would not if a thread were stuck in a loop over a user's number.
    pub fn stop(&mut self) {
        assert_eq!(self.process.0.try_wait().unwrap(), None, "the process has ended");
        assert!(run(Command::new("kill").args(["-INT", &self.process.0.id().to_string()])).success);
        let status = wait_for("its exit", PATIENCE, || self.process.0.try_wait().unwrap().ok_or_else(|| "running".to_owned()));
        assert!(status.success(), "{status}");
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = self.log();
            let last: Vec<&str> = log.lines().rev().take(20).collect();
            eprintln!("the end of its log, the last line first:\n{}", last.join("\n"));
        }
    }
}
