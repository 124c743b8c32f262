//! Three engines as machines: `a` and `b` in one subnet, `c` in another. The test's own thread is their router.

use std::process::Command;

use balsa_tests::{Said, run};

use crate::bed::{Bed, isolate};

pub const NAMES: [&str; 3] = ["a", "b", "c"];
pub const ADDRESSES: [&str; 3] = ["10.201.1.11", "10.201.1.12", "10.201.2.13"];
pub const ROUTER: &str = "10.201.1.1";

/// As root.
pub fn try_on_router(line: &str) -> Said {
    run(Command::new("bash").args(["-ec", line]).env("no_proxy", "*").env("NO_PROXY", "*"))
}

pub fn on_router(line: &str) -> String {
    try_on_router(line).expect_success().out
}

pub fn as_root(bed: &Bed, line: &str) -> String {
    on_router(&format!("nsenter --net={} bash -ec '{line}'", bed.engine_file("ns/net").display()))
}

/// Gives a machine its cable, which has the machine's name on the router.
pub fn plug(bed: &Bed, index: usize) {
    let (name, address, subnet) = (NAMES[index], ADDRESSES[index], index / 2 + 1);
    on_router(&format!(
        "ip link delete to-{name} 2>/dev/null || true
         ip link add to-{name} up master subnet{subnet} type veth peer eth0 address 02:00:00:00:00:1{index} netns {}",
        bed.engine_id()
    ));
    as_root(
        bed,
        &format!("ip address add {address}/24 dev eth0; ip link set eth0 up; ip route add default via 10.201.{subnet}.1"),
    );
    // As on a machine where Docker has switched forwarding on, with a strict distribution's settings.
    as_root(bed, "iptables -w -P FORWARD DROP; echo 1 >/proc/sys/net/ipv4/conf/all/rp_filter");
}

/// Gives a machine another address, `10.201.SUBNET.HOST`, as DHCP would.
pub fn change_address(bed: &Bed, name: &str, subnet: u8, host: u8) {
    on_router(&format!("ip link set to-{name} master subnet{subnet}"));
    let network = format!("10.201.{subnet}");
    as_root(
        bed,
        &format!("ip -4 address flush eth0; ip address add {network}.{host}/24 dev eth0; ip route add default via {network}.1"),
    );
}

/// Drops incoming packets as ufw does, but for the guide's ports from other machines.
pub fn close_firewall(bed: &Bed) {
    for accepted in [
        "-i lo",
        "-m conntrack --ctstate ESTABLISHED,RELATED",
        "-p icmp",
        "-i eth0 -p udp --dport 8472",
        "-i eth0 -p tcp --dport 6443:6444",
        "-i eth0 -p tcp --dport 10250:10261",
    ] {
        as_root(bed, &format!("iptables -w -A INPUT {accepted} -j ACCEPT"));
    }
    as_root(bed, "iptables -w -P INPUT DROP");
}

/// The first `N` machines. `None` where the test is skipped.
pub fn machines<const N: usize>(test: &str) -> Option<[Bed; N]> {
    isolate()?;
    on_router(
        "echo 1 >/proc/sys/net/ipv4/ip_forward
         for n in 1 2; do ip link add subnet$n up address 02:00:00:00:00:0$n type bridge; ip address add 10.201.$n.1/24 dev subnet$n; done",
    );
    Some(std::array::from_fn(|index| {
        let mut bed = Bed::another(&format!("{test}-{}", NAMES[index]), &[]);
        bed.has_user_on_machine = true;
        plug(&bed, index);
        bed
    }))
}

/// Runs `work` while the router drops the packets that this nftables expression matches.
pub fn dropping(packets: &str, work: impl FnOnce()) {
    on_router(&format!("nft 'table ip test {{ chain lossy {{ type filter hook forward priority 0; {packets} drop; }}; }}'"));
    work();
    on_router("nft delete table ip test");
}

/// Its links, addresses, routes and rules, without Docker's.
pub fn configuration(bed: &Bed) -> String {
    as_root(
        bed,
        "{ ip -4 -brief address; ip route; nft list tables; iptables -w -S FORWARD; iptables -w -S INPUT; } | grep -iv docker",
    )
}
