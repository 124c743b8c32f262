//! The YAML of experiments: values as text, and errors that have their field and line.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// A value that is refused, and its field: `faults[2].memory`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invalid {
    pub field: String,
    pub message: String,
}

impl Invalid {
    pub fn new(field: &str, message: impl fmt::Display) -> Self {
        Self { field: field.to_owned(), message: format!("{message:#}") }
    }

    /// The same, as seen from the value that contains it.
    pub fn within(self, parent: impl fmt::Display) -> Self {
        let dot = if self.field.is_empty() { "" } else { "." };
        Self { field: format!("{parent}{dot}{}", self.field), ..self }
    }

    /// The error with its place in a file's text.
    pub fn located(&self, text: &str) -> anyhow::Error {
        let path: Vec<&str> = self.field.split(['.', '[', ']']).filter(|part| !part.is_empty()).collect();
        let stopped = Descend(&path).deserialize(serde_yaml_ng::Deserializer::from_str(text)).err();
        let line = stopped.and_then(|error| error.location()).map(|place| format!(" (line {})", place.line()));
        anyhow::anyhow!("{}{}: {}", self.field, line.unwrap_or_default(), self.message)
    }
}

/// Refuses a field unless the condition holds.
pub fn require(holds: bool, field: &str, message: impl fmt::Display) -> Result<(), Invalid> {
    if holds { Ok(()) } else { Err(Invalid::new(field, message)) }
}

/// Follows a path as far as the document has it, and fails there: the parser knows places only in errors.
struct Descend<'a>(&'a [&'a str]);

impl<'de> DeserializeSeed<'de> for Descend<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Descend<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("nothing")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let [wanted, rest @ ..] = self.0
            && let Some(key) = map.next_key::<String>()?
        {
            if key == *wanted { map.next_value_seed(Descend(rest))? } else { map.next_value::<IgnoredAny>().map(drop)? }
        }
        Err(Error::custom("here"))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        if let [index, rest @ ..] = self.0 {
            for _ in 0..index.parse().unwrap_or(0) {
                items.next_element::<IgnoredAny>()?;
            }
            items.next_element_seed(Descend(rest))?;
        }
        Err(Error::custom("here"))
    }
}

/// Reads a `T` from text, or from a map `M`.
struct TextOrMap<T, M>(PhantomData<(T, M)>);

impl<'de, T, M> Visitor<'de> for TextOrMap<T, M>
where
    T: FromStr<Err = String> + TryFrom<M, Error: fmt::Display>,
    M: Deserialize<'de>,
{
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("text or a map")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        text.parse().map_err(E::custom)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<T, A::Error> {
        T::try_from(M::deserialize(MapAccessDeserializer::new(map))?).map_err(Error::custom)
    }
}

pub fn text_or_map<'de, T, M, D>(deserializer: D) -> Result<T, D::Error>
where
    T: FromStr<Err = String> + TryFrom<M, Error: fmt::Display>,
    M: Deserialize<'de>,
    D: Deserializer<'de>,
{
    deserializer.deserialize_any(TextOrMap::<T, M>(PhantomData))
}

struct Text<T>(PhantomData<T>);

impl<T: FromStr<Err = String>> Visitor<'_> for Text<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("text or a number")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        text.parse().map_err(E::custom)
    }
}

/// Unlike `#[serde(try_from)]`, it fails while the parser is still at the value.
pub fn text<'de, T: FromStr<Err = String>, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    deserializer.deserialize_str(Text(PhantomData))
}

/// Implements `Deserialize` through `FromStr`.
macro_rules! from_text {
    ($($name:ty),*) => {$(
        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                $crate::yaml::text(deserializer)
            }
        }
    )*};
}
pub(crate) use from_text;

/// Implements `Serialize` through `Display`.
macro_rules! as_text {
    ($($name:ty),*) => {$(
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }
    )*};
}
pub(crate) use as_text;

/// For `skip_serializing_if`.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
