//! The lines of a watch: one event each, without a gap.
//!
//! A server may end a watch whose client was too slow for a moment (kube-apiserver does so after a hundred events on a
//! busy machine); as every client does, this one goes on after the last event that it has seen.

use anyhow::{Context as _, Result, bail, ensure};
use balsa_rest::Watch;
use bytes::BytesMut;
use serde_json::Value;

use crate::bench::api::client::Client;

/// Watches in a row that may end without having brought anything.
const IN_VAIN: u32 = 20;

/// A running watch.
pub struct Lines {
    client: Client,
    path: String,
    query: String,
    /// Of the last event.
    version: String,
    watch: Watch,
    line: BytesMut,
    in_vain: u32,
}

async fn open(client: &Client, path: &str, query: &str, version: &str) -> Result<Watch> {
    client.watch(&format!("{path}?watch=true&timeoutSeconds=7200&resourceVersion={version}&{query}")).await
}

impl Lines {
    /// Lists `path` and watches from there on; `query` says what: `fieldSelector=…`, or nothing.
    pub async fn from_now(client: Client, path: &str, query: &str) -> Result<Self> {
        let list = client.done("GET", &format!("{path}?limit=1&{query}"), None).await?;
        let list: Value = serde_json::from_slice(&list)?;
        let version = list["metadata"]["resourceVersion"].as_str().context("a list without a version")?.to_owned();
        let watch = open(&client, path, query, &version).await?;
        let (path, query) = (path.to_owned(), query.to_owned());
        Ok(Self { client, path, query, version, watch, line: BytesMut::new(), in_vain: 0 })
    }

    /// The next event; an error where the watch cannot go on.
    pub async fn next(&mut self) -> Result<&[u8]> {
        self.line = loop {
            match self.watch.next_line().await? {
                Some(line) => break line,
                None => self.go_on().await?,
            }
        };
        let line = self.line.trim_ascii_end();
        if member(line, "type") == Some("ERROR") {
            bail!("a watch failed: {}", String::from_utf8_lossy(line).chars().take(300).collect::<String>());
        }
        if let Some(version) = member(line, "resourceVersion") {
            version.clone_into(&mut self.version);
            self.in_vain = 0;
        }
        Ok(line)
    }

    async fn go_on(&mut self) -> Result<()> {
        self.in_vain += 1;
        ensure!(self.in_vain <= IN_VAIN, "a watch ends at once, again and again");
        self.watch = open(&self.client, &self.path, &self.query, &self.version).await?;
        Ok(())
    }
}

/// The text of the first string member `key` of a line, without parsing the line: a watcher should cost little. Keys in
/// strings inside the line are escaped and never found.
pub fn member<'a>(line: &'a [u8], key: &str) -> Option<&'a str> {
    let text = std::str::from_utf8(line).ok()?;
    let (_, rest) = text.split_once(&format!("\"{key}\":\""))?;
    rest.split_once('"').map(|(value, _)| value)
}

#[cfg(test)]
mod tests {
    use super::member;

    #[test]
    fn members_are_found_but_not_in_texts() {
        let line = br#"{"text":"\"bench\":\"1\"","f:bench":{},"labels":{"bench":"17"}}"#;
        assert_eq!(member(line, "bench"), Some("17"));
        assert_eq!(member(line, "other"), None);
    }
}
