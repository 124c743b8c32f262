//! etcd's gRPC API, with linearizable reads. The keys of a run share a prefix.

use std::net::SocketAddr;
use std::time::Duration;

use balsa_proto::etcd::etcdserverpb::auth_client::AuthClient;
use balsa_proto::etcd::etcdserverpb::compare::{CompareTarget, TargetUnion};
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::{
    AuthenticateRequest, Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, request_op,
};
use bytes::Bytes;
use tokio::runtime::Runtime;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};

use crate::error::{Error, Kind, Result};
use crate::wire::{number, text};
use crate::{Database, Login, Settings};

/// For a set of the greatest size.
const MAX_MESSAGE: usize = 64 << 20;

pub struct Etcd {
    runtime: Runtime,
    channel: Channel,
    timeout: Duration,
    token: Option<AsciiMetadataValue>,
    /// Without the slash at its end.
    prefix: String,
}

/// By the codes in etcd's `api/v3rpc/rpctypes/error.go`. "No leader" shares `Unavailable` with the timeouts of proposals, and a
/// write may be applied although it gets `ResourceExhausted` for a full database.
pub fn kind_of(code: Code) -> Kind {
    match code {
        Code::InvalidArgument | Code::PermissionDenied | Code::Unimplemented => Kind::Final,
        // The token has expired, and a new connection gets another.
        Code::Unauthenticated => Kind::NotSent,
        _ => Kind::Unknown,
    }
}

pub fn log_in(address: SocketAddr, login: &Login, settings: &Settings) -> Result<Etcd> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|_| Error::malformed())?;
    let channel = runtime.block_on(async { endpoint.connect_lazy() });
    let prefix = format!("/balsa-chaos/{}", settings.run);
    let mut server = Etcd { runtime, channel, timeout: settings.timeout, token: None, prefix };
    if let Some(password) = login.password.clone() {
        let request = AuthenticateRequest { name: login.user.clone().unwrap_or_else(|| "root".to_owned()), password };
        let mut client = AuthClient::new(server.channel.clone());
        let token = server.wait(async {
            match client.authenticate(request).await {
                // Authentication is off.
                Err(status) if status.code() == Code::FailedPrecondition => Ok(Response::new(None)),
                result => result.map(|response| response.map(|answer| answer.token.parse().ok())),
            }
        });
        server.token = token.map_err(|error| error.at_greeting("etcd"))?;
    }
    // A member without a quorum answers this too.
    let request = server.request(RangeRequest { key: server.key(0), serializable: true, ..RangeRequest::default() });
    server.wait(server.kv().range(request)).map_err(|error| error.at_greeting("etcd"))?;
    Ok(server)
}

impl Etcd {
    fn wait<T>(&self, call: impl Future<Output = std::result::Result<Response<T>, Status>>) -> Result<T> {
        match self.runtime.block_on(async { tokio::time::timeout(self.timeout, call).await }) {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => Err(Error::new(kind_of(status.code()), status.message())),
            Err(_) => Err(std::io::Error::from(std::io::ErrorKind::TimedOut).into()),
        }
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE)
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }

    fn key(&self, key: i64) -> Bytes {
        format!("{}/{key}", self.prefix).into()
    }

    /// The start and the end of all its keys: `0` follows the slash.
    fn all(&self) -> [Bytes; 2] {
        ['/', '0'].map(|last| format!("{}{last}", self.prefix).into())
    }

    fn put_request(&self, key: i64, value: i64) -> PutRequest {
        PutRequest { key: self.key(key), value: value.to_string().into(), ..PutRequest::default() }
    }
}

impl Database for Etcd {
    fn set_up(&mut self) -> Result<()> {
        Ok(())
    }

    fn tear_down(&mut self) -> Result<()> {
        let [key, range_end] = self.all();
        self.wait(self.kv().delete_range(self.request(DeleteRangeRequest { key, range_end, prev_kv: false }))).map(drop)
    }

    fn keys(&mut self) -> Result<Vec<i64>> {
        let [key, range_end] = self.all();
        let request = self.request(RangeRequest { key, range_end, keys_only: true, ..RangeRequest::default() });
        let found = self.wait(self.kv().range(request))?.kvs;
        found.iter().map(|pair| number(text(&pair.key).rsplit('/').next().unwrap_or_default())).collect()
    }

    fn get(&mut self, key: i64) -> Result<Option<i64>> {
        let request = self.request(RangeRequest { key: self.key(key), ..RangeRequest::default() });
        self.wait(self.kv().range(request))?.kvs.first().map(|pair| number(&text(&pair.value))).transpose()
    }

    fn put(&mut self, key: i64, value: i64) -> Result<()> {
        self.wait(self.kv().put(self.request(self.put_request(key, value)))).map(drop)
    }

    fn delete(&mut self, key: i64) -> Result<()> {
        let request = self.request(DeleteRangeRequest { key: self.key(key), ..DeleteRangeRequest::default() });
        self.wait(self.kv().delete_range(request)).map(drop)
    }

    fn swap(&mut self, key: i64, old: Option<i64>, new: i64) -> Result<bool> {
        let (target, expected) = match old {
            Some(old) => (CompareTarget::Value, TargetUnion::Value(old.to_string().into())),
            None => (CompareTarget::Version, TargetUnion::Version(0)),
        };
        let is_equal = Compare { key: self.key(key), target: target.into(), target_union: Some(expected), ..Compare::default() };
        let put = RequestOp { request: Some(request_op::Request::RequestPut(self.put_request(key, new))) };
        let request = self.request(TxnRequest { compare: vec![is_equal], success: vec![put], failure: Vec::new() });
        Ok(self.wait(self.kv().txn(request))?.succeeded)
    }
}
