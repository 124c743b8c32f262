//! An API server and its store as processes: ours or Kubernetes'.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use balsa_cluster::state::select;
use balsa_host::run;
use balsa_process::identity::{Actor, names};
use balsa_process::pki::{Authority, signing_key_pem, write_private};
use balsa_process::tls::{TlsFiles, TlsIdentity};
use balsa_tests::Background;
use serde_json::json;

use super::client::Client;
use crate::bench::figures::cpu_micros;
use crate::bench::members::{self, Members, start_server};
use crate::bench::memory;
use crate::{build, peers};

/// Two ports for each member of the store, then those of the API server and of what is connected to it.
const PORTS: u16 = 20;
const API: u16 = 10;
/// A real kube-apiserver takes some seconds; a loaded machine makes that many more.
const READY: Duration = Duration::from_secs(120);

/// What one system consists of.
pub struct Programs {
    /// As figures call it.
    pub name: &'static str,
    store: (members::System, PathBuf),
    apiserver: PathBuf,
}

/// Both systems; ours alone where the other is not at hand.
pub fn programs(store: &members::Store, apiserver: Option<PathBuf>) -> Result<Vec<Programs>> {
    let (balsa_store, balsa_apiserver) = match (store.program.clone(), apiserver) {
        (Some(store), Some(apiserver)) => (store, apiserver),
        (given_store, given_apiserver) => {
            let mut built = build::binaries(&["balsa-store", "balsa-apiserver"], store.profile)?.into_iter();
            let (Some(store), Some(apiserver)) = (built.next(), built.next()) else { bail!("nothing was built") };
            (given_store.unwrap_or(store), given_apiserver.unwrap_or(apiserver))
        }
    };
    let balsa = Programs { name: "balsa", store: (members::System::Balsa, balsa_store), apiserver: balsa_apiserver };
    Ok(kubernetes()?.into_iter().chain([balsa]).collect())
}

/// kube-apiserver and etcd, if both are available.
pub fn kubernetes() -> Result<Option<Programs>> {
    let peer = select::repository()?.join("target/peers/kube-apiserver");
    let kubernetes = if peer.exists() { Some(peer) } else { run::find("kube-apiserver") };
    match kubernetes.map(|apiserver| Ok::<_, anyhow::Error>((apiserver, peers::etcd()?))) {
        Some(Ok((apiserver, etcd))) => {
            return Ok(Some(Programs { name: "kubernetes", store: (members::System::Etcd, etcd), apiserver }));
        }
        Some(Err(error)) => eprintln!("measured alone: {error:#}"),
        None => eprintln!("measured alone: no kube-apiserver in target/peers or on PATH"),
    }
    Ok(None)
}

/// The first of some consecutive free ports: benchmarks may run beside each other.
fn free_ports() -> Result<u16> {
    let free = |port: &u16| std::net::TcpListener::bind(("127.0.0.1", *port)).is_ok();
    let first = (21_760..31_000).step_by(usize::from(PORTS)).find(|first| (*first..first + PORTS).all(|port| free(&port)));
    first.context("no free ports between 21760 and 31000")
}

/// A running system; it ends with this value.
pub struct System {
    apiserver: Background,
    pub stores: Members,
    admin: TlsIdentity,
    authority: Authority,
    folder: PathBuf,
    /// Where the API is served; gRPC, where there is any, at the next one, and six more are free.
    pub port: u16,
    /// An administrator's bearer token.
    pub token: String,
    /// From the start of the API server's process until it is ready.
    pub ready_ms: f64,
}

impl System {
    /// Starts everything under `folder`, with `members` replicas of the store, and waits until it is ready.
    pub async fn start(programs: &Programs, folder: &Path, members: u16) -> Result<Self> {
        let first = free_ports()?;
        let port = first + API;
        let pki = folder.join("pki");
        let authority = Authority::open_or_create(&pki)?;
        let actor = |user: &str, group: &str| Actor { user: user.to_owned(), groups: vec![group.to_owned()] };
        let hosts = ["127.0.0.1", "localhost", "kubernetes"].map(str::to_owned);
        let server = authority.issue_files(&pki, "server", &actor(names::APISERVER, names::MASTERS), &hosts)?;
        let admin = authority.issue_files(&pki, "admin", &actor("kubernetes-admin", names::MASTERS), &[])?.load()?;
        let key = pki.join("sa.key");
        let private = signing_key_pem()?;
        write_private(&key, &private)?;
        // kube-apiserver reads no public key out of a PKCS#8 file.
        let public = pki.join("sa.pub");
        fs::write(&public, rcgen::KeyPair::from_pem(&private)?.public_key_pem())?;
        let stores = Members::start(programs.store.0, &programs.store.1, folder, members, first)?;
        crate::bench::load::leader(&stores.endpoints).await?;
        let stored = stores.endpoints.join(",");
        let (ca, cert, tls_key) = (server.ca.display(), server.cert.display(), server.key.display());
        let arguments = match programs.store.0 {
            members::System::Balsa => format!(
                "--store-endpoints={stored} --listen=127.0.0.1:{port} --listen-grpc=127.0.0.1:{} \
                 --service-account-key={} --tls-ca={ca} --tls-cert={cert} --tls-key={tls_key}",
                port + 1,
                key.display()
            ),
            members::System::Etcd => format!(
                "--etcd-servers={stored} --bind-address=127.0.0.1 --secure-port={port} --client-ca-file={ca} \
                 --tls-cert-file={cert} --tls-private-key-file={tls_key} --authorization-mode=Node,RBAC \
                 --service-cluster-ip-range=10.96.0.0/16 --service-account-issuer=https://kubernetes.default.svc.cluster.local \
                 --service-account-key-file={} --service-account-signing-key-file={}",
                public.display(),
                key.display()
            ),
        };
        let token = balsa_api::names::new_uid();
        let tokens = pki.join("tokens.csv");
        write_private(&tokens, &format!("{token},bench,bench,{}\n", names::MASTERS))?;
        let arguments = format!("{arguments} --token-auth-file={}", tokens.display());
        let started = Instant::now();
        let apiserver = start_server(Command::new(&programs.apiserver), &arguments, &folder.join("apiserver.log"))?;
        let folder = folder.to_owned();
        let mut system = Self { apiserver, stores, admin, authority, folder, port, token, ready_ms: 0.0 };
        loop {
            if system.is_ready().await {
                system.ready_ms = started.elapsed().as_secs_f64() * 1e3;
                return Ok(system);
            }
            if let Some(ended) = system.apiserver.0.try_wait()? {
                bail!("{} ended with {ended}; see apiserver.log in {}", programs.name, system.folder.display());
            }
            if started.elapsed() > READY {
                bail!("{} was not ready within {READY:?}; see apiserver.log in {}", programs.name, system.folder.display());
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    async fn is_ready(&self) -> bool {
        let Ok(client) = self.connect().await else { return false };
        matches!(client.call("GET", "/readyz", None).await, Ok(answer) if answer.code == 200)
    }

    /// A connection of its own to the API server.
    pub async fn connect(&self) -> Result<Client> {
        self.connect_to(self.port).await
    }

    /// A connection as the administrator to whatever listens on a port with a certificate of this system's.
    pub async fn connect_to(&self, port: u16) -> Result<Client> {
        Client::connect(&self.admin, port).await
    }

    /// The administrator's identity.
    pub fn admin(&self) -> &TlsIdentity {
        &self.admin
    }

    /// Names and process ids of the stores and the API server.
    pub fn processes(&self) -> impl Iterator<Item = (String, u32)> {
        self.stores.processes().chain([("apiserver".to_owned(), self.apiserver.0.id())])
    }

    /// Where its files are.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// An identity of this system's, as files named after `name`.
    pub fn identity(&self, name: &str, user: &str, groups: &[&str]) -> Result<TlsFiles> {
        let actor = Actor { user: user.to_owned(), groups: groups.iter().map(|&group| group.to_owned()).collect() };
        let hosts = ["localhost".to_owned()];
        Ok(self.authority.issue_files(&self.folder.join("pki"), name, &actor, &hosts)?)
    }

    /// Writes a kubeconfig for such an identity.
    pub fn kubeconfig(&self, name: &str, files: &TlsFiles) -> Result<PathBuf> {
        let (path, server) = (self.folder.join(format!("{name}.kubeconfig")), format!("https://localhost:{}", self.port));
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "c",
            "clusters": [{"name": "c", "cluster": {"server": server, "certificate-authority": files.ca}}],
            "users": [{"name": "c", "user": {"client-certificate": files.cert, "client-key": files.key}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
        });
        fs::write(&path, kubeconfig.to_string()).with_context(|| format!("{}", path.display()))?;
        Ok(path)
    }

    /// CPU time of the API server and of all its stores so far, microseconds.
    pub fn cpu_micros(&self) -> (u64, u64) {
        (cpu_micros(self.apiserver.0.id()), self.stores.cpu_micros())
    }

    /// Resident memory of the API server, MiB.
    pub fn resident_mib(&self) -> u64 {
        memory::resident(self.apiserver.0.id()) >> 20
    }

    /// Resident memory of all its stores, MiB.
    pub fn stores_resident_mib(&self) -> u64 {
        self.stores.resident() >> 20
    }
}
