//! Redacts Secrets before they are recorded: keyed hashes take the place of values and annotations. Pure.

use balsa_proto::api::Object;
use balsa_proto::observer::Step;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use prost::Message as _;
use ring::{digest, hmac};
use serde_json::Value;

/// Where Secrets are in the store.
pub const SECRETS: &[u8] = b"/registry/secrets/";
/// How steps name them.
const SECRET_STEPS: &str = "secrets/";
/// The prefix of a recorded hash.
const KEYED: &str = "hmac:";
/// The prefix of the hashes without a key that earlier versions recorded.
const UNKEYED: &str = "sha256:";
/// The length of a hash in bytes.
const HASH_BYTES: usize = 8;

fn text(prefix: &str, hash: &[u8]) -> String {
    hash.iter().take(HASH_BYTES).fold(prefix.to_owned(), |text, byte| text + &format!("{byte:02x}"))
}

fn is_hash(prefix: &str, content: &[u8]) -> bool {
    content
        .strip_prefix(prefix.as_bytes())
        .is_some_and(|hex| hex.len() == 2 * HASH_BYTES && hex.iter().all(u8::is_ascii_hexdigit))
}

/// Hashes with a key that is not in the record, so that the record cannot confirm a guess.
#[derive(Clone)]
pub struct Redactor(hmac::Key);

impl Redactor {
    /// With a key that is derived from `secret`.
    pub fn new(secret: &[u8]) -> Self {
        let derived = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), b"balsa-observer: hashes of Secrets");
        Self(hmac::Key::new(hmac::HMAC_SHA256, derived.as_ref()))
    }

    /// The value of a key as it is recorded. Within one Secret equal values stay equal, so that a change can be seen.
    pub fn stored(&self, key: &[u8], value: &Bytes) -> Bytes {
        if key.starts_with(SECRETS) { redacted(value, |content| self.hash(key, content)) } else { value.clone() }
    }

    /// A Secret from the record as [`Self::stored`] would have recorded it. It may be redacted already, in part or not at all.
    pub fn recorded(&self, key: &[u8], value: &Bytes) -> Bytes {
        redacted(value, |content| match content {
            _ if is_hash(KEYED, content) => String::from_utf8_lossy(content).into_owned(),
            _ if is_hash(UNKEYED, content) => self.keyed(key, content),
            _ => self.hash(key, content),
        })
    }

    /// In two steps, so that an unkeyed hash in an older record becomes the hash of the same value.
    fn hash(&self, key: &[u8], content: &[u8]) -> String {
        self.keyed(key, text(UNKEYED, digest::digest(&digest::SHA256, content).as_ref()).as_bytes())
    }

    fn keyed(&self, key: &[u8], unkeyed: &[u8]) -> String {
        text(KEYED, hmac::sign(&self.0, &[unkeyed, key].concat()).as_ref())
    }
}

fn redacted(value: &Bytes, hash: impl Fn(&[u8]) -> String) -> Bytes {
    // Encrypted ones, and those of other API servers, are of no form that could be kept.
    redacted_fields(value, &hash).unwrap_or_else(|| hash(value).into())
}

fn redacted_fields(value: &Bytes, hash: &impl Fn(&[u8]) -> String) -> Option<Bytes> {
    let mut envelope = Object::decode(value.clone()).ok().filter(|object| object.kind == "Secret")?;
    let mut body: Value = serde_json::from_slice(&envelope.body).ok()?;
    for value in body.get_mut("data").and_then(Value::as_object_mut).into_iter().flat_map(|data| data.values_mut()) {
        let content = BASE64_STANDARD.decode(value.as_str().unwrap_or_default()).unwrap_or_default();
        *value = BASE64_STANDARD.encode(hash(&content)).into();
    }
    // Tools keep the whole applied object in annotations of their own.
    if let Some(annotations) = body.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        // kubectl cannot read this one unless it is JSON.
        annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
        for value in annotations.values_mut() {
            *value = hash(value.as_str().unwrap_or_default().as_bytes()).into();
        }
    }
    envelope.body = serde_json::to_vec(&body).ok()?.into();
    Some(envelope.encode_to_vec().into())
}

/// Removes from a step about a Secret what may quote it: the messages of validation, webhooks and policies, and audit annotations.
pub fn step(step: &mut Step) {
    if step.object.starts_with(SECRET_STEPS) {
        step.details.clear();
        if step.failed {
            step.message = "failed (messages about Secrets are not recorded)".to_owned();
            step.text.clone_from(&step.message);
            step.cause.clear();
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::json;

    use super::*;

    pub(crate) const KEY: &[u8] = b"/registry/secrets/ns/s";
    /// What earlier versions recorded for `hunter2`.
    pub(crate) const UNKEYED_HASH: &str = "sha256:f52fbd32b2b3b86f";

    pub(crate) fn secret(password: &str, annotation: &str) -> Bytes {
        let body = json!({
            "metadata": {"name": "s", "annotations": {"kapp.k14s.io/original": annotation}},
            "data": {"password": BASE64_STANDARD.encode(password)},
        });
        Object { kind: "Secret".to_owned(), body: body.to_string().into(), ..Object::default() }.encode_to_vec().into()
    }

    fn password(recorded: Bytes) -> Value {
        let body: Value = serde_json::from_slice(&Object::decode(recorded).expect("an envelope").body).expect("JSON");
        body["data"]["password"].clone()
    }

    #[test]
    fn nothing_recorded_reveals_or_confirms_a_value() {
        let value = secret("hunter2", "hunter2");
        let kept = Redactor::new(b"one").stored(KEY, &value);
        let shown = String::from_utf8_lossy(&kept).into_owned();
        let telling = ["hunter2".to_owned(), BASE64_STANDARD.encode("hunter2"), BASE64_STANDARD.encode(UNKEYED_HASH)];
        assert_eq!(telling.map(|text| shown.contains(&text)), [false; 3], "{shown}");
        assert_ne!(password(Redactor::new(b"other").stored(KEY, &value)), password(kept.clone()));
        assert_ne!(password(Redactor::new(b"one").stored(b"/registry/secrets/ns/guess", &value)), password(kept));
    }

    #[test]
    fn a_change_shows_and_other_objects_stay_as_they_are() {
        let redactor = Redactor::new(b"key");
        let [first, same, changed] =
            [secret("a", "1"), secret("a", "2"), secret("b", "2")].map(|value| password(redactor.stored(KEY, &value)));
        assert!(first == same && same != changed, "{first} {same} {changed}");
        assert_eq!(redactor.stored(b"/registry/pods/ns/s", &secret("a", "1")), secret("a", "1"));
        assert!(is_hash(KEYED, &redactor.stored(KEY, &Bytes::from_static(b"\xffencrypted"))));
    }

    #[test]
    fn a_refusal_of_a_secret_is_recorded_without_its_message() {
        let refusal = |object: &str| {
            let (text, details) = ("Invalid value: hunter2".to_owned(), vec!["policy/value: hunter2".to_owned()]);
            let mut refusal =
                Step { object: object.to_owned(), failed: true, message: text.clone(), text, details, ..Step::default() };
            step(&mut refusal);
            format!("{refusal:?}").matches("hunter2").count()
        };
        assert_eq!([refusal("secrets/ns/s"), refusal("pods/secrets/p")], [0, 3]);
    }
}
