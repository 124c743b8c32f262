//! Kernel settings of the node's network namespace, and the host's firewall where the namespace is the host's.
//!
//! Nothing here is fatal: where a setting cannot be made it is named in the log with what will not work.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use balsa_api::cidr::{Cidr, Family};
use nix::mount::{MsFlags, mount};
use tokio::process::Command;

/// `iptables` that takes longer is killed.
const DEADLINE: Duration = Duration::from_secs(10);

/// Enables IP forwarding.
pub fn prepare_node() {
    set("net/ipv4/ip_forward", "1", "pods reach no other node");
}

/// Enables IPv6 forwarding.
pub fn forward_ipv6() {
    set("net/ipv6/conf/all/forwarding", "1", "pods reach no other node by IPv6");
}

/// Lets new interfaces of this thread's network namespace have IPv6 addresses, which Docker disables, and use them at once.
/// Duplicate address detection takes a second or two, and the plugins wait for it; allocated addresses have no duplicates.
pub fn prepare_ipv6_interfaces() {
    set("net/ipv6/conf/default/disable_ipv6", "0", "pods cannot start");
    set("net/ipv6/conf/default/accept_dad", "0", "pods start a second or two later");
}

/// Lets connections from the node's own loopback address leave by an interface, as hostPorts on 127.0.0.1 need; `all` for
/// every interface of this network namespace.
pub fn let_localhost_through(interface: &str) {
    set(&format!("net/ipv4/conf/{interface}/route_localnet"), "1", "hostPorts do not work on 127.0.0.1");
}

/// Lets an interface answer neighbour solicitations for the addresses that it has proxy entries for.
pub fn proxy_neighbours(interface: &str) {
    set(&format!("net/ipv6/conf/{interface}/proxy_ndp"), "1", "IPv6 load balancers are reached only from the cluster");
}

/// Keeps the address translation of half-closed connections for an hour, as kube-proxy does.
pub fn keep_half_closed_connections() {
    set("net/netfilter/nf_conntrack_tcp_timeout_close_wait", "3600", "half-closed connections to Services break after a minute");
}

fn set(name: &str, wanted: &str, otherwise: &str) {
    let path = PathBuf::from("/proc/sys").join(name);
    if std::fs::read_to_string(&path).is_ok_and(|value| value.trim() == wanted) {
        return;
    }
    let mut written = std::fs::write(&path, wanted);
    if written.as_ref().is_err_and(|error| error.raw_os_error() == Some(nix::libc::EROFS)) && make_writable() {
        written = std::fs::write(&path, wanted);
    }
    if let Err(error) = written {
        tracing::warn!(setting = name, %error, consequence = otherwise, "cannot set sysctl");
    }
}

/// Containers get /proc/sys read-only; with CAP_SYS_ADMIN that can be undone for ours alone.
fn make_writable() -> bool {
    // Without root, a remount may not drop the restrictions of the machine's /proc.
    let flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    match mount(None::<&str>, "/proc/sys", None::<&str>, flags, None::<&str>) {
        Ok(()) => true,
        Err(error) => {
            tracing::warn!(%error, "/proc/sys cannot be made writable");
            false
        }
    }
}

/// Docker sets the host's forward policy to drop; pods are let through by two rules of the host's own firewall.
pub async fn let_pods_through(pods: Cidr) {
    for rule in pod_rules(pods) {
        if iptables(pods.family(), "-C", &rule).await.is_err()
            && let Err(error) = iptables(pods.family(), "-I", &rule).await
        {
            tracing::warn!(%pods, error, "the host's firewall may drop what pods send to each other");
        }
    }
}

pub(crate) fn pod_rules(pods: Cidr) -> [Vec<String>; 2] {
    let rule = |end: &str| ["FORWARD", end, &pods.to_string(), "-j", "ACCEPT"].map(str::to_owned).to_vec();
    [rule("-s"), rule("-d")]
}

async fn iptables(family: Family, action: &str, rule: &[String]) -> Result<(), String> {
    let program = if family == Family::V4 { "iptables" } else { "ip6tables" };
    run(Command::new(program).args(["-w", "5", action]).args(rule)).await
}

pub(crate) async fn run(iptables: &mut Command) -> Result<(), String> {
    let output = tokio::time::timeout(DEADLINE, iptables.stdin(Stdio::null()).kill_on_drop(true).output())
        .await
        .map_err(|_| format!("iptables did not end in {DEADLINE:?}"))?
        .map_err(|error| error.to_string())?;
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).trim().to_owned()) }
}
