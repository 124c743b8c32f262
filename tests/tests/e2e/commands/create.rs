//! create with all its generators, delete with its ways of going, wait.

use std::time::Duration;

use balsa_tests::wait_until;

use super::{Shell, has};

/// (what is typed behind `create`, what is answered)
const GENERATORS: [(&str, &str); 22] = [
    ("configmap cm --from-literal=a=1 --from-literal=b=2", "configmap/cm created"),
    ("secret generic s1 --from-literal=user=me", "secret/s1 created"),
    ("secret docker-registry s2 --docker-server=r.example --docker-username=u --docker-password=p", "secret/s2 created"),
    ("serviceaccount sa", "serviceaccount/sa created"),
    ("role r --verb=get,list --resource=pods,pods/log", "role.rbac.authorization.k8s.io/r created"),
    ("rolebinding rb --role=r --serviceaccount=ac-create:sa --user=jane", "rolebinding.rbac.authorization.k8s.io/rb created"),
    ("clusterrole ac-create --verb=get --resource=nodes", "clusterrole.rbac.authorization.k8s.io/ac-create created"),
    ("clusterrolebinding ac-create --clusterrole=ac-create --group=g", "clusterrolebinding.rbac.authorization.k8s.io/ac-create created"),
    ("quota q --hard=pods=10,services=5", "resourcequota/q created"),
    ("priorityclass ac-create --value=1000 --description=words", "priorityclass.scheduling.k8s.io/ac-create created"),
    ("poddisruptionbudget pdb --selector=app=x --min-available=1", "poddisruptionbudget.policy/pdb created"),
    ("deployment web --image=balsa/busybox:1 --replicas=1 -- sleep 1000", "deployment.apps/web created"),
    ("job once --image=balsa/busybox:1 -- echo hi", "job.batch/once created"),
    ("cronjob often --image=balsa/busybox:1 --schedule='*/5 * * * *' -- echo hi", "cronjob.batch/often created"),
    ("job from-cron --from=cronjob/often", "job.batch/from-cron created"),
    ("service clusterip c --tcp=80:8080", "service/c created"),
    ("service nodeport n --tcp=80:8080", "service/n created"),
    ("service loadbalancer l --tcp=80:8080", "service/l created"),
    ("service externalname e --external-name=example.com", "service/e created"),
    ("ingress i --rule='a.example/x*=c:80,tls=s1' --annotation=a=b", "ingress.networking.k8s.io/i created"),
    ("namespace ac-create-dry --dry-run=server", "namespace/ac-create-dry created (server dry run)"),
    ("deployment dry --image=x --dry-run=client", "deployment.apps/dry created (dry run)"),
];

/// Objects without a namespace, which nobody else takes away.
struct Cleanup<'a>(&'a Shell);

impl Drop for Cleanup<'_> {
    fn drop(&mut self) {
        self.0.run("delete clusterrole,clusterrolebinding,priorityclass ac-create --ignore-not-found --wait=false");
    }
}

#[test]
fn generators_make_what_they_promise() {
    let shell = Shell::new("ac-create");
    let _cleanup = Cleanup(&shell);
    for (line, answer) in GENERATORS {
        assert_eq!(shell.ok(&format!("create {line}")).trim(), answer);
    }
    tls_secret(&shell);
    has(&shell.ok("get namespace ac-create-dry --ignore-not-found"), &[""]);
    assert_eq!(shell.ok("get deployment dry --ignore-not-found"), "", "a dry run stored something");
    has(&shell.fails("create configmap cm"), &["failed to create configmap: configmaps \"cm\" already exists"]);
    // What came of it, in the tables.
    has(&shell.ok("get secret s2"), &["kubernetes.io/dockerconfigjson"]);
    has(&shell.ok("get priorityclass ac-create"), &["1000", "PreemptLowerPriority"]);
    has(&shell.ok("get ingress i"), &["a.example", "80, 443"]);
    has(&shell.ok("get svc"), &["ExternalName", "example.com", "LoadBalancer", "NodePort"]);
    has(&shell.ok("describe quota q"), &["Used  Hard", "services"]);
    assert_eq!(shell.ok("wait job/once job/from-cron --for=condition=Complete --timeout=120s").lines().count(), 2);
    has(&shell.ok("get jobs"), &["once", "1/1", "Complete"]);
    has(&shell.ok("logs job/from-cron"), &["hi"]);
}

fn tls_secret(shell: &Shell) {
    let folder = tempfile::tempdir().expect("a folder");
    let (certificate, key) = (folder.path().join("tls.crt"), folder.path().join("tls.key"));
    let state = &shell.cluster.state;
    std::fs::copy(state.join("pki/admin.crt"), &certificate).expect("the administrator's certificate");
    std::fs::copy(state.join("pki/admin.key"), &key).expect("its key");
    let line = format!("create secret tls t --cert={} --key={}", certificate.display(), key.display());
    assert_eq!(shell.ok(&line).trim(), "secret/t created");
    has(&shell.ok("describe secret t"), &["kubernetes.io/tls", "tls.crt:", "tls.key:"]);
}

const OWNER: &str = "{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: NAME}, spec: {replicas: 1, selector: {matchLabels: {app: NAME}}, \
    template: {metadata: {labels: {app: NAME}}, spec: {terminationGracePeriodSeconds: 0, containers: [{name: c, image: 'balsa/busybox:1', \
    command: [sleep, '1000']}]}}}}";

#[test]
fn objects_go_as_asked() {
    let shell = Shell::new("ac-delete");
    for name in ["background", "foreground", "orphan"] {
        shell.feed("apply", &OWNER.replace("NAME", name));
        let look = || shell.ok(&format!("get pods -l app={name} -o name"));
        wait_until("its pod", Duration::from_secs(60), look, |pods| !pods.is_empty());
        let deleted = shell.ok(&format!("delete rs {name} --cascade={name}"));
        has(&deleted, &[&format!("replicaset.apps \"{name}\" deleted")]);
    }
    assert_eq!(shell.ok("get pods -l app=foreground -o name"), "", "foreground waits for the pods");
    let orphan = shell.ok("get pods -l app=orphan -o jsonpath={.items[*].metadata.ownerReferences}");
    assert_eq!(orphan, "", "the owner is still named");
    let look = || shell.ok("get pods -l app=background -o name");
    wait_until("the garbage collector", Duration::from_secs(60), look, |left| left.is_empty());
    has(&shell.ok("delete pods -l app=orphan --now"), &["deleted"]);
    has(&shell.ok("delete pods -l app=orphan"), &[""]);
    has(&shell.fails("delete pod nope"), &["Error from server (NotFound): pods \"nope\" not found"]);
    assert_eq!(shell.ok("delete pod nope --ignore-not-found"), "");
    shell.ok("create configmap a");
    shell.ok("create configmap b");
    has(&shell.ok("delete cm --field-selector=metadata.name=a -o name"), &["configmap/a"]);
    has(&shell.ok("delete configmap b --dry-run=server"), &["configmap \"b\" deleted", "(server dry run)"]);
    has(&shell.ok("get cm b -o name"), &["configmap/b"]);
    forced(&shell);
}

fn forced(shell: &Shell) {
    shell.ok("run stubborn --image=balsa/busybox:1 --restart=Never -- sleep 1000");
    shell.ok("wait pod/stubborn --for=condition=Ready --timeout=90s");
    let said = shell.run("delete pod stubborn --grace-period=0 --force");
    has(&said.err, &["Immediate deletion does not wait for confirmation"]);
    has(&said.out, &["pod \"stubborn\" force deleted"]);
}

#[test]
fn finalizers_hold_and_waits_wait() {
    let shell = Shell::new("ac-wait");
    shell.ok("create configmap held --from-literal=a=b");
    shell.ok(r#"patch cm held -p '{"metadata":{"finalizers":["ac.example/hold"]}}'"#);
    has(&shell.ok("delete cm held --wait=false"), &["configmap \"held\" deleted"]);
    assert_ne!(shell.ok("get cm held -o jsonpath={.metadata.deletionTimestamp}"), "");
    has(&shell.fails("delete cm held --timeout=1s"), &["timed out waiting for the condition on configmaps/held"]);
    let waiting = shell.command("wait cm/held --for=delete --timeout=60s").spawn().expect("kubectl");
    shell.ok(r#"patch cm held --type=json -p '[{"op":"remove","path":"/metadata/finalizers"}]'"#);
    let waited = waiting.wait_with_output().expect("kubectl");
    assert!(waited.status.success(), "{waited:?}");
    has(&shell.fails("get cm held"), &["configmaps \"held\" not found"]);

    let born = shell.command("wait pod/later --for=create --timeout=60s").stdout(std::process::Stdio::piped()).spawn().expect("kubectl");
    shell.ok("run later --image=balsa/busybox:1 -- sleep 1000");
    let born = born.wait_with_output().expect("kubectl");
    assert_eq!(String::from_utf8_lossy(&born.stdout).trim(), "pod/later condition met");
    assert_eq!(shell.ok("wait pod/later --for=condition=Ready --timeout=90s").trim(), "pod/later condition met");
    assert_eq!(shell.ok("wait pod/later --for=jsonpath={.status.phase}=Running --timeout=10s").trim(), "pod/later condition met");
    has(&shell.fails("wait pod/later --for=condition=Nope --timeout=1s"), &["timed out waiting for the condition on pods/later"]);
    has(&shell.fails("wait pod/nope --for=condition=Ready"), &["pods \"nope\" not found"]);
}
