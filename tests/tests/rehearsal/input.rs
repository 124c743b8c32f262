//! Manifests as people have them, and those that cannot work.

use std::fs::File;

use balsa_tests::run;
use serde_json::json;

use crate::project::{Project, deployment, with};

/// The webhook would refuse every pod, and the custom resource comes before its definition.
const CHART: &str = "---
# Source: shop/templates/db.yaml
{apiVersion: example.com/v1, kind: Database, metadata: {name: db, namespace: shop}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: guard}
webhooks:
- name: guard.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {service: {namespace: shop, name: guard}}
  rules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.more.example.com}
spec: {group: more.example.com, version: v1, groupPriorityMinimum: 1, versionPriority: 1, service: {namespace: shop, name: more}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: databases.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Database, plural: databases}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
{apiVersion: v1, kind: Service, metadata: {name: typo}, spec: {selector: {app: wbe}, ports: [{port: 80}]}}
";

#[test]
fn what_cannot_run_is_listed_and_nothing_passes() {
    let project = Project::new("nodes: 2", &[deployment("web", 1, "10m")]);
    let chart = File::open(project.write("chart.txt", CHART)).expect("the chart");
    // This folder has the config file too.
    let said = run(project.command(".").args(["-f", "-"]).stdin(chart));
    assert!(said.code == 2 && !said.out.contains("PASS"), "{said:?}");
    for part in [
        "standard input:3: Database shop/db is stored, but no operator runs",
        "ValidatingWebhookConfiguration guard is left out",
        "APIService v1.more.example.com is left out",
        "Service default/typo has no endpoint",
        "none of 4 scenarios failed, with 1 pod",
        "None of your code ran",
    ] {
        assert!(said.out.contains(part), "{part}: {said:?}");
    }
}

#[test]
fn bad_input_is_an_error_with_its_place() {
    let project = Project::new("nodes: 1", &[with(deployment("web", 1, "10m"), "nodeSelektor", json!({}))]);
    project.write("chart/Chart.yaml", "name: shop");
    project.write("empty.yaml", "# nothing\n");
    File::create(project.write("huge.yaml", "")).and_then(|file| file.set_len(1 << 30)).expect("a sparse file");
    for (path, cause) in [
        ("manifests", "manifests/app.json:1: Deployment default/web: the API server answers 400"),
        ("chart", "`helm template chart`"),
        ("empty.yaml", "empty.yaml: no objects found"),
        ("huge.yaml", "huge.yaml: it is larger than 32 MiB"),
        ("absent", "cannot read absent"),
    ] {
        let said = run(&mut project.command(path));
        assert!(said.code == 2 && said.err.contains(cause), "{path}: {said:?}");
    }
}
