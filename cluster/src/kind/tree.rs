//! YAML and TOML as a tree in which every value knows its line. The translation takes values out, and reports what is left.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::str::FromStr;

use anyhow::{Error, Result, anyhow};
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// The most that a file may expand to, in bytes. Patches count once for each node that they apply to.
const MAX_EXPANSION: usize = 1 << 20;
/// What each value counts besides its text.
const VALUE_SIZE: usize = 32;

#[derive(Clone, Debug, Default)]
pub struct Item {
    /// Its key, or that of the list that it is in.
    pub name: String,
    pub line: usize,
    pub content: Content,
}

#[derive(Clone, Debug, Default)]
pub enum Content {
    #[default]
    Null,
    /// With its spelling: as a label, `1.10` is not `1.1`.
    Scalar(Value, String),
    List(Vec<Item>),
    Map(BTreeMap<String, Item>),
}

impl Content {
    pub fn text(text: &str) -> Self {
        Self::Scalar(text.into(), text.to_owned())
    }

    pub fn map(entries: impl IntoIterator<Item = Item>) -> Self {
        Self::Map(entries.into_iter().map(|entry| (entry.name.clone(), entry)).collect())
    }
}

impl Item {
    /// Another value on the same line.
    pub fn beside(&self, name: &str, content: Content) -> Self {
        Self { name: name.to_owned(), line: self.line, content }
    }

    pub fn error(&self, message: impl Display) -> Error {
        anyhow!("line {}: {}: {message:#}", self.line, self.name.escape_debug())
    }

    pub fn is_set(&self) -> bool {
        !matches!(self.content, Content::Null)
    }

    /// Removes the value at a path such as `etcd/local`. It is null if there is none.
    pub fn take(&mut self, path: &str) -> Self {
        let found = match (&mut self.content, path.split_once('/')) {
            (Content::Map(fields), None) => fields.remove(path),
            (Content::Map(fields), Some((first, rest))) => fields.get_mut(first).map(|inner| inner.take(rest)),
            _ => None,
        };
        found.unwrap_or_else(|| self.beside(path, Content::Null))
    }

    /// Empty for null.
    pub fn text(&self) -> Result<&str> {
        match &self.content {
            Content::Null => Ok(""),
            Content::Scalar(_, text) => Ok(text),
            _ => Err(self.error("expected text, not a list or a map")),
        }
    }

    pub fn required(&self) -> Result<&str> {
        Some(self.text()?).filter(|text| !text.is_empty()).ok_or_else(|| self.error("a value is required"))
    }

    /// `None` if it is empty. `expected` is for the error.
    pub fn parse<T: FromStr>(&self, expected: &str) -> Result<Option<T>> {
        match self.text()? {
            "" => Ok(None),
            text => text.parse().map(Some).map_err(|_| self.invalid(expected)),
        }
    }

    pub fn invalid(&self, expected: &str) -> Error {
        self.error(format!("expected {expected}, found {}", self.json()))
    }

    pub fn is_true(&self) -> Result<bool> {
        match self.text()?.to_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Ok(true),
            "false" | "no" | "n" | "off" | "" => Ok(false),
            _ => Err(self.invalid("true or false")),
        }
    }

    pub fn list(&self) -> Result<Vec<Self>> {
        match &self.content {
            Content::Null => Ok(Vec::new()),
            Content::List(items) => Ok(items.iter().filter(|item| item.is_set()).cloned().collect()),
            _ => Err(self.error("expected a list")),
        }
    }

    pub fn texts(&self) -> Result<Vec<String>> {
        self.list()?.iter().map(|item| Ok(item.required()?.to_owned())).collect()
    }

    /// The fields of a map, by line.
    pub fn entries(&self) -> Result<Vec<Self>> {
        let mut entries: Vec<Self> = match &self.content {
            Content::Null => Vec::new(),
            Content::Map(fields) => fields.values().cloned().collect(),
            _ => return Err(self.error("expected a map")),
        };
        entries.sort_by_key(|entry| entry.line);
        Ok(entries)
    }

    /// The parts of a text such as `a=1,b=2`.
    pub fn pairs(&self) -> Result<Vec<Self>> {
        let parts = self.text()?.split(',').filter(|part| !part.trim().is_empty());
        let pairs = parts.map(|part| part.split_once('=').unwrap_or((part, "")));
        Ok(pairs.map(|(name, value)| self.beside(name.trim(), Content::text(value.trim()))).collect())
    }

    /// Refuses fields that were not taken, as kind does.
    pub fn finish(self) -> Result<()> {
        match self.entries()?.first() {
            Some(field) => Err(field.error(format!("kind has no such field in {}", self.name))),
            None => Ok(()),
        }
    }

    /// The values below it that were not taken, each named by its path.
    pub fn leaves(self) -> Vec<Self> {
        match self.content {
            Content::Null => Vec::new(),
            Content::Map(fields) => {
                let named = fields.into_values().map(|field| Self { name: format!("{}.{}", self.name, field.name), ..field });
                named.flat_map(Self::leaves).collect()
            }
            _ => vec![self],
        }
    }

    /// Applies a merge patch (RFC 7386). `appends` tells by its name whether a list grows instead of being replaced.
    pub fn merge(&mut self, patch: Self, appends: &dyn Fn(&str) -> bool) {
        match (&mut self.content, patch.content) {
            (Content::Map(fields), Content::Map(changes)) => {
                for (name, change) in changes {
                    fields.entry(name).or_default().merge(change, appends);
                }
            }
            (Content::List(items), Content::List(more)) if appends(&patch.name) => items.extend(more),
            (_, content) => *self = Self { content, ..patch },
        }
    }

    pub fn json(&self) -> Value {
        match &self.content {
            Content::Null => Value::Null,
            Content::Scalar(value, _) => value.clone(),
            Content::List(items) => items.iter().map(Self::json).collect(),
            Content::Map(fields) => {
                fields.values().filter(|field| field.is_set()).map(|field| (field.name.clone(), field.json())).collect()
            }
        }
    }
}

/// A file, and the documents that its strings hold.
pub struct Source<'a> {
    text: &'a str,
    room: Cell<usize>,
}

/// A text, and the line of the file on which each of its lines is.
struct Part<'a> {
    text: &'a str,
    first_line: usize,
    /// Offsets of its line ends. None in a quoted or folded string, where they are not the file's.
    line_ends: Vec<usize>,
}

impl<'a> Part<'a> {
    fn new(text: &'a str, first_line: usize) -> Self {
        Self { text, first_line, line_ends: text.match_indices('\n').map(|(offset, _)| offset).collect() }
    }

    fn line_at(&self, offset: usize) -> usize {
        self.first_line + self.line_ends.partition_point(|end| *end < offset)
    }

    /// Of a slice of the text. The YAML library tells no positions, but lends such slices.
    fn offset_of(&self, slice: &str) -> usize {
        slice.as_ptr().addr().saturating_sub(self.text.as_ptr().addr())
    }

    fn toml(&self, name: &str, line: usize, item: &toml_edit::Item) -> Item {
        let content = if let Some(table) = item.as_table_like() {
            Content::map(table.iter().map(|(name, inner)| {
                let span = table.key(name).and_then(toml_edit::Key::span);
                self.toml(name, span.map_or(line, |span| self.line_at(span.start)), inner)
            }))
        } else if let Some(array) = item.as_array() {
            Content::List(array.iter().map(|value| self.toml(name, line, &toml_edit::Item::Value(value.clone()))).collect())
        } else {
            Content::text(item.as_str().or_else(|| self.text.get(item.span()?)).unwrap_or_default())
        };
        Item { name: name.to_owned(), line, content }
    }
}

impl<'a> Source<'a> {
    pub fn new(text: &'a str) -> Self {
        Self { text, room: Cell::new(MAX_EXPANSION) }
    }

    /// Finds a string's lines in the file: below its key, or anywhere if it is an alias.
    fn locate<'b>(&self, string: &'b Item) -> Result<Part<'b>> {
        let text = string.text()?;
        let wanted: Vec<&str> = text.lines().map(str::trim).collect();
        let lines: Vec<&str> = self.text.lines().map(str::trim).collect();
        let found = (string.line..lines.len()).chain(0..lines.len()).find(|start| lines[*start..].starts_with(&wanted));
        Ok(match found {
            Some(start) => Part::new(text, start + 1),
            None => Part { text, first_line: string.line, line_ends: Vec::new() },
        })
    }

    pub fn documents(&self) -> Result<Vec<Item>> {
        self.read(&Part::new(self.text, 1), "Cluster")
    }

    pub fn yaml_in(&self, string: &Item) -> Result<Vec<Item>> {
        self.read(&self.locate(string)?, &string.name)
    }

    pub fn toml_in(&self, string: &Item) -> Result<Item> {
        let part = self.locate(string)?;
        let document = toml_edit::Document::parse(part.text).map_err(|error| {
            anyhow!("line {}: invalid TOML: {}", part.line_at(error.span().unwrap_or_default().start), error.message())
        })?;
        Ok(part.toml("containerd", part.first_line, document.as_item()))
    }

    /// The documents that are not empty.
    fn read(&self, part: &Part<'_>, name: &str) -> Result<Vec<Item>> {
        balsa_api::decode::check_yaml(part.text).map_err(|error| anyhow!("line {}: invalid YAML: {error}", part.first_line))?;
        let seed = Seed { part, room: &self.room, name, line: part.first_line, after_key: "", is_strict: part.text == self.text };
        let mut documents = Vec::new();
        for document in serde_yaml_ng::Deserializer::from_str(part.text) {
            documents.push(seed.deserialize(document).map_err(|error| {
                let line = part.line_at(error.location().map_or(0, |place| place.index()));
                // The library counts lines from the start of a patch.
                let message = error.to_string();
                anyhow!("line {line}: invalid YAML: {}", message.split(" at line ").next().unwrap_or_default())
            })?);
        }
        documents.retain(Item::is_set);
        Ok(documents)
    }
}

#[derive(Clone, Copy)]
struct Seed<'a> {
    part: &'a Part<'a>,
    room: &'a Cell<usize>,
    name: &'a str,
    line: usize,
    /// The rest of the text, from the end of the value's key.
    after_key: &'a str,
    /// kind refuses a repeated key in its own fields. In a patch the last one counts.
    is_strict: bool,
}

impl Seed<'_> {
    fn item<E: de::Error>(self, content: Content) -> Result<Item, E> {
        let size = VALUE_SIZE + self.name.len() + if let Content::Scalar(_, text) = &content { text.len() } else { 0 };
        let left = self.room.get().checked_sub(size);
        self.room.set(left.ok_or_else(|| E::custom(format!("the file expands to more than {} MiB", MAX_EXPANSION >> 20)))?);
        Ok(Item { name: self.name.to_owned(), line: self.line, content })
    }

    /// A number or a Boolean, which the library gives without its spelling.
    fn typed<E: de::Error>(self, value: Value) -> Result<Item, E> {
        let start = self.after_key.trim_start_matches(['"', '\'', ':', ' ']);
        let word = start.split(|c: char| !c.is_ascii_alphanumeric() && !"+-.".contains(c)).next().unwrap_or_default();
        let text = if word.is_empty() { value.to_string() } else { word.to_owned() };
        self.item(Content::Scalar(value, text))
    }
}

impl<'de> DeserializeSeed<'de> for Seed<'_> {
    type Value = Item;

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<Item, D::Error> {
        deserializer.deserialize_any(self)
    }
}

/// A key, borrowed from the text unless it has escapes.
#[derive(serde::Deserialize)]
struct Key<'a>(#[serde(borrow)] std::borrow::Cow<'a, str>);

impl<'de> Visitor<'de> for Seed<'_> {
    type Value = Item;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value without a tag")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Item, E> {
        self.item(Content::Null)
    }

    fn visit_none<E: de::Error>(self) -> Result<Item, E> {
        self.item(Content::Null)
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Item, E> {
        self.typed(value.into())
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Item, E> {
        self.typed(value.into())
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Item, E> {
        self.typed(value.into())
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Item, E> {
        self.typed(value.into())
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Item, E> {
        self.item(Content::text(text))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Item, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element_seed(Self { after_key: "", ..self })? {
            items.push(item);
        }
        self.item(Content::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut access: A) -> Result<Item, A::Error> {
        let mut fields = BTreeMap::new();
        while let Some(Key(key)) = access.next_key()? {
            let mut seed = Seed { name: &key, after_key: "", ..self };
            if let std::borrow::Cow::Borrowed(slice) = key {
                let offset = self.part.offset_of(slice);
                seed.line = self.part.line_at(offset);
                seed.after_key = self.part.text.get(offset + slice.len()..).unwrap_or_default();
            }
            // A map without a key of its own is on the line of its first field.
            if fields.is_empty() && self.after_key.is_empty() {
                self.line = seed.line;
            }
            if fields.insert(key.to_string(), access.next_value_seed(seed)?).is_some() && self.is_strict {
                return Err(de::Error::custom(format!("{key:?} is set again on line {}", seed.line)));
            }
        }
        let merged = fields.remove("<<").unwrap_or_default();
        for map in merged.list().unwrap_or_else(|_| vec![merged]) {
            for field in map.entries().map_err(de::Error::custom)? {
                fields.entry(field.name.clone()).or_insert(field);
            }
        }
        self.item(Content::Map(fields))
    }
}
