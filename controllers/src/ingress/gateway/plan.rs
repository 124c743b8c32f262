//! Makes the Gateways' part of the proxy's table, their Services, and the status of each object.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use balsa_api::classes::GATEWAY_CONTROLLER;
use balsa_api::cursor::list;
use balsa_api::load_balancer::addresses;
use balsa_routes::gateway::matching::MAX_PATTERNS;
use balsa_routes::gateway::table::{self, Gateways, Port};
use balsa_routes::table::{NAME, NAMESPACE};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::discovery::v1::Endpoint;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::api::{GROUP, Listener, Object, Observed, Parent, Problem, Route, StatusPatch, problem};
use super::status::{FEATURES, condition, merged, only_if, unless};
use super::{listeners, objects, rules};
use crate::common::{Key, Note};
use crate::ingress::plan::json_size;

/// The proxy's ports for Gateways: above those for Ingresses, and below those of outgoing connections.
const PORTS: Range<u16> = 10_000..30_000;

#[derive(Default)]
pub struct Plan {
    pub table: Gateways,
    /// All Services and EndpointSlices that there should be.
    pub objects: Vec<Value>,
    /// For the statuses that have to change.
    pub statuses: Vec<StatusPatch>,
}

/// The Secrets that hold certificates.
pub fn secrets(observed: &Observed) -> BTreeSet<Key> {
    let mut all = BTreeSet::new();
    for parent in observed.ours().flat_map(|gateway| observed.parents(gateway)) {
        let references = parent.spec.listeners.iter().flat_map(|listener| &listener.tls.certificate_refs);
        all.extend(references.filter_map(|reference| observed.permitted(parent, reference).ok()));
    }
    all
}

/// A warning for each Gateway that no controller will look at.
pub fn without_class(observed: &Observed) -> Vec<(ObjectReference, Note)> {
    let warning = |gateway: &Object<Parent>| {
        let class = &gateway.spec.gateway_class_name;
        // Our own class is about to be made.
        if class == objects::CLASS || observed.class(class).is_some() {
            return None;
        }
        let text = format!("there is no GatewayClass {class:?}: install its controller, or use the class balsa");
        Some((gateway.reference(), Note::warning("GatewayClassNotFound", text)))
    };
    observed.gateways.iter().filter_map(warning).collect()
}

/// `proxy` has the proxy's ready endpoints, and `room` is the number of bytes left in its table.
pub fn plan(observed: &Observed, proxy: &[Endpoint], room: usize, now: Timestamp) -> Plan {
    let mut builder = Builder {
        observed,
        proxy,
        room,
        room_for_patterns: MAX_PATTERNS,
        now,
        plan: Plan::default(),
        accepted: BTreeMap::new(),
        attached: BTreeMap::new(),
    };
    for class in observed.classes.iter().filter(|class| class.spec.controller_name == GATEWAY_CONTROLLER) {
        let accepted = unless("Accepted", listeners::class_problem(&class.spec).as_ref());
        let features = Value::from_iter(FEATURES.split_whitespace().map(|name| json!({"name": name})));
        let conditions = merged(class, Some(class.status()), &[accepted], now);
        builder.set_status(class, json!({"conditions": conditions, "supportedFeatures": features}));
    }
    let parents = Vec::from_iter(observed.ours().flat_map(|gateway| observed.parents(gateway)));
    for (index, route) in observed.routes.iter().enumerate() {
        builder.add_route(index, route, &parents);
    }
    observed.ours().for_each(|gateway| builder.add_gateway(gateway));
    builder.plan
}

struct Builder<'a> {
    observed: &'a Observed,
    proxy: &'a [Endpoint],
    room: usize,
    /// Bytes that the proxy has left for compiled regular expressions.
    room_for_patterns: usize,
    now: Timestamp,
    plan: Plan,
    /// For the index of an observed route, its index in the table.
    accepted: BTreeMap<usize, usize>,
    /// The indexes of the observed routes that each listener serves.
    attached: BTreeMap<ListenerKey, BTreeSet<usize>>,
}

/// The kind and key of a listener's parent, and its name.
type ListenerKey = (&'static str, Key, String);

fn listener_key(parent: &Object<Parent>, listener: &Listener) -> ListenerKey {
    (parent.kind, parent.key.clone(), listener.name.clone())
}

/// One Gateway, while its listeners and those of its ListenerSets are added.
#[derive(Default)]
struct Draft<'a> {
    /// Why it is not accepted.
    refusal: Option<Problem>,
    /// Why it is not programmed.
    pending: Option<Problem>,
    /// The listeners of the Gateway and of all its ListenerSets.
    declared: Vec<&'a Listener>,
    /// The accepted listeners so far.
    listeners: Vec<&'a Listener>,
    /// By the listeners' port.
    ports: BTreeMap<u16, Port>,
}

impl<'a> Builder<'a> {
    fn set_status<Spec>(&mut self, object: &Object<Spec>, status: Value) {
        if status.as_object().into_iter().flatten().any(|(field, value)| object.status()[field] != *value) {
            self.plan.statuses.push((object.whole.clone(), status));
        }
    }

    fn reserve(&mut self, entry: &impl serde::Serialize) -> Result<(), Problem> {
        let full = || problem("TableFull", "the routes and certificates of all Ingresses and Gateways are limited to 1 MB");
        self.room = self.room.checked_sub(json_size(entry)).ok_or_else(full)?;
        Ok(())
    }

    /// Those of the listeners on which no older route of the other kind has one of the route's hosts; at least one.
    fn uncontested(
        &self,
        route: &Object<Route>,
        parent: &Object<Parent>,
        listeners: &[&Listener],
    ) -> Result<Vec<ListenerKey>, Problem> {
        let mut free = Vec::new();
        let mut rival = None;
        for listener in listeners {
            let key = listener_key(parent, listener);
            let mut older = self.attached.get(&key).into_iter().flatten().map(|index| &self.observed.routes[*index]);
            match older.find(|other| listener.is_contested(route, other)) {
                Some(other) => rival = Some(other),
                None => free.push(key),
            }
        }
        match rival {
            Some(other) if free.is_empty() => Err(problem(
                "HostnameConflict",
                format!("the older {} {} has one of its hostnames on the same listener", other.kind, other.key),
            )),
            _ => Ok(free),
        }
    }

    fn add_route(&mut self, index: usize, route: &Object<Route>, parents: &[&Object<Parent>]) {
        let mut references = Vec::new();
        for (by, written) in route.spec.parent_refs.iter().zip(list(&route.whole.value, "spec.parentRefs")) {
            if let Some(parent) = parents.iter().find(|parent| by.names(&route.key, parent)) {
                let listeners = self.observed.attach(route, by, parent);
                references.push((written, listeners.and_then(|listeners| self.uncontested(route, parent, &listeners))));
            }
        }
        let before = list(route.status(), "parents");
        let mut entries = Vec::from_iter(before.iter().filter(|entry| entry["controllerName"] != GATEWAY_CONTROLLER).cloned());
        if !references.is_empty() {
            let (rules, unresolved) = rules::of(self.observed, route, &mut self.room_for_patterns);
            let added = rules.and_then(rules::without_invalid_paths).and_then(|(rules, dropped)| {
                self.reserve(&rules)?;
                self.accepted.insert(index, self.plan.table.routes.len());
                self.plan.table.routes.push(rules);
                Ok(dropped)
            });
            for (written, listeners) in references {
                let old =
                    before.iter().find(|entry| entry["controllerName"] == GATEWAY_CONTROLLER && entry["parentRef"] == *written);
                let refusal = listeners.as_ref().err().or_else(|| added.as_ref().err());
                let mut wanted = vec![unless("Accepted", refusal), unless("ResolvedRefs", unresolved.as_ref())];
                if let (Ok(listeners), Ok(dropped)) = (&listeners, &added) {
                    for key in listeners {
                        self.attached.entry(key.clone()).or_default().insert(index);
                    }
                    wanted.extend(only_if("PartiallyInvalid", dropped.as_ref()));
                }
                let conditions = merged(route, old, &wanted, self.now);
                entries.push(json!({"parentRef": written, "controllerName": GATEWAY_CONTROLLER, "conditions": conditions}));
            }
        }
        // The order does not count: another controller may prefer its own.
        if entries.len() != before.len() || entries.iter().any(|entry| !before.contains(entry)) {
            self.set_status(route, json!({"parents": entries}));
        }
    }

    /// The addresses at which a Gateway answers, or why it does not.
    fn addresses(&self, gateway: &Object<Parent>) -> Result<Vec<&'a str>, Problem> {
        let key = objects::service_key(&gateway.key);
        let service = self.observed.services.get(&key);
        let present = service.map(|service| addresses(service)).unwrap_or_default();
        let mut asked = gateway.spec.addresses.iter().map(|address| address.value.as_str());
        if service.is_some_and(|service| objects::hash_of(&service.metadata).is_none()) {
            Err(problem("NoResources", format!("the Service {key} belongs to something else: rename it or the Gateway")))
        } else if self.proxy.is_empty() {
            Err(problem("Pending", format!("the Deployment {NAMESPACE}/{NAME} has no ready pod")))
        } else if present.is_empty() {
            Err(problem("AddressNotAssigned", format!("the Service {key} has no load balancer address")))
        } else if let Some(missing) = asked.find(|address| !address.is_empty() && !present.contains(address)) {
            Err(problem(
                "AddressNotUsable",
                format!("cannot use {missing}: a Gateway gets one free address of the load balancers' range"),
            ))
        } else {
            Ok(present)
        }
    }

    fn add_gateway(&mut self, gateway: &'a Object<Parent>) {
        let refusal = listeners::gateway_problem(self.observed, &gateway.spec);
        let addresses = self.addresses(gateway);
        let declared = self.observed.parents(gateway).into_iter().flat_map(|parent| &parent.spec.listeners).collect();
        let mut draft = Draft { refusal, pending: addresses.clone().err(), declared, ..Draft::default() };
        let (mut status, _) = self.add_parent(gateway, &mut draft);
        let (allowed, others) = self.observed.sets_of(gateway);
        let mut attached = 0;
        for set in allowed {
            let (status, is_accepted) = self.add_parent(set, &mut draft);
            attached += usize::from(is_accepted);
            self.set_status(set, status);
        }
        for set in others {
            let text = format!("allowedListeners of the Gateway {} does not include this namespace", gateway.key);
            let wanted = ["Accepted", "Programmed"].map(|kind| condition(kind, false, "NotAllowed", &text));
            self.set_status(set, json!({"conditions": merged(set, Some(set.status()), &wanted, self.now), "listeners": null}));
        }
        status["addresses"] =
            addresses.into_iter().flatten().map(|address| json!({"type": "IPAddress", "value": address})).collect();
        // Older versions of the API have neither field.
        status["attachedListenerSets"] = json!(gateway.spec.allowed_listeners.as_ref().map(|_| attached));
        self.set_status(gateway, status);
        let mut targets = BTreeMap::new();
        for (number, port) in draft.ports {
            // Derived from the name, so that it stays while other Gateways come and go.
            let hash = Sha256::digest(format!("{}:{number}", gateway.key));
            let mut candidates = PORTS.cycle().skip(u16::from_be_bytes([hash[0], hash[1]]).into()).take(PORTS.len());
            let Some(target) = candidates.find(|target| !self.plan.table.ports.contains_key(target)) else { break };
            self.plan.table.ports.insert(target, Port { gateway: gateway.key.to_string(), number, ..port });
            targets.insert(number, target);
        }
        let present = self.observed.services.get(&objects::service_key(&gateway.key));
        if !targets.is_empty() && present.is_none_or(|service| objects::hash_of(&service.metadata).is_some()) {
            self.plan.objects.extend(objects::of_gateway(gateway, &targets, self.proxy));
        }
    }

    /// Adds the listeners of a Gateway or ListenerSet. Returns its status, and whether it is accepted.
    fn add_parent(&mut self, parent: &'a Object<Parent>, draft: &mut Draft<'a>) -> (Value, bool) {
        let mut statuses = Vec::new();
        let mut failures = Vec::new();
        for listener in &parent.spec.listeners {
            let (status, failure) = self.add_listener(parent, listener, draft);
            statuses.push(status);
            failures.extend(failure.map(|failure| format!("listener {}: {}", listener.name, failure.message)));
        }
        let invalid = failures.first().map(|text| problem("ListenersNotValid", text));
        let refusal = draft.refusal.clone().or_else(|| invalid.clone().filter(|_| failures.len() == statuses.len()));
        let accepted = match (&refusal, invalid) {
            (None, Some(invalid)) => condition("Accepted", true, invalid.reason, &invalid.message),
            _ => unless("Accepted", refusal.as_ref()),
        };
        let programmed = unless("Programmed", refusal.as_ref().or(draft.pending.as_ref()));
        let conditions = merged(parent, Some(parent.status()), &[accepted, programmed], self.now);
        (json!({"conditions": conditions, "listeners": statuses}), refusal.is_none())
    }

    /// Returns the listener's status, and why it is not served.
    fn add_listener(
        &mut self,
        parent: &'a Object<Parent>,
        listener: &'a Listener,
        draft: &mut Draft<'a>,
    ) -> (Value, Option<Problem>) {
        // Within one object, neither side of a conflict wins.
        let siblings = parent.spec.listeners.iter().filter(|other| other.name != listener.name);
        let conflict = listeners::conflict(listener, draft.listeners.iter().copied().chain(siblings));
        let refusal = conflict.clone().or_else(|| listeners::unsupported(listener));
        if refusal.is_none() {
            draft.listeners.push(listener);
        }
        let mut entry = table::Listener { hostname: listener.hostname.clone(), ..table::Listener::default() };
        for index in self.attached.remove(&listener_key(parent, listener)).unwrap_or_default() {
            let route = &self.observed.routes[index];
            let hostnames = if route.spec.hostnames.is_empty() { vec![String::new()] } else { route.spec.hostnames.clone() };
            entry.routes.extend(self.accepted.get(&index).map(|index| (*index, hostnames)));
        }
        let attached = entry.routes.len();
        let certificates = listeners::certificates(self.observed, parent, listener);
        let unresolved = certificates.as_ref().err().cloned().or_else(|| listeners::unknown_kind(listener));
        let served = refusal.clone().or_else(|| draft.refusal.clone()).map_or(certificates, Err).and_then(|mut certificates| {
            entry.certificates = certificates.keys().cloned().collect();
            certificates.retain(|name, _| !self.plan.table.certificates.contains_key(name));
            self.reserve(&(&entry, &certificates))?;
            self.plan.table.certificates.extend(certificates);
            let port = draft.ports.entry(listener.port).or_default();
            port.is_secure = listener.protocol == "HTTPS";
            port.listeners.push(entry);
            Ok(())
        });
        let failure = served.err();
        let mut wanted = vec![
            unless("Accepted", refusal.as_ref()),
            unless("Programmed", failure.as_ref().or(draft.pending.as_ref())),
            unless("ResolvedRefs", unresolved.as_ref()),
            match conflict {
                Some(conflict) => condition("Conflicted", true, conflict.reason, &conflict.message),
                None => condition("Conflicted", false, "NoConflicts", ""),
            },
        ];
        wanted.extend(only_if("OverlappingTLSConfig", listeners::tls_overlap(listener, &draft.declared).as_ref()));
        let before = list(parent.status(), "listeners").iter().find(|old| old["name"] == listener.name);
        let conditions = merged(parent, before, &wanted, self.now);
        let kinds = Value::from_iter(listener.kinds().iter().map(|kind| json!({"group": GROUP, "kind": kind})));
        (json!({"name": listener.name, "supportedKinds": kinds, "attachedRoutes": attached, "conditions": conditions}), failure)
    }
}
