//! The lines of a watch: one event each, without a gap.
//!
//! A server may end a watch whose client was too slow for a moment (kube-apiserver does so after a hundred events on a
//! busy machine); as every client does, this one goes on after the last event that it has seen.

use anyhow::{Context as _, Result, bail, ensure};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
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
    body: Incoming,
    buffer: Vec<u8>,
    /// What of the buffer has been handed out.
    taken: usize,
    in_vain: u32,
}

async fn open(client: &mut Client, path: &str, query: &str, version: &str) -> Result<Incoming> {
    let path = format!("{path}?watch=true&timeoutSeconds=7200&resourceVersion={version}&{query}");
    let answer = client.begin("GET", &path, None).await?;
    ensure!(answer.status().as_u16() == 200, "a watch was refused: {}", answer.status());
    Ok(answer.into_body())
}

impl Lines {
    /// Lists `path` and watches from there on; `query` says what: `fieldSelector=…`, or nothing.
    pub async fn from_now(mut client: Client, path: &str, query: &str) -> Result<Self> {
        let list = client.done("GET", &format!("{path}?limit=1&{query}"), None).await?;
        let list: Value = serde_json::from_slice(&list)?;
        let version = list["metadata"]["resourceVersion"].as_str().context("a list without a version")?.to_owned();
        let body = open(&mut client, path, query, &version).await?;
        let (path, query) = (path.to_owned(), query.to_owned());
        Ok(Self { client, path, query, version, body, buffer: Vec::new(), taken: 0, in_vain: 0 })
    }

    /// The next event; an error where the watch cannot go on.
    pub async fn next(&mut self) -> Result<&[u8]> {
        let length = loop {
            if let Some(length) = self.buffer[self.taken..].iter().position(|byte| *byte == b'\n') {
                break length;
            }
            self.buffer.drain(..self.taken);
            self.taken = 0;
            match self.body.frame().await {
                Some(frame) => {
                    if let Ok(data) = frame?.into_data() {
                        self.buffer.extend_from_slice(&data);
                    }
                }
                None => self.go_on().await?,
            }
        };
        let start = self.taken;
        self.taken += length + 1;
        let line = &self.buffer[start..start + length];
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
        // Half an event is sent again.
        self.buffer.clear();
        self.body = open(&mut self.client, &self.path, &self.query, &self.version).await?;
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
