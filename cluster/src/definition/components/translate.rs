//! What a flag means for a cluster of `up`, in Balsa's spelling or in that of Kubernetes' components. Pure.

use std::sync::OnceLock;

use super::{APISERVER, CONTROLLERS, NODEAGENT, SCHEDULER, STORE, Setting, service_of};

/// The services' own parsers. This crate links no service, so the program sets them when it starts. In unit tests they are unset.
pub static PARSERS: OnceLock<Parsers> = OnceLock::new();

pub struct Parsers {
    /// Takes a service, a flag and its value; with an empty value it checks only the name. It reads no file.
    pub flag: fn(&str, &str, &str) -> Result<(), String>,
    /// Takes a service and all its arguments, and reads their files.
    pub arguments: fn(&str, &[String]) -> anyhow::Result<()>,
    /// Checks the names and types of the fields of a KubeletConfiguration.
    pub kubelet_configuration: fn(&[u8]) -> Result<(), String>,
}

/// Why a flag, or an item of its list, is not in effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    /// It tunes something that Balsa does not have. Workloads behave the same without it.
    NoEffect(String),
    /// `up` has to set it, Balsa lacks the feature, or the value is wrong.
    Refused(String),
    /// The service has no flag of this name.
    Unknown(String),
}

/// With neither a setting nor a problem, the flag asks for what Balsa always does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Translation {
    pub setting: Option<Setting>,
    pub problems: Vec<Problem>,
}

/// The flags that `up` has to own, with the reason.
const OWNED: [(&str, &str); 17] = [
    ("name node-name hostname-override cluster holder machine", "`up` finds the processes and their pods by these names"),
    (
        "listen listen-grpc listen-client listen-peer listen-metrics advertise-address advertise-client advertise-peer apiservers \
         store-endpoints observer node-ip secure-port etcd-servers listen-client-urls listen-peer-urls advertise-client-urls",
        "`up` connects the processes by these addresses; --api-port and --store-port choose the ports on this computer",
    ),
    (
        "tls-ca tls-cert tls-key store-ca store-cert store-key service-account-key cluster-signing-cert-file \
         cluster-signing-key-file client-ca-file tls-cert-file tls-private-key-file service-account-key-file \
         service-account-signing-key-file",
        "`up` makes and renews the cluster's keys and certificates",
    ),
    ("allowed-clients auth-token", "the cluster's processes log in to the store with the certificates that `up` makes"),
    (
        "data-dir state-dir state-mount shared-dir kubelet-dir log-dir root-dir",
        "snapshots and `down --wipe` need these folders to be in the cluster's state; --state chooses its place",
    ),
    ("initial-cluster initial-cluster-state cluster-token", "`up` manages the store's members: use --stores"),
    ("docker-socket cgroup-root", "nodes run on the engine that `up` uses"),
    ("at-revision at-time", "the cluster would be read-only: use the command `at`"),
    ("service-cidr service-cluster-ip-range", "several components need the same range: use `up --service-cidr`"),
    ("cluster-cidr", "several components need the same range: use `up --pod-cidr`"),
    ("load-balancer announce-load-balancers", "controllers and nodes have to agree: use `up --no-load-balancer`"),
    ("ingress", "`up` has a flag for it: use --no-ingress"),
    ("keep-secrets otlp-endpoint", "`up` has a flag of the same name: use that"),
    (
        "cni-bin cni-conf no-pod-network pod-network pod-network-node routed-apiservers own-apiservers",
        "`up` prepares and awaits the pod network: use `up --cni-conf` or `up --no-pod-network`",
    ),
    ("own-host-paths private-files", "`up` prepares the nodes' folders: use `up --private-files`"),
    ("memory", "`up` has a flag for it: use --node-memory"),
    (
        "cpus cpu-limit ingress-service forward-api node-labels register-with-taints mount runtime hollow hollow-zones \
         hollow-watches",
        "it is part of a node's shape in the file for --config (docs/guides/NODES.md)",
    ),
];

/// Flags of Kubernetes and etcd that change nothing for workloads, with the reason.
const WITHOUT_EFFECT: [(&str, &str); 6] = [
    ("listen-metrics-urls", "a store always serves its metrics on port 2381, with TLS"),
    ("v vmodule logtostderr logging-format log-level log-outputs logger", "Balsa's logs have their own levels and format"),
    ("profiling contention-profiling", "Balsa has no Go profiler"),
    ("kube-api-qps kube-api-burst registry-qps registry-burst event-qps event-burst", "Balsa has no such rate limit"),
    (
        "leader-elect leader-elect-lease-duration leader-elect-renew-deadline leader-elect-retry-period",
        "the replicas always elect a leader, with fixed timing",
    ),
    (
        "unsafe-no-fsync watch-cache goaway-chance etcd-compaction-interval node-monitor-period cgroup-driver audit-log-compress",
        "Balsa has no such tuning",
    ),
];

/// What a service always does in a cluster of `up`.
const ALWAYS: [(&str, &str); 4] = [
    (
        APISERVER,
        "allow-privileged=true enable-aggregator-routing=true authorization-mode=Node,RBAC authorization-mode=RBAC,Node \
         audit-log-format=json bind-address=0.0.0.0 profiling=false service-account-lookup=true \
         service-account-key-file=/etc/kubernetes/pki/sa.pub service-account-signing-key-file=/etc/kubernetes/pki/sa.key \
         client-ca-file=/etc/kubernetes/pki/ca.crt default-not-ready-toleration-seconds=300 \
         default-unreachable-toleration-seconds=300",
    ),
    (SCHEDULER, "bind-address=0.0.0.0 secure-port=10259 profiling=false leader-elect=true"),
    (
        CONTROLLERS,
        "bind-address=0.0.0.0 profiling=false leader-elect=true allocate-node-cidrs=true node-cidr-mask-size=24 secure-port=10257 \
         cluster-signing-cert-file=/etc/kubernetes/pki/ca.crt cluster-signing-key-file=/etc/kubernetes/pki/ca.key",
    ),
    (
        NODEAGENT,
        "fail-swap-on=false authentication-token-webhook=true authorization-mode=Webhook anonymous-auth=false read-only-port=0 \
         serialize-image-pulls=false fail-cgroupv1=false",
    ),
];

/// Admission plug-ins that no flag switches.
pub const PLUG_INS_ALWAYS_ON: [&str; 12] = [
    "CertificateApproval",
    "CertificateSigning",
    "CertificateSubjectRestriction",
    "DefaultIngressClass",
    "DefaultStorageClass",
    "MutatingAdmissionPolicy",
    "MutatingAdmissionWebhook",
    "NodeRestriction",
    "PersistentVolumeClaimResize",
    "PodTopologyLabels",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionWebhook",
];

/// Present and former feature gates of features that Balsa has.
const GATES_ON: &str = "AdmissionWebhookMatchConditions APIPriorityAndFairness CronJobTimeZone CSIInlineVolume \
    CustomResourceValidationExpressions EndpointSlice EphemeralContainers ExpandCSIVolumes ExpandPersistentVolumes \
    GenericEphemeralVolume GracefulNodeShutdown GRPCContainerProbe HPAContainerMetrics ImageVolume IndexedJob \
    InPlacePodVerticalScaling IPv6DualStack JobBackoffLimitPerIndex JobManagedBy JobPodFailurePolicy JobPodReplacementPolicy \
    JobSuccessPolicy KubeletCrashLoopBackOffMax MutatingAdmissionPolicy NetworkPolicyEndPort PodLifecycleSleepAction \
    PodSchedulingReadiness PodSecurity ServerSideApply ServiceAccountIssuerDiscovery ServiceInternalTrafficPolicy SidecarContainers \
    StartupProbe StatefulSetAutoDeletePVC StatefulSetStartOrdinal TokenRequest TokenRequestProjection TTLAfterFinished \
    ValidatingAdmissionPolicy WatchList ClusterTrustBundle ClusterTrustBundleProjection ContainerStopSignals \
    CustomResourceFieldSelectors MatchLabelKeysInPodTopologySpread MinDomainsInPodTopologySpread PDBUnhealthyPodEvictionPolicy \
    PodCertificateRequest PodDeletionCost PodLevelResources ReadWriteOncePod ServiceTrafficDistribution";
/// Those of features that it lacks.
const GATES_OFF: &str = "AllAlpha ContainerCheckpoint DynamicResourceAllocation EventedPLEG KubeletInUserNamespace MemoryQoS \
    NodeSwap ProcMountType StructuredAuthenticationConfiguration StructuredAuthorizationConfiguration UserNamespacesSupport";

fn has(words: &str, word: &str) -> bool {
    words.split_whitespace().any(|own| own == word)
}

fn reason(table: &[(&str, &str)], flag: &str) -> Option<String> {
    table.iter().find(|(flags, _)| has(flags, flag)).map(|(_, reason)| (*reason).to_owned())
}

fn parse(service: &str, flag: &str, value: &str) -> Result<(), String> {
    PARSERS.get().map_or(Ok(()), |parsers| (parsers.flag)(service, flag, value))
}

/// `Ok` if Balsa behaves as Kubernetes does with this value of the gate. The error goes on from the gate's name.
pub fn feature_gate(name: &str, is_on: bool) -> Result<(), &'static str> {
    match (has(GATES_ON, name), has(GATES_OFF, name), is_on) {
        (true, _, true) | (_, true, false) => Ok(()),
        (true, _, false) => Err("is always on in Balsa"),
        (_, true, true) => Err("is not implemented in Balsa"),
        _ => Err("cannot be switched: Balsa has Kubernetes' default features, except as docs/CONFORMANCE.md says"),
    }
}

/// The same for an entry of `--runtime-config`, such as `batch/v1`.
pub fn runtime_config(api: &str, is_on: bool) -> Result<(), &'static str> {
    let mut kinds = balsa_api::kinds::all().iter().map(|kind| kind.names());
    let is_served = has("api/ga api/v1 v1", api) || kinds.any(|names| api == format!("{}/{}", names.group, names.version));
    if is_served == is_on && api != "api/all" && api.matches('/').count() < 2 {
        return Ok(());
    }
    Err("cannot be switched: Balsa serves a fixed set of APIs, which `kubectl api-versions` lists")
}

/// `Ok` if a node agent carries out this top-level field of a KubeletConfiguration.
pub fn kubelet_field(name: &str, value: &serde_json::Value) -> Result<(), String> {
    let file = serde_json::json!({"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", name: value});
    PARSERS.get().map_or(Ok(()), |parsers| (parsers.kubelet_configuration)(file.to_string().as_bytes()))
}

/// Whether an item of a flag's list has to be passed on.
fn is_item_passed(service: &str, flag: &str, item: &str) -> Result<bool, String> {
    let (name, state) = item.split_once('=').unwrap_or((item, "true"));
    let is_on = || state.to_ascii_lowercase().parse::<bool>().map_err(|_| format!("{item:?}: use NAME=true or NAME=false"));
    let named = |reason: &str| format!("{name} {reason}");
    match flag {
        "feature-gates" => feature_gate(name, is_on()?).map(|()| false).map_err(named),
        "runtime-config" => runtime_config(name, is_on()?).map(|()| false).map_err(named),
        "enable-admission-plugins" if PLUG_INS_ALWAYS_ON.contains(&item) => Ok(false),
        _ if PLUG_INS_ALWAYS_ON.contains(&item) => Err(format!("{item} is always on in Balsa")),
        _ => parse(service, flag, item).map(|()| true),
    }
}

fn list(component: &str, flag: &str, value: &str) -> Translation {
    let mut passed = Vec::new();
    let mut problems = Vec::new();
    for item in value.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        match is_item_passed(service_of(component), flag, item) {
            Ok(true) => passed.push(item),
            Ok(false) => {}
            Err(reason) => problems.push(Problem::Refused(reason)),
        }
    }
    let setting = if passed.is_empty() { None } else { Some(Setting::new(component, flag, &passed.join(","))) };
    Translation { setting, problems }
}

/// Balsa's spelling of a flag and its value.
fn respell<'a>(service: &str, flag: &'a str, value: &str) -> (&'a str, String) {
    match (service, flag, value) {
        (APISERVER, "service-account-api-audiences", _) => ("api-audiences", value.to_owned()),
        (CONTROLLERS, "experimental-cluster-signing-duration", _) => ("cluster-signing-duration", value.to_owned()),
        (STORE, _, _) => (flag.trim_start_matches("experimental-"), value.to_owned()),
        (NODEAGENT, "serialize-image-pulls", "true") => ("max-parallel-image-pulls", "1".to_owned()),
        (NODEAGENT, "container-log-max-size", _) => {
            let bytes = value.parse::<balsa_api::quantity::Quantity>();
            ("container-log-max-bytes", bytes.map_or_else(|_| value.to_owned(), |bytes| bytes.units().to_string()))
        }
        _ => (flag, value.to_owned()),
    }
}

/// What becomes of a flag of a component. The path of a file stays as it is, and the file is not read.
pub fn flag(component: &str, flag: &str, value: &str) -> Translation {
    let service = service_of(component);
    if ALWAYS.iter().any(|(own, flags)| *own == service && has(flags, &format!("{flag}={value}"))) {
        return Translation::default();
    }
    let is_api_list = has("runtime-config enable-admission-plugins disable-admission-plugins", flag);
    if flag == "feature-gates" || (service == APISERVER && is_api_list) {
        return list(component, flag, value);
    }
    let (flag, value) = respell(service, flag, value);
    let problem = if let Some(reason) = reason(&OWNED, flag) {
        Problem::Refused(reason)
    } else if let Some(reason) = reason(&WITHOUT_EFFECT, flag) {
        Problem::NoEffect(reason)
    } else if service == APISERVER && flag == "authorization-mode" && value == "RBAC" {
        Problem::NoEffect("the Node authorizer stays on beside RBAC".to_owned())
    } else if flag == "authorization-mode" {
        let mode = if service == NODEAGENT { "asking the API server" } else { "Node and RBAC" };
        Problem::Refused(format!("Balsa's {service} always authorizes by {mode}"))
    } else if let Err(reason) = parse(service, flag, "") {
        Problem::Unknown(reason)
    } else if let Err(reason) = parse(service, flag, &value) {
        Problem::Refused(reason)
    } else {
        return Translation { setting: Some(Setting::new(component, flag, &value)), problems: Vec::new() };
    };
    Translation { setting: None, problems: vec![problem] }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kubernetes_spellings_are_translated_or_get_a_reason() {
        for (given, passed, problem) in [
            ("kubelet.container-log-max-size=1Ki", "nodeagent.container-log-max-bytes=1024", "[]"),
            ("node2.serialize-image-pulls=true", "node2.max-parallel-image-pulls=1", "[]"),
            ("etcd.experimental-initial-corrupt-check=true", "store.initial-corrupt-check=true", "[]"),
            ("apiserver.enable-admission-plugins=NodeRestriction, Priority", "apiserver.enable-admission-plugins=Priority", "[]"),
            ("apiserver.disable-admission-plugins=NodeRestriction", "", "always on"),
            ("controller-manager.bind-address=0.0.0.0", "", "[]"),
            ("scheduler.feature-gates=SidecarContainers=true,MemoryQoS=false", "", "[]"),
            ("scheduler.feature-gates=SidecarContainers=false", "", "always on"),
            ("scheduler.feature-gates=Other=true", "", "Other cannot be switched"),
            ("apiserver.runtime-config=batch/v1,api/alpha=false", "", "[]"),
            ("apiserver.runtime-config=batch/v1/cronjobs=false", "", "cannot be switched"),
            ("apiserver.service-cluster-ip-range=10.0.0.0/16", "", "up --service-cidr"),
            ("apiserver.authorization-mode=Node,RBAC", "", "[]"),
            ("apiserver.authorization-mode=RBAC", "", "NoEffect"),
            ("apiserver.v=4", "", "NoEffect"),
        ] {
            let setting: Setting = given.parse().unwrap();
            let found = flag(&setting.component, &setting.flag, setting.text().unwrap());
            assert_eq!(found.setting, passed.parse().ok(), "{given}");
            assert!(format!("{:?}", found.problems).contains(problem), "{given}: {found:?}");
        }
    }
}
