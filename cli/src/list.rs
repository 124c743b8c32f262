//! `list`: the clusters of this machine.

use anyhow::Result;
use balsa_cluster::containers::present;
use balsa_cluster::disk::folder::Content;
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::plan::folder_choice::Known;
use balsa_cluster::state::{select, volume};
use balsa_terminal::{Line, Style, Text, progress, warning};
use clap::{Args, ValueEnum};
use serde::Serialize;

use crate::output::{print, show};

/// Flags of `list`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Output format.
    #[arg(short, long, value_enum, default_value = "text")]
    output: Format,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Format {
    Text,
    Json,
    Name,
}

/// An element of `list -o json`.
#[derive(Serialize)]
struct Cluster {
    name: String,
    status: &'static str,
    #[serde(skip)]
    style: Style,
    stores: Option<u16>,
    apiservers: Option<u16>,
    nodes: Option<u16>,
    api_port: Option<u16>,
    folder: String,
}

pub fn list(options: &Options) -> Result<()> {
    let _activity = progress::begin("looking for clusters");
    let engine = Engine::connect().inspect_err(|error| warning!("{error:#}")).ok();
    let containers = engine.as_ref().map(present::containers).transpose()?.unwrap_or_default();
    let mut known = select::known(&containers);
    // Stopped clusters that another user or Compose has made.
    for name in engine.as_ref().map(volume::clusters).transpose()?.unwrap_or_default() {
        let folder = select::unused_folder(&name, &known).filter(|_| known.iter().all(|cluster| cluster.name != name));
        known.extend(folder.map(|folder| Known { name, folder, has_containers: false }));
    }
    let clusters = Vec::from_iter(known.into_iter().map(|cluster| describe(engine.as_ref(), cluster)));
    let table =
        Text::table(["NAME", "STATUS", "STORES", "APISERVERS", "NODES", "API PORT", "FOLDER"], clusters.iter().map(row), 3);
    match options.output {
        Format::Json => print(&balsa_terminal::json(&clusters)?),
        Format::Name => show(Text::from_iter(clusters.iter().map(|cluster| Line::from(&cluster.name)))),
        Format::Text if clusters.is_empty() => {
            let up = format!("{} up", balsa_cluster::command());
            show(Text::either(table, Line::from("No clusters found. To create one: ").with(Style::Command, up)))
        }
        Format::Text => show(table),
    }
}

fn row(cluster: &Cluster) -> [Line; 7] {
    let number = |number: Option<u16>| number.map_or_else(|| Line::from("-"), |number| Style::Plain.of(number));
    [
        Line::from(&cluster.name),
        cluster.style.of(cluster.status),
        number(cluster.stores),
        number(cluster.apiservers),
        number(cluster.nodes),
        number(cluster.api_port),
        Style::Link.of(&cluster.folder),
    ]
}

fn describe(engine: Option<&Engine>, Known { name, folder, has_containers }: Known) -> Cluster {
    let facts = select::facts(engine, name.clone(), folder.clone(), false);
    let (style, status) = match facts.as_ref().map(|facts| (facts, &facts.content)) {
        Err(_) => (Style::Bad, "unreadable"),
        Ok((_, Content::Deleting(_))) => (Style::Warning, "deleting"),
        Ok((_, Content::Cluster(saved))) if saved.sides().len() > 1 => (Style::Bad, "split"),
        Ok((facts, Content::Cluster(_))) if has_containers && facts.own().any(|container| container.runs) => {
            (Style::Good, "running")
        }
        Ok((_, Content::Cluster(_))) if engine.is_none() => (Style::Warning, "unknown"),
        Ok((_, Content::Cluster(_))) => (Style::Dim, "stopped"),
        Ok(_) => (Style::Warning, "no-data"),
    };
    let mut settings = facts.ok().and_then(|facts| Some(facts.saved()?.settings.clone())).unwrap_or_default();
    // Of a cluster of machines, what runs on this one.
    if let Some(own) = balsa_cluster::definition::layout::Layout::new(settings.clone()).machine {
        (settings.stores, settings.apiservers) = (Some(own.has_store().into()), Some(own.number().is_some().into()));
    }
    let [stores, apiservers, nodes] = [settings.stores, settings.apiservers, settings.nodes].map(|count| count.map(u16::from));
    Cluster { name, status, style, stores, apiservers, nodes, api_port: settings.api_port, folder: folder.display().to_string() }
}
