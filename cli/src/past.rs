//! A past state of the cluster, served by a read-only API server in this process on top of the observer's record.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use balsa_cluster::connect::access::Access;
use balsa_cluster::connect::health;
use balsa_cluster::definition::layout::Layout;
use balsa_explain_gather::history::{History, shown};
use balsa_process::ports::free_ports;
use balsa_process::telemetry;
use balsa_proto::observer::Moment;
use balsa_terminal::{progress, say};
use clap::Parser as _;
use jiff::Timestamp;
use tokio::runtime::Runtime;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The flags of an apiserver that shows a revision.
fn apiserver(observer: &str, layout: &Layout, moment: &Moment, [rest, grpc]: [u16; 2]) -> balsa_apiserver::Config {
    let pki = layout.state.join("pki");
    let own = pki.join(layout.own_apiserver());
    let words = [
        "balsa-apiserver".to_owned(),
        "--name=past".to_owned(),
        format!("--at-revision={}", moment.revision),
        format!("--at-time={}", Timestamp::from_millisecond(moment.at_ms).unwrap_or_default()),
        format!("--store-endpoints={observer}"),
        format!("--listen=127.0.0.1:{rest}"),
        format!("--listen-grpc=127.0.0.1:{grpc}"),
        format!("--service-account-key={}", pki.join("sa.key").display()),
        format!("--tls-ca={}", pki.join("ca.crt").display()),
        format!("--tls-cert={}", own.join("tls.crt").display()),
        format!("--tls-key={}", own.join("tls.key").display()),
    ];
    balsa_apiserver::Config::parse_from(words)
}

/// The API server runs until this is dropped.
pub struct Past {
    /// Has that API server's port.
    pub layout: Layout,
    /// The way to it.
    pub access: Access,
    _stop: DropGuard,
}

/// Starts the API server and waits until it is ready. Logging is switched off.
pub fn open(layout: &Layout, access: &Access, runtime: &Runtime, when: &str) -> Result<Past> {
    let _activity = progress::begin("loading the recorded state");
    telemetry::init_with("off");
    let moment = runtime.block_on(async { History::connect(layout, access).await?.moment(when).await })?;
    let ports = free_ports()?;
    let stop = CancellationToken::new();
    let serving =
        runtime.spawn(balsa_apiserver::run(apiserver(&access.url(layout.observer_port()), layout, &moment, ports), stop.clone()));
    let own = Layout {
        api_address: None,
        cluster: format!("{}-past", layout.cluster),
        api_port: ports[0],
        apiservers: 1,
        machine: None,
        ..layout.clone()
    };
    let past = Past { access: Access::direct(&own)?, layout: own, _stop: stop.drop_guard() };
    let api = past.access.api(ports[0]);
    let deadline = Instant::now() + Duration::from_secs(60);
    while runtime.block_on(health::apiserver(&api)).is_err() {
        if serving.is_finished() {
            runtime.block_on(serving)?.context("the read-only API server exited unexpectedly")?;
            bail!("the read-only API server exited unexpectedly");
        }
        if Instant::now() > deadline {
            bail!("timed out after one minute loading the recorded state");
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    say!("{} as it was at {}", layout.cluster, shown(&moment));
    Ok(past)
}
