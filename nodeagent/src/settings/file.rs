//! The file: `kind: KubeletConfiguration`, YAML or JSON. Pure.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

/// `apiVersion` of the file.
const VERSION: &str = "kubelet.config.k8s.io/v1beta1";

/// The fields that this agent carries out, as they were written.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(missing_docs, reason = "named and explained by KubeletConfiguration")]
pub struct Fields {
    pub eviction_hard: Option<BTreeMap<String, String>>,
    pub eviction_soft: Option<BTreeMap<String, String>>,
    pub eviction_soft_grace_period: Option<BTreeMap<String, String>>,
    pub eviction_minimum_reclaim: Option<BTreeMap<String, String>>,
    pub eviction_pressure_transition_period: Option<String>,
    pub eviction_max_pod_grace_period: Option<i32>,
    pub merge_default_eviction_settings: Option<bool>,
    pub local_storage_capacity_isolation: Option<bool>,
    #[serde(rename = "imageGCHighThresholdPercent")]
    pub image_gc_high_threshold_percent: Option<i32>,
    #[serde(rename = "imageGCLowThresholdPercent")]
    pub image_gc_low_threshold_percent: Option<i32>,
    #[serde(rename = "imageMinimumGCAge")]
    pub image_minimum_gc_age: Option<String>,
    #[serde(rename = "imageMaximumGCAge")]
    pub image_maximum_gc_age: Option<String>,
    pub max_pods: Option<i64>,
    pub pod_pids_limit: Option<i64>,
    pub static_pod_path: Option<String>,
    pub file_check_frequency: Option<String>,
    pub kube_reserved: Option<BTreeMap<String, String>>,
    pub system_reserved: Option<BTreeMap<String, String>>,
    pub enforce_node_allocatable: Option<Vec<String>>,
    pub shutdown_grace_period: Option<String>,
    pub shutdown_grace_period_critical_pods: Option<String>,
    pub shutdown_grace_period_by_pod_priority: Option<Vec<ByPriority>>,
    pub serialize_image_pulls: Option<bool>,
    pub max_parallel_image_pulls: Option<i64>,
    pub allowed_unsafe_sysctls: Option<Vec<String>>,
    pub crash_loop_back_off: Option<CrashLoop>,
    pub container_log_max_size: Option<String>,
    pub container_log_max_files: Option<i64>,
}

/// `crashLoopBackOff`
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CrashLoop {
    /// The longest wait.
    pub max_container_restart_period: Option<String>,
}

/// An entry of `shutdownGracePeriodByPodPriority`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ByPriority {
    /// From this priority on.
    pub priority: i32,
    /// Seconds.
    pub shutdown_grace_period_seconds: i64,
}

/// The names of [`Fields`].
const CARRIED_OUT: [&str; 28] = [
    "allowedUnsafeSysctls",
    "containerLogMaxFiles",
    "containerLogMaxSize",
    "crashLoopBackOff",
    "enforceNodeAllocatable",
    "evictionHard",
    "evictionMaxPodGracePeriod",
    "evictionMinimumReclaim",
    "evictionPressureTransitionPeriod",
    "evictionSoft",
    "evictionSoftGracePeriod",
    "fileCheckFrequency",
    "imageGCHighThresholdPercent",
    "imageGCLowThresholdPercent",
    "imageMaximumGCAge",
    "imageMinimumGCAge",
    "kubeReserved",
    "localStorageCapacityIsolation",
    "maxParallelImagePulls",
    "maxPods",
    "mergeDefaultEvictionSettings",
    "podPidsLimit",
    "serializeImagePulls",
    "shutdownGracePeriod",
    "shutdownGracePeriodByPodPriority",
    "shutdownGracePeriodCriticalPods",
    "staticPodPath",
    "systemReserved",
];

/// What Kubernetes v1.36 knows besides, so that a typing error can be told from a part that is not there.
const KNOWN_ELSEWHERE: &str = "enableServer podLogsDir syncFrequency httpCheckFrequency staticPodURL staticPodURLHeader \
    address port readOnlyPort tlsCertFile tlsPrivateKeyFile tlsCipherSuites tlsCurvePreferences tlsMinVersion \
    rotateCertificates serverTLSBootstrap authentication authorization registryPullQPS registryBurst \
    imagePullCredentialsVerificationPolicy preloadedImagesVerificationAllowlist eventRecordQPS eventBurst \
    enableDebuggingHandlers enableContentionProfiling healthzPort healthzBindAddress oomScoreAdj clusterDomain clusterDNS \
    streamingConnectionIdleTimeout nodeStatusUpdateFrequency nodeStatusReportFrequency nodeLeaseDurationSeconds \
    volumeStatsAggPeriod kubeletCgroups systemCgroups cgroupRoot cgroupsPerQOS cgroupDriver cpuManagerPolicy \
    singleProcessOOMKill cpuManagerPolicyOptions cpuManagerReconcilePeriod memoryManagerPolicy topologyManagerPolicy \
    topologyManagerScope topologyManagerPolicyOptions qosReserved runtimeRequestTimeout hairpinMode podCIDR resolvConf \
    runOnce cpuCFSQuota cpuCFSQuotaPeriod nodeStatusMaxImages maxOpenFiles contentType kubeAPIQPS kubeAPIBurst \
    podsPerCore enableControllerAttachDetach protectKernelDefaults \
    makeIPTablesUtilChains iptablesMasqueradeBit iptablesDropBit featureGates failSwapOn memorySwap \
    containerLogMaxWorkers containerLogMonitorInterval configMapAndSecretChangeDetectionStrategy \
    reservedSystemCPUs showHiddenMetricsForVersion systemReservedCgroup kubeReservedCgroup \
    volumePluginDir providerID kernelMemcgNotification logging enableSystemLogHandler enableSystemLogQuery \
    reservedMemory enableProfilingHandler enableDebugFlagsHandler seccompDefault memoryThrottlingFactor \
    memoryReservationPolicy registerWithTaints registerNode tracing containerRuntimeEndpoint imageServiceEndpoint \
    failCgroupV1 userNamespaces";

/// Reads the file.
///
/// # Errors
/// A sentence that names every field that is wrong.
pub fn read(bytes: &[u8]) -> Result<Fields, String> {
    let decoded = balsa_api::decode::yaml(bytes)?;
    if let Some(twice) = decoded.duplicates.first() {
        return Err(format!("{twice} stands twice"));
    }
    let mut value = decoded.value;
    let Some(members) = value.as_object_mut() else { return Err("not a map of fields".to_owned()) };
    for (member, wanted) in [("apiVersion", VERSION), ("kind", "KubeletConfiguration")] {
        let found = members.remove(member);
        if found.as_ref().and_then(Value::as_str) != Some(wanted) {
            return Err(format!("{member} must be {wanted}, found {}", found.unwrap_or_default()));
        }
    }
    let complaints: Vec<String> = members
        .keys()
        .filter(|name| !CARRIED_OUT.contains(&name.as_str()))
        .map(|name| match KNOWN_ELSEWHERE.split_whitespace().any(|known| known == name) {
            true => format!("{name}: this agent does not carry it out"),
            false => format!("{name}: there is no such field"),
        })
        .collect();
    if !complaints.is_empty() {
        return Err(format!("{} (carried out are: {})", complaints.join("; "), CARRIED_OUT.join(", ")));
    }
    serde_json::from_value(value).map_err(|error| error.to_string())
}

impl Fields {
    /// These, and where they are silent, the others.
    #[must_use]
    pub fn over(self, other: Self) -> Self {
        Self {
            eviction_hard: self.eviction_hard.or(other.eviction_hard),
            eviction_soft: self.eviction_soft.or(other.eviction_soft),
            eviction_soft_grace_period: self.eviction_soft_grace_period.or(other.eviction_soft_grace_period),
            eviction_minimum_reclaim: self.eviction_minimum_reclaim.or(other.eviction_minimum_reclaim),
            eviction_pressure_transition_period: self
                .eviction_pressure_transition_period
                .or(other.eviction_pressure_transition_period),
            eviction_max_pod_grace_period: self.eviction_max_pod_grace_period.or(other.eviction_max_pod_grace_period),
            merge_default_eviction_settings: self.merge_default_eviction_settings.or(other.merge_default_eviction_settings),
            local_storage_capacity_isolation: self
                .local_storage_capacity_isolation
                .or(other.local_storage_capacity_isolation),
            image_gc_high_threshold_percent: self.image_gc_high_threshold_percent.or(other.image_gc_high_threshold_percent),
            image_gc_low_threshold_percent: self.image_gc_low_threshold_percent.or(other.image_gc_low_threshold_percent),
            image_minimum_gc_age: self.image_minimum_gc_age.or(other.image_minimum_gc_age),
            image_maximum_gc_age: self.image_maximum_gc_age.or(other.image_maximum_gc_age),
            max_pods: self.max_pods.or(other.max_pods),
            pod_pids_limit: self.pod_pids_limit.or(other.pod_pids_limit),
            static_pod_path: self.static_pod_path.or(other.static_pod_path),
            file_check_frequency: self.file_check_frequency.or(other.file_check_frequency),
            kube_reserved: self.kube_reserved.or(other.kube_reserved),
            system_reserved: self.system_reserved.or(other.system_reserved),
            enforce_node_allocatable: self.enforce_node_allocatable.or(other.enforce_node_allocatable),
            shutdown_grace_period: self.shutdown_grace_period.or(other.shutdown_grace_period),
            shutdown_grace_period_critical_pods: self
                .shutdown_grace_period_critical_pods
                .or(other.shutdown_grace_period_critical_pods),
            shutdown_grace_period_by_pod_priority: self
                .shutdown_grace_period_by_pod_priority
                .or(other.shutdown_grace_period_by_pod_priority),
            serialize_image_pulls: self.serialize_image_pulls.or(other.serialize_image_pulls),
            max_parallel_image_pulls: self.max_parallel_image_pulls.or(other.max_parallel_image_pulls),
            allowed_unsafe_sysctls: self.allowed_unsafe_sysctls.or(other.allowed_unsafe_sysctls),
            crash_loop_back_off: self.crash_loop_back_off.or(other.crash_loop_back_off),
            container_log_max_size: self.container_log_max_size.or(other.container_log_max_size),
            container_log_max_files: self.container_log_max_files.or(other.container_log_max_files),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Settings, ShutdownClass};
    use super::*;

    fn settings(fields: &str) -> Result<Settings, String> {
        let text = format!("apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n{fields}");
        read(text.as_bytes()).and_then(Settings::new)
    }

    #[test]
    fn nothing_written_means_the_kubelets_defaults() {
        assert_eq!(settings(""), Ok(Settings::default()));
    }

    #[test]
    fn what_is_written_counts() {
        let read = settings(
            "evictionHard: {memory.available: 1Gi}\nmaxPods: 12\npodPidsLimit: 100\nkubeReserved: {cpu: 100m, memory: 1Ki}\n\
             systemReserved: {cpu: '1'}\nshutdownGracePeriod: 30s\nshutdownGracePeriodCriticalPods: 10s\nstaticPodPath: /m\n\
             serializeImagePulls: true\ncrashLoopBackOff: {maxContainerRestartPeriod: 60s}\ncontainerLogMaxSize: 1Mi\n\
             enforceNodeAllocatable: [none]\nimageMaximumGCAge: 24h\nevictionPressureTransitionPeriod: 30s",
        )
        .unwrap();
        let thresholds: Vec<String> = read.eviction.thresholds.iter().map(ToString::to_string).collect();
        assert_eq!(thresholds, ["memory.available<1Gi"]);
        assert_eq!((read.max_pods, read.pod_pids_limit), (12, Some(100)));
        assert_eq!(read.reserved, [("cpu".to_owned(), 1100), ("memory".to_owned(), 1_024_000)].into());
        let classes = [ShutdownClass { priority: 0, seconds: 20 }, ShutdownClass { priority: 2_000_000_000, seconds: 10 }];
        assert_eq!(read.shutdown, classes);
        assert_eq!((read.parallel_pulls, read.longest_restart.as_secs(), read.log_bytes), (1, 60, 1 << 20));
        let merged = settings("evictionHard: {memory.available: 1Gi}\nmergeDefaultEvictionSettings: true").unwrap();
        assert_eq!(merged.eviction.thresholds.len(), 6);
    }

    #[test]
    fn what_is_wrong_is_named() {
        let refused = |fields: &str| settings(fields).unwrap_err();
        assert!(refused("evictionHardd: {}").starts_with("evictionHardd: there is no such field (carried out are: "));
        assert!(refused("cpuManagerPolicy: static").starts_with("cpuManagerPolicy: this agent does not carry it out"));
        assert_eq!(refused("evictionHard: {disk: '1'}").split(':').next(), Some("unsupported eviction signal disk"));
        assert_eq!(
            refused("imageGCHighThresholdPercent: 70"),
            "imageGCLowThresholdPercent 80 must be less than imageGCHighThresholdPercent 70"
        );
        assert_eq!(refused("shutdownGracePeriod: soon"), "shutdownGracePeriod: \"soon\" is not a duration, such as 1m30s");
        assert_eq!(refused("kubeReserved: {gold: '1'}").split(';').next(), Some("kubeReserved: cannot reserve \"gold\""));
        assert_eq!(read(b"kind: KubeletConfiguration").unwrap_err(), format!("apiVersion must be {VERSION}, found null"));
        assert_eq!(
            refused("crashLoopBackOff: {maxContainerRestartPeriod: 10m}"),
            "crashLoopBackOff.maxContainerRestartPeriod 600s must be between 1s and 300s"
        );
        assert_eq!(
            refused("serializeImagePulls: true\nmaxParallelImagePulls: 2"),
            "maxParallelImagePulls cannot be larger than 1 unless serializeImagePulls is set to false"
        );
        assert!(refused("maxPods: many").contains("invalid type"));
    }

    #[test]
    fn a_flag_beats_the_file() {
        let flag = Fields { max_pods: Some(5), ..Fields::default() };
        let file = Fields { max_pods: Some(6), pod_pids_limit: Some(7), ..Fields::default() };
        let both = flag.over(file);
        assert_eq!((both.max_pods, both.pod_pids_limit), (Some(5), Some(7)));
    }
}
