//! Compares the objects at the end of a run with those of the clean runs. Pure.

use std::collections::{BTreeMap, BTreeSet};

use balsa_checks::counted;

use super::fields::{Fields, Reader, TIME, Values, is_as_good_as_gone, is_confidential, is_distinctive};
use crate::operator::ignore::{Ignored, without_keys};
use crate::operator::names::Names;
use crate::operator::record::{Identity, Record, Resource};

/// How much of a value a difference shows.
const SHOWN_CHARACTERS: usize = 80;

/// The objects that are compared, by their stable names.
pub type Scope = BTreeMap<String, Subject>;

#[derive(Debug, Clone)]
pub struct Subject {
    pub resource: Resource,
    pub has_own_status: bool,
    /// Its place in the order in which the operator first wrote the objects.
    pub position: usize,
}

/// All objects with one stable name.
#[derive(Debug, Default)]
struct Group {
    count: usize,
    fields: Fields,
}

/// Has a group for each name of the scope.
pub struct State(BTreeMap<String, Group>);

impl State {
    pub fn of(record: &Record, scope: &Scope, names: &Names, ignored: &Ignored) -> Self {
        let mut found: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for (resource, objects) in &record.objects {
            for object in objects.iter().filter(|object| !is_as_good_as_gone(object)) {
                found.entry(names.of(&Identity::of(resource, object))).or_default().push(object);
            }
        }
        let varying_names = &names.varying(record);
        let group = |(name, subject): (&String, &Subject)| {
            let Subject { resource, has_own_status, .. } = subject;
            let reader = Reader { resource, ignored, has_own_status: *has_own_status, varying_names, record };
            let objects = found.get(name).map_or(&[][..], Vec::as_slice);
            (name.clone(), Group { count: objects.len(), fields: reader.read(objects) })
        };
        Self(scope.iter().map(group).collect())
    }

    pub fn has_objects(&self) -> bool {
        self.0.values().any(|group| group.count > 0)
    }

    fn values(&self, name: &str, path: &str) -> Option<&Values> {
        self.0[name].fields.get(path)
    }
}

/// The value that all of these have.
fn common<T: PartialEq>(mut all: impl Iterator<Item = T>) -> Option<T> {
    let first = all.next()?;
    all.all(|other| other == first).then_some(first)
}

fn stable(values: Option<&Values>) -> &[String] {
    values.map_or(&[], |values| &values.stable)
}

fn shown(values: &[String]) -> String {
    let text = values.join(", ");
    match text.char_indices().nth(SHOWN_CHARACTERS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// The map or list that a field is in.
fn parent(path: &str) -> String {
    let path = without_keys(path);
    path.rsplit_once('.').map_or("", |(parent, _)| parent).to_owned()
}

/// The innermost item with a key that a field is in: `status.conditions[type=Ready]`.
fn named_item(path: &str) -> Option<&str> {
    let item = &path[..=path.rfind(']')?];
    item.rsplit_once('[')?.1.contains('=').then_some(item)
}

/// The end states of the clean runs.
pub struct Expected<'a> {
    pub scope: &'a Scope,
    pub clean: Vec<State>,
}

impl Expected<'_> {
    fn count(&self, name: &str) -> Option<usize> {
        common(self.clean.iter().map(|state| state.0[name].count))
    }

    fn paths(&self, name: &str) -> BTreeSet<&String> {
        self.clean.iter().flat_map(|state| state.0[name].fields.keys()).collect()
    }

    fn value(&self, name: &str, path: &str) -> Option<&[String]> {
        common(self.clean.iter().map(|state| stable(state.values(name, path))))
    }

    /// An object of which the clean runs have left different numbers.
    pub fn unsteady_object(&self) -> Option<String> {
        let name = self.scope.keys().find(|name| self.count(name).is_none())?;
        let counts = Vec::from_iter(self.clean.iter().map(|state| state.0[name].count.to_string()));
        Some(format!("of {name} they left {}", counts.join(" and ")))
    }

    /// The fields that have other values in each clean run, as `widgets:status.id`. UIDs always do.
    pub fn varying_fields(&self) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        for (name, subject) in self.scope {
            let varying = self.paths(name).into_iter().filter(|path| self.value(name, path).is_none());
            let varying = varying.map(|path| without_keys(path)).filter(|path| !path.ends_with("uid"));
            found.extend(varying.map(|path| format!("{}:{path}", subject.resource.plural)));
        }
        found
    }

    /// Missing and surplus objects come first, and of those the earliest, which may have caused the others.
    pub fn differences(&self, found: &State) -> Vec<String> {
        let mut of_objects = Vec::new();
        let mut of_fields = Vec::new();
        let mut subjects = Vec::from_iter(self.scope);
        subjects.sort_by_key(|(_, subject)| subject.position);
        for (name, subject) in subjects {
            match (found.0[name].count, self.count(name)) {
                (count, Some(expected)) if count == expected => of_fields.extend(self.field_differences(name, subject, found)),
                (0, Some(_)) => of_objects.push(format!("{name} is missing")),
                (_, Some(0)) => of_objects.push(format!("{name} is left, which the clean runs do not have")),
                (count, Some(expected)) => {
                    of_objects.push(format!("there are {count} of {name}, and {expected} in the clean runs"))
                }
                (_, None) => {}
            }
        }
        let mut all = [of_objects, of_fields].concat();
        // A missing or surplus object breaks its links too.
        if all.is_empty() {
            all = self.broken_links(found);
        }
        all
    }

    fn field_differences(&self, name: &str, subject: &Subject, found: &State) -> Vec<String> {
        let expected_paths = self.paths(name);
        let found_paths = BTreeSet::from_iter(found.0[name].fields.keys());
        let mut differences = Vec::new();
        for path in expected_paths.union(&found_paths) {
            let values = stable(found.values(name, path));
            let difference = match self.value(name, path) {
                Some(expected) if expected == values => None,
                Some([]) if self.tolerates_new_field(name, path, found) => None,
                Some(expected) => Some(describe(values, expected, is_confidential(&subject.resource, path))),
                None => self.count_difference(name, path, values.len()),
            };
            let Some(difference) = difference else { continue };
            let lacks = |paths: &BTreeSet<&String>, item: &str| paths.iter().all(|path| !path.starts_with(item));
            // One line stands for all fields of a list's item.
            differences.push(match named_item(path) {
                Some(item) if lacks(&found_paths, item) => format!("{name}: {item} is missing"),
                Some(item) if lacks(&expected_paths, item) => {
                    format!("{name}: {item} is there, which the clean runs do not have")
                }
                _ => format!("{name}: {path} {difference}"),
            });
        }
        differences.dedup();
        differences
    }

    /// Of a field with varying values, only their number can be compared.
    fn count_difference(&self, name: &str, path: &str, count: usize) -> Option<String> {
        let expected = common(self.clean.iter().map(|state| stable(state.values(name, path)).len()))?;
        match count {
            _ if count == expected => None,
            0 => Some("is missing".to_owned()),
            _ => Some(format!("has {}, and {expected} in the clean runs", counted(count, "value"))),
        }
    }

    /// A retry may leave its time, or a status that says that there is no error. And the keys of a map or a list may vary.
    fn tolerates_new_field(&self, name: &str, path: &str, found: &State) -> bool {
        let values = stable(found.values(name, path));
        if path.starts_with("status.") && (values == ["0"] || values == ["false"]) {
            return true;
        }
        if let Some(condition) = named_item(path).filter(|item| item.starts_with("status.conditions[")) {
            let status = format!("{condition}.status");
            if self.value(name, &status) == Some(&[]) && stable(found.values(name, &status)) == [r#""False""#] {
                return true;
            }
        }
        if values.iter().all(|value| value == TIME) {
            return path != "metadata.deletionTimestamp";
        }
        let is_common = |path: &str| self.clean.iter().all(|state| state.values(name, path).is_some());
        let place = parent(path);
        self.clean.iter().all(|state| state.0[name].fields.keys().any(|own| !is_common(own) && parent(own) == place))
    }

    /// Fields that vary and are equal in every clean run, such as a password and its copy, have to stay equal.
    fn broken_links(&self, found: &State) -> Vec<String> {
        let mut links: BTreeMap<Vec<&Vec<String>>, Vec<(&String, &String)>> = BTreeMap::new();
        for name in self.scope.keys() {
            for path in self.paths(name) {
                let texts = self.clean.iter().map(|state| Some(&state.values(name, path)?.exact));
                let Some(texts) = texts.collect::<Option<Vec<_>>>() else { continue };
                // In any run, since a random text may look like a time.
                let is_copy = || texts.iter().copied().flatten().any(|text| is_distinctive(text));
                if common(texts.iter()).is_none() && is_copy() {
                    links.entry(texts).or_default().push((name, path));
                }
            }
        }
        let exact = |(name, path): (&String, &String)| found.values(name, path).map(|values| &values.exact);
        let broken = |fields: &Vec<(&String, &String)>| {
            let (first_name, first_path) = fields[0];
            let (name, path) = fields.iter().find(|field| exact(**field) != exact(fields[0]))?;
            Some(format!("{path} of {name} is not {first_path} of {first_name}, as it is in the clean runs"))
        };
        links.values().filter_map(broken).collect()
    }
}

fn describe(values: &[String], expected: &[String], is_confidential: bool) -> String {
    match (values, expected) {
        ([], _) if is_confidential => "is missing".to_owned(),
        _ if is_confidential => "is not as in the clean runs".to_owned(),
        ([], _) => format!("is missing, and {} in the clean runs", shown(expected)),
        (_, []) => format!("is {}, and not set in the clean runs", shown(values)),
        ([value], [pattern]) if pattern.contains('*') && !value.contains('*') => {
            format!(
                "is {}, which names no object that the operator wrote; the clean runs name {}",
                shown(values),
                shown(expected)
            )
        }
        _ => format!("is {}, and {} in the clean runs", shown(values), shown(expected)),
    }
}
