//! The events since the last flush of the key space, in a file that is appended to and never synced.
//!
//! A snapshot copies the files of a frozen observer, and the restored store has no old revisions to read again. Without this file
//! the history would lack the minute before each snapshot.

use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, Read as _, Write as _};
use std::path::Path;
use std::time::UNIX_EPOCH;

use balsa_proto::etcd::etcdserverpb::WatchResponse;
use balsa_proto::etcd::mvccpb::Event;
use prost::Message as _;
use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};

/// Each entry is a length, a checksum and the events of one answer of the watch.
pub struct Recent(File);

impl Recent {
    pub fn open(root: &Path) -> io::Result<Self> {
        OpenOptions::new().create(true).read(true).append(true).open(root.join("recent")).map(Self)
    }

    pub fn append(&self, events: &[Event]) -> io::Result<()> {
        let body = WatchResponse { events: events.to_vec(), ..WatchResponse::default() }.encode_to_vec();
        (&self.0).write_all(&[&(body.len() as u64).to_be_bytes()[..], digest(&SHA256, &body).as_ref(), &body].concat())
    }

    pub fn clear(&self) -> io::Result<()> {
        self.0.set_len(0)
    }

    /// When the last entry was written, as Unix time in milliseconds.
    pub fn written_at(&self) -> io::Result<i64> {
        let since = self.0.metadata()?.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
        Ok(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }

    /// The entries of a file that was just opened, up to the first that is cut or damaged.
    pub fn entries(&self) -> impl Iterator<Item = Vec<Event>> {
        let mut file = BufReader::new(&self.0);
        std::iter::from_fn(move || {
            let mut length = [0; 8];
            let mut checksum = [0; SHA256_OUTPUT_LEN];
            let mut body = Vec::new();
            file.read_exact(&mut length).ok()?;
            file.read_exact(&mut checksum).ok()?;
            (&mut file).take(u64::from_be_bytes(length)).read_to_end(&mut body).ok()?;
            if digest(&SHA256, &body).as_ref() != checksum {
                return None;
            }
            Some(WatchResponse::decode(&*body).ok()?.events)
        })
    }
}
