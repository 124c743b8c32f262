//! Finds out how ports answer before any fault, for the experiment that is written without a file.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use futures::future::join_all;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::connection::Connection;
use crate::inject::host::Hosts;
use crate::inject::reply;
use crate::order::{Reply, Sides};
use crate::request::{Answer, Question, Request, Surveyed};

const TIMEOUT: Duration = Duration::from_secs(4);
/// A pod without a readiness probe is ready before it listens.
const OPENING: Duration = Duration::from_secs(20);
/// The rounds span more than a second, so that a body with the time in it differs.
const PAUSE: Duration = Duration::from_millis(400);
const ROUNDS: usize = 4;

async fn open_addresses(addresses: &[SocketAddr]) -> Vec<SocketAddr> {
    let began = Instant::now();
    loop {
        let connect =
            async |address: &SocketAddr| timeout(TIMEOUT, TcpStream::connect(address)).await.ok()?.ok().map(|_| *address);
        let open: Vec<SocketAddr> = join_all(addresses.iter().map(connect)).await.into_iter().flatten().collect();
        if open.len() == addresses.len() || began.elapsed() > OPENING {
            return open;
        }
        sleep(PAUSE).await;
    }
}

async fn ask_all(addresses: &[SocketAddr], request: &Request) -> Vec<Answer> {
    let ask = async |address: SocketAddr| Connection::open(address, request).await?.ask(request, false).await;
    let answers = join_all(addresses.iter().map(|address| timeout(TIMEOUT, ask(*address)))).await.into_iter().flatten().flatten();
    answers.map(|answer| Answer { body: format!("{:.100}", answer.body), ..answer }).collect()
}

async fn survey(question: &Question) -> Surveyed {
    let open = open_addresses(&question.addresses).await;
    let mut found = Surveyed { open: open.len(), ..Surveyed::default() };
    for candidate in &question.candidates {
        let answers = ask_all(&open, candidate).await;
        let Some(status) = answers.first().map(|answer| answer.status) else { continue };
        found.answered = Some(candidate.clone());
        found.answers = answers;
        // Many TLS servers answer a request without TLS in this way.
        if status != Some(400) {
            break;
        }
    }
    if let Some(request) = &found.answered {
        for _ in 1..ROUNDS {
            sleep(PAUSE).await;
            found.answers.extend(ask_all(&open, request).await);
        }
    }
    found
}

/// Asks from the network of the first target.
pub fn run(sides: &Sides, questions: &[Question]) -> Result<()> {
    let host = sides.targets.first().and_then(|node| Hosts::default().of(&node.network)).context("the node has no network")?;
    reply(&Reply::Surveyed(host.block_on(async || Ok(join_all(questions.iter().map(survey)).await))?))
}
