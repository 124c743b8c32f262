//! What a simulated machine runs: a service's own `run`, with its flags.

use std::net::Ipv4Addr;

use anyhow::{Result, bail};
use balsa_chaos::cluster::Role;
use balsa_process::identity::names;
use balsa_process::tls::TlsFiles;
use clap::Parser;
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::pki::Pki;
use super::shape::{Member, Shape};
use crate::planted;

pub const STORE_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
pub const REST_PORT: u16 = 6443;
const GRPC_PORT: u16 = 6444;

/// Is called for each start.
pub type Program = Box<dyn Fn() -> BoxFuture<'static, Result<()>> + Send + Sync>;

pub fn of(member: &Member, address: Ipv4Addr, shape: &Shape, pki: &Pki) -> Result<Program> {
    let name = &member.name;
    let urls = |role, port| Vec::from_iter(shape.names(role).map(|host| format!("https://{host}:{port}"))).join(",");
    let apiservers = format!("--apiservers={}", urls(Role::Apiserver, GRPC_PORT));
    let named = format!("--name={name}");
    match member.role {
        Role::Store => {
            let peers = Vec::from_iter(shape.names(Role::Store).map(|peer| format!("{peer}=https://{peer}:{PEER_PORT}")));
            let flags = [
                named,
                "--data-dir=/simulated".to_owned(),
                format!("--advertise-client=https://{name}:{STORE_PORT}"),
                format!("--advertise-peer=https://{name}:{PEER_PORT}"),
                format!("--initial-cluster={}", peers.join(",")),
            ];
            program(balsa_store::run, member, &flags, &pki.issue(name, &format!("balsa:store:{name}"), Some(names::STORES))?)
        }
        Role::Apiserver => {
            let flags = [
                named,
                format!("--store-endpoints={}", urls(Role::Store, STORE_PORT)),
                format!("--listen={address}:{REST_PORT}"),
            ];
            // A path may hold a comma, at which the flag would split it.
            let key = pki.signing_key.clone();
            let run = move |mut config: balsa_apiserver::Config, stop| {
                config.service_account_key = vec![key.clone()];
                config.disable_admission_plugins.extend(planted::plug_ins_to_disable(&balsa_simulator::planted()));
                balsa_apiserver::run(config, stop)
            };
            program(run, member, &flags, &pki.issue(name, names::APISERVER, Some(names::MASTERS))?)
        }
        Role::Scheduler => program(balsa_scheduler::run, member, &[named, apiservers], &pki.issue(name, names::SCHEDULER, None)?),
        Role::Controllers => {
            program(balsa_controllers::run, member, &[named, apiservers], &pki.issue(name, names::CONTROLLERS, None)?)
        }
        Role::Node => {
            let flags = [
                format!("--node-name={name}"),
                apiservers,
                format!("--node-ip={address}"),
                "--runtime=fake".to_owned(),
                // A fake node keeps nothing there.
                format!("--state-dir={}", pki.folder.display()),
                format!("--shared-dir={}", pki.folder.display()),
            ];
            program(balsa_nodeagent::run, member, &flags, &pki.issue(name, &names::node(name), Some(names::NODES))?)
        }
        Role::Observer => bail!("a simulated cluster has no observer"),
    }
}

fn program<C, F>(
    run: impl Fn(C, CancellationToken) -> F + Send + Sync + 'static,
    member: &Member,
    flags: &[String],
    identity: &TlsFiles,
) -> Result<Program>
where
    C: Parser + Clone + Send + Sync + 'static,
    F: Future<Output = Result<()>> + Send + 'static,
{
    let files = [("ca", &identity.ca), ("cert", &identity.cert), ("key", &identity.key)];
    let files = files.map(|(flag, path)| format!("--tls-{flag}={}", path.display()));
    let config = C::try_parse_from([&member.name].into_iter().chain(flags).chain(&files).chain(&member.flags))?;
    Ok(Box::new(move || Box::pin(run(config.clone(), CancellationToken::new()))))
}
