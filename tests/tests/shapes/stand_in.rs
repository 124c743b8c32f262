//! The program under the name `kind`, as shell scripts and the GitHub action use it.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::time::Duration;

use balsa_tests::laptop::Laptop;
use balsa_tests::{Said, docker, kubectl_program, repository, run, wait_output};

/// A user with `kind`, `balsa` and `kubectl` on the PATH. Each has a name for its cluster, and for its network in place of `kind`.
struct User {
    laptop: Laptop,
    name: &'static str,
}

impl User {
    fn new(name: &'static str) -> Self {
        let laptop = Laptop::new(&format!("kind-{name}"));
        let bin = laptop.home.join("bin");
        let program = laptop.program(&[]).get_program().to_owned();
        fs::create_dir(&bin).unwrap();
        for (name, target) in [("kind", &program), ("balsa", &program), ("kubectl", &kubectl_program().into())] {
            // A name without a folder is on the PATH already.
            if target != name {
                symlink(target, bin.join(name)).unwrap();
            }
        }
        Self { laptop, name }
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = self.laptop.start("sh");
        command.env("PATH", format!("{}:{}", self.laptop.home.join("bin").display(), std::env::var("PATH").unwrap()));
        command.env("KIND_CLUSTER_NAME", self.name).env("KIND_EXPERIMENTAL_DOCKER_NETWORK", self.name);
        command.env("BALSA_CLUSTER", &self.laptop.name).args(["-ec", script]);
        command
    }

    fn run(&self, script: &str) -> Said {
        run(&mut self.shell(script))
    }

    /// Returns the standard output.
    fn ok(&self, script: &str) -> String {
        self.run(script).expect_success().out
    }

    fn refused(&self, script: &str, cause: &str) {
        self.run(script).expect_refusal(cause);
    }

    fn until(&self, script: &str, text: &str) {
        wait_output(text, Duration::from_secs(90), || self.run(script));
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.laptop.project().join(file), text).unwrap();
    }

    fn has_network(&self) -> bool {
        docker(&["network", "inspect", self.name]).success
    }

    fn is_listed(&self) -> bool {
        self.ok("kind get clusters").lines().any(|line| line == self.name)
    }
}

impl Drop for User {
    fn drop(&mut self) {
        docker(&["rm", "--force", &format!("{}-registry", self.name)]);
        self.run("kind delete cluster; docker network rm $KIND_CLUSTER_NAME");
    }
}

const CONFIG: &str = "kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
- role: control-plane
  extraMounts: [{hostPath: ., containerPath: /project, readOnly: true}, {hostPath: logs, containerPath: /var/log/kubernetes}]
  extraPortMappings: [{containerPort: 30080, hostPort: 7215}]
- role: worker
kubeadmConfigPatches:
- |
  kind: ClusterConfiguration
  apiServer:
    extraArgs:
      admission-control-config-file: /project/admission.yaml
      audit-policy-file: /project/audit.yaml
      audit-log-path: /var/log/kubernetes/audit.log
";
const ADMISSION: &str = "apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
- name: PodSecurity
  configuration:
    apiVersion: pod-security.admission.config.k8s.io/v1
    kind: PodSecurityConfiguration
    defaults: {enforce: baseline}
    exemptions: {namespaces: [kube-system]}
";
const AUDIT: &str = "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata, verbs: [create]}]";
const SERVE: &str = "balsa/busybox:1 sh -c 'echo $0 > /tmp/index.html; httpd -f -h /tmp'";

#[test]
fn a_script_finds_kinds_names_and_its_config_in_effect() {
    let user = User::new("test-script");
    user.write("admission.yaml", ADMISSION);
    user.write("audit.yaml", AUDIT);
    let created = user.run(&format!("kind create cluster --config=- --image kindest/node:v1.20.0 <<END\n{CONFIG}END"));
    assert!(created.success && created.out.is_empty(), "{}{}", created.out, created.err);
    assert_eq!(created.err.matches("warning: --").count(), 1, "{}", created.err);
    assert!(user.is_listed());
    assert_eq!(user.ok("kubectl config current-context"), "kind-test-script\n");
    assert_eq!(user.ok("kind get nodes"), "test-script-control-plane\ntest-script-worker\n");
    user.ok("kubectl wait --for=condition=Ready --timeout=0 node $(kind get nodes)");
    user.refused("kind create cluster", "node(s) already exist");

    let privileged = "kubectl run root --image=balsa/busybox:1 --privileged --dry-run=server";
    user.refused(privileged, "violates PodSecurity \"baseline:latest\"");
    user.ok(&format!("{privileged} --namespace=kube-system"));
    user.until("cat logs/audit.log", "/namespaces/kube-system/pods");
    user.until("balsa logs --audit", "/namespaces/kube-system/pods");

    // Both ways between the pods and the shared network, and from the engine's machine.
    user.ok(&format!("docker run -d --name test-script-registry --network test-script {SERVE} registry"));
    user.ok(&format!("kubectl run web --labels=app=web --command --image={} web", SERVE.replacen(' ', " -- ", 1)));
    user.ok("kubectl create service nodeport web --tcp=80 --node-port=30080");
    user.until("kubectl exec web -- wget -qO- -T5 test-script-registry", "registry");
    user.until("docker exec test-script-registry wget -qO- -T5 test-script-worker:30080", "web");
    user.until("docker run --rm --network host balsa/busybox:1 wget -qO- -T5 127.0.0.1:7215", "web");
    assert!(user.ok("kind get kubeconfig --internal").contains("https://test-script-control-plane:6443"));
    user.ok("docker exec test-script-registry nc -w5 test-script-control-plane 6443 -e true");
    user.ok("kind get kubeconfig > own; kubectl --kubeconfig own --tls-server-name test-script-control-plane get pod web");

    // The engine has given the shared network the node's first interface.
    assert!(user.ok("balsa fault partition test-script-worker --for 2s 2>&1").contains("none of"));
    user.ok("balsa status");

    user.ok("kind load docker-image balsa/busybox:1 --nodes test-script-worker");
    user.refused("kind load docker-image balsa/absent:1", "not present locally");
    user.refused("kind load docker-image balsa/busybox:1 --nodes node1", "unknown node");
    user.ok("docker tag balsa/busybox:1 test-script:1; docker save test-script:1 -o image.tar; docker rmi test-script:1");
    user.ok("cat image.tar | kind load image-archive /dev/stdin; docker rmi test-script:1");
    user.refused("kind load image-archive audit.yaml", "audit.yaml");
    assert_eq!(user.ok("kind export logs out"), "out\n");
    user.ok("test -s out/test-script-worker/kubelet.log; ls out/test-script-worker/containers/web_default_web-*.log");

    user.ok("docker stop -t0 test-script-registry; kind delete cluster; kind delete cluster");
    assert!(!user.is_listed());
    assert_eq!(user.ok("kubectl config get-contexts -o name; kubectl config current-context"), "work\nwork\n");
    user.ok("docker start test-script-registry");
}

#[test]
fn a_cluster_that_cannot_be_created_leaves_nothing() {
    let user = User::new("test-refused");
    let before = user.laptop.belongings();
    let quiet = user.run("kind -q create cluster --name A");
    assert_eq!((quiet.code, quiet.out + &quiet.err), (1, String::new()));
    user.refused("kind create cluster --nodes 3", "unexpected argument");
    user.refused("kind build node-image", "no node images");
    user.write("own.yaml", "version: 1\nnodes: 1\n");
    user.refused("kind create cluster --config own.yaml", "only kind's is read");

    user.write("taken", "clusters: [{name: kind-test-refused, cluster: {server: 'https://127.0.0.1:1'}}]\n");
    user.refused("kind create cluster --kubeconfig taken", "taken has an entry \"kind-test-refused\" that is not Balsa's");
    user.write("kind.yaml", &CONFIG.replace("7215", "7216"));
    user.write("admission.yaml", &ADMISSION.replace("baseline", "strict"));
    user.refused("kind create cluster --config kind.yaml", "--config: line 14: audit-policy-file: cannot read");
    user.write("audit.yaml", AUDIT);
    user.refused("kind create cluster --config kind.yaml", "--config: apiserver1 would not start");
    // This is found last, when the cluster runs.
    user.refused("kind create cluster --kubeconfig /proc/absent/config", "/proc/absent");
    assert!(!user.is_listed() && !user.has_network() && !user.laptop.state().exists());
    user.ok("rm own.yaml taken kind.yaml admission.yaml audit.yaml");
    assert_eq!(user.laptop.belongings(), before);
}

#[test]
fn balsas_verbs_keep_a_cluster_the_stand_ins_and_a_clone_is_not() {
    let user = User::new("test-verbs");
    user.ok("kind create cluster; kubectl create deployment web --image=balsa/busybox:1 -- sleep 9999");
    user.ok("kubectl rollout status deployment/web; balsa snapshot delete test-verbs || true; balsa snapshot save test-verbs");
    assert!(user.ok("balsa open --print").starts_with("http://"));
    user.ok("balsa down --grace 0");
    assert!(user.is_listed() && !user.has_network());
    user.ok("balsa up --schedulers 3 --nodes 2; kubectl get node test-verbs-control-plane test-verbs-worker");
    user.ok("balsa snapshot restore test-verbs; kubectl rollout status deployment/web");
    assert_eq!(user.ok("kind get nodes; kubectl config current-context"), "test-verbs-control-plane\nkind-test-verbs\n");

    let clone = User::new("test-clone");
    clone.ok("balsa up --from test-verbs; balsa snapshot delete test-verbs; kind delete cluster");
    assert!(!clone.is_listed() && !clone.has_network());
    clone.ok("kubectl get node test-verbs-control-plane");
    user.ok("kind delete cluster");
    assert!(!user.has_network());
}

#[test]
fn several_control_planes_have_kinds_balancer_and_follow_their_file() {
    let user = User::new("test.several");
    let config = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\nnodes:\n- role: control-plane\n- role: control-plane\n";
    user.write("kind.yaml", config);
    user.ok("kind create cluster --config kind.yaml");
    let host = "test.several-external-load-balancer";
    assert!(user.ok("kind get kubeconfig --internal").contains(&format!("https://{host}:6443")));
    user.ok(&format!("docker run --rm --network test.several balsa/busybox:1 nc -w5 {host} 6443 -e true"));
    user.ok(&format!("kubectl --tls-server-name {host} get node test.several-control-plane2"));
    user.write("kind.yaml", &format!("{config}- role: worker\n"));
    user.ok("balsa up --config kind.yaml; kubectl get node test.several-control-plane test.several-worker");
}

#[test]
fn the_action_creates_a_cluster_and_deletes_only_that() {
    let user = User::new("test-action");
    user.ok("mkdir -p balsa-0/ temp; ln -s $(readlink -f $(command -v balsa)) balsa-0/balsa; tar -czf balsa.tar.gz balsa-0");
    let folder = repository().join(".github/actions/kind");
    let manifest = balsa_api::decode::yaml(&fs::read(folder.join("action.yml")).unwrap()).unwrap().value;
    // As a runner: the inputs with their defaults, and the state of the first call for the second.
    let call = |state: &str, is_post: bool| {
        let mut command = user.shell(&format!("bash {}/kind.sh", folder.display()));
        for (name, input) in manifest["inputs"].as_object().unwrap() {
            command.env(format!("INPUT_{}", name.to_uppercase()), input["default"].as_str().unwrap_or_default());
        }
        command.envs([("INPUT_PACKAGE", "balsa.tar.gz"), ("INPUT_CLUSTER_NAME", user.name), ("GITHUB_REPOSITORY", "a/b")]);
        command.env("RUNNER_TEMP", user.laptop.project().join("temp")).envs([("GITHUB_PATH", "path"), ("GITHUB_STATE", state)]);
        let saved = if is_post { user.ok(&format!("cat {state}")) } else { String::new() };
        command.envs(saved.lines().filter_map(|line| line.split_once('=')).map(|(name, value)| (format!("STATE_{name}"), value)));
        run(&mut command)
    };
    call("first", false).expect_success();
    user.ok("$(tail -1 path)/kind version | grep Balsa; kubectl get node test-action-control-plane");
    assert!(call("second", false).err.contains("already exist"));
    assert!(call("second", true).success && user.is_listed());
    assert!(call("first", true).success && !user.is_listed());
}
