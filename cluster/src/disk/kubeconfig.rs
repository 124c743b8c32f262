//! Kubeconfigs: one of our own that reaches this cluster, and a context in the user's.
//!
//! The user's file is read as Go reads YAML, and written in place under kubectl's lock, so that links, owner and mode stay. An
//! entry is replaced or removed only if it is of a Balsa cluster, which its certificate tells.

use std::fs::{self, File, OpenOptions};
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use balsa_api::decode::{to_yaml, yaml};
use balsa_process::pki::is_issued_by_balsa;
use balsa_process::tls::TlsFiles;
use balsa_terminal::say;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::definition::layout::Layout;
use crate::definition::settings::MAX_APISERVERS;
use crate::support::files;

/// The lists of a kubeconfig, each with the key of an entry's content.
const LISTS: [(&str, &str); 3] = [("clusters", "cluster"), ("users", "user"), ("contexts", "context")];
/// The extension of our context that holds the context which was current before.
const EXTENSION: &str = "balsa.dev/previous-context";
/// The mode of our lock files; kubectl's have mode 0.
const LOCK_MODE: u32 = 0o500;
/// How long another program's lock is waited for.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

fn encoded(path: &Path) -> Result<String> {
    Ok(STANDARD.encode(fs::read(path).with_context(|| path.display().to_string())?))
}

/// The CA of the cluster in this folder, as a kubeconfig has it.
pub fn authority(state: &Path) -> Option<String> {
    encoded(&state.join("pki/ca.crt")).ok()
}

/// The URLs of the API: the balancer if there is one, then the API servers, the nearest first.
fn servers(layout: &Layout) -> Vec<String> {
    let published = layout.api_address.filter(|address| !address.is_unspecified()).unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST));
    let (host, direct): (IpAddr, Vec<(IpAddr, u16)>) = match &layout.machine {
        Some(own) => (own.address.into(), own.nearest_first().into_iter().map(|(_, ip)| (ip.into(), layout.api_port)).collect()),
        None => (published, layout.apiserver_ports().into_iter().map(|(_, port)| (published, port)).collect()),
    };
    let balancer = layout.balancer_port().map(|port| (host, port));
    balancer.into_iter().chain(direct).map(|address| format!("https://{}", SocketAddr::from(address))).collect()
}

/// The URL that the cluster's context names.
pub fn server(layout: &Layout) -> Result<String> {
    servers(layout).into_iter().next().context("the cluster has no API server")
}

/// The contents of the three entries that make a context.
fn contents(layout: &Layout, name: &str, server: &str, admin: &TlsFiles) -> Result<[Value; 3]> {
    let mut cluster = json!({"server": server, "certificate-authority-data": encoded(&admin.ca)?});
    // The balancer may lead to another machine's API server, which lacks this machine's address in its certificate.
    if layout.machine.is_some() && layout.balancer_port().is_some() && name == layout.cluster {
        cluster["tls-server-name"] = "kubernetes".into();
    }
    Ok([
        cluster,
        json!({"client-certificate-data": encoded(&admin.cert)?, "client-key-data": encoded(&admin.key)?}),
        json!({"cluster": name, "user": name}),
    ])
}

fn empty() -> Value {
    json!({"apiVersion": "v1", "kind": "Config", "preferences": {}})
}

fn entries<'a>(config: &'a Value, list: &str) -> &'a [Value] {
    config[list].as_array().map_or(&[], Vec::as_slice)
}

/// The contents of the entries with this name, in the order of [`LISTS`].
fn named<'a>(config: &'a Value, name: &str) -> [Option<&'a Value>; 3] {
    LISTS.map(|(list, key)| entries(config, list).iter().find(|entry| entry["name"] == name).map(|entry| &entry[key]))
}

/// Version 0.1 wrote names without quotes, so that some became numbers or booleans and made the file unreadable.
fn is_misspelled(entry: &Value, name: &str) -> bool {
    entry.get("name").is_some_and(|found| !found.is_string() && yaml(name.as_bytes()).is_ok_and(|read| read.value == *found))
}

/// Whether no entry with this name is the user's own.
fn may_replace(config: &Value, name: &str) -> bool {
    let is_ours = |content: &Value, field: &str| {
        content[field].as_str().and_then(|data| STANDARD.decode(data).ok()).is_some_and(|pem| is_issued_by_balsa(&pem))
    };
    let [cluster, user, context] = named(config, name);
    cluster.is_none_or(|cluster| is_ours(cluster, "certificate-authority-data"))
        && user.is_none_or(|user| is_ours(user, "client-certificate-data"))
        && context.is_none_or(|context| cluster.is_some() && context["cluster"] == name)
}

/// Sets our fields in the entries with this name; others, such as a context's namespace, stay.
fn put(config: &mut Value, name: &str, contents: [Value; 3]) {
    for ((list, key), content) in LISTS.into_iter().zip(contents) {
        let mut all: Vec<Value> = entries(config, list).iter().filter(|entry| !is_misspelled(entry, name)).cloned().collect();
        match all.iter_mut().find(|entry| entry["name"] == name).and_then(|entry| entry.get_mut(key)?.as_object_mut()) {
            Some(there) => there.extend(content.as_object().cloned().unwrap_or_default()),
            None => all.push(json!({"name": name, key: content})),
        }
        config[list] = all.into();
    }
}

/// Makes a context current, and notes in it which one was.
fn select(config: &mut Value, name: &str) {
    let previous = config["current-context"].as_str().filter(|previous| !["", name].contains(previous)).map(str::to_owned);
    let own = config["contexts"].as_array_mut().and_then(|contexts| contexts.iter_mut().find(|entry| entry["name"] == name));
    if let Some((own, previous)) = own.zip(previous) {
        let others = entries(&own["context"], "extensions").iter().filter(|extension| extension["name"] != EXTENSION).cloned();
        own["context"]["extensions"] = others.chain([json!({"name": EXTENSION, "extension": {"name": previous}})]).collect();
    }
    config["current-context"] = name.into();
}

/// Removes the entries with this name, and selects the context that was current before.
fn take_out(config: &mut Value, name: &str) {
    let noted = named(config, name)[2].and_then(|own| entries(own, "extensions").iter().find(|entry| entry["name"] == EXTENSION));
    let previous = noted.and_then(|noted| noted["extension"]["name"].as_str()).unwrap_or_default().to_owned();
    for (list, _) in LISTS {
        if let Some(all) = config.get_mut(list).and_then(Value::as_array_mut) {
            all.retain(|entry| entry["name"] != name && !is_misspelled(entry, name));
        }
    }
    if config["current-context"] == name {
        config["current-context"] = if named(config, &previous)[2].is_some() { previous.into() } else { "".into() };
    }
}

/// Writes a kubeconfig with the cluster's context as the current one, and one for each API server.
pub fn write_to(path: &Path, layout: &Layout, admin: &TlsFiles) -> Result<()> {
    files::replace(path, &text(layout, admin)?, 0o600)
}

/// The names of the contexts that a cluster's own kubeconfig may have.
fn own_names(cluster: &str) -> impl Iterator<Item = String> {
    std::iter::once(cluster.to_owned()).chain((1..=MAX_APISERVERS).map(move |number| format!("{cluster}-{number}")))
}

/// The name and the entries of each of these contexts.
fn own_contexts(layout: &Layout, admin: &TlsFiles) -> Result<Vec<(String, [Value; 3])>> {
    let mut names = Vec::from_iter(own_names(&layout.cluster));
    // Without a balancer, the cluster's context is that of the first API server.
    if layout.balancer_port().is_none() {
        names.remove(1);
    }
    let all = names.into_iter().zip(servers(layout));
    all.map(|(name, server)| Ok((name.clone(), contents(layout, &name, &server, admin)?))).collect()
}

/// What [`write_to`] writes.
pub fn text(layout: &Layout, admin: &TlsFiles) -> Result<String> {
    let mut config = empty();
    for (name, contents) in own_contexts(layout, admin)? {
        put(&mut config, &name, contents);
    }
    select(&mut config, &layout.cluster);
    to_yaml(&config).context("cannot write YAML")
}

/// A kubeconfig with nothing but the context that the user's gets.
pub fn single_context(layout: &Layout, admin: &TlsFiles, server: &str) -> Result<String> {
    let name = layout.context();
    let mut config = empty();
    put(&mut config, &name, contents(layout, &name, server, admin)?);
    select(&mut config, &name);
    to_yaml(&config).context("cannot write YAML")
}

/// Writes the cluster's own kubeconfig. Entries that the user or another cluster's `up` has added to it stay.
pub fn write_own(layout: &Layout, admin: &TlsFiles) -> Result<()> {
    if let Err(error) = follow_authority(&users_files(), layout, admin) {
        say!("the context {:?} in your kubeconfig still has the cluster's former keys: {error:#}", layout.context());
    }
    let path = layout.kubeconfig();
    if !read(&path).is_ok_and(|config| config != empty()) || is_generated(&path, &layout.cluster) {
        return write_to(&path, layout, admin);
    }
    let contexts = own_contexts(layout, admin)?;
    let update = |config: &mut Value| {
        if named(config, &layout.cluster)[2].is_none() {
            select(config, &layout.cluster);
        }
        for (name, contents) in contexts {
            if may_replace(config, &name) {
                put(config, &name, contents);
            }
        }
    };
    edit(&path, update).with_context(|| path.display().to_string())
}

/// If the cluster has another CA than its own kubeconfig, as after a restore, updates its contexts in `paths` that have the former.
fn follow_authority(paths: &[PathBuf], layout: &Layout, admin: &TlsFiles) -> Result<()> {
    let name = &layout.context();
    let authority_in =
        |path: &Path, name| Some(named(&read(path).ok()?, name)[0]?["certificate-authority-data"].as_str()?.to_owned());
    let former = authority_in(&layout.kubeconfig(), &layout.cluster);
    if former.is_none() || former == authority(&layout.state) {
        return Ok(());
    }
    let contents = contents(layout, name, &server(layout)?, admin)?;
    for path in paths {
        if authority_in(path, name) == former && read(path).is_ok_and(|config| may_replace(&config, name)) {
            edit(path, |config| put(config, name, contents.clone())).with_context(|| path.display().to_string())?;
        }
    }
    Ok(())
}

/// The cluster's own kubeconfig, and the user's. The cluster is up whatever becomes of that, so a failure there is only noted.
pub fn write_all(layout: &Layout, no_merge: bool) -> Result<String> {
    let (admin, _) = crate::disk::pki::admin(layout)?;
    write_own(layout, &admin)?;
    if no_merge {
        return Ok(layout.kubeconfig().display().to_string());
    }
    Ok(match merge_into(&users_files(), layout, &admin) {
        Ok(path) => format!("context {:?} in {}", layout.context(), path.display()),
        Err(error) => format!("no context added, and kubectl does not reach this cluster without the export below: {error:#}"),
    })
}

/// Whether a file has nothing but the entries of the cluster with this name.
pub fn is_generated(path: &Path, cluster: &str) -> bool {
    read(path).is_ok_and(|config| {
        let mut names = LISTS.iter().flat_map(|(list, _)| entries(&config, list)).filter_map(|entry| entry["name"].as_str());
        !entries(&config, "clusters").is_empty()
            && names.all(|name| own_names(cluster).any(|own| own == name) && may_replace(&config, name))
    })
}

/// Whether kubectl knows a context of this name.
pub fn has_context(name: &str) -> bool {
    users_files().iter().any(|path| read(path).is_ok_and(|config| named(&config, name)[2].is_some()))
}

/// The files that kubectl reads.
pub fn users_files() -> Vec<PathBuf> {
    match std::env::var_os("KUBECONFIG").filter(|paths| !paths.is_empty()) {
        Some(paths) => std::env::split_paths(&paths).filter(|path| !path.as_os_str().is_empty()).collect(),
        None => std::env::var_os("HOME").map(|home| Path::new(&home).join(".kube/config")).into_iter().collect(),
    }
}

/// The namespace that kubectl uses with these files, if their current context sets one and leads to this cluster.
pub fn current_namespace(paths: &[PathBuf], layout: &Layout) -> Option<String> {
    context_in_use(paths, layout)?["namespace"].as_str().filter(|namespace| !namespace.is_empty()).map(str::to_owned)
}

/// The current context of these files, if it leads to this cluster.
pub fn context_in_use(paths: &[PathBuf], layout: &Layout) -> Option<Value> {
    // As in kubectl, the first file that has a value decides.
    let configs = Vec::from_iter(paths.iter().filter_map(|path| read(path).ok()));
    let current = configs.iter().filter_map(|config| config["current-context"].as_str()).find(|name| !name.is_empty())?;
    let context = configs.iter().find_map(|config| named(config, current)[2])?;
    let name = context["cluster"].as_str()?;
    let cluster = configs.iter().find_map(|config| named(config, name)[0])?;
    let is_this = name == layout.context() || servers(layout).iter().any(|server| cluster["server"] == *server);
    is_this.then(|| context.clone())
}

/// A file that does not exist is an empty kubeconfig.
fn read(path: &Path) -> Result<Value> {
    if !path.exists() {
        return Ok(empty());
    }
    ensure!(path.is_file(), "not a regular file");
    let decoded =
        yaml(&balsa_process::files::read(path)?).map_err(|error| anyhow!("not a valid kubeconfig ({})", error.escape_debug()))?;
    let has_lists = LISTS.iter().all(|(list, _)| decoded.value[list].is_null() || decoded.value[list].is_array());
    match decoded.value {
        Value::Null => Ok(empty()),
        config if config.is_object() && has_lists => Ok(config),
        _ => bail!("not a valid kubeconfig"),
    }
}

/// kubectl's lock of a file, held until this is dropped.
struct Lock {
    path: PathBuf,
    _file: File,
}

impl Drop for Lock {
    fn drop(&mut self) {
        fs::remove_file(&self.path).ok();
    }
}

/// Creates `FILE.lock`. One of ours is also locked by the kernel, so one that a killed command left behind is taken over.
/// `None` where the folder is read-only, as for a file that is mounted by itself.
fn lock(config: &Path) -> Result<Option<Lock>> {
    let path = PathBuf::from(format!("{}.lock", config.display()));
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        let opened = match OpenOptions::new().write(true).create_new(true).mode(LOCK_MODE).open(&path) {
            Ok(file) => Some(file),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                File::open(&path).ok().filter(|file| file.metadata().is_ok_and(|found| found.mode() & 0o777 == LOCK_MODE))
            }
            Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem) => return Ok(None),
            Err(error) => return Err(error).with_context(|| path.display().to_string()),
        };
        let is_still_there = |file: &File| file.metadata().is_ok_and(|found| found.nlink() > 0);
        if let Some(file) = opened.filter(|file| file.try_lock().is_ok() && is_still_there(file)) {
            return Ok(Some(Lock { path, _file: file }));
        }
        ensure!(Instant::now() < deadline, "locked by another program: if no kubectl is running, delete {}", path.display());
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Changes a file in place, unless `change` leaves it as it is.
fn edit(path: &Path, change: impl FnOnce(&mut Value)) -> Result<()> {
    let is_new = !path.exists();
    if is_new {
        files::create_folder(std::path::absolute(path)?.parent().unwrap_or(path))?;
    }
    ensure!(is_new || path.is_file(), "not a regular file");
    let _lock = lock(path)?;
    let before = read(path)?;
    let mut config = before.clone();
    change(&mut config);
    if config == before {
        return Ok(());
    }
    let text = to_yaml(&config).context("cannot write YAML")?;
    let file = OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path)?;
    if is_new {
        files::own_like_folder(&fs::canonicalize(path)?);
    }
    // Blank lines first take the space and cover the old text's end, so the file is valid between any two calls.
    let old = usize::try_from(file.metadata()?.len())?;
    let padding = |length: usize| "\n".repeat(length);
    file.write_all_at(padding(text.len().saturating_sub(old)).as_bytes(), old as u64)?;
    file.write_all_at(format!("{text}{}", padding(old.saturating_sub(text.len()))).as_bytes(), 0)?;
    file.set_len(text.len() as u64)?;
    Ok(file.sync_data()?)
}

/// Refuses a name that an entry of another tool's cluster has.
pub fn check_name_is_free(paths: &[PathBuf], name: &str) -> Result<()> {
    match paths.iter().find(|path| read(path).is_ok_and(|config| !may_replace(&config, name))) {
        Some(path) => bail!("{} has an entry {name:?} that is not Balsa's", path.display()),
        None => Ok(()),
    }
}

/// Adds the cluster's context to one of `paths` and makes it current, as kind does. Returns that file.
pub fn merge_into(paths: &[PathBuf], layout: &Layout, admin: &TlsFiles) -> Result<PathBuf> {
    merge_with_server(paths, layout, admin, &server(layout)?)
}

/// The same with another URL of the API.
pub fn merge_with_server(paths: &[PathBuf], layout: &Layout, admin: &TlsFiles, server: &str) -> Result<PathBuf> {
    let name = &layout.context();
    check_name_is_free(paths, name)?;
    let configs: Vec<(&PathBuf, Value)> = paths.iter().filter_map(|path| Some((path, read(path).ok()?))).collect();
    // As kubectl chooses: entries stay in their file; new ones and the current context go to the first file that exists.
    let first = paths.iter().find(|path| path.exists()).or_else(|| paths.last()).context("there is no home directory")?;
    let holder = configs.iter().find(|(_, config)| named(config, name)[0].is_some()).map_or(first, |(path, _)| path);
    let contents = contents(layout, name, server, admin)?;
    edit(holder, |config| put(config, name, contents)).with_context(|| holder.display().to_string())?;
    edit(first, |config| select(config, name)).with_context(|| first.display().to_string())?;
    Ok(holder.clone())
}

/// Takes the cluster's context out of `paths`. That of another cluster with the same name, which has another CA, stays.
pub fn remove_from(paths: &[PathBuf], layout: &Layout) -> Result<()> {
    let Some(authority) = authority(&layout.state) else { return Ok(()) };
    let name = &layout.context();
    let is_this = |entry: &Value| {
        (entry["name"] == *name || is_misspelled(entry, name)) && entry["cluster"]["certificate-authority-data"] == authority
    };
    for path in paths.iter().filter(|path| files::resolve(path) != layout.kubeconfig() || !is_generated(path, name)) {
        if read(path).is_ok_and(|config| entries(&config, "clusters").iter().any(is_this) && may_replace(&config, name)) {
            edit(path, |config| take_out(config, name)).with_context(|| path.display().to_string())?;
        }
    }
    Ok(())
}

#[cfg(test)]
#[path = "kubeconfig_tests.rs"]
mod tests;
