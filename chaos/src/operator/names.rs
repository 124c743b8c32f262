//! Names for objects that are the same in every run: the parts that vary between clean runs become `*`. Pure.

use std::collections::BTreeSet;

use balsa_api::names::is_generated;

use super::record::{Identity, Record};

const SEPARATORS: [char; 2] = ['-', '.'];
const ANY: &str = "*";
const NAMESPACES: &str = "namespaces";

/// A resource and a name.
type Named = (String, String);

#[derive(Debug, Clone, Default)]
pub struct Names {
    /// Those that every clean run has.
    fixed: BTreeSet<Named>,
    patterns: BTreeSet<Named>,
}

/// Without the suffix that the API server has drawn.
fn given_name(object: &Identity) -> String {
    if is_generated(&object.name, &object.generate_name) { format!("{}{ANY}", object.generate_name) } else { object.name.clone() }
}

fn names_in(record: &Record) -> BTreeSet<Named> {
    let both =
        |object: &Identity| [(object.resource.name(), given_name(object)), (NAMESPACES.to_owned(), object.namespace.clone())];
    record.all_writes().flat_map(|change| both(&change.object)).collect()
}

/// The pattern of both names, if they have as many parts.
fn merge(one: &str, other: &str) -> Option<String> {
    if one.split(SEPARATORS).count() != other.split(SEPARATORS).count() {
        return None;
    }
    let mut pattern = String::new();
    for (own, theirs) in one.split_inclusive(SEPARATORS).zip(other.split_inclusive(SEPARATORS)) {
        if own == theirs {
            pattern += own;
        } else {
            pattern += ANY;
            pattern.extend(own.matches(SEPARATORS));
        }
    }
    Some(pattern)
}

fn wildcards(pattern: &str) -> usize {
    pattern.matches(ANY).count()
}

impl Names {
    pub fn learn(clean: &[Record]) -> Self {
        let runs = Vec::from_iter(clean.iter().map(names_in));
        let fixed = runs.iter().cloned().reduce(|common, next| &common & &next).unwrap_or_default();
        let mut patterns = BTreeSet::new();
        for own in &runs {
            for other in &runs {
                for (resource, name) in own.difference(other) {
                    let partners = other.difference(own).filter(|(theirs, _)| theirs == resource);
                    let best = partners.filter_map(|(_, partner)| merge(name, partner)).min_by_key(|pattern| wildcards(pattern));
                    patterns.extend(best.map(|pattern| (resource.clone(), pattern)));
                }
            }
        }
        Self { fixed, patterns }
    }

    fn stable(&self, resource: String, name: String) -> String {
        let named = (resource, name);
        if self.fixed.contains(&named) {
            return named.1;
        }
        let (resource, name) = named;
        let own = self.patterns.iter().filter(|(own, _)| *own == resource).map(|(_, pattern)| pattern);
        let fitting = own.filter(|pattern| merge(pattern, &name).as_ref() == Some(pattern));
        fitting.min_by_key(|pattern| wildcards(pattern)).cloned().unwrap_or(name)
    }

    fn namespace(&self, object: &Identity) -> String {
        if object.namespace.is_empty() { String::new() } else { self.stable(NAMESPACES.to_owned(), object.namespace.clone()) }
    }

    fn name(&self, object: &Identity) -> String {
        self.stable(object.resource.name(), given_name(object))
    }

    /// `secrets/default/db-tls`, `jobs.batch/default/backup-*`
    pub fn of(&self, object: &Identity) -> String {
        format!("{}/{}", object.resource.name(), balsa_keys::place(&self.namespace(object), &self.name(object)))
    }

    /// The real names in a run that vary, each with its pattern. The longest come first, since one may contain another.
    pub fn varying(&self, record: &Record) -> Vec<(String, String)> {
        let both =
            |object: &Identity| [(object.name.clone(), self.name(object)), (object.namespace.clone(), self.namespace(object))];
        let all = BTreeSet::from_iter(record.all_writes().flat_map(|change| both(&change.object)));
        let mut varying = Vec::from_iter(all.into_iter().filter(|(real, stable)| real != stable));
        varying.sort_by_key(|(real, _)| std::cmp::Reverse(real.len()));
        varying
    }
}
