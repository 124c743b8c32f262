//! Adds what the hosts and the faults tell to a run's record.

use balsa_chaos::clock::Clock;
use balsa_chaos::cluster::Role;
use balsa_chaos::fault::Kind;
use balsa_chaos::nemesis::Injection;
use balsa_chaos::report::Evidence;
use balsa_chaos::values::micros;
use balsa_chaos::workload::Term;
use balsa_checks::Operation;
use balsa_checks::record::{Change, Claim, Disturbance, Micros, Part, Record, SECOND, Simulated};
use balsa_checks::simulated::leaders;
use balsa_process::steps::Stage;

use crate::cluster::Cluster;
use crate::logs;

/// From a failed write. A store first waits for its connections to close.
const EXIT_TAKES: Micros = 10 * SECOND;
/// With these, the cluster has to go on working.
const MILD_DELAY_MILLIS: i64 = 200;
const MILD_LOSS_PERCENT: i64 = 20;

pub fn complete(cluster: &Cluster, clock: Clock, mut record: Record, injections: Vec<Injection>) -> Evidence {
    let simulated = record.simulated.get_or_insert_default();
    simulated.apiservers = cluster.apiservers.iter().map(|(name, _)| name.clone()).collect();
    simulated.stores = cluster.stores.len();
    let replicas = |role| cluster.hosts.iter().filter(|host| host.member.role == role).count();
    simulated.schedulers = replicas(Role::Scheduler);
    simulated.controllers = replicas(Role::Controllers);
    simulated.processes = cluster.hosts.len();
    simulated.crashes = logs::panics();
    simulated.terms = leaders::terms(&record.changes);
    balsa_simulator::visit_steps(&mut |process, step| {
        if Role::of(process) == Some(Role::Controllers) && step.stage() == Stage::Write && !step.failed {
            simulated.answered.insert(step.wrote);
        }
    });
    for injection in &injections {
        for victim in &injection.victims {
            simulated.disturbances.extend(cluster.host(victim).and_then(|host| disturbance(injection, victim, host.member.role)));
            note_pods(simulated, &record.changes, injection, victim);
        }
    }
    let mut claims = Vec::new();
    for host in &cluster.hosts {
        let name = host.name();
        let own = Vec::from_iter(injections.iter().filter(|fault| fault.victims.iter().any(|victim| victim == name)));
        for (at, cause) in host.crashes.lock().iter().filter(|(at, _)| !follows_full_disk(&own, *at)) {
            simulated.crashes.push(Operation::at(*at, name, cause));
        }
        for (term, since) in host.store().map(|store| store.terms_led()).unwrap_or_default() {
            claims.push(Claim { at: micros(since - clock.start), store: name.to_owned(), term });
        }
    }
    claims.sort_by_key(|claim| claim.at);
    let ends = claims.iter().skip(1).map(|next| next.at).chain([record.end.at]);
    let terms = claims
        .iter()
        .zip(ends)
        .map(|(claim, to)| Term { from: claim.at, to, term: claim.term, leader: claim.store.clone() })
        .collect();
    record.claims = Some(claims);
    Evidence { record, injections, terms, application: Default::default() }
}

/// A store stops when it cannot write its log. Its other faults, such as a pause, can hold that exit up.
fn follows_full_disk(faults: &[&Injection], exit: Micros) -> bool {
    let mut since = exit;
    while let Some(fault) = faults.iter().find(|fault| fault.from < since && since <= fault.to + EXIT_TAKES) {
        since = fault.from;
    }
    faults.iter().any(|fault| fault.kind == Kind::DiskFull && (since..=exit).contains(&fault.from))
}

fn disturbance(injection: &Injection, process: &str, role: Role) -> Option<Disturbance> {
    let part = match role {
        Role::Store => Part::Store,
        Role::Apiserver => Part::Apiserver,
        Role::Scheduler => Part::Scheduler,
        Role::Controllers => Part::Controllers,
        Role::Node => Part::Node,
        Role::Observer => return None,
    };
    let Injection { kind, from, to, .. } = *injection;
    let is_total = kind.can_hold_down() || kind == Kind::Pause;
    let is_skew = kind == Kind::ClockSkew;
    let is_cut = kind.cuts();
    let is_cut_from_clients = is_cut && injection.cut_from.iter().all(|peer| Role::of(peer) != Some(Role::Store));
    let spares_caches = role == Role::Apiserver && (kind.can_hold_down() || is_cut_from_clients);
    let is_mild = match kind {
        _ if kind.is_network() && !injection.is_measured() => true,
        Kind::Delay | Kind::SlowDisk => injection.amount <= MILD_DELAY_MILLIS,
        Kind::Loss => injection.amount <= MILD_LOSS_PERCENT,
        _ => false,
    };
    let process = process.to_owned();
    (kind != Kind::Drain).then_some(Disturbance { process, part, from, to, is_total, is_cut, is_mild, spares_caches, is_skew })
}

/// Notes the pods that a fault has deleted or stopped. The victim is a pod or a process.
fn note_pods(simulated: &mut Simulated, changes: &[Change], injection: &Injection, victim: &str) {
    let earlier = changes[..changes.partition_point(|change| change.at <= injection.from)].iter();
    let uid = |pod: &Change| pod.uid().to_owned();
    let named = || earlier.clone().rfind(|pod| pod.pod().is_some() && pod.pod_name() == Some(victim)).map(uid);
    match injection.kind {
        Kind::Delete => simulated.deleted.extend(named().map(|uid| (injection.from, uid))),
        Kind::Kill => simulated.interrupted.extend(named()),
        Kind::PowerLoss => simulated.interrupted.extend(earlier.filter(|pod| pod.node_name() == Some(victim)).map(uid)),
        _ => {}
    }
}
