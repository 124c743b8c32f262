//! A machine's firewall: pods pass its rules, and machines that are not nodes reach nothing that takes no credentials.

use std::net::IpAddr;

use balsa_api::cidr::Cidr;
use balsa_api::machines::{API_PORT, VXLAN_PORT};
use balsa_nodeagent_runtime::host::machine_root;
use tokio::process::Command;

use crate::sysctl::{pod_rules, run};

/// The suffix of [`guard`]'s table.
pub const GUARD: &str = "-guard";

/// The table that keeps strangers out. It sees packets before address translation, so node ports and replies to pods pass.
pub fn guard(table: &str, pods: Cidr, services: Option<Cidr>, nodes: impl Iterator<Item = IpAddr>) -> String {
    let own = nodes.fold(pods.to_string(), |all, node| format!("{all}, {node}"));
    let inside = services.map_or_else(|| pods.to_string(), |services| format!("{pods}, {services}"));
    format!(
        r#"table ip {table} {{}}
delete table ip {table}
table ip {table} {{
  chain prerouting {{
    type filter hook prerouting priority raw; policy accept;
    iifname "veth*" ip daddr 127.0.0.0/8 drop
    iifname "veth*" udp dport {VXLAN_PORT} drop
    iifname "lo" accept
    iifname "veth*" accept
    iifname "{tunnel}" accept
    ip daddr {{ {inside} }} ip saddr != {{ {own} }} drop
  }}
  chain input {{
    type filter hook input priority filter; policy accept;
    iifname "lo" accept
    ip saddr {{ {own} }} accept
    udp dport {VXLAN_PORT} drop
    tcp dport 10256 reject
  }}
}}
"#,
        tunnel = super::vxlan::DEVICE,
    )
}

/// The machine's own program, which has the backend that Docker uses.
async fn iptables(action: &str, rule: &[String]) -> Result<(), String> {
    let mut command = Command::new("chroot");
    command.arg(machine_root()).args(["iptables", "-w", "5", action]).args(rule);
    run(command.args(["-m", "comment", "--comment", super::TABLE])).await
}

/// Pods reach the DNS server and this machine's API server through INPUT, which a host firewall closes.
fn input_rules(pods: Cidr, services: Option<Cidr>) -> Vec<Vec<String>> {
    let mut targets = vec![format!("-p tcp --dport {API_PORT}")];
    if let Some(services) = services {
        // The DNS address is the only one of this range that the machine itself has.
        targets.extend(["udp", "tcp"].map(|protocol| format!("-d {services} -p {protocol} --dport 53")));
    }
    let rule = |target: &String| format!("INPUT -i veth+ -s {pods} {target} -j ACCEPT").split(' ').map(str::to_owned).collect();
    targets.iter().map(rule).collect()
}

/// Adds the rules that are missing. They have to be in iptables, because no other table can override a drop there.
pub async fn allow_pods(pods: Cidr, services: Option<Cidr>) {
    // Docker sets the policy of FORWARD to drop. These rules are wide, so they come after Docker's and the user's.
    let appended = pod_rules(pods).map(|rule| ("-A", rule));
    // Many firewalls end INPUT with a rule that rejects everything.
    let inserted = Vec::from_iter(input_rules(pods, services).into_iter().map(|rule| ("-I", rule)));
    for (action, rule) in appended.into_iter().chain(inserted) {
        if iptables("-C", &rule).await.is_err()
            && let Err(error) = iptables(action, &rule).await
        {
            tracing::warn!(%pods, error, "cannot let pods through the machine's iptables");
        }
    }
}

/// Undoes [`allow_pods`].
pub async fn remove_rules(pods: Cidr, services: Cidr) {
    for rule in pod_rules(pods).into_iter().chain(input_rules(pods, Some(services))) {
        // It fails if the rule is not there.
        iptables("-D", &rule).await.ok();
    }
}
