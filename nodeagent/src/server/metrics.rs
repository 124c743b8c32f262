//! Metrics in Prometheus' text format, under the names that the kubelet has: its own, cadvisor's, the resource metrics
//! that metrics servers read, the probes'. Pure.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;

use super::claims::Fill;
use super::stats::{Look, PodSample, Sample};
use crate::node::facts::Machine;
use crate::pod::exits::ExitCounts;
use crate::probe::counts::Counted;
use crate::runtime::{ContainerState, ContainerStatus, DiskIo, Stall, Stalls, Traffic, Usage};

/// A document in the making.
#[derive(Default)]
struct Text(String);

impl Text {
    fn family(&mut self, name: &str, kind: &str, help: &str) {
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    fn line(&mut self, name: &str, labels: &[(&str, &str)], value: &str, at: Option<Timestamp>) {
        self.0.push_str(name);
        if !labels.is_empty() {
            let labels: Vec<String> = labels.iter().map(|(key, value)| format!("{key}=\"{}\"", escaped(value))).collect();
            let _ = write!(self.0, "{{{}}}", labels.join(","));
        }
        let _ = write!(self.0, " {value}");
        if let Some(at) = at {
            let _ = write!(self.0, " {}", at.as_millisecond());
        }
        self.0.push('\n');
    }
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

/// Nanoseconds as seconds.
fn seconds(nanos: u64) -> String {
    format!("{}.{:09}", nanos / 1_000_000_000, nanos % 1_000_000_000)
}

fn since_epoch(at: Timestamp) -> String {
    format!("{}.{:03}", at.as_second(), at.subsec_millisecond())
}

/// A metric of one container: name, type, help, value.
type OfContainer = (&'static str, &'static str, &'static str, fn(&Sample) -> String);

const TIMES: [OfContainer; 2] = [
    ("container_last_seen", "gauge", "Last time a container was seen by the exporter", |s| since_epoch(s.at)),
    ("container_start_time_seconds", "gauge", "Start time of the container since unix epoch in seconds.", |s| since_epoch(s.started_at)),
];

/// The same of a control group: a container's, or the node's.
type OfGroup = (&'static str, &'static str, &'static str, fn(&Usage) -> String);

const GROUP: [OfGroup; 11] = [
    ("container_cpu_cfs_periods_total", "counter", "Number of elapsed enforcement period intervals.", |u| u.throttled[0].to_string()),
    ("container_cpu_cfs_throttled_periods_total", "counter", "Number of throttled period intervals.", |u| u.throttled[1].to_string()),
    ("container_cpu_cfs_throttled_seconds_total", "counter", "Total time duration the container has been throttled.", |u| {
        seconds(u.throttled[2])
    }),
    ("container_memory_cache", "gauge", "Number of bytes of page cache memory.", |u| u.cache.to_string()),
    ("container_cpu_usage_seconds_total", "counter", "Cumulative cpu time consumed in seconds.", |u| seconds(u.cpu_nanos)),
    ("container_memory_rss", "gauge", "Size of RSS in bytes.", |u| u.rss.to_string()),
    ("container_memory_swap", "gauge", "Container swap usage in bytes.", |u| u.swap_bytes.to_string()),
    ("container_memory_usage_bytes", "gauge", "Current memory usage in bytes, including all memory regardless of when it was accessed", |u| {
        u.memory_total.max(u.memory_bytes).to_string()
    }),
    ("container_memory_working_set_bytes", "gauge", "Current working set in bytes.", |u| u.memory_bytes.to_string()),
    ("container_processes", "gauge", "Number of processes running inside the container.", |u| u.pids.to_string()),
    ("container_memory_failures_total", "counter", "Cumulative count of memory allocation failures.", |u| u.page_faults.to_string()),
];

/// A counter of one block device: name, help, value.
type OfDevice = (&'static str, &'static str, fn(&DiskIo) -> u64);

const DISK: [OfDevice; 4] = [
    ("container_fs_reads_total", "Completed reads.", |io| io.reads),
    ("container_fs_reads_bytes_total", "Bytes read.", |io| io.read_bytes),
    ("container_fs_writes_total", "Completed writes.", |io| io.writes),
    ("container_fs_writes_bytes_total", "Bytes written.", |io| io.written_bytes),
];

/// Pressure of one container: name, resource, and whether all of its processes had to wait.
type Pressure = (&'static str, fn(&Stalls) -> Option<Stall>, bool);

const PRESSURE: [Pressure; 6] = [
    ("container_pressure_cpu_waiting_seconds_total", |stalls| stalls.cpu, false),
    ("container_pressure_cpu_stalled_seconds_total", |stalls| stalls.cpu, true),
    ("container_pressure_memory_waiting_seconds_total", |stalls| stalls.memory, false),
    ("container_pressure_memory_stalled_seconds_total", |stalls| stalls.memory, true),
    ("container_pressure_io_waiting_seconds_total", |stalls| stalls.io, false),
    ("container_pressure_io_stalled_seconds_total", |stalls| stalls.io, true),
];

const NETWORK: [(&str, &str, fn(&Traffic) -> u64); 8] = [
    ("container_network_receive_bytes_total", "Cumulative count of bytes received", |t| t.received[0]),
    ("container_network_receive_packets_total", "Cumulative count of packets received", |t| t.received[1]),
    ("container_network_receive_errors_total", "Cumulative count of errors encountered while receiving", |t| t.received[2]),
    ("container_network_receive_packets_dropped_total", "Cumulative count of packets dropped while receiving", |t| t.received[3]),
    ("container_network_transmit_bytes_total", "Cumulative count of bytes transmitted", |t| t.sent[0]),
    ("container_network_transmit_packets_total", "Cumulative count of packets transmitted", |t| t.sent[1]),
    ("container_network_transmit_errors_total", "Cumulative count of errors encountered while transmitting", |t| t.sent[2]),
    ("container_network_transmit_packets_dropped_total", "Cumulative count of packets dropped while transmitting", |t| t.sent[3]),
];

/// What only `/metrics/cadvisor` measures.
#[derive(Debug, Default)]
pub struct Beside {
    /// The control group of all pods, whose counters do not fall when a pod ends.
    pub node: Option<Usage>,
    /// By the engine's identifier of a container.
    pub io: BTreeMap<String, Vec<DiskIo>>,
}

/// `/metrics/cadvisor`
pub fn cadvisor(look: &Look, beside: &Beside, machine: &Machine) -> String {
    let mut text = Text::default();
    text.family("cadvisor_version_info", "gauge", "A metric with a constant '1' value labeled by kernel version, OS version");
    text.line("cadvisor_version_info", &[("kernelVersion", &machine.kernel), ("osVersion", &machine.os_image)], "1", None);
    groups(&mut text, look, beside);
    for (name, of, all) in PRESSURE {
        let samples = look.pods.iter().flat_map(|pod| pod.containers.iter().map(move |sample| (pod, sample)));
        let mut found = samples.filter_map(|(pod, sample)| Some((pod, sample, of(&sample.usage.stalls)?))).peekable();
        if found.peek().is_some() {
            text.family(name, "counter", "Total time duration tasks in the container have waited due to congestion.");
        }
        for (pod, sample, stall) in found {
            let waited = if all { stall.full } else { stall.some };
            let labels = of_container(pod, sample);
            let labels: Vec<(&str, &str)> = labels.iter().map(|(key, value)| (*key, value.as_str())).collect();
            text.line(name, &labels, &seconds(waited.total.saturating_mul(1000)), Some(sample.at));
        }
    }
    for (name, help, value) in NETWORK {
        text.family(name, "counter", help);
        for pod in &look.pods {
            for traffic in pod.whole.iter().flat_map(|whole| &whole.traffic) {
                let id = format!("/pod{}", pod.pod.uid);
                let labels = [
                    ("container", ""),
                    ("id", id.as_str()),
                    ("image", ""),
                    ("interface", traffic.interface.as_str()),
                    ("name", ""),
                    ("namespace", pod.pod.namespace.as_str()),
                    ("pod", pod.pod.name.as_str()),
                ];
                text.line(name, &labels, &value(traffic).to_string(), Some(look.at));
            }
        }
    }
    for (name, help, value) in [
        ("machine_cpu_cores", "Number of logical CPU cores.", machine.cpus),
        ("machine_memory_bytes", "Amount of memory installed on the machine.", machine.memory),
    ] {
        text.family(name, "gauge", help);
        let labels = [("boot_id", machine.boot_id.as_str()), ("machine_id", machine.machine_id.as_str())];
        let labels: Vec<_> = labels.into_iter().filter(|(_, value)| !value.is_empty()).collect();
        text.line(name, &labels, &value.to_string(), None);
    }
    text.0
}

/// What the control groups of the node and its containers have counted.
fn groups(text: &mut Text, look: &Look, beside: &Beside) {
    let samples = look.pods.iter().flat_map(|pod| pod.containers.iter().map(move |sample| (of_container(pod, sample), sample)));
    let samples: Vec<_> = samples.collect();
    let samples: Vec<(Vec<(&str, &str)>, &Sample)> =
        samples.iter().map(|(labels, sample)| (labels.iter().map(|(key, value)| (*key, value.as_str())).collect(), *sample)).collect();
    let root = vec![("container", ""), ("id", "/"), ("image", ""), ("name", ""), ("namespace", ""), ("pod", "")];
    for (name, kind, help, value) in GROUP {
        text.family(name, kind, help);
        let node = beside.node.iter().map(|usage| (&root, usage, look.at));
        for (labels, usage, at) in node.chain(samples.iter().map(|(labels, sample)| (labels, &sample.usage, sample.at))) {
            // Who has no limit of CPU has no periods either.
            if name.starts_with("container_cpu_cfs_") && usage.throttled[0] == 0 {
                continue;
            }
            let mut labels = labels.clone();
            match name {
                "container_cpu_usage_seconds_total" => labels.insert(1, ("cpu", "total")),
                "container_memory_failures_total" => labels.extend([("failure_type", "pgfault"), ("scope", "container")]),
                _ => {}
            }
            text.line(name, &labels, &value(usage), Some(at));
        }
    }
    for (name, kind, help, value) in TIMES {
        text.family(name, kind, help);
        for (labels, sample) in &samples {
            text.line(name, labels, &value(sample), Some(sample.at));
        }
    }
    for (name, help, value) in DISK {
        text.family(name, "counter", help);
        for (labels, sample) in &samples {
            for io in beside.io.get(&sample.container.id).into_iter().flatten() {
                let mut labels = labels.clone();
                labels.insert(1, ("device", &io.device));
                text.line(name, &labels, &value(io).to_string(), Some(sample.at));
            }
        }
    }
}

fn of_container(pod: &PodSample, sample: &Sample) -> Vec<(&'static str, String)> {
    let container = &sample.container;
    vec![
        ("container", container.name.clone()),
        ("id", format!("/pod{}/{}", pod.pod.uid, container.id)),
        ("image", container.image.clone()),
        ("name", container.id.clone()),
        ("namespace", pod.pod.namespace.clone()),
        ("pod", pod.pod.name.clone()),
    ]
}

/// `/metrics/resource`
pub fn resource(look: &Look) -> String {
    let mut text = Text::default();
    let of_containers: [OfContainer; 4] = [
        ("container_cpu_usage_seconds_total", "counter", "[STABLE] Cumulative cpu time consumed by the container in core-seconds", |s| {
            seconds(s.usage.cpu_nanos)
        }),
        ("container_memory_working_set_bytes", "gauge", "[STABLE] Current working set of the container in bytes", |s| {
            s.usage.memory_bytes.to_string()
        }),
        ("container_start_time_seconds", "gauge", "[STABLE] Start time of the container since unix epoch in seconds", |s| {
            since_epoch(s.started_at)
        }),
        ("container_swap_usage_bytes", "gauge", "[ALPHA] Current amount of the container swap usage in bytes", |s| {
            s.usage.swap_bytes.to_string()
        }),
    ];
    for (name, kind, help, value) in of_containers {
        text.family(name, kind, help);
        for pod in &look.pods {
            for sample in &pod.containers {
                let labels = [
                    ("container", sample.container.name.as_str()),
                    ("namespace", pod.pod.namespace.as_str()),
                    ("pod", pod.pod.name.as_str()),
                ];
                // When a container started is no measure of now.
                let at = (name != "container_start_time_seconds").then_some(sample.at);
                text.line(name, &labels, &value(sample), at);
            }
        }
    }
    // metrics-server takes a zero for a failed measurement, and would show a node without pods as unknown.
    let node = Usage { cpu_nanos: look.node.cpu_nanos.max(1000), memory_bytes: look.node.memory_bytes.max(1), ..look.node.clone() };
    text.family("node_cpu_usage_seconds_total", "counter", "[STABLE] Cumulative cpu time consumed by the node in core-seconds");
    text.line("node_cpu_usage_seconds_total", &[], &seconds(node.cpu_nanos), Some(look.at));
    text.family("node_memory_working_set_bytes", "gauge", "[STABLE] Current working set of the node in bytes");
    text.line("node_memory_working_set_bytes", &[], &node.memory_bytes.to_string(), Some(look.at));
    text.family("node_swap_usage_bytes", "gauge", "[ALPHA] Current swap usage of the node in bytes. Reported only on non-windows systems");
    text.line("node_swap_usage_bytes", &[], &node.swap_bytes.to_string(), Some(look.at));
    let of_pods: [(&str, &str, &str, fn(&PodSample) -> String); 3] = [
        ("pod_cpu_usage_seconds_total", "counter", "[STABLE] Cumulative cpu time consumed by the pod in core-seconds", |pod| {
            seconds(pod.usage().cpu_nanos)
        }),
        ("pod_memory_working_set_bytes", "gauge", "[STABLE] Current working set of the pod in bytes", |pod| {
            pod.usage().memory_bytes.to_string()
        }),
        ("pod_swap_usage_bytes", "gauge", "[ALPHA] Current amount of the pod swap usage in bytes", |pod| {
            pod.usage().swap_bytes.to_string()
        }),
    ];
    for (name, kind, help, value) in of_pods {
        text.family(name, kind, help);
        for pod in &look.pods {
            let labels = [("namespace", pod.pod.namespace.as_str()), ("pod", pod.pod.name.as_str())];
            text.line(name, &labels, &value(pod), Some(look.at));
        }
    }
    text.family("resource_scrape_error", "gauge", "[STABLE] 1 if there was an error while getting container metrics, 0 otherwise");
    text.line("resource_scrape_error", &[], "0", None);
    text.0
}

/// `/metrics/probes`
pub fn probes(counts: &[Counted]) -> String {
    let mut text = Text::default();
    text.family("prober_probe_total", "counter", "[BETA] Cumulative number of a liveness, readiness or startup probe for a container by result.");
    for (key, count) in counts {
        let kind = key.kind.to_string();
        let labels = [
            ("container", key.container.as_str()),
            ("namespace", key.namespace.as_str()),
            ("pod", key.pod.as_str()),
            ("pod_uid", key.uid.as_str()),
            ("probe_type", kind.as_str()),
            ("result", key.answer),
        ];
        text.line("prober_probe_total", &labels, &count.to_string(), None);
    }
    text.0
}

/// `/metrics`
pub fn own(node: &str, pods: &[std::sync::Arc<Pod>], containers: &[ContainerStatus]) -> String {
    let mut text = Text::default();
    text.family("kubelet_node_name", "gauge", "[ALPHA] The node's name. The count is always 1.");
    text.line("kubelet_node_name", &[("node", node)], "1", None);
    text.family("kubelet_running_containers", "gauge", "[ALPHA] Number of containers currently running");
    let states: [(&str, fn(&ContainerState) -> bool); 3] = [
        ("created", |state| *state == ContainerState::Created),
        ("exited", |state| matches!(state, ContainerState::Exited { .. })),
        ("running", |state| matches!(state, ContainerState::Running { .. })),
    ];
    for (name, is) in states {
        let count = containers.iter().filter(|container| is(&container.state)).count();
        text.line("kubelet_running_containers", &[("container_state", name)], &count.to_string(), None);
    }
    let running = pods.iter().filter(|pod| pod.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Running"));
    text.family("kubelet_running_pods", "gauge", "[ALPHA] Number of pods that have a running pod sandbox");
    text.line("kubelet_running_pods", &[], &running.count().to_string(), None);
    text.family("kubelet_desired_pods", "gauge", "[ALPHA] The number of pods the kubelet is being instructed to run.");
    text.line("kubelet_desired_pods", &[("static", "")], &pods.len().to_string(), None);
    text.family("kubernetes_build_info", "gauge", "[ALPHA] A metric with a constant '1' value labeled by git version.");
    text.line("kubernetes_build_info", &[("git_version", balsa_api::version::GIT_VERSION), ("platform", "linux")], "1", None);
    text.0
}

/// Container exits, for `/metrics`.
pub fn exits(counts: &ExitCounts) -> String {
    let mut text = Text::default();
    text.family("kubelet_terminated_containers_total", "counter", "[ALPHA] Container exits since the node agent started.");
    for ((container_type, exit_code, reason), count) in counts {
        let labels = [("container_type", *container_type), ("exit_code", &exit_code.to_string()), ("reason", reason)];
        text.line("kubelet_terminated_containers_total", &labels, &count.to_string(), None);
    }
    text.0
}

/// A gauge of one claim: name, help, value.
type OfClaim = (&'static str, &'static str, fn(&Fill) -> u64);

const CLAIM: [OfClaim; 6] = [
    ("kubelet_volume_stats_available_bytes", "[ALPHA] Bytes that may still be written.", |fill| fill.space.available),
    ("kubelet_volume_stats_capacity_bytes", "[ALPHA] Size of the volume's file system.", |fill| fill.space.capacity),
    ("kubelet_volume_stats_used_bytes", "[ALPHA] Bytes that the volume's files occupy.", |fill| fill.used.bytes),
    ("kubelet_volume_stats_inodes", "[ALPHA] Inodes of the volume's file system.", |fill| fill.space.inodes),
    ("kubelet_volume_stats_inodes_free", "[ALPHA] Inodes that are free.", |fill| fill.space.inodes_free),
    ("kubelet_volume_stats_inodes_used", "[ALPHA] Inodes that the volume's files occupy.", |fill| fill.used.inodes),
];

/// The volumes of claims by namespace and name, for `/metrics`.
pub fn volumes(fills: &[((String, String), Fill)]) -> String {
    let mut text = Text::default();
    for (name, help, value) in CLAIM {
        text.family(name, "gauge", help);
        for ((namespace, claim), fill) in fills {
            text.line(name, &[("namespace", namespace), ("persistentvolumeclaim", claim)], &value(fill).to_string(), None);
        }
    }
    text.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Waited;

    #[test]
    fn numbers_and_labels_as_prometheus_reads_them() {
        let mut text = Text::default();
        text.line("a", &[("b", "c\"d\\\n")], &seconds(1_500_000_000), Timestamp::from_millisecond(1_234).ok());
        assert_eq!(text.0, "a{b=\"c\\\"d\\\\\\n\"} 1.500000000 1234\n");
        assert_eq!(since_epoch(Timestamp::from_millisecond(61_005).unwrap()), "61.005");
    }

    #[test]
    fn the_node_and_the_disks_have_series() {
        let (container, at) = (super::super::testing::container("c", 0, "running"), Timestamp::UNIX_EPOCH);
        let io = [(container.id.clone(), vec![DiskIo { device: "/dev/sda".to_owned(), written_bytes: 7, ..DiskIo::default() }])];
        let beside = Beside { node: Some(Usage { memory_bytes: 9, ..Usage::default() }), io: io.into() };
        let (pod, sample) = (container.pod.clone(), Sample { container, started_at: at, at, usage: Usage::default(), rate: None });
        let text = cadvisor(&Look { at, node: Usage::default(), pods: vec![PodSample { pod, containers: vec![sample], whole: None }] }, &beside, &Machine::default());
        let value = |start: &str| text.lines().find(|line| line.starts_with(start))?.split_whitespace().nth(1);
        assert_eq!(value("container_memory_working_set_bytes{container=\"\",id=\"/\","), Some("9"), "{text}");
        assert_eq!(value("container_fs_writes_bytes_total{container=\"c\",device=\"/dev/sda\","), Some("7"), "{text}");
    }

    #[test]
    fn who_was_held_back_shows() {
        let container = super::super::testing::container("c", 0, "running");
        let sample = |throttled: [u64; 3], cpu: Option<Stall>| {
            let usage = Usage { throttled, stalls: Stalls { cpu, ..Stalls::default() }, ..Usage::default() };
            let at = Timestamp::UNIX_EPOCH;
            let containers = vec![Sample { container: container.clone(), started_at: at, at, usage, rate: None }];
            let pods = vec![PodSample { pod: container.pod.clone(), containers, whole: None }];
            cadvisor(&Look { at, pods, node: Usage::default() }, &Beside::default(), &Machine::default())
        };
        let stall = Stall { some: Waited { total: 2_500_000, ..Waited::default() }, full: Waited::default() };
        let text = sample([9, 3, 1_000_000_000], Some(stall));
        let value = |name: &str| text.lines().find(|line| line.starts_with(&format!("{name}{{")))?.split_whitespace().nth(1);
        assert_eq!(value("container_cpu_cfs_throttled_periods_total"), Some("3"));
        assert_eq!(value("container_cpu_cfs_throttled_seconds_total"), Some("1.000000000"));
        assert_eq!(value("container_pressure_cpu_waiting_seconds_total"), Some("2.500000000"));
        let text = sample([0, 0, 0], None);
        assert!(!text.contains("cfs_periods_total{") && !text.contains("pressure"), "{text}");
    }
}
