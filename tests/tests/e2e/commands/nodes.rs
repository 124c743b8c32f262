//! Nodes taken out of service and back: cordon, drain, taint, uncordon; and what nodes and pods use: top.
//!
//! One node at a time, and only this test's own pods leave it: other tests run beside.

use std::time::Duration;

use balsa_tests::{wait_for, wait_until};

use super::{Shell, has, heading};

/// Puts the node back whatever happens.
struct Back<'a>(&'a Shell, &'a str);

impl Drop for Back<'_> {
    fn drop(&mut self) {
        self.0.run(&format!("uncordon {}", self.1));
        self.0.run(&format!("taint node {} ac.example/away-", self.1));
    }
}

const PODS: &str = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 1, selector: {matchLabels: {app: ac-drained}}, \
    template: {metadata: {labels: {app: ac-drained}}, spec: {terminationGracePeriodSeconds: 0, containers: [{name: c, image: 'balsa/busybox:1', \
    command: [sleep, '1000']}]}}}}";

fn node_of(shell: &Shell) -> String {
    shell.ok("rollout status deploy/web --timeout=120s");
    shell.ok("get pods -l app=ac-drained -o jsonpath={.items[0].spec.nodeName}")
}

#[test]
fn a_node_is_drained_and_comes_back() {
    let shell = Shell::new("ac-drain");
    shell.feed("apply", PODS);
    let node = node_of(&shell);
    let _back = Back(&shell, &node);
    assert_eq!(shell.ok(&format!("cordon {node}")).trim(), format!("node/{node} cordoned"));
    assert_eq!(shell.ok(&format!("cordon {node}")).trim(), format!("node/{node} already cordoned"));
    has(&shell.ok(&format!("get node {node}")), &["Ready,SchedulingDisabled"]);
    has(&shell.ok(&format!("describe node {node}")), &["node.kubernetes.io/unschedulable:NoSchedule", "Unschedulable:      true"]);
    let pod = shell.ok("get pods -l app=ac-drained -o jsonpath={.items[0].metadata.name}");
    budget(&shell, &node);
    let drained = shell.ok(&format!("drain {node} --pod-selector=app=ac-drained --ignore-daemonsets --timeout=120s"));
    has(&drained, &[&format!("evicting pod ac-drain/{pod}"), &format!("pod/{pod} evicted"), &format!("node/{node} drained")]);
    wait_until("the pod elsewhere", Duration::from_secs(60), || node_of(&shell), |other| *other != node);
    unmanaged(&shell, &node);
    assert_eq!(shell.ok(&format!("uncordon {node}")).trim(), format!("node/{node} uncordoned"));
    tainted(&shell, &node);
}

/// While a budget allows no disruption, a drain waits.
fn budget(shell: &Shell, node: &str) {
    shell.ok("create poddisruptionbudget held --selector=app=ac-drained --min-available=1");
    let look = || shell.ok("get pdb held -o jsonpath={.status.currentHealthy}");
    wait_until("the budget counted", Duration::from_secs(60), look, |counted| counted == "1");
    let refused = shell.fails(&format!("drain {node} --pod-selector=app=ac-drained --ignore-daemonsets --timeout=3s"));
    has(&refused, &["Cannot evict pod as it would violate the pod's disruption budget."]);
    shell.ok("delete pdb held");
}

/// What nobody would make anew goes only by force.
fn unmanaged(shell: &Shell, node: &str) {
    let pod = format!("{{apiVersion: v1, kind: Pod, metadata: {{name: alone, labels: {{app: ac-alone}}}}, spec: {{nodeName: {node}, \
        terminationGracePeriodSeconds: 0, containers: [{{name: c, image: 'balsa/busybox:1', command: [sleep, '1000']}}]}}}}");
    shell.feed("apply", &pod);
    shell.ok("wait pod/alone --for=condition=Ready --timeout=90s");
    let refused = shell.fails(&format!("drain {node} --pod-selector=app=ac-alone --ignore-daemonsets"));
    has(&refused, &["cannot delete", "declare no controller (use --force to override): ac-drain/alone"]);
    let forced = shell.ok(&format!("drain {node} --pod-selector=app=ac-alone --ignore-daemonsets --force --timeout=120s"));
    has(&forced, &["pod/alone evicted"]);
}

fn tainted(shell: &Shell, node: &str) {
    assert_eq!(shell.ok(&format!("taint node {node} ac.example/away=now:NoSchedule")).trim(), format!("node/{node} tainted"));
    has(&shell.fails(&format!("taint node {node} ac.example/away=later:NoSchedule")), &["already has ac.example/away taint(s) with same effect(s) and --overwrite is false"]);
    shell.ok(&format!("taint node {node} ac.example/away=later:NoSchedule --overwrite"));
    has(&shell.ok(&format!("describe node {node}")), &["ac.example/away=later:NoSchedule"]);
    has(&shell.fails(&format!("taint node {node} ac.example/away=now:Nonsense")), &["invalid taint effect: Nonsense"]);
    assert_eq!(shell.ok(&format!("taint node {node} ac.example/away-")).trim(), format!("node/{node} untainted"));
    has(&shell.fails(&format!("taint node {node} ac.example/away-")), &["not found"]);
}

/// Without a server of the metrics API, kubectl says so; with one, it shows its figures.
#[test]
fn what_is_used_is_shown() {
    let shell = Shell::new("ac-top");
    shell.ok("run busy --image=balsa/busybox:1 -- sleep 1000");
    shell.ok("wait pod/busy --for=condition=Ready --timeout=90s");
    let pods = wait_for("figures of the pod", Duration::from_secs(120), || {
        let said = shell.run("top pods");
        if said.out.contains("busy") { Ok(said.out) } else { Err(format!("{}{}", said.out, said.err)) }
    });
    heading(&pods, "NAME|CPU(cores)|MEMORY(bytes)");
    has(&shell.ok("top pods --containers"), &["POD", "NAME", "busy"]);
    let nodes = shell.ok("top nodes");
    heading(&nodes, "NAME|CPU(cores)|CPU(%)|MEMORY(bytes)|MEMORY(%)");
    has(&nodes, &["m ", "Mi"]);
}
