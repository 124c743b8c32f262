//! What an answer holds: a value, bytes in one piece, or a list that is put together while it is sent.
//!
//! A list's objects are encoded already and shared with every other reader. A large list is never built as one
//! piece: what is in memory of it is what the client has not taken yet of one chunk.

use std::convert::Infallible;
use std::io::Write as _;
use std::sync::Arc;

use axum::body::Body;
use balsa_api::protobuf;
use bytes::{BufMut as _, Bytes, BytesMut};
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::stream;
use serde_json::Value;

use crate::request::Form;
use crate::watch_cache::object::Object;

/// From this size on content is compressed for who takes it, and lists are sent in chunks.
const LARGE: usize = 128 << 10;
/// Bytes of a chunk, before compression.
const CHUNK: usize = 64 << 10;

/// See the module.
#[derive(Debug)]
pub enum Content {
    /// An object or document, to be written as the client wants it.
    Value(Value),
    /// One piece.
    Whole(Bytes),
    /// A list, large.
    List(List),
}

/// The parts of a list.
#[derive(Debug)]
pub struct List {
    /// Up to the first item.
    pub head: Bytes,
    /// The items.
    pub items: Vec<Arc<Object>>,
    /// Behind the last item.
    pub foot: Bytes,
    /// How the items are written.
    pub items_as: Items,
}

/// Items of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Items {
    /// Separated by commas.
    Json,
    /// Each a field of its own.
    Protobuf,
}

impl Items {
    /// Bytes of an item, with what separates it from others.
    pub fn size(self, object: &Object) -> usize {
        match self {
            Self::Json => object.json.len() + 1,
            Self::Protobuf => object.protobuf().map_or(0, |encoded| protobuf::item_size(encoded.message().len())),
        }
    }

    fn write(self, object: &Object, is_first: bool, out: &mut BytesMut) {
        match self {
            Self::Json => {
                if !is_first {
                    out.put_u8(b',');
                }
                out.put_slice(&object.json);
            }
            Self::Protobuf => {
                if let Some(encoded) = object.protobuf() {
                    out.put_slice(&protobuf::item_head(encoded.message().len()));
                    out.put_slice(encoded.message());
                }
            }
        }
    }
}

impl Content {
    /// A list, in one piece unless it is large.
    pub fn of(list: List) -> Self {
        let size = list.size();
        if size >= LARGE { Self::List(list) } else { Self::Whole(Self::List(list).whole()) }
    }

    /// In one piece, however large.
    pub fn whole(self) -> Bytes {
        match self {
            Self::Value(value) => written(&value, Form::Json).1,
            Self::Whole(bytes) => bytes,
            Self::List(list) => {
                let size = list.size();
                let mut whole = BytesMut::with_capacity(size);
                list.pieces(size).for_each(|piece| whole.put_slice(&piece));
                whole.freeze()
            }
        }
    }

    /// As a response's body, and whether it is compressed.
    pub fn into_body(self, accepts_gzip: bool) -> (Body, bool) {
        match self {
            Self::List(list) if accepts_gzip => (streamed(Gzip::new(list.pieces(CHUNK))), true),
            Self::List(list) => (streamed(list.pieces(CHUNK)), false),
            whole => match whole.whole() {
                bytes if accepts_gzip && bytes.len() >= LARGE => {
                    (Body::from(Gzip::new(std::iter::once(bytes)).collect::<Vec<_>>().concat()), true)
                }
                bytes => (Body::from(bytes), false),
            },
        }
    }
}

/// A value in this form, or in JSON where it has none such; and the media type.
pub fn written(value: &Value, form: Form) -> (&'static str, Bytes) {
    let written = match form {
        Form::Json => None,
        Form::Yaml => balsa_api::decode::to_yaml(value).map(|text| ("application/yaml", text.into())),
        Form::Protobuf => protobuf::encode(value).map(|encoded| (protobuf::MEDIA_TYPE, encoded.body)),
    };
    written.unwrap_or_else(|| ("application/json", serde_json::to_vec(value).unwrap_or_default().into()))
}

impl From<Bytes> for Content {
    fn from(bytes: Bytes) -> Self {
        Self::Whole(bytes)
    }
}

impl From<Vec<u8>> for Content {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Whole(bytes.into())
    }
}

impl From<String> for Content {
    fn from(text: String) -> Self {
        Self::Whole(text.into())
    }
}

impl List {
    fn size(&self) -> usize {
        self.items.iter().map(|object| self.items_as.size(object)).sum::<usize>() + self.head.len() + self.foot.len()
    }

    /// The list in pieces of about `size` bytes; an object is never cut.
    fn pieces(self, size: usize) -> impl Iterator<Item = Bytes> + Send + 'static {
        let mut head = Some(self.head);
        let mut foot = Some(self.foot);
        let mut items = self.items.into_iter();
        let mut is_first = true;
        let items_as = self.items_as;
        std::iter::from_fn(move || {
            foot.as_ref()?;
            let mut piece = BytesMut::with_capacity(size);
            if let Some(head) = head.take() {
                piece.put_slice(&head);
            }
            while piece.len() < size {
                let Some(object) = items.next() else {
                    piece.put_slice(&foot.take().unwrap_or_default());
                    break;
                };
                items_as.write(&object, std::mem::take(&mut is_first), &mut piece);
            }
            Some(piece.freeze())
        })
    }
}

fn streamed(pieces: impl Iterator<Item = Bytes> + Send + 'static) -> Body {
    Body::from_stream(stream::iter(pieces.map(Ok::<_, Infallible>)))
}

/// Compresses piece by piece.
struct Gzip<I> {
    pieces: I,
    encoder: Option<GzEncoder<Vec<u8>>>,
}

impl<I> Gzip<I> {
    fn new(pieces: I) -> Self {
        Self { pieces, encoder: Some(GzEncoder::new(Vec::new(), Compression::fast())) }
    }
}

impl<I: Iterator<Item = Bytes>> Iterator for Gzip<I> {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        loop {
            let encoder = self.encoder.as_mut()?;
            let Some(piece) = self.pieces.next() else {
                // Into memory: writing cannot fail.
                return self.encoder.take()?.finish().ok().map(Bytes::from);
            };
            encoder.write_all(&piece).ok()?;
            if !encoder.get_ref().is_empty() {
                return Some(std::mem::take(encoder.get_mut()).into());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use http_body_util::BodyExt as _;
    use serde_json::json;

    use super::*;

    fn list(items: usize) -> List {
        let items = (0..items).map(|number| Arc::new(Object::for_test("", &format!("name-{number}"), 3))).collect();
        List { head: Bytes::from_static(b"{\"items\":["), items, foot: Bytes::from_static(b"]}"), items_as: Items::Json }
    }

    async fn sent(items: usize, accepts_gzip: bool) -> (Value, bool, usize) {
        let (mut body, compressed) = Content::of(list(items)).into_body(accepts_gzip);
        let (mut bytes, mut frames) = (Vec::new(), 0);
        while let Some(frame) = body.frame().await {
            bytes.extend_from_slice(&frame.unwrap().into_data().unwrap());
            frames += 1;
        }
        if compressed {
            let mut plain = Vec::new();
            flate2::read::GzDecoder::new(bytes.as_slice()).read_to_end(&mut plain).unwrap();
            bytes = plain;
        }
        (serde_json::from_slice(&bytes).unwrap(), compressed, frames)
    }

    #[tokio::test]
    async fn lists_arrive_whole_however_they_are_sent() {
        for (items, accepts_gzip, is_chunked) in
            [(0, true, false), (1, false, false), (5, true, false), (9_000, false, true), (9_000, true, true)]
        {
            let (value, compressed, frames) = sent(items, accepts_gzip).await;
            let names: Vec<&str> =
                value["items"].as_array().unwrap().iter().filter_map(|item| item["metadata"]["name"].as_str()).collect();
            let expected: Vec<String> = (0..items).map(|number| format!("name-{number}")).collect();
            assert_eq!(names, expected);
            assert_eq!(compressed, is_chunked && accepts_gzip);
            assert_eq!(frames > 1, is_chunked, "{items} items in {frames} frames");
        }
    }

    #[test]
    fn what_is_small_is_one_piece() {
        let Content::Whole(bytes) = Content::of(list(2)) else { panic!("in pieces") };
        let value: Value = serde_json::from_slice(&bytes).unwrap();
        assert_eq!(value["items"][1]["metadata"], json!({"name": "name-1", "resourceVersion": "3"}));
    }
}
