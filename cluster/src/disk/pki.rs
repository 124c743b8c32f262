//! The identities of a cluster: one certificate per process, kept until it is due for renewal.
//!
//! `pki/ca.crt`, `pki/admin.crt`, `pki/admin.key` are for the user; `pki/PROCESS/` is what that process uses. In a cluster
//! from `up --state` its container sees nothing else, and only the controllers, which sign certificates, have the authority's key.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use anyhow::{Context as _, Result, ensure};
use balsa_api::cidr::Cidr;
use balsa_process::identity::{Actor, names};
use balsa_process::pki::{Authority, KeyKind, prepared_key_file, write_private};
use balsa_process::tls::{TlsFiles, TlsIdentity};

use crate::definition::layout::Layout;
use crate::definition::machine::AGENT;
use crate::support::files;

fn actor(user: impl Into<String>, groups: &[&str]) -> Actor {
    Actor { user: user.into(), groups: groups.iter().map(|&group| group.to_owned()).collect() }
}

/// Makes what is missing. Returns the admin's identity.
pub fn make(layout: &Layout) -> Result<TlsFiles> {
    let folder = layout.state.join("pki");
    files::create_folder(&folder).with_context(|| format!("{}", folder.display()))?;
    let authority = Authority::open_or_create(&folder)?;
    let address = layout.service_cidr.parse().ok().and_then(|range: Cidr| range.at(1)).context("--service-cidr")?.to_string();
    let api_names = [
        "apiserver",
        "kubernetes",
        "kubernetes.default",
        "kubernetes.default.svc",
        "kubernetes.default.svc.cluster.local",
        &address,
    ];
    let given = Vec::from_iter(layout.api_names.iter().cloned().chain(layout.api_address.map(|address| address.to_string())));
    let of_kind = layout.api_nodes().into_iter().chain(layout.internal_api_host()).collect();
    let api_hosts = [api_names.map(str::to_owned).to_vec(), given.clone(), of_kind, container_addresses(layout)].concat();
    let machine = layout.machine.as_ref();
    let (admin, token_key) = in_parallel(|| issue_admin(&authority, &folder), || make_token_key(&folder));
    token_key?;
    // These three also where they are switched off.
    for name in BTreeSet::from_iter(layout.services().into_iter().chain(["observer", "door", "page"].map(str::to_owned))) {
        let role = name.trim_end_matches(|c: char| c.is_ascii_digit());
        let node = machine.map_or_else(|| layout.name_of(&name), |own| &own.node);
        // API servers sign the tokens of ServiceAccounts, and controllers the certificates that are requested.
        let (actor, key) = match role {
            "store" => (actor(format!("balsa:store:{name}"), &[names::STORES]), None),
            "apiserver" => (actor(names::APISERVER, &[names::MASTERS]), Some("sa.key")),
            "scheduler" => (actor(names::SCHEDULER, &[]), None),
            "controllers" => (actor(names::CONTROLLERS, &[]), Some("ca.key")),
            "observer" => (actor(names::OBSERVER, &[]), None),
            "balancer" => (actor("balsa:balancer", &[]), None),
            "door" => (actor("balsa:door", &[]), None),
            "page" => (actor(names::PAGE, &[]), None),
            "node" | AGENT => (actor(names::node(node), &[names::NODES]), None),
            _ => continue,
        };
        let mut hosts = vec![if role == AGENT { node.to_owned() } else { name.clone() }];
        hosts.extend(api_hosts.iter().filter(|_| role == "apiserver").cloned().chain(machine.map(|own| own.address.to_string())));
        if role == "node" {
            hosts.extend(layout.shape_of(&name).name);
            hosts.extend(container_addresses(layout));
        }
        if role == "apiserver" {
            let domains = layout.set.iter().filter(|setting| setting.flag == "cluster-domain");
            hosts.extend(domains.filter_map(|domain| Some(format!("kubernetes.default.svc.{}", domain.text()?))));
        }
        let own = folder.join(&name);
        files::create_folder(&own).with_context(|| format!("{}", own.display()))?;
        if role == "apiserver" {
            note_names(&own, &given.join("\n"))?;
        }
        let files = authority.issue_files(&own, "tls", &actor, &hosts)?;
        if let Some(key) = key {
            write_private(&own.join(key), &read(&folder.join(key))?)?;
        }
        // `join` takes the CA from the handshake.
        if machine.is_some() && role == "apiserver" && !read(&files.cert)?.contains(authority.certificate_pem()) {
            write_private(&files.cert, &(read(&files.cert)? + authority.certificate_pem()))?;
        }
    }
    crate::disk::page_link::make_token(layout)?;
    crate::disk::logins::distribute(&layout.state)?;
    files::own_tree_like_folder(&folder);
    admin
}

/// Removes a certificate if the user's names for it have changed: one with a name too many would count as current.
fn note_names(folder: &Path, names: &str) -> Result<()> {
    let note = folder.join("names");
    if read(&note).unwrap_or_default() == names {
        return Ok(());
    }
    // A new cluster has none.
    fs::remove_file(folder.join("tls.crt")).ok();
    files::replace(&note, names, 0o644)
}

pub(crate) fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| path.display().to_string())
}

/// Writes keys and certificates that come from elsewhere, by their paths below `pki`.
pub fn write_keys(state: &Path, files: &BTreeMap<String, String>) -> Result<()> {
    files.iter().try_for_each(|(name, text)| files::replace(&state.join("pki").join(name), text, 0o600))
}

/// The addresses that the engine may give to an API server or a node, which Prometheus and metrics-server verify.
/// A container gets another at any start; in a subnet larger than a /24 Docker still takes the lowest that is free.
fn container_addresses(layout: &Layout) -> Vec<String> {
    let Some(subnet) = layout.node_cidr.as_ref().and_then(|text| text.parse::<Cidr>().ok()) else { return Vec::new() };
    (1..=254).filter_map(|offset| subnet.at(offset)).map(|address| address.to_string()).collect()
}

/// For the two RSA keys, each of which takes far longer than all other keys together.
fn in_parallel<A: Send, B>(first: impl FnOnce() -> A + Send, second: impl FnOnce() -> B) -> (A, B) {
    thread::scope(|scope| {
        let (first, second) = (scope.spawn(first), second());
        (first.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), second)
    })
}

/// Keys for [`issue_admin`] and [`make_token_key`], as entries for [`write_keys`].
pub fn prepare_rsa_keys() -> Option<BTreeMap<String, String>> {
    let generate = || KeyKind::Rsa.generate().ok();
    let (admin, tokens) = in_parallel(generate, generate);
    Some([(prepared_key_file("admin"), admin?), (prepared_key_file("sa"), tokens?)].into())
}

/// Returns the file of the key that signs ServiceAccount tokens. A new one is RSA, because many verifiers take only RS256.
/// An existing one stays whatever its kind, so that its tokens remain valid.
pub fn make_token_key(folder: &Path) -> Result<PathBuf> {
    let (path, prepared) = (folder.join("sa.key"), folder.join(prepared_key_file("sa")));
    if !path.exists() {
        write_private(&path, &read(&prepared).or_else(|_| KeyKind::Rsa.generate())?)?;
    }
    // Mostly there is none.
    fs::remove_file(prepared).ok();
    Ok(path)
}

/// The identity that the verbs use, and that goes into kubeconfigs.
pub fn issue_admin(authority: &Authority, folder: &Path) -> Result<TlsFiles> {
    Ok(authority.issue_files_with(KeyKind::Rsa, folder, "admin", &actor("kubernetes-admin", &[names::MASTERS]), &[])?)
}

/// The administrator's identity, which `make` has created.
pub fn admin(layout: &Layout) -> Result<(TlsFiles, TlsIdentity)> {
    ensure!(
        !layout.is_worker(),
        "this machine is a worker, without the administrator's keys: run this on a control-plane machine"
    );
    let folder = layout.state.join("pki");
    let [ca, cert, key] = ["ca.crt", "admin.crt", "admin.key"].map(|name| folder.join(name));
    let files = TlsFiles { ca, cert, key };
    let identity =
        files.load().with_context(|| format!("is the cluster up? `{}` creates its certificates", layout.hint("up")))?;
    Ok((files, identity))
}

/// The administrator's identity, or on a worker the node's.
pub fn own(layout: &Layout) -> Result<TlsIdentity> {
    if !layout.is_worker() {
        return Ok(admin(layout)?.1);
    }
    let [ca, cert, key] = ["ca.crt", "tls.crt", "tls.key"].map(|name| layout.state.join("pki").join(AGENT).join(name));
    Ok(TlsFiles { ca, cert, key }.load()?)
}

#[cfg(test)]
mod tests {
    use balsa_process::pki::is_valid_for;

    use super::*;

    #[test]
    fn an_earlier_releases_administrator_gets_an_rsa_key_once() {
        let folder = tempfile::tempdir().expect("temp dir");
        let layout = Layout { state: folder.path().into(), ..Layout::default() };
        let keys = folder.path().join("pki");
        let administrator = actor("kubernetes-admin", &[names::MASTERS]);
        Authority::open_or_create(&keys).expect("a CA").issue_files(&keys, "admin", &administrator, &[]).expect("an EC key");
        let authority = read(&keys.join("ca.crt")).expect("a certificate");

        let files = make(&layout).expect("certificates");
        let key = read(&files.key).expect("a key");
        assert_eq!(pem::parse(&key).expect("PEM").tag(), "RSA PRIVATE KEY");
        assert_eq!(Actor::from_certificate(files.load().expect("an identity").certificate()).expect("a name"), administrator);
        assert_eq!(read(&files.ca).expect("a certificate"), authority);
        assert_eq!(read(&make(&layout).expect("certificates").key).expect("a key"), key);
    }

    #[test]
    fn a_new_token_key_is_rsa_and_an_existing_one_is_kept() {
        let folder = tempfile::tempdir().expect("temp dir");
        let token_key = || read(&make_token_key(folder.path()).expect("a file")).expect("a key");
        assert_eq!(pem::parse(token_key()).expect("PEM").tag(), "RSA PRIVATE KEY");
        let (path, prepared) = (folder.path().join("sa.key"), folder.path().join(prepared_key_file("sa")));
        fs::write(&path, "of an earlier release").and_then(|()| fs::write(&prepared, "prepared")).expect("files");
        assert_eq!(token_key(), "of an earlier release");
        assert!(!prepared.exists());
        fs::remove_file(&path).and_then(|()| fs::write(&prepared, "prepared")).expect("files");
        assert_eq!(token_key(), "prepared");
    }

    #[test]
    fn certificates_of_api_servers_and_nodes_follow_the_subnet() {
        let folder = tempfile::tempdir().expect("temp dir");
        let certificate = |subnet: Option<&str>, process: &str| {
            let layout = Layout { state: folder.path().into(), node_cidr: subnet.map(str::to_owned), ..Layout::default() };
            make(&layout).expect("certificates");
            fs::read(folder.path().join("pki").join(process).join("tls.crt")).expect("a certificate")
        };
        let of_an_older_release = certificate(None, "apiserver1");
        let store = certificate(None, "store1");
        for (subnet, addresses) in [("172.16.9.0/24", ["172.16.9.2", "172.16.9.254"]), ("10.7.0.0/16", ["10.7.0.2", "10.7.0.70"])]
        {
            let hosts = [addresses[0], addresses[1], "10.96.0.1", "kubernetes.default.svc", "127.0.0.1"].map(str::to_owned);
            assert!(!is_valid_for(&of_an_older_release, &hosts));
            let renewed = certificate(Some(subnet), "apiserver1");
            assert!(is_valid_for(&renewed, &hosts), "{subnet}");
            assert_eq!(certificate(Some(subnet), "apiserver1"), renewed, "a new certificate replaces the container");
            assert!(is_valid_for(&certificate(Some(subnet), "node1"), &hosts[..2]));
            assert_eq!(certificate(Some(subnet), "store1"), store);
        }
    }
}
