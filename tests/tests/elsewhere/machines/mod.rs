//! A cluster of three machines: `up --advertise`, `token`, `join` and `leave`.

mod long;
pub mod network;
mod repair;

use std::fs;
use std::time::Duration;

use network::{ADDRESSES, NAMES, as_root, configuration, machines, on_router, try_on_router};

use crate::bed::Bed;

/// A user's copy of the machine's keys.
const PKI: &str = ".local/share/balsa/balsa/pki";

pub fn token(bed: &Bed, flags: &str) -> String {
    bed.try_type(&format!("balsa token {flags}")).expect_success().out.trim().to_owned()
}

pub fn up(bed: &Bed, flags: &str) -> String {
    bed.type_in(&format!("balsa up --advertise {} --node-name a {flags}", ADDRESSES[0]))
}

/// The name and the address of the web server on each machine.
pub fn deploy(bed: &Bed) -> [(String, String); 3] {
    fs::write(bed.home().join("application.yaml"), include_str!("application.yaml")).unwrap();
    bed.type_in("kubectl apply -f application.yaml && kubectl rollout status deployment/web --timeout=120s");
    NAMES.map(|node| {
        let fields = "jsonpath={.items[0].metadata.name} {.items[0].status.podIP}";
        let found = bed.type_in(&format!("kubectl get pods -l app=web --field-selector spec.nodeName={node} -o '{fields}'"));
        found.split_once(' ').map(|(name, address)| (name.to_owned(), address.to_owned())).unwrap()
    })
}

#[test]
fn machines_in_two_subnets_join_serve_and_leave() {
    let Some([a, b, c]) = &machines("join") else { return };
    let before = [a, b, c].map(configuration);
    up(a, "");
    let join = token(a, "");
    refuses_bad_commands(a, c, &join);
    c.type_in(&format!("{join} --node-name c"));
    assert!(b.type_in(&format!("{} --node-name b", token(a, "--control-plane"))).contains("1450 bytes to a, c"));
    a.type_in("docker restart -t 0 balsa-apiserver1");
    c.until("docker logs balsa-agent 2>&1", r#"to="https://10.201.1.12:6444""#);
    a.until("kubectl get --raw /readyz", "ok");
    assert!(c.type_in(&join).contains("1450 bytes to a, b"), "the same command again");
    let routes = as_root(a, "ip route");
    assert!(routes.contains("via 10.201.1.12 dev eth0") && routes.contains("dev balsa-vxlan"), "{routes}");

    // The founder's balancer has learnt of the second machine by itself.
    a.type_in("docker pause balsa-apiserver1");
    a.until("kubectl get nodes --request-timeout=3s", "Ready");
    a.type_in("docker unpause balsa-apiserver1");

    let pods = deploy(a);
    a.type_in("kubectl create ingress web --rule='/*=web:80'");
    carries_traffic(a, &pods);
    a.until("curl -s -m 3 localhost:8080", "on-c");
    assert!(a.type_in("balsa forward 2>&1").contains("Nothing to forward"));
    trusts_only_credentials(a, c, &join, &pods[0].1);
    explains(a, b, c, &pods[2].0);
    renews(a, c);

    a.type_in(r#"kubectl run bare --image=balsa/pause:1 --overrides='{"spec":{"nodeName":"c"}}'"#);
    c.refused("balsa leave", "no controller would recreate these pods: default/bare");
    a.refused("balsa leave --node c", "c is Ready");
    a.type_in("kubectl delete pod bare");
    c.type_in("balsa leave");
    b.type_in("balsa leave");
    a.until("kubectl get deployment web --no-headers", "3/3");
    assert_eq!(a.type_in("kubectl get nodes -o name"), "node/a\n");
    assert!(!a.until("balsa status", "store1").contains("store2"));
    a.type_in("balsa down --wipe --grace 0");
    [a, b, c].into_iter().for_each(Bed::check_clean);
    assert_eq!([a, b, c].map(configuration), before);
}

fn refuses_bad_commands(a: &Bed, c: &Bed, join: &str) {
    c.refused(&join.replace("sha256:", "sha256:0"), "does not match --ca-hash");
    c.refused(&join.replace("--token ", "--token x"), "the token is wrong or has expired");
    c.until(&format!("! {} --node-name a 2>&1", token(a, "--ttl 1s")), "the token is wrong or has expired");
    c.refused(&join.replace(ADDRESSES[0], ADDRESSES[1]), "open TCP port 6443");
    c.refused(&format!("{join} --node-name a"), "the node name a is taken");
    c.refused(&format!("{join} --control-plane"), "token --control-plane");
    c.refused(&format!("{}0", token(a, "--control-plane")), "--key is not this token's");
    c.check_clean();
}

fn carries_traffic(a: &Bed, pods: &[(String, String); 3]) {
    let fetch = |from: usize, url: &str| format!("kubectl exec {} -- timeout 3 wget -qO- {url}", pods[from].0);
    for (index, (pod, _)) in pods.iter().enumerate() {
        a.until(&format!("kubectl logs {pod}"), &format!("on-{}", NAMES[index]));
        a.until(
            &format!("kubectl exec {pod} -- sh -c 'for n in $(seq 20); do wget -qO- web; done' | sort -u | xargs"),
            "on-a on-b on-c",
        );
        a.until(&format!("{} | wc -c", fetch(index, &format!("{}/large", pods[(index + 1) % 3].1))), "2000000");
    }
    let proxy =
        |to: usize| format!("kubectl get --request-timeout=3s --raw /api/v1/namespaces/default/pods/{}:80/proxy/", pods[to].0);
    for (index, name) in NAMES.iter().enumerate() {
        a.until(&proxy(index), &format!("on-{name}"));
    }
    let outside = on_router(&format!("curl -sS -m 10 '{}:30080/?[1-60]' | grep ^on- | sort -u | xargs", ADDRESSES[0]));
    assert_eq!(outside.trim(), "on-a on-b on-c");
    let spec = "{podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {may: call}}}]}]}";
    let policy = format!("apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {{name: only}}\nspec: {spec}");
    a.type_in(&format!("kubectl label pod {} may=call && echo '{policy}' | kubectl apply -f -", pods[0].0));
    for (allowed, denied) in [(1, 2), (2, 1)] {
        a.until(&format!("! {}", fetch(denied, &pods[allowed].1)), "");
        a.until(&fetch(0, &pods[allowed].1), "on-");
    }
    a.until(&format!("! {}", proxy(2)), "");
    a.type_in("kubectl delete networkpolicy only");
}

fn trusts_only_credentials(a: &Bed, c: &Bed, join: &str, pod: &str) {
    let server = ADDRESSES[0];
    let code =
        |flags: &str, url: &str| try_on_router(&format!("curl -sk -m 2 -o /dev/null -w '%{{http_code}}' {flags} {url}")).out;
    let listening = as_root(a, "ss -Hltn");
    let open = listening.lines().filter_map(|line| line.split_whitespace().nth(3)?.rsplit_once(':'));
    let mut open = Vec::from_iter(open.filter(|(host, _)| [server, "0.0.0.0", "*", "[::]"].contains(host)).map(|(_, port)| port));
    // The Ingress's load balancer has a health check on a node port, and node ports are open on purpose.
    let node_ports = a.type_in("kubectl get services -A -o 'jsonpath={..healthCheckNodePort}'");
    open.retain(|port| !node_ports.split_whitespace().any(|node_port| node_port == *port));
    open.sort_unstable();
    assert_eq!(open, ["10250", "10256", "10260", "10261", "2379", "2380", "6442", "6443", "6444"]);
    for url in open.iter().flat_map(|port| ["http", "https"].map(|scheme| format!("{scheme}://{server}:{port}/healthz"))) {
        assert!(["000", "400", "401"].contains(&&*code("", &url)), "{url}");
    }
    on_router(&format!("ip route add {pod} via {server}"));
    assert_eq!(code("", pod), "000", "a neighbour that is no node");

    let files = |bed: &Bed, name: &str| format!("--cert {0}.crt --key {0}.key", bed.home().join(PKI).join(name).display());
    let (node, admin) = (files(c, "agent/tls"), files(a, "admin"));
    let token = format!("--oauth2-bearer {}", join.split(' ').nth(4).unwrap());
    for (caller, path, expected) in [
        (&node, "6443/api/v1/namespaces/default/secrets/used", "200"),
        (&node, "6443/api/v1/namespaces/default/secrets/unused", "403"),
        (&node, "6443/api/v1/nodes/a -X DELETE", "403"),
        (&node, "10250/pods", "403"),
        (&node, "2379/version", "000"),
        (&admin, "2379/version", "200"),
        (&token, "6443/api/v1/pods", "403"),
        (&token, "6443/api/v1/namespaces/kube-system/secrets", "403"),
    ] {
        balsa_tests::wait_for(&format!("{expected} for {caller} at {path}"), Duration::from_secs(30), || {
            Some(code(caller, &format!("https://{server}:{path}"))).filter(|code| code != expected).map_or(Ok(()), Err)
        });
    }
}

fn explains(a: &Bed, b: &Bed, c: &Bed, pod_on_c: &str) {
    let status = b.until("balsa status", "store2");
    assert!(status.contains("apiserver1") && status.contains("\nc "), "{status}");
    c.refused("balsa status", "run this on a control-plane machine");
    // A worker's copy counts as current, so the volume is not read again.
    let since = jiff::Timestamp::now();
    c.refused("balsa status", "run this on a control-plane machine");
    assert_eq!(c.type_in(&format!("docker events --since {since} --until {} -f event=archive-path", jiff::Timestamp::now())), "");
    b.until(&format!("balsa story pod/{pod_on_c}"), "sandbox");
    b.until("balsa at now -- kubectl get pods", pod_on_c);
    let call = "-H \"Authorization: Bearer $(cat .local/share/balsa/balsa/pki/page/token)\" -H 'Origin: http://localhost:10270' --json {}";
    let page = a.until(&format!("curl -s -m 3 {call} localhost:10270/api/stream; true"), r#""name":"store2","health":"up""#);
    assert!(page.contains(pod_on_c), "{page}");

    a.type_in(r#"docker tag balsa/pause:1 mine:1 && kubectl run mine --image=mine:1 --image-pull-policy=Never --overrides='{"spec":{"nodeName":"c"}}'"#);
    a.until("balsa why pod/mine; true", "but not on that of node c");
    let spec = "{storageClassName: shared, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Mi}}}";
    a.type_in(&format!(
        "echo 'apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {{name: all}}\nspec: {spec}' | kubectl apply -f -"
    ));
    a.until("balsa why pvc/all; true", "folders of one machine");
    a.type_in("kubectl delete pod/mine pvc/all");
    for line in ["fault kill store2", &format!("fault kill pod:{pod_on_c}"), "fault partition store1", "chaos"] {
        a.refused(&format!("balsa {line}"), "of this machine");
    }
    a.type_in("balsa fault kill scheduler1 && balsa fault pause deployment/web --for 1s");
}

/// Gives the worker a certificate that ends tomorrow.
fn renews(a: &Bed, c: &Bed) {
    let own = c.folder.join("data/volumes/balsa_state/_data/pki/agent");
    let [authority, key] = ["ca.crt", "ca.key"].map(|name| fs::read_to_string(a.home().join(PKI).join(name)).unwrap());
    let issuer = rcgen::Issuer::from_ca_cert_pem(&authority, rcgen::KeyPair::from_pem(&key).unwrap()).unwrap();
    let request = balsa_process::pki::node_request("c", &fs::read_to_string(own.join("tls.key")).unwrap()).unwrap();
    let mut request = rcgen::CertificateSigningRequestParams::from_pem(&request).unwrap();
    request.params.not_after = (std::time::SystemTime::now() + Duration::from_hours(24)).into();
    fs::write(own.join("tls.crt"), request.signed_by(&issuer).unwrap().pem()).unwrap();
    c.type_in("docker restart balsa-agent");
    c.until("docker inspect -f '{{.RestartCount}} {{.State.Status}}' balsa-agent", "1 running");
    assert!(!balsa_process::pki::is_in_last_third(&fs::read(own.join("tls.crt")).unwrap(), jiff::Timestamp::now()));
    a.until("kubectl get --raw /api/v1/nodes/c/proxy/healthz", "ok");
}
