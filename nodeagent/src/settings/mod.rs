//! What a person decides about a node: flags and a file in KubeletConfiguration's fields, as one [`Settings`].
//!
//! A flag beats the file. Pure: [`Settings::new`] takes what was written and checks it; unknown fields, and fields that
//! Kubernetes has and this agent does not carry out, are refused by name.

pub mod file;
pub mod flags;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use crate::eviction::plan::Rules;
use crate::eviction::threshold::{self, Written};
use crate::quantity;
use crate::reclaim::images;
use file::Fields;

/// The longest wait that may be set.
const LONGEST_RESTART: Duration = Duration::from_secs(300);

/// Amounts by resource, in thousandths.
pub type Amounts = BTreeMap<String, i64>;

/// Everything, checked.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    /// When pods have to go.
    pub eviction: Rules,
    /// When images go.
    pub images: images::Policy,
    /// Most pods at a time.
    pub max_pods: u32,
    /// Most processes and threads of one pod.
    pub pod_pids_limit: Option<u64>,
    /// Directory (or file) with the node's own pods.
    pub static_pod_path: Option<PathBuf>,
    /// Between two full readings of it.
    pub file_check: Duration,
    /// Kept back for the node's own processes and for Kubernetes' together.
    pub reserved: Amounts,
    /// Whether pods together are held to what the node gives them.
    pub enforce_pods: bool,
    /// Grace by priority when the node shuts down, lowest first; empty: shutting down is nothing special.
    pub shutdown: Vec<ShutdownClass>,
    /// Images that are fetched at a time.
    pub parallel_pulls: usize,
    /// Sysctls that pods may set although they are not safe; `*` at the end for all that begin so.
    pub unsafe_sysctls: Vec<String>,
    /// The longest wait before a container that crashes is started again.
    pub longest_restart: Duration,
    /// Bytes of one file of a container's log.
    pub log_bytes: u64,
    /// Files of a container's log that are kept.
    pub log_files: u32,
}

/// How long pods from a priority on get when the node shuts down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShutdownClass {
    /// From this priority on.
    pub priority: i32,
    /// Seconds.
    pub seconds: i64,
}

impl Default for Settings {
    /// The kubelet's defaults.
    fn default() -> Self {
        let written = Written { hard: threshold::default_hard(), ..Written::default() };
        Self {
            eviction: Rules {
                thresholds: threshold::all(&written, true).unwrap_or_default(),
                transition: Duration::from_secs(300),
                max_grace_seconds: 0,
                local_storage: true,
            },
            images: images::Policy::default(),
            max_pods: 110,
            pod_pids_limit: None,
            static_pod_path: None,
            file_check: Duration::from_secs(20),
            reserved: Amounts::new(),
            enforce_pods: true,
            shutdown: Vec::new(),
            parallel_pulls: 4,
            unsafe_sysctls: Vec::new(),
            longest_restart: LONGEST_RESTART,
            log_bytes: 10 << 20,
            log_files: 5,
        }
    }
}

impl Settings {
    /// Checks what was written and fills in the kubelet's defaults.
    ///
    /// # Errors
    /// A sentence that names the field.
    pub fn new(fields: Fields) -> Result<Self, String> {
        let own = Self::default();
        let enforce_pods = enforcement(fields.enforce_node_allocatable.as_deref())?;
        let transition = time("evictionPressureTransitionPeriod", fields.eviction_pressure_transition_period.as_deref())?;
        let max_pods = u32::try_from(fields.max_pods.unwrap_or(0))
            .map_err(|_| "maxPods must not be a negative number".to_owned())?;
        let mut reserved = amounts("kubeReserved", fields.kube_reserved.as_ref())?;
        for (resource, amount) in amounts("systemReserved", fields.system_reserved.as_ref())? {
            *reserved.entry(resource).or_default() += amount;
        }
        let path = fields.static_pod_path.clone().filter(|path| !path.is_empty());
        Ok(Self {
            eviction: Rules {
                thresholds: threshold::all(&thresholds(&fields), enforce_pods)?,
                transition: nonzero(transition).unwrap_or(own.eviction.transition),
                max_grace_seconds: i64::from(fields.eviction_max_pod_grace_period.unwrap_or(0)),
                local_storage: fields.local_storage_capacity_isolation.unwrap_or(true),
            },
            images: image_policy(&fields)?,
            max_pods: if max_pods == 0 { own.max_pods } else { max_pods },
            pod_pids_limit: fields.pod_pids_limit.and_then(|limit| u64::try_from(limit).ok()).filter(|limit| *limit > 0),
            static_pod_path: path.map(PathBuf::from),
            file_check: nonzero(time("fileCheckFrequency", fields.file_check_frequency.as_deref())?).unwrap_or(own.file_check),
            reserved,
            enforce_pods,
            shutdown: shutdown(&fields)?,
            parallel_pulls: pulls(&fields)?.unwrap_or(own.parallel_pulls),
            unsafe_sysctls: fields.allowed_unsafe_sysctls.clone().unwrap_or_default(),
            longest_restart: longest_restart(&fields)?.unwrap_or(own.longest_restart),
            log_bytes: log_bytes(&fields)?.unwrap_or(own.log_bytes),
            log_files: log_files(&fields)?.unwrap_or(own.log_files),
        })
    }
}

fn nonzero(duration: Option<Duration>) -> Option<Duration> {
    duration.filter(|duration| !duration.is_zero())
}

fn time(field: &str, text: Option<&str>) -> Result<Option<Duration>, String> {
    let read = |text: &str| balsa_api::duration::parse(text).map_err(|_| format!("{field}: {text:?} is not a duration, such as 1m30s"));
    text.map(read).transpose()
}

/// Without a word the defaults; with some, the others are off unless they are to be merged in.
fn thresholds(fields: &Fields) -> Written {
    let hard = match (&fields.eviction_hard, fields.merge_default_eviction_settings.unwrap_or(false)) {
        (None, _) => threshold::default_hard(),
        (Some(own), false) => own.clone(),
        (Some(own), true) => threshold::default_hard().into_iter().chain(own.clone()).collect(),
    };
    Written {
        hard,
        soft: fields.eviction_soft.clone().unwrap_or_default(),
        soft_grace: fields.eviction_soft_grace_period.clone().unwrap_or_default(),
        min_reclaim: fields.eviction_minimum_reclaim.clone().unwrap_or_default(),
    }
}

fn enforcement(words: Option<&[String]>) -> Result<bool, String> {
    let Some(words) = words else { return Ok(true) };
    if let Some(other) = words.iter().find(|word| !matches!(word.as_str(), "pods" | "none" | "")) {
        return Err(format!("enforceNodeAllocatable: {other:?} is not carried out here; \"pods\" and \"none\" are"));
    }
    if words.len() > 1 && words.iter().any(|word| word == "none") {
        return Err("enforceNodeAllocatable may not contain additional enforcements when \"none\" is specified".to_owned());
    }
    Ok(words.iter().any(|word| word == "pods"))
}

fn amounts(field: &str, written: Option<&BTreeMap<String, String>>) -> Result<Amounts, String> {
    const KNOWN: [&str; 4] = ["cpu", "memory", "ephemeral-storage", "pid"];
    let each = written.into_iter().flatten().map(|(resource, text)| {
        if !KNOWN.contains(&resource.as_str()) && !resource.starts_with("hugepages-") {
            return Err(format!("{field}: cannot reserve {resource:?}; it must be one of {}", KNOWN.join(", ")));
        }
        let amount = quantity::milli(text).filter(|amount| *amount >= 0);
        amount.map(|amount| (resource.clone(), amount)).ok_or_else(|| format!("{field}.{resource}: {text:?} is no amount"))
    });
    each.collect()
}

fn image_policy(fields: &Fields) -> Result<images::Policy, String> {
    let own = images::Policy::default();
    let percent = |field: &str, value: Option<i32>, default: u8| match value {
        None => Ok(default),
        Some(value) => u8::try_from(value)
            .ok()
            .filter(|value| *value <= 100)
            .ok_or_else(|| format!("{field} {value} must be between 0 and 100, inclusive")),
    };
    let high = percent("imageGCHighThresholdPercent", fields.image_gc_high_threshold_percent, own.high_percent)?;
    let low = percent("imageGCLowThresholdPercent", fields.image_gc_low_threshold_percent, own.low_percent)?;
    if low >= high {
        return Err(format!(
            "imageGCLowThresholdPercent {low} must be less than imageGCHighThresholdPercent {high}"
        ));
    }
    let min_age = time("imageMinimumGCAge", fields.image_minimum_gc_age.as_deref())?;
    let max_age = time("imageMaximumGCAge", fields.image_maximum_gc_age.as_deref())?;
    Ok(images::Policy {
        high_percent: high,
        low_percent: low,
        min_age: nonzero(min_age).unwrap_or(own.min_age),
        max_age: nonzero(max_age),
    })
}

fn pulls(fields: &Fields) -> Result<Option<usize>, String> {
    let positive = |most: i64| {
        let fits = usize::try_from(most).ok().filter(|most| *most > 0);
        fits.ok_or_else(|| format!("maxParallelImagePulls {most} must be a positive number"))
    };
    let most = fields.max_parallel_image_pulls.map(positive).transpose()?;
    match (fields.serialize_image_pulls, most) {
        (Some(true), Some(most)) if most > 1 => {
            Err("maxParallelImagePulls cannot be larger than 1 unless serializeImagePulls is set to false".to_owned())
        }
        (Some(true), _) => Ok(Some(1)),
        (_, most) => Ok(most),
    }
}

fn longest_restart(fields: &Fields) -> Result<Option<Duration>, String> {
    const FIELD: &str = "crashLoopBackOff.maxContainerRestartPeriod";
    let written = fields.crash_loop_back_off.as_ref().and_then(|own| own.max_container_restart_period.as_deref());
    let period = time(FIELD, written)?;
    match period {
        Some(period) if period < Duration::from_secs(1) || period > LONGEST_RESTART => {
            Err(format!("{FIELD} {period:?} must be between 1s and 300s"))
        }
        period => Ok(period),
    }
}

fn log_bytes(fields: &Fields) -> Result<Option<u64>, String> {
    let Some(text) = fields.container_log_max_size.as_deref() else { return Ok(None) };
    let bytes = quantity::whole(text).and_then(|bytes| u64::try_from(bytes).ok()).filter(|bytes| *bytes > 0);
    bytes.map(Some).ok_or_else(|| format!("containerLogMaxSize: {text:?} is no amount"))
}

fn log_files(fields: &Fields) -> Result<Option<u32>, String> {
    let Some(files) = fields.container_log_max_files else { return Ok(None) };
    let fits = u32::try_from(files).ok().filter(|files| *files > 1);
    fits.map(Some).ok_or_else(|| format!("containerLogMaxFiles {files} must be greater than 1"))
}

fn shutdown(fields: &Fields) -> Result<Vec<ShutdownClass>, String> {
    let whole = time("shutdownGracePeriod", fields.shutdown_grace_period.as_deref())?.unwrap_or_default();
    let critical = time("shutdownGracePeriodCriticalPods", fields.shutdown_grace_period_critical_pods.as_deref())?.unwrap_or_default();
    for (field, period) in [("shutdownGracePeriod", whole), ("shutdownGracePeriodCriticalPods", critical)] {
        if !period.is_zero() && period < Duration::from_secs(1) {
            return Err(format!("{field} {period:?} must be either zero or otherwise >= 1 sec"));
        }
    }
    if critical > whole {
        return Err(format!("shutdownGracePeriodCriticalPods {critical:?} must be <= shutdownGracePeriod {whole:?}"));
    }
    let by_priority = fields.shutdown_grace_period_by_pod_priority.clone().unwrap_or_default();
    if !by_priority.is_empty() && !whole.is_zero() {
        return Err("Cannot specify both shutdownGracePeriodByPodPriority and shutdownGracePeriod at the same time".to_owned());
    }
    let mut classes: Vec<ShutdownClass> = by_priority
        .iter()
        .map(|one| ShutdownClass { priority: one.priority, seconds: one.shutdown_grace_period_seconds })
        .collect();
    let seconds = |period: Duration| i64::try_from(period.as_secs()).unwrap_or(i64::MAX);
    if !whole.is_zero() {
        classes = vec![
            ShutdownClass { priority: 0, seconds: seconds(whole - critical) },
            ShutdownClass { priority: 2_000_000_000, seconds: seconds(critical) },
        ];
    }
    classes.sort_by_key(|class| class.priority);
    Ok(classes)
}
