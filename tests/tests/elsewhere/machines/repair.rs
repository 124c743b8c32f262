//! Host firewalls, changed addresses, damaged stores and wipes.

use std::fs;

use super::network::{ADDRESSES, as_root, change_address, close_firewall, configuration, machines};
use super::{token, up};
use crate::bed::Bed;

const DOWN: &str = "balsa down --grace 0";
const WIPE: &str = "balsa down --wipe --grace 0";

fn join(first: &Bed, bed: &Bed, name: &str, flags: &str) {
    bed.type_in(&format!("{} --node-name {name} --wait 300", token(first, flags)));
}

fn install_database(a: &Bed) {
    fs::write(a.home().join("database.yaml"), include_str!("database.yaml")).unwrap();
    a.type_in("kubectl apply -f database.yaml");
    a.until("kubectl exec db -- sh -c 'echo precious >/data/index.html'", "");
    check_database(a);
}

/// The API reaches both nodes, and a pod on `a` reads the volume on `b` by the name of its Service.
fn check_database(bed: &Bed) {
    bed.until("kubectl exec db -- cat /data/index.html", "precious");
    bed.until("kubectl exec client -- timeout 5 wget -qO- db", "precious");
}

fn damage_store(bed: &Bed, store: &str) {
    let folder = bed.folder.join("data/volumes/balsa_state/_data/data").join(store);
    let overwrite = "dd if=/dev/urandom of={} bs=64 count=1 seek=8 oflag=seek_bytes conv=notrunc";
    assert_ne!(as_root(bed, &format!(r#"find {} -name "MANIFEST-*" -print -exec {overwrite} \;"#, folder.display())), "");
}

#[test]
fn names_resolve_behind_a_firewall() {
    let Some([a]) = &machines("firewall") else { return };
    close_firewall(a);
    let before = configuration(a);
    up(a, "");
    a.type_in("kubectl run client --image=balsa/busybox:1 -- sleep 1d");
    a.until("kubectl exec client -- timeout 5 nslookup kubernetes.default.svc.cluster.local", "10.96.0.1 ");
    // Balsa's rules cannot override a drop in another table.
    for (packets, cause) in
        [("th dport 53", "cannot look up names"), ("tcp dport 6443", "cannot connect to the Service kubernetes")]
    {
        let chain = format!("type filter hook input priority 0; ip saddr 10.244.0.0/16 {packets} drop;");
        as_root(a, &format!(r#"nft "table ip test {{ chain closed {{ {chain} }}; }}""#));
        a.refused(&format!("balsa up --advertise {}", ADDRESSES[0]), cause);
        as_root(a, "nft delete table ip test");
    }
    a.type_in(DOWN);
    assert_eq!(configuration(a), before);
}

#[test]
fn a_worker_and_the_first_machine_change_their_addresses() {
    let Some([a, b]) = &machines("address") else { return };
    // In two subnets, so that there are VXLAN devices with the old addresses.
    change_address(b, "b", 2, 12);
    up(a, "");
    join(a, b, "b", "");
    install_database(a);
    let containers = || [a, b].map(|bed| bed.type_in("docker ps -q -f label=balsa.pod.namespace=default"));
    let before = containers();

    change_address(b, "b", 2, 22);
    let cause = "no longer has the address 10.201.2.12";
    a.until(r#"kubectl get node b -o 'jsonpath={.status.conditions[?(@.reason=="KubeletNotReady")].message}'"#, cause);
    a.until("! balsa status 2>&1", cause);
    b.refused("balsa status", cause);
    b.refused("balsa up", cause);
    b.refused("balsa up --advertise 10.201.2.99", "does not have the address 10.201.2.99");
    b.type_in("balsa up --advertise 10.201.2.22");
    check_database(a);

    change_address(a, "a", 1, 21);
    a.refused("balsa status", "no longer has the address 10.201.1.11");
    assert!(a.type_in("balsa up --advertise 10.201.1.21").contains("up --server 10.201.1.21"));
    b.refused("balsa up --wait 1", "up --server ADDRESS");
    b.refused("balsa up --server 10.201.1.1", "no API server of this cluster answers at 10.201.1.1");
    b.type_in("balsa up --server 10.201.1.21");
    check_database(a);
    a.until("balsa status", "1 at 10.201.1.21");
    assert_eq!(containers(), before);
}

#[test]
fn a_wipe_leaves_the_other_machine_its_quorum() {
    let Some([a, b]) = &machines("wipe") else { return };
    up(a, "");
    join(a, b, "b", "--control-plane");
    a.type_in(DOWN);
    b.refused(WIPE, "could lose their quorum");
    // The record of `a` is older than the join, and its user's copy may be deleted at any time.
    a.type_in(&format!("rm -r ~/.local/share/balsa && {WIPE}"));
    b.until("kubectl create configmap after", "created");
    b.until("balsa leave --node a", "");
    assert!(!b.until("balsa status", "store2").contains("store1"));
    b.type_in(&format!("{DOWN} && {WIPE}"));
    [a, b].into_iter().for_each(Bed::check_clean);
}

#[test]
fn two_machines_go_on_from_a_backup_and_from_a_survivor() {
    let Some([a, b]) = &machines("restore") else { return };
    up(a, "");
    join(a, b, "b", "--control-plane");
    install_database(a);
    b.type_in("balsa store backup backup && kubectl create configmap later");
    b.refused("balsa up --restore-store backup", "store1 still runs");
    a.type_in(DOWN);
    b.type_in("balsa up --restore-store backup");
    a.refused("balsa up", "up --server 10.201.1.12");
    a.type_in("balsa up --server 10.201.1.12");
    a.refused("kubectl get configmap later", "not found");
    check_database(a);

    a.type_in("kubectl create configmap last");
    b.type_in(DOWN);
    damage_store(b, "store2");
    assert!(b.type_in("! balsa up --wait 10").contains("up --recover-from"));
    b.type_in(DOWN);
    a.refused("balsa up --recover-from store2", "this machine has store1");
    change_address(a, "a", 1, 21);
    a.type_in("balsa up --recover-from store1 --advertise 10.201.1.21");
    b.type_in("balsa up --server 10.201.1.21 && kubectl get configmap last");
    check_database(b);
    a.until("balsa status", "store2");
    a.until("balsa story configmap/last", "last");
}

#[test]
fn one_of_three_stores_moves_and_is_rebuilt() {
    let Some([a, b, c]) = &machines("rebuild") else { return };
    up(a, "");
    join(a, b, "b", "--control-plane");
    join(a, c, "c", "--control-plane");
    a.type_in("kubectl create configmap kept");
    change_address(a, "a", 1, 21);
    a.type_in("balsa up --advertise 10.201.1.21");
    c.until("balsa status", "1 at 10.201.1.21");

    b.type_in(DOWN);
    c.refused(WIPE, "could lose their quorum");
    damage_store(b, "store2");
    assert!(b.type_in("balsa up").contains("store2.removed-1"));
    b.until("balsa status", "store2");
    for bed in [a, c, b] {
        b.until("kubectl get configmap kept", "kept");
        bed.type_in(WIPE);
        bed.check_clean();
    }
}
