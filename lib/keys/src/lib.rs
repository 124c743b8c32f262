//! How objects are kept in the store: the names of their keys, and the [`envelope`] of their values. The API server writes them;
//! the tools read them from the observer's history.

#![forbid(unsafe_code)]

pub mod envelope;

/// The prefix of every object's key.
pub const ROOT: &str = "/registry/";

/// The first key behind all keys with this prefix.
pub fn prefix_end(prefix: &str) -> String {
    // Prefixes end in '/', so the next character is '0' and no carry can happen.
    let mut bytes = prefix.as_bytes().to_vec();
    if let Some(last) = bytes.last_mut() {
        *last += 1;
    }
    String::from_utf8(bytes).unwrap_or_default()
}

/// `/registry/pods/` or `/registry/deployments.apps/`.
pub fn resource_prefix(group: &str, plural: &str) -> String {
    if group.is_empty() { format!("{ROOT}{plural}/") } else { format!("{ROOT}{plural}.{group}/") }
}

/// `NAMESPACE/NAME`, or `NAME` for what is in no namespace: an object's place within its resource.
pub fn place(namespace: &str, name: &str) -> String {
    if namespace.is_empty() { name.to_owned() } else { format!("{namespace}/{name}") }
}

/// The inverse of resource prefix plus place: (`pods` or `deployments.apps`, place).
pub fn split_key(key: &str) -> Option<(&str, &str)> {
    key.strip_prefix(ROOT)?.split_once('/')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_come_apart_again() {
        let key = format!("{}{}", resource_prefix("apps", "deployments"), place("default", "web"));
        assert_eq!(key, "/registry/deployments.apps/default/web");
        assert_eq!(split_key(&key), Some(("deployments.apps", "default/web")));
        assert_eq!(prefix_end("/registry/pods/"), "/registry/pods0");
    }
}
