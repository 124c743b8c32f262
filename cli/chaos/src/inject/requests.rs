//! The requests of an `http` or `tcp` check, sent from the network of a node or a pod. Each has its own DNS query and connection.

use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use balsa_checks::application::availability::Sample;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::{MissedTickBehavior, timeout};

use super::host::Hosts;
use super::{Injector, dns, reply};
use crate::order::{Http, Reply, Requests};
use crate::values::micros;

async fn get(stream: TcpStream, Http { host, path, status: [lowest, highest] }: &Http) -> Result<u16> {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let request = http::Request::get(path).header("host", host).header("user-agent", "balsa-chaos").header("connection", "close");
    let exchange = async move {
        let response = sender.send_request(request.body(Empty::<Bytes>::new())?).await?;
        let (status, mut body) = (response.status(), response.into_body());
        ensure!((*lowest..=*highest).contains(&status.as_u16()), "status {status}");
        while body.frame().await.transpose()?.is_some() {}
        Ok(status.as_u16())
    };
    tokio::join!(exchange, connection).0
}

async fn request(requests: &Requests) -> Result<Option<u16>> {
    let address = dns::look_up(requests.dns, &requests.name).await.context("DNS")?;
    let stream = TcpStream::connect((address, requests.port)).await?;
    if let Some(http) = &requests.http { get(stream, http).await.map(Some) } else { Ok(None) }
}

async fn sample(requests: Requests, start: Instant) {
    let at = start.elapsed();
    let (status, error) = match timeout(requests.timeout, request(&requests)).await {
        Ok(Ok(status)) => (status, None),
        Ok(Err(error)) => (None, Some(format!("{error:#}"))),
        Err(_) => (None, Some(format!("no answer within {:?}", requests.timeout))),
    };
    reply(&Reply::Sample(Sample { at: micros(at), took: micros(start.elapsed() - at), error }, status)).ok();
}

/// Sends at an even rate until the tool is gone; nothing while the first target has no network.
pub(super) fn send(injector: &Injector, requests: &Requests) -> Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let (mut hosts, mut ticks) = (Hosts::default(), tokio::time::interval(requests.every));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        while injector.is_wanted() {
            let network = injector.sides.lock().targets.first().map(|target| target.network.clone());
            if let Some(host) = network.and_then(|network| hosts.of(&network)) {
                host.join()?;
                tokio::spawn(sample(requests.clone(), injector.started));
            }
            ticks.tick().await;
        }
        Ok(())
    })
}
