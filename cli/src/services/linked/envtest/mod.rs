//! `envtest`: Balsa's store and API server under the names that controller-runtime's envtest starts (docs/guides/ENVTEST.md).

mod faults;
mod flags;

use std::fs::{self, Permissions};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow};
use balsa_cluster::shell_word;
use balsa_cluster::support::files;
use balsa_process::ports::free_ports;
use balsa_process::tls::TlsFiles;
use balsa_process::{service, telemetry};
use balsa_terminal::say;
use clap::error::{ContextKind, ErrorKind};
use clap::{Args, Parser, Subcommand};

use super::in_process::{LOG, Services};
use crate::output;

/// Flags of `envtest`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Also delete the dependents of deleted objects, and the contents of deleted namespaces.
    #[arg(long)]
    garbage_collection: bool,
    /// Also run this many fake nodes, the scheduler and all controllers. Pods become Running, but run nothing.
    #[arg(long, default_value_t = 0)]
    nodes: u16,
    /// Where the programs are written [default: balsa/envtest in the user's cache folder].
    #[arg(long, value_name = "FOLDER")]
    dir: Option<PathBuf>,
    #[command(subcommand)]
    program: Option<Program>,
}

#[derive(Subcommand, Debug, Clone)]
enum Program {
    #[command(hide = true)]
    Etcd(Words),
    #[command(hide = true)]
    KubeApiserver(Words),
}

#[derive(Args, Debug, Clone)]
struct Words {
    /// The flags that envtest passes.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<String>,
}

pub fn envtest(options: &Options) -> Result<()> {
    match &options.program {
        None => output::print(&format!("{}\n", install(options)?.display())),
        Some(Program::Etcd(Words { words })) => {
            telemetry::init_with(LOG);
            let config = parse(flags::store(words)?)?;
            service::until_signal(|stop| balsa_store::run(config, stop))
        }
        Some(Program::KubeApiserver(Words { words })) => apiserver(options, flags::apiserver(words)?),
    }
}

/// Each program and choice of flags has a folder of its own, so that test runs with others can go on beside it.
fn install(options: &Options) -> Result<PathBuf> {
    // envtest would hide the API server's message.
    faults::of_environment()?;
    let program = std::env::current_exe().context("cannot find this program's file")?;
    let collects = if options.garbage_collection { " --garbage-collection" } else { "" };
    let command = format!("{} envtest --nodes {}{collects}", shell_word(&program.to_string_lossy()), options.nodes);
    let mut hasher = DefaultHasher::new();
    command.hash(&mut hasher);
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let cache = || Some(variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")))?.join("balsa/envtest"));
    let root = std::path::absolute(options.dir.clone().or_else(cache).context("HOME is not set: name a folder with --dir")?)?;
    let folder = root.join(format!("{:016x}", hasher.finish()));
    for name in ["etcd", "kube-apiserver"] {
        script(&folder, name, &format!("{command} {name}"))?;
    }
    // Few suites need it. PATH may hold a folder that this verb has printed.
    if let Some(kubectl) = balsa_host::run::find("kubectl").filter(|found| !found.starts_with(&root)) {
        script(&folder, "kubectl", &shell_word(&std::path::absolute(kubectl)?.to_string_lossy()))?;
    }
    Ok(folder)
}

/// Appears whole, also while another process writes or runs it.
fn script(folder: &Path, name: &str, command: &str) -> Result<()> {
    let text = format!("#!/bin/sh\nexec {command} \"$@\"\n");
    let write = || -> Result<()> {
        if fs::read_to_string(folder.join(name)).is_ok_and(|found| found == text) {
            return Ok(());
        }
        files::create_folder(folder)?;
        let mut file = tempfile::Builder::new().permissions(Permissions::from_mode(0o755)).tempfile_in(folder)?;
        file.write_all(text.as_bytes())?;
        Ok(file.into_temp_path().persist(folder.join(name))?)
    };
    write().with_context(|| format!("cannot write {}; name another folder with --dir", folder.join(name).display()))
}

/// A later flag replaces an earlier one, as in Go.
fn parse<C: Parser>(flags: Vec<String>) -> Result<C> {
    let matches = C::command().no_binary_name(true).args_override_self(true).try_get_matches_from(flags);
    matches.and_then(|matches| C::from_arg_matches(&matches)).map_err(|error| match error.get(ContextKind::InvalidArg) {
        Some(flag) if error.kind() == ErrorKind::UnknownArgument => anyhow!("{flag} is not a flag of Balsa's envtest"),
        _ => anyhow!("{}", error.to_string().split("\n\n").next().unwrap_or_default()),
    })
}

/// envtest's certificates serve the REST port. The services in this process have a CA of their own.
fn apiserver(options: &Options, flags::ApiServer { mut flags, cert_dir, tls, without_effect }: flags::ApiServer) -> Result<()> {
    telemetry::init_with(LOG);
    for flag in without_effect {
        say!("{flag} has no effect: Balsa has no feature gates, and always serves the same APIs");
    }
    let [grpc] = free_ports()?;
    flags.extend([format!("--listen-grpc=127.0.0.1:{grpc}"), format!("--addons={}", options.nodes > 0)]);
    let config = balsa_apiserver::Config { standing_faults: faults::of_environment()?, ..parse(flags)? };
    // envtest removes that folder, also after it has killed this process.
    let state = balsa_cluster::support::files::temporary_folder(&cert_dir, ".tmp")
        .with_context(|| format!("cannot write in --cert-dir={}", cert_dir.display()))?;
    service::until_signal(async |stop| {
        let (mut services, [ca, cert, key]) = (Services::new(state.path(), grpc, stop.clone())?, tls);
        let (tls, rest_tls) = (Some(services.apiserver_identity()?), Some(TlsFiles { ca, cert, key }));
        services.spawn("apiserver", balsa_apiserver::run(balsa_apiserver::Config { tls, rest_tls, ..config }, stop));
        if options.nodes > 0 {
            services.controllers(None)?;
            services.nodes(options.nodes, "fake")?;
        } else if options.garbage_collection {
            services.controllers(Some(balsa_controllers::manager::DELETION))?;
        }
        services.join().await
    })
}
