//! From `--set` to the record and the containers.

use super::*;

/// The cluster after `up` with this as the field `set`.
fn up(current: &Layout, set: &str) -> Result<Layout> {
    let given = resolve(Settings::parse(format!("version: 1\nset: {set}").as_bytes())?.relative_to(&current.state))?;
    let layout = Layout::new(given.or(current.settings()));
    check(Some(current), &layout).map(|()| layout)
}

fn arguments(layout: &Layout, process: &str) -> String {
    let all = spec::containers(layout, &Stores::Bootstrap, "1");
    all.iter().find(|container| container.service == process).unwrap().command.join(" ") + " "
}

#[test]
fn settings_are_added_changed_and_removed_one_by_one() {
    let plain = Layout::default();
    let first = up(&plain, "{nodeagent: {max-pods: 50, dns-elsewhere: true}, apiserver: {anonymous-auth: false}}").unwrap();
    let second = up(&first, "{node2: {max-pods: 7, dns-elsewhere: false}}").unwrap();
    assert_eq!(arguments(&second, "node1"), arguments(&plain, "node1") + "--dns-elsewhere --max-pods=50 ");
    assert_eq!(arguments(&second, "node2"), arguments(&plain, "node2") + "--max-pods=7 ");
    assert_eq!(arguments(&second, "node2-net"), arguments(&plain, "node2-net"));
    assert!(!arguments(&second, "apiserver2").contains("--anonymous-auth=true"));
    assert_eq!(up(&first, "{kubelet: {max-pods: '', dns-elsewhere: null}, apiserver: {anonymous-auth: ''}}").unwrap(), plain);
}

#[test]
fn a_file_is_kept_in_the_state_and_not_in_the_record() {
    let folder = tempfile::tempdir().unwrap();
    let plain = Layout { state: folder.path().into(), ..Layout::default() };
    let with = |text: &str| {
        fs::write(folder.path().join("tokens"), text).unwrap();
        up(&plain, "{apiserver: {token-auth-file: tokens}}").unwrap()
    };
    let first = with("\u{feff}hunter2,ann,1");
    let record = first.settings().to_yaml().unwrap();
    assert!(!record.contains("hunter2"), "{record}");
    let recorded = Layout::new(Settings::parse(record.as_bytes()).unwrap());
    let copies = files(&recorded).expect("the original is unchanged");
    assert_eq!(Vec::from_iter(copies.values()), ["hunter2,ann,1"]);
    assert_ne!(arguments(&with("other,ann,1"), "apiserver1"), arguments(&first, "apiserver1"));
    assert!(files(&recorded).is_err());
    crate::disk::pki::write_keys(folder.path(), &copies).unwrap();
    assert_eq!(files(&recorded).unwrap(), copies);
}

#[test]
fn a_kubelet_configuration_replaces_the_defaults_that_it_names() {
    let layout = up(&Layout::default(), "{node1: {config: {kind: KubeletConfiguration, evictionHard: {}}}}").unwrap();
    let own = arguments(&layout, "node1");
    assert!(!own.contains("--eviction-hard") && own.contains("--image-gc-high-threshold"), "{own}");
    assert!(arguments(&layout, "node2").contains("--eviction-hard"));
}

#[test]
fn each_flag_that_up_passes_is_a_default_or_is_refused() {
    let shapes = "{node1: {labels: {a: b}, taints: ['a:NoSchedule'], cpus: 1, memory: 1Gi, resources: {a.b/c: 1}, \
                  mounts: [{host-path: /a, node-path: /b}]}, node2: {fake: true}}";
    let text = format!("version: 1\nprivate-files: true\nno-pod-network: true\nno-ingress: true\nnode-shapes: {shapes}");
    let layout = Layout::new(Settings::parse(text.as_bytes()).unwrap());
    let mut settable = Vec::new();
    for container in spec::containers(&layout, &Stores::Bootstrap, "1") {
        let flags = container.command.iter().filter_map(|word| word.strip_prefix("--")?.split('=').next());
        let is_settable = |flag: &&str| translate::flag(&container.service, flag, "x").problems.is_empty();
        settable.extend(flags.filter(is_settable).map(str::to_owned));
    }
    settable.retain(|flag| {
        !["anonymous-auth", "standard-storage-class"].contains(&flag.as_str())
            && NODE_DEFAULTS.iter().all(|(default, _)| default != flag)
    });
    assert_eq!(settable, [""; 0]);
}

#[test]
fn encryption_is_switched_only_so_that_objects_stay_readable() {
    let with = |providers: &str| {
        format!("{{apiserver: {{{ENCRYPTION}: {{kind: E, resources: [{{resources: [secrets], providers: [{providers}]}}]}}}}}}")
    };
    let off = format!("{{apiserver: {{{ENCRYPTION}: ''}}}}");
    assert!(up(&Layout::default(), &with("aesgcm: {keys: [old]}")).is_err());
    let on = up(&Layout::default(), &with("{aesgcm: {keys: [old]}}, {identity: {}}")).unwrap();
    assert!(up(&on, &off).is_err());
    assert!(up(&on, &with("{aesgcm: {keys: [new]}}")).is_err());
    up(&on, &with("{aesgcm: {keys: [new, old]}}")).unwrap();
    up(&up(&on, &with("{identity: {}}, {aesgcm: {keys: [old]}}")).unwrap(), &off).unwrap();
}

#[test]
fn each_resource_keeps_the_key_that_it_is_written_with() {
    let entry = |names: &str, key: &str| format!("{{resources: [{names}], providers: [{{aesgcm: {{keys: [{key}]}}}}]}}");
    let with = |first: &str, second: &str| {
        let file = format!("resources: [{}, {}]", entry(first, "a"), entry(second, "b"));
        let set = Some(vec![Setting::inline(APISERVER, ENCRYPTION, file)]);
        Layout::new(resolve(Settings { set, ..Settings::default() }).unwrap())
    };
    let current = with("secrets, configmaps", "'*.apps'");
    check_encryption(&current, &with("configmaps, secrets", "deployments.apps, '*.apps', secrets")).unwrap();
    for (first, second, cause) in [
        ("secrets", "'*.apps'", "\"configmaps\": the encrypted objects would be unreadable"),
        ("secrets, configmaps", "deployments.apps", "\"*.apps\": the encrypted objects would be unreadable"),
        ("secrets, configmaps, pods", "'*.apps'", "\"pods\": the cluster's existing objects are not encrypted"),
        ("'*.'", "'*.apps'", "\"*.\": the cluster's existing objects are not encrypted"),
        ("'*.apps'", "secrets, configmaps", "\"secrets\": the entry lacks the key"),
        ("'*.*'", "'*.apps'", "\"*.apps\": the entry lacks the key"),
    ] {
        let error = check_encryption(&current, &with(first, second)).unwrap_err().to_string();
        assert!(error.contains(cause), "{first}; {second}: {error}");
    }
}

#[test]
fn errors_name_their_cause() {
    for (set, cause) in [
        ("{proxy: {mode: ipvs}}", "\"proxy\" is not a component"),
        ("{node4: {max-pods: 1}}", "has no node4"),
        ("{store: {data-dir: /d}}", "--set store.data-dir: snapshots"),
        ("{scheduler: {config: /dev/zero}}", "larger than 1 MiB"),
        ("{scheduler: {config: {sha256: ../ca.key}}}", "64 hexadecimal digits"),
        ("{node1: {max-pods: {content: x}}}", "does not take a file"),
        ("[a.b=c]", "expected the flags of each component"),
    ] {
        let error = format!("{:#}", up(&Layout::default(), set).unwrap_err());
        assert!(error.contains(cause), "{set}: {error}");
    }
}
