//! Argo CD deploys from a git server in the cluster, and goes on in a clone and after an import on another engine.
//!
//! The saved status says Synced in any case, so each cluster has to deploy a commit of its own.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use balsa_tests::image::Image;
use balsa_tests::laptop::{Laptop, SMALL};
use balsa_tests::snapshot::{Snapshot, claim, pod_with_claim};
use balsa_tests::{Said, run, wait_for};
use serde_json::json;

use crate::argo_cd;
use crate::bed::{Bed, USER};

const IMAGE: &str = "balsa-test-argocd:1";
const REDIS_IMAGE: &str = "balsa-test-redis:1";

fn images() -> [Image; 2] {
    let helpers = run(Command::new("git").arg("--exec-path")).out;
    let daemon = format!("{}/git-daemon", helpers.trim());
    // The program `argocd` is each of the services, by the name under which it is started.
    let instructions = "RUN cd /usr/local/bin && ln -s argocd argocd-repo-server && ln -s argocd argocd-application-controller
        ENV PATH=/usr/local/bin:/bin HOME=/home/argocd ARGOCD_GPG_ENABLED=false
        USER 65534";
    [
        Image::build(IMAGE, &["argocd", "git", &daemon], instructions),
        Image::build(REDIS_IMAGE, &["redis-server"], r#"ENTRYPOINT ["/usr/local/bin/redis-server"]"#),
    ]
}

/// Only the controller, the repository server and Redis.
fn install_chart(laptop: &Laptop, chart: &Path) {
    let image = |name: &str| json!({"repository": name.trim_end_matches(":1"), "tag": "1", "imagePullPolicy": "Never"});
    let probe = json!({"initialDelaySeconds": 1, "periodSeconds": 2, "timeoutSeconds": 10, "failureThreshold": 60});
    let values = json!({
        "global": {"image": image(IMAGE)},
        "redis": {"image": image(REDIS_IMAGE)},
        "controller": {"readinessProbe": probe},
        // busybox's cp lacks the chart's flag. A link also spares each snapshot a copy of the program.
        "repoServer": {"readinessProbe": probe, "livenessProbe": probe, "copyutil": {"extraArgs": "-sf"}},
        // The server, which is left out, would create this key and the default project.
        "configs": {"secret": {"extra": {"server.secretkey": "for a test"}}},
        "server": {"replicas": 0},
        "applicationSet": {"replicas": 0},
        "dex": {"enabled": false},
        "notifications": {"enabled": false},
    });
    let file = laptop.home.join("values.json");
    fs::write(&file, values.to_string()).unwrap();
    let mut helm = argo_cd::helm(&laptop.home);
    helm.env("KUBECONFIG", laptop.state().join("kubeconfig")).args(["install", "argocd"]).arg(chart);
    run(helm.arg("--values").arg(file)).expect_success();
    for workload in ["deployment/argocd-redis", "deployment/argocd-repo-server", "statefulset/argocd-application-controller"] {
        laptop.until(&["rollout", "status", workload, "--timeout=15s"], "");
    }
}

fn install_application(laptop: &Laptop) {
    let script = "trap exit TERM; git init -b main /v/shop; git daemon --export-all --base-path=/v & wait";
    let mut pod = pod_with_claim(script, "git");
    pod["containers"][0]["image"] = json!(IMAGE);
    laptop.apply(&claim("git"));
    laptop.deploy("git", &pod);
    laptop.until(&["expose", "deployment/git", "--port=9418"], "");

    let repository = "git://git.default.svc/shop";
    let destination = json!({"server": "https://kubernetes.default.svc", "namespace": "default"});
    let project = json!({"sourceRepos": [repository], "destinations": [destination]});
    let application = json!({"project": "shop", "destination": destination, "syncPolicy": {"automated": {}},
        "source": {"repoURL": repository, "path": ".", "targetRevision": "main"}});
    for (kind, spec) in [("AppProject", project), ("Application", application)] {
        laptop.apply(&json!({"apiVersion": "argoproj.io/v1alpha1", "kind": kind, "metadata": {"name": "shop"}, "spec": spec}));
    }
}

/// Commits a ConfigMap with this name, and waits until that commit is Synced. Returns the names of all that are deployed.
fn deploy_commit(name: &str, kubectl: impl Fn(&[&str]) -> Said) -> String {
    let output = |words: &[&str]| kubectl(words).expect_success().out;
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "labels": {"from": "git"}}});
    let script = format!(
        "cd /v/shop; echo '{object}' >{name}.json; git add .
        git -c user.name=test -c user.email=test@balsa.example commit -qm {name}; git rev-parse HEAD"
    );
    let commit = output(&["exec", "deployment/git", "--", "sh", "-ec", &script]);
    let status = "jsonpath={.status.sync.revision} {.status.sync.status} {.status.health.status} {.status.conditions}";
    wait_for(&format!("the commit {name} is Synced"), Duration::from_secs(180), || {
        // Argo CD would look for new commits only every few minutes.
        output(&["annotate", "--overwrite", "application/shop", "argocd.argoproj.io/refresh=normal"]);
        std::thread::sleep(Duration::from_secs(2));
        let status = output(&["get", "application/shop", "-o", status]);
        if status.starts_with(&format!("{} Synced Healthy", commit.trim())) { Ok(()) } else { Err(status) }
    });
    output(&["get", "configmaps", "--selector=from=git", "-o", "jsonpath={.items[*].metadata.name}"])
}

fn import_on_another_engine(file: &Path) {
    let Some(bed) = Bed::start("argo-cd", &[]) else { return };
    let copy_images = format!(r#"docker save {IMAGE} {REDIS_IMAGE} | docker --host "unix://$0" load"#);
    run(Command::new("sh").args(["-c", &copy_images]).arg(bed.socket())).expect_success();
    let copy = bed.home().join("file");
    fs::copy(file, &copy).unwrap();
    std::os::unix::fs::chown(copy, Some(USER), None).unwrap();

    bed.type_in("balsa snapshot import file argo && balsa up --from argo");
    let kubectl = |words: &[&str]| run(bed.shell(r#"balsa kubectl "$@""#).arg("bash").args(words));
    assert_eq!(deploy_commit("in-import", kubectl), "first in-import");
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn an_application_is_synced_in_a_clone_and_after_an_import_on_another_engine() {
    if !crate::has_programs(&["helm", "argocd", "git", "redis-server"]) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let Some(chart) = argo_cd::chart() else { return };
    let _images = images();
    let source = Laptop::new("balsa-test-argo");
    source.ok("up", &SMALL);
    install_chart(&source, &chart);
    install_application(&source);
    assert_eq!(deploy_commit("first", |words| source.kubectl(words)), "first");
    let snapshot = Snapshot::save(&source, "synced");

    let clone = Laptop::new("balsa-test-argo-clone");
    clone.ok("up", &["--from", &snapshot.name]);
    assert_eq!(deploy_commit("in-clone", |words| clone.kubectl(words)), "first in-clone");
    drop(clone);
    assert_eq!(deploy_commit("in-source", |words| source.kubectl(words)), "first in-source");

    let file = folder.path().join("file");
    source.snapshot(&["export", &snapshot.name, file.to_str().unwrap()]);
    drop(source);
    // The test bed moves its thread into an empty network.
    std::thread::spawn(move || import_on_another_engine(&file)).join().expect("the import");
}
