//! The history of a cluster that has ended, such as a simulated one. It is written at once, and nothing in it expires.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, ensure};
use balsa_process::grpc::Server;
use balsa_process::net;
use balsa_process::tls::TlsIdentity;
use balsa_proto::etcd::mvccpb::KeyValue;
use balsa_proto::observer::{ReportRequest, Step};
use bytes::Bytes;
use tokio_util::sync::CancellationToken;

use crate::archive::Archive;
use crate::redact;
use crate::run::redactor;
use crate::serve::Past;
use crate::steps::Steps;
use crate::times::Moment;

/// A change of one key.
pub struct Write {
    pub moment: Moment,
    pub key: Bytes,
    /// `None` for a deletion.
    pub value: Option<Bytes>,
}

fn open_steps(folder: &Path) -> Result<Steps> {
    Steps::open(&folder.join("steps"), u32::MAX, u32::MAX)
}

/// Records all writes of a store, given in order, in a new folder. The steps must name their processes. Secrets are redacted.
pub fn write(folder: &Path, writes: &[Write], steps: &[Step]) -> Result<()> {
    let redactor = redactor(None)?;
    let mut existing = BTreeMap::new();
    let mut changes = Vec::new();
    for Write { moment, key, value } in writes {
        let mut entry = KeyValue { key: key.clone(), mod_revision: moment.revision, ..KeyValue::default() };
        if let Some(value) = value {
            let (created, version) = existing.entry(key).or_insert((moment.revision, 0));
            *version += 1;
            entry = KeyValue { create_revision: *created, version: *version, value: redactor.stored(key, value), ..entry };
        } else {
            existing.remove(key);
        }
        changes.push((*moment, entry));
    }
    Archive::open(folder)?.import(&changes)?;

    let recorded = open_steps(folder)?;
    for (first, mut step) in (0..).zip(steps.iter().cloned()) {
        redact::step(&mut step);
        let process = step.process.clone();
        let started_us = step.process_started_us;
        recorded.record(ReportRequest { process, started_us, first, steps: vec![step], ..ReportRequest::default() }, 0)?;
    }
    recorded.close()
}

/// Serves such a history on loopback for as long as the runtime lasts, and returns the port. It locks the folder and writes to it.
pub async fn serve(folder: &Path, identity: TlsIdentity) -> Result<u16> {
    // Opening creates what is missing.
    ensure!(folder.join("steps/CURRENT").is_file(), "its steps are missing");
    let archive = Archive::open(folder)?;
    ensure!(archive.ends()?.is_some(), "its revisions or their times are missing");
    let never = CancellationToken::new();
    let past = Past::new(Arc::new(archive), Arc::new(open_steps(folder)?), None, false, never.clone());
    let listener = net::listen(([127, 0, 0, 1], 0).into()).await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(Server::new(Some(identity)).serve(listener, past.routes(true), never));
    Ok(port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_write_keeps_its_millisecond_and_secrets_are_redacted() {
        let folder = tempfile::tempdir().expect("a folder");
        let change = |revision, at, key: &'static str, value: Option<&'static str>| Write {
            moment: Moment { revision, at },
            key: key.into(),
            value: value.map(Bytes::from),
        };
        let secret = "/registry/secrets/d/s";
        let writes = [
            change(2, 10, "a", Some("first")),
            change(3, 11, "a", None),
            change(3, 11, secret, Some("password")),
            change(4, 12, "a", Some("second")),
        ];
        let step = Step { object: "a".to_owned(), process: "node1".to_owned(), ..Step::default() };
        write(folder.path(), &writes, &[step.clone(), step]).expect("written");

        let archive = Archive::open(folder.path()).expect("an archive");
        let versions = archive.history(b"a", 0, 0).expect("versions");
        let versions = Vec::from_iter(versions.into_iter().map(|(moment, value)| (moment.at, value)));
        assert_eq!(versions, [(10, "first".into()), (11, Bytes::new()), (12, "second".into())]);
        assert!(archive.history(secret.as_bytes(), 0, 0).expect("versions")[0].1.starts_with(b"hmac:"));
        let steps = open_steps(folder.path()).and_then(|steps| steps.history("a", std::iter::empty())).expect("steps");
        assert_eq!(Vec::from_iter(steps.iter().map(|step| &step.process)), ["node1", "node1"]);
    }
}
