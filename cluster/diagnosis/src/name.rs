//! Kinds of objects, and object names on the command line: `web`, `pod/web`, `shop/web`, `deploy/web`, `deployment.apps web`.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use balsa_api::cursor::{list, text};
use balsa_api::kind::Kind;
use balsa_terminal::{ObjectName, PartOrder};
use serde_json::Value;

use crate::words::similar;

/// A kind of object, built in or custom.
#[derive(Debug, PartialEq, Eq)]
pub struct Resource {
    /// What rules call it: `Pod`; a custom kind with its group, `Cache.example.com`.
    pub id: String,
    pub kind: String,
    pub group: String,
    pub version: String,
    pub plural: String,
    pub singular: String,
    short_names: Vec<String>,
    pub is_namespaced: bool,
    pub is_custom: bool,
    /// Whether a custom kind has the subresource `status`.
    pub has_status: bool,
}

impl Resource {
    fn built_in(kind: &dyn Kind) -> Self {
        let names = kind.names();
        Self {
            id: names.kind.to_owned(),
            kind: names.kind.to_owned(),
            group: names.group.to_owned(),
            version: names.version.to_owned(),
            plural: names.plural.to_owned(),
            singular: names.singular.to_owned(),
            short_names: names.short_names.iter().map(|name| (*name).to_owned()).collect(),
            is_namespaced: kind.namespaced(),
            is_custom: false,
            has_status: false,
        }
    }

    /// Of a CustomResourceDefinition: its storage version if that is served, because it needs no conversion.
    /// It is read as JSON, because every command would otherwise decode all the schemas for a few names.
    fn custom(definition: &Value) -> Option<Self> {
        let served = list(definition, "spec.versions").iter().filter(|version| version["served"] == true);
        let version = served.max_by_key(|version| version["storage"] == true)?;
        let (kind, group) = (text(definition, "spec.names.kind"), text(definition, "spec.group"));
        Some(Self {
            id: format!("{kind}.{group}"),
            kind: kind.to_owned(),
            group: group.to_owned(),
            version: text(version, "name").to_owned(),
            plural: text(definition, "spec.names.plural").to_owned(),
            singular: definition["spec"]["names"]["singular"].as_str().map_or_else(|| kind.to_lowercase(), str::to_owned),
            short_names: list(definition, "spec.names.shortNames").iter().filter_map(Value::as_str).map(str::to_owned).collect(),
            is_namespaced: text(definition, "spec.scope") == "Namespaced",
            is_custom: true,
            has_status: list(definition, "spec.versions").iter().any(|version| version["subresources"]["status"].is_object()),
        })
    }

    /// `pods`, `deployments.apps`
    pub fn qualified(&self) -> String {
        if self.group.is_empty() { self.plural.clone() } else { format!("{}.{}", self.plural, self.group) }
    }

    /// An object's name in the observer's record: `pods/default/web`, `nodes/node1`.
    pub fn key(&self, namespace: &str, name: &str) -> String {
        if self.is_namespaced {
            format!("{}/{namespace}/{name}", self.qualified())
        } else {
            format!("{}/{name}", self.qualified())
        }
    }
}

/// The kinds of a cluster, the built-in ones first.
#[derive(Debug, Clone)]
pub struct Catalog(Vec<Arc<Resource>>);

/// An object as the user named it.
#[derive(Debug, Clone)]
pub struct Named {
    pub resource: Arc<Resource>,
    /// Empty if the kind has none.
    pub namespace: String,
    pub name: String,
}

/// What the words of a command line say about an object.
pub struct Words<'a> {
    pub namespace: Option<&'a str>,
    pub kind: Option<&'a Arc<Resource>>,
    pub name: &'a str,
}

impl Named {
    pub fn new(resource: &Arc<Resource>, namespace: &str, name: &str) -> Self {
        let namespace = if resource.is_namespaced { namespace } else { "" };
        Self { resource: resource.clone(), namespace: namespace.to_owned(), name: name.to_owned() }
    }

    pub fn key(&self) -> String {
        self.resource.key(&self.namespace, &self.name)
    }

    /// `deployment/web -n shop`
    pub fn arguments(&self) -> String {
        let object = format!("{}/{}", self.resource.singular, self.name);
        if self.resource.is_namespaced { format!("{object} -n {}", self.namespace) } else { object }
    }

    /// `default/web`, or `node1`.
    pub fn path(&self) -> String {
        if self.resource.is_namespaced { format!("{}/{}", self.namespace, self.name) } else { self.name.clone() }
    }
}

impl Catalog {
    /// The built-in kinds, and those of these CustomResourceDefinitions.
    pub fn new(definitions: &[Value]) -> Self {
        let mut all: Vec<Resource> = Vec::new();
        for kind in balsa_api::kinds::all().iter().filter(|kind| kind.verbs().contains(&"watch")) {
            let resource = Resource::built_in(*kind);
            match all.iter_mut().find(|known| known.id == resource.id) {
                // The later version of a group is the stored one; of Events, those of the core group are.
                Some(known) if known.group == resource.group => *known = resource,
                Some(_) => {}
                None => all.push(resource),
            }
        }
        Self(all.into_iter().chain(definitions.iter().filter_map(Resource::custom)).map(Arc::new).collect())
    }

    pub fn all(&self) -> &[Arc<Resource>] {
        &self.0
    }

    pub fn by_id(&self, id: &str) -> Option<&Arc<Resource>> {
        self.0.iter().find(|resource| resource.id == id)
    }

    /// The kind of a reference with `apiVersion` and `kind`.
    pub fn of(&self, api_version: &str, kind: &str) -> Option<&Arc<Resource>> {
        let (group, _) = balsa_api::meta::split_api_version(api_version);
        self.0.iter().find(|resource| resource.kind == kind && resource.group == group)
    }

    /// The kind that kubectl knows by this word: plural, singular, short name or kind, with a group behind it or without.
    pub fn called(&self, word: &str) -> Option<&Arc<Resource>> {
        let lower = word.to_lowercase();
        let (word, suffix) = lower.split_once('.').unwrap_or((&lower, ""));
        self.0.iter().find(|one| {
            let mut names = [&one.plural, &one.singular].into_iter().chain(&one.short_names);
            let after_version = suffix.split_once('.').map_or("", |(_, group)| group);
            let in_group = suffix.is_empty() || suffix == one.group || after_version == one.group && suffix.starts_with('v');
            in_group && (names.any(|name| name == word) || one.kind.eq_ignore_ascii_case(word))
        })
    }

    /// The error for a word that is no kind.
    pub(crate) fn unknown_kind(&self, word: &str) -> String {
        let names = self.0.iter().flat_map(|one| [&one.plural, &one.singular].into_iter().chain(&one.short_names));
        // Two letters are a part of too many words.
        match similar(word, names.map(String::as_str).filter(|name| name.len() > 2)) {
            Some(near) => format!("{word:?} is not a known resource type. Did you mean {near}?"),
            None => format!("{word:?} is not a known resource type (`kubectl api-resources` lists them)"),
        }
    }

    /// Reads one or two words. `namespace` counts unless they name one.
    pub fn parse(&self, words: &[String], namespace: &str) -> Result<Named> {
        let words = self.split(words)?;
        let resource = words.kind.or_else(|| self.by_id("Pod")).context("pods are not known")?;
        let namespace = words.namespace.unwrap_or(namespace);
        let is_label = !namespace.is_empty() && namespace.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        ensure!(is_label || !resource.is_namespaced, "{namespace:?} is not a valid name of a namespace");
        Ok(Named::new(resource, namespace, words.name))
    }

    pub fn split<'a>(&'a self, words: &'a [String]) -> Result<Words<'a>> {
        let has_empty_part = words.iter().flat_map(|word| word.split('/')).any(str::is_empty);
        ensure!(!has_empty_part, "{:?} has an empty part", words.join(" "));
        // No namespace has a dot, so such a word is a kind, if only an unknown one.
        let is_kind = |word: &str| self.called(word).is_some() || word.contains('.') && !words[0].contains(':');
        let typed = match words {
            [word] => ObjectName::parse(word, PartOrder::NamespaceFirst, is_kind),
            [kind, path] => ObjectName::parse(path, PartOrder::NamespaceFirst, |_| false)
                .filter(|typed| typed.kind.is_none())
                .map(|typed| ObjectName { kind: Some(kind), ..typed }),
            _ => None,
        };
        let ObjectName { namespace, kind, name } =
            typed.context("name one object: NAME, KIND/NAME, KIND NAME or NAMESPACE/KIND/NAME")?;
        let kind = kind.map(|kind| self.called(kind).with_context(|| self.unknown_kind(kind))).transpose()?;
        Ok(Words { namespace, kind, name })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn objects_are_named_as_for_kubectl() {
        let definition = |kind: &str, plural: &str| {
            json!({"spec": {"group": "example.com", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                "versions": [{"name": "v1", "served": true, "storage": true}]}})
        };
        let catalog = Catalog::new(&[definition("Cache", "caches"), definition("Service", "services")]);
        let parse = |words: &str| catalog.parse(&words.split(' ').map(str::to_owned).collect::<Vec<_>>(), "d");
        for (words, expected) in [
            ("web", "pods/d/web"),
            ("pod/web", "pods/d/web"),
            ("po web", "pods/d/web"),
            ("shop/web", "pods/shop/web"),
            ("shop/deploy/web", "deployments.apps/shop/web"),
            ("pod:web", "pods/d/web"),
            ("pod:shop/web", "pods/shop/web"),
            ("deploy/shop/web", "deployments.apps/shop/web"),
            ("jobs/pod/web", "pods/jobs/web"),
            ("pod:jobs/web", "pods/jobs/web"),
            ("clusterrole/system:node", "clusterroles.rbac.authorization.k8s.io/system:node"),
            ("role node:reader", "roles.rbac.authorization.k8s.io/d/node:reader"),
            ("deployment shop/web", "deployments.apps/shop/web"),
            ("deployment.apps/web", "deployments.apps/d/web"),
            ("deployments.v1.apps web", "deployments.apps/d/web"),
            ("StatefulSet db", "statefulsets.apps/d/db"),
            ("pvc/data", "persistentvolumeclaims/d/data"),
            ("no/node1", "nodes/node1"),
            ("cache/one", "caches.example.com/d/one"),
            ("caches.example.com one", "caches.example.com/d/one"),
            ("service/a", "services/d/a"),
            ("services.example.com/a", "services.example.com/d/a"),
        ] {
            let named = parse(words).unwrap();
            assert_eq!(named.resource.key(&named.namespace, &named.name), expected, "{words}");
        }
        assert!(["nonsense x", "pod/", "a/b/c/d", "a?b/pod/c"].iter().all(|words| parse(words).is_err()));
        assert_eq!(catalog.by_id("HorizontalPodAutoscaler").unwrap().version, "v2");
    }
}
