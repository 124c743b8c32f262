//! Argo CD's chart, with definitions of 1.8 MB, is installed while the API server goes on answering others. Its pods do not run.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use balsa_process::tls::TlsFiles;
use balsa_tests::{Cluster, Said, patience, run};
use rustls::client::Resumption;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use serde_json::{Value, json};

const NAMESPACE: &str = "argocd";
const DEFINITIONS: [&str; 3] = ["applications.argoproj.io", "applicationsets.argoproj.io", "appprojects.argoproj.io"];

pub fn helm(home: &Path) -> Command {
    let mut command = Command::new("helm");
    command.envs(["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"].map(|variable| (variable, home.join(variable))));
    command
}

/// The chart's folder; `None` if the test has to be skipped.
pub fn chart() -> Option<PathBuf> {
    let folder = std::env::var_os("BALSA_TEST_ARGO_CD_CHART");
    if folder.is_none() {
        balsa_skip::skip("BALSA_TEST_ARGO_CD_CHART is not set");
    }
    folder.map(PathBuf::from)
}

/// A client that makes a new connection, with a whole handshake, for each request. It never retries.
struct Client {
    address: String,
    tls: Arc<ClientConfig>,
}

impl Client {
    fn of(cluster: &Cluster) -> Self {
        let server = cluster.kubectl_ok(&["config", "view", "--minify", "-o", "jsonpath={.clusters[0].cluster.server}"]);
        let pki = cluster.state.join("pki");
        let files = TlsFiles { ca: pki.join("ca.crt"), cert: pki.join("admin.crt"), key: pki.join("admin.key") };
        let tls = files.load().and_then(|identity| identity.rustls_client()).expect("the administrator's identity");
        let mut tls = Arc::unwrap_or_clone(tls);
        tls.resumption = Resumption::disabled();
        Self { address: server.trim_start_matches("https://").to_owned(), tls: Arc::new(tls) }
    }

    /// Sends `METHOD PATH`. Returns the body of a response with status 200.
    fn send(&self, request: &str, patch: &str) -> io::Result<String> {
        let socket = TcpStream::connect(&self.address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(Duration::from_secs(120) * patience()))?;
        let session = ClientConnection::new(self.tls.clone(), socket.peer_addr()?.ip().into()).map_err(io::Error::other)?;
        let mut stream = StreamOwned::new(session, socket);
        let headers = format!("Content-Type: application/merge-patch+json\r\nContent-Length: {}", patch.len());
        let message = format!("{request} HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n{headers}\r\n\r\n{patch}", self.address);
        stream.write_all(message.as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        match response.split_once("\r\n\r\n") {
            Some((head, body)) if head.starts_with("HTTP/1.1 200 ") => Ok(body.to_owned()),
            _ => Err(io::Error::other(response)),
        }
    }

    fn is_ready(&self) -> io::Result<()> {
        let body = self.send("GET /readyz", "")?;
        if body == "ok" { Ok(()) } else { Err(io::Error::other(body)) }
    }

    fn renew_lease(&self) -> io::Result<()> {
        let now = format!("{:.6}", jiff::Timestamp::now());
        let request = format!("PATCH /apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases/witness");
        let body = self.send(&request, &json!({"spec": {"renewTime": now}}).to_string())?;
        if body.contains(&now) { Ok(()) } else { Err(io::Error::other(body)) }
    }
}

/// Repeats a request until `work` has ended. Prints the slowest time, and returns the errors.
fn repeat(what: &str, pause: Duration, work: &ScopedJoinHandle<()>, request: impl Fn() -> io::Result<()>) -> Vec<io::Error> {
    let mut times = Vec::new();
    let mut errors = Vec::new();
    while !work.is_finished() {
        let start = Instant::now();
        errors.extend(request().err());
        times.push(start.elapsed());
        thread::sleep(pause);
    }
    let slowest = times.iter().max().expect("a request was sent during the installation");
    // Not `eprintln!`, which the harness hides for a test that passes.
    writeln!(io::stderr(), "{what} while Argo CD was installed: {} requests, the slowest took {slowest:.3?}", times.len())
        .expect("standard error is open");
    errors
}

fn install(cluster: &Cluster, home: &Path, chart: &Path) {
    let mut helm = helm(home);
    helm.env("KUBECONFIG", cluster.state.join("kubeconfig")).args(["install", "argocd"]).arg(chart);
    // No image is pulled, so the Job of the chart's hook would never end.
    let said = run(helm.args(["--namespace", NAMESPACE, "--no-hooks", "--set", "global.image.imagePullPolicy=Never"]));
    assert!(said.success && said.out.contains("STATUS: deployed"), "helm install: {}{}", said.out, said.err);
    cluster.kubectl_ok(&[&["wait", "--for=condition=Established", "--timeout=120s", "crd"], &DEFINITIONS[..]].concat());
    cluster.kubectl_ok(&["get", "-n", NAMESPACE, "deployment/argocd-server", "statefulset/argocd-application-controller"]);
}

fn create(cluster: &Cluster, kind: &str, name: &str, spec: &Value) -> Said {
    let object = json!({"apiVersion": "argoproj.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
    cluster.kubectl_with_input(&["create", "-n", NAMESPACE], &object.to_string())
}

/// Both large schemas are in force, down to their deep fields.
fn use_definitions(cluster: &Cluster) {
    let application = |limit: Value| {
        json!({
            "project": "default",
            "source": {"repoURL": "https://git.balsa.example/shop.git", "path": "deploy"},
            "destination": {"name": "in-cluster", "namespace": "shop"},
            "syncPolicy": {"retry": {"limit": limit}},
        })
    };
    let set = |limit: Value| json!({"generators": [], "template": {"metadata": {}, "spec": application(limit)}});
    for (kind, valid, invalid) in [
        ("Application", application(json!(3)), application(json!("many"))),
        ("ApplicationSet", set(json!(3)), set(json!("many"))),
    ] {
        create(cluster, kind, "valid", &valid).expect_success();
        assert_eq!(cluster.get(&[kind, "valid", "-n", NAMESPACE]).expect("it is stored")["spec"], valid);
        let said = create(cluster, kind, "invalid", &invalid);
        assert!(!said.success && said.err.contains("syncPolicy.retry.limit"), "{kind}: {}{}", said.out, said.err);
    }
}

/// Removes what the namespace does not take with it.
struct Leftovers<'a>(&'a Cluster);

impl Drop for Leftovers<'_> {
    fn drop(&mut self) {
        let kinds = "crd,clusterroles,clusterrolebindings";
        self.0.kubectl(&["delete", kinds, "--selector=app.kubernetes.io/part-of=argocd", "--wait=false"]);
    }
}

#[balsa_tests::mark(alone)]
#[test]
fn the_chart_is_installed_with_its_whole_definitions_while_other_requests_are_answered() {
    if !crate::has_programs(&["helm"]) {
        return;
    }
    let home = tempfile::tempdir().expect("a folder");
    let Some(chart) = chart() else { return };
    let cluster = Cluster::under_test();
    let _namespace = cluster.namespace(NAMESPACE);
    let _leftovers = Leftovers(&cluster);
    cluster.apply(&format!(
        "{{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {{name: witness, namespace: {NAMESPACE}}}}}"
    ));
    let client = Client::of(&cluster);

    thread::scope(|scope| {
        let work = scope.spawn(|| {
            install(&cluster, home.path(), &chart);
            use_definitions(&cluster);
        });
        let errors = thread::scope(|scope| {
            let lease = scope.spawn(|| repeat("A Lease", Duration::from_millis(500), &work, || client.renew_lease()));
            let mut errors = repeat("/readyz", Duration::from_millis(50), &work, || client.is_ready());
            errors.extend(lease.join().expect("the Lease's thread"));
            errors
        });
        work.join().expect("the installation");
        assert!(errors.is_empty(), "{errors:#?}");
    });
}
