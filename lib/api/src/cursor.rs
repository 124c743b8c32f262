//! Reading an object while knowing where one is: a value with its field path, for validation messages.

use serde_json::Value;

use crate::field::FieldError;

static NULL: Value = Value::Null;

/// A value somewhere in an object. What is absent is a null there.
#[derive(Debug, Clone)]
pub struct At<'a> {
    /// `spec.containers[0].image`
    pub path: String,
    /// What stands there.
    pub value: &'a Value,
    /// If false, the paths below this place stay empty.
    has_paths: bool,
}

/// What `check` finds in an object. Most objects are valid, so paths are built only in a second run, if the first has found anything.
/// `check` may use paths in its messages, but must not decide by them.
pub fn findings<T>(object: &Value, check: impl Fn(&At<'_>) -> Vec<T>) -> Vec<T> {
    let without_paths = At { has_paths: false, ..At::root(object) };
    if check(&without_paths).is_empty() { Vec::new() } else { check(&At::root(object)) }
}

/// Every place that is looked at has its path: this is hot, and formatting costs several times as much.
fn joined(parts: &[&str]) -> String {
    let mut path = String::with_capacity(parts.iter().map(|part| part.len()).sum());
    parts.iter().for_each(|part| path.push_str(part));
    path
}

/// Maps up to this size are scanned by [`member`].
const MAX_SCANNED: usize = 32;

/// [`Value::get`], but faster on small maps: a test for equality rejects most keys by their length, a search compares their bytes.
pub fn member<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let map = object.as_object()?;
    if map.len() > MAX_SCANNED { map.get(name) } else { map.iter().find(|(key, _)| is_same_key(key, name)).map(|(_, value)| value) }
}

/// `==`, without a call of `memcmp` for most keys that only have the same length.
#[inline]
pub(crate) fn is_same_key(one: &str, other: &str) -> bool {
    one.len() == other.len() && one.as_bytes().first() == other.as_bytes().first() && one == other
}

impl<'a> At<'a> {
    /// The object itself.
    pub fn root(value: &'a Value) -> Self {
        Self::new(String::new(), value)
    }

    /// A value at a path of the caller's choice.
    pub fn new(path: impl Into<String>, value: &'a Value) -> Self {
        Self { path: path.into(), value, has_paths: true }
    }

    fn child(&self, value: &'a Value, path: impl FnOnce() -> String) -> Self {
        let path = if self.has_paths { path() } else { String::new() };
        Self { path, value, has_paths: self.has_paths }
    }

    /// A member.
    pub fn get(&self, name: &str) -> Self {
        self.child(member(self.value, name).unwrap_or(&NULL), || self.sub(name))
    }

    /// Whether a member is set. Unlike [`Self::get`], this builds no path.
    pub fn has(&self, name: &str) -> bool {
        member(self.value, name).is_some_and(|value| !value.is_null())
    }

    /// A member of a member; the path is written with dots.
    pub fn at(&self, path: &str) -> Self {
        self.child(find(self.value, path), || self.sub(path))
    }

    /// The path of a member.
    pub fn sub(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { joined(&[&self.path, ".", name]) }
    }

    /// The path of a map's entry.
    pub fn key(&self, key: &str) -> String {
        joined(&[&self.path, "[", key, "]"])
    }

    /// The items of a list; none where it is no list.
    pub fn items(&self) -> impl Iterator<Item = Self> + use<'a> {
        let items: &'a [Value] = self.value.as_array().map_or(&[], Vec::as_slice);
        let list = if items.is_empty() { Self::root(&NULL) } else { self.clone() };
        items.iter().enumerate().map(move |(index, value)| list.child(value, || list.key(&index.to_string())))
    }

    /// The entries of a map, with paths as in `limits[cpu]`.
    pub fn entries(&self) -> impl Iterator<Item = (&'a str, Self)> + use<'a> {
        let map = self.clone();
        self.value.as_object().into_iter().flatten().map(move |(key, value)| (key.as_str(), map.child(value, || map.key(key))))
    }

    /// Text; empty where there is none.
    pub fn str(&self) -> &'a str {
        self.value.as_str().unwrap_or_default()
    }

    /// A whole number, where there is one.
    pub fn int(&self) -> Option<i64> {
        self.value.as_i64()
    }

    /// A flag; false where there is none.
    pub fn is_true(&self) -> bool {
        self.value == &Value::Bool(true)
    }

    /// Whether anything stands here.
    pub fn is_set(&self) -> bool {
        !self.value.is_null()
    }

    /// Whether nothing, or an empty text, list or map stands here.
    pub fn is_empty(&self) -> bool {
        match self.value {
            Value::Null => true,
            Value::String(text) => text.is_empty(),
            Value::Array(items) => items.is_empty(),
            Value::Object(map) => map.is_empty(),
            _ => false,
        }
    }

    /// How many items or entries stand here.
    pub fn len(&self) -> usize {
        match self.value {
            Value::Array(items) => items.len(),
            Value::Object(map) => map.len(),
            _ => 0,
        }
    }

    /// A finding about this value; what is absent is shown as empty text.
    pub fn invalid(&self, detail: &str) -> FieldError {
        let value = if self.value.is_null() { Value::String(String::new()) } else { self.value.clone() };
        FieldError::invalid(self.path.clone(), value, detail)
    }

    /// It is missing.
    pub fn required(&self, detail: &str) -> FieldError {
        FieldError::required(self.path.clone(), detail)
    }

    /// It may not be there.
    pub fn forbidden(&self, detail: &str) -> FieldError {
        FieldError::forbidden(self.path.clone(), detail)
    }

    /// It is none of those known. Kubernetes prints an absent text as `""`.
    pub fn not_supported(&self, supported: &[&str]) -> FieldError {
        let value = if self.value.is_null() { Value::String(String::new()) } else { self.value.clone() };
        FieldError::not_supported(self.path.clone(), value, supported)
    }

    /// It stands twice.
    pub fn duplicate(&self) -> FieldError {
        FieldError::duplicate(self.path.clone(), self.value.clone())
    }
}

/// Text at a path such as `status.phase`; empty where there is none.
pub fn text<'a>(object: &'a Value, path: &str) -> &'a str {
    find(object, path).as_str().unwrap_or_default()
}

/// The value at a path such as `status.phase`; null where there is none.
pub fn find<'a>(object: &'a Value, path: &str) -> &'a Value {
    steps(path, b'.').try_fold(object, member).unwrap_or(&NULL)
}

/// As `str::split` for an ASCII separator. That is made for long texts, and takes several times as long on a path.
pub fn steps(path: &str, separator: u8) -> impl Iterator<Item = &str> {
    let mut start = 0;
    path.as_bytes().split(move |byte| *byte == separator).map(move |step| {
        let step = &path[start..start + step.len()];
        start += step.len() + 1;
        step
    })
}

/// The items at a path; none where there is no list.
pub fn list<'a>(object: &'a Value, path: &str) -> &'a [Value] {
    find(object, path).as_array().map_or(&[], Vec::as_slice)
}

/// Sets a member where it is absent or null.
pub fn set_default(object: &mut Value, name: &str, value: impl Into<Value>) {
    if let Value::Object(map) = object {
        match map.get(name) {
            None | Some(Value::Null) => {
                map.insert(name.to_owned(), value.into());
            }
            Some(_) => {}
        }
    }
}

/// Sets a member where it is absent, null or empty text.
pub fn set_default_text(object: &mut Value, name: &str, value: &str) {
    if object.get(name).and_then(Value::as_str).is_none_or(str::is_empty) && object.is_object() {
        object[name] = Value::from(value);
    }
}

/// Sets a number where it is absent, null or 0: where the Go type has no way to say "not given".
pub fn set_default_number(object: &mut Value, name: &str, value: i64) {
    if object.is_object() && object.get(name).is_none_or(|given| given.is_null() || given.as_i64() == Some(0)) {
        object[name] = Value::from(value);
    }
}

/// The member, where it is an object.
pub fn object_mut<'a>(object: &'a mut Value, name: &str) -> Option<&'a mut Value> {
    object.get_mut(name).filter(|value| value.is_object())
}

/// The member as an object, made where it is absent or null.
pub fn make_object<'a>(object: &'a mut Value, name: &str) -> &'a mut Value {
    if !object.is_object() {
        *object = Value::Object(serde_json::Map::new());
    }
    if object.get(name).is_none_or(|value| !value.is_object()) {
        object[name] = Value::Object(serde_json::Map::new());
    }
    &mut object[name]
}

/// Makes a member what it is in another object: there or not.
pub fn take_over(object: &mut Value, other: &Value, name: &str) {
    let Value::Object(map) = object else { return };
    match other.get(name) {
        Some(value) => drop(map.insert(name.to_owned(), value.clone())),
        None => drop(map.remove(name)),
    }
}

/// Takes a member away that was not there before: what it belongs to is switched off, and only who uses it already may go on.
pub fn drop_new(object: &mut Value, before: &Value, name: &str) {
    if let (Value::Object(map), None) = (object, before.get(name)) {
        map.remove(name);
    }
}

/// Of two members that say the same, one text and a list that begins with it, older clients know the former alone: it counts.
/// An item of the list, as `item` makes it, is the text itself or has it as its `ip`.
pub fn one_of_all(object: &mut Value, one: &str, all: &str, item: fn(&str) -> Value) {
    let (value, first) = (text(object, one).to_owned(), object.get(all).and_then(|all| all.get(0)).cloned());
    match first {
        _ if value.is_empty() && first.is_none() => {}
        None => object[all] = Value::Array(vec![item(&value)]),
        Some(first) if value.is_empty() => object[one] = first.get("ip").cloned().unwrap_or(first),
        Some(first) if first != item(&value) => object[all] = Value::Array(vec![item(&value)]),
        Some(_) => {}
    }
}

/// The items of a list member.
pub fn items_mut<'a>(object: &'a mut Value, name: &str) -> &'a mut [Value] {
    object.get_mut(name).and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
}
