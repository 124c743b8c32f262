//! Faults in the API for one ServiceAccount. The API servers ask this injector about each of its requests (`balsa_process::api_fault`).

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use balsa_checks::counted;
use balsa_process::api_fault::{LOST, Request, Stage};
use parking_lot::Mutex;

use super::api_sockets::Sockets;
use super::{Held, Proof, process};
use crate::fault::Kind;
use crate::order::{ApiFault, Order, Sides};

/// Whether a fault can hit a request at this stage. Pure.
fn applies(kind: Kind, fault: &ApiFault, request: &Request, stage: Stage) -> bool {
    let Request { user, verb, resource, .. } = request;
    let is_write =
        ["create", "update", "patch", "delete", "deletecollection"].contains(&verb.as_str()) && !resource.ends_with("reviews");
    let is_chosen = match &fault.resource {
        Some(wanted) => wanted == resource,
        None => kind != Kind::KillAfterWrite || !["leases", "events"].contains(&resource.as_str()),
    };
    *user == fault.user
        && is_chosen
        && match kind {
            Kind::ApiError => stage == Stage::Received && (is_write || fault.code != 409),
            Kind::ApiDelay => stage == Stage::Received,
            Kind::StaleWatch => stage == Stage::Events,
            Kind::BrokenWatch => matches!(stage, Stage::Events | Stage::Idle),
            _ => stage == Stage::Succeeded && is_write,
        }
}

#[derive(Default)]
struct Counts {
    /// Requests that the fault could hit, and those that it did.
    seen: u32,
    hit: u32,
    first: String,
    killed: Option<Result<String>>,
}

struct Shared {
    kind: Kind,
    fault: ApiFault,
    delay: Duration,
    sides: Arc<Mutex<Sides>>,
    counts: Mutex<Counts>,
}

impl Shared {
    /// Waits as long as the request is to wait, and returns its error.
    fn decide(&self, request: &Request) -> Option<u16> {
        {
            let counts = &mut *self.counts.lock();
            counts.seen += 1;
            let is_hit = match self.kind {
                Kind::KillAfterWrite => counts.seen == self.fault.writes,
                // Evenly spread, beginning with the first, so that a few requests are enough.
                _ => u64::from(counts.hit) * 100 <= u64::from(counts.seen - 1) * u64::from(self.fault.percent),
            };
            if !is_hit {
                return None;
            }
            counts.hit += 1;
            if counts.hit == 1 {
                counts.first = format!("{} {} {}", request.verb, request.resource, request.name).trim().escape_debug().collect();
            }
        }
        match self.kind {
            Kind::ApiError => return Some(self.fault.code),
            Kind::LostAnswer => return Some(LOST),
            Kind::BrokenWatch => return Some(410),
            Kind::KillAfterWrite => {
                let targets = self.sides.lock().targets.clone();
                let killed = process::kill(&targets);
                self.counts.lock().killed = Some(killed);
                return Some(LOST);
            }
            Kind::ApiDelay => std::thread::sleep(self.delay),
            // Until this process exits.
            _ => std::thread::sleep(Duration::MAX),
        }
        None
    }
}

pub struct Api {
    shared: Arc<Shared>,
    sockets: Sockets,
}

impl Api {
    pub fn new(order: &Order, kind: Kind, fault: &ApiFault, sides: Arc<Mutex<Sides>>) -> Self {
        let delay = Duration::from_millis(order.amount.unsigned_abs());
        let shared = Arc::new(Shared { kind, fault: fault.clone(), delay, sides, counts: Mutex::default() });
        let own = shared.clone();
        let answer = move |request, stage| applies(kind, &own.fault, &request, stage).then(|| own.decide(&request))?;
        Self { shared, sockets: Sockets::new(order, answer) }
    }
}

impl Held for Api {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        self.sockets.listen(&sides.peers)
    }

    fn proof(&self) -> Result<Proof> {
        let Shared { kind, fault, delay, counts, .. } = &*self.shared;
        let Counts { seen, hit, first, killed } = &mut *counts.lock();
        let what = match (kind, killed.take().transpose()?) {
            (_, Some(killed)) => return Ok(Proof::Done(format!("{killed} after write {}, {first}", fault.writes))),
            (Kind::KillAfterWrite, None) => {
                return Ok(Proof::Idle(format!("the ServiceAccount made only {}", counted(seen, "write"))));
            }
            (Kind::StaleWatch, _) if *hit == 0 => {
                return Ok(Proof::Idle("no watch of the ServiceAccount had an event".to_owned()));
            }
            _ if *hit == 0 => return Ok(Proof::Idle("the ServiceAccount made no request that this fault can hit".to_owned())),
            (Kind::ApiError, _) => format!("{hit} of {seen} requests got {}", fault.code),
            (Kind::ApiDelay, _) => format!("{hit} of {seen} requests waited {delay:?}"),
            (Kind::LostAnswer, _) => format!("{hit} of {seen} writes were applied and answered with {LOST}"),
            (Kind::StaleWatch, _) => format!("the events of {} were held back", counted(hit, "watch")),
            _ => format!("it ended {}", counted(hit, "watch")),
        };
        Ok(Proof::Measured(format!("{what}, first {first}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_hits_its_own_account_and_the_requests_that_it_is_about() {
        let fault = ApiFault { user: "a".into(), code: 409, ..ApiFault::default() };
        let cases = [
            (Kind::ApiError, "a update pods", Stage::Received, true),
            (Kind::ApiError, "b update pods", Stage::Received, false),
            (Kind::ApiError, "a get pods", Stage::Received, false),
            (Kind::LostAnswer, "a create pods", Stage::Received, false),
            (Kind::LostAnswer, "a create tokenreviews", Stage::Succeeded, false),
            (Kind::KillAfterWrite, "a create pods", Stage::Succeeded, true),
            (Kind::KillAfterWrite, "a update leases", Stage::Succeeded, false),
            (Kind::StaleWatch, "a watch pods", Stage::Idle, false),
            (Kind::BrokenWatch, "a watch pods", Stage::Idle, true),
        ];
        for (kind, words, stage, expected) in cases {
            let [user, verb, resource] = words.split(' ').map(str::to_owned).collect::<Vec<_>>().try_into().unwrap();
            assert_eq!(
                applies(kind, &fault, &Request { user, verb, resource, ..Request::default() }, stage),
                expected,
                "{kind:?} {words}"
            );
        }
    }
}
