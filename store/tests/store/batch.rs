//! Batches of transactions: each has its own outcome.

use balsa_proto::etcd::etcdserverpb::{PutRequest, RequestOp, TxnRequest, request_op};
use balsa_proto::store::TxnsRequest;
use tonic::Code;

use crate::support::single;

fn put(key: &'static str, lease: i64) -> TxnRequest {
    let put = request_op::Request::RequestPut(PutRequest { key: key.into(), lease, ..PutRequest::default() });
    TxnRequest { success: vec![RequestOp { request: Some(put) }], ..TxnRequest::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_transaction_of_a_batch_ends_as_it_would_alone() {
    let (_dir, handle, mut client) = single(|_| ()).await;
    let too_many = TxnsRequest { requests: vec![put("a", 0); 129] };
    assert_eq!(client.batch.txns(too_many).await.unwrap_err().code(), Code::InvalidArgument);

    let requests = vec![put("a", 0), put("b", 7), put("c", 0), put("", 0)];
    let outcomes = client.batch.txns(TxnsRequest { requests: requests.clone() }).await.unwrap().into_inner().outcomes;
    let mut revisions = [0, 2].map(|index| outcomes[index].response.as_ref().unwrap().header.unwrap().revision);
    revisions.sort_unstable();
    assert_eq!(revisions, [2, 3]);
    for index in [1, 3] {
        let alone = client.kv.txn(requests[index].clone()).await.unwrap_err();
        let outcome = &outcomes[index];
        assert_eq!((&outcome.response, outcome.code.into(), outcome.message.as_str()), (&None, alone.code(), alone.message()));
    }
    handle.stop().await.unwrap();
}
