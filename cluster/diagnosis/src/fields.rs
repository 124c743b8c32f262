//! Reads a field of Kubernetes' types through all the `Option`s on its path. The compiler checks every name.
//!
//! | path | starts at |
//! |---|---|
//! | `get!(status.state.waiting)` | a variable, which may be an `Option` |
//! | `get!(object, Service.spec.ports)` | an object of that kind; any other object gives `None` |
//! | `get!(object, [Job, CronJob].spec.suspend)` | an object of one of these kinds |
//! | `get!(object, metadata.finalizers)` | an object of any kind |

/// One field on a path. Rust prefers the inherent `get` of an optional field to that of [`Required`].
pub struct Field<'a, T>(pub &'a T);

impl<'a, T> Field<'a, Option<T>> {
    pub fn get(self) -> Option<&'a T> {
        self.0.as_ref()
    }
}

pub trait Required<'a, T> {
    fn get(self) -> Option<&'a T>;
}

impl<'a, T> Required<'a, T> for Field<'a, T> {
    fn get(self) -> Option<&'a T> {
        Some(self.0)
    }
}

/// The field as an `Option<&T>`.
macro_rules! get {
    (@kinds $object:expr, $($kind:ident)+, $root:ident, $read:expr) => {
        match $object.typed() { $($crate::content::Typed::$kind($root) => $read,)+ _ => None }
    };
    ($root:ident $(.$field:ident)*) => {{
        #[allow(unused_imports, reason = "some paths have only optional fields")]
        use $crate::fields::{Field, Required as _};
        // A `match`, because `and_then` would be compiled anew for every closure.
        let found = Field(&$root).get();
        $(let found = match found { Some(parent) => Field(&parent.$field).get(), None => None };)*
        found
    }};
    ($object:expr, metadata $($path:tt)+) => {{ let root = $object.typed().metadata(); get!(root $($path)+) }};
    ($object:expr, $kind:ident) => { get!(@kinds $object, $kind, root, Some(&**root)) };
    ($object:expr, $kind:ident $($path:tt)+) => { get!($object, [$kind] $($path)+) };
    ($object:expr, [$($kind:ident),+] $($path:tt)+) => { get!(@kinds $object, $($kind)+, root, get!(root $($path)+)) };
}

// With these, an absent field reads as empty, 0 or false, as it does in Kubernetes.
macro_rules! text { ($($path:tt)+) => { get!($($path)+).map_or("", String::as_str) } }
macro_rules! list { ($($path:tt)+) => { get!($($path)+).map(Vec::as_slice).unwrap_or_default() } }
macro_rules! texts { ($($path:tt)+) => { Vec::from_iter(list!($($path)+).iter().map(String::as_str)) } }
macro_rules! map { ($($path:tt)+) => { get!($($path)+).unwrap_or(const { &std::collections::BTreeMap::new() }) } }
macro_rules! number { ($($path:tt)+) => { get!($($path)+).copied().map_or(0, i64::from) } }
macro_rules! is_true { ($($path:tt)+) => { get!($($path)+) == Some(&true) } }

/// Unix time in microseconds, if it is set.
macro_rules! time { ($($path:tt)+) => { get!($($path)+).map(|time| time.0.as_microsecond()) } }

/// A checked path for a diff: `path!(Service.spec.ports)` is `"spec.ports"`.
macro_rules! path {
    ($kind:ident $(.$field:ident)+) => {{
        let _ = |object: &$crate::content::Content| get!(object, $kind $(.$field)+).is_some();
        concat!($(stringify!($field), "."),+).trim_end_matches('.')
    }};
}
