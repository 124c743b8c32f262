//! The apiserver: Kubernetes REST for people, gRPC for the components, etcd v3 underneath. It keeps nothing but caches.
//!
//! | way in | what it does |
//! |---|---|
//! | [`rest`] | connections, identities, paths, forms of answers |
//! | [`grpc`] | the same for the components |
//! | [`authn`], [`authz`] | who calls, what they may |
//! | [`flow`] | who runs, who waits, who is told to come back |
//! | [`pipeline`] | default → admit → validate → one store transaction |
//! | [`audit`] | who did what, as a log |
//! | [`aggregation`] | parts of the API that servers in the cluster serve |
//! | [`admission`] | what the cluster has to say about a write |
//! | [`apiextensions`] | custom resources: kinds that come and go |
//! | [`allocation`] | which Service has which address and node port |
//! | [`streaming`], [`proxy`] | exec, logs, port-forward and HTTP to what runs on nodes |
//! | [`watch_cache`] | present state and recent events, for lists and watches |
//! | [`storage`] | the store, as etcd v3 |
//! | [`presence`] | this API server among the others |
//! | [`bootstrap`] | what every cluster has from the start |

#![forbid(unsafe_code)]

pub mod admission;
pub mod aggregation;
pub mod allocation;
pub mod apiextensions;
pub mod audit;
pub mod authn;
pub mod authz;
pub mod bootstrap;
pub mod component_status;
pub mod config;
pub mod dial;
pub mod flow;
pub mod grpc;
pub mod metrics;
pub mod pipeline;
pub mod presence;
pub mod proxy;
pub mod reader;
pub mod request;
pub mod resource_metrics;
pub mod rest;
pub mod scale;
pub mod storage;
pub mod streaming;
pub mod value;
pub mod watch_cache;
pub mod webhook_client;

#[cfg(test)]
mod bad_input;
#[cfg(test)]
mod forms_tests;
#[cfg(test)]
mod kinds_tests;
#[cfg(test)]
mod layer_tests;
#[cfg(test)]
mod startup_tests;
#[cfg(test)]
mod tests;

pub use config::Config;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use balsa_process::observe;
use balsa_process::tls::TlsIdentity;
use balsa_proto::api::api_server::ApiServer;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::TcpIncoming;

use audit::Auditor;
use authn::front_proxy::FrontProxy;
use authn::static_tokens::StaticTokens;
use authn::token::Signer;
use authz::Authorizer;
use config::PlugIn;
use flow::FlowControl;
use pipeline::{Api, Settings};
use reader::Reader;
use rest::Rest;
use storage::encryption::EncryptedStore;
use storage::encryption::config::Encryption;
use storage::etcd::EtcdStore;
use storage::past::Past;
use storage::{Store, compactor};
use watch_cache::{Caches, feed};

use crate::authn::settings::Tokens;
use crate::rest::Door;
use crate::rest::openapi::OpenApi;

/// Largest gRPC message taken: a list of a large cluster on the way out, an object on the way in.
const MAX_GRPC_BYTES: usize = 64 << 20;

/// Requests that one gRPC connection may have open, watches included: a component has a few dozens.
const MAX_STREAMS: u32 = 1000;

/// This service as a process; `arguments` begin with the program's name.
///
/// # Errors
/// What ended it before it was asked to stop.
pub fn main(arguments: Vec<std::ffi::OsString>) -> anyhow::Result<()> {
    balsa_process::service::main(arguments, run)
}

/// Runs an apiserver until `stop`.
pub async fn run(config: Config, stop: CancellationToken) -> anyhow::Result<()> {
    let identity = config.tls.as_ref().map(|files| files.load()).transpose()?;
    config.check(identity.is_some())?;
    config.memory.profile.set_huge_pages();
    balsa_process::steps::start(&config.steps, &config.name, identity.as_ref(), stop.clone())?;
    let store_identity = match config.store_files() {
        Some(files) => Some(files.load().context("--store-ca, --store-cert, --store-key")?),
        None => identity.clone(),
    };
    let store: Arc<dyn Store> = Arc::new(EtcdStore::new(&config.store_endpoints, store_identity.as_ref())?);
    run_on(config, identity, store, stop).await
}

/// As [`run`], on a store that is given.
pub async fn run_on(
    config: Config,
    identity: Option<TlsIdentity>,
    store: Arc<dyn Store>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let store = encrypted(&config, store)?;
    let store = match config.at_revision {
        Some(at) => Arc::new(Past::new(store, at)) as Arc<dyn Store>,
        None => store,
    };
    let signer = signer(&config)?;
    let tokens = tokens(&config)?;
    let proxy = FrontProxy::load(&config.requestheader)?;
    let audit = Arc::new(Auditor::start(&config.audit, stop.clone())?);
    let caches = Caches::new(&stored_kinds());
    let api = Arc::new(Api {
        reader: Reader::new(store.clone(), caches.clone()),
        authorizer: Authorizer::new(caches.clone()),
        signer: Arc::new(signer),
        tokens,
        flow: FlowControl::new(caches.clone(), config.limits.clone()),
        settings: Settings {
            name: config.name.clone(),
            service_cidr: config.service_cidr.clone(),
            node_ports: config.service_node_port_range,
            pod_node_selector: config.enable_admission_plugins.contains(&PlugIn::PodNodeSelector),
        },
        hooks: admission::hooks::Hooks::default(),
    });
    let rest_listener = observe::bind(config.listen).await?;
    let grpc_listener = observe::bind(config.listen_grpc).await?;
    tracing::info!(name = config.name, rest = %config.listen, grpc = %config.listen_grpc, "apiserver listens");
    tokio::spawn(watch_cache::retention::run(caches.clone(), config.memory.profile, stop.clone()));
    tokio::spawn(feed::run(caches, store.clone(), stop.clone()));
    let ca = identity.as_ref().map(|identity| identity.ca_pem().to_vec()).unwrap_or_default();
    if config.at_revision.is_some() {
        api.authorizer.set_complete();
    } else {
        tokio::spawn(compactor::run(store, compactor::EVERY, stop.clone()));
        tokio::spawn(bootstrap::run(api.clone(), stop.clone()));
        tokio::spawn(allocation::repair::run(api.clone(), stop.clone()));
        tokio::spawn(flow::condition::run(api.clone(), stop.clone()));
        tokio::spawn(apiextensions::controller::run(api.clone(), stop.clone()));
        tokio::spawn(authn::legacy::run(api.clone(), ca, stop.clone()));
    }
    let rest = Arc::new(Rest {
        api: api.clone(),
        streaming: streaming::Streaming::new(identity.clone()),
        metrics: Arc::default(),
        openapi: OpenApi::default(),
        max_streams: config.http2_max_streams_per_connection,
        door: Door { anonymous: config.anonymous_auth, proxy },
        audit: audit.clone(),
        jwks_uri: config.service_account_jwks_uri.clone(),
        at_time: config.at_time,
        aggregation: Arc::new(aggregation::Aggregation::new(identity.clone())),
        address: config.listen.to_string(),
    });
    api.converter.reach_by(Box::new(apiextensions::convert::Posts(rest.dialer())));
    if config.at_revision.is_none() {
        tokio::spawn(aggregation::keeper::run(rest.clone(), stop.clone()));
        let listened = SocketAddr::new(config.advertise_address.unwrap_or(config.listen.ip()), config.listen.port());
        if let Some(place) = presence::place(listened) {
            tokio::spawn(presence::run(api.clone(), place, stop.clone()));
        }
        api.hooks.set_dial(rest.dialer());
        tokio::spawn(admission::hooks::policy::types::run(api.clone(), stop.clone()));
    }
    let rest_served = rest::serve::serve(rest.clone(), rest_listener, identity.as_ref(), stop.clone());
    let grpc_served = serve_grpc(grpc::Service { api, audit, plaintext: identity.is_none(), rest }, grpc_listener, identity.as_ref(), stop.clone());
    let served = tokio::try_join!(async { rest_served.await.map_err(anyhow::Error::from) }, grpc_served);
    stop.cancel();
    served.map(|((), ())| ())
}

/// The store, with encryption where it is configured.
fn encrypted(config: &Config, store: Arc<dyn Store>) -> anyhow::Result<Arc<dyn Store>> {
    let Some(path) = &config.encryption_provider_config else { return Ok(store) };
    let text = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let encryption = Encryption::parse(&text)
        .map_err(|problem| anyhow::anyhow!("--encryption-provider-config {}: {problem}", path.display()))?;
    Ok(Arc::new(EncryptedStore::new(store, encryption)))
}

/// What signs ServiceAccount tokens and checks them.
fn signer(config: &Config) -> anyhow::Result<Signer> {
    let read = |path: &Path| std::fs::read(path).with_context(|| format!("cannot read {}", path.display()));
    let Some((first, others)) = config.service_account_key.split_first() else {
        return Signer::generate(&config.service_account_issuer);
    };
    let mut signer = Signer::new(&read(first)?, &config.service_account_issuer)?;
    for other in others {
        signer.also_trust(&read(other)?)?;
    }
    Ok(signer)
}

/// The other tokens that are taken.
fn tokens(config: &Config) -> anyhow::Result<Tokens> {
    let fixed = match &config.token_auth_file {
        Some(path) => {
            let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
            StaticTokens::parse(&text).map_err(|problem| anyhow::anyhow!("--token-auth-file {}: {problem}", path.display()))?
        }
        None => StaticTokens::default(),
    };
    Ok(Tokens { fixed, bootstrap: config.enable_bootstrap_token_auth, audiences: config.api_audiences.clone() })
}

/// The kinds whose objects are kept.
pub fn stored_kinds() -> Vec<&'static dyn balsa_api::kind::Kind> {
    balsa_api::kinds::all().iter().copied().filter(|kind| kind.verbs().contains(&"watch")).collect()
}

async fn serve_grpc(
    service: grpc::Service,
    listener: tokio::net::TcpListener,
    identity: Option<&TlsIdentity>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let mut server = tonic::transport::Server::builder()
        .max_concurrent_streams(Some(MAX_STREAMS))
        // As many as may be given up at once while this process sleeps; past h2's 20 it would end the connection.
        .http2_max_pending_accept_reset_streams(Some(MAX_STREAMS as usize))
        .initial_stream_window_size(1 << 20)
        .initial_connection_window_size(8 << 20)
        .http2_keepalive_interval(Some(std::time::Duration::from_secs(10)));
    if let Some(identity) = identity {
        server = server.tls_config(identity.tonic_server())?;
    }
    let service = ApiServer::new(service)
        .max_decoding_message_size(MAX_GRPC_BYTES)
        .max_encoding_message_size(usize::MAX);
    // Without this an answer of two packets waits for the acknowledgement of the first, which takes a client 40 ms.
    let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
    let serving = server.add_service(service).serve_with_incoming(incoming);
    tokio::select! {
        served = serving => Ok(served?),
        // Open watches would hold the process; components resume elsewhere.
        () = stop.cancelled() => Ok(()),
    }
}
