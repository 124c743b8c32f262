//! Start-up: builds the server from its flags and runs its tasks.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use balsa_process::grpc::Server;
use balsa_process::tasks::Tasks;
use balsa_process::tls::TlsIdentity;
use balsa_process::{net, panic};
use balsa_proto::api::api_server::ApiServer;
use futures::future::{BoxFuture, FutureExt as _};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use crate::audit::Auditor;
use crate::authn::front_proxy::FrontProxy;
use crate::authn::oidc::Oidc;
use crate::authn::settings::Tokens;
use crate::authn::static_tokens::StaticTokens;
use crate::authn::token::Signer;
use crate::authz::Authorizer;
use crate::background::{crds, flow_schemas, legacy_tokens, policy_types, presence, refusals, repair};
use crate::config::Config;
use crate::flow::FlowControl;
use crate::pipeline::{Api, Settings};
use crate::reader::Reader;
use crate::rest::openapi::OpenApi;
use crate::rest::{Door, Rest};
use crate::storage::encryption::EncryptedStore;
use crate::storage::encryption::config::Encryption;
use crate::storage::etcd::EtcdStore;
use crate::storage::past::Past;
use crate::storage::{Store, compactor};
use crate::watch_cache::{Caches, feed};
use crate::{admission, aggregation, apiextensions, bootstrap, grpc, rest, streaming, watch_cache};

/// Largest gRPC message taken: a list of a large cluster on the way out, an object on the way in.
const MAX_GRPC_BYTES: usize = 64 << 20;

/// Requests that one gRPC connection may have open, watches included: a component has a few dozens.
const MAX_STREAMS: u32 = 1000;

/// How long watches get to deliver their 410 before the process exits.
const WATCH_DRAIN: std::time::Duration = std::time::Duration::from_secs(1);

/// Refuses flags and configuration files that [`run`] would refuse. It does not read the server's own keys.
pub fn check(config: &Config) -> anyhow::Result<()> {
    config.check(config.tls.is_some())?;
    config.audit.read_policy()?;
    config.pod_security()?;
    FrontProxy::load(&config.requestheader)?;
    encryption(config)?;
    tokens(config).map(drop)
}

/// Runs an apiserver until `stop`.
pub async fn run(config: Config, stop: CancellationToken) -> anyhow::Result<()> {
    let identity = config.tls.as_ref().map(|files| files.load()).transpose()?;
    let rest_identity = config.rest_tls.as_ref().map(|files| files.load()).transpose()?.or_else(|| identity.clone());
    config.check(identity.is_some())?;
    config.memory.profile.tune_allocators();
    balsa_process::steps::start(&config.steps, &config.name, identity.as_ref(), stop.clone())?;
    let etcd = Arc::new(etcd(&config, identity.as_ref())?);
    let api = Arc::new(api(&config, store(&config, etcd.clone())?)?);
    let proxy = FrontProxy::load(&config.requestheader)?;
    let mut tasks = Tasks::new(&stop);
    let audit = Arc::new(Auditor::start(&config.audit, &mut tasks, stop.clone())?);
    let rest_listener = net::listen(config.listen).await?;
    let grpc_listener = net::listen(config.listen_grpc).await?;
    tracing::info!(name = config.name, rest = %config.listen, grpc = %config.listen_grpc, "API server listening");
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
    tasks.spawn("watch-cache", feed::run(api.caches.clone(), api.store.clone(), stop.clone()));
    tasks.spawn("watch-cache-retention", watch_cache::retention::run(api.caches.clone(), config.memory.profile, stop.clone()));
    if config.at_revision.is_some() {
        api.authorizer.set_complete();
    } else {
        api.hooks.set_dial(rest.dialer());
        tasks.spawn("store-check", check_store(etcd, api.caches.clone(), stop.clone()));
        let ca = identity.as_ref().map(|identity| identity.ca_pem().to_vec()).unwrap_or_default();
        spawn_controllers(&mut tasks, &config, &rest, ca, &stop);
    }
    let service = grpc::Service { api, audit, plaintext: identity.is_none(), rest: rest.clone() };
    tasks.spawn("grpc-server", serve_grpc(service, grpc_listener, identity, stop.clone()));
    tasks.spawn("rest-server", async move { rest::serve::serve(rest, rest_listener, rest_identity.as_ref(), stop).await });
    tasks.join().await
}

/// Starts the tasks that write to the store. Each is dropped at `stop`, so that an unreachable store cannot delay shutdown.
fn spawn_controllers(tasks: &mut Tasks, config: &Config, rest: &Arc<Rest>, ca: Vec<u8>, stop: &CancellationToken) {
    let api = &rest.api;
    let until_stop = |task: BoxFuture<'static, ()>| stop.clone().run_until_cancelled_owned(task).map(drop);
    tasks.spawn_finite("bootstrap", until_stop(bootstrap::run(api.clone(), stop.clone()).boxed()));
    let mut spawn = |name: &'static str, start: Box<StartLoop>| {
        let rest = rest.clone();
        let stop = stop.clone();
        let restarting = async move { panic::restart_after_panic(name, || start(&rest, stop.clone())).await };
        tasks.spawn(name, until_stop(restarting.boxed()));
    };
    spawn("compactor", Box::new(|rest, stop| compactor::run(rest.api.store.clone(), compactor::EVERY, stop).boxed()));
    spawn("allocation-repair", Box::new(|rest, stop| repair::run(rest.api.clone(), stop).boxed()));
    spawn("flow-schema-status", Box::new(|rest, stop| flow_schemas::run(rest.api.clone(), stop).boxed()));
    spawn("crd-controller", Box::new(|rest, stop| crds::run(rest.api.clone(), stop).boxed()));
    spawn("legacy-tokens", Box::new(move |rest, stop| legacy_tokens::run(rest.api.clone(), ca.clone(), stop).boxed()));
    spawn("refusal-events", Box::new(|rest, _| refusals::run(rest.api.clone()).boxed()));
    spawn("api-services", Box::new(|rest, stop| aggregation::keeper::run(rest.clone(), stop).boxed()));
    spawn("policy-type-checker", Box::new(|rest, stop| policy_types::run(rest.api.clone(), stop).boxed()));
    let advertised = SocketAddr::new(config.advertise_address.unwrap_or_else(|| config.listen.ip()), config.listen.port());
    if let Some(place) = presence::place(advertised) {
        spawn("endpoint-reconciler", Box::new(move |rest, stop| presence::run(rest.api.clone(), place, stop).boxed()));
    }
}

/// Starts a background loop, at first and again after a panic.
type StartLoop = dyn Fn(&Arc<Rest>, CancellationToken) -> BoxFuture<'static, ()> + Send + Sync;

/// The request pipeline, with empty caches.
fn api(config: &Config, store: Arc<dyn Store>) -> anyhow::Result<Api> {
    let caches = Caches::new(&stored_kinds());
    Ok(Api {
        terms: crate::pipeline::fence::Terms::default(),
        quota_queues: Default::default(),
        reader: Reader::new(store, caches.clone()),
        authorizer: Authorizer::new(caches.clone()),
        signer: Arc::new(signer(config)?),
        tokens: tokens(config)?,
        flow: FlowControl::new(caches.clone(), config.limits.clone()),
        settings: Settings {
            name: config.name.clone(),
            service_cidr: config.service_cidr.clone(),
            node_ports: config.service_node_port_range,
            plug_ins: admission::switches::enabled(&config.enable_admission_plugins, &config.disable_admission_plugins),
            pod_security: config.pod_security()?,
            addons: config.addons,
            network: config.network.clone(),
            standard_storage_class: config.standard_storage_class,
            standing_faults: config.standing_faults,
        },
        hooks: admission::hooks::Hooks::default(),
    })
}

/// The store client.
fn etcd(config: &Config, identity: Option<&TlsIdentity>) -> anyhow::Result<EtcdStore> {
    let store_identity =
        config.store_tls.files().map(|files| files.load()).transpose().context("--store-ca, --store-cert, --store-key")?;
    EtcdStore::new(&config.store_endpoints, store_identity.as_ref().or(identity), config.store_timeouts)
}

/// Fails when the store was replaced: a new process is the one sure way to drop everything that was derived from the old one.
async fn check_store(etcd: Arc<EtcdStore>, caches: Arc<Caches>, stop: CancellationToken) -> anyhow::Result<()> {
    let Some(cause) = stop.run_until_cancelled(etcd.until_replaced(|| caches.expire_watches())).await else { return Ok(()) };
    tokio::time::sleep(WATCH_DRAIN).await;
    anyhow::bail!("the store was replaced or restored from a backup; restart the API server to load its state: {cause}")
}

/// The store as the pipeline uses it; read-only with `--at-revision`.
fn store(config: &Config, etcd: Arc<EtcdStore>) -> anyhow::Result<Arc<dyn Store>> {
    let store = encrypted(config, etcd)?;
    Ok(match config.at_revision {
        Some(revision) => Arc::new(Past::new(store, revision)),
        None => store,
    })
}

/// The store, with encryption where it is configured.
fn encrypted(config: &Config, store: Arc<dyn Store>) -> anyhow::Result<Arc<dyn Store>> {
    let Some(encryption) = encryption(config)? else { return Ok(store) };
    Ok(Arc::new(EncryptedStore::new(store, encryption)))
}

fn encryption(config: &Config) -> anyhow::Result<Option<Encryption>> {
    let Some(path) = &config.encryption_provider_config else { return Ok(None) };
    let text = balsa_process::files::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let encryption = Encryption::parse(&text)
        .map_err(|problem| anyhow::anyhow!("--encryption-provider-config {}: {problem}", path.display()))?;
    Ok(Some(encryption))
}

/// The signer and verifier of ServiceAccount tokens.
fn signer(config: &Config) -> anyhow::Result<Signer> {
    let read = |path: &Path| balsa_process::files::read(path).with_context(|| format!("cannot read {}", path.display()));
    let Some((first, others)) = config.service_account_key.split_first() else {
        return Signer::generate(&config.service_account_issuer);
    };
    let mut signer = Signer::new(&read(first)?, &config.service_account_issuer)?;
    for other in others {
        signer.also_trust(&read(other)?)?;
    }
    Ok(signer)
}

/// The other accepted tokens.
fn tokens(config: &Config) -> anyhow::Result<Tokens> {
    let fixed = match &config.token_auth_file {
        Some(path) => {
            let text = balsa_process::files::read_text(path).with_context(|| format!("cannot read {}", path.display()))?;
            StaticTokens::parse(&text).map_err(|problem| anyhow::anyhow!("--token-auth-file {}: {problem}", path.display()))?
        }
        None => StaticTokens::default(),
    };
    let oidc = Oidc::load(&config.oidc)?.map(Arc::new);
    Ok(Tokens { fixed, oidc, bootstrap: config.enable_bootstrap_token_auth, audiences: config.api_audiences.clone() })
}

async fn serve_grpc(
    service: grpc::Service,
    listener: net::Listener,
    identity: Option<TlsIdentity>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let server = Server {
        max_streams: Some(MAX_STREAMS),
        stream_window: Some(1 << 20),
        connection_window: Some(8 << 20),
        ping_every: Some(std::time::Duration::from_secs(30)),
        ..Server::new(identity)
    };
    let service = ApiServer::new(service).max_decoding_message_size(MAX_GRPC_BYTES).max_encoding_message_size(usize::MAX);
    let serving = server.serve(listener, Routes::new(service), stop.clone());
    tokio::select! {
        served = serving => Ok(served?),
        // Open watches would hold the process; components resume elsewhere.
        () = stop.cancelled() => Ok(()),
    }
}

/// The kinds whose objects are stored.
pub fn stored_kinds() -> Vec<&'static dyn balsa_api::kind::Kind> {
    balsa_api::kinds::all().iter().copied().filter(|kind| kind.verbs().contains(&"watch")).collect()
}
