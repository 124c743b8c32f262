//! An object as a list of fields that can be compared between runs. Pure.
//!
//! Only a command's words have an order. The items of other lists are told apart by their `type` or `name`, or else share one path.
//! Empty values count as absent.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::LazyLock;

use balsa_api::cursor::list;
use k8s_openapi::ByteString;
use regex::Regex;
use serde::Deserialize as _;
use serde_json::Value;

use crate::operator::ignore::{Ignored, is_within, without_keys};
use crate::operator::record::{Record, Resource};

pub const TIME: &str = "a time";
const ADDRESS: &str = "a cluster address";
const NODE: &str = "a node";
const TOKEN_VOLUME: &str = "kube-api-access-";

/// A whole text that is a time, as RFC 3339, Go, Python, HTTP or `date` write it.
static IS_TIME: LazyLock<Regex> = LazyLock::new(|| {
    let date = "[0-9]{4}-[0-9]{2}-[0-9]{2}[T ]|[A-Z][a-z]{2},? [ 0-9A-Za-z]{5,11} ";
    Regex::new(&format!("^({date})[0-9]{{2}}:[0-9]{{2}}:[0-9]{{2}}[-+=.: 0-9A-Zm]*$")).expect("a pattern")
});
/// A time of day, a date or a Unix time anywhere in a text.
static HAS_TIME: LazyLock<Regex> = LazyLock::new(|| {
    let forms = "[0-9]{2}:[0-9]{2}|20[0-9]{2}-?[01][0-9]-?[0-3][0-9]|(^|[^0-9A-Za-z])[12][0-9]{9}([0-9]{3})*($|[^0-9A-Za-z])";
    Regex::new(forms).expect("a pattern")
});

/// They count writes or tell what happened on the way, or the cluster draws them.
const NEVER_COMPARED: [&str; 9] = [
    "metadata.creationTimestamp",
    "metadata.generation",
    "metadata.managedFields",
    "metadata.resourceVersion",
    "metadata.annotations.deployment.kubernetes.io/revision",
    "metadata.annotations.deprecated.daemonset.template.generation",
    "spec.healthCheckNodePort",
    "spec.ports.nodePort",
    "status.conditions.message",
];

/// The values at one path, sorted. There are several if a list has them, or if several objects have one pattern as their name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Values {
    /// Without times, addresses and names that vary.
    pub stable: Vec<String>,
    /// The real texts, without times, cluster addresses and nodes.
    pub exact: Vec<String>,
}

/// By path: `status.conditions[type=Ready].status`.
pub type Fields = BTreeMap<String, Values>;

/// Reads the objects of one run and one resource.
pub struct Reader<'a> {
    pub resource: &'a Resource,
    pub ignored: &'a Ignored,
    /// False if Kubernetes' own controllers write the status.
    pub has_own_status: bool,
    /// Real names, each with its pattern.
    pub varying_names: &'a [(String, String)],
    pub record: &'a Record,
}

/// Whether it only waits for its containers to exit.
pub fn is_as_good_as_gone(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null() && list(object, "metadata.finalizers").is_empty()
}

/// Whether two fields with this text are likely to be copies. Short texts, and those made in the same second, are equal by chance.
pub fn is_distinctive(text: &str) -> bool {
    text.len() >= 6 && !HAS_TIME.is_match(text)
}

impl Reader<'_> {
    pub fn read(&self, objects: &[&Value]) -> Fields {
        let mut fields = Fields::new();
        for object in objects {
            self.add("", object, &object["metadata"]["generation"], &mut fields);
        }
        for values in fields.values_mut() {
            values.stable.sort();
            values.exact.sort();
        }
        fields
    }

    fn is_compared(&self, path: &str) -> bool {
        let is_left_out = NEVER_COMPARED.contains(&without_keys(path).as_str()) || (path == "status" && !self.has_own_status);
        !is_left_out && !self.ignored.has_field(self.resource, path)
    }

    fn add(&self, path: &str, value: &Value, generation: &Value, fields: &mut Fields) {
        if !self.is_compared(path) {
            return;
        }
        match value {
            Value::Null => {}
            Value::Object(members) => {
                for (key, member) in members {
                    let key = self.with_stable_names(key);
                    let child = if path.is_empty() { key } else { format!("{path}.{key}") };
                    self.add(&child, member, generation, fields);
                }
            }
            Value::Array(items) => {
                let is_ordered = path.ends_with(".command") || path.ends_with(".args");
                for (index, item) in items.iter().enumerate() {
                    let key = if is_ordered { index.to_string() } else { self.key_of(item) };
                    self.add(&format!("{path}[{key}]"), item, generation, fields);
                }
            }
            Value::String(text) if text.is_empty() => {}
            Value::String(text) => self.add_text(path, text, value, fields.entry(path.to_owned()).or_default()),
            // An operator that has missed a state of the spec counts fewer generations.
            _ if path.ends_with(".observedGeneration") => {
                let state = if value == generation { "up to date" } else { "behind" };
                fields.entry(path.to_owned()).or_default().stable.push(state.to_owned());
            }
            _ => fields.entry(path.to_owned()).or_default().stable.push(value.to_string()),
        }
    }

    fn add_text(&self, path: &str, text: &str, value: &Value, values: &mut Values) {
        let decoded = is_secret(self.resource, path).then(|| ByteString::deserialize(value).ok()).flatten();
        let decoded = decoded.and_then(|bytes| String::from_utf8(bytes.0).ok());
        let text = decoded.as_deref().unwrap_or(text);
        if let Some(placeholder) = self.placeholder(text) {
            values.stable.push(placeholder.to_owned());
        } else {
            values.stable.push(format!("{:?}", self.with_stable_names(text)));
            values.exact.push(text.to_owned());
        }
    }

    fn placeholder(&self, text: &str) -> Option<&'static str> {
        if IS_TIME.is_match(text) {
            Some(TIME)
        } else if text.parse::<IpAddr>().is_ok_and(|address| self.record.networks.iter().any(|network| network.contains(address)))
        {
            Some(ADDRESS)
        } else if self.record.nodes.iter().any(|node| node == text) {
            Some(NODE)
        } else {
            None
        }
    }

    fn with_stable_names(&self, text: &str) -> String {
        if text.starts_with(TOKEN_VOLUME) {
            return format!("{TOKEN_VOLUME}*");
        }
        self.varying_names.iter().fold(text.to_owned(), |text, (real, stable)| text.replace(real, stable))
    }

    /// `type=Ready`, or nothing.
    fn key_of(&self, item: &Value) -> String {
        let found = ["name", "type"].into_iter().find_map(|key| Some((key, item.get(key)?.as_str()?)));
        let Some((key, text)) = found else { return String::new() };
        let text = self.placeholder(text).map_or_else(|| self.with_stable_names(text), str::to_owned);
        format!("{key}={}", text.replace(['[', ']'], ""))
    }
}

/// Whether a report must not show the value. A Secret's annotation may hold all of it.
pub fn is_confidential(resource: &Resource, path: &str) -> bool {
    is_secret(resource, path) || (resource.name() == "secrets" && is_within(path, "metadata.annotations"))
}

fn is_secret(resource: &Resource, path: &str) -> bool {
    resource.name() == "secrets" && is_within(path, "data")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_recognised_in_the_usual_forms() {
        let times = [
            "2027-01-08T10:00:00Z",
            "2027-01-08T10:00:00.123456",
            "2027-01-08 10:00:00.123+01:00",
            "2027-04-08 13:16:00 +0000 UTC",
            "2027-04-08 13:16:00.5 +0000 UTC m=+0.01",
            "Fri, 08 Jan 2027 10:00:00 GMT",
            "Fri Jan  8 10:00:00 UTC 2027",
        ];
        for time in times {
            assert!(IS_TIME.is_match(time) && !is_distinctive(time), "{time}");
        }
        for text in ["2027-01-08T10:00:00Z failed", "expires 1799409600", "1799409600123", "backup-20270108-1000", "short"] {
            assert!(!IS_TIME.is_match(text) && !is_distinctive(text), "{text}");
        }
        assert!(["c0ffee12", "934712", "5b6f1c0e-7a31-4c55-9d7e-3f6a1b2c4d5e"].into_iter().all(is_distinctive));
    }
}
