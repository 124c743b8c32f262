//! Default StorageClasses and IngressClasses, and the class of an Ingress.

use std::cmp::Reverse;

use k8s_openapi::api::networking::v1::{Ingress, IngressClass};

/// The annotations that mark a default StorageClass.
pub const DEFAULT_STORAGE: [&str; 2] =
    ["storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class"];
/// The annotation that marks a default IngressClass.
pub const DEFAULT_INGRESS: &str = "ingressclass.kubernetes.io/is-default-class";
/// The annotation for the class of an Ingress from before there was a field for it.
pub const OLD_INGRESS: &str = "kubernetes.io/ingress.class";
/// `spec.controller` of the IngressClasses that Balsa serves.
pub const INGRESS_CONTROLLER: &str = "balsa.dev/ingress";
/// `spec.controllerName` of the GatewayClasses that Balsa serves.
pub const GATEWAY_CONTROLLER: &str = "balsa.dev/gateway";

/// Whether one of these annotations marks a class as a default.
pub fn is_default<'a>(marks: &[&str], annotation: impl Fn(&str) -> Option<&'a str>) -> bool {
    marks.iter().any(|mark| annotation(mark) == Some("true"))
}

/// Of several defaults, each with its creation time and its name: the newest, then the first by name.
pub fn preferred<'a, T: Ord>(defaults: impl Iterator<Item = (T, &'a str)>) -> Option<String> {
    defaults.map(|(created, name)| (Reverse(created), name)).min().map(|(_, name)| name.to_owned())
}

/// The class that an Ingress names.
pub fn named_by(ingress: &Ingress) -> Option<&str> {
    let field = ingress.spec.as_ref().and_then(|spec| spec.ingress_class_name.as_ref());
    field.or_else(|| ingress.metadata.annotations.as_ref()?.get(OLD_INGRESS)).map(String::as_str)
}

/// Whether a class applies to an Ingress that names this class, or none.
pub fn applies(class: &IngressClass, named: Option<&str>) -> bool {
    match named {
        Some(_) => class.metadata.name.as_deref() == named,
        None => is_default(&[DEFAULT_INGRESS], |key| Some(class.metadata.annotations.as_ref()?.get(key)?)),
    }
}
