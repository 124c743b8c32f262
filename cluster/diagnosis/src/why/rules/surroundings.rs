//! Errors that say little by themselves, explained by the servers that the container was seen to call, or by its own limits,
//! volumes and sockets.

use std::collections::BTreeSet;
use std::path::Path;

use super::POD;
use crate::facts::Socket;
use crate::object::Object;
use crate::upstream;
use crate::why::container::Container;
use crate::why::engine::{Check, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::settings::{self, Form, Setting};
use crate::why::traffic::calls;
use crate::why::trouble::Trouble;
use crate::why::{addresses, command, dependency, pods};
use crate::words::{counted, listed};

pub const CONNECTION_LIMIT: Rule = rule("connection-limit", POD, "", Check::Container(connection_limit));
pub const MIXED: Rule = rule("mixed-backends", POD, "", Check::Container(mixed_backends));
pub const REPLICAS: Rule = rule("replica-state", POD, "", Check::Container(replica_state));
pub const OUTDATED: Rule = rule("outdated-configuration", POD, "", Check::Container(outdated_configuration));
pub const DATA: Rule = rule("data-outside-volume", POD, "", Check::Container(data_outside_volume));
pub const CHILD_KILLED: Rule = rule("child-killed", POD, "", Check::Container(child_killed));
pub const FILE_MODE: Rule = rule("file-mode", POD, "", Check::Container(file_mode));
pub const OWN_PORT: Rule = rule("own-port-closed", POD, "", Check::Container(own_port_closed));

/// The kernel may kill a worker and leave the first process, and then the container is not OOMKilled.
fn child_killed(container: &Container) -> Option<Finding> {
    let limit = &map!(container.spec.resources.limits).get("memory")?.0;
    let (trouble, line) = Trouble::said(container, upstream::is_killed)?;
    let finding = trouble.because(container, &line, &format!("a process in it exceeds its memory limit of {limit}"));
    Some(finding.remedy("set a higher resources.limits.memory, or make the program use less"))
}

/// A program that refuses a key which others can read.
fn file_mode(container: &Container) -> Option<Finding> {
    let (trouble, line) = Trouble::said(container, upstream::is_too_open)?;
    let mount = list!(container.spec.volume_mounts).iter().find(|mount| line.contains(&mount.mount_path))?;
    let volume = list!(container.pod, Pod.spec.volumes).iter().find(|volume| volume.name == mount.name)?;
    let mode = get!(volume.secret.default_mode).or_else(|| get!(volume.config_map.default_mode))?;
    let finding = trouble.because(container, &line, &format!("the files of volume {} have the mode {mode:04o}", volume.name));
    Some(finding.remedy("set defaultMode: 0600; for a user other than root, 0640 with an fsGroup"))
}

/// A call to localhost, at a port that the pod has open only on its own address.
fn own_port_closed(container: &Container) -> Option<Finding> {
    let (trouble, line) = Trouble::said(container, upstream::is_refused)?;
    let port = addresses::in_text(&line).into_iter().filter(|address| address.is_local()).find_map(|address| address.port)?;
    let is_elsewhere =
        |socket: &&Socket| socket.port == port && !socket.address.is_loopback() && !socket.address.is_unspecified();
    let socket = container.cx.sockets(container.pod)?.iter().find(is_elsewhere)?;
    let reason = format!("the pod listens on port {port} only at its address {}, and not on localhost", socket.address);
    Some(trouble.because(container, &line, &reason).remedy("make the program listen on 0.0.0.0"))
}

/// For a client that exits; `logs-errors` has the same for a ready one.
fn connection_limit(container: &Container) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    let (trouble, line) = Trouble::said(container, upstream::is_at_connection_limit).filter(|_| !container.is_ready())?;
    let [server] = dependency::servers(container, &trouble.lines)[..] else { return None };
    pattern!(LIMIT = r"(?i)max[_-]?(connections|clients)[ =]+\d+");
    let all = Vec::from_iter(server.containers().flat_map(|spec| settings::all(cx, server, spec)));
    let limit = all.iter().find_map(|setting| LIMIT.find(setting.text())).map(|found| format!(" ({})", found.as_str()));
    let clients = counted(pods::of(cx, cx.workload(pod)).len(), "pod");
    let reason =
        format!("all connections that {server} allows{} are in use, with {clients} of this kind", limit.unwrap_or_default());
    let finding = trouble.because(container, &line, &reason).external();
    Some(finding.remedy("make the clients' pools smaller, or run fewer of them").remedy("raise the server's limit"))
}

/// The Services with a cluster IP that have accepted the pod's connections, each with its ready pods.
fn reached<'a>(container: &Container<'a>) -> Vec<(&'a Object, Vec<&'a Object>)> {
    let Container { cx, pod, .. } = *container;
    let accepted = calls::of(cx, pod).into_iter().filter(|call| !call.series.succeeded.is_empty() && !call.is_dns());
    let services = accepted.filter_map(|call| calls::service_at(cx, call.address()?.ip()));
    services.map(|service| (service, pods::behind(cx, service).into_iter().filter(|one| one.is_ready()).collect())).collect()
}

/// A Service that spreads calls over pods which are not alike.
fn mixed_backends(container: &Container) -> Option<Finding> {
    let cx = container.cx;
    let is_of_server = |line: &str| upstream::is_replica(line) || upstream::refusal_status(line).is_some();
    let (trouble, line) = Trouble::said(container, is_of_server)?;
    let trouble = Trouble { is_passing: false, ..trouble };
    reached(container).into_iter().find_map(|(service, servers)| {
        let workloads = BTreeSet::from_iter(servers.iter().map(|server| cx.workload(server).to_string()));
        let which = match upstream::is_replica(&line) {
            true if workloads.len() > 1 => listed(&workloads) + ", of which one is a replica",
            true if servers.len() > 1 => listed(&servers) + ", of which only one may take writes",
            false if workloads.len() > 1 => listed(&workloads),
            _ => return None,
        };
        let reason = format!("the selector of {service} spreads its calls over {which}");
        let finding =
            trouble.because(container, &line, &reason).external().remedy("select only the pods that should get these calls");
        Some(Finding { called: Some(service.reference()), ..finding })
    })
}

/// Some requests of a client are refused and others are not, depending on the replica.
fn replica_state(container: &Container) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    let is_refusal = |line: &str| matches!(upstream::refusal_status(line), Some(400 | 401 | 403));
    let (trouble, line) = Trouble::said(container, is_refusal).filter(|(trouble, _)| trouble.is_passing)?;
    let is_spread = |(service, servers): &(&Object, Vec<&Object>)| {
        servers.len() > 1 && text!(service, Service.spec.session_affinity) != "ClientIP"
    };
    let (service, servers) = reached(container).into_iter().find(is_spread)?;
    let reason = format!(
        "{service} spreads {} over {}, and a session or key of one is not valid at the others",
        cx.its(pod, "requests"),
        counted(servers.len(), "replica")
    );
    let finding = Trouble { is_passing: false, ..trouble }.because(container, &line, &reason).external();
    let finding =
        finding.remedy("give all replicas the same secret key and session store").remedy("set sessionAffinity: ClientIP");
    Some(Finding { called: Some(service.reference()), ..finding })
}

/// Errors that began after a change which the running container has not seen.
fn outdated_configuration(container: &Container) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    let (trouble, line) = Trouble::said(container, |_| true).filter(|(trouble, _)| trouble.exit.is_none())?;
    let (at_us, change, reason) = super::running::outdated(container)?;
    trouble.log.onset_us(&line).is_none_or(|onset_us| onset_us >= at_us - 5_000_000).then_some(())?;
    let finding = trouble.because(container, &line, &format!("it still has old values: {change}, and {reason}"));
    Some(finding.external().remedy("restart the pods").command(command::restart(cx, pod)))
}

/// A claim that no setting uses, beside a setting with a path next to it.
fn data_outside_volume(container: &Container) -> Option<Finding> {
    let Container { cx, pod, spec, .. } = *container;
    let is_claim =
        |name: &str| list!(pod, Pod.spec.volumes).iter().any(|one| one.name == name && one.persistent_volume_claim.is_some());
    let mounts = list!(spec.volume_mounts);
    let mount = mounts.iter().find(|mount| is_claim(&mount.name))?;
    let folder = Path::new(&mount.mount_path);
    let parent = folder.parent().filter(|parent| parent.components().count() > 2)?;
    let all = settings::all(cx, pod, spec);
    if all.iter().any(|setting| setting.text().contains(mount.mount_path.trim_end_matches('/'))) {
        return None;
    }
    pattern!(DATA = r"DATA|DB|STOR");
    let is_beside = |setting: &&Setting| {
        let path = Path::new(setting.text());
        let is_mounted = mounts.iter().any(|mount| path.starts_with(&mount.mount_path));
        setting.form == Form::Variable
            && !setting.is_secret()
            && DATA.is_match(&setting.name)
            && path.starts_with(parent)
            && !is_mounted
    };
    let setting = all.iter().find(is_beside)?;
    let reason = format!(
        "{setting} puts its data at {}, outside the claim at {}, so that is lost with each pod",
        setting.text(),
        mount.mount_path
    );
    let finding = match Trouble::said(container, |line| !upstream::is_network_error(line)) {
        Some((trouble, line)) => trouble.because(container, &line, &reason),
        None => problem!("in {container}, {reason}").likely().lowered(!container.is_ready(), Severity::Note),
    };
    Some(finding.remedy("mount the claim where the program writes, or correct the variable"))
}
