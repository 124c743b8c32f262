//! Checks of a request's query parameters, and the deprecated `/watch/` paths. Pure.

use balsa_api::field::FieldError;
use balsa_api::meta::GroupVersionKind;
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::query::Query;

const MAX_MANAGER: usize = 128;

/// 422 or 400 for parameters that `verb` does not accept.
pub(super) fn check(verb: &str, is_apply: bool, query: &Query) -> ApiResult<()> {
    let (options, finding) = match verb {
        "create" => ("CreateOptions", manager(query)),
        "update" => ("UpdateOptions", manager(query)),
        "patch" if query.has("force") && !is_apply => {
            ("PatchOptions", Some(FieldError::forbidden("force", "may not be specified for non-apply patch")))
        }
        "patch" => ("PatchOptions", manager(query)),
        "get" if query.flag("export") => {
            return Err(ApiError::bad_request("the export parameter, deprecated since v1.14, is no longer supported"));
        }
        "list" | "watch" => {
            number(query, "timeoutSeconds")?;
            let conflicts = !query.get("continue").is_empty() && !query.get("resourceVersionMatch").is_empty();
            let detail = "resourceVersionMatch is forbidden when continue is provided";
            ("ListOptions", conflicts.then(|| FieldError::forbidden("resourceVersionMatch", detail)))
        }
        _ => return Ok(()),
    };
    finding.map_or(Ok(()), |finding| Err(ApiError::invalid(&GroupVersionKind::new("meta.k8s.io", "v1", options), "", &[finding])))
}

/// A parameter that counts something. Absent or negative, it is 0.
pub(super) fn number(query: &Query, name: &str) -> ApiResult<usize> {
    match query.get(name) {
        "" => Ok(0),
        text => match text.parse::<i64>() {
            Ok(number) => Ok(usize::try_from(number).unwrap_or(0)),
            Err(_) => Err(ApiError::bad_request(format!("{name}: {text:?} is not a number"))),
        },
    }
}

fn manager(query: &Query) -> Option<FieldError> {
    let name = query.get("fieldManager");
    if name.len() > MAX_MANAGER {
        return Some(FieldError::too_long("fieldManager", MAX_MANAGER));
    }
    let (at, bad) = name.char_indices().find(|(_, character)| character.is_control())?;
    Some(FieldError::invalid("fieldManager", name, &format!("invalid character U+{:04X} (at position {at})", u32::from(bad))))
}

/// For `/api/v1/watch/pods` and the like: the path and query that ask for the same watch today.
pub(super) fn old_watch(path: &str, query: &str) -> Option<(String, String)> {
    let mut parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let at = match parts.as_slice() {
        ["api", _, "watch", _, ..] => 2,
        ["apis", _, _, "watch", _, ..] => 3,
        _ => return None,
    };
    parts.remove(at);
    let mut query = format!("watch=true&{query}");
    // RESOURCE/NAME or namespaces/NAMESPACE/RESOURCE/NAME
    if (parts.len() - at).is_multiple_of(2) {
        let name = parts.pop()?;
        if name.contains(['&', ',', '=', '+']) {
            return None;
        }
        query = format!("fieldSelector=metadata.name%3D{name}&{query}");
    }
    Some((format!("/{}", parts.join("/")), query))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_parameters_are_refused() {
        let code = |verb: &str, query: &str| check(verb, false, &Query::parse(query)).err().map(|error| error.code);
        assert_eq!([code("create", "fieldManager=a+b"), code("list", "timeoutSeconds=-1"), code("get", "force=1")], [None; 3]);
        assert_eq!([code("update", "fieldManager=a%00"), code("patch", "force=false")], [Some(422); 2]);
        assert_eq!(code("create", &format!("fieldManager={}", "m".repeat(129))), Some(422));
        assert_eq!(code("watch", "timeoutSeconds=x"), Some(400));
    }

    #[test]
    fn old_paths_are_watches() {
        let today = |path: &str| old_watch(path, "a=b").map(|(path, query)| format!("{path}?{query}"));
        assert_eq!(today("/apis/apps/v1/watch/deployments").unwrap(), "/apis/apps/v1/deployments?watch=true&a=b");
        assert_eq!(
            today("/api/v1/watch/namespaces/n").unwrap(),
            "/api/v1/namespaces?fieldSelector=metadata.name%3Dn&watch=true&a=b"
        );
        assert_eq!(today("/api/v1/watch/namespaces/n/pods").unwrap(), "/api/v1/namespaces/n/pods?watch=true&a=b");
        assert_eq!([today("/api/v1/namespaces/watch/pods"), today("/apis/g/v1/watch")], [None, None]);
    }
}
