//! The configuration in the format of Kubernetes' KubeSchedulerConfiguration (`kubescheduler.config.k8s.io/v1`): which
//! profiles there are, which plugins each has, with which weights and arguments.
//!
//! A field that this scheduler has no use for is refused where it would change what happens (extenders), and named in
//! the log where it would not (parallelism, profiling). Unknown fields are errors, as in Kubernetes' strict decoding.

pub(crate) mod args;
mod assemble;
#[cfg(test)]
mod tests;

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use self::args::Args;
use crate::framework::{Profile, Profiles};

/// The API version of the format.
pub const API_VERSION: &str = "kubescheduler.config.k8s.io/v1";

/// What a configuration comes to.
#[derive(Clone)]
pub struct Settings {
    /// The profiles.
    pub profiles: Profiles,
    /// How long a pod waits after its first failed attempt.
    pub initial_backoff: Duration,
    /// And at most.
    pub max_backoff: Duration,
    /// The Lease that copies compete for, in `kube-system`.
    pub lease: String,
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names: Vec<_> = self.profiles.all().map(|profile| &profile.scheduler_name).collect();
        f.debug_struct("Settings").field("profiles", &names).finish_non_exhaustive()
    }
}

/// Everything that is wrong with a configuration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.join(", "))]
pub struct Wrong(pub Vec<String>);

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Configuration {
    api_version: String,
    kind: String,
    parallelism: Option<i64>,
    #[serde(default)]
    leader_election: LeaderElection,
    client_connection: Option<Value>,
    enable_profiling: Option<bool>,
    enable_contention_profiling: Option<bool>,
    delay_cache_until_active: Option<bool>,
    percentage_of_nodes_to_score: Option<i64>,
    pod_initial_backoff_seconds: Option<i64>,
    pod_max_backoff_seconds: Option<i64>,
    #[serde(default)]
    profiles: Vec<ProfileConfig>,
    #[serde(default)]
    extenders: Vec<Value>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct LeaderElection {
    leader_elect: Option<bool>,
    lease_duration: Option<String>,
    renew_deadline: Option<String>,
    retry_period: Option<String>,
    resource_lock: Option<String>,
    resource_name: Option<String>,
    resource_namespace: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ProfileConfig {
    scheduler_name: Option<String>,
    percentage_of_nodes_to_score: Option<i64>,
    #[serde(default)]
    plugins: Plugins,
    #[serde(default)]
    plugin_config: Vec<PluginConfig>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PluginConfig {
    name: String,
    #[serde(default)]
    args: Value,
}

/// Which plugins are at each extension point.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Plugins {
    pre_enqueue: PluginSet,
    queue_sort: PluginSet,
    pre_filter: PluginSet,
    filter: PluginSet,
    post_filter: PluginSet,
    pre_score: PluginSet,
    score: PluginSet,
    reserve: PluginSet,
    permit: PluginSet,
    pre_bind: PluginSet,
    bind: PluginSet,
    post_bind: PluginSet,
    multi_point: PluginSet,
}

#[derive(Debug, Default, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct PluginSet {
    enabled: Vec<Plugin>,
    disabled: Vec<Plugin>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Plugin {
    name: String,
    #[serde(default)]
    weight: i64,
}

impl Default for Settings {
    fn default() -> Self {
        Self::new(&Configuration {
            api_version: API_VERSION.to_owned(),
            kind: "KubeSchedulerConfiguration".to_owned(),
            ..Configuration::default()
        })
        .unwrap_or_else(|wrong| unreachable!("the defaults are valid: {wrong}"))
    }
}

impl Settings {
    /// Reads YAML or JSON.
    ///
    /// # Errors
    /// Everything that is wrong with it, in Kubernetes' words where it has some.
    pub fn parse(text: &str) -> Result<Self, Wrong> {
        balsa_api::decode::check_yaml(text).map_err(|error| Wrong(vec![error.to_string()]))?;
        let configuration: Configuration =
            serde_yaml_ng::from_str(text).map_err(|error| Wrong(vec![error.to_string()]))?;
        Self::new(&configuration)
    }

    fn new(configuration: &Configuration) -> Result<Self, Wrong> {
        let mut wrong = Vec::new();
        check(configuration, &mut wrong);
        let mut profiles: Vec<Profile> = Vec::new();
        let single = [ProfileConfig::default()];
        let configs = if configuration.profiles.is_empty() { &single } else { configuration.profiles.as_slice() };
        for (at, config) in configs.iter().enumerate() {
            let path = format!("profiles[{at}]");
            let name = match (&config.scheduler_name, configs.len()) {
                (Some(name), _) => name.clone(),
                (None, 1) => crate::model::DEFAULT.to_owned(),
                (None, _) => String::new(),
            };
            if name.is_empty() {
                wrong.push(format!("{path}.schedulerName: Required value"));
            }
            if profiles.iter().any(|other| other.scheduler_name == name) {
                wrong.push(format!("{path}.schedulerName: Duplicate value: \"{name}\""));
            }
            let percentage = config.percentage_of_nodes_to_score;
            check_percentage(&format!("{path}.percentageOfNodesToScore"), percentage, &mut wrong);
            let percentage = percentage.or(configuration.percentage_of_nodes_to_score).unwrap_or(0);
            let args = Args::read(&format!("{path}.pluginConfig"), &config.plugin_config, &mut wrong);
            match assemble::profile(&config.plugins, &args) {
                Ok(mut profile) => {
                    profile.scheduler_name = name;
                    profile.percentage_of_nodes_to_score = usize::try_from(percentage).unwrap_or(0);
                    profiles.push(profile);
                }
                Err(found) => wrong.extend(found.into_iter().map(|text| format!("{path}.plugins: {text}"))),
            }
        }
        if !wrong.is_empty() {
            return Err(Wrong(wrong));
        }
        let seconds = |given: Option<i64>, default: u64| {
            Duration::from_secs(given.and_then(|seconds| u64::try_from(seconds).ok()).unwrap_or(default))
        };
        let lease = configuration.leader_election.resource_name.clone().filter(|name| !name.is_empty());
        Ok(Self {
            profiles: Profiles::new(profiles),
            initial_backoff: seconds(configuration.pod_initial_backoff_seconds, 1),
            max_backoff: seconds(configuration.pod_max_backoff_seconds, 10),
            lease: lease.unwrap_or_else(|| "kube-scheduler".to_owned()),
        })
    }
}

fn check_percentage(path: &str, percentage: Option<i64>, wrong: &mut Vec<String>) {
    if let Some(percentage) = percentage.filter(|percentage| !(0..=100).contains(percentage)) {
        wrong.push(format!("{path}: Invalid value: {percentage}: not in valid range [0-100]"));
    }
}

fn check(configuration: &Configuration, wrong: &mut Vec<String>) {
    if configuration.api_version != API_VERSION || configuration.kind != "KubeSchedulerConfiguration" {
        let (version, kind) = (&configuration.api_version, &configuration.kind);
        wrong.push(format!("no kind \"{kind}\" is registered for version \"{version}\": use kind KubeSchedulerConfiguration of {API_VERSION}"));
    }
    if let Some(number) = configuration.parallelism.filter(|number| *number <= 0) {
        wrong.push(format!("parallelism: Invalid value: {number}: should be an integer value greater than zero"));
    }
    check_percentage("percentageOfNodesToScore", configuration.percentage_of_nodes_to_score, wrong);
    let (first, most) = (
        configuration.pod_initial_backoff_seconds.unwrap_or(1),
        configuration.pod_max_backoff_seconds.unwrap_or(10),
    );
    if first <= 0 {
        wrong.push(format!("podInitialBackoffSeconds: Invalid value: {first}: must be greater than 0"));
    }
    if most < first {
        wrong.push(format!("podMaxBackoffSeconds: Invalid value: {most}: must be greater than or equal to PodInitialBackoffSeconds"));
    }
    if !configuration.extenders.is_empty() {
        wrong.push("extenders: Forbidden: extenders are not called by this scheduler".to_owned());
    }
    let election = &configuration.leader_election;
    if election.leader_elect == Some(false) {
        wrong.push("leaderElection.leaderElect: Invalid value: false: copies of this scheduler always compete for their Lease".to_owned());
    }
    if let Some(lock) = election.resource_lock.as_deref().filter(|lock| *lock != "leases") {
        wrong.push(format!("leaderElection.resourceLock: Invalid value: \"{lock}\": resourceLock value must be \"leases\""));
    }
    if let Some(namespace) = election.resource_namespace.as_deref().filter(|namespace| *namespace != "kube-system") {
        wrong.push(format!("leaderElection.resourceNamespace: Invalid value: \"{namespace}\": must be \"kube-system\""));
    }
    let unused = [
        ("parallelism", configuration.parallelism.is_some()),
        ("clientConnection", configuration.client_connection.is_some()),
        ("enableProfiling", configuration.enable_profiling.is_some()),
        ("enableContentionProfiling", configuration.enable_contention_profiling.is_some()),
        ("delayCacheUntilActive", configuration.delay_cache_until_active.is_some()),
        ("leaderElection.leaseDuration", election.lease_duration.is_some()),
        ("leaderElection.renewDeadline", election.renew_deadline.is_some()),
        ("leaderElection.retryPeriod", election.retry_period.is_some()),
    ];
    for (field, _) in unused.into_iter().filter(|(_, given)| *given) {
        tracing::warn!(field, "ignoring unsupported configuration field");
    }
}
