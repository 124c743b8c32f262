//! `--gate`, and the objects that its user accepts. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use anyhow::{Result, ensure};
use balsa_api::cursor::{list, text};
use balsa_chaos::naming::kind_called;
use balsa_terminal::{ObjectName, PartOrder};
use serde_json::{Value, json};

use super::manifests::Manifest;
use super::plan::Plan;
use super::state::Id;

/// An object with its kind, in any form of [`ObjectName`]. The name `*` stands for all.
///
/// Which part is the kind depends on the kinds in the manifests, so it stays text until those are known.
#[derive(Debug, Clone)]
pub struct Pattern(String);

impl FromStr for Pattern {
    type Err = &'static str;

    fn from_str(word: &str) -> Result<Self, Self::Err> {
        let typed = ObjectName::parse(word, PartOrder::KindFirst, |_| true);
        typed.and_then(|typed| typed.kind).map(|_| Self(word.to_owned())).ok_or("write KIND/NAME or KIND/NAMESPACE/NAME")
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Pattern {
    /// Its kind is spelt as in `kinds`. `None` if it is not among them.
    fn read<'a>(&'a self, kinds: &[&'a str]) -> Option<ObjectName<'a>> {
        let called = |word: &str| {
            let is_called = |kind: &&str| kind.eq_ignore_ascii_case(word) || kind_called(word) == Some(&kind.to_lowercase());
            kinds.iter().copied().find(is_called)
        };
        let typed = ObjectName::parse(&self.0, PartOrder::KindFirst, |word| called(word).is_some())?;
        Some(ObjectName { kind: Some(called(typed.kind?)?), ..typed })
    }

    fn select(&self, known: &[Id]) -> Vec<Id> {
        let kinds = Vec::from_iter(known.iter().map(|id| id.kind.as_str()));
        let Some(typed) = self.read(&kinds) else { return Vec::new() };
        let is_it =
            |id: &&Id| typed.kind == Some(&id.kind) && is_in(typed, &id.namespace) && ["*", &id.name].contains(&typed.name);
        known.iter().filter(is_it).cloned().collect()
    }
}

fn is_in(typed: ObjectName<'_>, namespace: &str) -> bool {
    typed.namespace.is_none_or(|own| own == namespace)
}

#[derive(Debug, Default)]
pub struct Gate {
    pub unchecked: Vec<Pattern>,
    pub made_at_install: Vec<Pattern>,
}

impl Gate {
    /// Returns the objects that are accepted as unchecked.
    pub fn accept(&self, plan: &mut Plan) -> Result<BTreeSet<Id>> {
        let mut known = Vec::from_iter(plan.objects.iter().map(|planned| Id::of(&planned.manifest.object)));
        known.extend(plan.not_checked.iter().map(|unchecked| unchecked.object.clone()));
        let mut accepted = BTreeSet::new();
        for pattern in &self.unchecked {
            let selected = pattern.select(&known);
            ensure!(!selected.is_empty(), "--accept {pattern}: the manifests have no such object");
            accepted.extend(selected);
        }
        // These would block a drain, and so hide what it does to the others.
        for planned in &mut plan.objects {
            let id = Id::of(&planned.manifest.object);
            planned.is_dry_run |= accepted.contains(&id) && ["PodDisruptionBudget", "Pod"].contains(&id.kind.as_str());
        }
        Ok(accepted)
    }

    /// Adds the Secrets and ConfigMaps that are made at installation, with the keys that pods ask for. Returns them.
    pub fn add_stand_ins(&self, manifests: &mut Vec<Manifest>) -> Result<BTreeSet<Id>> {
        let mut made = BTreeSet::new();
        for pattern in &self.made_at_install {
            let Some(typed @ ObjectName { kind: Some(kind), name, .. }) = pattern.read(&["Secret", "ConfigMap"]) else {
                anyhow::bail!(
                    "--made-at-install {pattern}: that is for a Secret or a ConfigMap. Give -f a stand-in for any other kind"
                );
            };
            let mut wanted: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
            for manifest in manifests.iter().filter(|manifest| is_in(typed, namespace_of(manifest))) {
                for reference in references(&manifest.object, kind, name) {
                    let keys = list(reference, "items").iter().chain([reference]).filter_map(|item| item["key"].as_str());
                    wanted.entry(namespace_of(manifest).to_owned()).or_default().extend(keys.map(str::to_owned));
                }
            }
            ensure!(!wanted.is_empty(), "--made-at-install {pattern}: nothing in the manifests uses it");
            for (namespace, keys) in wanted {
                let id = Id::new(kind, &namespace, name);
                add_stand_in(manifests, &id, keys)?;
                made.insert(id);
            }
        }
        Ok(made)
    }
}

fn namespace_of(manifest: &Manifest) -> &str {
    Some(text(&manifest.object, "metadata.namespace")).filter(|namespace| !namespace.is_empty()).unwrap_or("default")
}

/// The places in an object that name a Secret or a ConfigMap.
fn references<'a>(value: &'a Value, kind: &str, name: &str) -> Vec<&'a Value> {
    let fields =
        if kind == "Secret" { ["secret", "secretRef", "secretKeyRef"] } else { ["configMap", "configMapRef", "configMapKeyRef"] };
    let own = fields.into_iter().filter_map(|field| value.get(field));
    let mut found = Vec::from_iter(own.filter(|reference| reference["name"] == name || reference["secretName"] == name));
    let members = value.as_object().into_iter().flat_map(|members| members.values());
    for child in members.chain(value.as_array().into_iter().flatten()) {
        found.extend(references(child, kind, name));
    }
    found
}

/// The manifests may have the object without data, for a program to fill in.
fn add_stand_in(manifests: &mut Vec<Manifest>, id: &Id, keys: BTreeSet<String>) -> Result<()> {
    let is_it = |one: &Manifest| Id { namespace: namespace_of(one).to_owned(), ..Id::of(&one.object) } == *id;
    let index = manifests.iter().rposition(is_it).unwrap_or_else(|| {
        let object = json!({"apiVersion": "v1", "kind": id.kind, "metadata": {"namespace": id.namespace, "name": id.name}});
        manifests.push(Manifest { source: "--made-at-install".to_owned(), object });
        manifests.len() - 1
    });
    let manifest = &mut manifests[index];
    let has = |field: &&str| manifest.object[*field].as_object().is_some_and(|data| !data.is_empty());
    // Further keys would hide a misspelt one.
    ensure!(!["data", "stringData", "binaryData"].iter().any(has), "--made-at-install: {manifest} has its data in the manifests");
    // The value is valid as text and as base64.
    manifest.object["data"] = keys.into_iter().map(|key| (key, json!("made"))).collect();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_is_named_as_for_why_and_three_parts_start_with_the_kind_if_they_can() {
        let known = [Id::new("Deployment", "shop", "web"), Id::new("Widget", "deploy", "web")];
        let select = |text: &str| text.parse::<Pattern>().unwrap().select(&known);
        for text in ["Deployment/shop/web", "deployment/*", "shop/deploy/web", "deploy:shop/web"] {
            assert_eq!(select(text), known[..1], "{text}");
        }
        assert_eq!(select("widget/deploy/web"), known[1..]);
        assert_eq!(select("other/deploy/web"), []);
    }
}
