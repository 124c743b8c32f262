//! The forms in which every verb takes the name of an object. Pure.

/// An object as it was typed. Whether the kind exists is for the verb to say.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObjectName<'a> {
    pub namespace: Option<&'a str>,
    pub kind: Option<&'a str>,
    pub name: &'a str,
}

/// How a verb reads three parts if both of the first two are kinds, or neither is. Each verb keeps the order that it has released.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PartOrder {
    KindFirst,
    NamespaceFirst,
}

impl<'a> ObjectName<'a> {
    /// `web`, `shop/web`, `pod/web`, `pod:web`, `shop/pod/web`, `pod/shop/web` or `pod:shop/web`.
    pub fn parse(text: &'a str, order: PartOrder, is_kind: impl Fn(&str) -> bool) -> Option<Self> {
        let marked = text.split_once(':').filter(|(kind, _)| !kind.contains('/') && is_kind(kind));
        let (marked_kind, path) = marked.map_or((None, text), |(kind, path)| (Some(kind), path));
        let parts = Vec::from_iter(path.split('/'));
        let (namespace, kind, name) = match (marked_kind, &parts[..]) {
            _ if parts.contains(&"") => return None,
            (kind, &[name]) => (None, kind, name),
            (None, &[kind, name]) if is_kind(kind) => (None, Some(kind), name),
            (kind, &[namespace, name]) => (Some(namespace), kind, name),
            (None, &[first, second, name]) => {
                let is_ambiguous = is_kind(first) == is_kind(second);
                let is_kind_first = if is_ambiguous { order == PartOrder::KindFirst } else { is_kind(first) };
                if is_kind_first { (Some(second), Some(first), name) } else { (Some(first), Some(second), name) }
            }
            _ => return None,
        };
        Some(Self { namespace, kind, name })
    }
}
