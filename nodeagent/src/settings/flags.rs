//! The flags, named as the kubelet's. Each is an environment variable too, `BALSA_` before its name.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Context as _;

use super::Settings;
use super::file::{self, Fields};

/// Flags about the node as a whole.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct NodeFlags {
    /// KubeletConfiguration file; flags override it.
    #[arg(long, env = "BALSA_CONFIG")]
    pub config: Option<PathBuf>,
    /// Hard eviction thresholds: `memory.available<100Mi,nodefs.available<10%`.
    #[arg(long, env = "BALSA_EVICTION_HARD")]
    pub eviction_hard: Option<String>,
    /// Soft eviction thresholds.
    #[arg(long, env = "BALSA_EVICTION_SOFT")]
    pub eviction_soft: Option<String>,
    /// Grace periods of soft eviction thresholds: `memory.available=1m30s`.
    #[arg(long, env = "BALSA_EVICTION_SOFT_GRACE_PERIOD")]
    pub eviction_soft_grace_period: Option<String>,
    /// Minimum amount to reclaim beyond a threshold: `nodefs.available=2Gi`.
    #[arg(long, env = "BALSA_EVICTION_MINIMUM_RECLAIM")]
    pub eviction_minimum_reclaim: Option<String>,
    /// How long to wait before clearing a pressure condition.
    #[arg(long, env = "BALSA_EVICTION_PRESSURE_TRANSITION_PERIOD")]
    pub eviction_pressure_transition_period: Option<String>,
    /// Maximum termination grace period in soft evictions, seconds.
    #[arg(long, env = "BALSA_EVICTION_MAX_POD_GRACE_PERIOD")]
    pub eviction_max_pod_grace_period: Option<i32>,
    /// Disk usage in percent at which image garbage collection starts.
    #[arg(long, env = "BALSA_IMAGE_GC_HIGH_THRESHOLD")]
    pub image_gc_high_threshold: Option<i32>,
    /// Disk usage in percent at which image garbage collection stops.
    #[arg(long, env = "BALSA_IMAGE_GC_LOW_THRESHOLD")]
    pub image_gc_low_threshold: Option<i32>,
    /// Directory or file with static pod manifests.
    #[arg(long, env = "BALSA_POD_MANIFEST_PATH")]
    pub pod_manifest_path: Option<String>,
    /// Maximum number of processes and threads per pod; -1 for no limit.
    #[arg(long, env = "BALSA_POD_MAX_PIDS", allow_hyphen_values = true)]
    pub pod_max_pids: Option<i64>,
    /// Resources reserved for Kubernetes components: `cpu=100m,memory=256Mi`.
    #[arg(long, env = "BALSA_KUBE_RESERVED")]
    pub kube_reserved: Option<String>,
    /// Resources reserved for the rest of the system.
    #[arg(long, env = "BALSA_SYSTEM_RESERVED")]
    pub system_reserved: Option<String>,
    /// Total grace period for pods at node shutdown (SIGPWR, or SIGTERM with --shutdown-on-term).
    #[arg(long, env = "BALSA_SHUTDOWN_GRACE_PERIOD")]
    pub shutdown_grace_period: Option<String>,
    /// Part of --shutdown-grace-period reserved for critical pods, which stop last.
    #[arg(long, env = "BALSA_SHUTDOWN_GRACE_PERIOD_CRITICAL_PODS")]
    pub shutdown_grace_period_critical_pods: Option<String>,
    /// Treat SIGTERM as a node shutdown.
    #[arg(long, env = "BALSA_SHUTDOWN_ON_TERM")]
    pub shutdown_on_term: bool,
    /// Docker is dedicated to this node: garbage collection may also remove images that the node did not pull.
    #[arg(long, env = "BALSA_OWN_ENGINE")]
    pub own_engine: bool,
}

/// `name<value` or `name=value`, comma-separated.
fn map(flag: &str, text: Option<&String>, separator: char) -> Result<Option<BTreeMap<String, String>>, String> {
    let Some(text) = text else { return Ok(None) };
    let words = text.split(',').map(str::trim).filter(|word| !word.is_empty());
    let pairs = words.map(|word| {
        let pair = word.split_once(separator);
        pair.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()))
            .ok_or_else(|| format!("--{flag}: {word:?} has no {separator:?}"))
    });
    pairs.collect::<Result<_, _>>().map(Some)
}

impl NodeFlags {
    fn fields(&self) -> Result<Fields, String> {
        Ok(Fields {
            eviction_hard: map("eviction-hard", self.eviction_hard.as_ref(), '<')?,
            eviction_soft: map("eviction-soft", self.eviction_soft.as_ref(), '<')?,
            eviction_soft_grace_period: map("eviction-soft-grace-period", self.eviction_soft_grace_period.as_ref(), '=')?,
            eviction_minimum_reclaim: map("eviction-minimum-reclaim", self.eviction_minimum_reclaim.as_ref(), '=')?,
            eviction_pressure_transition_period: self.eviction_pressure_transition_period.clone(),
            eviction_max_pod_grace_period: self.eviction_max_pod_grace_period,
            image_gc_high_threshold_percent: self.image_gc_high_threshold,
            image_gc_low_threshold_percent: self.image_gc_low_threshold,
            pod_pids_limit: self.pod_max_pids,
            static_pod_path: self.pod_manifest_path.clone(),
            kube_reserved: map("kube-reserved", self.kube_reserved.as_ref(), '=')?,
            system_reserved: map("system-reserved", self.system_reserved.as_ref(), '=')?,
            shutdown_grace_period: self.shutdown_grace_period.clone(),
            shutdown_grace_period_critical_pods: self.shutdown_grace_period_critical_pods.clone(),
            ..Fields::default()
        })
    }

    /// Reads the file, where there is one, and puts these flags and `others` over it.
    ///
    /// # Errors
    /// What is wrong, and where.
    pub fn settings(&self, others: Fields) -> anyhow::Result<Settings> {
        let written = match &self.config {
            None => Fields::default(),
            Some(path) => {
                let bytes = balsa_process::files::read(path).with_context(|| format!("--config {}", path.display()))?;
                file::read(&bytes).map_err(anyhow::Error::msg).with_context(|| format!("--config {}", path.display()))?
            }
        };
        let flags = self.fields().map_err(anyhow::Error::msg)?.over(others);
        Settings::new(flags.over(written)).map_err(anyhow::Error::msg).context("invalid node configuration")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_written_as_the_kubelets() {
        let flags = NodeFlags {
            eviction_hard: Some("memory.available<50Mi, nodefs.available<1Gi".to_owned()),
            kube_reserved: Some("memory=1Gi".to_owned()),
            pod_max_pids: Some(-1),
            ..NodeFlags::default()
        };
        let settings = flags.settings(Fields::default()).unwrap();
        let thresholds: Vec<String> = settings.eviction.thresholds.iter().map(ToString::to_string).collect();
        assert_eq!(thresholds, ["memory.available<50Mi", "nodefs.available<1Gi", "allocatableMemory.available<50Mi"]);
        assert_eq!((settings.pod_pids_limit, settings.max_pods), (None, 110));
        let wrong = NodeFlags { eviction_hard: Some("memory.available=1".to_owned()), ..NodeFlags::default() };
        assert_eq!(wrong.settings(Fields::default()).unwrap_err().to_string(), "--eviction-hard: \"memory.available=1\" has no '<'");
    }
}
