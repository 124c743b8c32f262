//! The outcome of a transaction in a batch, to and from the result of a call of its own.

use tonic::{Response, Status};

use crate::etcd::etcdserverpb::TxnResponse;
use crate::store::TxnOutcome;

impl TxnOutcome {
    pub fn of(result: Result<Response<TxnResponse>, Status>) -> Self {
        match result {
            Ok(response) => Self { response: Some(response.into_inner()), ..Self::default() },
            Err(status) => Self { response: None, code: status.code().into(), message: status.message().to_owned() },
        }
    }

    pub fn into_result(self) -> Result<TxnResponse, Status> {
        self.response.ok_or_else(|| Status::new(self.code.into(), self.message))
    }
}
