//! Reads a range in chunks, all at one revision, for `RangeStream`.
//!
//! Nothing is held between chunks, so a slow client does not delay compaction. Its stream fails instead, as in etcd.

use std::ops::ControlFlow;

use balsa_proto::etcd::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use prost::Message as _;

use super::{KeyRange, Position, View, check, range};
use crate::error::Refusal;

/// Well below the 4 MiB that gRPC clients accept by default. A larger key and value get a chunk to themselves.
const CHUNK_BYTES: usize = 1 << 20;

/// The part of a range that is still to be read.
#[derive(Debug, Clone)]
pub struct Cursor {
    /// Its key is the next one to read.
    request: RangeRequest,
    /// The store's revision at the first chunk.
    first_revision: Option<i64>,
    keys_read: i64,
}

/// Some keys, and the rest of the range if there is any. Only the last response has a header, `count` and `more`.
pub type Chunk = (RangeResponse, Option<Cursor>);

impl Cursor {
    /// Refuses the options that etcd does not stream.
    pub fn new(request: RangeRequest) -> Result<Self, Refusal> {
        check::range(&request)?;
        if range::is_sorted(&request) {
            return Err(Refusal::SortedStream);
        }
        if range::is_filtered(&request) {
            return Err(Refusal::FilteredStream);
        }
        Ok(Self { request, first_revision: None, keys_read: 0 })
    }

    fn is_at_limit(&self) -> bool {
        self.request.limit > 0 && self.keys_read == self.request.limit
    }

    /// Reads the next chunk.
    pub fn read(mut self, view: &impl View, position: Position) -> Result<Chunk, Refusal> {
        if self.request.count_only {
            return Ok((range::range(view, &self.request, position)?, None));
        }
        let first_revision = *self.first_revision.get_or_insert(position.revision);
        let at = range::revision(self.request.revision, position)?;
        let keys = KeyRange::new(&self.request.key, &self.request.range_end);
        let mut response = RangeResponse::default();
        let mut bytes = 0;
        let mut next_key = None;
        view.scan(&keys, at, self.request.keys_only, &mut |key, version| {
            let mut pair = version.key_value(key);
            if self.request.keys_only {
                pair.value.clear();
            }
            bytes += pair.encoded_len();
            if self.is_at_limit() || (bytes > CHUNK_BYTES && !response.kvs.is_empty()) {
                next_key = Some(pair.key);
                return ControlFlow::Break(());
            }
            response.kvs.push(pair);
            self.keys_read += 1;
            ControlFlow::Continue(())
        })?;
        if let Some(start) = next_key {
            if !self.is_at_limit() {
                self.request.key = start;
                self.request.revision = at;
                return Ok((response, Some(self)));
            }
            response.more = true;
            response.count = view.count(&KeyRange { start, ..keys }, at)?;
        }
        response.count += self.keys_read;
        response.header = Some(ResponseHeader { revision: first_revision, ..ResponseHeader::default() });
        Ok((response, None))
    }
}
