//! What takes many minutes: `cargo balsa test elsewhere --only machines::long::NAME`.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use balsa_process::identity::Actor;
use balsa_process::pki::Authority;
use balsa_tests::{Background, repository, wait_for};
use nix::sched::{CloneFlags, setns};

use super::network::{ADDRESSES, NAMES, ROUTER, configuration, dropping, machines, on_router, plug, try_on_router};
use super::{PKI, deploy, token, up};
use crate::bed::Bed;

/// Shown also when the test passes.
fn report(text: &str) {
    writeln!(std::io::stderr(), "{text}").unwrap();
}

fn join_both([a, b, c]: &[Bed; 3], flags: &str) {
    let join = token(a, flags);
    for (bed, name) in [(b, "b"), (c, "c")] {
        report(&bed.type_in(&format!("{join} --node-name {name}")));
    }
}

#[test]
fn a_failed_join_leaves_nothing_and_a_killed_one_goes_on() {
    let Some([a, b, c]) = &machines("undo") else { return };
    let before = configuration(c);
    up(a, "");
    let [worker, member] = ["", "--control-plane"].map(|flags| token(a, flags) + " --node-name c --wait 30");
    let check_undone = || {
        c.check_clean();
        assert_eq!((configuration(c), a.type_in("kubectl get nodes -o name")), (before.clone(), "node/a\n".to_owned()));
        assert!(!a.until("balsa status", "store1").contains("store2"));
    };
    for (join, lost, cause) in [
        (&worker, "udp dport 8472", "open UDP port 8472"),
        (&worker, "udp dport 8472 ip length gt 1400", "full-size ones are lost"),
        (&worker, "tcp dport 10250", "open TCP port 10250"),
        (&member, "ip daddr 10.201.2.13 tcp dport 2380", "is TCP port 2380"),
    ] {
        dropping(lost, || c.refused(join, cause));
        check_undone();
    }
    c.refused(&member.replace("name c", "name a"), "the node name a is taken");
    check_undone();
    let interrupted = |signal: &str| {
        let mut join = Background::start(&mut c.shell(&format!("exec {member} 2>/dev/null")));
        c.until("docker ps -a", "balsa-store2");
        on_router(&format!("kill -{signal} {}", join.0.id()));
        assert!(!join.0.wait().unwrap().success());
    };
    interrupted("INT");
    check_undone();
    interrupted("KILL");
    c.type_in(&member);

    // A lost member is removed from another machine.
    b.type_in(&member.replace("name c", "name b"));
    b.type_in("balsa down --grace 0 && balsa up");
    c.type_in("balsa down --wipe --force --grace 0");
    b.until("balsa leave --node c", "");
    assert!(!a.until("balsa status", "store3").contains("store2"));
}

/// Creates ConfigMaps through each API server while the result lives, which holds the names of those that were acknowledged.
fn write(keys: &Path) -> Arc<Mutex<Vec<String>>> {
    let (acknowledged, keys) = (Arc::new(Mutex::new(Vec::new())), keys.display().to_string());
    for (index, address) in ADDRESSES.into_iter().enumerate() {
        let (wanted, curl) = (
            Arc::downgrade(&acknowledged),
            format!("curl -sf -m 2 --cacert {keys}/ca.crt --cert {keys}/admin.crt --key {keys}/admin.key"),
        );
        std::thread::spawn(move || {
            for name in (0..10_000).take_while(|_| wanted.strong_count() > 0).map(|number| format!("write-{index}-{number}")) {
                let line = format!(
                    r#"{curl} --json '{{"metadata":{{"name":"{name}"}}}}' https://{address}:6443/api/v1/namespaces/default/configmaps"#
                );
                if let (true, Some(all)) = (try_on_router(&line).success, wanted.upgrade()) {
                    all.lock().unwrap().push(name);
                }
                std::thread::sleep(Duration::from_millis(300));
            }
        });
    }
    acknowledged
}

#[test]
fn each_machine_is_cut_off_and_killed() {
    let Some(mut beds) = machines("loss") else { return };
    up(&beds[0], "");
    join_both(&beds, "--control-plane");
    let acknowledged = write(&beds[0].home().join(PKI));
    for (lost, is_killed) in [false, true].into_iter().flat_map(|is_killed| (0..3).map(move |lost| (lost, is_killed))) {
        let (name, other, pods) = (NAMES[lost], (lost + 1) % 3, deploy(&beds[0]));
        on_router(&format!("ip link set to-{name} nomaster"));
        if is_killed {
            beds[lost].power_off();
        }
        let (began, written) = (Instant::now(), acknowledged.lock().unwrap().len());
        let ready = format!("kubectl get pods -l app=web --field-selector spec.nodeName!={name} | grep -c 1/1");
        beds[other].until(&ready, "3");
        let (replaced, meanwhile) = (began.elapsed(), acknowledged.lock().unwrap().len() - written);
        assert!(meanwhile > 3, "writes go on without {name}");
        beds[other].refused("balsa status", &format!("{name} is not Ready"));
        let began = Instant::now();
        if is_killed {
            beds[lost].power_on(&[]);
            plug(&beds[lost], lost);
        } else {
            on_router(&format!("ip link set to-{name} master subnet{}", lost / 2 + 1));
        }
        beds[lost].until("balsa status", "store3");
        beds[lost].until(&format!("! kubectl get pod {} 2>&1", pods[lost].0), "NotFound");
        report(&format!(
            "{name}, killed: {is_killed}: pod replaced after {replaced:.0?}, {meanwhile} writes meanwhile, sound {:.0?} after its return",
            began.elapsed()
        ));
        beds[lost].until("kubectl get nodes -o 'jsonpath=[{.items[*].spec.taints}]'", "[]");
        beds[lost].type_in("kubectl delete deployment web --cascade=foreground");
    }
    super::carries_traffic(&beds[0], &deploy(&beds[0]));
    let acknowledged = acknowledged.lock().unwrap().clone();
    for bed in &beds {
        let stored = bed.type_in("kubectl get configmaps -o name");
        assert_eq!(acknowledged.iter().find(|name| !stored.contains(&format!("/{name}\n"))), None);
    }
    report(&format!("all {} acknowledged writes are on each machine", acknowledged.len()));
}

/// Needs `tests/peers/build` and `tests/peers/images`.
fn conformance(beds: &[Bed; 3], flags: &str) {
    up(&beds[0], flags);
    join_both(beds, "--control-plane");
    for bed in beds {
        let images = "$(docker images --format '{{.Repository}}:{{.Tag}}' | grep -E '^registry.k8s.io/.*(agnhost|busybox|nginx|pause|dns|nonewprivs)')";
        on_router(&format!("docker save {images} | docker --host unix://{} load", bed.socket().display()));
    }
    let (root, kubeconfig) = (repository(), beds[0].home().join(".kube/config"));
    let printed = on_router(&format!(
        "cd '{}'; tests/peers/conformance {} --tier T1,T5 --parallel 10",
        root.display(),
        kubeconfig.display()
    ));
    report(printed.lines().last().unwrap_or_default());
}

#[test]
fn conformance_on_the_store() {
    let Some(beds) = machines("store") else { return };
    conformance(&beds, "");
}

#[test]
fn conformance_on_etcd() {
    let Some(beds) = machines::<3>("etcd") else { return };
    let folder = beds[0].home().join("etcd");
    let actor = Actor { user: "etcd".to_owned(), groups: Vec::new() };
    Authority::open_or_create(&folder).unwrap().issue_files(&folder, "tls", &actor, &[ROUTER.to_owned()]).unwrap();
    on_router(&format!("chmod -R a+r {}", folder.display()));
    let initial = [1, 2, 3].map(|n| format!("m{n}=http://127.0.0.1:{n}2380")).join(",");
    let _members = [1, 2, 3].map(|n| {
        let flags = format!(
            "--name=m{n} --initial-cluster={initial} --listen-peer-urls=http://127.0.0.1:{n}2380 --initial-advertise-peer-urls=http://127.0.0.1:{n}2380 \
             --listen-client-urls=https://{ROUTER}:{n}2379 --advertise-client-urls=https://{ROUTER}:{n}2379 \
             --client-cert-auth --trusted-ca-file=ca.crt --cert-file=tls.crt --key-file=tls.key"
        );
        Background::start(Command::new(repository().join("target/peers/etcd")).args(flags.split_whitespace()).current_dir(&folder).stderr(Stdio::null()))
    });
    let endpoints = [1, 2, 3].map(|n| format!("https://{ROUTER}:{n}2379"));
    for url in &endpoints {
        beds[0].until(&format!("curl -s -m 3 --cacert etcd/ca.crt --cert etcd/tls.crt --key etcd/tls.key {url}/health"), "true");
    }
    let flags = format!(
        "--store-endpoints {} --store-ca etcd/ca.crt --store-cert etcd/tls.crt --store-key etcd/tls.key",
        endpoints.join(",")
    );
    conformance(&beds, &flags);
    beds[2].until("balsa status && balsa story node/b", "etcd at");
    beds[0].refused(&format!("balsa down --wipe --grace 0 && balsa up --advertise {} {flags}", ADDRESSES[0]), "is not empty");
}

/// Gbit/s of one TCP connection between two network namespaces, over two seconds.
fn throughput(from: &Path, to: &Path, address: &str) -> f64 {
    let enter = |network: &Path| setns(File::open(network).unwrap(), CloneFlags::CLONE_NEWNET).unwrap();
    std::thread::scope(|scope| {
        let connect = scope.spawn(|| {
            enter(to);
            let listener = TcpListener::bind((address, 0)).unwrap();
            enter(from);
            (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0)
        });
        let ((mut client, mut server), began) = (connect.join().unwrap(), Instant::now());
        let (sent, mut buffer) = (vec![0; 1 << 17], vec![0; 1 << 17]);
        scope.spawn(move || while began.elapsed().as_secs() < 2 && client.write_all(&sent).is_ok() {});
        let bytes: usize = std::iter::from_fn(|| server.read(&mut buffer).ok().filter(|length| *length > 0)).sum();
        bytes as f64 * 8e-9 / began.elapsed().as_secs_f64()
    })
}

#[test]
fn figures_of_joining_and_of_throughput() {
    let Some(beds) = machines("figures") else { return };
    up(&beds[0], "");
    join_both(&beds, "");
    let (pods, hosts) = (deploy(&beds[0]), beds.each_ref().map(|bed| bed.engine_file("ns/net")));
    let inside = beds.each_ref().map(|bed| {
        let process = bed.type_in("docker inspect -f '{{.State.Pid}}' $(docker ps -q -f label=balsa.container=web)");
        bed.engine_file(&format!("root/proc/{}/ns/net", process.trim()))
    });
    for (to, way) in [(1, "one subnet"), (2, "VXLAN")].repeat(3) {
        let (host, pod) = (throughput(&hosts[0], &hosts[to], ADDRESSES[to]), throughput(&inside[0], &inside[to], &pods[to].1));
        assert!(pod > 0.0);
        report(&format!("{way}: {host:.1} Gbit/s from host to host, {pod:.1} from pod to pod"));
    }
}

/// Needs `tests/machines/machine make docker28`.
#[test]
fn an_emulated_machine_joins_and_reboots() {
    struct Guest;
    impl Guest {
        fn line(verb: &str, rest: &str) -> String {
            format!("TAP=guest '{}/tests/machines/machine' {verb} docker28 {rest}", repository().display())
        }
    }
    impl Drop for Guest {
        fn drop(&mut self) {
            try_on_router(&Self::line("stop", ""));
        }
    }
    let Some([a]) = &machines("guest") else { return };
    let (_guest, guest) = (Guest, |verb: &str, rest: &str| on_router(&Guest::line(verb, rest)));
    on_router("ip tuntap add guest mode tap; ip link set guest up master subnet2");
    report(&guest("boot", ""));
    let file = a.home().join("05-cluster.network");
    fs::write(
        &file,
        "[Match]\nName=eth1\n[Network]\nAddress=10.201.2.14/24\n[Route]\nDestination=10.201.0.0/16\nGateway=10.201.2.1\n",
    )
    .unwrap();
    guest("put", &format!("{} /etc/systemd/network/", file.display()));
    guest(
        "put",
        &format!("\"$(ls -t '{}'/target/package/balsa-*-linux-*.tar.gz | head -n 1)\" /balsa.tar.gz", repository().display()),
    );
    guest(
        "run",
        "'networkctl reload; mkdir -p /opt/balsa; tar -C /opt/balsa --strip-components 1 -xf /balsa.tar.gz; ln -sf /opt/balsa/balsa /usr/local/bin'",
    );
    up(a, "");
    report(&guest("run", &format!("\"su - user -c '{} --wait 900' 2>&1\"", token(a, ""))));
    let state =
        "kubectl get node guest -o 'jsonpath={.status.nodeInfo.bootID} {.status.conditions[?(@.type==\"Ready\")].status}'";
    let before = a.type_in(state);
    try_on_router(&Guest::line("run", "'systemctl reboot'"));
    wait_for("the node after its reboot", Duration::from_mins(20), || {
        std::thread::sleep(Duration::from_secs(5));
        let now = a.type_in(state);
        if now != before && now.ends_with("True") { Ok(()) } else { Err(now) }
    });
    let address =
        "$(kubectl get pods -n balsa-system --field-selector spec.nodeName=guest -o 'jsonpath={.items[0].status.podIP}')";
    a.until(
        &format!("sleep 2; docker run --rm --network host balsa/busybox:1 ping -c 1 -W 3 -s 1422 {address}"),
        " 0% packet loss",
    );
    report(&guest("run", "\"su - user -c 'balsa leave --wait 900' 2>&1\""));
}
