//! Which form of an answer a client takes. Pure.

use balsa_api::openapi::gnostic;
use balsa_api::protobuf;
use balsa_api::status::{ApiError, ApiResult};
use http::{HeaderMap, header};

use crate::request::Form;

/// How objects are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum View {
    /// As they are.
    Plain,
    /// As rows for a person; the type's version.
    Table(&'static str),
    /// Only their metadata; the type's version.
    Metadata(&'static str),
}

/// The version of tables and of bare metadata.
pub const META: &str = "meta.k8s.io/v1";
/// The one before, which clients still ask for.
pub const META_BETA: &str = "meta.k8s.io/v1beta1";

impl Form {
    fn of(media: &str) -> Option<Self> {
        match media {
            "application/yaml" => Some(Self::Yaml),
            protobuf::MEDIA_TYPE => Some(Self::Protobuf),
            media => is_json(media).then_some(Self::Json),
        }
    }

    /// What the client would rather have.
    fn preferred(accept: &str) -> Self {
        alternatives(accept).find_map(|wanted| Self::of(wanted.media)).unwrap_or_default()
    }
}

/// What a client takes, whatever the answer is about.
#[derive(Debug, Clone, Copy, Default)]
pub struct Accepted {
    /// What has this form is written in it.
    pub form: Form,
    /// Large answers may be compressed.
    pub gzip: bool,
    /// JSON is indented: the parameter `pretty`.
    pub pretty: bool,
}

impl Accepted {
    /// From a request's headers.
    pub fn of(headers: &HeaderMap) -> Self {
        Self {
            form: Form::preferred(&accept(headers)),
            gzip: header_text(headers, header::ACCEPT_ENCODING).contains("gzip"),
            pretty: false,
        }
    }
}

/// What the client takes; several headers are one list.
pub fn accept(headers: &HeaderMap) -> String {
    let all: Vec<&str> = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok()).collect();
    all.join(",")
}

/// One alternative of an Accept header.
struct Wanted<'a> {
    media: &'a str,
    parameters: Vec<(&'a str, &'a str)>,
}

impl Wanted<'_> {
    fn get(&self, key: &str) -> &str {
        self.parameters.iter().find(|(own, _)| *own == key).map_or("", |(_, value)| *value)
    }
}

/// The best first: by `q`, then those without wildcards, then as they are written.
fn alternatives(accept: &str) -> impl Iterator<Item = Wanted<'_>> {
    let parsed = accept.split(',').map(|part| {
        let mut pieces = part.split(';').map(str::trim);
        let media = pieces.next().unwrap_or_default();
        let parameters = pieces.filter_map(|piece| piece.split_once('=')).collect();
        Wanted { media, parameters }
    });
    let mut all: Vec<Wanted<'_>> = parsed.collect();
    let quality = |wanted: &Wanted<'_>| wanted.get("q").parse::<f32>().unwrap_or(1.0);
    let wildcards = |wanted: &Wanted<'_>| wanted.media.matches('*').count();
    all.sort_by(|a, b| quality(b).total_cmp(&quality(a)).then_with(|| wildcards(a).cmp(&wildcards(b))));
    all.into_iter()
}

fn is_json(media: &str) -> bool {
    matches!(media, "application/json" | "*/*" | "application/*" | "")
}

/// The view and the form that the client prefers among those that can be made. 406 where there is none.
///
/// Custom resources are not in protobuf, but their metadata is; tables never are.
pub fn view(accept: &str, tables: bool, is_custom: bool) -> ApiResult<(View, Form)> {
    for wanted in alternatives(accept) {
        let Some(form) = Form::of(wanted.media) else { continue };
        let protobuf = form == Form::Protobuf;
        let version = match (wanted.get("g"), wanted.get("v")) {
            ("meta.k8s.io", "v1") => Some(META),
            ("meta.k8s.io", "v1beta1") => Some(META_BETA),
            _ => None,
        };
        match (wanted.get("as"), version) {
            ("", _) if !(protobuf && is_custom) => return Ok((View::Plain, form)),
            ("Table", Some(version)) if tables && !protobuf => return Ok((View::Table(version), form)),
            ("PartialObjectMetadata" | "PartialObjectMetadataList", Some(version)) if tables => {
                return Ok((View::Metadata(version), form));
            }
            _ => {}
        }
    }
    Err(not_acceptable(!is_custom))
}

fn not_acceptable(protobuf: bool) -> ApiError {
    let also = if protobuf { ", application/vnd.kubernetes.protobuf" } else { "" };
    ApiError::not_acceptable(format!("only the following media types are accepted: application/json, application/yaml{also}"))
}

/// 406: a watch is wanted in a form that has no frames.
pub fn no_stream() -> ApiError {
    ApiError::not_acceptable(
        "only the following media types are accepted: application/json;stream=watch, application/vnd.kubernetes.protobuf;stream=watch",
    )
}

/// Whether aggregated discovery is taken, and in which version: `v2` or `v2beta1`.
pub fn aggregated_discovery(accept: &str) -> Option<&'static str> {
    for wanted in alternatives(accept) {
        if !is_json(wanted.media) {
            continue;
        }
        match (wanted.get("as"), wanted.get("g"), wanted.get("v")) {
            ("APIGroupDiscoveryList", "apidiscovery.k8s.io", "v2") => return Some("v2"),
            ("APIGroupDiscoveryList", "apidiscovery.k8s.io", "v2beta1") => return Some("v2beta1"),
            ("", ..) => return None,
            _ => {}
        }
    }
    None
}

/// Whether the OpenAPI document is wanted as protobuf rather than JSON. 406 where neither will do.
pub fn openapi_protobuf(accept: &str) -> ApiResult<bool> {
    for wanted in alternatives(accept) {
        match wanted.media {
            // The older spelling is what clients send; it is no valid media type, so servers answer with the newer.
            "application/com.github.proto-openapi.spec.v2@v1.0+protobuf" | gnostic::MEDIA_TYPE => return Ok(true),
            media if is_json(media) => return Ok(false),
            _ => {}
        }
    }
    Err(not_acceptable(false))
}

/// A header's text; empty where it is absent or none.
pub fn header_text(headers: &http::HeaderMap, name: http::HeaderName) -> &str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn views() {
        let table = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json";
        let protobuf = "application/vnd.kubernetes.protobuf;stream=watch,application/json";
        let metadata = "application/vnd.kubernetes.protobuf;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";
        let protobuf_table = "application/vnd.kubernetes.protobuf;as=Table;g=meta.k8s.io;v=v1";
        let cases = [
            ("", true, Ok((View::Plain, Form::Json))),
            ("*/*", true, Ok((View::Plain, Form::Json))),
            (table, true, Ok((View::Table(META), Form::Json))),
            ("application/json;as=Table;v=v1beta1;g=meta.k8s.io", true, Ok((View::Table(META_BETA), Form::Json))),
            (table, false, Ok((View::Plain, Form::Json))),
            ("application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1", true, Ok((View::Metadata(META), Form::Json))),
            ("application/json;as=Table;v=v1;g=meta.k8s.io", false, Err(406)),
            ("text/html", true, Err(406)),
            ("application/yaml", true, Ok((View::Plain, Form::Yaml))),
            (protobuf, true, Ok((View::Plain, Form::Protobuf))),
            (metadata, true, Ok((View::Metadata(META), Form::Protobuf))),
            (protobuf_table, true, Err(406)),
        ];
        for (accept, tables, expected) in cases {
            assert_eq!(view(accept, tables, false).map_err(|error| error.code), expected, "{accept}");
        }
        let custom = |accept: &str| view(accept, true, true).map_err(|error| error.code);
        assert_eq!(custom(protobuf), Ok((View::Plain, Form::Json)));
        assert_eq!(custom(metadata), Ok((View::Metadata(META), Form::Protobuf)));
        assert_eq!(custom("application/vnd.kubernetes.protobuf"), Err(406));
        let client = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json";
        assert_eq!(aggregated_discovery(client), Some("v2"));
        assert_eq!(aggregated_discovery("application/json"), None);
        assert_eq!(Form::preferred("text/x, application/yaml;as=Table;v=v1;g=meta.k8s.io"), Form::Yaml);
        assert_eq!([Form::preferred("application/json, application/yaml"), Form::preferred("")], [Form::Json; 2]);
        let openapi = |accept: &str| openapi_protobuf(accept).map_err(|error| error.code);
        assert_eq!(openapi("application/com.github.proto-openapi.spec.v2@v1.0+protobuf"), Ok(true));
        assert_eq!([openapi(""), openapi("application/json"), openapi("*/*")], [Ok(false), Ok(false), Ok(false)]);
        assert_eq!(openapi("text/html"), Err(406));
    }
}
