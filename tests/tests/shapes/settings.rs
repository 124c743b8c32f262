//! `up --set`, OIDC, and registries' logins and mirrors.

use std::fs;
use std::process::Command;
use std::time::Duration;

use balsa_tests::{docker, run, wait_for};
use serde_json::{Value, json};

use crate::harness::Shaped;

const ONE_NODE: &str = "version: 1\nnodes: 1\n";
const LIMIT: Duration = Duration::from_secs(120);

const SETTINGS: &str = "
set:
  store: {max-request-bytes: 90000}
  apiserver:
    audit-log-path: /var/log/kubernetes/audit.log
    audit-policy-file: {apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata, resources: [{resources: [secrets]}]}]}
    encryption-provider-config:
      apiVersion: apiserver.config.k8s.io/v1
      kind: EncryptionConfiguration
      resources: [{resources: [secrets], providers: [{aesgcm: {keys: [{name: k, secret: MDEyMzQ1Njc4OWFiY2RlZg==}]}}]}]
    token-auth-file: tokens.csv
    enable-admission-plugins: [NodeRestriction, PodNodeSelector]
    service-node-port-range: 20000-20010
    service-account-issuer: https://issuer.test
  scheduler:
    config: {apiVersion: kubescheduler.config.k8s.io/v1, kind: KubeSchedulerConfiguration, profiles: [{schedulerName: mine}]}
  nodeagent:
    config: {apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, maxPods: 42, evictionHard: {memory.available: 77Mi}}
";

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Runs a script in the project folder.
fn shell(cluster: &Shaped, script: &str) -> String {
    run(Command::new("sh").args(["-ec", script]).current_dir(cluster.laptop.project())).expect_success().out
}

/// What `kubectl auth whoami` prints for a token alone.
fn whoami(cluster: &Shaped, token: &str) -> String {
    cluster.laptop.kubectl(&["config", "set-credentials", "token", "--token", token]).expect_success();
    let said = cluster.laptop.kubectl(&words("--user token auth whoami"));
    said.out + &said.err
}

#[test]
fn settings_take_effect_and_are_remembered_with_their_files() {
    let cluster = Shaped::new("settings-flags", 7300);
    let laptop = &cluster.laptop;
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "static"},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [{"name": "c", "image": "balsa/busybox:1", "command": ["sleep", "999"]}]}});
    shell(&cluster, &format!("echo first,ann,1 >tokens.csv; mkdir pods; echo '{pod}' >pods/static.json"));
    let static_pods = format!("--set=node1.pod-manifest-path={}/pods", laptop.project().display());
    cluster.up(&format!("{ONE_NODE}{SETTINGS}"), &[&static_pods]);
    cluster.kubectl_ok(&words("create secret generic demo --from-literal=a=b"));
    laptop.ok("down", &["--grace=0"]);
    shell(&cluster, "rm tokens.csv config.yaml");
    fs::remove_dir_all(laptop.state()).expect("the user's copy of the state");
    laptop.ok("up", &[]);

    assert!(whoami(&cluster, "first").contains("ann"));
    let log = run(&mut laptop.command("logs", &["--audit"]));
    let mut events = log.out.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    assert!(events.any(|event| event["verb"] == "create" && event["objectRef"]["name"] == "demo"), "{log:?}");
    laptop.until(&words("get secret demo -o yaml"), "a: Yg==");
    assert!(laptop.in_volume("grep -rq k8s:enc:aesgcm:v1:k: data/store1"));
    laptop.until(&words("get --raw /.well-known/openid-configuration"), "https://issuer.test");
    cluster.kubectl_ok(&words("create service nodeport low --tcp=80 --node-port=20005"));
    let large = cluster.kubectl(&words(&format!("create configmap large --from-literal=a={}", "x".repeat(100_000))));
    assert!(large.err.contains("too large"), "{large:?}");
    laptop.until(&words("get pods"), "static-node1");
    cluster.kubectl_ok(&words("annotate namespace default scheduler.alpha.kubernetes.io/node-selector=kubernetes.io/os=linux"));
    cluster.kubectl_ok(&words(
        r#"run p --image=balsa/busybox:1 --restart=Never --overrides={"spec":{"schedulerName":"mine"}} true"#,
    ));
    laptop.until(&words("get pod p -o jsonpath={.spec.nodeName}{.spec.nodeSelector}"), r#"node1{"kubernetes.io/os":"linux"}"#);
    let capacity = words("get node node1 -o jsonpath={.status.capacity.pods}");
    laptop.until(&capacity, "42");
    laptop.until(&words("get --raw /api/v1/nodes/node1/proxy/configz"), "77Mi");

    shell(&cluster, "echo second,bob,2 >tokens.csv");
    for (setting, cause) in [
        ("apiserver.service-cluster-ip-range=10.0.0.0/16", "up --service-cidr"),
        ("apiserver.audit-policy-file=tokens.csv", "project/tokens.csv"),
        ("apiserver.audit-policy-file=", "--audit-policy-file"),
        ("apiserver.encryption-provider-config=", "would be unreadable"),
        ("store.election-timeout=1", "at least three times"),
        ("node1.max-pod=1", "has no flag --max-pod"),
    ] {
        laptop.refused("up", &["--set", setting], cause);
    }
    laptop.ok("up", &words("--set apiserver.token-auth-file=tokens.csv --set nodeagent.config="));
    assert!(whoami(&cluster, "second").contains("bob") && whoami(&cluster, "first").contains("Unauthorized"));
    laptop.until(&capacity, "110");
}

/// A container of busybox that runs a script, until this is dropped.
struct Server(&'static str);

impl Server {
    fn start(name: &'static str, flags: &str, script: &str) -> Self {
        docker(&["rm", "-f", name]);
        docker(&[words(&format!("run -d --pull=never --name={name} {flags} balsa/busybox:1 sh -c")), vec![script]].concat())
            .expect_success();
        Self(name)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        docker(&["rm", "-f", self.0]);
    }
}

/// A token of a new RSA key, and a script that makes this key the issuer's only one.
fn issue(cluster: &Shaped, issuer: &str) -> (String, String) {
    let claims = json!({"iss": issuer, "aud": "k8s", "exp": 9_000_000_000_u64, "sub": "ann", "groups": ["dev"]});
    let script = format!(
        r#"encode() {{ basenc -w0 --base64url | tr -d =; }}
        openssl genrsa -out signing.key 2048
        signed=$(printf '{{"alg":"RS256"}}' | encode).$(printf %s '{claims}' | encode)
        echo $signed.$(printf %s $signed | openssl dgst -sha256 -sign signing.key | encode)
        openssl rsa -in signing.key -noout -modulus | cut -d= -f2 | basenc -d --base16 | encode"#
    );
    let made = shell(cluster, &script);
    let (token, modulus) = made.split_once('\n').expect("two lines");
    let discovery = json!({"issuer": issuer, "jwks_uri": format!("{issuer}/keys")});
    let keys = json!({"keys": [{"kty": "RSA", "n": modulus, "e": "AQAB"}]});
    (
        token.to_owned(),
        format!("cd /www; mkdir -p .well-known; echo '{discovery}' >.well-known/openid-configuration; echo '{keys}' >keys"),
    )
}

#[test]
fn an_oidc_issuer_may_start_later_behind_an_ingress_or_on_this_computer() {
    let cluster = Shaped::new("settings-oidc", 7310);
    let issuer = "https://dex.localhost:7313";
    shell(
        &cluster,
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=dex -addext subjectAltName=DNS:dex.localhost",
    );
    let flags = json!({"oidc-issuer-url": issuer, "oidc-client-id": "k8s", "oidc-ca-file": "tls.crt", "oidc-groups-claim": "groups",
        "oidc-groups-prefix": "oidc:"});
    cluster.up(&format!("{ONE_NODE}set: {{apiserver: {flags}}}"), &[]);
    assert!(whoami(&cluster, &issue(&cluster, issuer).0).contains("Unauthorized"));

    let file = |name: &str| cluster.laptop.project().join(name).display().to_string();
    cluster.kubectl_ok(&["create", "secret", "tls", "dex", "--cert", &file("tls.crt"), "--key", &file("tls.key")]);
    cluster.kubectl_ok(&words("run dex --image=balsa/busybox:1 --port=80 --expose -- httpd -f -h /www"));
    cluster.kubectl_ok(&words("create ingress dex --rule=dex.localhost/*=dex:80,tls=dex"));
    let log_in_with_new_key = |issuer: &str| {
        let (token, publish) = issue(&cluster, issuer);
        cluster.laptop.until(&["exec", "dex", "--", "sh", "-c", &publish], "");
        wait_for("a login", LIMIT, || {
            let said = whoami(&cluster, &token);
            if said.contains(&format!("{issuer}#ann")) && said.contains("oidc:dev") {
                return Ok(());
            }
            Err(format!("{said} {:?}", docker(&["logs", "--tail=3", &cluster.container("apiserver1")])))
        });
        token
    };
    let first = log_in_with_new_key(issuer);
    log_in_with_new_key(issuer);
    assert!(whoami(&cluster, &first).contains("Unauthorized"));

    // The same server, at a port of this computer that the cluster does not know.
    let bridge = docker(&["network", "inspect", "bridge", "-f", "{{(index .IPAM.Config 0).Gateway}}"]).out;
    let place = format!("--network=settings-oidc_cluster -p {}:7315:7315", bridge.trim());
    let _relay = Server::start("settings-issuer", &place, "nc -ll -p 7315 -e nc door 7313");
    cluster.laptop.ok("up", &["--set=apiserver.oidc-issuer-url=https://dex.localhost:7315"]);
    log_in_with_new_key("https://dex.localhost:7315");
}

#[test]
fn nodes_pull_with_a_login_and_from_a_mirror() {
    let mirrors = "set: {nodeagent: {registry-mirrors: 'localhost:7329=http://settings-mirror:5000'}}";
    let cluster = Shaped::start("settings-pulls", 7320, &format!("{ONE_NODE}{mirrors}"));
    let laptop = &cluster.laptop;
    let _private = Server::start("settings-private", "-p 127.0.0.1:7327:5000 -e LOGIN=ann:hunter2", include_str!("registry.sh"));
    let _mirror = Server::start("settings-mirror", "-p 127.0.0.1:7328:5000", include_str!("registry.sh"));
    let digest = wait_for("the mirror", LIMIT, || {
        docker(&["logs", "settings-mirror"]).out.lines().next().map(str::to_owned).ok_or_else(String::new)
    });
    let pull = |pod: &str, image: &str, node: &str, outcome: &str| {
        let place = json!({"spec": {"nodeName": node}});
        let line = format!("run {pod} --image={image} --image-pull-policy=Always --restart=Never --overrides={place} true");
        cluster.kubectl_ok(&words(&line));
        laptop.until(&["get", "pod", pod, "-o", "jsonpath={.status}"], outcome);
    };
    pull("digest", &format!("localhost:7329/app@{digest}"), "node1", "Succeeded");
    pull("tag", "localhost:7329/app:1", "node1", "Succeeded");

    shell(
        &cluster,
        r#"echo '{"auths": {"localhost:7327": {}}, "credsStore": "mock"}' >config.json
        echo '{"Username": "ann", "Secret": "hunter2"}' >localhost:7327
        printf '#!/bin/sh\ncat "$(cat)"' >docker-credential-mock; chmod +x docker-credential-mock"#,
    );
    let registry = |line: &str| {
        let path = format!("{}:{}", laptop.project().display(), std::env::var("PATH").expect("a PATH"));
        let mut command = laptop.program(&words(&format!("registry {line} --cluster settings-pulls")));
        run(command.env("DOCKER_CONFIG", laptop.project()).env("PATH", path)).expect_success().out
    };
    registry("login localhost:7327");
    assert_eq!(registry("list"), "localhost:7327\n");
    pull("present", "localhost:7327/app:1", "node1", "Succeeded");
    laptop.ok("up", &["--nodes=2"]);
    pull("later", "localhost:7327/app:1", "node2", "Succeeded");
    registry("logout localhost:7327");
    pull("refused", "localhost:7327/other:1", "node2", "ImagePull");
    let why = run(&mut laptop.command("why", &["pod/refused"]));
    assert!(why.out.contains("balsa registry login localhost:7327"), "{why:?}");
    // `ann:hunter2` in base64.
    assert!(laptop.in_volume("! grep -r -e hunter2 -e YW5uOmh1bnRlcjI cluster.yaml pki"));
    drop(cluster);
    docker(&words("rmi localhost:7327/app:1 localhost:7328/app:1 localhost:7329/app:1"));
}
