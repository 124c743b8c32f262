//! Many independent transactions in one call, for Balsa's API server. A gRPC call costs more than the transaction in it.

use balsa_proto::store::batch_server::Batch;
use balsa_proto::store::{TxnOutcome, TxnsRequest, TxnsResponse};
use futures::StreamExt as _;
use futures::stream::FuturesOrdered;
use tonic::{Request, Response, Status};

use super::Service;
use super::calls::Method;

const MAX_TXNS: usize = 128;

#[tonic::async_trait]
impl Batch for Service {
    async fn txns(&self, request: Request<TxnsRequest>) -> Result<Response<TxnsResponse>, Status> {
        let caller = &self.caller(&request).await?;
        let requests = request.into_inner().requests;
        if requests.len() > MAX_TXNS {
            return Err(Status::invalid_argument(format!("a batch has at most {MAX_TXNS} transactions, not {}", requests.len())));
        }
        let run =
            |request| async move { TxnOutcome::of(self.call(Method::Txn, std::pin::pin!(self.transact(caller, request))).await) };
        let running = FuturesOrdered::from_iter(requests.into_iter().map(run));
        Ok(Response::new(TxnsResponse { outcomes: running.collect().await }))
    }
}
