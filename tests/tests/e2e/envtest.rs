//! `balsa envtest`: its programs, started with the flags that controller-runtime passes. Two of its own suites run here,
//! and all of them in `tests/peers/envtest.py`.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use balsa_process::identity::Actor;
use balsa_process::pki::{Authority, signing_key_pem};
use balsa_tests::{Background, Cluster, Said, program, repository, run, wait_until};
use serde_json::json;
use tempfile::TempDir;

use crate::go_client::{cannot_fetch, go};

const LIMIT: Duration = Duration::from_secs(90);
const POD: &str = "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: none}]}}";

struct Environment {
    cluster: Cluster,
    _processes: [Background; 2],
    _folder: TempDir,
}

fn assets(folder: &Path, flags: &[&str]) -> PathBuf {
    run(program().arg("envtest").args(flags).env("XDG_CACHE_HOME", folder)).expect_success().out.trim_end_matches('\n').into()
}

impl Environment {
    fn start(flags: &[&str]) -> Self {
        Self::with_variables(flags, &[])
    }

    /// As in envtest, server and clients have different CAs.
    fn with_variables(flags: &[&str], variables: &[(&str, &str)]) -> Self {
        let folder = tempfile::Builder::new().prefix("it's here ").tempdir().expect("a folder");
        let (state, at) = (folder.path().to_owned(), |name: &str| folder.path().join(name).display().to_string());
        let issue = |name: &str| {
            let (authority, actor) =
                (state.join(name), Actor { user: name.to_owned(), groups: vec!["system:masters".to_owned()] });
            let issued = Authority::open_or_create(&authority).and_then(|own| own.issue_files(&authority, name, &actor, &[]));
            issued.expect("a certificate")
        };
        let (server, admin) = (issue("apiserver"), issue("admin"));
        fs::write(at("sa.key"), signing_key_pem().expect("a key")).expect("its file");
        let [etcd, port] = balsa_process::ports::free_ports().expect("two ports");
        let (assets, url) = (assets(&state, flags), format!("http://127.0.0.1:{etcd}"));
        let mut store = Command::new(assets.join("etcd"));
        store.args([format!("--listen-client-urls={url}"), format!("--advertise-client-urls={url}")]);
        store.args(["--listen-peer-urls=http://localhost:0", "--data-dir", &at("etcd")]);
        let mut api = Command::new(assets.join("kube-apiserver"));
        api.args(["--allow-privileged=true", "--authorization-mode=RBAC", "--disable-admission-plugins=ServiceAccount"]);
        api.args(["--service-cluster-ip-range=10.0.0.0/24", &format!("--etcd-servers={url}"), &format!("--secure-port={port}")]);
        api.args(["--cert-dir", &at("apiserver"), "--service-account-signing-key-file", &at("sa.key")]);
        api.arg("--client-ca-file").arg(&admin.ca).envs(variables.iter().copied());
        let _processes = [&mut api, &mut store].map(|command| Background::start(command.env("RUST_LOG", "error")));
        let kubeconfig = json!({"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
            "clusters": [{"name": "c", "cluster": {"server": format!("https://127.0.0.1:{port}"), "certificate-authority": server.ca}}],
            "users": [{"name": "c", "user": {"client-certificate": admin.cert, "client-key": admin.key}}]});
        fs::write(at("kubeconfig"), kubeconfig.to_string()).expect("the kubeconfig");
        let environment = Self { cluster: Cluster { name: "envtest".to_owned(), state }, _processes, _folder: folder };
        environment.wait("get --raw /healthz", "ok");
        environment
    }

    fn kubectl(&self, words: &str) -> String {
        self.cluster.kubectl_ok(&Vec::from_iter(words.split(' ')))
    }

    fn wait(&self, words: &str, expected: &str) {
        let look = || self.cluster.kubectl(&Vec::from_iter(words.split(' ')));
        wait_until(words, LIMIT, look, |said| said.success && said.out.trim() == expected);
    }
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn by_default_there_is_only_an_api_server() {
    let environment = Environment::start(&[]);
    let all = "get services,storageclasses,csidrivers,serviceaccounts,nodes --all-namespaces -o name";
    assert_eq!(environment.kubectl(all).trim(), "service/kubernetes");
    environment.cluster.apply(POD);
    assert_eq!(environment.kubectl("get pod p -o jsonpath={.spec.serviceAccountName}{.spec.volumes}"), "");
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn dependents_and_namespaces_are_deleted_on_request() {
    let environment = Environment::start(&["--garbage-collection"]);
    environment.kubectl("create deployment owner --image=none");
    let uid = environment.kubectl("get deployment owner -o jsonpath={.metadata.uid}");
    let owners = json!([{"apiVersion": "apps/v1", "kind": "Deployment", "name": "owner", "uid": uid}]);
    environment
        .cluster
        .apply(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s", "ownerReferences": owners}}).to_string());
    environment.kubectl("create namespace short");
    environment.cluster.apply(
        "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: c, namespace: short},
          spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}",
    );
    environment.kubectl("delete namespace short --timeout=90s");
    assert_eq!(environment.kubectl("get replicasets,secrets -o name").trim(), "secret/s");
    environment.kubectl("delete deployment owner");
    environment.wait("get secrets -o name", "");
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn a_variable_makes_watches_lag_and_leaves_reads_and_writes_alone() {
    let environment = Environment::with_variables(&[], &[("BALSA_ENVTEST_WATCH_LAG", "3s")]);
    environment.kubectl("create configmap first");
    let mut command = environment.cluster.kubectl_command(&["get", "configmaps", "--watch", "-o", "name"]);
    let mut watch = Background(command.stdout(Stdio::piped()).spawn().expect("kubectl"));
    let mut events = BufReader::new(watch.0.stdout.take().expect("piped")).lines().map_while(Result::ok);
    assert!(events.any(|line| line == "configmap/first"));
    let began = Instant::now();
    environment.kubectl("create configmap second");
    assert_eq!(conditional_patch(&environment, "second").err, "");
    assert!(events.any(|line| line == "configmap/second"));
    assert!(began.elapsed() >= Duration::from_secs(3));
}

/// Changes a ConfigMap with its present resourceVersion as the condition.
fn conditional_patch(environment: &Environment, name: &str) -> Said {
    let patch = json!({"metadata": {"resourceVersion": version(environment, name)}, "data": {"a": "conditional"}});
    environment.cluster.kubectl(&["patch", "configmap", name, "--type=merge", "-p", &patch.to_string()])
}

fn version(environment: &Environment, name: &str) -> String {
    environment.kubectl(&format!("get configmap {name} -o jsonpath={{.metadata.resourceVersion}}"))
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn a_variable_gives_conflicts_only_to_writes_that_can_have_one() {
    let environment = Environment::with_variables(&[], &[("BALSA_ENVTEST_CONFLICTS", "100%")]);
    environment.kubectl("create configmap one");
    environment.kubectl(r#"patch configmap one --type=merge -p {"data":{"a":"plain"}}"#);
    let before = version(&environment, "one");
    let refused = conditional_patch(&environment, "one");
    assert!(refused.err.contains("(Conflict)"), "{}", refused.err);
    assert_ne!(version(&environment, "one"), before);
    assert_eq!(environment.kubectl("get configmap one -o jsonpath={.data.a}"), "plain");
    let wrong = run(program().arg("envtest").env("BALSA_ENVTEST_CONFLICTS", "often"));
    assert!(!wrong.success && wrong.err.contains("BALSA_ENVTEST_CONFLICTS"), "{}", wrong.err);
}

const ORDINARY: &str = include_str!("ordinary.yaml");

#[balsa_tests::mark(no_cluster)]
#[test]
fn fake_nodes_run_pods_on_request() {
    let environment = Environment::start(&["--nodes", "2"]);
    environment.kubectl("create deployment web --image=none --replicas=3");
    environment.wait("get deployment web -o jsonpath={.status.readyReplicas}", "3");

    environment.cluster.apply(ORDINARY);
    environment.wait("get daemonset shop -o jsonpath={.status.numberReady}", "2");
    environment.wait("get job report -o jsonpath={.status.succeeded}", "1");
    for node in ["node1", "node2"] {
        let range = environment.kubectl(&format!("get node {node} -o jsonpath={{.spec.podCIDR}}"));
        let network = range.trim().strip_suffix("0/24").expect("a /24");
        let address =
            environment.kubectl(&format!("get pods -l app=shop --field-selector=spec.nodeName={node} -o jsonpath={{..podIP}}"));
        assert!(address.starts_with(network), "{address} on {node} with {range}");
    }
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn suites_of_controller_runtime_pass() {
    let Some(go) = go() else { return balsa_skip::skip("Go is not installed") };
    let folder = tempfile::tempdir().expect("a folder");
    let suites = ["webhook", "controller/controllerutil"].map(|package| format!("sigs.k8s.io/controller-runtime/pkg/{package}"));
    let mut command = Command::new(go);
    command.args(["test", "-vet=off", "-count=1"]).args(&suites).current_dir(repository().join("tests/kubernetes-client-go"));
    // Three specs listen on one port, and none waits for the previous server to close it. This leaves one of them.
    command.arg("-ginkgo.skip=webhook server with a manager");
    let said = run(command.env("KUBEBUILDER_ASSETS", assets(folder.path(), &[])));
    if !cannot_fetch(&said) {
        let passed = said.out.lines().filter(|line| line.starts_with("ok") && !line.contains("no tests")).count();
        assert!(said.success && passed == suites.len(), "{}{}", said.out, said.err);
    }
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn a_go_test_that_depends_on_a_fresh_cache_fails_with_the_lag() {
    let Some(go) = go() else { return balsa_skip::skip("Go is not installed") };
    let folder = tempfile::tempdir().expect("a folder");
    let mut command = Command::new(go);
    command.args(["test", "-vet=off", "-count=1", "./freshcache"]).current_dir(repository().join("tests/kubernetes-client-go"));
    let plain = run(command.env("KUBEBUILDER_ASSETS", assets(folder.path(), &[])));
    if !cannot_fetch(&plain) {
        assert!(plain.success, "{}{}", plain.out, plain.err);
        let lagging = run(command.env("BALSA_ENVTEST_WATCH_LAG", "3s"));
        assert!(!lagging.success && lagging.out.contains("the cache lacks it"), "{}{}", lagging.out, lagging.err);
    }
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn an_unknown_flag_is_named_and_help_has_no_insecure_port() {
    let folder = tempfile::tempdir().expect("a folder");
    let server = assets(folder.path(), &[]).join("kube-apiserver");
    assert_eq!(assets(folder.path(), &[]).join("kube-apiserver"), server);
    let help = run(Command::new(&server).arg("--help"));
    assert!(help.success && !help.out.contains("--insecure-port"), "{}", help.out);
    let said = run(Command::new(&server).args(["--client-ca-file=none", "--egress-selector-config-file=a"]));
    assert!(!said.success && said.err.contains("--egress-selector-config-file is not a flag"), "{}", said.err);
}
