//! Makes the proxy's table from Ingress objects, with a warning for everything that is ignored. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use balsa_api::classes::{DEFAULT_INGRESS as DEFAULT_CLASS, INGRESS_CONTROLLER as CONTROLLER};
use balsa_api::classes::{applies, named_by};
use balsa_api::ingress::allows_external_port;
use balsa_routes::table::{Certificate, Route, ServicePort, Table};
use k8s_openapi::api::core::v1::{Secret, Service};
use k8s_openapi::api::networking::v1::{HTTPIngressPath, Ingress, IngressBackend, IngressClass, IngressRule, ServiceBackendPort};

use crate::common::{Key, Note};

/// Domains of the annotations that configure other ingress controllers.
const FOREIGN: [&str; 6] = ["ingress.kubernetes.io", "nginx.org", "nginx.com", "haproxy.org", "konghq.com", "projectcontour.io"];
/// The limit of the table's JSON, bytes: a Secret holds 1 MiB.
pub const MAX_TABLE: usize = 1_000_000;

/// Warnings, each with its Ingress.
pub type Notes = Vec<(Key, Note)>;

/// Ingresses of our classes, the oldest first: of two that say the same it counts. Those of a class that does not exist get a
/// warning.
pub fn ours(ingresses: &[Arc<Ingress>], classes: &[Arc<IngressClass>]) -> (Vec<Arc<Ingress>>, Notes) {
    let is_ours = |class: &IngressClass| class.spec.as_ref().and_then(|spec| spec.controller.as_deref()) == Some(CONTROLLER);
    let (mut found, mut notes) = (Vec::new(), Vec::new());
    for ingress in ingresses.iter().filter(|ingress| ingress.metadata.deletion_timestamp.is_none()) {
        let named = named_by(ingress);
        let own: Vec<_> = classes.iter().filter(|class| applies(class, named)).collect();
        if let Some(name) = named.filter(|_| own.is_empty()) {
            let text = format!("there is no IngressClass {name:?}: install its controller, or use the class balsa");
            notes.push((Key::of(&ingress.metadata), Note::warning("IngressClassNotFound", text)));
        } else if !own.is_empty() && own.iter().all(|class| is_ours(class)) {
            found.push(ingress.clone());
        }
    }
    found.sort_by_key(|ingress| (ingress.metadata.creation_timestamp.clone(), Key::of(&ingress.metadata)));
    (found, notes)
}

/// The Secrets that hold certificates.
pub fn secrets(ingresses: &[Arc<Ingress>]) -> BTreeSet<Key> {
    let of = |ingress: &Arc<Ingress>| {
        let namespace = ingress.metadata.namespace.clone().unwrap_or_default();
        let tls = ingress.spec.iter().flat_map(|spec| spec.tls.iter().flatten()).filter_map(|tls| tls.secret_name.clone());
        tls.map(|name| Key { namespace: namespace.clone(), name }).collect::<Vec<_>>()
    };
    ingresses.iter().flat_map(of).collect()
}

/// A route to a backend, without host and path; or why there is none.
fn route_to(backend: &IngressBackend, namespace: &str, services: &BTreeMap<Key, Arc<Service>>) -> Result<Route, String> {
    let named = backend.service.as_ref().ok_or("a backend that is a resource is not supported: name a Service")?;
    route_to_service(&Key::new(namespace, &named.name), &named.port.clone().unwrap_or_default(), services)
}

/// The same for a port of a Service.
pub fn route_to_service(key: &Key, wanted: &ServiceBackendPort, services: &BTreeMap<Key, Arc<Service>>) -> Result<Route, String> {
    let spec = services.get(key).and_then(|service| service.spec.as_ref()).ok_or_else(|| format!("there is no Service {key}"))?;
    let mut ports = spec.ports.iter().flatten().filter(|port| is_tcp(port.protocol.as_deref()));
    let port = ports.find(|port| if wanted.name.is_some() { port.name == wanted.name } else { Some(port.port) == wanted.number });
    let external = spec.external_name.as_ref().filter(|_| spec.type_.as_deref() == Some("ExternalName"));
    let number = port.map(|port| port.port).or_else(|| external.and(wanted.number)).ok_or_else(|| {
        let shown = wanted.name.clone().or_else(|| Some(wanted.number?.to_string())).unwrap_or_default();
        format!("the Service {key} has no TCP port {shown}")
    })?;
    if external.is_some() && !allows_external_port(number) {
        return Err(format!("the ExternalName {key} may not lead to port {number}, which the control plane or nodes use"));
    }
    let host = match (external, spec.cluster_ip.as_deref()) {
        (Some(name), _) => name.clone(),
        (None, None | Some("" | "None")) => format!("{}.{}.svc", key.name, key.namespace),
        (None, Some(address)) if address.contains(':') => format!("[{address}]"),
        (None, Some(address)) => address.to_owned(),
    };
    let protocol = port.and_then(|port| port.app_protocol.as_deref()).unwrap_or_default();
    if matches!(protocol, "https" | "kubernetes.io/wss") {
        return Err(format!(
            "port {number} of the Service {key} has the appProtocol {protocol}: TLS to backends is not supported"
        ));
    }
    let service = port.filter(|_| external.is_none());
    Ok(Route {
        backend: format!("{host}:{number}"),
        service: service.map(|port| ServicePort { name: key.to_string(), port: port.name.clone().unwrap_or_default() }),
        external_namespace: external.map(|_| key.namespace.clone()).unwrap_or_default(),
        h2c: matches!(protocol, "kubernetes.io/h2c" | "h2c" | "grpc"),
        ..Route::default()
    })
}

pub fn is_tcp(protocol: Option<&str>) -> bool {
    protocol.is_none_or(|protocol| protocol == "TCP")
}

/// Whether a path looks like a regular expression.
pub fn is_pattern(path: &str) -> bool {
    path.contains(['*', '(', '[', '^', '$', '|', '?', '\\'])
}

/// The bytes that an entry takes in a JSON list.
pub fn json_size(entry: &impl serde::Serialize) -> usize {
    serde_json::to_vec(entry).map_or(0, |text| text.len() + 1)
}

/// The certificate of a Secret, or what is wrong with the Secret.
pub fn certificate(secret: Option<&Arc<Secret>>) -> Result<Certificate, String> {
    let data = secret.ok_or("does not exist")?.data.clone().unwrap_or_default();
    let text = |name: &str| {
        data.get(name).map(|bytes| String::from_utf8_lossy(&bytes.0).into_owned()).ok_or_else(|| format!("has no {name}"))
    };
    let (chain, key) = (text("tls.crt")?, text("tls.key")?);
    balsa_routes::certificate::certified(&chain, &key).map_err(|error| format!("is invalid ({error:#})"))?;
    Ok(Certificate { hosts: Vec::new(), chain, key })
}

/// A table in the making.
struct Builder<'a> {
    services: &'a BTreeMap<Key, Arc<Service>>,
    secrets: &'a BTreeMap<Key, Arc<Secret>>,
    table: Table,
    notes: Notes,
    /// Bytes of the table so far.
    size: usize,
    /// Which Ingress has a host, a path and its exactness.
    owners: BTreeMap<(String, String, bool), Key>,
    /// The certificates of the table, by Secret and by whether they are for all hosts.
    certificates: BTreeMap<(Key, bool), usize>,
}

impl Builder<'_> {
    fn warn(&mut self, ingress: &Key, reason: &str, text: String) {
        let note = (ingress.clone(), Note::warning(reason, text));
        if !self.notes.iter().rev().take_while(|(key, _)| key == ingress).any(|earlier| *earlier == note) {
            self.notes.push(note);
        }
    }

    fn fits(&mut self, ingress: &Key, entry: &impl serde::Serialize) -> bool {
        let size = self.size + json_size(entry);
        if size > MAX_TABLE {
            let text = "routes or certificates are left out: those of all Ingresses together are limited to 1 MB".to_owned();
            self.warn(ingress, "TableFull", text);
            return false;
        }
        self.size = size;
        true
    }

    fn add_route(&mut self, ingress: &Key, backend: &IngressBackend, place: Route) {
        let route = route_to(backend, &ingress.namespace, self.services).unwrap_or_else(|problem| {
            self.warn(ingress, "BackendNotFound", problem.clone());
            // The route stays, so that the response says what is wrong.
            Route { problem: Some(problem), ..Route::default() }
        });
        let route = Route { host: place.host, path: place.path, exact: place.exact, fallback: place.fallback, ..route };
        if self.fits(ingress, &route) {
            self.table.routes.push(route);
        }
    }

    fn add_path(&mut self, ingress: &Key, host: &str, rule: &HTTPIngressPath) {
        let (path, exact) = (rule.path.as_deref().filter(|path| !path.is_empty()).unwrap_or("/"), rule.path_type == "Exact");
        if is_pattern(path) {
            let text = format!("the path {path:?} is matched literally: patterns are not supported, use the pathType Prefix");
            self.warn(ingress, "UnsupportedPath", text);
        }
        let place = (host.to_owned(), if exact { path } else { path.trim_end_matches('/') }.to_owned(), exact);
        if let Some(owner) = self.owners.get(&place) {
            return self.warn(
                ingress,
                "DuplicateRule",
                format!("the rule for {host}{path} is ignored: the Ingress {owner} has it first"),
            );
        }
        self.owners.insert(place, ingress.clone());
        self.add_route(ingress, &rule.backend, Route { host: host.to_owned(), path: path.to_owned(), exact, ..Route::default() });
    }

    /// A Secret is in the table once, however many Ingresses name it.
    fn add_certificate(&mut self, ingress: &Key, name: &str, hosts: &[String]) {
        let place = (Key::new(&ingress.namespace, name), hosts.is_empty());
        if !self.certificates.contains_key(&place) {
            match certificate(self.secrets.get(&place.0)) {
                Ok(certificate) if self.fits(ingress, &certificate) => self.table.certificates.push(certificate),
                Ok(_) => return,
                Err(problem) => {
                    let text = format!("the Secret {} {problem}: its hosts get a self-signed certificate", place.0);
                    return self.warn(ingress, "InvalidCertificate", text);
                }
            }
            self.certificates.insert(place.clone(), self.table.certificates.len() - 1);
        }
        // Without hosts it would be for all.
        self.size += hosts.iter().map(|host| host.len() + 3).sum::<usize>();
        self.table.certificates[self.certificates[&place]].hosts.extend_from_slice(hosts);
    }

    fn check_annotations(&mut self, key: &Key, ingress: &Ingress) {
        let is_foreign =
            |name: &&str| name.split_once('/').is_some_and(|(domain, _)| FOREIGN.iter().any(|own| domain.ends_with(own)));
        let foreign: Vec<&str> =
            ingress.metadata.annotations.iter().flatten().map(|(name, _)| name.as_str()).filter(is_foreign).collect();
        if !foreign.is_empty() {
            self.warn(
                key,
                "UnsupportedAnnotation",
                format!("annotations of other controllers are ignored: {}", foreign.join(", ")),
            );
        }
    }
}

pub fn rules(ingress: &Ingress) -> &[IngressRule] {
    ingress.spec.as_ref().and_then(|spec| spec.rules.as_deref()).unwrap_or_default()
}

/// The table, and what it ignores.
///
/// A request that fits no rule goes to the default backend of an Ingress that names its host, else of one without rules, else of any.
pub fn table(
    ingresses: &[Arc<Ingress>],
    services: &BTreeMap<Key, Arc<Service>>,
    secrets: &BTreeMap<Key, Arc<Secret>>,
) -> (Table, Notes) {
    let (table, notes, size, owners, certificates) = Default::default();
    let mut builder = Builder { services, secrets, table, notes, size, owners, certificates };
    for ingress in ingresses {
        let key = Key::of(&ingress.metadata);
        builder.check_annotations(&key, ingress);
        for IngressRule { host, http } in rules(ingress) {
            http.iter()
                .flat_map(|http| &http.paths)
                .for_each(|path| builder.add_path(&key, host.as_deref().unwrap_or_default(), path));
        }
    }
    let default_of = |ingress: &Ingress| ingress.spec.as_ref()?.default_backend.clone();
    let mut defaults: Vec<_> = ingresses.iter().filter_map(|ingress| Some((ingress, default_of(ingress)?))).collect();
    defaults.sort_by_key(|(ingress, _)| !rules(ingress).is_empty());
    for (ingress, backend) in defaults {
        let hosts: BTreeSet<&str> = rules(ingress).iter().filter_map(|rule| rule.host.as_deref()).chain([""]).collect();
        for host in hosts {
            let place = Route { host: host.to_owned(), path: "/".to_owned(), fallback: true, ..Route::default() };
            builder.add_route(&Key::of(&ingress.metadata), &backend, place);
        }
    }
    // Last, so that a large certificate takes no route's room.
    for ingress in ingresses {
        for tls in ingress.spec.iter().flat_map(|spec| spec.tls.iter().flatten()) {
            if let Some(name) = tls.secret_name.as_deref().filter(|name| !name.is_empty()) {
                builder.add_certificate(&Key::of(&ingress.metadata), name, tls.hosts.as_deref().unwrap_or_default());
            }
        }
    }
    (builder.table, builder.notes)
}
