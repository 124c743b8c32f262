//! The identities of a cluster: one certificate per process, kept until it is due for renewal.
//!
//! `pki/ca.crt`, `pki/admin.crt`, `pki/admin.key` are for the user; `pki/PROCESS/` is what that process uses. In a cluster
//! from `up --state` its container sees nothing else, and only the controllers, which sign certificates, have the authority's key.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};
use balsa_api::cidr::Cidr;
use balsa_process::identity::{Actor, names};
use balsa_process::pki::{Authority, signing_key_pem, write_private};
use balsa_process::tls::{TlsFiles, TlsIdentity};

use crate::layout::Layout;

fn actor(user: impl Into<String>, groups: &[&str]) -> Actor {
    Actor { user: user.into(), groups: groups.iter().map(|&group| group.to_owned()).collect() }
}

/// Makes what is missing. Returns the admin's identity.
pub fn make(layout: &Layout) -> Result<TlsFiles> {
    let folder = layout.state.join("pki");
    let authority = Authority::open_or_create(&folder)?;
    let issue = |name: &str, actor: &Actor, hosts: &[&str]| -> Result<()> {
        let own = folder.join(name);
        fs::create_dir_all(&own).with_context(|| format!("{}", own.display()))?;
        let hosts: Vec<String> = std::iter::once(name).chain(hosts.iter().copied()).map(str::to_owned).collect();
        authority.issue_files(&own, "tls", actor, &hosts)?;
        Ok(())
    };
    for name in layout.store_names() {
        issue(&name, &actor(format!("balsa:store:{name}"), &[names::STORES]), &[])?;
    }
    let address = layout.service_cidr.parse().ok().and_then(|range: Cidr| range.at(1)).context("--service-cidr")?.to_string();
    let own_addresses = container_addresses(layout);
    for name in layout.apiserver_names() {
        let hosts = [
            "apiserver",
            "kubernetes",
            "kubernetes.default",
            "kubernetes.default.svc",
            "kubernetes.default.svc.cluster.local",
            &address,
        ];
        let hosts: Vec<&str> = hosts.into_iter().chain(own_addresses.iter().map(String::as_str)).collect();
        issue(&name, &actor(names::APISERVER, &[names::MASTERS]), &hosts)?;
    }
    for name in ["scheduler1", "scheduler2"] {
        issue(name, &actor(names::SCHEDULER, &[]), &[])?;
    }
    for name in ["controllers1", "controllers2"] {
        issue(name, &actor(names::CONTROLLERS, &[]), &[])?;
        // They sign the certificates that node agents ask for.
        let key = fs::read_to_string(folder.join("ca.key")).with_context(|| format!("{}", folder.join("ca.key").display()))?;
        write_private(&folder.join(name).join("ca.key"), &key)?;
    }
    issue("observer", &actor("balsa:observer", &[]), &[])?;
    issue("door", &actor("balsa:door", &[]), &[])?;
    issue("page", &actor(names::PAGE, &[]), &[])?;
    crate::page::make_token(layout)?;
    for name in layout.node_names() {
        issue(&name, &actor(names::node(&name), &[names::NODES]), &[])?;
    }
    make_token_key(&folder, layout)?;
    issue_admin(&authority, &folder)
}

/// The addresses that the engine may give to an API server, and so to the endpoints of the Service `kubernetes`, which Prometheus
/// verifies. A container gets another at any start; in a subnet larger than a /24 Docker still takes the lowest that is free.
fn container_addresses(layout: &Layout) -> Vec<String> {
    let Some(subnet) = layout.node_cidr.as_ref().and_then(|text| text.parse::<Cidr>().ok()) else { return Vec::new() };
    (1..=254).filter_map(|offset| subnet.at(offset)).map(|address| address.to_string()).collect()
}

/// The identity that the verbs use.
pub fn issue_admin(authority: &Authority, folder: &Path) -> Result<TlsFiles> {
    Ok(authority.issue_files(folder, "admin", &actor("kubernetes-admin", &[names::MASTERS]), &[])?)
}

/// The administrator's identity, which `make` has created.
pub fn admin(layout: &Layout) -> Result<(TlsFiles, TlsIdentity)> {
    let folder = layout.state.join("pki");
    let [ca, cert, key] = ["ca.crt", "admin.crt", "admin.key"].map(|name| folder.join(name));
    let files = TlsFiles { ca, cert, key };
    let identity =
        files.load().with_context(|| format!("is the cluster up? `{}` creates its certificates", layout.hint("up")))?;
    Ok((files, identity))
}

/// The key that signs service-account tokens: one for all apiservers.
fn make_token_key(folder: &Path, layout: &Layout) -> Result<()> {
    let path = folder.join("sa.key");
    if !path.exists() {
        write_private(&path, &signing_key_pem()?)?;
    }
    let pem = fs::read_to_string(&path).with_context(|| format!("{}", path.display()))?;
    for name in layout.apiserver_names() {
        write_private(&folder.join(name).join("sa.key"), &pem)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use balsa_process::pki::is_valid_for;

    use super::*;

    #[test]
    fn an_api_servers_certificate_follows_the_subnet() {
        let folder = tempfile::tempdir().expect("temp dir");
        let certificate = |subnet: Option<&str>, process: &str| {
            let layout = Layout { state: folder.path().into(), node_cidr: subnet.map(str::to_owned), ..Layout::default() };
            make(&layout).expect("certificates");
            fs::read(folder.path().join("pki").join(process).join("tls.crt")).expect("a certificate")
        };
        let of_an_older_release = certificate(None, "apiserver1");
        let node = certificate(None, "node1");
        for (subnet, addresses) in [("172.16.9.0/24", ["172.16.9.2", "172.16.9.254"]), ("10.7.0.0/16", ["10.7.0.2", "10.7.0.70"])]
        {
            let hosts = [addresses[0], addresses[1], "10.96.0.1", "kubernetes.default.svc", "127.0.0.1"].map(str::to_owned);
            assert!(!is_valid_for(&of_an_older_release, &hosts));
            let renewed = certificate(Some(subnet), "apiserver1");
            assert!(is_valid_for(&renewed, &hosts), "{subnet}");
            assert_eq!(certificate(Some(subnet), "apiserver1"), renewed, "a new certificate replaces the container");
            assert_eq!(certificate(Some(subnet), "node1"), node);
        }
    }
}
