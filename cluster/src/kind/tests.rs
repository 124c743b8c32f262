//! Files as people write them. The services' parsers are not linked here; `tests/tests/shapes/kind.rs` has them.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::definition::layout::Layout;

const HEAD: &str = DEFAULT_FILE;
const TAINT: &str = "node-role.kubernetes.io/control-plane:NoSchedule";

const FULL: &str = include_str!("full.yaml");

fn with_flags(text: &str, flags: &Settings) -> Result<Translation> {
    translate(text, &Context { flags, folder: Path::new("/project"), read_files: files, stand_in: None })
}

fn files(path: &Path) -> Result<Vec<(String, String)>> {
    let one = |text: &str| vec![(String::new(), text.to_owned())];
    let hosts = |registry: String| (format!("{registry}/hosts.toml"), "[host.'https://z']\nca = 'x'\n[host.'http://a']\n".into());
    Ok(match path.to_str() {
        Some("/project/own/admission.yaml") => one("plugins: [{name: EventRateLimit}, {name: PodSecurity, path: pods.yaml}]"),
        Some("/project/own/pods.yaml") => one("defaults: {enforce: baseline}"),
        Some("/project/many") => (0..24).map(|number| hosts(format!("r{number}.test"))).collect(),
        _ => vec![hosts("quay.io".to_owned())],
    })
}

fn as_stand_in(body: &str, name: Option<&str>) -> Result<Translation> {
    let stand_in = Some(CreateFlags { name, network: "kind", has_image: false });
    translate(
        &format!("{HEAD}{body}"),
        &Context { flags: &Settings::default(), folder: "/".as_ref(), read_files: files, stand_in },
    )
}

fn read(body: &str) -> Result<Translation> {
    with_flags(&format!("{HEAD}{body}"), &Settings::default())
}

fn record(body: &str) -> Value {
    read(body).unwrap().settings.fields().into()
}

/// Its `kind` is on line 5.
fn patch(kind: &str, body: &str) -> String {
    format!("kubeadmConfigPatches:\n- |\n  kind: {kind}Configuration\n  {}\n", body.replace('\n', "\n  "))
}

#[test]
fn every_part_of_a_file_reaches_the_record() {
    assert_eq!(read(FULL).unwrap().remarks.0.iter().find(|remark| remark.level == Level::Warning), None);
    let expected = r#"
version: 1
cluster: shop
nodes: 3
stores: 1
apiservers: 1
api-port: 7000
api-address: 0.0.0.0
api-names: [one.test, two.test]
pod-cidr: 10.5.0.0/16
service-cidr: 10.96.0.0/16
dual-stack: false
private-files: true
no-pod-network: true
node-shapes:
  node1:
    labels: {node-role.kubernetes.io/control-plane: "", node.kubernetes.io/exclude-from-external-load-balancers: ""}
    taints: ["node-role.kubernetes.io/control-plane:NoSchedule"]
    ports: [{host-port: 8080, node-port: 80}, {host-port: 0, node-port: 53, protocol: UDP, address: 0.0.0.0}]
    mounts: [{host-path: /project/policies, node-path: /on/node, read-only: true}]
  node2: {labels: {gpu: "yes", version: "1.10", ready: "True", empty: ""}}
  node3: {labels: {a: "1", b: "", c: "3"}, taints: ["a:NoExecute", "b=2:NoSchedule"]}
set:
  apiserver: {audit-policy-file: /project/policies/audit.yaml, audit-log-path: "-", service-node-port-range: 80-32767}
  node3: {max-pods: 9}
  nodeagent:
    config: {apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, maxPods: 20}
    dns-search: .
    no-service-proxy: true
    registry-mirrors: localhost:5001=http://registry:5000
"#;
    assert_eq!(record(FULL), Value::from(Settings::parse(expected.as_bytes()).unwrap().fields()));
}

#[test]
fn a_control_plane_is_tainted_unless_it_is_alone_or_a_patch_says_otherwise() {
    assert_eq!(record("")["node-shapes"], json!({"node1": {"labels": {"node-role.kubernetes.io/control-plane": ""}}}));
    let several = record(&(patch("Init", "nodeRegistration: {taints: []}") + "nodes: [{role: worker}, {}, {}]"));
    let taints = ["node1", "node2", "node3"].map(|node| several["node-shapes"][node]["taints"].clone());
    assert_eq!(taints, [json!(null), json!(null), json!([TAINT])]);
    assert_eq!([&several["apiservers"], &several["stores"]], [2, 3]);
}

#[test]
fn flags_override_the_file_and_a_deleted_line_is_taken_back() {
    let flags = Settings { cluster: Some("own".into()), nodes: Some(2), ..Settings::default() };
    let grown = with_flags(&format!("{HEAD}name: ${{NAME}}"), &flags).unwrap().settings;
    assert_eq!(Layout::new(grown).shape_of("node1").taints, [TAINT]);
    let first = Layout::new(read(FULL).unwrap().settings);
    let flags = Settings { set: Some(vec![Setting::new("store", "max-txn-ops", "9")]), ..Settings::default() };
    let second = flags.or(read("name: shop\nnetworking: {apiServerPort: 7000}").unwrap().settings);
    assert_eq!(Layout::new(second.clone().or(first.settings())), Layout::new(second));
}

#[test]
fn the_api_server_takes_any_port_also_by_a_mapping() {
    for body in ["networking: {apiServerPort: 60443}", "nodes: [{extraPortMappings: [{containerPort: 6443, hostPort: 60443}]}]"] {
        let layout = Layout::new(read(body).unwrap().settings);
        layout.check().unwrap();
        assert_eq!(layout.api_port, 60443);
    }
}

#[test]
fn mounted_hosts_files_give_mirrors_in_their_order() {
    let body = "nodes:\n- extraMounts: [{hostPath: hosts, containerPath: /etc/containerd/certs.d}]";
    assert_eq!(record(body)["set"], json!({"node1": {"registry-mirrors": "quay.io=https://z,quay.io=http://a"}}));
    assert!(read(body).unwrap().remarks.lines()[0].contains("quay.io/hosts.toml: https://z.ca: ignored"));
}

#[test]
fn what_has_no_equal_is_named_with_its_line() {
    use Level::{Note, Warning};
    for (body, level, line, text) in [
        ("name: v1.2", Warning, 3, "so it is v1-2"),
        ("nodes:\n- role: control-plane\n  image: kindest/node:v1.20.0", Warning, 5, "image: ignored"),
        ("featureGates:\n  SidecarContainers: true\n  \"Odd\": true", Warning, 5, "Odd"),
        ("runtimeConfig:\n  api/all: true", Warning, 4, "api/all"),
        ("networking:\n  ipFamily: dual\n  podSubnet: 10.1.0.0/16,fd01::/48", Warning, 5, "the IPv6 range is"),
        ("nodes:\n- extraMounts:\n  - {hostPath: a, containerPath: /var/lib/etcd}", Warning, 5, "for pods only"),
        ("nodes:\n- extraMounts:\n  - {hostPath: a, containerPath: /etc/default/kubelet}", Warning, 5, "kubelet: mounted for"),
        ("containerdConfigPatches:\n- |\n  [debug]\n\n  level = 3", Warning, 7, "containerd.debug.level"),
        (&patch("Cluster", "# why\netcd:\n  local:\n    dataDir: /tmp"), Warning, 9, "etcd.local.dataDir"),
        (&patch("Cluster", "scheduler:\n  extraArgs:\n  - name: v\n    value: '4'"), Warning, 8, "v: ignored"),
        (&patch("KubeProxy", "mode: ipvs"), Warning, 6, "IPVS"),
        ("kubeadmConfigPatches: [\"kind: InitConfiguration\\nodd: 1\"]", Warning, 3, "InitConfiguration.odd"),
        (&patch("Odd", "a: 1"), Note, 5, "no such document"),
        ("nodes:\n- {}\n- kubeadmConfigPatches:\n  - |\n    kind: InitConfiguration", Note, 7, "a node that joins"),
        ("---\nkind: Pod", Note, 4, "only the first document"),
    ] {
        let remarks = read(body).unwrap().remarks;
        let all = Vec::from_iter(&remarks.0);
        assert!(matches!(all[..], [one] if one.level == level && one.line == line), "{body}: {remarks:?}");
        assert!(remarks.lines()[0].contains(text), "{body}: {remarks:?}");
        assert_eq!(read(&body.replace('\n', "\r\n")).unwrap().remarks, remarks);
    }
}

#[test]
fn refusals_name_line_and_cause() {
    let doubling = |times| String::from_iter((1..times).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]\n", n - 1)));
    for (body, cause) in [
        ("networking:\n  ipFamily: ipv6", "line 4: ipFamily: Balsa has no IPv6-only"),
        (
            "networking:\n  podSubnet: 10.1.0.0/16\n  serviceSubnet: 10.1.0.0/24",
            "line 5: podSubnet 10.1.0.0/16 and serviceSubnet",
        ),
        ("name: A", "line 3: name: expected up to 40"),
        ("nodes:\n- extraMounts: [{hostPath: a, containerPath: b}]", "line 4: extraMounts: containerPath \"b\""),
        (
            &patch("Cluster", "controllerManager: {extraArgs: {cluster-cidr: 10.1.0.0/24}}"),
            "line 6: cluster-cidr 10.1.0.0/24: use",
        ),
        ("nodes:\n- role: worker", "line 3: nodes: at least one"),
        ("nodes:\n- role: master", "line 4: role: expected"),
        ("nodes: 3", "line 3: nodes: expected a list"),
        ("nodes:\n- labels:\n    a: b c", "line 5: a: "),
        ("nodes:\n- extraPortMappings:\n  - containerPort: 80\n    hostport: 80", "line 6: hostport: kind has no such field"),
        ("nodes:\n- extraPortMappings:\n  - hostPort: 80", "line 5: containerPort: expected a port"),
        ("nodes:\n- &a {extraPortMappings: [{containerPort: 1, hostPort: 1}]}\n- *a", "hostPort 1 is mapped twice"),
        ("name: a\nname: b", "\"name\" is set again on line 4"),
        ("containerdConfigPatches:\n- |\n  a = 1\n  b", "line 6: invalid TOML"),
        (&patch("Init", "a: b: c"), "line 6: invalid YAML"),
        (&patch("Cluster", "scheduler: {extraArgs: {config: /s.yaml}}"), "line 6: config: no entry of the extraMounts"),
        ("containerdConfigPatchesJSON6902: ['[{op: remove, path: /a/0}]']", "line 3: path: "),
        (&format!("a0: &a0 {}\n{}", "x".repeat(999), doubling(11)), "expands to more than 1 MiB"),
        (&format!("a0: &a0 {}\n{}", "x".repeat(999), doubling(40)), "aliases expand the document"),
        (&format!("a: {}", "[".repeat(60_000)), "exceeded max depth"),
    ] {
        let error = read(body).unwrap_err().to_string();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}

#[test]
fn each_cause_is_one_line_and_security_comes_first() {
    let mounts = "nodes:\n- extraMounts:\n  - {hostPath: many, containerPath: /etc/containerd/certs.d}\n  \
                  - {hostPath: own, containerPath: /own}\n- {role: worker, image: old}\n- {role: worker, image: old}\n";
    let flags =
        patch("Cluster", "apiServer: {extraArgs: {feature-gates: 'B=true', admission-control-config-file: /own/admission.yaml}}");
    let found = read(&format!("{mounts}featureGates: {{A: true}}\n{flags}")).unwrap();
    let lines = found.remarks.lines();
    let expected = [
        "warning: --config: line 13: admission-control-config-file: EventRateLimit: ignored",
        "warning: --config: lines 7, 8: image: ignored",
        "warning: --config: lines 9, 13: featureGates.A, feature-gates.B: ignored",
        "warning: --config: line 5: r0.test/hosts.toml: https://z.ca, r1.test/hosts.toml: https://z.ca, r10.test/hosts.toml: \
         https://z.ca and 21 more: ignored",
    ];
    assert!(lines.len() == 4 && lines.iter().zip(expected).all(|(line, start)| line.starts_with(start)), "{lines:#?}");
    let inlined = found.settings.fields()["set"]["apiserver"]["admission-control-config-file"]["content"].clone();
    let plug_ins = serde_json::from_str::<Value>(inlined.as_str().unwrap()).unwrap()["plugins"].clone();
    assert_eq!(
        plug_ins,
        json!([{"name": "PodSecurity", "path": "pods.yaml", "configuration": {"defaults": {"enforce": "baseline"}}}])
    );
}

#[test]
fn a_value_that_a_patch_replaces_is_named() {
    let networking = "networking: {ipFamily: dual, podSubnet: '192.168.0.0/16,fd12:3456::/56'}\n";
    let found = read(&(patch("Cluster", "controllerManager: {extraArgs: {cluster-cidr: 192.168.0.0/16}}") + networking)).unwrap();
    let expected = "warning: --config: line 7: podSubnet: fd12:3456::/56 is not used, because cluster-cidr on line 6 replaces it";
    assert_eq!(found.remarks.lines(), [expected]);
}

#[test]
fn an_audit_log_goes_to_a_mount_that_can_be_written() {
    let folder = |mount: &str| {
        let flag = patch("Cluster", "apiServer: {extraArgs: {audit-log-path: /log/api/audit.log}}");
        read(&format!("{flag}nodes: [{{extraMounts: [{{{mount}}}]}}]")).unwrap().settings.audit_folder
    };
    assert_eq!(folder("hostPath: out, containerPath: /log"), Some("/project/out/api".into()));
    assert_eq!(folder("hostPath: out, containerPath: /log, readOnly: true"), None);
    assert_eq!(folder("hostPath: out, containerPath: /other"), None);
    assert_eq!(folder("hostPath: log, containerPath: /log/api/audit.log"), Some("/project".into()));
    assert_eq!(
        folder("hostPath: log, containerPath: /log/api/audit.log}]}, {extraMounts: [{hostPath: a, containerPath: /a"),
        None
    );
}

#[test]
fn later_refusals_call_a_setting_as_the_file_does() {
    let flag = patch("Cluster", "apiServer: {extraArgs: {audit-policy-file: /own/absent}}");
    let found = read(&format!("{flag}nodes: [{{extraMounts: [{{hostPath: /absent, containerPath: /own}}]}}]")).unwrap();
    let spelling = found.settings.kind_file.unwrap().spelling("--set apiserver.audit-policy-file").to_owned();
    assert_eq!(spelling, "--config: line 6: audit-policy-file");
    let both = "networking: {apiServerPort: 7000}\nnodes: [{extraPortMappings: [{containerPort: 80, hostPort: 7000}]}]";
    let error = Layout::new(read(both).unwrap().settings).check().unwrap_err().to_string();
    assert_eq!(error, "apiServerPort and hostPort both lead to port 7000: change one");
}

#[test]
fn only_the_stand_in_gives_kinds_names_and_numbers() {
    let body = "name: a.b\nnodes: [{role: worker}, {}, {role: worker}]";
    let layout = Layout::new(as_stand_in(body, None).unwrap().settings);
    assert_eq!(layout.node_objects(3), ["a.b-worker", "a.b-control-plane", "a.b-worker2"]);
    assert_eq!([layout.context(), layout.cluster.clone()], ["kind-a.b", "kind-a-b"]);
    assert_eq!([layout.stores, layout.apiservers, layout.schedulers, layout.controllers], [1; 4]);
    assert_eq!(Layout::new(as_stand_in(body, Some("c")).unwrap().settings).api_nodes(), ["c-control-plane"]);
    assert_eq!(Layout::new(as_stand_in("", None).unwrap().settings).context(), "kind-kind");
    let released = Layout::new(read(body).unwrap().settings);
    assert_eq!((released.context(), released.name_of("node1"), released.schedulers), ("a-b".to_owned(), "node1", 2));
}

#[test]
fn the_format_is_told_from_balsas_own() {
    let json = r#"{"kind": "Cluster", "apiVersion": "kind.x-k8s.io/v1alpha4"}"#;
    for text in [json, &format!("# a comment\n---\n{HEAD}nodes:\n---\n")] {
        assert!(is_config(text));
        assert_eq!(with_flags(text, &Settings::default()).unwrap(), read("").unwrap());
    }
    assert!(is_config(&format!("{HEAD}a: [")));
    assert!(!is_config("# from kind.x-k8s.io/v1alpha4\nversion: 1\nset: {scheduler: {config: {kind: A}}}"));
}

proptest! {
    #[test]
    fn a_mangled_file_gives_a_readable_record_or_an_error_with_a_line(
        edits in prop::collection::vec((any::<prop::sample::Index>(), r"[-:\[\]{}&*|'#é0-9a-z/\n]{0,4}|null|\[\]|\{\}"), 1..4),
    ) {
        let mut words = Vec::from_iter(FULL.split_inclusive([' ', '\n', ',', '}']).map(str::to_owned));
        for (place, text) in edits {
            let word = place.get_mut(&mut words);
            word.replace_range(..word.len() - 1, &text);
        }
        match read(&words.concat()) {
            Ok(found) => prop_assert!(Settings::parse(found.settings.to_yaml().unwrap().as_bytes()).is_ok()),
            Err(error) => prop_assert!(error.to_string().starts_with("line "), "{error}"),
        }
    }

    #[test]
    fn an_added_field_is_never_passed_over(place in 0..FULL.matches('{').count()) {
        let mut text = FULL.to_owned();
        let offset = FULL.match_indices('{').nth(place).unwrap().0;
        text.insert_str(offset + 1, "odd: true, ");
        let outcome = format!("{:?}", read(&text));
        prop_assert!(outcome.contains("odd"), "{}", &text[offset..]);
    }
}
