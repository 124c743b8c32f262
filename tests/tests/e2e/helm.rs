//! Helm 4, with a chart that has one of everything: a definition of a custom resource, hooks, a test.

use std::path::PathBuf;
use std::process::Command;

use balsa_tests::{Cluster, Said, repository, run};
use serde_json::Value;

/// `None` if the test has to be skipped.
fn program() -> Option<PathBuf> {
    let program = balsa_host::run::find("helm");
    if program.is_none() {
        balsa_skip::skip("Helm is not installed");
    }
    program
}

struct Helm {
    program: PathBuf,
    cluster: Cluster,
    namespace: balsa_tests::Namespace,
    home: tempfile::TempDir,
}

impl Helm {
    fn run(&self, line: &str) -> Said {
        let chart = repository().join("tests/helm/chart");
        let words = line.split(' ').map(|word| if word == "CHART" { chart.clone().into_os_string() } else { word.into() });
        let mut command = Command::new(&self.program);
        command.arg("-n").arg(&self.namespace.name).args(words).env("KUBECONFIG", self.cluster.state.join("kubeconfig"));
        for (variable, folder) in [("HELM_CACHE_HOME", "cache"), ("HELM_CONFIG_HOME", "config"), ("HELM_DATA_HOME", "data")] {
            command.env(variable, self.home.path().join(folder));
        }
        run(&mut command)
    }

    fn ok(&self, line: &str) -> String {
        self.run(line).expect_success().out
    }

    fn fails(&self, line: &str) -> String {
        self.run(line).expect_failure().err
    }

    /// Revision and state of each entry of the release's history.
    fn history(&self) -> Vec<(u64, String)> {
        let text = self.ok("history r -o json");
        let entries: Vec<Value> = serde_json::from_str(&text).expect("json");
        let one = |entry: &Value| (entry["revision"].as_u64().unwrap_or_default(), entry["status"].as_str().unwrap_or_default().to_owned());
        entries.iter().map(one).collect()
    }

    fn page(&self) -> String {
        self.cluster.kubectl_ok(&["get", "configmap", "r-pages", "-n", &self.namespace.name, "-o", "jsonpath={.data.index\\.html}"])
    }
}

impl Drop for Helm {
    fn drop(&mut self) {
        // Helm leaves definitions where they are.
        self.cluster.kubectl(&["delete", "crd", "trees.helm.balsa.example", "--ignore-not-found", "--wait=false"]);
    }
}

#[test]
fn a_chart_is_installed_upgraded_rolled_back_tested_and_uninstalled() {
    let Some(program) = program() else { return };
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("ac-helm");
    let helm = Helm { program, cluster, namespace, home: tempfile::tempdir().expect("a folder") };
    installed(&helm);
    upgraded(&helm);
    rolled_back(&helm);
    uninstalled(&helm);
}

fn installed(helm: &Helm) {
    let said = helm.ok("install r CHART --wait --timeout 3m");
    assert!(said.contains("STATUS: deployed") && said.contains("r shows its first page."), "{said}");
    let list = helm.ok("list");
    assert!(list.contains("balsa-web-0.1.0") && list.contains("deployed"), "{list}");
    let status = helm.ok("status r");
    for part in ["==> v1/Deployment", "1/1", "==> v1/Service", "==> v1/Tree", "==> v1/ConfigMap"] {
        assert!(status.contains(part), "no {part} in\n{status}");
    }
    assert!(helm.ok("get manifest r").contains("# Source: balsa-web/templates/web.yaml"));
    assert!(helm.ok("get values r --all").contains("page: first"));
    assert!(helm.ok("get hooks r").contains("helm.sh/hook: pre-install"));
    // The server knows every kind of the chart, its own one too.
    assert!(helm.ok("template again CHART --validate").contains("kind: Tree"));
    let refused = helm.fails("install r CHART");
    assert!(refused.contains("cannot reuse a name that is still in use"), "{refused}");
    let hooks = helm.cluster.kubectl_ok(&["get", "jobs", "-n", &helm.namespace.name, "-o", "name"]);
    assert_eq!(hooks, "", "a hook that succeeded is deleted");
}

fn upgraded(helm: &Helm) {
    let said = helm.ok("upgrade r CHART --set page=second --atomic --wait --timeout 3m");
    assert!(said.contains("REVISION: 2") && said.contains("r shows its second page."), "{said}");
    assert_eq!(helm.page(), "second");
    let tested = helm.ok("test r --logs --timeout 3m");
    assert!(tested.contains("Phase:          Succeeded") && tested.contains("second"), "{tested}");
}

fn rolled_back(helm: &Helm) {
    let refused = helm.fails("upgrade r CHART --set broken=true,page=third --atomic --timeout 10s");
    assert!(refused.contains("has been rolled back"), "{refused}");
    assert_eq!(helm.page(), "second", "atomic undoes what failed");
    helm.ok("rollback r 1 --wait --timeout 3m");
    assert_eq!(helm.page(), "first");
    let states: Vec<(u64, String)> = helm.history();
    let expected = [(1, "superseded"), (2, "superseded"), (3, "failed"), (4, "superseded"), (5, "deployed")];
    assert_eq!(states, expected.map(|(revision, state)| (revision, state.to_owned())));
}

fn uninstalled(helm: &Helm) {
    let said = helm.ok("uninstall r --wait --timeout 3m");
    assert!(said.contains("release \"r\" uninstalled"), "{said}");
    assert_eq!(helm.ok("list --short"), "");
    let left = helm.cluster.kubectl_ok(&["get", "deploy,svc,trees,secrets", "-n", &helm.namespace.name, "-o", "name"]);
    assert_eq!(left, "");
}
