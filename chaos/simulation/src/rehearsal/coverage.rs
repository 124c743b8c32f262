//! Which of the user's objects the scenarios can say something about. Pure.

use std::collections::BTreeSet;

use balsa_api::cursor::{find, list, text};
use balsa_api::pod::is_terminal;
use serde_json::Value;

use super::findings::{self, Finding, Risk, Unchecked};
use super::operations::rolls_out;
use super::outage::{Health, health, slices};
use super::scenario::Outcome;
use super::state::{Id, State, WORKLOADS};
use super::{problems, review, spread};

/// Whether a Service stands for a name, or for endpoints that the manifests list.
fn leads_elsewhere(state: &State, id: &Id) -> bool {
    let service = state.get(id);
    let has_listed_endpoints =
        find(service, "spec.selector").is_null() && slices(state, id).any(|slice| !list(slice, "endpoints").is_empty());
    has_listed_endpoints || text(service, "spec.type") == "ExternalName"
}

impl Outcome {
    pub(super) fn classify(&mut self, state: &State, stored: &[Id]) {
        let by_workload = state.pods_by_workload();
        for id in stored {
            self.classify_one(state, id);
            let pods =
                Vec::from_iter(by_workload.get(id).into_iter().flatten().map(|(_, pod)| *pod).filter(|pod| !is_terminal(pod)));
            self.review.findings.extend(pods.first().into_iter().flat_map(|pod| review::workload(state, id, pod)));
            if !["DaemonSet", "Job"].contains(&id.kind.as_str())
                && let Some((spread, findings)) = spread::judge(state, id, &pods)
            {
                self.review.spread.push(spread);
                self.review.findings.extend(findings);
            }
        }
        self.review.findings.extend(findings::preemptions(state));
    }

    fn leave_unchecked(&mut self, id: &Id, sentence: String) {
        self.review.not_checked.push(Unchecked::new(id, sentence));
    }

    fn classify_one(&mut self, state: &State, id: &Id) {
        let object = state.get(id);
        if list(object, "spec.template.spec.volumes").iter().any(|volume| volume["hostPath"].is_object()) {
            self.review
                .notes
                .push(format!("{id} has a hostPath, which is assumed to exist on every node. Its data does not move."));
        }
        match id.kind.as_str() {
            "Service" if leads_elsewhere(state, id) => {
                self.review.notes.push(format!("{id} is not measured: it does not select pods."));
            }
            "Service" if health(state, id, &[]) == Health::Up => {
                self.start.services.push(id.clone());
                self.check_routes(state, id);
                self.review.findings.extend(review::service(state, id));
            }
            "PodDisruptionBudget" if !problems::guards_a_pod(state, id) => {
                self.leave_unchecked(id, format!("{id} selects no running pod: check its namespace and its selector."));
            }
            "PodDisruptionBudget" => self.review.budgets.push(id.clone()),
            "Service" => self.leave_unchecked(id, format!("{id} has no endpoint before any fault.")),
            "PersistentVolumeClaim" => {
                if let Some(why) = problems::unprovisioned(state, id) {
                    self.leave_unchecked(id, format!("{id} {why}."));
                }
            }
            "Ingress" => self.check_backends(state, id),
            "DaemonSet" if problems::wanted(state, id) == 0 => {
                self.leave_unchecked(id, format!("{id} fits no node: check its nodeSelector, affinity and tolerations."));
            }
            kind if WORKLOADS.contains(&kind) && problems::wanted(state, id) == 0 => {
                self.review.notes.push(format!("{id} has no running pod when the faults begin."));
            }
            "DaemonSet" | "Deployment" | "StatefulSet" if !rolls_out(object) => {
                self.review
                    .notes
                    .push(format!("{id} is not rolled out: it is paused, or has a partition or the strategy OnDelete."));
            }
            _ => {}
        }
    }

    fn check_backends(&mut self, state: &State, id: &Id) {
        let ingress = state.get(id);
        let paths = list(ingress, "spec.rules").iter().flat_map(|rule| list(rule, "http.paths"));
        let backends = paths.map(|path| &path["backend"]).chain([find(ingress, "spec.defaultBackend")]);
        for backend in backends.clone() {
            let service = Id::new("Service", &id.namespace, text(backend, "service.name"));
            let port = find(backend, "service.port");
            let is_it = |own: &Value| own["port"] == port["number"] || (port["name"].is_string() && own["name"] == port["name"]);
            let ports = list(state.get(&service), "spec.ports");
            if !ports.is_empty() && !ports.iter().any(is_it) {
                self.review.findings.push(Finding::new(
                    Risk::Routing,
                    id,
                    format!("leads to a port that {service} does not have"),
                ));
            }
        }
        for name in BTreeSet::from_iter(backends.filter_map(|backend| find(backend, "service.name").as_str())) {
            let service = Id::new("Service", &id.namespace, name);
            if state.get(&service).is_null() {
                self.leave_unchecked(id, format!("{id} leads to {service}, which is not in the manifests."));
            }
        }
    }

    /// A Service with endpoints may still not reach them.
    fn check_routes(&mut self, state: &State, id: &Id) {
        let service = state.get(id);
        for port in list(service, "spec.ports") {
            let mut served = slices(state, id).flat_map(|slice| list(slice, "ports"));
            if !served.any(|other| text(other, "name") == text(port, "name")) {
                self.leave_unchecked(
                    id,
                    format!("{id} has no endpoint for its targetPort {} before any fault.", port["targetPort"]),
                );
            }
        }
        if text(service, "spec.internalTrafficPolicy") == "Local" {
            self.leave_unchecked(
                id,
                format!("{id} has internalTrafficPolicy Local: whether each node has an endpoint is not measured."),
            );
        }
        if text(service, "spec.externalTrafficPolicy") == "Local" {
            self.review
                .notes
                .push(format!("{id} has externalTrafficPolicy Local: add the time in which your load balancer changes nodes."));
        }
    }
}
