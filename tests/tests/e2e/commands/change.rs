//! Objects changed: apply on either side, diff, edit, patch, replace, label, annotate.

use std::path::Path;

use super::{Shell, has};

fn map(name: &str, data: &str) -> String {
    format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}, labels: {{set: a}}}}, data: {{{data}}}}}")
}

fn two(first: &str, second: &str) -> String {
    format!("{first}\n---\n{second}")
}

#[test]
fn apply_on_the_client_keeps_to_what_was_applied() {
    let shell = Shell::new("ac-apply");
    let manifest = two(&map("one", "a: '1', b: '2'"), &map("two", "a: '1'"));
    assert_eq!(shell.feed("apply", &manifest), "configmap/one created\nconfigmap/two created\n");
    assert_eq!(shell.feed("apply", &manifest), "configmap/one unchanged\nconfigmap/two unchanged\n");
    shell.ok(r#"patch cm one -p '{"data":{"theirs":"x"}}'"#);
    let changed = map("one", "a: '1', c: '3'");
    let diff = shell.with_input("diff", &changed);
    assert_eq!(diff.code, 1, "{}", diff.err);
    has(&diff.out, &["-  b: \"2\"", "+  c: \"3\"", "   theirs: x"]);
    assert_eq!(shell.feed("apply --dry-run=server", &changed), "configmap/one configured (server dry run)\n");
    assert_eq!(shell.feed("apply", &changed), "configmap/one configured\n");
    assert_eq!(shell.ok("get cm one -o jsonpath={.data}"), r#"{"a":"1","c":"3","theirs":"x"}"#, "b goes, theirs stays");
    assert_eq!(shell.with_input("diff", &changed).code, 0);
    has(&shell.ok("apply view-last-applied cm/one"), &["c: \"3\"", "set: a"]);
    assert_eq!(shell.feed("apply set-last-applied", &map("one", "a: '1'")).trim(), "configmap/one configured");
    has(&shell.ok("apply view-last-applied cm/one -o json"), &["\"a\": \"1\""]);
    let pruned = shell.feed("apply --prune -l set=a --prune-allowlist=core/v1/ConfigMap", &changed);
    assert_eq!(pruned, "configmap/one configured\nconfigmap/two pruned\n");
    unknown_fields(&shell);
    apply_sets(&shell);
}

fn unknown_fields(shell: &Shell) {
    let bad = "{apiVersion: v1, kind: ConfigMap, metadata: {name: bad}, dta: {a: b}}";
    has(&shell.with_input("apply", bad).err, &["(BadRequest)", "strict decoding error: unknown field \"dta\""]);
    let warned = shell.with_input("apply --validate=warn", bad);
    assert_eq!((warned.out.trim(), warned.err.trim()), ("configmap/bad created", "Warning: unknown field \"dta\""));
    let quiet = shell.with_input("apply --validate=ignore", bad);
    assert_eq!(quiet.err, "");
    has(&shell.with_input("create", bad).err, &["strict decoding error: unknown field \"dta\""]);
}

fn apply_sets(shell: &Shell) {
    let apply = |manifest: &str| {
        let mut command = shell.command("apply --prune --applyset=secrets/members -f -");
        balsa_tests::run_with_input(command.env("KUBECTL_APPLYSET", "true"), &format!("# a manifest\n{manifest}")).expect_success().out
    };
    let both = two(&map("red", "a: '1'"), &map("blue", "a: '1'"));
    assert_eq!(apply(&both), "configmap/red created\nconfigmap/blue created\n");
    assert_eq!(apply(&map("red", "a: '1'")), "configmap/red unchanged\nconfigmap/blue pruned\n");
}

#[test]
fn apply_on_the_server_knows_who_owns_what() {
    let shell = Shell::new("ac-ssa");
    let (first, second) = (map("owned", "a: '1'"), map("owned", "a: '9'"));
    assert_eq!(shell.feed("apply --server-side --field-manager=m1", &first), "configmap/owned serverside-applied\n");
    let refused = shell.with_input("apply --server-side --field-manager=m2", &second);
    assert!(!refused.success);
    has(&refused.err, &["Apply failed with 1 conflict: conflict with \"m1\": .data.a", "--force-conflicts"]);
    has(&shell.with_input("diff --server-side --field-manager=m2", &second).err, &["conflict with \"m1\": .data.a"]);
    shell.feed("apply --server-side --field-manager=m2 --force-conflicts", &second);
    let shown = shell.ok("get cm owned -o yaml --show-managed-fields");
    has(&shown, &["a: \"9\"", "manager: m1", "manager: m2", "operation: Apply", "f:data:"]);
    assert!(!shell.ok("get cm owned -o yaml").contains("managedFields"));
    // What was applied by the client before goes over.
    shell.feed("apply", &map("moved", "a: '1', b: '2'"));
    shell.feed("apply --server-side", &map("moved", "a: '1'"));
    assert_eq!(shell.ok("get cm moved -o jsonpath={.data}"), r#"{"a":"1"}"#);
    let dry = shell.feed("apply --server-side --dry-run=server", &map("moved", "z: '1'"));
    assert_eq!(dry.trim(), "configmap/moved serverside-applied (server dry run)");
    // Lists of maps merge by their keys.
    let pod = |ports: &str| {
        format!("{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: d}}, spec: {{replicas: 0, selector: {{matchLabels: {{a: b}}}}, \
            template: {{metadata: {{labels: {{a: b}}}}, spec: {{containers: [{{name: c, image: i, ports: [{ports}]}}]}}}}}}}}")
    };
    shell.feed("apply --server-side --field-manager=m1", &pod("{containerPort: 80}"));
    shell.feed("apply --server-side --field-manager=m2", &pod("{containerPort: 81, name: more}"));
    let ports = shell.ok("get deploy d -o jsonpath={.spec.template.spec.containers[0].ports[*].containerPort}");
    assert_eq!(ports, "80 81");
}

#[test]
fn edit_opens_an_editor_and_sends_what_it_left() {
    let shell = Shell::new("ac-edit");
    shell.feed("apply", &map("one", "colour: red"));
    let edit = |script: &str, what: &str| balsa_tests::run(shell.command(&format!("edit {what}")).env("KUBE_EDITOR", script));
    let edited = edit("sed -i s/red/green/", "cm one");
    assert_eq!(edited.out.trim(), "configmap/one edited", "{}", edited.err);
    assert_eq!(shell.ok("get cm one -o jsonpath={.data.colour}"), "green");
    assert_eq!(edit("true", "cm one").err.trim(), "Edit cancelled, no changes made.");
    // A change that the server refuses is offered again with its reason; this editor leaves it as it is.
    let refused = edit("sed -i s/name:.one/name:\\ other/", "cm one");
    assert!(!refused.success, "{}", refused.out);
    shell.ok("create deployment d --image=i --replicas=0");
    let scaled = edit("sed -i s/replicas:.0/replicas:\\ -1/", "deployment d");
    has(&scaled.err, &["deployments.apps \"d\" is invalid", "Edit cancelled, no valid changes were saved."]);
}

#[test]
fn patches_of_three_types_and_of_parts() {
    let shell = Shell::new("ac-patch");
    shell.feed("apply", &map("one", "a: '1'"));
    assert_eq!(shell.ok(r#"patch cm one -p '{"data":{"p":"1"}}'"#).trim(), "configmap/one patched");
    assert_eq!(shell.ok(r#"patch cm one -p '{"data":{"p":"1"}}'"#).trim(), "configmap/one patched (no change)");
    shell.ok(r#"patch cm one --type=merge -p '{"data":{"p":null}}'"#);
    shell.ok(r#"patch cm one --type=json -p '[{"op":"add","path":"/data/j","value":"x"}]'"#);
    assert_eq!(shell.ok("get cm one -o jsonpath={.data}"), r#"{"a":"1","j":"x"}"#);
    let refused = shell.fails(r#"patch cm one --type=json -p '[{"op":"test","path":"/data/j","value":"y"}]'"#);
    assert_eq!(refused.trim(), "The request is invalid: the server rejected our request due to an error in our request");
    has(&shell.fails("patch cm one -p nonsense"), &["(BadRequest)", "json: cannot unmarshal string into Go value of type map[string]interface {}"]);
    has(&shell.fails(r#"patch cm nope -p '{}'"#), &["configmaps \"nope\" not found"]);
    // A strategic patch adds to a list by its key.
    shell.ok("create deployment d --image=i --replicas=0");
    shell.ok(r#"patch deploy d -p '{"spec":{"template":{"spec":{"containers":[{"name":"side","image":"s"}]}}}}'"#);
    assert_eq!(shell.ok("get deploy d -o jsonpath={.spec.template.spec.containers[*].name}"), "side i");
    shell.ok(r#"patch deploy d --subresource=scale --type=merge -p '{"spec":{"replicas":0}}'"#);
    let table = shell.ok("get deploy d --subresource=scale");
    super::heading(&table, "NAME|DESIRED|AVAILABLE|AGE");
    shell.ok(r#"patch deploy d --subresource=status --type=merge -p '{"status":{"conditions":[{"type":"Mine","status":"True"}]},"spec":{"replicas":7}}'"#);
    assert_eq!(shell.ok("get deploy d -o jsonpath={.spec.replicas}"), "0", "a status patch changed the spec");
    shell.ok("run p --image=balsa/busybox:1 -- sleep 1000");
    has(&shell.fails(r#"patch pod p -p '{"spec":{"restartPolicy":"Never"}}'"#), &["pod updates may not change fields other than"]);
    let resize = r#"patch pod p --subresource=resize -p '{"spec":{"containers":[{"name":"p","resources":{"requests":{"cpu":"1m"}}}]}}'"#;
    has(&shell.fails(resize), &["Pod QOS Class may not change as a result of resizing"]);
}

#[test]
fn replace_label_and_annotate() {
    let shell = Shell::new("ac-label");
    has(&shell.with_input("replace", &map("one", "a: '1'")).err, &["configmaps \"one\" not found"]);
    shell.feed("create", &map("one", "a: '1'"));
    let uid = shell.ok("get cm one -o jsonpath={.metadata.uid}");
    assert_eq!(shell.feed("replace", &map("one", "a: '2'")).trim(), "configmap/one replaced");
    assert_eq!(shell.ok("get cm one -o jsonpath={.metadata.uid}"), uid);
    has(&shell.feed("replace --force", &map("one", "a: '3'")), &["configmap/one replaced"]);
    assert_ne!(shell.ok("get cm one -o jsonpath={.metadata.uid}"), uid, "force makes it anew");
    stale(&shell);

    assert_eq!(shell.ok("label cm one x=y").trim(), "configmap/one labeled");
    has(&shell.fails("label cm one x=z"), &["'x' already has a value (y), and --overwrite is false"]);
    assert_eq!(shell.ok("label cm one x=y").trim(), "configmap/one not labeled");
    shell.ok("label cm one x=z --overwrite");
    assert_eq!(shell.ok("label cm one x-").trim(), "configmap/one unlabeled");
    has(&shell.ok("label cm --all all=yes"), &["configmap/one labeled", "configmap/kube-root-ca.crt labeled"]);
    has(&shell.ok("label cm one --list"), &["all=yes", "set=a"]);
    has(&shell.ok("label cm -l all=yes picked=1 --dry-run=server -o name"), &["configmap/one"]);
    has(&shell.fails("label cm one 'bad!=x'"), &["The ConfigMap \"one\" is invalid: metadata.labels: Invalid value: \"bad!\""]);
    assert_eq!(shell.ok("annotate cm one note='two words'").trim(), "configmap/one annotated");
    assert_eq!(shell.ok("get cm one -o jsonpath={.metadata.annotations.note}"), "two words");
    assert_eq!(shell.ok("annotate cm one note-").trim(), "configmap/one annotated");
    has(&shell.fails("annotate cm one a=b --resource-version=1"), &["(Conflict)", "the object has been modified"]);
}

/// A whole object with a resourceVersion of long ago is refused.
fn stale(shell: &Shell) {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("one.yaml");
    let write = |path: &Path| std::fs::write(path, shell.ok("get cm one -o yaml")).expect("a file");
    write(&path);
    shell.ok("label cm one moved=on");
    let replace = format!("replace -f {}", path.display());
    has(&shell.fails(&replace), &["(Conflict)", "please apply your changes to the latest version and try again"]);
    write(&path);
    has(&shell.ok(&replace), &["configmap/one replaced"]);
}
