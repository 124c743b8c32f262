//! Which credentials fit an image: the keyring.
//!
//! Pure: secrets in, candidates out, in the order in which they are tried. The rules are those of the kubelet's
//! keyring (k8s.io/kubernetes/pkg/credentialprovider): an entry fits when its host has as many labels as the image's
//! and each matches as a shell pattern, the ports are equal, and its path is a prefix of the image's; entries are
//! tried from the last by name to the first, so of two paths below one host the longer comes first. Passwords never
//! appear in errors or logs.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use k8s_openapi::api::core::v1::Secret;
use serde::Deserialize;
use serde::de::{DeserializeOwned, Deserializer, Error as _};
use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};

use crate::runtime::RegistryAuth;
pub use crate::runtime::reference::repository;

/// Beside the node's certificate: the logins of `balsa registry login`.
pub const LOGINS_FILE: &str = "registries.json";

/// Docker Hub, as entries of Docker's own configuration name it.
const DEFAULT_REGISTRY: &str = "index.docker.io";

#[derive(Deserialize, Default)]
#[serde(default)]
struct Entry {
    username: String,
    password: String,
    auth: String,
}

#[derive(Deserialize)]
struct Config {
    #[serde(default)]
    auths: BTreeMap<String, Lenient<Entry>>,
}

/// A struct read as Go reads it: field names match in any case, and `null` counts as absent.
struct Lenient<T>(T);

impl<'de, T: DeserializeOwned> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let fields = Option::<Map<String, Value>>::deserialize(deserializer)?.unwrap_or_default();
        let present = fields.into_iter().filter(|(_, value)| !value.is_null());
        let lower_case = present.map(|(name, value)| (name.to_lowercase(), value)).collect();
        serde_json::from_value(Value::Object(lower_case)).map(Self).map_err(D::Error::custom)
    }
}

/// Where credentials are from: which secret, and a fingerprint of what it said then.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct Source {
    /// `metadata.uid` of the secret.
    pub uid: String,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// SHA-256 of user and password; nothing can be read back from it but by guessing both.
    pub hash: String,
}

/// Credentials that fit, and where they are from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// For the registry.
    pub auth: RegistryAuth,
    /// For the records of who may use a pulled image.
    pub source: Source,
}

/// Credentials for `image` out of pull secrets, in the order in which they are to be tried.
///
/// # Errors
/// Names the secret that holds no credentials as its type says it does.
pub fn candidates(image: &str, secrets: &[Secret]) -> Result<Vec<Candidate>, String> {
    let target = repository(image);
    let mut ring: BTreeMap<String, Vec<Candidate>> = BTreeMap::new();
    for secret in secrets {
        for (server, Lenient(entry)) in entries(secret)? {
            let key = key_of(&server);
            let (username, password) = credentials(entry).map_err(|problem| named(secret, &problem))?;
            let source = source_of(secret, &username, &password);
            let server = target.split('/').next().unwrap_or_default().to_owned();
            ring.entry(key).or_default().push(Candidate { auth: RegistryAuth { server, username, password }, source });
        }
    }
    Ok(fitting(ring, &target))
}

/// Credentials for `image` out of the node's Docker configuration, in the order in which they are to be tried.
///
/// # Errors
/// Says what is wrong with the text, without showing any of it.
pub fn of_node(image: &str, text: &str) -> Result<Vec<RegistryAuth>, String> {
    let Lenient(config): Lenient<Config> =
        serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|_| "cannot be read as JSON of a Docker configuration")?;
    let target = repository(image);
    let mut ring: BTreeMap<String, Vec<RegistryAuth>> = BTreeMap::new();
    for (name, Lenient(entry)) in config.auths {
        let (username, password) = credentials(entry)?;
        // `docker login` leaves an empty entry where a credential helper has the password.
        if !username.is_empty() {
            let server = target.split('/').next().unwrap_or_default().to_owned();
            ring.entry(key_of(&name)).or_default().push(RegistryAuth { server, username, password });
        } else {
            tracing::warn!(registry = name, "skipping a login without a user: credential helpers are not run; use `balsa registry login`");
        }
    }
    Ok(fitting(ring, &target))
}

fn fitting<T: Clone>(mut ring: BTreeMap<String, Vec<T>>, target: &str) -> Vec<T> {
    let found: Vec<T> = ring.iter().rev().filter(|(key, _)| fits(key, target)).flat_map(|(_, list)| list.clone()).collect();
    if found.is_empty() && target.starts_with("docker.io/") {
        return ring.remove(DEFAULT_REGISTRY).unwrap_or_default();
    }
    found
}

fn named(secret: &Secret, problem: &str) -> String {
    format!("pull secret \"{}\": {problem}", secret.metadata.name.as_deref().unwrap_or_default())
}

fn source_of(secret: &Secret, username: &str, password: &str) -> Source {
    let meta = &secret.metadata;
    let mut hash = Sha256::new();
    hash.update((username.len() as u64).to_be_bytes());
    hash.update(username.as_bytes());
    hash.update(password.as_bytes());
    Source {
        uid: meta.uid.clone().unwrap_or_default(),
        namespace: meta.namespace.clone().unwrap_or_default(),
        name: meta.name.clone().unwrap_or_default(),
        hash: hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect(),
    }
}

/// What a secret says, by its type; one of another type says nothing about registries.
fn entries(secret: &Secret) -> Result<BTreeMap<String, Lenient<Entry>>, String> {
    let data = |key: &str| {
        let bytes = secret.data.as_ref().and_then(|data| data.get(key)).map(|bytes| bytes.0.as_slice());
        bytes.filter(|bytes| !bytes.is_empty())
    };
    // The words of the parser may show the text that it stumbled on, so they are left out.
    let unreadable = |_| named(secret, "its data cannot be read as JSON of a Docker configuration");
    match secret.type_.as_deref() {
        Some("kubernetes.io/dockerconfigjson") => match data(".dockerconfigjson") {
            Some(json) => serde_json::from_slice::<Lenient<Config>>(json).map(|Lenient(config)| config.auths).map_err(unreadable),
            None => Ok(BTreeMap::new()),
        },
        Some("kubernetes.io/dockercfg") => match data(".dockercfg") {
            Some(json) => serde_json::from_slice(json).map_err(unreadable),
            None => Ok(BTreeMap::new()),
        },
        _ => Ok(BTreeMap::new()),
    }
}

/// `auth` counts where it is given: `base64(user:password)`, padded or not.
fn credentials(entry: Entry) -> Result<(String, String), String> {
    // The `base64` command breaks long lines, and Go's decoder skips the breaks.
    let field = entry.auth.trim().replace(['\r', '\n'], "");
    if field.is_empty() {
        return Ok((entry.username, entry.password));
    }
    let decoded = if field.ends_with('=') { STANDARD.decode(field) } else { STANDARD_NO_PAD.decode(field) };
    let text = decoded.ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let pair = text.as_deref().and_then(|text| text.split_once(':'));
    let pair = pair.map(|(user, password)| (user.to_owned(), password.to_owned()));
    pair.ok_or_else(|| "unable to parse auth field, must be formatted as base64(username:password)".to_owned())
}

/// An entry's name without scheme; `/v1/` and `/v2/` are the registry itself.
fn key_of(server: &str) -> String {
    let bare = server.strip_prefix("https://").or_else(|| server.strip_prefix("http://")).unwrap_or(server);
    let (host, path) = bare.find('/').map_or((bare, ""), |at| bare.split_at(at));
    let path = if path.starts_with("/v1/") || path.starts_with("/v2/") { &path[3..] } else { path };
    if path == "/" { host.to_owned() } else { format!("{host}{path}") }
}

fn fits(key: &str, target: &str) -> bool {
    let parts = |text: &str| -> (String, String) {
        let (host, path) = text.find('/').map_or((text, ""), |at| text.split_at(at));
        (host.to_owned(), path.to_owned())
    };
    let ((own_host, own_path), (host, path)) = (parts(key), parts(target));
    let port = |host: &str| -> (String, String) {
        let (name, port) = host.rsplit_once(':').unwrap_or((host, ""));
        (name.to_owned(), port.to_owned())
    };
    let ((own_name, own_port), (name, given_port)) = (port(&own_host), port(&host));
    let (own_labels, labels): (Vec<_>, Vec<_>) = (own_name.split('.').collect(), name.split('.').collect());
    own_port == given_port
        && own_labels.len() == labels.len()
        && path.starts_with(&own_path)
        && own_labels.iter().zip(&labels).all(|(pattern, label)| matches_pattern(pattern.as_bytes(), label.as_bytes()))
}

/// Shell patterns of one label: `*`, `?`, `[a-z]`, `[^a]`, and a backslash before what is meant as it stands. A pattern
/// that is none matches nothing.
fn matches_pattern(pattern: &[u8], text: &[u8]) -> bool {
    match pattern {
        [] => text.is_empty(),
        [b'*', rest @ ..] => (0..=text.len()).any(|skip| matches_pattern(rest, &text[skip..])),
        [b'?', rest @ ..] => !text.is_empty() && matches_pattern(rest, &text[1..]),
        [b'[', rest @ ..] => {
            let Some(end) = rest.iter().skip(1).position(|byte| *byte == b']').map(|at| at + 1) else { return false };
            let Some((first, others)) = text.split_first() else { return false };
            in_class(&rest[..end], *first) && matches_pattern(&rest[end + 1..], others)
        }
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => {
            text.first() == Some(literal) && matches_pattern(rest, &text[1..])
        }
    }
}

fn in_class(class: &[u8], byte: u8) -> bool {
    let (negated, mut class) = class.strip_prefix(b"^").map_or((false, class), |rest| (true, rest));
    let mut found = false;
    while let Some((first, rest)) = class.split_first() {
        match rest {
            [b'-', last, others @ ..] => {
                found |= (*first..=*last).contains(&byte);
                class = others;
            }
            _ => {
                found |= *first == byte;
                class = rest;
            }
        }
    }
    found != negated
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(text: &str) -> String {
        STANDARD.encode(text)
    }

    fn secret(name: &str, auths: serde_json::Value) -> Secret {
        let data = encoded(&serde_json::json!({ "auths": auths }).to_string());
        serde_json::from_value(serde_json::json!({ "type": "kubernetes.io/dockerconfigjson",
            "metadata": { "name": name, "uid": name, "namespace": "ns" }, "data": { ".dockerconfigjson": data } }))
        .unwrap()
    }

    fn users(image: &str, secrets: &[Secret]) -> Vec<String> {
        let all = candidates(image, secrets).unwrap();
        all.into_iter().map(|one| format!("{}@{}", one.auth.username, one.auth.server)).collect()
    }

    #[test]
    fn the_longest_path_comes_first_and_a_path_is_a_prefix() {
        let secrets = [secret("a", serde_json::json!({
            "127.0.0.1:5000": { "auth": encoded("u:p:q") },
            "http://127.0.0.1:5000/team": { "username": "team", "password": "x" },
            "https://index.docker.io/v1/": { "username": "hub", "password": "x" },
            "https://gcr.io/v2/project": { "username": "gcr", "password": "x" } }))];
        assert_eq!(users("127.0.0.1:5000/team/a:v1", &secrets), ["team@127.0.0.1:5000", "u@127.0.0.1:5000"]);
        assert_eq!(users("127.0.0.1:5000/teams/a", &secrets), ["team@127.0.0.1:5000", "u@127.0.0.1:5000"]);
        assert_eq!(users("127.0.0.1:5000/a", &secrets), ["u@127.0.0.1:5000"]);
        assert_eq!(users("127.0.0.1:5001/a", &secrets), Vec::<String>::new());
        assert_eq!(users("gcr.io/project/x", &secrets), ["gcr@gcr.io"]);
        for image in ["busybox:1", "me/busybox", "docker.io/library/busybox", "index.docker.io/a/b@sha256:00"] {
            assert_eq!(users(image, &secrets), ["hub@docker.io"], "{image}");
        }
        assert_eq!(candidates("127.0.0.1:5000/a", &secrets).unwrap()[0].auth.password, "p:q");
    }

    #[test]
    fn hosts_are_patterns_label_by_label() {
        for (entry, image, expected) in [
            ("*.example.com", "a.example.com/x", true),
            ("*.example.com", "a.b.example.com/x", false),
            ("*.example.com", "example.com/x", false),
            ("reg-?.io", "reg-7.io/x", true),
            ("reg-[0-4].io", "reg-7.io/x", false),
            ("reg-[^0-4].io", "reg-7.io/x", true),
            ("*.example.com:5000", "a.example.com/x", false),
            ("*.example.com:5000/team", "a.example.com:5000/team/x", true),
            ("*.*", "quay.io/x", true),
            ("[", "quay.io/x", false),
        ] {
            let secrets = [secret("a", serde_json::json!({ entry: { "username": "u", "password": "p" } }))];
            assert_eq!(!users(image, &secrets).is_empty(), expected, "{entry} {image}");
        }
    }

    #[test]
    fn the_type_says_how_a_secret_is_read() {
        let data = encoded(&serde_json::json!({ "quay.io": { "auth": encoded("old:x").trim_end_matches('=') } }).to_string());
        let mut old: Secret = serde_json::from_value(serde_json::json!({ "type": "kubernetes.io/dockercfg",
            "metadata": { "name": "old" }, "data": { ".dockercfg": data } }))
        .unwrap();
        assert_eq!(users("quay.io/a", std::slice::from_ref(&old)), ["old@quay.io"]);
        old.type_ = Some("Opaque".to_owned());
        assert_eq!(users("quay.io/a", &[old]), Vec::<String>::new());
    }

    #[test]
    fn what_cannot_be_read_is_named_without_its_content() {
        let mut broken = secret("broken", serde_json::json!({}));
        let bytes = k8s_openapi::ByteString(b"{\"auths\": hunter2".to_vec());
        broken.data = Some(BTreeMap::from([(".dockerconfigjson".to_owned(), bytes)]));
        let problem = candidates("a", &[broken]).unwrap_err();
        assert!(problem.contains("\"broken\"") && !problem.contains("hunter2"), "{problem}");
        let auth = secret("auth", serde_json::json!({ "quay.io": { "auth": encoded("no colon") } }));
        assert!(candidates("quay.io/a", &[auth]).unwrap_err().contains("must be formatted as base64(username:password)"));
    }

    #[test]
    fn a_source_tells_secrets_and_their_content_apart() {
        let one = secret("a", serde_json::json!({ "quay.io": { "username": "u", "password": "p" } }));
        let two = secret("b", serde_json::json!({ "quay.io": { "username": "u", "password": "q" } }));
        let sources: Vec<Source> = candidates("quay.io/a", &[one, two]).unwrap().into_iter().map(|one| one.source).collect();
        assert_eq!(sources.iter().map(|source| source.name.as_str()).collect::<Vec<_>>(), ["a", "b"]);
        assert_ne!(sources[0].hash, sources[1].hash);
    }

    #[test]
    fn the_nodes_configuration_is_a_keyring_too() {
        let text = "\u{feff}{\"auths\": {\"https://index.docker.io/v1/\": {\"auth\": \"dTpw\"},\r\n\"quay.io\": {}}}";
        let hub = RegistryAuth { server: "docker.io".into(), username: "u".into(), password: "p".into() };
        assert_eq!(of_node("team/app:1", text).unwrap(), [hub]);
        assert!(of_node("quay.io/app", text).unwrap().is_empty() && of_node("other.io/app", text).unwrap().is_empty());
        assert!(!of_node("app", r#"{"auths": "hunter2"}"#).unwrap_err().contains("hunter2"));
    }

    #[test]
    fn a_secret_is_read_as_leniently_as_the_kubelet_reads_it() {
        let table: [(&str, &[&str]); 5] = [
            (r#"{"Auths": {"quay.io": {"Username": "u", "PASSWORD": "p"}}}"#, &["u:p"]),
            (r#"{"auths": {"quay.io": {"username": "u", "password": "p", "auth": null}, "other.io": null}}"#, &["u:p"]),
            (r#"{"auths": {"quay.io": {"auth": "dXNl\r\ncjpw\ndw==\n"}}}"#, &["user:pw"]),
            (r#"{"auths": {"QUAY.io": {"auth": "dTpw"}}}"#, &[]),
            (r#"{"auths": null}"#, &[]),
        ];
        for (text, expected) in table {
            let data = BTreeMap::from([(".dockerconfigjson".to_owned(), k8s_openapi::ByteString(text.into()))]);
            let secret = Secret { data: Some(data), ..secret("a", serde_json::json!({})) };
            let found = candidates("quay.io/a", &[secret]).unwrap();
            let logins: Vec<_> = found.iter().map(|one| format!("{}:{}", one.auth.username, one.auth.password)).collect();
            assert_eq!(logins, expected, "{text}");
        }
    }

    #[test]
    fn an_official_image_is_below_library_however_it_is_named() {
        let secrets = [secret("a", serde_json::json!({ "docker.io/library": { "auth": encoded("u:p") } }))];
        for image in ["redis", "library/redis", "docker.io/redis:7", "index.docker.io/redis"] {
            assert_eq!(users(image, &secrets), ["u@docker.io"], "{image}");
        }
    }
}
