//! Objects in flags and experiments: the forms of [`ObjectName`], with the built-in kinds as kubectl calls them. Pure.

use std::fmt;
use std::str::FromStr;

use balsa_terminal::{ObjectName, PartOrder};

use crate::yaml::{as_text, from_text};

from_text!(Name);
as_text!(Name);

/// The name of an object or a container. It can stand in a URL's path as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name(pub String);

impl FromStr for Name {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_name = text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c));
        if is_name { Ok(Self(text.to_owned())) } else { Err(format!("{text:?} is not a name")) }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The singular of the built-in kind with this singular, plural or short name, with its group or without.
pub fn kind_called(word: &str) -> Option<&'static str> {
    let word = word.to_ascii_lowercase();
    let (word, group) = word.split_once('.').map_or((word.as_str(), None), |(word, group)| (word, Some(group)));
    let mut all = balsa_api::kinds::all().iter().map(|kind| kind.names());
    let found = all.find(|names| {
        let is_called = [names.singular, names.plural].contains(&word) || names.short_names.contains(&word);
        is_called && group.is_none_or(|group| group == names.group)
    });
    found.map(|names| names.singular)
}

/// An object of a built-in kind.
pub struct Object {
    pub namespace: Option<Name>,
    /// The singular.
    pub kind: &'static str,
    pub name: Name,
}

impl Object {
    /// `NAMESPACE/NAME` is a pod. A bare name is no object: it may be a mistyped process, and must not get a pod killed.
    pub fn parse(text: &str) -> Option<Self> {
        let typed = ObjectName::parse(text, PartOrder::KindFirst, |word| kind_called(word).is_some())?;
        let kind = kind_called(typed.kind.or_else(|| typed.namespace.map(|_| "pod"))?)?;
        let namespace = typed.namespace.map(str::parse).transpose().ok()?;
        Some(Self { namespace, kind, name: typed.name.parse().ok()? })
    }
}

/// A `T`, which is written `KIND/NAME`, with the namespace that its name may include.
#[derive(Debug, Clone)]
pub struct Placed<T> {
    pub namespace: Option<Name>,
    pub object: T,
}

impl<T: FromStr<Err = String>> FromStr for Placed<T> {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match Object::parse(text) {
            Some(Object { namespace, kind, name }) => Ok(Self { namespace, object: format!("{kind}/{name}").parse()? }),
            None => Ok(Self { namespace: None, object: text.parse()? }),
        }
    }
}
