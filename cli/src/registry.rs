//! `registry`: the logins with which all nodes pull images.

use std::io::Read as _;

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::disk::logins::Changes;
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::docker::{credentials, endpoint};
use balsa_cluster::state::select::Flags;
use balsa_cluster::state::{Request, State};
use balsa_cluster::support::lock;
use balsa_terminal::{Line, done, progress, say};
use clap::{Args, Subcommand};

use crate::output;

const MAX_PASSWORD_BYTES: u64 = 64 << 10;

#[derive(Args, Debug, Clone)]
pub struct Target {
    /// The registry: HOST or HOST:PORT.
    #[arg(default_value = credentials::HUB, value_parser = credentials::registry)]
    registry: String,
    #[command(flatten)]
    cluster: Flags,
}

#[derive(Subcommand, Debug, Clone)]
pub enum Verb {
    /// Give all nodes a login: the one from `docker login`, or with --username another.
    Login {
        /// The user's name.
        #[arg(short, long, requires = "password_stdin")]
        username: Option<String>,
        /// Read the password or token from standard input.
        #[arg(long, requires = "username")]
        password_stdin: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Remove a login from all nodes.
    Logout(Target),
    /// List the registries that the nodes have a login for.
    List {
        /// Output format.
        #[arg(short, long, value_enum, default_value = "text")]
        output: output::Output,
        #[command(flatten)]
        cluster: Flags,
    },
}

/// Returns the registries that had a login before.
fn change(cluster: &Flags, changes: Changes) -> Result<Vec<String>> {
    let layout = cluster.find()?;
    let _activity = progress::begin("opening the cluster's logins");
    let engine = Engine::connect()?;
    let _lock = lock::cluster(&layout.cluster)?;
    if layout.machine.is_some() {
        say!("This concerns only the node of this machine.");
    }
    let mut state = State::new(&engine, layout.clone());
    if layout.in_volume {
        state.image = balsa_snapshot::command::helper_image(&engine)?;
    }
    let before = state.call(Request::ChangeLogins(changes))?;
    state.update_copy().map(|()| before)
}

fn read_password() -> Result<String> {
    let mut text = String::new();
    std::io::stdin().take(MAX_PASSWORD_BYTES + 1).read_to_string(&mut text).context("cannot read the password")?;
    ensure!(text.len() as u64 <= MAX_PASSWORD_BYTES, "the password is longer than 64 KiB");
    Ok(text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned())
}

pub fn registry(verb: Verb) -> Result<()> {
    match verb {
        Verb::Login { username, target: Target { registry, cluster }, .. } => {
            let auth = match username {
                Some(user) => credentials::auth(&user, &read_password()?)?,
                None => credentials::find(&endpoint::user_config()?, &registry)?.with_context(|| {
                    format!("Docker has no login for {registry}: run `docker login {registry}`, or give --username and --password-stdin")
                })?,
            };
            change(&cluster, [(registry.clone(), Some(auth))].into())?;
            done!("Stored the login for {registry}. The registry will check it at the next pull.");
        }
        Verb::Logout(Target { registry, cluster }) => {
            let had_login = change(&cluster, [(registry.clone(), None)].into())?.contains(&registry);
            done!("{} for {registry}.", if had_login { "Removed the login" } else { "There was no login" });
        }
        Verb::List { output, cluster } => {
            output::report(output, &change(&cluster, Changes::new())?, |all| all.iter().map(Line::from).collect())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn agents_read_the_file_that_a_login_writes() {
        assert_eq!(balsa_cluster::disk::logins::FILE, balsa_nodeagent::env::registry_auth::LOGINS_FILE);
    }
}
