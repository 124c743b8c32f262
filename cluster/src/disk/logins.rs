//! The registry logins of a cluster's nodes, in the format of Docker's `config.json`.
//!
//! Each node has a copy beside its certificate, which its agent reads for every pull.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::definition::components::{FILES, NODEAGENT, service_of};
use crate::support::files;

pub const FILE: &str = "registries.json";

/// By registry: `USER:PASSWORD` in base64, or `None` to log out.
pub type Changes = BTreeMap<String, Option<String>>;

#[derive(Default, Serialize, Deserialize)]
struct Logins {
    auths: BTreeMap<String, Value>,
}

fn original(state: &Path) -> PathBuf {
    state.join("pki").join(FILES).join(FILE)
}

fn read(state: &Path) -> Result<Option<String>> {
    match std::fs::read_to_string(original(state)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some).with_context(|| original(state).display().to_string()),
    }
}

/// Gives every node the cluster's logins.
pub fn distribute(state: &Path) -> Result<()> {
    let Some(text) = read(state)? else { return Ok(()) };
    let pki = state.join("pki");
    let mut nodes = files::names(&pki)?.into_iter().filter(|name| service_of(name) == NODEAGENT);
    nodes.try_for_each(|node| files::replace(&pki.join(node).join(FILE), &text, 0o600))
}

/// Returns the registries that had a login before.
pub fn change(state: &Path, changes: Changes) -> Result<Vec<String>> {
    // The parser's message could quote a password.
    let parse =
        |text: String| serde_json::from_str(&text).ok().with_context(|| format!("{} is damaged", original(state).display()));
    let mut logins: Logins = read(state)?.map(parse).transpose()?.unwrap_or_default();
    let before = logins.auths.keys().cloned().collect();
    if changes.is_empty() {
        return Ok(before);
    }
    for (registry, auth) in changes {
        match auth {
            Some(auth) => logins.auths.insert(registry, json!({"auth": auth})),
            None => logins.auths.remove(&registry),
        };
    }
    files::replace(&original(state), &serde_json::to_string(&logins)?, 0o600)?;
    distribute(state).map(|()| before)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn present_and_later_nodes_get_a_login_until_the_logout() {
        let folder = tempfile::tempdir().unwrap();
        let state = folder.path();
        let add = |process: &str| files::create_folder(&state.join("pki").join(process)).unwrap();
        let has_login =
            |process| std::fs::read_to_string(state.join("pki").join(process).join(FILE)).is_ok_and(|text| text.contains("dTpw"));
        add("node1");
        add("store1");
        change(state, [("quay.io".to_owned(), Some("dTpw".to_owned()))].into()).unwrap();
        add("node2");
        distribute(state).unwrap();
        assert_eq!(["node1", "node2", "store1"].map(has_login), [true, true, false]);
        assert_eq!(change(state, [("quay.io".to_owned(), None)].into()).unwrap(), ["quay.io"]);
        assert_eq!(["node1", "node2", FILES].map(has_login), [false; 3]);
    }
}
