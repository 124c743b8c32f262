//! Pods resolve the hosts of Ingresses, and follow the ConfigMap `coredns`.

use std::time::Duration;

use balsa_tests::{run, wait_until};
use serde_json::json;

use crate::harness::Shaped;

#[test]
fn pods_reach_ingresses_by_the_browsers_url_and_follow_the_corefile() {
    let cluster = Shaped::start("metrics-dns", 7710, "version: 1\nnodes: 1\n");
    let kubectl = |line: &str| cluster.kubectl_ok(&Vec::from_iter(line.split(' ')));
    let fetch = |host: &str| {
        let look = || cluster.kubectl(&["exec", "web", "--", "wget", "-qO-", &format!("http://{host}/hostname")]);
        wait_until(host, Duration::from_secs(60), look, |said| said.out.trim() == "web");
    };
    kubectl("run web --image=balsa/busybox:1 --port=80 --expose -- httpd -f -p 80 -h /etc");
    kubectl("create ingress web --rule=web.localhost/*=web:80 --rule=*.shop.test/*=web:80");
    assert!(!kubectl("cluster-info").contains("CoreDNS"));

    let address = kubectl("get service web -o jsonpath={.spec.clusterIP}");
    let added =
        format!("rewrite name login.test web.default.svc.cluster.local\nhosts {{\n{address} db.test\nfallthrough\n}}\nwhoami");
    // The forwarder is a closed port, so that the test does not depend on the machine's resolvers.
    let first = kubectl("get configmap coredns -n kube-system -o jsonpath={.data.Corefile}")
        .replace("/etc/resolv.conf", "127.0.0.1:7719");
    let change = |added: &str, warning: &str| {
        let patch = json!({"data": {"Corefile": first.replace("ready", added)}}).to_string();
        cluster.kubectl_ok(&["patch", "configmap", "coredns", "-n", "kube-system", "-p", &patch]);
        let look = || run(&mut cluster.laptop.command("why", &["configmap/coredns", "-n", "kube-system"]));
        wait_until(warning, Duration::from_secs(60), look, |said| said.out.contains(warning));
    };
    change(&added, "line 11: `whoami` is ignored");
    fetch("web.localhost:7712");
    fetch("web.localhost");
    fetch("db.test");
    fetch("a.shop.test:7712");
    change("hosts {", "is not closed");
    fetch("login.test");
}
