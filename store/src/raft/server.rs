//! Decodes the calls of peers for openraft, and encodes its answers. The module `peers` serves them on the peer port.

use std::path::Path;
use std::sync::Arc;

use balsa_proto::raft::{AppendRequest, AppendResponse, SnapshotChunk};
use futures::stream::{BoxStream, Stream, StreamExt as _};
use tonic::Status;

use super::recorder::{Recorder, ballot};
use super::recording::Event;
use super::{Raft, TypeConfig, Vote, codec, handle};
use crate::disk::checkpoint::SnapshotDir;
use crate::disk::files::NewFile;
use crate::error::Fault;
use crate::rt::blocking_io;

pub(crate) fn invalid(fault: Fault) -> Status {
    Status::invalid_argument(fault.0)
}

pub(crate) fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("this replica has stopped: {error}"))
}

pub(crate) fn encoded(value: &impl serde::Serialize) -> Result<Vec<u8>, Status> {
    codec::to_json(value).map_err(|fault| Status::internal(fault.0))
}

/// Serves a stream of appends: an answer to each, in order; ends at the first that makes no sense.
pub fn appends(
    raft: &Raft,
    requests: impl Stream<Item = AppendRequest> + Send + 'static,
    on_accepted: impl Fn() + Send + 'static,
) -> BoxStream<'static, Result<AppendResponse, Status>> {
    let requests = tokio_stream::StreamExt::map_while(requests, |request| match codec::from_wire_append(request) {
        Ok(request) => Some(request),
        Err(fault) => {
            tracing::warn!(%fault, "invalid append request from peer");
            None
        }
    });
    let answers = raft.stream_append(requests).map(move |result| {
        if matches!(result, Ok(Ok(_))) {
            on_accepted();
        }
        result.map(|result| codec::wire_append_result(&result)).map_err(stopped)
    });
    answers.boxed()
}

/// Answers a candidate.
pub async fn vote(raft: &Raft, recorder: &Recorder, data: &[u8]) -> Result<Vec<u8>, Status> {
    let request = codec::from_wire_vote_request(codec::from_json(data).map_err(invalid)?, handle::vote(raft).await);
    let asked = ballot(&request.vote);
    let answer = raft.vote(request).await.map_err(stopped)?;
    recorder.election(asked.term, if answer.vote_granted { Event::VoteGranted } else { Event::VoteRefused }, asked.member);
    encoded(&answer)
}

/// Answers whether a candidate would get this replica's vote.
pub async fn pre_vote(raft: &Raft, data: &[u8]) -> Result<Vec<u8>, Status> {
    let request = codec::from_wire_vote_request(codec::from_json(data).map_err(invalid)?, None);
    encoded(&raft.pre_vote(request).await.map_err(stopped)?)
}

/// Takes part in a leadership transfer.
pub async fn transfer_leader(raft: &Raft, data: &[u8]) -> Result<Vec<u8>, Status> {
    encoded(&raft.handle_transfer_leader(codec::from_json(data).map_err(invalid)?).await.map_err(stopped)?)
}

type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;

/// What a snapshot begins with: who sends it, and what it holds.
pub fn snapshot_header(data: &[u8]) -> Result<(Vote, SnapshotMeta), Status> {
    codec::from_json(data).map_err(invalid)
}

/// Puts a received snapshot in the place of the state; the answer is this replica's vote.
pub async fn install(raft: &Raft, vote: Vote, meta: SnapshotMeta, dir: SnapshotDir) -> Result<Vec<u8>, Status> {
    let snapshot = openraft::type_config::alias::SnapshotOf::<TypeConfig, _> { meta, snapshot: Arc::new(dir) };
    let response = raft.install_full_snapshot(vote, snapshot).await.map_err(stopped)?;
    encoded(&response.vote)
}

/// Writes the files of a snapshot to `dir`, checked and synced; whatever does not make sense is refused.
pub async fn receive(
    pieces: &mut (impl Stream<Item = Result<SnapshotChunk, Status>> + Unpin),
    dir: &Path,
) -> Result<(), Status> {
    let mut open: Option<(NewFile, crc32fast::Hasher)> = None;
    while let Some(piece) = pieces.next().await.transpose()? {
        if !piece.file.is_empty() {
            let plain = piece.file.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'));
            if !plain || piece.file.starts_with('.') || open.is_some() {
                return Err(Status::invalid_argument("a snapshot with an unusable file name"));
            }
            let path = dir.join(&piece.file);
            open = Some((blocking_io(move || NewFile::create(&path)).await?, crc32fast::Hasher::new()));
        }
        let Some((mut file, mut crc)) = open.take() else {
            return Err(Status::invalid_argument("a snapshot whose data belongs to no file"));
        };
        crc.update(&piece.data);
        let file = blocking_io(move || file.append(&piece.data).map(|()| file)).await?;
        if piece.last {
            blocking_io(move || file.finish()).await?;
            if crc.finalize() != piece.crc {
                return Err(Status::data_loss("a file of the snapshot was damaged on its way"));
            }
        } else {
            open = Some((file, crc));
        }
    }
    if open.is_some() {
        return Err(Status::aborted("the snapshot ended in the middle of a file"));
    }
    if let Err(fault) = crate::disk::format::check(dir) {
        tracing::error!(%fault, "refusing a snapshot");
        return Err(Status::failed_precondition(fault.0));
    }
    crate::disk::files::sync_dir(dir)?;
    Ok(())
}
