//! Reads the audit logs from the API servers' containers.

use std::io::{BufRead as _, BufReader};

use anyhow::{Context as _, Result, ensure};
use bollard::query_parameters::DownloadFromContainerOptionsBuilder;
use futures::TryStreamExt as _;
use serde::Deserialize;

use super::present;
use super::spec::components::{audit_file, audit_folder};
use crate::definition::components::{self, APISERVER, AUDIT_LOG};
use crate::definition::layout::Layout;
use crate::docker::engine::Engine;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Event {
    stage_timestamp: String,
}

/// The lines of a container's file, or of all files in its folder.
fn lines_of_files(engine: &Engine, container: &str, path: &str) -> Result<Vec<String>> {
    let options = DownloadFromContainerOptionsBuilder::default().path(path).build();
    let parts: Vec<_> = engine
        .call("reading the audit log", async |api| api.download_from_container(container, Some(options)).try_collect().await)?;
    let mut lines = Vec::new();
    for file in tar::Archive::new(&parts.concat()[..]).entries()? {
        for line in BufReader::new(file?).split(b'\n') {
            lines.extend(String::from_utf8(line?));
        }
    }
    Ok(lines)
}

/// The events of all API servers on this engine as lines of JSON, the oldest first.
pub fn events(engine: &Engine, layout: &Layout) -> Result<Vec<String>> {
    let settings = components::of_process(&layout.set, APISERVER);
    let path = settings.get(AUDIT_LOG).with_context(|| {
        let up = layout.hint("up --set apiserver.audit-policy-file=FILE --set apiserver.audit-log-path=audit.log");
        format!("the cluster has no audit log: `{up}` switches it on")
    })?;
    let first = layout.container(&layout.own_apiserver());
    ensure!(path.text() != Some("-"), "the audit log goes to each API server's standard output: see `docker logs {first}`");
    let mut servers = present::processes(engine, layout)?;
    servers.retain(|container| path.applies_to(container.service()));
    ensure!(!servers.is_empty(), "the cluster is down: `{}` starts it", layout.hint("up"));
    let mut events = Vec::new();
    for server in servers {
        let mut place = audit_folder(layout, server.service());
        // The user's folder may hold anything else, so the rotated files are left out there.
        if layout.audit_folder.is_some() {
            place = format!("{place}/{}", audit_file(layout, server.service(), path.text().unwrap_or_default()));
        }
        for line in lines_of_files(engine, &server.id, &place)? {
            // The last line may be half written.
            if let Ok(Event { stage_timestamp }) = serde_json::from_str(&line) {
                events.push((stage_timestamp, line));
            }
        }
    }
    events.sort();
    Ok(events.into_iter().map(|(_, line)| line).collect())
}
