//! `show`: a case as one HTML file that needs no server and no network.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use clap::Args;
use serde_json::json;

use crate::grade::{SeedOptions, grade};
use crate::{Work, folder, say};

#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    work: Work,
    #[command(flatten)]
    seeds: SeedOptions,
    /// Write the page here and do not open it [default: case.html in the lab's folder]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub fn show(options: &Options) -> Result<()> {
    let (lab, folder) = (options.work.lab, options.work.folder()?);
    let mut settings = options.seeds.settings()?;
    settings.for_page = true;
    let verdict = grade(lab, &folder, &settings);
    ensure!(verdict.problem.is_none(), "{}", verdict.text());
    let seed = verdict.seed.map_or_else(|| "hidden seed".into(), |seed| format!("seed {seed}"));
    let data = json!({"title": format!("Lab {}: {} ({seed})", lab.number, lab.title), "case": verdict.case});
    let path = std::path::absolute(options.out.clone().unwrap_or_else(|| folder.join(folder::PAGE)))?;
    // Without `<`, a student's text cannot end the script element.
    folder::write(&path, &include_str!("page.html").replace("@DATA@", &data.to_string().replace('<', "\\u003c")))?;
    say(&format!("{}\nOpen in a browser: {}", verdict.headline(), path.display()));
    let desktop = ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some());
    if desktop && options.out.is_none() && std::io::stdout().is_terminal() {
        // Without xdg-open, the printed path is enough.
        let _ = Command::new("xdg-open").arg(path).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    }
    Ok(())
}
