//! Cuts a member on loopback off: nftables silently drops the packets of its connections, in both directions.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};

/// The rules belong to an `nft` that exits with this value or this process, so an interrupted run leaves none behind.
pub struct Cut(Child);

impl Cut {
    /// Of the sockets of a group id. A connection is recognised by the next packet that the member sends on it.
    pub fn new(group: u32) -> Result<Self> {
        let nft = Command::new("nft").arg("--interactive").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut cut = Self(nft.context("cannot run nft")?);
        let (input, output) = cut.0.stdin.as_mut().zip(cut.0.stdout.as_mut()).context("nft has no pipes")?;
        let table = format!("table ip balsa-bench-{group}");
        writeln!(
            input,
            "add {table} {{ flags owner; set cut {{ type inet_service . inet_service; flags dynamic; }}; \
             chain sent {{ type filter hook output priority 0; meta skgid {group} add @cut {{ tcp sport . tcp dport }}; }}; \
             chain received {{ type filter hook input priority 0; iif != lo accept; \
             tcp sport . tcp dport @cut drop; tcp dport . tcp sport @cut drop; }}; }}\nlist tables\ndescribe tcp dport"
        )?;
        // The answer to `describe` ends the list.
        let mut tables = BufReader::new(output).lines().map_while(Result::ok).take_while(|line| !line.starts_with("payload"));
        ensure!(tables.any(|line| line == table), "nft refused the rules");
        Ok(cut)
    }
}

impl Drop for Cut {
    fn drop(&mut self) {
        // Closes its standard input.
        self.0.wait().ok();
    }
}
