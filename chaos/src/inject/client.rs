//! A built-in database client, in the network of the database's pod. It speaks the line protocol of a user's client.

use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_databases::{Client, Settings};
use nix::unistd::Pid;

use super::host::Hosts;
use super::process;
use crate::login::{Login, Setting};
use crate::order::Order;

/// `pid` is a process of the database's container.
fn resolve(setting: Option<Setting>, pid: Pid) -> Result<Option<String>> {
    match setting {
        None => Ok(None),
        Some(Setting::Text(text)) => Ok(Some(text)),
        Some(Setting::File(path)) => {
            let text = std::fs::read_to_string(format!("/proc/{pid}/root/{path}"));
            // The images' scripts drop the last line end too.
            Ok(Some(text.with_context(|| format!("cannot read {path} in the container"))?.trim_end_matches('\n').to_owned()))
        }
    }
}

/// Answers requests until its input ends, or the container does.
pub fn serve(order: &Order, port: u16, settings: Settings) -> Result<()> {
    let mut lines = std::io::stdin().lines();
    let first = lines.next().context("there is no login")??;
    // The parser's error could have the password.
    let Login { user, password, database } =
        serde_json::from_str(&first).map_err(|_| anyhow!("the login is not of this version"))?;
    let container = order.sides.targets.first().context("there is no target")?;
    let host = Hosts::default().of(&container.container).context("the database's container does not run")?;
    let login = balsa_databases::Login {
        user: resolve(user, host.pid)?,
        password: resolve(password, host.pid)?,
        database: resolve(database, host.pid)?,
    };
    host.join()?;
    // No fault of the network cuts these off, so a client stays on its server's side of a partition.
    let addresses = [Ipv4Addr::LOCALHOST, host.address].map(|address| SocketAddr::from((address, port)));
    let mut client = Client::new(settings, addresses.into(), login);
    for line in lines {
        let answer = client.answer(&serde_json::from_str(&line?)?);
        writeln!(std::io::stdout(), "{}", serde_json::to_string(&answer)?)?;
        // Its successor may have another network.
        ensure!(client.is_connected() || process::is_alive(host.pid), "the database's container has ended");
    }
    Ok(())
}
