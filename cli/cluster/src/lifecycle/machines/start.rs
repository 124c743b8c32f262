//! `up` on a machine: creates the cluster, or starts this machine's part of it again. `join` uses the same steps.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_api::machines::{NAMESPACE, ROSTER};
use balsa_api::pod::is_node_ready;
use balsa_process::tls::TlsFiles;
use k8s_openapi::api::core::v1::{Node, ServiceAccount};
use serde_json::json;

use super::keys::{self, Files};
use super::rest::{Rest, wait};
use super::{plan, stores};
use crate::connect::machine_roster;
use crate::containers;
use crate::definition::layout::Layout;
use crate::definition::machine::AGENT;
use crate::disk::pki;
use crate::docker::engine::Engine;
use crate::docker::{host_network, probe};
use crate::lifecycle::context::Run;
use crate::plan::{Facts, Stores};
use crate::state::{Request, State};
use crate::support::progress::Progress;

/// Refuses a machine that cannot run its processes. One that has containers has passed before.
pub(super) fn check(engine: &Engine, facts: &Facts, layout: &Layout, progress: &Progress) -> Result<()> {
    if facts.has_containers() {
        return Ok(());
    }
    progress.run("probe", |_| {
        Ok((probe::probe(engine, layout).and_then(|()| host_network::check(engine, layout, layout.joined()?))?, String::new()))
    })
}

/// Writes the record and these files of `pki`. A control-plane machine then issues its other certificates itself.
pub(super) fn save(state: &State<'_>, layout: &Layout, files: Files) -> Result<()> {
    state.write_record(layout)?;
    state.call::<()>(Request::WriteKeys(files))?;
    if layout.joined()?.number().is_some() {
        state.call::<()>(Request::MakeCertificates(layout.settings()))?;
    }
    state.update_copy()
}

pub(super) fn await_node(rest: &Rest<'_>, layout: &Layout, limit: Duration) -> Result<()> {
    let name = &layout.joined()?.node;
    wait(limit, || {
        let node: Node = rest.get("", name)?;
        let ready = node.status.iter().flat_map(|status| status.conditions.iter().flatten()).find(|one| one.type_ == "Ready");
        let cause = ready.and_then(|ready| ready.message.as_deref()).unwrap_or("its agent has not reported");
        ensure!(is_node_ready(&node), "the node {name} is not Ready: {cause}");
        Ok(())
    })
}

/// Adds the roles, the network check and the roster, or brings them up to date.
fn publish(rest: &Rest<'_>, layout: &Layout) -> Result<()> {
    let objects = balsa_api::decode::yaml(include_bytes!("objects.yaml")).map_err(|problem| anyhow!(problem))?.value;
    objects.as_array().into_iter().flatten().try_for_each(|object| rest.run(rest.api.create_or_patch(object)))?;
    let first = serde_json::to_string(&plan::roster(layout, layout.joined()?.membership.control_planes.clone()))?;
    let metadata = json!({"name": ROSTER, "namespace": NAMESPACE});
    rest.create(NAMESPACE, &json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {ROSTER: first}}))?;
    let updated = machine_roster::update(&rest.api, |roster| {
        *roster = plan::roster(layout, roster.control_planes.clone());
        Ok(())
    });
    rest.runtime.block_on(updated).map(drop)
}

/// `store_files` are the user's identity towards `--store-endpoints`.
pub(crate) fn up(run: &Run<'_>, facts: &Facts, store_files: Option<TlsFiles>, progress: &Progress) -> Result<()> {
    let Run { engine, state, runtime, limit, .. } = run;
    let (mut layout, is_new) = (run.layout.clone(), facts.layout().machine.is_none());
    let has_identity = !is_new && state.update_copy().is_ok() && pki::own(&layout).is_ok();
    ensure!(has_identity || layout.joined()?.is_founder(), "`join` was interrupted on this machine: run it again");
    if has_identity
        && let (Some(roster), Some(machine)) =
            (runtime.block_on(machine_roster::read(&layout, &pki::own(&layout)?)), &mut layout.machine)
    {
        machine.membership.control_planes = roster.control_planes;
    }
    let (layout, machine) = (&layout, layout.joined()?);
    ensure!(
        machine.number().is_none_or(|number| machine.membership.control_planes.get(&number) == Some(&machine.address)),
        "this machine is not in the cluster's control plane: `{}` deletes its data, and then it can join again",
        layout.hint("down --wipe")
    );
    check(engine, facts, layout, progress)?;
    match (&store_files, machine.store_endpoints.is_empty()) {
        (Some(files), false) => runtime.block_on(stores::check_etcd(&machine.store_endpoints, files, is_new))?,
        (None, false) => ensure!(has_identity, "--store-endpoints needs --store-ca, --store-cert and --store-key"),
        (given, true) => ensure!(given.is_none(), "--store-ca, --store-cert and --store-key need --store-endpoints"),
    }
    let files = store_files.as_ref().map(keys::of_store).transpose()?.unwrap_or_default();
    progress.run("certificates", |_| Ok((save(state, layout, files)?, String::new())))?;
    // Only the founder's store ever starts a Raft group, and only once.
    let bootstraps = machine.is_founder() && facts.saved().is_none_or(|saved| saved.voters.is_none());
    let stores = if bootstraps { Stores::Bootstrap } else { Stores::Existing(Default::default()) };
    progress.run("containers", |_| Ok(((), format!("{} created", containers::start(engine, layout, &stores)?))))?;
    progress.run("ready", |_| {
        let rest = wait(*limit, || Rest::ready(runtime, layout, None))
            .context("more than half of the control-plane machines have to be up")?;
        if let Some(own) = machine.number().map(|_| Rest::at(runtime, layout, machine.address)).transpose()? {
            state.call::<()>(Request::WriteVoters(1))?;
            wait(*limit, || own.get::<ServiceAccount>("default", "default").and_then(|_| publish(&own, layout)))?;
        }
        await_node(&rest, layout, *limit).with_context(|| format!("see `docker logs {}`", layout.container(AGENT)))?;
        Ok(((), format!("node {} at {}", machine.node, machine.address)))
    })
}
