//! How a gRPC error carries a Kubernetes `Status`.

use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};

/// The key of the metadata that holds it as JSON.
pub const METADATA: &str = "balsa-status-bin";

/// The gRPC error for a `Status` with this HTTP code, reason, message and JSON.
pub fn to_grpc(code: u16, reason: &str, message: &str, json: &[u8]) -> Status {
    let code = match code {
        400 | 413 | 415 | 422 => Code::InvalidArgument,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::NotFound,
        405 | 501 => Code::Unimplemented,
        409 if reason == "AlreadyExists" => Code::AlreadyExists,
        409 => Code::Aborted,
        410 => Code::OutOfRange,
        429 => Code::ResourceExhausted,
        503 => Code::Unavailable,
        504 => Code::DeadlineExceeded,
        _ => Code::Internal,
    };
    let mut metadata = MetadataMap::new();
    metadata.insert_bin(METADATA, MetadataValue::from_bytes(json));
    Status::with_metadata(code, message, metadata)
}
