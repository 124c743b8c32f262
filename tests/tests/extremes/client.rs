//! Requests as the administrator, and `balsa dev` as a cluster to send them to.

use std::fs::{self, File};
use std::process::Command;
use std::time::Duration;

use balsa_process::tls::TlsFiles;
use balsa_rest::{Answer, Error, Request, Server};
use balsa_tests::{Background, Cluster, program, run, wait_for, wait_text, wait_until};
use http::Method;
use serde_json::Value;

pub const PATIENCE: Duration = Duration::from_secs(90);

pub struct Client {
    pub cluster: Cluster,
    api: Server,
    runtime: tokio::runtime::Runtime,
}

impl Client {
    pub fn new(cluster: Cluster) -> Self {
        let server = cluster.kubectl_ok(&["config", "view", "-o", "jsonpath={.clusters[0].cluster.server}"]);
        let port = server.rsplit(':').next().unwrap().parse().unwrap();
        let pki = cluster.state.join("pki");
        let identity = TlsFiles { ca: pki.join("ca.crt"), cert: pki.join("admin.crt"), key: pki.join("admin.key") };
        // The connection needs a thread between the requests too, to answer the server's pings.
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let mut api = Server::local(&identity.load().unwrap(), port);
        api.is_pinged = false;
        Self { cluster, api, runtime }
    }

    pub fn send(&self, method: Method, path: &str, body: Option<&Value>) -> Answer {
        let request = Request::new(method.clone(), path, body.map(Value::to_string).unwrap_or_default());
        let sent = self.runtime.block_on(self.api.send(&request, PATIENCE));
        sent.unwrap_or_else(|error| panic!("no answer to {method} {path} with {body:?}: {error:#}"))
    }

    /// The status code of a GET, without waiting for a body that may not end.
    pub fn open(&self, path: &str) -> u16 {
        match self.runtime.block_on(self.api.watch(path, PATIENCE)) {
            Ok(_) => 200,
            Err(Error::Status { code, .. }) => code,
            Err(error) => panic!("no answer to GET {path}: {error}"),
        }
    }

    pub fn get(&self, path: &str) -> Result<Value, String> {
        let sent = self.runtime.block_on(self.api.send(&Request::get(path), PATIENCE));
        sent.and_then(Answer::json).map_err(|error| format!("GET {path}: {error}"))
    }

    pub fn create(&self, path: &str, object: &Value) {
        let answer = self.send(Method::POST, path, Some(object));
        assert_eq!(answer.code, 201, "POST {path}: {}", answer.text());
    }

    /// Waits until the object at `path` has this value at `pointer`.
    pub fn wait_until(&self, path: &str, pointer: &str, wanted: &Value) {
        wait_for(&format!("{pointer} of {path} is {wanted}"), PATIENCE, || {
            let object = self.get(path)?;
            if object.pointer(pointer) == Some(wanted) { Ok(()) } else { Err(object["status"].to_string()) }
        });
    }

    pub fn wait_until_gone(&self, path: &str) {
        wait_until(&format!("{path} is gone"), PATIENCE, || self.send(Method::GET, path, None), |answer| answer.code == 404);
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
        wait_text("Ctrl-C", PATIENCE, || fs::read_to_string(&log).unwrap());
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
