//! `join`: makes this machine a node of a cluster, and with `--control-plane` a part of its control plane.
//!
//! The node is cordoned, and its store a learner, until all has been checked. A failure or Ctrl-C undoes a first attempt; after a
//! kill, the same command goes on.

use std::net::Ipv4Addr;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use balsa_api::duration::seconds_within;
use balsa_api::machines::{self, API_PORT, GRPC_PORT, LABEL, PEER_PORT, STORE_PORT};
use balsa_process::pki::{node_request, signing_key_pem};
use balsa_terminal::say;
use clap::Args;
use k8s_openapi::api::core::v1::{Node, Secret};
use serde_json::json;
use tokio::runtime::Runtime;

use super::discover::{self, Found, check_port};
use super::keys::{self, Files};
use super::rest::{INTERRUPTED, Rest, wait};
use super::stores::{self, Goal};
use super::{leave, network_check, plan, start, token};
use crate::connect::{health, machine_roster};
use crate::containers::{self, present};
use crate::definition::layout::Layout;
use crate::definition::machine::{AGENT, Membership};
use crate::definition::settings::Settings;
use crate::disk::{kubeconfig, pki};
use crate::docker::engine::Engine;
use crate::docker::images;
use crate::lifecycle::engine_checks;
use crate::plan::{Facts, Stores};
use crate::state::{State, select};
use crate::support::progress::Progress;
use crate::support::shell::command;
use crate::support::{lock, runtime};

/// On a node that `join` has cordoned.
const JOINING: &str = "balsa.dev/joining";

/// The network check tries at most this many other nodes.
const PEERS: usize = 20;

/// Flags of `join`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Address of a control-plane machine.
    server: String,
    /// The bootstrap token.
    #[arg(long, env = "BALSA_TOKEN", hide_env_values = true, value_parser = trimmed)]
    token: String,
    /// Hash of the cluster's CA certificate.
    #[arg(long, value_name = "sha256:HEX", value_parser = trimmed)]
    ca_hash: String,
    /// Also run a store member, an API server, a scheduler and controllers; needs the command of `token --control-plane`.
    #[arg(long)]
    control_plane: bool,
    /// Decrypts the cluster's keys.
    #[arg(long, env = "BALSA_KEY", hide_env_values = true, value_parser = trimmed, requires = "control_plane")]
    key: Option<String>,
    /// Name of the node [default: the host name].
    #[arg(long)]
    node_name: Option<String>,
    /// IPv4 address at which the other machines reach this one [default: that of the route to the server].
    #[arg(long, value_name = "ADDRESS")]
    advertise: Option<Ipv4Addr>,
    /// Do not add a context to the user's kubeconfig.
    #[arg(long)]
    no_merge: bool,
    /// Timeout for each step: seconds, or a duration like 3m.
    #[arg(long, value_name = "DURATION", default_value_t = 90, value_parser = |text: &str| seconds_within::<u64>(text, 1..=86_400))]
    wait: u64,
}

/// A pasted line may end with a carriage return.
fn trimmed(text: &str) -> Result<String, &'static str> {
    Some(text.trim().to_owned())
        .filter(|text| text.bytes().all(|byte| byte.is_ascii_graphic()))
        .ok_or("paste the whole command again")
}

struct Join<'a> {
    engine: &'a Engine,
    runtime: &'a Runtime,
    progress: &'a Progress,
    server: Ipv4Addr,
    limit: Duration,
    layout: Layout,
    /// An earlier `join` has left a record.
    resumes: bool,
    /// The Node is this machine's, and so is a place in the control plane with its address.
    is_registered: bool,
}

/// Returns the machine and the time that it took.
pub fn join(options: &Options) -> Result<(Layout, Duration)> {
    let _activity = balsa_terminal::progress::begin("joining the cluster");
    let (progress, runtime, server) = (&Progress::start(), &runtime::new()?, discover::resolve(&options.server)?);
    let (found, settings, keys) = progress.run("cluster", |_| Ok((examine(options, server, runtime)?, server.to_string())))?;
    let engine = &engine_checks::connect(&select::select(&settings, &[], false)?.1, progress)?;
    let (name, folder) = select::select(&settings, &present::containers(engine)?, false)?;
    let lock = lock::cluster(&name)?;
    let facts = select::facts(Some(engine), name, folder, false)?;
    let layout = describe(options, server, &found, settings, &facts, engine.info.name.as_deref().unwrap_or_default())?;
    plan::check(&facts, &layout, layout.joined()?)?;
    let (limit, resumes) = (Duration::from_secs(options.wait), facts.layout().machine.is_some());
    let mut join = Join { engine, runtime, progress, server, limit, layout, resumes, is_registered: false };
    let files =
        keys.map_or_else(|| progress.run("certificate", |_| Ok((join.request_certificate(&found)?, String::new()))), Ok)?;
    progress.run("images", |say| Ok(((), images::make(engine, None, say)?.note)))?;
    start::check(engine, &facts, &join.layout, progress)?;
    runtime.spawn(async {
        while tokio::signal::ctrl_c().await.is_ok() {
            INTERRUPTED.store(true, Ordering::Relaxed);
        }
    });
    if let Err(error) = join.enter(files) {
        drop(lock);
        bail!("{error:#}. {}", join.undo());
    }
    if options.control_plane {
        progress.run("kubeconfig", |_| Ok(((), kubeconfig::write_all(&join.layout, options.no_merge)?)))?;
    }
    Ok((join.layout, progress.total()))
}

/// The cluster, its flags, and for a control-plane machine its keys.
fn examine(options: &Options, server: Ipv4Addr, runtime: &Runtime) -> Result<(Found, Settings, Option<Files>)> {
    [API_PORT, GRPC_PORT].into_iter().try_for_each(|port| check_port(server, port))?;
    let found = runtime.block_on(discover::discover(server, &options.token, &options.ca_hash))?;
    let settings = plan::admit(&found.roster, found.ahead)?;
    if !options.control_plane {
        return Ok((found, settings, None));
    }
    let secret = Rest::new(runtime, found.api.clone()).get::<Secret>(token::NAMESPACE, &token::secret_name(&options.token));
    let encrypted = secret.ok().and_then(|secret| secret.data?.remove(keys::FIELD)).zip(options.key.as_ref());
    let (encrypted, key) = encrypted
        .with_context(|| format!("--control-plane needs the command that `{} token --control-plane` prints", command()))?;
    let own = options.advertise.map_or_else(|| discover::own_address(server), Ok)?;
    for other in found.roster.control_planes.values().filter(|other| **other != own && settings.store_endpoints.is_none()) {
        [STORE_PORT, PEER_PORT].into_iter().try_for_each(|port| check_port(*other, port))?;
    }
    Ok((found, settings, Some(keys::decrypt(key, encrypted.0)?)))
}

/// This machine as it is to be. Refuses one that has another cluster of this name, or another place in this one.
fn describe(
    options: &Options,
    server: Ipv4Addr,
    found: &Found,
    shared: Settings,
    facts: &Facts,
    host_name: &str,
) -> Result<Layout> {
    let (current, control_planes) = (facts.layout(), found.roster.control_planes.clone());
    let earlier = current.settings();
    let address = options.advertise.or(earlier.advertise).map_or_else(|| discover::own_address(server), Ok)?;
    let node_name = options.node_name.clone().or(earlier.node_name).or_else(|| Some(plan::node_name(host_name)));
    let number = options.control_plane.then(|| plan::number(&control_planes, address)).transpose()?;
    let membership = Some(Membership::new(number, control_planes));
    let api_balancer_port = number.map(|_| earlier.api_balancer_port.unwrap_or(balsa_api::machines::BALANCER_PORT));
    let layout = facts.with(Settings { advertise: Some(address), node_name, membership, api_balancer_port, ..shared });
    let is_of_other = pki::own(&current).is_ok_and(|own| own.ca_pem() != found.authority.as_bytes());
    ensure!(
        facts.saved().is_none() || (current.machine.is_some() && !is_of_other),
        "this machine has another cluster called {:?}: delete it first with `{}`, or create the new one with another --cluster",
        facts.name,
        current.hint("down --wipe")
    );
    if let (Some(was), is) = (&current.machine, layout.joined()?) {
        ensure!(!was.is_founder(), "this machine has created the cluster: run the command on another");
        let move_node = current.hint(&format!("up --advertise {}", is.address));
        ensure!(was.address == is.address, "this machine has joined at {}: `{move_node}` changes its address", was.address);
        let is_same = was.node == is.node && was.number().is_some() == is.number().is_some();
        ensure!(is_same, "this machine has joined as {} with other flags: run `{}` first", was.node, current.hint("leave"));
    }
    Ok(layout)
}

impl Join<'_> {
    /// A worker's identity, unless it has one that works.
    fn request_certificate(&self, found: &Found) -> Result<Files> {
        if self.resumes && self.rest().is_ok_and(|rest| rest.nodes().is_ok()) {
            return Ok(Files::new());
        }
        let rest = Rest::new(self.runtime, found.api.clone());
        let node = &self.layout.joined()?.node;
        let key = signing_key_pem()?;
        let created = rest.run(rest.api.create("", &machines::signing_request(node, node_request(node, &key)?)))?;
        let name = created.metadata.name.unwrap_or_default();
        let issued = wait(self.limit, || {
            let request = rest.get("", &name)?;
            machines::issued(&request)
                .with_context(|| format!("the request {name} is not approved: are the controllers running?"))
        })?;
        let certificate = issued.map_err(|reason| anyhow!("{reason}: {}", plan::other_name(node)))?;
        Ok(keys::identity(AGENT).into_iter().zip([found.authority.clone(), certificate, key]).collect())
    }

    fn rest(&self) -> Result<Rest<'_>> {
        Rest::at(self.runtime, &self.layout, self.server)
    }

    /// Takes the node's name and a number in the control plane. Of two machines that want the same, the API lets one win.
    fn register(&mut self) -> Result<()> {
        let (rest, mut machine) = (Rest::at(self.runtime, &self.layout, self.server)?, self.layout.joined()?.clone());
        plan::check_nodes(&rest.nodes()?, &machine, self.resumes)?;
        let metadata = json!({"name": machine.node, "labels": {LABEL: machine.address}, "annotations": {JOINING: "true"}});
        if rest
            .create("", &json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": {"unschedulable": true}}))?
            .is_none()
        {
            plan::check_nodes(&rest.nodes()?, &machine, self.resumes)?;
        }
        self.is_registered = true;
        if machine.number().is_some() {
            let roster = self.runtime.block_on(machine_roster::update(&rest.api, |roster| {
                roster.control_planes.insert(plan::number(&roster.control_planes, machine.address)?, machine.address);
                Ok(())
            }))?;
            let number = Some(plan::number(&roster.control_planes, machine.address)?);
            machine.membership = Membership::new(number, roster.control_planes);
            self.layout.machine = Some(machine);
        }
        Ok(())
    }

    fn change_store(&self, goal: Goal) -> Result<()> {
        let machine = self.layout.joined()?;
        let Some(number) = machine.store_number() else { return Ok(()) };
        wait(self.limit, || self.runtime.block_on(stores::reach(&self.layout, number, machine.address, goal)))
    }

    fn enter(&mut self, files: Files) -> Result<()> {
        let (engine, progress, limit) = (self.engine, self.progress, self.limit);
        progress.run("registration", |_| {
            let state = State::new(engine, self.layout.clone());
            start::save(&state, &self.layout, files)?;
            self.register()?;
            start::save(&state, &self.layout, Files::new())?;
            Ok((self.change_store(Goal::Learner)?, String::new()))
        })?;
        let (layout, machine, rest) = (&self.layout, self.layout.joined()?, &self.rest()?);
        let stores = Stores::Existing(Default::default());
        State::new(engine, layout.clone()).create_folders(layout, &stores)?;
        progress.run("containers", |_| Ok(((), format!("{} created", containers::start(engine, layout, &stores)?))))?;
        // Its log is deleted with it.
        let show_log = |_: &anyhow::Error| say!("{}", engine.logs(&layout.container(AGENT), 5).unwrap_or_default());
        progress.run("ready", |_| {
            Ok((wait(limit, || start::check_node(rest, layout)).inspect_err(show_log)?, machine.node.clone()))
        })?;
        progress.run("pod network", |_| Ok(((), network_check::run(engine, rest, layout, PEERS, limit)?)))?;
        if machine.number().is_some() {
            progress.run("control plane", |_| {
                let hint = || format!("the store does not catch up; is TCP port {PEER_PORT} of {} open?", machine.address);
                self.change_store(Goal::Voter).with_context(hint)?;
                let own = machine_roster::apiserver(&pki::own(layout)?, machine.address);
                wait(limit, || {
                    self.runtime
                        .block_on(health::apiserver(&own))
                        .map_err(|cause| anyhow!("its API server is not ready: {cause}"))
                })?;
                Ok(((), machine.control_plane().join(", ")))
            })?;
        }
        let uncordon = json!({"metadata": {"annotations": {JOINING: null}}, "spec": {"unschedulable": false}});
        wait(limit, || {
            match rest.get::<Node>("", &machine.node)?.metadata.annotations.is_some_and(|all| all.contains_key(JOINING)) {
                true => rest.run(rest.api.patch::<Node>("", &machine.node, &uncordon)),
                false => Ok(()),
            }
        })
    }

    /// Returns a sentence on what is left. A machine that had joined before may have data, and stays.
    fn undo(&self) -> String {
        let by_hand = format!("run `join` again, or `{}`", self.layout.hint("leave"));
        if self.resumes {
            return format!("When that is fixed, {by_hand}");
        }
        INTERRUPTED.store(false, Ordering::Relaxed);
        let withdrawn = if self.is_registered {
            self.rest().and_then(|rest| leave::withdraw(self.engine, &rest, &self.layout, self.limit))
        } else {
            Ok(())
        };
        match withdrawn.and_then(|()| leave::wipe(&self.layout)) {
            Ok(()) => "This machine has not joined".to_owned(),
            Err(error) => format!("Undoing the join failed too ({error:#}): {by_hand}"),
        }
    }
}
