//! The experiment for `balsa chaos statefulset/db --data`: built-in clients, and the faults that lose data. Pure.
//!
//! Its checks ask only what the system promises with any number of replicas. So a replica may lag, except in etcd.

use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_checks::application::{Isolation, Model};
use balsa_databases::Protocol;
use k8s_openapi::api::core::v1::Container;

use super::workloads::Workload;
use crate::experiment::Experiment;
use crate::experiment::check::Check;
use crate::experiment::history::Client;
use crate::fault::{Fault, Kind};
use crate::pods::{By, Name, Pick, Pods};
use crate::target::Target;
use crate::values::Span;

/// Longer than the usual timeouts of elections.
const PARTITION: Duration = Duration::from_secs(12);
/// Of writes before each fault.
const LEAD: Duration = Duration::from_secs(5);

/// Words in the names of a protocol's images, programs and ports.
fn names(protocol: Protocol) -> &'static [&'static str] {
    match protocol {
        Protocol::Postgres => &["postgres", "postgis", "timescale", "patroni", "spilo"],
        Protocol::Mysql => &["mysql", "mariadb", "percona-server", "galera"],
        Protocol::Redis => &["redis", "valkey"],
        Protocol::Etcd => &["etcd"],
    }
}

/// How sure a container is to serve a protocol, and on which port. A usual port counts most, then the image, then the command.
fn evidence(container: &Container, protocol: Protocol) -> Option<(u8, u16)> {
    let has_name = |text: &str| names(protocol).iter().any(|name| text.contains(name));
    let ports = container.ports.as_deref().unwrap_or_default();
    let usual = protocol.usual_port();
    let program = container.image.as_deref().and_then(|image| image.rsplit('/').next()).unwrap_or_default();
    let weight = if ports.iter().any(|port| port.container_port == i32::from(usual)) {
        return Some((3, usual));
    } else if program.contains("exporter") {
        return None;
    } else if has_name(program) {
        2
    } else if container.command.iter().chain(&container.args).flatten().any(|word| has_name(word)) {
        1
    } else {
        return None;
    };
    let named =
        ports.iter().find(|port| ports.len() == 1 || port.name.as_deref().is_some_and(|name| has_name(name) || name == "client"));
    Some((weight, named.and_then(|port| port.container_port.try_into().ok()).unwrap_or(usual)))
}

/// A client for the workload's database, without a model.
fn recognise(workload: &Workload) -> Option<Client> {
    let mut found = Vec::new();
    for container in workload.containers() {
        found
            .extend(Protocol::ALL.into_iter().filter_map(|protocol| Some((evidence(container, protocol)?, protocol, container))));
    }
    let ((_, port), protocol, container) = found.into_iter().min_by_key(|((weight, _), ..)| std::cmp::Reverse(*weight))?;
    Some(Client {
        owner: Some(workload.owner.clone()),
        container: (workload.containers().len() > 1).then(|| Name(container.name.clone())),
        protocol: Some(protocol),
        port: (port != protocol.usual_port()).then_some(port),
        ..Client::default()
    })
}

/// `no_power_loss` says why the pods' volumes cannot lose power.
pub fn experiment(workload: &Workload, namespace: &str, no_power_loss: Option<&str>) -> Result<Experiment> {
    let owner = &workload.owner;
    let client = recognise(workload).with_context(|| {
        format!(
            "{owner} has no port, image or command of PostgreSQL, MySQL, MariaDB, Redis, Valkey or etcd. If it speaks one of their \
             protocols, write a `history` check with `protocol` and `port`; else give the check a `command`"
        )
    })?;
    let is_single = workload.replicas == Some(1);
    let check = |name: &str, client: Client| Check { name: Some(name.to_owned()), history: Some(client), ..Check::default() };
    let mut checks = vec![check("no acknowledged write is lost", Client { model: Some(Model::Set), ..client.clone() })];
    let mut unchecked = Vec::new();
    if is_single || client.protocol == Some(Protocol::Etcd) {
        checks.push(check("reads and writes are linearizable", Client { model: Some(Model::Register), ..client.clone() }));
    } else {
        unchecked.push("that reads are up to date, which replicas need not promise (the model register checks it)".to_owned());
    }
    if client.protocol.is_some_and(Protocol::is_sql) {
        if is_single {
            let client = Client { model: Some(Model::ListAppend), isolation: Some(Isolation::Serializable), ..client };
            checks.push(check("serializable transactions are serializable", client));
        } else {
            unchecked.push("isolation across replicas (the model list-append checks it)".to_owned());
        }
    }

    let all = Pods::all(By::Owner(owner.clone()));
    let one = Target::Pods(Pods { pick: Some(Pick::Number(1)), ..all.clone() });
    let all = Target::Pods(all);
    let mut faults = Vec::new();
    if !is_single {
        let cut = Fault { from: Some(all.clone()), duration: Some(Span(PARTITION)), ..Fault::default() };
        faults.push(Fault { kind: Kind::Partition, target: Some(one.clone()), ..cut });
    }
    faults.push(Fault { kind: Kind::Kill, target: Some(one.clone()), ..Fault::default() });
    // A replica that comes back empty may need an operator, and does not show that the database has lost anything.
    if is_single && workload.unsafe_deletion().is_none() {
        faults.push(Fault { kind: Kind::Delete, target: Some(one), ..Fault::default() });
    } else {
        unchecked.push("the replacement of a pod, which keeps only the data on claims (the fault delete checks it)".to_owned());
    }
    match no_power_loss {
        None => faults.push(Fault { kind: Kind::PowerLoss, target: Some(all), ..Fault::default() }),
        Some(reason) => unchecked.insert(0, format!("durability, since {reason}")),
    }
    let mut end = Duration::ZERO;
    for fault in &mut faults {
        fault.after_recovery = !end.is_zero();
        fault.at = Span(end + LEAD);
        end += LEAD + fault.duration();
    }
    let experiment = Experiment {
        name: owner.name.0.clone(),
        description: format!("Built-in clients write to {owner} during faults."),
        namespace: Some(Name(namespace.to_owned())),
        duration: Span(end + LEAD),
        checks,
        faults,
        unchecked,
        ..Experiment::default()
    };
    experiment.written()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::workloads::samples::{claim, pod, with_volume};
    use super::*;

    fn workload(replicas: u8, containers: Value) -> Workload {
        let mut patch = pod(json!({"containers": containers}));
        patch["replicas"] = replicas.into();
        with_volume("statefulset", claim("ReadWriteOnce"), patch)
    }

    #[test]
    fn a_database_is_recognised_among_its_sidecars() {
        let exporter = json!({"name": "metrics", "image": "a/postgres-exporter", "ports": [{"containerPort": 9187}]});
        let sentinel = json!({"name": "sentinel", "image": "redis:7", "ports": [{"containerPort": 26379}]});
        let cases = [
            (json!([exporter, {"name": "db", "image": "postgres:17"}]), Some((Protocol::Postgres, None))),
            (json!([sentinel, {"name": "db", "ports": [{"containerPort": 6379}]}]), Some((Protocol::Redis, None))),
            (
                json!([{"name": "db", "image": "a/mariadb", "ports": [{"containerPort": 3307}]}]),
                Some((Protocol::Mysql, Some(3307))),
            ),
            (json!([{"name": "db", "image": "a", "command": ["sh", "-c", "exec etcd"]}]), Some((Protocol::Etcd, None))),
            (json!([exporter, {"name": "db", "image": "redis.example/mongo"}]), None),
        ];
        for (containers, expected) in cases {
            let client = recognise(&workload(1, containers));
            assert!(client.iter().flat_map(|client| &client.container).all(|name| name.0 == "db"));
            assert_eq!(client.and_then(|client| Some((client.protocol?, client.port))), expected);
        }
    }

    #[test]
    fn replicas_may_lag_and_a_power_loss_that_is_left_out_is_named() {
        let replicated = experiment(&workload(3, json!([{"name": "db", "image": "postgres"}])), "shop", Some("why")).unwrap();
        let expected = "\
# Not checked: durability, since why.
# Not checked: that reads are up to date, which replicas need not promise (the model register checks it).
# Not checked: isolation across replicas (the model list-append checks it).
# Not checked: the replacement of a pod, which keeps only the data on claims (the fault delete checks it).
description: Built-in clients write to statefulset/db during faults.
namespace: shop
for: 27s
checks:
  - name: no acknowledged write is lost
    history: {owner: statefulset/db, protocol: postgres, model: set}
faults:
  - {at: 5s, fault: partition, target: {owner: statefulset/db, pick: 1}, for: 12s, from: statefulset/db}
  - {at: 22s, fault: kill, target: {owner: statefulset/db, pick: 1}, afterRecovery: true}
";
        assert_eq!(replicated.source, expected);
        let single = experiment(&workload(1, json!([{"name": "db", "image": "mysql"}])), "shop", None).unwrap();
        assert_eq!(single.checks.len(), 3);
        assert_eq!(Vec::from_iter(single.faults.iter().map(|fault| fault.kind)), [Kind::Kill, Kind::Delete, Kind::PowerLoss]);
    }
}
