//! A workload from `run` to `rollout undo`: autoscale, expose, rollout, run, scale, set.

use std::time::Duration;

use balsa_tests::{kubectl_minor, wait_for};

use super::{Shell, has, heading};

fn settled(shell: &Shell) {
    has(&shell.ok("rollout status deploy/web --timeout=120s"), &["deployment \"web\" successfully rolled out"]);
}

fn web(shell: &Shell) {
    shell.ok("create deployment web --image=balsa/busybox:1 --port=8080 -- httpd -f -p 8080 -h /www");
    // Nothing here needs a pod to take its time.
    shell.ok(r#"patch deploy web -p '{"spec":{"template":{"spec":{"terminationGracePeriodSeconds":0}}}}'"#);
    settled(shell);
}

#[test]
fn rollouts_are_told_paused_undone_and_restarted() {
    let shell = Shell::new("ac-rollout");
    web(&shell);
    shell.ok("annotate deploy/web kubernetes.io/change-cause='the first'");
    assert_eq!(shell.ok("set env deploy/web COLOUR=red").trim(), "deployment.apps/web env updated");
    settled(&shell);
    shell.ok("annotate deploy/web kubernetes.io/change-cause='painted red'");
    wait_for("the cause at the revision", Duration::from_secs(30), || {
        let history = shell.ok("rollout history deploy/web");
        if history.contains("painted red") && history.contains("REVISION  CHANGE-CAUSE") { Ok(()) } else { Err(history) }
    });
    let revision = shell.ok("get deploy web -o jsonpath={.metadata.annotations.deployment\\.kubernetes\\.io/revision}");
    has(&shell.ok(&format!("rollout history deploy/web --revision={revision}")), &["COLOUR:\tred", "balsa/busybox:1"]);
    assert_eq!(shell.ok("rollout undo deploy/web").trim(), "deployment.apps/web rolled back");
    settled(&shell);
    assert_eq!(shell.ok("set env deploy/web --list").trim(), "# Deployment web, container busybox");
    has(&shell.fails("rollout undo deploy/web --to-revision=77"), &["unable to find specified revision 77 in history"]);

    assert_eq!(shell.ok("rollout pause deploy/web").trim(), "deployment.apps/web paused");
    has(&shell.fails("rollout pause deploy/web"), &["deployments.apps \"web\" is already paused"]);
    shell.ok("set resources deploy/web --limits=cpu=100m,memory=64Mi --requests=cpu=1m");
    has(&shell.fails("rollout undo deploy/web"), &["you cannot rollback a paused deployment"]);
    has(&shell.fails("rollout status deploy/web --timeout=2s"), &["timed out waiting for the condition"]);
    assert_eq!(shell.ok("rollout resume deploy/web").trim(), "deployment.apps/web resumed");
    settled(&shell);
    assert_eq!(shell.ok("get deploy web -o jsonpath={.spec.template.spec.containers[0].resources.limits.memory}"), "64Mi");
    let before = shell.ok("get rs -l app=web -o name").lines().count();
    assert_eq!(shell.ok("rollout restart deploy/web").trim(), "deployment.apps/web restarted");
    settled(&shell);
    assert_eq!(shell.ok("get rs -l app=web -o name").lines().count(), before + 1, "a restart is a new template");
}

#[test]
fn sets_of_other_things() {
    let shell = Shell::new("ac-set");
    shell.ok("create deployment web --image=old:1 --replicas=0");
    assert_eq!(shell.ok("set image deploy/web old=new:2").trim(), "deployment.apps/web image updated");
    assert_eq!(shell.ok("get deploy web -o jsonpath={.spec.template.spec.containers[0].image}"), "new:2");
    has(&shell.fails("set image deploy/web nope=x"), &["unable to find container named \"nope\""]);
    shell.ok("create serviceaccount robot");
    assert_eq!(shell.ok("set serviceaccount deploy/web robot").trim(), "deployment.apps/web serviceaccount updated");
    shell.ok("create configmap settings --from-literal=size=9");
    shell.ok("set env deploy/web --from=configmap/settings --prefix=APP_");
    has(&shell.ok("set env deploy/web --list --resolve"), &["APP_SIZE=9"]);
    shell.ok("set env deploy/web APP_SIZE-");
    shell.ok("create role reader --verb=get --resource=pods");
    shell.ok("create rolebinding readers --role=reader --user=jane");
    assert_eq!(shell.ok("set subject rolebinding readers --group=people").trim(), "rolebinding.rbac.authorization.k8s.io/readers subjects updated");
    has(&shell.ok("get rolebinding readers -o wide"), &["Role/reader", "jane", "people"]);
    assert_eq!(shell.ok("expose deploy web --port=80 --target-port=8080").trim(), "service/web exposed");
    assert_eq!(shell.ok("set selector svc web tier=front").trim(), "service/web selector updated");
    assert_eq!(shell.ok("get svc web -o jsonpath={.spec.selector}"), r#"{"tier":"front"}"#);
    assert_eq!(shell.ok("expose deploy web --port=80 --name=outside --type=NodePort --dry-run=server").trim(), "service/outside exposed (server dry run)");
}

#[test]
fn scaled_and_autoscaled() {
    let shell = Shell::new("ac-scale");
    web(&shell);
    assert_eq!(shell.ok("scale deploy web --replicas=2").trim(), "deployment.apps/web scaled");
    settled(&shell);
    has(&shell.fails("scale deploy web --replicas=1 --current-replicas=9"), &["Expected replicas to be 9, was 2"]);
    assert_eq!(shell.ok("scale rs -l app=web --replicas=0 --dry-run=server -o name").lines().count(), shell.ok("get rs -o name").lines().count());
    has(&shell.ok("get deploy web"), &["2/2"]);
    // Its name since 1.34.
    let target = if kubectl_minor() < 34 { "--cpu-percent=50" } else { "--cpu=50%" };
    assert_eq!(shell.ok(&format!("autoscale deploy web --min=2 --max=3 {target}")).trim(), "horizontalpodautoscaler.autoscaling/web autoscaled");
    let table = shell.ok("get hpa web");
    heading(&table, "NAME|REFERENCE|TARGETS|MINPODS|MAXPODS|REPLICAS|AGE");
    has(&table, &["Deployment/web", "/50%"]);
    has(&shell.ok("describe hpa web"), &["resource cpu on pods  (as a percentage of request):", "Max replicas:"]);
}

#[test]
fn pods_are_run() {
    let shell = Shell::new("ac-run");
    // Their order depends on kubectl's version.
    has(&shell.ok("run box --image=balsa/busybox:1 --labels=a=b --env=X=1 --port=80 --expose -- sleep 1000"), &["service/box created\n", "pod/box created\n"]);
    assert_eq!(shell.ok("get pod box -o jsonpath={.metadata.labels.a}{.spec.containers[0].env[0].value}{.spec.containers[0].args}"), r#"b1["sleep","1000"]"#);
    let attached = shell.run("run once --image=balsa/busybox:1 --restart=Never --rm -i --pod-running-timeout=2m -- sh -c 'sleep 1; echo from run'");
    has(&attached.out, &["from run", "pod \"once\" deleted"]);
    has(&shell.ok("run dry --image=x --dry-run=client -o yaml --command -- a b"), &["kind: Pod", "- a", "run: dry"]);
    has(&shell.fails("run box --image=x"), &["pods \"box\" already exists"]);
    has(&shell.fails("run Box --image=x"), &["a lowercase RFC 1123 subdomain"]);
}
