//! Faults for a user's pods and ServiceAccounts, as a client of its own sees them; and checks of that user's application.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};

use balsa_tests::chaos::Run;
use balsa_tests::{Background, Cluster, Namespace, Said, docker, wait_for};

use super::experiments::{rounds, start};

/// The server is not its container's first process. Its pod is on node2, and the client's on node1.
const SHOP: &str = include_str!("shop.yaml");

struct Shop {
    cluster: Cluster,
    namespace: Namespace,
}

/// Waits until `holds` gives this answer.
fn until(what: &str, expected: bool, mut holds: impl FnMut() -> bool) {
    wait_for(what, Duration::from_secs(40), || if holds() == expected { Ok(()) } else { Err(format!("not {expected}")) });
}

impl Shop {
    fn new(name: &str) -> Self {
        let cluster = Cluster::under_test();
        let shop = Self { namespace: cluster.namespace(name), cluster };
        shop.cluster.apply_in(name, SHOP);
        until("the shop to answer", false, || shop.is_down());
        shop
    }

    fn kubectl(&self, words: &str) -> Said {
        self.cluster.kubectl(&[vec!["-n", &self.namespace.name], words.split(' ').collect()].concat())
    }

    fn as_operator(&self, words: &str) -> Said {
        self.kubectl(&format!("--as=system:serviceaccount:{}:operator {words}", self.namespace.name))
    }

    fn in_client(&self, script: &str) -> Said {
        self.cluster.kubectl(&["exec", "-n", &self.namespace.name, "client", "--", "sh", "-c", script])
    }

    fn server(&self, field: &str) -> String {
        self.kubectl(&format!("get pods -l app=server -o jsonpath={{.items[*].{field}}}")).out
    }

    fn is_down(&self) -> bool {
        !self.in_client("timeout 1 wget -qO- server").success
    }

    fn loses_some(&self) -> bool {
        let address = self.server("status.podIP");
        let pings = self.in_client(&format!("ping -q -c 20 -i 0.01 -W 1 -w 1 {address}")).out;
        pings.contains("packets received") && !pings.contains(" 0 packets received") && !pings.contains(" 0% packet loss")
    }

    /// A request crosses the network twice each way.
    fn is_slow(&self) -> bool {
        let said = self.in_client("time -f %e wget -qO /dev/null server");
        said.success && said.err.trim().parse::<f64>().is_ok_and(|seconds| seconds >= 0.6)
    }

    fn is_stressed(&self) -> bool {
        let sizes = self.in_client("cat /proc/[0-9]*/statm").out;
        sizes.lines().filter_map(|line| line.split(' ').nth(1)?.parse::<u32>().ok()).any(|pages| pages > 64 * 256)
    }

    fn write(&self) -> Said {
        self.as_operator(&format!("create configmap c{}", rand::random::<u32>()))
    }

    fn watch(&self) -> Said {
        self.as_operator(&format!(
            "get --raw /api/v1/namespaces/{}/configmaps?watch=1&timeoutSeconds=1 --request-timeout=2s",
            self.namespace.name
        ))
    }

    fn fault<'a>(&'a self, words: &'a str) -> Vec<&'a str> {
        words.split(' ').chain(["-n", &self.namespace.name]).collect()
    }

    fn check_clean(&self) {
        until("the injector to exit", false, || docker(&["ps", "-a"]).out.contains(&self.cluster.container("fault-")));
        let changes = docker(&["diff", &self.cluster.container("apiserver1")]);
        assert!(changes.success && !changes.out.contains("balsa-fault"), "{changes:?}");
    }
}

#[test]
fn a_client_sees_each_fault_until_the_tool_is_killed() {
    let shop = &Shop::new("chaos-pods");
    let takes_long = |work: &dyn Fn() -> Said| {
        let began = Instant::now();
        work().success && began.elapsed() >= Duration::from_secs(1)
    };
    let faults: [(&str, &dyn Fn() -> bool); 16] = [
        ("pause deployment/server -c web", &|| shop.is_down()),
        ("partition pods:app=server", &|| shop.is_down()),
        ("partition pod:client --from service/server", &|| shop.is_down()),
        ("partition-one-way pod:client --from deployment/server", &|| shop.is_down()),
        ("partition node1 --from node2", &|| shop.is_down()),
        ("loss pod:client --from deployment/server --percent 50%", &|| shop.loses_some()),
        ("delay pod:client --from service/server --by 300ms", &|| shop.is_slow()),
        ("delay deployment/server --by 300ms", &|| shop.is_slow()),
        ("dns-error pod:client", &|| shop.in_client("timeout 3 wget -qO- server").err.contains("bad address")),
        ("stress pod:client --cpu 200m --memory 64Mi", &|| shop.is_stressed()),
        ("drain node3", &|| shop.kubectl("get node node3 -o yaml").out.contains("unschedulable")),
        ("api-error serviceaccount/operator --code 409", &|| shop.write().err.contains("injected")),
        ("api-delay serviceaccount/operator --by 1s --resource configmaps", &|| takes_long(&|| shop.write())),
        ("lost-answer serviceaccount/operator", &|| {
            let before = shop.kubectl("get configmaps -o name").out;
            shop.write().err.contains("unknown") && shop.kubectl("get configmaps -o name").out != before
        }),
        ("stale-watch serviceaccount/operator", &|| !shop.watch().out.contains("ADDED")),
        ("broken-watch serviceaccount/operator", &|| shop.watch().out.contains(r#""code":410"#)),
    ];
    for (fault, is_seen) in faults.iter().cycle().take(rounds() * faults.len()) {
        let mut command = shop.cluster.balsa_command("fault", &shop.fault(fault));
        let mut tool = Background::start(command.args(["--for", "1m"]).stderr(Stdio::piped()));
        until(fault, true, is_seen);
        let line = BufReader::new(tool.0.stderr.as_mut().expect("piped"))
            .lines()
            .map_while(Result::ok)
            .find(|line| !line.starts_with("warning:"))
            .unwrap_or_default();
        eprintln!("{line}");
        assert!(line.contains("measured:"), "{line}");
        drop(tool);
        shop.check_clean();
        until(&format!("the end of {fault}"), false, is_seen);
    }
    let healed = shop.cluster.balsa("fault", &["heal"]).out;
    assert_eq!(healed.trim(), "0 active faults ended; 0 stopped processes and 0 packet filters were left");
    assert!(!shop.is_down());
}

#[test]
fn a_kill_waits_for_its_write_and_neither_it_nor_a_series_outlives_the_tool() {
    let shop = Shop::new("chaos-write");
    let armed = |writes: &str| {
        let mut command = shop.cluster.balsa_command("fault", &shop.fault("kill-after-write serviceaccount/operator --for 1m"));
        let tool = Background::start(command.args(["--writes", writes]));
        until("the fault to begin", true, || {
            docker(&["diff", &shop.cluster.container("apiserver1")]).out.contains("balsa-fault")
        });
        tool
    };
    for _ in 0..rounds() {
        drop(armed("1"));
        shop.check_clean();
        assert!(shop.write().success);
        let old = shop.server("metadata.name");
        drop(Background(start(&shop.cluster, "fault", &shop.fault("delete deployment/server --every 30s --for 1m"))));
        shop.check_clean();
        until("a new pod", true, || !shop.server("metadata.name").contains(&old) && !shop.is_down());
    }
    let (_tool, before) = (armed("2"), shop.kubectl("get configmaps -o name").out.lines().count());
    assert_eq!([shop.write().success, shop.write().success], [true, false]);
    assert_eq!(shop.kubectl("get configmaps -o name").out.lines().count(), before + 2);
    until("the restart", true, || shop.server("status.containerStatuses[*].restartCount") == "1 1");
    shop.check_clean();
}

#[test]
fn faults_follow_new_pods_and_heal_undoes_those_of_killed_injectors() {
    let shop = Shop::new("chaos-follow");
    let server = |field: &str| shop.server(field);
    assert!(shop.cluster.balsa("fault", &shop.fault("kill deployment/server -c side")).success);
    until("one container's restart", true, || server("status.containerStatuses[*].restartCount") == "1 0");

    let faults = ["partition pod:client --from pods:app=server", "stress pod:client --memory 64Mi", "drain node3"];
    let mut tools = Vec::from(
        faults.map(|fault| Background(start(&shop.cluster, "fault", &[shop.fault(fault), vec!["--for", "1m"]].concat()))),
    );
    let old = server("metadata.name");
    assert!(shop.cluster.balsa("fault", &shop.fault("delete deployment/server")).success);
    until("a new pod", true, || {
        !server("metadata.name").contains(&old) && server("status.containerStatuses[*].ready") == "true true"
    });
    let address = server("status.podIP");
    until("the partition of the new pod", false, || shop.in_client(&format!("timeout 1 wget -qO- {address}:8080")).success);

    tools.push(Background(start(&shop.cluster, "fault", &shop.fault("pause deployment/server --for 1m"))));
    let injectors = docker(&["ps", "--quiet", "--filter", &format!("name=^{}", shop.cluster.container("fault-"))]).out;
    docker(&[vec!["kill"], injectors.lines().collect()].concat());
    let healed = shop.cluster.balsa("fault", &["heal"]).out;
    assert!(healed.contains("2 stopped processes and 2 packet filters were left; node3 is uncordoned"), "{healed}");
    until("the faults to end", false, || shop.is_down() || shop.is_stressed());
}

#[test]
fn an_outage_of_the_application_fails_with_its_remedy() {
    let shop = Shop::new("chaos-checks");
    let experiment = "
        for: 5s
        checks:
          - {name: the page answers, http: {service: server}, expect: {longestOutage: 1s}}
          - {tcp: {service: server, from: 'pod:client'}}
          - {ready: deployment/server}
          - {exec: {pod: client, command: [echo, all is well]}}
        faults:
          - {at: 1s, fault: pause, target: deployment/server, for: 3s}";
    let flags = ["-n", &shop.namespace.name];
    let run = Run::of_text(&shop.cluster, experiment, &flags);
    run.expect(
        1,
        &[r#"FAIL: "the page answers" failed"#, "during pause deployment/server", "--replicas=3", "all is well", "load was"],
    );
    assert_eq!(run.result["subject"], "the application in namespace chaos-checks");
    let nothing = experiment.replace("target: deployment/server", "target: {pods: app=typo}");
    Run::of_text(&shop.cluster, &nothing, &flags)
        .expect(2, &["faults[0].target (line 9): namespace chaos-checks has no running pods:app=typo"]);
    let huge = experiment.replace("fault: pause", "fault: stress, memory: 9Ti");
    Run::of_text(&shop.cluster, &huge, &flags).expect(2, &["faults[0].memory (line 9)", "more than half of the machine's"]);
    shop.check_clean();
}
