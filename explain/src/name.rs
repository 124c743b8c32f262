//! Object names on the command line: `web`, `pod/web`, `shop/web`, `deploy/web`, `deployment.apps web`.

use anyhow::{Result, bail};
use balsa_api::kind::Kind;

/// An object as the user named it.
#[derive(Clone, Copy)]
pub struct Named<'a> {
    pub kind: &'static dyn Kind,
    /// Set if the name includes one.
    pub namespace: Option<&'a str>,
    pub name: &'a str,
}

/// The kind that kubectl knows by this word: plural, singular, short name or kind, with a group behind it or without.
fn kind(word: &str) -> Option<&'static dyn Kind> {
    let lower = word.to_lowercase();
    let (word, group) = lower.split_once('.').unwrap_or((&lower, ""));
    let is_called = |kind: &&&'static dyn Kind| {
        let names = kind.names();
        let called = names.plural == word || names.singular == word || names.short_names.contains(&word);
        called && kind.verbs().contains(&"watch") && (group.is_empty() || group.ends_with(names.group))
    };
    balsa_api::kinds::all().iter().find(is_called).copied()
}

pub fn pods() -> Result<&'static dyn Kind> {
    kind("pods").ok_or_else(|| anyhow::anyhow!("pods are not known"))
}

/// Reads one or two words.
pub fn parse(words: &[String]) -> Result<Named<'_>> {
    let of_kind = |word: &str, name| match kind(word) {
        Some(kind) => Ok(Named { kind, namespace: None, name }),
        None => bail!("{word:?} is not a known resource type (`kubectl api-resources` lists them)"),
    };
    match words {
        [word, name] => of_kind(word, name),
        [word] => match word.split_once('/') {
            None => Ok(Named { kind: pods()?, namespace: None, name: word }),
            Some((before, name)) if kind(before).is_some() => of_kind(before, name),
            // The form that `why` and `story` print.
            Some((namespace, name)) => Ok(Named { kind: pods()?, namespace: Some(namespace), name }),
        },
        _ => bail!("name one object: POD, KIND/NAME or NAMESPACE/POD"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_named_as_for_kubectl() {
        for (words, expected) in [
            ("web", "pods - web"),
            ("pod/web", "pods - web"),
            ("po web", "pods - web"),
            ("shop/web", "pods shop web"),
            ("deploy/web", "deployments - web"),
            ("deployment.apps/web", "deployments - web"),
            ("deployments.v1.apps web", "deployments - web"),
            ("StatefulSet db", "statefulsets - db"),
            ("pvc/data", "persistentvolumeclaims - data"),
            ("no/node1", "nodes - node1"),
        ] {
            let words: Vec<String> = words.split(' ').map(str::to_owned).collect();
            let named = parse(&words).unwrap();
            let namespace = named.namespace.unwrap_or("-");
            assert_eq!(format!("{} {namespace} {}", named.kind.names().plural, named.name), expected, "{words:?}");
        }
        assert!(parse(&["nonsense".to_owned(), "x".to_owned()]).is_err());
    }
}
