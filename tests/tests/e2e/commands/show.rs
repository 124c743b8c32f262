//! Objects shown: get with every output and selection, watches, describe, events.

use std::time::Duration;

use balsa_tests::{kubectl_minor, wait_for};

use super::{Shell, has, heading};

fn filled(namespace: &str) -> Shell {
    let shell = Shell::new(namespace);
    shell.ok("create deployment web --image=balsa/busybox:1 --replicas=2 -- sleep 1000");
    shell.ok("rollout status deploy/web --timeout=120s");
    shell.ok("create configmap alpha --from-literal=a=1");
    shell.ok("create configmap beta --from-literal=a=1 --from-literal=b=2");
    shell
}

#[test]
fn every_output() {
    let shell = filled("ac-output");
    let plain = shell.ok("get deploy");
    heading(&plain, "NAME|READY|UP-TO-DATE|AVAILABLE|AGE");
    has(&plain, &["2/2"]);
    let wide = shell.ok("get deploy -o wide");
    heading(&wide, "NAME|READY|UP-TO-DATE|AVAILABLE|AGE|CONTAINERS|IMAGES|SELECTOR");
    has(&wide, &["balsa/busybox:1", "app=web"]);
    has(&shell.ok("get deploy -o yaml"), &["kind: List", "- apiVersion: apps/v1", "    name: web"]);
    has(&shell.ok("get deploy web -o json"), &["\"kind\": \"Deployment\"", "\"replicas\": 2"]);
    if kubectl_minor() >= 35 {
        has(&shell.ok("get deploy web -o kyaml"), &["kind: \"Deployment\""]);
    }
    assert_eq!(shell.ok("get deploy/web cm/alpha -o name"), "deployment.apps/web\nconfigmap/alpha\n");
    assert_eq!(shell.ok("get cm alpha beta -o jsonpath={.items[*].metadata.name}"), "alpha beta");
    assert_eq!(shell.ok("get cm beta -o jsonpath-as-json={.data.b}").replace([' ', '\n'], ""), "[\"2\"]");
    let columns = shell.ok("get deploy -o custom-columns=N:.metadata.name,I:.spec.template.spec.containers[*].image");
    assert_eq!(columns.split_whitespace().collect::<Vec<_>>(), ["N", "I", "web", "balsa/busybox:1"]);
    assert_eq!(shell.ok("get cm alpha -o 'go-template={{.metadata.name}}:{{.data.a}}'"), "alpha:1");
    by_file(&shell);
    has(&shell.ok("get all"), &["pod/web-", "deployment.apps/web", "replicaset.apps/web-"]);
    has(&shell.ok("get cm --show-labels"), &["LABELS", "<none>"]);
    has(&shell.ok("get pods -L app --no-headers"), &["web\n"]);
    has(&shell.ok("get pods --show-kind"), &["pod/web-"]);
    has(&shell.ok("get cm --server-print=false"), &["NAME", "alpha"]);
    has(&shell.ok("get --raw /readyz"), &["ok"]);
    has(&shell.fails("get nonsense"), &["the server doesn't have a resource type \"nonsense\""]);
    has(&shell.fails("get pod nope"), &["Error from server (NotFound): pods \"nope\" not found"]);
}

fn by_file(shell: &Shell) {
    let folder = tempfile::tempdir().expect("a folder");
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).expect("a file");
        path.display().to_string()
    };
    let (jsonpath, template) = (file("j", "{.data.a}"), file("t", "{{.data.a}}"));
    let columns = file("c", "NAME A\n.metadata.name .data.a\n");
    assert_eq!(shell.ok(&format!("get cm alpha -o jsonpath-file={jsonpath}")), "1");
    assert_eq!(shell.ok(&format!("get cm alpha -o go-template-file={template}")), "1");
    let shown = shell.ok(&format!("get cm alpha -o custom-columns-file={columns}"));
    assert_eq!(shown.split_whitespace().collect::<Vec<_>>(), ["NAME", "A", "alpha", "1"]);
}

#[test]
fn selected_sorted_and_in_pieces() {
    let shell = filled("ac-select");
    assert_eq!(shell.ok("get pods -l 'app in (web,other),pod-template-hash' -o name").lines().count(), 2);
    assert_eq!(shell.ok("get pods -l app!=web -o name"), "");
    assert_eq!(shell.ok("get pods --field-selector=status.phase=Running -o name").lines().count(), 2);
    assert_eq!(shell.ok("get pods --field-selector=spec.nodeName= -o name"), "");
    has(&shell.fails("get pods --field-selector=spec.nope=1"), &["field label not supported: spec.nope"]);
    has(&shell.fails("get pods -l '=='"), &["found '==', expected: !, identifier, or 'end of string'"]);
    has(&shell.fails("get pods -l 'app in'"), &["unable to parse requirement: "]);
    // Times have seconds: the newest is the last once another second has begun.
    wait_for("the newest to be the last", Duration::from_secs(30), || {
        shell.ok("delete cm a-late --ignore-not-found");
        shell.ok("create cm a-late");
        let sorted = shell.ok("get cm --sort-by={.metadata.creationTimestamp} -o name");
        if sorted.lines().last() == Some("configmap/a-late") { Ok(()) } else { Err(sorted) }
    });
    shell.ok("delete cm a-late");
    let names: Vec<String> = shell.ok("get cm --sort-by=.metadata.name --no-headers").lines().map(|line| line.split(' ').next().unwrap_or_default().to_owned()).collect();
    assert_eq!(names, ["alpha", "beta", "kube-root-ca.crt"]);
    // Three pages and one show the same.
    assert_eq!(shell.ok("get cm --chunk-size=1 -o name"), shell.ok("get cm --chunk-size=0 -o name"));
    has(&shell.ok("get cm -A --field-selector=metadata.name=beta"), &["NAMESPACE", "ac-select"]);
    assert_eq!(shell.run("get secrets").err.trim(), "No resources found in ac-select namespace.");
    assert_eq!(shell.ok("get secret nope --ignore-not-found"), "");
    has(&shell.ok("get deploy web --subresource=status -o yaml"), &["readyReplicas: 2"]);
}

#[test]
fn watches_show_what_changes() {
    let shell = filled("ac-watch");
    let first = shell.first_lines("get cm -w", 3);
    has(&first.join("\n"), &["NAME", "alpha", "beta"]);
    let watch = std::thread::scope(|scope| {
        let lines = scope.spawn(|| shell.first_lines("get cm -w --watch-only --output-watch-events --no-headers", 3));
        // Each writes again until the watcher has seen enough: it may not have begun yet.
        let mut number = 0;
        while !lines.is_finished() {
            number += 1;
            shell.ok(&format!("create configmap gamma-{number}"));
            shell.ok(&format!("label cm gamma-{number} seen=yes"));
            shell.ok(&format!("delete cm gamma-{number}"));
        }
        lines.join().expect("the watch")
    });
    assert!(watch.iter().all(|line| line.contains("gamma-")), "{watch:?}");
    let kinds: Vec<&str> = watch.iter().map(|line| line.split_whitespace().next().unwrap_or_default()).collect();
    let whole = ["ADDED", "MODIFIED", "DELETED", "ADDED", "MODIFIED"];
    assert!(whole.windows(3).any(|window| window == kinds), "{watch:?}");
    let deployed = shell.first_lines("get deploy web -w -o wide", 2);
    has(&deployed[1], &["web", "2/2"]);
}

/// (what is described, parts of what is shown)
const DESCRIBED: [(&str, &[&str]); 16] = [
    ("deploy/web", &["StrategyType:           RollingUpdate", "2 desired | 2 updated | 2 total | 2 available | 0 unavailable", "NewReplicaSet:   web-", "ScalingReplicaSet"]),
    ("rs -l app=web", &["Controlled By:  Deployment/web", "Pods Status:    2 Running / 0 Waiting / 0 Succeeded / 0 Failed"]),
    ("pod -l app=web", &["Node:", "Controlled By:  ReplicaSet/web-", "State:          Running", "QoS Class:", "kube-api-access-"]),
    ("svc/s", &["Selector:                 app=s", "TargetPort:               8080/TCP", "Session Affinity:         None"]),
    ("ingress/i", &["a.example", "/x   s:80"]),
    ("cm/beta", &["Data\n====\na:\n----\n1\n"]),
    ("secret/s", &["Type:  Opaque", "user:  2 bytes"]),
    ("sa/default", &["Name:                default"]),
    ("role/r", &["pods       []                 []              [get]"]),
    ("rolebinding/rb", &["Kind:  Role", "User  jane"]),
    ("quota/q", &["configmaps  3     9"]),
    ("pdb/pdb", &["Min available:  1", "Allowed disruptions:  1"]),
    ("cronjob/often", &["Schedule:                      0 0 1 1 *", "Concurrency Policy:            Allow"]),
    ("job/once", &["Completion Mode:  NonIndexed", "Pods Statuses:"]),
    ("namespace/ac-describe", &["Status:       Active", "Resource Quotas"]),
    ("limits/l", &["Container   cpu"]),
];

#[test]
fn described_for_people() {
    let shell = filled("ac-describe");
    for line in [
        "service clusterip s --tcp=80:8080", "ingress i --rule=a.example/x=s:80", "secret generic s --from-literal=user=me",
        "role r --verb=get --resource=pods", "rolebinding rb --role=r --user=jane", "quota q --hard=configmaps=9",
        "poddisruptionbudget pdb --selector=app=web --min-available=1", "cronjob often --image=i --schedule='0 0 1 1 *'",
        "job once --image=balsa/busybox:1 -- true",
    ] {
        shell.ok(&format!("create {line}"));
    }
    shell.feed("create", "{apiVersion: v1, kind: LimitRange, metadata: {name: l}, spec: {limits: [{type: Container, default: {cpu: 100m}}]}}");
    for (what, parts) in DESCRIBED {
        // Events and sums come a moment after what they are about.
        wait_for(what, Duration::from_secs(60), || {
            let text = shell.ok(&format!("describe {what}"));
            let missing = parts.iter().find(|part| !text.contains(**part));
            missing.map_or(Ok(()), |part| Err(format!("no {part:?} in\n{text}")))
        });
    }
    // Events are shown of what is named, not of what is selected.
    let pod = shell.ok("get pods -l app=web -o jsonpath={.items[0].metadata.name}");
    has(&shell.ok(&format!("describe pod {pod}")), &["Successfully assigned ac-describe/", "Container started"]);
    let node = shell.ok("get pods -l app=web -o jsonpath={.items[0].spec.nodeName}");
    has(&shell.ok(&format!("describe node {node}")), &["Lease:", "KubeletReady", "Allocated resources:", "ac-describe", "PodCIDR:"]);
    has(&shell.ok("describe clusterrole view"), &["PolicyRule:", "configmaps", "[get list watch]"]);
    has(&shell.fails("describe pod nope"), &["pods \"nope\" not found"]);
}

#[test]
fn events_of_one_and_of_all() {
    let shell = filled("ac-events");
    wait_for("the events", Duration::from_secs(30), || {
        let all = shell.ok("events");
        if all.contains("Container started") && all.contains("Deployment/web") { Ok(()) } else { Err(all) }
    });
    let own = shell.ok("events --for deploy/web --types=Normal");
    heading(&own, "LAST SEEN|TYPE|REASON|OBJECT|MESSAGE");
    assert!(own.lines().skip(1).all(|line| line.contains("Deployment/web")), "{own}");
    assert_eq!(shell.ok("events --types=Warning --for deploy/web"), "");
    let table = shell.ok("get events --sort-by=.lastTimestamp --field-selector=involvedObject.kind=ReplicaSet");
    heading(&table, "LAST SEEN|TYPE|REASON|OBJECT|MESSAGE");
    has(&table, &["SuccessfulCreate", "replicaset/web-"]);
    let followed = shell.first_lines("events -w --for deploy/web", 2);
    has(&followed[1], &["ScalingReplicaSet"]);
}
