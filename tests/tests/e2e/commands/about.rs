//! What kubectl says about the cluster and about itself: api-resources, api-versions, cluster-info, completion, config,
//! explain, kustomize, plugin, proxy, version.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Stdio;

use balsa_tests::Cluster;

use super::{Shell, has};

/// A shell that makes no namespace.
fn kubectl(line: &str) -> balsa_tests::Said {
    let words = super::words(line);
    Cluster::under_test().kubectl(&words.iter().map(String::as_str).collect::<Vec<_>>())
}

#[track_caller]
fn ok(line: &str) -> String {
    kubectl(line).expect_success().out
}

#[test]
fn every_kind_is_explained() {
    let shown = ok("explain pod.spec.containers.resources");
    has(&shown, &["KIND:       Pod", "VERSION:    v1", "FIELD: resources <ResourceRequirements>", "limits\t<map[string]Quantity>", "requests\t"]);
    let deep = ok("explain deployments --recursive");
    has(&deep, &["GROUP:      apps", "      rollingUpdate\t<RollingUpdateDeployment>", "maxSurge\t<IntOrString>"]);
    has(&ok("explain deploy.spec --output=plaintext-openapiv2"), &["RESOURCE: spec <Object>", "replicas\t<integer>"]);
    has(&ok("explain hpa --api-version=autoscaling/v1"), &["VERSION:    v1", "HorizontalPodAutoscaler"]);
    has(&kubectl("explain pod.spec.nope").err, &["field \"nope\" does not exist"]);
    has(&kubectl("explain nope").err, &["the server doesn't have a resource type \"nope\""]);
    // Whatever is served has a description.
    for line in ok("api-resources --no-headers").lines() {
        // Name, short names (or none), version, whether namespaced, kind.
        let words: Vec<&str> = line.split_whitespace().collect();
        let (Some(name), Some(version)) = (words.first(), words.get(words.len().saturating_sub(3))) else { panic!("{line}") };
        if *version == "metrics.k8s.io/v1beta1" {
            // Left out: docs/CONFORMANCE.md.
            continue;
        }
        let said = kubectl(&format!("explain {name} --api-version={version}"));
        assert!(said.success && said.out.contains("DESCRIPTION:"), "explain {name}: {}{}", said.out, said.err);
    }
}

#[test]
fn discovery_is_listed() {
    let apps = ok("api-resources --api-group=apps -o wide --no-headers");
    assert_eq!(apps.lines().count(), 5, "{apps}");
    has(&apps, &["deployments", "deploy", "apps/v1", "Deployment", "create,delete,deletecollection,get,list,patch,update,watch", "all"]);
    let cluster = ok("api-resources --namespaced=false --verbs=list,get -o name");
    has(&cluster, &["nodes\n", "clusterroles.rbac.authorization.k8s.io\n"]);
    assert!(!cluster.contains("pods\n"), "{cluster}");
    let short = ok("api-resources --sort-by=kind --cached");
    has(&short, &["cm", "customresourcedefinitions", "crd,crds"]);
    let versions = ok("api-versions");
    let listed: Vec<&str> = versions.lines().collect();
    for version in ["v1", "apps/v1", "batch/v1", "autoscaling/v2", "networking.k8s.io/v1", "admissionregistration.k8s.io/v1"] {
        assert!(listed.contains(&version), "no {version} in\n{versions}");
    }
}

#[test]
fn the_cluster_says_what_and_where_it_is() {
    has(&ok("version"), &["Client Version: v1.", "Server Version: v1."]);
    let both: serde_json::Value = serde_json::from_str(&ok("version -o json")).expect("json");
    assert_eq!((&both["serverVersion"]["major"], &both["serverVersion"]["platform"]), (&"1".into(), &"linux/amd64".into()));
    has(&ok("cluster-info"), &["Kubernetes control plane", "is running at", "https://127.0.0.1:"]);
    let folder = tempfile::tempdir().expect("a folder");
    ok(&format!("cluster-info dump --namespaces=default --output-directory={}", folder.path().display()));
    let nodes = std::fs::read_to_string(folder.path().join("nodes.json")).expect("the dump has nodes");
    has(&nodes, &["\"kind\": \"NodeList\"", "KubeletReady"]);
    assert!(folder.path().join("default/events.json").exists());
}

#[test]
fn the_api_through_a_proxy() {
    let cluster = Cluster::under_test();
    let mut child = cluster.kubectl_command(&["proxy", "--port=0"]).stdout(Stdio::piped()).spawn().expect("kubectl");
    let mut first = String::new();
    BufReader::new(child.stdout.take().expect("piped")).read_line(&mut first).expect("a line");
    let address = first.trim().strip_prefix("Starting to serve on ").unwrap_or_else(|| panic!("{first}")).to_owned();
    let ask = |path: &str| {
        let mut stream = TcpStream::connect(&address).expect("the proxy");
        write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").expect("asked");
        let mut page = String::new();
        stream.read_to_string(&mut page).expect("an answer");
        page
    };
    let (namespaces, missing) = (ask("/api/v1/namespaces?limit=1"), ask("/api/v1/namespaces/default/pods/nope"));
    child.kill().ok();
    child.wait().ok();
    has(&namespaces, &["HTTP/1.1 200 OK", "\"kind\":\"NamespaceList\""]);
    has(&missing, &["HTTP/1.1 404 Not Found", "\"reason\":\"NotFound\""]);
}

#[test]
fn kustomizations_are_built_and_applied() {
    let shell = Shell::new("ac-kustomize");
    let folder = tempfile::tempdir().expect("a folder");
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).expect("a file");
    write("kustomization.yaml", "namePrefix: pre-\nresources: [map.yaml]\nconfigMapGenerator: [{name: g, literals: [a=b]}]\n");
    write("map.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: k}\ndata: {a: b}\n");
    let path = folder.path().display();
    has(&shell.ok(&format!("kustomize {path}")), &["name: pre-k", "name: pre-g-"]);
    has(&shell.ok(&format!("apply -k {path}")), &["configmap/pre-k created", "configmap/pre-g-"]);
    assert_eq!(shell.run(&format!("diff -k {path}")).code, 0);
    assert_eq!(shell.ok(&format!("get -k {path} -o name")).lines().count(), 2);
    has(&shell.ok(&format!("delete -k {path}")), &["configmap \"pre-k\" deleted"]);
}

/// They ask the server nothing; a kubectl that could not do them would be no kubectl.
#[test]
fn what_needs_no_server() {
    has(&ok("completion bash"), &["complete -o default"]);
    has(&ok("config view --minify"), &["current-context:", "kind: Config"]);
    has(&ok("config get-contexts -o name"), &[&ok("config current-context")]);
    has(&ok("options"), &["--kubeconfig"]);
    let folder = tempfile::tempdir().expect("a folder");
    let plugin = folder.path().join("kubectl-hello");
    std::fs::write(&plugin, "#!/bin/sh\necho hello from a plugin\n").expect("a file");
    std::fs::set_permissions(&plugin, std::os::unix::fs::PermissionsExt::from_mode(0o755)).expect("its mode");
    let path = format!("{}:{}", folder.path().display(), std::env::var("PATH").unwrap_or_default());
    let with_plugin = |words: &[&str]| balsa_tests::run(Cluster::under_test().kubectl_command(words).env("PATH", &path));
    has(&with_plugin(&["plugin", "list"]).out, &["kubectl-hello"]);
    assert_eq!(with_plugin(&["hello"]).out, "hello from a plugin\n");
}
