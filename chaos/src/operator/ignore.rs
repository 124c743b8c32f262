//! The fields and resources that are neither compared nor counted as writes. Pure.

use std::fmt;
use std::str::FromStr;

use balsa_process::api_fault::Action;

use super::record::{Change, Resource};

/// Events only report, and the others serve leader election.
const ALWAYS: [&str; 3] = ["events:*", "leases:*", "metadata.annotations.control-plane.alpha.kubernetes.io/leader"];

/// A value of `--ignore`: `status.lastSeen`, `widgets:status.lastSeen` or `widgets:*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    resource: Option<String>,
    /// `None` for the whole object.
    field: Option<String>,
}

/// A path without the keys of list items: `status.conditions[type=Ready].reason` becomes `status.conditions.reason`.
pub fn without_keys(path: &str) -> String {
    let mut parts = path.split('[');
    let first = parts.next().unwrap_or_default();
    let rest = parts.map(|part| part.split_once(']').map_or("", |(_, after)| after));
    std::iter::once(first).chain(rest).collect()
}

/// Whether `path` is `parent` or lies below it.
pub fn is_within(path: &str, parent: &str) -> bool {
    path.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

impl FromStr for Rule {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // The key of a list item may have a colon too.
        let (resource, field) = match text.trim().split_once(':').filter(|(resource, _)| !resource.contains('[')) {
            Some((resource, field)) => (Some(resource.to_ascii_lowercase()), field),
            None => (None, text.trim()),
        };
        let field = field.trim_start_matches('.');
        let plain = without_keys(field);
        match (resource, field) {
            (Some(resource), "*") if !resource.is_empty() => Ok(Self { resource: Some(resource), field: None }),
            (resource, _) if !plain.is_empty() && !plain.contains('*') && resource.as_deref() != Some("") => {
                Ok(Self { resource, field: Some(field.to_owned()) })
            }
            _ => Err(format!("{text:?} is not like status.lastSeen, widgets:status.lastSeen or widgets:*")),
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(resource) = &self.resource {
            write!(f, "{resource}:")?;
        }
        f.write_str(self.field.as_deref().unwrap_or("*"))
    }
}

#[derive(Debug, Clone)]
pub struct Ignored(Vec<Rule>);

impl Ignored {
    pub fn new(of_user: &[Rule]) -> Self {
        Self(ALWAYS.iter().flat_map(|rule| rule.parse()).chain(of_user.iter().cloned()).collect())
    }

    fn rules(&self, resource: &Resource) -> impl Iterator<Item = &Rule> {
        let name = resource.name();
        self.0.iter().filter(move |rule| rule.resource.as_ref().is_none_or(|wanted| is_within(&name, wanted)))
    }

    /// A rule without the key of a list item covers all items.
    pub fn has_field(&self, resource: &Resource, path: &str) -> bool {
        let plain = without_keys(path);
        self.rules(resource)
            .any(|rule| rule.field.as_ref().is_none_or(|field| is_within(path, field) || is_within(&plain, field)))
    }

    pub fn has_write(&self, change: &Change) -> bool {
        let resource = &change.object.resource;
        if change.action == Action::Update {
            return change.fields.iter().all(|path| self.has_field(resource, path));
        }
        self.rules(resource).any(|rule| rule.field.is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_covers_the_fields_below_it_of_its_own_resource() {
        let widgets = Resource { api_version: "example.com/v1".into(), plural: "widgets".into() };
        let cases = [
            ("status.seen", "status.seen", true),
            (".status", "status.seen", true),
            ("status.see", "status.seen", false),
            ("status.conditions.reason", "status.conditions[type=a].reason", true),
            ("status.conditions[type=a:b]", "status.conditions[type=a:b].reason", true),
            ("widgets:status.conditions[type=a]", "status.conditions[type=b].reason", false),
            ("widgets:status", "status.seen", true),
            ("Widgets.example.com:*", "spec", true),
            ("widget:*", "spec", false),
            ("secrets:status", "status.seen", false),
        ];
        for (rule, path, expected) in cases {
            let rule: Rule = rule.parse().unwrap();
            assert_eq!(rule.to_string().parse(), Ok(rule.clone()));
            assert_eq!(Ignored::new(std::slice::from_ref(&rule)).has_field(&widgets, path), expected, "{rule} {path}");
        }
        for wrong in ["", "*", ":*", ":status", "widgets:", "status.*", "[a]"] {
            assert!(wrong.parse::<Rule>().is_err(), "{wrong}");
        }
    }
}
