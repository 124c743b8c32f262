//! `up` on a machine: creates the cluster, or starts this machine's part of it again. `join` uses the same steps.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use balsa_api::machines::{NAMESPACE, ROSTER};
use balsa_api::pod::is_node_ready;
use balsa_process::tls::TlsFiles;
use balsa_terminal::say;
use k8s_openapi::api::core::v1::{Node, ServiceAccount};
use serde_json::json;

use super::keys::{self, Files};
use super::member::{self, Data};
use super::plan::{self, Known};
use super::rest::{Rest, wait};
use super::{address, network_check, stores};
use crate::connect::{failures, machine_roster};
use crate::containers::{self, pods};
use crate::definition::layout::Layout;
use crate::definition::machine::AGENT;
use crate::disk::folder::Saved;
use crate::disk::pki;
use crate::docker::engine::Engine;
use crate::docker::host_network;
use crate::lifecycle::attempts::Attempts;
use crate::lifecycle::context::{Failing, Run};
use crate::lifecycle::engine_checks;
use crate::lifecycle::recover::Source;
use crate::lifecycle::soundness;
use crate::plan::{Facts, Stores};
use crate::state::{Request, State};
use crate::support::progress::Progress;

/// The flags of `up` that are not kept in the record.
pub(crate) struct Flags {
    /// Whether `--advertise` was given.
    pub advertises: bool,
    pub server: Option<Ipv4Addr>,
    /// `--recover-from` or `--restore-store`
    pub source: Option<Source>,
    /// The user's identity towards `--store-endpoints`.
    pub store_files: Option<TlsFiles>,
}

/// Refuses a machine that cannot run its processes. One that has containers has passed before.
pub(super) fn check(engine: &Engine, facts: &Facts, layout: &Layout, progress: &Progress) -> Result<()> {
    if facts.has_containers() {
        return Ok(());
    }
    engine_checks::measure(engine, layout, progress)?;
    host_network::check(engine, layout, layout.joined()?)
}

/// Writes the record and these files of `pki`. A control-plane machine then issues its other certificates itself.
pub(super) fn save(state: &State<'_>, layout: &Layout, files: Files) -> Result<()> {
    state.write_record(layout)?;
    state.call::<()>(Request::WriteKeys(files))?;
    state.call::<()>(Request::WriteKeys(crate::lifecycle::components::files(layout)?))?;
    if layout.joined()?.number().is_some() {
        state.call::<()>(Request::MakeCertificates(layout.settings()))?;
    }
    state.close()?;
    state.update_copy()
}

/// Fails unless the node is Ready at the machine's address.
pub(super) fn check_node(rest: &Rest<'_>, layout: &Layout) -> Result<()> {
    let machine = layout.joined()?;
    let name = &machine.node;
    let node: Node = rest.get("", name)?;
    let ready = node.status.iter().flat_map(|status| status.conditions.iter().flatten()).find(|one| one.type_ == "Ready");
    let cause = ready.and_then(|ready| ready.message.as_deref()).unwrap_or("its agent has not reported");
    ensure!(is_node_ready(&node), "the node {name} is not Ready: {cause}");
    let mut addresses = node.status.iter().flat_map(|status| status.addresses.iter().flatten());
    ensure!(addresses.any(|one| one.address == machine.address.to_string()), "the node {name} has not reported its new address");
    Ok(())
}

/// Adds the roles, the network check and the roster, or brings them up to date.
fn publish(rest: &Rest<'_>, layout: &Layout, is_new_group: bool) -> Result<()> {
    let objects = balsa_api::decode::yaml(include_bytes!("objects.yaml")).map_err(|problem| anyhow!(problem))?.value;
    objects.as_array().into_iter().flatten().try_for_each(|object| rest.run(rest.api.create_or_patch(object)))?;
    let first = serde_json::to_string(&plan::roster(layout, layout.joined()?.membership.control_planes.clone()))?;
    let metadata = json!({"name": ROSTER, "namespace": NAMESPACE});
    rest.create(NAMESPACE, &json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {ROSTER: first}}))?;
    let updated = machine_roster::update(&rest.api, |roster| {
        if is_new_group {
            roster.control_planes.clear();
        }
        *roster = plan::roster(layout, roster.control_planes.clone());
        plan::enter(&mut roster.control_planes, layout.joined()?)
    });
    rest.runtime.block_on(updated).map(drop)
}

/// Returns the machine as it is afterwards.
pub(crate) fn up(run: Run<'_>, facts: &mut Facts, flags: &Flags, progress: &Progress) -> Result<Layout> {
    if run.layout.joined()?.has_store() && facts.saved().is_some_and(Saved::has_data) {
        soundness::examine(run.state, facts)?;
    }
    let layout = decide(&run, facts, flags)?;
    let run = Run { layout: &layout, ..run };
    let machine = layout.joined()?;
    let state = run.state;
    check(run.engine, facts, &layout, progress)?;
    let files = flags.store_files.as_ref().map(keys::of_store).transpose()?.unwrap_or_default();
    progress.run("certificates", |_| Ok((save(state, &layout, files)?, String::new())))?;
    let failing = if facts.has_containers() { failures::of(run.engine, &layout)? } else { Vec::new() };
    let mut start = prepare_store(&run, &facts.saved().cloned().unwrap_or_default(), flags, progress)?;
    soundness::reset(run.engine, &layout, &failing);
    let mut attempts = Attempts::default();
    // Some damage shows only when a process reads its data.
    while let Err(error) = start_processes(&run, &start, !failing.is_empty(), progress) {
        if !error.downcast_ref().is_some_and(|failing: &Failing| attempts.add_failures(&failing.failures)) {
            return Err(error);
        }
        start.data = Data::Sound;
        for failure in attempts.damage.drain(..) {
            say!("The data of {} is damaged: {}", failure.service, failure.last_error);
            if failure.service == "observer" {
                containers::set_service(run.engine, &layout, None, &failure.service)?;
                progress.run("setting the history aside", |_| Ok(((), run.set_aside([failure.service])?)))?;
            } else {
                start.data = Data::Damaged;
            }
        }
    }
    if flags.advertises {
        let rest = wait(run.limit, || Rest::ready(&run.runtime, &layout, None))?;
        // Other nodes are left out, because they may be moving too.
        progress.run("pod network", |_| Ok(((), network_check::run(run.engine, &rest, &layout, 0, run.limit)?)))?;
    }
    let has_moved = !machine.membership.former_addresses.is_empty();
    if start.is_new_group || (has_moved && !layout.is_worker()) {
        say!("Now run `{}` on each other machine.", layout.hint(&format!("up --server {}", machine.address)));
    }
    let mut settled = layout.clone();
    if let Some(machine) = settled.machine.as_mut().filter(|_| has_moved) {
        machine.membership.former_addresses.clear();
        state.write_record(&settled)?;
    }
    Ok(settled)
}

/// The machine with the control plane that it is to use. Changes nothing.
fn decide(run: &Run<'_>, facts: &Facts, flags: &Flags) -> Result<Layout> {
    let Run { engine, layout, state, runtime, .. } = run;
    let machine = layout.joined()?;
    let recorded = facts.layout().machine.map(|was| was.address);
    let has_identity = recorded.is_some() && state.update_copy().is_ok() && pki::own(layout).is_ok();
    ensure!(has_identity || machine.is_founder(), "`join` was interrupted on this machine: run it again");
    if recorded == Some(machine.address) {
        address::check(layout)?;
    } else if let Some(problem) = host_network::missing_address(engine, layout, machine.address)? {
        bail!(problem);
    }
    match (&flags.store_files, machine.store_endpoints.is_empty()) {
        (Some(files), false) => runtime.block_on(stores::check_etcd(&machine.store_endpoints, files, recorded.is_none()))?,
        (None, false) => ensure!(has_identity, "--store-endpoints needs --store-ca, --store-cert and --store-key"),
        (given, true) => ensure!(given.is_none(), "--store-ca, --store-cert and --store-key need --store-endpoints"),
    }
    let known = match flags.server {
        Some(server) => address::control_planes_at(runtime, layout, server)?,
        None if has_identity => address::control_planes(runtime, state, layout)?,
        None => Known::Remembered(machine.membership.control_planes.clone()),
    };
    let saved = facts.saved().cloned().unwrap_or_default();
    if let Some(source) = &flags.source {
        member::check_recovery(run, &plan::with_list(layout, known.into_list()), &saved, source)?;
    } else if !saved.is_recovering {
        return plan::place(layout, known);
    }
    // A new Raft group has this machine alone.
    plan::place(layout, Known::Remembered(Default::default()))
}

/// How the machine's store starts.
struct Start {
    stores: Stores,
    data: Data,
    /// Whether it comes from a recovery, with a roster that lists the machines of the old group.
    is_new_group: bool,
}

/// Replaces the store's data or sets it aside, if the flags ask for that.
fn prepare_store(run: &Run<'_>, saved: &Saved, flags: &Flags, progress: &Progress) -> Result<Start> {
    let Run { engine, layout, runtime, .. } = run;
    let machine = layout.joined()?;
    let mut start = Start { stores: Stores::Existing(Default::default()), data: Data::Sound, is_new_group: false };
    if let Some(server) = flags.server.filter(|_| !layout.is_worker()) {
        let rest = Rest::at(runtime, layout, server)?;
        runtime.block_on(machine_roster::update(&rest.api, |roster| plan::enter(&mut roster.control_planes, machine)))?;
    }
    let Some(number) = machine.store_number() else { return Ok(start) };
    if flags.source.is_some() || saved.is_recovering {
        member::found_group(run, number, flags.source.as_ref(), progress)?;
        start.is_new_group = true;
    } else if member::is_left_out(run, saved, flags.server.is_some())? {
        // No process may go on with the objects of the old group.
        progress.run("stopping", |_| Ok((containers::stop(engine, layout, pods::USUAL)?, String::new())))?;
        progress.run("setting data aside", |_| Ok(((), run.set_aside([format!("store{number}")])?)))?;
        start.data = Data::Missing;
    } else if let Some(damage) = saved.damaged.get(&number) {
        say!("The data of store{number} is damaged: {damage}");
        start.data = Data::Damaged;
    } else if machine.is_founder() && saved.voters.is_none() && layout.store_numbers() == [number] {
        // Only the founder's store ever bootstraps a Raft group, and only once.
        start.stores = Stores::Bootstrap;
    } else if !saved.stores.contains_key(&number) {
        start.data = Data::Missing;
    }
    Ok(start)
}

/// Starts the containers, and waits until all of them work.
fn start_processes(run: &Run<'_>, start: &Start, had_failures: bool, progress: &Progress) -> Result<()> {
    let Run { engine, layout, state, .. } = run;
    let machine = layout.joined()?;
    state.create_folders(layout, &start.stores)?;
    progress.run("containers", |_| Ok(((), format!("{} created", containers::start(engine, layout, &start.stores)?))))?;
    if let Some(number) = machine.store_number() {
        progress.run("store", |say| Ok(((), member::make_voter(run, number, start.data, say)?)))?;
        state.call::<()>(Request::WriteVoters(1))?;
    }
    progress.run("ready", |say| {
        let wait_for = |what: &str, attempt: &dyn Fn() -> Result<()>| {
            run.wait(say, || Ok(attempt().err().map(|cause| format!("{what} ({cause:#})"))))
        };
        if !layout.is_worker() {
            let own = Rest::at(&run.runtime, layout, machine.address)?;
            wait_for("this machine's API server", &|| {
                own.get::<ServiceAccount>("default", "default")?;
                publish(&own, layout, start.is_new_group)
            })?;
        }
        wait_for("the node", &|| {
            let rest = Rest::ready(&run.runtime, layout, None).map_err(|cause| {
                let follow = layout.hint("up --server ADDRESS");
                anyhow!("{cause:#}; start the control-plane machines, or if they have moved run `{follow}`")
            })?;
            check_node(&rest, layout).with_context(|| format!("see `docker logs {}`", layout.container(AGENT)))
        })?;
        Ok(((), format!("node {} at {}", machine.node, machine.address)))
    })?;
    progress.run("processes", |say| Ok((soundness::await_sound(run, had_failures, say)?, String::new())))
}
