//! Kubernetes' protobuf: the `k8s\0` envelope around a message, to and from the value that the same object has in JSON.
//! Driven by the table of types; no code is generated.

mod decode;
mod encode;

pub use decode::{Error, decode, decode_message};
pub use encode::{Encoded, encode, encode_event, encode_list, item_head, item_size};

/// What every protobuf body begins with.
pub const MAGIC: &[u8; 4] = b"k8s\0";

/// The media type.
pub const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";

/// Whether a body is in this format.
pub fn is_protobuf(body: &[u8]) -> bool {
    body.starts_with(MAGIC)
}
