//! What a name on the command line means: an object of any kind, a whole kind, or a mistake with a near match.

use std::sync::Arc;

use anyhow::{Result, anyhow, bail, ensure};

use crate::facts::{Facts, WORKLOADS};
use crate::name::{Named, Resource, Words};
use crate::why::BOOKKEEPING;
use crate::words::similar;

/// Objects that an error suggests.
const SUGGESTED: usize = 3;

/// Where to look.
#[derive(Debug, Clone, Default)]
pub struct Scope {
    /// `--namespace`
    pub namespace: Option<String>,
    /// `--all-namespaces`
    pub is_all: bool,
    /// The namespace of kubectl's context.
    pub context: Option<String>,
}

impl Scope {
    /// The namespace that kubectl would use; empty for all.
    pub fn chosen(&self) -> &str {
        if self.is_all { "" } else { self.namespace.as_deref().or(self.context.as_deref()).unwrap_or("default") }
    }
}

#[derive(Debug)]
pub enum Found {
    /// At least one, with workloads first. They may have been deleted.
    Objects(Vec<Named>),
    Kind(Arc<Resource>),
}

pub fn exists(facts: &Facts, named: &Named) -> bool {
    facts.get(&named.resource.id, &named.namespace, &named.name).is_some()
}

pub fn is_recorded(facts: &Facts, named: &Named) -> bool {
    facts.history(&named.resource.id, &named.namespace, &named.name).is_some()
}

/// Fails unless the namespace exists or is empty.
pub fn check_namespace(facts: &Facts, namespace: &str) -> Result<()> {
    if namespace.is_empty() || facts.get("Namespace", "", namespace).is_some() {
        return Ok(());
    }
    match similar(namespace, facts.list("Namespace", "").iter().map(|one| one.name())) {
        Some(near) => bail!("namespace {namespace} not found. Did you mean {near}?"),
        None => bail!("namespace {namespace} not found (`kubectl get namespaces` lists all)"),
    }
}

/// The kinds that a name without a kind most likely means, in that order.
fn usual_kinds() -> impl Iterator<Item = &'static str> {
    WORKLOADS.into_iter().chain([
        "Pod",
        "Service",
        "Ingress",
        "Node",
        "Namespace",
        "PersistentVolumeClaim",
        "ConfigMap",
        "Secret",
    ])
}

/// The objects of a kind in all namespaces; without one, those of all kinds.
fn objects(facts: &Facts, kind: Option<&Arc<Resource>>) -> Vec<Named> {
    let mut kinds = Vec::from_iter(facts.catalog.all());
    kinds.retain(|one| kind.map_or_else(|| !BOOKKEEPING.contains(&&*one.id), |kind| kind.id == one.id));
    kinds.sort_by_key(|one| usual_kinds().position(|usual| usual == one.id).unwrap_or(usize::MAX));
    let all = kinds.into_iter().flat_map(|kind| facts.list(&kind.id, ""));
    all.map(|one| Named::new(&one.resource, one.namespace(), one.name())).collect()
}

fn is_within(named: &Named, namespace: &str) -> bool {
    namespace.is_empty() || named.namespace.is_empty() || named.namespace == namespace
}

/// `None` if nothing has or had that name. A name without a kind needs the lists of all kinds.
pub fn search(facts: &Facts, words: &Words<'_>, scope: &Scope) -> Option<Found> {
    let whole_kind = facts.catalog.called(words.name).filter(|_| words.kind.is_none() && words.namespace.is_none());
    // A singular, such as `ingress` or `cache`, may well be the name of an object.
    if let Some(kind) = whole_kind.filter(|kind| kind.plural == words.name) {
        return Some(Found::Kind(kind.clone()));
    }
    let namespace = words.namespace.unwrap_or_else(|| scope.chosen());
    let mut found = objects(facts, words.kind);
    found.retain(|one| one.name == words.name && is_within(one, namespace));
    // Every node has a CSINode with its name.
    found.retain(|one| words.kind.is_some() || one.resource.id != "CSINode");
    if words.kind.is_none() && words.namespace.is_some() {
        // `nod/node1` is a mistake.
        found.retain(|one| one.resource.is_namespaced);
    }
    if found.is_empty() && whole_kind.is_none() {
        let usual = || usual_kinds().filter_map(|id| facts.catalog.by_id(id)).collect();
        let kinds = words.kind.map_or_else(usual, |kind| vec![kind]);
        let deleted = kinds.into_iter().map(|kind| Named::new(kind, namespace, words.name));
        found.extend(deleted.filter(|one| !namespace.is_empty() && !exists(facts, one) && is_recorded(facts, one)));
    }
    if found.is_empty() { whole_kind.cloned().map(Found::Kind) } else { Some(Found::Objects(found)) }
}

/// `pod web not found in namespace shop`
pub fn not_found(Named { resource, namespace, name }: &Named) -> String {
    match namespace.as_str() {
        _ if !resource.is_namespaced => format!("{} {name} not found", resource.singular),
        "" => format!("{} {name} not found in any namespace", resource.singular),
        _ => format!("{} {name} not found in namespace {namespace}", resource.singular),
    }
}

/// Why [`search`] found nothing, with what was probably meant. It is an error if the kind or the namespace is wrong.
pub fn explain_absence(facts: &Facts, words: &Words<'_>, scope: &Scope) -> Result<String> {
    let kind = words.kind.or_else(|| facts.catalog.by_id("Pod")).ok_or_else(|| anyhow!("pods are not known"))?;
    let wanted = Named::new(kind, words.namespace.unwrap_or_else(|| scope.chosen()), words.name);
    let mut text = not_found(&wanted);
    if let Err(error) = check_namespace(facts, &wanted.namespace) {
        let is_like_namespace = similar(&wanted.namespace, facts.list("Namespace", "").iter().map(|one| one.name())).is_some();
        let may_be_kind = words.kind.is_none() && words.namespace.is_some() && (scope.namespace.is_some() || !is_like_namespace);
        ensure!(!may_be_kind, "{}", facts.catalog.unknown_kind(&wanted.namespace));
        return Err(error);
    }
    if words.kind.is_none() {
        text += ", and no other object has that name there";
    }
    let of_kind = objects(facts, words.kind);
    let is_here = |one: &&Named| is_within(one, &wanted.namespace);
    let near = similar(words.name, of_kind.iter().filter(is_here).map(|one| &*one.name));
    let near_elsewhere = similar(words.name, of_kind.iter().map(|one| &*one.name));
    let any_kind = objects(facts, None);
    let guesses: [Vec<&Named>; 4] = [
        of_kind.iter().filter(|one| one.name == words.name).collect(),
        any_kind.iter().filter(is_here).filter(|one| one.name == words.name).collect(),
        of_kind.iter().filter(is_here).filter(|one| Some(&*one.name) == near).collect(),
        of_kind.iter().filter(|one| Some(&*one.name) == near_elsewhere).collect(),
    ];
    let Some(best) = guesses.iter().find(|guess| !guess.is_empty()) else {
        return Ok(format!("{text} (`kubectl get {}{}` lists all)", kind.plural, if kind.is_namespaced { " -A" } else { "" }));
    };
    let best = Vec::from_iter(best.iter().take(SUGGESTED).map(|one| format!("`{}`", one.arguments())));
    Ok(format!("{text}. Did you mean {}?", best.join(" or ")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::facts::{Fact, Need, Table};
    use crate::name::Catalog;
    use crate::object::Object;

    fn answer(typed: &str, scope: &Scope) -> String {
        let catalog = Catalog::new(&[]);
        let mut facts = Facts::new(jiff::Zoned::default(), catalog.clone(), true);
        let all = [
            "shop/deploy/web",
            "shop/svc/web",
            "shop/ep/web",
            "shop/deploy/ingress",
            "bank/sts/db",
            "no/node1",
            "ns/shop",
            "ns/bank",
        ];
        let all = all.map(|name| catalog.parse(&[name.to_owned()], "").expect("a name"));
        for kind in catalog.all() {
            let object =
                |one: &Named| Object::new(kind.clone(), json!({"metadata": {"namespace": one.namespace, "name": one.name}}));
            let table = Table::new(all.iter().filter(|one| one.resource == *kind).map(object).collect());
            facts.insert(Need::List { kind: kind.id.clone(), namespace: String::new() }, Fact::List(table));
        }
        let typed = Vec::from_iter(typed.split(' ').map(str::to_owned));
        let answer = catalog.split(&typed).and_then(|words| match search(&facts, &words, scope) {
            Some(Found::Objects(all)) => Ok(Vec::from_iter(all.iter().map(Named::arguments)).join(", ")),
            Some(Found::Kind(kind)) => Ok(format!("all {}", kind.plural)),
            None => explain_absence(&facts, &words, scope),
        });
        answer.unwrap_or_else(|error| error.to_string())
    }

    #[test]
    fn a_name_leads_to_its_objects_or_to_what_was_meant() {
        let scope = Scope { context: Some("shop".to_owned()), ..Scope::default() };
        for (typed, expected) in [
            ("deploy web", "deployment/web -n shop"),
            ("web", "deployment/web -n shop, service/web -n shop"),
            ("node1", "node/node1"),
            ("bank/db", "statefulset/db -n bank"),
            ("pods", "all pods"),
            ("svc", "all services"),
            ("ingress", "deployment/ingress -n shop"),
            ("deplyment/web", "\"deplyment\" is not a known resource type. Did you mean deployment?"),
            ("nod/node1", "\"nod\" is not a known resource type. Did you mean node?"),
            ("bnak/db", "namespace bnak not found. Did you mean bank?"),
            ("deploy/wbe", "deployment wbe not found in namespace shop. Did you mean `deployment/web -n shop`?"),
            ("sts/db", "statefulset db not found in namespace shop. Did you mean `statefulset/db -n bank`?"),
            ("bank/deploy/db", "deployment db not found in namespace bank. Did you mean `statefulset/db -n bank`?"),
            ("no/other", "node other not found (`kubectl get nodes` lists all)"),
        ] {
            assert_eq!(answer(typed, &scope), expected);
        }
        assert_eq!(answer("db", &Scope { is_all: true, ..scope.clone() }), "statefulset/db -n bank");
        assert_eq!(answer("db", &Scope { namespace: Some("bank".to_owned()), ..scope }), "statefulset/db -n bank");
    }
}
