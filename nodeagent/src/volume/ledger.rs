//! Which volumes the node's pods want and have, and how long mounting took, for the metrics.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use balsa_api::builtin_storage::is_builtin;
use balsa_process::lock::Mutex;
use balsa_process::metrics::seconds;
use k8s_openapi::api::core::v1::{PersistentVolumeSpec, Pod, Volume};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use super::mount::Place;
use crate::view;

const CSI: &str = "kubernetes.io/csi";
const HOST_PATH: &str = "kubernetes.io/host-path";

/// Where the files of a claim are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Files {
    /// A built-in volume, which shares its file system.
    Directory(PathBuf),
    /// A file system at this path of the engine's host.
    FileSystem(PathBuf),
}

/// Mounted claims by namespace and name.
pub type Claims = BTreeMap<(String, String), Files>;

/// One volume of a pod.
#[derive(Debug, Default)]
struct Entry {
    plugin: &'static str,
    is_mounted: bool,
    /// The claim's namespace and name, where its usage can be measured.
    claim: Option<(String, String)>,
    is_builtin: bool,
    path: PathBuf,
}

/// By the pod's UID and the name in its spec.
#[derive(Debug, Default)]
struct Entries(Mutex<BTreeMap<(String, String), Entry>>);

/// See the module.
pub struct Ledger {
    entries: Arc<Entries>,
    durations: Family<[(&'static str, &'static str); 3], Histogram>,
    errors: Family<[(&'static str, &'static str); 2], Counter>,
}

impl Default for Ledger {
    fn default() -> Self {
        Self { entries: Arc::default(), durations: Family::new_with_constructor(seconds), errors: Family::default() }
    }
}

/// The kubelet's name for what mounts a volume. That of a claim follows from its PersistentVolume.
fn plugin(volume: &Volume) -> Option<&'static str> {
    let plugins = [
        (volume.config_map.is_some(), "kubernetes.io/configmap"),
        (volume.csi.is_some(), CSI),
        (volume.downward_api.is_some(), "kubernetes.io/downward-api"),
        (volume.empty_dir.is_some(), "kubernetes.io/empty-dir"),
        (volume.host_path.is_some(), HOST_PATH),
        (volume.image.is_some(), "kubernetes.io/image"),
        (volume.projected.is_some(), "kubernetes.io/projected"),
        (volume.secret.is_some(), "kubernetes.io/secret"),
    ];
    plugins.into_iter().find_map(|(is_it, name)| is_it.then_some(name))
}

impl Ledger {
    /// Shows it in `registry`.
    pub fn register(&self, registry: &mut Registry) {
        registry.register("storage_operation_duration_seconds", "Duration of attempts to mount a volume", self.durations.clone());
        registry.register("storage_operation_errors", "Attempts to mount a volume that failed", self.errors.clone());
        registry.register_collector(Box::new(self.entries.clone()));
    }

    /// The claim behind a pod's volume is bound to a PersistentVolume with this spec.
    pub(super) fn note_claim(&self, pod: &Pod, volume: &str, claim: &str, spec: &PersistentVolumeSpec) {
        let plugin = match (&spec.csi, &spec.local, &spec.host_path) {
            (Some(_), ..) => CSI,
            (_, Some(_), _) => "kubernetes.io/local-volume",
            (.., Some(_)) => HOST_PATH,
            _ => return,
        };
        let mut entries = self.entries.0.lock();
        let entry = entries.entry((view::uid(pod).to_owned(), volume.to_owned())).or_default();
        entry.plugin = plugin;
        entry.claim = (plugin != HOST_PATH).then(|| (view::namespace(pod).to_owned(), claim.to_owned()));
        entry.is_builtin = spec.csi.as_ref().is_some_and(|csi| is_builtin(&csi.driver) && !super::chaos_disks::has_disk(csi));
    }

    /// An attempt to mount; `place` is `None` where it failed. A claim that is not bound yet is left out.
    pub(super) fn note_mount(&self, pod: &Pod, volume: &Volume, place: Option<&Place>, took: Duration) {
        let key = (view::uid(pod).to_owned(), volume.name.clone());
        let mut entries = self.entries.0.lock();
        let Some(plugin) = plugin(volume).or_else(|| Some(entries.get(&key)?.plugin)) else { return };
        let entry = entries.entry(key).or_default();
        entry.plugin = plugin;
        entry.is_mounted |= place.is_some();
        if let Some(Place::Host { path, .. } | Place::Node(crate::files::table::Entry { source: path, .. })) = place {
            entry.path.clone_from(path);
        }
        let (operation, plugin) = (("operation_name", "volume_mount"), ("volume_plugin", plugin));
        let status = ("status", if place.is_some() { "success" } else { "fail-unknown" });
        self.durations.get_or_create(&[operation, status, plugin]).observe(took.as_secs_f64());
        self.errors.get_or_create(&[operation, plugin]).inc_by(place.is_none().into());
    }

    /// A pod has no volumes any more.
    pub(super) fn forget(&self, uid: &str) {
        self.entries.0.lock().retain(|(pod, _), _| pod != uid);
    }

    /// Each claim once, however many pods have it.
    pub fn claims(&self) -> Claims {
        let files = |entry: &Entry| {
            if entry.is_builtin { Files::Directory(entry.path.clone()) } else { Files::FileSystem(entry.path.clone()) }
        };
        let entries = self.entries.0.lock();
        entries.values().filter(|entry| entry.is_mounted).filter_map(|entry| Some((entry.claim.clone()?, files(entry)))).collect()
    }
}

impl Collector for Entries {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut counts = BTreeMap::<_, i64>::new();
        for entry in self.0.lock().values() {
            for (state, counts_there) in [("actual_state_of_world", entry.is_mounted), ("desired_state_of_world", true)] {
                *counts.entry([("plugin_name", entry.plugin), ("state", state)]).or_default() += i64::from(counts_there);
            }
        }
        let help = "Volumes that the node's pods want, and those that are mounted.";
        let mut family = encoder.encode_descriptor("volume_manager_total_volumes", help, None, MetricType::Gauge)?;
        counts.iter().try_for_each(|(labels, count)| ConstGauge::new(*count).encode(family.encode_family(labels)?))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn volumes_count_from_the_first_attempt_until_their_pod_is_gone() {
        let (ledger, mut registry) = (Ledger::default(), Registry::default());
        ledger.register(&mut registry);
        let pod: Pod = from_value(json!({"metadata": {"uid": "u", "namespace": "n"}})).unwrap();
        let mount = |volume, place| ledger.note_mount(&pod, &from_value(volume).unwrap(), place, Duration::ZERO);
        let claimed = |name: &str| json!({"name": name, "persistentVolumeClaim": {"claimName": name}});
        let place = Place::Host { path: "/v".into(), read_only: false };
        let builtin = json!({"csi": {"driver": balsa_api::builtin_storage::SHARED, "volumeHandle": "h"}});
        for (name, spec) in [("data", builtin), ("path", json!({"hostPath": {"path": "/v"}}))] {
            ledger.note_claim(&pod, name, name, &from_value(spec).unwrap());
            mount(claimed(name), Some(&place));
        }
        mount(claimed("unbound"), None);
        mount(json!({"name": "s", "secret": {}}), None);
        assert_eq!(ledger.claims(), [(("n".to_owned(), "data".to_owned()), Files::Directory("/v".into()))].into());
        let text = balsa_process::metrics::text(&registry);
        for end in [
            "{plugin_name=\"kubernetes.io/csi\",state=\"actual_state_of_world\"} 1\n",
            "{plugin_name=\"kubernetes.io/secret\",state=\"actual_state_of_world\"} 0\n",
            "{plugin_name=\"kubernetes.io/secret\",state=\"desired_state_of_world\"} 1\n",
            "errors_total{operation_name=\"volume_mount\",volume_plugin=\"kubernetes.io/secret\"} 1\n",
        ] {
            assert!(text.contains(end), "{end}{text}");
        }
        ledger.forget("u");
        assert!(ledger.claims().is_empty() && !balsa_process::metrics::text(&registry).contains("plugin_name"));
    }
}
