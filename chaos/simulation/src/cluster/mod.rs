//! A simulated cluster: the real services, each on a machine of its own, and an administrator's connections to them.

mod host;
mod pki;
mod program;
pub mod shape;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use balsa_chaos::cluster::{Role, retry};
use balsa_process::identity::names;
use balsa_process::{net, tls};
use balsa_rest::{Client, Credential, Server};
use balsa_simulator::CLIENT;
use k8s_openapi::api::core::v1::Node;
use tonic::transport::Channel;

use crate::journal::Journal;
use crate::logs;
pub use host::{Hold, Host};
use pki::Pki;
use program::{REST_PORT, STORE_PORT};
use shape::Shape;

const START_LIMIT: Duration = Duration::from_secs(60);

pub struct Cluster {
    pub hosts: Vec<Arc<Host>>,
    pub journal: Journal,
    pub stores: Vec<(String, Channel)>,
    /// A request to one of these is never repeated.
    pub apiservers: Vec<(String, Server)>,
    /// Fails over between the API servers.
    pub api: Client,
}

impl Cluster {
    /// Returns when all nodes are Ready.
    pub async fn start(shape: &Shape) -> Result<Self> {
        // The child's own, which its parent removes.
        let pki = Pki::create(&std::env::temp_dir())?;
        let journal = Journal::default();
        let hosts = shape.members.iter().map(|member| Host::start(member, shape, &pki, &journal)).collect::<Result<_>>()?;
        let admin = pki.issue(CLIENT, "kubernetes-admin", Some(names::MASTERS))?.load()?;
        let mut stores = Vec::new();
        for name in shape.names(Role::Store) {
            let endpoint = tls::endpoint(name, &format!("https://{name}:{STORE_PORT}"), Some(&admin))?;
            stores.push((name.to_owned(), net::channel(&endpoint)));
        }
        let server = |name: &str| (name.to_owned(), Server::new(Credential::Certificate(admin.clone()), name, REST_PORT));
        let apiservers = Vec::from_iter(shape.names(Role::Apiserver).map(server));
        let api = Client::new(apiservers.iter().map(|(_, server)| server.clone()));
        let cluster = Self { hosts, journal, stores, apiservers, api };
        let ready = retry(START_LIMIT, async || cluster.check_nodes().await).await;
        for host in &cluster.hosts {
            if let Some((_, cause)) = host.crashes.lock().first() {
                bail!("{} does not start: {cause}", host.name());
            }
        }
        ready.map(|()| cluster)
    }

    async fn check_nodes(&self) -> Result<()> {
        let ready = self.api.list::<Node>("").await?.iter().filter(balsa_api::pod::is_node_ready).count();
        let all = self.with_role(Role::Node).count();
        ensure!(ready == all, "{ready} of {all} nodes are Ready after the start");
        Ok(())
    }

    /// Fails if a process has panicked, or has exited by itself.
    pub fn check_processes(&self) -> Result<()> {
        if let Some(panic) = logs::panics().first() {
            bail!("the simulated {} has a bug: {}", panic.lane, panic.text);
        }
        for host in &self.hosts {
            if let Some((_, cause)) = host.crashes.lock().first() {
                bail!("the simulated {} has ended: {cause}", host.name());
            }
        }
        Ok(())
    }

    pub fn with_role(&self, role: Role) -> impl Iterator<Item = &Arc<Host>> {
        self.hosts.iter().filter(move |host| host.member.role == role)
    }

    pub fn host(&self, name: &str) -> Option<&Arc<Host>> {
        self.hosts.iter().find(|host| host.name() == name)
    }
}
