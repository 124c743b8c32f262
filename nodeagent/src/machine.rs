//! What an agent with `--machine` does besides: it follows the control plane, renews its certificate and keeps the firewall open.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use balsa_api::machines::{self, ControlPlanes, GRPC_PORT, NAMESPACE, ROSTER, Roster};
use balsa_client::informer::{Informer, Scope};
use balsa_client::{Cause, Client};
use balsa_process::pki::{self, replace_file};
use balsa_process::tasks::Tasks;
use balsa_process::tls::TlsFiles;
use k8s_openapi::api::core::v1::ConfigMap;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::network::machine::firewall;

/// Between two looks at the certificate and at the firewall.
const PERIOD: Duration = Duration::from_secs(60);

pub fn spawn(config: &Config, client: &Client, tasks: &mut Tasks, stop: &CancellationToken) {
    let scope = Scope { namespace: NAMESPACE.to_owned(), ..Scope::fields(format!("metadata.name={ROSTER}")) };
    let rosters = Informer::start(client.clone(), scope, stop.clone());
    let following = follow(client.clone(), rosters, config.state_dir.join("control-planes.json"));
    let (client, config, stop) = (client.clone(), config.clone(), stop.clone());
    tasks.spawn("machine", async move {
        tokio::select! {
            () = stop.cancelled() => {}
            () = following => {}
            // Connections keep the certificate that they began with. Pods do not notice a restart.
            () = until_renewed(&config, &client) => stop.cancel(),
        }
    });
}

/// The file serves an agent that starts while all of `--apiservers` are gone. `up` and `down` read it too.
async fn follow(client: Client, rosters: Informer<ConfigMap>, file: PathBuf) {
    let mut known: ControlPlanes = serde_json::from_slice(&fs::read(&file).unwrap_or_default()).unwrap_or_default();
    let mut changes = rosters.subscribe();
    loop {
        if let Err(error) = use_and_save(&client, &known, &file) {
            tracing::warn!(error = format!("{error:#}"), "cannot follow the control plane");
        }
        let Some(change) = changes.recv().await else { return };
        known = change.new.and_then(|map| Roster::of(&map)).map_or(known, |roster| roster.control_planes);
    }
}

fn use_and_save(client: &Client, known: &ControlPlanes, file: &Path) -> Result<()> {
    known.values().try_for_each(|address| client.add_apiserver(&format!("https://{address}:{GRPC_PORT}")))?;
    Ok(replace_file(file, &serde_json::to_string(known)?, 0o644)?)
}

async fn until_renewed(config: &Config, client: &Client) {
    loop {
        firewall::allow_pods(config.cluster_cidr.v4, config.service_cidr.map(|ranges| ranges.v4)).await;
        let is_due = |files: &&TlsFiles| fs::read(&files.cert).is_ok_and(|pem| pki::is_in_last_third(&pem, crate::clock::now()));
        if let Some(files) = config.tls.as_ref().filter(is_due) {
            match timeout(PERIOD, renew(client, &config.node_name, files)).await.context("the request is not approved").flatten()
            {
                Ok(()) => return tracing::info!("certificate renewed, restarting"),
                Err(error) => tracing::warn!(error = format!("{error:#}"), "cannot renew the certificate, retrying"),
            }
        }
        sleep(PERIOD).await;
    }
}

/// The key stays, so that one file is replaced, whole or not at all.
async fn renew(client: &Client, node: &str, files: &TlsFiles) -> Result<()> {
    let request = machines::signing_request(node, pki::node_request(node, &fs::read_to_string(&files.key)?)?);
    let mut request = client.create("", &request, &Cause::new("certificate renewal")).await?;
    loop {
        if let Some(issued) = machines::issued(&request) {
            let pem = issued.map_err(|reason| anyhow!(reason))?;
            anyhow::ensure!(
                !pki::is_in_last_third(pem.as_bytes(), crate::clock::now()),
                "the new one is due too: check the clock"
            );
            return Ok(replace_file(&files.cert, &pem, 0o644)?);
        }
        sleep(Duration::from_millis(500)).await;
        request = client.get("", request.metadata.name.as_deref().unwrap_or_default()).await?;
    }
}
