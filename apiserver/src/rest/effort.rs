//! Which work takes so long that it must not hold up the runtime's worker ([`balsa_process::blocking`]). Pure.

use std::sync::Arc;

use super::negotiate::View;
use super::view::Shown;
use crate::authz::rbac::Attributes;
use crate::request::Form;
use crate::watch_cache::object::Object;

/// So much JSON takes some milliseconds to parse, check or convert.
const LARGE_BYTES: u64 = 64 << 10;

/// Whether a request may compute for long. `body_bytes` is `None` if the length is not announced.
pub(super) fn is_heavy_request(asked: &Attributes, body_bytes: Option<u64>) -> bool {
    // Even a small request about one of these compiles all its schemas, patterns and expressions.
    let compiles = matches!(asked.group.as_str(), crate::apiextensions::GROUP | "admissionregistration.k8s.io");
    compiles || asked.path.starts_with("/openapi/") || body_bytes.is_none_or(|bytes| bytes > LARGE_BYTES)
}

/// Whether showing these objects takes long. As plain JSON they are only copied.
pub(super) fn is_heavy_answer<'a>(shown: &Shown, objects: impl IntoIterator<Item = &'a Arc<Object>>) -> bool {
    if shown.view == View::Plain && shown.form == Form::Json {
        return false;
    }
    objects.into_iter().map(|object| object.json.len() as u64).sum::<u64>() > LARGE_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leases_and_health_checks_stay_on_the_worker() {
        let of_group = |group: &str| Attributes { group: group.to_owned(), ..Attributes::default() };
        let of_path = |path: &str| Attributes { path: path.to_owned(), ..Attributes::default() };
        assert!(!is_heavy_request(&of_group("coordination.k8s.io"), Some(500)));
        assert!(!is_heavy_request(&of_path("/readyz"), Some(0)));
        assert!(is_heavy_request(&of_group("apiextensions.k8s.io"), Some(0)));
        assert!(is_heavy_request(&of_path("/openapi/v2"), Some(0)));
        assert!(is_heavy_request(&of_group(""), Some(1 << 20)));
        assert!(is_heavy_request(&of_group(""), None));
    }
}
