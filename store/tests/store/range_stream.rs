//! `RangeStream`: its chunks, its revision and its refusals.

use balsa_proto::etcd::etcdserverpb::range_request::{SortOrder, SortTarget};
use balsa_proto::etcd::etcdserverpb::{CompactionRequest, DeleteRangeRequest, RangeRequest, RangeResponse, RangeStreamResponse};
use tonic::{Code, Response, Status, Streaming};

use crate::support::{Client, single};

/// Together far more than the buffers between server and client hold.
const KEYS: i64 = 60;
const VALUE_BYTES: usize = 400_000;

/// Joins the chunks, of which only the last may have more than keys.
pub async fn merge(stream: Result<Response<Streaming<RangeStreamResponse>>, Status>) -> Result<Response<RangeResponse>, Status> {
    let mut stream = stream?.into_inner();
    let mut whole = RangeResponse::default();
    while let Some(message) = stream.message().await? {
        assert!(whole.header.is_none() && whole.count == 0 && !whole.more, "a chunk follows the last one");
        let mut chunk = message.range_response.unwrap();
        whole.kvs.append(&mut chunk.kvs);
        whole = RangeResponse { kvs: whole.kvs, ..chunk };
    }
    Ok(Response::new(whole))
}

fn all() -> RangeRequest {
    RangeRequest { key: "k".into(), range_end: "l".into(), ..RangeRequest::default() }
}

async fn fill(client: &mut Client) {
    for number in 0..KEYS {
        // One is larger than a chunk.
        let size = if number == 7 { 3 * VALUE_BYTES } else { VALUE_BYTES };
        client.put(&format!("k{number:02}"), &"v".repeat(size)).await.unwrap();
    }
}

async fn in_one_message(client: &Client, request: RangeRequest) -> RangeResponse {
    client.kv.clone().max_decoding_message_size(usize::MAX).range(request).await.unwrap().into_inner()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_chunks_add_up_to_a_range_that_is_too_large_for_one_message() {
    let (_dir, handle, mut client) = single(|_| ()).await;
    fill(&mut client).await;
    assert_eq!(client.range(all()).await.unwrap_err().code(), Code::OutOfRange);
    for (limit, revision) in [(0, 0), (-1, 9), (1, 0), (2, 0), (3, 0), (8, 20), (KEYS, 0), (KEYS + 1, 0)] {
        let request = RangeRequest { limit, revision, ..all() };
        let merged = merge(client.kv.range_stream(request.clone()).await).await.unwrap().into_inner();
        assert!(merged == in_one_message(&client, request).await, "limit {limit}, revision {revision}");
    }
    handle.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_keeps_its_revision_until_that_is_compacted() {
    let (_dir, handle, mut client) = single(|_| ()).await;
    fill(&mut client).await;
    let before = in_one_message(&client, all()).await;
    let stream = client.kv.range_stream(all()).await;
    client.put("k58", "changed").await.unwrap();
    client.kv.delete_range(DeleteRangeRequest { key: "k59".into(), ..DeleteRangeRequest::default() }).await.unwrap();
    assert!(merge(stream).await.unwrap().into_inner() == before, "the stream shows later writes");

    let stream = client.kv.range_stream(all()).await;
    let revision = client.put("k57", "changed").await.unwrap();
    client.kv.compact(CompactionRequest { revision, physical: true }).await.unwrap();
    let refusal = merge(stream).await.map(drop).unwrap_err();
    assert_eq!(refusal.message(), "etcdserver: mvcc: required revision has been compacted");
    handle.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn options_work_as_in_a_range_or_are_refused() {
    let (_dir, handle, mut client) = single(|_| ()).await;
    client.put("k", "v").await.unwrap();
    client.put("k1", "v").await.unwrap();
    for request in [
        RangeRequest { count_only: true, ..all() },
        RangeRequest { keys_only: true, ..all() },
        RangeRequest { range_end: "".into(), ..all() },
        RangeRequest { key: "k2".into(), ..all() },
    ] {
        let merged = merge(client.kv.range_stream(request.clone()).await).await.unwrap().into_inner();
        assert_eq!(merged, client.range(request).await.unwrap());
    }
    for (request, code) in [
        (RangeRequest { sort_order: SortOrder::Descend.into(), ..all() }, Code::Unimplemented),
        (RangeRequest { sort_target: SortTarget::Value.into(), ..all() }, Code::Unimplemented),
        (RangeRequest { min_mod_revision: 1, ..all() }, Code::Unimplemented),
        (RangeRequest { revision: 99, serializable: true, ..all() }, Code::OutOfRange),
        (RangeRequest::default(), Code::InvalidArgument),
    ] {
        assert_eq!(client.kv.range_stream(request.clone()).await.unwrap_err().code(), code, "{request:?}");
    }
    handle.stop().await.unwrap();
}
