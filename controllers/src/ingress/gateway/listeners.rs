//! What keeps a GatewayClass, a Gateway or a listener from being served.

use std::collections::BTreeMap;

use balsa_routes::table::Certificate;

use super::api::{Class, GROUP, Listener, Object, Observed, Parent, Problem, problem};
use super::attach::intersect;
use crate::ingress::plan::certificate;

pub fn class_problem(class: &Class) -> Option<Problem> {
    class.parameters_ref.as_ref().map(|_| problem("InvalidParameters", "a GatewayClass's parametersRef is not supported"))
}

pub fn gateway_problem(observed: &Observed, gateway: &Parent) -> Option<Problem> {
    if gateway.infrastructure.parameters_ref.is_some() {
        Some(problem("InvalidParameters", "infrastructure.parametersRef is not supported"))
    } else if gateway.addresses.iter().any(|address| address.r#type != "IPAddress") {
        Some(problem("UnsupportedAddress", "only addresses of the type IPAddress are supported"))
    } else if !gateway.tls.is_empty() {
        Some(problem("Invalid", "spec.tls is not supported: the proxy neither checks nor presents client certificates"))
    } else {
        observed.class(&gateway.gateway_class_name).and_then(class_problem)
    }
}

/// Whether a listener cannot share its port with one of the others.
pub fn conflict<'a>(listener: &Listener, others: impl Iterator<Item = &'a Listener>) -> Option<Problem> {
    others.filter(|other| other.is_http() && other.port == listener.port).find_map(|other| {
        let text = format!("the listener {} has port {} with", other.name, other.port);
        if other.protocol == listener.protocol && other.hostname == listener.hostname {
            Some(problem("HostnameConflict", format!("{text} the same hostname")))
        } else if other.protocol != listener.protocol && (listener.is_http() || listener.protocol == "TCP") {
            Some(problem("ProtocolConflict", format!("{text} the protocol {}", other.protocol)))
        } else {
            None
        }
    })
}

/// Whether a client may reuse a connection to another of the Gateway's listeners for this one. Certificates are not compared.
pub fn tls_overlap(listener: &Listener, all: &[&Listener]) -> Option<Problem> {
    // Not by name, which is unique only within one Gateway or ListenerSet.
    let mut others = all.iter().filter(|other| !std::ptr::eq(**other, listener) && other.port == listener.port);
    let other = others.find(|other| {
        listener.protocol == "HTTPS" && other.protocol == "HTTPS" && intersect(&listener.hostname, &other.hostname)
    })?;
    Some(problem(
        "OverlappingHostnames",
        format!("the listener {} has port {} with an overlapping hostname", other.name, other.port),
    ))
}

pub fn unsupported(listener: &Listener) -> Option<Problem> {
    if !listener.is_http() {
        Some(problem("UnsupportedProtocol", format!("the protocol {} is not supported: use HTTP or HTTPS", listener.protocol)))
    } else if !listener.tls.options.is_empty() {
        Some(problem("UnsupportedValue", "tls.options are not supported"))
    } else {
        None
    }
}

pub fn unknown_kind(listener: &Listener) -> Option<Problem> {
    let named = listener.allowed_routes.kinds.iter().find(|own| !listener.kinds().iter().any(|kind| own.is(GROUP, kind)))?;
    Some(problem("InvalidRouteKinds", format!("the kind {} is not supported on this listener", named.kind)))
}

/// A listener's certificates, by `NAMESPACE/NAME` of the Secret.
pub fn certificates(
    observed: &Observed,
    parent: &Object<Parent>,
    listener: &Listener,
) -> Result<BTreeMap<String, Certificate>, Problem> {
    let invalid = |text: String| problem("InvalidCertificateRef", text);
    let mut found = BTreeMap::new();
    for reference in &listener.tls.certificate_refs {
        let key = observed.permitted(parent, reference)?;
        if !reference.is("", "Secret") {
            return Err(invalid(format!("the certificate {key} is not a Secret of the core group")));
        }
        let read = certificate(observed.secrets.get(&key)).map_err(|cause| invalid(format!("the Secret {key} {cause}")))?;
        found.insert(key.to_string(), read);
    }
    if found.is_empty() && listener.protocol == "HTTPS" {
        return Err(invalid("HTTPS needs tls.certificateRefs".to_owned()));
    }
    Ok(found)
}
