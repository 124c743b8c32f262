//! The requests of an `http`, `tcp` or `grpc` check, sent from the network of a node or a pod.

mod connection;
pub mod survey;

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use balsa_checks::application::availability::Sample;
use regex::Regex;
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{MissedTickBehavior, timeout};

use super::host::Hosts;
use super::{Injector, dns, reply};
use crate::order::Reply;
use crate::request::{Answer, Requests, Sent};
use crate::values::micros;
use connection::Connection;

/// How often each pod is asked directly, at most.
const EACH_POD: Duration = Duration::from_secs(1);

struct Client {
    requests: Requests,
    body: Vec<Regex>,
    start: Instant,
    /// Kept connections without a request in flight.
    idle: RefCell<Vec<Connection>>,
}

/// What is wrong with an answer. Pure.
fn mistake(answer: &Answer, [lowest, highest]: [u16; 2], body: &[Regex]) -> Option<String> {
    let status = http::StatusCode::from_u16(answer.status?).ok()?;
    if !(lowest..=highest).contains(&status.as_u16()) {
        return Some(format!("status {status}"));
    }
    let missed = body.iter().find(|pattern| !pattern.is_match(&answer.body))?;
    Some(format!("the body {:?} does not match {:?}", format!("{:.80}", answer.body.trim()), missed.as_str()))
}

impl Client {
    async fn ask_service(&self) -> Result<Answer> {
        let Requests { dns, service, port, request, keep_alive, .. } = &self.requests;
        let kept = self.idle.borrow_mut().pop();
        if let Some(mut connection) = kept {
            let answer = connection.ask(request, true).await;
            // The connection's task has to run before it counts as closed.
            tokio::task::yield_now().await;
            // A server may close an idle connection at any time, and clients then repeat the request on a new one.
            if answer.is_ok() || !connection.is_closed() {
                self.idle.borrow_mut().push(connection);
                return answer;
            }
        }
        let address = dns::look_up(*dns, service).await.context("DNS")?;
        let mut connection = Connection::open((address, *port).into(), request).await?;
        let answer = connection.ask(request, *keep_alive).await?;
        if *keep_alive {
            self.idle.borrow_mut().push(connection);
        }
        Ok(answer)
    }

    async fn sample(self: Rc<Self>, pod: Option<(String, SocketAddr)>) {
        let at = self.start.elapsed();
        let request = &self.requests.request;
        let asked = async {
            match &pod {
                Some((_, address)) => Connection::open(*address, request).await?.ask(request, false).await,
                None => self.ask_service().await,
            }
        };
        let (status, error) = match timeout(self.requests.timeout, asked).await {
            Ok(Ok(answer)) => (answer.status, mistake(&answer, self.requests.status, &self.body)),
            Ok(Err(error)) => (None, Some(format!("{error:#}"))),
            Err(_) => (None, Some(format!("no answer within {:?}", self.requests.timeout))),
        };
        let sample = Sample { at: micros(at), took: micros(self.start.elapsed() - at), error };
        reply(&Reply::Sample(Sent { sample, pod: pod.map(|(name, _)| name), status })).ok();
    }
}

/// Sends at an even rate until the tool is gone; nothing while the first target has no network.
pub(super) fn send(injector: &Injector, requests: &Requests) -> Result<()> {
    let body = requests.body.iter().map(|pattern| Regex::new(pattern)).collect::<Result<_, _>>()?;
    let client = Rc::new(Client { requests: requests.clone(), body, start: injector.started, idle: RefCell::default() });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    LocalSet::new().block_on(&runtime, async {
        let mut hosts = Hosts::default();
        let mut joined = None;
        let mut next_round = Instant::now();
        let mut ticks = tokio::time::interval(requests.every);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        while injector.is_wanted() {
            ticks.tick().await;
            let sides = injector.sides.lock().clone();
            let Some(host) = sides.targets.first().and_then(|target| hosts.of(&target.network)) else { continue };
            if joined.replace(host.pid) != Some(host.pid) {
                host.join()?;
                // They belong to the network that was left.
                client.idle.borrow_mut().clear();
            }
            spawn_local(client.clone().sample(None));
            if Instant::now() >= next_round {
                next_round = Instant::now() + EACH_POD;
                for pod in sides.peers {
                    let address = pod.ranges.first().context("a pod has no address")?.parse()?;
                    spawn_local(client.clone().sample(Some((pod.name, address))));
                }
            }
        }
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_with_status_200_is_a_wrong_answer() {
        let judge = |status, body: &str| {
            let answer = Answer { status: Some(status), body: body.into(), ..Answer::default() };
            mistake(&answer, [200, 200], &[Regex::new("^ok").unwrap()])
        };
        assert_eq!(judge(200, "ok\n"), None);
        assert_eq!(judge(200, "not ok\n").unwrap(), r#"the body "not ok" does not match "^ok""#);
        assert_eq!(judge(404, "ok").unwrap(), "status 404 Not Found");
    }
}
