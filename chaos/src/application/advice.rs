//! What in a workload's specification explains the requests that failed, and the command that changes it. Pure.

use balsa_api::owners::controller_of;
use balsa_checks::application::availability::{Sample, summary};
use balsa_checks::counted;
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::seconds;
use k8s_openapi::api::core::v1::{Container, ServicePort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use super::harm::{GIVE_GRACE, Rollout};
use super::workloads::Workload;
use crate::experiment::Advice;
use crate::fault::Kind;
use crate::nemesis::Injection;
use crate::pods::By;
use crate::request::{Protocol, Request};
use crate::target::Target;
use crate::values::{shell_word, word};

/// Failures this long after a fault still count as its effect, unless another has begun.
const AFTERMATH: Micros = 15 * SECOND;
/// Failures this soon after a deletion can come from the old pod, which is still an endpoint.
const ENDPOINT_LAG: Micros = 2 * SECOND;
/// A readiness probe that needs longer to notice a hung pod is slow, in seconds.
const SLOW_PROBE: i32 = 5;
/// How many replicas are advised in place of one.
const REPLICAS: i32 = 3;

/// What a check asks for.
#[derive(Clone)]
pub struct Route {
    pub namespace: String,
    pub service: String,
    pub target_port: IntOrString,
    pub request: Request,
    /// Whether a probe would accept the answers that the check accepts.
    pub suits_probe: bool,
}

impl Route {
    /// The field and value of a probe that needs an answer from the program, and so notices when it hangs.
    fn handler(&self, container: &Container) -> Option<(&'static str, Value)> {
        match &self.request.protocol {
            Protocol::Http { path, headers } if self.suits_probe => {
                let mut get = json!({"path": path, "port": self.target_port});
                if self.request.tls {
                    get["scheme"] = json!("HTTPS");
                }
                if !headers.is_empty() {
                    get["httpHeaders"] = headers.iter().map(|(name, value)| json!({"name": name, "value": value})).collect();
                }
                Some(("httpGet", get))
            }
            Protocol::Grpc { health: Some(service) } if !self.request.tls => {
                Some(("grpc", json!({"port": number(container, &self.target_port)?, "service": service})))
            }
            _ => None,
        }
    }

    /// The remedy without such a probe at hand.
    fn needed_probe(&self) -> String {
        let probe = match self.request.protocol {
            Protocol::Http { .. } => "httpGet on a path that answers with 200, such as /healthz",
            Protocol::Grpc { .. } => "grpc, for which the server needs the standard health service",
            Protocol::Tcp => "exec and a command that asks the server",
        };
        format!("use a readinessProbe with {probe}; a frozen pod passes a tcpSocket probe")
    }
}

pub fn target_port(port: &ServicePort) -> IntOrString {
    port.target_port.clone().unwrap_or(IntOrString::Int(port.port))
}

/// The container that declares a port, else the first.
pub fn serving<'a>(workload: &'a Workload, port: &IntOrString) -> Option<&'a Container> {
    let containers = workload.containers();
    containers
        .iter()
        .find(|container| number(container, port).is_some_and(|number| declares(container, number)))
        .or_else(|| containers.first())
}

fn declares(container: &Container, number: i32) -> bool {
    container.ports.iter().flatten().any(|port| port.container_port == number)
}

/// A port's number in a container.
pub fn number(container: &Container, port: &IntOrString) -> Option<i32> {
    match port {
        IntOrString::Int(number) => Some(*number),
        IntOrString::String(name) => {
            container.ports.iter().flatten().find(|port| port.name.as_ref() == Some(name)).map(|port| port.container_port)
        }
    }
}

fn is_about(injection: &Injection, workload: &Workload, route: &Route) -> bool {
    let pods =
        injection.target.as_ref().and_then(Target::pods).filter(|pods| pods.namespace(&route.namespace) == route.namespace);
    pods.is_some_and(|pods| match &pods.by {
        By::Owner(owner) => *owner == workload.owner,
        By::Labels(labels) => labels.matches(workload.labels()),
        By::Service(name) => name.0 == route.service,
        By::Name(name) => {
            name.0.strip_prefix(&format!("{}-", workload.owner.name)).is_some_and(|rest| rest.parse::<u32>().is_ok())
        }
        By::ServiceAccount(_) => false,
    })
}

/// The requests from a fault's start to that of the next one. Those in flight at its start belong to it.
pub fn during<'a, 'b>(
    samples: &'a [Sample],
    injection: &Injection,
    all: impl IntoIterator<Item = &'b Injection>,
) -> &'a [Sample] {
    let onset = |fault: &Injection| fault.from.saturating_sub(SECOND / 10);
    let next = all.into_iter().filter(|other| other.from > injection.to).map(onset).min().unwrap_or(Micros::MAX);
    let [from, to] =
        [onset(injection), next.min(injection.to + AFTERMATH)].map(|at| samples.partition_point(|sample| sample.at < at));
    &samples[from..to.max(from)]
}

/// The advice for a single replica with these outages.
fn more_replicas(workload: &Workload, namespace: &str, outages: &str) -> Advice {
    let finding = format!("one replica: an outage of up to {outages}");
    let replication = "more pods help only if the program replicates its data, and each has a volume of its own";
    if let Some(data) = workload.kept_data() {
        return workload.advice(format!("{finding}; it keeps data in {data}"), replication);
    }
    if workload.owner.kind == "statefulset" {
        return workload.advice(finding, replication);
    }
    if workload.storage.is_exclusive {
        return workload.advice(finding, "a second pod cannot start while its claim has the access mode ReadWriteOncePod");
    }
    let finding = format!("{finding}. If its pods can run side by side:");
    let Some(autoscaler) = &workload.autoscaler else {
        return workload.advice_with_command(finding, workload.kubectl(namespace, "scale", &format!("--replicas={REPLICAS}")));
    };
    // The autoscaler would undo a change of the workload, and its own controller, such as KEDA, a change of the autoscaler.
    let name = autoscaler.metadata.name.as_deref().unwrap_or_default();
    if let Some(owner) = controller_of(&autoscaler.metadata) {
        let owner = format!("{}/{}", owner.kind, owner.name);
        return workload.advice(finding, format!("raise the minimum to {REPLICAS} in {owner}, which controls hpa/{name}"));
    }
    let patch = json!({"spec": {"minReplicas": REPLICAS, "maxReplicas": autoscaler.spec.max_replicas.max(REPLICAS)}});
    let autoscaler = shell_word(&format!("hpa/{name}"));
    workload
        .advice_with_command(finding, format!("kubectl -n {namespace} patch {autoscaler} -p {}", shell_word(&patch.to_string())))
}

/// The advice to set a field of a container. That starts a rollout, which must not put two writers on the workload's data.
fn change(workload: &Workload, namespace: &str, container: &str, finding: String, field: &str, value: Value) -> Advice {
    let (mut spec, finding) = match workload.safe_rollout() {
        Rollout::AsItIs => (json!({}), finding),
        Rollout::With(strategy) => (strategy, format!("{finding}. The patch also makes a new pod wait for the old one:")),
        Rollout::Never => return workload.advice(finding, format!("{GIVE_GRACE} and {field} to {value}")),
    };
    let grace = workload.template.spec.as_ref().and_then(|pod| pod.termination_grace_period_seconds);
    let sleep = value["preStop"]["sleep"]["seconds"].as_i64();
    spec["template"] = json!({"spec": {"containers": [{"name": container, field: value}]}});
    // The API refuses a hook that sleeps longer than the grace period, and the program needs its own time after it.
    if let Some((grace, sleep)) = grace.zip(sleep).filter(|(grace, sleep)| grace <= sleep) {
        spec["template"]["spec"]["terminationGracePeriodSeconds"] = json!(sleep + grace.max(1));
    }
    workload.advice_with_command(finding, workload.patch(namespace, &spec))
}

pub fn of(workload: &Workload, route: &Route, samples: &[Sample], injections: &[Injection]) -> Vec<Advice> {
    let Some(container) = serving(workload, &route.target_port) else { return Vec::new() };
    let own = || injections.iter().filter(|injection| injection.is_measured() && is_about(injection, workload, route));
    let failures = |kinds: &'static [Kind]| {
        let hits = own().filter(|injection| kinds.contains(&injection.kind));
        hits.flat_map(|hit| {
            during(samples, hit, injections)
                .iter()
                .filter(|sample| sample.error.is_some())
                .map(|sample| sample.at.saturating_sub(hit.from))
        })
    };
    let patch = |finding, field, value| change(workload, &route.namespace, &container.name, finding, field, value);
    let mut advice = Vec::new();

    let outages = [Kind::Delete, Kind::Kill, Kind::Pause].into_iter().filter_map(|kind| {
        let outages = own().filter(|hit| hit.kind == kind).map(|hit| summary(during(samples, hit, injections)).longest_outage);
        Some(format!("{} per {}", seconds(outages.max().filter(|outage| *outage > 0)?), word(&kind)))
    });
    let outages: Vec<String> = outages.collect();
    if workload.replicas == Some(1) && !outages.is_empty() {
        advice.push(more_replicas(workload, &route.namespace, &outages.join(", ")));
    }

    let (replaced, hung) = (failures(&[Kind::Delete, Kind::Kill]).count(), failures(&[Kind::Pause]).count());
    let quick = json!({"periodSeconds": 1, "failureThreshold": 2});
    let new_probe = |finding: String| {
        let connects = (hung == 0).then(|| ("tcpSocket", json!({"port": route.target_port})));
        let Some((field, handler)) = route.handler(container).or(connects) else {
            return workload.advice(finding, route.needed_probe());
        };
        let mut probe = quick.clone();
        if container.readiness_probe.is_some() {
            probe["tcpSocket"] = Value::Null;
        }
        probe[field] = handler;
        patch(finding, "readinessProbe", probe)
    };
    match &container.readiness_probe {
        None if replaced + hung > 0 => {
            let parts =
                [(replaced, "pods were replaced or restarted"), (hung, "a pod hung")].into_iter().filter(|(count, _)| *count > 0);
            let parts: Vec<String> =
                parts.map(|(count, when)| format!("{} failed while {when}", counted(count, "request"))).collect();
            let finding = format!("no readiness probe: {}", parts.join(", and "));
            advice.push(new_probe(finding));
        }
        Some(probe) if hung > 0 && probe.tcp_socket.is_some() => {
            advice.push(new_probe(format!("a tcpSocket probe does not notice a hung pod: {} failed", counted(hung, "request"))));
        }
        Some(probe) if hung > 0 => {
            let time = probe.period_seconds.unwrap_or(10).saturating_mul(probe.failure_threshold.unwrap_or(3));
            if time > SLOW_PROBE {
                let finding =
                    format!("the readiness probe needs {time} s to notice a hung pod: {} failed", counted(hung, "request"));
                advice.push(patch(finding, "readinessProbe", quick));
            }
        }
        _ => {}
    }

    let early = failures(&[Kind::Delete]).filter(|after| *after < ENDPOINT_LAG).count();
    if early > 0 && container.lifecycle.as_ref().is_none_or(|hooks| hooks.pre_stop.is_none()) {
        let finding =
            format!("no preStop hook: {} failed within {} of a deletion", counted(early, "request"), seconds(ENDPOINT_LAG));
        advice.push(patch(finding, "lifecycle", json!({"preStop": {"sleep": {"seconds": 3}}})));
    }
    advice
}

#[cfg(test)]
mod tests {
    use super::super::workloads::samples::{autoscaler, claim, pod, with_volume};
    use super::*;
    use crate::fault::Fault;
    use crate::order::Effect;

    /// A deletion at 1 s and a pause from 5 to 8 s; each mark is the request of one second.
    fn advice(workload: &Workload, target: &str, marks: &str) -> Vec<Advice> {
        advice_if(true, workload, target, marks)
    }

    fn advice_if(suits_probe: bool, workload: &Workload, target: &str, marks: &str) -> Vec<Advice> {
        let request =
            Request { protocol: Protocol::Http { path: "/".into(), headers: [].into() }, tls: false, host: "web".into() };
        let route =
            Route { namespace: "a".into(), service: "web".into(), target_port: IntOrString::Int(80), request, suits_probe };
        let sample = |(at, mark): (u64, char)| Sample { at: at * SECOND, took: 1, error: (mark == 'x').then(String::new) };
        let injections = [(Kind::Delete, 1, 1), (Kind::Pause, 5, 8)].map(|(kind, from, to)| {
            let fault = Fault { kind, target: target.parse().ok(), ..Fault::default() };
            Injection { to: to * SECOND, effect: Effect::Measured(String::new()), ..Injection::new(&fault, from * SECOND) }
        });
        of(workload, &route, &(0..).zip(marks.chars()).map(sample).collect::<Vec<_>>(), &injections)
    }

    fn findings(replicas: u64, container: Value, target: &str, marks: &str) -> Vec<String> {
        let spec = json!({"replicas": replicas, "template": {"spec": {"containers": [container]}}});
        let workload = Workload::new("deployment", &json!({"metadata": {"name": "web"}, "spec": spec}), &[], &[], &[]).unwrap();
        advice(&workload, target, marks).into_iter().map(|advice| advice.finding).collect()
    }

    /// Those for one replica, the readiness probe and the preStop hook.
    fn remedies(workload: &Workload) -> [String; 3] {
        let all = advice(workload, &workload.owner.to_string(), ".xx..xxx..");
        for advice in all.iter().filter(|advice| advice.remedy.starts_with("kubectl ")) {
            assert!(advice.is_command);
            balsa_terminal::assert_pastable(&balsa_terminal::Text::command(&advice.remedy, ""), |_| true);
        }
        all.into_iter().map(|advice| advice.remedy).collect::<Vec<_>>().try_into().unwrap()
    }

    #[test]
    fn the_remedy_for_a_hung_pod_is_never_a_tcp_probe() {
        let remedy = |suits_probe, probe: Value| {
            let containers = json!({"containers": [{"name": "a", "readinessProbe": probe}]});
            let workload = with_volume("deployment", json!({"emptyDir": {}}), pod(containers));
            advice_if(suits_probe, &workload, "deployment/db", ".....xxx..").pop().unwrap().remedy
        };
        assert!(remedy(false, Value::Null).starts_with("use a readinessProbe with httpGet on a path"));
        let replaced = remedy(true, json!({"tcpSocket": {"port": 80}}));
        assert!(replaced.contains(r#""tcpSocket":null"#) && replaced.contains("httpGet"), "{replaced}");
    }

    #[test]
    fn the_remedy_with_a_hook_makes_room_for_it_in_the_grace_period() {
        let hook_remedy = |grace: i64| {
            let [_, _, hook] = remedies(&with_volume(
                "deployment",
                json!({"emptyDir": {}}),
                pod(json!({"terminationGracePeriodSeconds": grace})),
            ));
            hook
        };
        assert!(hook_remedy(0).contains(r#""terminationGracePeriodSeconds":4"#), "{}", hook_remedy(0));
        assert!(!hook_remedy(30).contains("terminationGracePeriodSeconds"));
    }

    #[test]
    fn no_remedy_adds_pods_to_a_workload_that_keeps_data() {
        let cases = [
            ("deployment", claim("ReadWriteOnce")),
            ("deployment", claim("ReadWriteMany")),
            ("deployment", claim("ReadWriteOncePod")),
            ("deployment", json!({"persistentVolumeClaim": {"claimName": "ReadWriteOncePod", "readOnly": true}})),
            ("deployment", json!({"hostPath": {"path": "/srv"}})),
            ("statefulset", json!({"emptyDir": {}})),
        ];
        for (kind, volume) in cases {
            let mut workload = with_volume(kind, volume, json!({}));
            for autoscaler in [None, Some(autoscaler(kind, "db", 2))] {
                workload.autoscaler = autoscaler;
                let [replicas, ..] = remedies(&workload);
                assert!(!replicas.contains("kubectl"), "{replicas}");
            }
        }
    }

    #[test]
    fn more_replicas_are_set_where_they_last() {
        let mut workload = with_volume("deployment", json!({"configMap": {"name": "c"}}), json!({}));
        assert_eq!(remedies(&workload)[0], "kubectl -n a scale deployment/db --replicas=3");
        for (max, patched) in [(2, 3), (10, 10)] {
            workload.autoscaler = Some(autoscaler("Deployment", "db", max));
            let patch = json!({"spec": {"minReplicas": 3, "maxReplicas": patched}});
            assert_eq!(remedies(&workload)[0], format!("kubectl -n a patch hpa/auto -p '{patch}'"));
        }
        let owner =
            json!([{"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "name": "s", "uid": "u", "controller": true}]);
        workload.autoscaler.as_mut().unwrap().metadata.owner_references = serde_json::from_value(owner).unwrap();
        assert_eq!(remedies(&workload)[0], "raise the minimum to 3 in ScaledObject/s, which controls hpa/auto");
    }

    #[test]
    fn no_remedy_starts_a_rollout_with_two_writers() {
        let patches = |volume, patch| remedies(&with_volume("deployment", volume, patch))[1..].to_vec();
        for mode in ["ReadWriteOnce", "ReadWriteOncePod"] {
            assert!(patches(claim(mode), json!({})).iter().all(|patch| patch.contains(r#""type":"Recreate""#)));
        }
        assert!(patches(json!({"emptyDir": {}}), json!({})).iter().all(|patch| !patch.contains("strategy")));
        let no_grace = pod(json!({"terminationGracePeriodSeconds": 0}));
        assert!(patches(claim("ReadWriteOnce"), no_grace).iter().all(|patch| !patch.contains("kubectl")));
    }

    #[test]
    fn advice_needs_both_a_gap_in_the_specification_and_failures_that_fit_it() {
        let (bare, probed) = (json!({"name": "a"}), json!({"name": "a", "readinessProbe": {}}));
        let all = [
            "one replica: an outage of up to 2.0 s per delete, 3.0 s per pause. If its pods can run side by side:",
            "no readiness probe: 2 requests failed while pods were replaced or restarted, and 3 requests failed while a pod hung",
            "no preStop hook: 2 requests failed within 2.0 s of a deletion",
        ];
        assert_eq!(findings(1, bare.clone(), "deployment/web", ".xx..xxx.."), all);
        assert_eq!(
            findings(3, probed, "service/web", ".....x.x.."),
            ["the readiness probe needs 30 s to notice a hung pod: 2 requests failed"]
        );
        assert!(findings(1, bare.clone(), "deployment/web", "..........").is_empty());
        assert!(findings(1, bare, "deployment/other", ".xx..xxx..").is_empty());
    }
}
