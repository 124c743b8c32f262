//! The client port and the peer port of a replica.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use balsa_process::grpc::Server;
use balsa_process::accept;
use balsa_process::tls::{ClientCertificate, TlsIdentity};
use balsa_process::net::Listener;
use balsa_proto::etcd::etcdserverpb::{
    auth_server::AuthServer, cluster_server::ClusterServer, kv_server::KvServer, lease_server::LeaseServer,
    maintenance_server::MaintenanceServer, watch_server::WatchServer,
};
use balsa_proto::etcd::v3electionpb::election_server::ElectionServer;
use balsa_proto::etcd::v3lockpb::lock_server::LockServer;
use balsa_proto::raft::raft_server::RaftServer;
use balsa_proto::store::batch_server::BatchServer;
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use crate::connections::{self, KEEP_ALIVE, MAX_STREAMS, WINDOW};
use crate::grpc::Service;
use crate::http;
use crate::raft::network::MAX_MESSAGE;
use crate::peers::{PeerService, Phase};
use crate::replica::Replica;
use crate::gateway;

pub(crate) async fn serve_clients(
    replica: Arc<Replica>,
    service: Service,
    listener: Listener,
    identity: Option<TlsIdentity>,
    registry: Arc<Registry>,
) -> anyhow::Result<()> {
    // Room for the frame around the largest request; the exact limit is checked where a write is proposed.
    let largest = replica.max_request_bytes() + (512 << 10);
    let (health, health_service) = tonic_health::server::health_reporter();
    health.set_service_status("", tonic_health::ServingStatus::Serving).await;
    let stop = replica.stop().clone();
    let kv = KvServer::new(service.clone()).max_decoding_message_size(largest);
    let mut routes = Routes::new(health_service);
    // Reflection and the gateway decode all descriptors. A simulation starts stores often, and uses neither.
    let is_real = balsa_process::simulation::current().is_none();
    if is_real {
        let described =
            || tonic_reflection::server::Builder::configure().register_encoded_file_descriptor_set(balsa_proto::etcd::DESCRIPTORS);
        routes = routes
            .add_service(described().build_v1().context("cannot load the gRPC service descriptors")?)
            .add_service(described().build_v1alpha().context("cannot load the gRPC service descriptors")?);
    }
    routes = routes
        .add_service(kv.clone())
        .add_service(BatchServer::new(service.clone()).max_decoding_message_size(largest))
        .add_service(WatchServer::new(service.clone()).max_decoding_message_size(largest))
        .add_service(LeaseServer::new(service.clone()).max_decoding_message_size(largest))
        .add_service(LockServer::new(service.clone()).max_decoding_message_size(largest))
        .add_service(ElectionServer::new(service.clone()).max_decoding_message_size(largest))
        .add_service(AuthServer::new(service.clone()))
        .add_service(ClusterServer::new(service.clone()))
        .add_service(MaintenanceServer::new(service.clone()));
    let services = routes.into_axum_router();
    let gateway = if is_real { gateway::routes(services.clone(), largest)? } else { axum::Router::new() };
    let others = http::routes(service, registry).merge(gateway).merge(services).with_state(());
    let routes = connections::Routes { kv, others, clients: replica.clients().clone() };
    let serving = async {
        match identity {
            None => connections::serve(accept::plain(listener), routes, &stop).await,
            Some(identity) => {
                let config = identity.rustls_server(ClientCertificate::Required, &[b"h2", b"http/1.1"]);
                let acceptor = TlsAcceptor::from(config.map_err(|error| anyhow::anyhow!("{error}"))?);
                let allowed = replica.config().allowed_clients.clone();
                let accepted = tokio_stream::StreamExt::filter(accept::with_tls(listener, acceptor), move |stream| {
                    allowed.is_empty() || is_allowed(stream.get_ref().1, &allowed)
                });
                connections::serve(Box::pin(accepted), routes, &stop).await;
            }
        }
        Ok(())
    };
    tokio::select! {
        served = serving => served,
        () = cut_off(stop.clone(), Duration::from_secs(3)) => Ok(()),
    }
}

fn is_allowed(connection: &tokio_rustls::rustls::ServerConnection, allowed: &[String]) -> bool {
    let Ok(actor) = balsa_process::identity::caller(connection.peer_certificates()) else { return false };
    let is_allowed = allowed.iter().any(|name| actor.has_name(name));
    if !is_allowed {
        tracing::warn!(user = actor.user, "refusing a client that is not in --allowed-clients");
    }
    is_allowed
}

pub(crate) async fn serve_peers(
    phase: watch::Receiver<Phase>,
    listener: Listener,
    identity: Option<TlsIdentity>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let service = RaftServer::new(PeerService::new(phase, identity.is_some()))
        .max_decoding_message_size(MAX_MESSAGE)
        .max_encoding_message_size(MAX_MESSAGE);
    let server = Server {
        max_streams: Some(MAX_STREAMS),
        stream_window: Some(WINDOW),
        connection_window: Some(2 * WINDOW),
        ping_every: Some(KEEP_ALIVE),
        ping_timeout: KEEP_ALIVE,
        ..Server::new(identity)
    };
    let serving = server.serve(listener, Routes::new(service), stop.clone());
    tokio::select! {
        served = serving => served.context("the peer port failed"),
        // Peers keep their streams open as long as they can.
        () = cut_off(stop, Duration::from_millis(500)) => Ok(()),
    }
}

async fn cut_off(stop: CancellationToken, after: Duration) {
    stop.cancelled().await;
    tokio::time::sleep(after).await;
}
