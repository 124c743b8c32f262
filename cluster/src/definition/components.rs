//! `--set COMPONENT.FLAG=VALUE`: flags that `up` passes on to the services. Pure.
//!
//! | what | where |
//! |---|---|
//! | whether a flag can be set, also in Kubernetes' spelling | [`translate`] |
//! | the containers' arguments | `containers/spec/components.rs` |
//! | reading files, and the checks before a start | `lifecycle/components.rs` |

pub mod translate;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::definition::machine::AGENT;

pub const STORE: &str = "store";
pub const APISERVER: &str = "apiserver";
pub const SCHEDULER: &str = "scheduler";
pub const CONTROLLERS: &str = "controllers";
/// All nodes. `node2` is one of them.
pub const NODEAGENT: &str = "nodeagent";
pub const OBSERVER: &str = "observer";
pub const ALL: [&str; 6] = [STORE, APISERVER, SCHEDULER, CONTROLLERS, NODEAGENT, OBSERVER];

pub const AUDIT_LOG: &str = "audit-log-path";
pub const ADMISSION: &str = "admission-control-config-file";
pub const ENCRYPTION: &str = "encryption-provider-config";
/// Of [`NODEAGENT`]: `REGISTRY=MIRROR`, comma-separated, such as `docker.io=http://kind-registry:5000`. `*` is any registry.
pub const REGISTRY_MIRRORS: &str = "registry-mirrors";
/// The flags that name a file to read.
pub const FILE_FLAGS: [&str; 8] = [
    ADMISSION,
    "audit-policy-file",
    "config",
    ENCRYPTION,
    "oidc-ca-file",
    "requestheader-client-ca-file",
    "root-ca",
    "token-auth-file",
];
/// The flags that take no value on a service's command line. Here they are `true` or `false`.
pub const SWITCHES: [&str; 8] = [
    "dns-elsewhere",
    "drain-on-term",
    "ignore-host-users",
    "no-outcomes",
    "no-service-proxy",
    "own-engine",
    "shutdown-on-term",
    "standard-storage-class",
];
/// The folder in `pki` with the copies of files, which may hold keys.
pub const FILES: &str = "copied-files";

/// One flag of one component.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// One of [`ALL`], or a node's name.
    pub component: String,
    /// Without dashes in front.
    pub flag: String,
    pub value: Value,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
pub enum Value {
    /// For [`FILE_FLAGS`], a path on this computer. An empty text removes the setting.
    Text(String),
    /// For [`FILE_FLAGS`]: the file's text.
    Inline { content: String },
    /// What `up` makes of a path or an inline text, and writes to the record.
    Copied(CopiedFile),
}

/// A file in [`FILES`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CopiedFile {
    /// Its name. So a changed file changes the containers that read it.
    pub sha256: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<PathBuf>,
    /// Default flags of `up` that are left out, because they would override this file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaces: Vec<String>,
    /// Until it is in the state.
    #[serde(skip)]
    pub content: Option<String>,
}

impl CopiedFile {
    /// Its path below `pki`.
    pub fn path(&self) -> String {
        format!("{FILES}/{}", self.sha256)
    }
}

/// The member of [`ALL`] that a process or a component is of: `nodeagent` for `node2`.
pub fn service_of(name: &str) -> &str {
    match name.trim_end_matches(|c: char| c.is_ascii_digit()) {
        "node" | AGENT => NODEAGENT,
        service => service,
    }
}

impl Setting {
    pub fn new(component: &str, flag: &str, value: &str) -> Self {
        Self { component: component.to_owned(), flag: flag.to_owned(), value: Value::Text(value.to_owned()) }
    }

    /// One of [`FILE_FLAGS`] with the file's text.
    pub fn inline(component: &str, flag: &str, content: String) -> Self {
        Self { value: Value::Inline { content }, ..Self::new(component, flag, "") }
    }

    /// `apiserver.audit-log-path`
    pub fn name(&self) -> String {
        format!("{}.{}", self.component, self.flag)
    }

    /// `--set apiserver.audit-log-path`
    pub fn as_flag(&self) -> String {
        format!("--set {}", self.name())
    }

    pub fn text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    pub fn file(&self) -> Option<&CopiedFile> {
        if let Value::Copied(file) = &self.value { Some(file) } else { None }
    }

    pub fn is_removal(&self) -> bool {
        self.text() == Some("")
    }

    pub fn applies_to(&self, process: &str) -> bool {
        self.component == process || self.component == service_of(process)
    }

    /// Takes a relative path of a file from `base`.
    pub fn make_absolute(&mut self, base: &Path) {
        if let Value::Text(path) = &mut self.value
            && !path.is_empty()
            && FILE_FLAGS.contains(&self.flag.as_str())
        {
            *path = base.join(&*path).display().to_string();
        }
    }

    /// From a command line or a file, which may have Kubernetes' name of the component.
    fn read(component: &str, flag: &str, value: Value) -> Result<Self, String> {
        let component = match component {
            "etcd" => STORE,
            "kube-apiserver" => APISERVER,
            "kube-scheduler" => SCHEDULER,
            "controller-manager" | "kube-controller-manager" => CONTROLLERS,
            "kubelet" => NODEAGENT,
            other => other,
        };
        let is_node = component.strip_prefix("node").is_some_and(|number| number.parse::<u8>().is_ok());
        if !is_node && !ALL.contains(&component) {
            return Err(format!("{component:?} is not a component: use {}, or a node such as node2", ALL.join(", ")));
        }
        let flag = flag.trim_start_matches('-');
        if flag.is_empty() || !flag.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
            return Err(format!("{flag:?} is not the name of a flag"));
        }
        if let Value::Copied(file) = &value
            && (file.sha256.len() != 64 || !file.sha256.chars().all(|c| c.is_ascii_hexdigit()))
        {
            return Err(format!("{component}.{flag}: sha256 must be 64 hexadecimal digits"));
        }
        Ok(Self { value, ..Self::new(component, flag, "") })
    }
}

impl FromStr for Setting {
    type Err = String;

    fn from_str(word: &str) -> Result<Self, String> {
        let usage = "use COMPONENT.FLAG=VALUE, such as nodeagent.max-pods=50; an empty VALUE removes the setting";
        let (name, value) = word.split_once('=').ok_or(usage)?;
        let (component, flag) = name.split_once('.').ok_or(usage)?;
        Self::read(component, flag, Value::Text(value.to_owned()))
    }
}

/// Both lists, sorted. Of two settings of a flag, that of `over` counts, and within a list the later one.
pub fn merge(over: Option<Vec<Setting>>, under: Option<Vec<Setting>>) -> Option<Vec<Setting>> {
    let by_name: BTreeMap<_, _> = under.into_iter().chain(over).flatten().map(|setting| (setting.name(), setting)).collect();
    if by_name.is_empty() { None } else { Some(by_name.into_values().collect()) }
}

/// Sorted, and without the removals.
pub fn in_effect(all: Option<Vec<Setting>>) -> Vec<Setting> {
    merge(all, None).into_iter().flatten().filter(|setting| !setting.is_removal()).collect()
}

/// The settings of a process by flag. A node's own replace those for all nodes.
pub fn of_process<'s>(all: &'s [Setting], process: &str) -> BTreeMap<&'s str, &'s Setting> {
    let mut own = Vec::from_iter(all.iter().filter(|setting| setting.applies_to(process)));
    own.sort_by_key(|setting| setting.component == process);
    own.into_iter().map(|setting| (setting.flag.as_str(), setting)).collect()
}

/// The form in a file: a map of flags for each component.
pub(super) mod by_component {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};
    use serde_json::Value as Json;

    use super::{BTreeMap, Setting, Value};

    pub fn serialize<S: Serializer>(all: &Option<Vec<Setting>>, serializer: S) -> Result<S::Ok, S::Error> {
        let Some(all) = all else { return serializer.serialize_none() };
        let mut components: BTreeMap<&str, BTreeMap<&str, &Value>> = BTreeMap::new();
        for setting in all {
            components.entry(&setting.component).or_default().insert(&setting.flag, &setting.value);
        }
        components.serialize(serializer)
    }

    fn scalar(written: &Json) -> Option<String> {
        match written {
            Json::Null => Some(String::new()),
            Json::String(text) => Some(text.clone()),
            Json::Bool(_) | Json::Number(_) => Some(written.to_string()),
            Json::Array(_) | Json::Object(_) => None,
        }
    }

    fn value(written: Json) -> Option<Value> {
        match &written {
            Json::Array(items) => Some(Value::Text(items.iter().map(scalar).collect::<Option<Vec<_>>>()?.join(","))),
            Json::Object(fields) if fields.contains_key("kind") => Some(Value::Inline { content: written.to_string() }),
            Json::Object(_) => serde_json::from_value(written).ok(),
            _ => scalar(&written).map(Value::Text),
        }
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<Setting>>, D::Error> {
        let components = Option::<BTreeMap<String, BTreeMap<String, Json>>>::deserialize(deserializer)
            .map_err(|_| D::Error::custom("expected the flags of each component, such as `nodeagent: {max-pods: 50}`"))?;
        let mut all = Vec::new();
        for (component, flags) in components.unwrap_or_default() {
            for (flag, written) in flags {
                let expected = "expected a value, a list, an object with `kind`, or `content: TEXT`";
                let value = value(written).ok_or_else(|| D::Error::custom(format!("{component}.{flag}: {expected}")))?;
                all.push(Setting::read(&component, &flag, value).map_err(D::Error::custom)?);
            }
        }
        Ok(super::merge(Some(all), None))
    }
}
